//! Reports how far the log of each Raft replica has advanced, so that the continuous backup can record positions for
//! point-in-time recovery.
//!
//! The host remembers which replicas were active, so that nobody has to look at the idle ones.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::ids::{Incarnation, RaftGroupId, ReplicaId};

use crate::host::Host;
use crate::host::replica_lifecycle::{INITIAL_INDEX, INITIAL_TERM};

/// The state of a running replica at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaPosition {
    pub incarnation: Incarnation,
    pub generation: u32,
    pub term: u64,
    pub applied: u64,
    /// Whether it lacks older messages (see [`Host::join_partially`] and [`Host::awaits_snapshot`]).
    pub is_partial: bool,
    /// The voters, as two lists for a joint membership. Empty unless the replica leads, and has applied everything that
    /// earlier leaders committed.
    pub leads: Vec<Vec<ReplicaId>>,
}

impl ReplicaPosition {
    /// The index that an initial replica has applied when it is created.
    pub const INITIAL: u64 = INITIAL_INDEX;

    /// Whether the replica knows of no leader but the one that was chosen at the group's creation.
    pub fn is_in_first_term(&self) -> bool {
        self.term <= INITIAL_TERM
    }
}

impl Codec for ReplicaPosition {
    fn encode(&self, out: &mut Writer) {
        self.incarnation.encode(out);
        self.generation.encode(out);
        self.term.encode(out);
        self.applied.encode(out);
        self.is_partial.encode(out);
        self.leads.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            incarnation: Codec::decode(input)?,
            generation: Codec::decode(input)?,
            term: Codec::decode(input)?,
            applied: Codec::decode(input)?,
            is_partial: Codec::decode(input)?,
            leads: Codec::decode(input)?,
        })
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Returns `None` without a running replica. Wakes no group.
    pub fn replica_position(&self, group: RaftGroupId) -> Option<ReplicaPosition> {
        let group = self.running(group)?;
        // Nothing was committed before the first term.
        let leads = group.is_leading() || (group.is_leader() && group.term() == INITIAL_TERM);
        let replicas = |half: &Vec<u64>| half.iter().copied().map(ReplicaId::from_raft_id).collect();
        Some(ReplicaPosition {
            incarnation: Incarnation { counter: group.key.incarnation.counter, nonce: group.key.incarnation.nonce },
            generation: group.me.generation,
            term: group.term(),
            applied: group.applied,
            is_partial: group.lacks_up_to() > 0 || group.freed_for.is_some(),
            leads: if leads { group.voter_sets.iter().map(replicas).collect() } else { Vec::new() },
        })
    }

    /// Returns the groups whose [`Host::replica_position`] may have changed since the last call. The first call returns nothing, and
    /// makes the host remember them from then on.
    pub fn take_touched(&mut self) -> impl Iterator<Item = RaftGroupId> + use<M, R> {
        self.cx.touched.replace(Default::default()).into_iter().flatten()
    }

    /// Ends what [`Host::take_touched`] has begun.
    pub fn forget_touched(&mut self) {
        self.cx.touched = None;
    }
}
