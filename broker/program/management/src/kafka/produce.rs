//! The route that produces one record to a Kafka topic.

use std::collections::BTreeMap;

use axum::body::Bytes;
use axum::extract::{Path, State};
use holdfast_kafka::Failure;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::{OfTopic, ProduceRequest, ToProduce};
use holdfast_kafka::records::{Builder, Compression, RecordHeader};
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_machines::murmur2;
use holdfast_server::clock_and_randomness::wall_ms;
use serde::Deserialize;
use serde_json::json;

use super::positions::Timestamp;
use super::record_json::Encoding;
use super::session::{CHANGE_TIMEOUT_MS, KafkaSession, Subject};
use super::topic_stats::partitions_of;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Shared, json as answer, parse};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord {
    partition: Option<i32>,
    key: Option<String>,
    #[serde(default)]
    key_encoding: Encoding,
    /// It is required, so that only an explicit null makes a tombstone.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<String>,
    #[serde(default)]
    value_encoding: Encoding,
    #[serde(default)]
    headers: BTreeMap<String, Option<String>>,
    timestamp_ms: Option<Timestamp>,
}

pub(super) async fn produce(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    let mut session = KafkaSession::open(&management, &caller, &vhost)?;
    let (new, topic) = (parse::<NewRecord>(&body)?, management.topic(&vhost, &name).await?);
    let key = new.key_encoding.decode("key", new.key.as_deref())?;
    let value = new.value_encoding.decode("value", new.value.as_deref())?;
    let index = match (new.partition, &key) {
        (Some(index), _) => index,
        // As Kafka's Java client does.
        (None, Some(key)) => (murmur2(key) % topic.partitions.len() as u64) as i32,
        (None, None) => partitions_of(&topic, None).map(|all| all[wall_ms() as usize % all.len()])?,
    };
    let headers: Vec<_> = new
        .headers
        .iter()
        .map(|(name, value)| RecordHeader { name: name.as_bytes(), value: value.as_deref().map(str::as_bytes) })
        .collect();
    let mut batch = Builder::default();
    batch.push(new.timestamp_ms.map_or(wall_ms() as i64, |it| it.0), key.as_deref(), value.as_deref(), &headers);
    let batches = Batches(vec![Placed { offset: 0, batch: batch.finish(Compression::None) }]);
    let topics = vec![OfTopic { name: topic.name, partitions: vec![ToProduce { index, batches }] }];
    let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: CHANGE_TIMEOUT_MS, topics };
    let Response::Produce(mut response) = session.call(&Request::Produce(request)).await? else {
        return Err(Refusal::unexpected_reply());
    };
    let produced =
        response.topics.pop().and_then(|mut it| it.partitions.pop()).ok_or_else(Refusal::unexpected_reply)?;
    Subject::Partition(&name, index).check(Failure { code: produced.code, text: produced.text })?;
    answer(json!({ "partition": index, "offset": produced.offset }))
}
