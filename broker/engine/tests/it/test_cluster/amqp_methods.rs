//! Helpers for the AMQP methods that tests send.

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{ContentHeader, FieldTable, FieldValue, Method};
use holdfast_machines::time::Duration;

use super::{Client, Cluster, short};

pub fn declare(queue: &str, durable: bool, exclusive: bool) -> Method {
    Method::QueueDeclare {
        queue: short(queue),
        passive: false,
        durable,
        exclusive,
        auto_delete: false,
        no_wait: false,
        arguments: FieldTable::default(),
    }
}

pub fn consume(queue: &str, tag: &str, no_ack: bool) -> Method {
    Method::BasicConsume {
        queue: short(queue),
        consumer_tag: short(tag),
        no_local: false,
        no_ack,
        exclusive: false,
        no_wait: false,
        arguments: FieldTable::default(),
    }
}

/// Declares an exchange without arguments.
pub fn exchange(name: &str, kind: &str, passive: bool, durable: bool) -> Method {
    Method::ExchangeDeclare {
        exchange: short(name),
        kind: short(kind),
        passive,
        durable,
        auto_delete: false,
        internal: false,
        no_wait: false,
        arguments: FieldTable::default(),
    }
}

pub fn bind(queue: &str, exchange: &str, key: &str) -> Method {
    let (queue, exchange, routing_key) = (short(queue), short(exchange), short(key));
    Method::QueueBind { queue, exchange, routing_key, no_wait: false, arguments: FieldTable::default() }
}

/// The frames of a persistent message on channel 1.
pub fn publish_frames(exchange: &str, key: &str, mandatory: bool, body: &str) -> Bytes {
    let mut out = BytesMut::new();
    let (exchange, routing_key) = (short(exchange), short(key));
    Method::BasicPublish { exchange, routing_key, mandatory, immediate: false }.encode(1, &mut out);
    ContentHeader::encode(1, body.len() as u64, &[0x10, 0, 2], &mut out);
    if !body.is_empty() {
        holdfast_amqp_codec::write_body_frame(1, body.len(), &mut out);
        out.extend_from_slice(body.as_bytes());
        holdfast_amqp_codec::write_frame_end(&mut out);
    }
    out.freeze()
}

impl Client {
    /// Declares a durable queue whose only replica is on the client's member.
    pub fn declare_with_one_replica(&mut self, cluster: &mut Cluster, queue: &str) {
        let mut method = declare(queue, true, false);
        if let Method::QueueDeclare { arguments, .. } = &mut method {
            let one = ("x-quorum-initial-group-size", FieldValue::I64(1));
            *arguments = FieldTable::from_entries([one]).expect("a short name");
        }
        let answer = self.call(cluster, 1, method);
        assert!(matches!(answer, Method::QueueDeclareOk { .. }), "{answer:?}");
    }

    /// Subscribes without waiting for the answer.
    pub fn consume_unanswered(&mut self, cluster: &mut Cluster, queue: &str, tag: &str) {
        self.send(cluster, 1, consume(queue, tag, false));
        cluster.run(Duration::from_millis(100));
    }

    /// Returns all messages that have arrived, each with its consumer's tag. Skips other methods.
    pub fn bodies_by_consumer(&mut self, cluster: &mut Cluster) -> Vec<(String, String)> {
        let mut bodies = Vec::new();
        while let Some(frame) = self.frame(cluster) {
            let method = Method::decode(frame.payload).expect("well formed");
            if let Method::BasicDeliver { consumer_tag, .. } = method {
                bodies.push((consumer_tag.as_str().to_owned(), self.content(cluster)));
            }
        }
        bodies
    }
}
