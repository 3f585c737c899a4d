//! Tests which messages a replica may send before its writes are durable. Mistakes here lose data.

use std::time::Duration;

use crate::harness::{Cluster, GROUP, key};
use crate::ledger::put;
use holdfast_journal::{CheckpointStored, MaintenanceReport};
use holdfast_machines::ids::{MemberId, ReplicaId};
use holdfast_replica::{HostConfig, Role};

#[test]
fn a_message_is_confirmed_only_when_on_a_majority_of_disks() {
    let mut cluster = Cluster::settled(1);
    for id in [1, 3] {
        cluster.member(id).stalled = true;
    }
    cluster.put(1, 0..1);
    cluster.run_ms(100);
    // The leader sent the entry immediately, and one follower has it on disk. The leader's own copy does not count yet.
    assert_eq!(cluster.members[&2].disk.log().last(), Some(&(3, 1)));
    assert_eq!(cluster.confirmed(), 0);
    assert_eq!(cluster.status(1).commit, 2);
    cluster.member(1).stalled = false;
    cluster.run_ms(10);
    assert_eq!(cluster.confirmed(), 1);
}

#[test]
fn a_leader_applies_entries_only_when_they_are_on_its_own_disk() {
    let mut cluster = Cluster::settled(2);
    cluster.member(1).stalled = true;
    cluster.put(1, 0..1);
    cluster.run_ms(100);
    assert_eq!(cluster.status(1).commit, 3);
    assert_eq!(cluster.status(1).applied, 2);
    cluster.member(1).stalled = false;
    cluster.run_ms(10);
    assert_eq!(cluster.status(1).applied, 3);
}

#[test]
fn a_follower_acknowledges_an_entry_only_when_it_is_on_disk() {
    let mut cluster = Cluster::settled(3);
    cluster.isolate(3);
    cluster.member(2).stalled = true;
    cluster.put(1, 0..1);
    cluster.run_ms(200);
    assert_eq!(cluster.status(1).peers[1].matched, 2);
    cluster.member(2).stalled = false;
    cluster.run_ms(20);
    assert_eq!(cluster.status(1).peers[1].matched, 3);
}

#[test]
fn a_vote_is_sent_only_when_it_is_on_disk() {
    let mut cluster = Cluster::settled(4);
    cluster.crash(1);
    cluster.member(2).stalled = true;
    cluster.member(3).stalled = true;
    cluster.suspect(1);
    cluster.run_ms(3_000);
    assert_eq!(cluster.leading(), None);
    assert_eq!(cluster.members[&2].disk.hard_state().unwrap().term, 1);
    for id in [2, 3] {
        cluster.member(id).stalled = false;
    }
    cluster.run_until(2_000, |cluster| cluster.leading().is_some());
}

#[test]
fn a_single_voter_sends_nothing_before_its_own_vote_is_on_disk() {
    let mut cluster = Cluster::new(2, 5);
    cluster.create(&[1], Some(1));
    cluster.run_ms(20);
    cluster.with(2, |host, now| host.join_group(crate::harness::key(), 1, Default::default(), now)).unwrap();
    let add = holdfast_replica::MembershipChange::AddLearner(ReplicaId { member: MemberId(2), generation: 1 });
    cluster.with(1, |host, _| host.change_membership(GROUP, &add)).unwrap();
    cluster.run_until(1_000, |cluster| cluster.status(2).leader == Some(MemberId(1)));
    cluster.put(1, 0..3);
    cluster.run_ms(100);
    cluster.crash(1);
    cluster.restart(1);
    cluster.member(1).stalled = true;
    cluster.run_until(2_000, |cluster| cluster.status(1).term == 2);
    let sent = cluster.sent;
    cluster.run_ms(50);
    assert_eq!(cluster.sent, sent, "the leader of term 2 speaks before its vote is durable");
    cluster.crash(1);
    cluster.member(1).stalled = false;
    cluster.restart(1);
    cluster.run_until(2_000, |cluster| cluster.leading() == Some(1));
    cluster.put(1, 3..6);
    cluster.run_ms(500);
    cluster.assert_converged();
}

#[test]
fn late_writes_of_replaced_entries_do_not_make_logs_differ() {
    for seed in 0..30 {
        let mut cluster = Cluster::settled(seed);
        // Member 3 receives entries of term 1 that it cannot write. No other follower gets them.
        cluster.member(3).stalled = true;
        cluster.cut.insert((1, 2));
        cluster.cut.insert((2, 1));
        cluster.put(1, 0..5);
        cluster.run_ms(20);
        cluster.crash(1);
        cluster.suspect(1);
        // There is no leader until member 1 comes back: member 3 has a longer log than member 2, but cannot vote while
        // its disk has stalled. The seed decides whether member 1 had written its new entries before the crash.
        cluster.heal();
        cluster.restart(1);
        cluster.run_ms(2_000);
        let leader = cluster.leading().expect("two members with working disks elect a leader");
        cluster.put(leader, 100..105);
        cluster.run_ms(100);
        // The disk now reports one batch after the other: first the old entries, then those that replaced them.
        for _ in 0..50 {
            cluster.complete_write(3);
            cluster.run_ms(1);
        }
        cluster.member(3).stalled = false;
        cluster.run_ms(1_000);
        cluster.assert_converged();
        let logs: Vec<_> = (1..=3).map(|id| cluster.members[&id].disk.log()).collect();
        assert!(logs.iter().all(|log| *log == logs[0]), "{logs:?}");
    }
}

#[test]
fn a_divergent_log_tail_is_replaced_by_committed_entries() {
    let mut cluster = Cluster::settled(7);
    cluster.put(1, 0..5);
    cluster.run_ms(100);
    cluster.isolate(1);
    cluster.put(1, 50..60);
    cluster.run_ms(10);
    cluster.suspect(1);
    cluster.run_until(2_000, |cluster| matches!(cluster.leading(), Some(2 | 3)));
    let leader = cluster.leading().unwrap();
    cluster.put(leader, 5..9);
    cluster.run_ms(100);
    cluster.heal();
    cluster.hear(1);
    cluster.run_ms(1_000);
    cluster.assert_converged();
    assert_eq!(cluster.ledger(1).numbers(), (0..9).collect::<Vec<_>>());
}

#[test]
fn confirmed_messages_survive_a_power_loss_of_all_members() {
    for seed in 0..20 {
        let mut cluster = Cluster::settled(seed);
        cluster.disk_us = (1_000, 5_000);
        cluster.put(1, 0..50);
        // Small steps, so that the power can fail before the slowest disk has what was confirmed.
        let has_confirmed = (0..1_000).any(|_| {
            cluster.run_us(100);
            cluster.confirmed() > 0
        });
        assert!(has_confirmed, "seed {seed}: nothing was confirmed");
        cluster.put(1, 50..60);
        cluster.run_ms(seed % 5);
        let confirmed: Vec<u64> = (0..cluster.confirmed() as u64).collect();
        for id in 1..=3 {
            cluster.crash(id);
        }
        for id in [2, 3, 1] {
            cluster.restart(id);
            cluster.run_ms(100);
        }
        cluster.run_until(3_000, |cluster| cluster.leading().is_some());
        cluster.run_ms(500);
        cluster.assert_converged();
        let kept = cluster.ledger(1).numbers();
        assert!(kept.starts_with(&confirmed), "seed {seed}: confirmed {confirmed:?}, kept {kept:?}");
    }
}

#[test]
fn payloads_are_read_from_disk_when_the_cache_is_full() {
    let config = holdfast_replica::HostConfig { cache_bytes: 0, ..Default::default() };
    let mut cluster = Cluster::with_config(3, 9, config);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.isolate(3);
    cluster.put(1, 0..300);
    cluster.run_ms(100);
    for index in 3..303 {
        assert_eq!(cluster.host(1).payload(GROUP, index).unwrap(), put(index - 3));
    }
    cluster.heal();
    cluster.run_ms(1_000);
    cluster.assert_converged();
}

#[test]
fn an_unreadable_log_quarantines_only_its_own_group() {
    let mut cluster = Cluster::settled(10);
    cluster.put(1, 0..10);
    cluster.run_ms(100);
    let mut groups = cluster.members[&2].disk.recovered();
    let mut broken = groups.remove(0);
    for entry in &mut broken.entries {
        entry.location.offset = u32::MAX;
    }
    cluster.crash(2);
    let mut sound = broken.clone();
    sound.entries.clear();
    sound.key.group = 99;
    sound.hard_state = sound.hard_state.map(|state| holdfast_journal::HardState { commit: 1, ..state });
    let (now, reader) = (cluster.now, cluster.members[&2].disk.reader.clone());
    let mut host = holdfast_replica::Host::new(Default::default(), MemberId(2), 1, reader, now);
    host.restore_group(broken, now).unwrap();
    host.restore_group(sound, now).unwrap();
    cluster.isolate(2);
    cluster.member(2).host = Some(host);
    cluster.pump(2);
    cluster.run_ms(11_000);
    assert_eq!(cluster.members[&2].quarantined.len(), 1);
    assert_eq!(cluster.role(2), holdfast_replica::Role::Quarantined);
    let other = cluster.host(2).status(holdfast_machines::ids::RaftGroupId(99)).unwrap();
    assert_ne!(other.role, holdfast_replica::Role::Quarantined);
    // The other members still have all entries that are unreadable here.
    cluster.heal();
    cluster.run_until(5_000, |cluster| cluster.role(2) == holdfast_replica::Role::Follower);
}

#[test]
fn a_leader_with_a_damaged_entry_is_replaced_at_once() {
    let config = holdfast_replica::HostConfig { cache_bytes: 0, ..Default::default() };
    let mut cluster = Cluster::with_config(3, 11, config);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.isolate(3);
    cluster.put(1, 0..50);
    cluster.run_ms(100);
    cluster.members[&1].disk.damage(20);
    cluster.heal();
    cluster.run_until(1_000, |cluster| cluster.members[&1].repaired == 1);
    cluster.run_until(800, |cluster| cluster.leading() == Some(2));
    cluster.run_ms(500);
    assert_eq!(cluster.ledger(2).numbers().len(), 50);
    assert_eq!(cluster.ledger(3), cluster.ledger(2));
}

#[test]
fn the_log_is_compacted_only_when_the_new_checkpoint_is_stored() {
    let mut cluster = Cluster::with_config(1, 8, HostConfig { checkpoint_entries: 10, ..HostConfig::default() });
    cluster.create(&[1], Some(1));
    cluster.run_ms(100);
    cluster.member(1).disk.holds_checkpoints = true;
    cluster.put(1, 0..30);
    cluster.run_ms(500);
    let born = (1, 1);
    let known = |cluster: &mut Cluster| (cluster.status(1).checkpoint, cluster.status(1).compacted);
    assert_eq!(known(&mut cluster), born, "nothing is stored yet");
    let report = |cluster: &mut Cluster, checkpoint: CheckpointStored| {
        let maintenance = MaintenanceReport { checkpoints: vec![checkpoint], ..MaintenanceReport::default() };
        cluster.with(1, |host, now| host.handle_maintenance(&maintenance, now));
        cluster.run_ms(500);
    };
    let stored = cluster.member(1).disk.store_checkpoints();
    let [stored] = stored[..] else { panic!("one checkpoint at a time: {stored:?}") };
    report(&mut cluster, CheckpointStored { id: stored.id + 1, ..stored });
    assert_eq!(known(&mut cluster), born, "it may be of an earlier incarnation");
    report(&mut cluster, stored);
    let (checkpoint, compacted) = known(&mut cluster);
    assert!(checkpoint > 1 && compacted == checkpoint, "{checkpoint}, {compacted}");
    report(&mut cluster, stored);
    assert_eq!(known(&mut cluster), (checkpoint, compacted), "it was told once");
}

#[test]
fn the_next_checkpoint_is_taken_after_one_that_did_not_fit() {
    let mut cluster = Cluster::with_config(1, 9, HostConfig { checkpoint_entries: 10, ..HostConfig::default() });
    cluster.create(&[1], Some(1));
    cluster.run_ms(100);
    cluster.member(1).disk.holds_checkpoints = true;
    cluster.put(1, 0..30);
    cluster.run_ms(500);
    let stored = cluster.member(1).disk.store_checkpoints();
    let checkpoints = vec![CheckpointStored { stored: false, ..stored[0] }];
    cluster.with(1, |host, now| {
        host.handle_maintenance(&MaintenanceReport { checkpoints, ..MaintenanceReport::default() }, now)
    });
    assert_eq!(cluster.status(1).checkpoint, 1);
    cluster.member(1).disk.holds_checkpoints = false;
    cluster.put(1, 30..60);
    cluster.run_ms(500);
    assert!(cluster.status(1).checkpoint > 30);
}

#[test]
fn an_idle_group_writes_a_lost_checkpoint_again_once() {
    let mut cluster = Cluster::settled(10);
    cluster.put(1, 0..30);
    cluster.run_ms(100);
    let pinning = MaintenanceReport { pinning: vec![key()], ..MaintenanceReport::default() };
    cluster.with(1, |host, now| host.handle_maintenance(&pinning, now));
    cluster.run_ms(3_000);
    let status = cluster.status(1);
    assert!(status.quiesced && status.checkpoint == status.applied, "{status:?}");
    cluster.member(1).disk.holds_checkpoints = true;
    let lost = MaintenanceReport { lost_checkpoints: vec![key()], ..MaintenanceReport::default() };
    cluster.with(1, |host, now| host.handle_maintenance(&lost, now));
    cluster.run_ms(100);
    let checkpoints = cluster.member(1).disk.store_checkpoints();
    assert_eq!(checkpoints.len(), 1);
    cluster.with(1, |host, now| {
        host.handle_maintenance(&MaintenanceReport { checkpoints, ..MaintenanceReport::default() }, now)
    });
    cluster.run_ms(15_000);
    assert_eq!(cluster.member(1).disk.store_checkpoints(), [], "once is enough");
}

#[test]
fn an_idle_group_retries_a_checkpoint_that_did_not_fit() {
    let mut cluster = Cluster::settled(10);
    cluster.put(1, 0..30);
    cluster.run_ms(100);
    cluster.member(1).disk.holds_checkpoints = true;
    let pinning = MaintenanceReport { pinning: vec![key()], ..MaintenanceReport::default() };
    cluster.with(1, |host, now| host.handle_maintenance(&pinning, now));
    cluster.run_ms(100);
    for _ in 0..2 {
        let stored = cluster.member(1).disk.store_checkpoints();
        let [stored] = stored[..] else { panic!("one checkpoint: {stored:?}") };
        let checkpoints = vec![CheckpointStored { stored: false, ..stored }];
        cluster.with(1, |host, now| {
            host.handle_maintenance(&MaintenanceReport { checkpoints, ..MaintenanceReport::default() }, now)
        });
        cluster.run_ms(9_000);
        assert!(cluster.status(1).quiesced, "nobody wakes it");
        assert_eq!(cluster.member(1).disk.store_checkpoints(), [], "a full disk is left alone for a while");
        cluster.run_ms(2_000);
    }
    let checkpoints = cluster.member(1).disk.store_checkpoints();
    cluster.with(1, |host, now| {
        host.handle_maintenance(&MaintenanceReport { checkpoints, ..MaintenanceReport::default() }, now)
    });
    let status = cluster.status(1);
    assert_eq!((status.checkpoint, status.compacted), (status.last, status.last));
}

/// Regression: the journal reported a log while an older checkpoint of it was under way. The group had no more entries
/// to apply, so it never took the next checkpoint, and its log kept old segments for ever.
#[test]
fn an_idle_group_takes_a_checkpoint_that_became_due_during_the_last_one() {
    let mut cluster = Cluster::settled(10);
    let pinning = MaintenanceReport { pinning: vec![key()], ..MaintenanceReport::default() };
    cluster.member(1).disk.holds_checkpoints = true;
    for numbers in [0..30, 30..60] {
        cluster.put(1, numbers);
        cluster.run_ms(100);
        cluster.with(1, |host, now| host.handle_maintenance(&pinning, now));
    }
    for _ in 0..2 {
        cluster.run_ms(3_000);
        let checkpoints = cluster.member(1).disk.store_checkpoints();
        cluster.with(1, |host, now| {
            host.handle_maintenance(&MaintenanceReport { checkpoints, ..MaintenanceReport::default() }, now)
        });
    }
    let status = cluster.status(1);
    assert!(status.quiesced, "nobody wakes it");
    assert_eq!((status.checkpoint, status.compacted), (status.last, status.last));
}

#[test]
fn an_idle_group_compacts_its_log_once_a_backup_needs_it_no_more() {
    for (is_stored_meanwhile, is_ended_early) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut cluster = Cluster::settled(10);
        cluster.put(1, 0..30);
        cluster.run_ms(3_000);
        let pinning = MaintenanceReport { pinning: vec![key()], ..MaintenanceReport::default() };
        if is_stored_meanwhile {
            cluster.member(1).disk.holds_checkpoints = true;
            cluster.with(1, |host, now| host.handle_maintenance(&pinning, now));
            cluster.run_ms(1_000);
        }
        cluster.with(1, |host, now| host.keep_history(now + Duration::from_secs(5), now));
        let report = match is_stored_meanwhile {
            true => MaintenanceReport {
                checkpoints: cluster.member(1).disk.store_checkpoints(),
                ..MaintenanceReport::default()
            },
            false => pinning,
        };
        cluster.with(1, |host, now| host.handle_maintenance(&report, now));
        cluster.run_ms(1_000);
        assert!(cluster.status(1).compacted < cluster.status(1).last);
        if is_ended_early {
            cluster.with(1, |host, now| host.keep_history(now, now));
        }
        cluster.run_ms(if is_ended_early { 1_000 } else { 5_000 });
        let status = cluster.status(1);
        assert!(
            status.quiesced && status.compacted == status.last,
            "{is_stored_meanwhile} {is_ended_early} {status:?}"
        );
    }
}

/// Encoding millions of messages takes a second. Meanwhile clients wait for the member to start.
#[test]
fn a_restart_takes_no_new_checkpoint_of_a_large_state_for_few_entries() {
    let mut cluster = Cluster::with_config(1, 11, HostConfig { checkpoint_entries: 10, ..HostConfig::default() });
    cluster.create(&[1], Some(1));
    cluster.run_ms(100);
    cluster.put(1, 0..3_000);
    cluster.run_ms(500);
    cluster.put(1, 3_000..3_030);
    cluster.run_ms(500);
    let before = cluster.status(1);
    assert!(before.checkpoint > 1 && before.applied >= before.checkpoint + 20, "{before:?}");
    cluster.crash(1);
    cluster.restart(1);
    cluster.run_until(5_000, |cluster| cluster.leading() == Some(1));
    cluster.run_ms(500);
    assert_eq!(cluster.status(1).checkpoint, before.checkpoint);
}

/// Regression: a checkpoint that was due at the same moment also wrote the new term and vote. The replica then saw
/// nothing left to wait for, and sent its vote before the vote was on disk. After a crash it could have voted again.
#[test]
fn a_vote_written_with_a_checkpoint_is_sent_only_when_it_is_on_disk() {
    let config = HostConfig { background_encode_records: 0, ..HostConfig::default() };
    let mut cluster = Cluster::with_config(3, 27, config);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.put_slowly(1, 0..20);
    cluster.run_ms(100);
    cluster.pause(2);
    cluster.with(1, |host, _| host.transfer_leader(GROUP, MemberId(3))).unwrap();
    cluster.run_us(700);
    // The candidate asks both members for their votes, but only member 2 can answer.
    cluster.cut.insert((1, 3));
    cluster.run_us(2_000);
    assert_eq!(cluster.role(3), Role::Candidate);
    cluster.member(2).stalled = true;
    cluster.member(2).encodes_later = true;
    let pinning = MaintenanceReport { pinning: vec![key()], ..MaintenanceReport::default() };
    cluster.resume_with(2, |host, now| host.handle_maintenance(&pinning, now));
    cluster.run_ms(20);
    assert_eq!(cluster.role(3), Role::Candidate, "the vote is not durable");
    cluster.member(2).stalled = false;
    cluster.run_until(100, |cluster| cluster.role(3) == Role::Leader);
}
