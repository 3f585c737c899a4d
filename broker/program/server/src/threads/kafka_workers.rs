//! A thread pool for the CPU-heavy parts of Kafka requests: checking compressed batches, and matching subscription
//! patterns.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use holdfast_engine::{ClientJob, Input, KafkaJobScheduler};

use crate::threads::event_loop_inbox::{Arrival, Lane};

const THREADS: usize = 2;

struct Shared {
    /// `None` once the core has ended.
    jobs: Mutex<Option<KafkaJobScheduler>>,
    changed: Condvar,
}

impl Shared {
    fn jobs(&self) -> MutexGuard<'_, Option<KafkaJobScheduler>> {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn next(&self) -> Option<ClientJob> {
        let mut jobs = self.jobs();
        loop {
            match jobs.as_mut()?.begin() {
                Some(job) => return Some(job),
                None => jobs = self.changed.wait(jobs).unwrap_or_else(PoisonError::into_inner),
            }
        }
    }

    fn work(&self, control: &Lane) {
        while let Some(mut job) = self.next() {
            job.step();
            let done = self.jobs().as_mut().and_then(|jobs| jobs.end(job));
            if done.is_some_and(|done| control.send_blocking(Arrival::Input(Input::Kafka(done))).is_err()) {
                return;
            }
        }
    }
}

pub(super) struct KafkaWorkers(Arc<Shared>);

impl KafkaWorkers {
    /// Starts the threads. They send their results to `control`.
    pub(super) fn start(control: &Lane) -> std::io::Result<Self> {
        let checkers =
            Self(Arc::new(Shared { jobs: Mutex::new(Some(KafkaJobScheduler::default())), changed: Condvar::new() }));
        for _ in 0..THREADS {
            let (shared, control) = (Arc::clone(&checkers.0), control.clone());
            std::thread::Builder::new().name("batch-checker".into()).spawn(move || shared.work(&control))?;
        }
        Ok(checkers)
    }

    pub(super) fn run(&self, job: ClientJob) {
        if let Some(jobs) = self.0.jobs().as_mut() {
            jobs.push(job);
        }
        self.0.changed.notify_one();
    }
}

impl Drop for KafkaWorkers {
    fn drop(&mut self) {
        *self.0.jobs() = None;
        self.0.changed.notify_all();
    }
}
