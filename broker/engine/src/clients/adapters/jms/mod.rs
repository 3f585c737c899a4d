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
use crate::clients::topology::exchanges_and_bindings;
use crate::cluster::Cluster;
use crate::cluster::metadata::repeated_declarations::is_visible;

/// `what` is a plural.
pub(in crate::clients) fn check_version(what: &str, meta: &MetaMachine) -> Result<(), Refusal> {
    if meta.version() >= MachineVersion::JMS_CONVENTIONS {
        return Ok(());
    }
    let text = format!("{what} can be used once all members run this release: finish the upgrade first");
    Err(Refusal::new(ReplyCode::PreconditionFailed, text))
}

fn bind(queue: &ShortStr, binding: &ListedBinding) -> Call {
    let ListedBinding { source: exchange, key: routing_key, arguments } = binding.clone();
    Call::BindQueue { queue: queue.clone(), exchange, routing_key, arguments }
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
            let is_missing = !bindings_of(queue).any(|bound| has_route(bound, binding));
            is_missing.then(|| bind(queue, binding))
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
        JmsCall::CheckBinding { .. }
        | JmsCall::UseDefaultDlq(_)
        | JmsCall::EnsureScheduler
        | JmsCall::ClaimClientId(_)
        | JmsCall::ReleaseClientId => None,
    }
}

/// What the metadata must do for a call that has no ordinary form, if the user has the permissions.
pub(in crate::clients) fn permitted_command(
    call: &JmsCall,
    gate: ClientGate<'_>,
    cluster: &Cluster,
) -> Result<Option<MetaCommand>, Refusal> {
    Ok(match call {
        JmsCall::CheckBinding { queue, binding } => {
            exchanges_and_bindings::admit(bind(queue, binding), gate)?;
            None
        }
        JmsCall::UseDefaultDlq(queue) => default_dlq::command(queue.as_str(), gate),
        JmsCall::EnsureScheduler => scheduler::declaration(gate, cluster),
        JmsCall::EnsureBound { .. }
        | JmsCall::DeleteIfChanged { .. }
        | JmsCall::ClaimClientId(_)
        | JmsCall::ReleaseClientId => None,
    })
}

/// Whether another member may still route without what this call has found here, because another client has only just
/// created it.
pub(in crate::clients) fn must_wait_for_members(call: &JmsCall, gate: ClientGate<'_>, cluster: &Cluster) -> bool {
    let exists_since = match call {
        JmsCall::UseDefaultDlq(queue) => gate.meta.queue_exists_since(gate.vhost(), queue.as_str()),
        JmsCall::EnsureBound { queue, binding } => {
            let destination = Destination::Queue { name: queue.to_string() };
            gate.meta.binding_exists_since(gate.vhost(), &destination, binding.key.as_bytes())
        }
        _ => return false,
    };
    !is_visible(exists_since, cluster)
}
