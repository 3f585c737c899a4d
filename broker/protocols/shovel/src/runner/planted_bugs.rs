//! Deliberate bugs in shovels and federation links, which the simulator switches on to prove that its checks find them.

use super::Runner;
use super::message_buffer::Origin;

impl Runner {
    /// Acknowledges a message at its source, although its destination has not confirmed it.
    pub(super) fn ack_before_confirm(&mut self, number: u64) {
        if let Some(message) = self.held.get(number) {
            let origin = std::mem::replace(&mut message.origin, Origin::Forgotten);
            self.settle(origin);
        }
    }
}
