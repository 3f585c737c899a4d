//! Advances the cursors of stream readers: returns the next messages, or lets the reader wait for them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeBounds;

use holdfast_kafka::records::amqp_conversion::Audience;
use holdfast_machines::planted_bug;

use super::StreamReaderId;
use super::consumer_start_offset::{OffsetLookup, WatchedStream};
use super::kafka_batch_decoder::UnpackedBatches;
use super::local_replica_reads::PendingReads;
use super::nearest_replica_reads::Fetch;
use super::read_cache::{Cache, CachedRecord, bytes_of};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::peer_protocol::stream_reads::{Filter, Isolation, RangeStart, Removed, StreamId};

/// A reader looks at this many messages before the next reader has its turn.
const STEP_MESSAGES: usize = 128;
/// Nearer than this to the end, messages are read without a filter, so that all readers there can share them.
const NEAR_THE_END: u64 = 1_024;

/// A reader's place in its stream.
#[derive(Clone, Debug)]
pub(super) struct Cursor {
    pub stream: StreamId,
    pub filter: Option<Filter>,
    /// The offset at which the reader goes on.
    pub next: u64,
    pub too_early: Option<StartTimeFilter>,
    pub audience: Audience,
    /// Only Kafka connections read uncommitted records.
    pub isolation: Isolation,
}

/// The leader finds a time only to within a payload. So a reader that begins at a time leaves out the messages of that
/// payload that arrived before it.
#[derive(Clone, Copy, Debug)]
pub(super) struct StartTimeFilter {
    pub before_ms: u64,
    pub below: u64,
}

impl Cursor {
    fn wants(&self, CachedRecord { record, .. }: &CachedRecord) -> bool {
        !self.too_early.is_some_and(|early| record.offset < early.below && record.arrived_ms < early.before_ms)
            && self.filter.as_ref().is_none_or(|filter| filter.matches(&record.message))
    }
}

/// How much a reader can take now. The last message may exceed `bytes`.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadBudget {
    pub messages: u64,
    pub bytes: u64,
}

/// Whose turn it is. A reader that is woken without cause only looks, and waits again.
#[derive(Default)]
pub(super) struct ReadyReaders {
    ready: VecDeque<StreamReaderId>,
    is_ready: BTreeSet<StreamReaderId>,
    /// Readers that look again at the next tick, or when their client has read something.
    stalled: BTreeSet<StreamReaderId>,
}

impl ReadyReaders {
    pub(super) fn wake(&mut self, who: StreamReaderId) {
        if self.is_ready.insert(who) {
            self.ready.push_back(who);
        }
    }

    pub(super) fn wake_all(&mut self, all: impl IntoIterator<Item = StreamReaderId>) {
        all.into_iter().for_each(|who| self.wake(who));
    }

    pub(super) fn stall(&mut self, who: StreamReaderId) {
        self.stalled.insert(who);
    }

    pub(super) fn wake_stalled(&mut self, range: impl RangeBounds<StreamReaderId>) {
        let stalled: Vec<StreamReaderId> = self.stalled.extract_if(range, |_| true).collect();
        self.wake_all(stalled);
    }

    pub(super) fn is_any_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    pub(super) fn next_ready(&mut self) -> Option<StreamReaderId> {
        let who = self.ready.pop_front()?;
        self.is_ready.remove(&who);
        Some(who)
    }
}

#[derive(Default)]
pub(super) struct StreamSource {
    /// The streams that have readers here.
    pub watched: BTreeMap<StreamId, WatchedStream>,
    /// How many readers had messages to read at the last tick. They share the cache's budget.
    pub busy_readers: usize,
    /// The readers that wait to be told where they begin, by the number of the question.
    pub locating: BTreeMap<u64, OffsetLookup>,
    pub fetches: BTreeMap<RangeStart, Fetch>,
    /// The readers that wait because too many fetches are under way, in order.
    pub next_to_fetch: Vec<StreamReaderId>,
    pub readings: PendingReads,
    pub cache: Cache,
    pub unpacking: UnpackedBatches,
    pub ready_readers: ReadyReaders,
    /// What this round has done of [`super::ROUND_WORK`].
    pub work: usize,
}

impl StreamSource {
    /// Moves the cursor on, and returns what `convert` makes of the messages that it wants on the way. There may be none.
    /// Returns `None` if the cursor cannot move now. `who` is woken when it can.
    pub(super) fn take<T>(
        &mut self,
        who: StreamReaderId,
        cursor: &mut Cursor,
        budget: ReadBudget,
        mut convert: impl FnMut(&mut CachedRecord) -> T,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Option<Vec<T>> {
        let feed = self.watched.get_mut(&cursor.stream)?;
        planted_bug!(ReadsPastTheEnd => super::planted_bugs::raise_end(feed, cursor.stream, cluster));
        if cursor.next >= feed.end.committed {
            feed.waiting.insert(who);
            return None;
        }
        let Removed { floor, cleaned } = feed.removed;
        if cursor.next < floor {
            cursor.next = floor;
            return Some(Vec::new());
        }
        let place = RangeStart {
            stream: cursor.stream,
            filter: cursor.filter.clone(),
            cleaned,
            isolation: Isolation::Committed,
            from: cursor.next,
        };
        let Some(kept) = self.cache.find(&place, cx.now) else {
            let filter = cursor.filter.clone().filter(|_| feed.end.committed - cursor.next > NEAR_THE_END);
            self.fetch(who, RangeStart { filter, ..place }, cluster, cx);
            return None;
        };
        let first = kept.messages.partition_point(|cached| cached.record.end() <= cursor.next);
        let (mut taken, mut bytes, mut seen) = (Vec::new(), 0, 0);
        // Returns false if the step ends before this message.
        let mut pass = |cached: &mut CachedRecord, cursor: &mut Cursor| {
            let goes_on = seen < STEP_MESSAGES && (taken.len() as u64) < budget.messages && bytes < budget.bytes;
            if goes_on && cursor.wants(cached) {
                bytes += bytes_of(&cached.record.message);
                taken.push(convert(cached));
            }
            seen += usize::from(goes_on);
            cursor.next = cached.record.offset + u64::from(goes_on);
            goes_on
        };
        let (max_work, mut is_through) = (self.work + super::ROUND_WORK, true);
        for cached in &mut kept.messages[first..] {
            is_through = match cached.record.message.batch() {
                None => pass(cached, cursor),
                Some(_) if cached.record.message.is_marker() => true,
                Some(_) if self.work > max_work => false,
                Some(_) => {
                    let records =
                        self.unpacking.records(&cached.record, cursor.next, cursor.audience, &mut self.work, cx.now);
                    records.into_iter().flatten().all(|record| pass(&mut CachedRecord::new(record), cursor))
                }
            };
            if !is_through {
                break;
            }
            cursor.next = cached.record.end();
        }
        if is_through {
            cursor.next = cursor.next.max(kept.to);
        }
        self.work += seen + (bytes >> 10) as usize;
        Some(taken)
    }
}
