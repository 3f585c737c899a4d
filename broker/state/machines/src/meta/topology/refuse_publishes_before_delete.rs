//! The type for the Raft command that makes queues refuse publishes when they are about to be deleted.
//!
//! The operator sends this command first, then counts the messages in the queues, and then deletes the queues. The
//! metadata group only carries the command: like any other, it is answered once every member that may confirm messages
//! has applied it.

use crate::codec::codec_struct;
use std::collections::BTreeSet;

/// Replaces the previous order for the virtual host. One without queues reopens all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClosedQueues {
    pub vhost: String,
    /// All queues of the virtual host, also those that are declared later.
    pub all: bool,
    pub names: BTreeSet<String>,
}

codec_struct! {
    ClosedQueues { vhost, all, names }
}
