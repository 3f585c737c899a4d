//! The backlog of a shovel from an exchange of its own cluster.

use holdfast_engine::admin::AdminAction;
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{Component, LinkCommand};
use holdfast_machines::time::Duration;
use holdfast_shovel::status::State;
use serde_json::json;

use crate::shovels::{HERE, publish, wait_for_messages, wait_for_state};
use crate::test_cluster::{Cluster, Regions, bind, parameter_name};

fn put(cluster: &mut Cluster, key: &str) {
    let value = json!({
        "src-uri": HERE, "src-exchange": "amq.direct", "src-exchange-key": key, "src-prefetch-count": 10,
        "dest-uri": HERE, "dest-exchange": "amq.fanout", "on-unroutable": "hold",
    });
    cluster.put_link(Component::Shovel, "s", value);
}

fn blocked(cluster: Cluster) -> Regions {
    let mut regions = Regions::of(vec![cluster]);
    put(&mut regions[0], "k");
    wait_for_state(&mut regions, State::Running);
    publish(&mut regions[0], ("amq.direct", "k"), 100);
    wait_for_state(&mut regions, State::Blocked);
    regions
}

/// Lets the shovel go on, and checks that just the messages of [`blocked`] arrive.
fn unblock(regions: &mut Regions) {
    let cluster = &mut regions[0];
    let mut client = cluster.client(cluster.first_alive());
    client.declare(cluster, "out");
    client.call(cluster, 1, bind("out", "amq.fanout", ""));
    wait_for_messages(regions, 0, "out", 100);
    regions.run(Duration::from_secs(2));
    assert_eq!(regions[0].take_all("out"), Vec::from_iter((0..100).map(|number| number.to_string())));
}

fn backlog_queues(cluster: &Cluster) -> usize {
    let host = cluster.member(cluster.first_alive()).host().expect("it is in a cluster");
    host.machine(RaftGroupId::META).and_then(|it| it.meta()).expect("the metadata").backlog_queues().count()
}

#[test]
fn the_backlog_lasts_as_long_as_the_shovel() {
    let interruptions: [fn(&mut Cluster); 4] = [
        |cluster| {
            cluster.change_links(LinkCommand::Pause { only: None }).unwrap();
            publish(cluster, ("amq.direct", "k"), 5);
            cluster.run(Duration::from_secs(6));
            cluster.change_links(LinkCommand::Resume { only: None }).unwrap();
        },
        |cluster| {
            put(cluster, "another");
            cluster.run(Duration::from_secs(1));
            publish(cluster, ("amq.direct", "k"), 5);
        },
        |cluster| {
            drop(cluster.change_links(LinkCommand::Restart { name: parameter_name(Component::Shovel, "s") }).unwrap())
        },
        |cluster| cluster.restart_as(cluster.leader_of(RaftGroupId::META).unwrap(), MachineVersion::NEWEST),
    ];
    for interrupt in interruptions {
        let mut regions = blocked(Cluster::ready(3));
        interrupt(&mut regions[0]);
        regions.run(Duration::from_secs(6));
        unblock(&mut regions);
        ["k", "another"].into_iter().for_each(|key| publish(&mut regions[0], ("amq.direct", key), 1));
        wait_for_messages(&mut regions, 0, "out", 1);
        assert_eq!(backlog_queues(&regions[0]), 1);
        let name = parameter_name(Component::Shovel, "s");
        regions[0].change_links(LinkCommand::Delete { name, only_revision: None }).unwrap();
        regions.wait("its queue is deleted", |it| backlog_queues(&it[0]) == 0);
    }
}

#[test]
fn a_pause_that_ends_at_once_leaves_the_shovel_bound() {
    let mut regions = blocked(Cluster::ready(3));
    unblock(&mut regions);
    regions[0].change_links(LinkCommand::Pause { only: None }).unwrap();
    regions[0].change_links(LinkCommand::Resume { only: None }).unwrap();
    regions.run(Duration::from_secs(6));
    publish(&mut regions[0], ("amq.direct", "k"), 1);
    wait_for_messages(&mut regions, 0, "out", 1);
}

#[test]
fn an_upgrade_gives_a_shovel_its_queue_once_it_has_no_backlog() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion(10)]);
    cluster.holds_version = true;
    cluster.restart_as(0, MachineVersion::NEWEST);
    cluster.run(Duration::from_secs(70));
    let mut regions = blocked(cluster);
    regions[0].admin(0, AdminAction::ReleaseMachineVersion).unwrap();
    regions.run(Duration::from_secs(15));
    assert!(regions[0].events.iter().any(|event| event.contains("the cluster uses machine version")));
    assert_eq!(backlog_queues(&regions[0]), 0);
    unblock(&mut regions);
    regions.wait("it has its queue", |it| backlog_queues(&it[0]) == 1);
}
