//! Lets a new pod template reach a cluster that its present template cuts off, as a service mesh with strict mTLS does.
//!
//! Such brokers cannot be asked whether they may restart. They need not be, as long as no client is served.

use std::collections::BTreeSet;

use super::super::{
    observe::{MemberFacts, ObservedCluster},
    validate::ValidatedCluster,
};

/// The member that may restart without being asked. The next one follows only once this one responds, so a template
/// that does not help reaches no second member.
pub fn next(cluster: &ValidatedCluster, observed: &ObservedCluster, leaf: &str) -> Option<u32> {
    let inputs: BTreeSet<String> = cluster.current_inputs(leaf);
    let may_serve = |member: &MemberFacts| {
        // What a node last said about its pods may be out of date.
        member.pod.as_ref().is_some_and(|pod| pod.ready || pod.node_unreachable_since.is_some())
            || member.health().is_some_and(|health| health.quorum)
    };
    if observed.members.values().any(may_serve) {
        return None;
    }
    let is_current = |noted: &Option<String>| noted.as_ref().is_some_and(|noted| inputs.contains(noted));
    let is_outdated = |member: &MemberFacts| member.pod.as_ref().is_some_and(|it| !it.going && !is_current(&it.inputs));
    let has_had_its_turn = |member: &MemberFacts| member.stateful_set.as_ref().is_some_and(|it| is_current(&it.inputs));
    let silent = || observed.members.iter().filter(|(_, member)| member.health().is_none());
    let (number, member) = silent().find(|(_, member)| has_had_its_turn(member)).or_else(|| silent().next())?;
    (is_outdated(member) && member.lasting_silence().is_some()).then_some(*number)
}
