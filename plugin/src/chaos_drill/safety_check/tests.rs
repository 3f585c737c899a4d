use holdfast::cluster_view::observe::{MemberFacts, PodFacts};
use holdfast_admin::{Alarm, Health, MemberState, Replica};
use serde_json::{Value, json};

use super::*;

fn condition(type_: &str, status: &str) -> Value {
    json!({ "type": type_, "status": status, "reason": "Why", "message": "text", "lastTransitionTime": "2026-01-01T00:00:00Z" })
}

fn cluster(spec: Value, conditions: &[Value]) -> MessageQueueCluster {
    let object = json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueCluster",
        "metadata": { "name": "mq", "namespace": "shop", "generation": 2 },
        "spec": spec, "status": { "observedGeneration": 2, "conditions": conditions },
    });
    serde_json::from_value(object).expect("a cluster")
}

/// A group with replicas on these members, all caught up, as its leader reports it.
fn group(id: u64, members: &[u32]) -> RaftGroupInfo {
    let replica = |member| Replica { name: format!("mq-{member}-0"), voter: true, ..Replica::default() };
    RaftGroupInfo {
        id,
        queues: if id == 0 { Vec::new() } else { vec!["//orders".into()] },
        leading: true,
        in_sync_replicas: Some(members.len()),
        replicas: members.iter().map(replica).collect(),
        ..RaftGroupInfo::default()
    }
}

fn queue(name: &str, group: Option<u64>, leader: &str) -> Queue {
    Queue { vhost: "/".into(), name: name.into(), group, leader: Some(leader.into()), ..Queue::default() }
}

fn healthy() -> ClusterState {
    let member = |number: u32| {
        let name = format!("mq-{number}-0");
        let health = Health { state: MemberState::Started, ready: true, quorum: true, ..Health::default() };
        let pod = PodFacts { name, ready: true, ..PodFacts::default() };
        (number, MemberFacts { pod: Some(pod), answer: Some(Ok(health)), ..MemberFacts::default() })
    };
    ClusterState {
        cluster: cluster(json!({}), &[condition("Ready", "True"), condition("Progressing", "False")]),
        observed: ObservedCluster { members: (0..3).map(member).collect(), ..ObservedCluster::default() },
        groups: vec![group(0, &[0, 1, 2]), group(1, &[0, 1, 2])],
        queues: vec![queue("orders", Some(1), "mq-0-0"), queue("holdfast-drill-own", Some(2), "mq-0-0")],
        backups: Vec::new(),
    }
}

fn member(state: &mut ClusterState, number: u32) -> &mut MemberFacts {
    state.observed.members.get_mut(&number).expect("a member")
}

fn pod(state: &mut ClusterState, number: u32) -> &mut PodFacts {
    member(state, number).pod.as_mut().expect("a pod")
}

fn health(state: &mut ClusterState, number: u32) -> &mut Health {
    member(state, number).answer.as_mut().expect("an answer").as_mut().expect("health")
}

#[test]
fn a_pod_goes_only_if_the_cluster_is_at_rest_and_no_queue_needs_it() {
    type Change = fn(&mut ClusterState);
    let table: &[(Change, &str)] = &[
        (|_| (), "none"),
        (|state| state.groups[1] = group(1, &[1]), "none"),
        (|state| state.groups[1] = group(1, &[0]), "lasting: queue 'orders' would lose its majority without mq-0-0"),
        (|state| state.groups[1] = group(1, &[0, 1]), "lasting: queue 'orders' would lose its majority"),
        (|state| state.groups[1].min_in_sync_replicas = 2, "none"),
        (|state| state.groups[1].min_in_sync_replicas = 3, "lasting: queue 'orders' would refuse publishes"),
        (|state| state.groups[1].in_sync_replicas = Some(2), "passing: without mq-0-0, queue 'orders' would have 1 of"),
        (|state| state.groups[0].in_sync_replicas = Some(2), "passing: without mq-0-0, the metadata would have 1 of"),
        (|state| state.groups[1].leading = false, "passing: no member leads queue 'orders'"),
        (|state| state.groups.clear(), "passing: no member reports"),
        (|state| member(state, 1).pod = None, "passing: mq-1-0 is not ready"),
        (|state| member(state, 0).answer = None, "passing: mq-0-0 is not ready"),
        (|state| pod(state, 2).going = true, "passing: mq-2-0 is not ready"),
        (|state| health(state, 1).groups.quarantined = 1, "passing: mq-1-0 has 1 damaged replica"),
        (|state| health(state, 2).groups.lagging = 1, "passing: replicas are missing or behind"),
        (
            |state| health(state, 1).alarms.push(Alarm { member: "mq-2-0".into(), disk: true, ..Alarm::default() }),
            "passing: mq-2-0 is low on disk space",
        ),
        (|state| state.backups.push("nightly".into()), "passing: the members hold files for the backup nightly"),
        (|state| state.cluster.metadata.generation = Some(3), "passing: the operator has not seen"),
        (
            |state| state.cluster = cluster(json!({}), &[condition("Ready", "False")]),
            "passing: the cluster is not Ready",
        ),
        (
            |state| state.cluster = cluster(json!({}), &[condition("Ready", "True"), condition("Progressing", "True")]),
            "passing: the operator is changing the cluster",
        ),
        (|state| state.cluster.spec.hibernate = true, "lasting: it hibernates"),
        (|state| state.queues.push(queue("holdfast-drill-x", Some(3), "mq-1-0")), "lasting: another drill runs"),
        (|state| state.queues.push(queue("replies", None, "mq-1-0")), "none"),
        (
            |state| state.queues.push(queue("replies", None, "mq-0-0")),
            "lasting: queue 'replies' in vhost '/' is exclusive",
        ),
        (|state| pod(state, 0).node_going = true, "lasting: the node of mq-0-0 is cordoned"),
        (|state| pod(state, 1).node_going = true, "none"),
    ];
    for (row, (change, expected)) in table.iter().enumerate() {
        let mut state = healthy();
        change(&mut state);
        let found = match state.blocker(0, &Allowed { own_queue: "holdfast-drill-own", transient_queues: false }) {
            None => "none".to_owned(),
            Some(Blocker::Passing(why)) => format!("passing: {why}"),
            Some(Blocker::Lasting(why)) => format!("lasting: {why}"),
        };
        assert!(found.starts_with(expected), "row {row}: {found}");
    }
}

#[test]
fn transient_queues_may_be_given_up() {
    let mut state = healthy();
    state.queues.push(queue("replies", None, "mq-0-0"));
    assert_eq!(state.blocker(0, &Allowed { own_queue: "holdfast-drill-own", transient_queues: true }), None);
}

#[test]
fn clusters_that_cannot_have_a_drill_are_told_from_their_object() {
    let standby = json!({ "standby": { "store": { "url": "s3://bucket/mq" } } });
    let tls_only =
        |mode| json!({ "listeners": { "amqp": { "enabled": false }, "certificateLogin": { "mode": mode } } });
    let table = [
        (json!({}), vec![], None),
        (standby.clone(), vec![condition("Following", "False")], Some("it is a standby")),
        // It was promoted.
        (standby, vec![], None),
        (json!({}), vec![condition("Superseded", "True")], Some("taken its place")),
        (json!({ "members": 2 }), vec![], Some("fewer than three")),
        (json!({ "paused": true }), vec![], Some("spec.paused")),
        (tls_only("Optional"), vec![], None),
        (tls_only("Required"), vec![], Some("requires a client certificate")),
        (json!({ "listeners": { "certificateLogin": { "mode": "Required" } } }), vec![], None),
    ];
    for (spec, conditions, expected) in table {
        match (unsuitable(&cluster(spec.clone(), &conditions)), expected) {
            (Some(why), Some(part)) => assert!(why.contains(part), "{spec}: {why}"),
            (found, expected) => assert_eq!(found, expected, "{spec}"),
        }
    }
}
