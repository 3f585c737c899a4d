//! Reads the state needed to reconcile a `MessageQueueBackup`.
//!
//! This is step 1 of a reconcile. It reads the cluster, its brokers and its other backups, the volume snapshot classes,
//! and the snapshots taken so far.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::{
    Api, ResourceExt,
    api::{DynamicObject, ListParams},
};

use super::{
    snapshot_classes::Classes,
    snapshot_errors::{NO_CONTROLLER, lacks_controller},
};
use crate::{
    api::v1alpha1::{
        BACKUP_UID_LABEL, BackupMethod, BackupPhase, MessageQueueBackup, MessageQueueCluster, Names, SnapshotStatus,
    },
    backup_recovery::find_archive_writer::{ArchiveWriter, not_primary},
    broker_admin::{Endpoint, Health},
    cluster_view::observe::brokers_of,
    reconciler::{Context, Error, ErrorContext, blocked_reason::Blocker},
    resources::{
        backup_restore_rerun_guard::is_copied_backup,
        volume_snapshot_checks::{content_of, volume_snapshots},
    },
};

#[derive(Clone, Debug, Default)]
pub struct ObservedBackup {
    pub cluster: Option<BackedUpFacts>,
    /// Another backup of the cluster that has to be made first.
    pub goes_first: Option<String>,
    pub not_installed: bool,
    /// The snapshot classes, read while snapshots are still to be requested.
    pub classes: Classes,
    /// The snapshots of all attempts, by name.
    pub snapshots: BTreeMap<String, SnapshotFacts>,
    /// Only with `method: Archive`, for which nothing about snapshots is read.
    pub writer: Option<ArchiveWriter>,
}

#[derive(Clone, Debug, Default)]
pub struct BackedUpFacts {
    pub paused: bool,
    pub hibernated: bool,
    /// Says so if the cluster is a standby, for example.
    pub stands_aside: Option<Blocker>,
    pub cluster_id: Option<String>,
    pub uid: String,
    pub members: i32,
    pub storage_size: String,
    pub storage_class: Option<String>,
    pub image: Option<String>,
    pub replication_factor: Option<i32>,
    /// The brokers, by member name.
    pub brokers: BTreeMap<String, BrokerFacts>,
}

#[derive(Clone, Debug)]
pub struct BrokerFacts {
    pub endpoint: Endpoint,
    /// None if the broker does not answer.
    pub health: Option<Health>,
    pub zone: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotFacts {
    pub creation_time: Option<String>,
    pub ready_to_use: bool,
    pub restore_size: Option<String>,
    pub error: Option<String>,
    /// When the storage reported the error, by its own clock.
    pub error_at: Option<Timestamp>,
    /// Is the snapshot being deleted?
    pub going: bool,
}

impl ObservedBackup {
    pub fn record_snapshots(&self, snapshots: &mut [SnapshotStatus], now: Timestamp) {
        for snapshot in snapshots {
            let Some(facts) = self.snapshots.get(&snapshot.name) else { continue };
            snapshot.creation_time = facts.creation_time.clone();
            snapshot.ready_to_use = facts.ready_to_use;
            snapshot.restore_size = facts.restore_size.clone();
            snapshot.error = facts.error.clone();
            // The storage may change the message with each retry, so the time of the first error is kept.
            let first = || facts.error_at.map_or(now, |at| at.min(now)).to_string();
            let since = snapshot.error_since.take().unwrap_or_else(first);
            snapshot.error_since = snapshot.error.is_some().then_some(since);
        }
    }
}

impl BackedUpFacts {
    /// A member that reports a quorum, preferably the leader of the metadata group.
    pub fn quorum_member(&self) -> Option<&BrokerFacts> {
        let in_touch = || self.brokers.values().filter(|b| b.health.as_ref().is_some_and(|h| h.quorum));
        let leads = |b: &&BrokerFacts| {
            b.health.as_ref().is_some_and(|h| h.metadata_leader.as_deref() == Some(b.endpoint.member.as_str()))
        };
        in_touch().find(leads).or_else(|| in_touch().next())
    }
}

/// Reads all that a pass needs to know. Returns None if the cluster belongs to another operator.
pub async fn observe(
    ctx: &Context,
    backup: &MessageQueueBackup,
    now: Timestamp,
) -> Result<Option<ObservedBackup>, Error> {
    let namespace = backup.namespace().unwrap_or_default();
    let what = || format!("for backup {}", backup.name_any());
    let clusters = Api::<MessageQueueCluster>::namespaced(ctx.client.clone(), &namespace);
    let cluster = clusters
        .get_opt(&backup.spec.cluster.name)
        .await
        .doing(|| format!("cannot read cluster {} {}", backup.spec.cluster.name, what()))?;
    if cluster.as_ref().is_some_and(|cluster| !ctx.manages(cluster)) {
        return Ok(None);
    }
    let backups = Api::<MessageQueueBackup>::namespaced(ctx.client.clone(), &namespace);
    let others = backups.list(&ListParams::default()).await.doing(|| format!("cannot list backups {}", what()))?;
    let goes_first = goes_first(backup, &others.items, now);
    let facts = match &cluster {
        Some(cluster) => Some(cluster_facts(ctx, cluster, now).await?),
        None => None,
    };
    if backup.spec.template.method == BackupMethod::Archive {
        let brokers = facts.iter().flat_map(|facts| facts.brokers.values());
        let answers: Vec<_> = brokers.filter_map(|broker| Some((&broker.endpoint, broker.health.as_ref()?))).collect();
        let writer = Some(ArchiveWriter::of(&backup.spec.cluster.name, cluster.as_ref(), &answers));
        return Ok(Some(ObservedBackup { cluster: facts, goes_first, writer, ..ObservedBackup::default() }));
    }
    let found = snapshots(ctx, backup, &namespace, now).await?;
    let not_installed = found.is_none();
    let snapshots = found.unwrap_or_default();
    let status = backup.status_or_default();
    let are_to_be_made = match status.phase {
        BackupPhase::Pending => true,
        BackupPhase::Cutting => status.snapshots.iter().any(|snapshot| !snapshots.contains_key(&snapshot.name)),
        _ => false,
    };
    let mut classes = match are_to_be_made && !not_installed {
        true => Classes::read(&ctx.client, &Names { cluster: backup.spec.cluster.name.clone(), namespace }).await?,
        false => Classes::default(),
    };
    let is_moving = classes.mixed().is_some() && facts.as_ref().is_some_and(|it| it.storage_class.is_some());
    if status.phase == BackupPhase::Pending && !is_moving {
        classes.skip_unfit(backup);
    }
    Ok(Some(ObservedBackup { cluster: facts, goes_first, not_installed, classes, snapshots, writer: None }))
}

async fn cluster_facts(ctx: &Context, mqc: &MessageQueueCluster, now: Timestamp) -> Result<BackedUpFacts, Error> {
    let status = mqc.status_or_default();
    let names = mqc.names();
    let members = brokers_of(ctx, mqc, now).await?.members;
    let brokers = members.into_iter().filter_map(|(number, member)| {
        let health = member.health().cloned();
        let zone = member.pod.as_ref().and_then(|pod| pod.zone.clone());
        let zone = zone.or_else(|| health.as_ref().map(|h| h.zone.clone()));
        Some((names.pod(number), BrokerFacts { endpoint: member.endpoint?, health, zone }))
    });
    Ok(BackedUpFacts {
        paused: mqc.spec.paused,
        hibernated: mqc.spec.hibernate,
        stands_aside: not_primary(mqc),
        cluster_id: status.cluster_id,
        uid: mqc.uid().unwrap_or_default(),
        members: status.member_count,
        storage_size: crate::cluster_view::volume_auto_grow::grown_size(ctx, mqc).await?,
        storage_class: mqc.spec.storage.storage_class_name.clone(),
        // The image for the verification. A failed roll may have put an image into `status.image` that cannot start.
        image: status.ready_image.or(status.image),
        replication_factor: status.replication.and_then(|replication| replication.factor),
        brokers: brokers.collect(),
    })
}

/// Another backup of the cluster that has to be made before this one, if any. A backup that has begun goes first, then
/// the oldest one that is not waiting for its next attempt. Backups of different methods do not wait for each other.
fn goes_first(backup: &MessageQueueBackup, others: &[MessageQueueBackup], now: Timestamp) -> Option<String> {
    let phase = |b: &MessageQueueBackup| b.status_or_default().phase;
    if phase(backup) != BackupPhase::Pending {
        return None;
    }
    let rank = |b: &MessageQueueBackup| {
        (phase(b) == BackupPhase::Pending, b.metadata.creation_timestamp.as_ref().map(|time| time.0), b.name_any())
    };
    let first = others
        .iter()
        .filter(|other| other.spec.cluster == backup.spec.cluster && !phase(other).is_finished())
        .filter(|other| other.spec.template.method == backup.spec.template.method && !is_copied_backup(other))
        .filter(|other| other.metadata.deletion_timestamp.is_none() && other.next_attempt_at(now).is_none())
        .min_by_key(|other| rank(other))?;
    (first.name_any() != backup.name_any()).then(|| first.name_any())
}

/// The snapshots of all attempts. None if the CRD of VolumeSnapshots is not installed.
async fn snapshots(
    ctx: &Context,
    backup: &MessageQueueBackup,
    namespace: &str,
    now: Timestamp,
) -> Result<Option<BTreeMap<String, SnapshotFacts>>, Error> {
    let api = Api::<DynamicObject>::namespaced_with(ctx.client.clone(), namespace, &volume_snapshots());
    let own = ListParams::default().labels(&format!("{BACKUP_UID_LABEL}={}", backup.uid().unwrap_or_default()));
    let found = match api.list(&own).await {
        Err(kube::Error::Api(status)) if status.code == 404 => return Ok(None),
        other => other.doing(|| format!("cannot list the snapshots of backup {}", backup.name_any()))?,
    };
    let mut snapshots: BTreeMap<String, SnapshotFacts> =
        found.iter().map(|snapshot| (snapshot.name_any(), facts(snapshot, now))).collect();
    let phase = backup.status_or_default().phase;
    if matches!(phase, BackupPhase::Cutting | BackupPhase::Finishing) {
        for snapshot in &found {
            let Some(facts) = snapshots.get_mut(&snapshot.name_any()) else { continue };
            // The content shows more than a second earlier that the snapshot is taken. Brokers can then release their
            // files sooner.
            if !facts.ready_to_use
                && let Ok(Some(content)) = content_of(ctx, snapshot).await
            {
                heard_early(facts, &content, phase);
            }
        }
    }
    Ok(Some(snapshots))
}

/// Reads from the VolumeSnapshotContent when the snapshot was taken, and during `Cutting` also whether the copy is
/// ready to use. Later, only the VolumeSnapshot itself can say so, because volumes are made from it.
fn heard_early(facts: &mut SnapshotFacts, content: &DynamicObject, phase: BackupPhase) {
    let status = &content.data["status"];
    let cut_at = status["creationTime"].as_i64().and_then(|at| Timestamp::from_nanosecond(at.into()).ok());
    facts.creation_time = facts.creation_time.take().or_else(|| cut_at.map(|at| at.to_string()));
    facts.ready_to_use = phase == BackupPhase::Cutting && status["readyToUse"] == true;
}

fn facts(snapshot: &DynamicObject, now: Timestamp) -> SnapshotFacts {
    let status = &snapshot.data["status"];
    let text = |value: &serde_json::Value| value.as_str().map(str::to_owned);
    SnapshotFacts {
        creation_time: text(&status["creationTime"]),
        ready_to_use: status["readyToUse"].as_bool().unwrap_or(false),
        restore_size: text(&status["restoreSize"]),
        error: text(&status["error"]["message"])
            .or_else(|| lacks_controller(snapshot, now).then(|| NO_CONTROLLER.into())),
        error_at: text(&status["error"]["time"]).and_then(|at| at.parse().ok()),
        going: snapshot.metadata.deletion_timestamp.is_some(),
    }
}
