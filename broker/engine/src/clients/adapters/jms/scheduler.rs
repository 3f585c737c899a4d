//! Diverts a message with a delivery delay to its virtual host's queue for such messages.
//!
//! The message passes the gate for its real destination, and keeps that exchange and routing key. When it is due, the
//! queue's leader routes it by them, as it does for a delayed exchange.

use holdfast_access::{Operation, Resource};
use holdfast_amqp_codec::{FieldTable, FieldValue, ReplyCode};
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{MetaCommand, SCHEDULED_QUEUE, TOPICS_EXCHANGE};
use holdfast_session::jms::SCHEDULED_HEADER;
use holdfast_session::{Publish, Refusal};

use super::check_version;
use crate::amqp::reply_address::REPLY_QUEUE;
use crate::clients::gate::ClientGate;
use crate::cluster::Cluster;

fn queue_of(gate: ClientGate<'_>) -> Option<QueueId> {
    gate.meta.vhost(gate.vhost())?.queues.get(SCHEDULED_QUEUE).copied()
}

/// The command that creates the queue, if it is missing and the user may send to queues or topics. Otherwise the publish
/// gets the error.
pub(super) fn declaration(gate: ClientGate<'_>, cluster: &Cluster) -> Option<MetaCommand> {
    let may_publish = |exchange| gate.allows(Operation::Publish, Resource::Exchange(exchange));
    let is_needed = queue_of(gate).is_none()
        && check_version("delays", gate.meta).is_ok()
        && (may_publish("") || may_publish(TOPICS_EXCHANGE));
    is_needed.then(|| MetaCommand::DeclareQueueElsewhere {
        silent: cluster.member_view().silent_members(),
        vhost: gate.vhost().to_owned(),
        name: SCHEDULED_QUEUE.to_owned(),
        auto_delete: false,
        arguments: Default::default(),
        session: gate.client.id,
    })
}

/// Replaces the queues that the router has `found`, if an adapter has marked the message.
pub(in crate::clients) fn divert(
    publish: &Publish,
    headers: Option<&FieldTable>,
    gate: ClientGate<'_>,
    found: &mut Vec<QueueId>,
) -> Result<(), Refusal> {
    let is_marked = |headers: &FieldTable| headers.get(SCHEDULED_HEADER) == Some(FieldValue::Bool(true));
    if gate.client.session.has_own_channels() || !headers.is_some_and(is_marked) {
        return Ok(());
    }
    check_version("delivery delays", gate.meta)?;
    if publish.exchange.is_empty() && publish.routing_key.as_str().starts_with(REPLY_QUEUE) {
        return Err(Refusal::new(ReplyCode::PreconditionFailed, "a direct reply cannot be delayed: send it later"));
    }
    // The sender must learn now that its queue is missing. A topic may get subscribers during the delay.
    if found.is_empty() && publish.mandatory {
        return Ok(());
    }
    let queue = queue_of(gate).ok_or_else(|| {
        let text =
            format!("no queue '{SCHEDULED_QUEUE}': the first delay needs write access to amq.default or amq.topic");
        Refusal::new(ReplyCode::NotFound, text)
    })?;
    found.clear();
    found.push(queue);
    Ok(())
}
