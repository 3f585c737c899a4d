//! Clients of streams.

use holdfast_amqp_codec::{BasicProperties, ContentHeader, FieldTable, FieldValue, Method};

use super::{Client, Cluster, consume, declare, short};

pub type Arguments<'a> = &'a [(&'a str, FieldValue)];

pub fn from(start: &str) -> (&'static str, FieldValue) {
    ("x-stream-offset", FieldValue::text(start))
}

pub fn consume_with(stream: &str, tag: &str, no_ack: bool, with: Arguments<'_>) -> Method {
    let mut method = consume(stream, tag, no_ack);
    if let Method::BasicConsume { arguments, .. } = &mut method {
        *arguments = FieldTable::from_entries(with.iter().cloned()).expect("short names");
    }
    method
}

/// A delivery from a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    pub tag: u64,
    pub offset: u64,
    pub redelivered: bool,
    pub body: String,
}

impl Cluster {
    /// Declares a stream through member 0, and returns that client, in confirm mode.
    pub fn stream(&mut self, name: &str, with: Arguments<'_>) -> Client {
        let (mut client, mut method) = (self.client(0), declare(name, true, false));
        if let Method::QueueDeclare { arguments, .. } = &mut method {
            let all = with.iter().cloned().chain([("x-queue-type", FieldValue::text("stream"))]);
            *arguments = FieldTable::from_entries(all).expect("short names");
        }
        let answer = client.call(self, 1, method);
        assert!(matches!(answer, Method::QueueDeclareOk { .. }), "{answer:?}");
        client.confirm_select(self);
        client
    }

    /// A new client with one consumer of the stream.
    pub fn reader(&mut self, at: usize, (stream, tag): (&str, &str), prefetch: u16, with: Arguments<'_>) -> Client {
        let mut client = self.client(at);
        client.qos(self, prefetch);
        let answer = client.call(self, 1, consume_with(stream, tag, false, with));
        assert_eq!(answer, Method::BasicConsumeOk { consumer_tag: short(tag) });
        client
    }
}

impl Client {
    /// Publishes the numbers together, each as a message, and waits for the confirms.
    pub fn append(&mut self, cluster: &mut Cluster, stream: &str, numbers: std::ops::Range<u64>) {
        let last = self.confirmed + numbers.end - numbers.start;
        numbers.for_each(|number| self.publish(cluster, stream, &number.to_string()));
        self.wait_confirmed(cluster, last);
    }

    /// Publishes a message without a body.
    pub fn publish_headers(&mut self, cluster: &mut Cluster, stream: &str, headers: Arguments<'_>) {
        let (exchange, routing_key, mut out) = (short(""), short(stream), bytes::BytesMut::new());
        Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut out);
        let headers = FieldTable::from_entries(headers.iter().cloned()).ok();
        let properties = BasicProperties { headers, ..BasicProperties::default() }.encode();
        ContentHeader::encode(1, 0, properties.as_bytes(), &mut out);
        self.send_bytes(cluster, out.freeze());
    }

    pub fn read(&mut self, cluster: &mut Cluster) -> Read {
        let method = self.method(cluster).1;
        let Method::BasicDeliver { delivery_tag: tag, redelivered, .. } = method else { panic!("{method:?}") };
        let (headers, body) = self.whole_content(cluster);
        let Some(FieldValue::I64(offset)) = headers.get("x-stream-offset") else { panic!("{headers:?}") };
        Read { tag, offset: offset as u64, redelivered, body }
    }

    /// Reads and acknowledges the messages of [`Client::append`], whose bodies are their offsets.
    pub fn expect_offsets(&mut self, cluster: &mut Cluster, offsets: std::ops::Range<u64>) {
        for offset in offsets {
            let read = self.read(cluster);
            assert_eq!((read.offset, read.body, read.redelivered), (offset, offset.to_string(), false));
            self.ack(cluster, read.tag, false);
        }
    }
}
