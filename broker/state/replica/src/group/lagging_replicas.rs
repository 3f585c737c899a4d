//! Lets a leader tell which replicas could not acknowledge a new entry within seconds.
//!
//! Rolling restarts, health reports and membership changes rely on this. The number of missing entries does not tell:
//! a few of them may be gigabytes, or need a Raft snapshot.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::ReplicaId;
use holdfast_machines::time::{Duration, Instant};
use raft::ProgressState;

use crate::group::Group;
use crate::group::in_sync_replicas::IN_SYNC_LAG;
use crate::host::context::Context;
use crate::host::replica_lifecycle::INITIAL_INDEX;

/// A committed entry is due on every replica after one or two of these intervals.
const SAMPLE_EVERY: Duration = Duration::from_millis(1_500);

/// The last two samples of a group's commit index.
#[derive(Clone, Copy)]
pub(crate) struct CommitSamples {
    due: u64,
    newest: u64,
    sampled_at: Instant,
}

impl CommitSamples {
    /// Everything up to `commit` is due already.
    pub fn settled(commit: u64, now: Instant) -> Self {
        Self { due: commit, newest: commit, sampled_at: now }
    }

    pub fn tick(&mut self, commit: u64, now: Instant) {
        if now.since(self.sampled_at) >= SAMPLE_EVERY {
            *self = Self { due: self.newest, newest: commit, sampled_at: now };
        }
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Only for the leader. A replica whose member is down lags only once it lacks many entries.
    pub fn is_lagging<E>(&self, replica: u64, cx: &Context<E>) -> bool {
        let Some(progress) = self.raw.raft.prs().get(replica) else { return false };
        let matched = progress.matched.max(INITIAL_INDEX);
        let needs_snapshot = progress.state == ProgressState::Snapshot || matched < self.log().prefix().index;
        let is_late = matched < self.commit_samples.due;
        let is_stalled = cx.stalled.contains(&ReplicaId::from_raft_id(replica).member);
        let is_far = self.commit().saturating_sub(progress.matched) > IN_SYNC_LAG;
        is_far || (cx.is_up(replica) && (needs_snapshot || is_late || is_stalled))
    }
}
