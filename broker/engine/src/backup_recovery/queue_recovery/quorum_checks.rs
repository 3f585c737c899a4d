//! Checks whether the remaining voters of a Raft group have quorum, and whether they have every message that was
//! confirmed to a publisher.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::ReplicaId;
use holdfast_machines::meta::RaftGroupMetadata;
use holdfast_replica::VoterSets;

use crate::peer_protocol::surviving_replica_report::CopyReport;

/// The memberships of a group that may be in force, by the index of the change that led to each.
pub(super) struct Memberships {
    /// The membership in the metadata, and all later ones. The voters of each may have confirmed log entries that no
    /// other replicas have. Earlier memberships do not matter: a membership is written into the metadata only once a
    /// majority of its voters has all entries that earlier voters confirmed.
    known: BTreeMap<u64, VoterSets>,
    /// The index of the last membership that is known to be committed.
    in_force: u64,
}

impl Memberships {
    /// Takes the memberships from the metadata and from the usable copies of the present incarnation. The copies take
    /// precedence, because the metadata do not show the two halves of a joint membership.
    pub fn new<'a>(info: &RaftGroupMetadata, copies: impl Iterator<Item = &'a CopyReport>) -> Self {
        let mut known = BTreeMap::from([(info.changed_at, vec![info.voters.clone()])]);
        let mut in_force = info.changed_at;
        let copies: Vec<&CopyReport> = copies.collect();
        for first in copies.iter().filter_map(|copy| copy.memberships.first()) {
            known.insert(first.since, first.voter_sets.clone());
            in_force = in_force.max(first.since);
        }
        // The next leader will have the latest log. Other copies may contain changes that were never committed.
        let latest = copies.iter().max_by_key(|copy| (copy.last_term, copy.last_index));
        let latest = latest.into_iter().flat_map(|copy| &copy.memberships);
        known.extend(latest.map(|membership| (membership.since, membership.voter_sets.clone())));
        Self { known: known.split_off(&info.changed_at), in_force }
    }

    /// The group needs a majority in each of these memberships to continue.
    fn needed(&self) -> impl Iterator<Item = &VoterSets> {
        self.known.range(self.in_force..).map(|(_, voter_sets)| voter_sets)
    }

    /// The voters of all memberships from `needed`.
    pub fn voters(&self) -> BTreeSet<ReplicaId> {
        self.needed().flatten().flatten().copied().collect()
    }

    /// Tells whether `here` has a majority of each half, so that the group can continue.
    pub fn is_majority(&self, here: &BTreeSet<ReplicaId>) -> bool {
        let majority = |half: &Vec<ReplicaId>| half.iter().filter(|it| here.contains(it)).count() > half.len() / 2;
        self.needed().flatten().all(majority)
    }

    /// Tells whether every confirm needed at least one of the voters in `here`.
    pub fn intersects_all_quorums(&self, here: &BTreeSet<ReplicaId>) -> bool {
        let party = |half: &Vec<ReplicaId>| half.iter().filter(|it| !here.contains(it)).count() <= half.len() / 2;
        self.known.values().all(|voter_sets| voter_sets.iter().any(party))
    }
}
