//! Carries out the next planned action for a `MessageQueueBackup`, such as calling the brokers or creating
//! VolumeSnapshots.
//!
//! This is step 5 of a reconcile pass.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::future::join_all;
use jiff::Timestamp;
use kube::{
    Api, Resource, ResourceExt,
    api::{DeleteParams, DynamicObject, Patch, PatchParams, PostParams},
    runtime::events::EventType,
};

use super::{
    backup_to_archive, build,
    observe::{BackedUpFacts, BrokerFacts, ObservedBackup},
    plan::{self, BackupPlan, BackupStep, HOLD},
    snapshot_errors,
};
use crate::{
    api::v1alpha1::{
        BACKUP_UID_LABEL, MANAGER, MessageQueueBackup, Names, Reason, SnapshotMembers, SnapshotStatus,
        UNFINISHED_FINALIZER,
    },
    broker_admin::{AdminError, ArchiveBackup, Barrier, BarrierRequest},
    reconciler::{Context, Error, ErrorContext, blocked_reason::Blocker, status::publish_event},
    resources::{
        finalizer,
        retained_snapshots::RetainedContents,
        volume_snapshot_checks::{member_selection, volume_snapshots},
    },
};

/// What a pass has done. The status reports only these steps.
#[derive(Debug, Default)]
pub struct StepOutcome {
    pub failure: Option<Error>,
    pub found: Found,
}

#[derive(Debug, Default)]
pub enum Found {
    #[default]
    Nothing,
    /// The barrier, and the snapshots to take.
    Barrier(Box<Barrier>, Vec<SnapshotStatus>),
    /// Every snapshotted member still holds its files.
    Held {
        /// By name, why snapshots could not be created.
        rejected: BTreeMap<String, String>,
    },
    /// A snapshotted member does not answer.
    Silent,
    /// Every snapshotted member still held its files after the storage had taken the last snapshot.
    Proven,
    Released,
    /// The archive's store keeps the backup.
    Kept(ArchiveBackup),
    /// It does not keep it yet.
    Waits(Blocker),
    /// The attempt failed in this step, and is cleaned up.
    Failed(Blocker),
    /// An earlier failure is cleaned up.
    CleanedUp,
}

pub async fn apply(
    ctx: &Context,
    backup: &MessageQueueBackup,
    observed: &ObservedBackup,
    plan: &BackupPlan,
    now: Timestamp,
) -> StepOutcome {
    let result = match &plan.step {
        BackupStep::Begin { .. } if observed.writer.is_some() => {
            finalizer::set(ctx, backup, UNFINISHED_FINALIZER, true).await.map(|()| Found::Nothing)
        }
        BackupStep::Keep => backup_to_archive::request_backup(ctx, backup, observed.writer.as_ref(), now).await,
        BackupStep::Wait(_) | BackupStep::Begin { .. } | BackupStep::Await(_) => Ok(Found::Nothing),
        BackupStep::Complete => hand_over(ctx, backup, observed).await,
        BackupStep::TakeBarrier { hold } => take_barrier(ctx, backup, observed, *hold).await,
        BackupStep::Cut { create } => cut(ctx, backup, observed, create).await,
        BackupStep::Prove => Ok(match renew(ctx, backup, observed).await {
            Ok(true) => Found::Proven,
            Ok(false) => Found::Silent,
            Err(why) => Found::Failed(why),
        }),
        BackupStep::Release => Ok(release(ctx, backup, observed).await),
        BackupStep::Abandon { .. } => clean_up(ctx, backup, observed).await,
    };
    // A backup does not fail for want of labels. Its schedule tries again before it prunes the backup.
    if matches!(plan.step, BackupStep::Release | BackupStep::Complete)
        && let Err(error) = label_contents(ctx, backup).await
    {
        tracing::warn!("{error}");
    }
    // A failed attempt is cleaned up before the status reports the failure.
    let result = match result {
        Ok(Found::Failed(why)) => clean_up(ctx, backup, observed).await.map(|_| Found::Failed(why)),
        other => other,
    };
    match result {
        Ok(found) => StepOutcome { failure: None, found },
        Err(failure) => StepOutcome { failure: Some(failure), found: Found::Nothing },
    }
}

fn failed(reason: Reason, message: String) -> Found {
    Found::Failed(Blocker { reason, message })
}

async fn take_barrier(
    ctx: &Context,
    backup: &MessageQueueBackup,
    observed: &ObservedBackup,
    hold: Duration,
) -> Result<Found, Error> {
    let status = backup.status_or_default();
    let (Some(cluster), Some(barrier)) = (&observed.cluster, &status.barrier) else {
        return Ok(failed(Reason::ClusterMissing, "the cluster is gone".into()));
    };
    let Some(quorum_member) = cluster.quorum_member() else {
        return Ok(failed(Reason::QuorumLost, "no broker reports a quorum".into()));
    };
    let request = BarrierRequest {
        id: barrier.id.clone(),
        hold_seconds: hold.as_secs(),
        allow_partial: backup.spec.template.allow_partial,
    };
    let taken = ctx.brokers.take_barrier(&quorum_member.endpoint, &request).await;
    // Taking the barrier may take long. If the backup was deleted meanwhile, release its holds in this pass, because no
    // other pass follows.
    if !is_there(ctx, backup).await? {
        return Ok(release(ctx, backup, observed).await);
    }
    let cut = match taken {
        Ok(cut) => cut,
        // The brokers are already taking a barrier, most likely this one for an earlier operator process. The next pass
        // asks again.
        Err(AdminError::Refused { status: 409, error, .. }) => {
            tracing::info!(namespace = backup.namespace(), backup = backup.name_any(), "{error}; retrying");
            return Ok(Found::Nothing);
        }
        Err(error) => return Ok(failed(Reason::BarrierFailed, error.to_string())),
    };
    // The first hold was long, to leave time for the manifest. Shorten it to [`HOLD`]: if the backup is deleted before
    // the next pass, nobody releases the holds, and they have to expire.
    renew_holds(ctx, cluster, &cut.members, &barrier.id).await;
    let members = match backup.spec.template.volume_snapshot.members {
        SnapshotMembers::All => cut.members.clone(),
        SnapshotMembers::Covering => {
            let zone = |(name, broker): (&String, &BrokerFacts)| Some((name.clone(), broker.zone.clone()?));
            let holders = member_selection::avoiding(&cut.holders, &status.failed_members);
            member_selection::cover(
                &holders,
                &cluster.brokers.iter().filter_map(zone).collect(),
                member_selection::COPIES,
            )
        }
    };
    if members.is_empty() {
        return Ok(failed(Reason::BarrierFailed, "no member has a complete hold".into()));
    }
    let snapshots = plan::snapshots(backup, cluster, &members);
    Ok(Found::Barrier(Box::new(cut), snapshots))
}

pub async fn is_there(ctx: &Context, backup: &MessageQueueBackup) -> Result<bool, Error> {
    let present = ctx.refetch(backup).await?;
    Ok(present.is_some_and(|present| present.uid() == backup.uid() && present.metadata.deletion_timestamp.is_none()))
}

/// Renews the holds, then requests the missing snapshots, so that each is requested only while its files are held.
async fn cut(
    ctx: &Context,
    backup: &MessageQueueBackup,
    observed: &ObservedBackup,
    create: &[SnapshotStatus],
) -> Result<Found, Error> {
    match renew(ctx, backup, observed).await {
        Ok(true) => {}
        Ok(false) => return Ok(Found::Silent),
        Err(why) => return Ok(Found::Failed(why)),
    }
    let Some(cluster) = &observed.cluster else { return Ok(Found::Nothing) };
    spare_others(ctx, backup, cluster).await;
    let api = snapshots(ctx, backup);
    let mut rejected = BTreeMap::new();
    for snapshot in create {
        let name = &snapshot.name;
        let doing = || format!("cannot make VolumeSnapshot {name}");
        let class = match observed.classes.choose(backup, &Names::claim(&snapshot.member)) {
            Ok(class) => class,
            Err(why) => return Ok(Found::Failed(why)),
        };
        let body = serde_json::from_value(build::volume_snapshot(backup, snapshot, class));
        let body: DynamicObject = body.map_err(kube::Error::SerdeError).doing(doing)?;
        match api.create(&PostParams { field_manager: Some(MANAGER.into()), ..PostParams::default() }, &body).await {
            // The VolumeSnapshot is from an earlier pass, or belongs to another backup.
            Err(kube::Error::Api(status)) if status.code == 409 => {
                let there = api.get_opt(name).await.doing(|| format!("cannot read VolumeSnapshot {name}"))?;
                if there.is_some_and(|there| there.labels().get(BACKUP_UID_LABEL) != backup.uid().as_ref()) {
                    let message =
                        format!("there is a VolumeSnapshot {name} already, which does not belong to this backup");
                    return Ok(failed(Reason::SnapshotFailed, message));
                }
            }
            Err(error @ kube::Error::Api(_)) => {
                rejected.insert(name.clone(), snapshot_errors::rejected(&error));
            }
            made => drop(made.doing(doing)?),
        }
    }
    Ok(Found::Held { rejected })
}

/// Gives the snapshots their final owner. This happens before the backup is reported complete, because users may then
/// delete the backup and expect the snapshots to remain.
async fn hand_over(ctx: &Context, backup: &MessageQueueBackup, observed: &ObservedBackup) -> Result<Found, Error> {
    let Some(patch) = build::new_owner(backup, observed.cluster.as_ref()) else { return Ok(Found::Nothing) };
    let api = snapshots(ctx, backup);
    for SnapshotStatus { name, .. } in backup.status_or_default().snapshots {
        let patched = api.patch_metadata(&name, &PatchParams::default(), &Patch::Merge(&patch)).await;
        patched.doing(|| format!("cannot change the owner of VolumeSnapshot {name}"))?;
    }
    Ok(Found::Nothing)
}

async fn label_contents(ctx: &Context, backup: &MessageQueueBackup) -> Result<RetainedContents, Error> {
    RetainedContents::label(ctx, &backup.namespace().unwrap_or_default(), &backup.uid().unwrap_or_default()).await
}

fn snapshots(ctx: &Context, backup: &MessageQueueBackup) -> Api<DynamicObject> {
    Api::namespaced_with(ctx.client.clone(), &backup.namespace().unwrap_or_default(), &volume_snapshots())
}

/// Renews the holds of the snapshotted members. Returns false if a member does not answer. This is no failure yet: the
/// member may be restarting, and its hold survives a restart.
async fn renew(ctx: &Context, backup: &MessageQueueBackup, observed: &ObservedBackup) -> Result<bool, Blocker> {
    let status = backup.status_or_default();
    let (Some(cluster), Some(barrier)) = (&observed.cluster, &status.barrier) else {
        return Err(Blocker { reason: Reason::ClusterMissing, message: "the cluster is gone".into() });
    };
    let members: BTreeSet<String> = status.snapshots.iter().map(|snapshot| snapshot.member.clone()).collect();
    let answers = renew_holds(ctx, cluster, &members, &barrier.id).await;
    let mut all = answers.len() == members.len();
    for answer in answers {
        match answer {
            Ok(()) => {}
            Err(AdminError::NoAnswer { .. }) => all = false,
            Err(refused) => return Err(Blocker { reason: Reason::HoldEnded, message: refused.to_string() }),
        }
    }
    Ok(all)
}

/// Extends the holds to [`HOLD`] from now. Returns the answers of the members that could be asked.
async fn renew_holds(
    ctx: &Context,
    cluster: &BackedUpFacts,
    members: &BTreeSet<String>,
    id: &str,
) -> Vec<Result<(), AdminError>> {
    let endpoints = members.iter().filter_map(|member| cluster.brokers.get(member)).map(|broker| &broker.endpoint);
    join_all(endpoints.map(|endpoint| ctx.brokers.renew_hold(endpoint, id, HOLD))).await
}

/// Releases the holds of members that are not snapshotted.
async fn spare_others(ctx: &Context, backup: &MessageQueueBackup, cluster: &BackedUpFacts) {
    let status = backup.status_or_default();
    let Some(barrier) = status.barrier else { return };
    let is_cut = |member: &String| status.snapshots.iter().any(|snapshot| snapshot.member == *member);
    let others: Vec<String> = barrier.asked.into_iter().filter(|member| !is_cut(member)).collect();
    end_holds(ctx, backup, cluster, &others, &[barrier.id]).await;
}

/// Releases the holds of all attempts, on every member that was asked to hold files. A member may have begun to hold
/// them after the operator gave up waiting for its answer.
async fn release(ctx: &Context, backup: &MessageQueueBackup, observed: &ObservedBackup) -> Found {
    let status = backup.status_or_default();
    if let (Some(cluster), Some(barrier)) = (&observed.cluster, &status.barrier) {
        let ids: Vec<String> = (1..=status.attempt).map(|attempt| backup.barrier_id(attempt)).collect();
        end_holds(ctx, backup, cluster, &barrier.asked, &ids).await;
    }
    Found::Released
}

/// Releases holds. On a member that does not answer, they expire.
async fn end_holds(ctx: &Context, backup: &MessageQueueBackup, cluster: &BackedUpFacts, of: &[String], ids: &[String]) {
    let endpoints = || of.iter().filter_map(|member| cluster.brokers.get(member)).map(|broker| &broker.endpoint);
    let told =
        join_all(ids.iter().flat_map(|id| endpoints().map(move |endpoint| ctx.brokers.release_hold(endpoint, id))))
            .await;
    for error in told.into_iter().filter_map(Result::err) {
        tracing::info!(
            namespace = backup.namespace(),
            backup = backup.name_any(),
            "{error}; its hold expires automatically"
        );
    }
}

async fn clean_up(ctx: &Context, backup: &MessageQueueBackup, observed: &ObservedBackup) -> Result<Found, Error> {
    release(ctx, backup, observed).await;
    if !observed.snapshots.is_empty()
        && let Some(note) = label_contents(ctx, backup).await?.discard(ctx).await?
    {
        publish_event(ctx, &backup.object_ref(&()), EventType::Warning, Reason::SnapshotsRetained, &note).await;
    }
    let api = snapshots(ctx, backup);
    for name in observed.snapshots.iter().filter(|(_, facts)| !facts.going).map(|(name, _)| name) {
        match api.delete(name, &DeleteParams::background()).await {
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            other => drop(other.doing(|| format!("cannot delete VolumeSnapshot {name}"))?),
        }
    }
    Ok(Found::CleanedUp)
}
