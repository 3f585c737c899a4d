//! The actions of the bugs that the simulator plants in shovels and federation links.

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
