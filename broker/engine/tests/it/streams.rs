//! The readers of streams: where they begin, from which replica they read, and what they cost.

use crate::management::{ask, clients};
use crate::test_cluster::streams::{Arguments, consume_with, from};
use crate::test_cluster::{Client, Cluster, short};
use holdfast_access::Identity;
use holdfast_amqp_codec::{FieldArray, FieldValue, Method};
use holdfast_engine::admin::{ManagementAction, ManagementReply, StreamStart};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

const STREAM: RaftGroupId = RaftGroupId(1);
const READER: (&str, &str) = ("s", "c");

/// Three members with the stream `s`, which member 0 leads, and its publisher there.
fn with_stream(arguments: Arguments<'_>) -> (Cluster, Client) {
    let mut cluster = Cluster::ready(3);
    let publisher = cluster.stream("s", arguments);
    cluster.wait("the stream is led", |cluster| cluster.leader_of(STREAM).is_some());
    cluster.lead(STREAM, 0);
    (cluster, publisher)
}

fn offset(offset: i64) -> (&'static str, FieldValue) {
    ("x-stream-offset", FieldValue::I64(offset))
}

fn applied(cluster: &Cluster, at: usize) -> u64 {
    cluster.member(at).host().expect("started").applied(STREAM)
}

/// Restarts all members, and empties the caches of their disks.
pub(crate) fn cool_down(cluster: &mut Cluster) {
    (0..3).for_each(|at| cluster.kill(at));
    (0..3).for_each(|at| cluster.restart(at, |_| {}));
    cluster.wait("all members are ready", |cluster| (0..3).all(|at| cluster.member(at).ready()));
    cluster.wait("the stream is led", |cluster| cluster.leader_of(STREAM).is_some());
    (0..3).for_each(|at| cluster.disk(at).cool_down());
}

#[test]
fn every_member_serves_readers_and_their_deliveries_write_nothing() {
    let (mut cluster, mut publisher) = with_stream(&[]);
    publisher.append(&mut cluster, "s", 0..30);
    let before = applied(&cluster, 0);
    let mut readers = [0, 1, 2].map(|at| cluster.reader(at, READER, 7, &[from("first")]));
    readers.iter_mut().for_each(|reader| reader.expect_offsets(&mut cluster, 0..30));
    cluster.run(Duration::from_secs(8));
    assert_eq!(applied(&cluster, 0), before);
    let host = cluster.member(0).host().expect("started");
    assert!(host.status(STREAM).is_some_and(|status| status.quiesced), "idle readers let the group rest");
    for number in 30..33 {
        publisher.append(&mut cluster, "s", number..number + 1);
        let confirmed = cluster.now;
        readers.iter_mut().for_each(|reader| reader.expect_offsets(&mut cluster, number..number + 1));
        assert_eq!(cluster.now, confirmed, "readers at the end wait for no tick");
    }
    let report = clients(&mut cluster, 0);
    let consumers = report.clients.iter().flat_map(|(_, client)| &client.channels).flat_map(|it| &it.consumers);
    assert_eq!(consumers.filter(|consumer| consumer.queue == "s").count(), 3);
}

#[test]
fn a_reader_begins_where_it_asks() {
    let (mut cluster, mut publisher) = with_stream(&[]);
    publisher.append(&mut cluster, "s", 0..3);
    cluster.run(Duration::from_secs(3));
    let time = |seconds| ("x-stream-offset", FieldValue::Timestamp(seconds));
    let between = cluster.now.0 / 1_000_000 - 1;
    publisher.append(&mut cluster, "s", 3..5);
    publisher.append(&mut cluster, "s", 5..8);
    let cases = [
        (("unknown", FieldValue::Void), 8),
        (from("next"), 8),
        (from("first"), 0),
        (from("last"), 5),
        (from("2s"), 3),
        (from("1Y"), 0),
        (offset(6), 6),
        (offset(-1), 0),
        (offset(1_000), 8),
        (("x-stream-offset", FieldValue::U8(2)), 2),
        (time(between), 3),
        (time(u64::MAX), 8),
    ];
    let readers = cases.map(|(argument, first)| (cluster.reader(1, READER, 100, &[argument]), first));
    publisher.append(&mut cluster, "s", 8..9);
    for (mut reader, first) in readers {
        reader.expect_offsets(&mut cluster, first..9);
    }
}

#[test]
fn what_streams_cannot_do_is_refused_with_the_codes_of_rabbitmq() {
    let (mut cluster, _) = with_stream(&[]);
    let with = |name, value| consume_with("s", "c", false, &[(name, value)]);
    let tracked = [("x-stream-automatic-offset-tracking", FieldValue::Bool(true))];
    let cases = [
        (0, false, consume_with("s", "c", false, &[]), 406, "prefetch"),
        (1, false, consume_with("s", "c", true, &[]), 540, "automatic acknowledgement"),
        (1, true, consume_with("s", "c", false, &[]), 540, "global qos"),
        (1, false, with("x-priority", FieldValue::I32(1)), 406, "x-priority"),
        (1, false, with("x-stream-offset", FieldValue::text("soon")), 406, "x-stream-offset"),
        (1, false, with("x-stream-offset", FieldValue::Bool(true)), 406, "x-stream-offset"),
        (1, false, with("x-stream-filter", FieldValue::I32(1)), 406, "x-stream-filter"),
        (1, false, consume_with("s", "", false, &tracked), 406, "consumer tag"),
        (1, false, Method::BasicGet { queue: short("s"), no_ack: false }, 540, "basic.get"),
        (1, false, Method::QueuePurge { queue: short("s"), no_wait: false }, 540, "queue.purge"),
    ];
    for (prefetch, is_shared, method, code, word) in cases {
        let mut client = cluster.client(1);
        client.qos(&mut cluster, prefetch);
        if is_shared {
            client.call(&mut cluster, 1, Method::BasicQos { prefetch_size: 0, prefetch_count: 5, global: true });
        }
        let answer = client.call(&mut cluster, 1, method);
        let (Method::ChannelClose { reply_code, reply_text, .. }
        | Method::ConnectionClose { reply_code, reply_text, .. }) = &answer
        else {
            panic!("{word}: {answer:?}")
        };
        assert!(*reply_code == code && reply_text.as_str().contains(word), "{word}: {answer:?}");
    }
}

#[test]
fn every_settlement_only_gives_credit() {
    let (mut cluster, mut publisher) = with_stream(&[]);
    publisher.append(&mut cluster, "s", 0..6);
    let mut reader = cluster.reader(1, READER, 2, &[from("first")]);
    let [first, second] = [(); 2].map(|()| reader.read(&mut cluster));
    reader.expect_silence(&mut cluster);
    reader.nack(&mut cluster, first.tag, true);
    reader.nack(&mut cluster, second.tag, false);
    let [third, fourth] = [(); 2].map(|()| reader.read(&mut cluster));
    assert_eq!((third.offset, fourth.offset), (2, 3));
    let cancel = Method::BasicCancel { consumer_tag: short("c"), no_wait: false };
    assert!(matches!(reader.call(&mut cluster, 1, cancel), Method::BasicCancelOk { .. }));
    let before = applied(&cluster, 0);
    reader.ack(&mut cluster, fourth.tag, true);
    reader.expect_silence(&mut cluster);
    assert_eq!(applied(&cluster, 0), before);
}

#[test]
fn only_matching_messages_pass_a_filter() {
    let (mut cluster, mut publisher) = with_stream(&[("x-initial-cluster-size", FieldValue::I64(1))]);
    for number in 0..1_300 {
        let value = [(3, "a"), (700, "b"), (1_299, "a")].into_iter().find(|(at, _)| *at == number);
        let header = ("x-stream-filter-value", FieldValue::text(value.map_or("other", |(_, value)| value)));
        let header = if number == 900 { ("x-stream-offset", FieldValue::I64(1)) } else { header };
        publisher.publish_headers(&mut cluster, "s", &[header]);
    }
    publisher.wait_confirmed(&mut cluster, 1_300);
    let both = FieldValue::Array(FieldArray::from_values(["b", "a"].map(FieldValue::text)));
    let cases = [
        (FieldValue::text("a"), false, vec![3, 1_299]),
        (both, false, vec![3, 700, 1_299]),
        (FieldValue::text("b"), true, vec![700, 900]),
    ];
    for (at, (values, unfiltered, offsets)) in cases.into_iter().enumerate() {
        let unfiltered = ("x-stream-match-unfiltered", FieldValue::Bool(unfiltered));
        let mut reader = cluster.reader(at, READER, 9, &[from("first"), ("x-stream-filter", values), unfiltered]);
        assert_eq!(offsets.iter().map(|_| reader.read(&mut cluster).offset).collect::<Vec<_>>(), offsets);
        assert_eq!(reader.method_within(&mut cluster, Duration::from_millis(100)), None);
    }
}

#[test]
fn a_member_without_a_replica_reads_that_of_another() {
    let (mut cluster, mut publisher) = with_stream(&[("x-initial-cluster-size", FieldValue::I64(1))]);
    assert!(!cluster.member(2).host().expect("started").is_present(STREAM));
    publisher.append(&mut cluster, "s", 0..20);
    let mut reader = cluster.reader(2, READER, 5, &[offset(4)]);
    reader.expect_offsets(&mut cluster, 4..20);
    cluster.reset_links();
    publisher.append(&mut cluster, "s", 20..25);
    reader.expect_offsets(&mut cluster, 20..25);
}

#[test]
fn a_replica_that_is_behind_neither_clamps_an_offset_nor_holds_readers_up() {
    let (mut cluster, mut publisher) = with_stream(&[]);
    publisher.append(&mut cluster, "s", 0..2);
    // Member 2 gets no large entry, and so none after it.
    cluster.losses.push((0, 2, 4_000));
    publisher.publish(&mut cluster, "s", &"x".repeat(5_000));
    publisher.wait_confirmed(&mut cluster, 3);
    publisher.append(&mut cluster, "s", 3..6);
    let mut readers =
        [(offset(4), 4), (from("next"), 6)].map(|(at, first)| (cluster.reader(2, READER, 9, &[at]), first));
    publisher.append(&mut cluster, "s", 6..7);
    readers.iter_mut().for_each(|(reader, first)| reader.expect_offsets(&mut cluster, *first..7));
    assert!(applied(&cluster, 2) < applied(&cluster, 0));
}

#[test]
fn readers_go_on_under_the_next_leader() {
    let (mut cluster, _) = with_stream(&[]);
    let mut publisher = cluster.client(1);
    publisher.confirm_select(&mut cluster);
    let mut reader = cluster.reader(2, READER, 4, &[]);
    publisher.append(&mut cluster, "s", 0..10);
    reader.expect_offsets(&mut cluster, 0..3);
    cluster.kill(0);
    publisher.append(&mut cluster, "s", 10..20);
    let confirmed = cluster.now;
    reader.expect_offsets(&mut cluster, 3..20);
    assert!(cluster.now.since(confirmed) <= Duration::from_millis(100));
}

#[test]
fn readers_see_nothing_new_while_the_gate_is_closed() {
    let (mut cluster, mut publisher) = with_stream(&[]);
    publisher.append(&mut cluster, "s", 0..1);
    let mut readers = [0, 1].map(|at| cluster.reader(at, READER, 4, &[]));
    crate::backup::gate_leader(&mut cluster);
    let before = applied(&cluster, 1);
    publisher.publish(&mut cluster, "s", "1");
    for reader in &mut readers {
        assert_eq!(reader.method_within(&mut cluster, Duration::from_millis(100)), None);
    }
    assert!(applied(&cluster, 1) > before, "the replicas have the message");
    cluster.let_through(0, 2);
    readers.iter_mut().for_each(|reader| reader.expect_offsets(&mut cluster, 1..2));
}

#[test]
fn a_slow_disk_is_asked_once_moves_no_leader_and_is_read_around() {
    let (mut cluster, mut publisher) = with_stream(&[]);
    (0..20).for_each(|number| publisher.append(&mut cluster, "s", number..number + 1));
    cool_down(&mut cluster);
    let leader = cluster.leader_of(STREAM).expect("led");
    cluster.slow_reader = Some((leader, Vec::new()));
    let mut readers = [(); 3].map(|()| cluster.reader(leader, READER, 50, &[from("first")]));
    let mut at_end = cluster.reader(leader, READER, 50, &[]);
    readers[0].expect_silence(&mut cluster);
    let waiting = &cluster.slow_reader.as_ref().expect("set above").1;
    assert!(matches!(&waiting[..], [one] if one.is_for_stream()), "{waiting:?}");
    let mut publisher = cluster.client(leader);
    publisher.confirm_select(&mut cluster);
    publisher.append(&mut cluster, "s", 20..21);
    let confirmed = cluster.now;
    at_end.expect_offsets(&mut cluster, 20..21);
    assert_eq!(cluster.now, confirmed);
    readers.iter_mut().for_each(|reader| reader.expect_offsets(&mut cluster, 0..21));
    cluster.run(Duration::from_secs(6));
    assert_eq!(cluster.leader_of(STREAM), Some(leader));
    cluster.go_on_reading();
    assert_eq!(readers[0].methods(&mut cluster), [], "the late answer repeats nothing");
}

#[test]
fn a_damaged_replica_is_read_around_and_repaired() {
    let (mut cluster, mut publisher) = with_stream(&[]);
    for (number, body) in (1..).zip(["before", "rotten", "after"]) {
        publisher.publish(&mut cluster, "s", body);
        publisher.wait_confirmed(&mut cluster, number);
    }
    cool_down(&mut cluster);
    assert!(!cluster.disk(1).rot("rotten").is_empty());
    let mut reader = cluster.reader(1, READER, 9, &[from("first")]);
    assert_eq!([(); 3].map(|()| reader.read(&mut cluster).body), ["before", "rotten", "after"]);
    cluster.wait("the replica is repaired", |cluster| cluster.member(1).metrics().replicas_repaired > 0);
}

#[test]
fn a_client_that_does_not_read_gets_little_and_holds_nothing_back() {
    let (mut cluster, mut publisher) = with_stream(&[("x-max-length-bytes", FieldValue::I64(2 << 20))]);
    let mut slow = cluster.reader(1, READER, 1_000, &[]);
    cluster.stalled.push(slow.conn);
    for number in 1..=60 {
        publisher.publish(&mut cluster, "s", &"x".repeat(100_000));
        publisher.wait_confirmed(&mut cluster, number);
    }
    cluster.run(Duration::from_secs(11));
    assert!(cluster.member(1).metrics().backlog_bytes < 5 << 18);
    let first = cluster.reader(0, READER, 1, &[from("first")]).read(&mut cluster).offset;
    assert!(first > 30, "retention has gone on: {first}");
    cluster.unstall(&slow);
    let expected: Vec<u64> = (0..11).chain(first..60).collect();
    assert_eq!(expected.iter().map(|_| slow.read(&mut cluster).offset).collect::<Vec<_>>(), expected);
}

#[test]
fn readers_end_with_their_stream_or_their_time_limit() {
    let (mut cluster, mut publisher) = with_stream(&[]);
    publisher.append(&mut cluster, "s", 0..1);
    let mut late = cluster.reader(1, READER, 1, &[from("first"), ("x-consumer-timeout", FieldValue::I64(500))]);
    late.read(&mut cluster);
    assert!(matches!(late.method(&mut cluster).1, Method::ChannelClose { reply_code: 406, .. }));
    let mut reader = cluster.reader(2, READER, 1, &[]);
    let delete = Method::QueueDelete { queue: short("s"), if_unused: true, if_empty: true, no_wait: false };
    assert_eq!(publisher.call(&mut cluster, 1, delete), Method::QueueDeleteOk { message_count: 1 });
    assert!(matches!(reader.method(&mut cluster).1, Method::BasicCancel { .. }));
    assert_eq!(cluster.member(2).metrics().consumers, 0);
}

#[test]
fn a_client_can_close_a_channel_whose_consumer_waits_for_a_leader() {
    let (mut cluster, _) = with_stream(&[]);
    let mut reader = cluster.reader(1, READER, 1, &[]);
    crate::backup::gate_leader(&mut cluster);
    reader.send(&mut cluster, 1, consume_with("s", "second", false, &[]));
    assert_eq!(reader.method_within(&mut cluster, Duration::from_millis(50)), None);
    let close = Method::ChannelClose { reply_code: 200, reply_text: short(""), class_id: 0, method_id: 0 };
    reader.send(&mut cluster, 1, close);
    cluster.settle();
    assert_eq!(reader.methods(&mut cluster).last(), Some(&Method::ChannelCloseOk {}));
}

#[test]
fn any_member_shows_a_page_of_messages() {
    let (mut cluster, mut publisher) = with_stream(&[("x-initial-cluster-size", FieldValue::I64(1))]);
    publisher.append(&mut cluster, "s", 0..5);
    cluster.run(Duration::from_secs(1));
    let at_ms = cluster.now.0 / 1000 - 500;
    publisher.append(&mut cluster, "s", 5..200);
    let cases = [
        (StreamStart::Offset { offset: 3 }, 4, 3..7),
        (StreamStart::Time { at_ms }, 1_000, 5..105),
        (StreamStart::Offset { offset: 198 }, 9, 198..200),
        (StreamStart::Next, 9, 200..200),
    ];
    for (at, (from, count, offsets)) in cases.into_iter().enumerate() {
        let (vhost, name, user) = ("/".into(), "s".into(), Identity::stored("guest", &[]));
        let reply = ask(&mut cluster, at % 3, ManagementAction::ReadStream { vhost, name, user, from, count });
        let ManagementReply::StreamPage(page) = reply else { panic!("{reply:?}") };
        assert_eq!((page.next, page.end), (offsets.end, 200));
        let shown: Vec<_> = page.messages.into_iter().map(|it| (it.offset, it.message.body)).collect();
        assert_eq!(shown, offsets.map(|offset| (offset, offset.to_string().into())).collect::<Vec<_>>());
    }
}
