//! The quota of bytes read. Time is virtual, so rates are exact.

use holdfast_amqp_codec::Method;
use holdfast_engine::admin::AdminReply;
use holdfast_engine::{Input, Memory};
use holdfast_kafka::messages::{FetchRequest, OfTopic, ToFetch};
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_machines::MachineVersion;
use holdfast_machines::codec::Codec;
use holdfast_machines::meta::{Limits, Quotas};

use crate::quotas::{SECOND, STEP, assert_near, for_user, for_vhost, limit, stored, used};
use crate::test_cluster::kafka::KafkaClient;
use crate::test_cluster::streams::{consume_with, from};
use crate::test_cluster::{Client, Cluster, consume, short};

const MESSAGE_BYTES: u64 = 2_000;

pub fn reads(bytes_per_second: u64) -> Quotas {
    Quotas { read_bytes_per_second: Some(bytes_per_second), ..Quotas::default() }
}

/// The queue `q` and the stream `s` each have so many messages.
fn filled(members: usize, messages: u64) -> Cluster {
    let mut cluster = Cluster::ready(members);
    let mut client = cluster.stream("s", &[]);
    client.declare(&mut cluster, "q");
    let body = "x".repeat(MESSAGE_BYTES as usize);
    for name in ["q", "s"] {
        (0..messages).for_each(|_| client.publish(&mut cluster, name, &body));
    }
    client.wait_confirmed(&mut cluster, 2 * messages);
    cluster
}

#[derive(Clone, Copy, Debug)]
enum Way {
    Consume { prefetch: u16 },
    Get,
    Stream,
    Fetch,
}

/// A client that reads as fast as it can.
enum Reader {
    Amqp(Box<Client>),
    Kafka { client: KafkaClient, offset: i64 },
}

fn get() -> Method {
    Method::BasicGet { queue: short("q"), no_ack: false }
}

fn fetch(offset: i64) -> Request {
    let partitions = vec![ToFetch { offset, max_bytes: 1 << 20, ..Default::default() }];
    let topics = vec![OfTopic { name: "s".into(), partitions }];
    Request::Fetch(FetchRequest { max_wait_ms: 500, min_bytes: 1, max_bytes: 50 << 20, topics, ..Default::default() })
}

impl Reader {
    fn start(cluster: &mut Cluster, at: usize, way: Way) -> Self {
        let (prefetch, method) = match way {
            Way::Consume { prefetch } => (prefetch, consume("q", "c", false)),
            Way::Get => (0, get()),
            Way::Stream => (100, consume_with("s", "c", false, &[from("first")])),
            Way::Fetch => {
                let client = KafkaClient::connect(cluster, at);
                client.send(cluster, &fetch(0));
                return Self::Kafka { client, offset: 0 };
            }
        };
        let mut client = cluster.client(at);
        client.qos(cluster, prefetch);
        client.send(cluster, 1, method);
        Self::Amqp(Box::new(client))
    }

    /// Returns how many messages have arrived, and asks for more.
    fn go_on(&mut self, cluster: &mut Cluster) -> u64 {
        match self {
            Self::Amqp(client) => {
                let mut count = 0;
                for method in client.methods(cluster) {
                    if let Method::BasicDeliver { delivery_tag, .. } | Method::BasicGetOk { delivery_tag, .. } = method
                    {
                        client.ack(cluster, delivery_tag, false);
                        count += 1;
                    }
                    if let Method::BasicGetOk { .. } = method {
                        client.send(cluster, 1, get());
                    }
                }
                count
            }
            Self::Kafka { client, .. } if !client.has_response(cluster) => 0,
            Self::Kafka { client, offset } => {
                let Some(Response::Fetch(response)) = client.response(cluster, &fetch(0)) else { panic!("closed") };
                let batches = &response.topics[0].partitions[0].batches.0;
                let count = batches.iter().map(|it| it.batch.len() as u64 / MESSAGE_BYTES).sum();
                *offset += count as i64;
                client.send(cluster, &fetch(*offset));
                count
            }
        }
    }
}

/// The messages that each reader gets.
fn read_for(seconds: u64, readers: &mut [Reader], cluster: &mut Cluster) -> Vec<u64> {
    let mut counts = vec![0; readers.len()];
    for _ in 0..seconds * 50 {
        cluster.run(STEP);
        counts.iter_mut().zip(&mut *readers).for_each(|(count, reader)| *count += reader.go_on(cluster));
    }
    counts
}

#[test]
fn a_read_quota_holds_over_all_members_and_its_readers_take_turns() {
    let (small, large) = (Way::Consume { prefetch: 10 }, Way::Consume { prefetch: 0 });
    for (ways, members, action) in [
        (&[small][..], 1, for_vhost as fn(_) -> _),
        (&[large], 1, for_user),
        (&[Way::Get], 1, for_user),
        (&[Way::Stream], 1, for_vhost),
        (&[Way::Fetch], 1, for_user),
        (&[Way::Fetch; 20], 1, for_user),
        (&[large; 20], 3, for_vhost),
        (&[small, large, Way::Get, Way::Stream, Way::Fetch, Way::Stream], 3, for_vhost),
    ] {
        let cluster = &mut filled(3, 500);
        assert_eq!(cluster.admin(0, action(reads(30 * MESSAGE_BYTES))), Ok(AdminReply::Done));
        let start = |(number, way): (usize, &Way)| Reader::start(cluster, number % members, *way);
        let mut readers: Vec<Reader> = ways.iter().enumerate().map(start).collect();
        read_for(2, &mut readers, cluster);
        let counts = read_for(10, &mut readers, cluster);
        assert_near(counts.iter().sum(), 300);
        assert!(counts.iter().all(|count| (100..600).contains(&(count * ways.len() as u64))), "{ways:?}: {counts:?}");
        assert_near(used(cluster, 2), 30 * MESSAGE_BYTES);
        assert!(format!("{:?}", cluster.events).contains("is throttled by its quota max-read-bytes-per-second"));
    }
}

#[test]
fn a_new_read_quota_reaches_running_consumers_and_leaves_their_messages_ready() {
    for prefetch in [0, 50] {
        let cluster = &mut filled(1, 0);
        let readers = &mut [Reader::start(cluster, 0, Way::Consume { prefetch })];
        read_for(1, readers, cluster);
        limit(cluster, reads(0));
        let mut publisher = cluster.client(0);
        (0..100).for_each(|_| publisher.publish(cluster, "q", "m"));
        assert_eq!(read_for(2, readers, cluster), [0]);
        assert_eq!(cluster.queue_counts("q"), Some((100, 1)), "all are ready");
        limit(cluster, Quotas::default());
        assert_eq!(read_for(1, readers, cluster), [100]);
    }
}

#[test]
fn an_alarm_lifts_the_read_quota_for_queues_and_leaves_no_debt() {
    let use_memory = |cluster: &mut Cluster, used_bytes| {
        cluster.input(2, Input::Memory(Memory { used_bytes, high_watermark_bytes: 1 << 30, limit_bytes: 2 << 30 }));
        cluster.run(SECOND);
    };
    for way in [Way::Consume { prefetch: 5 }, Way::Get] {
        let cluster = &mut filled(3, 600);
        limit(cluster, reads(0));
        let readers = &mut [way, Way::Stream, Way::Fetch].map(|way| Reader::start(cluster, 0, way));
        assert_eq!(read_for(1, readers, cluster), [0; 3]);
        use_memory(cluster, 3 << 29);
        let counts = read_for(1, readers, cluster);
        assert!(counts[0] >= 20 && counts[1..] == [0, 0], "{way:?}: {counts:?}");
        use_memory(cluster, 0);
        read_for(1, readers, cluster);
        assert_eq!(read_for(1, readers, cluster), [0; 3]);
        limit(cluster, reads(10 * MESSAGE_BYTES));
        let counts = read_for(10, readers, cluster);
        assert_near(counts.iter().sum(), 100);
        assert!(counts[0] > 0);
    }
}

#[test]
fn a_read_quota_waits_for_the_upgrade_and_leaves_the_encoding_of_other_limits_alone() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion(13), MachineVersion::NEWEST, MachineVersion::NEWEST]);
    for action in [for_vhost(reads(1)), for_user(reads(1))] {
        assert!(format!("{:?}", cluster.admin(1, action)).contains("max-read-bytes-per-second can be set once"));
    }
    assert_eq!(cluster.admin(1, for_vhost(stored(5))), Ok(AdminReply::Done));
    assert_eq!(Limits { quotas: stored(5), ..Limits::default() }.to_bytes()[..], [2, 0, 0, 1, 5, 0, 0]);
}
