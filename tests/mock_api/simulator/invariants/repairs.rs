//! Invariant 4: at rest, no member that is to be replaced for a loss still waits, unless the repair itself cannot go on.

use holdfast::api::v1alpha1::RequestKind;
use jiff::Timestamp;

use super::{Checked, condition, is_set, require};
use crate::{
    fake_admission::text,
    simulator::model::{Model, set_path},
};

/// Since when the member has been lost, if the spec or a request says that it is to be replaced.
fn lost_since(model: &Model, member: &str) -> Option<i64> {
    let health = &model.git.spec["health"];
    let stopped = model.only_node_of(member).and_then(|node| model.faults.stopped.get(&node).copied());
    let stopped =
        stopped.filter(|since| model.seconds() - since > health["replaceAfterSeconds"].as_i64().unwrap_or(300));
    let requests = model.accepted_requests();
    let is_requested = requests.iter().any(|it| it.kind == RequestKind::ReplaceMember && it.pods.contains_key(member));
    model.lost_volumes.get(member).copied().or(stopped).filter(|_| is_requested || health["replaceMembers"] == true)
}

pub fn check(model: &Model) -> Checked {
    let members = &model.brokers.joined;
    let lost: Vec<(&String, i64)> = members.iter().filter_map(|it| Some((it, lost_since(model, it)?))).collect();
    let Some(since) = lost.iter().map(|(_, since)| *since).min() else { return Ok(()) };
    let is_lost = |member: &str| lost.iter().any(|(it, _)| *it == member);
    // zones.md: all other members must be up, and every group must have its quorum.
    let are_others_up = members.iter().all(|it| is_lost(it) || (model.is_in_sync(it) && model.operator_reaches(it)));
    let have_quorum = model.brokers.groups().iter().all(|group| group.has_majority(|voter| model.votes(voter)));
    let is_halted = is_set(model, "paused") || is_set(model, "hibernate") || model.has_handed_over();
    if !are_others_up || !have_quorum || is_halted || model.has_dead_webhook() {
        return Ok(());
    }
    // A successor that cannot start is no fault of the operator.
    let status = model.status();
    let is_successor = |member: &String| {
        let created = model.field(&set_path(member), "/metadata/creationTimestamp");
        let is_newer = text(&created).parse::<Timestamp>().is_ok_and(|at| at.as_second() >= since);
        !model.brokers.has_joined(member) && (is_newer || is_lost(text(&status["leaving"]["name"])))
    };
    require(model.members().iter().any(is_successor), 4, "a lost member is not replaced", || {
        format!("{lost:?}; {}", condition(&status, "Ready")["message"])
    })
}
