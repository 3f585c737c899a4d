//! Compares what is charged for each kind of state with what a member has allocated for it. An alarm blocks every virtual
//! host if much memory has no owner.

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{BasicProperties, ContentHeader, FieldTable, FieldValue, Method};
use holdfast_engine::Protocol;
use holdfast_engine::admin::{AdminAction, AdminReply, ManagementAction, ManagementReply, MemoryKind};
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::*;
use holdfast_kafka::records::{Builder, Compression};
use holdfast_kafka::supported_apis::Request;
use holdfast_machines::meta::Component;
use serde_json::json;

use crate::test_cluster::kafka::KafkaClient;
use crate::test_cluster::listeners::connect;
use crate::test_cluster::streams::{Arguments, consume_with};
use crate::test_cluster::{Client, Cluster, bind, declare, publish_frames, short};

/// Buffers grow in steps, which would decide the result for state of a few bytes.
const BUFFER_BYTES: i64 = 16 << 10;

/// A way to make a member keep a number of objects.
struct State {
    name: &'static str,
    count: usize,
    make: fn(&mut Cluster, usize),
}

fn states_of(kind: MemoryKind) -> Vec<State> {
    let state = |name, count, make| State { name, count, make };
    match kind {
        MemoryKind::Connections => vec![
            state("connections", 100, connections as fn(&mut Cluster, usize)),
            state("filters of a connected MQTT client", 2_000, filters),
        ],
        MemoryKind::Input => vec![state("an open transaction", 2_000, open_transaction)],
        // The socket's task has these bytes. `make test-limits` measures them in a process.
        MemoryKind::Output => Vec::new(),
        MemoryKind::Unconfirmed => vec![state("publishes that wait for the disk", 1_000, unconfirmed)],
        MemoryKind::TransientMessages => vec![state("transient messages with ids", 5_000, transient)],
        MemoryKind::QueuedMessages => vec![
            state("ready messages", 20_000, |it, count| drop(filled(it, &[], count))),
            state("deduplication ids", 5_000, |it, count| drop(filled(it, &[DEDUPLICATION], count))),
            state("TTL", 20_000, |it, count| drop(filled(it, &[("x-message-ttl", HOUR)], count))),
            state("priorities", 10_000, |it, count| {
                drop(filled(it, &[("x-max-priority", FieldValue::I64(255))], count))
            }),
            state("message groups", 5_000, message_groups),
            state("selectors of consumers", 50, selecting_consumers),
            state("deliveries", 10_000, |it, count| filled(it, &[], count).consume(it, "q", "c", false)),
            state("deliveries by basic.get", 2_000, gets),
            state("retries", 10_000, |it, count| {
                returned(it, &[("x-delayed-retry-type", FieldValue::text("all")), ("x-delayed-retry-min", HOUR)], count)
            }),
            state("waiting dead letters", 20_000, dead_letters),
            state("ids of forwarded messages", 5_000, forwarded),
            state("a stream", 2_000, stream),
        ],
        MemoryKind::StreamOffsets => vec![state("stored offsets", 500, stored_offsets)],
        MemoryKind::KafkaProducers => vec![state("producers", 2_000, producers)],
        MemoryKind::KafkaGroups => vec![state("groups", 300, groups)],
        MemoryKind::KafkaMembers => vec![state("members of groups", 200, members)],
        MemoryKind::Topology => vec![
            state("queues", 50, queues),
            state("bindings", 500, bindings),
            state("selectors of bindings", 50, selecting_bindings),
        ],
        MemoryKind::MqttSessions => vec![state("persistent sessions", 500, |it, count| sessions(it, count, b""))],
        MemoryKind::MqttSubscriptions => {
            vec![state("subscriptions", 50, |it, count| sessions(it, count, b"\x82\x06\0\x01\0\x01t\x01"))]
        }
        MemoryKind::MqttRetained => vec![state("retained topics", 3_000, retained)],
        MemoryKind::MqttQos2 => vec![state("open exchanges", 3_000, open_exchanges)],
    }
}

/// In bytes.
struct Memory {
    allocated: i64,
    charged: i64,
    charged_as_kind: i64,
}

fn measure(state: &State, count: usize, kind: &str) -> Memory {
    let mut cluster = Cluster::ready(1);
    (state.make)(&mut cluster, count);
    cluster.run_s(15);
    let reply = cluster.admin(0, AdminAction::Manage(ManagementAction::Holdings));
    let Ok(AdminReply::Management(reply)) = reply else { panic!("{reply:?}") };
    let ManagementReply::Holdings(all) = *reply else { panic!("{reply:?}") };
    let owned = || all.iter().map(|(_, held)| held).filter(|held| held.vhost == "/");
    Memory {
        allocated: -allocation_counter::measure(|| cluster.kill(0)).bytes_current,
        charged: owned().map(|held| held.bytes as i64).sum(),
        charged_as_kind: owned().filter(|held| held.kind == kind).map(|held| held.bytes as i64).sum(),
    }
}

/// The difference between two sizes leaves out what does not grow.
#[test]
fn at_least_half_of_the_memory_of_each_kind_of_state_is_charged_to_its_vhost() {
    let mut uncharged = Vec::new();
    for (kind, name) in MemoryKind::all() {
        for state in states_of(kind) {
            let [small, large] = [1, 2].map(|times| measure(&state, times * state.count, name));
            let (allocated, charged) = (large.allocated - small.allocated, large.charged - small.charged);
            let each = |bytes| bytes / state.count as i64;
            println!("{name}, {}: {} bytes allocated for each, {} charged", state.name, each(allocated), each(charged));
            if 2 * charged + BUFFER_BYTES < allocated || large.charged_as_kind <= small.charged_as_kind {
                uncharged.push(state.name);
            }
        }
    }
    assert_eq!(uncharged, [""; 0]);
}

const DEDUPLICATION: (&str, FieldValue) = ("x-message-deduplication", FieldValue::Bool(true));
const HOUR: FieldValue = FieldValue::I64(3_600_000);

fn with_queue(cluster: &mut Cluster, mut method: Method, with: Arguments<'_>) -> Client {
    if let Method::QueueDeclare { arguments, .. } = &mut method {
        *arguments = FieldTable::from_entries(with.iter().cloned()).expect("short names");
    }
    let mut client = cluster.client(0);
    let response = client.call(cluster, 1, method);
    assert!(matches!(response, Method::QueueDeclareOk { .. }), "{response:?}");
    client
}

/// Each message has an id and a priority.
fn publish(cluster: &mut Cluster, client: &mut Client, count: usize) {
    let mut out = BytesMut::new();
    for number in 1..=count {
        let (exchange, routing_key) = (short(""), short("q"));
        Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut out);
        let headers =
            FieldTable::from_entries([("x-deduplication-header", FieldValue::text(&format!("{number:036}")))]);
        let properties = BasicProperties { headers: headers.ok(), priority: Some(number as u8), ..Default::default() };
        ContentHeader::encode(1, 0, properties.encode().as_bytes(), &mut out);
        if number % 500 == 0 || number == count {
            client.send_bytes(cluster, Bytes::copy_from_slice(&out.split()));
            cluster.settle();
        }
    }
}

fn filled(cluster: &mut Cluster, with: Arguments<'_>, count: usize) -> Client {
    let mut client = with_queue(cluster, declare("q", true, false), with);
    publish(cluster, &mut client, count);
    client
}

fn connections(cluster: &mut Cluster, count: usize) {
    (0..count).for_each(|_| drop(cluster.client(0)));
}

fn open_transaction(cluster: &mut Cluster, count: usize) {
    let mut client = cluster.client(0);
    client.call(cluster, 1, Method::TxSelect {});
    publish(cluster, &mut client, count);
}

fn unconfirmed(cluster: &mut Cluster, count: usize) {
    let mut client = filled(cluster, &[], 0);
    cluster.stall_disk(0);
    client.send_bytes(cluster, publish_frames("", "q", false, &"x".repeat(1_000)).repeat(count).into());
}

fn transient(cluster: &mut Cluster, count: usize) {
    let mut client = with_queue(cluster, declare("q", false, false), &[DEDUPLICATION]);
    publish(cluster, &mut client, count);
}

fn message_groups(cluster: &mut Cluster, count: usize) {
    filled(cluster, &[("x-message-group-by", FieldValue::text("header:x-deduplication-header"))], count);
}

fn gets(cluster: &mut Cluster, count: usize) {
    let mut client = filled(cluster, &[], count);
    while client.get(cluster, "q").is_some() {}
}

fn returned(cluster: &mut Cluster, with: Arguments<'_>, count: usize) {
    let mut client = filled(cluster, with, count);
    client.consume(cluster, "q", "c", false);
    cluster.run_s(2);
    client.send(cluster, 1, Method::BasicCancel { consumer_tag: short("c"), no_wait: true });
    client.send(cluster, 1, Method::BasicNack { delivery_tag: 0, multiple: true, requeue: true });
}

fn dead_letters(cluster: &mut Cluster, count: usize) {
    let text = FieldValue::text;
    let full = [("x-max-length", FieldValue::I64(0)), ("x-overflow", text("reject-publish"))];
    with_queue(cluster, declare("full", true, false), &full);
    let dying = [
        ("x-message-ttl", FieldValue::I64(1)),
        ("x-dead-letter-exchange", text("")),
        ("x-dead-letter-routing-key", text("full")),
        ("x-dead-letter-strategy", text("at-least-once")),
    ];
    filled(cluster, &dying, count);
}

/// The ids of redelivered messages are kept for a day.
fn forwarded(cluster: &mut Cluster, count: usize) {
    returned(cluster, &[], count);
    let shovel = json!({"src-uri": "amqp://", "src-queue": "q", "dest-uri": "amqp://", "dest-queue": "to"});
    cluster.put_link(Component::Shovel, "s", shovel);
}

fn stream(cluster: &mut Cluster, count: usize) {
    let mut client = cluster.stream("s", &[]);
    (0..count).for_each(|_| client.append(cluster, "s", 0..1));
}

fn stored_offsets(cluster: &mut Cluster, count: usize) {
    cluster.stream("s", &[]).append(cluster, "s", 0..1);
    let with =
        [("x-stream-offset", FieldValue::I64(0)), ("x-stream-automatic-offset-tracking", FieldValue::Bool(true))];
    for number in 0..count {
        let mut client = cluster.client(0);
        client.qos(cluster, 1);
        client.call(cluster, 1, consume_with("s", &format!("name-{number}"), false, &with));
        let tag = client.read(cluster).tag;
        client.ack(cluster, tag, false);
        client.drop_connection(cluster);
    }
}

fn queues(cluster: &mut Cluster, count: usize) {
    let mut client = cluster.client(0);
    for number in 0..count {
        client.declare(cluster, &format!("q{number}"));
    }
}

fn bindings(cluster: &mut Cluster, count: usize) {
    let mut client = filled(cluster, &[], 0);
    (0..count).for_each(|number| drop(client.call(cluster, 1, bind("q", "amq.topic", &format!("a.{number}.*")))));
}

/// Nearly each character becomes a node of the syntax tree.
fn dense_selector() -> [(&'static str, FieldValue); 1] {
    [(holdfast_machines::selector::SELECTOR_ARGUMENT, FieldValue::text(&format!("{}a=1", "-a*a+".repeat(200))))]
}

fn selecting_consumers(cluster: &mut Cluster, count: usize) {
    let mut client = filled(cluster, &[], 1);
    for number in 0..count {
        client.call(cluster, 1, consume_with("q", &number.to_string(), false, &dense_selector()));
    }
}

fn selecting_bindings(cluster: &mut Cluster, count: usize) {
    let mut client = filled(cluster, &[], 0);
    for mut method in (0..count).map(|number| bind("q", "amq.topic", &number.to_string())) {
        if let Method::QueueBind { arguments, .. } = &mut method {
            *arguments = FieldTable::from_entries(dense_selector()).expect("a short name");
        }
        client.call(cluster, 1, method);
    }
}

fn ask_kafka(cluster: &mut Cluster, count: usize, request: fn(usize) -> Request) {
    cluster.stream("s", &[]);
    let client = KafkaClient::connect(cluster, 0);
    (0..count).for_each(|number| drop(client.call(cluster, &request(number))));
}

fn of_topic<P>(partition: P) -> Vec<OfTopic<P>> {
    vec![OfTopic { name: "s".into(), partitions: vec![partition] }]
}

fn producers(cluster: &mut Cluster, count: usize) {
    ask_kafka(cluster, count, |number| {
        let mut builder = Builder::default();
        (builder.header.producer, builder.header.epoch, builder.header.sequence) = (number as i64, 0, 0);
        builder.push(0, None, None, &[]);
        let batches = Batches(vec![Placed { offset: 0, batch: builder.finish(Compression::None) }]);
        Request::Produce(ProduceRequest {
            acks: -1,
            topics: of_topic(ToProduce { index: 0, batches }),
            ..Default::default()
        })
    });
}

fn groups(cluster: &mut Cluster, count: usize) {
    ask_kafka(cluster, count, |number| {
        let (group, topics) = (format!("g{number}"), of_topic(ToCommit::default()));
        Request::OffsetCommit(OffsetCommitRequest { group, topics, ..Default::default() })
    });
}

fn members(cluster: &mut Cluster, count: usize) {
    ask_kafka(cluster, count, |number| {
        let (group, pattern) = (format!("g{}", number / 10), Some("s".into()));
        Request::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest {
            group,
            pattern,
            rebalance_ms: 60_000,
            ..Default::default()
        })
    });
}

/// Each MQTT client opens a persistent session, sends the packets, and leaves.
fn sessions(cluster: &mut Cluster, count: usize, packets: &[u8]) {
    for number in 0..count {
        let mut client = connect(cluster, 0, Protocol::Mqtt);
        for bytes in [format!("\x10\x10\0\x04MQTT\x04\0\0\0\0\x04{number:04}").as_bytes(), packets] {
            client.send_bytes(cluster, Bytes::copy_from_slice(bytes));
            cluster.settle();
        }
        client.drop_connection(cluster);
    }
    // Each test client is a host of its own. Findings remember up to 1,000 of them, for two minutes.
    cluster.run_s(120);
}

/// The bindings of a persistent session are not charged to its connection, but the connection's own copies are.
fn filters(cluster: &mut Cluster, count: usize) {
    let mut client = connect(cluster, 0, Protocol::Mqtt);
    client.send_bytes(cluster, Bytes::from_static(b"\x10\x0d\0\x04MQTT\x04\0\0\0\0\x01c"));
    let packets = (0..count).flat_map(|number| [b"\x82\x0a\0\x01\0\x05", format!("{number:05}\0").as_bytes()].concat());
    client.send_bytes(cluster, Vec::from_iter(packets).into());
}

fn retained(cluster: &mut Cluster, count: usize) {
    let packets = (0..count).flat_map(|number| format!("\x31\x08\0\x05{number:05}x").into_bytes());
    sessions(cluster, 1, &Vec::from_iter(packets));
}

fn open_exchanges(cluster: &mut Cluster, count: usize) {
    let packets = (1..=count).flat_map(|id| [0x34, 5, 0, 1, b't', (id >> 8) as u8, id as u8]);
    sessions(cluster, 1, &Vec::from_iter(packets));
}
