//! The leader of a full queue tells those who have dead letters for it when it has room again. The questions are only
//! in memory, and askers repeat them.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_queue::ids::{GroupId, MemberId, QueueId};
use holdfast_queue::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::replicas::Replicas;
use crate::cluster::replicas::known_leaders::KnownLeaders;
use crate::leaders::dead_letters::Publisher;
use crate::protocol::dead_letters::RoomWanted;

/// A question that was not repeated for this long is dropped.
const KEPT_FOR: Duration = Duration::from_secs(3);

struct Asker {
    member: MemberId,
    bytes: u64,
    asked: Instant,
}

/// The groups that wait for room in one queue. They get it in turn, because the same room cannot take the letters of
/// all.
#[derive(Default)]
struct OfQueue {
    askers: BTreeMap<GroupId, Asker>,
    last_told: GroupId,
}

#[derive(Default)]
pub(crate) struct RoomQuestions {
    groups: BTreeMap<GroupId, BTreeMap<QueueId, OfQueue>>,
    /// Groups whose queues may have room now.
    changed: BTreeSet<GroupId>,
}

impl RoomQuestions {
    pub(crate) fn asked(&mut self, member: MemberId, wanted: RoomWanted, now: Instant) {
        let RoomWanted { group, queue, from, bytes } = wanted;
        let of_queue = self.groups.entry(group).or_default().entry(queue).or_default();
        of_queue.askers.insert(from, Asker { member, bytes, asked: now });
        self.changed.insert(group);
    }

    /// Called when a group has applied an entry.
    pub(crate) fn look_at(&mut self, group: GroupId) {
        if self.groups.contains_key(&group) {
            self.changed.insert(group);
        }
    }

    pub(super) fn forget_old(&mut self, now: Instant) {
        for queues in self.groups.values_mut() {
            queues.values_mut().for_each(|it| it.askers.retain(|_, asker| now.since(asker.asked) < KEPT_FOR));
            queues.retain(|_, of_queue| !of_queue.askers.is_empty());
        }
        self.groups.retain(|_, queues| !queues.is_empty());
    }

    /// Some entries make room without any effect, for example when the last message of a queue expires.
    pub(super) fn look_at_all(&mut self) {
        self.changed.extend(self.groups.keys());
    }
}

/// The member that leads a group or has these transient queues, as far as this member has heard.
pub(super) fn known_leader_of(group: GroupId, replicas: &Replicas, leaders: &KnownLeaders) -> Option<MemberId> {
    replicas.transient_owner(group).or_else(|| leaders.leader_of(group))
}

pub(super) fn reaches_leader_of(group: GroupId, cluster: &Cluster) -> bool {
    known_leader_of(group, &cluster.replicas, &cluster.leaders)
        .is_some_and(|leader| leader == cluster.me() || cluster.network.peers.is_reachable(leader))
}

impl Publisher<'_> {
    /// Tells the next asker of each queue that has room. Returns true if there was one.
    pub(super) fn tell_of_room(&mut self) -> bool {
        let mut any = false;
        for group in std::mem::take(&mut self.leaders.dead_letters.questions.changed) {
            let Some(mut queues) = self.leaders.dead_letters.questions.groups.remove(&group) else { continue };
            let serves = group == self.cluster.local.transient_group() || self.cluster.leaders.leads(group);
            for (queue, OfQueue { askers, last_told }) in &mut queues {
                let machine = self.leaders.queue_machine(group, self.cluster).filter(|_| serves);
                let Some(room) = machine.and_then(|it| it.room(*queue)).filter(|room| room.fits(0)) else { continue };
                let later = askers.range(*last_told..).filter(|(from, _)| **from != *last_told);
                let next = later.chain(askers.range(..=*last_told)).find(|(_, asker)| room.fits(asker.bytes));
                let Some((from, member)) = next.map(|(from, asker)| (*from, asker.member)) else { continue };
                askers.remove(&from);
                *last_told = from;
                self.cluster.network.send_or_take(member, PeerMessage::Room { from, queue: *queue, room }, self.cx);
                any = true;
            }
            self.leaders.dead_letters.questions.groups.insert(group, queues);
        }
        any
    }
}
