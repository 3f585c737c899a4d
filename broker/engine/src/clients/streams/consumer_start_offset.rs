//! Asks a stream's leader at which offset a consumer should start reading, and keeps track of where the stream
//! currently ends.
//!
//! Other replicas must not answer: they may be behind, or have entries that a backup in progress will not include.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use holdfast_kafka::records::amqp_conversion::Audience;
use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId};
use holdfast_machines::queue::StreamStart;
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion, planted_bug};

use super::StreamReaderId;
use super::cursors::{Cursor, StartTimeFilter, StreamSource};
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::peer_protocol::stream_reads::{EndOffsets, Filter, Isolation, ReaderMessage, Removed, StreamId};

/// The leader is asked for the end this often, in case a message was lost. It answers only if there is news.
const WATCH_AGAIN: Duration = Duration::from_secs(1);
const LOCATE_AGAIN: Duration = Duration::from_millis(500);

/// A stream that has readers here.
#[derive(Default)]
pub(super) struct WatchedStream {
    /// The highest end that a leader has told.
    pub end: EndOffsets,
    /// The most that a leader of this incarnation has told. Neither a replica that is behind nor the cache may serve it.
    pub removed: Removed,
    incarnation: Option<Incarnation>,
    /// The readers that wait for a later end, or for the replica here to reach this one.
    pub waiting: BTreeSet<StreamReaderId>,
    /// Since when the replica here lacks messages that a reader wants.
    pub behind_since: Option<Instant>,
    /// Members that have failed to give messages, and until when they are not asked.
    pub avoided: BTreeMap<MemberId, Instant>,
    /// Each reader, with the number of its question for its start.
    readers: BTreeMap<StreamReaderId, u64>,
    asked: LastQuery,
}

pub(super) struct OffsetLookup {
    who: StreamReaderId,
    stream: StreamId,
    start: StreamStart,
    filter: Option<Filter>,
    asked: LastQuery,
}

/// The last time that a question was sent.
#[derive(Default)]
struct LastQuery {
    /// The leader and its term.
    of: Option<(MemberId, u64)>,
    at: Instant,
}

impl LastQuery {
    /// Sends the question if the group has another leader, or after the time `again`.
    fn repeat(
        &mut self,
        group: RaftGroupId,
        question: ReaderMessage,
        again: Duration,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let Some((leader, term)) = cluster.leaders.announced(group) else { return };
        if self.of != Some((leader, term)) || cx.now.since(self.at) >= again {
            *self = LastQuery { of: Some((leader, term)), at: cx.now };
            cluster.network.send_or_take(leader, PeerMessage::Stream(question), cx);
        }
    }
}

impl OffsetLookup {
    fn ask(&mut self, number: u64, cluster: &mut Cluster, cx: &mut Cx) {
        let question = ReaderMessage::Locate { stream: self.stream, number, start: self.start };
        self.asked.repeat(self.stream.group, question, LOCATE_AGAIN, cluster, cx);
    }
}

impl StreamSource {
    /// Adds a reader. [`StreamSource::located`] returns its cursor.
    pub(super) fn enter(
        &mut self,
        who: StreamReaderId,
        stream: StreamId,
        start: StreamStart,
        filter: Option<Filter>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        planted_bug!(BehindReplicaClamps => let start = super::planted_bugs::clamped(start, stream, cluster));
        // Random, so that an answer to an earlier boot fits no question of this one.
        let number = cx.rng.next_u64();
        self.watched.entry(stream).or_default().readers.insert(who, number);
        let mut locating = OffsetLookup { who, stream, start, filter, asked: LastQuery::default() };
        locating.ask(number, cluster, cx);
        self.locating.insert(number, locating);
    }

    pub(super) fn leave(&mut self, who: StreamReaderId, stream: StreamId) {
        let Some(feed) = self.watched.get_mut(&stream) else { return };
        let Some(number) = feed.readers.remove(&who) else { return };
        self.locating.remove(&number);
        feed.waiting.remove(&who);
        if feed.readers.is_empty() {
            self.watched.remove(&stream);
        }
    }

    pub(super) fn located(
        &mut self,
        number: u64,
        around: Range<u64>,
        end: EndOffsets,
        removed: Removed,
    ) -> Option<(StreamReaderId, Cursor)> {
        let OffsetLookup { who, stream, start, filter, .. } = self.locating.remove(&number)?;
        self.removal_reported(stream, removed);
        self.end_reported(stream, end);
        self.ready_readers.wake(who);
        let too_early = match start {
            StreamStart::Time { at_ms } => Some(StartTimeFilter { before_ms: at_ms, below: around.end }),
            _ => None,
        };
        Some((
            who,
            Cursor {
                stream,
                filter,
                next: around.start,
                too_early,
                audience: Audience::Application,
                isolation: Isolation::Committed,
            },
        ))
    }

    pub(super) fn removal_reported(&mut self, stream: StreamId, removed: Removed) {
        planted_bug!(RemovalsIgnored => return);
        if let Some(feed) = self.watched.get_mut(&stream) {
            feed.removed = feed.removed.and(removed);
        }
    }

    /// `None` until the leader has responded for this reader. What it has told earlier readers may be old.
    pub(super) fn removed_for(&self, who: StreamReaderId, stream: StreamId) -> Option<Removed> {
        let feed = self.watched.get(&stream)?;
        (!self.locating.contains_key(feed.readers.get(&who)?)).then_some(feed.removed)
    }

    pub(super) fn end_reported(&mut self, stream: StreamId, end: EndOffsets) {
        if let Some(feed) = self.watched.get_mut(&stream).filter(|feed| feed.end.and(end) != feed.end) {
            feed.end = feed.end.and(end);
            self.ready_readers.wake_all(std::mem::take(&mut feed.waiting));
        }
    }

    pub(super) fn group_applied(&mut self, group: RaftGroupId) {
        for (_, feed) in self.watched.range_mut(StreamId::all_of(group)) {
            let is_awaited = feed.behind_since.is_some();
            planted_bug!(ReadsPastTheEnd => let is_awaited = true);
            if is_awaited {
                self.ready_readers.wake_all(std::mem::take(&mut feed.waiting));
            }
        }
    }

    pub(super) fn tick_watched_streams(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        for (stream, feed) in &mut self.watched {
            // A forced recovery continues from a replica that may have removed less, and may end earlier. The new
            // leader is asked at once.
            if let Some(group) = cluster.metadata().and_then(|meta| meta.group(stream.group))
                && feed.incarnation.replace(group.incarnation).is_some_and(|known| known != group.incarnation)
            {
                (feed.removed, feed.end, feed.asked) = Default::default();
                self.cache.forget(*stream);
            }
            let is_understood = cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::TOLD_REMOVALS);
            let removed = if is_understood { feed.removed } else { Removed::default() };
            let question = ReaderMessage::Watch { stream: *stream, end: feed.end, removed };
            feed.asked.repeat(stream.group, question, WATCH_AGAIN, cluster, cx);
        }
        for (number, locating) in &mut self.locating {
            locating.ask(*number, cluster, cx);
        }
    }
}
