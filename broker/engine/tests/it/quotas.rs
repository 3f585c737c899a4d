//! The quotas of virtual hosts and users. Time is virtual, so rates are exact.

use holdfast_amqp_codec::Method;
use holdfast_engine::Protocol;
use holdfast_engine::admin::{AdminAction, AdminReply, ManagementAction, ManagementReply};
use holdfast_kafka::Code;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::{OfTopic, ProduceRequest, ProduceResponse, ToProduce};
use holdfast_kafka::records::{Builder, Compression};
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_machines::MachineVersion;
use holdfast_machines::codec::Codec;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{Component, Limits, Quotas};
use holdfast_machines::time::Duration;

use crate::shovels::{HERE, refusing, shovel};
use crate::stomp_and_mqtt::{connect, exchange};
use crate::test_cluster::kafka::KafkaClient;
use crate::test_cluster::{Client, Cluster, bind, declare, publish_frames, short};

pub const SECOND: Duration = Duration::from_secs(1);
pub const STEP: Duration = Duration::from_millis(20);
/// With a keep-alive of 4 s.
pub const MQTT_LOGIN: &[u8] = b"\x10\x0d\0\x04MQTT\x04\x02\0\x04\0\x01c";

pub fn messages(per_second: u64) -> Quotas {
    Quotas { messages_per_second: Some(per_second), ..Quotas::default() }
}

fn bytes(per_second: u64) -> Quotas {
    Quotas { bytes_per_second: Some(per_second), ..Quotas::default() }
}

pub fn stored(bytes: u64) -> Quotas {
    Quotas { stored_bytes: Some(bytes), ..Quotas::default() }
}

pub fn for_vhost(quotas: Quotas) -> AdminAction {
    AdminAction::Manage(ManagementAction::SetVhostLimits {
        vhost: "/".into(),
        limits: Limits { quotas, ..Limits::default() },
    })
}

pub fn for_user(quotas: Quotas) -> AdminAction {
    AdminAction::Manage(ManagementAction::SetUserLimits {
        user: "guest".into(),
        limits: Limits { quotas, ..Limits::default() },
    })
}

pub fn limit(cluster: &mut Cluster, quotas: Quotas) {
    assert_eq!(cluster.admin(0, for_vhost(quotas)), Ok(AdminReply::Done));
    cluster.run(SECOND / 2);
}

/// Of the first quota, as this member knows it.
pub fn used(cluster: &mut Cluster, at: usize) -> u64 {
    let reply = cluster.admin(at, AdminAction::Manage(ManagementAction::Quotas));
    let Ok(AdminReply::Management(reply)) = reply else { panic!("{reply:?}") };
    let ManagementReply::Quotas(uses) = *reply else { panic!("{reply:?}") };
    uses[0].used
}

fn published(cluster: &Cluster) -> u64 {
    (0..cluster.size()).filter(|at| cluster.is_alive(*at)).map(|at| cluster.member(at).counters().published).sum()
}

/// The messages that are accepted in ten seconds, with one call of `load` in each [`STEP`].
fn in_ten_seconds(cluster: &mut Cluster, mut load: impl FnMut(&mut Cluster, usize)) -> u64 {
    let before = published(cluster);
    for step in 0..500 {
        load(cluster, step);
        cluster.run(STEP);
    }
    published(cluster) - before
}

#[track_caller]
pub fn assert_near(found: u64, wanted: u64) {
    assert!(found.abs_diff(wanted) <= wanted / 5, "{found} is not within 20 % of {wanted}");
}

/// Sends to `q` without waiting for confirms, unless the socket is not read.
pub fn push(cluster: &mut Cluster, client: &mut Client, count: usize, size: usize) {
    if cluster.is_alive(client.at) && !cluster.paused.contains(&(client.at, client.conn)) {
        client.send_bytes(cluster, publish_frames("", "q", false, &"x".repeat(size)).repeat(count).into());
    }
}

pub fn with_queue(members: usize) -> (Cluster, Client) {
    let mut cluster = Cluster::ready(members);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.call(&mut cluster, 1, bind("q", "amq.topic", "#"));
    (cluster, client)
}

#[test]
fn a_rate_holds_for_any_spread_of_connections_and_any_size() {
    for (connections, size, action, per_second) in [
        // the connections of each member, the size of a body, the quota, the messages that it allows
        (&[1, 0, 0][..], 10, for_vhost(messages(200)), 200),
        (&[1, 1, 1], 10, for_user(messages(200)), 200),
        (&[200, 1, 0], 10, for_vhost(messages(50)), 50),
        (&[1, 1, 1], 10, for_vhost(messages(3)), 3),
        (&[0, 2, 0], 1_000, for_user(bytes(100_000)), 100),
        (&[70, 70, 70], 50_000, for_vhost(bytes(250_000)), 5),
        (&[3, 0, 1, 0, 1], 1_000, for_vhost(Quotas { messages_per_second: Some(150), ..bytes(100_000) }), 100),
    ] {
        let cluster = &mut Cluster::ready(connections.len());
        let members = connections.iter().enumerate().flat_map(|(at, count)| std::iter::repeat_n(at, *count));
        let mut clients: Vec<Client> = members.map(|at| cluster.client(at)).collect();
        assert_eq!(cluster.admin(0, action), Ok(AdminReply::Done));
        let count = clients.len();
        for _ in 0..2 {
            let load =
                |cluster: &mut Cluster, step| push(cluster, &mut clients[step * 11 % count], per_second / 5 + 1, size);
            assert_near(in_ten_seconds(cluster, load), 10 * per_second as u64);
        }
    }
}

#[test]
fn a_modest_publisher_gets_all_it_wants_and_a_greedy_one_the_rest() {
    for at in [0, 1] {
        let cluster = &mut Cluster::ready(3);
        let (mut greedy, mut modest) = (cluster.client(0), cluster.client(at));
        modest.declare(cluster, "modest");
        limit(cluster, messages(200));
        let all = in_ten_seconds(cluster, |cluster, _| {
            push(cluster, &mut greedy, 40, 10);
            modest.publish(cluster, "modest", "m");
        });
        assert_near(all, 2_000);
        assert_near(used(cluster, 2), 200);
        assert!(cluster.queue_counts("modest").is_some_and(|(ready, _)| ready >= 495));
        assert!(format!("{:?}", cluster.events).contains("is throttled by its quota max-publish-messages-per-second"));
    }
}

#[test]
fn the_rate_follows_the_load_and_a_dead_member_leaves_its_part_to_the_others() {
    let cluster = &mut Cluster::ready(3);
    let mut clients = [0, 1, 2].map(|at| cluster.client(at));
    limit(cluster, messages(100));
    assert_near(in_ten_seconds(cluster, |cluster, step| push(cluster, &mut clients[step / 50 % 3], 3, 10)), 1_000);
    let mut flood = |cluster: &mut Cluster, _| clients.iter_mut().for_each(|it| push(cluster, it, 10, 10));
    assert_near(in_ten_seconds(cluster, &mut flood), 1_000);
    cluster.kill(cluster.leader_of(RaftGroupId::META).expect("a leader"));
    assert_near(in_ten_seconds(cluster, &mut flood), 1_000);
}

#[test]
fn the_lower_of_two_quotas_holds_and_a_removed_one_frees_all_in_order() {
    let (ref mut cluster, mut client) = with_queue(1);
    limit(cluster, messages(50));
    assert_eq!(cluster.admin(0, for_user(messages(10))), Ok(AdminReply::Done));
    let bodies: Vec<String> = (0..500).map(|number| number.to_string()).collect();
    assert_near(in_ten_seconds(cluster, |cluster, step| client.publish(cluster, "q", &bodies[step])), 100);
    assert_eq!(cluster.admin(0, for_user(Quotas::default())), Ok(AdminReply::Done));
    limit(cluster, Quotas::default());
    assert_eq!(cluster.take_all("q"), bodies);
}

pub fn close() -> Method {
    Method::ConnectionClose { reply_code: 200, reply_text: short(""), class_id: 0, method_id: 0 }
}

#[test]
fn a_throttled_client_that_leaves_neither_loses_messages_nor_gains_time() {
    for is_polite in [true, false] {
        let (ref mut cluster, mut client) = with_queue(1);
        limit(cluster, messages(50));
        push(cluster, &mut client, 1_000, 10);
        if is_polite {
            client.send(cluster, 0, close())
        } else {
            client.drop_connection(cluster)
        }
        assert_near(in_ten_seconds(cluster, |_, _| {}), 500);
        assert_eq!(client.methods(cluster), []);
        cluster.run(10 * SECOND);
        assert_eq!(client.methods(cluster), Vec::from_iter(is_polite.then_some(Method::ConnectionCloseOk {})));
        assert_eq!(cluster.queue_counts("q"), Some((1_000, 0)));
    }
}

#[test]
fn throttled_clients_miss_no_heartbeats() {
    let cluster = &mut Cluster::ready(1);
    limit(cluster, messages(2));
    let mut mqtt = connect(cluster, 0, Protocol::Mqtt);
    exchange(cluster, &mut mqtt, MQTT_LOGIN);
    let mut amqp = cluster.connect(0);
    amqp.heartbeat_s = 2;
    amqp.log_in(cluster, "guest", "guest", "/");
    amqp.open_channel(cluster, 1);
    push(cluster, &mut amqp, 2_000, 10);
    mqtt.send_bytes(cluster, b"\x30\x04\0\x01tx".repeat(2_000).into());
    for _ in 0..5 {
        cluster.run(3 * SECOND);
        assert!(cluster.take_bytes(&amqp).starts_with(b"\x08") && !amqp.is_closed(cluster));
        assert!(cluster.take_bytes(&mqtt).starts_with(b"\xd0\0") && !mqtt.is_closed(cluster));
        assert_eq!(cluster.paused.len(), 2);
    }
}

fn batch(records: usize) -> Request {
    let mut builder = Builder::default();
    builder.header.producer = -1;
    (0..records).for_each(|_| builder.push(0, None, None, &[]));
    let batches = Batches(vec![Placed { offset: 0, batch: builder.finish(Compression::None) }]);
    let topics = vec![OfTopic { name: "s".into(), partitions: vec![ToProduce { index: 0, batches }] }];
    Request::Produce(ProduceRequest { transactional_id: None, acks: -1, timeout_ms: 30_000, topics })
}

fn produce(cluster: &mut Cluster, client: &KafkaClient, records: usize) -> ProduceResponse {
    let Some(Response::Produce(response)) = client.call(cluster, &batch(records)) else { panic!("no response") };
    response
}

#[test]
fn protocols_share_one_rate_even_if_kafka_clients_ignore_their_throttle_time() {
    let (ref mut cluster, _) = with_queue(3);
    cluster.stream("s", &[]);
    let kafka = KafkaClient::connect(cluster, 0);
    let (mut stomp, mut mqtt) = (connect(cluster, 1, Protocol::Stomp), connect(cluster, 2, Protocol::Mqtt));
    limit(cluster, messages(90));
    assert_eq!(produce(cluster, &kafka, 1).throttle_ms, 0);
    assert_near(produce(cluster, &kafka, 120).throttle_ms as u64, 1_000);
    exchange(cluster, &mut stomp, b"CONNECT\n\n\0");
    exchange(cluster, &mut mqtt, MQTT_LOGIN);
    let all = in_ten_seconds(cluster, |cluster, _| {
        kafka.send(cluster, &batch(10));
        stomp.send_bytes(cluster, b"SEND\ndestination:/topic/t\n\nx\0".repeat(3).into());
        // Retained messages.
        mqtt.send_bytes(cluster, b"\x31\x04\0\x01tx".repeat(3).into());
    });
    assert_near(all, 900);
    (1..3).for_each(|at| assert_near(cluster.member(at).counters().published, 310));
}

#[test]
fn a_link_is_throttled_and_then_blocked_without_loss() {
    let (ref mut cluster, mut client) = with_queue(1);
    push(cluster, &mut client, 300, 10);
    client.declare(cluster, "to");
    limit(cluster, messages(20));
    cluster.put_link(Component::Shovel, "s", shovel((HERE, "q"), (HERE, "to")));
    assert_near(in_ten_seconds(cluster, |_, _| {}), 200);
    limit(cluster, stored(0));
    assert_eq!(in_ten_seconds(cluster, |_, _| {}), 0);
    limit(cluster, Quotas::default());
    cluster.run(5 * SECOND);
    assert_eq!(cluster.queue_counts("to"), Some((300, 0)));
}

#[test]
fn a_flood_on_all_members_stops_at_the_storage_quota_which_outlasts_a_leader() {
    let (ref mut cluster, mut owner) = with_queue(5);
    owner.call(cluster, 1, declare("transient", false, false));
    owner.call(cluster, 1, bind("transient", "amq.topic", "#"));
    limit(cluster, stored(400_000));
    for at in 0..5 {
        let frames = publish_frames("amq.topic", "t", false, &"x".repeat(1_000)).repeat(400);
        cluster.client(at).send_bytes(cluster, frames.into());
    }
    cluster.run(3 * SECOND);
    assert_near(published(cluster), 200);
    let full = used(cluster, 4);
    assert!((400_000..440_000).contains(&full), "{full}");

    let leader = (1..5)
        .find(|at| cluster.member(*at).host().is_some_and(|it| it.is_present(RaftGroupId(1))))
        .expect("a replica");
    cluster.lead(RaftGroupId(1), leader);
    cluster.kill(leader);
    assert_eq!(in_ten_seconds(cluster, |_, _| {}), 0);
    cluster.restart(leader, |_| {});
    cluster.run(5 * SECOND);
    (0..5).for_each(|at| assert_eq!(used(cluster, at), full));
}

#[test]
fn what_is_consumed_at_once_is_never_rejected() {
    let (ref mut cluster, mut consumer) = with_queue(3);
    consumer.consume(cluster, "q", "c", true);
    limit(cluster, stored(100_000));
    let mut client = cluster.client(1);
    client.confirm_select(cluster);
    push(cluster, &mut client, 500, 1_000);
    client.wait_confirmed(cluster, 500);
}

/// The client has the one message that fills the virtual host, with the tag 1.
fn full() -> (Cluster, Client) {
    let (mut cluster, mut client) = with_queue(3);
    push(&mut cluster, &mut client, 1, 2_000);
    assert!(client.get(&mut cluster, "q").is_some());
    limit(&mut cluster, stored(1_000));
    (cluster, client)
}

#[test]
fn a_rejected_publisher_makes_room_by_acknowledging() {
    let (ref mut cluster, mut client) = full();
    client.confirm_select(cluster);
    push(cluster, &mut client, 1, 3_000);
    assert!(matches!(client.method(cluster).1, Method::BasicNack { .. }));
    client.ack(cluster, 1, false);
    cluster.run(SECOND);
    client.publish(cluster, "q", "stored");
    assert!(matches!(client.method(cluster).1, Method::BasicAck { .. }));
    assert_eq!(cluster.take_all("q"), ["stored"]);
}

#[test]
fn a_blocked_publisher_makes_room_by_acknowledging() {
    let (ref mut cluster, mut client) = full();
    client.nack(cluster, 1, true);
    client.open_channel(cluster, 2);
    client.publish(cluster, "q", "waits");
    assert!(matches!(client.method(cluster).1, Method::ConnectionBlocked { .. }));
    client.call(cluster, 2, Method::BasicGet { queue: short("q"), no_ack: false });
    client.content(cluster);
    client.send(cluster, 2, Method::BasicAck { delivery_tag: 1, multiple: false });
    assert_eq!(client.method(cluster).1, Method::ConnectionUnblocked {});
    assert_eq!(cluster.take_all("q"), ["waits"]);
}

#[test]
fn blocked_publishes_that_are_in_the_way_are_rejected() {
    let purge = Method::QueuePurge { queue: short("q"), no_wait: false };
    let ack = Method::BasicAck { delivery_tag: 1, multiple: false };
    for (count, channel, then, code) in [(2, 1, purge, 406), (2_000, 1, ack, 406), (2, 0, close(), 506)] {
        let (ref mut cluster, mut client) = full();
        push(cluster, &mut client, count, 3_000);
        client.send(cluster, channel, then);
        cluster.run(SECOND);
        let said = format!("{:?}", client.methods(cluster));
        assert!(said.contains(&format!("reply_code: {code}")) && said.contains("max-stored-bytes"), "{said}");
        assert_eq!(cluster.queue_counts("q"), Some((1, 0)));
    }
}

#[test]
fn open_transactions_and_dead_letters_go_on_and_new_transactions_do_not() {
    let (ref mut cluster, mut client) = with_queue(3);
    client.declare(cluster, "dead");
    client.call(cluster, 1, refusing("dying", "drop-head"));
    client.publish(cluster, "dying", "letter");
    let letter = client.get(cluster, "dying").expect("a message");
    client.call(cluster, 1, Method::TxSelect {});
    client.publish(cluster, "q", "before");
    let mut stomp = connect(cluster, 1, Protocol::Stomp);
    let begin = b"BEGIN\ntransaction:t\n\n\0SEND\ndestination:/topic/t\ntransaction:t\n\nstomp\0";
    let commit = b"COMMIT\ntransaction:t\nreceipt:r\n\n\0";
    exchange(cluster, &mut stomp, &[b"CONNECT\n\n\0", &begin[..]].concat());
    limit(cluster, stored(1));

    client.publish(cluster, "q", "after");
    assert_eq!(client.call(cluster, 1, Method::TxCommit {}), Method::TxCommitOk {});
    client.nack(cluster, letter.tag, false);
    assert_eq!(client.call(cluster, 1, Method::TxCommit {}), Method::TxCommitOk {});
    assert!(exchange(cluster, &mut stomp, commit).starts_with(b"RECEIPT"));

    client.publish(cluster, "q", "new");
    assert!(matches!(client.call(cluster, 1, Method::TxCommit {}), Method::ChannelClose { reply_code: 406, .. }));
    assert!(exchange(cluster, &mut stomp, &[&begin[..], commit].concat()).starts_with(b"ERROR"));
    assert_eq!(cluster.take_all("dead"), ["letter"]);
    assert_eq!(cluster.take_all("q"), ["before", "after", "stomp"]);
}

#[test]
fn retained_messages_count_and_can_be_deleted_while_kafka_is_told_to_retry() {
    let cluster = &mut Cluster::ready(1);
    cluster.stream("s", &[]);
    limit(cluster, stored(5));
    let (mut mqtt, kafka) = (connect(cluster, 0, Protocol::Mqtt), KafkaClient::connect(cluster, 0));
    exchange(cluster, &mut mqtt, &[MQTT_LOGIN, b"\x31\x04\0\x01ax"].concat());
    let full = used(cluster, 0);
    exchange(cluster, &mut mqtt, b"\x31\x04\0\x01bx");
    assert_eq!(used(cluster, 0), full);
    assert_eq!(produce(cluster, &kafka, 1).topics[0].partitions[0].code, Code::NOT_ENOUGH_REPLICAS);
    exchange(cluster, &mut mqtt, b"\x31\x03\0\x01a");
    for code in [Code::NONE, Code::NOT_ENOUGH_REPLICAS] {
        assert_eq!(produce(cluster, &kafka, 1).topics[0].partitions[0].code, code);
    }
}

#[test]
fn the_last_release_never_sees_a_quota() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion(10), MachineVersion::NEWEST, MachineVersion::NEWEST]);
    for action in [for_vhost(stored(1)), for_user(messages(1))] {
        assert!(format!("{:?}", cluster.admin(0, action)).contains("finish the upgrade"));
    }
    for connections in [None, Some(300u64)] {
        let limits = Limits { connections, queues: Some(2), ..Limits::default() };
        assert_eq!(limits.to_bytes(), (connections, (limits.queues, limits.channels)).to_bytes());
    }
}

/// A throttled session stops decoding between any two frames, while further reads arrive.
#[test]
fn new_bytes_do_not_overtake_those_that_wait_undecoded() {
    let mut decoder = holdfast_amqp_codec::FrameDecoder::new();
    let frame = |channel| Method::ChannelOpen {}.to_frame(channel);
    decoder.feed(frame(1));
    for channel in 1..4 {
        decoder.feed(frame(channel + 1));
        assert_eq!(decoder.next_frame(0).expect("well formed").map(|frame| frame.channel), Some(channel));
    }
}
