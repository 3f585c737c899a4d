//! Chooses the member to remove when the spec asks for fewer members.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::super::{
    observe::{MemberFacts, ObservedCluster},
    validate::ValidatedCluster,
};
use crate::reconciler::elapsed;

/// The member that leaves next, if there are too many. It is the first of these:
///
/// 1. the highest number among the members that never joined, because they have no replicas
/// 2. the highest number of all, if that member has been down for `health.replaceAfterSeconds`
/// 3. the highest number in the zone with the most members, so that the others stay spread over the zones. If several
///    zones have that many, the highest number in all of them. Among these, those that need a new volume go first.
pub fn next(cluster: &ValidatedCluster, observed: &ObservedCluster, now: Timestamp) -> Option<u32> {
    let last = cluster.members.last().copied().filter(|_| cluster.surplus > 0)?;
    let has_joined = |number: &u32| {
        let name = cluster.names.pod(*number);
        observed.health().any(|(_, health)| health.members.iter().any(|m| m.id.is_some() && m.name == name))
    };
    if let Some(blank) = cluster.members.iter().copied().rfind(|number| !has_joined(number)) {
        return Some(blank);
    }
    let is_down = |member: &MemberFacts| {
        let since = member.silent_since.or(member.podless_since);
        member.health().is_none() && since.is_some_and(|since| elapsed(since, now) >= cluster.health.replace_after())
    };
    if observed.members.get(&last).is_some_and(is_down) {
        return Some(last);
    }
    let zone = |number: &u32| cluster.places.present_zone(*number);
    let mut sizes: BTreeMap<Option<&str>, usize> = BTreeMap::new();
    cluster.members.iter().for_each(|number| *sizes.entry(zone(number)).or_default() += 1);
    let is_named = |number: &u32| observed.requests.replacements.contains(number);
    let rank =
        |number: &u32| (sizes[&zone(number)], is_named(number), cluster.of_other_classes.contains(number), *number);
    cluster.members.iter().copied().max_by_key(rank)
}
