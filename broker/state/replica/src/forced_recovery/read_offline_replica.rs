//! Reads a replica from a stopped member's disk, to recover a Raft group that has permanently lost quorum.
//!
//! The replica is read as at startup, but its whole log is applied, even entries that are not known to be committed.
//!
//! An entry above the known commit index may have been confirmed, since that index is written lazily. An election among
//! the remaining copies would keep such an entry too. As after any election, entries may appear that were never
//! confirmed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_journal::{EntryReader, HardState, Location, Op, RaftGroupKey, RecoveredGroup};
use holdfast_machines::ids::{QueueId, ReplicaId};
use holdfast_machines::{AnyMachine, ApplyMeta, Machine};
use raft::eraftpb::ConfState;

use crate::forced_recovery::unusable_replica_error::CopyError;
use crate::host::replica_lifecycle::first_known_term;
use crate::host_inputs_and_outputs::{EntryId, HOST_PAYLOAD, MembershipChange};
use crate::membership::encoding::{StoredConf, decode_change};

/// The voters of a membership. A joint membership has two lists, and every decision needs a majority of each.
pub type VoterSets = Vec<Vec<ReplicaId>>;

/// What is known of a copy's entries above its commit index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tail {
    /// No other entries were committed in their place.
    Sure,
    /// A later leader may have replaced them.
    Doubtful,
}

/// A copy of a group that can be read completely, except perhaps for message contents.
#[derive(Debug)]
pub struct RaftGroupCopy<M> {
    pub key: RaftGroupKey,
    pub generation: u32,
    /// The index of the last entry; 0 for a replica that has joined and received nothing yet.
    pub last_index: u64,
    /// The term of the last entry. An election prefers the copy with the higher (term, index).
    pub last_term: u64,
    /// The latest term that the copy knows.
    pub term: u64,
    /// The highest index that is known to be committed.
    pub commit: u64,
    /// The memberships that may be in force: the one at the commit index, and those that later entries lead to. It
    /// is unknown whether these entries are committed.
    pub memberships: Vec<VoterSets>,
    /// The index of the change that led to the first of these memberships; 0 for the initial membership.
    pub changed_at: u64,
    /// The machine after the last entry.
    pub machine: M,
    /// The places of payloads, ascending by index. There may be more than the machine needs.
    payloads: Vec<(u64, Location)>,
    /// For a partial replica: payloads at or below this index may be missing. Otherwise 0.
    missing_up_to: u64,
    /// Whether bodies were freed for a Raft snapshot that the copy has not reached.
    awaits_snapshot: bool,
}

impl<M: Machine> RaftGroupCopy<M> {
    /// Reads a disk's copy of a group.
    ///
    /// # Errors
    /// If the copy cannot be used.
    pub fn read<R: EntryReader>(recovered: RecoveredGroup, reader: &R) -> Result<Self, CopyError> {
        Self::read_up_to(recovered, reader, u64::MAX, Tail::Sure)
    }

    /// Reads the state of the group in a backup: as [`RaftGroupCopy::read`], without the entries above `up_to`. The commit
    /// index on the disk does not matter, since the caller knows that `up_to` was committed.
    ///
    /// # Errors
    /// If the copy cannot be used. Its log may end before `up_to`, or its checkpoint may be of a later state, which
    /// cannot be undone.
    pub fn read_cut<R: EntryReader>(recovered: RecoveredGroup, reader: &R, up_to: u64) -> Result<Self, CopyError> {
        let state = recovered.hard_state.map(|state| HardState { commit: state.commit.min(up_to), ..state });
        let checkpointed = recovered.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.index);
        if checkpointed > up_to {
            return Err(CopyError::CheckpointAfterCut { index: checkpointed, cut: up_to });
        }
        let copy = Self::read_up_to(RecoveredGroup { hard_state: state, ..recovered }, reader, up_to, Tail::Sure)?;
        match copy.last_index == up_to {
            true => Ok(copy),
            false => Err(CopyError::EndsBeforeCut { last: copy.last_index, cut: up_to }),
        }
    }

    fn read_up_to<R: EntryReader>(
        recovered: RecoveredGroup,
        reader: &R,
        up_to: u64,
        tail: Tail,
    ) -> Result<Self, CopyError> {
        if let Some(corruption) = recovered.corruption {
            return Err(CopyError::Corrupt { why: corruption.why });
        }
        let (Some(state), Some(checkpoint)) = (recovered.hard_state, recovered.checkpoint) else {
            return Err(CopyError::NoFirstRecords);
        };
        let stored = StoredConf::decode(&checkpoint.conf).map_err(|_| CopyError::UnreadableMembership)?;
        let machine = M::restore(&checkpoint.machine)
            .map_err(|error| CopyError::Undecodable { part: "its checkpoint".to_owned(), error })?;
        first_known_term(&checkpoint, recovered.compacted, &recovered.entries)?;
        let commit = state.commit.max(checkpoint.index);
        let mut copy = Self {
            key: recovered.key,
            generation: stored.generation,
            last_index: checkpoint.index,
            last_term: checkpoint.term,
            term: state.term,
            commit,
            memberships: vec![voter_sets_of(&stored.conf)],
            changed_at: stored.changed_at,
            machine,
            payloads: recovered.bodies,
            missing_up_to: stored.missing_up_to,
            awaits_snapshot: stored.freed_for.is_some_and(|snapshot| snapshot.index > commit),
        };
        for entry in recovered.entries.into_iter().take_while(|entry| entry.index <= up_to) {
            copy.payloads.push((entry.index, entry.location));
            if entry.index <= checkpoint.index {
                continue;
            }
            if entry.index != copy.last_index + 1 || entry.term < copy.last_term {
                return Err(CopyError::Gap { index: entry.index });
            }
            if tail == Tail::Doubtful && entry.index == commit + 1 {
                copy.machine.begin_uncertain_entries();
            }
            (copy.last_index, copy.last_term) = (entry.index, entry.term);
            let payload = reader.read(entry.location)?;
            copy.apply(&payload)?;
        }
        if copy.term < copy.last_term {
            return Err(CopyError::TermBehindLog { term: copy.term, last_term: copy.last_term });
        }
        if commit > copy.last_index {
            return Err(CopyError::EndsBeforeCommit { last: copy.last_index, commit });
        }
        copy.machine.take_dead();
        copy.sort_payloads();
        Ok(copy)
    }

    /// Sorts the payloads by index. An incomplete snapshot may have brought payloads of entries that the log has too.
    /// Of two payloads with the same index, the log's own is kept, as in a running group.
    fn sort_payloads(&mut self) {
        self.payloads.sort_by_key(|(index, _)| *index);
        self.payloads.dedup_by(|later, earlier| {
            let is_same = later.0 == earlier.0;
            if is_same {
                *earlier = *later;
            }
            is_same
        });
    }

    fn apply(&mut self, payload: &Bytes) -> Result<(), CopyError> {
        match payload.first() {
            // A leader's first entry has no payload, and changes nothing.
            None => {}
            Some(&HOST_PAYLOAD) => {
                // A malformed change has no effect, as in a running group.
                let Ok(change) = decode_change(payload) else { return Ok(()) };
                let after = changed(self.memberships.last().cloned().unwrap_or_default(), &change);
                if self.last_index <= self.commit {
                    self.memberships.clear();
                    self.changed_at = self.last_index;
                }
                self.memberships.push(after);
            }
            Some(_) => {
                let meta = ApplyMeta { index: self.last_index, term: self.last_term };
                // A malformed payload changes nothing, as in a running group.
                if let Err(error) = self.machine.apply(&meta, payload, &mut Vec::new())
                    && error.is_of_newer_build()
                {
                    return Err(CopyError::Undecodable {
                        part: format!("entry {} of its log", self.last_index),
                        error,
                    });
                }
            }
        }
        Ok(())
    }

    /// Returns the payloads that the machine needs and their places, ascending by index.
    ///
    /// # Errors
    /// If a payload is missing, so that the copy is not complete.
    pub fn live_payloads(&self) -> Result<Vec<(u64, Location)>, CopyError> {
        let mut known = self.payloads.iter();
        let mut place = |index: u64| {
            let found = known.find(|(at, _)| *at >= index).filter(|(at, _)| *at == index);
            found.copied().ok_or(match index <= self.missing_up_to {
                true => CopyError::Unsynchronised,
                false if self.awaits_snapshot => CopyError::AwaitsSnapshot,
                false => CopyError::MissingPayload { index },
            })
        };
        self.machine.live_indexes().into_iter().map(&mut place).collect()
    }

    /// Whether each message that is missing is from before this partial replica came.
    fn lacks_only_older(&self) -> bool {
        let is_there = |index: &u64| self.payloads.binary_search_by_key(index, |(at, _)| *at).is_ok();
        self.machine.live_indexes().iter().all(|index| *index <= self.missing_up_to || is_there(index))
    }

    /// Returns the operations that make `replica` the only voter of a new incarnation of the group. The new incarnation
    /// continues after the end of this copy.
    ///
    /// `machine` is the encoded state, and `live` lists the payloads that it needs. The caller must first write these
    /// payloads as bodies of `key`.
    ///
    /// The new term is one above all terms that this copy knows. No vote is recorded, because promises of an earlier
    /// incarnation do not bind the new one.
    pub fn new_incarnation_ops(
        &self,
        key: RaftGroupKey,
        replica: ReplicaId,
        machine: Bytes,
        live: Vec<u64>,
    ) -> Vec<Op> {
        new_incarnation_ops(
            key,
            replica,
            self.term + 1,
            EntryId { index: self.last_index, term: self.last_term },
            machine,
            live,
        )
    }
}

/// As [`RaftGroupCopy::new_incarnation_ops`], for a group that begins in `term`, after `last` (index and term). `key` may have a log
/// already. Its entries up to `last` then serve as the payloads, and later ones are dropped.
pub fn new_incarnation_ops(
    key: RaftGroupKey,
    replica: ReplicaId,
    term: u64,
    last: EntryId,
    machine: Bytes,
    live: Vec<u64>,
) -> Vec<Op> {
    let conf = ConfState { voters: vec![replica.raft_id()], ..ConfState::default() };
    // `changed_at` must not be 0. Otherwise the recovered group could be taken for one that is just being created.
    let conf = StoredConf { conf, changed_at: last.index, generation: replica.generation, ..StoredConf::default() };
    first_records(key, term, last, &conf, machine, live)
}

/// The losses in a damaged copy that can still be used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loss {
    pub why: String,
    /// True if nothing is damaged: the copy only lacks messages from before its partial replica came, or has freed
    /// them for a Raft snapshot.
    pub is_partial: bool,
    /// The number of unreadable log entries that have readable entries after them.
    pub entries: u64,
    /// The number of messages whose contents cannot be read, by queue.
    pub messages: BTreeMap<QueueId, u64>,
}

impl RaftGroupCopy<AnyMachine> {
    /// Reads a disk's copy of a group, or as much of a damaged copy as can be used. For a group whose other copies are
    /// lost or even more damaged.
    ///
    /// # Errors
    /// If nothing of the copy can be used.
    pub fn salvage<R: EntryReader>(
        group: &RecoveredGroup,
        reader: &R,
        tail: Tail,
    ) -> Result<(Self, Option<Loss>), CopyError> {
        let (why, is_partial) = match Self::read_up_to(group.clone(), reader, u64::MAX, tail) {
            Ok(copy) => match copy.live_payloads() {
                Ok(_) => return Ok((copy, None)),
                Err(why) => (why, copy.awaits_snapshot || copy.lacks_only_older()),
            },
            Err(why) => (why, false),
        };
        let (copy, loss) = Self::read_damaged(group.clone(), reader, why.to_string())?;
        Ok((copy, Some(Loss { is_partial, ..loss })))
    }

    /// Reads a damaged copy. A queue continues after lost entries. The metadata end before the first lost entry, since
    /// later entries may refer to something that the lost entry created.
    fn read_damaged<R: EntryReader>(group: RecoveredGroup, reader: &R, why: String) -> Result<(Self, Loss), CopyError> {
        let unusable = |blocker| CopyError::BeyondSalvage { damage: why.clone(), blocker: Box::new(blocker) };
        let checkpoint = group.checkpoint.ok_or_else(|| unusable(CopyError::NoCheckpoint))?;
        let conf = StoredConf::decode(&checkpoint.conf);
        let conf = conf.map_err(|_| unusable(CopyError::UnreadableMembership))?;
        let machine = AnyMachine::restore(&checkpoint.machine);
        let machine = machine.map_err(|error| unusable(CopyError::UnreadableCheckpoint(error)))?;
        let state = group.hard_state.unwrap_or_default();
        let mut copy = Self {
            key: group.key,
            generation: conf.generation,
            last_index: checkpoint.index,
            last_term: checkpoint.term,
            term: state.term,
            commit: state.commit.max(checkpoint.index),
            memberships: vec![voter_sets_of(&conf.conf)],
            changed_at: conf.changed_at,
            machine,
            payloads: group.bodies,
            missing_up_to: conf.missing_up_to,
            awaits_snapshot: conf.freed_for.is_some_and(|snapshot| snapshot.index > state.commit),
        };
        let mut loss = Loss { why, ..Loss::default() };
        for entry in group.entries {
            if entry.index <= checkpoint.index {
                copy.payloads.push((entry.index, entry.location));
                continue;
            }
            if entry.index <= copy.last_index || entry.term < copy.last_term {
                break;
            }
            let payload = reader.read(entry.location).ok();
            let lost = entry.index - copy.last_index - u64::from(payload.is_some());
            if lost > 0 {
                let AnyMachine::Queue(machine) = &mut copy.machine else { break };
                machine.continue_after_loss();
                loss.entries += lost;
            }
            if entry.index == copy.commit + 1 {
                copy.machine.begin_uncertain_entries();
            }
            (copy.last_index, copy.last_term) = (entry.index, entry.term);
            if let Some(payload) = payload {
                copy.payloads.push((entry.index, entry.location));
                copy.apply(&payload)?;
            }
        }
        copy.term = copy.term.max(copy.last_term);
        loss.messages = copy.lose_contents();
        Ok((copy, loss))
    }

    /// Removes the messages whose contents are not on disk, and counts them by queue.
    fn lose_contents(&mut self) -> BTreeMap<QueueId, u64> {
        self.sort_payloads();
        let is_there = |index: &u64| self.payloads.binary_search_by_key(index, |(at, _)| *at).is_ok();
        let missing: BTreeSet<u64> = self.machine.live_indexes().into_iter().filter(|index| !is_there(index)).collect();
        let lost = match &mut self.machine {
            AnyMachine::Queue(machine) if !missing.is_empty() => machine.lose(&missing),
            _ => BTreeMap::new(),
        };
        self.machine.take_dead();
        lost
    }
}

/// Returns the operations that create a replica. Its log continues after `last` (index and term), and it has not voted
/// in `term` yet. The payloads in `live` must already be durable, or be in the same batch.
pub(crate) fn first_records(
    key: RaftGroupKey,
    term: u64,
    EntryId { index, term: last_term }: EntryId,
    conf: &StoredConf,
    machine: Bytes,
    live: Vec<u64>,
) -> Vec<Op> {
    vec![
        Op::HardState { key, term, vote: 0, commit: index },
        Op::Checkpoint { key, index, term: last_term, conf: conf.encode(), machine },
        Op::Reset { key, index, term: last_term },
        Op::Compact { key, above: 0, up_to: index, live },
    ]
}

fn replicas(ids: &[u64]) -> Vec<ReplicaId> {
    ids.iter().copied().map(ReplicaId::from_raft_id).collect()
}

pub(crate) fn voter_sets_of(conf: &ConfState) -> VoterSets {
    [&conf.voters, &conf.voters_outgoing]
        .into_iter()
        .filter(|half| !half.is_empty())
        .map(|half| replicas(half))
        .collect()
}

/// Returns the voters after a membership change.
pub(crate) fn changed(before: VoterSets, change: &MembershipChange) -> VoterSets {
    let mut voter_sets = before;
    let voters = voter_sets.first().cloned().unwrap_or_default();
    let without = |leaving: &[ReplicaId]| -> Vec<ReplicaId> {
        voters.iter().copied().filter(|replica| !leaving.contains(replica)).collect()
    };
    match change {
        MembershipChange::AddLearner(_) => {}
        MembershipChange::Promote(replica) => {
            let mut after = without(&[*replica]);
            after.push(*replica);
            voter_sets = vec![after];
        }
        MembershipChange::Remove(replica) => voter_sets = vec![without(&[*replica])],
        MembershipChange::Swap { promote, demote, remove } => {
            let leaving: Vec<ReplicaId> = demote.iter().chain(remove).chain(promote).copied().collect();
            let mut after = without(&leaving);
            after.extend(promote);
            voter_sets = vec![after, voters];
        }
        MembershipChange::LeaveJoint => voter_sets.truncate(1),
    }
    voter_sets
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_machines::ids::MemberId;

    fn replica(member: u64) -> ReplicaId {
        ReplicaId::initial_voter(MemberId(member))
    }

    #[test]
    fn a_swap_has_two_voter_sets_until_the_joint_membership_ends() {
        let before = vec![vec![replica(1), replica(2), replica(3)]];
        let swap =
            MembershipChange::Swap { promote: vec![replica(4)], demote: vec![replica(1)], remove: vec![replica(2)] };
        let joint = changed(before, &swap);
        assert_eq!(joint, [vec![replica(3), replica(4)], vec![replica(1), replica(2), replica(3)]]);
        assert_eq!(changed(joint, &MembershipChange::LeaveJoint), [vec![replica(3), replica(4)]]);
    }

    #[test]
    fn a_change_of_one_member_has_one_voter_set() {
        let before = vec![vec![replica(1), replica(2)]];
        let more = changed(before.clone(), &MembershipChange::Promote(replica(3)));
        assert_eq!(more, [vec![replica(1), replica(2), replica(3)]]);
        assert_eq!(changed(more, &MembershipChange::Remove(replica(1))), [vec![replica(2), replica(3)]]);
        assert_eq!(changed(before.clone(), &MembershipChange::AddLearner(replica(9))), before);
    }
}
