//! A simulated Kafka producer that keeps the members' volumes full, with records that replace older ones.
//!
//! Retention removes most of them, and compaction the others. No offset may be acknowledged twice, as it would be after
//! the loss of a record.

use std::collections::BTreeMap;

use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::{ProduceRequest, ToProduce};
use holdfast_kafka::records::{Builder, Compression};
use holdfast_kafka::supported_apis::{Request, Response};

use super::{Client, Stop, TIMEOUT_MS, call, check, new_topic, only};
use crate::Violation;
use crate::full_members::LIVE_BYTES;
use crate::kafka::history_checker::Partition;

const RETAINED: &str = "retained";
const COMPACTED: &str = "compacted";
/// Large enough not to be packed.
const RECORD_BYTES: u64 = 8 << 10;
const KEYS: u64 = 32;
/// The rest is for the compacted topic, the other clients, and the chunk by which a partition exceeds its limit.
const RETAINED_BYTES: u64 = LIVE_BYTES / 100 * 92;

pub(super) async fn fill(client: &Client, partitions: i32) -> Result<(), Violation> {
    let (link, limit) = (&client.link, (RETAINED_BYTES / partitions as u64).to_string());
    let topics = vec![
        new_topic(RETAINED, partitions, &[("retention.ms", "-1"), ("retention.bytes", &limit)]),
        new_topic(COMPACTED, 1, &[("cleanup.policy", "compact"), ("segment.ms", "500")]),
    ];
    client.retry(async || client.create(topics.clone()).await).await?;
    let (mut last_offsets, mut index) = (BTreeMap::new(), 0);
    while !link.is_draining() {
        index = (index + 1) % partitions;
        let partition = if link.chance(5) { (COMPACTED, 0) } else { (RETAINED, index) };
        let offset = client.retry(async || append(client, partition).await).await?;
        if let Some(last) = last_offsets.insert(partition, offset).filter(|last| *last >= offset) {
            return Err(Violation(format!("{partition:?} has acknowledged offset {offset} after {last}")));
        }
        let left = client.history().bytes_to_fill.saturating_sub(RECORD_BYTES);
        client.history().bytes_to_fill = left;
        if left == 0 {
            client.pause(100_000).await;
        }
    }
    Ok(())
}

async fn append(client: &Client, (topic, index): Partition) -> Result<i64, Stop> {
    let (mut builder, key) = (Builder::default(), client.link.range(0, KEYS) as u8);
    builder.push(client.link.now_us() as i64, Some(&[key]), Some(&[key; RECORD_BYTES as usize]), &[]);
    let batches = Batches(vec![Placed { offset: 0, batch: builder.finish(Compression::None) }]);
    let topics = only(topic, ToProduce { index, batches });
    let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: TIMEOUT_MS, topics };
    let produced = &call!(client, Produce, request).topics[0].partitions[0];
    check(produced.code, "Produce").map(|()| produced.offset)
}
