//! Reports the counts, offsets and lag of the stream readers that are connected to this member.

use std::collections::BTreeMap;

use holdfast_machines::ids::{ConsumerId, QueueId};

use super::Streams;
use super::local_replica_reads::own_stream;
use super::named_consumers::Role;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::stats::{ConsumerActivity, ReaderCounts, ReaderPosition};

/// After a recovery or a restore, offsets jump by at least this.
const MIN_JUMP: u64 = 1 << 32;

impl Streams {
    /// The streams that have readers here, or have had some.
    pub(crate) fn reader_counts(&self, cx: &Cx) -> BTreeMap<QueueId, ReaderCounts> {
        let traffic = cx.stream_traffic.iter().map(|(queue, traffic)| (*queue, traffic.counts(cx.wall_ms)));
        let mut counts: BTreeMap<QueueId, ReaderCounts> = traffic.collect();
        let readers = self.readers.values().filter(|reader| !reader.is_cancelled).map(|reader| reader.stream);
        for stream in readers.chain(self.batch_readers.cursors().map(|cursor| cursor.stream)) {
            counts.entry(stream.queue).or_default().consumers += 1;
        }
        counts
    }

    /// `None` if the consumer reads no stream.
    pub(crate) fn place_of(&self, id: &ConsumerId, cluster: &Cluster) -> Option<ReaderPosition> {
        let reader = self.readers.get(id)?;
        let activity = match reader.named.as_ref().map(|named| named.role) {
            None => ConsumerActivity::Up,
            Some(Role::Active | Role::GivingWay) => ConsumerActivity::SingleActive,
            Some(Role::Waiting) => ConsumerActivity::Waiting,
        };
        let offset = reader.cursor.as_ref().filter(|_| activity != ConsumerActivity::Waiting).map(|cursor| cursor.next);
        let lag = offset.zip(self.source.watched.get(&reader.stream)).and_then(|(offset, feed)| {
            // The replica here knows of retention and jumps, but may be behind.
            let own = own_stream(reader.stream, cluster);
            let (known, known_to) = own.map_or((0, 0), |own| (own.lag_from(offset), own.next_offset()));
            let rest = feed.end.committed.saturating_sub(known_to.max(offset));
            (rest < MIN_JUMP).then_some(known + rest)
        });
        Some(ReaderPosition { activity, offset, lag })
    }
}
