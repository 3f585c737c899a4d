//! The command that makes queues refuse new messages. The operator sends it before it counts their messages and deletes
//! the queues.
//!
//! The metadata group only carries it: like any command, it is answered once every member that may confirm messages has
//! applied it.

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
