//! Rebuilds a member's write-ahead log (journal) during a forced recovery from a permanent loss of quorum.
//!
//! The new journal is built from the old one, as the recovery plan prescribes.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_journal::{Batch, EntryReader, FileSystem, Inspection, Journal, JournalError, Location, Op};
use holdfast_machines::ids::{MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::{SEEDED_GENERATION, SOURCE_GENERATION};
use holdfast_machines::{AnyMachine, Machine};
use holdfast_manifests::forced_recovery_types::{GroupIncarnation, Outcome, Position};
use holdfast_manifests::member_identity::{Identity, IdentityError};
use holdfast_replica::{Loss, RaftGroupCopy, Tail, group_key};

use super::plan::{FoundCopy, GroupPlan, Plan};

/// The approximate size of a batch of message contents.
const BATCH_BYTES: usize = 8 << 20;

/// Why the new journal could not be built. The old one is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    #[error("the data directory has no identity")]
    Blank,
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// A copy that the plan needs cannot be read.
    #[error("the copy of group {group} cannot be used: {why}")]
    Copy { group: u64, why: String },
    #[error("group {group} is not as the plan has it: its copy ends at {found:?}, before {planned:?}")]
    Changed { group: u64, found: (u64, u64), planned: (u64, u64) },
}

/// Writes a member's part of the plan into the new `journal`: its identity in the new epoch, and each group that
/// continues from this disk's copy. `nonce` must be the same for all parts, and so must `offset_gap`, the number of
/// offsets that streams skip instead of a jump.
///
/// # Errors
/// If this fails, `journal` must not be used.
pub fn rebuild<F: FileSystem, R: EntryReader>(
    journal: &mut Journal<F>,
    found: &Inspection,
    reader: &R,
    plan: &Plan,
    nonce: u64,
    offset_gap: Option<u64>,
) -> Result<(), RebuildError> {
    let mut identity = Identity::decode(found.identity.as_ref().ok_or(RebuildError::Blank)?)?;
    let own = identity.membership.as_mut().ok_or(RebuildError::Blank)?;
    let me = own.member;
    let has_metadata = plan.metadata().source == me.0;
    own.cluster_epoch = plan.next_epoch();
    own.meta_incarnation = plan.metadata().next_incarnation(nonce);
    own.joining = !has_metadata;
    own.meta_generation = if has_metadata { SOURCE_GENERATION } else { SEEDED_GENERATION };
    // The new epoch relies on no vote or acknowledgement of the old incarnations, so this disk's losses no longer
    // matter.
    identity.forgetful = false;
    identity.diverged.clear();
    write(journal, vec![Op::Identity(identity.encode().into())])?;
    let part = Part { plan, nonce, offset_gap, me, incarnations: plan.next_incarnations() };
    let here = plan.groups.iter().filter(|group| group.source == me.0 && group.outcome != Outcome::Deleted);
    for (group, position) in here.filter_map(|group| Some((group, group.position?))) {
        part.carry_over(journal, found, reader, group, position)?;
    }
    Ok(())
}

struct Part<'a> {
    plan: &'a Plan,
    nonce: u64,
    offset_gap: Option<u64>,
    me: MemberId,
    /// The counter of each group's next incarnation.
    incarnations: BTreeMap<RaftGroupId, u32>,
}

impl Part<'_> {
    fn carry_over<F: FileSystem, R: EntryReader>(
        &self,
        journal: &mut Journal<F>,
        found: &Inspection,
        reader: &R,
        group: &GroupPlan,
        position: Position,
    ) -> Result<(), RebuildError> {
        let unusable = |why: String| RebuildError::Copy { group: group.group, why };
        let is_it = |key: &holdfast_journal::RaftGroupKey| {
            key.group == group.group && GroupIncarnation::from(*key) == group.incarnation
        };
        let recovered = found.groups.iter().find(|recovered| is_it(&recovered.key));
        let recovered = recovered.ok_or_else(|| unusable("it is not there".into()))?;
        // Messages in doubtful entries get their offsets after a jump.
        let tail = if group.may_lose() && self.offset_gap.is_none() { Tail::Doubtful } else { Tail::Sure };
        let (mut copy, loss) =
            RaftGroupCopy::salvage(recovered, reader, tail).map_err(|error| unusable(error.to_string()))?;
        let planned = group.copies.iter().find(|copy| copy.member == self.me.0).and_then(FoundCopy::unreadable);
        let lost = |loss: &Loss| loss.entries + loss.messages.values().sum::<u64>();
        if let Some(loss) = loss.filter(|loss| Some(lost(loss)) > planned) {
            return Err(unusable(format!("it has been damaged since the plan was made: {}", loss.why)));
        }
        let (ends, planned) = ((copy.last_term, copy.last_index), (position.term, position.index));
        // The copy may be longer than planned. The member may have been started again, and may have continued groups of
        // which it is the only voter.
        if ends < planned {
            return Err(RebuildError::Changed { group: group.group, found: ends, planned });
        }
        match &mut copy.machine {
            AnyMachine::Meta(machine) => {
                machine.recover(&self.plan.recovery(self.nonce));
                self.offset_gap.into_iter().for_each(|size| machine.choose_offset_gap(size));
            }
            AnyMachine::Queue(machine) => {
                let incarnation = group.next_incarnation(self.nonce).counter;
                machine.abort_jobs();
                *machine = std::mem::take(machine).in_incarnation(incarnation).among_incarnations(&self.incarnations);
            }
        }
        let key = group_key(RaftGroupId(group.group), group.next_incarnation(self.nonce));
        let mut batch = Vec::new();
        let mut bytes = 0;
        let live = copy.live_payloads().map_err(|error| unusable(error.to_string()))?;
        let places: Vec<Location> = live.iter().map(|(_, location)| *location).collect();
        for ((index, _), payload) in live.iter().zip(reader.read_all(&places)) {
            let payload = payload.map_err(|error| unusable(error.to_string()))?;
            bytes += payload.len();
            batch.push(Op::Body { key, index: *index, payload });
            if bytes >= BATCH_BYTES {
                write(journal, std::mem::take(&mut batch))?;
                bytes = 0;
            }
        }
        let replica = ReplicaId { member: self.me, generation: SOURCE_GENERATION };
        let machine: Bytes = copy.machine.snapshot();
        let live = live.into_iter().map(|(index, _)| index).collect();
        batch.extend(copy.new_incarnation_ops(key, replica, machine, live));
        write(journal, batch)
    }
}

fn write<F: FileSystem>(journal: &mut Journal<F>, ops: Vec<Op>) -> Result<(), RebuildError> {
    journal.write(&Batch { ops, ..Batch::default() })?;
    Ok(())
}
