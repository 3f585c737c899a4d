//! Forces a queue whose Raft group has permanently lost quorum to continue without the lost replicas.
//!
//! The group begins a new incarnation. The metadata Raft group must still have quorum.
//!
//! A command names the incarnation that has ended, and the member whose replica becomes the only voter of the next one.
//! The group then gets replicas on its other members. [`crate::meta::Recovery`] does the same offline, for all groups of a
//! cluster.
//!
//! Replicas of the old incarnation cannot disturb the new one:
//! - Members stop using such a replica once their metadata name the new incarnation.
//! - Their Raft terms are lower than those of the new incarnation ([`first_term_of`]).
//! - Generations keep increasing, so no new replica has the id of an old one.

use crate::codec::codec_struct;
use crate::ids::{Incarnation, MemberId, RaftGroupId, ReplicaId};
use crate::meta::command::MetaCommand;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::record_types::{MemberLifecycle, RaftGroupMetadata};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};

/// Value of [`RaftGroupMetadata::changed_at`] for an incarnation that begins empty. Not 0, because 0 tells initial
/// voters to create their replicas. Any later membership change has a higher index.
pub const FROM_NOTHING: u64 = 1;
/// Value of [`RaftGroupMetadata::changed_at`] for an incarnation that continues from a copy.
pub const FROM_A_COPY: u64 = 2;

/// The lowest Raft term of incarnation `counter` of a group, if it began with [`NextIncarnation`]. No incarnation has
/// so many elections that its terms reach those of the next one. Late messages of an old incarnation therefore always
/// have lower terms.
pub fn first_term_of(counter: u32) -> u64 {
    u64::from(counter) << 32
}

/// The parameters of a group's next incarnation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NextIncarnation {
    /// Never group 0.
    pub group: RaftGroupId,
    /// The incarnation that has ended. If the group is already in another one, the command has no effect or is refused.
    pub ended: Incarnation,
    /// A random number that distinguishes two recoveries that do not know of each other.
    pub nonce: u64,
    /// The member that continues from its copy, or begins the group empty.
    pub member: MemberId,
    /// True if no usable copy is left, so that the queues begin empty.
    pub is_empty: bool,
}

codec_struct! {
    NextIncarnation { group, ended, nonce, member, is_empty }
}

impl NextIncarnation {
    pub fn incarnation(&self) -> Incarnation {
        Incarnation { counter: self.ended.counter + 1, nonce: self.nonce }
    }

    /// The command that begins all of these incarnations, or none of them.
    pub fn command(incarnations: Vec<NextIncarnation>) -> MetaCommand {
        MetaCommand::BeginNextIncarnations { incarnations }
    }
}

fn refused(code: u16, text: String) -> Refusal {
    Refusal { code, text }
}

impl MetaMachine {
    /// Returns [`FROM_NOTHING`] or [`FROM_A_COPY`] if the present incarnation began with [`NextIncarnation`] and the
    /// group's replicas have not changed since.
    ///
    /// After a recovery of the whole cluster, or a restore, `changed_at` may happen to equal one of these constants
    /// too. Such a group is recognised by its nonce, which is that of group 0.
    #[must_use]
    pub fn begun_as(&self, group: RaftGroupId) -> Option<u64> {
        let info = self.groups.get(&group).filter(|info| matches!(info.changed_at, FROM_NOTHING | FROM_A_COPY))?;
        let began_with_all =
            self.groups.get(&RaftGroupId::META).is_some_and(|it| it.incarnation.nonce == info.incarnation.nonce);
        (!began_with_all).then_some(info.changed_at)
    }

    /// Begins all of these incarnations, or none if one is refused. Has no effect on those that have already begun, so
    /// the command can be repeated.
    pub(in crate::meta) fn begin_next_incarnations(
        &mut self,
        incarnations: &[NextIncarnation],
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let mut todo = Vec::new();
        for incarnation in incarnations {
            if self.is_to_begin(incarnation)? {
                todo.push(incarnation);
            }
        }
        for incarnation in todo {
            self.begin_next_incarnation(incarnation, changes);
        }
        Ok(MetaReply::Done)
    }

    /// Returns false if the incarnation has already begun.
    fn is_to_begin(&self, incarnation: &NextIncarnation) -> Result<bool, Refusal> {
        let id = incarnation.group;
        let info = self.groups.get(&id).filter(|_| id != RaftGroupId::META);
        let Some(info) = info else { return Err(refused(404, format!("no group {id}"))) };
        if info.incarnation == incarnation.incarnation() {
            return Ok(false);
        }
        if info.incarnation != incarnation.ended {
            return Err(refused(406, format!("group {id} has begun another incarnation meanwhile: make a new plan")));
        }
        match self.members.get(&incarnation.member).map(|member| member.lifecycle) {
            Some(MemberLifecycle::Present | MemberLifecycle::Leaving) => Ok(true),
            Some(MemberLifecycle::Replaced { .. }) => {
                Err(refused(406, format!("member {} was replaced: group {id} cannot go on there", incarnation.member)))
            }
            None => Err(refused(404, format!("no member {}", incarnation.member))),
        }
    }

    fn begin_next_incarnation(&mut self, incarnation: &NextIncarnation, changes: &mut Vec<Change>) {
        let Some(before) = self.groups.get(&incarnation.group).cloned() else { return };
        let source = ReplicaId { member: incarnation.member, generation: before.last_generation + 1 };
        let begun = self.incarnation_after(
            incarnation.group,
            &before,
            incarnation.incarnation(),
            source,
            source.generation + 1,
        );
        let after =
            RaftGroupMetadata { changed_at: if incarnation.is_empty { FROM_NOTHING } else { FROM_A_COPY }, ..begun };
        self.replace_group(incarnation.group, &before, after, changes);
    }
}
