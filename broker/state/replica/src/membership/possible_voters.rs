//! Lists the voter sets that may be in effect for a Raft group. Recovery from quorum loss uses the list to decide
//! whether the remaining voters can continue.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;

use crate::forced_recovery::read_offline_replica::{VoterSets, changed, voter_sets_of};
use crate::group::Group;
use crate::host::Host;
use crate::membership::encoding::decode_change;

/// The largest entry of a membership change. It is enough for about twenty replicas that change together.
const LONGEST_CHANGE: u32 = 256;

/// The voters of a group since one membership change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// The index of the change; 0 for the initial membership.
    pub since: u64,
    pub voter_sets: VoterSets,
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Returns the membership in force, and those that later entries of the log lead to, whether or not these entries
    /// are committed. Empty for a replica that has joined and received nothing yet.
    fn memberships(&self) -> Vec<Membership> {
        let mut known = vec![Membership { since: self.changed_at, voter_sets: voter_sets_of(&self.conf()) }];
        let log = self.log();
        for since in log.short_above(self.applied, LONGEST_CHANGE) {
            let Some(Ok(payload)) = log.payload(since) else { continue };
            if let (Ok(change), Some(last)) = (decode_change(&payload), known.last()) {
                let voter_sets = changed(last.voter_sets.clone(), &change);
                known.push(Membership { since, voter_sets });
            }
        }
        known.retain(|membership| !membership.voter_sets.is_empty());
        known
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Returns the memberships that may be in force, ascending: the present one here, and those that later entries of
    /// the log lead to. Empty without a running replica.
    pub fn memberships(&self, group: RaftGroupId) -> Vec<Membership> {
        self.running(group).map(Group::memberships).unwrap_or_default()
    }
}
