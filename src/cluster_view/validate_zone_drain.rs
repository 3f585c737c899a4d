//! Validates `placement.drainZones`, the list of availability zones from which all members should be moved away.
//!
//! Finds out which of these zones exist, which are already empty, and whether any other zone is left.

use std::collections::BTreeSet;

use super::{
    observe::ObservedCluster,
    validate::invalid,
    zone_assignment::{MemberZones, present_zone},
};
use crate::{
    api::v1alpha1::{MessageQueueCluster, MessageQueueClusterStatus, PlacementSpec},
    reconciler::blocked_reason::Blocker,
};

/// The longest list of zones in a message.
const NAMED: usize = 20;

/// Do the nodes' zones have to be read? Only if a drained zone may be mistyped, or if no member is in a zone that stays.
pub fn need_nodes(mqc: &MessageQueueCluster, observed: &ObservedCluster) -> bool {
    let drained = &mqc.spec.placement.drain_zones;
    if drained.is_empty() {
        return false;
    }
    let (names, status) = (mqc.names(), mqc.status_or_default());
    let present: BTreeSet<&str> =
        observed.members.keys().filter_map(|number| present_zone(&names, *number, observed)).collect();
    let is_known = |zone: &String| present.contains(zone.as_str()) || had_members(&status, zone);
    !drained.iter().all(is_known) || present.iter().all(|zone| drained.iter().any(|drained| drained == zone))
}

/// Does `placement.drainZones` list every zone that has nodes? Then no zone is emptied, because new members would have
/// no place.
pub fn is_none_left(spec: &PlacementSpec, nodes: Option<&BTreeSet<String>>) -> bool {
    let is_drained = |zone: &String| spec.drain_zones.contains(zone);
    spec.zones.is_empty() && nodes.is_some_and(|zones| !zones.is_empty() && zones.iter().all(is_drained))
}

/// The drained zones that exist and have no member.
pub fn emptied(status: &MessageQueueClusterStatus, places: &MemberZones, observed: &ObservedCluster) -> Vec<String> {
    let exists =
        |zone: &String| had_members(status, zone) || observed.zones.as_ref().is_some_and(|zones| zones.contains(zone));
    places.emptied().into_iter().filter(exists).collect()
}

/// Refuses to drain all zones.
pub fn check(spec: &PlacementSpec, observed: &ObservedCluster) -> Option<Blocker> {
    let nodes = observed.zones.as_ref().filter(|nodes| is_none_left(spec, Some(nodes)))?;
    Some(invalid(format!(
        "placement.drainZones lists every zone that has nodes ({}), so no zone is left for the members, and they stay where they are: take a zone out of drainZones, or add nodes in another zone",
        list(nodes)
    )))
}

/// Says which drained zone does not exist. The cluster still counts as ready, since a manifest may list a zone that was
/// given up for good.
pub fn unknown(mqc: &MessageQueueCluster, places: &MemberZones, observed: &ObservedCluster) -> Option<String> {
    let (nodes, status) = (observed.zones.as_ref()?, mqc.status_or_default());
    let unknown = places.emptied().into_iter().find(|zone| !nodes.contains(zone) && !had_members(&status, zone))?;
    let key = &mqc.spec.placement.topology_key;
    let zones = match nodes.is_empty() {
        true => "no node has that label".to_owned(),
        false => format!("nodes are in {}", list(nodes)),
    };
    Some(format!(
        "placement.drainZones lists '{unknown}', but no member is there and no node is labelled {key}={unknown}: {zones}"
    ))
}

fn list(zones: &BTreeSet<String>) -> String {
    zones.iter().map(String::as_str).take(NAMED).collect::<Vec<_>>().join(", ")
}

/// Does the status show that the zone had members, or that it was drained? The zone then exists even if its nodes are
/// gone.
fn had_members(status: &MessageQueueClusterStatus, zone: &String) -> bool {
    status.drained_zones.contains(zone) || status.members.iter().any(|member| member.zone.as_ref() == Some(zone))
}
