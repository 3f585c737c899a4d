//! Defers disruptive changes to a cluster until its next maintenance window.
//!
//! This runs before the planning step of a reconcile.
//!
//! While a restart waits, all later steps see the last good template, as after a rollback. So new and repaired members
//! get what the others run, and Services and Secrets name only ports that exist. A member that cannot run is the
//! exception; see [`update_broken_members`].

use jiff::Timestamp;

use super::{
    apply::ApplyOutcome,
    observe::{ObservedCluster, client_tls},
    plan::{self, ClusterPlan},
    validate::{ValidatedCluster, Validation},
};
use crate::{
    api::v1alpha1::{ConditionType, MessageQueueCluster, MessageQueueClusterSpec, Reason},
    cluster_view::deferred_changes::DeferredChanges,
    reconciler::{
        Context, Error,
        blocked_reason::Blocker,
        conditions::{ConditionState, ConditionStatus},
    },
};

mod cert_expiry_before_window;
pub(super) mod update_broken_members;
mod windows;

pub async fn defer(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    validation: &mut Validation,
    observed: &mut ObservedCluster,
    now: Timestamp,
) -> Result<(), Error> {
    let Some(spec) = &mqc.spec.maintenance else { return Ok(()) };
    // An invalid window never opens.
    let opening = windows::opening(spec, now).inspect_err(|error| {
        validation.blockers.push(Blocker { reason: Reason::InvalidSpec, message: format!("maintenance: {error}") });
    });
    let (opening, Some(cluster)) = (opening.ok(), &mut validation.cluster) else { return Ok(()) };
    if opening.is_some_and(|at| at <= now) || !has_clients(mqc, cluster) {
        return Ok(());
    }
    let leaf = plan::leaf(cluster, observed, now);
    let mut restart = restart(mqc, cluster, observed, leaf.id(), now);
    if let Restart::Waits(unchanged) = &restart
        && let Some(running) = last_good_spec(unchanged)
        && let Some(secret) =
            cert_expiry_before_window::expiring_before(ctx, mqc, &running, opening.unwrap_or(now)).await?
    {
        restart = Restart::Begins(format!(
            "the certificate in Secret {secret} is missing, unusable or about to expire, so all members restart"
        ));
    }
    let unchanged = match restart {
        Restart::Waits(unchanged) => Some(*unchanged),
        Restart::Continues => None,
        Restart::Begins(cause) => {
            let new = cluster.current_inputs(leaf.id());
            let outdated = observed
                .members
                .iter()
                .filter(|(_, it)| it.stateful_set.is_some() && !update_broken_members::has_template(it, &new));
            cluster.deferred.causes = outdated.map(|(number, _)| (*number, cause.clone())).collect();
            None
        }
    };
    // Volumes of a former class do not grow, so their replacement is the repair of a full disk.
    let is_disk_full = observed.health().any(|(_, health)| health.alarms.iter().any(|alarm| alarm.disk));
    let leaving = mqc.status.as_ref().and_then(|status| status.leaving_member());
    let mut waiting = DeferredChanges {
        restart: unchanged.is_some(),
        class_change: cluster.of_other_classes.iter().any(|number| Some(*number) != leaving) && !is_disk_full,
        rebalancing: observed.rebalance.due.is_some(),
        ..cluster.deferred.clone()
    };
    let work = waiting.work();
    if work.is_empty() {
        return Ok(());
    }
    if mqc.is_maintenance_started() {
        let message = format!("started manually, outside the windows: {work}");
        cluster.deferred.condition =
            Some(ConditionState::new(ConditionStatus::True, Reason::MaintenanceStarted, message));
        return Ok(());
    }
    let until = opening.map_or("spec.maintenance is corrected".into(), |at| format!("the maintenance window at {at}"));
    let (name, namespace) = (&cluster.names.cluster, &cluster.names.namespace);
    let also = match unchanged.as_ref().is_some_and(|running| running.listeners != cluster.listeners) {
        true => ", and so will all changes of listeners and Services",
        false => "",
    };
    let message =
        format!("{work} will wait until {until}{also}; to start now: kubectl holdfast maintain {name} -n {namespace}");
    if let Some(unchanged) = unchanged {
        if let Some(spec) = last_good_spec(&unchanged) {
            let changed = || update_broken_members::cluster(mqc, &spec, observed, &ctx.settings);
            update_broken_members::add_to(&mut waiting, &unchanged, changed, observed, leaf.id(), now);
            // Clients must go on trusting the certificate that members serve, also if it is renewed meanwhile.
            let running = MessageQueueCluster { spec, ..mqc.clone() };
            observed.client_tls = client_tls::read(ctx, &running, &observed.secrets).await?;
        }
        *cluster = unchanged;
    }
    let condition = Some(ConditionState::new(ConditionStatus::True, Reason::WaitingForMaintenance, message));
    cluster.deferred = DeferredChanges { condition, ..waiting };
    Ok(())
}

/// A cluster that is new, hibernated, a standby or about to become one disturbs nobody by a restart.
fn has_clients(mqc: &MessageQueueCluster, cluster: &ValidatedCluster) -> bool {
    let is_demoted = mqc.pending_demotion().is_some() && !mqc.status_or_default().is(ConditionType::Available);
    cluster.rollout.recorded.is_some() && !cluster.hibernate && !is_demoted
}

fn last_good_spec(cluster: &ValidatedCluster) -> Option<MessageQueueClusterSpec> {
    serde_json::from_str(cluster.rollout.recorded.as_ref()?.last_good_spec.as_ref()?).ok()
}

/// What becomes of the spec's pod template while no window is open.
enum Restart {
    /// With the cluster as it runs.
    Waits(Box<ValidatedCluster>),
    /// It has begun, or disturbs no client.
    Continues,
    /// Outdated members restart, for this cause.
    Begins(String),
}

fn restart(
    mqc: &MessageQueueCluster,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    leaf: &str,
    now: Timestamp,
) -> Restart {
    if cluster.rollout.is_last_good() || cluster.rollout.failure().is_some() {
        return Restart::Begins("rollbacks, reverts and repairs do not wait".into());
    }
    let good = cluster.with_last_good();
    let (old, new) =
        (good.as_ref().map(|it| it.current_inputs(leaf)).unwrap_or_default(), cluster.current_inputs(leaf));
    let in_order = observed.members.values().filter(|member| !member.is_ahead_of(&old));
    let mut written = in_order.filter_map(|member| member.stateful_set.as_ref()?.inputs.as_ref());
    let is_waking = observed.members.values().all(|it| it.stateful_set.as_ref().is_none_or(|set| set.replicas == 0));
    if is_waking || written.clone().any(|inputs| new.contains(inputs)) {
        return Restart::Continues;
    }
    let update = mqc.status.as_ref().and_then(|status| status.rollout.as_ref()?.update.as_ref());
    let is_updating = update.is_some_and(|it| it.failure.is_none()) && written.any(|inputs| !old.contains(inputs));
    let Some(mut good) = good.filter(|_| !is_updating) else {
        return Restart::Begins("the spec changed before all members were ready with the previous one".into());
    };
    let mut outdated = observed.members.values().filter(|member| !update_broken_members::has_template(member, &new));
    if outdated.all(|member| update_broken_members::why_down(member, now).is_some()) {
        return Restart::Begins("no member can run with the previous template".into());
    }
    good.rollout.canary = good.rollout.canary.filter(|_| good.template.canary.is_some());
    if let Some(recorded) = &mut good.rollout.recorded {
        recorded.update = None;
    }
    Restart::Waits(Box::new(good))
}

/// Gives each member that has just got another template outside the windows its Event.
pub fn report_early_starts(validation: &Validation, plan: &ClusterPlan, outcome: &mut ApplyOutcome) {
    let Some(cluster) = &validation.cluster else { return };
    for (number, cause) in &cluster.deferred.causes {
        if outcome.written_members.contains(number) && !plan.rollout.keep_last_good.contains(number) {
            let message = format!("{} is updated outside the maintenance windows: {cause}", cluster.names.pod(*number));
            outcome.did(Reason::MaintenanceStarted, message);
        }
    }
}
