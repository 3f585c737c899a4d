//! A thread pool that processes a member's Raft groups in parallel.
//!
//! The groups are divided among workers, which can run on separate threads.
//!
//! In each round the core thread passes every busy worker to that worker's thread, runs one worker itself, and waits
//! until all are done. Between rounds, only the core thread uses the replicas.
//!
//! Sometimes threads cost more than they gain: if a worker has little to do, if only one is busy, or if all processor
//! cores are taken. The core thread then runs all workers itself.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use holdfast_engine::{Worker, WorkerPool};
use prometheus_client::metrics::counter::Counter;

/// The most workers by default. With more, the core thread is the bottleneck.
const MAX_BY_DEFAULT: usize = 4;
/// A worker with at least this load ([`Worker::load`]) is passed to its thread. Such a load takes about 100 µs, while
/// waking a thread and waiting for its answer take 10 to 50 µs.
const WORTH_A_THREAD: usize = 24;

/// One worker for every two processor cores, at most four, because sockets, the journal and clients need cores too. On
/// machines with two cores, a second worker never made anything faster.
pub fn default_workers() -> usize {
    (available_parallelism().map_or(1, usize::from) / 2).clamp(1, MAX_BY_DEFAULT)
}

/// The answer of a thread: the worker, or the panic that ended its work.
type WorkerOutcome = Result<Box<Worker>, Box<dyn Any + Send>>;

/// Decides whether to use threads. If other programs keep the processor busy, threads can be slower than the core
/// thread alone. Both ways are therefore measured, and the faster one is used.
#[derive(Debug, Default)]
struct ParallelismTuner {
    /// Smoothed time for one unit of load without threads, and with them, in nanoseconds; none before the first
    /// measurement.
    alone: Option<f64>,
    side_by_side: Option<f64>,
    rounds: u32,
}

/// Once in this many rounds, the slower way is used, so that it is measured again.
const TRY_EVERY: u32 = 64;
/// Weight of the newest measurement.
const SMOOTHING: f64 = 0.125;

impl ParallelismTuner {
    fn next_in_parallel(&mut self) -> bool {
        self.rounds = self.rounds.wrapping_add(1);
        let better = match (self.alone, self.side_by_side) {
            (Some(alone), Some(side_by_side)) => side_by_side < alone,
            (alone, _) => alone.is_some(),
        };
        if self.rounds.is_multiple_of(TRY_EVERY) { !better } else { better }
    }

    fn took(&mut self, side_by_side: bool, load: usize, time: Duration) {
        let known = if side_by_side { &mut self.side_by_side } else { &mut self.alone };
        let now = time.as_nanos() as f64 / load.max(1) as f64;
        *known = Some(known.map_or(now, |before| before + SMOOTHING * (now - before)));
    }
}

/// The threads of all workers except the first.
pub struct WorkerThreads {
    /// The thread at place n is that of worker n + 1.
    threads: Vec<SyncSender<Box<Worker>>>,
    back: Receiver<WorkerOutcome>,
    /// Counts the rounds in which more than one thread worked.
    rounds: Counter,
    worth_a_thread: usize,
    /// None: always use threads.
    tuner: Option<ParallelismTuner>,
}

impl WorkerThreads {
    /// Starts a thread for each worker except the first, which the core runs.
    pub fn start(workers: usize, rounds: Counter) -> std::io::Result<Self> {
        Self::start_for(workers, rounds, WORTH_A_THREAD, Some(ParallelismTuner::default()))
    }

    fn start_for(
        workers: usize,
        rounds: Counter,
        worth_a_thread: usize,
        tuner: Option<ParallelismTuner>,
    ) -> std::io::Result<Self> {
        let (done, back) = channel();
        let thread = |index: usize| {
            let (todo, work) = sync_channel(1);
            let done = done.clone();
            let thread = std::thread::Builder::new().name(format!("worker-{index}"));
            thread.spawn(move || run(&work, &done))?;
            Ok(todo)
        };
        let threads = (1..workers).map(thread).collect::<std::io::Result<Vec<_>>>()?;
        Ok(Self { threads, back, rounds, worth_a_thread, tuner })
    }
}

fn run(work: &Receiver<Box<Worker>>, done: &Sender<WorkerOutcome>) {
    for mut worker in work {
        let outcome = catch_unwind(AssertUnwindSafe(|| worker.work()));
        if done.send(outcome.map(|()| worker)).is_err() {
            return;
        }
    }
}

impl WorkerThreads {
    /// Passes a worker to its thread. Returns the worker if it has no thread.
    fn hand_over(&self, worker: Box<Worker>) -> Option<Box<Worker>> {
        match worker.index().checked_sub(1).and_then(|at| self.threads.get(at)) {
            // A thread has at most one worker at a time, so this does not block.
            Some(thread) => thread.send(worker).err().map(|unsent| unsent.0),
            None => Some(worker),
        }
    }
}

impl WorkerPool for WorkerThreads {
    fn work(&mut self, mut workers: Vec<Box<Worker>>) -> Vec<Box<Worker>> {
        let is_busy = |worker: &Worker| worker.load() >= self.worth_a_thread;
        let busy = workers.iter().filter(|worker| is_busy(worker)).count();
        if busy < 2 {
            workers.iter_mut().for_each(|worker| worker.work());
            return workers;
        }
        let load = workers.iter().map(|worker| worker.load()).sum();
        let side_by_side = self.tuner.as_mut().is_none_or(ParallelismTuner::next_in_parallel);
        let began = Instant::now();
        if side_by_side {
            workers = self.work_in_parallel(workers, busy);
            self.rounds.inc();
        } else {
            workers.iter_mut().for_each(|worker| worker.work());
        }
        if let Some(tuner) = &mut self.tuner {
            tuner.took(side_by_side, load, began.elapsed());
        }
        workers
    }
}

impl WorkerThreads {
    #[expect(clippy::vec_box, reason = "workers move to threads and back")]
    fn work_in_parallel(&mut self, workers: Vec<Box<Worker>>, mut busy: usize) -> Vec<Box<Worker>> {
        let count = workers.len();
        let mut here = Vec::with_capacity(count);
        for worker in workers {
            // At least one busy worker stays here, since the core would otherwise only wait for the threads.
            let goes = busy > 1 && worker.load() >= self.worth_a_thread;
            let kept = if goes { self.hand_over(worker) } else { Some(worker) };
            if kept.is_none() {
                busy -= 1;
            }
            here.extend(kept);
        }
        for worker in &mut here {
            worker.work();
        }
        while here.len() < count {
            match self.back.recv().expect("threads end only after the core has let go of them") {
                Ok(worker) => here.push(worker),
                Err(panic) => resume_unwind(panic),
            }
        }
        here
    }
}

#[cfg(test)]
#[path = "raft_worker_pool_tests.rs"]
mod tests;
