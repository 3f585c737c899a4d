//! Reconciles a `MessageQueueBackup`: makes a consistent backup of a cluster, as VolumeSnapshots or in an archive in
//! object storage.
//!
//! For snapshots, the brokers take a barrier (a consistent cut through all queues) and keep its files from being
//! deleted. The storage takes snapshots of members that together have all data. Then the brokers release the files.
//! With `method: Archive`, the brokers do the work, and the operator polls them until the archive has the backup.

use std::sync::Arc;

use kube::runtime::controller::Action;

use crate::{
    api::v1alpha1::{BackupPhase, MessageQueueBackup},
    reconciler::{Context, Error},
    resources::backup_restore_rerun_guard,
};

mod abort_unfinished_backup;
mod apply;
mod backup_to_archive;
pub mod build;
pub mod existence_check;
pub mod observe;
pub mod plan;
pub mod skip_if_recreated;
pub mod snapshot_classes;
mod snapshot_errors;
mod status;
pub mod unpin_deleted_backups;
pub mod verification;
mod verification_queue;
mod watch;

/// One pass over one backup. Each step is in the status before it is taken, so that another operator process can
/// continue or clean up.
pub async fn reconcile(backup: Arc<MessageQueueBackup>, ctx: Arc<Context>) -> Result<Action, Error> {
    let Some(backup) = ctx.refetch(&*backup).await? else { return Ok(Action::await_change()) };
    let next = advance(backup.clone(), ctx.clone()).await;
    backup_restore_rerun_guard::record(&ctx, &backup).await.and(next)
}

async fn advance(backup: MessageQueueBackup, ctx: Arc<Context>) -> Result<Action, Error> {
    let now = (ctx.clock)();
    if let Some(next) = abort_unfinished_backup::finalize(&ctx, &backup, now).await? {
        return Ok(next);
    }
    if backup.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    if let Some(next) = skip_if_recreated::restore_status(&ctx, &backup, now).await? {
        return Ok(next);
    }
    let phase = backup.status_or_default().phase;
    if phase.is_finished() {
        let next = verification::advance(&ctx, &backup, now).await?;
        let is_settled = phase == BackupPhase::Completed && next == Action::await_change();
        return if is_settled { existence_check::check(&ctx, &backup, now).await } else { Ok(next) };
    }
    let Some(observed) = observe::observe(&ctx, &backup, now).await? else { return Ok(Action::await_change()) };
    let plan = plan::plan(&backup, &observed, now);
    let outcome = apply::apply(&ctx, &backup, &observed, &plan, now).await;
    status::report(&ctx, &backup, &observed, &plan, &outcome, now).await?;
    match outcome.failure {
        Some(error) => Err(error),
        None => Ok(Action::requeue(plan.next)),
    }
}
