//! Throttles background Raft commands, such as the cleanup after a client disconnects.
//!
//! No client waits for these commands. They only attach a command sequence again, or notify an idle group that sessions
//! have ended. Each wakes its Raft group. There are thousands when a fleet disconnects or a peer connection breaks, and
//! they then wait for a slot. Any other command to the group sends them at once.

use std::collections::BTreeSet;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::GroupWorkQueue;

use crate::clients::commands::{Commands, QueueSequence};
use crate::cluster::Cluster;
use crate::cluster::command_sequence::Attachment;
use crate::command_waiters::Tracked;
use crate::cx::Cx;

/// A group that got no command for this long has probably quiesced.
const IDLE_AFTER: Duration = Duration::from_secs(1);
const RETRY_EVERY: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(in crate::clients) struct BackgroundSends {
    work_queue: GroupWorkQueue,
    /// Those that had no leader at their turn. They wait for a new one, or for `retry_at`.
    leaderless: BTreeSet<RaftGroupId>,
    retry_at: Instant,
}

impl BackgroundSends {
    pub(in crate::clients) fn has_waiting(&self) -> bool {
        self.work_queue.has_waiting()
    }

    pub(in crate::clients) fn is_empty(&self) -> bool {
        !self.has_waiting() && self.leaderless.is_empty()
    }
}

fn is_finished(sequence: &QueueSequence) -> bool {
    sequence.is_confirmed() && sequence.attachment() == Attachment::Attached
}

fn can_wait(sequence: &QueueSequence, now: Instant) -> bool {
    now.since(sequence.last_sent()) >= IDLE_AFTER
        && !is_finished(sequence)
        && sequence.has_only_unsent(|tracked| matches!(tracked, Tracked::End { .. }))
}

fn has_leader(sequence: &QueueSequence, cluster: &Cluster) -> bool {
    let is_up = |leader| cluster.network.peers.get(leader).is_none_or(|peer| !peer.suspected);
    sequence.leader().is_some_and(|(leader, _)| is_up(leader))
}

impl Commands {
    /// Makes the sequence wait for its turn, if it can and many others have work. Returns true if it waits.
    pub(super) fn put_in_background(&mut self, group: RaftGroupId, cx: &Cx) -> bool {
        let are_many =
            self.sequences.busy_count() > cx.config.replication.window || self.background.work_queue.has_waiting();
        let waits = are_many && self.sequences.get(group).is_some_and(|sequence| can_wait(sequence, cx.now));
        if waits {
            self.sequences.mark_idle(group);
            self.background.work_queue.wait(group);
        }
        waits
    }

    pub(in crate::clients) fn release_background_slots(&mut self, cx: &Cx) {
        let BackgroundSends { work_queue, leaderless, retry_at } = &mut self.background;
        work_queue.end_finished(cx.now, |group| self.sequences.get(group).is_none_or(is_finished));
        if cx.now >= *retry_at {
            *retry_at = cx.now + RETRY_EVERY;
            std::mem::take(leaderless).into_iter().for_each(|group| work_queue.wait(group));
        }
    }

    /// The next waiting sequence that may be sent now.
    pub(super) fn next_background_send(&mut self, cluster: &Cluster, cx: &Cx) -> Option<RaftGroupId> {
        loop {
            let group = self.background.work_queue.next(cx.concurrency.size())?;
            let Some(sequence) = self.sequences.get(group).filter(|it| !is_finished(it)) else { continue };
            if has_leader(sequence, cluster) {
                self.background.work_queue.begin(group, cx.now);
                return Some(group);
            }
            self.background.leaderless.insert(group);
        }
    }

    /// Elections take turns too. Those for which clients wait come first.
    pub(super) fn hurry_elections(&self, cluster: &mut Cluster, cx: &Cx) {
        for (group, sequence) in self.sequences.busy() {
            let is_awaited = !sequence.is_confirmed() && !can_wait(sequence, cx.now) && !has_leader(sequence, cluster);
            if let Some(hosts) = cluster.replicas.hosts_mut().filter(|_| is_awaited) {
                hosts.host_mut(group).hurry_election(group);
            }
        }
    }
}
