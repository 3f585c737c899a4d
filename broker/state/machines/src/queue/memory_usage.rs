//! Estimates the memory that a queue uses to track its messages, not counting their contents.
//!
//! `engine/tests/cost/memory_accounting.rs` compares the estimate with what is allocated.

use super::consumer::Consumer;
use super::machine::QueueMachine;
use super::state::Queue;
use crate::ids::{ConsumerId, QueueId};

/// The least that a message counts, with its share of the log's index.
const READY_BYTES: usize = 12;
const UNACKED_BYTES: usize = 48;
const DEAD_LETTER_BYTES: u64 = 16;
/// Each `basic.get` has a consumer of its own. The nodes of a map are half full.
const CONSUMER_BYTES: usize = 2 * size_of::<(ConsumerId, Consumer)>();
/// Besides the id itself.
const DEDUPLICATION_BYTES: usize = 256;
const FORWARDED_BYTES: usize = 48;

impl Queue {
    fn memory_bytes(&self) -> usize {
        let ready = self.ready.memory_bytes().max(self.ready.len() * READY_BYTES);
        let holders = self.consumers.values().map(|it| &it.unacked).filter(|it| !it.is_empty());
        let unacked: usize = holders.map(|it| CONSUMER_BYTES + it.memory_bytes().max(it.len() * UNACKED_BYTES)).sum();
        // The topics of retained messages are in `QueueMachine::mqtt_bytes`.
        let ids = Some(&self.deduplication_index).filter(|_| !self.retains());
        let deduplication = ids.map_or(0, |ids| ids.len() * DEDUPLICATION_BYTES + ids.bytes as usize);
        let stream = self.stream.as_ref().map_or(0, |stream| stream.index_bytes());
        let rules = self.rules.as_ref().map_or(0, |rules| rules.memory_bytes());
        ready
            + unacked
            + rules
            + deduplication
            + self.forwarded.weight * FORWARDED_BYTES
            + stream
            + self.job_memory_bytes()
    }
}

impl QueueMachine {
    /// An estimate. It visits the queue's consumers, and a block for each 128 messages.
    pub fn memory_bytes(&self, queue: QueueId) -> u64 {
        self.queues.get(&queue).map_or(0, |it| it.memory_bytes() as u64)
            + (self.repacked.memory_bytes() / self.queues.len().max(1)) as u64
            + self.message_group_bytes(queue)
            + self.dead_letters.counts_of(queue).all().messages * DEAD_LETTER_BYTES
    }
}
