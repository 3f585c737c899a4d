//! Lets a member deliver messages to consumers from its local Raft follower.
//!
//! The leader then need not send each payload twice, once for replication and again for delivery.

use bytes::Bytes;
use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};
use raft::ProgressState;

use crate::host::Host;
use crate::host::lifecycle_states::Replica;

/// For this long after a delivery, a follower caches live payloads as a leader does.
const CACHES_FOR: Duration = Duration::from_secs(60);

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// On the leader: the last entry that the member's replica has, or that is on its way there. 0 if that is unknown.
    pub fn replicated_to(&self, group: RaftGroupId, member: MemberId) -> u64 {
        let group = self.running(group).filter(|group| group.is_leader());
        let progress = group.and_then(|group| group.raw.raft.prs().get(group.replica_on(member)?.raft_id()));
        progress.map_or(0, |progress| match progress.state {
            ProgressState::Replicate => progress.next_idx.saturating_sub(1),
            ProgressState::Probe | ProgressState::Snapshot => progress.matched,
        })
    }

    /// What this replica has at `index`, unless that would wait for the disk. It may be neither durable nor committed,
    /// so the caller must compare it with the leader's.
    pub fn unverified_payload(&mut self, group: RaftGroupId, index: u64, now: Instant) -> Option<Bytes> {
        let Replica::Running(group) = self.replicas.get_mut(&group)? else { return None };
        group.delivers_until = now + CACHES_FOR;
        // Entries that have arrived in this round are not in the log yet.
        let arrived = group.raw.raft.raft_log.unstable_entries();
        if let Ok(at) = arrived.binary_search_by_key(&index, |entry| entry.index) {
            return Some(arrived[at].data.clone());
        }
        let log = group.log();
        log.cached(index).or_else(|| log.reader().read_now(log.location(index)?)?.ok())
    }
}
