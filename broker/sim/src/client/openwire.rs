//! Simulated producers and consumers that speak OpenWire, and fail over as ActiveMQ's Java client does.
//!
//! On a new connection, a producer replays the sends that have no response, and its open transaction. The ledger is told
//! of one sending, so a second copy is a duplicate.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use holdfast_openwire::REQUEUED;
use holdfast_openwire::codec::{
    self, Ack, Command, ConnectionInfo, ConsumerId, ConsumerInfo, Destination, DestinationKind, Dispatch, Header,
    JmsMessage, LocalTransactionId, ProducerId, ProducerInfo, Pull, TransactionId, TransactionInfo, TransactionStep,
    WireFormatInfo, frame_size,
};

use super::{Client, Role};
use crate::Violation;
use crate::ledger::{Ledger, MessageId};

/// The clients of the second use transactions.
pub const OPENWIRE_QUEUES: [&str; 2] = ["openwire", "openwire-transacted"];

/// What a response will prove.
enum Awaited {
    Ready,
    /// The message's frame is kept for a replay.
    Send(MessageId, Vec<u8>),
    Commit(Vec<MessageId>),
    Acks,
}

#[derive(Default)]
pub(super) struct OpenWireState {
    input: BytesMut,
    last_command: i32,
    last_sequence: i64,
    awaited: BTreeMap<i32, Awaited>,
    /// The number of ended transactions, which names the open one.
    transaction: i64,
    /// Its sends, with their frames.
    uncommitted: Vec<(MessageId, Vec<u8>)>,
    /// The broker's ids of the messages in `Client::held`.
    buffered: Vec<codec::MessageId>,
    is_pulling: bool,
}

impl Client {
    pub(super) fn speaks_openwire(&self) -> bool {
        OPENWIRE_QUEUES.contains(&self.queue.as_str())
    }

    fn send_command(&mut self, command: &Command) {
        self.outgoing.extend_from_slice(&command.encode());
    }

    fn request(&mut self, awaited: Awaited) -> Header {
        self.openwire.last_command += 1;
        self.openwire.awaited.insert(self.openwire.last_command, awaited);
        Header::request(self.openwire.last_command)
    }

    fn jms_queue(&self) -> Option<Destination> {
        Some(Destination::new(DestinationKind::Queue, &self.queue))
    }

    fn producer_id(&self) -> Option<ProducerId> {
        Some(ProducerId { connection: Some(format!("ID:{}", self.id)), ..Default::default() })
    }

    fn open_transaction(&self) -> Option<TransactionId> {
        let id = LocalTransactionId { value: self.openwire.transaction, connection: None };
        (self.queue == OPENWIRE_QUEUES[1]).then_some(TransactionId::Local(id))
    }

    fn transact(&mut self, step: TransactionStep, header: Header) {
        if let id @ Some(_) = self.open_transaction() {
            self.send_command(&Command::Transaction(TransactionInfo { header, connection: None, id, step }));
        }
    }

    fn end_transaction(&mut self, step: TransactionStep, header: Header) {
        self.transact(step, header);
        self.openwire.transaction += 1;
        self.transact(TransactionStep::Begin, Header::default());
    }

    pub(super) fn greet_in_openwire(&mut self) {
        let state = &mut self.openwire;
        (state.input, state.buffered, state.is_pulling) = Default::default();
        // The result of a commit stays unknown.
        state.awaited.retain(|_, awaited| matches!(awaited, Awaited::Send(..)));
        self.outgoing.clear();
        self.has_confirms = true;
        self.send_command(&Command::WireFormat(WireFormatInfo::plain()));
        self.send_command(&Command::Connection(ConnectionInfo {
            user: Some("guest".into()),
            password: Some("guest".into()),
            has_failover: true,
            is_reconnect: self.connections > 1,
            ..Default::default()
        }));
        let (header, destination) = (self.request(Awaited::Ready), self.jms_queue());
        self.send_command(&match self.role {
            Role::Consumer { prefetch } => {
                let (id, prefetch) = (Some(ConsumerId::default()), prefetch.into());
                Command::Consumer(ConsumerInfo { header, id, destination, prefetch, ..Default::default() }.into())
            }
            _ => Command::Producer(ProducerInfo { header, id: self.producer_id(), destination, ..Default::default() }),
        });
        self.transact(TransactionStep::Begin, Header::default());
        self.openwire.uncommitted.iter().for_each(|(_, frame)| self.outgoing.extend_from_slice(frame));
        for awaited in self.openwire.awaited.values() {
            if let Awaited::Send(_, frame) = awaited {
                self.outgoing.extend_from_slice(frame);
            }
        }
    }

    pub(super) fn publish_in_openwire(&mut self, id: MessageId, body: Bytes) {
        self.openwire.last_sequence += 1;
        let (producer, sequence) = (self.producer_id(), self.openwire.last_sequence);
        let is_transacted = self.open_transaction().is_some();
        let message = JmsMessage {
            header: Header { id: self.openwire.last_command + 1, wants_response: !is_transacted },
            id: Some(codec::MessageId { producer, sequence, ..Default::default() }),
            destination: self.jms_queue(),
            transaction: self.open_transaction(),
            is_persistent: true,
            content: Some(body),
            ..Default::default()
        };
        let frame = Command::Message(message.into()).encode();
        self.outgoing.extend_from_slice(&frame);
        if is_transacted {
            self.openwire.uncommitted.push((id, frame));
        } else {
            self.request(Awaited::Send(id, frame));
        }
    }

    pub(super) fn tick_in_openwire(&mut self, now_us: u64, ledger: &mut Ledger) {
        let is_busy =
            !(self.openwire.awaited.is_empty() && self.openwire.uncommitted.is_empty() && self.held.is_empty());
        self.gave_up = is_busy && !self.draining && self.rng.chance(2);
        // A JMS session does nothing during its commit.
        if self.gave_up || self.openwire.awaited.values().any(|it| matches!(it, Awaited::Commit(_) | Awaited::Acks)) {
            return;
        }
        let finishes = self.draining || self.rng.chance(30);
        match self.role {
            Role::Producer { .. } if finishes && !self.openwire.uncommitted.is_empty() => {
                let sends = self.openwire.uncommitted.drain(..).map(|(id, _)| id).collect();
                let header = self.request(Awaited::Commit(sends));
                self.end_transaction(TransactionStep::Commit, header);
            }
            Role::Producer { total, eagerness, .. } => self.publish_some(now_us, total, eagerness, ledger),
            _ if finishes && !self.held.is_empty() => self.acknowledge_range(now_us, ledger),
            Role::Consumer { prefetch: 0 } if !self.openwire.is_pulling => {
                let timeout_ms = [-1, 0, 200][self.rng.range(0, 299) as usize % 3];
                let pull = Pull { consumer: Some(ConsumerId::default()), timeout_ms, ..Default::default() };
                self.openwire.is_pulling = true;
                self.send_command(&Command::Pull(pull));
            }
            _ => {}
        }
    }

    /// Takes the older half of the messages. In a transaction, it may roll that back.
    fn acknowledge_range(&mut self, now_us: u64, ledger: &mut Ledger) {
        let (count, transaction) = (self.held.len().div_ceil(2), self.open_transaction());
        let is_transacted = transaction.is_some();
        let ack = Ack {
            header: if is_transacted { Header::default() } else { self.request(Awaited::Acks) },
            consumer: Some(ConsumerId::default()),
            transaction,
            first: self.openwire.buffered.first().cloned(),
            last: self.openwire.buffered.get(count - 1).cloned(),
            count: count as i32,
            ..Default::default()
        };
        self.send_command(&Command::Ack(ack.into()));
        if is_transacted && !self.draining && self.rng.chance(20) {
            return self.end_transaction(TransactionStep::Rollback, Header::default());
        } else if is_transacted {
            let header = self.request(Awaited::Acks);
            self.end_transaction(TransactionStep::Commit, header);
        }
        self.openwire.buffered.drain(..count);
        self.awaiting_sync = self.held.drain(..count).map(|(_, id)| id).collect();
        self.awaiting_sync.iter().for_each(|id| ledger.settling(*id));
        self.waiting_since = Some(now_us);
    }

    pub(super) fn received_in_openwire(
        &mut self,
        now_us: u64,
        bytes: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Violation> {
        self.openwire.input.extend_from_slice(bytes);
        while !self.gave_up
            && let Some(size) = frame_size(&self.openwire.input).filter(|size| *size <= self.openwire.input.len())
        {
            match Command::decode(self.openwire.input.split_to(size).freeze()).ok_or("a malformed frame")? {
                Command::WireFormat(_) | Command::Broker(_) => {}
                Command::Response(response) => self.responded(now_us, response.to, ledger)?,
                Command::Dispatch(dispatch) => self.dispatched(dispatch, ledger)?,
                other => return Err(Violation(format!("unexpected {other:?}"))),
            }
        }
        Ok(())
    }

    fn responded(&mut self, now_us: u64, request: i32, ledger: &mut Ledger) -> Result<(), Violation> {
        match self.openwire.awaited.remove(&request).ok_or("a response to no request")? {
            Awaited::Ready => self.ready(),
            Awaited::Send(id, _) => self.send_stored(now_us, id, ledger),
            Awaited::Commit(sends) => sends.into_iter().for_each(|id| self.send_stored(now_us, id, ledger)),
            Awaited::Acks => {
                let durable = std::mem::take(&mut self.awaiting_sync);
                self.acks_are_durable(&durable, ledger);
                self.waiting_since = None;
            }
        }
        Ok(())
    }

    fn send_stored(&mut self, now_us: u64, id: MessageId, ledger: &mut Ledger) {
        if id.producer == self.session() {
            self.confirmed(now_us, id.number, false, ledger);
        } else {
            ledger.confirmed(id);
        }
    }

    fn dispatched(&mut self, dispatch: Dispatch, ledger: &mut Ledger) -> Result<(), Violation> {
        let Role::Consumer { prefetch } = self.role else { return Err("a producer got a message".into()) };
        let was_pulling = std::mem::take(&mut self.openwire.is_pulling);
        // Messages that were rolled back no longer count as prefetched.
        let has_room = self.held.len() < prefetch.into() || (prefetch > 0 && self.open_transaction().is_some());
        if !(was_pulling || (has_room && dispatch.message.is_some())) {
            return Err("a dispatch beyond the prefetch, or without a pull".into());
        }
        let Some(message) = dispatch.message else { return Ok(()) };
        let properties = message.properties.unwrap_or_default();
        let (session, redelivered) = (self.session(), String::from_utf8_lossy(&properties).contains(REQUEUED));
        if let Some(id) = ledger.delivered(session, &message.content.unwrap_or_default(), redelivered) {
            self.held.push((0, id));
            self.openwire.buffered.push(message.id.ok_or("a message without an id")?);
        }
        Ok(())
    }
}
