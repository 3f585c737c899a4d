//! Reconcile step 1: reads the schedule's backups, and whether its cluster exists.

use jiff::Timestamp;
use kube::{Api, ResourceExt, api::ListParams};

use super::leftovers::Leftovers;
use crate::{
    api::v1alpha1::{
        BackupIntegrity, BackupPhase, ConditionType, LeftOut, MessageQueueBackup, MessageQueueBackupSchedule,
        MessageQueueCluster, MessageQueueRestore, RecoverySource, RestoreSource, SCHEDULE_LABEL,
        SINCE_VERIFIED_ANNOTATION, UNFINISHED_FINALIZER, VerificationResult, VerificationStatus,
    },
    backup_recovery::find_archive_writer::{ArchiveWriter, LeaderLookup, not_primary},
    broker_admin::Endpoint,
    reconciler::{Context, Error, ErrorContext, blocked_reason::Blocker},
    resources::{
        backup_restore_rerun_guard::is_copied_backup, finalizer, jobs::observe::lacks_manifest,
        volume_snapshot_checks::gone,
    },
};

/// The chart's admission policy rejects the deletion of a backup with this annotation.
const PROTECTION_ANNOTATION: &str = "holdfast.dev/deletion-protection";

#[derive(Clone, Debug, Default)]
pub struct ObservedSchedule {
    pub has_cluster: bool,
    /// Empty while the cluster is gone or has no id yet. A cluster that is created again has another id.
    pub cluster_id: String,
    pub is_hibernated: bool,
    /// Says so if the cluster is a standby, for example.
    pub stands_aside: Option<Blocker>,
    /// The member that can release backups in the cluster's archive, if the schedule has such backups.
    pub leader: Option<Endpoint>,
    /// The schedule's backups, except copies and those that are being deleted.
    pub backups: Vec<BackupFacts>,
    pub leftovers: Leftovers,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupFacts {
    pub name: String,
    pub uid: String,
    pub created: Option<Timestamp>,
    /// A completed backup also counts as `Failed` if the deletion of snapshots has made it incomplete.
    pub phase: BackupPhase,
    /// Can anything be restored from the backup?
    pub has_something: bool,
    pub completed: Option<Timestamp>,
    pub cluster_id: String,
    /// Queues that are not in the backup.
    pub left_out: LeftOut,
    /// The message of the backup's condition Ready.
    pub message: String,
    pub is_verified: bool,
    /// None if the verification has not begun.
    pub verification: Option<VerificationStatus>,
    /// The backup's [`SINCE_VERIFIED_ANNOTATION`].
    pub since_verified: Option<u32>,
    /// Does an unfinished restore or a new cluster still read from this backup?
    pub is_needed: bool,
    pub is_protected: bool,
    /// None unless the backup is of method Archive and has begun.
    pub in_archive: Option<InArchive>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InArchive {
    pub name: String,
    /// Why the cluster cannot release the backup now.
    pub hindrance: Option<String>,
    /// It was never complete, and its own controller has not released it yet.
    pub is_unfinished: bool,
}

/// What a restore or a new cluster reads, by each name that it may have for a backup.
#[derive(Default)]
pub struct SourceInUse {
    backup: Option<String>,
    snapshots: Vec<String>,
    name_in_archive: Option<String>,
    /// A backup's point can be restored for as long as the store keeps the backup.
    point: Option<i64>,
}

impl From<RecoverySource> for SourceInUse {
    fn from(source: RecoverySource) -> Self {
        let (name_in_archive, point) = source.archive.map(|it| (it.backup, it.point)).unwrap_or_default();
        Self { backup: source.backup.map(|it| it.name), snapshots: source.volume_snapshots, name_in_archive, point }
    }
}

impl From<RestoreSource> for SourceInUse {
    fn from(source: RestoreSource) -> Self {
        let (name_in_archive, point) = source.archive.map(|it| (it.backup, it.point)).unwrap_or_default();
        Self { backup: source.backup.map(|it| it.name), snapshots: source.volume_snapshots, name_in_archive, point }
    }
}

impl ObservedSchedule {
    /// Does the backup have data of a cluster that is gone? No later backup replaces it, so it is never pruned.
    pub fn is_of_earlier_cluster(&self, backup: &BackupFacts) -> bool {
        backup.has_something && backup.cluster_id != self.cluster_id
    }
}

impl BackupFacts {
    /// Was the backup verified, and is it still complete?
    pub fn is_verified_and_intact(&self) -> bool {
        self.phase == BackupPhase::Completed
            && self.verification.as_ref().is_some_and(|v| v.result == VerificationResult::Verified)
    }

    /// Was a verification asked for that has not ended, or could not be carried out?
    pub fn lacks_verdict(&self) -> bool {
        self.is_verified && !self.is_verified_and_intact() && !self.is_damaged()
    }

    pub fn is_damaged(&self) -> bool {
        self.verification.as_ref().is_some_and(|v| v.result == VerificationResult::Damaged)
    }
}

/// Returns None if the schedule's cluster belongs to another operator. `needed` are the [`sources_in_use`].
pub async fn observe(
    ctx: &Context,
    schedule: &MessageQueueBackupSchedule,
    needed: &[SourceInUse],
    now: Timestamp,
) -> Result<Option<ObservedSchedule>, Error> {
    let namespace = schedule.namespace().unwrap_or_default();
    let name = &schedule.spec.cluster.name;
    let cluster = Api::<MessageQueueCluster>::namespaced(ctx.client.clone(), &namespace).get_opt(name).await;
    let cluster = cluster.doing(|| format!("cannot read cluster {name}"))?;
    let cluster = cluster.as_ref();
    if cluster.is_some_and(|cluster| !ctx.manages(cluster)) {
        return Ok(None);
    }
    let has_cluster = cluster.is_some();
    let is_hibernated = cluster.is_some_and(|cluster| cluster.spec.hibernate);
    let own = format!("{SCHEDULE_LABEL}={}", schedule.name_any());
    let backups = Api::<MessageQueueBackup>::namespaced(ctx.client.clone(), &namespace)
        .list(&ListParams::default().labels(&own))
        .await
        .doing(|| format!("cannot list the backups of schedule {}", schedule.name_any()))?;
    let mut backups = backups.items;
    let leftovers = Leftovers::find(ctx, schedule, &backups).await?;
    backups.retain(|backup| backup.metadata.deletion_timestamp.is_none() && !is_copied_backup(backup));
    let gone = gone(ctx, &namespace, &own, &backups).await?;
    let writer = match backups.iter().any(|backup| backup.archived().is_some()) {
        true => Some(ArchiveWriter::find(ctx, &schedule.spec.cluster.name, cluster, now).await?),
        false => None,
    };
    let facts = |backup: &MessageQueueBackup| match backup.archived().zip(writer.as_ref()) {
        Some((archived, writer)) => {
            let hindrance = match writer.leader_for(backup) {
                LeaderLookup::Leader(_) => None,
                LeaderLookup::Unavailable(why) | LeaderLookup::Gone(why) => Some(why.message),
            };
            let is_unfinished = archived.point.is_none() && finalizer::has(backup, UNFINISHED_FINALIZER);
            let in_archive = Some(InArchive { name: archived.name.clone(), hindrance, is_unfinished });
            BackupFacts { in_archive, ..facts(backup, needed, writer.integrity(backup, now)) }
        }
        None => facts(backup, needed, backup.integrity(&gone)),
    };
    let backups = backups.iter().map(facts).collect();
    let leader = writer.and_then(|writer| Some(writer.leader.ok()?.endpoint));
    Ok(Some(ObservedSchedule {
        has_cluster,
        cluster_id: cluster.and_then(|cluster| cluster.status.as_ref()?.cluster_id.clone()).unwrap_or_default(),
        is_hibernated,
        stands_aside: cluster.and_then(not_primary),
        leader,
        backups,
        leftovers,
    }))
}

/// What unfinished restores and new clusters read.
pub async fn sources_in_use(ctx: &Context, schedule: &MessageQueueBackupSchedule) -> Result<Vec<SourceInUse>, Error> {
    let namespace = schedule.namespace().unwrap_or_default();
    let _guard = ctx.memory.listing_clusters.lock().await;
    let mut needed = open_restores(ctx, &namespace).await?;
    let clusters = Api::<MessageQueueCluster>::namespaced(ctx.client.clone(), &namespace)
        .list(&ListParams::default())
        .await
        .doing(|| format!("cannot list the clusters for schedule {}", schedule.name_any()))?;
    let blank = clusters.into_iter().filter(|cluster| !cluster.status_or_default().was_bootstrapped());
    needed.extend(blank.filter_map(|cluster| cluster.spec.bootstrap?.recovery).map(SourceInUse::from));
    Ok(needed)
}

/// The backups or snapshots that unfinished restores read.
async fn open_restores(ctx: &Context, namespace: &str) -> Result<Vec<SourceInUse>, Error> {
    let restores = Api::<MessageQueueRestore>::namespaced(ctx.client.clone(), namespace);
    let restores = match restores.list(&ListParams::default()).await {
        // If the CRD is not installed, or the operator has no permission to read restores, none are assumed.
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => return Ok(Vec::new()),
        found => found.doing(|| format!("cannot list the restores in {namespace}"))?,
    };
    let open = restores.into_iter().filter(|restore| !restore.status_or_default().phase.is_finished());
    Ok(open.map(|restore| restore.spec.from.into()).collect())
}

/// Does the source name this backup, or one of its snapshots? They would be deleted together with the backup.
fn names(source: &SourceInUse, backup: &MessageQueueBackup) -> bool {
    let mut snapshots = backup.status.iter().flat_map(|status| &status.snapshots);
    source.backup == Some(backup.name_any())
        || snapshots.any(|snapshot| source.snapshots.contains(&snapshot.name))
        || backup.archived().is_some_and(|archived| {
            source.name_in_archive.as_ref() == Some(&archived.name)
                || source.point.is_some_and(|it| archived.point == Some(it))
        })
}

fn facts(backup: &MessageQueueBackup, needed: &[SourceInUse], integrity: BackupIntegrity) -> BackupFacts {
    let mut status = backup.status_or_default();
    // Earlier releases took a blank volume for damage.
    if let Some(verification) = &mut status.verification
        && verification.message.as_deref().is_some_and(lacks_manifest)
    {
        verification.result = VerificationResult::Failed;
    }
    let ready = status.conditions.iter().find(|c| c.type_ == ConditionType::Ready.to_string());
    // Do not rely on the backup's status alone. The schedule decides from these facts which backups it deletes for
    // good, and the backup's own controller checks the snapshots only every ten minutes.
    let loss = integrity.loss();
    BackupFacts {
        name: backup.name_any(),
        uid: backup.uid().unwrap_or_default(),
        created: backup.metadata.creation_timestamp.as_ref().map(|time| time.0),
        phase: if loss.is_some() { BackupPhase::Failed } else { status.phase },
        has_something: status.phase == BackupPhase::Completed && !integrity.is_nothing(),
        completed: status.completed_at.as_ref().and_then(|at| at.parse().ok()),
        is_verified: backup.spec.verification.is_some(),
        cluster_id: status.cluster.map(|cluster| cluster.cluster_id).unwrap_or_default(),
        left_out: status.left_out,
        verification: status.verification,
        since_verified: backup.annotations().get(SINCE_VERIFIED_ANNOTATION).and_then(|count| count.parse().ok()),
        is_needed: needed.iter().any(|source| names(source, backup)),
        is_protected: backup.annotations().get(PROTECTION_ANNOTATION).is_some_and(|value| value != "false"),
        in_archive: None,
        message: loss.or_else(|| ready.map(|c| c.message.clone())).unwrap_or_default(),
    }
}
