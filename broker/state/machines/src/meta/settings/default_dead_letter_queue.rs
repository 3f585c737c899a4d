//! Decides which queues send their dead letters to `ActiveMQ.DLQ`.
//!
//! It has an argument of its own, because `x-dead-letter-exchange` would override policies, and would make other clients'
//! declarations of the same queue fail.

use crate::field_table::Value;
use crate::ids::QueueId;
use crate::meta::command::Destination;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::record_types::QueueInfo;
use crate::meta::replies_and_changes::{Change, MetaReply};
use crate::meta::topology::internal_queues::InternalQueue;
use crate::meta::topology::memory_accounting::Cost;
use crate::version::MachineVersion;

pub const DEFAULT_DLQ: &str = "ActiveMQ.DLQ";
const ARGUMENT: &str = "x-activemq-dlq";

impl MetaMachine {
    /// Whether [`DEFAULT_DLQ`] applies while the queue has no dead-letter exchange.
    pub(super) fn has_default_dlq(&self, queue: &QueueInfo) -> bool {
        self.version >= MachineVersion::JMS_CONVENTIONS
            && queue.arguments.get(ARGUMENT) == Some(&Value::Bool(true))
            && queue.name != DEFAULT_DLQ
            && !queue.is_stream()
    }

    /// Whether this is an ordinary queue whose declaration says nothing about dead letters.
    pub fn may_get_default_dlq(&self, id: QueueId) -> bool {
        let Some(queue) = self.queue(id).filter(|_| !self.is_undeclared(id)) else { return false };
        self.version >= MachineVersion::JMS_CONVENTIONS
            && [ARGUMENT, "x-dead-letter-exchange"].iter().all(|name| queue.arguments.get(name).is_none())
            && queue.exclusive.is_none()
            && queue.name != DEFAULT_DLQ
            && !queue.is_stream()
            && InternalQueue::named(&queue.name).is_none()
    }

    pub(in crate::meta) fn use_default_dlq(&mut self, id: QueueId, changes: &mut Vec<Change>) -> Outcome {
        if self.may_get_default_dlq(id)
            && let Some(queue) = self.queues.get_mut(&id)
        {
            let object = Destination::Queue { name: queue.name.clone() };
            self.accounts.release(&queue.vhost, &object, Cost::of_queue(queue));
            queue.arguments.0.push((ARGUMENT.to_owned(), Value::Bool(true)));
            self.accounts.charge(&queue.vhost, &object, Cost::of_queue(queue));
            changes.push(Change::Replication);
        }
        Ok(MetaReply::Done)
    }
}
