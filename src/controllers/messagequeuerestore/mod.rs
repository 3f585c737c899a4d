//! Reconciles a `MessageQueueRestore`: runs Jobs that copy one queue or virtual host from a backup into a running
//! cluster.
//!
//! Jobs read the backup's snapshots, or one Job reads an archive. The brokers hide the data until it is complete. After
//! a failure, partial data is removed. Lost and replayed messages are visible at once, and stay. A history only reads.

use std::sync::Arc;

use kube::runtime::controller::Action;

use crate::{
    api::v1alpha1::{MessageQueueRestore, RestorePhase},
    reconciler::{Context, Error},
    resources::backup_restore_rerun_guard,
};

mod apply;
pub mod build;
mod history_and_replay_args;
pub mod observe;
pub mod plan;
mod skip_if_recreated;
mod status;
mod watch;

/// One pass over one restore. Each step is in the status before it is taken, so that another operator process can
/// continue or clean up.
pub async fn reconcile(restore: Arc<MessageQueueRestore>, ctx: Arc<Context>) -> Result<Action, Error> {
    let Some(restore) = ctx.refetch(&*restore).await? else { return Ok(Action::await_change()) };
    let next = advance(restore.clone(), ctx.clone()).await;
    backup_restore_rerun_guard::record(&ctx, &restore).await.and(next)
}

async fn advance(restore: MessageQueueRestore, ctx: Arc<Context>) -> Result<Action, Error> {
    let now = (ctx.clock)();
    let phase = restore.status_or_default().phase;
    if phase.is_finished() || (phase == RestorePhase::Pending && restore.metadata.deletion_timestamp.is_some()) {
        // The restore has not begun, or it has ended together with its clean-up. No Job is needed any more.
        apply::finalize(&ctx, &restore, now).await?;
        return Ok(Action::await_change());
    }
    if skip_if_recreated::restore_status(&ctx, &restore, now).await? {
        return Ok(Action::await_change());
    }
    let Some(observed) = observe::observe(&ctx, &restore, now).await? else { return Ok(Action::await_change()) };
    let plan = plan::plan(&restore, &observed, now);
    let failure = apply::apply(&ctx, &restore, &observed, &plan).await.err();
    status::report(&ctx, &restore, &plan, failure.as_ref(), now).await?;
    match failure {
        Some(error) => Err(error),
        None => Ok(Action::requeue(plan.next)),
    }
}
