//! Checks the permissions for sending a queue's dead letters to `ActiveMQ.DLQ`, and turns that on for existing queues.

use std::collections::BTreeSet;

use holdfast_access::{Operation, Resource};
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{DEFAULT_DLQ, MetaCommand};
use holdfast_machines::time::{Duration, Instant};
use holdfast_session::Refusal;

use super::check_version;
use crate::clients::gate::ClientGate;
use crate::cx::Cx;
use crate::io::Severity;

/// In each period, a member warns once about each queue, and about so many queues.
const MAX_WARNINGS: usize = 100;
const WARNING_PERIOD: Duration = Duration::from_secs(3600);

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

/// Warns of queues that drop their dead letters because their clients lack the permissions.
#[derive(Default)]
pub(in crate::clients) struct MissingDlqWarnings {
    warned: BTreeSet<QueueId>,
    period_ends: Instant,
}

impl MissingDlqWarnings {
    /// Called when [`command`] has returned none.
    pub(in crate::clients) fn check(&mut self, name: &str, gate: ClientGate<'_>, cx: &mut Cx) {
        let (meta, vhost) = (gate.meta, gate.vhost());
        let Some(&queue) = meta.vhost(vhost).and_then(|it| it.queues.get(name)) else { return };
        if !meta.may_get_default_dlq(queue) {
            return;
        }
        if cx.now >= self.period_ends {
            *self = Self { warned: BTreeSet::new(), period_ends: cx.now + WARNING_PERIOD };
        }
        if self.warned.len() < MAX_WARNINGS && meta.dead_letter_target(queue).is_none() && self.warned.insert(queue) {
            let text = format!(
                "queue '{name}' in vhost '{vhost}' drops poison and expired messages, because none of its JMS clients \
                 so far may turn on {DEFAULT_DLQ}: give its consumers write access to '{DEFAULT_DLQ}', or set a \
                 dead-letter exchange in a policy"
            );
            cx.event(Severity::Warning, text);
        }
    }
}
