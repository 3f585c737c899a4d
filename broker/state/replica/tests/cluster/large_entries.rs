//! Entries that take longer to arrive than a follower waits for its leader's heartbeats.

use holdfast_replica::HostConfig;

use crate::harness::{Cluster, Way};
use crate::ledger::put_sized;

/// An entry of this size takes three seconds over the slow links.
const LARGE_BYTES: usize = 3_000_000;

/// Regression: the followers received no heartbeat while the large entry was on its way. They elected another leader,
/// and the entry was published again.
#[test]
fn a_large_entry_on_slow_links_causes_no_election() {
    let mut cluster = Cluster::settled(1);
    cluster.thin.extend([(Way::To(2), 1), (Way::To(3), 1)]);
    cluster.propose(1, put_sized(0, LARGE_BYTES)).unwrap();
    cluster.run_until(3_200, |cluster| cluster.confirmed() == 1);
    assert_eq!((cluster.leading(), cluster.status(1).term), (Some(1), 1));
    cluster.run_ms(3_000);
    assert!(cluster.status(1).quiesced && cluster.status(2).quiesced && cluster.status(3).quiesced);
    cluster.assert_converged();
}

/// A leader that does not know which entries a follower has sends one message, and waits for the answer.
///
/// Regression: raft-rs sent the entry again for each answered heartbeat, until the follower had the entry on disk. Even
/// heartbeats that had waited behind the entry had this effect.
#[test]
fn a_large_entry_is_sent_at_most_twice_over_a_slow_link() {
    let mut cluster = Cluster::settled(2);
    cluster.cut.insert((1, 3));
    cluster.propose(1, put_sized(0, LARGE_BYTES)).unwrap();
    cluster.run_ms(100);
    cluster.cut.remove(&(1, 3));
    cluster.thin.insert(Way::To(3), 1);
    let before = cluster.sent_bytes;
    cluster.run_until(4_000, |cluster| cluster.ledger(3).numbers().len() == 1);
    let again = (cluster.sent_bytes - before) as usize;
    assert!(again < LARGE_BYTES * 5 / 2, "{again} bytes were sent for an entry of {LARGE_BYTES}");
    assert_eq!(cluster.status(1).term, 1);
}

/// Regression: a follower that was away lacks entries in every group. The leader read all of them into memory at the
/// same time.
#[test]
fn a_leader_limits_the_bytes_it_reads_for_followers_per_tick() {
    let config =
        HostConfig { cache_bytes: 0, max_append_bytes: 20_000, max_tick_reads: 100_000, ..HostConfig::default() };
    let mut cluster = Cluster::with_config(3, 5, config);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(100);
    cluster.isolate(3);
    for number in 0..200 {
        cluster.propose(1, put_sized(number, 10_000)).unwrap();
        cluster.run_ms(5);
    }
    cluster.heal();
    let mut max = 0;
    for _ in 0..100 {
        let before = cluster.sent_bytes;
        cluster.run_ms(50);
        max = max.max(cluster.sent_bytes - before);
    }
    assert!((100_000..200_000).contains(&max), "{max} bytes between two ticks");
    cluster.assert_converged();
}

#[test]
fn a_leader_commits_while_another_thread_reads_what_a_follower_lacks() {
    let config = HostConfig { cache_bytes: 100_000, max_append_bytes: 20_000, ..HostConfig::default() };
    let mut cluster = Cluster::with_config(3, 5, config);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(100);
    cluster.isolate(3);
    for number in 0..200 {
        cluster.propose(1, put_sized(number, 10_000)).unwrap();
        cluster.run_ms(5);
    }
    cluster.member(1).disk.reader.is_cold.store(true, std::sync::atomic::Ordering::Relaxed);
    cluster.member(1).encodes_later = true;
    cluster.heal();
    cluster.run_ms(1_000);
    let before = cluster.status(1).applied;
    cluster.propose(1, put_sized(200, 10)).unwrap();
    cluster.run_ms(1_000);
    assert!(cluster.status(1).applied > before && cluster.status(3).applied < 100);
    assert!((1..=2).contains(&cluster.member(1).encodings.len()), "heartbeats begin no further readings");
    cluster.encode_now(1);
    cluster.run_ms(2_000);
    cluster.assert_converged();
}

#[test]
fn a_ten_times_longer_log_is_caught_up_in_the_same_slices_and_shows_its_progress() {
    for entries in [60, 600] {
        let config =
            HostConfig { cache_bytes: 0, max_append_bytes: 2_000, max_tick_reads: 10_000, ..HostConfig::default() };
        let mut cluster = Cluster::with_config(3, 5, config);
        cluster.create(&[1, 2, 3], Some(1));
        cluster.run_ms(100);
        cluster.isolate(3);
        for number in 0..entries {
            cluster.propose(1, put_sized(number, 1_000)).unwrap();
            cluster.run_ms(1);
        }
        cluster.run_ms(100);
        cluster.heal();
        let mut left = Vec::new();
        for _ in 0..entries {
            let before = cluster.status(3).applied;
            cluster.run_ms(50);
            assert!(cluster.status(3).applied <= before + 25);
            left.extend(cluster.host(3).entries_to_catch_up());
        }
        assert!(left[0] > entries / 2 && left[left.len() - 1] < 40 && left.iter().rev().is_sorted(), "{left:?}");
        cluster.assert_converged();
    }
}
