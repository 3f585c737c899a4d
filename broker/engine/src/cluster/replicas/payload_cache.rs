//! Caches the payloads of Raft log entries that deliveries are likely to need again.
//!
//! A queue's message groups are served in round robin, so the backlogs of a hundred of them are read at a hundred
//! places of the log in turn. Without the cache, each message would cost the read of its whole entry.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_machines::ids::RaftGroupId;

use crate::cluster::replicas::Replicas;
use crate::cx::Cx;

/// Its owner drops it at each tick.
#[derive(Default)]
pub(crate) struct MessageGroupPayloads {
    payloads: BTreeMap<(RaftGroupId, u64), Bytes>,
    bytes: u64,
}

impl MessageGroupPayloads {
    pub(crate) fn get(&self, group: RaftGroupId, index: u64) -> Option<Bytes> {
        self.payloads.get(&(group, index)).cloned()
    }

    /// Keeps a payload of a queue with message groups. Nothing is evicted: in a cycle, the oldest is needed next.
    pub(crate) fn offer(&mut self, group: RaftGroupId, index: u64, payload: &Bytes, replicas: &Replicas, cx: &Cx) {
        let machine = replicas.hosts().and_then(|host| host.machine(group)?.queue());
        let bytes = self.bytes + payload.len() as u64;
        if machine.is_some_and(|machine| machine.has_message_groups())
            && bytes <= cx.config.budgets.backlog_bytes / 4
            && self.payloads.insert((group, index), payload.clone()).is_none()
        {
            self.bytes = bytes;
        }
    }
}
