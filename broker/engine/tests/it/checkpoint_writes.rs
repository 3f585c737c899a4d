//! The checkpoints of a stream take a fixed share of the writes.

use crate::test_cluster::Cluster;

/// The stream's state grows with each entry. Without spacing, it would be written every 100 entries.
#[test]
fn checkpoints_take_under_15_percent_at_one_and_ten_times_the_size() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.stream("s", &[]);
    let (body, mut published) = ("x".repeat(200), 0);
    for size in [400, 4000] {
        while published < size {
            published += 1;
            client.publish(&mut cluster, "s", &body);
            client.wait_confirmed(&mut cluster, published);
        }
        let percent = cluster.disk(0).checkpoint_percent();
        assert!((1..15).contains(&percent), "{percent} % after {size} entries");
    }
}
