//! Tests which templates a rolling restart writes, and which pod it removes.

use super::*;

#[test]
fn a_roll_restarts_one_member_at_a_time_and_the_metadata_leader_last() {
    let (mqc, mut observed) = changed();
    let first = decide(&mqc, &observed);
    assert_eq!(first.removal.as_ref().map(|r| r.member), Some(1), "demo-0-0 leads the metadata");
    assert_eq!(first.write, BTreeSet::from([1]), "templates of others are not written before their turn");
    assert_eq!(first.outdated.len(), 3);
    for done in [1, 2] {
        let inputs = Some(cluster(&mqc, &observed).inputs(done, "leaf-1"));
        pod(&mut observed, done).inputs = inputs.clone();
        member(&mut observed, done).stateful_set.as_mut().expect("a set").inputs = inputs;
    }
    assert_eq!(decide(&mqc, &observed).removal.map(|r| r.member), Some(0));
}

#[test]
fn a_roll_waits_while_another_member_is_unhealthy() {
    type Spoil = fn(&mut ObservedCluster);
    let table: [(&str, Spoil); 7] = [
        ("not ready", |o| pod(o, 2).ready = false),
        ("going away", |o| pod(o, 2).going = true),
        ("silent", |o| member(o, 2).answer = Some(Err(silence(2)))),
        ("out of touch", |o| health(o, 2).quorum = false),
        ("behind", |o| health(o, 2).groups.lagging = 1),
        ("under-replicated", |o| health(o, 0).groups.under_replicated = 1),
        ("leaderless", |o| health(o, 0).groups.without_leader = 1),
    ];
    for (what, spoil) in table {
        let (mqc, mut observed) = changed();
        spoil(&mut observed);
        let plan = decide(&mqc, &observed);
        assert!(plan.removal.is_none() && plan.write.is_empty() && plan.held.len() == 1, "{what}: {plan:?}");
    }
}

#[test]
fn a_waiting_roll_names_the_member_that_delays_it() {
    type Spoil = fn(&mut ObservedCluster);
    let table: [(Spoil, &str); 4] = [
        (
            |o| (health(o, 0).groups.lagging, health(o, 0).behind) = (2, [("demo-2-0".into(), 2)].into()),
            "on demo-2-0 are",
        ),
        (|o| health(o, 0).groups.under_replicated = 1, "missing or behind in 1 group led by demo-0-0"),
        (|o| health(o, 2).groups.without_leader = 1, "demo-2-0 knows no leader of 1 group"),
        (
            |o| health(o, 2).groups.quarantined = 1,
            "demo-2-0 has 1 damaged replica that must be copied from other members",
        ),
    ];
    for (spoil, words) in table {
        let (mqc, mut observed) = changed();
        spoil(&mut observed);
        let held = decide(&mqc, &observed).held;
        assert!(held.iter().any(|b| b.message.contains(words)), "{words}: {held:?}");
    }
}

#[test]
fn members_without_a_running_broker_get_a_new_template_at_once() {
    let (mqc, mut observed) = changed();
    for n in 0..3 {
        member(&mut observed, n).answer = None;
        let pod = pod(&mut observed, n);
        (pod.running, pod.ready) = (false, false);
        pod.waiting = Some(("ImagePullBackOff".into(), "no such image".into()));
    }
    let plan = decide(&mqc, &observed);
    assert_eq!(plan.write, BTreeSet::from([0, 1, 2]));
    assert_eq!(plan.removal.map(|r| r.member), Some(0), "still one at a time");
}

#[test]
fn storage_size_and_hibernation_do_not_start_a_roll() {
    let observed = seen(&bootstrapped(), started);
    let mut mqc = bootstrapped();
    mqc.spec.storage.size = "20Gi".into();
    mqc.spec.health.interval_seconds = 9;
    let plan = decide(&mqc, &observed);
    assert!(plan.outdated.is_empty() && plan.removal.is_none());
    assert_eq!(plan.resize.into_keys().collect::<Vec<_>>(), [0, 1, 2]);
    mqc.spec.hibernate = true;
    let plan = decide(&mqc, &observed);
    assert_eq!((plan.write.len(), plan.removal), (3, None), "scaled to zero, not removed one by one");
}

/// The new template has reached demo-1-0, which fails. demo-2-0 still has the old one.
fn spoiled() -> (MessageQueueCluster, ObservedCluster) {
    let (mqc, mut observed) = changed();
    let inputs = Some(cluster(&mqc, &observed).inputs(1, "leaf-1"));
    member(&mut observed, 1).stateful_set.as_mut().expect("a set").inputs = inputs.clone();
    member(&mut observed, 1).answer = None;
    let spoiled = pod(&mut observed, 1);
    (spoiled.inputs, spoiled.running, spoiled.ready) = (inputs, false, false);
    spoiled.waiting = Some(("CrashLoopBackOff".into(), "back-off".into()));
    (mqc, observed)
}

fn stopped(observed: &mut ObservedCluster, number: u32, reason: Option<&str>) {
    member(observed, number).answer = None;
    let pod = pod(observed, number);
    (pod.running, pod.ready) = (false, false);
    pod.waiting = reason.map(|reason| (reason.into(), String::new()));
}

#[test]
fn a_broken_template_does_not_reach_a_second_member() {
    type Fault = fn(&mut ObservedCluster);
    let table: [(&str, Fault); 6] = [
        ("restarts", |o| stopped(o, 2, None)),
        ("is being created", |o| stopped(o, 2, Some("ContainerCreating"))),
        ("crashes", |o| stopped(o, 2, Some("CrashLoopBackOff"))),
        ("finds no node", |o| {
            stopped(o, 2, None);
            pod(o, 2).unschedulable = Some("0/3 nodes".into());
        }),
        ("was evicted", |o| (member(o, 2).pod, member(o, 2).answer) = (None, None)),
        ("has had no pod for long", |o| {
            (member(o, 2).pod, member(o, 2).answer) = (None, None);
            member(o, 2).podless_since = Some(now() - jiff::SignedDuration::from_secs(600));
        }),
    ];
    for (what, fault) in table {
        let (mqc, mut observed) = spoiled();
        fault(&mut observed);
        let plan = decide(&mqc, &observed);
        assert!(plan.write.is_empty() && plan.removal.is_none(), "demo-2 {what}: {plan:?}");
    }
}

#[test]
fn a_restarting_member_keeps_its_template_and_pod() {
    let (mqc, mut observed) = changed();
    stopped(&mut observed, 2, None);
    let plan = decide(&mqc, &observed);
    assert!(plan.write.is_empty() && plan.removal.is_none() && plan.held.len() == 1, "{plan:?}");
}

#[test]
fn a_corrected_template_replaces_the_broken_pod_at_once() {
    let (mut mqc, observed) = spoiled();
    mqc.spec.image = Some("b:3".into());
    let plan = decide(&mqc, &observed);
    assert_eq!(plan.write, BTreeSet::from([1]));
    assert!(plan.removal.is_some_and(|r| r.member == 1 && r.broken));
}

#[test]
fn a_stateful_set_without_a_pod_gets_the_new_template_after_30_seconds() {
    let (mqc, mut observed) = changed();
    (member(&mut observed, 2).pod, member(&mut observed, 2).answer) = (None, None);
    for (seconds, write) in [(29, vec![]), (30, vec![2])] {
        member(&mut observed, 2).podless_since = Some(now() - jiff::SignedDuration::from_secs(seconds));
        let plan = decide(&mqc, &observed);
        assert_eq!((plan.write.into_iter().collect::<Vec<_>>(), plan.removal), (write, None), "{seconds} s");
    }
}

#[test]
fn a_pod_stuck_in_creation_is_replaced_after_a_minute() {
    let (mqc, mut observed) = changed();
    // The API server's clock may be ahead of the operator's.
    for age in [59, -3600] {
        for n in 0..3 {
            stopped(&mut observed, n, Some("ContainerCreating"));
            pod(&mut observed, n).created = Some(now() - jiff::SignedDuration::from_secs(age));
        }
        assert!(decide(&mqc, &observed).removal.is_none(), "{age} s");
    }
    for n in 0..3 {
        pod(&mut observed, n).created = Some(now() - jiff::SignedDuration::from_secs(60));
    }
    assert_eq!(decide(&mqc, &observed).removal.map(|r| r.member), Some(0));
}

#[test]
fn a_lost_inputs_annotation_is_restored_without_a_restart() {
    let mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    member(&mut observed, 1).stateful_set.as_mut().expect("a set").inputs = None;
    let plan = decide(&mqc, &observed);
    assert_eq!((plan.write, plan.removal), (BTreeSet::from([1]), None));
}

/// No placement is recorded at first, as after an upgrade from an earlier version of the operator.
#[test]
fn a_new_placement_restarts_only_an_unschedulable_pod() {
    let mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    for n in 0..3 {
        member(&mut observed, n).stateful_set.as_mut().expect("a set").placement = None;
        pod(&mut observed, n).placement = None;
    }
    let plan = decide(&mqc, &observed);
    assert_eq!((plan.write.len(), plan.outdated.len(), plan.removal), (3, 0, None));
    // No node accepts the pod of member 1. That pod is deleted, although member 2 does not run either.
    stopped(&mut observed, 1, None);
    stopped(&mut observed, 2, Some("CrashLoopBackOff"));
    pod(&mut observed, 1).unschedulable = Some("0/3 nodes are available".into());
    let plan = decide(&mqc, &observed);
    assert!(plan.removal.is_some_and(|r| r.member == 1 && r.broken));
    pod(&mut observed, 1).placement = Some("ScheduleAnyway".into());
    assert_eq!(decide(&mqc, &observed).removal, None, "another pod would wait as well");
}

#[test]
fn the_budget_allows_an_eviction_only_while_all_members_are_healthy() {
    type Spoil = fn(&mut ObservedCluster);
    let table: [(&str, Spoil, bool); 7] = [
        ("all is well", |_| {}, true),
        ("one is not ready", |o| pod(o, 1).ready = false, false),
        ("one is silent", |o| member(o, 1).answer = Some(Err(silence(1))), false),
        ("one leads what lacks copies", |o| health(o, 1).groups.under_replicated = 1, false),
        ("copies are behind", |o| health(o, 1).groups.lagging = 1, false),
        ("one finds no leader", |o| health(o, 1).groups.without_leader = 1, false),
        ("nothing is on the disks", |o| (0..3).for_each(|n| *health(o, n) = blank(n)), true),
    ];
    for (what, spoil, spares) in table {
        let mqc = joined();
        let mut observed = seen(&mqc, started);
        spoil(&mut observed);
        assert_eq!(decide(&mqc, &observed).allows_eviction, spares, "{what}");
    }
    // It is demo-1-0's turn. The member is not fit, but a restart may help.
    let (_, mut observed) = changed();
    let mut mqc = joined();
    mqc.spec.image = Some("b:2".into());
    health(&mut observed, 1).groups.without_leader = 1;
    let plan = decide(&mqc, &observed);
    assert_eq!((plan.removal.map(|r| r.member), plan.allows_eviction), (Some(1), true));
    // A group that demo-1-0 leads already lacks a replica, and must not lose another.
    health(&mut observed, 1).groups.under_replicated = 1;
    let plan = decide(&mqc, &observed);
    assert_eq!((plan.removal, plan.allows_eviction), (None, false));
}

/// A bootstrapped cluster whose members have joined.
fn joined() -> MessageQueueCluster {
    let mut mqc = bootstrapped();
    let members = json!([{ "name": "demo-0-0", "uuid": "disk-0" }]);
    mqc.status.as_mut().expect("a status").members = serde_json::from_value(members).expect("members");
    mqc
}

#[test]
fn a_failing_member_that_is_part_of_the_quorum_is_needed_while_another_is_not_ready() {
    let mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    let why_needed = |observed: &ObservedCluster| others_unready(&mqc.names(), &[0, 1, 2], observed, 2);
    assert_eq!(why_needed(&observed), None);
    pod(&mut observed, 1).ready = false;
    assert_eq!(why_needed(&observed).as_deref(), Some("demo-1-0 is not ready"));
}
