//! Finds the queues and topics that a client's destination stands for, and creates and deletes them.

use holdfast_amqp_codec::{Method, ShortStr};
use holdfast_session::adapter::Session;
use holdfast_session::adapter::amqp1_links::LinkCall;
use holdfast_session::adapter::temporary_queues::TEMPORARY_PREFIX;
use holdfast_session::jms::{self, Destinations, Kind};

use crate::codec::{Destination, DestinationChange, DestinationInfo, DestinationKind, RemoveSubscription};
use crate::connection::{CONTROL_CHANNEL, Continuation, OpenWire, Progress};
use crate::error::{Class, JmsError, required, unsupported};

/// For a temporary queue, the result has its JMS name, which is not that of a queue.
pub(crate) fn parts_of(destination: &Destination) -> Result<Destinations, JmsError> {
    let kind = match destination.kind {
        DestinationKind::Queue | DestinationKind::TemporaryQueue => Kind::Queue,
        DestinationKind::Topic | DestinationKind::TemporaryTopic => Kind::Topic,
    };
    let parts = Destinations::parse(destination.name(), kind).map_err(|it| Class::InvalidDestination.error(it.text))?;
    if destination.is_temporary() && parts.all.iter().any(|part| part.name != destination.name()) {
        return Err(unsupported("lists of temporary destinations", "use each by itself"));
    }
    Ok(parts)
}

/// False for the reply queues of other protocols, which end with their requesters and must not be created again.
pub(crate) fn is_lasting_queue(part: &jms::Destination) -> bool {
    let reply_queues = ["amq.gen-", "amq.rabbitmq.reply-to.", TEMPORARY_PREFIX];
    part.kind == Kind::Queue && !reply_queues.iter().any(|prefix| part.name.as_str().starts_with(prefix))
}

/// Checks the permission to send, and then creates what is missing.
pub(crate) fn prepare_for_sends(destination: &Destination, parts: &Destinations, session: &mut Session) {
    for part in &parts.all {
        session.call(CONTROL_CHANNEL, LinkCall::CheckExchange(part.exchange()));
        if is_lasting_queue(part) && !destination.is_temporary() {
            part.prepare(CONTROL_CHANNEL, session);
        }
    }
}

pub(crate) fn delete_unused(queue: ShortStr, session: &mut Session) {
    session.send(CONTROL_CHANNEL, Method::QueueDelete { queue, if_unused: true, if_empty: false, no_wait: false });
}

impl OpenWire {
    pub(crate) fn change_destination(
        &mut self,
        info: DestinationInfo,
        session: &mut Session,
    ) -> Result<Progress, JmsError> {
        let destination = required("destination", info.destination)?;
        let parts = parts_of(&destination)?;
        match info.change {
            DestinationChange::Add if destination.is_temporary() => {
                self.temporary.declare(&destination, session)?;
                return Ok(self.wait_for(CONTROL_CHANNEL, Continuation::AddTemporary(destination)));
            }
            DestinationChange::Remove if destination.is_temporary() => {
                self.orphan_consumers(&destination, session);
                self.temporary.delete(&destination, session);
            }
            DestinationChange::Add => parts.all.iter().for_each(|part| part.prepare(CONTROL_CHANNEL, session)),
            // A topic is only a routing key, so there is nothing to delete.
            DestinationChange::Remove => {
                parts.of_kind(Kind::Queue).for_each(|queue| delete_unused(queue.name.clone(), session))
            }
        }
        Ok(self.wait_for(CONTROL_CHANNEL, Continuation::Respond))
    }

    /// The command names a client id too, but a connection may only end its own subscriptions.
    pub(crate) fn find_subscription(
        &mut self,
        info: &RemoveSubscription,
        session: &mut Session,
    ) -> Result<Progress, JmsError> {
        let queue = jms::durable_queue(self.client.client_id.as_str(), required("name", info.name.as_deref())?)?;
        session.call(CONTROL_CHANNEL, LinkCall::Describe(queue.clone()));
        Ok(self.wait_for(CONTROL_CHANNEL, Continuation::DeleteSubscription(queue)))
    }

    pub(crate) fn delete_subscription(&mut self, queue: ShortStr, session: &mut Session) -> Result<Progress, JmsError> {
        if !self.has_found_queue {
            return Err(Class::InvalidDestination.error(format!("there is no durable subscription '{queue}'")));
        }
        delete_unused(queue, session);
        Ok(self.wait_for(CONTROL_CHANNEL, Continuation::Respond))
    }
}
