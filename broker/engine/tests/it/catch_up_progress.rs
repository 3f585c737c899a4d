//! A member that was down for long shows how it catches up.

use holdfast_machines::ids::RaftGroupId;

use crate::test_cluster::Cluster;

#[test]
fn the_log_and_the_health_show_what_is_left_of_a_snapshot() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.fill(0, "q", 1);
    cluster.lead(RaftGroupId(1), 0);
    cluster.kill(2);
    cluster.run_s(3);
    for number in 2..=250 {
        client.publish(&mut cluster, "q", &"x".repeat(20_000));
        client.wait_confirmed(&mut cluster, number);
    }
    cluster.lines.bytes_per_ms.insert(0, 300);
    cluster.restart(2, |_| {});
    let mut left = Vec::new();
    for _ in 0..16 {
        cluster.run_s(1);
        left.extend(cluster.member(2).health().catching_up.map(|progress| progress.entries));
    }
    assert!(left.first() > left.last() && cluster.logged("log entries left in 1 replica") > 1, "{left:?}");
    cluster.lines.bytes_per_ms.insert(0, 100_000);
    cluster.run_s(2);
    assert_eq!(cluster.member(2).health().catching_up, None);
}
