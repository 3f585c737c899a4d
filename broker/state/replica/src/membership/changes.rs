//! Validates proposed changes to a Raft group's membership, and applies them once they are committed.

use holdfast_journal::EntryReader;
use holdfast_machines::ids::ReplicaId;
use holdfast_machines::{Machine, invariant};
use raft::eraftpb::Entry;
use tracing::{error, info, warn};

use crate::group::Group;
use crate::group::in_flight_writes::AfterWrite;
use crate::host::context::Context;
use crate::host_inputs_and_outputs::{MembershipChange, ProposalId, ProposeError};
use crate::membership::encoding::{decode_change, encode_change, raft_change};
use crate::wire_messages::entry_payload;

/// A replica that lacks at most this many entries counts as caught up. Under load, the last few entries are always on
/// their way.
pub const CAUGHT_UP_LAG: u64 = 100;

fn bad<T>(text: String) -> Result<T, ProposeError> {
    Err(ProposeError::BadChange(text))
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// If the membership is joint, decisions need majorities of two sets of voters.
    pub fn is_joint(&self) -> bool {
        self.voter_sets.len() > 1
    }

    pub fn not_leader(&self) -> ProposeError {
        ProposeError::NotLeader { leader: self.leader().map(|leader| leader.member) }
    }

    pub fn change_membership(
        &mut self,
        change: &MembershipChange,
        cx: &mut Context<M::Effect>,
    ) -> Result<ProposalId, ProposeError> {
        if !self.is_leader() {
            return Err(self.not_leader());
        }
        self.check_change(change, cx)?;
        // A leader that has not committed an entry in its own term refuses changes. It may not know the last change of
        // an earlier term.
        if !self.is_leading() || self.raw.raft.has_pending_conf() || self.raw.raft.lead_transferee.is_some() {
            return Err(ProposeError::ChangePending);
        }
        self.wake(cx);
        self.raw
            .propose_conf_change(encode_change(change).to_vec(), raft_change(change))
            .map_err(|_| ProposeError::Busy)?;
        Ok(ProposalId { index: self.last(), term: self.term() })
    }

    fn check_change<E>(&self, change: &MembershipChange, cx: &Context<E>) -> Result<(), ProposeError> {
        if self.is_joint() != (*change == MembershipChange::LeaveJoint) {
            return bad(match self.is_joint() {
                true => "the group is between two memberships; the joint one must be left first".into(),
                false => "the group has one membership only; there is no joint one to leave".into(),
            });
        }
        let nobody = &[];
        match change {
            MembershipChange::AddLearner(replica) => self.check_addition(*replica),
            MembershipChange::Promote(replica) => self.check_voters(&[*replica], nobody, cx),
            MembershipChange::Remove(replica) => self.check_voters(nobody, &[*replica], cx),
            MembershipChange::Swap { promote, demote, remove } => {
                let learners = self.learners();
                if let Some(replica) = demote.iter().find(|replica| learners.contains(replica)) {
                    return bad(format!("replica {replica} does not vote"));
                }
                let leaving: Vec<ReplicaId> = demote.iter().chain(remove).copied().collect();
                self.check_voters(promote, &leaving, cx)
            }
            MembershipChange::LeaveJoint => Ok(()),
        }
    }

    fn check_addition(&self, replica: ReplicaId) -> Result<(), ProposeError> {
        if replica.member.0 == 0 || replica.member.0 > u64::from(u32::MAX) {
            return bad(format!("{} is not a member id", replica.member));
        }
        match self.replica_on(replica.member) {
            Some(present) => bad(format!("member {} is in the group already, as replica {present}", replica.member)),
            None => Ok(()),
        }
    }

    /// Checks a change after which the replicas in `promote` vote, and those in `leave` do not. A majority of the new
    /// voters must be up and caught up, so that the group can continue immediately.
    fn check_voters<E>(&self, promote: &[ReplicaId], leave: &[ReplicaId], cx: &Context<E>) -> Result<(), ProposeError> {
        let (voters, learners) = (self.voters(), self.learners());
        for replica in promote {
            if !learners.contains(replica) {
                return bad(format!("replica {replica} is not a learner of the group"));
            }
            if !self.is_caught_up(*replica, cx) {
                return bad(format!("replica {replica} does not hold the whole log yet"));
            }
        }
        for replica in leave {
            if *replica == self.me {
                return bad("a leader cannot remove itself; transfer leadership first".into());
            }
            if !voters.contains(replica) && !learners.contains(replica) {
                return bad(format!("replica {replica} is not in the group"));
            }
        }
        let left: Vec<ReplicaId> =
            voters.iter().chain(promote).filter(|replica| !leave.contains(replica)).copied().collect();
        let able = left.iter().filter(|replica| self.is_caught_up(**replica, cx)).count();
        if left != voters && able <= left.len() / 2 {
            let text = format!("of the {} voters that would be left only {able} are up and caught up", left.len());
            return bad(text);
        }
        Ok(())
    }

    /// On the leader, tells whether the replica answers and has nearly all committed entries.
    fn is_caught_up<E>(&self, replica: ReplicaId, cx: &Context<E>) -> bool {
        let progress = self.raw.raft.prs().get(replica.raft_id());
        replica == self.me
            || cx.is_live(replica.member)
                && !self.unheard.contains(&replica.raft_id())
                && !self.is_stuck(replica.raft_id())
                && !self.is_lagging(replica.raft_id(), cx)
                && progress
                    .is_some_and(|progress| progress.matched > 0 && progress.matched + CAUGHT_UP_LAG >= self.commit())
    }

    pub fn apply_change(&mut self, entry: &Entry, cx: &mut Context<M::Effect>) {
        invariant!(entry.index == self.applied + 1, "a membership change is applied in the order of the log");
        invariant!(entry.index <= self.commit(), "only a committed membership change takes effect");
        self.applied = entry.index;
        self.add_to_history(entry, cx);
        self.applied_since.0 += 1;
        let change = match decode_change(entry_payload(entry)) {
            Ok(change) => change,
            Err(_) => {
                error!(group = %self.id, index = entry.index, "a malformed membership change was committed");
                return;
            }
        };
        let decided = self.commit();
        if let Err(error) = self.raw.apply_conf_change(&raft_change(&change)) {
            // The error depends on the membership alone, so every replica ignores this change.
            warn!(group = %self.id, index = entry.index, ?change, %error, "a membership change had no effect");
            return;
        }
        self.changed_at = entry.index;
        self.change_durability.decided_before = decided;
        self.update_membership();
        let (voters, learners) = (self.voters(), self.learners());
        if voters.contains(&self.me) {
            self.missing_up_to = 0;
        }
        let joint = self.is_joint();
        info!(group = %self.id, index = entry.index, ?change, ?voters, ?learners, joint, "membership changed");
        self.heard.retain(|id, _| voters.contains(&ReplicaId::from_raft_id(*id)));
        self.outgoing.retain(|to, _| voters.contains(to) || learners.contains(to));
        if self.is_leader() && !voters.contains(&self.me) {
            let term = self.term();
            self.raw.raft.become_follower(term, 0);
        }
        // The commit index is written immediately, not lazily as usual. Others act on the change, for example destroy a
        // removed replica. After a restart, the remaining replicas must still know the change: otherwise one of them
        // might need the vote of the destroyed replica.
        let batch = self.push_hard_state(cx);
        let after = AfterWrite::Change { key: self.key, index: entry.index };
        if let Err(after) = cx.writes.after(batch, after) {
            self.written(after, cx);
        }
    }
}
