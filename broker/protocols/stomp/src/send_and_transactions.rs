//! Handles STOMP `SEND` frames and transactions.
//!
//! A commit publishes through a channel in `tx` mode, and settles once that is durable.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_amqp_codec::{Method, ReplyCode, ShortStr};
use holdfast_session::adapter::amqp1_links::{Declaration, LinkCall};
use holdfast_session::adapter::{Message, Routing, Session};
use holdfast_session::{Refusal, jms};

use crate::activemq::expiration_of;
use crate::connection::{COMMIT_CHANNEL, Continuation, PUBLISH_CHANNEL, Stomp};
use crate::destination::{Destination, TEMP_QUEUE};
use crate::frame::{Frame, invalid};
use crate::headers::{properties_of, queue_arguments};
use crate::subscriptions::Settlement;

/// A connection that uses more queues declares some of them again.
const MAX_DECLARED: usize = 256;

/// A `/queue` destination that this connection has used.
#[derive(Debug)]
pub(crate) struct Declared {
    declaration: Declaration,
    /// When the queue was last known to exist. Frames that arrive together share one check.
    checked_us: u64,
}

/// What the client has sent since `BEGIN`. It is held here, so `ABORT` has nothing to undo.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    messages: Vec<(Message, Routing)>,
    /// Its `/queue` destinations, which may expire before the commit.
    queues: BTreeMap<String, Declaration>,
    /// The same by ActiveMQ's conventions.
    jms_destinations: Vec<jms::Destination>,
    pub settlements: Vec<Settlement>,
    /// Its part of the connection's `transaction_bytes`.
    bytes: usize,
}

fn unknown(id: &str) -> Refusal {
    invalid(format!("the transaction {id:?} has not begun"))
}

pub(crate) fn declare(Declaration { name, exclusive, auto_delete, arguments }: Declaration) -> Method {
    Method::QueueDeclare {
        queue: name,
        passive: false,
        durable: true,
        exclusive,
        auto_delete,
        no_wait: false,
        arguments,
    }
}

impl Stomp {
    /// Runs twice for a frame that names a new `/temp-queue`, since the engine chooses that queue's name.
    pub(crate) fn send(&mut self, frame: Frame, session: &mut Session) -> Result<(), Refusal> {
        let (destination, mut properties) = (Destination::of(&frame, session)?, properties_of(&frame)?);
        if let Some(id) = frame.get("reply-to").filter(|to| to.starts_with(TEMP_QUEUE)) {
            properties.reply_to = self.reply_queue(id, session)?;
            if properties.reply_to.is_none() {
                self.continuation = Some(Continuation::Send(frame));
                return Ok(());
            }
        }
        let now_ms = self.epoch_ms + (session.now_us() / 1000).cast_signed();
        if std::mem::replace(&mut self.prepared_us, session.now_us()) != session.now_us() {
            self.prepared.clear();
        }
        let names_queue = matches!(destination, Destination::Queue(_));
        let (exchange, routing_key, routing) = match destination {
            Destination::Jms(named) => {
                properties.expiration = properties.expiration.or(expiration_of(&frame, now_ms)?);
                let message =
                    Message { properties: properties.encode(), body: frame.body.clone(), ..Message::default() };
                let message = self.with_delay(message, &frame, now_ms, session)?;
                return self.send_to_each(&named.all, &message, &frame, session);
            }
            // The queue may be deleted just after the check. The client must then get an error, not a receipt.
            Destination::Queue(queue) => (ShortStr::EMPTY, queue, Routing::Mandatory),
            Destination::ExistingQueue(queue) => (ShortStr::EMPTY, queue, Routing::Plain),
            Destination::Exchange { name, key } => (name, key, Routing::Plain),
        };
        let message = Message { exchange, routing_key, properties: properties.encode(), body: frame.body.clone() };
        let message = self.with_delay(message, &frame, now_ms, session)?;
        if names_queue {
            self.ensure_queue(&message.routing_key, &frame, session)?;
        }
        self.publish(message, routing, &frame, session)
    }

    fn with_delay(
        &mut self,
        mut message: Message,
        frame: &Frame,
        now_ms: i64,
        session: &mut Session,
    ) -> Result<Message, Refusal> {
        if frame.headers.iter().any(|(name, _)| jms::is_scheduling(name)) && jms::schedule(&mut message, now_ms)? {
            self.prepared.scheduler(PUBLISH_CHANNEL, session);
            self.awaited.push(PUBLISH_CHANNEL);
        }
        Ok(message)
    }

    /// The receipt goes with the last copy, and so covers all.
    fn send_to_each(
        &mut self,
        all: &[jms::Destination],
        message: &Message,
        frame: &Frame,
        session: &mut Session,
    ) -> Result<(), Refusal> {
        all.iter().for_each(|to| self.prepared.destination(to, PUBLISH_CHANNEL, session));
        self.awaited.push(PUBLISH_CHANNEL);
        if let Some(id) = frame.get("transaction") {
            self.grow_transaction(id, size_of_val(all), session)?.jms_destinations.extend_from_slice(all);
        }
        let mut receipt = self.receipt.take();
        for (at, to) in all.iter().enumerate() {
            self.receipt = receipt.take_if(|_| at + 1 == all.len());
            let routing = if to.kind == jms::Kind::Queue { Routing::Mandatory } else { Routing::Plain };
            let copy = Message { exchange: to.exchange(), routing_key: to.name.clone(), ..message.clone() };
            self.publish(copy, routing, frame, session)?;
        }
        Ok(())
    }

    fn publish(
        &mut self,
        message: Message,
        routing: Routing,
        frame: &Frame,
        session: &mut Session,
    ) -> Result<(), Refusal> {
        match frame.get("transaction") {
            // The receipt goes with the publish, so the next frame need not wait for the confirm.
            None => self.publisher.publish(message, routing, self.receipt.take(), session),
            Some(id) => {
                let transaction = self.grow_transaction(id, message.size_bytes(), session)?;
                // The copy does not keep the receive buffer in memory.
                transaction
                    .messages
                    .push((Message { body: Bytes::copy_from_slice(&message.body), ..message }, routing));
            }
        }
        Ok(())
    }

    /// Declares a queue at its first use, and again if it has expired or was deleted since.
    fn ensure_queue(&mut self, queue: &ShortStr, frame: &Frame, session: &mut Session) -> Result<(), Refusal> {
        match self.declared.get_mut(queue.as_str()) {
            Some(known) if known.checked_us == session.now_us() => {}
            Some(known) => {
                known.checked_us = session.now_us();
                session.call(PUBLISH_CHANNEL, LinkCall::EnsureDeclared(known.declaration.clone().into()));
            }
            None => session.send(PUBLISH_CHANNEL, declare(self.declaration(queue, frame, session)?)),
        }
        self.awaited.push(PUBLISH_CHANNEL);
        if let Some(id) = frame.get("transaction")
            && self.transactions.get(id).is_some_and(|open| !open.queues.contains_key(queue.as_str()))
        {
            let declaration = self.declaration(queue, frame, session)?;
            let bytes = size_of::<Declaration>() + queue.as_bytes().len() + declaration.arguments.as_bytes().len();
            self.grow_transaction(id, bytes, session)?.queues.insert(queue.to_string(), declaration);
        }
        Ok(())
    }

    /// The first frame that names a queue decides its arguments.
    pub(crate) fn declaration(
        &mut self,
        queue: &ShortStr,
        frame: &Frame,
        session: &Session,
    ) -> Result<Declaration, Refusal> {
        if let Some(known) = self.declared.get(queue.as_str()) {
            return Ok(known.declaration.clone());
        }
        let declaration = Declaration {
            name: queue.clone(),
            exclusive: frame.parsed("exclusive")?.unwrap_or(false),
            auto_delete: frame.parsed("auto-delete")?.unwrap_or(false),
            arguments: queue_arguments(frame)?,
        };
        if self.declared.len() >= MAX_DECLARED {
            self.declared.pop_last();
        }
        let declared = Declared { declaration: declaration.clone(), checked_us: session.now_us() };
        self.declared.insert(queue.as_str().to_owned(), declared);
        Ok(declaration)
    }

    pub(crate) fn begin(&mut self, frame: &Frame, session: &Session) -> Result<(), Refusal> {
        let id = frame.need("transaction")?;
        if self.transactions.insert(id.to_owned(), Transaction::default()).is_some() {
            return Err(invalid(format!("the transaction {id:?} has begun already")));
        }
        // Empty transactions count too, which limits their number.
        self.grow_transaction(id, id.len() + 2 * size_of::<(String, Transaction)>(), session).map(drop)
    }

    /// Accounts for `bytes` that the caller is about to add to an open transaction.
    pub(crate) fn grow_transaction(
        &mut self,
        id: &str,
        bytes: usize,
        session: &Session,
    ) -> Result<&mut Transaction, Refusal> {
        let transaction = self.transactions.get_mut(id).ok_or_else(|| unknown(id))?;
        transaction.bytes += bytes;
        self.transaction_bytes += bytes;
        let max = session.config().assembly_max_bytes / 2;
        if self.transaction_bytes > max {
            let text = format!("the open transactions of a connection may take {} MiB: commit more often", max >> 20);
            return Err(Refusal::new(ReplyCode::ResourceError, text));
        }
        Ok(transaction)
    }

    /// Removes the transaction that a `COMMIT` or `ABORT` names. Its id may then be used again.
    pub(crate) fn end_transaction(&mut self, frame: &Frame) -> Result<Transaction, Refusal> {
        let id = frame.need("transaction")?;
        let transaction = self.transactions.remove(id).ok_or_else(|| unknown(id))?;
        self.transaction_bytes -= transaction.bytes;
        Ok(transaction)
    }

    /// Publishes come first: a crash before the acknowledgements then repeats a message, and loses none.
    pub(crate) fn commit(&mut self, frame: &Frame, session: &mut Session) -> Result<(), Refusal> {
        let Transaction { messages, queues, jms_destinations, settlements, .. } = self.end_transaction(frame)?;
        // An acknowledgement that cannot succeed fails the commit before anything is published.
        settlements.iter().try_for_each(|settlement| self.subscription_of(settlement).map(drop))?;
        session.send(COMMIT_CHANNEL, Method::TxSelect {});
        for declaration in queues.into_values() {
            session.call(COMMIT_CHANNEL, LinkCall::EnsureDeclared(declaration.into()));
        }
        let mut prepared = jms::Prepared::default();
        jms_destinations.iter().for_each(|to| prepared.destination(to, COMMIT_CHANNEL, session));
        for (message, routing) in messages {
            session.publish_with(COMMIT_CHANNEL, message, routing);
        }
        session.send(COMMIT_CHANNEL, Method::TxCommit {});
        self.awaited.push(COMMIT_CHANNEL);
        self.continuation = Some(Continuation::Settle(settlements));
        Ok(())
    }
}
