//! Deliberate bugs in message delivery, which tests switch on to check that the simulator detects them.

use holdfast_machines::codec::{Message, message_at};

use super::local_replica_reads::LocalPayloadCache;

impl LocalPayloadCache {
    /// The message at this position of the entry that was read last, whichever entry that is.
    pub(super) fn other_message(&self, sub: u32) -> Option<Message> {
        message_at(&self.last.front()?.bytes, sub).ok()
    }
}

/// The clients that know their order exactly seldom have a backlog that is long enough for a miss.
pub(super) fn is_forced_miss(index: u64) -> bool {
    index.is_multiple_of(4)
}
