//! Repacking frees disk space by copying the few remaining messages of mostly consumed Raft log entries into new
//! entries.
//!
//! A log entry stays on disk while one of its messages is needed, so a few old messages can keep a hundred times their
//! size. The leader proposes these *survivors* again, and the state machine releases their old, sparse entries.
//!
//! Only contents move. A message keeps its [`MessageRef`], which is its id and its place in the queue, so nothing else
//! in the state changes. Whoever reads a content asks [`QueueMachine::stored_at`] first.
//!
//! | file | holds |
//! |---|---|
//! | `find_live_messages` | finds the survivors of each entry, in slices |
//! | `command_builder` | makes the commands |
//! | `message_locations` | where repacked contents are |

mod command_builder;
mod find_live_messages;
mod message_locations;

pub use command_builder::{Repack, SURVIVOR_OVERHEAD_BYTES};
pub(super) use find_live_messages::ToScan;
pub use find_live_messages::{LiveScan, ScannedEntry};
pub(super) use message_locations::{Place, Repacked};

use super::machine::QueueMachine;
use crate::ids::MessageRef;
use std::collections::{BTreeMap, BTreeSet};

impl QueueMachine {
    /// Where the content of a message is now.
    pub fn stored_at(&self, message: MessageRef) -> MessageRef {
        self.repacked.stored_at(message)
    }

    /// The time of the entry at `index`, if its messages were repacked.
    pub fn time_of_repacked_ms(&self, index: u64) -> Option<u64> {
        self.repacked.origin(index).map(|origin| origin.time_ms)
    }

    /// Moves the contents of the entries in `times_ms` to the entry `holder`. Some survivors may have left since the
    /// leader listed them, but no entry gains messages.
    pub(super) fn repack(&mut self, holder: u64, times_ms: &BTreeMap<u64, u64>) {
        let mut places = std::mem::take(&mut self.new_places);
        if self.streams().next().is_some() {
            return;
        }
        places.sort_unstable_by_key(|place| place.message);
        if self.has_gap {
            // The other messages of these entries had left. They are only back because settlements are lost.
            let survivors: BTreeSet<MessageRef> = places.iter().map(|place| place.message).collect();
            self.remove_messages(&|at| times_ms.contains_key(&at.index) && !survivors.contains(&at));
            Vec::from_iter(self.queues.keys().copied()).into_iter().for_each(|id| self.update_deadline(id));
        }
        for of_entry in places.chunk_by(|one, next| one.message.index == next.message.index) {
            let index = of_entry[0].message.index;
            let (old, count) = match self.repacked.origin(index) {
                Some(origin) => (origin.holder, origin.count),
                None => (index, self.live.count(index)),
            };
            let has_all = (1..=of_entry.len()).contains(&(count as usize));
            let Some(&time_ms) = times_ms.get(&index).filter(|_| has_all) else { continue };
            (0..count).for_each(|_| self.live.add(holder));
            self.repacked.insert(message_locations::Origin { index, holder, count, time_ms }, of_entry);
            self.release_contents(&vec![old; count as usize]);
        }
    }
}
