//! Computes which members exist, which are to be added, and how many are to be removed.

use std::collections::BTreeSet;

use super::observe::{MemberFacts, MembershipState, ObservedCluster, VolumeFacts};
use crate::api::v1alpha1::{MessageQueueCluster, MessageQueueClusterStatus};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The existing members, including the leaving one, and the members to add; in order.
    pub numbers: Vec<u32>,
    /// The member that the brokers are removing. The removal cannot be undone.
    pub going: Option<u32>,
    /// How many members are to leave, one after the other.
    pub surplus: usize,
    /// The number that one more member would get.
    pub spare: u32,
}

/// The members that have a StatefulSet or a volume of this cluster. If the cluster was deleted with
/// `deletionPolicy: Retain` and is applied again, it has only the volumes at first.
pub fn existing(status: &MessageQueueClusterStatus, observed: &ObservedCluster) -> BTreeSet<u32> {
    let id = &status.cluster_id;
    let is_ours = |volume: &VolumeFacts| match &volume.cluster_id {
        None => id.is_none() && !volume.demotions.earlier.is_empty(),
        recorded => id.is_none() || recorded == id,
    };
    let exists = |m: &MemberFacts| m.stateful_set.is_some() || m.volume.as_ref().is_some_and(is_ours);
    observed.members.iter().filter(|(_, m)| exists(m)).map(|(n, _)| *n).collect()
}

/// Finds the members of a cluster whose spec asks for `wanted` members. A member that the brokers are already removing
/// does not count: if fewer than `wanted` are left without it, new ones are added.
pub fn find(mqc: &MessageQueueCluster, observed: &ObservedCluster, wanted: usize) -> Members {
    let status = mqc.status_or_default();
    let existing = existing(&status, observed);
    let is_going = |number: &u32| {
        matches!(observed.membership_state(&mqc.names().pod(*number)), MembershipState::Leaving | MembershipState::Gone)
            && existing.contains(number)
    };
    let going = status.leaving_member().filter(is_going);
    // A replaced member no longer counts, because its successor joins before it leaves.
    let is_replaced = status.leaving.as_ref().is_some_and(|leaving| leaving.replaced_because.is_some());
    let replaced = status.leaving_member().filter(|number| is_replaced && existing.contains(number));
    // A removal that cannot be undone may need the successors of lost members for its replicas, so these come at once.
    let is_optional = going.is_some_and(|going| !observed.is_given_up(going));
    let early = existing.iter().filter(|number| is_optional && observed.is_given_up(**number)).count();
    let numbers = with_new_ones(&existing, going.or(replaced), wanted + early, &status, observed);
    let surplus = numbers.len().saturating_sub(wanted);
    let spare = (0..).find(|number| !numbers.contains(number) && is_free(*number, &status, observed));
    Members { numbers, going, surplus, spare: spare.unwrap_or_default() }
}

/// The members whose objects may be written in this pass. The brokers were not asked yet, so the status alone says
/// which member is leaving.
pub fn possible(mqc: &MessageQueueCluster, observed: &ObservedCluster) -> Vec<u32> {
    let status = mqc.status_or_default();
    let wanted = mqc.spec.members.max(1) as usize;
    with_new_ones(&existing(&status, observed), status.leaving_member(), wanted, &status, observed)
}

/// Adds the recorded successor, and the lowest free numbers.
fn with_new_ones(
    existing: &BTreeSet<u32>,
    going: Option<u32>,
    wanted: usize,
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
) -> Vec<u32> {
    let staying = existing.iter().filter(|number| Some(**number) != going).count();
    let successor = status.successor();
    let candidates = successor.into_iter().chain((0..).filter(|number| Some(*number) != successor));
    let is_new = |number: &u32| !existing.contains(number) && going != Some(*number);
    let new = candidates.filter(|number| is_new(number) && is_free(*number, status, observed));
    let awaits_successor = going.is_some() && status.leaving.as_ref().is_some_and(|leaving| !leaving.left);
    let count =
        wanted.saturating_sub(staying).max(usize::from(awaits_successor && successor.is_some_and(|it| is_new(&it))));
    let numbers: BTreeSet<u32> = existing.iter().copied().chain(new.take(count)).collect();
    numbers.into_iter().collect()
}

/// The number of a removed member is free only once its volume is gone, because brokers refuse a removed member's disk.
fn is_free(number: u32, status: &MessageQueueClusterStatus, observed: &ObservedCluster) -> bool {
    let has_left = status.leaving_member().filter(|_| status.leaving.as_ref().is_some_and(|leaving| leaving.left));
    has_left != Some(number) && !observed.leaving.kept_volumes.contains(&number)
}
