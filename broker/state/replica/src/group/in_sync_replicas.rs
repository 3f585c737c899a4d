//! Counts how many replicas of a Raft group are in sync, and how many have a given log entry on disk.
//!
//! The setting `min-in-sync-replicas` needs these counts: it can make a publisher confirm wait for more replicas than a
//! majority.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use raft::{Progress, ProgressState};

use crate::group::Group;
use crate::host::context::Context;

/// A replica that lacks at most this many entries counts as in sync, so that publishes wait for it instead of being
/// rejected. Under load, a healthy follower is always a little behind.
pub(super) const IN_SYNC_LAG: u64 = 1_000;

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Returns the voters that count as copies. For a joint membership, only the new voters count, since the other
    /// replicas are about to be removed.
    fn counted_voters(&self) -> impl Iterator<Item = &Progress> {
        let raft = &self.raw.raft;
        let voters = self.voter_sets.first().map(Vec::as_slice).unwrap_or_default();
        voters.iter().filter_map(|voter| raft.prs().get(*voter))
    }

    /// On the leader, counts the voters that have the committed entry at this index on disk, itself included. raft-rs
    /// raises `matched` only when a write is reported durable, also for the leader itself.
    pub fn copies(&self, index: u64) -> usize {
        if !self.is_leader() || index > self.commit() {
            return 0;
        }
        self.counted_voters().filter(|progress| progress.matched >= index).count()
    }

    /// On the leader, returns the highest committed index that at least `copies` voters have on disk. Returns 0 if
    /// there is none.
    pub fn durable_on(&self, copies: usize) -> u64 {
        if !self.is_leader() || copies == 0 {
            return 0;
        }
        let mut matched: Vec<u64> = self.counted_voters().map(|progress| progress.matched).collect();
        matched.sort_unstable_by(|a, b| b.cmp(a));
        matched.get(copies - 1).map_or(0, |index| (*index).min(self.commit()))
    }

    /// On the leader, counts the voters that answer and have nearly the whole log, itself included. A new entry will
    /// soon be on their disks.
    ///
    /// A new leader does not know yet which entries the other voters have. Until it knows, each voter that answers
    /// counts.
    pub fn voters_in_sync<E>(&self, cx: &Context<E>) -> usize {
        let voters = self.voter_sets.first().map(Vec::as_slice).unwrap_or_default();
        voters.iter().filter(|voter| self.is_in_sync(**voter, cx)).count()
    }

    /// As `voters_in_sync`, for one replica. A learner does not count until it has reported its log position.
    pub fn is_in_sync<E>(&self, replica: u64, cx: &Context<E>) -> bool {
        let Some(progress) = self.raw.raft.prs().get(replica).filter(|_| self.is_leader()) else { return false };
        let votes = self.raw.raft.prs().conf().voters().contains(replica);
        let near = (progress.matched == 0 && votes) || self.last().saturating_sub(progress.matched) <= IN_SYNC_LAG;
        let answers = cx.is_up(replica) && !self.unheard.contains(&replica) && !self.is_stuck(replica);
        replica == self.me.raft_id() || (answers && progress.state != ProgressState::Snapshot && near)
    }

    /// As `voters_in_sync`, but a voter counts only if it has answered this leader, and does not lag.
    pub fn voters_known_in_sync<E>(&self, cx: &Context<E>) -> usize {
        let has_answered = |voter: u64| self.raw.raft.prs().get(voter).is_some_and(|progress| progress.matched > 0);
        let voters = self.voter_sets.first().map(Vec::as_slice).unwrap_or_default();
        let counts = |voter: u64| has_answered(voter) && self.is_in_sync(voter, cx) && !self.is_lagging(voter, cx);
        voters.iter().filter(|voter| counts(**voter)).count()
    }
}
