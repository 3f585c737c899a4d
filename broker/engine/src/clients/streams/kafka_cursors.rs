//! Tracks each Kafka connection's read position (cursor) in the partitions that it has recently read.
//!
//! Each partition is a stream. The cursors tell the cache which prefetched data to keep. Kafka connections read whole
//! record batches.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_kafka::records::amqp_conversion::Audience;
use holdfast_machines::queue::StreamStart;
use holdfast_machines::time::{Duration, Instant};

use super::cursors::{Cursor, StreamSource};
pub(crate) use super::read_cache::CachedRecord;
use super::{ROUND_WORK, StreamReaderId, Streams};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::peer_protocol::stream_reads::{EndOffsets, Isolation, RangeStart, RecordRange, Removed, StreamId};

pub(crate) const CURSOR_KEPT_FOR: Duration = Duration::from_secs(30);

struct CachedCursor {
    cursor: Cursor,
    used: Instant,
}

#[derive(Default)]
pub(super) struct BatchReaders {
    cursors: BTreeMap<ConnId, BTreeMap<StreamId, CachedCursor>>,
    pub woken: BTreeSet<ConnId>,
}

/// Unless the messages are here, the connection is woken when it should look again.
pub(crate) enum PeekResult<'a> {
    AtEnd,
    Coming,
    /// All that the stream has from the offset up to `to`. The first may be a batch that begins earlier.
    Here {
        messages: &'a [CachedRecord],
        to: u64,
    },
}

impl BatchReaders {
    pub(super) fn cursors(&self) -> impl Iterator<Item = &Cursor> + Clone {
        self.cursors.values().flat_map(BTreeMap::values).map(|kept| &kept.cursor)
    }

    pub(super) fn tick(&mut self, source: &mut StreamSource, now: Instant) {
        for (conn, cursors) in &mut self.cursors {
            let unused = cursors.extract_if(.., |_, kept| now.since(kept.used) >= CURSOR_KEPT_FOR);
            unused.for_each(|(stream, _)| source.leave(StreamReaderId::Connection(*conn), stream));
        }
    }
}

impl Streams {
    pub(crate) fn place_cursor(
        &mut self,
        conn: ConnId,
        stream: StreamId,
        next: u64,
        isolation: Isolation,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let kept = CachedCursor {
            cursor: Cursor { stream, filter: None, next, too_early: None, audience: Audience::Application, isolation },
            used: cx.now,
        };
        if self.batch_readers.cursors.entry(conn).or_default().insert(stream, kept).is_none() {
            self.source.enter(StreamReaderId::Connection(conn), stream, StreamStart::Next, None, cluster, cx);
        }
    }

    /// A connection does not look at its streams between two requests, which is when reading ahead gains most.
    pub(super) fn take_and_read_ahead(&mut self, range: RecordRange, cluster: &mut Cluster, cx: &mut Cx) {
        let mut waiting = self.source.fetches.get(&range.place).into_iter().flat_map(|fetch| &fetch.waiting);
        let reader = waiting.find_map(|who| {
            let StreamReaderId::Connection(conn) = who else { return None };
            let from = self.batch_readers.cursors.get(conn)?.get(&range.place.stream)?.cursor.next;
            Some((*who, RangeStart { from, ..range.place.clone() }))
        });
        self.source.fetched(range, cx);
        if let Some((who, place)) = reader {
            self.source.read_ahead(who, &place, cluster, cx);
        }
    }

    pub(crate) fn cursors_of(&self, conn: ConnId) -> usize {
        self.batch_readers.cursors.get(&conn).map_or(0, BTreeMap::len)
    }

    pub(crate) fn end_cursors_of(&mut self, conn: ConnId) {
        let streams = self.batch_readers.cursors.remove(&conn).unwrap_or_default().into_keys();
        streams.for_each(|stream| self.source.leave(StreamReaderId::Connection(conn), stream));
    }

    /// Takes an end that the stream's leader has told.
    pub(crate) fn learn_end(&mut self, stream: StreamId, end: EndOffsets) {
        self.source.end_reported(stream, end);
    }

    /// Takes an offset below which the stream's messages are deleted.
    pub(crate) fn learn_floor(&mut self, stream: StreamId, floor: u64) {
        self.source.removal_reported(stream, Removed { floor, ..Removed::default() });
    }

    pub(crate) fn floor_of(&self, stream: StreamId) -> u64 {
        self.source.watched.get(&stream).map_or(0, |feed| feed.removed.floor)
    }

    pub(crate) fn end_of(&self, stream: StreamId) -> EndOffsets {
        self.source.watched.get(&stream).map(|feed| feed.end).unwrap_or_default()
    }

    /// Counts work on this many bytes towards the round's limit.
    pub(crate) fn charge(&mut self, bytes: usize) {
        self.source.work += bytes >> 10;
    }

    pub(in crate::clients) fn wake_connection(&mut self, conn: ConnId) {
        self.batch_readers.woken.insert(conn);
    }

    pub(crate) fn woken_connections(&mut self) -> BTreeSet<ConnId> {
        std::mem::take(&mut self.batch_readers.woken)
    }

    pub(crate) fn peek(
        &mut self,
        conn: ConnId,
        stream: StreamId,
        from: u64,
        isolation: Isolation,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> PeekResult<'_> {
        self.place_cursor(conn, stream, from, isolation, cluster, cx);
        let end = self.end_of(stream);
        let (who, source) = (StreamReaderId::Connection(conn), &mut self.source);
        if let Some(feed) = source.watched.get_mut(&stream).filter(|_| from >= end.at(isolation)) {
            feed.waiting.insert(who);
            return PeekResult::AtEnd;
        }
        if !cluster.freshness.lease_fresh_for(stream.group, cx) {
            source.ready_readers.stall(who);
            return PeekResult::Coming;
        }
        // AMQP readers stop at the limit itself, so they cannot take all of each round.
        if source.work >= 8 * ROUND_WORK {
            source.ready_readers.wake(who);
            return PeekResult::Coming;
        }
        let Some(Removed { cleaned, .. }) = source.removed_for(who, stream) else { return PeekResult::Coming };
        // Without transactions, all readers share what is read.
        let isolation = if end.uncommitted.is_some() { isolation } else { Isolation::Committed };
        let place = RangeStart { stream, filter: None, cleaned, isolation, from };
        source.read_ahead(who, &place, cluster, cx);
        if source.cache.find(&place, cx.now).is_none() {
            source.fetch(who, place.clone(), cluster, cx);
        }
        let Some(kept) = source.cache.find(&place, cx.now) else { return PeekResult::Coming };
        let first = kept.messages.partition_point(|cached| cached.record.end() <= from);
        PeekResult::Here { messages: &kept.messages[first..], to: kept.to }
    }
}
