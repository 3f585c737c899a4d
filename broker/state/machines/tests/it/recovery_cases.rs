//! The metadata and queues after a forced recovery.

use std::collections::{BTreeMap, BTreeSet};

use crate::support::*;
use holdfast_machines::Machine;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, Incarnation, MemberId, QueueId, RaftGroupId, ReplicaId, SessionId};
use holdfast_machines::meta::{
    AdoptedQueue, FROM_A_COPY, FROM_NOTHING, MemberLifecycle, MetaCommand, MetaEffect, MetaMachine, MetaReply,
    NewMember, NextIncarnation, Placement, RecoveredIncarnation, Recovery, SEEDED_GENERATION, SOURCE_GENERATION,
};
use holdfast_machines::queue::{Outcome, QueueCommand, QueueMachine, QueueSettings, Span};

const META: RaftGroupId = RaftGroupId::META;

fn member(n: u64) -> NewMember {
    let (uuid, name, address) = (format!("uuid-{n}"), format!("m{n}"), format!("m{n}:5680"));
    NewMember { uuid, name, zone: String::new(), address, boot: Some(BootId(n * 100)) }
}

/// Three members, with three replicas for each queue.
fn cluster() -> Group<MetaMachine> {
    bootstrapped(3, 3, member)
}

fn declare(group: &mut Group<MetaMachine>, name: &str) -> (QueueId, RaftGroupId) {
    let (vhost, name, session) = ("/".to_owned(), name.to_owned(), SessionId { boot: BootId(100), conn: 1 });
    let (durable, exclusive, auto_delete, arguments) = (true, false, false, Arguments::default());
    group.lead(MetaCommand::DeclareQueue {
        vhost,
        name: name.clone(),
        durable,
        exclusive,
        auto_delete,
        arguments,
        session,
    });
    let (queue, info) = group.machine.queue_named("/", &name, session).expect("a queue");
    match info.placement {
        Placement::Replicated { group } => (queue, group),
        Placement::Transient { .. } => panic!("transient"),
    }
}

fn reborn(member: u64, index: u64) -> RecoveredIncarnation {
    let incarnation = Incarnation { counter: 2, nonce: 77 };
    RecoveredIncarnation { incarnation, member: MemberId(member), index, adopted: Vec::new() }
}

/// A recovery in which only member 2 is left, and these groups continue there.
fn recovery(groups: &[(RaftGroupId, RecoveredIncarnation)]) -> Recovery {
    Recovery {
        epoch: 2,
        members: BTreeSet::from([MemberId(2)]),
        groups: groups.iter().cloned().collect::<BTreeMap<_, _>>(),
        last_group: RaftGroupId(9),
        last_queue: QueueId(12),
        last_member: MemberId(5),
    }
}

fn replica(member: u64, generation: u32) -> ReplicaId {
    ReplicaId { member: MemberId(member), generation }
}

#[test]
fn recovered_groups_continue_with_one_voter_and_a_new_incarnation() {
    let mut group = cluster();
    let (_, kept) = declare(&mut group, "kept");
    let (lost, _) = declare(&mut group, "lost");
    group.machine.recover(&recovery(&[(META, reborn(2, 40)), (kept, reborn(2, 8))]));
    let info = group.machine.group(kept).expect("it goes on");
    assert_eq!((info.incarnation, info.changed_at), (Incarnation { counter: 2, nonce: 77 }, 8));
    assert_eq!((&info.voters, &info.target.voters), (&vec![replica(2, SOURCE_GENERATION)], &info.voters));
    assert_eq!(group.machine.members().map(|(id, _)| id).collect::<Vec<_>>(), [MemberId(2)]);
    assert_eq!(group.machine.member(MemberId(2)).unwrap().boot, None, "every run is over");
    assert!(group.machine.queue(lost).is_none(), "its group is not named");
    assert_eq!(group.machine.cluster().unwrap().epoch, 2);
    let digest = group.machine.digest();
    group.reload();
    assert_eq!(group.machine.digest(), digest);
    group.lead(MetaCommand::BootStarted { member: MemberId(2), boot: BootId(201) });
    assert_eq!(declare(&mut group, "new"), (QueueId(13), RaftGroupId(10)));
}

/// After a forced recovery of the whole cluster, a group's `changed_at` is the index at which its copy ended.
/// Regression: if this was 1 or 2, members took it for `FROM_NOTHING` or `FROM_A_COPY`, which only mark incarnations
/// that began while the cluster ran. They ignored the messages of the group's leader, and their clients waited for
/// ever.
#[test]
fn recovered_groups_are_not_confused_with_new_incarnations() {
    for index in [FROM_NOTHING, FROM_A_COPY] {
        let mut group = cluster();
        let (_, kept) = declare(&mut group, "kept");
        group.machine.recover(&recovery(&[(META, reborn(2, 40)), (kept, reborn(2, index))]));
        assert_eq!(group.machine.begun_as(kept), None);
        let ended = group.machine.group(kept).expect("it goes on").incarnation;
        let incarnation =
            NextIncarnation { group: kept, ended, nonce: 5, member: MemberId(2), is_empty: index == FROM_NOTHING };
        group.lead(NextIncarnation::command(vec![incarnation]));
        assert_eq!(group.machine.begun_as(kept), Some(index));
    }
}

#[test]
fn lost_members_rejoin_with_blank_disks_and_new_generations() {
    let mut group = cluster();
    let (_, id) = declare(&mut group, "kept");
    group.machine.recover(&recovery(&[(META, reborn(2, 40)), (id, reborn(2, 8))]));
    let blank = NewMember { uuid: "uuid-blank".into(), boot: Some(BootId(601)), ..member(1) };
    group.lead(MetaCommand::AddMember { member: blank });
    assert!(group.machine.member(MemberId(6)).is_some_and(|member| member.name == "m1"));
    for id in [META, id] {
        let info = group.machine.group(id).expect("a group");
        assert_eq!(info.voters, [replica(2, SOURCE_GENERATION)]);
        assert_eq!(
            info.target.voters,
            [replica(2, SOURCE_GENERATION), replica(6, SEEDED_GENERATION + 1)],
            "group {id}"
        );
    }
}

#[test]
fn surviving_members_without_a_replica_get_one_after_a_recovery() {
    let mut group = cluster();
    let (_, id) = declare(&mut group, "kept");
    let (_, empty) = declare(&mut group, "empty");
    let both = BTreeSet::from([MemberId(2), MemberId(3)]);
    let groups = recovery(&[(META, reborn(2, 40)), (id, reborn(3, 8)), (empty, reborn(2, 0))]);
    group.machine.recover(&Recovery { members: both, ..groups });
    let voters = |id: RaftGroupId| {
        group.machine.group(id).map(|info| (info.voters.clone(), info.target.voters.clone())).unwrap()
    };
    let (seeded, source) = (SEEDED_GENERATION, SOURCE_GENERATION);
    assert_eq!(voters(META), (vec![replica(2, source)], vec![replica(2, source), replica(3, seeded)]));
    assert_eq!(voters(id), (vec![replica(3, source)], vec![replica(2, seeded), replica(3, source)]));
    assert_eq!(voters(empty), (vec![replica(2, 0)], vec![replica(2, 0), replica(3, 1)]));
    assert_eq!(group.machine.group(empty).unwrap().changed_at, 0, "a birth");
}

#[test]
fn a_disk_is_in_the_new_epoch_when_it_has_the_metadata() {
    let mut group = cluster();
    let both = BTreeSet::from([MemberId(2), MemberId(3)]);
    group.machine.recover(&Recovery { members: both, ..recovery(&[(META, reborn(2, 40))]) });
    let come = |group: &Group<MetaMachine>| ["uuid-1", "uuid-2", "uuid-3"].map(|uuid| group.machine.has_rejoined(uuid));
    assert_eq!(come(&group), [true, true, false]);
    let (voters, learners) = (vec![replica(2, SOURCE_GENERATION)], vec![replica(3, SEEDED_GENERATION)]);
    group.lead(MetaCommand::SetReplicas { group: META, voters, learners, changed_at: 41 });
    assert_eq!(come(&group), [true; 3]);
}

fn orders(settings: QueueSettings) -> AdoptedQueue {
    AdoptedQueue { queue: QueueId(12), vhost: "/".into(), name: "orders".into(), settings, is_stream: false }
}

#[test]
fn a_queue_newer_than_the_recovered_metadata_is_adopted() {
    let mut group = cluster();
    let (old, old_group) = declare(&mut group, "orders");
    let newer = RecoveredIncarnation { adopted: vec![orders(QueueSettings::default())], ..reborn(2, 8) };
    let groups = [(META, reborn(2, 40)), (old_group, reborn(2, 8)), (RaftGroupId(9), newer)];
    group.machine.recover(&recovery(&groups));
    let session = SessionId { boot: BootId(201), conn: 1 };
    let (found, info) = group.machine.queue_named("/", "orders", session).expect("the newer one");
    assert_eq!((found, info.placement), (QueueId(12), Placement::Replicated { group: RaftGroupId(9) }));
    assert!(group.machine.queue(old).is_none() && group.machine.group(old_group).is_none());
    assert_eq!(group.machine.group(RaftGroupId(9)).unwrap().voters, [replica(2, SOURCE_GENERATION)]);
}

/// The recovered metadata lack the declaration of the queue `orders`. Its settings come from the copy of its own group,
/// which contains only a delivery limit of 5.
fn with_adopted_orders() -> Group<MetaMachine> {
    let mut group = cluster();
    let settings = QueueSettings { delivery_limit: Some(5), ..QueueSettings::default() };
    let newer = RecoveredIncarnation { adopted: vec![orders(settings)], ..reborn(2, 8) };
    group.machine.recover(&recovery(&[(META, reborn(2, 40)), (RaftGroupId(9), newer)]));
    group.lead(MetaCommand::BootStarted { member: MemberId(2), boot: BootId(201) });
    group.reload();
    group
}

fn declare_orders(group: &mut Group<MetaMachine>, arguments: Arguments) -> MetaReply {
    let (vhost, name, session) = ("/".to_owned(), "orders".to_owned(), SessionId { boot: BootId(201), conn: 1 });
    let (durable, exclusive, auto_delete) = (true, false, false);
    answer(group, MetaCommand::DeclareQueue { vhost, name, durable, exclusive, auto_delete, arguments, session })
}

#[test]
fn an_adopted_queue_gets_the_arguments_of_its_next_declaration() {
    let mut group = with_adopted_orders();
    let arguments =
        || Arguments::from([("x-queue-type", Value::string("quorum")), ("x-delivery-limit", Value::I32(5))]);
    let declared = MetaReply::QueueDeclared { queue: QueueId(12), created: false };
    assert_eq!(declare_orders(&mut group, arguments()), declared);
    assert_eq!(group.machine.queue(QueueId(12)).expect("the queue").arguments, arguments());
    assert_eq!(declare_orders(&mut group, arguments()), declared);
    // After this declaration, later ones are compared with it, as for any other queue.
    let other = declare_orders(&mut group, Arguments::default());
    assert!(matches!(&other, MetaReply::Refused { refusal } if refusal.code == 406), "{other:?}");
}

#[test]
fn a_declaration_that_contradicts_an_adopted_queue_is_refused() {
    let mut group = with_adopted_orders();
    let reply = declare_orders(&mut group, Arguments::from([("x-delivery-limit", Value::I32(6))]));
    let MetaReply::Refused { refusal } = reply else { panic!("{reply:?}") };
    let text = "inequivalent arg 'x-delivery-limit' for queue 'orders' in vhost '/': received 6 but current is 5";
    assert_eq!((refusal.code, refusal.text.as_str()), (406, text));
    assert!(group.machine.queue(QueueId(12)).expect("the queue").arguments.is_empty(), "nothing was taken");
}

fn answer(group: &mut Group<MetaMachine>, command: MetaCommand) -> MetaReply {
    let effects = group.send(BootId(201), vec![command]);
    let reply = effects.into_iter().find_map(|effect| match effect {
        MetaEffect::Reply { reply, .. } => Some(reply),
        _ => None,
    });
    reply.expect("a reply")
}

/// Of four members, 2 and 3 are left. Member 2 was about to leave the cluster, and has the copies of group 0 and of a
/// queue's group.
fn left_with_a_leaving_source() -> (Group<MetaMachine>, RaftGroupId) {
    let mut group = cluster();
    let (_, id) = declare(&mut group, "kept");
    group.lead(MetaCommand::AddMember { member: member(4) });
    assert_eq!(answer(&mut group, MetaCommand::RetireMember { member: MemberId(2) }), MetaReply::Done);
    let members = BTreeSet::from([MemberId(2), MemberId(3)]);
    group.machine.recover(&Recovery { members, ..recovery(&[(META, reborn(2, 40)), (id, reborn(2, 8))]) });
    assert_eq!(group.machine.member(MemberId(2)).unwrap().lifecycle, MemberLifecycle::Leaving);
    group.lead(MetaCommand::BootStarted { member: MemberId(2), boot: BootId(201) });
    (group, id)
}

#[test]
fn a_retired_member_hands_over_the_only_replica_before_it_leaves() {
    let (mut group, id) = left_with_a_leaving_source();
    let seeded = replica(3, SEEDED_GENERATION);
    for id in [META, id] {
        let info = group.machine.group(id).expect("a group");
        assert_eq!(info.voters, [replica(2, SOURCE_GENERATION)], "group {id}");
        assert_eq!((&info.target.voters, info.target.preferred_leader), (&vec![seeded], MemberId(3)), "group {id}");
    }
    let follows = &group.machine.group(META).unwrap().target.learners;
    assert_eq!(*follows, [replica(2, SOURCE_GENERATION)], "it follows group 0 to the end");
    let settled = |group, learners| MetaCommand::SetReplicas { group, voters: vec![seeded], learners, changed_at: 100 };
    group.lead(settled(id, vec![]));
    group.lead(settled(META, vec![replica(2, SOURCE_GENERATION)]));
    assert_eq!(answer(&mut group, MetaCommand::RetireMember { member: MemberId(2) }), MetaReply::Done);
    assert!(group.machine.group(META).unwrap().target.replica_on(MemberId(2)).is_none());
}

#[test]
fn a_blank_disk_takes_over_the_only_replica_of_a_leaving_member() {
    let (mut group, id) = left_with_a_leaving_source();
    let blank = NewMember { uuid: "uuid-blank".into(), boot: Some(BootId(601)), ..member(3) };
    let reply = answer(&mut group, MetaCommand::AddMember { member: blank });
    assert_eq!(reply, MetaReply::MemberAdded { member: MemberId(6) });
    assert_eq!(group.machine.member(MemberId(3)).unwrap().lifecycle, MemberLifecycle::Replaced { by: MemberId(6) });
    for id in [META, id] {
        let voters = &group.machine.group(id).expect("a group").target.voters;
        assert_eq!(voters.iter().map(|replica| replica.member).collect::<Vec<_>>(), [MemberId(6)], "group {id}");
    }
}

#[test]
fn the_only_replica_stays_on_a_leaving_member_until_another_joins() {
    let (mut group, id) = left_with_a_leaving_source();
    group.machine.recover(&recovery(&[(META, reborn(2, 40)), (id, reborn(2, 8))]));
    let voters = |group: &Group<MetaMachine>| {
        let target = &group.machine.group(id).expect("a group").target.voters;
        target.iter().map(|replica| replica.member).collect::<Vec<_>>()
    };
    assert_eq!(voters(&group), [MemberId(2)]);
    let blank = NewMember { uuid: "uuid-blank".into(), boot: Some(BootId(601)), ..member(1) };
    group.lead(MetaCommand::AddMember { member: blank });
    assert_eq!(voters(&group), [MemberId(6)]);
}

/// The only disk that is left has lost an entry, and also the contents of a message that is older than its checkpoint.
#[test]
fn a_recovered_queue_continues_after_a_lost_entry() {
    let mut group = Group::new(QueueMachine::new());
    group.lead(create());
    for body in ["a", "b", "c"] {
        group.send(HOME, vec![publish(body)]);
    }
    let lost = group.batch(HOME, vec![publish("in the lost entry")]);
    let next = group.batch(HOME, vec![subscribe(consumer(1), 1), publish("d")]);
    let mut whole = group.machine.clone();
    group.machine.continue_after_loss();
    group.apply(std::slice::from_ref(&next));
    let waiting = group.machine.messages(QUEUE).expect("the queue");
    assert_eq!(waiting.len(), 4, "what comes after the gap counts");
    let first = waiting[0].0.index;
    assert_eq!(group.machine.lose(&BTreeSet::from([first])), BTreeMap::from([(QUEUE, 1)]));
    let left: Vec<u64> = group.machine.messages(QUEUE).expect("the queue").iter().map(|(at, _)| at.index).collect();
    assert_eq!(left, waiting[1..].iter().map(|(at, _)| at.index).collect::<Vec<_>>());
    assert_eq!(group.machine.live_indexes(), left);
    // Without a forced recovery, commands after a gap are not applied.
    let meta = holdfast_machines::ApplyMeta { index: 99, term: 1 };
    whole.apply(&meta, &Group::<QueueMachine>::payload(&[next]), &mut Vec::new()).expect("an entry");
    assert_eq!(whole.stats(QUEUE).expect("the queue").ready, 3, "{lost:?} has to come first");
}

/// The best copy that is left is a replica without the older messages. Members go on running during the recovery.
#[test]
fn a_queue_recovered_from_a_partial_replica_keeps_its_consumers() {
    let mut group = Group::new(QueueMachine::new());
    group.lead(create());
    group.send(HOME, vec![publish("old"), publish("old, too")]);
    group.send(HOME, vec![publish("older than the copy, and out")]);
    group.send(HOME, vec![subscribe(consumer(1), 2)]);
    group.send(HOME, vec![publish("new"), publish("newer")]);
    let before = group.machine.messages(QUEUE).expect("the queue");
    let missing_up_to = before[2].0.index;
    assert_eq!(group.machine.stats(QUEUE).expect("the queue").unacked, 2);
    assert_eq!(group.machine.messages_in(&|at| at <= missing_up_to), 3);
    let last_seq = group.machine.last_seq(HOME);
    group.machine = group.machine.clone().in_incarnation(2);
    assert_eq!(group.machine.continue_without(&|at| at <= missing_up_to), BTreeMap::from([(QUEUE, 3)]));
    assert_eq!(group.machine.last_seq(HOME), last_seq, "its gateway goes on where it was");
    let stats = group.machine.stats(QUEUE).expect("the queue");
    assert_eq!(
        (stats.ready, stats.unacked, stats.consumers),
        (0, 2, 1),
        "the consumer has room for both that are left"
    );
    let left = group.machine.deliveries_after(QUEUE, consumer(1), 2, 10).expect("the consumer");
    let indexes: Vec<u64> = left.deliveries.iter().map(|delivery| delivery.message.index).collect();
    assert_eq!(indexes, before[3..].iter().map(|(at, _)| at.index).collect::<Vec<_>>());
    assert!(left.deliveries[0].number > 1_000, "nobody has seen these numbers");
    let restored = QueueMachine::restore(&group.machine.snapshot()).expect("a snapshot");
    assert_eq!(restored.live_indexes(), group.machine.live_indexes());
}

/// Regression: the queue's target had fewer replicas than the declaration asked for. The queue counted as incomplete
/// for ever, and no member could be drained.
#[test]
fn an_adopted_queue_gets_the_replicas_of_its_next_declaration() {
    let mut group = with_adopted_orders();
    for n in 6..=9 {
        let (uuid, name) = (format!("uuid-blank-{n}"), format!("m{n}"));
        group.lead(MetaCommand::AddMember { member: NewMember { uuid, name, ..member(n) } });
    }
    let targets =
        |group: &Group<MetaMachine>| group.machine.group(RaftGroupId(9)).expect("a group").target.voters.len();
    assert_eq!(targets(&group), 3);
    let wanted = [("x-delivery-limit", Value::I32(5)), ("x-quorum-initial-group-size", Value::I32(5))];
    declare_orders(&mut group, Arguments::from(wanted));
    assert_eq!((targets(&group), group.machine.voters_expected(RaftGroupId(9))), (5, 5));
}

/// Makes a second copy of a group, and applies these commands to the first one only. Returns the copy that lacks the
/// entry.
fn with_a_gap(whole: &mut Group<QueueMachine>, lost: Vec<QueueCommand>) -> Group<QueueMachine> {
    let mut damaged = Group::new(whole.machine.clone());
    whole.send(HOME, lost);
    damaged.index = whole.index;
    damaged.machine.continue_after_loss();
    damaged
}

fn send_to_both(groups: [&mut Group<QueueMachine>; 2], command: QueueCommand) {
    let [whole, damaged] = groups;
    let batch = [whole.batch(HOME, vec![command])];
    whole.apply(&batch);
    damaged.apply(&batch);
}

/// A copy that has lost a message would give the later ones to other consumers than those that received them.
/// Regression: an acknowledgement then removed messages that its consumer had never received.
#[test]
fn an_ack_after_a_lost_entry_removes_no_undelivered_message() {
    let mut whole = Group::new(QueueMachine::new());
    whole.lead(create());
    whole.send(HOME, vec![subscribe(consumer(1), 0), subscribe(consumer(2), 0), publish("known"), publish("kept")]);
    let mut damaged = with_a_gap(&mut whole, vec![publish("a")]);
    for body in ["b", "c", "d", "e", "f"] {
        send_to_both([&mut whole, &mut damaged], publish(body));
    }
    send_to_both([&mut whole, &mut damaged], settle(consumer(1), 1, 4, Outcome::Ack));
    send_to_both([&mut whole, &mut damaged], QueueCommand::ChannelClosed { channel: consumer(2).channel });
    send_to_both([&mut whole, &mut damaged], QueueCommand::Purge { queue: QUEUE });
    let waiting = |group: &Group<QueueMachine>| group.machine.messages(QUEUE).expect("the queue").len();
    assert_eq!(
        (waiting(&whole), waiting(&damaged)),
        (0, 6),
        "all but the one that was known to be delivered and acked"
    );
}

#[test]
fn dead_letters_after_a_lost_entry_get_unused_numbers() {
    let mut whole = Group::new(QueueMachine::new());
    let settings = QueueSettings { dead_letters: true, ..QueueSettings::default() };
    whole.lead(QueueCommand::CreateQueue { queue: QUEUE, vhost: "/".into(), name: "q".into(), settings });
    whole.send(HOME, vec![subscribe(consumer(1), 0), publish("a"), publish("b")]);
    let mut damaged = with_a_gap(&mut whole, vec![settle(consumer(1), 1, 1, Outcome::Reject)]);
    send_to_both([&mut whole, &mut damaged], settle(consumer(1), 2, 2, Outcome::Reject));
    let second = whole.machine.dead_letters().nth(1).expect("two");
    damaged.lead(QueueCommand::DeadLettersStored { spans: vec![Span { first: 1, last: second.number }] });
    let left = damaged.machine.dead_letters().next().expect("it waits");
    assert!(left.message == second.message && left.number > second.number, "{left:?}");
}
