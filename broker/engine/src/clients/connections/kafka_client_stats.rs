//! What a Kafka client has said about itself, and which topics and partitions it uses, for monitoring only.

use holdfast_amqp_codec::ShortStr;
use holdfast_kafka::supported_apis::{Header, Request};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::QueueId;
use holdfast_machines::queue::Meter;
use holdfast_machines::time::Instant;

use crate::clients::connections::top_k_counters::TopCounters;
use crate::stats::HoldReason;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RecordCounts {
    pub(crate) produced: Meter,
    pub(crate) fetched: Meter,
}

#[derive(Debug, Default)]
pub(crate) struct KafkaClientStats {
    pub(crate) client_id: String,
    /// Why and when a batch was last rejected for want of capacity.
    pub(crate) last_rejection: Option<(HoldReason, Instant)>,
    software: String,
    software_version: String,
    /// Topics are counted separately, since one can have more partitions than are counted.
    pub(crate) topics: TopCounters<Box<str>, RecordCounts>,
    pub(crate) partitions: TopCounters<QueueId, RecordCounts>,
}

impl KafkaClientStats {
    /// Takes the names from a connection's first request.
    pub(crate) fn identify(&mut self, header: &Header, request: &Request) {
        let bounded = |text: &str| ShortStr::truncated(text).as_str().to_owned();
        self.client_id = bounded(&header.client);
        if let Request::ApiVersions(request) = request {
            (self.software, self.software_version) = (bounded(&request.software), bounded(&request.software_version));
        }
    }

    /// Applies `add` to the counts of a topic and to those of its partition.
    pub(crate) fn count(&mut self, topic: &str, partition: QueueId, add: impl Fn(&mut RecordCounts)) {
        add(self.topics.of(|name| **name == *topic, || topic.into()));
        add(self.partitions.of(|id| *id == partition, || partition));
    }

    /// The names as an AMQP client would send them, so that lists and searches treat both alike.
    pub(crate) fn add_to(&self, properties: &mut Arguments) {
        let all =
            [("connection_name", &self.client_id), ("product", &self.software), ("version", &self.software_version)];
        for (key, text) in all.into_iter().filter(|(_, text)| !text.is_empty()) {
            properties.set(key, Some(Value::string(text)));
        }
    }
}
