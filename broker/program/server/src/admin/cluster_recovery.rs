//! Admin API routes that force a cluster back into service after a loss of quorum, using the members that still run.
//!
//! Each member takes an inventory of its own disk, and any one member makes the plan from all inventories. Each member
//! then replaces its own journal according to the plan, and exits with code 75. After its restart, the member continues
//! in the new epoch.
//!
//! A single queue can lose its majority while the metadata still have one. A freeze then stops all other queues too, so
//! it must be requested with `evenWithMajority`.
//!
//! | path | does |
//! |---|---|
//! | `POST /v1/recovery/freeze` | `{"seconds": 300}`: nothing becomes durable for this time, so that the plan stays valid; 0 ends the freeze. `"evenWithMajority": true` if only a queue has lost its majority |
//! | `GET /v1/recovery/survey` | the contents of this member's disk; one inventory or apply at a time |
//! | `POST /v1/recovery/plan` | `{"found": [inventories of all remaining members]}`: the plan and its hash |
//! | `POST /v1/recovery/prepare` | `{"planHash": …, "nonce": "16 hex digits", "found": […]}`: builds this member's new journal beside the present one, without using it. A member that lacks space, for example, reports it here, before any member has changed |
//! | `POST /v1/recovery/apply` | the same body: carries out this member's part. This is quick if the part was prepared and the member has been frozen since |
//!
//! Members that have carried out their part continue in the new epoch at once. Each of the others pauses as soon as it
//! meets such a member (`engine/src/cluster/membership/forced_recovery_fencing.rs`). An interrupted recovery can therefore be continued
//! at any time: new inventories lead to the plan that was begun.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::HeaderMap;
use holdfast_admin::{Freeze, Frozen, OffsetGap, PartDone, PartRequest, PlanRequest, calls};
use holdfast_engine::admin::{AdminErrorKind, request_reply_pairs};
use holdfast_recovery::forced_recovery::PlanError;

use super::routes::{Admin, parse};
use super::typed_handlers::{CallResult, Refusal, Serve, panicked, reply, reply_in_full};
use crate::fatal_error::{ExitKind, Failure};
use crate::quorum_loss_recovery::force_recover_data_dirs::{DirInventory, StoppedDir};
use crate::quorum_loss_recovery::forced_recovery_plan::HashedPlan;
use crate::storage::journal_pause::{PauseError, WorkPause};
use crate::storage::journal_thread::JournalPauser;
use crate::threads::event_loop_inbox::Inbox;

/// Enough for inventories of tens of thousands of queues on several members.
const BODY_LIMIT: usize = 256 << 20;
const LONGEST_FREEZE: Duration = Duration::from_secs(900);
/// Longest pause of the journal to read or rebuild it.
const WORK_WITHIN: Duration = Duration::from_secs(3600);
/// Time for the answer to be sent before the process ends.
const LAST_RESPONSE: Duration = Duration::from_millis(500);

struct Recovery {
    admin: Admin,
    pauser: JournalPauser,
    end_process: fn(Failure),
    prepared: Mutex<Option<Prepared>>,
}

/// A member's part of a recovery, as a request describes it.
struct Part {
    made: HashedPlan,
    nonce: u64,
    offset_gap: Option<OffsetGap>,
    found: Vec<DirInventory>,
}

/// A new journal that was built beside the present one.
struct Prepared {
    plan_hash: String,
    nonce: u64,
    offset_gap: Option<OffsetGap>,
    dir: StoppedDir,
    at: PathBuf,
    /// The number of the pause during which the new journal was built. After that pause the present journal may have
    /// changed, so the new one must be built again.
    pause: u64,
}

impl Prepared {
    fn is_of(&self, part: &Part, pause: &WorkPause) -> bool {
        (&self.plan_hash, self.nonce, self.pause) == (&part.made.hash, part.nonce, pause.number())
            && self.offset_gap == part.offset_gap
    }
}

type Shared = State<Arc<Recovery>>;

/// The routes, for a server that has verified the caller's certificate. `end_process` ends this process with the
/// failure's exit code.
pub fn router(inbox: Inbox, data_dir: PathBuf, pauser: JournalPauser, end_process: fn(Failure)) -> Router {
    let recovery =
        Arc::new(Recovery { admin: Admin::new(inbox, data_dir), pauser, end_process, prepared: Mutex::default() });
    Router::new()
        .serve(freeze)
        .serve(inventory)
        .serve(plan)
        .serve(prepare)
        .serve(apply)
        .layer(DefaultBodyLimit::max(BODY_LIMIT))
        .with_state(recovery)
}

fn conflict(error: impl Into<String>, hint: &str) -> Refusal {
    Refusal::new(AdminErrorKind::Conflict, error, hint)
}

fn failed(failure: Failure) -> Refusal {
    Refusal::new(AdminErrorKind::Unavailable, failure.problem, failure.remedy)
}

fn busy() -> Refusal {
    conflict("a survey or an apply is under way in this member", "ask again when it is done")
}

impl Recovery {
    /// A member with a majority needs no recovery, and must not be paused unless that was requested.
    async fn refuse_quorum(&self, headers: &HeaderMap, asked_for: bool) -> Result<(), Refusal> {
        match self.admin.ask(headers, request_reply_pairs::Health {}).await?.quorum && !asked_for {
            true => Err(conflict(
                "this member has quorum: there is nothing to recover",
                "a recovery is for a cluster that has permanently lost quorum; if only a queue has lost quorum, \
                 freeze all members with evenWithMajority first",
            )),
            false => Ok(()),
        }
    }

    /// Runs `work` while the journal is paused, unless other work on the journal is under way. The work continues even
    /// if the caller stops waiting.
    async fn while_paused<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self, &WorkPause) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let this = Arc::clone(self);
        let done = tokio::task::spawn_blocking(move || {
            let pause = this.pauser.pause_for_work(WORK_WITHIN).map_err(|error| match error {
                PauseError::Busy => busy(),
                PauseError::Stuck => Refusal::new(
                    AdminErrorKind::Unavailable,
                    "the journal cannot be paused",
                    "its disk may hang; try again",
                ),
            })?;
            work(&this, &pause)
        });
        done.await.map_err(|_| panicked())?
    }

    /// Reads this member's whole data directory.
    fn read(&self) -> Result<StoppedDir, Refusal> {
        let dir = StoppedDir::paused(self.admin.data_dir()).map_err(failed)?;
        dir.ok_or_else(|| conflict("this member belongs to no cluster yet", "leave it out: it rejoins"))
    }

    fn prepared(&self) -> MutexGuard<'_, Option<Prepared>> {
        self.prepared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn discard_prepared(&self) {
        if let Some(prepared) = self.prepared().take() {
            prepared.dir.discard(&prepared.at);
        }
    }

    /// Builds this member's new journal, unless that was done already. Returns `None` if this member's part was carried
    /// out before.
    fn prepare(&self, pause: &WorkPause, part: &Part) -> Result<Option<Prepared>, Refusal> {
        let known = self.prepared().take_if(|known| known.is_of(part, pause));
        if known.is_some() {
            return Ok(known);
        }
        self.discard_prepared();
        let dir = self.read()?;
        let HashedPlan { plan, hash, begun_as, .. } = &part.made;
        if let Some(record) = dir.dir_inventory.made_by(begun_as) {
            return same_recovery(record.nonce, part.nonce).map(|()| None);
        }
        if !part.found.iter().any(|one| one.survey == dir.dir_inventory.survey) {
            return Err(conflict(
                "this member's disk has changed since the plan was made: nothing was changed",
                "freeze all members, survey them again, and make a new plan",
            ));
        }
        if !plan.parts().any(|uuid| uuid == dir.dir_inventory.survey.uuid) {
            return Err(conflict("this member is not part of the plan", "give it an empty volume: it rejoins"));
        }
        let at = dir.prepare(plan, &part.made.record(part.nonce, part.offset_gap)).map_err(failed)?;
        let Part { nonce, offset_gap, .. } = *part;
        Ok(Some(Prepared { plan_hash: hash.clone(), nonce, offset_gap, dir, at, pause: pause.number() }))
    }

    /// Carries out this member's part. Returns true if that was done before.
    fn apply(&self, pause: &WorkPause, part: &Part) -> Result<bool, Refusal> {
        let Some(Prepared { dir, at, .. }) = self.prepare(pause, part)? else { return Ok(true) };
        // Once [`WorkPause::never_resume`] has succeeded, this process must end, even if the exchange of the journals
        // fails: the disk may then differ from what this process knows.
        if !pause.never_resume() {
            dir.discard(&at);
            let error = format!("building the new journal took more than {} seconds", WORK_WITHIN.as_secs());
            return Err(conflict(
                format!("{error}, and this member has continued meanwhile: nothing was changed"),
                "stop the member and recover its directory with `holdfast-broker recover apply`",
            ));
        }
        let exchanged = dir.exchange(&at);
        let end_process = self.end_process;
        let end = match &exchanged {
            Ok(()) => Failure::new(
                ExitKind::Temporary,
                format!("the cluster was recovered, and continues in epoch {}", part.made.plan.next_epoch()),
                "start this member again",
            ),
            Err(failure) => failure.clone(),
        };
        std::thread::spawn(move || {
            std::thread::sleep(LAST_RESPONSE);
            end_process(end);
        });
        exchanged.map(|()| false).map_err(failed)
    }
}

async fn freeze(State(recovery): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::FreezeMember> {
    let Freeze { seconds, even_with_majority } = parse(&body)?;
    let wanted = Duration::from_secs(seconds);
    if wanted > LONGEST_FREEZE {
        let error = format!("{seconds} seconds are too long");
        let hint = format!("give at most {}; it can be asked for again", LONGEST_FREEZE.as_secs());
        return Err(Refusal::new(AdminErrorKind::BadRequest, error, hint));
    }
    if wanted.is_zero() {
        if !recovery.pauser.thaw() {
            return Err(busy());
        }
        let this = Arc::clone(&recovery);
        tokio::task::spawn_blocking(move || this.discard_prepared()).await.map_err(|_| panicked())?;
        return reply(Frozen { frozen_for_seconds: 0 });
    }
    recovery.refuse_quorum(&headers, even_with_majority).await?;
    let this = Arc::clone(&recovery);
    match tokio::task::spawn_blocking(move || this.pauser.freeze(wanted)).await {
        Ok(true) => reply(Frozen { frozen_for_seconds: seconds }),
        Ok(false) => Err(conflict("the journal cannot be paused", "its disk may hang; try again")),
        Err(_) => Err(panicked()),
    }
}

async fn inventory(State(recovery): Shared, headers: HeaderMap) -> CallResult<calls::TakeInventory> {
    recovery.refuse_quorum(&headers, recovery.pauser.is_frozen()).await?;
    let dir_inventory = recovery.while_paused(|this, _| Ok(this.read()?.dir_inventory)).await?;
    reply_in_full(dir_inventory)
}

fn make(found: &[DirInventory], hash: Option<&str>) -> Result<HashedPlan, Refusal> {
    let refused = |error: PlanError| conflict(error.to_string(), &error.remedy());
    HashedPlan::make(found, hash).map_err(refused)
}

async fn plan(body: Bytes) -> CallResult<calls::PlanRecovery> {
    let PlanRequest::<Vec<DirInventory>> { found } = parse(&body)?;
    reply_in_full(make(&found, None)?.as_json())
}

/// Reads a request to prepare or apply a part. Checks that its inventories lead to the plan that it names, and that
/// this plan is needed.
async fn part_of(recovery: &Recovery, headers: &HeaderMap, body: &Bytes) -> Result<Part, Refusal> {
    let PartRequest::<Vec<DirInventory>> { plan_hash, nonce, found, offset_gap } = parse(body)?;
    let nonce = u64::from_str_radix(&nonce, 16).map_err(|_| {
        let error = format!("the nonce `{nonce}` is not a number in hex");
        Refusal::new(AdminErrorKind::BadRequest, error, "generate 64 random bits, the same for all members")
    })?;
    recovery.refuse_quorum(headers, recovery.pauser.is_frozen()).await?;
    let made = make(&found, Some(&plan_hash))?;
    if made.hash != plan_hash || !made.plan.is_needed {
        let error = match made.plan.is_needed {
            true => format!("these surveys make the plan {}, not {plan_hash}: nothing was changed", made.hash),
            false => "a majority of every group is there: nothing was changed".to_owned(),
        };
        return Err(conflict(error, "make the plan of these surveys first, and read it"));
    }
    if let Some(begun) = found.iter().find_map(|one| Some(one.made_by(&made.begun_as)?.nonce)) {
        same_recovery(begun, nonce)?;
    }
    Ok(Part { made, nonce, offset_gap, found })
}

fn same_recovery(begun: u64, nonce: u64) -> Result<(), Refusal> {
    if begun == nonce {
        return Ok(());
    }
    let error = format!("this recovery was begun under the nonce {begun:016x}, not {nonce:016x}");
    Err(conflict(error, "use that nonce: members with different nonces reject each other"))
}

async fn prepare(State(recovery): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::PrepareRecovery> {
    let part = part_of(&recovery, &headers, &body).await?;
    if !recovery.pauser.is_frozen() {
        let hint = "freeze it first: a prepared recovery is valid only while nothing is written";
        return Err(conflict("this member is not frozen", hint));
    }
    let epoch = part.made.plan.next_epoch();
    let before = recovery
        .while_paused(move |this, pause| {
            let prepared = this.prepare(pause, &part)?;
            let before = prepared.is_none();
            *this.prepared() = prepared;
            Ok(before)
        })
        .await?;
    reply(PartDone { epoch, done_before: before })
}

async fn apply(State(recovery): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::ApplyRecovery> {
    let part = part_of(&recovery, &headers, &body).await?;
    let epoch = part.made.plan.next_epoch();
    let before = recovery.while_paused(move |this, pause| this.apply(pause, &part)).await?;
    reply(PartDone { epoch, done_before: before })
}
