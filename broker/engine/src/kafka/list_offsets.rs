//! Handles Kafka ListOffsets requests, including the lookup of an offset by timestamp.
//!
//! The timestamps of records are in no order. So the leader names only the first chunk of the stream that reaches the
//! time, and the client's member reads on to the record.

use std::task::Poll;

use holdfast_access::Permitted;
use holdfast_kafka::Code;
use holdfast_kafka::messages::{ListOffsetsRequest, ListOffsetsResponse, Listed, OfTopic, ToList, map_partitions};
use holdfast_kafka::records::Unpacked;
use holdfast_kafka::supported_apis::Response;
use holdfast_machines::time::{Duration, Instant};

use super::request_context::RequestContext;
use crate::clients::streams::kafka_cursors::{CachedRecord, PeekResult};
use crate::peer_protocol::kafka::{Bounds, KafkaQuery};
use crate::peer_protocol::stream_reads::{Isolation, Record, StreamId};

const WITHIN: Duration = Duration::from_secs(20);

enum Search {
    Asked(StreamId, u64),
    /// From `offset` on.
    Reading(StreamId, Bounds),
    Done,
}

struct Part {
    listed: Listed,
    search: Search,
}

pub(super) struct PendingListOffsets {
    topics: Vec<OfTopic<Part>>,
    isolation: Isolation,
    until: Instant,
}

fn latest(record: &Record) -> i64 {
    record.message.record_timestamp().unwrap_or(record.arrived_ms as i64)
}

impl Part {
    /// Looks for the record in a message that reaches the time. Returns how many bytes that has taken.
    fn look_into(&mut self, record: &Record, wanted: &Bounds) -> usize {
        let Some(Ok(batch)) = record.message.batch().map(|_| Unpacked::of(&record.message.body)) else {
            (self.listed.offset, self.listed.timestamp) = (record.offset as i64, latest(record));
            return 0;
        };
        let offset = |delta: u32| record.offset + u64::from(delta);
        if let Some(found) =
            batch.records().find(|it| it.timestamp >= wanted.timestamp && offset(it.offset_delta) >= wanted.offset)
        {
            (self.listed.offset, self.listed.timestamp) = (offset(found.offset_delta) as i64, found.timestamp);
        }
        batch.bytes.len()
    }

    /// `None` if it has to wait.
    fn step(&mut self, isolation: Isolation, context: &mut RequestContext<'_>) -> Option<Search> {
        let RequestContext { conn, shared, clients, cluster, cx, .. } = context;
        match self.search {
            Search::Asked(stream, number) => match shared.queries.poll(number).map(|finding| finding.bounds()) {
                Poll::Pending => return None,
                Poll::Ready(Some((bounds, end))) if bounds.timestamp >= 0 => {
                    return Some(Search::Reading(stream, Bounds { end: end.at(isolation), ..bounds }));
                }
                Poll::Ready(Some((bounds, end))) => self.listed.offset = bounds.offset.min(end.at(isolation)) as i64,
                Poll::Ready(None) => self.listed.code = Code::LEADER_NOT_AVAILABLE,
            },
            Search::Reading(stream, wanted) if wanted.offset < wanted.end && self.listed.offset < 0 => {
                let PeekResult::Here { messages, to } =
                    clients.streams.peek(*conn, stream, wanted.offset, isolation, cluster, cx)
                else {
                    return None;
                };
                let found =
                    messages.iter().map(|CachedRecord { record, .. }| record).find(|it| latest(it) >= wanted.timestamp);
                let (offset, bytes) = found.map_or((to, 0), |record| (record.end(), self.look_into(record, &wanted)));
                clients.streams.charge(bytes);
                return Some(Search::Reading(stream, Bounds { offset, ..wanted }));
            }
            Search::Reading(..) => {}
            Search::Done => return None,
        }
        Some(Search::Done)
    }
}

impl PendingListOffsets {
    pub(super) fn begin(request: ListOffsetsRequest, context: &mut RequestContext<'_>) -> PendingListOffsets {
        let mut seen = std::collections::BTreeSet::new();
        let topics = map_partitions(request.topics, |topic, ToList { index, timestamp, .. }| {
            let partition = context.partition::<ListOffsetsRequest>(topic, index);
            let (code, search) = match partition.map(Permitted::into_inner) {
                Ok(_) if timestamp < ToList::MAX_TIMESTAMP => (Code::UNSUPPORTED_VERSION, Search::Done),
                Ok(stream) if !seen.insert(stream) => (Code::INVALID_REQUEST, Search::Done),
                Ok(stream) => {
                    (Code::NONE, Search::Asked(stream, context.ask_leader(stream, KafkaQuery::Bounds { timestamp })))
                }
                Err(code) => (code, Search::Done),
            };
            Part { listed: Listed { index, code, ..Default::default() }, search }
        });
        PendingListOffsets { topics, isolation: Isolation::of_level(request.isolation), until: context.cx.now + WITHIN }
    }

    pub(super) fn poll(&mut self, context: &mut RequestContext<'_>) -> Option<Response> {
        let mut is_done = true;
        for part in self.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            while let Some(next) = part.step(self.isolation, context) {
                part.search = next;
            }
            is_done &= matches!(part.search, Search::Done);
        }
        let topics = (is_done || context.cx.now >= self.until).then(|| std::mem::take(&mut self.topics))?;
        let topics = map_partitions(topics, |_, Part { listed, search }| match search {
            Search::Done => listed,
            _ => Listed { code: Code::LEADER_NOT_AVAILABLE, ..listed },
        });
        Some(Response::ListOffsets(ListOffsetsResponse { throttle_ms: 0, topics }))
    }
}
