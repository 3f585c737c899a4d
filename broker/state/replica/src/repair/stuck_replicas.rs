//! Lets a Raft leader detect followers that lag and make no progress although their members are up.
//!
//! Such a follower does not count as a copy of the data, however few entries it lacks. The log is no longer kept for it:
//! it may have no space for the next entry, and only a Raft snapshot lets it skip to the purge that frees some.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::{MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::time::Duration;

use crate::group::Group;
use crate::host::Host;
use crate::host::context::Context;
use crate::host_inputs_and_outputs::HostOutput;
use crate::snapshot::send::Outgoing;

/// A replica is stuck after this time without progress.
pub const STUCK_AFTER: Duration = Duration::from_secs(30);

/// A replica that lacks entries.
#[derive(Default)]
pub(crate) struct LaggingReplica {
    matched: u64,
    /// The furthest position in any snapshot since `matched` rose, so that repeated attempts are no progress.
    copied: u64,
    /// Counted in ticks, so that a pause of this process is left out.
    waited: Duration,
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// The stuck replicas of the groups that are led here. Such groups never quiesce.
    pub fn stuck_replicas(&self) -> impl Iterator<Item = (RaftGroupId, MemberId)> + '_ {
        self.awake_groups().filter_map(|id| self.running(id)).flat_map(|group| {
            let stuck = group.behind.keys().filter(|replica| group.is_stuck(**replica));
            stuck.map(|replica| (group.id, ReplicaId::from_raft_id(*replica).member))
        })
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    pub fn is_stuck(&self, replica: u64) -> bool {
        self.behind.get(&replica).is_some_and(|behind| behind.waited >= STUCK_AFTER)
    }

    /// Whether the replica is stuck, and no Raft snapshot is on its way to it.
    pub fn is_stuck_in_log(&self, replica: u64) -> bool {
        self.is_stuck(replica) && !self.outgoing.contains_key(&ReplicaId::from_raft_id(replica))
    }

    /// Called at each tick.
    pub fn watch_progress(&mut self, cx: &mut Context<M::Effect>) {
        let mut before = std::mem::take(&mut self.behind);
        if !self.is_leader() {
            return;
        }
        for peer in self.peers() {
            let id = peer.raft_id();
            let matched = self.raw.raft.prs().get(id).map_or(0, |progress| progress.matched);
            if matched >= self.last() || !cx.is_up(id) {
                continue;
            }
            let known = before.remove(&id).filter(|behind| behind.matched == matched);
            let mut behind = known.unwrap_or(LaggingReplica { matched, ..LaggingReplica::default() });
            match self.outgoing.get(&peer).map_or(Some(0), Outgoing::progress) {
                Some(copied) if copied > behind.copied => (behind.copied, behind.waited) = (copied, Duration::ZERO),
                Some(_) if behind.waited < STUCK_AFTER => {
                    behind.waited += cx.config.tick;
                    if behind.waited >= STUCK_AFTER {
                        cx.outbox.push_back(HostOutput::Stuck { group: self.id, member: peer.member });
                        (self.checkpoint_wanted, self.regular_checkpoint) = (true, None);
                    }
                }
                _ => {}
            }
            self.behind.insert(id, behind);
        }
        if self.behind.keys().any(|id| self.is_stuck(*id)) {
            self.maybe_checkpoint(cx);
        }
    }
}
