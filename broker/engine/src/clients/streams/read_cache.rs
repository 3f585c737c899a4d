//! A size-limited cache of stream messages, shared by all stream readers on this member.
//!
//! A reader keeps only its offset, so slow readers together cost no more than the cache's budget. Evicted messages are
//! read again.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_amqp_codec::{FieldValue, Properties};
use holdfast_machines::codec::Message;
use holdfast_machines::time::{Duration, Instant};

use crate::cx::Cx;
use crate::peer_protocol::stream_reads::{Filter, RangeStart, Record, RecordRange, StreamId};

/// The cache may take this part (1/8) of the budget for deliveries, in addition to it.
const BUDGET_SHARE: u64 = 8;
/// The most and the least bytes of messages in one read. The most is enough for a whole packed chunk.
pub(super) const MAX_READ_BYTES: u64 = 3 << 19;
const MIN_READ_BYTES: u64 = 16 << 10;
/// How many reads are made before their reader needs them.
const RANGES_AHEAD: usize = 5;
/// Messages stay this long for readers that are a little behind, or have not had their turn.
const MIN_RETENTION: Duration = Duration::from_millis(100);
/// Messages that nobody has taken for this long are dropped, even if a reader stands before them.
const AT_MOST_FOR: Duration = Duration::from_secs(10);

pub(crate) struct CachedRecord {
    pub record: Record,
    /// The properties with the offset, once a consumer has got the message.
    stamped: Option<Bytes>,
}

impl CachedRecord {
    pub(super) fn new(record: Record) -> CachedRecord {
        CachedRecord { record, stamped: None }
    }

    /// The message with the header `x-stream-offset`.
    pub(super) fn stamped(&mut self) -> Message {
        let Record { offset, message, .. } = &self.record;
        let stamp = || with_offset(&message.properties, *offset).unwrap_or_else(|| message.properties.clone());
        let properties = self.stamped.get_or_insert_with(stamp).clone();
        let Message { exchange, routing_key, body, .. } = message;
        Message { exchange: exchange.clone(), routing_key: routing_key.clone(), properties, body: body.clone() }
    }
}

fn with_offset(properties: &Bytes, offset: u64) -> Option<Bytes> {
    let properties = Properties::parse(properties.clone()).ok()?;
    let headers = properties.headers().ok().flatten().unwrap_or_default();
    let headers = headers.with("x-stream-offset", FieldValue::I64(i64::try_from(offset).ok()?)).ok()?;
    Some(properties.with_headers(Some(&headers)).into_bytes())
}

/// About what a message takes in a payload or a frame.
pub(super) fn bytes_of(message: &Message) -> u64 {
    (message.exchange.len() + message.routing_key.len() + message.properties.len() + message.body.len() + 24) as u64
}

/// A [`RecordRange`] in the cache.
pub(super) struct CachedRange {
    pub to: u64,
    pub messages: Vec<CachedRecord>,
    bytes: u64,
    /// When it arrived, or when a reader last looked at it.
    used: Instant,
    /// Whether a reader has looked at it.
    is_seen: bool,
}

#[derive(Default)]
pub(super) struct Cache {
    kept: BTreeMap<RangeStart, CachedRange>,
    bytes: u64,
}

fn budget(cx: &Cx) -> u64 {
    cx.config.budgets.backlog_bytes / BUDGET_SHARE
}

/// How many bytes one read may bring, so that the cache has space for one of each reader that has messages to read.
pub(super) fn read_bytes(readers: usize, cx: &Cx) -> u64 {
    (budget(cx) / 4 / readers.max(1) as u64).clamp(MIN_READ_BYTES, MAX_READ_BYTES)
}

impl Cache {
    pub(super) fn insert(&mut self, RecordRange { place, to, records }: RecordRange, cx: &Cx) {
        let size = |record: &Record| {
            bytes_of(&record.message) + (record.message.properties.len() + size_of::<CachedRecord>() + 64) as u64
        };
        let bytes = size_of::<(RangeStart, CachedRange)>() as u64 + records.iter().map(size).sum::<u64>();
        let messages = records.into_iter().map(CachedRecord::new).collect();
        let replaced = self.kept.insert(place, CachedRange { to, messages, bytes, used: cx.now, is_seen: false });
        self.bytes = self.bytes + bytes - replaced.map_or(0, |kept| kept.bytes);
        self.shrink(cx);
    }

    /// The stretch with this offset that has all messages, or else all that match the filter.
    fn start_of(&self, at: &RangeStart) -> Option<RangeStart> {
        let holding = |filter: Option<Filter>| {
            let wanted = RangeStart { filter, ..*at };
            let (place, kept) = self.kept.range(..=&wanted).next_back()?;
            Some(RangeStart { from: place.from, ..wanted }).filter(|start| start == place && at.from < kept.to)
        };
        holding(None).or_else(|| holding(Some(at.filter.clone()?)))
    }

    /// What to read ahead for a reader that has its next messages here. Nothing if that would push out what others need.
    pub(super) fn lacking_ahead(&self, at: &RangeStart, readers: usize, cx: &Cx) -> Option<RangeStart> {
        let after = |at: &RangeStart| Some(RangeStart { from: self.kept.get(&self.start_of(at)?)?.to, ..at.clone() });
        let has_capacity = read_bytes(readers, cx) > MIN_READ_BYTES && self.bytes <= budget(cx);
        let ahead = std::iter::successors(after(at).filter(|_| has_capacity), after);
        ahead.take(RANGES_AHEAD).find(|place| self.start_of(place).is_none())
    }

    /// Marks the stretch with this offset as used.
    pub(super) fn find(&mut self, at: &RangeStart, now: Instant) -> Option<&mut CachedRange> {
        let kept = self.kept.get_mut(&self.start_of(at)?)?;
        (kept.used, kept.is_seen) = (now, true);
        Some(kept)
    }

    /// Drops what was used longest ago, until a quarter of the budget is free.
    fn shrink(&mut self, cx: &Cx) {
        if self.bytes <= budget(cx) {
            return;
        }
        let may_go = |kept: &CachedRange| kept.is_seen || cx.now.since(kept.used) >= MIN_RETENTION;
        let oldest = self.kept.iter().filter(|(_, kept)| may_go(kept)).map(|(place, kept)| (kept.used, place.clone()));
        for (_, place) in oldest.collect::<BTreeSet<_>>() {
            if self.bytes <= budget(cx) / 4 * 3 {
                return;
            }
            self.bytes -= self.kept.remove(&place).map_or(0, |kept| kept.bytes);
        }
    }

    /// Called when the stream may give its offsets to other messages.
    pub(super) fn forget(&mut self, stream: StreamId) {
        self.kept.retain(|place, _| place.stream != stream);
        self.bytes = self.kept.values().map(|kept| kept.bytes).sum();
    }

    /// Drops the stretches in which no reader stands, unless they were read ahead. `cursors` has the stream and the next
    /// offset of each reader.
    pub(super) fn tick(&mut self, cursors: impl Iterator<Item = (StreamId, u64)>, cx: &Cx) {
        if self.kept.is_empty() {
            return;
        }
        let cursors: BTreeSet<(StreamId, u64)> = cursors.collect();
        self.kept.retain(|place, kept| {
            let has_reader = cursors.range((place.stream, place.from)..(place.stream, kept.to)).next().is_some();
            cx.now.since(kept.used) < if has_reader || !kept.is_seen { AT_MOST_FOR } else { MIN_RETENTION }
        });
        self.bytes = self.kept.values().map(|kept| kept.bytes).sum();
        self.shrink(cx);
    }
}
