//! Sessions in which the management API moves messages. A moved message was published before, so its `CC` header makes
//! no copies again, and its `user_id` was checked then. Other clients cannot open such a session.

use holdfast_amqp_codec::{FieldValue, ReplyCode};
use holdfast_queue::Publication;
use holdfast_queue::meta::{InternalQueue, MetaMachine, Permission, QueueOperation, TOPICS_EXCHANGE};
use holdfast_session::Refusal;

use crate::amqp::arguments::refusal_of;
use crate::clients::INTERNAL_PEER;
use crate::clients::copies::Target;
use crate::clients::endpoint::Endpoint;
use crate::clients::mqtt::{check_topic, copies_for};
use crate::clients::sessions::Client;
use crate::protocol::groups::group_of;

/// The client property that marks such a session. It is true if the messages may have any `user_id`.
pub const MOVES_MESSAGES: &str = "x-holdfast-moves";
/// With this client property, all messages go to the queue that it names, whatever their exchanges and routing keys.
pub const MOVES_INTO: &str = "x-holdfast-moves-into";

impl Client {
    fn mark_of_move(&self) -> Option<FieldValue> {
        self.session.client_properties().filter(|_| self.endpoint.peer == INTERNAL_PEER)?.get(MOVES_MESSAGES)
    }

    pub(super) fn moves_into(&self) -> Option<String> {
        self.mark_of_move()?;
        self.session.client_properties()?.get(MOVES_INTO)?.to_plain_text()
    }

    pub(super) fn moves_messages(&self) -> bool {
        self.mark_of_move().is_some()
    }

    pub(super) fn moves_messages_of_others(&self) -> bool {
        self.mark_of_move() == Some(FieldValue::Bool(true))
    }
}

/// Checks a message with this routing key for the queue of [`MOVES_INTO`]. `None` if it is unroutable.
pub(super) fn target_of_move(
    name: &str,
    key: &[u8],
    by: &Endpoint,
    meta: &MetaMachine,
) -> Result<Option<Target>, Refusal> {
    let Endpoint { identity, vhost, .. } = by;
    if !identity.may(meta, vhost, Permission::Write, "") {
        let text = format!("write access to exchange '' in vhost '{vhost}' refused for user '{}'", identity.name);
        return Err(Refusal::new(ReplyCode::AccessRefused, text));
    }
    identity.check_internal_queue(meta, vhost, QueueOperation::MoveInto, name).map_err(refusal_of)?;
    let routes = |exchange, key| {
        let (routing_keys, mut queues) = (&[key][..], Vec::new());
        let publication = Publication {
            vhost,
            exchange,
            routing_keys,
            headers: &Default::default,
            property: &|_| None,
            draw: 0,
            by_broker: false,
        };
        meta.router().route(&publication, &mut queues).map(|_| queues).unwrap_or_default()
    };
    let (kind, named) = (InternalQueue::named(name), routes("", name.as_bytes()).pop());
    let queue = match kind {
        Some(InternalQueue::Retained) => {
            check_topic(by, Permission::Write, key, meta)?;
            meta.retained_queue(vhost)
        }
        Some(InternalQueue::MqttSession) => {
            check_topic(by, Permission::Write, key, meta)?;
            // A session discards what none of its subscriptions matches.
            named.filter(|queue| routes(TOPICS_EXCHANGE, key).contains(queue))
        }
        _ => named,
    };
    Ok(queue.and_then(|queue| {
        let may_refuse = kind == Some(InternalQueue::Retained) || meta.refuses_publishes(queue);
        Some(Target { queue, group: group_of(meta, queue)?, copies: copies_for(queue, meta), may_refuse })
    }))
}
