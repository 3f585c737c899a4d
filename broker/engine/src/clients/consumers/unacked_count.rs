//! Counts the unacknowledged deliveries of a channel.
//!
//! Unlike the session's records, the count includes deliveries whose acknowledgements wait for a quota.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::queue::Delivery;
use holdfast_session::{ChannelId, Settle};

use crate::clients::connections::session_state::Client;
use crate::peer_protocol::quotas::Amount;

/// The numbers are exact. The sizes are not, since a settled message counts with the mean size.
#[derive(Debug, Default)]
pub(crate) struct UnsettledDeliveries(BTreeMap<QueueId, Amount>);

impl Client {
    pub(in crate::clients) fn count_delivered(&mut self, channel: ChannelId, delivery: &Delivery) {
        if self.wait_queue.advanced_bytes > 0 && !self.holds_deliveries() {
            self.wait_queue.advanced_bytes = 0;
        }
        if let Some(open) = self.channels.get_mut(&channel) {
            let held = open.unsettled.0.entry(delivery.queue).or_default();
            *held = held.plus(Amount { messages: 1, bytes: delivery.size.into() });
        }
    }

    pub(super) fn count_settled(&mut self, settle: &Settle) {
        let Some(open) = self.channels.get_mut(&settle.channel) else { return };
        let Entry::Occupied(mut held) = open.unsettled.0.entry(QueueId(settle.queue)) else { return };
        let Amount { messages, bytes } = *held.get();
        let left = messages.saturating_sub(settle.last.saturating_sub(settle.first) + 1);
        let freed = bytes / messages * (messages - left);
        match left {
            0 => held.remove(),
            _ => held.insert(Amount { messages: left, bytes: bytes - freed }),
        };
        self.wait_queue.advanced_bytes = self.wait_queue.advanced_bytes.saturating_sub(freed);
    }

    pub(in crate::clients) fn holds_deliveries(&self) -> bool {
        self.channels.values().any(|open| !open.unsettled.0.is_empty())
    }

    /// The stored bytes that the client's acknowledgements would free. Those to a stream free nothing.
    pub(in crate::clients) fn freeable_bytes(&self, meta: &MetaMachine) -> u64 {
        let held = self.channels.values().flat_map(|open| &open.unsettled.0);
        held.filter(|(queue, _)| meta.queue(**queue).is_some_and(|it| !it.is_stream())).map(|(_, it)| it.bytes).sum()
    }
}
