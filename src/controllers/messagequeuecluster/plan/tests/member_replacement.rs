//! Replacing lost members: what is observed, and the next step.

use super::*;

type Change = fn(&mut ObservedCluster);

/// A bootstrapped cluster of five members in three zones. Members 3 and 4 are lost: their brokers are silent, and no
/// node can use their volumes. `noted` is the member that the status records as being replaced.
fn two_lost(noted: Option<u32>, change: Change) -> (MessageQueueCluster, ObservedCluster) {
    let mut mqc = bootstrapped();
    (mqc.spec.members, mqc.spec.health.replace_members) = (5, true);
    let leaving = |number| {
        json!({ "name": format!("demo-{number}-0"), "since": "2026-11-22T09:00:00Z", "left": false,
            "replacedBecause": "its node is gone" })
    };
    mqc.status.as_mut().expect("a status").leaving = noted.and_then(|n| serde_json::from_value(leaving(n)).ok());
    let mut observed = seen(&bootstrapped(), started);
    for number in [3, 4] {
        add(&mut observed, number);
    }
    observed.leaving.moves = noted.map(|_| Default::default());
    for number in [3, 4] {
        lose(&mut observed, number);
    }
    change(&mut observed);
    (mqc, observed)
}

/// Adds a member that has joined.
pub fn add(observed: &mut ObservedCluster, number: u32) {
    let mut new = observed.members[&(number % 3)].clone();
    new.pod.as_mut().expect("a pod").name = format!("demo-{number}-0");
    new.answer = Some(Ok(Health { name: format!("demo-{number}-0"), ..started(number % 3) }));
    observed.members.insert(number, new);
    let known = KnownMember {
        name: format!("demo-{number}-0"),
        id: Some(u64::from(number) + 1),
        zone: ZONES[number as usize % 3].into(),
        live: true,
        ready: true,
        ..KnownMember::default()
    };
    let mut members = health(observed, 0).members.clone();
    members.push(known);
    for member in observed.members.values_mut() {
        member.answer.iter_mut().flatten().for_each(|health| health.members = members.clone());
    }
}

/// A member dies with its node, and the others notice that its replicas are silent.
fn lose(observed: &mut ObservedCluster, number: u32) {
    let name = format!("demo-{number}-0");
    member(observed, number).answer = Some(Err(silence(number)));
    observed.lost.insert(number, format!("{name} has no node"));
    for health in observed.members.values_mut().filter_map(|member| member.answer.as_mut()?.as_mut().ok()) {
        (health.groups.lagging, health.groups.under_replicated) = (2, 2);
        health.behind.insert(name.clone(), 2);
        let known = health.members.iter_mut().filter(|known| known.name == name);
        known.for_each(|known| (known.live, known.ready) = (false, false));
    }
}

/// Three of five members are a majority, so both lost members are replaced in turn.
#[test]
fn two_lost_members_of_five_do_not_wait_for_each_other() {
    let table: [(&str, Option<u32>, Change, &str); 13] = [
        ("both are lost", None, |_| (), "demo-3-0 Note"),
        ("its successor has not joined", Some(3), |_| (), "demo-5-0 has not joined yet"),
        ("its successor has joined", Some(3), |o| add(o, 5), "demo-3-0 Ask"),
        ("a new operator finds it silent", Some(3), |o| (add(o, 5), o.lost.clear()).1, "if it does not return"),
        ("the second was lost first", Some(4), |o| add(o, 5), "demo-4-0 Ask"),
        ("queues that both had have no majority", Some(3), |o| (add(o, 5), leaderless(o)).1, "demo-3-0 Ask"),
        ("a roll waits for them", Some(3), |o| (add(o, 5), pod(o, 0).inputs = Some("old".into())).1, "demo-3-0 Ask"),
        (
            "a third is down",
            Some(3),
            |o| (add(o, 5), member(o, 1).answer = Some(Err(silence(1)))).1,
            "demo-1-0 does not",
        ),
        ("a third catches up", Some(3), |o| (add(o, 5), lags(o)).1, "replicas on demo-1-0 and demo-3-0 and demo-4-0"),
        ("a third has no quorum", Some(3), |o| (add(o, 5), health(o, 1).quorum = false).1, "demo-1-0 has no quorum"),
        ("a third's node is cordoned", Some(3), |o| (add(o, 5), pod(o, 1).node_going = true).1, "demo-3-0 Ask"),
        ("a third is lost", None, |o| lose(o, 2), "quorum is lost, only 2 of 5 members"),
        ("no quorum", None, |o| (0..3).for_each(|n| health(o, n).quorum = false), "leader does not respond"),
    ];
    for (what, noted, change, expected) in table {
        let (mqc, observed) = two_lost(noted, change);
        let plan = decide(&mqc, &observed);
        let step = plan.leave.as_ref().map(|leave| format!("{} {:?}", leave.name, leave.step));
        let held = plan.held.iter().filter(|b| b.reason == Reason::Scaling).map(|b| b.message.clone());
        let said = step.unwrap_or_else(|| held.collect());
        assert!(said.contains(expected), "{what}: {said}");
    }
}

fn leaderless(observed: &mut ObservedCluster) {
    (0..3).for_each(|n| health(observed, n).groups.without_leader = 1);
}

fn lags(observed: &mut ObservedCluster) {
    health(observed, 0).behind.insert("demo-1-0".into(), 1);
}

/// Members 3 and 4 are lost with their nodes. Member 3 has left the cluster, but Kubernetes cannot delete its pod while
/// the node is silent. Once nothing but this pod is left, the operator forgets member 3, so that member 4 can be
/// replaced.
#[test]
fn the_next_lost_member_is_replaced_although_the_pod_of_the_last_one_is_stuck() {
    let (mut mqc, mut observed) = two_lost(Some(3), |_| ());
    mqc.status.as_mut().expect("a status").leaving.as_mut().expect("leaving").left = true;
    let pod = member(&mut observed, 3).pod.clone().expect("a pod");
    let unreachable = PodFacts { going: true, node_unreachable_since: Some(now()), ..pod.clone() };
    observed.members.remove(&3);
    let volume = VolumeFacts::default();
    let table = [
        ("its node answers", MemberFacts { pod: Some(pod), ..MemberFacts::default() }, "Delete { keep_volume: true }"),
        (
            "its volume is not marked yet",
            MemberFacts { pod: Some(unreachable.clone()), volume: Some(volume), ..MemberFacts::default() },
            "Delete { keep_volume: true }",
        ),
        ("only its pod is left", MemberFacts { pod: Some(unreachable), ..MemberFacts::default() }, "Forget"),
    ];
    for (what, remains, expected) in table {
        observed.leaving.remains = Some(remains);
        let step = decide(&mqc, &observed).leave.map(|leave| format!("{:?}", leave.step));
        assert_eq!(step.as_deref(), Some(expected), "{what}");
    }
}
