//! Named consumers of streams: their stored offsets, and how they take over from each other.

use crate::test_cluster::streams::{consume_with, from};
use crate::test_cluster::{Client, Cluster, bind, exchange, short};
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::{Budgets, Input, Memory};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

const STREAM: RaftGroupId = RaftGroupId(1);

fn worker(cluster: &mut Cluster, at: usize, stream: &str, start: &str) -> Client {
    let tracked = ("x-stream-automatic-offset-tracking", FieldValue::Bool(true));
    cluster.reader(at, (stream, "w"), 3, &[from(start), tracked])
}

fn stored(cluster: &Cluster) -> Option<u64> {
    let host = cluster.member(cluster.leader_of(STREAM)?).host()?;
    let machine = host.machine(STREAM)?.queue()?;
    machine.stream(machine.queues().next()?.0)?.stored_offset("w")
}

/// A stream with ten messages, and a worker that has got the first three, with the delivery tags 1 to 3.
fn at_work() -> (Cluster, Client) {
    let mut cluster = Cluster::ready(3);
    cluster.stream("s", &[]).append(&mut cluster, "s", 0..10);
    cluster.lead(STREAM, 0);
    let mut first = worker(&mut cluster, 1, "s", "first");
    assert_eq!([(); 3].map(|()| first.read(&mut cluster).offset), [0, 1, 2]);
    (cluster, first)
}

#[test]
fn the_stored_offset_never_passes_an_unsettled_message() {
    let (mut cluster, mut first) = at_work();
    let mut second = worker(&mut cluster, 2, "s", "next");
    first.ack(&mut cluster, 1, false);
    first.ack(&mut cluster, 3, false);
    assert_eq!([(); 2].map(|()| first.read(&mut cluster).offset), [3, 4]);
    second.expect_silence(&mut cluster);
    assert_eq!(stored(&cluster), Some(1), "within a second");
    first.nack(&mut cluster, 2, true);
    let again = first.read(&mut cluster);
    assert_eq!((again.offset, again.redelivered), (1, true));
    first.qos(&mut cluster, 3);
    assert_eq!(stored(&cluster), Some(1));
    first.nack(&mut cluster, again.tag, false);
    assert_eq!(first.read(&mut cluster).offset, 5);
    first.qos(&mut cluster, 3);
    assert_eq!(stored(&cluster), Some(3), "a synchronous reply proves it");
    first.ack(&mut cluster, 4, false);
    cluster.settle();
    first.drop_connection(&mut cluster);
    second.expect_offsets(&mut cluster, 4..10);
}

#[test]
fn a_new_name_keeps_its_start_although_nothing_was_acknowledged() {
    let mut cluster = Cluster::ready(1);
    let mut publisher = cluster.stream("s", &[]);
    publisher.append(&mut cluster, "s", 0..2);
    worker(&mut cluster, 0, "s", "next").drop_connection(&mut cluster);
    publisher.append(&mut cluster, "s", 2..4);
    worker(&mut cluster, 0, "s", "next").expect_offsets(&mut cluster, 2..4);
}

/// Regression: the time was found in the pack that begins with the stored offset, and earlier messages were left out.
#[test]
fn a_time_skips_nothing_after_the_stored_offset() {
    let mut cluster = Cluster::ready(1);
    let mut publisher = cluster.stream("s", &[("x-max-length-bytes", FieldValue::I64(1_600))]);
    worker(&mut cluster, 0, "s", "2s").drop_connection(&mut cluster);
    publisher.append(&mut cluster, "s", 0..2);
    cluster.run(Duration::from_secs(3));
    (2..20).for_each(|number| publisher.append(&mut cluster, "s", number..number + 1));
    cluster.run(Duration::from_millis(500));
    worker(&mut cluster, 0, "s", "2s").expect_offsets(&mut cluster, 0..20);
}

#[test]
fn a_cancelled_consumer_keeps_its_turn_until_it_has_settled() {
    let (mut cluster, mut first) = at_work();
    let mut second = worker(&mut cluster, 2, "s", "first");
    let cancel = Method::BasicCancel { consumer_tag: short("w"), no_wait: false };
    assert!(matches!(first.call(&mut cluster, 1, cancel), Method::BasicCancelOk { .. }));
    first.ack(&mut cluster, 2, true);
    second.expect_silence(&mut cluster);
    first.nack(&mut cluster, 3, true);
    second.expect_offsets(&mut cluster, 2..10);
    assert_eq!(first.methods(&mut cluster), []);
}

#[test]
fn acknowledgements_in_a_transaction_count_with_its_commit() {
    let (mut cluster, mut first) = at_work();
    assert_eq!(first.call(&mut cluster, 1, Method::TxSelect {}), Method::TxSelectOk {});
    first.ack(&mut cluster, 2, true);
    first.expect_silence(&mut cluster);
    assert_eq!(stored(&cluster), Some(0));
    first.send(&mut cluster, 1, Method::TxCommit {});
    cluster.settle();
    assert!(first.methods(&mut cluster).contains(&Method::TxCommitOk {}));
    assert_eq!(stored(&cluster), Some(2));
}

#[test]
fn a_turn_outlives_the_leader_but_not_the_gateway() {
    let (mut cluster, mut first) = at_work();
    let mut second = worker(&mut cluster, 2, "s", "first");
    cluster.kill(0);
    first.ack(&mut cluster, 3, true);
    assert_eq!([(); 3].map(|()| first.read(&mut cluster).offset), [3, 4, 5]);
    first.qos(&mut cluster, 3);
    first.expect_silence(&mut cluster);
    assert_eq!((stored(&cluster), second.methods(&mut cluster)), (Some(3), vec![]));
    cluster.restart(0, |_| {});
    cluster.wait("it is back", |cluster| cluster.member(0).ready());
    cluster.kill(1);
    cluster.run(Duration::from_secs(5));
    second.expect_offsets(&mut cluster, 3..10);
}

#[test]
fn a_partition_changes_hands_once_its_messages_are_settled() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.stream("p-1", &[]);
    let (mut declare, mut binding) = (exchange("p", "direct", false, true), bind("p-1", "p", "1"));
    if let (Method::ExchangeDeclare { arguments: of_exchange, .. }, Method::QueueBind { arguments, .. }) =
        (&mut declare, &mut binding)
    {
        *of_exchange = FieldTable::from_entries([("x-super-stream", FieldValue::Bool(true))]).expect("short");
        *arguments = FieldTable::from_entries([("x-stream-partition-order", FieldValue::I64(1))]).expect("short");
    }
    assert_eq!(publisher.call(&mut cluster, 1, declare), Method::ExchangeDeclareOk {});
    assert_eq!(publisher.call(&mut cluster, 1, binding), Method::QueueBindOk {});
    publisher.append(&mut cluster, "p-1", 0..10);
    // The leader gives the stream its number at its next tick.
    cluster.run(Duration::from_millis(100));
    let mut first = worker(&mut cluster, 1, "p-1", "first");
    assert_eq!([(); 3].map(|()| first.read(&mut cluster).offset), [0, 1, 2]);
    let mut second = worker(&mut cluster, 1, "p-1", "first");
    first.ack(&mut cluster, 2, true);
    second.expect_silence(&mut cluster);
    first.ack(&mut cluster, 3, false);
    second.expect_offsets(&mut cluster, 3..10);
    assert_eq!(first.methods(&mut cluster), []);
    cluster.settle();
    second.drop_connection(&mut cluster);
    publisher.append(&mut cluster, "p-1", 10..12);
    first.expect_offsets(&mut cluster, 10..12);
}

const TRACKED: (&str, FieldValue) = ("x-stream-automatic-offset-tracking", FieldValue::Bool(true));

fn is_accepted(cluster: &mut Cluster, stream: &str, name: &str) -> bool {
    let mut client = cluster.client(1);
    client.qos(cluster, 1);
    match client.call(cluster, 1, consume_with(stream, name, false, &[TRACKED])) {
        Method::BasicConsumeOk { .. } => true,
        Method::ChannelClose { reply_code: 406, reply_text, .. } if reply_text.as_str().contains("no memory") => false,
        other => panic!("{other:?}"),
    }
}

#[test]
fn new_names_are_refused_during_a_memory_alarm_and_beyond_the_budget_of_all_streams() {
    let mut cluster = Cluster::ready_with(3, Budgets { stored_offsets: 2, ..Budgets::default() });
    cluster.stream("s", &[]);
    cluster.stream("t", &[]);
    assert!(is_accepted(&mut cluster, "s", "first"));
    for (used_bytes, has_capacity) in [(1100, false), (10, true)] {
        cluster.input(2, Input::Memory(Memory { used_bytes, high_watermark_bytes: 1000, limit_bytes: 2000 }));
        cluster.run(Duration::from_secs(2));
        assert_eq!(is_accepted(&mut cluster, "t", "second"), has_capacity);
        assert!(is_accepted(&mut cluster, "s", "first"));
    }
    for _ in 0..2 {
        assert!(!is_accepted(&mut cluster, "s", "third"));
        cluster.run(Duration::from_secs(2));
    }
}

#[test]
fn scattered_unsettled_deliveries_use_up_the_budget_first() {
    let mut cluster = Cluster::ready_with(1, Budgets { reader_bytes: 4_000, ..Budgets::default() });
    let mut publisher = cluster.stream("s", &[]);
    let [mut batching, mut scattering] = ["b", "s"].map(|name| cluster.reader(0, ("s", name), 1000, &[TRACKED]));
    publisher.append(&mut cluster, "s", 0..100);
    cluster.run(Duration::from_secs(1));
    assert_eq!(scattering.methods(&mut cluster).len(), 100);
    (1..100).step_by(2).for_each(|tag| scattering.ack(&mut cluster, tag, false));
    cluster.run(Duration::from_secs(1));
    publisher.append(&mut cluster, "s", 100..101);
    scattering.expect_silence(&mut cluster);
    assert_eq!(batching.methods(&mut cluster).len(), 101);
    scattering.send(&mut cluster, 1, Method::BasicNack { delivery_tag: 2, multiple: false, requeue: true });
    scattering.expect_silence(&mut cluster);
    scattering.ack(&mut cluster, 100, true);
    assert_eq!(scattering.read(&mut cluster).offset, 1);
    scattering.expect_offsets(&mut cluster, 100..101);
    batching.send(&mut cluster, 1, Method::BasicNack { delivery_tag: 3, multiple: true, requeue: true });
    assert_eq!([(); 3].map(|()| batching.read(&mut cluster).offset), [0, 1, 2]);
    batching.expect_silence(&mut cluster);
}

#[test]
fn consecutive_unsettled_deliveries_count_too() {
    // Capacity for 99.
    let mut cluster = Cluster::ready_with(1, Budgets { reader_bytes: 1_590, ..Budgets::default() });
    let mut publisher = cluster.stream("s", &[]);
    let mut reader = cluster.reader(0, ("s", "w"), 1000, &[TRACKED]);
    publisher.append(&mut cluster, "s", 0..100);
    cluster.run(Duration::from_secs(1));
    assert_eq!(reader.methods(&mut cluster).len(), 100);
    publisher.append(&mut cluster, "s", 100..101);
    reader.expect_silence(&mut cluster);
    reader.ack(&mut cluster, 100, true);
    reader.expect_offsets(&mut cluster, 100..101);
}

#[test]
fn arguments_may_be_strings_or_bytes() {
    let mut cluster = Cluster::ready(1);
    cluster.stream("s", &[]).append(&mut cluster, "s", 0..2);
    let with = [("x-stream-offset", FieldValue::Octets("first".into())), (TRACKED.0, FieldValue::text("true"))];
    cluster.reader(0, ("s", "w"), 3, &with).expect_offsets(&mut cluster, 0..2);
    cluster.run(Duration::from_secs(2));
    assert_eq!(stored(&cluster), Some(2));
}

#[test]
fn headers_that_fill_a_frame_are_delivered_without_the_offset() {
    let mut cluster = Cluster::ready(1);
    let mut publisher = cluster.stream("s", &[]);
    let large = FieldValue::text(&"x".repeat(publisher.frame_max as usize - 40));
    publisher.publish_headers(&mut cluster, "s", &[("h", large.clone())]);
    publisher.wait_confirmed(&mut cluster, 1);
    let mut reader = worker(&mut cluster, 0, "s", "first");
    assert!(matches!(reader.method(&mut cluster).1, Method::BasicDeliver { .. }));
    assert!(reader.whole_content(&mut cluster).0 == FieldTable::from_entries([("h", large)]).expect("a short name"));
}
