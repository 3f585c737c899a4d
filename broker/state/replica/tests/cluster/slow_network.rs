//! Leaders whose entries reach their followers late.

use std::time::Duration;

use crate::harness::{Cluster, Way};
use crate::ledger::put_sized;
use crate::repair::without_its_vote;

/// Publishes a message of a kilobyte every 10 ms, and calls `look` after each. At most one member may send effects at
/// any time.
fn publish(cluster: &mut Cluster, numbers: &mut u64, for_ms: u64, mut look: impl FnMut(&mut Cluster)) {
    for _ in 0..for_ms / 10 {
        let leader = cluster.leading().unwrap_or(1);
        let _ = cluster.propose(leader, put_sized(*numbers, 1_000));
        *numbers += 1;
        cluster.run_ms(10);
        let alive = cluster.alive();
        assert!(alive.into_iter().filter(|id| cluster.may_emit(*id)).count() <= 1, "{}", cluster.describe());
        look(cluster);
    }
}

/// Regression: the followers received the leader's heartbeats, and did not replace it. All publishers waited for
/// seconds while its link was slow.
#[test]
fn a_leader_behind_a_slow_link_hands_over_its_leadership() {
    let mut cluster = Cluster::settled(7);
    cluster.run(Duration::from_secs(10));
    // Sending a message to both followers takes 20 ms.
    cluster.thin.insert(Way::From(1), 10);
    let mut numbers = 0;
    publish(&mut cluster, &mut numbers, 4_000, |_| {});
    assert!(matches!(cluster.leading(), Some(2 | 3)), "{:?}", cluster.leading());
    let before = cluster.confirmed();
    publish(&mut cluster, &mut numbers, 1_000, |_| {});
    assert!(cluster.confirmed() >= before + 98, "{} of the last 100", cluster.confirmed() - before);
}

/// A leader behind a slow link names one follower as its successor, but the other follower has a longer log and refuses
/// to vote for it. Regression: the other follower then waited for its election timeout instead of starting an election
/// immediately.
#[test]
fn a_successor_with_a_shorter_log_is_replaced_without_a_timeout() {
    for seed in 0..5 {
        let mut cluster = Cluster::settled(seed);
        cluster.run(Duration::from_secs(10));
        cluster.delay_us = (150_000, 150_000);
        cluster.thin.insert(Way::From(1), 10);
        let (mut numbers, mut without, mut longest) = (0, 0, 0);
        publish(&mut cluster, &mut numbers, 10_000, |cluster| {
            without = if cluster.leading().is_some() { 0 } else { without + 10 };
            longest = longest.max(without);
        });
        assert_eq!(cluster.member(1).led.len(), 1, "seed {seed}: it did not come back");
        assert!(longest <= 1_200, "seed {seed}: nobody led for {longest} ms");
    }
}

/// Regression: the leader gave up its leadership although no other member could be elected. Each time there was no
/// leader for a second.
#[test]
fn a_leader_behind_a_slow_link_stays_if_no_other_can_be_elected() {
    let mut cluster = without_its_vote(7);
    cluster.run(Duration::from_secs(10));
    cluster.thin.insert(Way::To(2), 20);
    let mut numbers = 100;
    publish(&mut cluster, &mut numbers, 30_000, |_| {});
    assert_eq!((cluster.leading(), cluster.status(1).term), (Some(1), 1));
}

/// Regression: each leader was replaced after six seconds by one whose links were just as slow. Transfers to new
/// replicas started from the beginning each time.
#[test]
fn leadership_changes_become_rare_when_all_links_are_slow() {
    let mut cluster = Cluster::settled(3);
    cluster.thin.extend((1..=3).map(|id| (Way::From(id), 20)));
    publish(&mut cluster, &mut 0, 240_000, |_| {});
    let terms: usize = (1..=3).map(|id| cluster.member(id).led.len()).sum();
    assert!((3..=14).contains(&terms), "{terms} in four minutes");
}
