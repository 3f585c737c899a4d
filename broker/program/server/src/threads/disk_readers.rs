//! Threads that read messages back from disk when they are no longer in memory, so that the broker's main event loop
//! need not wait for those reads.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};

use holdfast_engine::{Input, KafkaJob, PayloadReadJob};
use holdfast_journal::EntryReader;

use crate::threads::event_loop_inbox::{Arrival, Lane};
use crate::threads::kafka_workers::KafkaWorkers;

/// Disks answer several requests at the same time, and network disks need long for each.
const THREADS: usize = 4;
/// The readers of streams have threads of their own. They are few, since each read is large and takes the disk's time
/// from the journal.
const STREAM_THREADS: usize = 2;

enum Task {
    Read(PayloadReadJob),
    Kafka(KafkaJob),
}

impl Task {
    fn run(self, reader: &impl EntryReader) -> Input {
        match self {
            Task::Read(reading) => Input::Read(reading.run(reader)),
            Task::Kafka(job) => Input::Kafka(job.run(reader)),
        }
    }
}

/// Sends requests to the threads that read messages.
pub struct Readers {
    queues: Sender<Task>,
    streams: Sender<Task>,
    checks: KafkaWorkers,
}

impl Readers {
    /// Starts the threads. They send the messages to `control`.
    pub fn start<R: EntryReader>(reader: &R, control: &Lane) -> std::io::Result<Self> {
        let queues = Self::start_lane("reader", THREADS, reader, control)?;
        let checks = KafkaWorkers::start(control)?;
        Ok(Self { queues, checks, streams: Self::start_lane("stream-reader", STREAM_THREADS, reader, control)? })
    }

    fn start_lane<R: EntryReader>(
        name: &str,
        threads: usize,
        reader: &R,
        control: &Lane,
    ) -> std::io::Result<Sender<Task>> {
        let (todo, readings) = channel::<Task>();
        let readings = Arc::new(Mutex::new(readings));
        for _ in 0..threads {
            let (reader, control, readings) = (reader.clone(), control.clone(), Arc::clone(&readings));
            std::thread::Builder::new().name(name.into()).spawn(move || {
                while let Some(reading) = next(&readings) {
                    if control.send_blocking(Arrival::Input(reading.run(&reader))).is_err() {
                        return;
                    }
                }
            })?;
        }
        Ok(todo)
    }

    /// Queues a request for the next free thread.
    pub fn read(&self, reading: PayloadReadJob) {
        let lane = if reading.is_for_stream() { &self.streams } else { &self.queues };
        // Sending fails only if the core has ended, since the threads end with the core.
        let _ = lane.send(Task::Read(reading));
    }

    pub fn run(&self, job: KafkaJob) {
        match job.of_client() {
            Ok(job) => self.checks.run(job),
            Err(job) => drop(self.streams.send(Task::Kafka(job))),
        }
    }
}

fn next(readings: &Mutex<Receiver<Task>>) -> Option<Task> {
    readings.lock().unwrap_or_else(PoisonError::into_inner).recv().ok()
}
