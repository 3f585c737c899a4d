//! Limits on the state that a cluster keeps for MQTT clients, and its cleanup.

use std::time::Duration;

use holdfast_engine::{Budgets, Input, Memory, OfflineRules, Protocol};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::{Machine, MachineVersion};

use crate::stomp_and_mqtt::connect_under;
use crate::test_cluster::{Client, Cluster, bind};

const CLEAN: u8 = 2;
const PERSISTENT: u8 = 0;
const SHARED: &str = "$share/g/t";
const SHARED_QUEUE: &str = "mqtt-shared-g/t";
const OWN_QUEUE: &str = "mqtt-subscription-cqos1";

fn text(text: &str) -> Vec<u8> {
    [&[0, text.len() as u8], text.as_bytes()].concat()
}

fn packet(first: u8, parts: &[&[u8]]) -> Vec<u8> {
    [vec![first, parts.concat().len() as u8], parts.concat()].concat()
}

fn publish(qos: u8, id: u16, topic: &str, body: &str) -> Vec<u8> {
    packet(0x30 | qos << 1, &[&text(topic), &id.to_be_bytes()[..2.min(2 * qos as usize)], body.as_bytes()])
}

fn retain(topic: &str, body: &str) -> Vec<u8> {
    packet(0x31, &[&text(topic), body.as_bytes()])
}

struct Device(Client);

impl Device {
    fn under(offline: OfflineRules, cluster: &mut Cluster, id: &str, flags: u8) -> Device {
        let mut device = Device(connect_under(cluster, 0, Protocol::Mqtt, offline));
        let response = device.send(cluster, packet(0x10, &[&text("MQTT"), &[4, flags, 0, 0], &text(id)]));
        assert!(matches!(response[..], [0x20, 2, _, 0, ..]));
        device
    }

    fn new(cluster: &mut Cluster, id: &str, flags: u8) -> Device {
        Device::under(OfflineRules::default(), cluster, id, flags)
    }

    fn send(&mut self, cluster: &mut Cluster, bytes: Vec<u8>) -> Vec<u8> {
        self.0.send_bytes(cluster, bytes.into());
        cluster.run(Duration::from_millis(500));
        cluster.take_bytes(&self.0)
    }

    fn subscribed(mut self, cluster: &mut Cluster, filter: &str, qos: u8) -> Device {
        assert!(self.send(cluster, packet(0x82, &[&[0, 1], &text(filter), &[qos]])).starts_with(&[0x90, 3, 0, 1, qos]));
        self
    }

    fn unsubscribe(&mut self, cluster: &mut Cluster, filters: &[&str]) {
        let filters: Vec<u8> = filters.iter().flat_map(|filter| text(filter)).collect();
        assert!(self.send(cluster, packet(0xa2, &[&[0, 1], &filters])).ends_with(&[0xb0, 2, 0, 1]));
    }

    fn leave(mut self, cluster: &mut Cluster) {
        self.send(cluster, vec![0xe0, 0]);
    }
}

fn raise_alarm(cluster: &mut Cluster, is_on: bool) {
    let memory =
        Memory { used_bytes: if is_on { 61 << 20 } else { 0 }, high_watermark_bytes: 60 << 20, limit_bytes: 1 << 30 };
    cluster.input(0, Input::Memory(memory));
    cluster.run(Duration::from_secs(2));
}

fn retained(cluster: &mut Cluster) -> u32 {
    cluster.queue_counts("amq.mqtt.retained").unwrap().0
}

#[test]
fn a_shared_queue_goes_with_its_last_subscription_and_waits_for_a_disconnected_one() {
    for flags in [CLEAN, PERSISTENT] {
        let cluster = &mut Cluster::ready(3);
        Device::new(cluster, "away", flags).subscribed(cluster, SHARED, 1).leave(cluster);
        let mut other =
            Device::new(cluster, "c", flags).subscribed(cluster, SHARED, 1).subscribed(cluster, "$share/h/t", 1);
        other.send(cluster, publish(1, 1, "t", "unacknowledged"));
        other.unsubscribe(cluster, &["$share/h/t", SHARED]);
        assert_eq!(other.send(cluster, publish(1, 2, "t", "later")), [0x40, 2, 0, 2]);
        assert_eq!(cluster.queue_counts("mqtt-shared-h/t"), None);
        assert_eq!(cluster.take_all(SHARED_QUEUE), ["unacknowledged", "later"]);
        Device::new(cluster, "away", flags).subscribed(cluster, SHARED, 1).unsubscribe(cluster, &[SHARED]);
        assert_eq!(cluster.queue_counts(SHARED_QUEUE), None);
    }
}

#[test]
fn a_shared_queue_from_before_an_upgrade_may_have_unknown_subscribers() {
    let cluster = &mut Cluster::ready_of(vec![MachineVersion::MQTT]);
    Device::new(cluster, "away", PERSISTENT).subscribed(cluster, SHARED, 1).leave(cluster);
    cluster.restart_as(0, MachineVersion::NEWEST);
    cluster.run(Duration::from_secs(30));
    cluster.wait("the version is raised", |it| it.member(0).health().machine_version == Some(MachineVersion::NEWEST.0));
    let mut device =
        Device::new(cluster, "c", CLEAN).subscribed(cluster, SHARED, 1).subscribed(cluster, "$share/h/t", 1);
    device.unsubscribe(cluster, &[SHARED, "$share/h/t"]);
    assert_eq!([SHARED_QUEUE, "mqtt-shared-h/t"].map(|name| cluster.queue_counts(name)), [Some((0, 0)), None]);
}

#[test]
fn an_absent_session_keeps_what_its_listener_allows() {
    let (cluster, all) = (&mut Cluster::ready(1), OfflineRules::default());
    let mut sender = Device::new(cluster, "sender", CLEAN);
    let messages = [(1, "t/1", "a"), (0, "t/1", "b"), (1, "t/0", "c"), (1, "t/1", "d")];
    let messages = messages.map(|(qos, topic, body)| publish(qos, 1, topic, body)).concat();
    for (rules, kept) in [
        (OfflineRules { max_messages: Some(3), ..all }, "bcd"),
        (OfflineRules { max_bytes: Some(300), ..all }, "cd"),
        (OfflineRules { skips_qos_0: true, ..all }, "ad"),
        (all, "abcd"),
    ] {
        let device =
            Device::under(rules, cluster, "c", PERSISTENT).subscribed(cluster, "t/#", 0).subscribed(cluster, "+/1", 1);
        sender.send(cluster, messages.clone());
        let online = cluster.take_bytes(&device.0);
        assert_eq!(online.windows(3).filter(|it| it == b"\x03t/").count(), 4, "a connected client gets all");
        device.leave(cluster);
        assert_eq!(cluster.take_all(OWN_QUEUE).concat(), "ad");
        sender.send(cluster, messages.clone());
        assert_eq!(cluster.take_all(OWN_QUEUE).concat(), kept, "{rules:?}");
    }
}

#[test]
fn retained_topics_have_a_limit_at_which_they_can_be_replaced_and_deleted() {
    let cluster = &mut Cluster::ready_with(1, Budgets { retained_bytes: 2600, ..Budgets::default() });
    let mut device = Device::new(cluster, "c", CLEAN);
    device.send(cluster, (0..100).flat_map(|n| retain(&n.to_string(), "x")).collect());
    assert_eq!((retained(cluster), cluster.logged("cannot retain messages for new topics")), (10, 1));
    let mut with_will = Device(connect_under(cluster, 0, Protocol::Mqtt, OfflineRules::default()));
    with_will.send(cluster, packet(0x10, &[&text("MQTT"), &[4, 0x26, 0, 0], &text("w"), &text("will"), &text("x")]));
    with_will.0.drop_connection(cluster);
    assert_eq!(device.send(cluster, packet(0x33, &[&text("0"), &[0, 1], b"new"])), [0x40, 2, 0, 1]);
    device.send(cluster, retain("1", ""));
    assert_eq!(retained(cluster), 9);
    device.send(cluster, retain("other", "x"));
    assert_eq!(retained(cluster), 10);
}

#[test]
fn open_exchanges_of_all_sessions_have_a_limit() {
    let cluster = &mut Cluster::ready_with(1, Budgets { qos_2_bytes: 8000, ..Budgets::default() });
    let open = |cluster: &mut Cluster, id: &str, count: u16| {
        let publishes = (1..=count).flat_map(|id| publish(2, id, "t", "")).collect();
        Device::new(cluster, id, PERSISTENT).send(cluster, publishes).len() / 4
    };
    assert_eq!([("a", 100), ("b", 100), ("c", 20)].map(|(id, count)| open(cluster, id, count)), [100, 0, 20]);
    let releases = (1..=100).flat_map(|id| [0x62, 2, 0, id]).collect();
    assert_eq!(Device::new(cluster, "a", PERSISTENT).send(cluster, releases).len(), 400);
    cluster.run(Duration::from_secs(3));
    assert_eq!(open(cluster, "b", 80), 80);
}

#[test]
fn marks_give_way_and_no_message_does() {
    let cluster = &mut Cluster::ready_with(1, Budgets { qos_2_bytes: 1000, ..Budgets::default() });
    let mut client = cluster.client(0);
    client.declare(cluster, "q");
    client.call(cluster, 1, bind("q", "amq.topic", "t"));
    for id in 0..10 {
        Device::new(cluster, &id.to_string(), PERSISTENT).send(cluster, publish(2, 1, "t", "x"));
    }
    cluster.run(Duration::from_secs(5));
    let machine = cluster.member(0).host().unwrap().machine(RaftGroupId(1)).unwrap().queue().unwrap();
    let (queue, stats) = machine.queues().next().unwrap();
    assert!(machine.mqtt_bytes(queue).marks <= 1000);
    assert_eq!((stats.ready, cluster.logged("forget unfinished QoS 2 exchanges")), (10, 0));
}

#[test]
fn unfinished_exchanges_are_forgotten_only_if_they_alone_exceed_the_limit() {
    for (unfinished, fit) in [(1, true), (10, false)] {
        let cluster = &mut Cluster::ready_with(3, Budgets { qos_2_bytes: 1000, ..Budgets::default() });
        let mut client = cluster.client(2);
        client.declare(cluster, "q");
        client.declare_with_one_replica(cluster, "away");
        client.call(cluster, 1, bind("q", "amq.topic", "#"));
        client.call(cluster, 1, bind("away", "amq.topic", "both"));
        assert_eq!(cluster.leader_of(RaftGroupId(2)), Some(2));
        let mut devices: Vec<_> =
            (0..unfinished + 10).map(|id| Device::new(cluster, &format!("u{id}"), PERSISTENT)).collect();
        cluster.kill(2);
        cluster.run_s(5);
        for device in &mut devices[..unfinished] {
            assert_eq!(device.send(cluster, publish(2, 1, "both", "x")), b"");
            device.0.drop_connection(cluster);
        }
        for device in &mut devices[unfinished..] {
            assert_eq!(device.send(cluster, publish(2, 1, "t", "x")), [0x50, 2, 0, 1]);
        }
        cluster.run_s(3);
        assert_eq!(cluster.logged("forget unfinished QoS 2 exchanges") == 0, fit);
        if fit {
            cluster.restart(2, |_| {});
            cluster.run_s(15);
            assert_eq!(
                Device::new(cluster, "u0", PERSISTENT).send(cluster, publish(2, 1, "both", "x")),
                [0x50, 2, 0, 1]
            );
            assert_eq!(cluster.queue_counts("q"), Some((11, 0)));
        }
    }
}

#[test]
fn a_blocked_client_acknowledges_and_deletes_retained_messages() {
    let cluster = &mut Cluster::ready(1);
    let mut device = Device::new(cluster, "c", PERSISTENT).subscribed(cluster, "t", 1);
    let in_session = |cluster: &Cluster| cluster.member(0).host().unwrap().machine(RaftGroupId(1)).unwrap().records();
    let all = |body| (0..1100).flat_map(|n| retain(&n.to_string(), body)).collect::<Vec<u8>>();
    device.send(cluster, all("x"));
    raise_alarm(cluster, true);
    let got = device.send(cluster, publish(1, 1, "t", "blocks"));
    let id = &got.windows(7).find(|it| it[0] == 0x32).unwrap()[5..];
    device.send(cluster, all(""));
    assert_eq!((retained(cluster), in_session(cluster)), (0, 1));
    assert_eq!(device.send(cluster, publish(1, 3, "u", "goes with the acknowledgement")), b"");
    assert_eq!(device.send(cluster, [packet(0x40, &[id]), publish(1, 2, "u", "waits")].concat()), [0x40, 2, 0, 3]);
    assert_eq!(in_session(cluster), 0);

    let mut flood = Device::new(cluster, "flood", CLEAN);
    flood.send(cluster, publish(0, 0, "u", "blocks"));
    let deletions = packet(0x33, &[&text("none"), &[0, 1]]).repeat(1100);
    assert_eq!(flood.send(cluster, deletions).len(), 4 * 1000);
    raise_alarm(cluster, false);
    assert_eq!(cluster.take_bytes(&device.0), [0x40, 2, 0, 2]);
    assert_eq!(cluster.take_bytes(&flood.0).len(), 4 * 100);
}

#[test]
fn during_an_alarm_acknowledgements_take_only_so_many_results_along_and_overtake_none() {
    let cluster = &mut Cluster::ready(1);
    let mut device = Device::new(cluster, "c", PERSISTENT).subscribed(cluster, "t", 1);
    let mut owner = cluster.client(0);
    owner.declare(cluster, "results");
    owner.call(cluster, 1, bind("results", "amq.topic", "r"));
    let jobs = [1, 2].map(|id| device.send(cluster, publish(1, id, "t", "job")));
    raise_alarm(cluster, true);
    device.send(cluster, publish(0, 0, "u", "blocks"));
    for got in jobs {
        let id = &got.windows(7).find(|it| it[0] == 0x32).unwrap()[5..];
        device.send(cluster, [publish(0, 0, "r", &"x".repeat(100)).repeat(400), packet(0x40, &[id])].concat());
    }
    device.0.drop_connection(cluster);
    cluster.run_s(12);
    assert_eq!(["results", OWN_QUEUE].map(|it| cluster.queue_counts(it)), [Some((400, 0)), Some((1, 0))]);
}
