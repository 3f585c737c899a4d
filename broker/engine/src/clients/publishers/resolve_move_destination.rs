//! Looks up and checks the destination queue of a message that is being moved through the management API.
//!
//! The lookup is for moves in which the message keeps its original routing key.

use holdfast_access::{Operation, Permit, Resource};
use holdfast_machines::meta::{InternalQueue, MetaMachine};
use holdfast_machines::{Machine, MachineVersion, Publication};
use holdfast_session::Refusal;

use crate::clients::adapters::mqtt::copies_for;
use crate::clients::commands::min_in_sync_replicas::PublishTarget;
use crate::clients::connections::session_state::Client;
use crate::clients::gate::{ClientGate, route};
use crate::peer_protocol::raft_group_ids::group_of;

/// Whether the client moves messages, and each target queue decides whether it has capacity for them.
pub(super) fn offers_moved_messages(client: &Client, meta: &MetaMachine) -> bool {
    client.endpoint.caller.moving().is_some() && meta.version() >= MachineVersion::MOVES_WITHIN_LIMITS
}

/// Checks a message with this routing key for the queue of [`crate::Move::into`]. `None` if it is unroutable.
pub(super) fn target_of_move(name: &str, key: &[u8], gate: ClientGate<'_>) -> Result<Option<PublishTarget>, Refusal> {
    let (vhost, meta) = (gate.vhost(), gate.meta);
    let by_name = gate.admit(Operation::Publish, Resource::Exchange(""))?;
    let name = gate.admit(Operation::MoveInto, Resource::Queue(name))?.name_for(Operation::MoveInto);
    let routes = |permit: Permit<'_>, key| {
        let (routing_keys, mut queues) = (&[key][..], Vec::new());
        let publication = Publication {
            vhost,
            exchange: permit.name_for(Operation::Publish),
            routing_keys,
            headers: &Default::default,
            property: &|_| None,
            candidate: Default::default(),
            draw: 0,
            by_broker: false,
        };
        route(permit, &publication, meta, &mut queues).map(|_| queues).unwrap_or_default()
    };
    let (kind, named) = (InternalQueue::named(name), routes(by_name, name.as_bytes()).pop());
    let queue = match kind {
        Some(InternalQueue::Retained) => {
            gate.admit(Operation::Publish, Resource::Topic(key))?;
            meta.retained_queue(vhost)
        }
        Some(InternalQueue::MqttSession) => {
            let by_topic = gate.admit(Operation::Publish, Resource::Topic(key))?;
            // A session discards what none of its subscriptions matches.
            named.filter(|queue| routes(by_topic, key).contains(queue))
        }
        _ => named,
    };
    Ok(queue.and_then(|queue| {
        let may_refuse = kind == Some(InternalQueue::Retained)
            || meta.refuses_publishes(queue)
            || offers_moved_messages(gate.client, meta);
        Some(PublishTarget { queue, group: group_of(meta, queue)?, copies: copies_for(queue, meta), may_refuse })
    }))
}
