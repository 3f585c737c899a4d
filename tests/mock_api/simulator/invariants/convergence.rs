//! Invariants 6 to 8: at rest and without faults, the cluster has reached its spec, or says why it cannot.

use super::{Checked, condition, conditions::is_blind, is_reported_ready, is_set, require, spec_in_effect};
use crate::{
    VOLUMES,
    fake_admission::text,
    simulator::{
        model::{Harm, Model, bytes, config_path},
        spec_values::has_bad_value,
    },
};

pub fn check(model: &Model, writes: &[String]) -> Checked {
    if model.has_faults() || is_set(model, "paused") {
        return Ok(());
    }
    if is_reported_ready(model) {
        let written = writes.iter().find(|write| !write.ends_with("/status"));
        require(written.is_none(), 6, "it writes at rest", || writes.join(", "))?;
        return check_leftovers(model);
    }
    let (spec, status) = (&model.git.spec, model.status());
    let (ready, stalled) = (condition(&status, "Ready"), condition(&status, "Stalled"));
    let is_irreversible = match text(&stalled["reason"]) {
        // operate.md: volumes cannot shrink.
        "StorageNotShrinkable" => {
            model.members().iter().any(|it| model.capacity(it) > bytes(&spec["storage"]["size"]).max(10 << 30))
        }
        // scaling.md: the default number of replicas never shrinks.
        "MembersNotRemovable" => spec["members"].as_u64().unwrap_or(3) < model.brokers.factor as u64,
        _ => false,
    };
    // maintenance.md: a restart waits for its window, unless a member cannot run.
    let can_run = model.members().iter().all(|it| model.process(it).is_some());
    let waits = ready["reason"] == "WaitingForMaintenance" && spec["maintenance"].is_object() && can_run;
    // service-mesh.md: the operator does not restart serving members that it cannot ask.
    if is_irreversible || (is_blind(model) && model.has_quorum()) {
        return Ok(());
    }
    let says = || format!("{ready} {stalled}");
    // Undoing a resize or a replacement can need a restart. If no member is harmed, that waits for its window too.
    let is_unharmed = model.members().iter().all(|it| model.is_in_sync(it) && model.visible_harm(it).is_none());
    if waits && is_unharmed && model.alarms().is_empty() {
        return Ok(());
    }
    require(*spec != model.git.last_good, 7, "the last good spec does not heal", says)?;
    let has_only_alarm = !model.alarms().is_empty() && spec_in_effect::unmet(model).is_none();
    if waits || has_only_alarm {
        return Ok(());
    }
    require(stalled.is_object(), 6, "neither Ready nor Stalled", says)?;
    let has_cause = match text(&stalled["reason"]) {
        // Values that are valid alone can contradict each other.
        "InvalidSpec" => true,
        // canary.md: an update is rolled back if an updated member fails for any reason.
        "RolledBack" => spec["rollout"]["canary"].is_object(),
        // canary.md: an alarm pauses an update, even one that would end it.
        "RolloutPaused" if spec["rollout"]["canary"].is_object() && !model.alarms().is_empty() => true,
        // canary.md: so do members that failed the canary before it, as all do if the first image was bad.
        "RolloutPaused" if model.members().iter().all(|it| model.visible_harm(it) == Some(Harm::Mute)) => true,
        // No node has that much, whatever the limit is.
        _ if spec["resources"]["requests"]["memory"] == "32Gi" => true,
        _ => has_bad_value(spec) || model.pods.values().any(|pod| pod.unschedulable.is_some()),
    };
    require(has_cause, 6, "Stalled without a cause", says)
}

/// scaling.md: the claim of a former member is deleted, or retained with an annotation.
fn check_leftovers(model: &Model) -> Checked {
    let members = model.members();
    for path in model.api.below(&format!("{VOLUMES}data-demo-")) {
        let member = &path[VOLUMES.len() + "data-".len()..];
        let metadata = model.field(&path, "/metadata");
        let is_marked =
            metadata["annotations"]["holdfast.dev/left"] == "true" || metadata["deletionTimestamp"].is_string();
        let is_gone = model.api.get(&config_path(member)).is_none() && !model.pods.contains_key(member);
        require(
            members.iter().any(|it| it == member) || (is_marked && is_gone),
            8,
            "a former member's objects stay",
            || path.clone(),
        )?;
    }
    Ok(())
}
