//! Tests of the plan for a forced recovery of queues.

use holdfast_machines::codec::{Batch, EntryBuilder};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, SessionId};
use holdfast_machines::meta::{ApplyTo, ExpectedMember, MetaCommand, NewMember, NewPolicy, PolicyKind};
use holdfast_machines::{ApplyMeta, Machine};
use holdfast_replica::Membership;

use super::*;

const GROUP: RaftGroupId = RaftGroupId(1);

fn apply(meta: &mut MetaMachine, command: MetaCommand) {
    let mut entry = EntryBuilder::new();
    entry.push(&Batch { origin: None, commands: vec![command] });
    let at = ApplyMeta { index: 1, term: 1 };
    meta.apply(&at, &entry.finish(1), &mut Vec::new()).expect("well formed");
}

fn member(n: u64) -> NewMember {
    let (name, uuid) = (format!("m{n}"), format!("uuid-{n}"));
    NewMember { name, uuid, boot: Some(BootId(n)), ..NewMember::default() }
}

/// Metadata with this many members, and a queue `q` with a replica on each of the first `replicas`.
fn cluster(members: u64, replicas: u32) -> MetaMachine {
    let mut meta = MetaMachine::new();
    let expected = |n| ExpectedMember { name: member(n).name, ..ExpectedMember::default() };
    apply(
        &mut meta,
        MetaCommand::Init {
            cluster_id: "c".into(),
            epoch: 1,
            expected: (1..=members).map(expected).collect(),
            replication_factor: replicas,
            default_min_in_sync_replicas: 0,
            user: None,
            first: member(1),
        },
    );
    (2..=members).for_each(|n| apply(&mut meta, MetaCommand::AddMember { member: member(n) }));
    apply(
        &mut meta,
        MetaCommand::DeclareQueue {
            vhost: "/".into(),
            name: "q".into(),
            durable: true,
            exclusive: false,
            auto_delete: false,
            arguments: Arguments::default(),
            session: SessionId { boot: BootId(1), conn: 1 },
        },
    );
    meta
}

/// Replaces the disk of a member by a blank one.
fn replace(meta: &mut MetaMachine, n: u64) {
    let blank = NewMember { uuid: format!("blank-{n}"), boot: Some(BootId(100 + n)), ..member(n) };
    apply(meta, MetaCommand::AddMember { member: blank });
}

/// What a member reports about an intact replica that the group has had from the beginning. The replica's log ends at
/// this term and index.
fn copy(meta: &MetaMachine, last_term: u64, last_index: u64) -> CopyReport {
    let info = meta.group(GROUP).expect("a group");
    CopyReport {
        group: GROUP,
        incarnation: info.incarnation.into(),
        generation: Some(0),
        last_term,
        last_index,
        commit: last_index,
        messages: 3,
        memberships: vec![Membership { since: info.changed_at, voter_sets: vec![info.voters.clone()] }],
        ..CopyReport::default()
    }
}

fn found(copies: &[(u64, Option<CopyReport>)]) -> ReportedCopies {
    copies.iter().map(|(member, copy)| (MemberId(*member), copy.iter().cloned().collect())).collect()
}

fn plan(meta: &MetaMachine, found: &ReportedCopies, even_if_away: bool) -> QueuePlan {
    QueuePlan::make(meta, found, &QueueScope { even_if_away, queue: None, offset_gap: None })
}

#[test]
fn a_queue_recovers_without_loss_from_one_of_two_replicas() {
    let mut meta = cluster(3, 2);
    replace(&mut meta, 1);
    let found = found(&[(2, Some(copy(&meta, 1, 9))), (3, None), (4, None)]);
    let plan = plan(&meta, &found, false);
    let [group] = plan.groups.as_slice() else { panic!("{plan:?}") };
    assert_eq!((group.source_name.as_str(), group.position.map(|it| it.index)), ("m2", Some(9)));
    assert_eq!((&group.outcome, group.may_return), (&Outcome::Whole, false));
    assert_eq!((group.lost.as_slice(), group.away.is_empty()), (["m1".to_owned()].as_slice(), true));
    assert_eq!(group.queues[0].messages, 3);
    let incarnation = group.next_incarnation(5);
    assert_eq!((incarnation.member, incarnation.is_empty, incarnation.incarnation().counter), (MemberId(2), false, 2));
}

/// The disk of member 1 is lost. The copy on member 3 was added late, and lacks the ten oldest messages. The copy on
/// member 2 is away, lacks the newest entries, or is damaged.
#[test]
fn a_partial_replica_is_used_if_the_others_lack_more() {
    let mut meta = cluster(3, 2);
    replace(&mut meta, 1);
    let partial = || CopyReport { lacks: 10, messages: 14, ..copy(&meta, 1, 50) };
    let best = |copies: &[(u64, Option<CopyReport>)]| {
        let plan = plan(&meta, &found(copies), true);
        plan.groups.first().map(|group| (group.source_name.clone(), group.outcome.clone(), group.queues[0].clone()))
    };
    let (source, outcome, queue) = best(&[(3, Some(partial())), (4, None)]).expect("planned");
    assert_eq!((source.as_str(), outcome, queue.messages, queue.unreadable), ("m3", Outcome::Damaged, 4, 10));
    let old = |last_index| best(&[(2, Some(copy(&meta, 1, last_index))), (3, Some(partial())), (4, None)]);
    assert_eq!(old(45).expect("planned").0, "m2", "five entries are less than ten messages");
    assert_eq!(old(30).expect("planned").0, "m3");
    let rotten = CopyReport { damage: Some("a rotten block".into()), ..copy(&meta, 1, 50) };
    assert_eq!(best(&[(2, Some(rotten.clone())), (3, Some(partial())), (4, None)]), None);
    let left_alone = plan(&meta, &found(&[(2, Some(rotten)), (3, Some(partial())), (4, None)]), true);
    assert_eq!(left_alone.damaged.len(), 1);
}

#[test]
fn a_queue_with_absent_members_is_recovered_only_on_request() {
    let meta = cluster(3, 2);
    let found = found(&[(2, Some(copy(&meta, 1, 9))), (3, None)]);
    let waits = plan(&meta, &found, false);
    assert!(waits.groups.is_empty());
    assert_eq!((waits.waiting[0].name.as_str(), waits.waiting[0].away.as_slice()), ("q", ["m1".to_owned()].as_slice()));
    let forced = plan(&meta, &found, true);
    assert!(forced.groups[0].may_return);
    assert_ne!(waits.hash(), forced.hash());
    let other = QueueScope { even_if_away: true, queue: Some(("/".into(), "other".into())), offset_gap: None };
    assert!(QueuePlan::make(&meta, &found, &other).groups.is_empty());
}

#[test]
fn a_queue_does_not_start_empty_while_an_absent_member_may_have_it() {
    let mut meta = cluster(3, 2);
    replace(&mut meta, 1);
    let found = found(&[(3, None), (4, None)]);
    let waits = plan(&meta, &found, false);
    assert!(waits.groups.is_empty(), "{waits:?}");
    assert_eq!(waits.waiting[0].away, ["m2"]);
    assert!(plan(&meta, &found, true).groups[0].next_incarnation(1).is_empty, "somebody says that it never comes back");
}

#[test]
fn a_group_with_a_majority_is_not_recovered() {
    let meta = cluster(3, 3);
    let damaged = CopyReport { damage: Some("torn".into()), ..copy(&meta, 1, 9) };
    assert!(plan(&meta, &found(&[(1, Some(damaged)), (2, None), (3, None)]), true).groups.is_empty());
    let electing = || Some(copy(&meta, 1, 9));
    assert!(plan(&meta, &found(&[(1, electing()), (2, electing())]), true).groups.is_empty());
}

#[test]
fn the_replica_with_the_highest_term_is_chosen_for_a_recovery() {
    let mut meta = cluster(5, 5);
    (1..=3).for_each(|n| replace(&mut meta, n));
    let of_two = found(&[(4, Some(copy(&meta, 2, 7))), (5, Some(copy(&meta, 1, 30))), (6, None)]);
    let group = plan(&meta, &of_two, false).groups.remove(0);
    assert_eq!((group.source_name.as_str(), &group.outcome), ("m4", &Outcome::Behind { committed: 30 }));
    let alone = found(&[(5, Some(copy(&meta, 1, 30))), (6, None)]);
    assert_eq!(plan(&meta, &alone, false).groups[0].outcome, Outcome::Unknown, "three others may have confirmed more");
}

#[test]
fn a_queue_without_any_replica_starts_empty() {
    let mut meta = cluster(3, 2);
    replace(&mut meta, 1);
    replace(&mut meta, 2);
    let group = plan(&meta, &found(&[(3, None), (4, None), (5, None)]), false).groups.remove(0);
    assert_eq!((&group.outcome, group.position), (&Outcome::NoCopy, None));
    assert!(group.next_incarnation(1).is_empty && group.source >= 3);
}

#[test]
fn a_damaged_replica_stops_a_queue_from_starting_empty() {
    let mut meta = cluster(3, 2);
    replace(&mut meta, 1);
    let gone = CopyReport { group: GROUP, damage: Some("the disk has lost it".into()), ..CopyReport::default() };
    let recreated = plan(&meta, &found(&[(2, Some(gone)), (3, None), (4, None)]), false);
    assert!(recreated.groups[0].next_incarnation(1).is_empty && recreated.damaged.is_empty());
    let damaged = CopyReport { damage: Some("a rotten block".into()), ..copy(&meta, 0, 0) };
    let kept = plan(&meta, &found(&[(2, Some(damaged)), (3, None), (4, None)]), false);
    assert!(kept.groups.is_empty(), "{kept:?}");
    assert_eq!(
        kept.damaged[0].describe(),
        "queue 'q' in vhost '/' has no whole copy; damaged: that of m2 (a rotten block)"
    );
}

#[test]
fn a_queue_is_recovered_automatically_only_if_its_policy_says_so() {
    let mut meta = cluster(3, 2);
    let copies = found(&[(2, Some(copy(&meta, 1, 9))), (3, None)]);
    assert!(plan(&meta, &copies, true).groups[0].blocker().is_some_and(|why| why.contains("ha-promote-on-failure")));
    let definition =
        Arguments::from([("ha-promote-on-failure", Value::string("always")), ("ha-mode", Value::string("all"))]);
    let policy = NewPolicy { pattern: "q".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    apply(&mut meta, MetaCommand::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "p".into(), policy });
    assert_eq!(plan(&meta, &copies, true).groups[0].blocker(), None);
    let none = found(&[(3, None)]);
    assert!(plan(&meta, &none, true).groups[0].blocker().is_some_and(|why| why.contains("no copy")));
}

/// The membership while the replica of member 2 is being moved to member 3.
fn exchanging(meta: &MetaMachine) -> Vec<Membership> {
    let before = meta.group(GROUP).expect("a group").voters.clone();
    let after = vec![before[0], ReplicaId { member: MemberId(3), generation: 1 }];
    vec![Membership { since: 7, voter_sets: vec![after, before] }]
}

#[test]
fn a_queue_moving_between_two_disks_can_be_recovered() {
    let mut meta = cluster(3, 2);
    replace(&mut meta, 2);
    let memberships = exchanging(&meta);
    let left = CopyReport { memberships: memberships.clone(), ..copy(&meta, 1, 9) };
    let new = CopyReport { generation: Some(1), ..left.clone() };
    let plan = plan(&meta, &found(&[(1, Some(left)), (3, Some(new)), (4, None)]), false);
    let [group] = plan.groups.as_slice() else { panic!("neither half can do without member 2: {plan:?}") };
    assert_eq!((&group.outcome, group.lost.as_slice()), (&Outcome::Whole, ["m2".to_owned()].as_slice()));
}

#[test]
fn a_new_voter_not_yet_recorded_cannot_rule_out_a_loss() {
    let meta = cluster(3, 1);
    let first = meta.group(GROUP).expect("a group").voters[0];
    let second = ReplicaId { member: MemberId(first.member.0 % 3 + 1), generation: 1 };
    let both = vec![Membership { since: 7, voter_sets: vec![vec![first, second]] }];
    let of = |replica: ReplicaId| {
        let copy = CopyReport { generation: Some(replica.generation), memberships: both.clone(), ..copy(&meta, 1, 9) };
        plan(&meta, &found(&[(replica.member.0, Some(copy))]), true).groups.remove(0).outcome
    };
    assert_eq!(of(second), Outcome::Unknown, "the first one confirmed alone until the other one voted");
    assert_eq!(of(first), Outcome::Whole);
}

#[test]
fn a_replica_that_its_log_removes_cannot_rule_out_a_loss() {
    let meta = cluster(3, 2);
    let mut left = copy(&meta, 1, 9);
    let voters = left.memberships[0].voter_sets[0].clone();
    let outcome = |copy: &CopyReport| {
        plan(&meta, &found(&[(voters[1].member.0, Some(copy.clone()))]), true).groups.remove(0).outcome
    };
    assert_eq!(outcome(&left), Outcome::Whole);
    left.memberships.push(Membership { since: 9, voter_sets: vec![voters[..1].to_vec()] });
    assert_eq!(outcome(&left), Outcome::Unknown, "the other one may have gone on alone");
}

#[test]
fn a_replica_behind_the_recorded_change_cannot_rule_out_a_loss() {
    let mut meta = cluster(3, 2);
    let old = copy(&meta, 1, 9);
    let voters = old.memberships[0].voter_sets[0].clone();
    apply(&mut meta, MetaCommand::SetReplicas { group: GROUP, voters, learners: Vec::new(), changed_at: 12 });
    assert_eq!(plan(&meta, &found(&[(2, Some(old))]), true).groups[0].outcome, Outcome::Unknown);
}

/// Regression: a healthy queue was to start again empty. Only one member with a replica had answered. Its report left
/// the queue out, as reports do with every queue that has a leader.
#[test]
fn a_queue_with_a_healthy_replica_is_not_recovered() {
    let meta = cluster(5, 5);
    assert_eq!(plan(&meta, &found(&[(1, None)]), true), QueuePlan::default());
    let apart = found(&[(1, None), (2, Some(copy(&meta, 1, 9)))]);
    assert_eq!(
        plan(&meta, &apart, true),
        QueuePlan::default(),
        "member 2 alone lacks what the others go on to confirm"
    );
}

/// Member 2 is away, and two of the other three replicas are lost for good. So member 2 could not bring the majority
/// back. But it may have messages that the copy on member 1 lacks.
#[test]
fn a_recovery_waits_for_a_member_that_was_stopped_on_purpose() {
    let mut meta = cluster(5, 4);
    let definition = Arguments::from([
        ("ha-mode", Value::string("exactly")),
        ("ha-params", Value::I64(4)),
        ("ha-promote-on-failure", Value::string("always")),
    ]);
    let policy = NewPolicy { pattern: String::new(), apply_to: ApplyTo::All, priority: 0, definition };
    let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "p".to_owned());
    apply(&mut meta, MetaCommand::PutPolicy { kind, vhost, name, policy });
    replace(&mut meta, 3);
    replace(&mut meta, 4);
    let found = found(&[(1, Some(copy(&meta, 1, 9))), (5, None), (6, None), (7, None)]);
    let plan = plan(&meta, &found, true);
    let [group] = plan.groups.as_slice() else { panic!("{plan:?}") };
    assert_eq!((group.away.as_slice(), group.lost.len(), group.may_return), (["m2".to_owned()].as_slice(), 2, false));
    assert!(group.blocker().is_some_and(|why| why.contains("stopped on purpose")), "{:?}", group.blocker());
}
