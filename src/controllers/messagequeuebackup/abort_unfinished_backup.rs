//! Tells the brokers to drop an unfinished backup from the archive in object storage, after the backup has failed or
//! its resource was deleted.
//!
//! Otherwise the brokers would finish the backup, and the archive would keep it for ever. A finalizer keeps the
//! resource until this cleanup is done. A complete backup has no finalizer.

use std::time::Duration;

use jiff::Timestamp;
use kube::{
    Api, Resource, ResourceExt,
    runtime::{controller::Action, events::EventType},
};

use crate::{
    api::v1alpha1::{MessageQueueBackup, MessageQueueCluster, Reason, UNFINISHED_FINALIZER},
    backup_recovery::find_archive_writer::{ArchiveWriter, LeaderLookup},
    reconciler::{Context, Error, ErrorContext, elapsed, status::publish_event},
    resources::{backup_restore_rerun_guard::is_copied_backup, finalizer},
};

/// How long the release is retried after the backup was deleted. While the object exists, there is no limit.
const DELETION_TIMEOUT: Duration = Duration::from_secs(120);
/// Time between two attempts to release.
const AGAIN: Duration = Duration::from_secs(30);

/// Removes the finalizer of a backup that has ended or is being deleted. Returns None if the pass may go on.
pub async fn finalize(ctx: &Context, backup: &MessageQueueBackup, now: Timestamp) -> Result<Option<Action>, Error> {
    let (status, deleted) = (backup.status_or_default(), backup.metadata.deletion_timestamp.as_ref());
    if !finalizer::has(backup, UNFINISHED_FINALIZER) || (deleted.is_none() && !status.phase.is_finished()) {
        return Ok(None);
    }
    if let Some(archived) = status.archive.filter(|_| status.completed_at.is_none() && !is_copied_backup(backup)) {
        let name = &backup.spec.cluster.name;
        let clusters =
            Api::<MessageQueueCluster>::namespaced(ctx.client.clone(), &backup.namespace().unwrap_or_default());
        let cluster = clusters.get_opt(name).await.doing(|| format!("cannot read cluster {name}"))?;
        if cluster.as_ref().is_some_and(|cluster| !ctx.manages(cluster)) {
            return Ok(Some(Action::await_change()));
        }
        let writer = ArchiveWriter::find(ctx, name, cluster.as_ref(), now).await?;
        let archive_leader = writer.leader_for(backup);
        let failure = match &archive_leader {
            LeaderLookup::Leader(leader) => {
                ctx.brokers.release_archive_backup(&leader.endpoint, &archived.name).await.err().map(|e| e.to_string())
            }
            LeaderLookup::Unavailable(why) | LeaderLookup::Gone(why) => Some(why.message.clone()),
        };
        if let Some(why) = failure {
            let is_late = deleted.is_some_and(|at| elapsed(at.0, now) >= DELETION_TIMEOUT);
            if !is_late && !matches!(archive_leader, LeaderLookup::Gone(_)) {
                tracing::info!("cannot release the unfinished backup yet: {why}");
                return Ok(Some(Action::requeue(AGAIN)));
            }
            let note = format!(
                "{} may keep the unfinished backup; `holdfast-broker archive release {}` at the cluster that writes there releases it. The operator could not: {why}",
                archived.store.url, archived.name
            );
            publish_event(ctx, &backup.object_ref(&()), EventType::Warning, Reason::BackupNotReleased, &note).await;
        }
    }
    finalizer::set(ctx, backup, UNFINISHED_FINALIZER, false).await?;
    Ok(None)
}
