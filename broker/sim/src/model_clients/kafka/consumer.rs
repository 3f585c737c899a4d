//! A simulated Kafka consumer, which checks fetched records against what all clients have written and read.
//!
//! A record's timestamp encodes its producer and its number.

use holdfast_kafka::messages::{FetchRequest, ListOffsetsRequest, ToFetch, ToList};
use holdfast_kafka::records::Unpacked;
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_machines::queue::BatchHeader;

use super::{Client, DELETE_RETENTION_MS, Stop, call, check, only};
use crate::Violation;
use crate::kafka::history_checker::{PARTITIONS, Partition, Record, TABLE};

struct Position {
    partition: Partition,
    from: u64,
    next: u64,
    read: Vec<Record>,
}

pub(super) async fn read(client: &Client) -> Result<(), Violation> {
    let at = |partition, from| Position { partition, from, next: from, read: Vec::new() };
    let mut followed = PARTITIONS.map(|it| at(it, client.history().resumed.get(&it).copied().unwrap_or_default()));
    let is_over = || client.link.is_draining() && client.history().producers == 0;
    while !is_over() {
        for position in &mut followed {
            client.retry(async || position.fetch(client).await).await?;
        }
        client.pause(100_000).await;
    }
    // Whoever follows the table can miss a tombstone while it is cut off.
    let [first, second, _] = followed;
    for mut position in PARTITIONS.map(|it| at(it, 0)).into_iter().chain([first, second]) {
        let end = client.retry(async || end_of(client, position.partition).await).await?;
        loop {
            let began_us = client.link.now_us();
            while position.next < end {
                client.retry(async || position.fetch(client).await).await?;
            }
            // As in Kafka, a scan that outlasts `delete.retention.ms` can miss a tombstone.
            if position.partition.0 != TABLE || client.link.now_us() - began_us < DELETE_RETENTION_MS * 1000 {
                break;
            }
            position = at(position.partition, 0);
        }
        client.history().check_read(position.partition, position.from, &position.read)?;
    }
    Ok(())
}

pub(super) async fn end_of(client: &Client, (topic, index): Partition) -> Result<u64, Stop> {
    let topics = only(topic, ToList { index, timestamp: ToList::LATEST, ..ToList::default() });
    let response = call!(client, ListOffsets, ListOffsetsRequest { topics, ..Default::default() });
    let listed = &response.topics[0].partitions[0];
    check(listed.code, "ListOffsets").map(|()| listed.offset as u64)
}

impl Position {
    async fn fetch(&mut self, client: &Client) -> Result<(), Stop> {
        let ((topic, index), max_bytes) = (self.partition, client.link.pick(&[1, 2_000, 1 << 20]));
        let topics = only(topic, ToFetch { index, offset: self.next as i64, max_bytes, ..ToFetch::default() });
        let request = FetchRequest { max_wait_ms: 50, min_bytes: 1, max_bytes, topics, ..Default::default() };
        let response = call!(client, Fetch, request);
        let fetched = &response.topics[0].partitions[0];
        check(fetched.code, &format!("Fetch at {} of {:?}", self.next, self.partition))?;
        for placed in &fetched.batches.0 {
            let batch = Unpacked::of(&placed.batch).map_err(|error| Stop::Broken(error.to_string()))?;
            for it in batch.records().filter(|_| batch.header.attributes & BatchHeader::CONTROL == 0) {
                let (offset, key) = (placed.offset + u64::from(it.offset_delta), it.key.map_or(0, |key| key[0]));
                let record = Record {
                    producer: (it.timestamp >> 32) as u32,
                    number: it.timestamp as u32,
                    key,
                    is_tombstone: it.value.is_none(),
                };
                client.history().add_record(self.partition, offset, record)?;
                self.read.extend((offset >= self.next).then_some(record));
            }
            self.next = placed.offset + u64::from(batch.header.offsets());
        }
        Ok(())
    }
}
