//! `ha-sync-mode: manual`: which new replicas wait until they are synchronised, and for how long.

use crate::support::*;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, Incarnation, MemberId, RaftGroupId, ReplicaId, SessionId};
use holdfast_machines::machine::Machine;
use holdfast_machines::meta::{
    MetaCommand, MetaMachine, NewMember, NewPolicy, PolicyKind, RaftGroupMetadata, RecoveredIncarnation, Recovery,
};

/// The first queue's group.
const QUEUE: RaftGroupId = RaftGroupId(1);

fn member(n: u64) -> NewMember {
    let boot = Some(BootId(n * 100));
    NewMember { uuid: format!("uuid-{n}"), name: format!("m{n}"), boot, ..NewMember::default() }
}

/// A cluster with a queue, under a policy that wants this many replicas and manual synchronisation.
fn queue_of(replicas: i64, members: u64) -> Group<MetaMachine> {
    let mut group = bootstrapped(members, 3, member);
    set_policy(&mut group, replicas, "manual");
    group.lead(MetaCommand::DeclareQueue {
        vhost: "/".into(),
        name: "q".into(),
        durable: true,
        exclusive: false,
        auto_delete: false,
        arguments: Arguments::default(),
        session: SessionId { boot: BootId(100), conn: 1 },
    });
    group
}

fn set_policy(group: &mut Group<MetaMachine>, replicas: i64, sync: &str) {
    let definition = Arguments::from([
        ("ha-mode", Value::string("exactly")),
        ("ha-params", Value::I64(replicas)),
        ("ha-sync-mode", Value::string(sync)),
    ]);
    let policy = NewPolicy { pattern: "q".into(), definition, ..NewPolicy::default() };
    group.lead(MetaCommand::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "p".into(), policy });
}

fn info(group: &Group<MetaMachine>) -> &RaftGroupMetadata {
    group.machine.group(QUEUE).expect("declared")
}

/// The members that should vote, and those whose replicas wait.
fn target(group: &Group<MetaMachine>) -> (Vec<u64>, Vec<u64>) {
    let target = &info(group).target;
    let waiting = target.unsynchronised.iter().map(|member| member.0).collect();
    (target.voters.iter().map(|replica| replica.member.0).collect(), waiting)
}

/// Records that the group has the replicas that it should have.
fn arrive(group: &mut Group<MetaMachine>) {
    let (voters, learners) = (info(group).target.voters.clone(), info(group).target.learners.clone());
    let changed_at = info(group).changed_at + 1;
    group.lead(MetaCommand::SetReplicas { group: QUEUE, voters, learners, changed_at });
}

fn sync(member: Option<u64>) -> MetaCommand {
    MetaCommand::Synchronise { group: QUEUE, member: member.map(MemberId) }
}

/// The replica that this member should hold.
fn replica_on(group: &Group<MetaMachine>, member: u64) -> ReplicaId {
    info(group).target.replica_on(MemberId(member)).expect("wanted")
}

#[test]
fn additional_replicas_follow_without_a_vote_under_a_manual_policy() {
    let mut group = queue_of(1, 4);
    assert_eq!(target(&group), (vec![1], vec![]), "founders never wait");
    set_policy(&mut group, 3, "manual");
    assert_eq!(target(&group), (vec![1], vec![2, 3]));
    let follows: Vec<u64> = info(&group).target.learners.iter().map(|replica| replica.member.0).collect();
    assert_eq!((follows, info(&group).is_settled()), (vec![2, 3], false), "the mover brings them there");
    arrive(&mut group);
    assert!(info(&group).is_settled());
    assert_eq!((info(&group).copies, info(&group).voters.len()), (1, 1), "they count for nothing");
    assert_eq!(group.machine.unsynchronised().collect::<Vec<_>>(), [QUEUE]);
    assert_eq!((group.machine.voters_expected(QUEUE), group.machine.unsettled().any(|id| id == QUEUE)), (1, false));
    set_policy(&mut group, 4, "manual");
    set_policy(&mut group, 2, "manual");
    assert_eq!(target(&group), (vec![1], vec![2]), "fewer are wanted, fewer wait");
    group.reload();
    assert_eq!(group.machine.unsynchronised().collect::<Vec<_>>(), [QUEUE], "it is derived anew from a snapshot");
    set_policy(&mut group, 3, "automatic");
    assert_eq!(target(&group), (vec![1, 2, 3], vec![]), "nobody waits under an automatic policy");
    assert_eq!(group.machine.unsynchronised().count(), 0);
}

/// If waiting replicas counted, a queue that is to get more replicas would refuse every publish until somebody
/// synchronises them.
#[test]
fn unsynchronised_replicas_do_not_raise_the_minimum_of_copies() {
    let mut group = queue_of(1, 3);
    group.lead(MetaCommand::SetDefaultMinInSync { min_in_sync_replicas: 2 });
    let queue = *info(&group).queues.first().expect("the queue");
    assert_eq!(group.machine.min_in_sync_replicas(queue), 1);
    set_policy(&mut group, 3, "manual");
    assert_eq!(group.machine.min_in_sync_replicas(queue), 1);
    set_policy(&mut group, 3, "automatic");
    assert_eq!(group.machine.min_in_sync_replicas(queue), 2);
}

/// A partial replica must never vote. The complete replica that replaces it gets a new generation, so that nobody takes
/// a late message about one replica for a message about the other.
#[test]
fn a_replica_synchronised_on_request_gets_a_new_generation() {
    let mut group = queue_of(1, 4);
    set_policy(&mut group, 4, "manual");
    let waiting: Vec<ReplicaId> = (2..=4).map(|member| replica_on(&group, member)).collect();
    arrive(&mut group);
    group.lead(sync(Some(2)));
    let whole = replica_on(&group, 2);
    assert!(whole.generation > waiting.iter().map(|it| it.generation).max().expect("some"));
    group.lead(MetaCommand::Synchronised { group: QUEUE, replica: waiting[0] });
    assert_eq!(replica_on(&group, 2), whole, "the report is about the former replica");
    group.lead(MetaCommand::Synchronised { group: QUEUE, replica: waiting[1] });
    assert_eq!((target(&group), replica_on(&group, 3)), ((vec![1, 2, 3], vec![4]), waiting[1]));
    assert_eq!(info(&group).target.learners, [waiting[2]]);
    // The replica is no longer wanted, and then wanted again before its group has removed it.
    set_policy(&mut group, 1, "manual");
    assert_eq!(target(&group), (vec![1], vec![]));
    set_policy(&mut group, 4, "automatic");
    assert!(replica_on(&group, 4).generation > whole.generation);
    // A cancelled synchronisation leaves a partial replica, which needs a new generation.
    let whole = replica_on(&group, 4);
    set_policy(&mut group, 4, "manual");
    group.lead(MetaCommand::CancelSynchronise { group: QUEUE });
    assert_eq!(target(&group).1, [2, 3, 4]);
    assert!(replica_on(&group, 4).generation > whole.generation);
    // A damaged replica is replaced by one that also waits.
    let damaged = replica_on(&group, 4);
    group.lead(MetaCommand::RenewReplica { group: QUEUE, replica: damaged });
    assert!(replica_on(&group, 4).generation > damaged.generation);
    assert_eq!(target(&group).1, [2, 3, 4]);
}

#[test]
fn an_unsynchronised_replica_is_replaced_by_a_voter_on_request() {
    let mut group = queue_of(1, 3);
    set_policy(&mut group, 3, "manual");
    group.lead(sync(Some(3)));
    assert_eq!(target(&group), (vec![1, 3], vec![2]));
    assert!(!info(&group).is_settled(), "the mover has something to do");
    group.lead(sync(Some(3)));
    assert_eq!(target(&group), (vec![1, 3], vec![2]), "the same again changes nothing");
    arrive(&mut group);
    assert_eq!(info(&group).copies, 2);
    group.lead(sync(None));
    assert_eq!(target(&group), (vec![1, 2, 3], vec![]));
}

#[test]
fn cancelling_a_synchronisation_keeps_replacements_of_lost_replicas() {
    let mut group = queue_of(2, 4);
    set_policy(&mut group, 4, "manual");
    group.lead(sync(None));
    assert_eq!(target(&group), (vec![1, 2, 3, 4], vec![]));
    let (voters, learner) = (info(&group).voters.clone(), info(&group).target.voters[2]);
    group.lead(MetaCommand::SetReplicas { group: QUEUE, voters, learners: vec![learner], changed_at: 5 });
    group.lead(MetaCommand::CancelSynchronise { group: QUEUE });
    assert_eq!(target(&group), (vec![1, 2], vec![3, 4]));
    assert!(!info(&group).is_settled(), "the learner is to go");
    let voters = info(&group).voters.clone();
    group.lead(MetaCommand::SetReplicas { group: QUEUE, voters, learners: vec![], changed_at: 6 });
    group.lead(sync(Some(3)));
    let again = info(&group).target.replica_on(MemberId(3)).expect("wanted");
    assert!(again.generation > learner.generation, "what was let go never comes back");
    group.lead(MetaCommand::CancelSynchronise { group: QUEUE });
    // A damaged voter is replaced at once: the queue had that copy before.
    group.lead(MetaCommand::RenewReplica { group: QUEUE, replica: ReplicaId::initial_voter(MemberId(2)) });
    assert_eq!(target(&group), (vec![1, 2], vec![3, 4]));
    group.lead(MetaCommand::CancelSynchronise { group: QUEUE });
    assert_eq!(target(&group), (vec![1, 2], vec![3, 4]));
    set_policy(&mut group, 4, "automatic");
    group.lead(MetaCommand::CancelSynchronise { group: QUEUE });
    assert_eq!(target(&group), (vec![1, 2, 3, 4], vec![]), "it is refused where nothing is synchronised by hand");
}

#[test]
fn a_manual_policy_delays_only_additional_replicas() {
    // A blank disk replaces the disk of a voter, and later the disk of a replica that waits.
    let mut group = queue_of(2, 3);
    set_policy(&mut group, 3, "manual");
    group.lead(MetaCommand::AddMember {
        member: NewMember { uuid: "blank".into(), boot: Some(BootId(7)), ..member(2) },
    });
    assert_eq!(target(&group), (vec![1, 4], vec![3]));
    arrive(&mut group);
    group.lead(MetaCommand::AddMember {
        member: NewMember { uuid: "blank, too".into(), boot: Some(BootId(8)), ..member(3) },
    });
    assert_eq!(target(&group), (vec![1, 4], vec![5]), "the new disk waits in the place of the old one");
    arrive(&mut group);
    assert!(group.machine.groups().filter(|(id, _)| *id != RaftGroupId::META).all(|(_, it)| !it.concerns(MemberId(3))));
    // When a member leaves, another one takes over its voter or its waiting replica.
    let mut group = queue_of(2, 5);
    set_policy(&mut group, 3, "manual");
    assert_eq!(target(&group), (vec![1, 2], vec![3]));
    group.lead(MetaCommand::RetireMember { member: MemberId(3) });
    assert_eq!(target(&group), (vec![1, 2], vec![4]), "another member waits in its place");
    group.lead(MetaCommand::RetireMember { member: MemberId(2) });
    let (voters, waiting) = target(&group);
    assert_eq!((voters.len(), waiting.len()), (2, 1), "a copy that goes is replaced: {voters:?} {waiting:?}");
    // The policy names other members, as many as before.
    let mut group = queue_of(2, 4);
    let names = ["m1", "m4"].map(Value::string).to_vec();
    let definition = Arguments::from([
        ("ha-mode", Value::string("nodes")),
        ("ha-params", Value::Array(names)),
        ("ha-sync-mode", Value::string("manual")),
    ]);
    let policy = NewPolicy { pattern: "q".into(), definition, ..NewPolicy::default() };
    group.lead(MetaCommand::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "p".into(), policy });
    assert_eq!(target(&group), (vec![1, 4], vec![]));
}

#[test]
fn a_forced_recovery_restores_only_as_many_replicas_as_before() {
    let mut group = queue_of(2, 3);
    set_policy(&mut group, 3, "manual");
    let recovered = |index| RecoveredIncarnation {
        incarnation: Incarnation { counter: 1, nonce: 9 },
        member: MemberId(1),
        index,
        ..RecoveredIncarnation::default()
    };
    let recovery = Recovery {
        epoch: 2,
        members: [MemberId(1)].into(),
        groups: [(RaftGroupId::META, recovered(50)), (QUEUE, recovered(20))].into(),
        last_group: RaftGroupId(1),
        last_queue: holdfast_machines::ids::QueueId(1),
        last_member: MemberId(3),
    };
    group.machine.recover(&recovery);
    assert_eq!(target(&group), (vec![1], vec![]), "nobody else is there");
    group.lead(MetaCommand::AddMember {
        member: NewMember { uuid: "new 2".into(), boot: Some(BootId(7)), ..member(2) },
    });
    assert_eq!(target(&group), (vec![1, 4], vec![]), "it was lost: it is restored");
    group.lead(MetaCommand::AddMember {
        member: NewMember { uuid: "new 3".into(), boot: Some(BootId(8)), ..member(3) },
    });
    assert_eq!(target(&group), (vec![1, 4], vec![5]), "it had not been there");
    let restored = MetaMachine::restore(&group.machine.snapshot()).expect("a snapshot");
    assert_eq!(restored.digest(), group.machine.digest());
}
