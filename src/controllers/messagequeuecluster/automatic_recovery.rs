//! Forces a cluster that has lost quorum to continue from its surviving members, without a person's approval. This
//! happens only if every queue that may lose messages has a policy that allows the loss.

use jiff::Timestamp;
use kube::ResourceExt;

use super::{
    apply::ApplyOutcome,
    observe::{self, ObservedCluster},
    plan::quorum_recovery::{Recovery, disks},
    validate::{ValidatedCluster, Validation},
};
use crate::{
    api::v1alpha1::{MessageQueueCluster, Reason},
    backup_recovery::forced_recovery::{self, NotPrepared, PreparedRecovery, execute, while_frozen},
    broker_admin::{Endpoint, QuorumLoss, RecoveryPlan},
    formats::pluralize::counted,
    reconciler::{Context, Error, blocked_reason::Blocker},
};

/// A message names at most this many queues, and counts the others.
const NAMED: usize = 10;

/// Has the members make a plan, and carries it out if no person has to decide.
pub async fn recover(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    validation: &Validation,
    observed: &ObservedCluster,
    recovery: &Recovery,
    outcome: &mut ApplyOutcome,
) -> Result<(), Error> {
    let Some(cluster) = validation.cluster.as_ref() else { return Ok(()) };
    // Ask the brokers again, because the observations may be minutes old.
    let fresh = observe::refresh_health(ctx, mqc, observed, (ctx.clock)()).await?;
    if disks(cluster, &fresh).is_none_or(|now| now != (recovery.intact.clone(), recovery.lost.clone())) {
        return Ok(());
    }
    let endpoints: Vec<&Endpoint> =
        recovery.intact.iter().filter_map(|number| fresh.members.get(number)?.endpoint.as_ref()).collect();
    let held = match while_frozen(ctx, &endpoints, QuorumLoss::Disks, prepared(ctx, &endpoints, recovery)).await {
        Ok(ready) => match execute(ctx, &endpoints, &ready).await {
            Ok(()) => {
                outcome.did(Reason::RecoveredByPolicy, describe(cluster, recovery, &ready.plan));
                return Ok(());
            }
            Err(error) => format!("the forced recovery is not finished: {error}"),
        },
        Err(why) => why.to_string(),
    };
    let held = Blocker { reason: Reason::RecoveryHeld, message: held };
    let at = (ctx.clock)();
    ctx.with_cluster_state(&mqc.uid().unwrap_or_default(), |memory| memory.recovery_held = Some((at, held.clone())));
    outcome.hold(held.reason, held.message);
    Ok(())
}

/// Has each member prepare its part. The error says why nothing is done.
async fn prepared(
    ctx: &Context,
    endpoints: &[&Endpoint],
    recovery: &Recovery,
) -> Result<PreparedRecovery, NotPrepared> {
    let planned = forced_recovery::plan(ctx, endpoints).await?;
    if let Some(why) = &planned.plan.person_needed.on_failure {
        return Err(NotPrepared::NeedsApproval { why: why.clone() });
    }
    let unaccounted = planned.plan.plan.absent.iter().find(|name| !recovery.lost.contains(name));
    if let Some(name) = unaccounted {
        return Err(NotPrepared::UnaccountedDisk { member: name.clone() });
    }
    forced_recovery::prepare(ctx, endpoints, planned, None).await
}

fn describe(cluster: &ValidatedCluster, recovery: &Recovery, plan: &RecoveryPlan) -> String {
    let intact: Vec<String> = recovery.intact.iter().map(|number| cluster.names.pod(*number)).collect();
    let losing: Vec<String> = plan.may_have_lost().map(|(queue, since)| format!("{queue}{}", after(since))).collect();
    let lost = match losing.len() {
        0 => "No queue has lost confirmed messages.".to_owned(),
        count => {
            let more = if count > NAMED { format!(" and {} more", count - NAMED) } else { String::new() };
            let named = losing.iter().take(NAMED).cloned().collect::<Vec<_>>().join(", ");
            format!("Confirmed messages may be lost in {}: {named}{more}.", counted(count, "queue"))
        }
    };
    let metadata = match plan.may_have_lost_metadata() {
        true => " Recent changes to bindings and policies may be lost.",
        false => "",
    };
    format!(
        "no quorum since {}, and the disks of {} are blank: automatic forced recovery, as the queues' policies \
         allow (ha-promote-on-failure: always); epoch {} begins from the disks of {}. {lost}{metadata}",
        recovery.since,
        recovery.lost.join(", "),
        plan.plan.epoch + 1,
        intact.join(", ")
    )
}

fn after(stamped_ms: u64) -> String {
    let at = i64::try_from(stamped_ms).ok().filter(|ms| *ms > 0).and_then(|ms| Timestamp::from_millisecond(ms).ok());
    at.map_or_else(String::new, |at| format!(" (after {at})"))
}
