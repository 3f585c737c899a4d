//! An input as a conversation. Each step is a separator, a byte for its kind, and data.
//!
//! Steps have no lengths, so a mutation that inserts or removes bytes leaves the later ones intact.

use std::sync::LazyLock;

const SEPARATOR: [u8; 2] = [0xf5, 0xf6];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The client sends the data as one frame, whose size and checksums are corrected first.
    Frame,
    /// The client sends the data unchanged.
    Raw,
    /// With a member, the data selects the client. A session uses WebSocket if this is its first step.
    Connect,
    /// The steps from here to `ToggleAlarm` are events of the scripted engine. A member ignores them.
    Confirm,
    Reject,
    NoRoute,
    /// The last consumer gets the last publish.
    Echo,
    /// It gets a message with the data as its properties, and the body of the last publish.
    Deliver,
    Drained,
    QueueDeleted,
    /// Calls wait for their replies from now on. If they do already, the oldest gets its reply.
    Respond,
    ToggleAlarm,
    /// The first such step lets a member run for some seconds.
    Wait,
}

impl Step {
    const ALL: [Step; 13] = {
        use Step::*;
        [
            Frame,
            Raw,
            Connect,
            Confirm,
            Reject,
            NoRoute,
            Echo,
            Deliver,
            Drained,
            QueueDeleted,
            Respond,
            ToggleAlarm,
            Wait,
        ]
    };

    pub fn with(self, data: impl AsRef<[u8]>) -> Vec<u8> {
        [&SEPARATOR[..], &[self as u8], data.as_ref()].concat()
    }

    pub fn alone(self) -> Vec<u8> {
        self.with([])
    }

    /// Prints the step during a replay.
    pub fn trace(self, data: &[u8], requests: &str, output: &[u8]) {
        static IS_ON: LazyLock<bool> = LazyLock::new(|| std::env::var_os("HOLDFAST_FUZZ_TRACE").is_some());
        if *IS_ON {
            eprintln!("{self:?} {}\n  => [{requests}] {}", data.escape_ascii(), output.escape_ascii());
        }
    }
}

pub fn steps(input: &[u8]) -> impl Iterator<Item = (Step, &[u8])> {
    let mut start = 0;
    let ends = memchr::memmem::find_iter(input, &SEPARATOR).chain([input.len()]);
    ends.filter_map(move |end| {
        let step = &input[std::mem::replace(&mut start, end + SEPARATOR.len())..end];
        let (kind, data) = step.split_first()?;
        Some((Step::ALL[usize::from(*kind) % Step::ALL.len()], data))
    })
}
