//! Handles local transactions, and acknowledgements in and outside them.
//!
//! A transaction is held here until its commit, so a rollback or a lost connection has nothing to undo. A commit first
//! stores the sends, through a channel in `tx` mode, and then acknowledges. A crash between the two repeats messages,
//! and loses none.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_amqp_codec::Method;
use holdfast_session::adapter::{Message, Routing, Session};
use holdfast_session::{Outcome, jms};

use crate::codec::{Ack, AckKind, Header, TransactionId, TransactionInfo, TransactionStep};
use crate::connection::{FIRST_FREE_CHANNEL, OpenWire, Progress, consumer_lost};
use crate::error::{Class, JmsError, required, unsupported};
use crate::producers::{addressed, unmarked_routing};
use crate::replay::{Replay, Sends};
use crate::unacked::{DELIVERY_BYTES, Delivery};

/// Each JMS session has at most one.
const MAX_OPEN: usize = 4096;
/// With so many running commits, no more input is read.
const MAX_COMMITS: usize = 128;
const TRANSACTION_BYTES: usize = 512;

/// Deliveries, by the channel of their consumer.
type Acknowledged = BTreeMap<u16, Vec<Delivery>>;

#[derive(Debug, Default)]
struct Transaction {
    /// The number of the command that has begun it.
    begun_by: i32,
    tried_sends: Sends,
    sends: Vec<(Message, Routing)>,
    acknowledged: Acknowledged,
    /// Its commit gets this error.
    failure: Option<JmsError>,
    bytes: usize,
}

#[derive(Debug, Default)]
struct Commit {
    request: Header,
    /// The channel that stores its sends, until it has.
    storing: Option<u16>,
    /// What it has yet to settle.
    acknowledged: Acknowledged,
    /// The channels whose settlements are not durable yet.
    settling: BTreeSet<u16>,
    failure: Option<JmsError>,
}

#[derive(Debug, Default)]
pub(crate) struct Transactions {
    open: BTreeMap<i64, Transaction>,
    /// The sum over `open`.
    bytes: usize,
    /// An acknowledgement that wants a response counts as a commit without sends.
    commits: Vec<Commit>,
    /// They are in `tx` mode.
    idle_channels: Vec<u16>,
}

fn no_xa() -> JmsError {
    unsupported("XA transactions", "use local transactions")
}

pub(crate) fn local_transaction(id: &TransactionId) -> Result<i64, JmsError> {
    if let TransactionId::Local(local) = id { Ok(local.value) } else { Err(no_xa()) }
}

fn not_begun(id: i64) -> JmsError {
    Class::RolledBack.error(format!("the transaction {id} has not begun on this connection: repeat its work"))
}

impl Commit {
    /// Any call of a channel ends only when its earlier settlements are durable.
    fn wait_for_settlements(&mut self, channel: u16, session: &mut Session) {
        session.set_prefetch(channel, 0);
        self.settling.insert(channel);
    }

    /// Returns true once it has ended.
    fn advance(&mut self, idle_channels: &mut Vec<u16>, session: &mut Session) -> bool {
        idle_channels.extend(self.storing.take_if(|channel| !session.is_waiting(*channel)));
        if self.storing.is_some() {
            return false;
        }
        while self.failure.is_none()
            && let Some((channel, deliveries)) = self.acknowledged.pop_first()
        {
            deliveries.iter().for_each(|it| session.settle(channel, it.tag, Outcome::Ack));
            self.wait_for_settlements(channel, session);
        }
        self.settling.retain(|channel| session.is_waiting(*channel));
        self.settling.is_empty()
    }
}

impl Transactions {
    pub fn size_bytes(&self) -> usize {
        self.bytes + self.open.len() * TRANSACTION_BYTES
    }

    pub fn is_committing(&self) -> bool {
        !self.commits.is_empty()
    }

    pub fn is_busy(&self) -> bool {
        self.commits.len() >= MAX_COMMITS
    }

    pub fn is_settling(&self, channel: u16) -> bool {
        self.commits.iter().any(|it| it.acknowledged.contains_key(&channel) || it.settling.contains(&channel))
    }

    pub fn fail(&mut self, id: i64, error: JmsError) {
        if let Some(transaction) = self.open.get_mut(&id) {
            transaction.failure.get_or_insert(error);
            transaction.sends = Vec::new();
            self.bytes -= std::mem::take(&mut transaction.bytes);
        }
    }

    pub fn note_send(&mut self, id: i64, sends: Sends) {
        if let Some(transaction) = self.open.get_mut(&id) {
            transaction.tried_sends = sends;
        }
    }

    pub fn discard_open(&mut self) {
        (self.open, self.bytes) = Default::default();
    }

    fn fail_if_acks_are_lost(&mut self, id: i64, commit: &Header, replay: &Replay) {
        let Some(it) = self.open.get(&id).filter(|it| it.acknowledged.is_empty()) else { return };
        if replay.may_have_lost_acks(it.tried_sends, it.begun_by, commit.id) {
            let text = "a failover may have lost the transaction's acknowledgements: repeat its work";
            self.fail(id, Class::RolledBack.error(text));
        }
    }

    pub fn fail_all(&mut self, error: &JmsError) {
        for id in self.open.keys().copied().collect::<Vec<_>>() {
            self.fail(id, error.clone());
        }
    }

    pub fn fail_commit(&mut self, channel: u16, error: JmsError) {
        if let Some(commit) = self.commits.iter_mut().find(|it| it.storing == Some(channel)) {
            commit.failure.get_or_insert(error);
        }
    }

    pub fn channel_failed(&mut self, channel: u16, error: JmsError) {
        self.fail_commit(channel, error);
        self.commits.iter_mut().for_each(|commit| _ = commit.storing.take_if(|it| *it == channel));
        self.idle_channels.retain(|it| *it != channel);
    }

    /// The consumer's messages return to their queue, so no commit may claim to have consumed them.
    pub fn consumer_closed(&mut self, channel: u16) {
        for transaction in self.open.values_mut() {
            if transaction.acknowledged.remove(&channel).is_some() {
                transaction.failure = Some(Class::RolledBack.error("a consumer was closed before the commit"));
            }
        }
    }

    fn grow(&mut self, id: i64, bytes: usize) -> Result<&mut Transaction, JmsError> {
        let transaction = self.open.get_mut(&id).ok_or_else(|| not_begun(id))?;
        transaction.bytes += bytes;
        self.bytes += bytes;
        Ok(transaction)
    }

    pub fn add_send(
        &mut self,
        id: i64,
        message: &Message,
        targets: &[jms::Destination],
        session: &Session,
    ) -> Result<(), JmsError> {
        let bytes = targets.iter().map(|to| message.size_bytes() + to.name.as_bytes().len()).sum();
        let max = session.config().assembly_max_bytes / 2;
        if self.bytes + bytes > max {
            let text = format!("the open transactions of a connection may take {} MiB: commit more often", max >> 20);
            return Err(Class::ResourceAllocation.error(text));
        }
        // The copy does not keep the receive buffer in memory.
        let message = Message { body: Bytes::copy_from_slice(&message.body), ..message.clone() };
        self.grow(id, bytes)?.sends.extend(targets.iter().map(|to| (addressed(&message, to), unmarked_routing(to))));
        Ok(())
    }

    fn end(&mut self, id: i64) -> Option<Transaction> {
        self.open.remove(&id).inspect(|transaction| self.bytes -= transaction.bytes)
    }

    /// Returns the channel, unless there is nothing to store.
    fn store(&mut self, sends: Vec<(Message, Routing)>, session: &mut Session) -> Result<Option<u16>, JmsError> {
        if sends.is_empty() {
            return Ok(None);
        }
        let channel = match self.idle_channels.pop() {
            Some(channel) => channel,
            None => session.free_channel(FIRST_FREE_CHANNEL).inspect(|new| session.send(*new, Method::TxSelect {}))?,
        };
        sends.into_iter().for_each(|(message, routing)| session.publish_with(channel, message, routing));
        session.send(channel, Method::TxCommit {});
        Ok(Some(channel))
    }

    fn commit(&mut self, id: i64, request: Header, session: &mut Session) -> Result<(), JmsError> {
        let Transaction { sends, acknowledged, failure, .. } = self.end(id).ok_or_else(|| not_begun(id))?;
        let mut commit = Commit { request, acknowledged, ..Commit::default() };
        match failure.map_or_else(|| self.store(sends, session), Err) {
            Ok(channel) => commit.storing = channel,
            Err(error) => commit.failure = Some(Class::RolledBack.error(error.text)),
        }
        self.commits.push(commit);
        Ok(())
    }
}

impl OpenWire {
    pub(crate) fn transact(&mut self, info: &TransactionInfo, session: &mut Session) -> Result<Progress, JmsError> {
        // Only XA's recovery names no transaction.
        let id = local_transaction(info.id.as_ref().ok_or_else(no_xa)?)?;
        match info.step {
            TransactionStep::Begin if self.transactions.open.len() >= MAX_OPEN => {
                let text = format!("a connection has at most {MAX_OPEN} open transactions: use several connections");
                return Err(Class::ResourceAllocation.error(text));
            }
            TransactionStep::Begin => self.transactions.open.entry(id).or_default().begun_by = info.header.id,
            TransactionStep::Commit => {
                if let Some(replay) = &self.replay {
                    self.transactions.fail_if_acks_are_lost(id, &info.header, replay);
                }
                self.transactions.commit(id, info.header.clone(), session)?;
                return Ok(Progress::Overlaps);
            }
            TransactionStep::Rollback => {
                let acknowledged = self.transactions.end(id).unwrap_or_default().acknowledged;
                self.unacknowledge(acknowledged);
            }
            _ => return Err(no_xa()),
        }
        Ok(Progress::Done)
    }

    /// The messages stay with their consumers, since the client redelivers them itself.
    fn unacknowledge(&mut self, acknowledged: Acknowledged) {
        for (channel, deliveries) in acknowledged {
            if let Some(consumer) = self.consumers.change(channel) {
                deliveries.into_iter().for_each(|delivery| consumer.unacked.restore(delivery));
            }
        }
    }

    pub(crate) fn advance_commits(&mut self, session: &mut Session) {
        let Transactions { commits, idle_channels, .. } = &mut self.transactions;
        let ended: Vec<Commit> = commits.extract_if(.., |commit| commit.advance(idle_channels, session)).collect();
        for Commit { request, acknowledged, failure, .. } in ended {
            self.unacknowledge(acknowledged);
            self.respond(request, failure.map_or(Ok(()), Err), session);
        }
    }

    pub(crate) fn acknowledge(&mut self, ack: &Ack, session: &mut Session) -> Result<Progress, JmsError> {
        let transaction = ack.transaction.as_ref().map(local_transaction).transpose()?;
        let id = required("consumer id", ack.consumer.as_ref())?;
        self.consumers.reopen_hidden_pull(ack);
        let found = self.consumers.channel_of(id).and_then(|it| Some((it, self.consumers.change(it)?)));
        let Some((channel, consumer)) = found else {
            let is_harmless = self.temporary.is_watcher(id) || ack.kind == AckKind::Delivered;
            return if is_harmless { Ok(Progress::Done) } else { self.unmatched(ack, transaction) };
        };
        // The search for an acknowledgement counts with the next one, whichever way it has ended.
        session.turn().spend_bytes(consumer.unacked.take_searched_bytes());
        let outcome = match ack.kind {
            _ if consumer.browser.is_some() => {
                consumer.unacked.free_prefetch_through(required("message id", ack.last.as_ref())?.broker_sequence);
                return Ok(Progress::Done);
            }
            AckKind::Delivered => {
                consumer.unacked.delivered(ack);
                return Ok(Progress::Done);
            }
            AckKind::Redelivered => return Ok(Progress::Done),
            AckKind::Consumed | AckKind::Individual | AckKind::Unmatched => Outcome::Ack,
            AckKind::Poison | AckKind::Expired => Outcome::Reject,
        };
        let transaction = transaction.filter(|_| outcome == Outcome::Ack);
        if let Some(unknown) = transaction.filter(|id| !self.transactions.open.contains_key(id)) {
            return Err(not_begun(unknown));
        }
        let Some(deliveries) = consumer.unacked.take(ack) else { return self.unmatched(ack, transaction) };
        if let Some(id) = transaction {
            let open = self.transactions.grow(id, deliveries.len() * DELIVERY_BYTES)?;
            open.acknowledged.entry(channel).or_default().extend(deliveries);
            return Ok(Progress::Done);
        }
        deliveries.iter().for_each(|it| session.settle(channel, it.tag, outcome));
        if ack.header.wants_response {
            let mut commit = Commit { request: ack.header.clone(), ..Commit::default() };
            commit.wait_for_settlements(channel, session);
            self.transactions.commits.push(commit);
        }
        Ok(Progress::Overlaps)
    }

    /// Such an acknowledgement is normal after a failover, and its messages are delivered again. But a client that
    /// relies on the result must not be told that they are gone.
    fn unmatched(&mut self, ack: &Ack, transaction: Option<i64>) -> Result<Progress, JmsError> {
        let text =
            "an acknowledgement does not match this connection's deliveries, so its messages stay in their queue";
        let has_consumer = ack.consumer.as_ref().is_some_and(|id| self.consumers.channel_of(id).is_some());
        let is_unexpected = has_consumer && !self.client.is_reconnect && ack.count > 1;
        // A client keeps the messages of a failed acknowledgement in each later one, until it fails over. So one message
        // from its last connection would fail them all.
        if self.client.is_reconnect && ack.header.wants_response && self.consumers.has_delivered_last(ack) {
            self.ending = Some(consumer_lost("it acknowledges messages of an earlier connection"));
        }
        match transaction {
            Some(id) => self.transactions.fail(id, Class::RolledBack.error(text)),
            None if ack.header.wants_response || is_unexpected => return Err(Class::General.error(text)),
            None => {}
        }
        Ok(Progress::Done)
    }
}
