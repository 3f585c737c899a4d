//! Partial replicas, which follow a group without its older messages.

use std::collections::BTreeSet;

use holdfast_machines::ids::{Incarnation, MemberId, ReplicaId};
use holdfast_replica::MembershipChange::{AddLearner, Promote};
use holdfast_replica::{MissingPayloads, NextIncarnation, Role, group_key};

use crate::harness::{Cluster, GROUP, key};
use crate::ledger::{Ledger, put, take};
use crate::snapshots::{chunks, config};

const JOINED: ReplicaId = ReplicaId { member: MemberId(2), generation: 1 };

/// Returns a cluster whose voters have thirty messages. Member 2 has a partial replica without these messages.
fn followed(seed: u64, voters: &[u64]) -> Cluster {
    let mut cluster = Cluster::with_config(3, seed, config());
    cluster.create(voters, Some(1));
    cluster.run_ms(50);
    cluster.put(1, 0..30);
    cluster.run_ms(50);
    cluster.generations.insert(2, JOINED.generation);
    cluster.with(2, |host, now| host.join_partially(key(), JOINED.generation, Ledger::default(), now)).unwrap();
    assert_eq!(cluster.host(2).missing_up_to(GROUP), Some(u64::MAX), "it has got nothing yet");
    cluster.with(1, |host, _| host.change_membership(GROUP, &AddLearner(JOINED))).unwrap();
    follow(&mut cluster);
    cluster
}

fn follow(cluster: &mut Cluster) {
    cluster.run_until(5_000, |cluster| cluster.status(2).applied == cluster.status(1).applied);
    cluster.run_ms(100);
}

/// The numbers of the live messages on member 2: first those with contents, then those without.
fn readable(cluster: &mut Cluster) -> (BTreeSet<u64>, BTreeSet<u64>) {
    let ledger = cluster.ledger(2);
    let live = ledger.messages.iter().filter(|(index, _)| ledger.live.contains(index));
    let (there, missing): (Vec<_>, Vec<_>) =
        live.partition(|(index, _)| cluster.host(2).payload(GROUP, *index).is_ok());
    let numbers = |messages: Vec<&(u64, u64)>| messages.into_iter().map(|(_, number)| *number).collect();
    (numbers(there), numbers(missing))
}

fn lacks(cluster: &mut Cluster) -> bool {
    cluster.host(2).missing_up_to(GROUP).is_some_and(|index| index > 0)
}

fn numbers(range: std::ops::Range<u64>) -> BTreeSet<u64> {
    range.collect()
}

#[test]
fn a_partial_replica_has_only_messages_published_after_it_joined() {
    let mut cluster = followed(1, &[1]);
    assert_eq!(readable(&mut cluster), (numbers(0..0), numbers(0..30)));
    assert!(chunks(&cluster) < 10, "no message was sent");
    cluster.put(1, 30..60);
    follow(&mut cluster);
    assert_eq!(readable(&mut cluster), (numbers(30..60), numbers(0..30)));
    cluster.crash(2);
    cluster.restart(2);
    assert_eq!(cluster.role(2), Role::Learner);
    follow(&mut cluster);
    assert_eq!(readable(&mut cluster), (numbers(30..60), numbers(0..30)));
    // Member 2 is so far behind that it needs a snapshot. The snapshot brings only the messages that are newer than
    // member 2's last entry.
    cluster.isolate(2);
    cluster.suspect(2);
    cluster.put_slowly(1, 60..260);
    cluster.run_ms(200);
    assert!(cluster.status(1).compacted > 100, "{:?}", cluster.status(1));
    cluster.heal();
    cluster.hear(2);
    follow(&mut cluster);
    assert_eq!(cluster.members[&2].snapshots_installed, 2);
    assert_eq!(readable(&mut cluster), (numbers(30..260), numbers(0..30)));
    cluster.crash(2);
    cluster.restart(2);
    follow(&mut cluster);
    assert_eq!(readable(&mut cluster), (numbers(30..260), numbers(0..30)));
    assert!(lacks(&mut cluster));
}

#[test]
fn a_partial_replica_can_lead_when_the_older_messages_are_consumed() {
    let mut cluster = followed(2, &[1]);
    cluster.put(1, 30..40);
    follow(&mut cluster);
    let old: Vec<u64> = cluster.ledger(1).live.into_iter().take(30).collect();
    for index in &old[1..] {
        cluster.propose(1, take(*index)).unwrap();
    }
    follow(&mut cluster);
    assert!(lacks(&mut cluster), "one is left");
    cluster.propose(1, take(old[0])).unwrap();
    follow(&mut cluster);
    assert!(!lacks(&mut cluster));
    cluster.with(1, |host, _| host.change_membership(GROUP, &Promote(JOINED))).unwrap();
    cluster.run_until(2_000, |cluster| cluster.status(2).voters.contains(&JOINED));
    cluster.run_ms(500);
    cluster.with(1, |host, _| host.transfer_leader(GROUP, MemberId(2))).unwrap();
    cluster.run_until(2_000, |cluster| cluster.leading() == Some(2));
    assert_eq!(readable(&mut cluster), (numbers(30..40), numbers(0..0)));
    cluster.put(2, 40..50);
    cluster.run_ms(300);
    assert_eq!((cluster.confirmed(), cluster.ledger(1)), (50, cluster.ledger(2)));
}

/// Regression: the replica reported that it lacked nothing when the snapshot was only in memory. It could have become a
/// voter, and could have lost entries in a crash.
#[test]
fn a_partial_replica_is_complete_only_when_its_snapshot_is_on_disk() {
    let mut cluster = Cluster::with_config(2, 5, config());
    cluster.create(&[1], Some(1));
    cluster.run_ms(50);
    cluster.with(2, |host, now| host.join_partially(key(), JOINED.generation, Ledger::default(), now)).unwrap();
    cluster.run_ms(50);
    cluster.with(1, |host, _| host.change_membership(GROUP, &AddLearner(JOINED))).unwrap();
    while chunks(&cluster) == 0 {
        cluster.run_us(100);
    }
    cluster.member(2).stalled = true;
    cluster.run_until(2_000, |cluster| cluster.status(2).applied > 0);
    assert!(lacks(&mut cluster), "there are no messages, but nothing is on its disk yet");
    cluster.crash(2);
    cluster.put(1, 0..10);
    cluster.run_ms(50);
    cluster.member(2).stalled = false;
    cluster.restart(2);
    follow(&mut cluster);
    assert_eq!((readable(&mut cluster), lacks(&mut cluster)), ((numbers(0..0), numbers(0..10)), true));
}

/// A voter's disk has lost a message. Only the other voter, which is down, still has it. The partial replica never had
/// that message, and must not report that nobody needs it.
#[test]
fn a_partial_replica_does_not_report_older_messages_as_unneeded() {
    let mut cluster = followed(3, &[1, 3]);
    for id in [1, 3] {
        cluster.crash(id);
    }
    let third: Vec<u64> = cluster.member(3).disk.log().iter().map(|(index, _)| *index).collect();
    let lost = third[10];
    cluster.member(3).disk.lose(&[lost]);
    cluster.restart(3);
    cluster.run_ms(3_000);
    assert_eq!(cluster.role(3), Role::Quarantined, "it waits for the one that has it");
    cluster.restart(1);
    cluster.run_until(5_000, |cluster| cluster.leading().is_some());
    cluster.run_ms(500);
    assert!(cluster.host(3).payload(GROUP, lost).is_ok());
}

#[test]
fn a_forced_recovery_from_a_partial_replica_keeps_its_messages() {
    let mut cluster = followed(4, &[1]);
    cluster.put(1, 30..60);
    follow(&mut cluster);
    cluster.crash(1);
    cluster.suspect(1);
    cluster.run_ms(3_000);
    assert_eq!(cluster.leading(), None, "it never votes");
    let incarnation = NextIncarnation {
        key: group_key(GROUP, Incarnation { counter: 2, nonce: 5 }),
        generation: 7,
        changed_at: 2,
        first_term: 1 << 33,
        tail: holdfast_replica::Tail::Doubtful,
    };
    let without = |mut machine: Ledger, missing: &MissingPayloads| {
        machine.live.retain(|index| !missing.contains(*index));
        machine
    };
    cluster.with(2, |host, now| host.begin_next_incarnation(incarnation, without, now)).unwrap();
    cluster.run_until(5_000, |cluster| cluster.leading() == Some(2));
    assert_eq!(readable(&mut cluster), (numbers(30..60), numbers(0..0)));
    assert!(!lacks(&mut cluster));
    cluster.propose(2, put(60)).unwrap();
    cluster.run_ms(100);
    cluster.crash(2);
    cluster.restart(2);
    cluster.run_until(5_000, |cluster| cluster.leading() == Some(2));
    assert_eq!(readable(&mut cluster), (numbers(30..61), numbers(0..0)));
}
