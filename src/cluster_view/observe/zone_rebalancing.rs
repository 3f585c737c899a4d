//! Finds the availability zones to which a member may be moved to spread the cluster more evenly
//! (`placement.rebalanceAfterSeconds`).

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use kube::ResourceExt;

use super::{
    super::zone_assignment::present_zone,
    NodeFacts, ObservedCluster,
    nodes::{self, NodeList},
};
use crate::{
    api::v1alpha1::MessageQueueCluster,
    reconciler::{Context, elapsed},
};

/// Without a watch of nodes, a cluster that waits for a zone lists them this often.
const LIST_EVERY: Duration = Duration::from_secs(30);

#[derive(Clone, Debug, Default)]
pub struct RebalanceFacts {
    /// Whether the operator moves a member, or waits for a zone to do so.
    pub is_intended: bool,
    /// The move that evens out the zones, once its zone has been in service for long enough.
    pub due: Option<ZoneMove>,
    /// Why the zone of the move in progress is no longer a target.
    pub target_problem: Option<&'static str>,
}

#[derive(Clone, Debug)]
pub struct ZoneMove {
    pub member: u32,
    pub zone: String,
}

pub(super) async fn observe(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    now: Timestamp,
) -> RebalanceFacts {
    let uid = mqc.uid().unwrap_or_default();
    let mut since = ctx.with_cluster_state(&uid, |memory| std::mem::take(&mut memory.zones_in_service));
    if let Some(zone) = mqc.status.as_ref().and_then(|status| status.leaving.as_ref()?.target_zone.as_ref()) {
        return RebalanceFacts { is_intended: true, due: None, target_problem: target_problem(ctx, mqc, zone).await };
    }
    let (spec, names) = (&mqc.spec.placement, mqc.names());
    let Some(after) = spec.rebalance_after_seconds.filter(|_| !mqc.spec.hibernate) else {
        return RebalanceFacts::default();
    };
    let zone_of = |member: u32| present_zone(&names, member, observed);
    let size = |zone: &str| observed.members.keys().filter(|member| zone_of(**member) == Some(zone)).count();
    let fullest = observed.members.keys().filter_map(|member| Some((size(zone_of(*member)?), *member))).max();
    let Some((max @ 2.., member)) = fullest else { return RebalanceFacts::default() };
    let has_capacity = |zone: &String| is_allowed(mqc, zone) && size(zone) + 2 <= max;
    if !spec.zones.is_empty() && !spec.zones.iter().any(has_capacity) {
        return RebalanceFacts::default();
    }
    let failures = mqc.status_or_default().rebalance_failures;
    let mut choose = |nodes: Option<NodeList>| {
        since = in_service(mqc, &nodes.unwrap_or_default(), &since, now);
        let is_due = |(zone, since): &(&String, &Timestamp)| {
            let retry = failures.get(*zone).and_then(|failure| failure.retry_at.parse::<Timestamp>().ok());
            has_capacity(zone) && elapsed(**since, now).as_secs() >= after as u64 && retry.is_none_or(|at| at <= now)
        };
        let rank = |zone: &&String| (failures.get(*zone).map(|failure| failure.count), size(zone));
        since.iter().filter(is_due).map(|(zone, _)| zone).min_by_key(rank).cloned()
    };
    // The wait may last for ever, so nodes are only listed afresh to confirm a move.
    let known = nodes::as_known(ctx, LIST_EVERY).await;
    let is_intended = known.is_some();
    let mut zone = choose(known);
    if zone.is_some() {
        zone = choose(nodes::all(ctx).await);
    }
    ctx.with_cluster_state(&uid, |memory| memory.zones_in_service = since);
    RebalanceFacts { is_intended, due: zone.map(|zone| ZoneMove { member, zone }), target_problem: None }
}

async fn target_problem(ctx: &Context, mqc: &MessageQueueCluster, zone: &String) -> Option<&'static str> {
    let spec = &mqc.spec.placement;
    if spec.rebalance_after_seconds.is_none() || !is_allowed(mqc, zone) {
        return Some("spec.placement no longer asks for it");
    }
    let nodes = nodes::all(ctx).await?;
    let serves = nodes.iter().any(|node| node.label(&spec.topology_key) == Some(zone) && serving_since(node).is_some());
    (!serves).then_some("the zone has no node that is Ready and schedulable")
}

fn is_allowed(mqc: &MessageQueueCluster, zone: &String) -> bool {
    let spec = &mqc.spec.placement;
    !spec.drain_zones.contains(zone) && (spec.zones.is_empty() || spec.zones.contains(zone))
}

/// Since when each zone has been in service. Nodes do not record when a taint was removed, so a zone that was not in
/// service `before` begins now.
fn in_service(
    mqc: &MessageQueueCluster,
    nodes: &NodeList,
    before: &BTreeMap<String, Timestamp>,
    now: Timestamp,
) -> BTreeMap<String, Timestamp> {
    let (key, mut zones) = (&mqc.spec.placement.topology_key, BTreeMap::<&str, Timestamp>::new());
    for (zone, since) in nodes.iter().filter_map(|node| node.label(key).zip(serving_since(node))) {
        zones.entry(zone).and_modify(|earliest| *earliest = since.min(*earliest)).or_insert(since);
    }
    zones.into_iter().map(|(zone, since)| (zone.to_owned(), since.max(*before.get(zone).unwrap_or(&now)))).collect()
}

/// Only Kubernetes' own taints count, because members may tolerate the others.
fn serving_since(node: &NodeFacts) -> Option<Timestamp> {
    let is_tainted = node.taints.iter().any(|taint| taint.key.starts_with("node.kubernetes.io/"));
    node.ready_since.filter(|_| !node.is_cordoned && !is_tainted)
}
