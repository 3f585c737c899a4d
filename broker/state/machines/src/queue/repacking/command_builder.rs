//! Builds the Raft commands for repacking: they copy the messages that are still needed from old log entries into a new
//! entry, so that the old entries can be deleted.
//!
//! This applies to entries whose messages have mostly been consumed.

use super::find_live_messages::ScannedEntry;
use crate::codec::{DecodeError, Message, entry_time_ms, message_at};
use crate::ids::MessageRef;
use crate::planted_bug;
use crate::queue::{QueueCommand, QueueMachine, stored_size};
use bytes::Bytes;
use std::collections::BTreeMap;

/// What a survivor takes in its new entry besides its content. It is rounded up, so that a new entry is never sparse.
pub const SURVIVOR_OVERHEAD_BYTES: u64 = 32;

/// Survivors with their contents.
#[derive(Default)]
pub struct Repack {
    survivors: Vec<(MessageRef, Message)>,
    times_ms: BTreeMap<u64, u64>,
    bytes: u64,
}

impl Repack {
    /// Takes the survivors out of an entry's payload.
    ///
    /// # Errors
    /// The payload is not that of this entry.
    pub fn of(entry: &ScannedEntry, payload: &Bytes, machine: &QueueMachine) -> Result<Repack, DecodeError> {
        let own_time_ms = entry_time_ms(payload).ok_or(DecodeError::Invalid("the payload is not an entry"))?;
        let mut repack = Repack::default();
        for &id in &entry.messages {
            let at = machine.stored_at(id);
            if at.index != entry.index {
                continue; // Since the survey, it has left or moved with all other messages of its origin.
            }
            let message = message_at(payload, at.sub)?;
            repack.bytes += u64::from(stored_size(&message)) + SURVIVOR_OVERHEAD_BYTES;
            repack.survivors.push((id, message));
            repack
                .times_ms
                .entry(id.index)
                .or_insert_with(|| machine.time_of_repacked_ms(id.index).unwrap_or(own_time_ms));
        }
        Ok(repack)
    }

    /// About the size of the new entry; 0 without survivors.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn append(&mut self, other: Repack) {
        self.survivors.extend(other.survivors);
        self.times_ms.extend(other.times_ms);
        self.bytes += other.bytes;
    }

    /// They need an entry of their own.
    pub fn into_commands(mut self) -> Vec<QueueCommand> {
        self.survivors.sort_unstable_by_key(|(id, _)| *id);
        planted_bug!(RepackMixesContents => crate::queue::planted_bugs::repeat_first_content(&mut self.survivors));
        let survivors = self.survivors.into_iter().map(|(id, message)| QueueCommand::Survivor { id, message });
        survivors.chain([QueueCommand::Repack { times_ms: self.times_ms }]).collect()
    }
}
