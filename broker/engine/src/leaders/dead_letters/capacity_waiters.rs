//! Notifies source queues when their full dead-letter queue has space again, so that they can resume dead-lettering.
//!
//! This runs on the full queue's leader. The requests to be told are only in memory, and their senders repeat them.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{MemberId, QueueId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::replicas::Replicas;
use crate::cluster::replicas::known_leaders::KnownLeaders;
use crate::leaders::dead_letters::DeadLetterPublisher;
use crate::peer_protocol::dead_letter_backpressure::CapacityRequest;

/// A question that was not repeated for this long is dropped.
const KEPT_FOR: Duration = Duration::from_secs(3);

struct CapacityWaiter {
    member: MemberId,
    bytes: u64,
    asked: Instant,
}

/// The groups that wait for capacity in one queue. They get it in turn, because the same capacity cannot take the
/// letters of all.
#[derive(Default)]
struct QueueWaiters {
    waiters: BTreeMap<RaftGroupId, CapacityWaiter>,
    last_told: RaftGroupId,
}

#[derive(Default)]
pub(crate) struct CapacityWaiters {
    groups: BTreeMap<RaftGroupId, BTreeMap<QueueId, QueueWaiters>>,
    /// Groups whose queues may have capacity now.
    changed: BTreeSet<RaftGroupId>,
}

impl CapacityWaiters {
    pub(crate) fn asked(&mut self, member: MemberId, wanted: CapacityRequest, now: Instant) {
        let CapacityRequest { group, queue, from, bytes } = wanted;
        let of_queue = self.groups.entry(group).or_default().entry(queue).or_default();
        of_queue.waiters.insert(from, CapacityWaiter { member, bytes, asked: now });
        self.changed.insert(group);
    }

    /// Called when a group has applied an entry.
    pub(crate) fn mark_changed(&mut self, group: RaftGroupId) {
        if self.groups.contains_key(&group) {
            self.changed.insert(group);
        }
    }

    pub(super) fn forget_old(&mut self, now: Instant) {
        for queues in self.groups.values_mut() {
            queues.values_mut().for_each(|it| it.waiters.retain(|_, asker| now.since(asker.asked) < KEPT_FOR));
            queues.retain(|_, of_queue| !of_queue.waiters.is_empty());
        }
        self.groups.retain(|_, queues| !queues.is_empty());
    }

    /// Some entries free capacity without any effect, for example when the last message of a queue expires.
    pub(super) fn mark_all_changed(&mut self) {
        self.changed.extend(self.groups.keys());
    }
}

/// The member that leads a group or has these transient queues, as far as this member has heard.
pub(super) fn known_leader_of(group: RaftGroupId, replicas: &Replicas, leaders: &KnownLeaders) -> Option<MemberId> {
    replicas.transient_owner(group).or_else(|| leaders.leader_of(group))
}

pub(super) fn reaches_leader_of(group: RaftGroupId, cluster: &Cluster) -> bool {
    known_leader_of(group, &cluster.replicas, &cluster.leaders)
        .is_some_and(|leader| leader == cluster.me() || cluster.network.peers.is_reachable(leader))
}

impl DeadLetterPublisher<'_> {
    /// Tells the next asker of each queue that has capacity. Returns true if there was one.
    pub(super) fn notify_capacity(&mut self) -> bool {
        let mut any = false;
        for group in std::mem::take(&mut self.leaders.dead_letters.capacity_waiters.changed) {
            let Some(mut queues) = self.leaders.dead_letters.capacity_waiters.groups.remove(&group) else { continue };
            let serves = group == self.cluster.local.transient_group() || self.cluster.leaders.leads(group);
            for (queue, QueueWaiters { waiters, last_told }) in &mut queues {
                let machine = self.leaders.queue_machine(group, self.cluster).filter(|_| serves);
                let Some(capacity) = machine.and_then(|it| it.capacity(*queue)).filter(|capacity| capacity.fits(0))
                else {
                    continue;
                };
                let later = waiters.range(*last_told..).filter(|(from, _)| **from != *last_told);
                let next = later.chain(waiters.range(..=*last_told)).find(|(_, asker)| capacity.fits(asker.bytes));
                let Some((from, member)) = next.map(|(from, asker)| (*from, asker.member)) else { continue };
                waiters.remove(&from);
                *last_told = from;
                self.cluster.network.send_or_take(
                    member,
                    PeerMessage::Capacity { from, queue: *queue, capacity },
                    self.cx,
                );
                any = true;
            }
            self.leaders.dead_letters.capacity_waiters.groups.insert(group, queues);
        }
        any
    }
}
