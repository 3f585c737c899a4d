//! Simulated Kafka and AMQP consumers that read only committed records, to check the outcome of Kafka transactions.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use holdfast_kafka::Code;
use holdfast_kafka::messages::{FetchRequest, Fetched, OffsetFetchRequest, ToFetch, WantedOffsets};
use holdfast_kafka::records::Unpacked;
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_machines::queue::BatchHeader;

use super::consumer::end_of;
use super::transactional_producer::TRANSACTION_TIMEOUT_MS;
use super::{Amqp, Client, SharedModel, Stop, call, check, only};
use crate::Violation;
use crate::kafka::history_checker::{LOG, PARTITIONS, Partition};
use crate::kafka::transaction_checker::Written;
use crate::ledger::decode_body;
use crate::model_clients::lasted;
use crate::model_clients::stream_writer::{table, text};

/// Besides the timeout: for a new coordinator, and for the partitions to ask it.
const ABORTED_WITHIN_US: u64 = 1_000 * TRANSACTION_TIMEOUT_MS as u64 + 7_000_000;

struct Position {
    partition: Partition,
    next: u64,
    read: Vec<Written>,
}

/// Follows the partitions. Once the producers have ended, it waits for their timeouts, and judges all transactions.
pub(super) async fn audit(client: &Client) -> Result<(), Violation> {
    let start = |partition| Position { partition, next: 0, read: Vec::new() };
    let mut followed = PARTITIONS.map(start);
    while !client.link.is_draining() || client.history().producers > 0 {
        for position in &mut followed {
            client.retry(async || position.fetch(client).await).await?;
        }
        client.pause(50_000).await;
    }
    let (until_us, mut read) = (client.link.now_us() + ABORTED_WITHIN_US, Vec::new());
    // The table is read again, now that it is compacted.
    let [first, second, table] = followed;
    for mut position in [first, second, start(table.partition)] {
        let end = client.retry(async || end_of(client, position.partition).await).await?;
        while position.next < end {
            let stable_end = client.retry(async || position.fetch(client).await).await?.stable_end;
            if (0..end as i64).contains(&stable_end) && client.link.now_us() > until_us {
                return Err(Violation(format!("a transaction stays open at {stable_end} of {:?}", position.partition)));
            }
        }
        read.append(&mut position.read);
    }
    let with_offsets = client.retry(async || with_offsets(client).await).await?;
    client.history().check_transactions(&read, &with_offsets)
}

/// The transactions whose groups have an offset.
async fn with_offsets(client: &Client) -> Result<BTreeSet<usize>, Stop> {
    let wanted =
        |number: usize| WantedOffsets { group: number.to_string(), topics: Some(only(LOG, 0)), ..Default::default() };
    let groups = (0..client.history().transactions.all.len()).map(wanted).collect();
    let response =
        call!(client, OffsetFetch, OffsetFetchRequest { groups, require_stable: true, ..Default::default() });
    let mut found = BTreeSet::new();
    for (number, group) in response.groups.iter().enumerate() {
        check(group.code, "OffsetFetch")?;
        let committed = &group.topics[0].partitions[0];
        if committed.code == Code::UNSTABLE_OFFSET_COMMIT {
            return Err(Stop::Lost);
        }
        found.extend((committed.offset >= 0).then_some(number));
    }
    Ok(found)
}

impl Position {
    async fn fetch(&mut self, client: &Client) -> Result<Fetched, Stop> {
        let (partition @ (topic, index), max_bytes) = (self.partition, client.link.pick(&[1, 2_000, 1 << 20]));
        let topics = only(topic, ToFetch { index, offset: self.next as i64, max_bytes, ..ToFetch::default() });
        let request =
            FetchRequest { max_wait_ms: 50, min_bytes: 1, max_bytes, isolation: 1, topics, ..Default::default() };
        let fetched = call!(client, Fetch, request).topics.remove(0).partitions.remove(0);
        check(fetched.code, "Fetch")?;
        for placed in &fetched.batches.0 {
            let batch = Unpacked::of(&placed.batch).map_err(|error| Stop::Broken(error.to_string()))?;
            for record in batch.records().filter(|_| batch.header.attributes & BatchHeader::CONTROL == 0) {
                let id =
                    record.value.and_then(decode_body).ok_or_else(|| Stop::Broken("a record is damaged".into()))?;
                let (offset, key) =
                    (placed.offset + u64::from(record.offset_delta), record.key.map_or(0, |key| key[0]));
                client.history().record_visible(id)?;
                self.read.extend((offset >= self.next).then_some(Written { partition, offset, key, id }));
            }
            self.next = placed.offset + u64::from(batch.header.offsets());
        }
        Ok(fetched)
    }
}

/// Reads a partition over AMQP. A marker would arrive as a damaged body.
pub(in crate::model_clients) async fn watch(
    amqp: Amqp,
    shared_model: Rc<RefCell<SharedModel>>,
) -> Result<(), Violation> {
    let read = async || {
        while shared_model.borrow().kafka.producers == 0 && !amqp.is_draining() {
            amqp.pause(100_000).await?;
        }
        let channel = amqp.open(1).await?;
        channel.sync(50, false).await?;
        channel.consume_with(&format!("{LOG}#0"), false, table([("x-stream-offset", text("first"))])).await?;
        while !amqp.is_draining() {
            if let Some(got) = channel.next_within(100_000).await? {
                shared_model.borrow_mut().kafka.record_visible(got.id)?;
                channel.ack(got.tag);
            }
        }
        channel.close().await
    };
    loop {
        amqp.connected().await;
        if lasted(read().await)? {
            return Ok(());
        }
    }
}
