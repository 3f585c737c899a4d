//! Decides which queues send their dead letters to `ActiveMQ.DLQ`.
//!
//! It has an argument of its own, because `x-dead-letter-exchange` would override policies, and would make other clients'
//! declarations of the same queue fail.

use crate::field_table::Value;
use crate::meta::machine::MetaMachine;
use crate::meta::record_types::QueueInfo;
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
}
