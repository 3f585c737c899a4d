//! Proves the leaderships of idle Raft groups for a backup, without waking them.
//!
//! Thousands of groups that wake at once may need longer for their heartbeats than a lease lasts. But no later leader can
//! have been elected while a majority of the voters is still in the leader's term, and each member can tell that for all
//! its replicas at once.

use std::collections::BTreeMap;

use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId, ReplicaId};

use crate::peer_protocol::backup_barrier::{RaftGroupCut, ReplicaTerm};

#[derive(Default)]
struct Reports {
    replicas: Vec<ReplicaId>,
    leader: Option<(MemberId, ReplicaTerm)>,
}

/// What the members have reported in one collection, for each term of a group.
#[derive(Default)]
pub(super) struct IdleLeaders(BTreeMap<(RaftGroupId, Incarnation, u64), Reports>);

impl IdleLeaders {
    /// Returns the leader of the replica's term and its place, once they are proven.
    pub(super) fn add(&mut self, member: MemberId, replica: ReplicaTerm) -> Option<(MemberId, RaftGroupCut)> {
        let RaftGroupCut { group, incarnation, term, .. } = replica.place;
        let reports = self.0.entry((group, incarnation, term)).or_default();
        let id = ReplicaId { member, generation: replica.generation };
        if !reports.replicas.contains(&id) {
            reports.replicas.push(id);
        }
        if !replica.voters.is_empty() {
            reports.leader = Some((member, replica));
        }
        let (leader, ReplicaTerm { place, voters, .. }) = reports.leader.as_ref()?;
        let in_term = voters.iter().filter(|voter| reports.replicas.contains(voter)).count();
        (in_term > voters.len() / 2).then_some((*leader, *place))
    }
}
