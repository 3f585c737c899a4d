//! Deliberate bugs in the ordered delivery of messages that share a key (message groups). Tests switch them on to check
//! that the simulator detects them.

use super::deterministic_slab::MessageGroupNumber;
use super::ready_messages::GroupedMessages;
use crate::ids::MessageRef;

impl GroupedMessages {
    /// The message group's first message at or after `from` that is not a redelivery.
    pub(super) fn first_undelivered(&self, number: MessageGroupNumber, from: MessageRef) -> Option<MessageRef> {
        self.messages.from(from).find(|it| it.message_group == Some(number) && !it.redelivered).map(|it| it.at)
    }
}
