//! Handles Kafka Fetch requests.
//!
//! A connection keeps its place in each partition, so the leader is asked whether an offset is in range only after a
//! seek, or at a gap in the offsets. A gap left by retention is out of range, and one left by a recovery is skipped.

use std::collections::BTreeMap;
use std::task::Poll;

use holdfast_access::{Operation, Permitted};
use holdfast_kafka::Code;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::{
    FetchRequest, FetchResponse, Fetched, OfTopic, OfTopicId, ToFetch, ToList, TopicId, map_partitions,
};
use holdfast_kafka::records::amqp_conversion::AsRecord;
use holdfast_kafka::records::{Builder, Compression};
use holdfast_kafka::supported_apis::Response;
use holdfast_machines::time::{Duration, Instant};

use super::fetch_filler::Filler;
use super::request_context::RequestContext;
use crate::clients::quotas::reads;
use crate::clients::streams::kafka_cursors::{CURSOR_KEPT_FOR, CachedRecord, PeekResult};
use crate::peer_protocol::kafka::KafkaQuery;
use crate::peer_protocol::stream_reads::{Isolation, StreamId};

const MAX_WAIT_MS: i32 = 20_000;
/// A client has one fetch under way for all its partitions, so a response must keep it busy until the next arrives.
const MAX_BYTES: u64 = 4 << 20;
/// Whatever the client's own limit, an empty response waits this long for the leader and the disk.
const READ_WITHIN: Duration = Duration::from_secs(1);
/// What a client is told after it has waited for a quota, so that its metrics show it. It pauses for this time.
const THROTTLE_MS: i32 = 10;
/// The size of a batch that is made of AMQP messages.
const CONVERTED_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Check {
    #[default]
    Due,
    Asked(u64),
    InRange,
    OutOfRange,
}

#[derive(Default)]
struct Reader {
    /// The offset after the last record that the client has. There are no records from there up to `next`.
    offset: u64,
    next: u64,
    isolation: Isolation,
    check: Check,
    /// The start of the last gap about which the leader was asked.
    gap: Option<u64>,
    /// The last request that named the partition.
    request: u64,
    used: Instant,
}

#[derive(Default)]
pub(super) struct Readers {
    all: BTreeMap<StreamId, Reader>,
    requests: u64,
}

struct Part {
    index: i32,
    stream: Result<StreamId, Code>,
    /// How many more bytes the client takes of it.
    budget: usize,
    batches: Vec<Placed>,
    records: u64,
    filler: Filler,
}

/// The size of a response so far, and its limit.
struct Size {
    bytes: usize,
    max: usize,
    /// Whether a quota has held records back.
    is_throttled: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    AtEnd,
    Coming,
    /// The partition has failed, or has more than fits.
    Complete,
}

pub(super) struct Fetch {
    code: Code,
    /// One whose id is unknown has an empty name.
    topics: Vec<OfTopic<Part>>,
    /// The id of each topic, if the request has named them so.
    ids: Vec<TopicId>,
    size: Size,
    min_bytes: usize,
    began: Instant,
    /// The index of the metadata by which its partitions were admitted.
    admitted_at: u64,
    until: Instant,
}

impl Readers {
    pub(super) fn count(&self) -> usize {
        self.all.len()
    }

    /// Asks the leaders again, since records may have been deleted without this member.
    pub(super) fn recheck_offsets(&mut self) {
        self.all.values_mut().for_each(|reader| reader.check = Check::Due);
    }

    fn seek(
        &mut self,
        partition: Permitted<StreamId>,
        offset: i64,
        isolation: Isolation,
        now: Instant,
    ) -> Result<StreamId, Code> {
        let stream = partition.for_operation(Operation::Consume);
        let offset = u64::try_from(offset).map_err(|_| Code::OFFSET_OUT_OF_RANGE)?;
        let reader = self.all.entry(stream).or_default();
        if reader.request == self.requests {
            return Err(Code::INVALID_REQUEST);
        }
        if !(reader.offset..=reader.next).contains(&offset)
            || reader.check == Check::OutOfRange
            || reader.isolation != isolation
        {
            *reader = Reader { next: offset, isolation, ..Reader::default() };
        }
        (reader.offset, reader.request, reader.used) = (offset, self.requests, now);
        Ok(stream)
    }
}

impl Reader {
    fn verify(&mut self, stream: StreamId, context: &mut RequestContext<'_>) {
        if let Check::Asked(number) = self.check {
            self.check = match context.shared.queries.poll(number).map(|finding| finding.bounds()) {
                Poll::Pending => return,
                Poll::Ready(Some((bounds, end))) => {
                    context.clients.streams.place_cursor(
                        context.conn,
                        stream,
                        self.next,
                        self.isolation,
                        context.cluster,
                        context.cx,
                    );
                    context.clients.streams.learn_floor(stream, bounds.floor);
                    context.clients.streams.learn_end(stream, end);
                    let is_in_range = bounds.floor <= self.next && (self.next <= bounds.end || bounds.will_jump);
                    if is_in_range { Check::InRange } else { Check::OutOfRange }
                }
                Poll::Ready(None) => Check::Due,
            };
        }
        if self.check == Check::InRange && self.next < context.clients.streams.floor_of(stream) {
            self.check = Check::OutOfRange;
        }
        if self.check == Check::Due {
            self.check = Check::Asked(context.ask_leader(stream, KafkaQuery::Bounds { timestamp: ToList::LATEST }));
        }
    }

    /// Moves over a gap, unless the leader must be asked first.
    fn skip_to(&mut self, offset: u64) -> bool {
        if offset > self.next && self.gap.replace(self.next) != Some(self.next) {
            self.check = Check::Due;
            return false;
        }
        self.next = self.next.max(offset);
        true
    }
}

/// One batch of the AMQP messages with consecutive offsets at the start, and their number.
fn convert(messages: &[CachedRecord], topic: &str, max_bytes: usize) -> (bytes::Bytes, usize) {
    let mut batch = Builder::default();
    for (offset, CachedRecord { record, .. }) in (messages[0].record.offset..).zip(messages) {
        let is_full = batch.bytes() > 0 && batch.bytes() + record.message.body.len() > max_bytes;
        if is_full || record.offset != offset || record.message.batch().is_some() {
            break;
        }
        AsRecord::of(&record.message, topic).add_to(&mut batch, record.arrived_ms);
    }
    let count = batch.header.records as usize;
    (batch.finish(Compression::None), count)
}

impl Part {
    /// Takes batches from the start of `messages`. Returns false if the next one does not fit. The first one of a
    /// response always does. Empty ones are skipped, since some clients never get past a response without records.
    fn take(
        &mut self,
        topic: &str,
        mut messages: &[CachedRecord],
        to: u64,
        reader: &mut Reader,
        size: &mut Size,
    ) -> bool {
        while let Some(CachedRecord { record, .. }) = messages.first() {
            if !reader.skip_to(record.offset) {
                return true;
            }
            let (remaining, header) = (self.budget.min(size.max.saturating_sub(size.bytes)), record.message.batch());
            let (batch, count) = match header {
                Some(_) => (record.message.body.clone(), 1),
                None => convert(messages, topic, CONVERTED_BYTES.min(remaining / 2)),
            };
            let (end, records) =
                (messages[count - 1].record.end(), header.map_or(count as u64, |it| it.records as u64));
            if records > 0 {
                if batch.len() > remaining && size.bytes > 0 {
                    return false;
                }
                (self.budget, size.bytes) = (self.budget.saturating_sub(batch.len()), size.bytes + batch.len());
                (self.records, reader.offset) = (self.records + records - u64::from(record.message.is_marker()), end);
                self.batches.push(Placed { offset: record.offset, batch });
            }
            (reader.next, messages) = (end, &messages[count..]);
        }
        reader.skip_to(to);
        true
    }

    fn gather(
        &mut self,
        topic: &str,
        readers: &mut Readers,
        size: &mut Size,
        context: &mut RequestContext<'_>,
    ) -> Progress {
        let Some((stream, reader)) = self.stream.ok().and_then(|it| Some((it, readers.all.get_mut(&it)?))) else {
            return Progress::Complete;
        };
        loop {
            reader.verify(stream, context);
            let RequestContext { conn, clients, cluster, cx, .. } = context;
            match reader.check {
                Check::InRange => {}
                Check::OutOfRange => return Progress::Complete,
                Check::Due | Check::Asked(_) => return Progress::Coming,
            }
            let (before, fetches) = (size.bytes, reads::Reader::KafkaFetches(*conn));
            let has_capacity = match clients.streams.peek(*conn, stream, reader.next, reader.isolation, cluster, cx) {
                PeekResult::AtEnd => return Progress::AtEnd,
                PeekResult::Coming => return Progress::Coming,
                PeekResult::Here { messages, to } => {
                    let next_bytes = messages.first().map_or(0, |it| it.record.message.body.len() as u64);
                    let allowed = reads::fetch_allowance(*conn, next_bytes, &mut clients.connections);
                    if allowed == 0 {
                        size.is_throttled = true;
                        return if before > 0 { Progress::Complete } else { Progress::Coming };
                    }
                    size.max = size.max.min(before + allowed.min(MAX_BYTES) as usize);
                    self.take(topic, messages, to, reader, size)
                }
            };
            if size.bytes > before {
                reads::charge_read(fetches, (size.bytes - before) as u64, &mut clients.connections);
            }
            clients.streams.charge((size.bytes - before) / 4);
            if !has_capacity {
                return Progress::Complete;
            }
        }
    }

    fn finish(mut self, topic: &str, readers: &Readers, context: &mut RequestContext<'_>) -> Fetched {
        let failed = |code| Fetched { index: self.index, code, ..Default::default() };
        let (stream, reader) = match self.stream {
            Ok(stream) => (stream, &readers.all[&stream]),
            Err(code) => return failed(code),
        };
        let told = context.clients.streams.end_of(stream);
        let end = match (reader.check, told.at(Isolation::Uncommitted)) {
            (_, end) if !self.batches.is_empty() => end.max(reader.next),
            (Check::OutOfRange, _) => return failed(Code::OFFSET_OUT_OF_RANGE),
            (Check::InRange, end) if end >= reader.next => end,
            _ => return failed(Code::NONE),
        };
        if self.batches.is_empty() && reader.offset < reader.next && reader.next == told.at(reader.isolation) {
            self.batches.extend(self.filler.before(reader.next));
        }
        if self.records > 0 {
            match context.clients.connections.raw.stats_mut(context.conn) {
                Some(stats) => stats.count(topic, stream.queue, |it| it.fetched.add(self.records, context.cx.wall_ms)),
                // What the management API searches is not delivered.
                None => self.records = 0,
            }
        }
        let cx = &mut *context.cx;
        if let Some(endpoint) = context.clients.connections.endpoint_mut(context.conn).filter(|_| self.records > 0) {
            cx.stream_traffic.entry(stream.queue).or_default().count_deliveries(self.records, false, cx.wall_ms);
            endpoint.count_deliveries(self.records, cx);
        }
        let stable_end = match reader.isolation {
            _ if told.uncommitted.is_none() => end,
            Isolation::Committed if !self.batches.is_empty() => told.committed.max(reader.next),
            _ => told.committed,
        } as i64;
        let (end, log_start) = (end as i64, context.clients.streams.floor_of(stream) as i64);
        Fetched { end, stable_end, log_start, batches: Batches(self.batches), ..failed(Code::NONE) }
    }
}

impl Fetch {
    pub(super) fn begin(
        mut request: FetchRequest,
        version: i16,
        readers: &mut Readers,
        context: &mut RequestContext<'_>,
    ) -> Fetch {
        let (now, isolation) = (context.cx.now, Isolation::of_level(request.isolation));
        readers.requests += 1;
        readers.all.retain(|_, reader| now.since(reader.used) < CURSOR_KEPT_FOR);
        // No session is ever created, so only a client that comes from another cluster continues one.
        let code = if request.session != 0 && request.session_epoch > 0 {
            Code::FETCH_SESSION_ID_NOT_FOUND
        } else {
            Code::NONE
        };
        let ids: Vec<TopicId> = request.topics_by_id.iter().map(|it| it.id).collect();
        for OfTopicId { id, topic } in request.topics_by_id {
            let name = context.viewing(|view| view.name_to_fetch(id)).flatten().unwrap_or_default();
            request.topics.push(OfTopic { name, ..topic });
        }
        request.topics.retain(|_| code == Code::NONE);
        let topics = map_partitions(request.topics, |topic, wanted @ ToFetch { index, offset, max_bytes, .. }| {
            let partition = match topic {
                "" if !ids.is_empty() => Err(Code::UNKNOWN_TOPIC_ID),
                _ => context.partition::<FetchRequest>(topic, index),
            };
            let stream = partition.and_then(|it| readers.seek(it, offset, isolation, now));
            let filler = Filler::for_client(version, &wanted);
            Part { index, stream, budget: max_bytes.max(0) as usize, batches: Vec::new(), records: 0, filler }
        });
        let remaining =
            context.clients.connections.flow.client_share(&context.cx.config.budgets).clamp(1, MAX_BYTES) as usize;
        Fetch {
            code,
            topics,
            ids,
            size: Size { bytes: 0, max: remaining.min(request.max_bytes.max(0) as usize), is_throttled: false },
            min_bytes: request.min_bytes.max(0) as usize,
            began: now,
            admitted_at: context.cluster.freshness.applied(),
            until: now + Duration::from_millis(request.max_wait_ms.clamp(0, MAX_WAIT_MS) as u64),
        }
    }

    pub(super) fn gathered_bytes(&self) -> usize {
        self.size.bytes
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        now >= self.until
    }

    pub(super) fn poll(&mut self, readers: &mut Readers, context: &mut RequestContext<'_>) -> Option<Response> {
        if context.backlog() > 0 {
            return None;
        }
        if !context.may_work_or_enqueue() {
            // What is gathered counts as unread, so it does not wait for more.
            return (self.size.bytes > 0).then(|| self.finish(readers, context));
        }
        let mut parts = Vec::new();
        for OfTopic { name, partitions } in &mut self.topics {
            parts.extend(partitions.iter_mut().map(|part| (name.as_str(), part)));
        }
        // Any partition may be first. Java's client rotates them too, so a fixed step could cancel that out.
        let first = (context.cx.rng.next_u64() as usize).checked_rem(parts.len());
        parts.rotate_left(first.unwrap_or(0));
        let gathered = parts.into_iter().map(|(topic, part)| part.gather(topic, readers, &mut self.size, context));
        let is_ready = match (gathered.max().unwrap_or(Progress::Complete), context.cx.now) {
            (Progress::Complete, _) => true,
            (Progress::Coming, now) if self.size.bytes == 0 => now >= self.until.max(self.began + READ_WITHIN),
            (_, now) => self.size.bytes >= self.min_bytes || now >= self.until,
        };
        is_ready.then(|| self.finish(readers, context))
    }

    fn finish(&mut self, readers: &Readers, context: &mut RequestContext<'_>) -> Response {
        // A fetch that has waited must not get the records that were produced after a revocation.
        let may_be_revoked =
            self.admitted_at != context.cluster.freshness.applied() && context.user.identity.stored_name().is_some();
        let topics = map_partitions(std::mem::take(&mut self.topics), |topic, mut part| {
            if may_be_revoked && context.partition::<FetchRequest>(topic, part.index).is_err_and(Code::is_denial) {
                part.stream = part.stream.and(Err(Code::TOPIC_AUTHORIZATION_FAILED));
            }
            part.finish(topic, readers, context)
        });
        let throttle_ms = if self.size.is_throttled && self.size.bytes > 0 { THROTTLE_MS } else { 0 };
        let response = FetchResponse { code: self.code, throttle_ms, ..Default::default() };
        if self.ids.is_empty() {
            return Response::Fetch(FetchResponse { topics, ..response });
        }
        let topics_by_id = self.ids.iter().zip(topics).map(|(id, topic)| OfTopicId { id: *id, topic }).collect();
        Response::Fetch(FetchResponse { topics_by_id, ..response })
    }
}
