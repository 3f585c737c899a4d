//! The replicated state of message tracing (RabbitMQ's firehose). While a virtual host is traced, each message that its
//! clients publish or get is copied to the exchange `amq.rabbitmq.trace`.
//!
//! The member that the client is connected to makes the copy. Tracing exists from [`MachineVersion::MANAGEMENT`] on.

use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::record_types::{ExchangeInfo, ExchangeKind};
use crate::meta::replies_and_changes::MetaReply;
use crate::version::MachineVersion;

/// The topic exchange that gets the copies. Clients cannot publish to it.
pub const TRACE_EXCHANGE: &str = "amq.rabbitmq.trace";

impl MetaMachine {
    /// Tells whether any virtual host is traced.
    pub fn traces_any(&self) -> bool {
        !self.traced.is_empty()
    }

    pub fn is_traced(&self, vhost: &str) -> bool {
        self.traced.contains(vhost)
    }

    pub(in crate::meta) fn set_tracing(&mut self, vhost: &str, is_on: bool) -> Outcome {
        self.vhost_mut(vhost)?;
        if is_on {
            self.add_trace_exchange(vhost);
            self.traced.insert(vhost.to_owned());
        } else {
            self.traced.remove(vhost);
        }
        Ok(MetaReply::Done)
    }

    /// Adds the exchange for traces to a virtual host that lacks it, because it is new or was created with an older
    /// machine version.
    pub(in crate::meta) fn add_trace_exchange(&mut self, vhost: &str) {
        let Some(there) = self.vhosts.get_mut(vhost) else { return };
        if self.version < MachineVersion::MANAGEMENT || there.exchanges.contains_key(TRACE_EXCHANGE) {
            return;
        }
        let info = ExchangeInfo { kind: ExchangeKind::Topic, durable: true, internal: true, ..ExchangeInfo::default() };
        self.router.add_exchange(vhost, TRACE_EXCHANGE, &info, None);
        there.exchanges.insert(TRACE_EXCHANGE.to_owned(), info);
    }
}
