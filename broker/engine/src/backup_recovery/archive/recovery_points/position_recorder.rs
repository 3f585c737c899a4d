//! Records the log positions of this member's Raft replicas. The leader of the metadata Raft group combines the
//! members' positions into a point to which a backup can be restored.
//!
//! Only positions that the leader may not know yet are recorded.

use std::collections::BTreeSet;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::peer_protocol::recovery_points::ReplicaPositions;

/// Without an attempt for this long, the member no longer remembers which replicas change.
const UNUSED_AFTER: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct PositionRecorder {
    last: Option<RecordedAttempt>,
}

/// The last attempt for which this member took notes.
struct RecordedAttempt {
    attempt: u64,
    at: Instant,
    /// The attempt since which `groups` have changed, or `None` if the notes were whole. If the notes are lost, the
    /// coordinator names that attempt again.
    since: Option<u64>,
    groups: BTreeSet<RaftGroupId>,
    unsent: Option<ReplicaPositions>,
}

impl PositionRecorder {
    /// `known` is the last attempt whose notes the coordinator has.
    pub(super) fn record(
        &mut self,
        attempt: u64,
        known: Option<u64>,
        cluster: &mut Cluster,
        now: Instant,
    ) -> ReplicaPositions {
        let unknown = self.last.take().zip(known).and_then(|(last, known)| match last.attempt == known {
            true => Some(BTreeSet::new()),
            false => (last.since == Some(known)).then_some(last.groups),
        });
        let Some(host) = cluster.replicas.hosts_mut() else {
            return ReplicaPositions { is_whole: true, replicas: Vec::new() };
        };
        let (is_whole, touched) = (unknown.is_none(), host.take_touched());
        let mut groups = unknown.unwrap_or_else(|| host.groups().collect());
        groups.extend(touched);
        let replicas = groups.iter().map(|group| (*group, host.replica_position(*group))).collect();
        self.last =
            Some(RecordedAttempt { attempt, at: now, since: known.filter(|_| !is_whole), groups, unsent: None });
        ReplicaPositions { is_whole, replicas }
    }

    /// Keeps the notes for [`PositionRecorder::take`].
    pub(super) fn record_for_later(&mut self, attempt: u64, known: Option<u64>, cluster: &mut Cluster, now: Instant) {
        let notes = self.record(attempt, known, cluster, now);
        if let Some(last) = self.last.as_mut() {
            last.unsent = Some(notes);
        }
    }

    pub(super) fn take(&mut self, attempt: u64) -> Option<ReplicaPositions> {
        self.last.as_mut().filter(|last| last.attempt == attempt)?.unsent.take()
    }

    pub(super) fn stop_if_unused(&mut self, cluster: &mut Cluster, now: Instant) {
        if self.last.take_if(|last| now.since(last.at) >= UNUSED_AFTER).is_some()
            && let Some(host) = cluster.replicas.hosts_mut()
        {
            host.forget_touched();
        }
    }
}
