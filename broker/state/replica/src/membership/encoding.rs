//! Encodes a Raft group's voters and learners for snapshots, and membership changes for log entries.
//!
//! Both local checkpoints and the snapshots that are offered to followers use this encoding.

use bytes::{BufMut, Bytes, BytesMut};
use raft::eraftpb::{ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState};

use crate::byte_codec::{Malformed, Reader, put_varint};
use crate::host_inputs_and_outputs::{EntryId, HOST_PAYLOAD, MembershipChange};
use crate::log::fork_detection::TermHistory;
use holdfast_machines::ids::ReplicaId;

const CONF_VERSION: u8 = 2;
/// The version of the encoding that can describe partial replicas, which lack the messages from before their creation.
/// Older builds cannot read it. So a cluster gets no partial replicas before all its members can read it.
const PARTIAL_CONF_VERSION: u8 = 3;
/// Adds the history. Needs [`holdfast_machines::MachineVersion::TERM_HISTORIES`].
const HISTORY_CONF_VERSION: u8 = 4;
/// Precedes any of the others, with the entry for which bodies were freed. Needs
/// [`holdfast_machines::MachineVersion::FREED_BODIES`].
const FREED_CONF_VERSION: u8 = 5;

/// A group's membership at an index, and facts about the replica that stores it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct StoredConf {
    /// By Raft id.
    pub conf: ConfState,
    /// The index of the change that led to this membership; 0 for the initial membership.
    pub changed_at: u64,
    /// The generation of the replica that stores this. Ignored in a snapshot that is being sent.
    pub generation: u32,
    /// See [`crate::group::Group::missing_up_to`]. Ignored in a snapshot that is being sent.
    pub missing_up_to: u64,
    /// See [`crate::group::Group::freed_for`]. Ignored in a snapshot that is being sent.
    pub freed_for: Option<EntryId>,
    /// Up to the same index.
    pub history: TermHistory,
}

impl StoredConf {
    /// Lists are sorted, so that equal memberships give equal bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        if let Some(EntryId { index, term }) = self.freed_for {
            out.put_u8(FREED_CONF_VERSION);
            put_varint(&mut out, index);
            put_varint(&mut out, term);
        }
        if !self.history.is_empty() {
            out.put_u8(HISTORY_CONF_VERSION);
            put_varint(&mut out, self.missing_up_to);
            out.put(self.history.encode());
        } else if self.missing_up_to > 0 {
            out.put_u8(PARTIAL_CONF_VERSION);
            put_varint(&mut out, self.missing_up_to);
        } else {
            out.put_u8(CONF_VERSION);
        }
        put_varint(&mut out, u64::from(self.generation));
        put_varint(&mut out, self.changed_at);
        let conf = &self.conf;
        for list in [&conf.voters, &conf.learners, &conf.voters_outgoing, &conf.learners_next] {
            let mut sorted = list.to_vec();
            sorted.sort_unstable();
            put_varint(&mut out, sorted.len() as u64);
            for replica in sorted {
                put_varint(&mut out, replica);
            }
        }
        out.freeze()
    }

    pub fn decode(bytes: &Bytes) -> Result<StoredConf, Malformed> {
        let mut reader = Reader::new(bytes.clone());
        let (freed_for, version) = match reader.u8()? {
            FREED_CONF_VERSION => (Some(EntryId { index: reader.varint()?, term: reader.varint()? }), reader.u8()?),
            version => (None, version),
        };
        let (missing_up_to, history) = match version {
            CONF_VERSION => (0, TermHistory::default()),
            PARTIAL_CONF_VERSION => (reader.varint()?, TermHistory::default()),
            HISTORY_CONF_VERSION => (reader.varint()?, TermHistory::decode(&mut reader)?),
            _ => return Err(Malformed),
        };
        let generation = u32::try_from(reader.varint()?).map_err(|_| Malformed)?;
        let changed_at = reader.varint()?;
        let mut conf = ConfState::default();
        for list in [&mut conf.voters, &mut conf.learners, &mut conf.voters_outgoing, &mut conf.learners_next] {
            for _ in 0..reader.varint()? {
                list.push(reader.varint()?);
            }
        }
        reader.end()?;
        Ok(StoredConf { conf, changed_at, generation, missing_up_to, freed_for, history })
    }
}

const ADD_VOTER: u8 = 1;
const ADD_LEARNER: u8 = 2;
const REMOVE: u8 = 3;
const SWAP: u8 = 4;
const LEAVE_JOINT: u8 = 5;

fn put_replica(out: &mut BytesMut, replica: ReplicaId) {
    put_varint(out, replica.raft_id());
}

fn replica(reader: &mut Reader) -> Result<ReplicaId, Malformed> {
    Ok(ReplicaId::from_raft_id(reader.varint()?))
}

fn replicas(reader: &mut Reader) -> Result<Vec<ReplicaId>, Malformed> {
    let count = reader.varint()?;
    (0..count).map(|_| replica(reader)).collect()
}

/// Returns the payload of a log entry.
pub(crate) fn encode_change(change: &MembershipChange) -> Bytes {
    let mut out = BytesMut::with_capacity(12);
    out.put_u8(HOST_PAYLOAD);
    match change {
        MembershipChange::Promote(replica) => {
            out.put_u8(ADD_VOTER);
            put_replica(&mut out, *replica);
        }
        MembershipChange::AddLearner(replica) => {
            out.put_u8(ADD_LEARNER);
            put_replica(&mut out, *replica);
        }
        MembershipChange::Remove(replica) => {
            out.put_u8(REMOVE);
            put_replica(&mut out, *replica);
        }
        MembershipChange::Swap { promote, demote, remove } => {
            out.put_u8(SWAP);
            for list in [promote, demote, remove] {
                put_varint(&mut out, list.len() as u64);
                list.iter().for_each(|replica| put_replica(&mut out, *replica));
            }
        }
        MembershipChange::LeaveJoint => out.put_u8(LEAVE_JOINT),
    }
    out.freeze()
}

pub(crate) fn decode_change(payload: &Bytes) -> Result<MembershipChange, Malformed> {
    let mut reader = Reader::new(payload.clone());
    if reader.u8()? != HOST_PAYLOAD {
        return Err(Malformed);
    }
    let change = match reader.u8()? {
        ADD_VOTER => MembershipChange::Promote(replica(&mut reader)?),
        ADD_LEARNER => MembershipChange::AddLearner(replica(&mut reader)?),
        REMOVE => MembershipChange::Remove(replica(&mut reader)?),
        SWAP => MembershipChange::Swap {
            promote: replicas(&mut reader)?,
            demote: replicas(&mut reader)?,
            remove: replicas(&mut reader)?,
        },
        LEAVE_JOINT => MembershipChange::LeaveJoint,
        _ => return Err(Malformed),
    };
    reader.end()?;
    Ok(change)
}

pub(crate) fn raft_change(change: &MembershipChange) -> ConfChangeV2 {
    let mut raft = ConfChangeV2::default();
    let mut add = |replica: &ReplicaId, kind: ConfChangeType| {
        let mut single = ConfChangeSingle { node_id: replica.raft_id(), ..ConfChangeSingle::default() };
        single.set_change_type(kind);
        raft.mut_changes().push(single);
    };
    match change {
        MembershipChange::Promote(replica) => add(replica, ConfChangeType::AddNode),
        MembershipChange::AddLearner(replica) => add(replica, ConfChangeType::AddLearnerNode),
        MembershipChange::Remove(replica) => add(replica, ConfChangeType::RemoveNode),
        MembershipChange::Swap { promote, demote, remove } => {
            promote.iter().for_each(|replica| add(replica, ConfChangeType::AddNode));
            demote.iter().for_each(|replica| add(replica, ConfChangeType::AddLearnerNode));
            remove.iter().for_each(|replica| add(replica, ConfChangeType::RemoveNode));
            // With an explicit transition, this crate proposes the entry that leaves the joint membership. Otherwise
            // raft-rs would propose it, in a form that looks like a leader's first entry in our log. After a change of
            // leader, raft-rs might not propose it at all.
            raft.set_transition(ConfChangeTransition::Explicit);
        }
        // An empty change leaves the joint membership.
        MembershipChange::LeaveJoint => {}
    }
    raft
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_machines::ids::MemberId;

    fn some(member: u64, generation: u32) -> ReplicaId {
        ReplicaId { member: MemberId(member), generation }
    }

    #[test]
    fn a_decoded_membership_is_sorted_and_otherwise_equal() {
        let conf =
            ConfState { voters: vec![3, 1], learners: vec![9], voters_outgoing: vec![7], ..ConfState::default() };
        let stored = StoredConf { conf, changed_at: 12, generation: 4, ..StoredConf::default() };
        let decoded = StoredConf::decode(&stored.encode()).unwrap();
        assert_eq!(decoded.conf.voters, [1, 3]);
        assert_eq!((&decoded.conf.learners, &decoded.conf.voters_outgoing), (&vec![9], &vec![7]));
        assert_eq!((decoded.changed_at, decoded.generation), (12, 4));
        let partial = StoredConf { missing_up_to: u64::MAX, ..decoded };
        assert_eq!(StoredConf::decode(&partial.encode()), Ok(partial));
    }

    #[test]
    fn a_membership_change_decodes_to_itself_and_damage_is_an_error() {
        let swap = MembershipChange::Swap {
            promote: vec![some(1, 2), some(9, 0)],
            demote: vec![some(3, 0)],
            remove: vec![some(4, u32::MAX)],
        };
        for change in [
            MembershipChange::AddLearner(some(1, 7)),
            MembershipChange::Promote(some(200, 0)),
            MembershipChange::Remove(some(u64::from(u32::MAX), 1)),
            swap,
            MembershipChange::LeaveJoint,
        ] {
            let payload = encode_change(&change);
            assert_eq!(decode_change(&payload), Ok(change));
            assert_eq!(decode_change(&payload.slice(..payload.len() - 1)), Err(Malformed));
        }
        assert_eq!(decode_change(&Bytes::from_static(&[HOST_PAYLOAD, 9, 1])), Err(Malformed));
    }
}
