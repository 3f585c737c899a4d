//! Forwards the warnings and errors of raft-rs to the broker's logging, with a rate limit.
//!
//! raft-rs logs through slog. One broken peer connection makes thousands of Raft groups say the same, so only the first
//! few lines of each kind in a period are written.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Instant;
use slog::{Drain, KV, Key, Level, Logger, Never, OwnedKVList, Record, Serializer};
use tracing::{error, warn};

const PERIOD: Duration = Duration::from_secs(30);
/// Lines of one kind that a replica host writes in a period. Further ones are counted.
const LINES: u64 = 5;

/// The place in raft-rs that logs a line: its file and line number.
type Kind = (&'static str, u32);

#[derive(Default)]
struct Seen {
    lines: u64,
    /// The group and the text of the first line that was left out.
    left_out: Option<(RaftGroupId, String)>,
}

/// What all groups of a replica host have logged in this period.
#[derive(Clone, Default)]
struct Counts(Arc<Mutex<BTreeMap<Kind, Seen>>>);

impl Counts {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Kind, Seen>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) struct RaftWarnings {
    counts: Counts,
    period_began: Instant,
}

impl RaftWarnings {
    pub fn new(now: Instant) -> Self {
        Self { counts: Counts::default(), period_began: now }
    }

    pub fn logger(&self, group: RaftGroupId) -> Logger {
        Logger::root(GroupDrain { group, counts: self.counts.clone() }, slog::o!())
    }

    /// Ends the period if it is over, and tells what was left out in it.
    pub fn tick(&mut self, now: Instant) {
        if now.since(self.period_began) < PERIOD {
            return;
        }
        self.period_began = now;
        let ended = std::mem::take(&mut *self.counts.lock());
        for Seen { lines, left_out } in ended.into_values() {
            if let Some((group, text)) = left_out {
                warn!(%group, "raft: {text} (the first of {} such lines that were suppressed)", lines - LINES);
            }
        }
    }
}

struct GroupDrain {
    group: RaftGroupId,
    counts: Counts,
}

impl Drain for GroupDrain {
    type Ok = ();
    type Err = Never;

    /// Gets only warnings and errors: slog's feature `max_level_warn` removes the other calls.
    fn log(&self, record: &Record<'_>, _: &OwnedKVList) -> Result<(), Never> {
        let group = self.group;
        let mut counts = self.counts.lock();
        let seen = counts.entry((record.file(), record.line())).or_default();
        seen.lines += 1;
        if seen.lines > LINES {
            seen.left_out.get_or_insert_with(|| (group, text_of(record)));
        } else if record.level().is_at_least(Level::Error) {
            error!(%group, "raft: {}", text_of(record));
        } else {
            warn!(%group, "raft: {}", text_of(record));
        }
        Ok(())
    }
}

/// The message, followed by its values.
fn text_of(record: &Record<'_>) -> String {
    struct Text(String);
    impl Serializer for Text {
        fn emit_arguments(&mut self, key: Key, value: &fmt::Arguments<'_>) -> slog::Result {
            Ok(write!(self.0, ", {key}: {value}")?)
        }
    }
    let mut text = Text(record.msg().to_string());
    let _ = record.kv().serialize(record, &mut text);
    text.0
}
