//! Detects members that cannot return, because their volume is lost or no node can use it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm, PersistentVolume};
use kube::{Api, ResourceExt};

use super::{MemberFacts, NodeFacts, ObservedCluster, nodes};
use crate::{
    api::v1alpha1::MessageQueueCluster,
    reconciler::{Context, elapsed},
};

/// How the keys end by which volumes name a node: `kubernetes.io/hostname`, `metadata.name`, and the labels of drivers
/// for local disks, such as `topology.topolvm.io/node` and `openebs.io/nodename`.
const HOST_KEYS: [&str; 6] = ["hostname", "metadata.name", "node", "nodename", "nodeid", "host"];
/// Members are checked only after they were silent for this long, since most of them answer again soon.
const SILENT_FOR: Duration = Duration::from_secs(20);
/// The most nodes that a message names. A zone may have thousands.
const NAMED: usize = 5;

/// By member, why its volume cannot return. Empty if `health.replaceMembers` is not set. Without permission to read
/// volumes and nodes, the operator notices only claims that have lost their volume.
pub(super) async fn observe(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    now: Timestamp,
) -> BTreeMap<u32, String> {
    let mut lost = BTreeMap::new();
    let uid = mqc.uid().unwrap_or_default();
    let known = ctx.with_cluster_state(&uid, |memory| std::mem::take(&mut memory.nodeless_since));
    if !mqc.spec.health.replace_members || mqc.spec.hibernate {
        return lost;
    }
    let is_silent = |member: &MemberFacts| {
        let created = || member.pod.as_ref()?.created;
        let since = member.silent_since.or(member.podless_since).or_else(created);
        member.health().is_none() && since.is_some_and(|since| elapsed(since, now) >= SILENT_FOR)
    };
    let (mut listed, mut nodeless) = (None, BTreeMap::new());
    for (number, member) in observed.members.iter().filter(|(_, member)| member.health().is_none()) {
        let Some(claim) = &member.volume else { continue };
        if claim.lost && is_silent(member) {
            lost.insert(*number, format!("claim {} has lost its volume", mqc.names().volume(*number)));
            continue;
        }
        // A new pod, or a request that fails, does not begin the wait again.
        let Some(name) = &claim.name else { continue };
        let since = known.get(name).copied();
        nodeless.extend(since.map(|since| (name.clone(), since)));
        if !is_silent(member) && since.is_none() {
            continue;
        }
        let Some(volume) = read_volume(ctx, name).await.filter(|volume| terms(volume).is_some()) else { continue };
        if listed.is_none() {
            listed = Some(nodes::all(ctx).await);
        }
        let Some(Some(all)) = &listed else { continue };
        let why = stranded(&volume, all, mqc.spec.health.replace_after(), since.unwrap_or(now), now);
        match (&why, fitting(&volume, all).is_empty()) {
            // A volume that was given up with its nodes stays so when they are deleted.
            (Some(_), false) => nodeless.insert(name.clone(), Timestamp::UNIX_EPOCH),
            (None, false) => nodeless.remove(name),
            (_, true) => nodeless.insert(name.clone(), since.unwrap_or(now)),
        };
        lost.extend(why.map(|why| (*number, why)));
    }
    ctx.with_cluster_state(&uid, |memory| memory.nodeless_since = nodeless);
    lost
}

pub async fn read_volume(ctx: &Context, name: &str) -> Option<PersistentVolume> {
    let found = Api::<PersistentVolume>::all(ctx.client.clone()).get_opt(name).await;
    found.inspect_err(|error| tracing::debug!(volume = name, %error, "unknown where a volume can be attached")).ok()?
}

/// Where the volume can be attached; None if anywhere.
pub fn terms(volume: &PersistentVolume) -> Option<&[NodeSelectorTerm]> {
    Some(&volume.spec.as_ref()?.node_affinity.as_ref()?.required.as_ref()?.node_selector_terms)
}

fn fitting<'a>(volume: &PersistentVolume, nodes: &'a [Arc<NodeFacts>]) -> Vec<&'a Arc<NodeFacts>> {
    let fits =
        |node: &&Arc<NodeFacts>| terms(volume).is_none_or(|terms| terms.iter().any(|term| term_matches(term, node)));
    nodes.iter().filter(fits).collect()
}

/// Why no node can use the volume; None if one can, or may soon. An autoscaler deletes the last node of a zone, and
/// makes another when a pod waits there. So only the volume of a single host is given up as soon as it has no node.
fn stranded(
    volume: &PersistentVolume,
    nodes: &[Arc<NodeFacts>],
    after: Duration,
    nodeless_since: Timestamp,
    now: Timestamp,
) -> Option<String> {
    let (terms, name, nodes) = (terms(volume)?, volume.name_any(), fitting(volume, nodes));
    if nodes.is_empty() && names_a_single_host(terms) {
        return Some(format!("its volume {name} can only be attached to a node that is gone"));
    }
    if nodes.is_empty() {
        return (elapsed(nodeless_since, now) >= after).then(|| {
            format!("its volume {name} has had no usable node for health.replaceAfterSeconds ({})", after.as_secs())
        });
    }
    nodes.iter().all(|node| node.is_out_of_service(after, now)).then(|| {
        let names: Vec<&str> = nodes.iter().take(NAMED).map(|node| node.name.as_str()).collect();
        let more = if nodes.len() > NAMED { format!(" and {} more", nodes.len() - NAMED) } else { String::new() };
        format!("its volume {name} can only be attached to {}{more}, out of service or unreachable", names.join(", "))
    })
}

pub fn names_a_single_host(terms: &[NodeSelectorTerm]) -> bool {
    let hosts: BTreeSet<Option<&String>> = terms.iter().map(host).collect();
    hosts.len() == 1 && !hosts.contains(&None)
}

/// The one node that the term allows, if it names one.
fn host(term: &NodeSelectorTerm) -> Option<&String> {
    let is_host =
        |key: &str| HOST_KEYS.iter().any(|end| key.rsplit('/').next().is_some_and(|it| it.eq_ignore_ascii_case(end)));
    let requirements = term.match_expressions.iter().chain(&term.match_fields).flatten();
    requirements.filter(|it| it.operator == "In" && is_host(&it.key)).find_map(|it| match it.values.as_deref()? {
        [only] => Some(only),
        _ => None,
    })
}

/// Does the node fulfil all requirements of the term, as Kubernetes decides it?
pub fn term_matches(term: &NodeSelectorTerm, node: &NodeFacts) -> bool {
    let field = |key: &str| (key == "metadata.name").then_some(node.name.as_str());
    let labels = term.match_expressions.iter().flatten().all(|it| holds(it, node.label(&it.key)));
    labels && term.match_fields.iter().flatten().all(|it| holds(it, field(&it.key)))
}

fn holds(requirement: &NodeSelectorRequirement, value: Option<&str>) -> bool {
    let values = requirement.values.as_deref().unwrap_or_default();
    let listed = || value.is_some_and(|value| values.iter().any(|it| it == value));
    let compared = || Some(value?.parse::<i64>().ok()?.cmp(&values.first()?.parse().ok()?));
    match requirement.operator.as_str() {
        "In" => listed(),
        "NotIn" => !listed(),
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => compared().is_some_and(std::cmp::Ordering::is_gt),
        "Lt" => compared().is_some_and(std::cmp::Ordering::is_lt),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{nodes::OFF, *};

    fn node(name: &str, zone: &str, unready_at: Option<&str>, taints: Value) -> Arc<NodeFacts> {
        let ready = json!({ "type": "Ready", "status": if unready_at.is_some() { "Unknown" } else { "True" },
            "lastTransitionTime": unready_at.unwrap_or("2026-11-22T00:00:00Z") });
        let labels = json!({ "kubernetes.io/hostname": name, "zone": zone });
        let node: nodes::PartialNode = serde_json::from_value(
            json!({ "metadata": { "name": name, "labels": labels }, "spec": { "taints": taints },
            "status": { "conditions": [ready] } }),
        )
        .expect("a node");
        Arc::new(node.into())
    }

    fn volume(key: &str, value: &str) -> PersistentVolume {
        let term = json!({ "matchExpressions": [{ "key": key, "operator": "In", "values": [value] }] });
        serde_json::from_value(json!({ "metadata": { "name": "pv-1" },
            "spec": { "nodeAffinity": { "required": { "nodeSelectorTerms": [term] } } } }))
        .expect("a volume")
    }

    #[test]
    fn a_volume_without_a_node_is_given_up_at_once_only_if_it_names_a_single_host() {
        let now: Timestamp = "2026-11-22T10:00:00Z".parse().expect("a time");
        let is = |key: &str, values: &[&str]| json!({ "key": key, "operator": "In", "values": values });
        let term = |all: &[Value]| json!({ "matchExpressions": all });
        let host = |name: &str| term(&[is("kubernetes.io/hostname", &[name])]);
        let table = [
            (json!([host("n1")]), true),
            (json!([term(&[is("zone", &["a"]), is("topology.topolvm.io/node", &["n1"])])]), true),
            (json!([{ "matchFields": [is("metadata.name", &["n1"])] }]), true),
            (json!([term(&[is("topology.ebs.csi.aws.com/zone", &["a"])])]), false),
            (json!([term(&[is("kubernetes.io/hostname", &["n1", "n2"])])]), false),
            (json!([host("n1"), host("n2")]), false),
            (json!([host("n1"), term(&[is("zone", &["a"])])]), false),
        ];
        for (terms, at_once) in table {
            let volume = json!({ "spec": { "nodeAffinity": { "required": { "nodeSelectorTerms": terms } } } });
            let volume = serde_json::from_value(volume).expect("a volume");
            let after = |seconds| {
                let since = now - Duration::from_secs(seconds);
                stranded(&volume, &[], Duration::from_secs(300), since, now).is_some()
            };
            assert_eq!((after(0), after(299), after(300)), (at_once, at_once, true), "{terms}");
        }
    }

    #[test]
    fn a_volume_is_stranded_when_no_usable_node_can_attach_it() {
        let now: Timestamp = "2026-11-22T10:00:00Z".parse().expect("a time");
        let well = |name: &str, zone: &str| node(name, zone, None, json!([]));
        let off = json!([{ "key": OFF, "effect": "NoExecute" }]);
        let local = volume("kubernetes.io/hostname", "n1");
        let zonal = volume("zone", "a");
        let anywhere = PersistentVolume { spec: Some(Default::default()), ..PersistentVolume::default() };
        let table: [(&str, &PersistentVolume, Vec<Arc<NodeFacts>>, bool); 8] = [
            ("its node is well", &local, vec![well("n1", "a")], false),
            ("its node is gone", &local, vec![well("n2", "a")], true),
            ("unreachable for a moment", &local, vec![node("n1", "a", Some("2026-11-22T09:56:00Z"), json!([]))], false),
            ("unreachable for long", &local, vec![node("n1", "a", Some("2026-11-22T09:55:00Z"), json!([]))], true),
            ("said to be off", &local, vec![node("n1", "a", Some("2026-11-22T09:59:59Z"), off.clone())], true),
            (
                "another node of its zone is well",
                &zonal,
                vec![node("n1", "a", None, off.clone()), well("n2", "a")],
                false,
            ),
            ("no node of its zone is well", &zonal, vec![node("n1", "a", None, off), well("n2", "b")], true),
            ("it can be attached anywhere", &anywhere, vec![], false),
        ];
        for (what, volume, nodes, expected) in table {
            let why = stranded(volume, &nodes, Duration::from_secs(300), now, now);
            assert_eq!(why.is_some(), expected, "{what}: {why:?}");
        }
    }
}
