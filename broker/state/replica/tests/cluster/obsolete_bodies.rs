//! A replica whose disk cannot hold both its old messages and those of a Raft snapshot.

use holdfast_journal::{MaintenanceReport, Space};
use holdfast_machines::Machine;
use holdfast_machines::ids::MemberId;
use holdfast_replica::{CopyError, MissingPayloads, RaftGroupCopy};

use crate::forced_takeover::next_incarnation;
use crate::harness::{Cluster, GROUP, key};
use crate::ledger::{Ledger, put_sized, take};
use crate::snapshots::{assert_caught_up, chunks, come_back, config};

const MESSAGES: u64 = 80;
const MESSAGE_BYTES: u64 = 1_000;
const VOLUME_BYTES: u64 = 100 * MESSAGE_BYTES;
const LIMIT_BYTES: u64 = 5 * MESSAGE_BYTES;

fn publish(cluster: &mut Cluster, number: u64) {
    cluster.propose(1, put_sized(number, MESSAGE_BYTES as usize - 9)).unwrap();
    cluster.run_ms(5);
}

/// The volumes are 80 % live. Member 3 is isolated, and has missed that the oldest messages were replaced.
fn with_replaced(count: u64) -> Cluster {
    let mut cluster = Cluster::with_config(3, 1, config());
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    (0..MESSAGES).for_each(|number| publish(&mut cluster, number));
    cluster.run_ms(1_000);
    cluster.isolate(3);
    cluster.suspect(3);
    for (number, oldest) in (MESSAGES..MESSAGES + count).zip(cluster.ledger(1).live) {
        cluster.propose(1, take(oldest)).unwrap();
        publish(&mut cluster, number);
    }
    cluster.run_ms(500);
    cluster
}

fn used_bytes(cluster: &Cluster) -> u64 {
    let group = cluster.members[&3].disk.recovered().remove(0);
    let places = group.entries.iter().map(|entry| entry.location).chain(group.bodies.iter().map(|body| body.1));
    places.map(|place| u64::from(place.len)).sum()
}

/// Reports member 3's space as its journal would, and lets a millisecond pass.
fn step(cluster: &mut Cluster, garbage_bytes: u64) {
    let free_bytes = VOLUME_BYTES - used_bytes(cluster) - garbage_bytes;
    assert!(free_bytes >= LIMIT_BYTES, "the copy raises the disk alarm");
    let reserve_bytes = 3 * MESSAGE_BYTES;
    let space =
        Space { total_bytes: VOLUME_BYTES, free_bytes, limit_bytes: LIMIT_BYTES, reserve_bytes, ..Space::default() };
    let report = MaintenanceReport { space: Some(space), ..MaintenanceReport::default() };
    cluster.with(3, |host, now| host.handle_maintenance(&report, now));
    cluster.run_ms(1);
}

fn step_until(cluster: &mut Cluster, is_done: impl Fn(&mut Cluster) -> bool) {
    let is_reached = (0..10_000).any(|_| {
        step(cluster, 0);
        is_done(cluster)
    });
    assert!(is_reached, "not reached:\n{}", cluster.describe());
}

fn catch_up(cluster: &mut Cluster) {
    step_until(cluster, |it| {
        it.leading().is_some_and(|leader| it.host(3).applied(GROUP) == it.host(leader).applied(GROUP))
    });
    assert_caught_up(cluster);
    assert!(!cluster.host(3).awaits_snapshot(GROUP) && cluster.members[&3].quarantined.is_empty());
}

fn return_and_free(cluster: &mut Cluster) {
    come_back(cluster);
    step_until(cluster, |cluster| used_bytes(cluster) < VOLUME_BYTES / 2);
}

#[test]
fn a_full_replica_catches_up_and_copies_only_what_it_lacks() {
    for replaced in [20, 50, MESSAGES] {
        let mut cluster = with_replaced(replaced);
        come_back(&mut cluster);
        catch_up(&mut cluster);
        let state = cluster.ledger(3).snapshot().len().div_ceil(config().snapshot_chunk_bytes) as u64;
        assert_eq!(chunks(&cluster), state + replaced);
    }
}

#[test]
fn a_crash_of_the_replica_or_its_leader_at_any_step_loses_nothing() {
    let mut whole = with_replaced(20);
    come_back(&mut whole);
    // Before and after each write of the replica.
    let (mut moments, mut was_writing) = (Vec::new(), false);
    for steps in 1..1_000 {
        step(&mut whole, 0);
        let is_writing = !whole.members[&3].disk.is_idle();
        moments.extend((std::mem::replace(&mut was_writing, is_writing) || is_writing).then_some(steps));
    }
    assert!(moments.len() > 10 && whole.members[&3].snapshots_installed == 1);
    for steps in moments {
        for victim in [1, 3] {
            let mut cluster = with_replaced(20);
            come_back(&mut cluster);
            (0..steps).for_each(|_| step(&mut cluster, 0));
            cluster.crash(victim);
            cluster.suspect(victim);
            if victim == 3 {
                cluster.restart(3);
                let lacks = cluster.ledger(3).live.iter().any(|index| cluster.host(3).payload(GROUP, *index).is_err());
                assert!(!lacks || cluster.host(3).awaits_snapshot(GROUP), "it has forgotten that it freed bodies");
            }
            catch_up(&mut cluster);
        }
    }
}

#[test]
fn freeing_keeps_term_vote_and_log_but_ends_backups() {
    let mut cluster = with_replaced(50);
    let promises = |cluster: &mut Cluster| {
        let state = cluster.members[&3].disk.hard_state().unwrap();
        (state.term, state.vote, cluster.status(3).last)
    };
    let before = promises(&mut cluster);
    return_and_free(&mut cluster);
    cluster.isolate(3);
    cluster.crash(3);
    cluster.restart(3);
    assert_eq!(promises(&mut cluster), before);
    assert_eq!(cluster.host(3).pin(key(), 0), None);
    let disk = &cluster.members[&3].disk;
    let copy = RaftGroupCopy::<Ledger>::read(disk.recovered().remove(0), &disk.reader).unwrap();
    assert!(matches!(copy.live_payloads(), Err(CopyError::AwaitsSnapshot)));
}

#[test]
fn nothing_is_freed_before_the_checkpoint_is_durable_or_while_the_disk_has_space() {
    let mut cluster = with_replaced(50);
    let before = used_bytes(&cluster);
    cluster.member(3).disk.holds_checkpoints = true;
    come_back(&mut cluster);
    (0..2_000).for_each(|_| step(&mut cluster, 0));
    assert_eq!(used_bytes(&cluster), before);

    let mut roomy = with_replaced(50);
    come_back(&mut roomy);
    roomy.run_until(5_000, |cluster| used_bytes(cluster) > VOLUME_BYTES);
}

#[test]
fn a_backup_that_waits_for_the_replica_does_not_hold_it_up() {
    let mut cluster = with_replaced(50);
    cluster.with(3, |host, now| host.keep_history(now + std::time::Duration::from_secs(60), now));
    come_back(&mut cluster);
    catch_up(&mut cluster);
}

#[test]
fn the_copy_waits_for_garbage_collection() {
    let mut cluster = with_replaced(50);
    return_and_free(&mut cluster);
    (0..10_000).for_each(|_| step(&mut cluster, 50 * MESSAGE_BYTES));
    let sent = chunks(&cluster);
    catch_up(&mut cluster);
    assert!(chunks(&cluster) - sent < 50, "what had arrived is kept");
}

/// The new leader needs member 3 to commit anything, and its own state still lists a message that member 3 has freed.
#[test]
fn a_new_leader_that_has_applied_less_than_the_snapshot_gets_its_quorum() {
    let mut cluster = with_replaced(50);
    let oldest = *cluster.ledger(1).live.first().unwrap();
    cluster.propose(1, take(oldest)).unwrap();
    cluster.run_us(600);
    cluster.cut.insert((1, 2));
    cluster.run_ms(5);
    cluster.cut.retain(|link| *link == (1, 2));
    cluster.hear(3);
    step_until(&mut cluster, |cluster| used_bytes(cluster) < VOLUME_BYTES / 2);
    assert!(cluster.ledger(2).live.contains(&oldest) && cluster.host(3).payload(GROUP, oldest).is_err());
    cluster.crash(1);
    cluster.suspect(1);
    let sent = chunks(&cluster);
    catch_up(&mut cluster);
    assert!(chunks(&cluster) - sent < MESSAGES, "it has copied everything again");
    cluster.with(2, |host, _| host.transfer_leader(GROUP, MemberId(3))).unwrap();
    cluster.run_until(2_000, |cluster| cluster.leading() == Some(3));
}

#[test]
fn a_forced_recovery_is_told_exactly_what_was_freed() {
    let mut cluster = with_replaced(50);
    let kept: Vec<u64> = cluster.ledger(3).live.into_iter().skip(50).collect();
    return_and_free(&mut cluster);
    cluster.crash(1);
    cluster.crash(2);
    // What only they had is lost.
    cluster.truth = Default::default();
    cluster.run_ms(100);
    step(&mut cluster, 0);
    let without = |mut machine: Ledger, missing: &MissingPayloads| {
        machine.live.retain(|index| !missing.contains(*index));
        machine
    };
    cluster.with(3, |host, now| host.begin_next_incarnation(next_incarnation(), without, now)).unwrap();
    cluster.run_until(5_000, |cluster| cluster.leading() == Some(3));
    assert_eq!(cluster.ledger(3).live_indexes(), kept);
    assert_caught_up(&mut cluster);
}
