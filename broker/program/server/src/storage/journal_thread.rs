//! The thread that appends to the write-ahead log (journal). It makes all waiting writes durable with one `fdatasync`,
//! and then notifies the broker's main event loop.

use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use holdfast_engine::Input;
use holdfast_engine::backup::{HoldCommand, HoldResult};
use holdfast_journal::{
    Batch, CompletedTask, FileSystem, HoldingFileSystem, Journal, JournalError, MaintenanceTask, Op, Written,
};
use holdfast_recovery::journal_file_holds::HoldRecord;

use crate::backup::retain_files_until_copied::{HoldManager, NEARLY_FULL};
use crate::fatal_error::{ExitKind, Failure};
use crate::monitoring::metrics::NodeMetrics;
use crate::storage::journal_pause::{JournalPause, PauseError, WorkPause};
use crate::storage::wait_for_space::SpaceWait;
use crate::threads::STACK_BYTES;
use crate::threads::event_loop_inbox::{Arrival, Lane};

/// Maximum number of batches and bytes in one write.
const WRITE_BATCHES: usize = 1024;
const WRITE_BYTES: u64 = 32 << 20;

/// How often an idle journal is asked for reports, such as the free space of its disk.
const IDLE: Duration = Duration::from_secs(1);
/// How often background work gets a new allowance.
const GRANT_EVERY: Duration = Duration::from_millis(100);
/// Size of each allowance. Ten allowances a second are 8 MiB, a tenth of what a slow network volume can do.
const GRANT_BYTES: u64 = 800 << 10;
/// Messages that outlive one or two of these intervals are sorted by group; see [`Journal::age_segments`].
const AGE_EVERY: Duration = Duration::from_secs(30);
/// All sealed segments are read for the first time after this at the latest, even if the interval is longer.
const FIRST_SCRUB: Duration = Duration::from_secs(3600);

/// After small writes, the journal's maintenance is done at most this often. It costs about as much as such a write.
const MAINTENANCE_EVERY: Duration = Duration::from_millis(10);
const SMALL_BYTES: u64 = 64 << 10;

/// While background work is behind, the next write waits for it to catch up. It waits at most as long as the last
/// write took, within these limits.
const MIN_CATCH_UP: Duration = Duration::from_millis(100);
const MAX_CATCH_UP: Duration = Duration::from_millis(300);
/// How long a shutdown stores checkpoints. Groups that get none replay more at the next start.
pub const LAST_CHECKPOINTS_WITHIN: Duration = Duration::from_secs(5);

/// A write that takes this long is logged. It is half the time that a failover may take.
const SLOW: Duration = Duration::from_millis(500);

/// Messages to the journal's thread.
enum Work {
    /// The batches of one round of the core, their size, and when they were sent.
    Write(Vec<Batch>, u64, Instant),
    /// A maintenance task, which is background work of the journal, is done. Its outcome is in another channel.
    TaskDone,
    /// An order about holds, to be carried out once everything before it is durable.
    Hold(HoldCommand),
    /// An order that had to wait until another hold was removed.
    LateHold(HoldCommand),
    Limits {
        low_space_bytes: u64,
        scrub_interval: Duration,
    },
    /// The journal is to be paused.
    Pause,
    /// The last message.
    End,
}

/// The core's handle. It counts the bytes that are not durable yet. If there are many, the core reads fewer clients.
pub struct JournalHandle {
    queue: Sender<Work>,
    metrics: Arc<NodeMetrics>,
    pause: JournalPause,
}

/// Pauses a running journal.
#[derive(Clone)]
pub struct JournalPauser {
    queue: Sender<Work>,
    pause: JournalPause,
}

impl JournalPauser {
    /// Pauses the journal for at least this long. Returns false if it did not pause in time. Blocks.
    pub fn freeze(&self, at_least: Duration) -> bool {
        self.pause.freeze(at_least, || drop(self.queue.send(Work::Pause)))
    }

    /// As [`JournalPauser::freeze`], but does not wait until the journal is paused, since the core never waits for the
    /// disk.
    pub fn request_freeze(&self, at_least: Duration) {
        self.pause.request_freeze(at_least, || drop(self.queue.send(Work::Pause)));
    }

    pub fn is_frozen(&self) -> bool {
        self.pause.is_frozen()
    }

    /// Ends a freeze; see [`JournalPause::thaw`].
    pub fn thaw(&self) -> bool {
        self.pause.thaw()
    }

    /// Pauses the journal until the result is dropped, and for at most this long. Blocks.
    pub fn pause_for_work(&self, within: Duration) -> Result<WorkPause, PauseError> {
        self.pause.pause_for_work(within, || drop(self.queue.send(Work::Pause)))
    }
}

/// Changes the limits of a running journal.
pub struct JournalLimits(Sender<Work>);

impl JournalLimits {
    pub fn set(&self, low_space_bytes: u64, scrub_interval: Duration) {
        let _ = self.0.send(Work::Limits { low_space_bytes, scrub_interval });
    }
}

impl JournalHandle {
    pub fn limits(&self) -> JournalLimits {
        JournalLimits(self.queue.clone())
    }

    /// A handle for the admin API.
    pub fn pauser(&self) -> JournalPauser {
        JournalPauser { queue: self.queue.clone(), pause: self.pause.clone() }
    }

    /// Sends the batches of a round, in order. One sync makes all of them durable.
    pub fn submit(&self, batches: Vec<Batch>) {
        let bytes = batches.iter().map(size_bytes).sum();
        self.metrics.journal_backlog_bytes.fetch_add(bytes, Ordering::Relaxed);
        // The thread is gone only if the journal failed, and then the process is about to end.
        let _ = self.queue.send(Work::Write(batches, bytes, Instant::now()));
    }

    /// Sends an order about holds, to be carried out once everything before it is durable.
    pub fn hold(&self, order: HoldCommand) {
        let _ = self.queue.send(Work::Hold(order));
    }

    /// Bytes that were sent and are not durable yet.
    pub fn backlog_bytes(&self) -> u64 {
        self.metrics.journal_backlog_bytes.load(Ordering::Relaxed)
    }
}

impl Drop for JournalHandle {
    fn drop(&mut self) {
        let _ = self.queue.send(Work::End);
    }
}

/// Starts the journal's thread, and another one for maintenance tasks. The journal's thread reports to `inbox`, and
/// ends when the handle is dropped and everything is written. If the journal fails, the thread ends at once, and passes
/// the reason to `failed`. All sealed segments are read again every `scrub_interval`.
pub fn start<F: HoldingFileSystem>(
    journal: Journal<F>,
    inbox: Lane,
    metrics: Arc<NodeMetrics>,
    holds: HoldManager<F>,
    scrub_interval: Duration,
    failed: impl FnOnce(Failure) + Send + 'static,
) -> std::io::Result<(JournalHandle, JoinHandle<()>)> {
    let (queue, work) = channel();
    let tasks = MaintenanceThread::start(queue.clone())?;
    let pause = JournalPause::default();
    let handle = JournalHandle { queue: queue.clone(), metrics: metrics.clone(), pause: pause.clone() };
    let thread = std::thread::Builder::new().name("journal".into()).stack_size(STACK_BYTES).spawn(move || {
        let now = Instant::now();
        let (granted_at, scrub_at) = (now, now + scrub_interval.min(FIRST_SCRUB));
        let mut writer = Writer {
            journal,
            inbox,
            holds,
            late_holds: 0,
            queue,
            metrics,
            tasks,
            pause,
            is_low: false,
            busy: 0,
            granted_at,
            aged_at: now,
            scrub_interval,
            scrub_at,
        };
        writer.journal.resume_scrub();
        if let Err(error) = writer.work(&work).and_then(|()| writer.close(&work)) {
            failed(Failure::new(
                ExitKind::Io,
                format!("the journal cannot continue: {error}"),
                "nothing confirmed is lost; free or repair the disk and start this member again",
            ));
        }
    })?;
    Ok((handle, thread))
}

/// The thread that runs maintenance tasks, one at a time.
struct MaintenanceThread<F: FileSystem> {
    todo: Sender<MaintenanceTask<F>>,
    done: Receiver<CompletedTask<F>>,
}

impl<F: FileSystem> MaintenanceThread<F> {
    fn start(wake: Sender<Work>) -> std::io::Result<Self> {
        let (todo, tasks) = channel::<MaintenanceTask<F>>();
        let (outcomes, done) = channel();
        std::thread::Builder::new().name("journal-chores".into()).stack_size(STACK_BYTES).spawn(move || {
            for task in tasks {
                if outcomes.send(task.run()).is_err() || wake.send(Work::TaskDone).is_err() {
                    return;
                }
            }
        })?;
        Ok(Self { todo, done })
    }
}

struct Writer<F: HoldingFileSystem> {
    journal: Journal<F>,
    inbox: Lane,
    holds: HoldManager<F>,
    /// Number of postponed orders about holds.
    late_holds: usize,
    /// Sends messages to this thread itself.
    queue: Sender<Work>,
    metrics: Arc<NodeMetrics>,
    tasks: MaintenanceThread<F>,
    pause: JournalPause,
    /// The disk is nearly full, so no holds are made.
    is_low: bool,
    /// Tasks in flight.
    busy: usize,
    granted_at: Instant,
    aged_at: Instant,
    scrub_interval: Duration,
    scrub_at: Instant,
}

impl<F: HoldingFileSystem> Writer<F> {
    fn work(&mut self, work: &Receiver<Work>) -> Result<(), JournalError> {
        let mut together = Vec::new();
        let (mut kept_up_at, mut is_put_off) = (Instant::now(), false);
        // Until they know the free space, followers accept entries that may not fit, and all later writes would wait.
        if !self.keep_up()? {
            return Ok(());
        }
        loop {
            let (mut bytes, mut ends, mut pauses, mut waiting_since) = (0, false, false, None);
            let mut order = None;
            let timeout = if self.journal.has_work() { GRANT_EVERY } else { IDLE };
            let mut next = match work.recv_timeout(if is_put_off { MAINTENANCE_EVERY } else { timeout }) {
                Ok(first) => Some(first),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            };
            while let Some(one) = next.take() {
                match one {
                    Work::Write(mut batches, more, since) => {
                        waiting_since.get_or_insert(since);
                        together.append(&mut batches);
                        bytes += more;
                    }
                    Work::TaskDone => {}
                    Work::Hold(one) => order = Some((one, false)),
                    Work::LateHold(one) => order = Some((one, true)),
                    Work::Limits { low_space_bytes, scrub_interval } => {
                        self.journal.set_low_space_bytes(low_space_bytes);
                        self.scrub_interval = scrub_interval;
                        self.scrub_at = self.scrub_at.min(Instant::now() + scrub_interval);
                    }
                    Work::Pause => pauses = true,
                    Work::End => ends = true,
                }
                if !pauses && order.is_none() && together.len() < WRITE_BATCHES && bytes < WRITE_BYTES {
                    next = work.try_recv().ok();
                }
            }
            if let Some(since) = waiting_since {
                self.metrics.journal_wait_seconds.observe(since.elapsed().as_secs_f64());
            }
            let write_began = Instant::now();
            if !self.write(&mut together, bytes)? || ends {
                return Ok(());
            }
            if let Some((order, is_late)) = order {
                self.late_holds -= usize::from(is_late);
                if !is_late && self.has_to_wait(&order) {
                    self.put_off(order);
                } else if !self.hold(order) {
                    return Ok(());
                }
            }
            if let (1.., interval_us @ 1..) = (bytes, self.journal.write_interval_us()) {
                std::thread::sleep(Duration::from_micros(interval_us).saturating_sub(write_began.elapsed()));
            }
            let began = Instant::now();
            let is_small = (1..SMALL_BYTES).contains(&bytes) && self.busy == 0 && !pauses;
            is_put_off = is_small && began - kept_up_at < MAINTENANCE_EVERY;
            if is_put_off {
                continue;
            }
            kept_up_at = began;
            let deadline = began + (began - write_began).clamp(MIN_CATCH_UP, MAX_CATCH_UP);
            if !self.keep_up()? || (!pauses && !self.catch_up(deadline)?) {
                return Ok(());
            }
            self.metrics.journal_maintenance_seconds.observe(began.elapsed().as_secs_f64());
            report_if_slow("journal maintenance", began, 0);
            if pauses {
                self.pause()?;
            }
        }
    }

    /// Writes the batches with one sync, and reports them to the core. Returns false if the core has ended.
    fn write(&mut self, together: &mut Vec<Batch>, bytes: u64) -> Result<bool, JournalError> {
        if together.is_empty() {
            return Ok(true);
        }
        let began = Instant::now();
        let Some(written) = self.write_when_there_is_space(together)? else { return Ok(false) };
        let took = began.elapsed();
        self.metrics.sync_seconds.observe(took.as_secs_f64());
        self.metrics.journal_writes.inc();
        self.metrics.journal_write_us.inc_by(took.as_micros() as u64);
        report_if_slow("writing and syncing the journal", began, bytes);
        self.metrics.sync_batches.observe(together.len() as f64);
        self.metrics.journal_backlog_bytes.fetch_sub(bytes, Ordering::Relaxed);
        together.clear();
        let at = Instant::now();
        Ok(self.inbox.send_blocking(Arrival::Written { reports: written, at }).is_ok())
    }

    /// Does only background work while the disk is full. Returns `None` if the core has ended.
    fn write_when_there_is_space(&mut self, batches: &[Batch]) -> Result<Option<Vec<Written>>, JournalError> {
        let mut wait = SpaceWait::default();
        loop {
            match self.journal.write_many(batches) {
                Err(error) if self.journal.may_retry(&error) => {
                    if !self.keep_up()? {
                        return Ok(None);
                    }
                    wait.log(&error, &self.journal.space());
                    std::thread::sleep(GRANT_EVERY);
                }
                written => return written.map(Some).inspect(|_| wait.end()),
            }
        }
    }

    /// Whether an order must wait until another thread has removed an older hold of the same name. All later orders
    /// wait too, so that they keep their sequence.
    fn has_to_wait(&self, order: &HoldCommand) -> bool {
        let is_taken = |hold| self.journal.file_system().holds().is_ok_and(|names| names.contains(hold));
        self.late_holds > 0 || matches!(order, HoldCommand::Make { hold, .. } if is_taken(hold))
    }

    /// Postpones an order, while commits continue.
    fn put_off(&mut self, order: HoldCommand) {
        self.late_holds += 1;
        let queue = self.queue.clone();
        self.holds.afterwards(move || drop(queue.send(Work::LateHold(order))));
    }

    /// Carries out an order about holds. Everything before it is durable. Returns false if the core has ended.
    fn hold(&mut self, order: HoldCommand) -> bool {
        let HoldCommand::Make { barrier, hold, member, expires_at_ms, places } = order else {
            self.holds.order(order);
            return true;
        };
        // When the disk becomes nearly full, all holds are ended. No new one is made until there is space again.
        if self.is_low {
            let result = HoldResult::Described { barrier, part: Err(NEARLY_FULL.to_owned()) };
            return self.inbox.send_blocking(Arrival::Input(Input::Hold(result))).is_ok();
        }
        let result = match self.journal.hold(&hold) {
            Ok((directory, files)) => {
                let note = HoldRecord { id: hold, member, barrier: format!("{barrier:016x}"), expires_at_ms };
                self.holds.describe(barrier, note, directory, files, places);
                HoldResult::Held { barrier }
            }
            Err(error) => HoldResult::Described { barrier, part: Err(error.to_string()) },
        };
        self.inbox.send_blocking(Arrival::Input(Input::Hold(result))).is_ok()
    }

    /// Writes the core's last batches, stores their checkpoints, and closes the journal.
    fn close(mut self, work: &Receiver<Work>) -> Result<(), JournalError> {
        let until = Instant::now() + LAST_CHECKPOINTS_WITHIN;
        for last in work.try_iter() {
            match last {
                Work::Write(batches, ..) => match self.journal.write_many(&batches) {
                    // Nothing was promised about these batches, or about later ones.
                    Err(error) if self.journal.may_retry(&error) => return self.journal.close(),
                    written => drop(written?),
                },
                Work::Pause => return self.journal.close(),
                Work::TaskDone | Work::Hold(_) | Work::LateHold(_) | Work::Limits { .. } | Work::End => {}
            }
        }
        if self.journal.has_pending_checkpoints() {
            self.wait_for_tasks()?;
            self.journal.finish_checkpoints(|| Instant::now() < until)?;
        }
        self.journal.close()
    }

    /// Pauses after all tasks are done, since they change files too.
    fn pause(&mut self) -> Result<(), JournalError> {
        self.wait_for_tasks()?;
        self.pause.wait_while_paused();
        Ok(())
    }

    fn wait_for_tasks(&mut self) -> Result<(), JournalError> {
        while self.busy > 0
            && let Ok(done) = self.tasks.done.recv()
        {
            self.busy -= 1;
            self.journal.task_done(done)?;
        }
        Ok(())
    }

    /// Does only background work while relocation or checkpoints are behind, until the deadline. Returns false if the core has ended.
    fn catch_up(&mut self, deadline: Instant) -> Result<bool, JournalError> {
        while (self.journal.is_relocation_behind() || self.journal.are_checkpoints_behind())
            && let Some(left) = deadline.checked_duration_since(Instant::now())
        {
            if self.busy > 0 {
                let Ok(done) = self.tasks.done.recv_timeout(left) else { break };
                self.busy -= 1;
                self.journal.task_done(done)?;
            }
            if !self.keep_up()? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Does the journal's background work, and reports its state to the core. Returns false if the core has ended.
    fn keep_up(&mut self) -> Result<bool, JournalError> {
        while let Ok(done) = self.tasks.done.try_recv() {
            self.busy -= 1;
            self.journal.task_done(done)?;
        }
        let now = Instant::now();
        if now >= self.scrub_at {
            self.scrub_at = now + self.scrub_interval;
            self.journal.begin_scrub();
        }
        if now.duration_since(self.aged_at) >= AGE_EVERY {
            self.aged_at = now;
            self.journal.age_segments();
        }
        if now.duration_since(self.granted_at) >= GRANT_EVERY {
            self.granted_at = now;
            self.journal.grant(GRANT_BYTES);
        }
        if let Some(task) = self.journal.next_task() {
            // Sending cannot fail, since the thread for maintenance tasks ends only with this one.
            let _ = self.tasks.todo.send(task);
            self.busy += 1;
        }
        let maintenance = self.journal.maintenance_report()?;
        *self.metrics.journal_usage.lock().unwrap_or_else(PoisonError::into_inner) = Some(self.journal.usage());
        self.holds.record_damage(self.journal.reader().take_damaged_files());
        let Some(maintenance) = maintenance else { return Ok(true) };
        self.holds.record_damage(maintenance.findings.iter().map(|finding| finding.file.clone()).collect());
        if let Some(space) = maintenance.space {
            self.is_low = space.low;
            if space.low {
                self.holds.free_space();
            }
        }
        Ok(self.inbox.send_blocking(Arrival::Input(Input::Maintenance(maintenance))).is_ok())
    }
}

/// Logs a slow disk, so that it can be found as the cause of late confirms.
fn report_if_slow(what: &str, began: Instant, bytes: u64) {
    let took = began.elapsed();
    if took >= SLOW {
        tracing::warn!(
            "the disk was slow: {what} took {} ms ({bytes} bytes), and confirms waited for it; look at what else uses \
             this disk, and at holdfast_disk_sync_seconds; a paused process has the same effect",
            took.as_millis()
        );
    }
}

/// Approximate size of a batch in memory.
fn size_bytes(batch: &Batch) -> u64 {
    let op = |op: &Op| match op {
        Op::Entry { payload, .. } | Op::Body { payload, .. } => payload.len(),
        Op::Checkpoint { conf, machine, .. } | Op::BackgroundCheckpoint { conf, machine, .. } => {
            conf.len() + machine.len()
        }
        Op::Compact { live: indexes, .. } | Op::Dead { indexes, .. } => indexes.len() * 8,
        Op::Identity(bytes) => bytes.len(),
        Op::HardState { .. }
        | Op::Reset { .. }
        | Op::Repaired { .. }
        | Op::Destroy { .. }
        | Op::ReadBack { .. }
        | Op::ReuseSegments
        | Op::MovesTaken { .. } => 0,
    };
    batch.ops.iter().map(|each| op(each) as u64 + 64).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::threads::event_loop_inbox::{Inbox, Lanes};
    use bytes::Bytes;
    use holdfast_journal::{BatchId, JournalConfig, RaftGroupKey, RealFileSystem};
    use holdfast_recovery::journal_file_holds::write_record;
    use tokio::time::timeout;

    /// Waits for the next arrival for which `wanted` is true.
    async fn arrival(lanes: &mut Lanes, wanted: impl Fn(&Arrival) -> bool) -> Arrival {
        let next = async {
            loop {
                let held = lanes.control.recv().await.expect("the journal's thread runs");
                if wanted(&held.arrival) {
                    return held.arrival;
                }
            }
        };
        timeout(Duration::from_secs(30), next).await.expect("it comes soon")
    }

    fn is_held(wanted: u64) -> impl Fn(&Arrival) -> bool {
        move |one| matches!(one, Arrival::Input(Input::Hold(HoldResult::Held { barrier })) if *barrier == wanted)
    }

    fn make(barrier: u64, hold: &str) -> HoldCommand {
        HoldCommand::Make {
            barrier,
            hold: hold.into(),
            member: "m".into(),
            expires_at_ms: u64::MAX,
            places: Vec::new(),
        }
    }

    /// A journal on a blank disk, and what its thread works with.
    struct Blank {
        directory: tempfile::TempDir,
        files: RealFileSystem,
        journal: Journal<RealFileSystem>,
        inbox: Inbox,
        lanes: Lanes,
        holds: HoldManager<RealFileSystem>,
    }

    fn config(nonce: u64) -> JournalConfig {
        JournalConfig { segment_bytes: 1 << 20, nonce, ..JournalConfig::default() }
    }

    fn blank() -> Blank {
        let directory = tempfile::tempdir().unwrap();
        let files = RealFileSystem::new(directory.path()).unwrap();
        let (journal, _) = Journal::open(files.clone(), config(0)).unwrap();
        let (inbox, lanes) = Inbox::new();
        let holds = HoldManager::start(files.clone(), inbox.control.clone()).unwrap();
        Blank { directory, files, journal, inbox, lanes, holds }
    }

    /// A disk needs seconds to free the blocks of a large hold. Writes must continue during this time, because a leader
    /// transfers its groups if a write takes a second.
    #[tokio::test]
    async fn commits_continue_while_a_hold_is_removed() {
        let Blank { files, journal, inbox, mut lanes, holds, directory: _directory } = blank();
        let note = |barrier| HoldRecord { id: "a".into(), member: "m".into(), barrier, expires_at_ms: u64::MAX };
        write_record(&files.make_hold("a").unwrap(), &note(format!("{:016x}", 7))).unwrap();
        let (disk_is_done, disk) = channel::<()>();
        holds.afterwards(move || {
            let _ = disk.recv();
        });
        holds.order(HoldCommand::Release { barrier: 7, hold: "a".into() });
        let (handle, _) =
            start(journal, inbox.control, NodeMetrics::new(), holds.clone(), FIRST_SCRUB, |_| {}).unwrap();
        handle.hold(make(8, "a"));
        handle.submit(vec![Batch { id: BatchId(1), ops: vec![Op::Identity(Bytes::from_static(b"m"))] }]);
        arrival(&mut lanes, |one| matches!(one, Arrival::Written { .. })).await;
        assert_eq!(files.holds().unwrap(), ["a"]);
        handle.hold(HoldCommand::Release { barrier: 8, hold: "a".into() });
        handle.hold(make(9, "b"));
        drop(disk_is_done);
        arrival(&mut lanes, is_held(8)).await;
        arrival(&mut lanes, is_held(9)).await;
        let left = holds.list().await.unwrap();
        assert_eq!(left.iter().map(|note| note.id.as_str()).collect::<Vec<_>>(), ["b"], "orders keep their order");
    }

    #[tokio::test]
    async fn a_shutdown_stores_the_checkpoints_of_its_last_round() {
        let Blank { files, journal, inbox, lanes: _lanes, holds, directory: _directory } = blank();
        let (handle, thread) = start(journal, inbox.control, NodeMetrics::new(), holds, FIRST_SCRUB, |_| {}).unwrap();
        let (key, machine) = (RaftGroupKey::default(), Bytes::from(vec![7; 10_000]));
        let ops = vec![
            Op::Entry { key, index: 1, term: 1, payload: Bytes::from_static(b"m") },
            Op::BackgroundCheckpoint { key, id: 1, index: 1, term: 1, conf: Bytes::new(), machine: machine.clone() },
        ];
        handle.submit(vec![Batch { id: BatchId(1), ops }]);
        drop(handle);
        thread.join().unwrap();
        let (_, recovered) = Journal::open(files, config(1)).unwrap();
        assert_eq!(recovered.groups[0].checkpoint.as_ref().map(|it| &it.machine), Some(&machine));
    }

    /// Regression: the last write of a member that had stopped in order was damaged, and the next start took it for a
    /// torn write.
    #[tokio::test]
    async fn damage_to_the_last_write_is_found_after_an_orderly_stop() {
        let Blank { directory, files, journal, inbox, lanes: _lanes, holds } = blank();
        let (handle, thread) = start(journal, inbox.control, NodeMetrics::new(), holds, FIRST_SCRUB, |_| {}).unwrap();
        let op = |index| {
            let payload = Bytes::from(format!("confirmed {index}"));
            Op::Entry { key: RaftGroupKey::default(), index, term: 1, payload }
        };
        handle.submit(vec![Batch { id: BatchId(1), ops: vec![op(1), op(2)] }]);
        drop(handle);
        thread.join().unwrap();
        let segment = directory.path().join("segment-0000000001.log");
        let mut bytes = std::fs::read(&segment).unwrap();
        let at = bytes.windows(11).position(|window| window == b"confirmed 2").unwrap();
        bytes[at] ^= 1;
        std::fs::write(&segment, bytes).unwrap();
        let (_, recovered) = Journal::open(files, config(1)).unwrap();
        assert_eq!(recovered.groups.len(), 1, "{recovered:?}");
        assert!(recovered.groups[0].corruption.is_some(), "{recovered:?}");
    }
}
