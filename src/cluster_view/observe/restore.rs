//! Observes the restore of a new cluster from a backup: looks up the backup and the state of the restore Jobs.
//!
//! The Jobs send the backup's data to the cluster's first member.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::ResourceExt;

use super::ObservedCluster;
use crate::{
    api::v1alpha1::{ArchiveRecovery, MessageQueueCluster, Reason, RecoverySource, VERIFICATION_LABEL, object_labels},
    broker_admin::{AdminError, RestoreProgress},
    reconciler::{Context, Error, blocked_reason::Blocker},
    resources::{
        jobs::observe::{LoaderFacts, loaders},
        volume_snapshot_checks::{self, BackupSnapshots, Source},
    },
};

/// `app.kubernetes.io/component` of the Jobs.
pub const COMPONENT: &str = "restore";

/// The state of `bootstrap.recovery`.
#[derive(Clone, Debug)]
pub struct RestoreFacts {
    pub archive: Option<ArchiveRecovery>,
    /// Does the spec name a MessageQueueBackup?
    pub names_backup: bool,
    /// None if the spec names no backup in snapshots. Data that was already received is then discarded.
    pub source: Option<Result<Source, Blocker>>,
    /// By name, the Jobs that send the backup to the bootstrap member.
    pub loaders: BTreeMap<String, LoaderFacts>,
    /// The bootstrap member's answer; None if no bootstrap member can be asked.
    pub progress: Option<Result<RestoreProgress, AdminError>>,
}

/// Reads the backup and the state of its restore. None if there is nothing to restore, or if the cluster is
/// bootstrapped.
pub(super) async fn observe(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    now: Timestamp,
) -> Result<Option<RestoreFacts>, Error> {
    let recovery = mqc.spec.bootstrap.as_ref().and_then(|bootstrap| bootstrap.recovery.as_ref());
    let status = mqc.status_or_default();
    // Without a bootstrap member, no data was received.
    let is_over = observed.is_bootstrapped(&status) || (recovery.is_none() && status.founder.is_none());
    if is_over || mqc.spec.hibernate {
        return Ok(None);
    }
    let archive = match recovery {
        Some(recovery) => archive(ctx, mqc, recovery).await?,
        None => None,
    };
    let source = match recovery.filter(|_| archive.is_none()) {
        Some(recovery) => Some(source(ctx, mqc, recovery).await?),
        None => None,
    };
    let own = object_labels(&mqc.name_any(), COMPONENT);
    let loaders = loaders(ctx, &mqc.namespace_or_default(), &own, now).await?.jobs;
    let bootstrap_member = status.founder.as_ref().and_then(|bootstrap_member| {
        let endpoint = observed
            .members
            .values()
            .find_map(|m| m.endpoint.as_ref().filter(|endpoint| endpoint.member == bootstrap_member.member));
        endpoint.cloned()
    });
    let progress = match bootstrap_member {
        Some(endpoint) => Some(ctx.brokers.restore_progress(&endpoint).await),
        None => None,
    };
    let names_backup = recovery.is_some_and(|recovery| recovery.backup.is_some());
    Ok(Some(RestoreFacts { archive, names_backup, source, loaders, progress }))
}

/// The archive that the spec names, itself or by a completed backup.
async fn archive(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    from: &RecoverySource,
) -> Result<Option<ArchiveRecovery>, Error> {
    let Some(backup) = &from.backup else { return Ok(from.archive.clone()) };
    let backup = volume_snapshot_checks::archived(ctx, &mqc.namespace_or_default(), &backup.name).await?;
    Ok(backup.map(|backup| ArchiveRecovery {
        store: backup.store,
        encryption: backup.encryption,
        backup: Some(backup.name),
        // The backup's own `allowPartial` has decided that.
        allow_partial: true,
        ..ArchiveRecovery::default()
    }))
}

impl ObservedCluster {
    /// The archive that a cluster which is not bootstrapped yet begins with.
    pub fn archive_recovery(&self) -> Option<&ArchiveRecovery> {
        self.restore.as_ref()?.archive.as_ref()
    }
}

async fn source(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    recovery: &RecoverySource,
) -> Result<Result<Source, Blocker>, Error> {
    let namespace = &mqc.namespace_or_default();
    let blocked = |message: String| Ok(Err(Blocker { reason: Reason::RestoreBlocked, message }));
    let copies = match BackupSnapshots::read(ctx, namespace, recovery).await? {
        Ok(copies) => copies,
        Err(blocker) => return blocked(blocker.message),
    };
    // The named snapshots may belong to several backups. The operator then does not choose a backup.
    let is_ambiguous = recovery.backup.is_none() && copies.are_mixed;
    // A verification reads all snapshots, so it waits for unfinished ones.
    let is_early = mqc.labels().contains_key(VERIFICATION_LABEL) && !copies.unfinished.is_empty();
    match copies.why_incomplete() {
        Some(lack) => blocked(lack),
        None if is_ambiguous || is_early => blocked(copies.problem()),
        None => Ok(Ok(Source { left_out: copies.unusable.into_values().collect(), ..copies.source })),
    }
}
