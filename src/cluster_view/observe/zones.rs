//! Reads the availability zones of the Kubernetes nodes.
//!
//! They are read only while a member has yet to be placed, or while `placement` may be mistaken.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::{
    super::{existing_and_desired_members, validate_zone_drain, zone_assignment},
    MemberFacts, ObservedCluster, nodes,
};
use crate::{
    api::v1alpha1::MessageQueueCluster,
    reconciler::{Context, elapsed},
};

/// The nodes' values of `placement.topologyKey`.
pub(super) struct ZoneFacts {
    pub with_nodes: BTreeSet<String>,
    pub out_of_service: BTreeSet<String>,
}

/// Sets [`MemberFacts::waits_in_vain`]. Only a pod with the StatefulSet's present placement counts. Without a storage
/// class, no other zone would help.
pub(super) fn record_waits(mqc: &MessageQueueCluster, observed: &mut ObservedCluster, now: Timestamp) {
    if observed.storage_class_problem.is_some() {
        return;
    }
    for member in observed.members.values_mut() {
        let (Some(pod), Some(set)) = (&member.pod, &member.stateful_set) else { continue };
        let is_late = pod.created.is_some_and(|at| elapsed(at, now) >= mqc.spec.health.replace_after());
        let waits = pod.unschedulable.is_some() && !pod.going && pod.placement == set.placement;
        member.waits_in_vain = is_late && waits && member.is_unplaced();
    }
}

/// None if the zones are not needed, or if the nodes cannot be listed.
pub(super) async fn observe(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    now: Timestamp,
) -> Option<ZoneFacts> {
    let has_place =
        |member: &MemberFacts| member.has_volume() && member.pod.as_ref().is_none_or(|pod| pod.unschedulable.is_none());
    let members = existing_and_desired_members::possible(mqc, observed);
    let have_places = members.iter().all(|number| observed.members.get(number).is_some_and(has_place));
    let spec = &mqc.spec.placement;
    let mut present =
        members.iter().filter_map(|number| zone_assignment::present_zone(&mqc.names(), *number, observed));
    let lists_only_others = !spec.zones.is_empty() && !present.any(|zone| spec.zones.iter().any(|it| it == zone));
    if have_places && !lists_only_others && !validate_zone_drain::need_nodes(mqc, observed) {
        return None;
    }
    let chooses = members.iter().any(|number| zone_assignment::needs_a_zone(spec, &mqc.names(), *number, observed));
    let nodes = nodes::all(ctx).await?;
    let (mut with_nodes, mut in_service) = (BTreeSet::new(), BTreeSet::new());
    for node in nodes.iter() {
        let zone = node.label(&spec.topology_key);
        with_nodes.extend(zone);
        in_service.extend(zone.filter(|_| !chooses || !node.is_out_of_service(mqc.spec.health.replace_after(), now)));
    }
    let owned = |zones: BTreeSet<&str>| zones.into_iter().map(str::to_owned).collect();
    Some(ZoneFacts { out_of_service: owned(&with_nodes - &in_service), with_nodes: owned(with_nodes) })
}
