//! AMQP 0-9-1.

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::*;
use holdfast_session::adapter::ProtocolAdapter;

use super::{Protocol, with_size};
use crate::script::Step;
use crate::session::SessionProtocol;

pub struct Amqp091;

impl SessionProtocol for Amqp091 {
    fn adapter() -> Option<Box<dyn ProtocolAdapter>> {
        None
    }

    fn check_output(output: &[u8]) {
        let mut decoder = FrameDecoder::new();
        decoder.feed(Bytes::copy_from_slice(output.strip_prefix(&PROTOCOL_HEADER).unwrap_or(output)));
        while let Some(frame) = decoder.next_frame(1 << 20).expect("a frame") {
            if frame.kind == FrameKind::Method {
                Method::decode(frame.payload).expect("a method");
            }
        }
        assert_eq!(decoder.buffered_bytes(), 0);
    }
}

impl Protocol for Amqp091 {
    fn repaired(frame: &[u8]) -> Vec<u8> {
        with_size(frame, 3, 8)
    }

    fn check_codec(frame: &[u8]) {
        if let Ok(method) = Method::decode(payload_of(frame)) {
            assert_eq!(Method::decode(payload_of(&method.to_frame(1))), Ok(method));
        }
        if let Ok(view) = ContentHeader::decode(payload_of(frame)).and_then(|header| header.properties.view()) {
            assert_eq!(view.encode().view(), Ok(view));
        }
    }

    fn seeds(password: &str) -> Vec<Vec<u8>> {
        let capabilities = ["consumer_cancel_notify", "connection.blocked"].map(|it| (it, FieldValue::Bool(true)));
        let client_properties = table([("capabilities", FieldValue::Table(table(capabilities)))]);
        let login = PlainLogin {
            user: "guest",
            password,
            vhost: "/",
            client_properties,
            channel_max: 8,
            frame_max: 8192,
            heartbeat_s: 60,
        };
        let login = login.methods().map(|it| Step::Frame.with(it.to_frame(0))).concat();
        let start = [Step::Raw.with(PROTOCOL_HEADER), login, send(Method::ChannelOpen {})].concat();
        [confirms(), transactions(), topology(), stream()].map(|rest| [start.clone(), rest.concat()].concat()).into()
    }
}

fn payload_of(frame: &[u8]) -> Bytes {
    Bytes::copy_from_slice(frame.get(7..frame.len().saturating_sub(1)).unwrap_or_default())
}

pub fn sample_properties() -> Bytes {
    let headers = table([
        ("n", FieldValue::I32(7)),
        ("f", FieldValue::F64(1.5)),
        ("s", FieldValue::text("it's 5%")),
        ("yes", FieldValue::Bool(true)),
        ("CC", FieldValue::Array(FieldArray::from_values([FieldValue::text("k")]))),
        ("x-t", FieldValue::Table(table([("big", FieldValue::I64(i64::MAX)), ("void", FieldValue::Void)]))),
    ]);
    let properties = BasicProperties {
        headers: Some(headers),
        content_type: Some(short("text/plain")),
        delivery_mode: Some(2),
        priority: Some(3),
        correlation_id: Some(short("c")),
        reply_to: Some(short("r")),
        expiration: Some(short("9000")),
        message_id: Some(short("ID:a-1:1:2:3")),
        timestamp: Some(2),
        kind: Some(short("t")),
        ..Default::default()
    };
    properties.encode().into_bytes()
}

fn short(text: &str) -> ShortStr {
    ShortStr::truncated(text)
}

fn table<const N: usize>(entries: [(&str, FieldValue); N]) -> FieldTable {
    FieldTable::from_entries(entries).expect("short names")
}

fn send(method: Method) -> Vec<u8> {
    Step::Frame.with(method.to_frame(1))
}

fn declare_and_bind(arguments: FieldTable) -> Vec<u8> {
    let declare = Method::QueueDeclare {
        queue: short("q"),
        passive: false,
        durable: true,
        exclusive: false,
        auto_delete: false,
        no_wait: false,
        arguments,
    };
    let (queue, exchange, routing_key) = (short("q"), short("amq.topic"), short("a.#"));
    [declare, Method::QueueBind { queue, exchange, routing_key, no_wait: false, arguments: table([]) }]
        .map(send)
        .concat()
}

fn consume(arguments: FieldTable) -> Vec<u8> {
    let qos = Method::BasicQos { prefetch_size: 0, prefetch_count: 5, global: false };
    let consume = Method::BasicConsume {
        queue: short("q"),
        consumer_tag: short("c"),
        no_local: false,
        no_ack: false,
        exclusive: false,
        no_wait: false,
        arguments,
    };
    [qos, consume].map(send).concat()
}

fn publish() -> Vec<u8> {
    let (exchange, routing_key, mut header) = (short("amq.topic"), short("a.b"), BytesMut::new());
    ContentHeader::encode(1, 2, &sample_properties(), &mut header);
    let method = Method::BasicPublish { exchange, routing_key, mandatory: true, immediate: false };
    [send(method), Step::Frame.with(header), Step::Frame.with(b"\x03\0\x01\0\0\0\x01m\xce").repeat(2)].concat()
}

fn confirms() -> Vec<Vec<u8>> {
    vec![
        send(Method::ConfirmSelect { no_wait: false }),
        declare_and_bind(table([])),
        consume(table([("x-priority", FieldValue::I32(1))])),
        publish(),
        Step::Confirm.alone(),
        Step::Echo.alone().repeat(2),
        send(Method::BasicNack { delivery_tag: 1, multiple: true, requeue: true }),
        send(Method::BasicAck { delivery_tag: 2, multiple: false }),
    ]
}

fn transactions() -> Vec<Vec<u8>> {
    vec![
        declare_and_bind(table([
            ("x-message-ttl", FieldValue::I64(5000)),
            ("x-expires", FieldValue::I64(5000)),
            ("x-max-length", FieldValue::I64(1)),
            ("x-dead-letter-exchange", FieldValue::text("amq.topic")),
        ])),
        consume(table([])),
        publish(),
        Step::Echo.alone(),
        send(Method::TxSelect {}),
        publish(),
        send(Method::BasicReject { delivery_tag: 1, requeue: false }),
        [Method::TxCommit {}, Method::TxRollback {}, Method::BasicRecover { requeue: true }].map(send).concat(),
        send(Method::BasicCancel { consumer_tag: short("c"), no_wait: false }),
    ]
}

fn topology() -> Vec<Vec<u8>> {
    let close = Method::ConnectionClose { reply_code: 200, reply_text: short("bye"), class_id: 0, method_id: 0 };
    vec![
        declare_and_bind(table([("x-max-priority", FieldValue::I32(5))])),
        send(Method::ExchangeDeclare {
            exchange: short("x"),
            kind: short("headers"),
            passive: false,
            durable: true,
            auto_delete: false,
            internal: false,
            no_wait: false,
            arguments: table([("alternate-exchange", FieldValue::text("amq.fanout"))]),
        }),
        send(Method::ExchangeBind {
            destination: short("x"),
            source: short("amq.topic"),
            routing_key: short("*.b"),
            no_wait: false,
            arguments: table([]),
        }),
        publish(),
        Step::NoRoute.alone(),
        send(Method::BasicGet { queue: short("q"), no_ack: false }),
        send(Method::QueuePurge { queue: short("q"), no_wait: false }),
        send(Method::QueueDelete { queue: short("q"), if_unused: false, if_empty: false, no_wait: false }),
        send(Method::ChannelClose { reply_code: 200, reply_text: short("bye"), class_id: 0, method_id: 0 }),
        Step::Frame.with(close.to_frame(0)),
    ]
}

fn stream() -> Vec<Vec<u8>> {
    vec![
        declare_and_bind(table([("x-queue-type", FieldValue::text("stream")), ("x-max-age", FieldValue::text("7D"))])),
        publish(),
        consume(table([("x-stream-offset", FieldValue::I64(0))])),
        Step::QueueDeleted.alone(),
    ]
}
