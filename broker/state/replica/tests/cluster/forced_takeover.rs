//! Forced recovery: the remaining copy becomes the first replica of the group's next incarnation.

use holdfast_journal::RaftGroupKey;
use holdfast_machines::ids::{Incarnation, MemberId, ReplicaId};
use holdfast_replica::MembershipChange::AddLearner;
use holdfast_replica::{NextIncarnation, Role, TakeoverError, group_key};

use crate::harness::{Cluster, GROUP, key};
use crate::ledger::{Ledger, put_sized, take};

const FIRST_TERM: u64 = 1 << 33;

pub fn next_incarnation() -> NextIncarnation {
    let key = group_key(GROUP, Incarnation { counter: 2, nonce: 5 });
    NextIncarnation {
        key,
        generation: 7,
        changed_at: 2,
        first_term: FIRST_TERM,
        tail: holdfast_replica::Tail::Doubtful,
    }
}

pub fn begin(cluster: &mut Cluster, id: u64) -> Result<(), TakeoverError> {
    cluster.with(id, |host, now| host.begin_next_incarnation(next_incarnation(), |machine, _| machine, now))
}

fn key_on(cluster: &mut Cluster, id: u64) -> Option<RaftGroupKey> {
    cluster.host(id).key(GROUP)
}

/// Two voters with large messages, some of which are consumed. The leader's disk is lost for good.
pub fn half_of_two(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(2, seed);
    cluster.member(2).disk.mirror();
    cluster.create(&[1, 2], Some(1));
    cluster.run_until(5_000, |cluster| cluster.leading().is_some());
    for number in 0..30 {
        cluster.propose(1, put_sized(number, 100_000)).unwrap();
    }
    cluster.run_ms(200);
    cluster.propose(1, take(5)).unwrap();
    cluster.run_ms(200);
    assert_eq!(cluster.confirmed(), 30);
    cluster.crash(1);
    cluster.suspect(1);
    cluster.run_ms(5_000);
    assert_eq!(cluster.leading(), None, "one of two is no majority");
    cluster
}

fn numbers(cluster: &mut Cluster, id: u64) -> Vec<u64> {
    cluster.ledger(id).numbers()
}

#[test]
fn a_forced_recovery_keeps_all_confirmed_messages() {
    let mut cluster = half_of_two(1);
    begin(&mut cluster, 2).unwrap();
    assert_eq!(cluster.role(2), Role::Forming, "the contents of messages are on their way");
    cluster.run_until(5_000, |cluster| cluster.leading() == Some(2));
    assert_eq!(numbers(&mut cluster, 2), (0..30).collect::<Vec<_>>());
    let status = cluster.status(2);
    assert_eq!((status.key, status.changed_at), (next_incarnation().key, 2));
    assert_eq!(status.voters, [ReplicaId { member: MemberId(2), generation: 7 }]);
    assert!(status.term >= FIRST_TERM);
    for index in cluster.ledger(2).live {
        assert!(cluster.host(2).payload(GROUP, index).is_ok(), "the contents of {index}");
    }
    cluster.put(2, 30..40);
    cluster.run_ms(100);
    assert_eq!(cluster.confirmed(), 40);
    // The old leader comes back after all. Nobody answers it, and it leads nothing.
    cluster.restart(1);
    cluster.run_ms(10_000);
    assert_eq!(key_on(&mut cluster, 1), Some(key()));
    assert!(!cluster.host(1).is_leading(GROUP));
    assert!(cluster.leading() == Some(2));
    // The old leader's member gets a new replica of the new incarnation.
    cluster
        .with(1, |host, now| {
            host.destroy_group(key());
            host.join_group(next_incarnation().key, 8, Ledger::default(), now)
        })
        .unwrap();
    let seeded = ReplicaId { member: MemberId(1), generation: 8 };
    cluster.with(2, |host, _| host.change_membership(GROUP, &AddLearner(seeded))).unwrap();
    cluster.run_until(10_000, |cluster| numbers(cluster, 1).len() == 40);
    cluster.assert_converged();
}

#[test]
fn a_power_loss_during_a_forced_recovery_loses_no_message() {
    let mut seen = (0, 0);
    for writes in [0, 1, 2, 3, 4, 5, 7] {
        let mut cluster = half_of_two(2);
        begin(&mut cluster, 2).unwrap();
        for _ in 0..writes {
            cluster.complete_write(2);
        }
        cluster.crash(2);
        cluster.restart(2);
        if key_on(&mut cluster, 2) == Some(key()) {
            seen.0 += 1;
            cluster.run_ms(100);
            begin(&mut cluster, 2).unwrap();
        } else {
            seen.1 += 1;
            assert_eq!(key_on(&mut cluster, 2), Some(next_incarnation().key), "after {writes} writes");
        }
        cluster.run_until(5_000, |cluster| cluster.leading() == Some(2));
        assert_eq!(numbers(&mut cluster, 2), (0..30).collect::<Vec<_>>(), "after {writes} writes");
        cluster.crash(2);
        cluster.restart(2);
        cluster.run_until(5_000, |cluster| cluster.leading() == Some(2));
        assert_eq!(numbers(&mut cluster, 2), (0..30).collect::<Vec<_>>(), "after {writes} writes and a restart");
    }
    assert!(seen.0 > 1 && seen.1 > 1, "{seen:?}");
}

#[test]
fn an_incarnation_starts_empty_only_where_no_replica_exists() {
    let mut cluster = half_of_two(3);
    let begin = |cluster: &mut Cluster| {
        cluster.with(2, |host, now| host.begin_empty_incarnation(next_incarnation(), Ledger::default(), now))
    };
    assert!(begin(&mut cluster).is_err());
    cluster.with(2, |host, _| host.destroy_group(key()));
    assert_eq!(self::begin(&mut cluster, 2), Err(TakeoverError::NoCopy));
    cluster.truth.confirmed.clear();
    cluster.truth.committed.clear();
    begin(&mut cluster).unwrap();
    cluster.run_until(5_000, |cluster| cluster.leading() == Some(2));
    cluster.put(2, 0..5);
    cluster.run_ms(100);
    cluster.crash(2);
    cluster.restart(2);
    cluster.run_until(5_000, |cluster| cluster.leading() == Some(2));
    assert_eq!(numbers(&mut cluster, 2), (0..5).collect::<Vec<_>>());
}

/// The copy was destroyed after the inventory had found it. The new replica in its place has no entries yet.
#[test]
fn a_forced_recovery_refuses_an_empty_replica() {
    let mut cluster = half_of_two(4);
    let joined = cluster.with(2, |host, now| {
        host.destroy_group(key());
        host.join_group(key(), 3, Ledger::default(), now)
    });
    joined.unwrap();
    cluster.run_ms(100);
    assert_eq!(begin(&mut cluster, 2), Err(TakeoverError::NoCopy));
    assert_eq!(key_on(&mut cluster, 2), Some(key()));
}
