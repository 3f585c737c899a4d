//! The thread that reads another cluster's backup archive into a local journal, for a restore or a standby, and then
//! bootstraps the new cluster.
//!
//! Only this thread changes that journal and the member's stored instructions (its *orders*).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use holdfast_admin::{SourceOrder, SourceProblem, SourceProgress, SourceStage, Until};
use holdfast_archive::{ArchiveOwnership, StoreError, Target};
use holdfast_engine::Input;
use holdfast_engine::admin::{AdminError, AdminErrorKind};
use holdfast_engine::member_identity::MemberUuid;
use holdfast_journal::RealFileSystem;
use holdfast_recovery::restore::{SourceError, Standby};

use super::standby_follow_and_promote::kind_of;
use super::store_timeouts::Opener;
use super::{PendingRequest, Request, Shared, SourceContext, conflict, unavailable};
use crate::admin::bootstrap_from_backup::{LAST_RESPONSE, WORK_WITHIN};
use crate::backup::archive_restore_state::{BootstrapOrder, Orders, Record, progress_of};
use crate::backup::restore_from_archive::{self, failure_of, problem_of};
use crate::backup::restore_from_files::refuse_used;
use crate::backup::restore_staging::StagedRestore;
use crate::clock_and_randomness::random_u128;
use crate::fatal_error::{ExitKind, Failure};
use crate::monitoring::metrics::NodeMetrics;
use crate::storage::data_dir::JOURNAL;
use crate::threads::event_loop_inbox::Arrival;

/// The limit of a call to the store. S3 has shorter limits of its own.
pub(super) const TIMEOUT: Duration = Duration::from_secs(600);
/// The pause when there is nothing to do, and the first after an error.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// After an error the pause is at least this many times as long as the attempt, up to [`LONGEST_PAUSE`].
const PAUSE_PER_ATTEMPT: u32 = 4;
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// What hinders the work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    pub kind: SourceProblem,
    message: String,
    /// What was read must be given up.
    pub is_outdated: bool,
}

impl Problem {
    pub fn new(kind: SourceProblem, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), is_outdated: false }
    }

    /// Also logs it, if it is of a new kind.
    pub fn show(&self, progress: &mut SourceProgress) {
        if progress.trouble.replace(self.kind) != Some(self.kind) {
            tracing::warn!("the source: {}", self.message);
        }
        progress.message = Some(self.message.clone());
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        Self::new(SourceProblem::DiskTrouble, format!("{} ({})", failure.problem, failure.remedy))
    }
}

impl From<SourceError> for Problem {
    fn from(error: SourceError) -> Self {
        match error {
            SourceError::Outdated(why) => Self { is_outdated: true, ..Self::new(SourceProblem::DiskTrouble, why) },
            error => Self { kind: problem_of(&error), ..failure_of(&error).into() },
        }
    }
}

impl From<holdfast_archive::Error> for Problem {
    fn from(error: holdfast_archive::Error) -> Self {
        SourceError::from(error).into()
    }
}

pub(super) struct Worker {
    around: SourceContext,
    data_dir: PathBuf,
    pub shared: Arc<Shared>,
    pub opener: Opener,
    pub orders: Option<Orders>,
    /// Also for a restore, which does not follow. `None` until the journal is opened.
    pub standby: Option<Standby<RealFileSystem>>,
    /// When the store last had a new page, or was listed.
    pub sure_at: Instant,
    /// A forced failover has tried the store in vain.
    pub goes_without_store: bool,
    scrubbed_at: Instant,
}

/// Shows how far a long step is, and ends it when the thread has something else to do.
pub(super) struct StepProgress {
    shared: Arc<Shared>,
    metrics: Arc<NodeMetrics>,
}

impl StepProgress {
    pub fn on(&self, bytes_read: u64) -> Result<(), SourceError> {
        let progress = &mut self.shared.shown().progress;
        if std::mem::replace(&mut progress.bytes_read, bytes_read) < bytes_read && progress.point.is_none() {
            (progress.trouble, progress.message) = (None, None);
        }
        match self.is_over() {
            true => Err(SourceError::Archive(StoreError::Unreachable("the reading was interrupted".into()).into())),
            false => Ok(()),
        }
    }

    pub fn is_over(&self) -> bool {
        self.shared.has_requests() || self.metrics.cluster.get().is_some()
    }
}

impl Worker {
    pub fn new(around: SourceContext, orders: Option<Orders>, shared: Arc<Shared>) -> Self {
        let worker = Self {
            data_dir: around.config.data_dir.clone(),
            opener: Opener::new(around.config.source.clone(), shared.clone()),
            around,
            shared,
            orders,
            standby: None,
            sure_at: Instant::now(),
            goes_without_store: false,
            scrubbed_at: Instant::now(),
        };
        worker.show();
        worker
    }

    pub fn run(mut self, asked: &Receiver<PendingRequest>) {
        let end_process = self.around.end_process;
        let mut pause = Duration::ZERO;
        let work = AssertUnwindSafe(|| {
            loop {
                pause = match asked.recv_timeout(pause) {
                    Ok((request, reply)) => {
                        self.shared.waiting.fetch_sub(1, Ordering::Relaxed);
                        // Who has given up waiting may have sent another order since.
                        if !reply.is_closed() {
                            let _ = reply.send(self.answer(request));
                        }
                        Duration::ZERO
                    }
                    Err(RecvTimeoutError::Timeout) => self.step(),
                    Err(RecvTimeoutError::Disconnected) if self.orders.is_none() => return,
                    // There is no admin API.
                    Err(RecvTimeoutError::Disconnected) => {
                        std::thread::sleep(pause);
                        self.step()
                    }
                }
            }
        });
        if catch_unwind(work).is_err() {
            end_process(Failure::new(
                ExitKind::Internal,
                "reading the source has failed",
                "this is a defect; report it",
            ));
        }
    }

    pub fn step_progress(&self) -> StepProgress {
        StepProgress { shared: self.shared.clone(), metrics: self.around.metrics.clone() }
    }

    /// A member that reads joins only the cluster for which it is configured, or the one that has succeeded its source.
    pub fn joins_only(&self) -> Option<Vec<String>> {
        self.orders
            .as_ref()
            .map(|orders| orders.successor.iter().chain(&self.around.config.cluster_id).cloned().collect())
    }

    /// Changes the orders, on the disk first.
    pub fn change(&mut self, orders: Orders) -> Result<(), Failure> {
        if self.orders.as_ref() != Some(&orders) {
            orders.store(&self.data_dir)?;
            self.orders = Some(orders);
            self.orders_changed();
        }
        Ok(())
    }

    fn orders_changed(&mut self) {
        self.goes_without_store = false;
        let _ = self.around.inbox.control.send_blocking(Arrival::Input(Input::JoinsOnly(self.joins_only())));
        self.show();
    }

    fn discard(&mut self) -> Result<(), Failure> {
        self.standby = None;
        restore_from_archive::discard(&self.data_dir)?;
        self.orders = None;
        self.shared.shown().progress = SourceProgress::default();
        self.orders_changed();
        Ok(())
    }

    fn answer(&mut self, request: Request) -> Result<(), AdminError> {
        let changed = match request {
            Request::Discard if self.orders.is_none() => Ok(()),
            Request::Discard => self.discard(),
            Request::Read(order) => self.orders_with(order).map(|orders| self.change(orders))?,
            Request::Apply(bootstrap) => {
                self.open().map_err(|problem| unavailable(problem.message, "repeat the request"))?;
                self.orders_to_bootstrap(bootstrap).map(|orders| self.change(orders))?
            }
        };
        changed.map_err(|failure| unavailable(failure.problem, failure.remedy))?;
        let progress = &mut self.shared.shown().progress;
        if waits_for_somebody(progress) {
            (progress.trouble, progress.message) = (None, None);
        }
        Ok(())
    }

    fn orders_with(&self, order: SourceOrder) -> Result<Orders, AdminError> {
        let SourceOrder { until, allow_partial, cancel_promotion } = order;
        let mut orders = match self.orders.clone() {
            None if StagedRestore::is_any(&self.data_dir) => {
                return Err(conflict("a backup is being restored on this member", "DELETE /v1/restore/{backup} first"));
            }
            None => Orders::new(until, allow_partial),
            Some(orders) if orders.order.until == until => orders,
            Some(_) => {
                let hint = "DELETE /v1/source removes what was read; GET /v1/source shows the current request";
                return Err(conflict("this member reads the archive for a different request", hint));
            }
        };
        orders.order.allow_partial = allow_partial;
        orders.founding.take_if(|bootstrap| cancel_promotion && bootstrap.promotion.is_some());
        Ok(orders)
    }

    fn orders_to_bootstrap(&self, bootstrap: BootstrapOrder) -> Result<Orders, AdminError> {
        let bad = |error: String, hint: &str| AdminError { kind: AdminErrorKind::BadRequest, error, hint: hint.into() };
        let orders =
            self.orders.clone().ok_or_else(|| conflict("this member reads no archive", "PUT /v1/source first"))?;
        match (orders.is_standby(), bootstrap.promotion) {
            (true, None) => return Err(bad("this member is a standby".into(), "name the promotion")),
            (false, Some(_)) => return Err(bad("this member is not a standby".into(), "leave the promotion out")),
            _ => {}
        }
        if let Some(successor) = &orders.successor {
            let error = format!("cluster '{successor}' has claimed the archive");
            return Err(conflict(error, "an archive has one successor: make a standby of that cluster's archive"));
        }
        if let Some(earlier) = orders.claimed_for.as_ref().filter(|it| it.cluster_id != bootstrap.cluster_id) {
            let error = format!("this member may have claimed the archive as cluster '{}'", earlier.cluster_id);
            return Err(conflict(error, "promote it with that id"));
        }
        let Some(Standby { restore, .. }) = self.standby.as_ref().filter(|it| it.restore.point().is_some()) else {
            return Err(conflict("this member has no point yet", "wait: GET /v1/source shows the progress"));
        };
        let checked = restore.check_cluster(&bootstrap.cluster(MemberUuid(0), 0));
        checked.map_err(|error| bad(error.to_string(), "correct the new cluster"))?;
        Ok(Orders { founding: Some(bootstrap), ..orders })
    }

    /// Does the next piece of work. Returns the pause before the one after it.
    fn step(&mut self) -> Duration {
        let began = Instant::now();
        let outcome = match self.orders.clone() {
            None => return Duration::MAX,
            Some(_) if self.around.metrics.cluster.get().is_some() => {
                tracing::info!("this member has joined a cluster, and discards what it has read of an archive");
                self.discard().map(|()| Duration::MAX).map_err(Problem::from)
            }
            Some(orders) => self.work(&orders),
        };
        self.standby.take_if(|standby| standby.restore.is_broken());
        let outcome = match outcome {
            Err(Problem { is_outdated: true, message, .. }) => {
                tracing::warn!("the archive is read again from the start: {message}");
                self.standby = None;
                self.shared.shown().progress.point = None;
                restore_from_archive::start_over(&self.data_dir).map(|()| POLL_INTERVAL).map_err(Problem::from)
            }
            outcome => outcome,
        };
        self.show();
        let is_interrupted = self.shared.has_requests();
        let progress = &mut self.shared.shown().progress;
        match outcome {
            Err(_) if is_interrupted => Duration::ZERO,
            Err(problem) => {
                problem.show(progress);
                match problem.kind {
                    SourceProblem::WaitsForHandOver => POLL_INTERVAL / 4,
                    SourceProblem::ClaimedByAnother => POLL_INTERVAL * 3,
                    // The attempt was spent waiting.
                    SourceProblem::StoreUnreachable => POLL_INTERVAL,
                    _ => (began.elapsed() * PAUSE_PER_ATTEMPT).clamp(POLL_INTERVAL, LONGEST_PAUSE),
                }
            }
            // A new page does not end that.
            Ok(Duration::ZERO) if waits_for_somebody(progress) => Duration::ZERO,
            Ok(pause) => {
                (progress.trouble, progress.message) = (None, None);
                pause
            }
        }
    }

    fn work(&mut self, orders: &Orders) -> Result<Duration, Problem> {
        self.open()?;
        let scrub_seconds = self.around.scrub_seconds.load(std::sync::atomic::Ordering::Relaxed);
        let is_scrub_due = self.scrubbed_at.elapsed().as_secs() >= scrub_seconds;
        if is_scrub_due {
            self.scrubbed_at = Instant::now();
            self.standby()?.restore.begin_scrub();
        }
        let restore = &mut self.standby()?.restore;
        restore.run_maintenance()?;
        let has_point = restore.point().is_some();
        let target = match orders.order.until.clone() {
            Until::Promoted => return self.stand_by(orders),
            Until::Latest => Target::Latest,
            Until::TimeMs(time_ms) => Target::Time(time_ms),
            Until::Point(point) => Target::Point(point),
            Until::Backup(name) => Target::Backup(name),
        };
        if !has_point {
            let (archive, going) = (self.opener.open(TIMEOUT)?, self.step_progress());
            let plan = restore_from_archive::plan(&archive, &target, orders.order.allow_partial)?;
            self.standby()?.restore.advance_with(&archive, &plan, |bytes| going.on(bytes))?;
        }
        orders.founding.as_ref().map_or(Ok(POLL_INTERVAL), |bootstrap| self.bootstrap(bootstrap, false))
    }

    /// Opens the journal, unless it is open. Completes a bootstrap that was interrupted.
    fn open(&mut self) -> Result<(), Problem> {
        if self.standby.is_none() && self.orders.is_some() {
            match restore_from_archive::open(&self.data_dir, self.around.config.limits.journal_segment_mib << 20)? {
                Some(reading) => self.standby = Some(Standby::new(reading)),
                None => self.become_bootstrap_member(|_, _| Ok(()))?,
            }
            self.show();
        }
        Ok(())
    }

    pub fn standby(&mut self) -> Result<&mut Standby<RealFileSystem>, Problem> {
        self.standby.as_mut().ok_or_else(|| Problem::new(SourceProblem::DiskTrouble, "the journal is not open"))
    }

    /// Reports the orders, and what was read. A journal that is closed after an error still has its point.
    fn show(&self) {
        let mut shown = self.shared.shown();
        let before = std::mem::take(&mut shown.progress);
        let mut progress = match &self.standby {
            Some(standby) if standby.restore.point().map(|it| it.point) != before.point.map(|it| it.point) => {
                SourceProgress { trouble: before.trouble, message: before.message, ..progress_of(&standby.restore) }
            }
            _ => before,
        };
        let is_standby = self.orders.as_ref().is_some_and(Orders::is_standby);
        shown.bootstrap = self.orders.as_ref().and_then(|orders| orders.founding.clone());
        progress.order = self.orders.as_ref().map(|orders| orders.order.clone());
        progress.promotion = shown.bootstrap.as_ref().and_then(|bootstrap| bootstrap.promotion);
        progress.handed_over =
            self.standby.as_ref().and_then(Standby::ownership) == Some(&ArchiveOwnership::HandedOver);
        progress.stage = match (&progress.order, progress.point) {
            (None, _) => SourceStage::None,
            _ if shown.bootstrap.is_some() => SourceStage::Founding,
            (_, None) => SourceStage::Reading,
            _ if is_standby => SourceStage::Following,
            _ => SourceStage::Complete,
        };
        if let (Some(SourceOrder { until: Until::TimeMs(time_ms), .. }), Some(point)) =
            (&progress.order, progress.point)
        {
            progress.lag_ms = time_ms.saturating_sub(point.time_ms);
        }
        let point_ms = progress.point.filter(|_| is_standby).map_or(0, |point| point.time_ms.max(1));
        self.around.metrics.standby_point_ms.store(point_ms, Ordering::Relaxed);
        shown.progress = progress;
    }

    /// Bootstraps the cluster with the point that the journal has, and ends the process.
    pub fn bootstrap(&mut self, bootstrap: &BootstrapOrder, unfenced: bool) -> Result<Duration, Problem> {
        self.show();
        let page = self.standby()?.restore.point().map_or(0, |point| point.page);
        let record = Record::new(self.shared.progress(), page, bootstrap, unfenced);
        self.become_bootstrap_member(|worker, seen_token| {
            let drawn = random_u128().map_err(|error| Problem::new(SourceProblem::DiskTrouble, error.to_string()))?;
            restore_from_archive::store_record(&worker.data_dir, &record)?;
            let Some(Standby { restore, .. }) = worker.standby.take() else { return Ok(()) };
            let new = bootstrap.cluster(MemberUuid(drawn), seen_token);
            let restored = restore.finish(&new, bootstrap.promotion.map(kind_of))?;
            restored.describe_missing().inspect(|lack| tracing::warn!("{lack}"));
            Ok(())
        })?;
        Ok(Duration::MAX)
    }

    /// Pauses the member's own journal, and puts the one that `finish` completes in its place.
    fn become_bootstrap_member(
        &mut self,
        finish: impl FnOnce(&mut Self, u64) -> Result<(), Problem>,
    ) -> Result<(), Problem> {
        let busy = || Problem::new(SourceProblem::DiskTrouble, "the member's journal cannot be paused");
        let pause = self.around.pauser.pause_for_work(WORK_WITHIN).map_err(|_| busy())?;
        // The member may have joined a cluster a moment ago.
        finish(self, refuse_used(&self.data_dir)?)?;
        if !pause.never_resume() {
            return Err(busy());
        }
        // From here on the disk differs from what this process knows, so this process must end, even after an error.
        let end = bootstrapped(&self.data_dir, &self.shared).unwrap_or_else(|failure| failure);
        std::thread::sleep(LAST_RESPONSE);
        (self.around.end_process)(end);
        Err(busy())
    }
}

fn waits_for_somebody(progress: &SourceProgress) -> bool {
    matches!(progress.trouble, Some(SourceProblem::NeedsAllowPartial | SourceProblem::WaitsForHandOver))
}

/// Returns the reason with which the process ends.
fn bootstrapped(data_dir: &Path, shared: &Shared) -> Result<Failure, Failure> {
    restore_from_archive::install(data_dir)?;
    let progress = Record::load(&data_dir.join(JOURNAL))?.map(|record| record.progress).unwrap_or_default();
    let (cluster, point) = (progress.cluster_id.clone().unwrap_or_default(), progress.point.unwrap_or_default().point);
    shared.shown().progress = progress;
    let problem = format!("the archive was read to point {point}: this member has bootstrapped cluster {cluster}");
    Ok(Failure::new(ExitKind::Temporary, problem, "start this member again"))
}
