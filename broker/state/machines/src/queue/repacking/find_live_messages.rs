//! Finds the messages that are still needed in a range of Raft log entries. These messages can then be rewritten, which
//! frees the disk space of the old entries.
//!
//! The state machine only keeps a count for each entry, so the scan visits the in-memory records of ready,
//! unacknowledged and dead-lettered messages. It works in slices, on a copy that shares its records with the state
//! machine.

use super::message_locations::Repacked;
use crate::ids::MessageRef;
use crate::queue::machine::QueueMachine;
use crate::queue::message_record::MessageRecord;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// A scan covers no more entries once they have this many messages. That limits its memory to about 10 MiB.
const MAX_MESSAGES: u64 = 1 << 16;

pub(in crate::queue) type ToScan = Box<dyn Iterator<Item = MessageRecord> + Send + Sync>;

/// A log entry, and all messages whose contents it had to keep when the scan began.
#[derive(Debug, Default)]
pub struct ScannedEntry {
    pub index: u64,
    pub messages: Vec<MessageRef>,
    /// The size of their properties and bodies.
    pub bytes: u64,
}

pub struct LiveScan {
    entries: RangeInclusive<u64>,
    repacked: Repacked,
    sources: Vec<ToScan>,
    found: BTreeMap<u64, ScannedEntry>,
}

impl LiveScan {
    /// The next scan begins after this index.
    pub fn last_index(&self) -> u64 {
        *self.entries.end()
    }

    /// Visits up to `steps` messages. True once all were visited.
    pub fn advance(&mut self, steps: usize) -> bool {
        for _ in 0..steps {
            let Some(source) = self.sources.last_mut() else { break };
            let Some(message) = source.next() else {
                self.sources.pop();
                continue;
            };
            let index = self.repacked.holder(message.at.index);
            if self.entries.contains(&index) {
                let entry = self.found.entry(index).or_insert_with(|| ScannedEntry { index, ..Default::default() });
                entry.messages.push(message.at);
                entry.bytes += u64::from(message.size);
            }
        }
        self.sources.is_empty()
    }

    /// Takes the oldest entry of a complete scan.
    pub fn pop(&mut self) -> Option<ScannedEntry> {
        self.found.first_entry().filter(|_| self.sources.is_empty()).map(|entry| entry.remove())
    }
}

impl QueueMachine {
    /// Begins a scan of the first live ones of these entries. `None` if there are none.
    pub fn scan_live(&self, entries: RangeInclusive<u64>) -> Option<LiveScan> {
        let mut messages = 0;
        let covered = self.live.counts_from(*entries.start()).take_while(|(index, count)| {
            let has_capacity = messages < MAX_MESSAGES;
            messages += u64::from(*count);
            has_capacity && entries.contains(index)
        });
        let entries = *entries.start()..=covered.last()?.0;
        let first = MessageRef { index: self.repacked.oldest_in(&entries), sub: 0 };
        let last = MessageRef { index: *entries.end(), sub: u32::MAX };
        let mut sources = vec![self.dead_letters.to_scan()];
        for queue in self.queues.values() {
            sources.extend(queue.ready.to_scan(first, last));
            sources.push(Box::new(Vec::from_iter(queue.taken_by_job()).into_iter()));
            for consumer in queue.consumers.values().filter(|consumer| !consumer.unacked.is_empty()) {
                sources.push(Box::new(consumer.unacked.copy_of(..).map(|one| one.message)));
            }
        }
        Some(LiveScan { entries, repacked: self.repacked.clone(), sources, found: BTreeMap::new() })
    }

    /// The size of the messages and dead letters of all queues, with `overhead_bytes` for each.
    pub fn live_bytes(&self, overhead_bytes: u64) -> u64 {
        let sizes = self.queues().map(|(id, stats)| {
            let letters = self.dead_letters.counts_of(id).all();
            let messages = stats.ready + stats.unacked + letters.messages;
            stats.ready_bytes + stats.unacked_bytes + letters.bytes + messages * overhead_bytes
        });
        sizes.sum()
    }
}
