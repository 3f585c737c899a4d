//! Searches for selected messages: their pace, disks, leaders and versions. `tests/clients` has the cases with real clients.

use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_machines::MachineVersion;
use holdfast_machines::selector::{GROUPS_ARGUMENT, SELECTOR_ARGUMENT};

use crate::paged_out::{assert_serves, on_cold_disks};
use crate::test_cluster::recovery::QUEUE;
use crate::test_cluster::streams::consume_with;
use crate::test_cluster::{Client, Cluster, bind, declare, publish_frames};

fn selector() -> [(&'static str, FieldValue); 1] {
    [(SELECTOR_ARGUMENT, FieldValue::text("wanted"))]
}

/// The match is the only message without a body.
fn publish_match(cluster: &mut Cluster, client: &mut Client, queue: &str) {
    client.publish_headers(cluster, queue, &[("wanted", FieldValue::Bool(true))]);
    cluster.run_s(1);
}

fn fill(cluster: &mut Cluster, queue: &str, is_durable: bool, others: usize) {
    let mut client = cluster.client(0);
    client.call(cluster, 1, declare(queue, is_durable, false));
    client.send_bytes(cluster, publish_frames("", queue, false, "other").repeat(others).into());
    publish_match(cluster, &mut client, queue);
}

#[test]
fn a_long_search_takes_many_rounds_and_lets_a_short_one_pass() {
    for is_durable in [true, false] {
        let cluster = &mut Cluster::ready(1);
        fill(cluster, "long", is_durable, 20_000);
        fill(cluster, "short", is_durable, 10);
        let [mut long, mut short] = ["long", "short"].map(|queue| cluster.reader(0, (queue, "c"), 1, &selector()));
        assert_eq!(short.receive(cluster).body, "");
        assert_eq!(long.bodies_by_consumer(cluster), []);
        assert_eq!(long.receive(cluster).body, "");
    }
}

#[test]
fn a_search_waits_for_a_slow_disk_alone_and_a_new_leader_takes_it_over() {
    for loses_leader in [false, true] {
        let (mut cluster, leader) = on_cold_disks(3, 100);
        let (cluster, gateway) = (&mut cluster, (leader + 1) % 3);
        cluster.slow_reader = Some((leader, Vec::new()));
        let mut consumer = cluster.reader(gateway, ("q", "c"), 1, &selector());
        publish_match(cluster, &mut consumer, "q");
        assert!(cluster.waiting_readings() > 0 && consumer.bodies_by_consumer(cluster).is_empty());
        assert_serves(cluster, leader);
        if loses_leader {
            cluster.lead(QUEUE, gateway)
        } else {
            cluster.go_on_reading()
        }
        assert_eq!(consumer.receive(cluster).body, "");
    }
}

#[test]
fn selectors_wait_for_the_upgrade_and_groups_are_not_refused() {
    let cluster = &mut Cluster::ready_of(vec![MachineVersion(12)]);
    cluster.client(0).declare(cluster, "q");
    let mut binding = bind("q", "amq.topic", "t");
    if let Method::QueueBind { arguments, .. } = &mut binding {
        *arguments = FieldTable::from_entries(selector()).expect("a short name");
    }
    for method in [binding, consume_with("q", "c", false, &selector())] {
        let response = cluster.client(0).call(cluster, 1, method);
        assert!(format!("{response:?}").contains("finish the upgrade"), "{response:?}");
    }
    cluster.reader(0, ("q", "c"), 1, &[(GROUPS_ARGUMENT, FieldValue::Bool(true))]);
}
