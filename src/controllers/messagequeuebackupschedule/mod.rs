//! Creates `MessageQueueBackup`s at the times of a `MessageQueueBackupSchedule`, and deletes old ones.

use std::sync::Arc;

use kube::runtime::controller::Action;

use crate::{
    api::v1alpha1::MessageQueueBackupSchedule,
    formats::cron_schedule,
    reconciler::{Context, Error},
};

mod apply;
mod leftovers;
pub mod metrics;
mod observe;
pub mod plan;
pub mod retention;
mod status;
mod verdicts;
mod watch;

/// One pass over one schedule. A pass runs when one of its backups changes, and when the next backup is due.
pub async fn reconcile(schedule: Arc<MessageQueueBackupSchedule>, ctx: Arc<Context>) -> Result<Action, Error> {
    let Some(mut schedule) = ctx.refetch(&*schedule).await? else { return Ok(Action::await_change()) };
    if schedule.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    let now = (ctx.clock)();
    let Some(mut observed) = observe::observe(&ctx, &schedule, &[], now).await? else {
        return Ok(Action::await_change());
    };
    let calendar = cron_schedule::CronSchedule::of(&schedule.spec);
    let mut plan = plan::plan(&schedule, calendar.as_ref(), &observed, now);
    // Only deletions depend on the other clusters and the restores of the namespace, which may be many.
    if !plan.remove.is_empty() || plan.unreleased.is_some() {
        let needed = observe::sources_in_use(&ctx, &schedule).await?;
        if !needed.is_empty() {
            let Some(again) = observe::observe(&ctx, &schedule, &needed, now).await? else {
                return Ok(Action::await_change());
            };
            observed = again;
            plan = plan::plan(&schedule, calendar.as_ref(), &observed, now);
        }
    }
    if !plan.remove.is_empty() {
        status::record_verdicts(&ctx, &mut schedule, &observed, now).await?;
    }
    let outcome = apply::apply(&ctx, &schedule, &observed, &plan).await;
    status::report(&ctx, &schedule, &observed, &plan, &outcome, now).await?;
    match outcome.failure {
        Some(error) => Err(error),
        // Nothing else starts a pass once the snapshots of a deleted backup are gone.
        None if outcome.has_discarded => Ok(Action::requeue(plan.next.min(plan::SOON))),
        None => Ok(Action::requeue(plan.next)),
    }
}
