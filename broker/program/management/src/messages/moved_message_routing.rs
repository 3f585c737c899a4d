//! Chooses the exchange and routing key of a message that the management API moves to another queue.
//!
//! Usually the message goes through the default exchange, with the queue's name as its key. But MQTT and STOMP clients
//! see the key as the topic, and Kafka clients as the record's key, so for them the original key is kept.

use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ShortStr};
use holdfast_engine::admin::{ImportedObject, ManagementAction};
use holdfast_engine::{Move, Purpose};
use holdfast_machines::meta::{QueueKindRules, TOPICS_EXCHANGE};

use crate::Management;
use crate::messages::amqp_session::{AmqpSession, Content};
use crate::messages::move_in_batches::{Destination, PublishOutcome, UnackedMessage};
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;

/// The address that a message must have in this queue, if MQTT clients read it.
pub(super) fn for_mqtt(queue: &str, taken: &UnackedMessage, headers: &FieldTable) -> Option<Destination> {
    if !QueueKindRules::of(queue).has_topics_as_keys {
        return None;
    }
    let routing_key = key_before_death(queue, headers).unwrap_or_else(|| taken.routing_key.clone());
    Some(Destination { exchange: TOPICS_EXCHANGE.to_owned(), routing_key })
}

/// A queue may give its dead letters another key.
fn key_before_death(queue: &str, headers: &FieldTable) -> Option<ShortStr> {
    let FieldValue::Array(deaths) = headers.get("x-death")? else { return None };
    deaths.iter().find_map(|death| {
        let FieldValue::Table(death) = death else { return None };
        death.get("queue").filter(|name| name.as_text() == Some(queue))?;
        let FieldValue::Array(keys) = death.get("routing-keys")? else { return None };
        keys.iter().next()?.as_text().map(ShortStr::truncated)
    })
}

/// Opens the sessions of a move, and stores the messages that keep their addresses.
pub(super) struct Mover<'a> {
    pub management: &'a Management,
    pub caller: &'a Caller,
    pub vhost: &'a str,
    pub takes_any_user_id: bool,
    /// The last queue that has got such messages, and the session for it.
    pub into: Option<(String, AmqpSession)>,
}

impl Mover<'_> {
    pub(super) async fn open(&self, into: Option<&str>) -> Result<AmqpSession, Refusal> {
        let purpose = Purpose::Move(Move { takes_any_user_id: self.takes_any_user_id, into: into.map(str::to_owned) });
        let mut session = AmqpSession::open_with(self.management, self.caller, self.vhost, purpose).await?;
        session.call(Method::ConfirmSelect { no_wait: false }).await?;
        Ok(session)
    }

    pub(super) async fn store(
        &mut self,
        queue: &str,
        messages: &[(Destination, Content)],
    ) -> Result<Vec<PublishOutcome>, Refusal> {
        let mut session = match self.into.take_if(|(last, _)| last == queue) {
            Some((_, session)) => session,
            None => {
                self.close().await?;
                self.open(Some(queue)).await?
            }
        };
        let mut fates = session.store_all(messages).await?;
        // The first retained message creates their queue. The attempt has shown that the caller may publish one.
        if QueueKindRules::of(queue).is_declared_by_first_message
            && fates.iter().all(|fate| *fate == PublishOutcome::Unroutable)
        {
            let what = ImportedObject::Queue {
                name: queue.to_owned(),
                durable: true,
                auto_delete: false,
                arguments: Default::default(),
            };
            self.management.change(ManagementAction::Declare { vhost: self.vhost.to_owned(), what }).await?;
            fates = session.store_all(messages).await?;
        }
        self.into = Some((queue.to_owned(), session));
        Ok(fates)
    }

    pub(super) async fn close(&mut self) -> Result<(), Refusal> {
        match self.into.take() {
            Some((_, session)) => session.close().await,
            None => Ok(()),
        }
    }
}
