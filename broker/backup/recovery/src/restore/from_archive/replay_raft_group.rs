//! Restores one Raft group by replaying its snapshots and log entries from the backup archive.
//!
//! They are applied to the new write-ahead log (journal) as a follower would apply them.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_archive::{LogPosition, Piece};
use holdfast_journal::{EntryReader, Location, MovedBody, Op, RaftGroupKey, RecoveredEntry, RecoveredGroup};
use holdfast_machines::codec::{Codec, DecodeError};
use holdfast_machines::ids::Incarnation;
use holdfast_machines::{AnyEffect, AnyMachine, ApplyMeta, Machine};
use holdfast_replica::is_machine_payload;

use super::SourceError;

/// A checkpoint is due after entries of this size, but not before [`ENTRIES_PER_CHECKPOINT`] allows it.
const CHECKPOINT_AFTER_BYTES: u64 = 4 << 20;
/// The bytes of entries for each byte of a checkpoint. So the checkpoints of a long queue cost a fixed share.
const ENTRIES_PER_CHECKPOINT: u64 = 8;
/// The size of an entry on disk without its payload.
const ENTRY_OVERHEAD_BYTES: u64 = 64;

/// A machine, and the last entry that it has applied.
pub(crate) struct Applied {
    pub machine: AnyMachine,
    pub at: ApplyMeta,
}

impl Applied {
    pub fn restore(group: u64, at: ApplyMeta, snapshot: &Bytes) -> Result<Applied, SourceError> {
        let machine = AnyMachine::restore(snapshot).map_err(|error| unreadable(group, at, &error))?;
        match machine.meta().is_some() == (group == 0) {
            true => Ok(Applied { machine, at }),
            false => Err(unreadable(group, at, &DecodeError::Invalid("it has another kind of machine"))),
        }
    }

    pub fn apply(&mut self, group: u64, at: ApplyMeta, payload: &Bytes) -> Result<Vec<AnyEffect>, SourceError> {
        let mut effects = Vec::new();
        // A malformed payload changes nothing, as in a running group.
        if is_machine_payload(payload)
            && let Err(error) = self.machine.apply(&at, payload, &mut effects)
            && error.is_of_newer_build()
        {
            return Err(unreadable(group, at, &error));
        }
        self.at = at;
        Ok(effects)
    }
}

fn unreadable(group: u64, at: ApplyMeta, error: &DecodeError) -> SourceError {
    let text = format!("group {group} cannot be read at index {}: {error}", at.index);
    if error.is_of_newer_build() { SourceError::NeedsUpgrade(text) } else { SourceError::Invalid(text) }
}

#[derive(Default)]
pub(super) struct Follower {
    /// In the source cluster.
    incarnation: Incarnation,
    /// `None` until the group's first state is committed.
    applied: Option<Applied>,
    /// The index of the checkpoint, up to which the log is compacted.
    prefix: u64,
    checkpoint_bytes: u64,
    bytes_since_checkpoint: u64,
    /// A state that has come, and is not committed.
    state: Option<(ApplyMeta, Bytes)>,
    /// Entries that are written, and not committed.
    entries: Vec<RecoveredEntry>,
    /// The highest index of a body. See [`Follower::last_index`].
    last_body: u64,
}

impl Follower {
    pub fn new(incarnation: Incarnation) -> Follower {
        Follower { incarnation, ..Follower::default() }
    }

    /// The group as it was last committed; `None` if it never was.
    pub fn resume(group: RecoveredGroup, reader: &impl EntryReader) -> Result<Option<Follower>, SourceError> {
        let RecoveredGroup { key, checkpoint: Some(checkpoint), hard_state: Some(state), mut entries, .. } = group
        else {
            return Ok(None);
        };
        let at = ApplyMeta { index: checkpoint.index, term: checkpoint.term };
        entries.retain(|entry| entry.index <= state.commit);
        let mut follower = Follower {
            incarnation: Codec::from_bytes(&checkpoint.conf)
                .map_err(|error| SourceError::Outdated(error.to_string()))?,
            applied: Some(Applied::restore(key.group, at, &checkpoint.machine)?),
            prefix: checkpoint.index,
            checkpoint_bytes: checkpoint.machine.len() as u64,
            entries,
            last_body: group.bodies.last().map_or(0, |(index, _)| *index),
            ..Follower::default()
        };
        // The journal knows already which bodies these entries end.
        follower.apply(key, reader)?;
        Ok(Some(follower))
    }

    pub fn machine(&self) -> Option<&AnyMachine> {
        self.applied.as_ref().map(|applied| &applied.machine)
    }

    pub fn place(&self) -> LogPosition {
        LogPosition {
            incarnation: self.incarnation,
            index: self.applied.as_ref().map_or(0, |applied| applied.at.index),
        }
    }

    /// Returns the size of a piece, and its record. For an entry also its term: call [`Follower::written`] then.
    pub fn take(&mut self, key: RaftGroupKey, piece: Piece) -> (usize, Option<(Op, Option<u64>)>) {
        let (index, term, payload) = match piece {
            Piece::Machine { index, term, snapshot } => {
                let bytes = snapshot.len();
                self.state = Some((ApplyMeta { index, term }, snapshot));
                return (bytes, None);
            }
            Piece::Entry { index, term, payload } if self.state.is_none() => {
                return (payload.len(), Some((Op::Entry { key, index, term, payload }, Some(term))));
            }
            // The log cannot go on behind a state before that is committed.
            Piece::Entry { index, term, payload } => (index, Some(term), payload),
            Piece::Payload { index, payload } => (index, None, payload),
        };
        self.last_body = self.last_body.max(index);
        (payload.len(), Some((Op::Body { key, index, payload }, term)))
    }

    pub fn written(&mut self, index: u64, term: u64, location: Location) {
        self.entries.push(RecoveredEntry { index, term, location });
    }

    /// The entries behind a state that is not committed are written as bodies, which the journal may move.
    pub fn bodies_moved(&mut self, moved: &[MovedBody]) {
        let uncommitted = moved.iter().filter(|body| self.state.as_ref().is_some_and(|(at, _)| body.index > at.index));
        let places: BTreeMap<Location, Location> = uncommitted.map(|body| (body.from, body.to)).collect();
        if places.is_empty() {
            return;
        }
        for entry in &mut self.entries {
            entry.location = places.get(&entry.location).copied().unwrap_or(entry.location);
        }
    }

    /// Applies what has come, and adds the records that commit it.
    pub fn commit(
        &mut self,
        key: RaftGroupKey,
        reader: &impl EntryReader,
        ops: &mut Vec<Op>,
    ) -> Result<(), SourceError> {
        let state = self.state.take();
        match &state {
            Some((at, snapshot)) => self.applied = Some(Applied::restore(key.group, *at, snapshot)?),
            None if self.entries.is_empty() => return Ok(()),
            None => {}
        }
        let mut dead = self.apply(key, reader)?;
        let Some(ApplyMeta { index, term }) = self.applied.as_ref().map(|applied| applied.at) else { return Ok(()) };
        ops.push(Op::HardState { key, term, vote: 0, commit: index });
        ops.extend(state.as_ref().map(|_| Op::Reset { key, index, term }));
        let due = CHECKPOINT_AFTER_BYTES.max(self.checkpoint_bytes * ENTRIES_PER_CHECKPOINT);
        dead.retain(|index| *index <= self.prefix);
        if state.is_some() || self.bytes_since_checkpoint >= due {
            self.checkpoint(key, ops);
        } else if !dead.is_empty() {
            dead.sort_unstable();
            ops.push(Op::Dead { key, indexes: dead });
        }
        Ok(())
    }

    /// Applies the written entries. Returns the indexes of the payloads that they have ended.
    fn apply(&mut self, key: RaftGroupKey, reader: &impl EntryReader) -> Result<Vec<u64>, SourceError> {
        let mut entries = std::mem::take(&mut self.entries);
        let Some(applied) = &mut self.applied else { return Ok(Vec::new()) };
        // A state replaces the entries before it.
        entries.retain(|entry| entry.index > applied.at.index);
        let places: Vec<Location> = entries.iter().map(|entry| entry.location).collect();
        for (RecoveredEntry { index, term, .. }, payload) in entries.into_iter().zip(reader.read_all(&places)) {
            let payload = payload.map_err(|error| SourceError::Outdated(format!("the disk is damaged: {error}")))?;
            applied.apply(key.group, ApplyMeta { index, term }, &payload)?;
            self.bytes_since_checkpoint += payload.len() as u64 + ENTRY_OVERHEAD_BYTES;
        }
        Ok(applied.machine.take_dead())
    }

    /// Adds the records that take a checkpoint of the committed state, and compact the log up to it.
    pub fn checkpoint(&mut self, key: RaftGroupKey, ops: &mut Vec<Op>) {
        let Some(Applied { machine, at: ApplyMeta { index, term } }) = &self.applied else { return };
        let (index, term, live, machine) = (*index, *term, machine.live_indexes(), machine.snapshot());
        (self.prefix, self.checkpoint_bytes, self.bytes_since_checkpoint) = (index, machine.len() as u64, 0);
        // In place of a membership, which only the bootstrap writes.
        let conf = self.incarnation.to_bytes();
        ops.push(Op::Checkpoint { key, index, term, conf, machine });
        ops.push(Op::Compact { key, above: 0, up_to: index, live });
    }

    pub fn has_committed_entries(&self) -> bool {
        self.place().index > self.prefix
    }

    /// The index after which the new cluster's log begins.
    ///
    /// That is later than the group's place if bodies were written on the way to a point that was never reached. A start
    /// may find such a body again, so no new entry may have its index ([`Op::Dead`]).
    pub fn last_index(&self) -> u64 {
        self.place().index.max(self.last_body)
    }

    pub fn into_applied(self) -> Option<Applied> {
        self.applied
    }
}
