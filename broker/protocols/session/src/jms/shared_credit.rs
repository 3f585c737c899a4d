//! Lets the consumers of a composite destination use one credit, so that their adapter sees a single consumer.
//!
//! Nobody knows which queue has the next message, so each gets all the credit that is left. The channel holds back what
//! exceeds it, until the client grants more or a drain returns it to its queue.

use std::collections::BTreeMap;

use crate::adapter::amqp1_links::Credit;
use crate::channel::Channel;
use crate::outbox::Shared;
use crate::{AmqpError, Request};

#[derive(Debug, Default)]
pub(crate) struct SharedCredit {
    total: u64,
    /// The deliveries that the adapter has got.
    pub sent: u64,
    /// Those that have reached the channel, by consumer.
    pub arrived: BTreeMap<u32, u64>,
    /// The number of consumers whose drain has not ended.
    draining: usize,
}

impl SharedCredit {
    pub fn left(&self) -> u64 {
        self.total.saturating_sub(self.sent)
    }
}

impl Channel {
    pub(crate) fn share_credit(&mut self, credit: Credit, shared: &mut Shared) -> Result<(), AmqpError> {
        self.shared_credit.get_or_insert_default().total = credit.total;
        self.release(shared)?;
        let state = self.shared_credit.get_or_insert_default();
        state.draining = if credit.drains { self.consumers.len() } else { 0 };
        for &consumer in self.consumers.keys() {
            let total = state.arrived.get(&consumer).copied().unwrap_or_default().saturating_add(state.left());
            shared.out.request(Request::Credit { channel: self.id, consumer, credit: Credit { total, ..credit } });
        }
        Ok(())
    }

    /// Called when one consumer is drained. Returns whether all are.
    pub(crate) fn consumer_drained(&mut self, shared: &mut Shared) -> bool {
        let Some(state) = &mut self.shared_credit else { return true };
        state.draining = state.draining.saturating_sub(1);
        let is_last = state.draining == 0;
        if is_last {
            self.return_held(shared);
        }
        is_last
    }
}
