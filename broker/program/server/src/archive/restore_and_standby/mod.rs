//! Loads another cluster's backup archive into an empty member, either to restore that cluster or to act as its
//! standby.
//!
//! That archive is called the *source*. One thread does all the work. The member stays blank and serves no clients
//! until that thread installs the new cluster's journal and ends the process.
//!
//! | file | holds |
//! |---|---|
//! | here | the handle of the admin API |
//! | `restore_and_standby_thread` | the thread: takes orders, reads, and bootstraps the cluster |
//! | `standby_follow_and_promote` | what a standby does: follows, and claims the archive |
//! | `retry_fencing` | the claim that a bootstrap member still owes after a forced failover |
//! | `store_timeouts` | opens the source, with calls that the thread can stop waiting for |
//! | `target_archive_check` | whether the archive that the new cluster would write can be used |

mod restore_and_standby_thread;
mod retry_fencing;
mod standby_follow_and_promote;
mod store_timeouts;
mod target_archive_check;

use std::sync::atomic::AtomicU64;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;

use holdfast_admin::{Profiles, SourceOrder, SourceProblem, SourceProgress, SourceStage, Until};
use holdfast_engine::admin::{AdminError, AdminErrorKind};
use tokio::sync::oneshot;

use super::publish_config_for_standby;
use crate::backup::archive_restore_state::{BootstrapOrder, Orders, Record};
use crate::backup::restore_from_archive::start_over;
use crate::clock_and_randomness::wall_ms;
use crate::config::Config;
use crate::fatal_error::{ExitKind, Failure};
use crate::monitoring::metrics::NodeMetrics;
use crate::storage::data_dir::JOURNAL;
use crate::storage::journal_thread::JournalPauser;
use crate::threads::event_loop_inbox::Inbox;
use restore_and_standby_thread::Worker;
pub(crate) use target_archive_check::OwnArchive;

/// How long a request waits for the thread, which may be busy with its disk.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The parts of the running member that the thread works with.
pub(crate) struct SourceContext {
    pub config: Config,
    /// `limits.scrubIntervalSeconds`, which may have changed since the start.
    pub scrub_seconds: Arc<AtomicU64>,
    pub inbox: Inbox,
    pub metrics: Arc<NodeMetrics>,
    pub pauser: JournalPauser,
    /// Ends this process with the failure's exit code.
    pub end_process: fn(Failure),
}

pub(crate) enum Request {
    Read(SourceOrder),
    Apply(BootstrapOrder),
    Discard,
}

type PendingRequest = (Request, oneshot::Sender<Result<(), AdminError>>);

/// What the threads and the requests share.
#[derive(Default)]
struct Shared {
    shown: Mutex<SourceStatus>,
    /// The number of requests that wait for the thread. It stops waiting for its store then.
    waiting: AtomicUsize,
}

#[derive(Default)]
struct SourceStatus {
    progress: SourceProgress,
    bootstrap: Option<BootstrapOrder>,
    /// What is wrong with the archive that a standby would write.
    own_archive: Option<String>,
}

impl Shared {
    fn shown(&self) -> MutexGuard<'_, SourceStatus> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn has_requests(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    fn is_standby(&self) -> bool {
        let progress = &self.shown().progress;
        progress.stage != SourceStage::Done && progress.order.as_ref().is_some_and(|it| it.until == Until::Promoted)
    }

    fn progress(&self) -> SourceProgress {
        let (is_standby, shown) = (self.is_standby(), self.shown());
        let mut progress = shown.progress.clone();
        if is_standby {
            progress.lag_ms = progress.point.map_or(0, |point| wall_ms().saturating_sub(point.time_ms));
            // A promotion does not wait for that archive.
            if let (None, None, Some(why)) = (progress.trouble, progress.promotion, &shown.own_archive) {
                (progress.trouble, progress.message) = (Some(SourceProblem::OwnArchiveUnusable), Some(why.clone()));
            }
        }
        progress
    }
}

#[derive(Clone)]
pub struct Source {
    shared: Arc<Shared>,
    /// `None` if the member had a cluster at its start, or nothing to read.
    requests: Option<mpsc::Sender<PendingRequest>>,
    config: Arc<Config>,
    metrics: Arc<NodeMetrics>,
    pub(crate) own_archive: Option<Arc<OwnArchive>>,
    /// `clusterId` in the configuration.
    pub(crate) cluster_id: Option<String>,
    /// `advertise.peer` in the configuration.
    pub(crate) address: String,
}

impl Source {
    /// Goes on with what an earlier process has begun. Also returns the first [`holdfast_engine::Input::JoinsOnly`].
    pub(crate) fn start(around: SourceContext, is_blank: bool) -> Result<(Source, Option<Vec<String>>), Failure> {
        let (config, shared) = (&around.config, Arc::new(Shared::default()));
        let mut source = Source {
            shared: shared.clone(),
            requests: None,
            config: Arc::new(config.clone()),
            metrics: around.metrics.clone(),
            own_archive: config.archive.clone().map(OwnArchive::new),
            cluster_id: config.cluster_id.clone(),
            address: config.advertise.peer.clone(),
        };
        if let Some(own) = config.archive.clone().map(super::lazy_open::Opener::for_parts) {
            let (config, metrics) = (source.config.clone(), source.metrics.clone());
            spawn("profile", move || publish_config_for_standby::keep_published(&config, own, &metrics))?;
        }
        if !is_blank {
            let journal = config.data_dir.join(JOURNAL);
            if let Some(record) = Record::load(&journal)? {
                shared.shown().progress = record.progress.clone();
                if record.progress.unfenced {
                    let opener = store_timeouts::Opener::new(config.source.clone(), shared.clone());
                    spawn("source-claim", move || retry_fencing::retry_fencing(record, &journal, opener, &shared))?;
                }
            }
            return Ok((source, None));
        }
        let mut orders = Orders::load(&config.data_dir)?;
        if orders.is_none() {
            start_over(&config.data_dir)?;
            orders = config.source.as_ref().filter(|it| it.standby).map(|_| Orders::new(Until::Promoted, false));
            orders.iter().try_for_each(|orders| orders.store(&config.data_dir))?;
        }
        if orders.is_none() && config.source.is_none() {
            return Ok((source, None));
        }
        if let Some(own) = source.own_archive.clone() {
            let shared = shared.clone();
            spawn("own-archive", move || own.watch(&shared))?;
        }
        let (requests, asked) = mpsc::channel();
        source.requests = Some(requests);
        let worker = Worker::new(around, orders, shared);
        let joins_only = worker.joins_only();
        spawn("source", move || worker.run(&asked))?;
        Ok((source, joins_only))
    }

    pub(crate) fn progress(&self) -> SourceProgress {
        self.shared.progress()
    }

    /// For the member's health. `None` if it has nothing to do with a source.
    pub(crate) fn health(&self) -> Option<SourceProgress> {
        let is_blank = self.metrics.cluster.get().is_none();
        Some(self.progress()).filter(|progress| match progress.stage {
            SourceStage::None => is_blank && self.config.source.is_some(),
            SourceStage::Done => true,
            // The thread may not have noticed yet that the member has joined a cluster.
            _ => is_blank,
        })
    }

    /// This member's profile, and the one in its source.
    pub(crate) async fn profiles(&self) -> Result<Profiles, AdminError> {
        if self.config.source.is_none() {
            return Err(conflict("this member's configuration has no `source`", "ask a standby's first member"));
        }
        let config = self.config.clone();
        let read = move || -> Result<Profiles, Box<dyn std::error::Error + Send + Sync>> {
            let stored =
                store_timeouts::Opener::new(config.source.clone(), Arc::default()).open(RESPONSE_TIMEOUT)?.profile()?;
            let primary = stored.map(|bytes| serde_json::from_slice(&bytes)).transpose()?;
            Ok(Profiles { primary, standby: publish_config_for_standby::of(&config) })
        };
        let read = tokio::task::spawn_blocking(read).await.unwrap_or_else(|error| Err(error.into()));
        read.map_err(|error| unavailable(format!("cannot read the primary's profile: {error}"), "repeat the request"))
    }

    /// Whether this very apply is under way.
    pub(crate) fn is_bootstrapping(&self, bootstrap: &BootstrapOrder) -> bool {
        self.shared.shown().bootstrap.as_ref().is_some_and(|accepted| accepted.repeats(bootstrap))
    }

    /// Passes a request to the thread, and waits until its effect is on the disk.
    pub(crate) async fn ask(&self, request: Request) -> Result<(), AdminError> {
        let requests = match (&self.requests, &request) {
            (None, Request::Discard) => return Ok(()),
            (Some(requests), Request::Discard | Request::Apply(_)) => requests,
            (Some(requests), Request::Read(_)) if self.config.source.is_some() => requests,
            _ => {
                return Err(conflict(
                    "this member's configuration has no `source`",
                    "add it, and start the member again",
                ));
            }
        };
        let (reply, answer) = oneshot::channel();
        self.shared.waiting.fetch_add(1, Ordering::Relaxed);
        let _ = requests.send((request, reply));
        let answer = tokio::time::timeout(RESPONSE_TIMEOUT, answer).await.ok().and_then(Result::ok);
        answer.unwrap_or_else(|| Err(unavailable("this member is busy with its disk", "repeat the request")))
    }
}

fn conflict(error: impl Into<String>, hint: &str) -> AdminError {
    AdminError { kind: AdminErrorKind::Conflict, error: error.into(), hint: hint.into() }
}

fn unavailable(error: impl Into<String>, hint: impl Into<String>) -> AdminError {
    AdminError { kind: AdminErrorKind::Unavailable, error: error.into(), hint: hint.into() }
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<(), Failure> {
    let started = std::thread::Builder::new().name(name.into()).spawn(work).map(drop);
    started.map_err(|error| Failure::new(ExitKind::Internal, format!("cannot start a thread: {error}"), "try again"))
}
