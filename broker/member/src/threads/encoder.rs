//! The thread that encodes the state of long queues, one at a time, while the core continues.

use std::sync::mpsc::{Sender, channel};

use holdfast_engine::{Encoding, Input};

use crate::threads::inbox::{Arrival, Lane};

/// Sends states to the thread that encodes them.
pub struct Encoder(Sender<Encoding>);

impl Encoder {
    /// Starts the thread. It sends the encoded states to `control`.
    pub fn start(control: Lane) -> std::io::Result<Self> {
        let (todo, encodings) = channel::<Encoding>();
        std::thread::Builder::new().name("encoder".into()).spawn(move || {
            for encoding in encodings {
                if control.send_blocking(Arrival::Input(Input::Encoded(encoding.run()))).is_err() {
                    return;
                }
            }
        })?;
        Ok(Self(todo))
    }

    pub fn encode(&self, encoding: Encoding) {
        // Sending fails only if the core has ended, since the thread ends with the core.
        let _ = self.0.send(encoding);
    }
}
