//! Implements `x-delayed-message` exchanges, each of which keeps messages in a replicated queue until they are due.
//!
//! When a message is due, it leaves the queue as a dead letter for the same exchange, which then routes it by its
//! present bindings.

use crate::field_table::Arguments;
use crate::ids::{BootId, MemberId, QueueId};
use crate::machine::ApplyMeta;
use crate::meta::machine::MetaMachine;
use crate::meta::queue_names;
use crate::meta::record_types::{ExchangeKind, Owner, Placement, QueueInfo};
use crate::meta::replies_and_changes::{Change, Refusal};
use crate::meta::topology::queues::Declarer;

impl MetaMachine {
    /// The exchange whose delayed messages this queue holds; `None` for any other queue.
    pub fn delayed_exchange(&self, queue: QueueId) -> Option<&str> {
        queue_names::delayed_exchange(&self.queue(queue)?.name)
    }

    /// Creates the queue of an exchange with delays. The queue may already exist after a forced recovery that found the
    /// queue but not the exchange.
    pub(in crate::meta) fn declare_delay_queue(
        &mut self,
        meta: &ApplyMeta,
        vhost: &str,
        exchange: &str,
        changes: &mut Vec<Change>,
    ) -> Result<(), Refusal> {
        let owner = Owner { member: MemberId(0), boot: BootId(0) };
        let asked = QueueInfo {
            vhost: vhost.to_owned(),
            name: queue_names::of_delays(exchange),
            durable: true,
            exclusive: None,
            auto_delete: false,
            arguments: Arguments::default(),
            placement: Placement::Transient { owner },
        };
        self.declare_queue(meta, asked, Declarer::default(), changes).map(drop)
    }

    /// Tells the router which queue belongs to an exchange with delays.
    pub(in crate::meta) fn route_delays(&mut self, vhost: &str, exchange: &str) {
        let name = queue_names::of_delays(exchange);
        if let Some(queue) = self.vhost(vhost).and_then(|vhost| vhost.queues.get(&name)).copied() {
            self.router.add_queue(vhost, &name, queue);
        }
    }

    /// Notes that the queue of a deleted exchange must also be deleted ([`MetaMachine::drop_orphans`]). Only exchanges
    /// with delays have such a queue.
    pub(in crate::meta) fn exchange_dropped(&mut self, vhost: &str, exchange: &str, kind: ExchangeKind) {
        if kind == ExchangeKind::Delayed {
            let queues = self.vhost(vhost).map(|vhost| &vhost.queues);
            let queue = queues.and_then(|queues| queues.get(&queue_names::of_delays(exchange))).copied();
            self.orphans.extend(queue);
        }
    }

    /// Deletes the queues that belonged to exchanges which the present command has deleted.
    pub(in crate::meta) fn drop_orphans(&mut self, changes: &mut Vec<Change>) {
        while let Some(queue) = self.orphans.pop() {
            self.drop_queue(queue, changes);
        }
    }
}
