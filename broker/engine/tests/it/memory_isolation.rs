//! A shared memory limit restricts the tenants that have filled it, and other virtual hosts go on.

use holdfast_amqp_codec::Method;
use holdfast_engine::admin::{
    AdminAction, AdminReply, ImportedObject, ManagementAction, ManagementReply, PermissionRecord,
};
use holdfast_engine::{Budgets, Input, Memory};
use holdfast_machines::MachineVersion;
use holdfast_machines::time::Duration;

use crate::test_cluster::{Client, Cluster, declare};

const MIB: usize = 1 << 20;

fn with_shop(mut cluster: Cluster) -> Cluster {
    let [configure, write, read] = [".*"; 3].map(String::from);
    let grant = PermissionRecord { vhost: "shop".into(), user: "guest".into(), configure, write, read };
    for action in [ManagementAction::PutVhost { name: "shop".into() }, ManagementAction::SetPermissions(grant)] {
        assert_eq!(cluster.admin(0, AdminAction::Manage(action)), Ok(AdminReply::Done));
    }
    cluster
}

/// A client whose virtual host has the transient queue `t`.
fn client(cluster: &mut Cluster, at: usize, vhost: &str) -> Client {
    let mut client = cluster.connect(at);
    client.log_in(cluster, "guest", "guest", vhost);
    client.open_channel(cluster, 1);
    client.call(cluster, 1, declare("t", false, false));
    client
}

fn enters(cluster: &mut Cluster, vhost: &str) -> bool {
    let mut client = cluster.connect(0);
    let is_in = client.try_log_in(cluster, "guest", "guest", vhost) == Method::ConnectionOpenOk {};
    if !is_in {
        client.drop_connection(cluster);
    }
    is_in
}

/// Returns whether the client is still read afterwards.
fn publishes(cluster: &mut Cluster, client: &mut Client, bytes: usize) -> bool {
    for bytes in [bytes, 1] {
        client.publish_in_frames(cluster, "t", &"x".repeat(bytes));
        cluster.run(Duration::from_secs(1));
    }
    !cluster.paused.contains(&(client.at, client.conn))
}

fn uses_mib(cluster: &mut Cluster, used: u64) {
    cluster.input(0, Input::Memory(Memory { used_bytes: used << 20, high_watermark_bytes: 16 << 20, limit_bytes: 0 }));
    cluster.run(Duration::from_secs(1));
}

#[test]
fn a_memory_alarm_blocks_the_vhost_that_has_caused_it_until_the_reserve_is_used_up() {
    for (build, spares_others) in [(MachineVersion::NEWEST, true), (MachineVersion(10), false)] {
        let cluster = &mut with_shop(Cluster::ready_of(vec![build, MachineVersion::NEWEST]));
        let mut filler = client(cluster, 0, "/");
        assert!(publishes(cluster, &mut filler, 5 * MIB));
        let (mut same, mut other) = (client(cluster, 1, "/"), client(cluster, 1, "shop"));
        for (used, expected) in
            [(17, [false, spares_others]), (21, [false, false]), (17, [false, spares_others]), (9, [true, true])]
        {
            uses_mib(cluster, used);
            assert_eq!([&mut same, &mut other].map(|it| publishes(cluster, it, 1)), expected, "{used} MiB");
        }
    }
}

#[test]
fn full_transient_queues_block_those_who_have_filled_them() {
    let cluster = &mut with_shop(Cluster::ready_with(2, Budgets { transient_bytes: MIB, ..Budgets::default() }));
    let (mut filler, _) = (client(cluster, 0, "/"), client(cluster, 0, "shop"));
    assert!(!publishes(cluster, &mut filler, 3 * MIB));
    let mut other = client(cluster, 1, "shop");
    assert!(publishes(cluster, &mut other, MIB / 8));
    assert!(!publishes(cluster, &mut other, MIB / 4), "it has taken half of the reserve");

    let Ok(AdminReply::Management(reply)) = cluster.admin(1, AdminAction::Manage(ManagementAction::Holdings)) else {
        panic!("no report")
    };
    let ManagementReply::Holdings(all) = *reply else { panic!("another report") };
    let (_, largest) = all.iter().max_by_key(|(_, held)| held.bytes).unwrap();
    assert_eq!((&*largest.kind, &*largest.vhost, largest.bytes >> 20), ("transient-messages", "/", 3));
}

#[test]
fn at_the_limit_of_connections_the_largest_holder_makes_room() {
    let cluster = &mut with_shop(Cluster::ready_with(1, Budgets { connections: 4, ..Budgets::default() }));
    let mut many: Vec<Client> = (0..4).map(|_| cluster.client(0)).collect();
    assert!(!enters(cluster, "/") && !enters(cluster, "missing"));
    many[3].expect_silence(cluster);
    assert!(enters(cluster, "shop"));
    assert!(matches!(many[3].method(cluster).1, Method::ConnectionClose { reply_code: 320, .. }));
    many[3].drop_connection(cluster);
    assert!(!enters(cluster, "/") && !enters(cluster, "shop"), "they do not displace each other in turn");
}

#[test]
fn connections_are_limited_only_while_memory_is_short() {
    let cluster = &mut with_shop(Cluster::ready(1));
    let mut many: Vec<Client> = (0..9).map(|_| cluster.client(0)).collect();
    for client in &mut many {
        (2..2_000).for_each(|channel| client.send(cluster, channel, Method::ChannelOpen {}));
        cluster.settle();
    }
    uses_mib(cluster, 10);
    assert!(enters(cluster, "/"));
    cluster.input(0, Input::Memory(Memory { used_bytes: 50 << 20, high_watermark_bytes: 1, limit_bytes: 1 << 30 }));
    assert!(enters(cluster, "/"), "a low watermark only stops publishers");
    uses_mib(cluster, 17);
    assert!(!enters(cluster, "/") && enters(cluster, "shop"));
    (1..9).for_each(|at| (2_000..2_048).for_each(|channel| many[at].send(cluster, channel, Method::ChannelOpen {})));
    cluster.run(Duration::from_secs(1));
    assert_eq!(many.iter().filter(|client| client.is_closed(cluster)).count(), 1);
}

#[test]
fn topology_stops_growing_where_memory_gets_short() {
    let cluster = &mut with_shop(Cluster::ready_with(1, Budgets { topology_bytes: 200_000, ..Budgets::default() }));
    let declares = |cluster: &mut Cluster, vhost: &str, name: u32| {
        let what = ImportedObject::Queue {
            name: name.to_string(),
            durable: true,
            auto_delete: false,
            arguments: Default::default(),
        };
        cluster.admin(0, AdminAction::Manage(ManagementAction::Declare { vhost: vhost.into(), what })).is_ok()
    };
    assert!((0..10).all(|name| declares(cluster, "/", name)));
    uses_mib(cluster, 16);
    assert!(!declares(cluster, "/", 10) && declares(cluster, "/", 9) && declares(cluster, "shop", 0));
    uses_mib(cluster, 10);
    assert!(declares(cluster, "/", 10));
    assert!(!(11..20).all(|name| declares(cluster, "/", name)));
}
