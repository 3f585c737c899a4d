//! The engine's side of [`holdfast_session::jms`].
//!
//! | file | holds |
//! |---|---|
//! | `client_ids` | keeps client ids unique across the cluster |
//! | `default_dlq` | who may turn on `ActiveMQ.DLQ` |
//! | `scheduler` | the queue in which delayed messages wait |

pub(crate) mod client_ids;
pub(in crate::clients) mod default_dlq;
pub(in crate::clients) mod scheduler;

use holdfast_amqp_codec::{ReplyCode, ShortStr};
use holdfast_machines::meta::{Binding, Destination, MetaCommand, MetaMachine};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::adapter::amqp1_links::ListedBinding;
use holdfast_session::jms::JmsCall;
use holdfast_session::{Call, Refusal};

use crate::amqp::convert_arguments_and_errors::arguments_of;
use crate::clients::gate::ClientGate;
use crate::cluster::Cluster;

/// `what` is a plural.
pub(in crate::clients) fn check_version(what: &str, meta: &MetaMachine) -> Result<(), Refusal> {
    if meta.version() >= MachineVersion::JMS_CONVENTIONS {
        return Ok(());
    }
    let text = format!("{what} can be used once all members run this release: finish the upgrade first");
    Err(Refusal::new(ReplyCode::PreconditionFailed, text))
}

/// The ordinary call that a conditional one becomes if its condition holds. That call then passes the gate.
pub(super) fn needed_change(call: &JmsCall, vhost: &str, meta: &MetaMachine) -> Option<Call> {
    let bindings_of = |queue: &ShortStr| {
        let destination = Destination::Queue { name: queue.to_string() };
        meta.vhost(vhost).and_then(|it| it.bindings.get(&destination)).into_iter().flatten()
    };
    let has_route = |bound: &Binding, wanted: &ListedBinding| {
        bound.source == wanted.source.as_str() && bound.routing_key == wanted.key.as_bytes()
    };
    match call {
        JmsCall::EnsureBound { queue, binding } => {
            let ListedBinding { source: exchange, key: routing_key, arguments } = binding.clone();
            let is_missing = !bindings_of(queue).any(|bound| has_route(bound, binding));
            is_missing.then(|| Call::BindQueue { queue: queue.clone(), exchange, routing_key, arguments })
        }
        JmsCall::DeleteIfChanged { queue, bindings } => {
            let exists = |wanted: &ListedBinding| {
                let mut arguments = arguments_of(&wanted.arguments);
                arguments.0.sort();
                bindings_of(queue).any(|bound| has_route(bound, wanted) && bound.arguments == arguments)
            };
            let has_changed = bindings_of(queue).next().is_some() && !bindings.iter().all(exists);
            has_changed.then(|| Call::DeleteQueue { queue: queue.clone(), if_unused: true, if_empty: false })
        }
        JmsCall::UseDefaultDlq(_) | JmsCall::EnsureScheduler | JmsCall::ClaimClientId(_) => None,
    }
}

/// What the metadata must do for a call that has no ordinary form, if the user has the permissions.
pub(in crate::clients) fn permitted_command(
    call: &JmsCall,
    gate: ClientGate<'_>,
    cluster: &Cluster,
) -> Option<MetaCommand> {
    match call {
        JmsCall::UseDefaultDlq(queue) => default_dlq::command(queue.as_str(), gate),
        JmsCall::EnsureScheduler => scheduler::declaration(gate, cluster),
        JmsCall::EnsureBound { .. } | JmsCall::DeleteIfChanged { .. } | JmsCall::ClaimClientId(_) => None,
    }
}
