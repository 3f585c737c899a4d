//! Looks up the `timestamp` property of each queue's first message, for monitoring.
//!
//! A queue's state does not include message properties, so the message is read from the Raft log, and its timestamp is
//! cached.

use std::collections::BTreeMap;

use holdfast_amqp_codec::Properties;
use holdfast_journal::Location;
use holdfast_machines::ids::{MessageRef, QueueId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::attach_message_contents::ContentUnavailable;
use crate::leaders::disk_reads::DeferredRequest;

/// The most messages that one request looks up. Later requests look up the others.
const MAX_AT_ONCE: usize = 500;
/// A request also looks up no more messages once it has read this much of the log.
const MAX_BYTES: u64 = 4 << 20;
/// The most readings from the disk that are under way for reports. Deliveries may wait behind them.
const MAX_READS: usize = 32;
/// The first message is gone before it is read from the disk if consumers are quick. The timestamp of an earlier first
/// message stands in if it was read no longer ago than this.
const STANDS_IN_FOR: Duration = Duration::from_secs(10);

/// The first message of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) group: RaftGroupId,
    pub(crate) queue: QueueId,
    pub(crate) at: MessageRef,
}

impl Head {
    fn place_on_disk(self, cluster: &Cluster) -> Option<Location> {
        cluster.replicas.hosts()?.place_on_disk(self.group, cluster.replicas.stored_at(self.group, self.at).index)
    }
}

#[derive(Clone, Copy, Debug)]
struct CachedTimestamp {
    at: MessageRef,
    timestamp: Option<u64>,
    read: Instant,
}

#[derive(Default)]
pub(crate) struct HeadTimestamps {
    known: BTreeMap<QueueId, CachedTimestamp>,
    /// Deleted queues are forgotten when more queues than this are known.
    sweep_at: usize,
}

impl Leaders {
    /// For each message its timestamp, if it has one. The outer value is `None` if the message must first be read from
    /// the disk, so that only later requests get its timestamp.
    pub(crate) fn head_timestamps(
        &mut self,
        heads: &[Head],
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Vec<Option<Option<u64>>> {
        let is_new = |head: &&Head| self.heads.known.get(&head.queue).is_none_or(|known| known.at != head.at);
        let mut new: Vec<Head> = heads.iter().filter(is_new).copied().collect();
        // Queues whose first message changes all the time must not keep the others waiting.
        new.sort_by_cached_key(|head| self.heads.known.get(&head.queue).map(|known| known.read));
        let mut bytes = 0;
        for head in new.into_iter().take(MAX_AT_ONCE) {
            if bytes >= MAX_BYTES {
                break;
            }
            bytes += head.place_on_disk(cluster).map_or(0, |place| u64::from(place.len));
            if self.look_up_head(head, cluster, cx) == Err(ContentUnavailable::OnDisk)
                && self.reads.of_heads() < MAX_READS
            {
                self.read_for(DeferredRequest::Head(head), std::iter::once(head.at), cluster, cx);
            }
        }
        if let Some(meta) = cluster.metadata().filter(|_| self.heads.known.len() > self.heads.sweep_at) {
            self.heads.known.retain(|queue, _| meta.queue(*queue).is_some());
            self.heads.sweep_at = 2 * self.heads.known.len();
        }
        let of = |head: &Head| {
            let known = self.heads.known.get(&head.queue)?;
            (known.at == head.at || cx.now.since(known.read) <= STANDS_IN_FOR).then_some(known.timestamp)
        };
        heads.iter().map(of).collect()
    }

    /// Called when a message was read from the disk. It may have left its queue in the meantime.
    pub(crate) fn head_read(&mut self, head: Head, cluster: &mut Cluster, cx: &mut Cx) {
        let machine = self.queue_machine(head.group, cluster);
        let is_first = machine.and_then(|machine| machine.head(head.queue)) == Some(head.at);
        if is_first || head.place_on_disk(cluster).is_some() {
            // If this fails, the next request tries again.
            let _ = self.look_up_head(head, cluster, cx);
        }
    }

    fn look_up_head(&mut self, head: Head, cluster: &mut Cluster, cx: &mut Cx) -> Result<(), ContentUnavailable> {
        let message = self.content(head.group, head.at, cluster, cx)?;
        let timestamp = Properties::parse(message.properties).ok().and_then(|it| it.view().ok()?.timestamp);
        self.heads.known.insert(head.queue, CachedTimestamp { at: head.at, timestamp, read: cx.now });
        Ok(())
    }
}
