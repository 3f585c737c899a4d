//! Checks the permissions for sending a queue's dead letters to `ActiveMQ.DLQ`, and turns that on for existing queues.

use holdfast_access::{Operation, Resource};
use holdfast_machines::meta::{DEFAULT_DLQ, MetaCommand};
use holdfast_session::Refusal;

use super::check_version;
use crate::clients::gate::ClientGate;

/// Dead letters are published without a check, so it happens when the queue gets its argument.
pub(in crate::clients) fn admit(queue: &str, gate: ClientGate<'_>) -> Result<(), Refusal> {
    check_version("ActiveMQ's conventions", gate.meta)?;
    gate.admit(Operation::RouteFrom, Resource::Queue(queue))?;
    // The default exchange reaches every queue, which is more than a subscriber should need.
    if !gate.allows(Operation::Publish, Resource::Exchange("")) {
        gate.admit(Operation::BindTo, Resource::Queue(DEFAULT_DLQ))?;
    }
    Ok(())
}

/// A user without the permissions can still use the queue as it is.
pub(super) fn command(name: &str, gate: ClientGate<'_>) -> Option<MetaCommand> {
    let queue = *gate.meta.vhost(gate.vhost())?.queues.get(name)?;
    let is_needed = gate.meta.may_get_default_dlq(queue) && admit(name, gate.unrecorded()).is_ok();
    is_needed.then_some(MetaCommand::UseDefaultDlq { queue })
}
