//! Admin API routes that upload a backup to an empty member, which then bootstraps a new cluster from that backup.
//!
//! | path | does |
//! |---|---|
//! | `PUT /v1/restore/{backup}/manifest?sha256=HEX` | begins the restore; the body is the manifest. Can be repeated |
//! | `GET /v1/restore/{backup}/members/{member}/files` | which of that member's files are here. `needed`: the missing ones should be sent. `needed` and `later`: do not send them yet, but ask again, because they are needed only if the copy of another member remains incomplete |
//! | `PUT /v1/restore/{backup}/members/{member}/files/{name}` | the body is a file of that member's hold, as long as the manifest says. Can be repeated |
//! | `GET /v1/restore` | the progress. `failed`: the received files are unusable. `complete` with an `error`: the apply failed for another reason, such as a full disk, and can be repeated |
//! | `POST /v1/restore/{backup}/apply` | the body is that of a bootstrap: makes this member the bootstrap member. Answers before that is done, and `GET` shows the progress. At the end the process exits with code 75, and must be started again. After that, the same request with the same cluster id answers that it is done |
//! | `DELETE /v1/restore/{backup}` | gives up, and removes what was received |

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes};
use axum::extract::{DefaultBodyLimit, Path, RawQuery, State};
use axum::http::HeaderMap;
use axum::{Extension, Router};
use holdfast_admin::{
    Bootstrap, Call, Credentials, ReceivedFile, ReceivedFiles, RestoreProgress, RestoreState as Stage, calls,
};
use holdfast_engine::admin::{AdminErrorKind, Health, request_reply_pairs};
use holdfast_engine::backup::FileEntry;
use holdfast_engine::member_identity::MemberUuid;
use holdfast_machines::meta::NewUser;
use holdfast_recovery::pluralize::counted;
use holdfast_recovery::restore::{Coverage, NewCluster};
use http_body_util::BodyExt;
use tokio::sync::{Semaphore, mpsc};

use super::routes::{Admin, credentials, expected, parse, token};
use super::typed_handlers::{CallResult, Refusal, Serve, done, panicked, reply};
use crate::archive::restore_and_standby::Source;
use crate::backup::archive_restore_state::Orders;
use crate::backup::restore_from_files::{self, RestoreRecord};
use crate::backup::restore_staging::{IncomingFile, SendDecision, StagedRestore, StagingError};
use crate::clock_and_randomness::{random_u64, random_u128};
use crate::fatal_error::{ExitKind, Failure};
use crate::storage::journal_pause::PauseError;
use crate::storage::journal_thread::JournalPauser;
use crate::threads::event_loop_inbox::Inbox;

/// Enough for a manifest with tens of thousands of queues on several members.
const MANIFEST_LIMIT: usize = 256 << 20;
/// Files that are received at the same time. Each has a thread that writes it.
const FILES_AT_ONCE: usize = 2;
/// Pieces of a file that may wait for the disk.
const PIECES_WAITING: usize = 4;
/// After this time without data the sender is considered gone.
const SILENT_FOR: Duration = Duration::from_secs(60);
/// How long the journal may pause while the new one is built. A large backup takes hours, and no client uses this
/// member yet.
pub(crate) const WORK_WITHIN: Duration = Duration::from_secs(24 * 3600);
/// Time for the last answers to be sent before the process ends.
pub(crate) const LAST_RESPONSE: Duration = Duration::from_millis(1500);
/// Space that received files must leave free.
const SPARE_BYTES: u64 = 64 << 20;

/// The state of the work on received files.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Work {
    None,
    /// A temporary problem. Nothing was changed, and the same apply may succeed.
    Hindered {
        error: String,
    },
    Building {
        cluster_id: String,
    },
    /// The received files are invalid.
    Failed {
        error: String,
    },
    /// This process is about to end.
    Done,
}

impl Work {
    /// Returns the state after a failed apply. Only a problem of the backup itself leads to `Failed`.
    fn after(failure: &Failure) -> Self {
        let error = format!("{} ({})", failure.problem, failure.remedy);
        match failure.kind {
            ExitKind::Temporary | ExitKind::Io => Self::Hindered { error },
            _ => Self::Failed { error },
        }
    }
}

#[derive(Debug)]
struct RestoreState {
    received: Option<StagedRestore>,
    work: Work,
    /// The restore that has made this member's journal.
    made_by: Option<RestoreRecord>,
}

struct Restore {
    admin: Admin,
    pauser: JournalPauser,
    end_process: fn(Failure),
    state: Mutex<RestoreState>,
    permits: Semaphore,
}

type Shared = State<Arc<Restore>>;

/// The routes, for a server that has verified the caller's certificate. `end_process` ends this process with the
/// failure's exit code.
///
/// # Errors
/// What was received before cannot be read.
pub fn router(
    inbox: Inbox,
    data_dir: PathBuf,
    pauser: JournalPauser,
    end_process: fn(Failure),
) -> Result<Router, Failure> {
    let made_by = restore_from_files::record_of(&data_dir)?;
    let received = StagedRestore::open(&data_dir).map_err(|error| {
        let problem = format!("the backup data received in {} cannot be read: {error}", data_dir.display());
        Failure::new(ExitKind::Io, problem, "check the volume")
    })?;
    let state = Mutex::new(RestoreState { received, work: Work::None, made_by });
    let (admin, permits) = (Admin::new(inbox, data_dir), Semaphore::new(FILES_AT_ONCE));
    let restore = Arc::new(Restore { admin, pauser, end_process, state, permits });
    Ok(Router::new()
        .serve(begin)
        // A layer applies to the routes before it.
        .layer(DefaultBodyLimit::max(MANIFEST_LIMIT))
        .serve(status)
        .serve(give_up)
        .serve(files)
        .serve(file)
        .serve(apply)
        .with_state(restore))
}

pub(super) fn conflict(error: impl Into<String>, hint: &str) -> Refusal {
    Refusal::new(AdminErrorKind::Conflict, error, hint)
}

fn refused(refused: StagingError) -> Refusal {
    let (kind, hint) = match &refused {
        StagingError::Bad(_) => (AdminErrorKind::BadRequest, "send another copy of it"),
        StagingError::NoSuchFile(_) => (AdminErrorKind::NotFound, "send only files that the manifest lists"),
        StagingError::Io(_) => (AdminErrorKind::Unavailable, "check this member's disk, then send it again"),
    };
    Refusal::new(kind, refused.to_string(), hint)
}

fn no_such_restore(backup: &str) -> Refusal {
    let hint = "send its manifest first; GET /v1/restore shows what was received";
    Refusal::new(AdminErrorKind::NotFound, format!("nothing was received of backup '{backup}'"), hint)
}

impl RestoreState {
    fn of(&mut self, backup: &str) -> Result<&mut StagedRestore, Refusal> {
        match &mut self.received {
            Some(received) if received.backup == backup => Ok(received),
            _ => Err(no_such_restore(backup)),
        }
    }

    /// Refuses the request while the new journal is being built, or if it is done.
    fn refuse_work(&self) -> Result<(), Refusal> {
        match self.work {
            Work::None | Work::Hindered { .. } | Work::Failed { .. } => Ok(()),
            Work::Building { .. } => Err(conflict("a new cluster is being made from it", "wait: GET /v1/restore")),
            Work::Done => Err(conflict("it is done, and this member is about to stop", "start the member again")),
        }
    }

    fn progress(&self) -> RestoreProgress {
        let received = self.received.as_ref();
        let progress = received.map(StagedRestore::progress).unwrap_or_default();
        let made_by = self.made_by.as_ref();
        let state = match (&self.work, received) {
            (Work::Building { .. }, _) => Stage::Building,
            (Work::Failed { .. }, _) => Stage::Failed,
            (Work::Done, _) => Stage::Done,
            (_, Some(_)) if progress.uncovered == 0 => Stage::Complete,
            (_, Some(_)) => Stage::Receiving,
            (_, None) if made_by.is_some() => Stage::Done,
            (_, None) => Stage::None,
        };
        let error = match &self.work {
            Work::Hindered { error } | Work::Failed { error } => Some(error),
            _ => None,
        };
        let backup = received.map(|it| &it.backup).or(made_by.map(|it| &it.backup));
        let sum = received.map(|it| &it.manifest_sha256).or(made_by.map(|it| &it.manifest_sha256));
        RestoreProgress {
            backup: backup.cloned(),
            manifest_sha256: sum.cloned(),
            cluster_id: made_by.map(|it| it.cluster_id.clone()),
            state,
            files_present: progress.files_present,
            bytes_present: progress.bytes_present,
            bytes_needed: progress.bytes_needed,
            uncovered_groups: progress.uncovered,
            error: error.cloned(),
        }
    }
}

impl Restore {
    fn state(&self) -> MutexGuard<'_, RestoreState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that a member's sender has sent something. Skipped if the state is locked: the next piece comes soon.
    fn heard_of(&self, backup: &str, member: &str) {
        if let Ok(mut state) = self.state.try_lock()
            && let Ok(received) = state.of(backup)
        {
            received.record_activity(member, Instant::now());
        }
    }

    /// Runs `work` with the locked state. This happens on a thread that may block, since another request may hold the
    /// lock while it waits for the disk.
    async fn with_state<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self, &mut RestoreState) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let this = Arc::clone(self);
        tokio::task::spawn_blocking(move || work(&this, &mut this.state())).await.map_err(|_| panicked())?
    }

    /// Returns the health of this member. Refuses the token of an operator process that has lost its lease.
    async fn health(&self, headers: &HeaderMap) -> Result<Health, Refusal> {
        self.admin.ask(headers, request_reply_pairs::Health {}).await
    }

    /// Refuses a member that is in a cluster.
    async fn blank(&self, headers: &HeaderMap) -> Result<Health, Refusal> {
        let health = self.health(headers).await?;
        match &health.cluster_id {
            Some(id) => {
                let hint = "a restore needs a member with an empty directory";
                Err(conflict(format!("this member belongs to cluster '{id}' already"), hint))
            }
            None => Ok(health),
        }
    }
}

fn answer<C: Call<Reply = RestoreProgress>>(state: &RestoreState) -> CallResult<C> {
    reply(state.progress())
}

async fn status(State(restore): Shared) -> CallResult<calls::GetRestore> {
    restore.with_state(|_, state| answer(state)).await
}

async fn begin(
    State(restore): Shared,
    headers: HeaderMap,
    Path(backup): Path<String>,
    RawQuery(query): RawQuery,
    body: Bytes,
) -> CallResult<calls::BeginRestore> {
    let sha256 = query.as_deref().and_then(|query| query.strip_prefix("sha256=")).map(str::to_owned);
    let sha256 = sha256.ok_or_else(|| {
        let error = "the checksum of the manifest is missing";
        Refusal::new(AdminErrorKind::BadRequest, error, "write ?sha256=HEX, as the barrier's answer gave it")
    })?;
    restore.blank(&headers).await?;
    let work = move |this: &Restore, state: &mut RestoreState| {
        state.refuse_work()?;
        if Orders::are_any(this.admin.data_dir()) {
            return Err(super::bootstrap_from_archive::reads_an_archive());
        }
        if let Some(other) = &state.received {
            if other.backup == backup && other.manifest_sha256.eq_ignore_ascii_case(&sha256) {
                return answer(state);
            }
            let error = format!("backup '{}' is being restored here", other.backup);
            return Err(conflict(error, "DELETE it first, if it is not wanted"));
        }
        let received = StagedRestore::begin(this.admin.data_dir(), &backup, &sha256, &body).map_err(refused)?;
        state.received = Some(received);
        answer(state)
    };
    restore.with_state(work).await
}

async fn files(
    State(restore): Shared,
    Path((backup, member)): Path<(String, String)>,
) -> CallResult<calls::GetRestoreFiles> {
    let work = move |_: &Restore, state: &mut RestoreState| {
        let received = state.of(&backup)?;
        let files = received.files_of(&member).map_err(refused)?;
        let now = Instant::now();
        let decision = received.send_decision(&member, now);
        received.record_activity(&member, now);
        Ok((files, decision))
    };
    let (files, decision) = restore.with_state(work).await?;
    let file = |(file, present): (FileEntry, bool)| ReceivedFile { name: file.name, present };
    let (needed, later) = (decision != SendDecision::Never, decision == SendDecision::Later);
    reply(ReceivedFiles { needed, later, files: files.into_iter().map(file).collect() })
}

async fn file(
    State(restore): Shared,
    headers: HeaderMap,
    Path((backup, member, name)): Path<(String, String, String)>,
    body: Body,
) -> CallResult<calls::PutRestoreFile> {
    restore.blank(&headers).await?;
    let Ok(_permit) = restore.permits.acquire().await else { return Err(panicked()) };
    let incoming = {
        let (backup, member, name) = (backup.clone(), member.clone(), name.clone());
        restore.with_state(move |this, state| this.expect(state, &backup, &member, &name)).await?
    };
    let Some(incoming) = incoming else { return done() };
    let came = || restore.heard_of(&backup, &member);
    receive(incoming, body, came).await?;
    // If the restore was given up meanwhile, the file was removed with its directory.
    let arrived =
        move |_: &Restore, state: &mut RestoreState| state.of(&backup).map(|received| received.arrived(&member, &name));
    restore.with_state(arrived).await?;
    done()
}

impl Restore {
    /// Begins to receive a file. Returns `None` if the file is here already.
    fn expect(
        &self,
        state: &mut RestoreState,
        backup: &str,
        member: &str,
        name: &str,
    ) -> Result<Option<IncomingFile>, Refusal> {
        state.refuse_work()?;
        let received = state.of(backup)?;
        let length = received.entry(member, name).map_err(refused)?.length;
        if received.has(member, name) {
            return Ok(None);
        }
        let free = rustix::fs::statvfs(self.admin.data_dir()).map_or(0, |stat| stat.f_bavail * stat.f_frsize);
        if free < length + SPARE_BYTES {
            let error =
                format!("there is no room for {name}: {} bytes are needed, and {free} are free", length + SPARE_BYTES);
            let hint = "make the volume larger; the new journal needs the same amount of space again";
            return Err(Refusal::new(AdminErrorKind::Unavailable, error, hint));
        }
        received.expect(member, name).map(Some).map_err(refused)
    }
}

/// Stores a file as it arrives, with a few pieces waiting for the disk at most.
async fn receive(incoming: IncomingFile, mut body: Body, came: impl Fn()) -> Result<(), Refusal> {
    let (pieces, mut arriving) = mpsc::channel::<Bytes>(PIECES_WAITING);
    let (whole, is_whole) = std::sync::mpsc::channel::<()>();
    let writing = tokio::task::spawn_blocking(move || {
        let mut incoming = incoming;
        while let Some(piece) = arriving.blocking_recv() {
            incoming.take(&piece)?;
        }
        match is_whole.recv() {
            Ok(()) => incoming.finish(),
            Err(_) => Ok(()), // The sender has gone.
        }
    });
    let gone = |why: String| {
        Refusal::new(AdminErrorKind::Unavailable, format!("the file did not arrive completely: {why}"), "send it again")
    };
    let mut problem = None;
    loop {
        let piece = match tokio::time::timeout(SILENT_FOR, body.frame()).await {
            Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
            Ok(Some(Err(error))) => break problem = Some(gone(error.to_string())),
            Ok(None) => break,
            Err(_) => break problem = Some(gone(format!("nothing arrived for {} seconds", SILENT_FOR.as_secs()))),
        };
        came();
        // Sending fails if the writer has found an error. The writer reports that error itself.
        if !piece.is_empty() && pieces.send(piece).await.is_err() {
            break;
        }
    }
    if problem.is_none() {
        let _ = whole.send(());
    }
    drop((pieces, whole));
    let written = writing.await.map_err(|_| panicked())?;
    match problem {
        Some(problem) => Err(problem),
        None => written.map_err(refused),
    }
}

async fn give_up(
    State(restore): Shared,
    headers: HeaderMap,
    Path(backup): Path<String>,
) -> CallResult<calls::DiscardRestore> {
    restore.health(&headers).await?;
    let work = move |this: &Restore, state: &mut RestoreState| {
        match &state.received {
            Some(received) if received.backup != backup => return Err(no_such_restore(&backup)),
            None => return done(),
            Some(_) => {}
        }
        state.refuse_work()?;
        StagedRestore::remove(this.admin.data_dir()).map_err(|error| refused(error.into()))?;
        (state.received, state.work) = (None, Work::None);
        done()
    };
    restore.with_state(work).await
}

async fn apply(
    State(restore): Shared,
    source: Option<Extension<Source>>,
    headers: HeaderMap,
    Path(backup): Path<String>,
    body: Bytes,
) -> CallResult<calls::ApplyRestore> {
    let body: Bootstrap = parse(&body)?;
    let health = restore.health(&headers).await?;
    if let Some(cluster) = health.cluster_id.clone() {
        let work = move |_: &Restore, state: &mut RestoreState| {
            let is_it = |made: &RestoreRecord| made.backup == backup && made.cluster_id == body.cluster_id;
            if cluster == body.cluster_id && state.made_by.as_ref().is_some_and(is_it) {
                return answer(state);
            }
            let error =
                format!("this member belongs to cluster '{cluster}' already, which this restore did not create");
            Err(conflict(error, "a restore needs a member with an empty directory"))
        };
        return restore.with_state(work).await;
    }
    let mut new = new_cluster(&health, &body, token(&headers)?.unwrap_or(0))?;
    new.user = Some(new_user(body.user, &health).await?);
    super::bootstrap_from_archive::check_bootstrap(source.as_deref(), &restore.admin, &headers).await?;
    let this = Arc::clone(&restore);
    restore.with_state(move |_, state| this.begin_to_build(state, &backup, new)).await
}

impl Restore {
    fn begin_to_build(
        self: Arc<Self>,
        state: &mut RestoreState,
        backup: &str,
        new: NewCluster,
    ) -> CallResult<calls::ApplyRestore> {
        match &state.work {
            Work::Building { cluster_id } if *cluster_id == new.cluster_id => return answer(state),
            _ => state.refuse_work()?,
        }
        let received = state.of(backup)?.clone();
        let progress = received.progress();
        if progress.uncovered > 0 {
            let queues = progress.uncovered_queues.join(", ");
            let error = format!("the complete copies lack {} ({queues} …)", counted(progress.uncovered, "group"));
            return Err(conflict(error, "send the files of a member that has them"));
        }
        let members = Coverage::of(&received.manifest).chosen(&received.complete_members());
        let needed = restore_from_files::bytes_needed(&received.manifest, &members);
        restore_from_files::check_free_space(self.admin.data_dir(), needed).map_err(failed)?;
        let cluster_id = new.cluster_id.clone();
        let building = std::thread::Builder::new().name("restore".into()).spawn(move || self.build(&received, new));
        building.map_err(|error| {
            failed(Failure::new(ExitKind::Internal, format!("cannot start a thread: {error}"), "try again"))
        })?;
        state.work = Work::Building { cluster_id };
        answer(state)
    }
}

fn failed(failure: Failure) -> Refusal {
    Refusal::new(AdminErrorKind::Unavailable, failure.problem, failure.remedy)
}

pub(super) async fn new_user(user: Credentials, health: &Health) -> Result<NewUser, Refusal> {
    let mut user = credentials(user.name, user.password).await?;
    if !health.stores_verifiers {
        holdfast_machines::meta::StoredPassword::drop_verifiers(&mut user.password_hash);
    }
    Ok(NewUser { name: user.name, hash: user.password_hash, tags: vec!["administrator".into()] })
}

/// The cluster of `body`, without its user.
pub(super) fn new_cluster(health: &Health, body: &Bootstrap, admin_token: u64) -> Result<NewCluster, Refusal> {
    if body.cluster_id.is_empty() || body.cluster_id.len() > 255 {
        return Err(Refusal::new(AdminErrorKind::BadRequest, "the cluster id must have 1 to 255 bytes", ""));
    }
    let expected = expected(body.members.clone(), &[])?;
    let Some(own) = expected.iter().find(|member| member.name == health.name).cloned() else {
        let error = format!("this member, '{}', is not among those listed", health.name);
        return Err(Refusal::new(AdminErrorKind::BadRequest, error, "restore on a member of the list"));
    };
    let drawn = |error: std::io::Error| {
        Refusal::new(AdminErrorKind::Unavailable, format!("cannot generate random numbers: {error}"), "try again")
    };
    Ok(NewCluster {
        cluster_id: body.cluster_id.clone(),
        name: own.name,
        zone: own.zone,
        address: own.address,
        uuid: MemberUuid(random_u128().map_err(drawn)?),
        admin_token,
        expected,
        defaults: Some((u32::from(body.default_replication_factor), u32::from(body.default_min_in_sync_replicas))),
        user: None,
        nonce: random_u64().map_err(drawn)?,
        offset_gap: body.offset_gap.map(|gap| gap.size()),
    })
}

impl Restore {
    /// Makes this member the bootstrap member. Whatever happens, it is afterwards either empty or the bootstrap member.
    fn build(&self, received: &StagedRestore, new: NewCluster) {
        let made = self.make(received, new);
        let mut state = self.state();
        let end = match made {
            Ok(record) => {
                let cluster = record.cluster_id.clone();
                (state.work, state.received, state.made_by) = (Work::Done, None, Some(record));
                Failure::new(
                    ExitKind::Temporary,
                    format!("backup {} was restored: this member has bootstrapped cluster {cluster}", received.backup),
                    "start this member again",
                )
            }
            Err((failure, must_end)) => {
                tracing::error!(backup = received.backup, "the restore failed: {failure}");
                if !must_end {
                    state.work = Work::after(&failure);
                    return;
                }
                // The journal has been replaced or paused for good, so this process must end. The next process uses
                // what is on the disk.
                failure
            }
        };
        drop(state);
        std::thread::sleep(LAST_RESPONSE);
        (self.end_process)(end);
    }

    /// Builds the new journal and puts it in place. The flag beside an error says whether this process must end.
    fn make(&self, received: &StagedRestore, mut new: NewCluster) -> Result<RestoreRecord, (Failure, bool)> {
        let goes_on = |failure: Failure| (failure, false);
        let data_dir = self.admin.data_dir();
        let pause = self.pauser.pause_for_work(WORK_WITHIN).map_err(|error| {
            let why = match error {
                PauseError::Busy => "a survey or an apply is under way in this member",
                PauseError::Stuck => "the journal cannot be paused: its disk may hang",
            };
            goes_on(Failure::new(ExitKind::Temporary, why, "try again"))
        })?;
        // The disk is read again, since the member may have joined a cluster after the request was checked.
        let seen = restore_from_files::refuse_used(data_dir).map_err(goes_on)?;
        new.admin_token = new.admin_token.max(seen);
        let record = RestoreRecord {
            backup: received.backup.clone(),
            manifest_sha256: received.manifest_sha256.clone(),
            cluster_id: new.cluster_id.clone(),
        };
        let copies = received.copies().map_err(|error| {
            goes_on(Failure::new(ExitKind::Io, format!("the received data cannot be read: {error}"), "try again"))
        })?;
        let restored =
            restore_from_files::prepare(data_dir, &received.manifest, &copies, &new, &record).map_err(goes_on)?;
        if !pause.never_resume() {
            let _ = restore_from_files::clean_up(data_dir);
            let problem = format!("building the new journal took more than {} seconds", WORK_WITHIN.as_secs());
            return Err(goes_on(Failure::new(
                ExitKind::Temporary,
                problem,
                "use `holdfast-broker restore build` instead",
            )));
        }
        // From here on the disk differs from what this process knows, so this process must end, even after an error.
        restore_from_files::install(data_dir).map_err(|failure| (failure, true))?;
        tracing::info!(queues = restored.queues, messages = restored.messages, "restored a backup");
        if let Some(lack) = restored.describe_missing() {
            tracing::warn!("{lack}");
        }
        restore_from_files::clear_away(data_dir);
        Ok(record)
    }
}
