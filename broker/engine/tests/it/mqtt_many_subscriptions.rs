//! One MQTT client with as many subscriptions as a large installation of Home Assistant has.

use std::ops::Range;
use std::time::Duration;

use holdfast_engine::admin::{AdminAction, ManagementAction};
use holdfast_engine::{OfflineRules, Protocol};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::TopicPermission;

use crate::stomp_and_mqtt::connect_under;
use crate::test_cluster::{Client, Cluster};

const CLEAN: u8 = 2;
const PERSISTENT: u8 = 0;
const MANY: usize = 20_000;
const PUBLISH: u8 = 0x30;
const RETAINED: u8 = PUBLISH | 1;
const SUBSCRIBE: u8 = 0x82;
const UNSUBSCRIBE: u8 = 0xa2;
const FAILURE: u8 = 0x80;

fn text(text: &str) -> Vec<u8> {
    [&[0, text.len() as u8], text.as_bytes()].concat()
}

fn packet(first: u8, content: &[u8]) -> Vec<u8> {
    let (mut bytes, mut length) = (vec![first], content.len());
    while length > 127 {
        bytes.push(length as u8 | 128);
        length >>= 7;
    }
    [&bytes[..], &[length as u8], content].concat()
}

/// The first byte and the content of each packet.
fn packets(mut bytes: &[u8]) -> Vec<(u8, Vec<u8>)> {
    let mut found = Vec::new();
    while let [first, rest @ ..] = bytes {
        let (length, rest) = rest.split_at(1 + rest.iter().position(|byte| *byte < 128).unwrap());
        let (content, rest) = rest.split_at(length.iter().rev().fold(0, |sum, it| sum << 7 | usize::from(it & 127)));
        found.push((*first, content.to_vec()));
        bytes = rest;
    }
    found
}

fn topic(number: usize) -> String {
    format!("home/sensor{number}/state")
}

/// A tenth of them has a wildcard.
fn filter(number: usize) -> String {
    if number.is_multiple_of(10) { format!("home/sensor{number}/+") } else { topic(number) }
}

/// With QoS 0 and the body `m`.
fn message(first: u8, number: usize) -> (u8, Vec<u8>) {
    (first, [text(&topic(number)), b"m".to_vec()].concat())
}

struct Device(Client);

impl Device {
    fn new(cluster: &mut Cluster, id: &str, flags: u8) -> Device {
        let offline = OfflineRules { skips_qos_0: true, ..OfflineRules::default() };
        let mut device = Device(connect_under(cluster, 0, Protocol::Mqtt, offline));
        let login = packet(0x10, &[text("MQTT"), vec![4, flags, 0, 0], text(id)].concat());
        device.0.send_bytes(cluster, login.into());
        cluster.run(Duration::from_secs(1));
        assert!(matches!(cluster.take_bytes(&device.0)[..], [0x20, 2, _, 0]));
        device
    }

    fn send(&mut self, cluster: &mut Cluster, bytes: Vec<u8>) -> Vec<(u8, Vec<u8>)> {
        self.0.send_bytes(cluster, bytes.into());
        cluster.run(Duration::from_millis(100));
        self.received(cluster)
    }

    fn received(&self, cluster: &mut Cluster) -> Vec<(u8, Vec<u8>)> {
        packets(&cluster.take_bytes(&self.0))
    }

    fn publish(&mut self, cluster: &mut Cluster, first: u8, numbers: impl IntoIterator<Item = usize>) {
        self.send(cluster, numbers.into_iter().flat_map(|it| packet(first, &message(first, it).1)).collect());
    }

    /// The results of `SUBACK`, and the packets after it.
    fn subscribe(
        &mut self,
        cluster: &mut Cluster,
        filters: impl Iterator<Item = (String, u8)>,
    ) -> (Vec<u8>, Vec<(u8, Vec<u8>)>) {
        let filters = filters.flat_map(|(filter, qos)| [text(&filter), vec![qos]].concat());
        let mut got = self.send(cluster, packet(SUBSCRIBE, &Vec::from_iter([0, 1].into_iter().chain(filters))));
        let (first, content) = got.remove(0);
        assert_eq!(first, 0x90);
        (content[2..].to_vec(), got)
    }

    fn unsubscribe(&mut self, cluster: &mut Cluster, numbers: Range<usize>) {
        let content = Vec::from_iter([0, 1].into_iter().chain(numbers.flat_map(|it| text(&filter(it)))));
        assert_eq!(self.send(cluster, packet(UNSUBSCRIBE, &content)), [(0xb0, vec![0, 1])]);
    }
}

/// In the logs of the metadata and of the retained messages. Each costs a write to the disks.
fn entries(cluster: &Cluster) -> u64 {
    [0, 1].map(|group| cluster.member(0).host().unwrap().applied(RaftGroupId(group))).iter().sum()
}

fn bindings(cluster: &Cluster) -> usize {
    let meta = cluster.member(0).host().unwrap().machine(RaftGroupId::META).unwrap().meta().unwrap();
    meta.bindings_from("/", "amq.topic").count()
}

#[test]
fn twenty_thousand_subscriptions_get_their_retained_and_live_messages() {
    for flags in [CLEAN, PERSISTENT] {
        let cluster = &mut Cluster::ready(1);
        let mut sender = Device::new(cluster, "sender", CLEAN);
        sender.publish(cluster, RETAINED, (0..MANY).step_by(7));
        let (mut device, before) = (Device::new(cluster, "c", flags), entries(cluster));
        for chunk in (0..MANY).step_by(500).map(|first| first..first + 500) {
            let retained = chunk.clone().filter(|it| it.is_multiple_of(7)).map(|it| message(RETAINED, it));
            assert_eq!(device.subscribe(cluster, chunk.map(|it| (filter(it), 0))), (vec![0; 500], retained.collect()));
        }
        let written = entries(cluster) - before;
        assert!(written < MANY as u64 / 8, "filters share their writes: {written}");
        if flags == PERSISTENT {
            device.send(cluster, vec![0xe0, 0]);
            device = Device::new(cluster, "c", flags);
        }
        sender.publish(cluster, PUBLISH, [0, 999, MANY - 1, MANY]);
        assert_eq!(device.received(cluster), [0, 999, MANY - 1].map(|it| message(PUBLISH, it)));
        device.unsubscribe(cluster, 0..1000);
        assert_eq!(bindings(cluster), MANY - 1000);
        sender.publish(cluster, PUBLISH, [0, 999, 1000]);
        assert_eq!(device.received(cluster), [message(PUBLISH, 1000)]);
    }
}

#[test]
fn each_of_many_filters_has_its_own_result() {
    let cluster = &mut Cluster::ready(3);
    let (vhost, user, exchange) = ("/".into(), "guest".into(), "amq.topic".into());
    let permission = TopicPermission { vhost, user, exchange, write: ".*".into(), read: "[^3]\\.[^.]*$".into() };
    cluster.admin(0, AdminAction::Manage(ManagementAction::SetTopicPermission(permission))).unwrap();
    let qos = |number: usize| u8::from(number % 100 >= 90);
    // A repeated filter replaces the earlier one.
    let (repeated, invalid) = ((filter(299), 0), ("#/a".to_owned(), 0));
    let filters = (0..300).map(|it| (filter(it), qos(it))).chain([repeated, invalid]);
    let expected = (0..300).map(|it| if it % 10 == 3 { FAILURE } else { qos(it) }).chain([0, FAILURE]);
    let mut device = Device::new(cluster, "c", CLEAN);
    for _ in 0..2 {
        assert_eq!(device.subscribe(cluster, filters.clone()).0, Vec::from_iter(expected.clone()));
        assert_eq!(bindings(cluster), 270);
    }
}

#[test]
fn an_absent_session_with_many_filters_keeps_what_it_is_owed() {
    let cluster = &mut Cluster::ready(1);
    let mut device = Device::new(cluster, "c", PERSISTENT);
    let odd = [("home/a*b".to_owned(), 1), ("other/#".to_owned(), 1)];
    device.subscribe(cluster, (0..200).map(|it| (filter(it), u8::from(it < 100))).chain(odd));
    device.send(cluster, vec![0xe0, 0]);
    let topics = [10, 11, 110, 111, 200].map(topic).into_iter().chain(["home/a*b".into(), "other".into()]);
    let publishes = topics.flat_map(|it| packet(PUBLISH | 2, &[text(&it), vec![0, 1], it.into_bytes()].concat()));
    Device::new(cluster, "sender", CLEAN).send(cluster, publishes.collect());
    assert_eq!(cluster.take_all("mqtt-subscription-cqos1"), [&topic(10), &topic(11), "home/a*b", "other"]);
}
