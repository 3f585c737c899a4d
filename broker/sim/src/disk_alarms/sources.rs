//! The ways in which clients can make a volume grow, each with its queues and with what frees them.

use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ShortStr};
use holdfast_engine::Protocol;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::{OfTopic, ProduceRequest, ToProduce};
use holdfast_kafka::records::{Builder, Compression};
use holdfast_kafka::supported_apis::Request;

use super::visitors::Script;
use crate::model_clients::amqp_api::{consume, declare};
use crate::rng::Rng;

const FAN_OUT_QUEUES: usize = 8;
/// Longer than it takes to fill a volume, so that it is full of messages that are about to move.
const DELAY_MS: i64 = 15_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// One message for each connection. So do all the others.
    Amqp,
    Transaction,
    FanOut,
    ExpiringTransientQueue,
    ExpiringQueue,
    DelayedExchange,
    Stomp,
    RetainedMqtt,
    Will,
    Kafka,
    Stream,
    Tracing,
    /// Beside a publisher, a consumer returns each message at once, and queues are declared and deleted.
    Garbage,
}

fn text(text: &str) -> ShortStr {
    ShortStr::truncated(text)
}

fn table<const N: usize>(entries: [(&'static str, FieldValue); N]) -> FieldTable {
    FieldTable::from_entries(entries).unwrap_or_default()
}

fn bind(queue: &str, exchange: &str, key: &str) -> Method {
    let arguments = FieldTable::default();
    Method::QueueBind {
        queue: text(queue),
        exchange: text(exchange),
        routing_key: text(key),
        no_wait: false,
        arguments,
    }
}

fn delete(queue: &str) -> Method {
    Method::QueueDelete { queue: text(queue), if_unused: false, if_empty: false, no_wait: false }
}

fn prefetch(count: u16) -> Method {
    Method::BasicQos { prefetch_size: 0, prefetch_count: count, global: false }
}

impl Source {
    pub const ALL: [Self; 13] = [
        Self::Amqp,
        Self::Transaction,
        Self::FanOut,
        Self::ExpiringTransientQueue,
        Self::ExpiringQueue,
        Self::DelayedExchange,
        Self::Stomp,
        Self::RetainedMqtt,
        Self::Will,
        Self::Kafka,
        Self::Stream,
        Self::Tracing,
        Self::Garbage,
    ];

    /// The queue in which its messages end up.
    fn sink(self) -> String {
        format!("{self:?}")
    }

    /// The queue or exchange in which they wait before that.
    fn stage(self) -> String {
        format!("{self:?}-stage")
    }

    fn sinks(self) -> Vec<String> {
        match self {
            Self::FanOut => (0..FAN_OUT_QUEUES).map(|number| format!("{self:?}-{number}")).collect(),
            _ => vec![self.sink()],
        }
    }

    fn is_stream(self) -> bool {
        matches!(self, Self::Kafka | Self::Stream)
    }

    pub fn topology(self) -> Script {
        let (sink, stage) = (self.sink(), self.stage());
        let kind = table([("x-queue-type", FieldValue::text(if self.is_stream() { "stream" } else { "quorum" }))]);
        let script = self.sinks().iter().fold(Script::amqp(), |it, sink| it.then(&declare(sink, false, kind.clone())));
        let expiring = |ttl_ms, durable| Method::QueueDeclare {
            queue: text(&stage),
            passive: false,
            durable,
            exclusive: false,
            auto_delete: false,
            no_wait: false,
            arguments: table([
                ("x-message-ttl", FieldValue::I64(ttl_ms)),
                ("x-dead-letter-exchange", FieldValue::text("")),
                ("x-dead-letter-routing-key", FieldValue::text(&sink)),
            ]),
        };
        let delaying = Method::ExchangeDeclare {
            exchange: text(&stage),
            kind: text("x-delayed-message"),
            passive: false,
            durable: true,
            auto_delete: false,
            internal: false,
            no_wait: false,
            arguments: table([("x-delayed-type", FieldValue::text("fanout"))]),
        };
        let script = match self {
            Self::FanOut => self.sinks().iter().fold(script, |it, sink| it.then(&bind(sink, "amq.fanout", ""))),
            Self::ExpiringTransientQueue => script.then(&expiring(100, false)),
            Self::ExpiringQueue => script.then(&expiring(DELAY_MS, true)),
            Self::DelayedExchange => script.then(&delaying).then(&bind(&sink, &stage, "")),
            Self::RetainedMqtt | Self::Will => script.then(&bind(&sink, "amq.topic", &sink)),
            Self::Tracing => script.then(&bind(&sink, "amq.rabbitmq.trace", "publish.amq.direct")),
            Self::Amqp | Self::Transaction | Self::Stomp | Self::Kafka | Self::Stream | Self::Garbage => script,
        };
        script.staying()
    }

    /// A client that runs beside the visitors.
    pub fn companion(self) -> Option<Script> {
        let requeue = Method::BasicNack { delivery_tag: 0, multiple: true, requeue: true };
        let consumer = || Script::amqp().then(&prefetch(2)).then(&consume(&self.sink(), false, FieldTable::default()));
        (self == Self::Garbage).then(|| consumer().responding(requeue))
    }

    /// One of its many connections.
    pub fn visit(self, number: u64, rng: &mut Rng) -> Script {
        let (sink, stage, body) = (self.sink(), self.stage(), vec![b'x'; rng.range(4 << 10, 24 << 10) as usize]);
        let publish = |exchange, key| Script::amqp().publish(exchange, key, None, &body);
        match self {
            Self::Amqp | Self::Stream => publish("", &sink),
            Self::Transaction => {
                let parts = body.chunks(4 << 10).chain(body.chunks(4 << 10));
                let script = Script::amqp().then(&Method::TxSelect {});
                parts.fold(script, |script, part| script.publish("", &sink, None, part)).then(&Method::TxCommit {})
            }
            Self::FanOut => publish("amq.fanout", ""),
            Self::ExpiringTransientQueue | Self::ExpiringQueue => publish("", &stage),
            Self::DelayedExchange => {
                Script::amqp().publish(&stage, "", Some(table([("x-delay", FieldValue::I64(DELAY_MS))])), &body)
            }
            Self::Stomp => {
                let head = format!("CONNECT\n\n\0SEND\ndestination:/amq/queue/{sink}\n\n");
                Script::of(Protocol::Stomp, &[head.as_bytes(), &body, b"\0"].concat())
            }
            Self::RetainedMqtt => {
                let publish = mqtt_packet(0x31, &[&mqtt_field(sink.as_bytes()), &body]);
                Script::of(Protocol::Mqtt, &[mqtt_connect(number, None), publish].concat())
            }
            Self::Will => Script::of(Protocol::Mqtt, &mqtt_connect(number, Some((&sink, &body[..body.len() / 3])))),
            Self::Kafka => Script::of(Protocol::Kafka, &kafka_produce(sink, &body)),
            Self::Tracing => publish("amq.direct", "unroutable"),
            Self::Garbage if number.is_multiple_of(4) => {
                let queue = format!("{stage}-{}", number % 16);
                Script::amqp().then(&declare(&queue, false, FieldTable::default())).then(&delete(&queue))
            }
            Self::Garbage => publish("", &sink),
        }
    }

    /// In the order in which they are purged.
    pub fn queues_to_purge(self) -> Vec<String> {
        match self {
            Self::Kafka | Self::Stream | Self::DelayedExchange | Self::ExpiringTransientQueue | Self::Will => {
                Vec::new()
            }
            Self::ExpiringQueue => vec![self.stage(), self.sink()],
            _ => self.sinks(),
        }
    }

    /// Frees what no purge has freed: streams are deleted, and queues are consumed. More messages may arrive in a sink
    /// after its purge, from a queue that has no purge or from memory.
    pub fn remedy(self, has_purged: bool) -> Script {
        if self.is_stream() {
            return Script::amqp().then(&delete(&self.sink())).staying();
        }
        let sinks = self.sinks().into_iter().filter(|_| !has_purged || self.queues_to_purge().is_empty());
        let script = Script::amqp().then(&prefetch(20));
        let script = sinks.fold(script, |script, sink| script.then(&consume(&sink, false, FieldTable::default())));
        script.responding(Method::BasicAck { delivery_tag: 0, multiple: true })
    }
}

fn mqtt_field(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u16).to_be_bytes(), bytes].concat()
}

fn mqtt_packet(kind: u8, parts: &[&[u8]]) -> Vec<u8> {
    let (content, mut packet) = (parts.concat(), vec![kind]);
    let mut length = content.len();
    while length >= 0x80 {
        packet.push(length as u8 | 0x80);
        length >>= 7;
    }
    [packet, vec![length as u8], content].concat()
}

/// With a clean session, and perhaps the topic and the message of a will.
fn mqtt_connect(number: u64, will: Option<(&str, &[u8])>) -> Vec<u8> {
    let flags = if will.is_some() { 0x06 } else { 0x02 };
    let will = will.map_or(Vec::new(), |(topic, message)| [mqtt_field(topic.as_bytes()), mqtt_field(message)].concat());
    mqtt_packet(0x10, &[b"\0\x04MQTT\x04", &[flags, 0, 0], &mqtt_field(format!("d{number}").as_bytes()), &will])
}

fn kafka_produce(topic: String, value: &[u8]) -> Vec<u8> {
    let mut builder = Builder::default();
    builder.push(0, None, Some(value), &[]);
    let batches = Batches(vec![Placed { offset: 0, batch: builder.finish(Compression::None) }]);
    let topics = vec![OfTopic { name: topic, partitions: vec![ToProduce { index: 0, batches }] }];
    let request = Request::Produce(ProduceRequest { transactional_id: None, acks: -1, timeout_ms: 5_000, topics });
    request.encode(&request.header(1)).to_vec()
}
