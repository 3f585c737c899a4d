//! Reads ranges of a topic's partitions, and merges the matching records by timestamp, within a bound.
//!
//! It reads as a `read_committed` consumer does. Records are decompressed and matched off the core thread.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::time::Duration;

use holdfast_kafka::Code;
use holdfast_kafka::codec::Placed;
use holdfast_kafka::messages::{FetchRequest, Fetched, OfTopic, ToFetch};
use holdfast_kafka::records::{Record, Unpacked};
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_machines::queue::BatchHeader;
use holdfast_server::threads::runtimes::long_work;
use serde::Serialize;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::positions::OffsetRange;
use super::record_json::ShownRecord;
use super::session::{Isolation, KafkaSession, Subject};
use crate::responses::errors::Refusal;

/// A request ends with the batch that takes it beyond this many decompressed bytes, or after this time.
const MAX_SCANNED_BYTES: usize = 16 << 20;
const SCAN_FOR: Duration = Duration::from_secs(2);
/// It fails if it has read nothing in this time.
const FIRST_BATCH_WITHIN: Duration = Duration::from_secs(20);
/// How many requests read at the same time on a member. More wait.
const CONCURRENT_SCANS: usize = 2;
/// The values of a page share this size, and longer ones are truncated.
const PAGE_VALUE_BYTES: usize = 2 << 20;
/// The matches of all partitions that wait for the merge.
const MAX_WAITING: usize = 2000;
const FETCH_BYTES: i32 = 4 << 20;
const PARTITION_FETCH_BYTES: i32 = 512 << 10;
const FETCH_WAIT_MS: i32 = 200;
/// A long value is put into lower case in pieces of this size, so that it is not copied whole.
const PIECE_BYTES: usize = 64 << 10;

pub(super) struct Filter {
    pub key: Option<Vec<u8>>,
    /// A part of the key, the value or a header.
    pub lowercase_text: String,
    pub times: RangeInclusive<i64>,
}

impl Filter {
    fn matches(&self, record: &Record<'_>) -> bool {
        let headers = record.headers().flat_map(|header| [Some(header.name), header.value]);
        let mut parts = [record.key, record.value].into_iter().chain(headers).flatten();
        self.times.contains(&record.timestamp)
            && self.key.as_deref().is_none_or(|key| record.key == Some(key))
            && (self.lowercase_text.is_empty() || parts.any(|part| self.is_text_in(part)))
    }

    fn is_text_in(&self, bytes: &[u8]) -> bool {
        // A capital letter takes up to three times the bytes of its small one.
        let overlap = 3 * self.lowercase_text.len();
        (0..bytes.len()).step_by(PIECE_BYTES).any(|start| {
            let piece = &bytes[start..bytes.len().min(start + PIECE_BYTES + overlap)];
            String::from_utf8_lossy(piece).to_lowercase().contains(&self.lowercase_text)
        })
    }
}

#[derive(Default, Serialize)]
pub(super) struct Page {
    records: Vec<ShownRecord>,
    /// What is left of each partition, and the number of these offsets.
    cursor: Vec<OffsetRange>,
    remaining_offsets: u64,
    /// The records that the cursor has passed.
    scanned_records: u64,
    scanned_bytes: usize,
}

struct Match {
    record: ShownRecord,
    /// How many records of its partition were scanned before it.
    scanned_before: u64,
}

struct PartitionScan {
    unread: OffsetRange,
    scanned: u64,
    waiting: VecDeque<Match>,
}

pub(super) struct Scan<'a> {
    topic: &'a str,
    filter: Filter,
    count: usize,
    partitions: BTreeMap<i32, PartitionScan>,
    has_advanced: bool,
    page: Page,
}

async fn fetch(session: &mut KafkaSession, topic: &str, partitions: Vec<ToFetch>) -> Result<Vec<Fetched>, Refusal> {
    let request = FetchRequest {
        max_wait_ms: FETCH_WAIT_MS,
        min_bytes: 1,
        max_bytes: FETCH_BYTES,
        isolation: Isolation::Committed as i8,
        topics: vec![OfTopic { name: topic.to_owned(), partitions }],
        ..Default::default()
    };
    let Response::Fetch(mut response) = session.call(&Request::Fetch(request)).await? else {
        return Err(Refusal::unexpected_reply());
    };
    let fetched = response.topics.pop().ok_or_else(Refusal::unexpected_reply)?.partitions;
    for partition in fetched.iter().filter(|it| it.code != Code::OFFSET_OUT_OF_RANGE) {
        Subject::Partition(topic, partition.index).check(partition.code)?;
    }
    Ok(fetched)
}

/// Asks the gate even if there is nothing to read: a Fetch checks the permission before the offset.
pub(super) async fn check_readable(session: &mut KafkaSession, topic: &str, partitions: &[i32]) -> Result<(), Refusal> {
    let nowhere = partitions.iter().map(|&index| ToFetch { index, offset: -1, ..Default::default() }).collect();
    fetch(session, topic, nowhere).await.map(drop)
}

impl<'a> Scan<'a> {
    pub(super) fn new(topic: &'a str, ranges: Vec<OffsetRange>, filter: Filter, count: usize) -> Self {
        let begin =
            |unread: OffsetRange| (unread.partition, PartitionScan { unread, scanned: 0, waiting: VecDeque::new() });
        let partitions = ranges.into_iter().map(begin).collect();
        Self { topic, filter, count, partitions, has_advanced: false, page: Page::default() }
    }

    pub(super) async fn run(mut self, session: &mut KafkaSession) -> Result<Page, Refusal> {
        static PERMITS: Semaphore = Semaphore::const_new(CONCURRENT_SCANS);
        let _permit = PERMITS.acquire().await;
        let began = Instant::now();
        while self.page.records.len() < self.count {
            let wanted = self.wanted();
            let is_spent =
                self.has_advanced && (self.page.scanned_bytes >= MAX_SCANNED_BYTES || began.elapsed() >= SCAN_FOR);
            if wanted.is_empty() || is_spent {
                let Some(record) = self.pop_oldest() else { break };
                self.page.records.push(record);
                continue;
            }
            if began.elapsed() >= FIRST_BATCH_WITHIN {
                Subject::Partition(self.topic, wanted[0].index).check(Code::LEADER_NOT_AVAILABLE)?;
            }
            let fetched = fetch(session, self.topic, wanted).await?;
            for overtaken in fetched.iter().filter(|it| it.code == Code::OFFSET_OUT_OF_RANGE) {
                self.skip_deleted(overtaken.index, session).await?;
            }
            long_work(|| fetched.iter().try_for_each(|partition| self.scan(partition))).await?;
        }
        Ok(self.finish())
    }

    /// The partitions whose next match is not known yet.
    fn wanted(&self) -> Vec<ToFetch> {
        let open = self.partitions.values().filter(|it| it.waiting.is_empty() && it.unread.offsets() > 0);
        open.map(|it| ToFetch {
            index: it.unread.partition,
            offset: it.unread.start as i64,
            max_bytes: PARTITION_FETCH_BYTES,
            ..Default::default()
        })
        .collect()
    }

    fn pop_oldest(&mut self) -> Option<ShownRecord> {
        let queues = self.partitions.values_mut().map(|it| &mut it.waiting).filter(|it| !it.is_empty());
        Some(queues.min_by_key(|it| it[0].record.timestamp_ms)?.pop_front()?.record)
    }

    /// Retention can overtake a search.
    async fn skip_deleted(&mut self, index: i32, session: &mut KafkaSession) -> Result<(), Refusal> {
        let present = session.ranges(self.topic, &[index], Isolation::Committed).await?.pop();
        if let Some((present, PartitionScan { unread, .. })) = present.zip(self.partitions.get_mut(&index)) {
            (unread.start, unread.end) = (present.nearest(unread.start), present.nearest(unread.end));
        }
        Ok(())
    }

    fn scan(&mut self, Fetched { index, batches, .. }: &Fetched) -> Result<(), Refusal> {
        let max_waiting = (MAX_WAITING / self.partitions.len()).clamp(1, self.count);
        let PartitionScan { unread, scanned, waiting } =
            self.partitions.get_mut(index).ok_or_else(Refusal::unexpected_reply)?;
        for Placed { offset: base, batch } in &batches.0 {
            if self.page.scanned_bytes >= MAX_SCANNED_BYTES || unread.offsets() == 0 {
                break;
            }
            let batch = Unpacked::of(batch).map_err(|why| {
                let partition = Subject::Partition(self.topic, *index);
                Refusal::bad(format!("cannot read the batch at offset {base} in {partition}: {why}"))
            })?;
            self.page.scanned_bytes += batch.bytes.len();
            self.has_advanced = true;
            let is_marker = batch.header.attributes & BatchHeader::CONTROL != 0;
            for record in batch.records().filter(|_| !is_marker) {
                let offset = base + u64::from(record.offset_delta);
                if !(unread.start..unread.end).contains(&offset) {
                    continue;
                }
                if self.filter.matches(&record) {
                    let record = ShownRecord::of(*index, offset, &record, PAGE_VALUE_BYTES / self.count);
                    waiting.push_back(Match { record, scanned_before: *scanned });
                }
                (unread.start, *scanned) = (offset + 1, *scanned + 1);
                if waiting.len() >= max_waiting {
                    return Ok(());
                }
            }
            unread.start = unread.nearest(base + u64::from(batch.header.offsets()));
        }
        Ok(())
    }

    /// The cursor returns to the matches that did not fit into the page.
    fn finish(mut self) -> Page {
        for PartitionScan { mut unread, mut scanned, waiting } in self.partitions.into_values() {
            if let Some(next) = waiting.front() {
                (unread.start, scanned) = (next.record.offset, next.scanned_before);
            }
            self.page.scanned_records += scanned;
            self.page.remaining_offsets = self.page.remaining_offsets.saturating_add(unread.offsets());
            self.page.cursor.push(unread);
        }
        self.page
    }
}
