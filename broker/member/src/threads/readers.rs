//! Threads that read paged-out messages, so that the core need not wait for the disk.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};

use holdfast_engine::{Input, Reading};
use holdfast_journal::EntryReader;

use crate::threads::inbox::{Arrival, Lane};

/// Disks answer several requests at the same time, and network disks need long for each.
const THREADS: usize = 4;

/// Sends requests to the threads that read messages.
pub struct Readers(Sender<Reading>);

impl Readers {
    /// Starts the threads. They send the messages to `control`.
    pub fn start<R: EntryReader>(reader: &R, control: &Lane) -> std::io::Result<Self> {
        let (todo, readings) = channel::<Reading>();
        let readings = Arc::new(Mutex::new(readings));
        for _ in 0..THREADS {
            let (reader, control, readings) = (reader.clone(), control.clone(), Arc::clone(&readings));
            std::thread::Builder::new().name("reader".into()).spawn(move || {
                while let Some(reading) = next(&readings) {
                    if control.send_blocking(Arrival::Input(Input::Read(reading.run(&reader)))).is_err() {
                        return;
                    }
                }
            })?;
        }
        Ok(Self(todo))
    }

    /// Queues a request for the next free thread.
    pub fn read(&self, reading: Reading) {
        // Sending fails only if the core has ended, since the threads end with the core.
        let _ = self.0.send(reading);
    }
}

fn next(readings: &Mutex<Receiver<Reading>>) -> Option<Reading> {
    readings.lock().unwrap_or_else(PoisonError::into_inner).recv().ok()
}
