//! Groups that have lost their majority for good continue in a new incarnation, which a command to the metadata
//! begins.

use crate::support::*;
use holdfast_machines::Machine;
use holdfast_machines::ids::{BootId, Incarnation, MemberId, QueueId, RaftGroupId, ReplicaId, SessionId};
use holdfast_machines::meta::{
    Change, FROM_A_COPY, FROM_NOTHING, MetaCommand, MetaEffect, MetaMachine, MetaReply, NewMember, NextIncarnation,
    Placement, RaftGroupMetadata,
};

fn member(n: u64) -> NewMember {
    let (uuid, name, address) = (format!("uuid-{n}"), format!("m{n}"), format!("m{n}:5680"));
    NewMember { uuid, name, zone: String::new(), address, boot: Some(BootId(n * 100)) }
}

/// Three members, with two replicas for each queue, the first of them on member 1.
fn cluster() -> Group<MetaMachine> {
    bootstrapped(3, 2, member)
}

fn declare(group: &mut Group<MetaMachine>, name: &str) -> (QueueId, RaftGroupId) {
    let session = SessionId { boot: BootId(100), conn: 1 };
    group.lead(declare_queue(name, session));
    let (queue, info) = group.machine.queue_named("/", name, session).expect("a queue");
    match info.placement {
        Placement::Replicated { group } => (queue, group),
        Placement::Transient { .. } => panic!("transient"),
    }
}

fn info(group: &Group<MetaMachine>, id: RaftGroupId) -> RaftGroupMetadata {
    group.machine.group(id).expect("a group").clone()
}

fn next(group: &Group<MetaMachine>, id: RaftGroupId, member: u64) -> NextIncarnation {
    NextIncarnation {
        group: id,
        ended: info(group, id).incarnation,
        nonce: 7,
        member: MemberId(member),
        is_empty: false,
    }
}

/// Begins these incarnations. Returns the reply to the gateway, and the groups that are reported as changed.
fn begin(group: &mut Group<MetaMachine>, incarnations: Vec<NextIncarnation>) -> (MetaReply, Vec<RaftGroupId>) {
    let effects = group.send(BootId(100), vec![NextIncarnation::command(incarnations)]);
    let reply = effects.iter().find_map(|effect| match effect {
        MetaEffect::Reply { reply, .. } => Some(reply.clone()),
        _ => None,
    });
    let changed = effects.iter().filter_map(|effect| match effect {
        MetaEffect::Changed { change: Change::GroupChanged { group } } => Some(*group),
        _ => None,
    });
    (reply.expect("a reply"), changed.collect())
}

fn refusal(reply: MetaReply) -> u16 {
    match reply {
        MetaReply::Refused { refusal } => refusal.code,
        other => panic!("not refused: {other:?}"),
    }
}

#[test]
fn the_next_incarnation_starts_with_the_survivor_as_only_voter() {
    let mut group = cluster();
    let (queue, id) = declare(&mut group, "orders");
    let before = info(&group, id);
    let survivor = before.voters[1].member;
    let incarnation = next(&group, id, survivor.0);
    assert_eq!(begin(&mut group, vec![incarnation]), (MetaReply::Done, vec![id]));
    let after = info(&group, id);
    assert_eq!(after.incarnation, Incarnation { counter: 2, nonce: 7 });
    assert_eq!((after.changed_at, after.first_leader), (FROM_A_COPY, survivor));
    assert_eq!(after.voters, [ReplicaId { member: survivor, generation: before.last_generation + 1 }]);
    assert_eq!(after.target.voters.len(), 2, "it is to have as many replicas as before");
    assert!(after.target.replicas().all(|replica| replica.generation > before.last_generation));
    assert!(before.replicas().all(|replica| !after.knows(replica)), "nobody takes an old replica for a new one");
    assert_eq!((after.queues, after.copies), ([queue].into(), before.copies));
    assert!(group.machine.unsettled().any(|unsettled| unsettled == id), "the mover is to go on");
    let digest = group.machine.digest();
    group.reload();
    assert_eq!(group.machine.digest(), digest);
}

#[test]
fn a_group_without_a_replica_starts_empty_in_the_next_incarnation() {
    let mut group = cluster();
    let (_, id) = declare(&mut group, "orders");
    let incarnation = NextIncarnation { is_empty: true, ..next(&group, id, 3) };
    assert_eq!(begin(&mut group, vec![incarnation]).0, MetaReply::Done);
    assert_eq!(info(&group, id).changed_at, FROM_NOTHING);
    assert_eq!(info(&group, id).voters.len(), 1);
}

#[test]
fn a_recovery_plan_for_an_earlier_incarnation_is_refused() {
    let mut group = cluster();
    let (_, id) = declare(&mut group, "orders");
    let (_, other) = declare(&mut group, "bills");
    let (first, stale) = (next(&group, id, 1), NextIncarnation { nonce: 8, ..next(&group, id, 2) });
    begin(&mut group, vec![first]);
    let begun = info(&group, id);
    assert_eq!(begin(&mut group, vec![first]), (MetaReply::Done, vec![]));
    let incarnations = vec![next(&group, other, 1), stale];
    assert_eq!(refusal(begin(&mut group, incarnations).0), 406);
    assert_eq!(info(&group, id), begun);
    assert_eq!(info(&group, other).incarnation.counter, 1, "all or none");
}

#[test]
fn unknown_groups_and_members_begin_no_incarnation() {
    let mut group = cluster();
    let (_, id) = declare(&mut group, "orders");
    let meta = NextIncarnation { group: RaftGroupId::META, ..next(&group, id, 1) };
    let unknown = NextIncarnation { group: RaftGroupId(99), ..meta };
    for (incarnation, code) in [(meta, 404), (unknown, 404), (next(&group, id, 9), 404)] {
        assert_eq!(refusal(begin(&mut group, vec![incarnation]).0), code, "{incarnation:?}");
    }
    let blank = NewMember { uuid: "uuid-blank".into(), boot: Some(BootId(900)), ..member(2) };
    group.lead(MetaCommand::AddMember { member: blank });
    let replaced = next(&group, id, 2);
    assert_eq!(refusal(begin(&mut group, vec![replaced]).0), 406, "its disk is gone");
}

#[test]
fn a_late_membership_record_of_the_old_incarnation_is_ignored() {
    let mut group = cluster();
    let (_, id) = declare(&mut group, "orders");
    let before = info(&group, id);
    let incarnation = next(&group, id, 1);
    begin(&mut group, vec![incarnation]);
    let begun = info(&group, id);
    let late = MetaCommand::SetReplicas { group: id, voters: before.voters, learners: vec![], changed_at: 500 };
    group.lead(late);
    assert_eq!(info(&group, id), begun);
    let spread = begun.target.voters.clone();
    let record = MetaCommand::SetReplicas { group: id, voters: spread.clone(), learners: vec![], changed_at: 40 };
    group.lead(record);
    assert_eq!((info(&group, id).voters, info(&group, id).changed_at), (spread, 40));
}
