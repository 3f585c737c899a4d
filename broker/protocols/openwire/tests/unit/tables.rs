//! A connection as tables: commands in, requests and commands out. They are built with the unit tests, which saves a
//! binary.

#[path = "../../../session/tests/scripted/engine.rs"]
mod engine;

use std::io::Read;

use bytes::Bytes;
use engine::Act::{self, *};
use engine::{Engine, MAX_MESSAGE_BYTES};
use holdfast_amqp_codec::FieldValue;
use proptest::prelude::*;

use crate::OpenWire;
use crate::codec::typed_values::MapWriter;
use crate::codec::*;
use crate::message_conversion::generated_id;
use crate::replayed_sends::{Sender, StoredSends};

const REQUEST: Header = Header { id: 1, wants_response: true };
const PUBLISH: &str = "publish :q mandatory once";
const FIRST_PUBLISH: &str = "check ''; ensure q; publish :q mandatory once";

fn commands(mut bytes: &[u8]) -> Vec<Command> {
    let next = || Some(Command::decode(bytes.split_off(..frame_size(bytes)?)?.to_vec().into()).unwrap());
    std::iter::from_fn(next).collect()
}

fn read(bytes: &[u8]) -> Vec<String> {
    let class = |exception: Option<Exception>| exception.unwrap().class.unwrap().rsplit('.').next().unwrap().to_owned();
    let describe = |command| match command {
        Command::Response(_) => "ok".to_owned(),
        Command::ErrorResponse(it) => class(it.exception),
        Command::ConnectionError(it) => format!("async {}", class(it.exception)),
        Command::Dispatch(it) => if it.message.is_some() { "message" } else { "no message" }.to_owned(),
        other => format!("{other:?}").split('(').next().unwrap().to_owned(),
    };
    commands(bytes).into_iter().map(describe).collect()
}

fn client(command: Command) -> Act {
    Client(command.encode())
}

fn login(password: &str, is_reconnect: bool) -> Act {
    let (user, password) = (Some("eu:ann".into()), Some(password.into()));
    let info =
        ConnectionInfo { header: REQUEST, user, password, has_failover: true, is_reconnect, ..Default::default() };
    client(Command::Connection(info))
}

fn negotiated() -> Engine {
    let mut engine = Engine::new(OpenWire::default(), read);
    engine.play([(client(Command::WireFormat(WireFormatInfo::plain())), "", "WireFormat; Broker")]);
    engine
}

fn connected() -> Engine {
    let mut engine = negotiated();
    engine.play([(login("pw", false), "login ann; vhost eu; Link(WatchTemporaryQueues)", "ok")]);
    engine
}

fn queue(name: &str) -> Option<Destination> {
    Some(Destination::new(DestinationKind::Queue, name))
}

fn message() -> JmsMessage {
    let (id, content) = (Some(generated_id(7, 1)), Some("m".into()));
    JmsMessage { header: REQUEST, id, destination: queue("q"), content, is_persistent: true, ..Default::default() }
}

fn send(message: JmsMessage) -> Act {
    client(Command::Message(message.into()))
}

fn consume(name: &str, prefetch: i32) -> Act {
    let (id, destination) = (Some(ConsumerId::default()), queue(name));
    client(Command::Consumer(ConsumerInfo { header: REQUEST, id, destination, prefetch, ..Default::default() }.into()))
}

/// The engine numbers the deliveries from 0, and the client from 1.
fn with_deliveries(prefetch: i32) -> Engine {
    let mut engine = connected();
    engine.run(consume("q", prefetch));
    (0..prefetch).for_each(|_| engine.play([(Deliver("k"), "", "message")]));
    engine
}

fn range(kind: AckKind, first: i64, last: i64) -> Ack {
    let count = last - first + 1;
    let [first, last] = [first, last].map(|number| Some(generated_id(0, number)));
    Ack { consumer: Some(ConsumerId::default()), kind, first, last, count: count as i32, ..Default::default() }
}

fn ack(ack: Ack) -> Act {
    client(Command::Ack(ack.into()))
}

fn pull(timeout_ms: i64) -> Act {
    client(Command::Pull(Pull { consumer: Some(Default::default()), timeout_ms, ..Default::default() }))
}

fn failed_over() -> Engine {
    let mut engine = negotiated();
    engine.run(login("pw", true));
    engine
}

fn transaction() -> Option<TransactionId> {
    Some(TransactionId::Local(LocalTransactionId::default()))
}

fn transact(step: TransactionStep) -> Act {
    client(Command::Transaction(TransactionInfo { header: REQUEST, id: transaction(), step, connection: None }))
}

fn compressed(size: usize) -> JmsMessage {
    let mut content = Vec::new();
    flate2::read::ZlibEncoder::new(&vec![0; size][..], flate2::Compression::fast()).read_to_end(&mut content).unwrap();
    JmsMessage { kind: BodyKind::Object, is_compressed: true, content: Some(content.into()), ..message() }
}

#[test]
fn a_wrong_beginning_ends_the_connection() {
    let old = client(Command::WireFormat(WireFormatInfo { version: 9, ..WireFormatInfo::plain() }));
    Engine::new(OpenWire::default(), read).play([(old, "lost", "WireFormat; async JMSException")]);
    Engine::new(OpenWire::default(), read).play([(Client("GET / HTTP/1.1".into()), "lost", "")]);
    negotiated().play([(send(message()), "lost", "async JMSException")]);
    negotiated().play([(login("wrong", false), "login ann; lost", "SecurityException")]);
    negotiated().play([(login("wrong", true), "login ann; lost", "SecurityException; async SecurityException")]);
}

fn negotiated_with_inactivity(duration_ms: i64) -> Engine {
    let mut options = MapWriter::default();
    options.add("MaxInactivityDuration", &FieldValue::I64(duration_ms));
    let format = WireFormatInfo { options: options.finish(), ..WireFormatInfo::plain() };
    let mut engine = Engine::new(OpenWire::default(), read);
    engine.play([(client(Command::WireFormat(format)), "", "WireFormat; Broker")]);
    engine
}

#[test]
fn a_silent_unused_connection_lasts_an_hour_only_if_keep_alives_are_off() {
    for (duration_ms, ends_at_s) in [(0, 3600), (30_000, 45)] {
        let mut engine = negotiated_with_inactivity(duration_ms);
        for second in [ends_at_s - 1, ends_at_s] {
            engine.connection.handle_timeout(second * 1_000_000);
            assert_eq!(engine.connection.is_closed(), second == ends_at_s, "{duration_ms} ms, after {second} s");
        }
    }
}

#[test]
fn a_silent_client_stays_logged_in_only_if_keep_alives_are_off() {
    for (duration_ms, stays) in [(0, true), (30_000, false)] {
        let mut engine = negotiated_with_inactivity(duration_ms);
        engine.play([(login("pw", false), "login ann; vhost eu; Link(WatchTemporaryQueues)", "ok")]);
        engine.connection.handle_timeout(86_400 * 1_000_000);
        assert_eq!(engine.connection.is_open(), stays, "{duration_ms} ms");
    }
}

#[test]
fn a_client_that_shows_life_may_log_in_for_an_hour() {
    let mut engine = negotiated_with_inactivity(30_000);
    for second in (20..=3600).step_by(20) {
        assert!(!engine.connection.is_closed(), "before {second} s");
        engine.connection.handle_timeout(second * 1_000_000);
        engine.connection.handle_bytes(Command::KeepAlive(Default::default()).encode().into(), second * 1_000_000);
    }
    assert!(engine.connection.is_closed());
}

#[test]
fn a_send_gets_its_response_when_all_its_queues_have_stored_it() {
    let composite = JmsMessage { destination: queue("q,topic://t"), ..message() };
    connected().play([
        (send(message()), FIRST_PUBLISH, ""),
        (send(composite), &format!("check ''; ensure q; check 'amq.topic'; {PUBLISH}; publish amq.topic:t once"), ""),
        (Reject(2), "", ""),
        (Confirm(0), "", "ok"),
        (Confirm(1), "", "ResourceAllocationException"),
        (send(JmsMessage { header: Header::default(), ..message() }), PUBLISH, ""),
        (NoRoute(3), "", "async InvalidDestinationException"),
    ]);
}

#[test]
fn a_rejected_message_leaves_the_connection_open() {
    let body = |size| JmsMessage { content: Some(vec![0; size].into()), ..message() };
    let nested = [&b"\0\0\0\x01\0\0"[..], &b"\x0c\0\0\0\x01".repeat(100), b"\0"].concat();
    for (wrong, words) in [
        (body(MAX_MESSAGE_BYTES + 1), "at most 2000 bytes"),
        (body(270_000), "at most 2000 bytes"),
        (compressed(100_000), "may expand to 2000 bytes"),
        (
            JmsMessage { content: compressed(900).content.map(|it| it.slice(..it.len() - 6)), ..compressed(0) },
            "damaged",
        ),
        (JmsMessage { properties: Some(nested.into()), ..message() }, "nested"),
        (JmsMessage { kind: BodyKind::Blob, ..message() }, "blob messages"),
        (JmsMessage { transaction: Some(TransactionId::Xa(Default::default())), ..message() }, "XA transactions"),
        (JmsMessage { destination: queue("denied"), ..message() }, "SecurityException"),
    ] {
        let mut engine = connected();
        engine.run(send(wrong));
        let response = format!("{:?}", commands(&engine.output));
        assert!(response.contains(words), "{words}: {response}");
        engine.play([(send(message()), FIRST_PUBLISH, ""), (Confirm(0), "", "ok")]);
    }
}

#[test]
fn the_prefetch_counts_only_the_clients_buffer_and_unseen_messages_return_uncounted() {
    let object = Some(ObjectId::Consumer(ConsumerId::default()));
    let close = client(Command::Remove(Remove { header: REQUEST, object, last_delivered: 4 }));
    with_deliveries(5).play([
        (ack(range(AckKind::Delivered, 1, 2)), "credit 7", ""),
        (ack(range(AckKind::Poison, 3, 3)), "Reject 2-2; credit 8", ""),
        (ack(Ack { count: 2, ..range(AckKind::Consumed, 1, 5) }), "", "async JMSException"),
        (ack(Ack { header: REQUEST, ..range(AckKind::Consumed, 1, 2) }), "Ack 0-1; sync", "ok"),
        (close, "credit 0; Requeue 3-3; Return 4-4; close channel", "ok"),
    ]);
}

#[test]
fn a_range_from_before_a_failover_skips_messages_that_came_between() {
    let old = |number: i64| Some(MessageId { broker_sequence: -number, ..generated_id(0, number) });
    let stale = Ack { header: REQUEST, first: old(1), last: old(3), count: 2, ..range(AckKind::Consumed, 1, 3) };
    let repeated = |number| ack(Ack { first: None, ..range(AckKind::Delivered, number, number) });
    with_deliveries(3).play([
        (ack(Ack { count: 3, ..stale.clone() }), "", "JMSException"),
        (repeated(1), "credit 4", ""),
        (repeated(3), "credit 5", ""),
        (ack(stale), "Ack 0-0; Ack 2-2; sync", "ok"),
    ]);
}

#[test]
fn each_pull_gets_one_dispatch() {
    with_deliveries(0).play([
        (pull(-1), "credit 1 drain", ""),
        (Deliver("k"), "", "message"),
        (pull(-1), "", ""),
        (Drained, "credit 2 drain", ""),
        (Drained, "", "no message"),
        (pull(0), "credit 2", ""),
    ]);
}

#[test]
fn a_pull_stays_open_if_the_client_hides_its_message_as_a_duplicate() {
    let poison = |number, cause: &str| {
        let poison_cause = Some(Exception { class: None, text: Some(cause.into()) });
        ack(Ack { poison_cause, ..range(AckKind::Poison, number, number) })
    };
    let mut engine = with_deliveries(0);
    engine.play([
        (pull(3000), "credit 1", ""),
        (Deliver("k"), "", "message"),
        (poison(1, "Suppressing duplicate delivery on connection, consumer c"), "Reject 0-0; credit 2", ""),
        (Deliver("k"), "", "message"),
        (ack(Ack { first: None, ..range(AckKind::Delivered, 2, 2) }), "credit 3", ""),
    ]);
    engine.connection.handle_timeout(3_000_000);
    engine.play([
        (Client(Vec::new()), "credit 3 drain", ""),
        (Drained, "", "no message"),
        (pull(0), "credit 3", ""),
        (Deliver("k"), "", "message"),
        (poison(3, "Delivery[7] exceeds redelivery policy limit"), "Reject 2-2", ""),
    ]);
}

#[test]
fn a_commit_right_behind_a_replay_fails_if_its_acknowledgements_may_be_lost() {
    let step = |id, step| {
        client(Command::Transaction(TransactionInfo {
            header: Header::request(id),
            id: transaction(),
            step,
            connection: None,
        }))
    };
    let rolled_back = "TransactionRolledBackException";
    // The transaction begins with the command 10, and 11 is its send.
    for (has_consumer, has_send, commit, after_s, wanted) in [
        (true, false, 12, 0, rolled_back),
        (true, true, 13, 0, rolled_back),
        (true, true, 12, 0, "ok"),
        (false, true, 13, 0, "ok"),
        (true, true, 13, 6, "ok"),
    ] {
        let mut engine = failed_over();
        if has_consumer {
            engine.run(consume("q", 0));
        }
        engine.run(step(10, TransactionStep::Begin));
        if has_send {
            engine.run(send(JmsMessage { header: Header::request(11), transaction: transaction(), ..message() }));
        }
        engine.connection.handle_timeout(after_s * 1_000_000);
        engine.run(step(commit, TransactionStep::Commit));
        assert_eq!(read(&engine.output), [wanted], "{has_consumer} {has_send} {commit} {after_s}");
    }
}

#[test]
fn a_client_that_keeps_a_message_of_its_last_connection_in_its_ranges_must_reconnect() {
    let old = Some(MessageId { broker_sequence: -1, ..generated_id(9, 1) });
    let stale = Ack { header: REQUEST, first: old.clone(), last: old.clone(), ..range(AckKind::Consumed, 1, 1) };
    let mut engine = failed_over();
    engine.run(consume("q", 1));
    engine.play([
        (ack(stale), "", "JMSException"),
        (Deliver("k"), "", "message"),
        (ack(Ack { header: REQUEST, first: old, count: 2, ..range(AckKind::Consumed, 1, 1) }), "lost", "JMSException"),
    ]);
}

#[test]
fn a_reply_to_a_deleted_temporary_queue_fails_without_its_transaction() {
    let destination = Some(Destination::new(DestinationKind::TemporaryQueue, "ID:gone:1"));
    let reply = JmsMessage { header: Header::default(), transaction: transaction(), destination, ..message() };
    with_deliveries(1).play([
        (transact(TransactionStep::Begin), "", "ok"),
        (send(reply), "check ''", "async InvalidDestinationException"),
        (ack(Ack { transaction: transaction(), ..range(AckKind::Consumed, 1, 1) }), "credit 2", ""),
        (transact(TransactionStep::Commit), "Ack 0-0; sync", "ok"),
    ]);
}

#[test]
fn texts_that_are_not_in_javas_encoding_arrive_as_they_were_sent() {
    let sized = |text: &[u8]| Bytes::from([&(text.len() as u32).to_be_bytes(), text].concat());
    let (in_utf8, in_java): (&[u8], &[u8]) = (b"\xf0\x9f\x98\x80\0", b"\xed\xa0\xbd\xed\xb8\x80\xc0\x80");
    let (in_latin1, in_both): (&[u8], &[u8]) = (b"gr\xfc\xdf", &[in_utf8, in_java].concat());
    for (platform, sent, body) in [
        ("C++", in_utf8, in_utf8),
        ("C++", in_java, in_java),
        ("C++", in_latin1, in_latin1),
        ("C++", in_both, in_both),
        ("Java", in_utf8, in_java),
    ] {
        let mut options = MapWriter::default();
        options.add("PlatformDetails", &FieldValue::text(platform));
        let mut engine = Engine::new(OpenWire::default(), read);
        engine
            .run(client(Command::WireFormat(WireFormatInfo { options: options.finish(), ..WireFormatInfo::plain() })));
        engine.run(login("pw", false));
        engine.run(consume("q", 1));
        let properties = Some(Bytes::from([&b"\0\0\0\x01\0\x01p\x09\0"[..], &[sent.len() as u8], sent].concat()));
        let content = Some(sized(sent));
        engine.run(send(JmsMessage { kind: BodyKind::Text, content, properties: properties.clone(), ..message() }));
        engine.run(Echo);
        let Command::Dispatch(Dispatch { message: Some(got), .. }) = commands(&engine.output).remove(0) else {
            panic!()
        };
        assert_eq!((got.content, got.properties), (Some(sized(body)), properties), "{platform} {sent:x?}");
    }
}

#[test]
fn generated_ids_have_small_numbers_and_never_repeat() {
    let first = 1_800_000_000_000 << 16 | 1 << 29;
    let ids = (first..first + 140_000).map(|number| generated_id(7, number));
    let ids: std::collections::BTreeSet<_> = ids.map(|id| (id.sequence, id.producer.unwrap().value)).collect();
    assert_eq!((ids.len(), ids.last().unwrap().0), (140_000, 65_535));
}

#[test]
fn lists_show_a_consumers_prefetch() {
    let engine = with_deliveries(7);
    assert_eq!(engine.connection.view_channel(engine.consumer.unwrap().0).unwrap().consumers[0].prefetch, 7);
}

#[test]
fn a_commit_stores_before_it_acknowledges_and_a_failed_send_rolls_it_back() {
    let transacted = |name| {
        send(JmsMessage {
            header: Header::default(),
            transaction: transaction(),
            destination: queue(name),
            ..message()
        })
    };
    let consumed = || ack(Ack { transaction: transaction(), ..range(AckKind::Consumed, 1, 2) });
    with_deliveries(2).play([
        (transact(TransactionStep::Commit), "", "TransactionRolledBackException"),
        (transact(TransactionStep::Begin), "", "ok"),
        (transacted("q"), "check ''; ensure q", ""),
        (transacted("denied"), "check ''; ensure denied", ""),
        (consumed(), "credit 4", ""),
        (transact(TransactionStep::Commit), "", "TransactionRolledBackException"),
        (transact(TransactionStep::Begin), "", "ok"),
        (transacted("q"), "", ""),
        (consumed(), "", ""),
        (Hold, "", ""),
        (transact(TransactionStep::Commit), "tx", ""),
        (Respond, "commit 1", ""),
        (Respond, "Ack 0-1; sync", ""),
        (Respond, "", "ok"),
    ]);
}

#[test]
fn a_replayed_consumer_that_is_refused_is_closed() {
    failed_over().play([(
        consume("denied", 1),
        "ensure denied",
        "ConsumerControl; async SecurityException; SecurityException",
    )]);
}

#[test]
fn what_a_client_holds_is_charged_and_limited() {
    let held =
        |engine: &Engine| engine.connection.adapter().map(|it| (it.lasting_bytes(), it.assembling_bytes())).unwrap();
    let mut engine = with_deliveries(100);
    assert!(held(&engine).0 > 100 * 64);
    let large = || send(JmsMessage { transaction: transaction(), content: Some(vec![0; 2000].into()), ..message() });
    engine.run(transact(TransactionStep::Begin));
    engine.play([(large(), "check ''; ensure q", "ok"), (large(), "", "ResourceAllocationException")]);
    assert!(held(&engine).1 > 2000);
    engine.run(transact(TransactionStep::Rollback));
    engine.run(client(Command::Remove(Remove {
        object: Some(ObjectId::Session(Default::default())),
        ..Default::default()
    })));
    assert_eq!(held(&engine), (0, 0));
}

#[test]
fn a_mark_covers_only_sends_that_are_known_to_be_stored() {
    let (mut stored, sender) =
        (StoredSends::default(), Sender { user: "ann", producer: &ProducerId::default(), part: 0 });
    [1, 2, 4].into_iter().for_each(|sequence| stored.record(sequence));
    assert_eq!([5, 1025].map(|sequence| stored.mark(&sender, sequence).done_below), [2, 0]);
    stored.record(1025);
    assert_eq!([3, 1026].map(|sequence| stored.mark(&sender, sequence).done_below), [0, 1]);
    assert_ne!(stored.mark(&sender, 1).exchange, stored.mark(&sender, 1025).exchange);
}

proptest! {
    #[test]
    fn damaged_commands_cause_no_panic(changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4)) {
        let properties = Some(Bytes::from_static(b"\0\0\0\x01\0\x01a\x0c\0\0\0\x01\x09\0\x01b"));
        let rich = JmsMessage { properties, reply_to: queue("r"), expires_at_ms: 9, timestamp_ms: 5, ..compressed(9) };
        for act in [send(rich), ack(range(AckKind::Consumed, 1, 2)), consume("a,b", 1), transact(TransactionStep::Commit)] {
            let Client(mut frame) = act else { unreachable!() };
            changes.iter().for_each(|(at, byte)| *at.get_mut(&mut frame) = *byte);
            let mut engine = with_deliveries(2);
            engine.run(Client(frame));
            if !engine.publishes.is_empty() {
                engine.play([(Echo, "", "message")]);
            }
        }
    }
}
