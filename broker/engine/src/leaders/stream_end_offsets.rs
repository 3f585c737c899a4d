//! Sends a stream's end offset (its high watermark) from the stream's leader to the members that its readers are
//! connected to.
//!
//! The leader also tells these members at which offset each new reader starts.
//!
//! Readers see nothing beyond that end. So, like a delivery, it is sent only under a proven lease, and not while a
//! backup has closed the effect barrier.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::queue::{Stream, StreamStart};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{AnyMachine, Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::peer_protocol::stream_reads::{EndOffsets, ReaderMessage, Removed, StreamId};

/// A gateway that has not asked for this long is forgotten. It asks each second while it has readers.
const WATCHED_FOR: Duration = Duration::from_secs(5);

struct Watcher {
    /// The end that the gateway knows, or was sent.
    end: EndOffsets,
    removed: Removed,
    /// Its unanswered `Locate`s, by number.
    starts: BTreeMap<u64, StreamStart>,
    until: Instant,
}

#[derive(Default)]
pub(crate) struct StreamEnds {
    watched: BTreeMap<StreamId, BTreeMap<MemberId, Watcher>>,
    /// Streams whose watchers may have something to learn.
    due: BTreeSet<StreamId>,
}

impl StreamEnds {
    fn watcher(&mut self, stream: StreamId, from: MemberId, now: Instant) -> &mut Watcher {
        self.due.insert(stream);
        let new =
            || Watcher { end: EndOffsets::default(), removed: Removed::default(), starts: BTreeMap::new(), until: now };
        let watcher = self.watched.entry(stream).or_default().entry(from).or_insert_with(new);
        watcher.until = now + WATCHED_FOR;
        watcher
    }

    pub(crate) fn watch(&mut self, stream: StreamId, from: MemberId, end: EndOffsets, removed: Removed, now: Instant) {
        let watcher = self.watcher(stream, from, now);
        (watcher.end, watcher.removed) = (end, removed);
    }

    pub(crate) fn locate(&mut self, stream: StreamId, from: MemberId, number: u64, start: StreamStart, now: Instant) {
        self.watcher(stream, from, now).starts.insert(number, start);
    }

    pub(crate) fn group_applied(&mut self, group: RaftGroupId) {
        self.due.extend(self.watched.range(StreamId::all_of(group)).map(|(stream, _)| *stream));
    }

    pub(crate) fn tick(&mut self, now: Instant) {
        self.watched.retain(|_, watchers| {
            watchers.retain(|_, watcher| now < watcher.until);
            !watchers.is_empty()
        });
    }
}

impl Leaders {
    /// Returns true if anything was sent.
    pub(crate) fn send_stream_ends(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let StreamEnds { watched, due } = &mut self.stream_ends;
        if due.is_empty() {
            return false;
        }
        let mut updates = Vec::new();
        due.retain(|id| {
            let Some(host) = cluster.replicas.hosts().filter(|_| cluster.leaders.leads(id.group)) else {
                watched.remove(id);
                return false;
            };
            // A stream that is not created yet is due again with the group's next entry.
            let stream = host.machine(id.group).and_then(AnyMachine::queue).and_then(|it| it.stream(id.queue));
            let (Some(stream), Some(watchers)) = (stream, watched.get_mut(id)) else { return false };
            let end = EndOffsets::of(stream);
            let is_understood = cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::TOLD_REMOVALS);
            let removed = if is_understood { Removed::of(stream) } else { Removed::default() };
            let knows_all = |watcher: &Watcher| {
                watcher.end.and(end) == watcher.end && watcher.removed.and(removed) == watcher.removed
            };
            // Look at this first, because `may_emit` wakes a quiesced group.
            if watchers.values().all(|watcher| knows_all(watcher) && watcher.starts.is_empty()) {
                return false;
            }
            let serves = self.leaderships.is_adopted(id.group) && !cluster.effect_barrier.holds_back(id.group, cx.now);
            if !serves || !host.may_emit(id.group, cx.now) {
                return true;
            }
            for (member, watcher) in watchers {
                for (number, start) in std::mem::take(&mut watcher.starts) {
                    updates.push((
                        *member,
                        ReaderMessage::Located { number, around: around(start, stream), end, removed },
                    ));
                }
                if !knows_all(watcher) {
                    updates.push((*member, ReaderMessage::End { stream: *id, end, removed }));
                }
                (watcher.end, watcher.removed) = (end, removed);
            }
            false
        });
        let any = !updates.is_empty();
        for (member, message) in updates {
            cluster.network.send_or_take(member, PeerMessage::Stream(message), cx);
        }
        any
    }
}

/// The offsets among which a reader's first message is. For a time, they are those of a payload. But messages that
/// arrived without cluster time count from the time of their chunk, so their own times must not leave them out.
fn around(start: StreamStart, stream: &Stream) -> Range<u64> {
    // A reader that begins at the end must get the transactions that are committed later.
    let offset = match start {
        StreamStart::Next | StreamStart::Last => stream.locate(start).min(stream.stable_offset()),
        _ => stream.locate(start),
    };
    let StreamStart::Time { at_ms } = start else { return offset..offset };
    let payload = stream.payloads_from(offset).next().filter(|payload| payload.arrived_ms >= at_ms);
    offset..payload.map_or(offset, |payload| payload.end())
}
