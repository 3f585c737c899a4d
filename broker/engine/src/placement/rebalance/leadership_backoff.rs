//! Temporarily stops the rebalancer from making a particular member the leader of a particular Raft group.
//!
//! That group's leadership can still move to other members.

use std::collections::BTreeMap;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::Instant;

/// The refused pairs of group and member, and the end of each refusal.
#[derive(Default)]
pub(super) struct LeadershipBackoffs(BTreeMap<(RaftGroupId, MemberId), Instant>);

impl LeadershipBackoffs {
    /// Refuses the group to the member until `until`, or longer if an earlier refusal ends later.
    pub(super) fn refuse(&mut self, group: RaftGroupId, member: MemberId, until: Instant) {
        let known = self.0.entry((group, member)).or_default();
        *known = until.max(*known);
    }

    /// Removes all refusals that end at `recent` or later.
    pub(super) fn take_back_from(&mut self, recent: Instant) {
        self.0.retain(|_, until| *until < recent);
    }

    pub(super) fn take_back_all_of(&mut self, member: MemberId) {
        self.0.retain(|(_, refused), _| *refused != member);
    }

    pub(super) fn forget_expired(&mut self, now: Instant) {
        self.0.retain(|_, until| now < *until);
    }

    pub(super) fn is_refused(&self, group: RaftGroupId, member: MemberId) -> bool {
        self.0.contains_key(&(group, member))
    }

    /// Tells whether any group is refused to the member.
    pub(super) fn has_member(&self, member: MemberId) -> bool {
        self.0.keys().any(|(_, refused)| *refused == member)
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_refusal_does_not_shorten_an_earlier_one() {
        let (group, sick) = (RaftGroupId(1), MemberId(2));
        let mut refusals = LeadershipBackoffs::default();
        refusals.refuse(group, sick, Instant(600));
        refusals.refuse(group, sick, Instant(60));
        refusals.forget_expired(Instant(100));
        assert!(refusals.is_refused(group, sick));
        assert!(!refusals.is_refused(group, MemberId(3)), "only who gave it up");
        refusals.forget_expired(Instant(600));
        assert!(!refusals.is_refused(group, sick));
    }
}
