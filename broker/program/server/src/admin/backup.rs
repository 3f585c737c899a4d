//! Admin API routes that take a consistent backup across all members, and manage the files that each member keeps until
//! they are copied.
//!
//! Any member can be asked to start the backup (a *barrier*). Each member must be asked about the files that it keeps
//! (its *hold*).
//!
//! | path | does |
//! |---|---|
//! | `POST /v1/backup/barriers` | `{"id": …, "holdSeconds": 600, "allowPartial": false}`: makes a consistent cut, holds its files on all members, and stores the manifest on all their disks. Answers when that is done. A repeated request gets the same answer |
//! | `GET /v1/backup/barriers` | the holds of this member |
//! | `PUT /v1/backup/barriers/{id}` | `{"holdSeconds": 600}`: this member's hold expires after this time from now; 404 if it has ended |
//! | `DELETE /v1/backup/barriers/{id}` | ends this member's hold; can be repeated |

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use holdfast_admin::{Barrier, BarrierTotals, Hold, HoldRenewal, Holds, calls};
use holdfast_engine::admin::{AdminErrorKind, request_reply_pairs};
use holdfast_engine::backup::{BarrierReport, BarrierRequest, Manifest, Totals, is_hold_name};
use holdfast_recovery::journal_file_holds::HoldRecord;

use super::routes::{Admin, parse};
use super::typed_handlers::{CallResult, Refusal, Serve, done, reply};
use crate::backup::retain_files_until_copied::{HoldManager, HoldState};
use crate::clock_and_randomness::wall_ms;
use crate::storage::disk_metrics::MeasuredFiles;
use crate::threads::event_loop_inbox::Inbox;

/// The longest time that one request can ask for.
const LONGEST_HOLD_SECONDS: u64 = 24 * 3600;

struct Backup {
    admin: Admin,
    holds: HoldManager<MeasuredFiles>,
}

type Shared = State<Arc<Backup>>;

/// The routes, for a server that has verified the caller's certificate.
pub fn router(inbox: Inbox, data_dir: PathBuf, holds: HoldManager<MeasuredFiles>) -> Router {
    Router::new()
        .serve(begin)
        .serve(list)
        .serve(renew)
        .serve(end)
        .with_state(Arc::new(Backup { admin: Admin::new(inbox, data_dir), holds }))
}

async fn begin(State(backup): Shared, headers: HeaderMap, body: Bytes) -> CallResult<calls::TakeBarrier> {
    let request: BarrierRequest = parse(&body)?;
    let id = &request.id;
    if is_hold_name(id) {
        check_token(&backup, &headers).await?;
        match backup.holds.manifest(id.clone()).await.map_err(|error| failed(&error))? {
            HoldState::Nothing => {}
            HoldState::Manifest(bytes) => return answered_before(&bytes),
            HoldState::Unfinished => {
                let error = format!("the barrier '{id}' is under way");
                let hint =
                    "retry; if the member that coordinates it has stopped, it can be started again in 10 seconds";
                return Err(Refusal::new(AdminErrorKind::Conflict, error, hint));
            }
        }
    }
    let BarrierReport { manifest, manifest_sha256, .. } =
        backup.admin.ask(&headers, request_reply_pairs::Barrier { request }).await?;
    reply(barrier(manifest, manifest_sha256))
}

/// The answer to a repeated request, in case the caller did not get the first one. Holds on other members may have
/// ended since; the caller finds that out when it renews them.
fn answered_before(bytes: &[u8]) -> CallResult<calls::TakeBarrier> {
    let manifest = Manifest::from_file(bytes)
        .map_err(|error| failed(&std::io::Error::other(format!("its manifest is damaged: {error}"))))?;
    let (_, sha256) = manifest.to_file();
    reply(barrier(manifest, sha256))
}

fn barrier(manifest: Manifest, manifest_sha256: String) -> Barrier {
    let Totals { groups, queues, messages, message_bytes, files, file_bytes } = manifest.totals;
    Barrier {
        holders: holder_sets(&manifest).into_iter().map(|set| set.iter().cloned().collect()).collect(),
        id: manifest.id,
        cluster_id: manifest.cluster_id,
        cluster_epoch: manifest.cluster_epoch,
        taken_at_ms: manifest.taken_at_ms,
        pause_ms: manifest.pause_ms,
        manifest_sha256,
        totals: BarrierTotals { groups, queues, messages, message_bytes, files, file_bytes },
        missing: manifest.missing,
        members: manifest.members.into_iter().map(|member| member.name).collect(),
    }
}

/// Returns, for each group, the members that hold a complete replica of it. A backup that consists of volume snapshots
/// needs the volume of at least one member of each set.
fn holder_sets(manifest: &Manifest) -> BTreeSet<&[String]> {
    manifest.groups.iter().map(|group| group.holders.as_slice()).collect()
}

/// Refuses the request of an operator process that another one has replaced: its `X-Holdfast-Token` is outdated. The
/// engine checks this token in every request, so any request will do. The health in the answer is not used.
async fn check_token(backup: &Backup, headers: &HeaderMap) -> Result<(), Refusal> {
    backup.admin.ask(headers, request_reply_pairs::Health {}).await.map(drop)
}

fn failed(error: &std::io::Error) -> Refusal {
    Refusal::new(
        AdminErrorKind::Unavailable,
        format!("the hold cannot be changed: {error}"),
        "check this member's disk",
    )
}

fn named(id: String) -> Result<String, Refusal> {
    match is_hold_name(&id) {
        true => Ok(id),
        false => Err(Refusal::new(AdminErrorKind::NotFound, format!("there is no hold '{id}'"), "GET lists them")),
    }
}

async fn list(State(backup): Shared) -> CallResult<calls::GetHolds> {
    let hold = |HoldRecord { id, member, expires_at_ms, .. }| Hold { id, member, expires_at_ms };
    let notes = backup.holds.list().await.map_err(|error| failed(&error))?;
    reply(Holds { holds: notes.into_iter().map(hold).collect() })
}

async fn renew(
    State(backup): Shared,
    headers: HeaderMap,
    Path(id): Path<String>,
    body: Bytes,
) -> CallResult<calls::RenewHold> {
    let HoldRenewal { hold_seconds } = parse(&body)?;
    if hold_seconds == 0 || hold_seconds > LONGEST_HOLD_SECONDS {
        let error = format!("a hold of {hold_seconds} seconds is not possible");
        return Err(Refusal::new(AdminErrorKind::BadRequest, error, "ask for 1 to 86400"));
    }
    let id = named(id)?;
    check_token(&backup, &headers).await?;
    match backup.holds.renew(id.clone(), wall_ms() + hold_seconds * 1000).await {
        Ok(()) => done(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            let hint = "it has ended, so copies that were not finished by then are invalid; request a new barrier";
            Err(Refusal::new(AdminErrorKind::NotFound, format!("there is no hold '{id}' on this member"), hint))
        }
        Err(error) => Err(failed(&error)),
    }
}

async fn end(State(backup): Shared, headers: HeaderMap, Path(id): Path<String>) -> CallResult<calls::ReleaseHold> {
    let id = named(id)?;
    check_token(&backup, &headers).await?;
    backup.holds.remove(id).await.map_err(|error| failed(&error))?;
    done()
}
