//! Tracks the subscribers of an MQTT shared subscription, and deletes its queue when the last one unsubscribes.
//!
//! A client joins with its declaration of the queue, so no deletion can come between the two. A disconnect changes
//! nothing.
//!
//! Where a subscriber may be unknown, the queue has no list of them, and only expires. That holds for a queue from an
//! older version or a restore, and for one that anybody else has declared.

use std::collections::BTreeSet;

use crate::meta::command::{Destination, MetaCommand};
use crate::meta::machine::MetaMachine;
use crate::meta::queue_names;
use crate::meta::replies_and_changes::Change;
use crate::meta::topology::memory_accounting::{Cost, SUBSCRIBER_BYTES};
use crate::meta::topology::memory_budget::ChargedCommand;

/// Clients that connect under random ids and never unsubscribe would add up without end.
const MAX_SUBSCRIBERS: usize = 10_000;
/// A longer list needs capacity in the budget.
const FEW_SUBSCRIBERS: usize = 16;

/// The subscribers of a queue while it is declared, including the new one.
pub(in crate::meta) struct Joining {
    vhost: String,
    queue: Destination,
    subscribers: BTreeSet<u64>,
}

impl MetaMachine {
    pub fn is_shared_subscriber(&self, vhost: &str, queue: &str, subscriber: u64) -> bool {
        self.accounts.has_subscriber(vhost, &Destination::Queue { name: queue.to_owned() }, subscriber)
    }

    /// Takes the list out, since a declaration clears it. `None` if the queue keeps no list.
    pub(in crate::meta) fn begin_joining(&mut self, charged: &ChargedCommand) -> Option<Joining> {
        let (MetaCommand::DeclareQueue { vhost, name, .. } | MetaCommand::DeclareQueueElsewhere { vhost, name, .. }) =
            &charged.command
        else {
            return None;
        };
        let subscriber = charged.subscriber.filter(|_| queue_names::is_shared_subscription(name))?;
        let queue = Destination::Queue { name: name.clone() };
        let cost = Cost { bytes: SUBSCRIBER_BYTES, groups: 0 };
        let has_capacity = self.check_cost(self.owner_of(vhost, &queue), cost, charged.budget).is_ok();
        let mut subscribers = self.accounts.take_subscribers(vhost, &queue);
        let knows_all = !subscribers.is_empty() || !self.vhost(vhost)?.queues.contains_key(name);
        let max = if has_capacity { MAX_SUBSCRIBERS } else { FEW_SUBSCRIBERS.max(subscribers.len()) };
        subscribers.insert(subscriber);
        (knows_all && subscribers.len() <= max).then(|| Joining { vhost: vhost.clone(), queue, subscribers })
    }

    pub(in crate::meta) fn end_joining(&mut self, Joining { vhost, queue, subscribers }: Joining) {
        self.accounts.put_subscribers(&vhost, &queue, subscribers);
    }

    pub(super) fn unsubscribe(&mut self, vhost: &str, name: String, subscriber: u64, changes: &mut Vec<Change>) {
        let Some(&id) = self.vhost(vhost).and_then(|vhost| vhost.queues.get(&name)) else { return };
        let queue = Destination::Queue { name };
        let mut subscribers = self.accounts.take_subscribers(vhost, &queue);
        if subscribers.remove(&subscriber) && subscribers.is_empty() {
            self.drop_queue(id, changes);
        } else {
            self.accounts.put_subscribers(vhost, &queue, subscribers);
        }
    }
}
