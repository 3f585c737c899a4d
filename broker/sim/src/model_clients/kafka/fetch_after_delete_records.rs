//! A simulated Kafka client that checks that Fetch does not return records removed by DeleteRecords.
//!
//! It deletes the records that its own connection is about to fetch.

use holdfast_kafka::Code;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::{
    DeleteRecordsRequest, FetchRequest, Fetched, ProduceRequest, ToFetch, ToProduce, ToTrim,
};
use holdfast_kafka::records::{Builder, Compression};
use holdfast_kafka::supported_apis::{Request, Response};

use super::{Client, Stop, TIMEOUT_MS, call, check, only};
use crate::Violation;

pub(super) const TOPIC: &str = "trimmed";

pub(super) async fn delete_records(client: &Client) -> Result<(), Violation> {
    while !client.link.is_draining() {
        let first = client.retry(async || append(client).await).await?;
        let second = client.retry(async || append(client).await).await?;
        client.retry(async || fetch(client, first).await).await?;
        client.retry(async || delete_below(client, second + 1).await).await?;
        if !client.retry(async || fetch(client, second).await).await?.batches.0.is_empty() {
            return Err(Violation(format!("offset {second} of {TOPIC} was served after its deletion")));
        }
        client.pause(1_000_000).await;
    }
    Ok(())
}

async fn append(client: &Client) -> Result<i64, Stop> {
    let mut builder = Builder::default();
    builder.push(0, None, Some(b"value"), &[]);
    let batches = Batches(vec![Placed { offset: 0, batch: builder.finish(Compression::None) }]);
    let topics = only(TOPIC, ToProduce { index: 0, batches });
    let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: TIMEOUT_MS, topics };
    let produced = &call!(client, Produce, request).topics[0].partitions[0];
    check(produced.code, "Produce").map(|()| produced.offset)
}

async fn delete_below(client: &Client, offset: i64) -> Result<(), Stop> {
    let request = DeleteRecordsRequest { topics: only(TOPIC, ToTrim { index: 0, offset }), timeout_ms: TIMEOUT_MS };
    check(call!(client, DeleteRecords, request).topics[0].partitions[0].code, "DeleteRecords")
}

/// One batch at most.
async fn fetch(client: &Client, offset: i64) -> Result<Fetched, Stop> {
    let topics = only(TOPIC, ToFetch { offset, max_bytes: 1, ..ToFetch::default() });
    let request = FetchRequest { max_wait_ms: 50, min_bytes: 1, max_bytes: 1, topics, ..Default::default() };
    let fetched = call!(client, Fetch, request).topics[0].partitions[0].clone();
    if fetched.code != Code::OFFSET_OUT_OF_RANGE {
        check(fetched.code, "Fetch")?;
    }
    Ok(fetched)
}
