//! Looks up the arrival time of a queue's oldest message in the Raft log, if the message arrived before this member
//! started.
//!
//! A replica remembers the times of messages only since its start, but each log entry that holds a message has its
//! time.

use std::collections::BTreeMap;

use holdfast_machines::codec::entry_time_ms;
use holdfast_machines::ids::{MessageRef, QueueId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::PayloadError;

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::disk_reads::DeferredRequest;

/// The most log entries that one request looks up. Later requests look up the others.
const MAX_AT_ONCE: usize = 200;
/// While consumers take old messages, the time of the next one is looked up this often.
const LOOK_AGAIN: Duration = Duration::from_secs(5);

/// A queue whose oldest ready message is in the log entry `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OldMessage {
    pub(crate) group: RaftGroupId,
    pub(crate) queue: QueueId,
    pub(crate) index: u64,
}

#[derive(Clone, Copy, Debug)]
struct Arrival {
    index: u64,
    at_ms: u64,
    looked_up: Instant,
}

#[derive(Default)]
pub(crate) struct ArrivalTimes(BTreeMap<QueueId, Arrival>);

impl ArrivalTimes {
    fn must_look_up(&self, old: &OldMessage, now: Instant) -> bool {
        self.0.get(&old.queue).is_none_or(|known| {
            old.index < known.index || old.index > known.index && now.since(known.looked_up) >= LOOK_AGAIN
        })
    }

    /// When the queue's oldest message arrived, in milliseconds since 1970. While consumers take old messages, this may
    /// be the time of a message that was taken a few seconds ago. `None` if the time is not known yet.
    pub(crate) fn of(&self, queue: QueueId) -> Option<u64> {
        self.0.get(&queue).map(|known| known.at_ms)
    }
}

impl Leaders {
    pub(crate) fn arrivals(&self) -> &ArrivalTimes {
        &self.arrivals
    }

    /// Looks up when these messages arrived. A time that must be read from the disk is known only to later requests.
    pub(crate) fn look_up_arrivals(&mut self, old: &[OldMessage], cluster: &mut Cluster, cx: &mut Cx) {
        let unknown = old.iter().filter(|old| self.arrivals.must_look_up(old, cx.now));
        for old in unknown.copied().take(MAX_AT_ONCE).collect::<Vec<_>>() {
            self.look_up_arrival(old, cluster, cx);
        }
    }

    /// Forgets all queues that are not among these.
    pub(crate) fn forget_arrivals_except(&mut self, old: &[OldMessage]) {
        let mut kept = BTreeMap::new();
        kept.extend(old.iter().filter_map(|old| Some((old.queue, *self.arrivals.0.get(&old.queue)?))));
        self.arrivals.0 = kept;
    }

    pub(crate) fn look_up_arrival(&mut self, old: OldMessage, cluster: &mut Cluster, cx: &mut Cx) {
        let OldMessage { group, queue, index } = old;
        let Some(host) = cluster.replicas.hosts() else { return };
        let payload = match host.payload_now(group, index) {
            Ok(payload) => payload,
            Err(PayloadError::OnDisk(location)) => match self.reads.payload(&location) {
                Some(Ok(payload)) => payload,
                Some(Err(error)) => return cluster.replicas.payload_lost(group, index, location, &error, cx),
                None => {
                    let message = std::iter::once(MessageRef { index, sub: 0 });
                    return self.read_for(DeferredRequest::Arrival(old), message, cluster, cx);
                }
            },
            Err(_) => return,
        };
        if let Some(at_ms) = entry_time_ms(&payload) {
            self.arrivals.0.insert(queue, Arrival { index, at_ms, looked_up: cx.now });
        }
    }
}
