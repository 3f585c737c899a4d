//! Entries that only a newer build can decode.

use bytes::Bytes;

use crate::harness::{Cluster, GROUP};

#[test]
fn an_outdated_replica_stops_at_an_unknown_entry_until_an_upgrade() {
    let mut cluster = Cluster::settled(70);
    cluster.put(1, 0..5);
    cluster.run_ms(100);
    let before = cluster.ledger(3).numbers();
    // The replicas' machine (`Ledger`) cannot decode this command yet.
    cluster.propose(1, Bytes::from_static(&[3, 0, 0, 0, 0, 0, 0, 0, 9])).unwrap();
    cluster.put(1, 5..6);
    let outdated =
        |cluster: &mut Cluster| -> Vec<u64> { (1..=3).filter(|id| cluster.host(*id).is_outdated(GROUP)).collect() };
    // The third replica may not learn that the entry is committed, because both others have stopped.
    cluster.run_until(10_000, |cluster| outdated(cluster).len() >= 2);
    cluster.run_ms(1_000);
    for id in 1..=3 {
        match outdated(&mut cluster).contains(&id) {
            true => assert!(cluster.member(id).quarantined[0].contains("start this member with the image")),
            false => assert_eq!(cluster.ledger(id).numbers(), before, "nobody goes on without it"),
        }
    }
    crate::ledger::learn();
    for id in 1..=3 {
        cluster.crash(id);
        cluster.restart(id);
    }
    cluster.run_until(5_000, |cluster| cluster.leading().is_some());
    cluster.run_ms(1_000);
    assert_eq!(cluster.ledger(3).numbers(), [before, vec![9, 5]].concat());
    cluster.assert_converged();
}
