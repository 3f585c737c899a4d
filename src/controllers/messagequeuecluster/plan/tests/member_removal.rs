//! Removing members: what is observed, and the next step.

use super::*;
use crate::broker_admin::{Move, MoveState, Rebalance};

type Change = fn(&mut ObservedCluster);

/// A bootstrapped cluster of three members whose spec asks for `wanted`. If `noted` is set, the status records the
/// removal of member 2, and `noted` says whether the member has left.
fn shrinking(wanted: i32, noted: Option<bool>, change: Change) -> (MessageQueueCluster, ObservedCluster) {
    let mut mqc = bootstrapped();
    mqc.spec.members = wanted;
    let leaving = noted.map(|left| json!({ "name": "demo-2-0", "since": "2026-11-22T09:00:00Z", "left": left }));
    mqc.status.as_mut().expect("a status").leaving = leaving.and_then(|it| serde_json::from_value(it).ok());
    let mut observed = seen(&bootstrapped(), started);
    observed.leaving.moves = noted.map(|_| Rebalance::default());
    change(&mut observed);
    (mqc, observed)
}

fn asked_to_leave(observed: &mut ObservedCluster) {
    observed.leaving.moves = Some(Rebalance { leaving: vec!["demo-2-0".into()], ..Rebalance::default() });
}

fn unlisted(observed: &mut ObservedCluster) {
    (0..3).for_each(|n| health(observed, n).members.retain(|m| m.name != "demo-2-0"));
}

fn set_apart(observed: &mut ObservedCluster) {
    unlisted(observed);
    observed.leaving.remains = observed.members.remove(&2);
}

#[test]
fn each_state_of_a_leaving_member_has_its_next_step() {
    let silent: Change = |o| (0..3).for_each(|n| member(o, n).answer = Some(Err(silence(n))));
    let table: [(&str, i32, Option<bool>, Change, &str); 18] = [
        ("enough members", 3, None, |_| (), "nothing"),
        ("one too many", 2, None, |_| (), "Note"),
        ("two too many", 1, None, |_| (), "Note"),
        ("noted", 2, Some(false), |_| (), "Ask"),
        ("noted, and wanted again", 3, Some(false), |_| (), "Forget"),
        ("leaving", 2, Some(false), asked_to_leave, "Watch"),
        ("leaving, and wanted again: that cannot be taken back", 4, Some(false), asked_to_leave, "Watch"),
        ("noted, and its former disk is leaving", 2, Some(false), with_a_new_disk, "Ask"),
        ("noted, and nobody knows whether it is leaving", 3, Some(false), |o| o.leaving.moves = None, "nothing"),
        ("noted, and no broker answers", 2, Some(false), silent, "nothing"),
        ("the brokers list it no more", 2, Some(false), unlisted, "NoteLeft"),
        ("… which one of them has not heard of", 2, Some(false), only_the_leader_has_let_it_go, "Watch"),
        ("it has left", 2, Some(true), set_apart, "Delete { keep_volume: true }"),
        ("it has left, and is wanted again", 3, Some(true), set_apart, "Delete { keep_volume: true }"),
        (
            "it has left, and its claim never got a volume",
            2,
            Some(true),
            without_volume,
            "Delete { keep_volume: false }",
        ),
        ("nothing is left of it", 2, Some(true), |o| drop(o.members.remove(&2)), "Forget"),
        ("it was never invited", 2, None, unlisted, "NoteLeft"),
        ("its objects were deleted by hand", 2, Some(false), |o| drop(o.members.remove(&2)), "Forget"),
    ];
    for (what, wanted, noted, change, expected) in table {
        let (mqc, observed) = shrinking(wanted, noted, change);
        let plan = decide(&mqc, &observed);
        assert!(plan.leave.iter().all(|leave| leave.name == "demo-2-0"), "{what}: {plan:?}");
        let step = plan.leave.map_or("nothing".to_owned(), |leave| format!("{:?}", leave.step));
        assert!(step.starts_with(expected), "{what}: {step}");
        assert!(plan.removal.is_none(), "{what}: its pod goes with its StatefulSet");
    }
}

fn only_the_leader_has_let_it_go(observed: &mut ObservedCluster) {
    health(observed, 0).members.retain(|m| m.name != "demo-2-0");
}

fn with_a_new_disk(observed: &mut ObservedCluster) {
    asked_to_leave(observed);
    (0..3).for_each(|n| {
        let members = &mut health(observed, n).members;
        members.push(KnownMember { id: Some(4), ..members[2].clone() });
    });
}

/// The clients of a leaving member wait until the operator sees that the replicas have moved, so the operator must look
/// soon.
#[test]
fn the_next_pass_comes_soon_while_a_member_leaves() {
    let (mut mqc, mut observed) = shrinking(2, Some(false), |_| ());
    let status = mqc.status.as_mut().expect("a status");
    // Record these settings as applied, because a setting to apply would also be a reason for an early pass.
    status.replication = serde_json::from_value(json!({ "factor": 1, "minInSyncReplicas": 0 })).ok();
    status.binding = serde_json::from_value(json!({ "name": "demo-binding", "resourceVersion": "7" })).ok();
    let asking = decide(&mqc, &observed);
    assert!(asking.leave.is_some_and(|leave| matches!(leave.step, RemovalStep::Ask { .. })));
    assert_eq!(asking.next, SOON);
    let refused = json!([{ "type": "Stalled", "status": "True", "reason": "MembersNotRemovable", "message": "",
        "lastTransitionTime": "2026-11-22T09:00:00Z" }]);
    mqc.status.as_mut().expect("a status").conditions = serde_json::from_value(refused).expect("conditions");
    assert!(decide(&mqc, &observed).next > SOON);
    asked_to_leave(&mut observed);
    assert_eq!(decide(&mqc, &observed).next, SOON);
}

#[test]
fn members_stay_until_the_brokers_know_the_lower_replication_factor() {
    let (mut mqc, observed) = shrinking(1, None, |_| ());
    mqc.status.as_mut().expect("a status").replication = serde_json::from_value(json!({ "factor": 3 })).ok();
    mqc.spec.replication = serde_json::from_value(json!({ "factor": 1 })).ok();
    let plan = decide(&mqc, &observed);
    assert_eq!((plan.leave, plan.set_factor), (None, Some(1)));
    let held: Vec<&str> = plan.held.iter().filter(|b| b.reason == Reason::Scaling).map(|b| &*b.message).collect();
    assert_eq!(held, ["members will leave once the brokers know the new number of replicas (1)"]);
}

fn without_volume(observed: &mut ObservedCluster) {
    member(observed, 2).volume.as_mut().expect("a volume").waits_since = Some(now());
    set_apart(observed);
}

#[test]
fn a_member_leaves_only_while_all_others_are_healthy() {
    let table: [(&str, Change, Option<&str>); 9] = [
        ("all is well", |_| (), None),
        ("another is down", |o| member(o, 1).answer = Some(Err(silence(1))), Some("demo-1-0 does not respond")),
        ("another catches up", |o| behind(o, "demo-1-0"), Some("replicas on demo-1-0 are still catching up")),
        ("it is down itself", |o| behind(o, "demo-2-0"), None),
        ("another's node is cordoned", |o| pod(o, 1).node_going = true, None),
        ("its own node is drained", |o| pod(o, 2).node_going = true, None),
        ("a roll", |o| pod(o, 0).inputs = Some("old".into()), Some("demo-0-0 does not run the present template yet")),
        ("no majority", |o| (0..3).for_each(|n| health(o, n).quorum = false), Some("leader does not respond")),
        ("another has no quorum", |o| health(o, 1).quorum = false, Some("demo-1-0 has no quorum")),
    ];
    for (what, change, why) in table {
        let (mqc, observed) = shrinking(2, None, change);
        let plan = decide(&mqc, &observed);
        assert_eq!(plan.leave.is_some(), why.is_none(), "{what}: {plan:?}");
        let said = plan.held.iter().find(|b| b.reason == Reason::Scaling).map(|b| b.message.as_str());
        let said = said.unwrap_or_default();
        assert!(said.starts_with("demo-2-0 is to leave the cluster"), "{what}: {said}");
        assert!(why.is_none_or(|why| said.contains(why) && said.contains("set members to 3")), "{what}: {said}");
    }
}

/// Brokers soon shut out a leaving member without replicas. If its pod still ran then, its clients would have to wait.
#[test]
fn a_leaving_members_pod_is_deleted_once_its_replicas_have_moved() {
    let table: [(&str, Change, bool); 5] = [
        ("replicas are left", |o| health(o, 2).groups.total = 2, false),
        ("only the metadata are left", |_| (), true),
        ("the brokers have not been asked yet", |o| o.leaving.moves = Some(Rebalance::default()), false),
        ("its pod ends already", |o| pod(o, 2).going = true, false),
        ("this is its next pod, which gets no clients", |o| pod(o, 2).created = Some(now()), false),
    ];
    for (what, change, ends) in table {
        let (mqc, mut observed) = shrinking(2, Some(false), asked_to_leave);
        pod(&mut observed, 2).created = Some(now() - jiff::SignedDuration::from_hours(2));
        health(&mut observed, 2).groups.total = 1;
        change(&mut observed);
        let removal = decide(&mqc, &observed).removal;
        assert_eq!(removal.as_ref().is_some_and(|it| it.member == 2 && it.at_once), ends, "{what}: {removal:?}");
    }
}

/// Member 0 leads groups whose replicas on `name` are behind.
fn behind(observed: &mut ObservedCluster, name: &str) {
    let health = health(observed, 0);
    health.groups.lagging = 2;
    health.behind = [(name.to_owned(), 2)].into();
}

#[test]
fn the_status_names_the_queue_that_delays_a_leaving_member() {
    let (mqc, observed) = shrinking(2, Some(false), |o| {
        asked_to_leave(o);
        let held = Move {
            queues: vec!["//orders".into()],
            from: vec!["demo-2-0".into()],
            state: MoveState::Held,
            why: "the disk of member 2 is nearly full".into(),
            ..Move::default()
        };
        o.leaving.moves.as_mut().expect("moves").moves.push(held);
    });
    let held = decide(&mqc, &observed).held;
    let said = held.iter().find(|b| b.reason == Reason::Scaling).map(|b| b.message.as_str()).unwrap_or_default();
    let expected = "(4 left); //orders waits: the disk of demo-1-0 is nearly full. Enlarge the volumes (storage.size)";
    assert!(said.contains(expected), "{said}");
}

#[test]
fn the_successor_of_a_leaving_member_gets_a_new_number() {
    let (mqc, observed) = shrinking(3, Some(false), asked_to_leave);
    let found = cluster(&mqc, &observed);
    assert_eq!((found.members, found.going, found.surplus), (vec![0, 1, 2, 3], Some(2), 1));
    let plan = decide(&mqc, &observed);
    assert_eq!(plan.serving, [("demo-2-0".to_owned(), false)].into());
    assert!(plan.write.contains(&3));
    let (mqc, mut observed) = shrinking(3, Some(false), asked_to_leave);
    pod(&mut observed, 1).zone = Some("zone-9".into());
    let told = decide(&mqc, &observed).membership.expect("a zone has changed");
    assert_eq!(told.iter().map(|m| m.name.as_str()).collect::<Vec<_>>(), ["demo-0-0", "demo-1-0"]);
    observed.leaving.moves = None;
    assert_eq!(decide(&mqc, &observed).membership, None, "it may be leaving");
}

#[test]
fn a_removed_members_number_is_reused_after_its_volume_is_gone() {
    let numbers = |mqc: &MessageQueueCluster, observed: &ObservedCluster| cluster(mqc, observed).members;
    let (mqc, mut observed) = shrinking(3, Some(true), set_apart);
    assert_eq!(numbers(&mqc, &observed), [0, 1, 3], "it is being deleted");
    let (mqc, _) = shrinking(3, None, |_| ());
    observed.leaving.remains = None;
    observed.leaving.kept_volumes = [2].into();
    assert_eq!(numbers(&mqc, &observed), [0, 1, 3], "its volume is kept");
    observed.leaving.kept_volumes.clear();
    assert_eq!(numbers(&mqc, &observed), [0, 1, 2]);
}

#[test]
fn an_unbootstrapped_cluster_shrinks_without_asking_the_brokers() {
    let mut new = mqc(json!({ "members": 2 }), json!({}));
    let observed = unrecorded(seen(&new, blank));
    let leave = decide(&new, &observed).leave.expect("one is too many");
    assert_eq!((leave.name.as_str(), leave.step), ("demo-2-0", RemovalStep::NoteLeft));
    // If the volume would be deleted, it must be known to be blank.
    new.spec.storage.deletion_policy = crate::api::v1alpha1::DeletionPolicy::Delete;
    assert!(decide(&new, &observed).leave.is_some());
    let mut silent = observed.clone();
    member(&mut silent, 2).answer = Some(Err(silence(2)));
    assert_eq!(decide(&new, &silent).leave, None);
    new.spec.members = 3;
    assert_eq!(decide(&new, &observed).leave, None);
}

/// A bootstrapped cluster with one member in each of these zones, whose spec asks for `wanted` members.
fn in_zones(zones: &[&str], wanted: i32) -> (MessageQueueCluster, ObservedCluster) {
    let mut mqc = bootstrapped();
    mqc.spec.members = wanted;
    let mut observed = seen(&bootstrapped(), started);
    for number in 3..zones.len() as u32 {
        member_replacement::add(&mut observed, number);
    }
    for (number, zone) in (0..).zip(zones) {
        pod(&mut observed, number).zone = Some((*zone).into());
    }
    (mqc, observed)
}

#[test]
fn the_member_that_leaves_is_in_the_zone_with_the_most() {
    let down = |o: &mut ObservedCluster, number, seconds| {
        member(o, number).answer = Some(Err(silence(number)));
        member(o, number).silent_since = Some(now() - jiff::SignedDuration::from_secs(seconds));
    };
    let never_joined: Change = |o| {
        for health in o.members.values_mut().filter_map(|member| member.answer.as_mut()?.as_mut().ok()) {
            health.members.iter_mut().filter(|known| known.name == "demo-3-0").for_each(|known| known.id = None);
        }
    };
    let nothing: Change = |_| ();
    type Case<'a> = (&'a str, &'a [&'a str], &'a dyn Fn(&mut ObservedCluster), u32);
    let table: [Case<'_>; 9] = [
        ("equal zones", &["a", "b", "c"], &nothing, 2),
        ("two zones with two each", &["a", "b", "c", "a", "b"], &nothing, 4),
        ("the highest is alone in its zone", &["a", "b", "a", "b", "c"], &nothing, 3),
        ("three in one zone", &["a", "a", "a", "b", "c"], &nothing, 2),
        ("a new member in the free zone", &["a", "b", "a", "c"], &nothing, 2),
        ("… which never joined", &["a", "b", "a", "c"], &never_joined, 3),
        ("… which restarts", &["a", "b", "a", "c"], &|o| down(o, 3, 5), 2),
        ("… which is down for good", &["a", "b", "a", "c"], &|o| down(o, 3, 3600), 3),
        ("no zones", &["", "", "", ""], &|o| (0..4).for_each(|n| pod(o, n).zone = None), 3),
    ];
    for (what, zones, change, expected) in table {
        let (mqc, mut observed) = in_zones(zones, zones.len() as i32 - 1);
        change(&mut observed);
        let held = decide(&mqc, &observed).held;
        let said = held.iter().find(|b| b.reason == Reason::Scaling).map(|b| b.message.as_str()).unwrap_or_default();
        assert!(said.starts_with(&format!("demo-{expected}-0 is to leave the cluster")), "{what}: {said}");
    }
}

#[test]
fn a_member_has_not_left_just_because_another_cluster_does_not_list_it() {
    let (mqc, mut observed) = shrinking(2, Some(false), unlisted);
    health(&mut observed, 2).quorum = false;
    assert_eq!(decide(&mqc, &observed).leave.map(|leave| leave.step), Some(RemovalStep::NoteLeft));
    (0..2).for_each(|number| health(&mut observed, number).cluster_id = Some("stranger".into()));
    assert_eq!(decide(&mqc, &observed).leave, None);
}
