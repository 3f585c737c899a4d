//! A changed storage class: what is observed, and the next step.

use super::{member_replacement::add, *};

type Change = fn(&mut ObservedCluster);

fn give(observed: &mut ObservedCluster, number: u32, class: &str) {
    let member = member(observed, number);
    member.stateful_set.as_mut().expect("a set").claim_class = Some(class.into());
    member.volume.as_mut().expect("a volume").class = Some(class.into());
}

/// Member 3 has joined in the zone of member 0.
fn joins(observed: &mut ObservedCluster, class: &str) {
    add(observed, 3);
    give(observed, 3, class);
}

/// Member 3 has a StatefulSet, and the brokers do not know it.
fn waits(observed: &mut ObservedCluster, class: &str) {
    let first = member(observed, 0).stateful_set.clone().expect("a set");
    let set = StatefulSetFacts { claim_class: Some(class.into()), ..first };
    observed.members.insert(3, MemberFacts { stateful_set: Some(set), ..MemberFacts::default() });
}

fn down(observed: &mut ObservedCluster, number: u32) {
    member(observed, number).answer = Some(Err(silence(number)));
}

fn missing(observed: &mut ObservedCluster) {
    observed.storage_class_problem = Some("it does not exist".into());
}

/// Three members have the class `old`. If `is_noted`, the status says that member 3 replaces member 0.
#[test]
fn each_state_of_a_changed_class_has_its_next_step() {
    let table: [(&str, &str, bool, Change, &str); 16] = [
        ("nothing has changed", "old", false, |_| (), "nothing"),
        ("another class", "new", false, |_| (), "demo-0-0 Note"),
        ("the first has it", "new", false, |o| give(o, 0, "new"), "demo-1-0 Note"),
        ("it does not exist", "new", false, missing, "nothing"),
        ("a member is down", "new", false, |o| down(o, 2), "demo-2-0 Note"),
        ("a new member is down", "new", false, |o| (give(o, 2, "new"), down(o, 2)).1, "demo-2-0 does not respond"),
        ("a roll goes first", "new", false, |o| pod(o, 1).inputs = Some("old".into()), "the present template"),
        ("the successor has not joined", "new", true, |o| waits(o, "new"), "demo-3-0 has not joined yet"),
        ("the successor has joined", "new", true, |o| joins(o, "new"), "demo-0-0 Ask"),
        ("… and another is down", "new", true, |o| (joins(o, "new"), down(o, 2)).1, "demo-2-0 does not respond"),
        ("changed back", "old", true, |o| joins(o, "new"), "demo-0-0 Forget"),
        ("… so the successor is one too many", "old", false, |o| joins(o, "new"), "demo-3-0 Note"),
        ("changed again, and the successor has joined", "third", true, |o| joins(o, "new"), "demo-0-0 Ask"),
        ("changed again, and the successor waits", "third", true, |o| waits(o, "new"), "demo-0-0 Forget"),
        ("… so it goes", "third", false, |o| waits(o, "new"), "demo-3-0 NoteLeft"),
        (
            "… even before a lost member",
            "third",
            false,
            |o| (waits(o, "new"), down(o, 2), drop(o.lost.insert(2, "its node is gone".into()))).2,
            "demo-3-0 NoteLeft",
        ),
    ];
    for (what, class, is_noted, change, expected) in table {
        let mut mqc = bootstrapped();
        mqc.spec.storage.storage_class_name = Some(class.into());
        let leaving = json!({ "name": "demo-0-0", "since": "2026-11-22T09:00:00Z", "replacedBecause": "its class",
            "successor": "demo-3-0" });
        mqc.status.as_mut().expect("a status").leaving = serde_json::from_value(leaving).ok().filter(|_| is_noted);
        let mut observed = seen(&bootstrapped(), started);
        (0..3).for_each(|number| give(&mut observed, number, "old"));
        observed.leaving.moves = is_noted.then(Default::default);
        change(&mut observed);
        let plan = decide(&mqc, &observed);
        let step = plan.leave.as_ref().map(|leave| format!("{} {:?}", leave.name, leave.step));
        let held = plan.held.iter().find(|b| b.reason == Reason::Scaling).map(|b| b.message.clone());
        let said = step.or(held).unwrap_or_else(|| "nothing".into());
        assert!(said.contains(expected), "{what}: {said}");
    }
}
