//! Identifies the queues used by each member's built-in health check client (its canary).
//!
//! Commands treat them as any other queue, so they need no machine version.

use crate::meta::machine::MetaMachine;
use crate::meta::record_types::{RaftGroupMetadata, Vhost};

/// Holds one queue for each member that runs a canary, with the member's name.
pub const CANARY_VHOST: &str = "amq.canary";
/// With a member's name after it: the stream that the member's canary uses as a Kafka topic.
pub const CANARY_TOPIC_PREFIX: &str = "kafka-of.";

impl MetaMachine {
    /// The virtual hosts that users see.
    pub fn user_vhosts(&self) -> impl Iterator<Item = (&str, &Vhost)> {
        self.vhosts().filter(|(name, _)| *name != CANARY_VHOST)
    }

    /// Rebalancing does not move the leader of such a group.
    pub(in crate::meta) fn is_canary(&self, group: &RaftGroupMetadata) -> bool {
        group.queues.first().and_then(|queue| self.queue(*queue)).is_some_and(|queue| queue.vhost == CANARY_VHOST)
    }
}
