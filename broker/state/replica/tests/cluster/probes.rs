//! How a leader finds out which entries a follower has.

use std::time::Duration;

use holdfast_machines::ids::MemberId;
use holdfast_replica::HostConfig;

use crate::harness::Cluster;

/// Member 3 does not receive these entries, and rejects the empty append after the next heartbeat. Returns that
/// rejection once the leader has handled it and waits for the answer to its next probe.
fn lose(cluster: &mut Cluster, entries: std::ops::Range<u64>) -> (u64, u64, bytes::Bytes) {
    cluster.rejections = Some(Vec::new());
    cluster.cut.insert((1, 3));
    cluster.put(1, entries);
    cluster.run_us(100);
    cluster.cut.remove(&(1, 3));
    loop {
        cluster.run_us(50);
        let sent = cluster.rejections.as_ref().and_then(|sent| sent.first());
        if let Some(rejection) = sent.filter(|(from, to, _)| (*from, *to) == (3, 1)).cloned() {
            // The rejection takes 500 µs to the leader.
            cluster.run_us(600);
            return rejection;
        }
    }
}

fn matched(cluster: &mut Cluster) -> u64 {
    let peers = cluster.status(1).peers;
    peers.iter().find(|peer| peer.replica.member == MemberId(3)).map_or(0, |peer| peer.matched)
}

/// Tests the workaround for a defect of raft-rs that no release has fixed yet (#557). A late rejection can lower the
/// leader's next index for a follower to an entry that the follower is known to have. The follower's answers then tell
/// the leader nothing new, and the leader sends the same entries for ever.
///
/// A newly committed entry would end this loop, so this test prevents commits.
#[test]
fn a_late_rejection_does_not_stop_replication() {
    // Each message has only one entry. If a repeated message also had an entry that the follower lacks, the follower's
    // answer would tell the leader something new.
    let config = HostConfig { max_append_bytes: 1, slow_disk: Duration::from_secs(60), ..HostConfig::default() };
    let mut cluster = Cluster::with_config(3, 557, config);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(100);
    // No majority can commit: the leader's own disk is stopped, and member 2 is cut off.
    cluster.member(1).stalled = true;
    cluster.cut.extend([(1, 2), (2, 1)]);
    let late = lose(&mut cluster, 0..5);
    cluster.run_ms(300);
    let last = cluster.status(1).last;
    assert_eq!(matched(&mut cluster), last, "it has caught up since");
    assert!(cluster.status(3).commit < last - 2, "and nothing new is committed");

    lose(&mut cluster, 5..6);
    let (from, to, bytes) = late;
    cluster.deliver(from, to, bytes);
    // The answer to the probe is lost.
    cluster.cut.insert((3, 1));
    cluster.run_ms(5);
    cluster.cut.remove(&(3, 1));
    cluster.run_ms(400);
    assert_eq!((matched(&mut cluster), cluster.status(1).last), (last + 1, last + 1));

    cluster.member(1).stalled = false;
    cluster.heal();
    cluster.run_ms(2_000);
    cluster.assert_converged();
    assert_eq!(cluster.status(1).term, 1);
}
