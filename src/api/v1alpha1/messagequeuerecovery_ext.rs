//! A helper method of the `MessageQueueRecovery` resource, which returns its status or an empty one.

use super::{MessageQueueRecovery, MessageQueueRecoveryStatus};

impl MessageQueueRecovery {
    pub fn status_or_default(&self) -> MessageQueueRecoveryStatus {
        self.status.clone().unwrap_or_default()
    }
}
