//! Maps each kind of synchronous client request (*call*) to the permission check that it needs.
//!
//! Both the request's handler and the dry run of its checks (the preflight) use this mapping.
//!
//! The match has no catch-all arm, so a new call does not compile until it is listed here.

use holdfast_access::Operation;
use holdfast_amqp_codec::FieldTable;
use holdfast_session::adapter::amqp1_links::LinkCall;
use holdfast_session::jms::JmsCall;
use holdfast_session::mqtt_engine_calls::MqttCall;
use holdfast_session::{Call, Publish};

use crate::amqp::reply_address::REPLY_QUEUE;

/// The permission check of a call. Each variant names the one function that makes it.
pub(in crate::clients) enum PermissionCheck<'a> {
    Nothing,
    /// A consumer of direct replies, which needs no permission.
    DirectReplies,
    /// An operation on an existing queue: `ClientGate::queue_of`.
    Queue(Operation, &'a str),
    /// `queue_declare_and_purge::admit`. The broker generates the name if it is empty.
    DeclareQueue {
        name: &'a str,
        arguments: &'a FieldTable,
    },
    /// `exchanges_and_bindings::admit`.
    ExchangeOrBinding,
    /// `Publishers::route`, for each.
    Publishes(&'a [Publish]),
    /// `amqp1_metadata_requests::reply_to`.
    Link(&'a LinkCall),
    /// `jms::permitted_command`.
    Jms(&'a JmsCall),
    /// It depends on the MQTT session, so the adapter has the functions.
    Mqtt(&'a MqttCall),
}

impl<'a> PermissionCheck<'a> {
    pub(in crate::clients) fn of(call: &'a Call) -> Self {
        match call {
            Call::DeclareExchange { passive: true, .. } | Call::Cancel { .. } | Call::Sync | Call::SelectTx => {
                Self::Nothing
            }
            Call::DeclareExchange { passive: false, .. }
            | Call::DeleteExchange { .. }
            | Call::BindExchange { .. }
            | Call::UnbindExchange { .. }
            | Call::BindQueue { .. }
            | Call::UnbindQueue { .. } => Self::ExchangeOrBinding,
            Call::DeclareQueue { name, passive: true, .. } => Self::Queue(Operation::Count, name.as_str()),
            Call::DeclareQueue { name, passive: false, arguments, .. } => {
                Self::DeclareQueue { name: name.as_str(), arguments }
            }
            Call::PurgeQueue { queue } => Self::Queue(Operation::Purge, queue.as_str()),
            Call::DeleteQueue { queue, .. } => Self::Queue(Operation::Delete, queue.as_str()),
            Call::Consume { queue, .. } if queue.as_str() == REPLY_QUEUE => Self::DirectReplies,
            Call::Consume { queue, .. } | Call::Get { queue, .. } => Self::Queue(Operation::Consume, queue.as_str()),
            Call::CommitTx { publishes, .. } => Self::Publishes(publishes),
            Call::Link(call) => match call {
                LinkCall::Browse(browse) => Self::Queue(Operation::Browse, browse.queue.as_str()),
                LinkCall::Jms(call) => Self::Jms(call),
                LinkCall::EnsureQueue(_)
                | LinkCall::EnsureDeclared(_)
                | LinkCall::CheckExchange(_)
                | LinkCall::WatchTemporaryQueues
                | LinkCall::Describe(_)
                | LinkCall::Bindings { .. } => Self::Link(call),
            },
            Call::Mqtt(call) => Self::Mqtt(call),
        }
    }
}
