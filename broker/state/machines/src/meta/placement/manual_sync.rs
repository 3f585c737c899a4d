//! Implements `ha-sync-mode: manual`: additional replicas of a queue do not fetch the messages that it already holds.
//!
//! Such a replica is *unsynchronised*. It is a learner that receives every new message but no old ones (a partial
//! replica in the replica crate). It does not vote, cannot lead, and does not count for confirms or
//! `min-in-sync-replicas`. A forced recovery may continue from it if it is the best copy left.
//!
//! An unsynchronised replica becomes a voter once all messages that are older than the replica have left the queue. The
//! replica reports this itself ([`crate::meta::MetaCommand::Synchronised`]). If an administrator asks for synchronisation
//! earlier, or the policy changes to automatic, the member gets a complete new replica instead. Complete replicas are
//! created one after the other, so that new messages are always on the disks of the other members.
//!
//! Only additional replicas wait. Lost, damaged or moved replicas are replaced at once, up to the number that the group
//! has already had (`RaftGroupMetadata::copies`).

use crate::ids::{MemberId, QueueId, RaftGroupId, ReplicaId};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::placement::member_selection::ChosenMembers;
use crate::meta::record_types::{MemberLifecycle, RaftGroupMetadata};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use std::collections::BTreeSet;

impl MetaMachine {
    /// Groups with unsynchronised replicas, in ascending order.
    pub fn unsynchronised(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        self.unsynchronised.iter().copied()
    }

    /// True if additional replicas of a queue stay unsynchronised until an administrator asks for synchronisation.
    pub fn is_synchronised_manually(&self, queue: QueueId) -> bool {
        self.policy_of(queue).is_some_and(|policy| policy.replication.manual_sync)
    }

    /// Removes from `chosen` the members whose replicas should be unsynchronised, and returns these members. Members in
    /// `have` already hold the messages and stay in `chosen`. Other members stay only to replace lost replicas.
    pub(in crate::meta) fn hold_growth_back(
        &self,
        group: &RaftGroupMetadata,
        have: &BTreeSet<MemberId>,
        chosen: &mut ChosenMembers,
    ) -> Vec<MemberId> {
        let by_hand = group.queues.iter().any(|queue| self.is_synchronised_manually(*queue));
        if !by_hand || group.copies == 0 {
            return Vec::new();
        }
        let (kept, mut fresh): (Vec<MemberId>, Vec<MemberId>) =
            chosen.voters.iter().partition(|member| have.contains(member));
        // Lost replicas are replaced on the first of these members. Members that already have an unsynchronised replica
        // come last, so that they keep it if possible.
        fresh.sort_by_key(|member| (group.target.waits(*member), *member));
        let restored = (group.copies as usize).saturating_sub(kept.len()).min(fresh.len());
        let mut waiting = fresh.split_off(restored);
        chosen.voters.retain(|member| !waiting.contains(member));
        if !chosen.voters.contains(&chosen.leader) {
            let before = Some(group.target.preferred_leader).filter(|leader| chosen.voters.contains(leader));
            chosen.leader = before.or(chosen.voters.first().copied()).unwrap_or(chosen.leader);
        }
        waiting.sort_unstable();
        waiting
    }

    /// The members whose unsynchronised replicas should remain when the group gets the replicas in `chosen`.
    pub(in crate::meta) fn still_unsynchronised(
        &self,
        group: &RaftGroupMetadata,
        chosen: &ChosenMembers,
    ) -> Vec<MemberId> {
        let stays = |member: &&MemberId| {
            let present = self.members.get(member).is_some_and(|info| info.lifecycle == MemberLifecycle::Present);
            present && !chosen.voters.contains(member) && !chosen.learners.contains(member)
        };
        group.target.unsynchronised.iter().filter(stays).copied().collect()
    }

    /// Replaces unsynchronised replicas by complete ones, on one member or on all. Has no effect for other replicas,
    /// which are synchronised already or about to be.
    pub(in crate::meta) fn synchronise(
        &mut self,
        id: RaftGroupId,
        member: Option<MemberId>,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let group = self.known_group(id)?;
        let asked = |waiting: &&MemberId| member.is_none_or(|member| **waiting == member);
        let mut chosen = ChosenMembers::of(&group.target);
        chosen.voters.extend(group.target.unsynchronised.iter().filter(asked));
        chosen.voters.sort_unstable();
        self.set_target(id, chosen, changes)?;
        Ok(MetaReply::Done)
    }

    /// Makes an unsynchronised replica a voter once it lacks no message.
    pub(in crate::meta) fn synchronised(
        &mut self,
        id: RaftGroupId,
        replica: ReplicaId,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let before = self.known_group(id)?;
        let mut group = before.clone();
        let target = &mut group.target;
        if target.waits(replica.member) && target.learners.contains(&replica) {
            target.unsynchronised.retain(|waiting| *waiting != replica.member);
            target.learners.retain(|learner| *learner != replica);
            target.voters.push(replica);
            target.voters.sort_unstable();
            self.replace_group(id, &before, group, changes);
        }
        Ok(MetaReply::Done)
    }

    /// Cancels [`MetaMachine::synchronise`] for replicas that are still catching up: they become unsynchronised again.
    /// Replicas that replace lost ones continue.
    pub(in crate::meta) fn cancel_synchronise(&mut self, id: RaftGroupId, changes: &mut Vec<Change>) -> Outcome {
        let before = self.known_group(id)?;
        if !before.queues.iter().any(|queue| self.is_synchronised_manually(*queue)) {
            let text = "no policy says ha-sync-mode: manual, so its replicas are synchronised in any case";
            return Err(Refusal { code: 406, text: text.to_owned() });
        }
        let catching_up = before.target.voters.iter().filter(|replica| !before.voters.contains(replica));
        let beyond = before.target.voters.len().saturating_sub(before.copies.max(1) as usize);
        let mut cancelled: Vec<MemberId> = catching_up.map(|replica| replica.member).collect();
        cancelled.reverse();
        cancelled.truncate(beyond);
        let mut chosen = ChosenMembers::of(&before.target);
        chosen.voters.retain(|member| !cancelled.contains(member));
        if !chosen.voters.contains(&chosen.leader) {
            chosen.leader = chosen.voters.first().copied().unwrap_or(chosen.leader);
        }
        let mut waiting = before.target.unsynchronised;
        waiting.extend(cancelled);
        waiting.sort_unstable();
        self.put_target(id, &chosen, waiting, changes);
        Ok(MetaReply::Done)
    }

    /// Moves the unsynchronised replicas of a member that leaves or was replaced to `successor`. Without a successor,
    /// they are removed and the targets of their groups are recomputed.
    pub(in crate::meta) fn move_unsynchronised(
        &mut self,
        from: MemberId,
        successor: Option<MemberId>,
        changes: &mut Vec<Change>,
    ) {
        let waits = |id: &RaftGroupId| {
            let info = self.groups.get(id)?;
            info.target.waits(from).then(|| (*id, info.clone()))
        };
        let concerned: Vec<(RaftGroupId, RaftGroupMetadata)> = self.unsynchronised.iter().filter_map(waits).collect();
        for (id, before) in concerned {
            let mut list = before.target.unsynchronised.clone();
            match successor.filter(|member| before.target.replica_on(*member).is_none()) {
                Some(member) => {
                    list.iter_mut().filter(|waiting| **waiting == from).for_each(|waiting| *waiting = member)
                }
                None => list.retain(|waiting| *waiting != from),
            }
            list.sort_unstable();
            self.put_target(id, &ChosenMembers::of(&before.target), list, changes);
            if successor.is_none() {
                self.retarget(id, changes);
            }
        }
    }

    fn known_group(&self, id: RaftGroupId) -> Result<RaftGroupMetadata, Refusal> {
        self.groups.get(&id).cloned().ok_or_else(|| Refusal { code: 404, text: format!("no group {id}") })
    }
}
