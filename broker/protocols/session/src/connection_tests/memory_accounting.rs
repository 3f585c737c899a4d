//! The memory that a session keeps for a client is counted, and pins no receive buffer.

use holdfast_amqp_codec::{FieldTable, FieldValue, Method, Properties};

use super::*;

const HEADER_BYTES: usize = 3_000;

fn large_table() -> FieldTable {
    FieldTable::from_entries([("h", FieldValue::text(&"x".repeat(HEADER_BYTES)))]).expect("a table")
}

fn with_headers(channel: u16, body: &'static str) -> Bytes {
    let properties = Properties::default().with_headers(Some(&large_table()));
    publish_frames(channel, "q", &properties, &Bytes::from_static(body.as_bytes()))
}

fn select(script: &mut Script, channel: ChannelId) {
    script.send(channel.number, Method::TxSelect {});
    script.reply(channel, Reply::Done);
    script.requests();
    script.methods();
}

fn is_closed_for_memory(script: &mut Script) -> bool {
    matches!(script.methods()[..], [(0, Method::ConnectionClose { reply_code: 506, .. })])
}

#[test]
fn headers_in_a_transaction_count_towards_the_limit() {
    let mut script = Script::open_with(Config { assembly_max_bytes: 10 * HEADER_BYTES, ..Config::default() });
    let channel = script.open_channel(1);
    select(&mut script, channel);
    (0..8).for_each(|_| script.bytes(with_headers(1, "")));
    assert!(script.connection.assembling_bytes() > 8 * HEADER_BYTES);
    script.send(1, Method::TxRollback {});
    assert_eq!((script.methods().len(), script.connection.assembling_bytes()), (1, 0));
    (0..10).for_each(|_| script.bytes(with_headers(1, "")));
    assert!(is_closed_for_memory(&mut script));
}

#[test]
fn acknowledgements_in_a_transaction_are_counted() {
    let (mut script, channel) = Script::with_channel();
    let consumer = script.consume(channel, "c", false);
    select(&mut script, channel);
    for number in 1..=100 {
        script.connection.deliver(channel, consumer, delivery(1, number));
        script.send(1, ack(number, number % 2 == 0));
    }
    assert!(script.connection.assembling_bytes() >= 100 * size_of::<Settle>());
    script.send(1, Method::TxCommit {});
    assert_eq!(script.connection.assembling_bytes(), 0);
}

#[test]
fn headers_of_messages_whose_bodies_never_come_count_towards_the_limit() {
    let mut script = Script::open_with(Config { assembly_max_bytes: 10 * HEADER_BYTES, ..Config::default() });
    for number in 1..=10 {
        script.open_channel(number);
        let whole = with_headers(number, "b");
        script.bytes(whole.slice(..whole.len() - 9));
    }
    assert!(is_closed_for_memory(&mut script));
}

#[test]
fn arguments_of_methods_that_wait_for_a_call_are_counted() {
    let (mut script, channel) = Script::with_channel();
    script.send(1, declare("q"));
    let (queue, exchange, routing_key) = (short("q"), short("e"), short("k"));
    script.send(1, Method::QueueBind { queue, exchange, routing_key, no_wait: true, arguments: large_table() });
    assert!(script.connection.waiting_bytes() > HEADER_BYTES);
    script.reply(channel, Reply::Declared { queue: short("q"), messages: 0, consumers: 0 });
    assert_eq!(script.connection.waiting_bytes(), 0);
}

#[test]
fn what_is_kept_does_not_keep_its_receive_buffer() {
    let mut script = Script::open();
    let [in_transaction, ..] = [1, 2, 3].map(|number| script.open_channel(number));
    select(&mut script, in_transaction);
    script.send(3, declare("q"));
    let interrupted = with_headers(2, "b");
    let (begun, rest) = (interrupted.slice(..interrupted.len() - 9), interrupted.slice(interrupted.len() - 9..));
    let buffer = Bytes::from([with_headers(1, "a"), begun, with_headers(3, "c"), declare("r").to_frame(3)].concat());
    script.bytes(buffer.clone());
    script.bytes(rest);
    assert!(buffer.is_unique());
    script.send(1, Method::TxCommit {});
    let kept = script.requests().into_iter().flat_map(|request| match request {
        Request::Publish(publish) => vec![publish],
        Request::Call { call: Call::CommitTx { publishes, .. }, .. } => publishes,
        _ => Vec::new(),
    });
    let kept: Vec<_> = kept.map(|it| (it.routing_key, it.properties.headers().ok().flatten(), it.body)).collect();
    assert_eq!(kept, ["b", "a"].map(|body| (short("q"), Some(large_table()), Bytes::from(body))));
}
