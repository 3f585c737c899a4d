//! Encodes Raft snapshots on background threads, so that the broker's main event loop is not held up.
//!
//! The threads serialize the state of long queues, and read message payloads.

use std::sync::mpsc::{Sender, channel};

use holdfast_engine::{Encoding, Input};

use crate::threads::event_loop_inbox::{Arrival, Lane};

/// Sends work to the threads. There are two, so that no checkpoint waits for a copy that reads the disk.
pub struct Encoder {
    states: Sender<Encoding>,
    payloads: Sender<Encoding>,
}

impl Encoder {
    /// Starts the threads. They send their results to `control`.
    pub fn start(control: Lane) -> std::io::Result<Self> {
        Ok(Self { states: Self::thread("encoder", control.clone())?, payloads: Self::thread("copy-reader", control)? })
    }

    fn thread(name: &str, control: Lane) -> std::io::Result<Sender<Encoding>> {
        let (todo, encodings) = channel::<Encoding>();
        std::thread::Builder::new().name(name.into()).spawn(move || {
            for encoding in encodings {
                if control.send_blocking(Arrival::Input(Input::Encoded(encoding.run()))).is_err() {
                    return;
                }
            }
        })?;
        Ok(todo)
    }

    pub fn encode(&self, encoding: Encoding) {
        let thread = if encoding.reads_disk() { &self.payloads } else { &self.states };
        // Sending fails only if the core has ended, since the thread ends with the core.
        let _ = thread.send(encoding);
    }
}
