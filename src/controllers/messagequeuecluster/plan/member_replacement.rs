//! Decides which members of a cluster the operator must replace with new ones.
//!
//! A member is replaced if it is permanently lost, its zone is drained, a user requests it, or its volume does not have
//! the desired storage class.

use std::collections::BTreeSet;

use super::{
    super::{
        archive_settings::BootstrapMode,
        observe::{MemberFacts, ObservedCluster},
        validate::ValidatedCluster,
    },
    priority::{self, Work},
    storage_class_change,
};
use crate::{
    api::v1alpha1::{MessageQueueClusterStatus, Names},
    formats::pluralize::counted,
};

/// Begins the reason of a replacement on request, also that which 0.5.0 has recorded.
const ON_REQUEST: &str = "the annotation ";

/// A standby's members have no replicas to move, and a cluster that has stepped down is about to be deleted.
pub fn is_possible(cluster: &ValidatedCluster, observed: &ObservedCluster) -> bool {
    cluster.archives.bootstrap_mode == BootstrapMode::Other && !observed.has_stepped_down()
}

pub fn due(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<u32> {
    if !is_possible(cluster, observed) {
        return None;
    }
    // An abandoned member holds nothing, and leaves at once.
    storage_class_change::abandoned(cluster, observed).or_else(|| match priority::first(cluster, observed)? {
        (Work::ScaleDown | Work::RebalanceZones, _) => None,
        (Work::ChangeStorageClass, _) => storage_class_change::next(cluster, observed),
        (_, number) => Some(number),
    })
}

/// The successor, if it has joined and is lost since. It is replaced first: the replicas that it is to get could not move.
pub fn lost_successor(
    cluster: &ValidatedCluster,
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
) -> Option<u32> {
    status.successor().filter(|it| observed.lost.contains_key(it) && observed.has_joined(&cluster.names.pod(*it)))
}

/// Says that a user has asked for the member's replacement; None if nobody has.
pub fn on_request(observed: &ObservedCluster, number: u32) -> Option<String> {
    // The annotation may have another value by now.
    let request = observed.requests.to_replace(number).next().map(|request| request.origin());
    let keys = observed.requests.keys_to_cancel(number);
    request.map(|(key, value)| {
        format!(
            "{ON_REQUEST}{key} asked for that with the value {value:?} (another value does not cancel it, but removing {keys} does, until the member is leaving)"
        )
    })
}

/// The successor in a replacement that began on request.
pub fn requested_successor(cluster: &ValidatedCluster, status: &MessageQueueClusterStatus) -> Option<u32> {
    let was_requested = status.leaving.as_ref()?.replaced_because.as_ref()?.starts_with(ON_REQUEST);
    status.successor().filter(|successor| was_requested && cluster.members.contains(successor))
}

/// Why the member is to be replaced, apart from a request and its storage class; None if it is not.
pub fn reason(cluster: &ValidatedCluster, observed: &ObservedCluster, number: u32) -> Option<String> {
    let drained = || {
        let zone = cluster.places.present_zone(number).filter(|_| cluster.places.is_drained(number))?;
        Some(format!("zone {zone} is to be emptied (placement.drainZones)"))
    };
    observed.lost.get(&number).cloned().or_else(drained)
}

/// Why the replacement of `number` cannot go on: its successor would be replaced for the same reason, and the next one
/// probably too. Each round would leave another claim behind.
pub fn successor_fails(
    cluster: &ValidatedCluster,
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
    number: u32,
) -> Option<String> {
    let successor = status.successor().filter(|successor| cluster.members.contains(successor))?;
    let (name, claim) = (cluster.names.pod(successor), cluster.names.volume(successor));
    if observed.lost.contains_key(&number) {
        // A successor that has joined had a working volume, so its loss has a cause of its own.
        let has_joined = observed.health().any(|(_, h)| h.members.iter().any(|m| m.id.is_some() && m.name == name));
        let why = observed.lost.get(&successor).filter(|_| !has_joined)?;
        return Some(format!(
            "its successor {name} cannot start either: {why}. Correct the storage, then let it get another volume; it holds no messages: kubectl delete -n {} pvc/{claim} pod/{name}",
            cluster.names.namespace
        ));
    }
    let avoided = &status.leaving.as_ref()?.avoided_zones;
    let zone = cluster.places.present_zone(successor).filter(|zone| avoided.iter().any(|it| it == zone))?;
    cluster.places.is_drained(successor).then(|| format!(
        "its successor {name} runs in zone {zone}, which is to be emptied too. Find what sends pods there, such as nodeName in spec.pod, an admission webhook, or volumes that exist only there. Take the zone out of placement.drainZones, so that the extra member leaves, and put it back once the cause is gone"
    ))
}

#[derive(Debug, thiserror::Error)]
#[error("quorum is lost, only {left} of {}", counted(*.members, "member"))]
pub struct QuorumLost {
    left: usize,
    members: usize,
}

/// The lost members among `members`. Removals of other members do not wait for them. Fails if the members that are left
/// are no quorum, because removals then have to wait. Half of an even number can be one, since one member does not vote.
pub fn lost(names: &Names, members: &[u32], observed: &ObservedCluster) -> Result<BTreeSet<u32>, QuorumLost> {
    let lost: BTreeSet<u32> = members.iter().copied().filter(|number| observed.is_given_up(*number)).collect();
    let left = members.len() - lost.len();
    let has_quorum_without_them = observed.metadata_leader().is_some_and(|(_, leader)| {
        let is_heard = |number: &u32| leader.members.iter().any(|it| it.live && it.name == names.pod(*number));
        !lost.iter().any(is_heard)
    });
    match 2 * left > members.len() || (2 * left == members.len() && has_quorum_without_them) {
        true => Ok(lost),
        false => Err(QuorumLost { left, members: members.len() }),
    }
}

/// Is it a new member whose pod Kubernetes does not create, schedule or start?
pub fn cannot_start(cluster: &ValidatedCluster, observed: &ObservedCluster, number: u32) -> bool {
    let is_stuck = |member: &MemberFacts| {
        member.start_blocker.is_some()
            || member.pod.as_ref().is_some_and(|pod| pod.unschedulable.is_some() || pod.template_fails())
    };
    observed.members.get(&number).is_some_and(is_stuck) && !observed.has_joined(&cluster.names.pod(number))
}

/// Why the member cannot leave yet: its successor has not joined.
pub fn successor_is_missing(
    cluster: &ValidatedCluster,
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
    number: u32,
) -> Option<String> {
    let (_, health) = observed.quorum_member()?;
    let has_joined = |name: &str| health.members.iter().any(|m| m.id.is_some() && m.ready && m.name == name);
    // Other lost members do not count as missing successors, because they are replaced later.
    let others = cluster.members.iter().copied().filter(|other| *other != number && !observed.is_given_up(*other));
    let mut missing = Vec::from_iter(others.filter(|other| !has_joined(&cluster.names.pod(*other))));
    // A repair waits for no new member but its successor, and not for that if it is stuck and another can stand in.
    if Work::of(cluster, observed, number).is_repair() {
        let has_enough = missing.len() < cluster.surplus;
        let is_needed = |other: u32| status.successor().map_or(!has_enough, |successor| successor == other);
        missing.retain(|other| is_needed(*other) && !(has_enough && cannot_start(cluster, observed, *other)));
    }
    missing.first().map(|other| format!("{} has not joined yet", cluster.names.pod(*other)))
}
