//! A simulated AMQP 1.0 producer and consumer, which check that accepted messages arrive and that the broker obeys flow
//! control.
//!
//! The ledger judges `accepted`. The consumer is the only one of its queue, and itself judges credit, the session's
//! window, and drains.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, BytesMut};
use holdfast_amqp1::codec::{AMQP_HEADER, EMPTY_FRAME, Frame, Kind, OutValue, SASL_HEADER, Value, write_frame};

use super::{Client, Role};
use crate::Violation;
use crate::ledger::{Ledger, MessageId};

pub const AMQP1_QUEUES: [&str; 3] = ["amqp1-a", "amqp1-b", SELECTING_QUEUE];
/// Its consumer has a selector that is true for all messages, so its drains wait for a search.
const SELECTING_QUEUE: &str = "amqp1-c";
/// Its consumer behaves like Qpid JMS under a `JmsTemplate`.
pub const JMS_QUEUE: &str = "amqp1-jms";
const FRAME_BYTES: usize = 16 << 10;
const HANDLE: OutValue = OutValue::Uint(0);
/// The producer's delivery ids wrap around.
const ID_BEFORE_FIRST: u32 = u32::MAX - 20;

#[derive(Default)]
enum Awaits {
    #[default]
    Nothing,
    /// These messages were accepted before the drain began.
    Drain(BTreeSet<MessageId>),
    /// The client has taken its credit back.
    Echo,
    Detach,
}

#[derive(Default)]
pub(super) struct Amqp1State {
    input: BytesMut,
    pieces: Vec<u8>,
    frames: u32,
    frame_limit: u32,
    count: u32,
    limit: u32,
    awaits: Awaits,
    /// The credit since the last drain that emptied the queue, as far as no message has arrived for it.
    at_stake: u32,
    /// The credit with which earlier connections were lost. Their consumers may still hold as many messages.
    lent: usize,
    /// Messages that a drain did not bring. An earlier consumer must have had them.
    skipped: BTreeSet<MessageId>,
    /// The unsettled messages of a JMS consumer, by their delivery ids.
    prefetched: BTreeMap<u32, MessageId>,
}

impl Client {
    pub(super) fn speaks_amqp1(&self) -> bool {
        AMQP1_QUEUES.contains(&self.queue.as_str()) || self.queue == JMS_QUEUE
    }

    fn perform(&mut self, kind: Kind, fields: &[OutValue], payload: &[u8]) {
        let mut frame = Vec::new();
        write_frame(0, kind, fields, payload.len(), &mut frame);
        self.outgoing.extend_from_slice(&[&frame, payload].concat());
    }

    pub(super) fn greet_in_amqp1(&mut self) {
        let Amqp1State { lent, at_stake, skipped, .. } = std::mem::take(&mut self.amqp1);
        self.amqp1 = Amqp1State { lent: lent + at_stake as usize, skipped, ..Amqp1State::default() };
        (self.outgoing, self.has_confirms) = (SASL_HEADER.into(), true);
        self.perform(Kind::SaslInit, &[OutValue::Symbol("PLAIN"), OutValue::Binary(b"\0guest\0guest")], &[]);
        self.outgoing.extend_from_slice(AMQP_HEADER);
        self.perform(Kind::Open, &[OutValue::Text("sim"), OutValue::Null, OutValue::Uint(FRAME_BYTES as u32)], &[]);
        self.perform(
            Kind::Begin,
            &[OutValue::Null, OutValue::Uint(ID_BEFORE_FIRST + 1), OutValue::Uint(0), OutValue::Uint(u32::MAX)],
            &[],
        );
        self.attach();
    }

    fn attach(&mut self) {
        let (queue, is_receiver) = (self.queue.clone(), OutValue::Bool(!self.is_producer()));
        let address = [OutValue::Text(&queue)];
        let mut source = address.to_vec();
        let failed = [OutValue::Bool(true)];
        let filters = [OutValue::Symbol("jms-selector"), OutValue::Text("absent IS NULL")];
        if queue == SELECTING_QUEUE {
            // The eighth field has the filters.
            source.resize(7, OutValue::Null);
            source.push(OutValue::Map(&filters));
        }
        if queue == JMS_QUEUE {
            // The ninth field is the default outcome.
            source.resize(8, OutValue::Null);
            source.push(OutValue::Composite(Kind::Modified, &failed));
        }
        let (source, target) =
            (OutValue::Composite(Kind::Source, &source), OutValue::Composite(Kind::Target, &address));
        self.perform(
            Kind::Attach,
            &[OutValue::Text("link"), HANDLE, is_receiver, OutValue::Null, OutValue::Null, source, target],
            &[],
        );
    }

    pub(super) fn publish_in_amqp1(&mut self, id: MessageId, body: &[u8]) {
        let message = OutValue::Described(Kind::Data, &OutValue::Binary(body)).to_vec();
        let id = OutValue::Uint(ID_BEFORE_FIRST.wrapping_add(id.number as u32));
        for (at, piece) in message.chunks(FRAME_BYTES).enumerate() {
            let has_more = OutValue::Bool((at + 1) * FRAME_BYTES < message.len());
            self.perform(
                Kind::Transfer,
                &[HANDLE, id, OutValue::Binary(&[]), OutValue::Uint(0), OutValue::Null, has_more],
                piece,
            );
        }
    }

    /// `link` has the fields from `link-credit` on.
    fn flow(&mut self, link: &[OutValue]) {
        let Amqp1State { frames, frame_limit, count, .. } = &mut self.amqp1;
        *frame_limit = (*frame_limit).max(*frames + self.rng.range(1, 40) as u32);
        let fields = [*frames, *frame_limit - *frames, ID_BEFORE_FIRST + 1, 0, 0, *count].map(OutValue::Uint);
        self.perform(Kind::Flow, &[&fields[..if link.is_empty() { 4 } else { 6 }], link].concat(), &[]);
    }

    pub(super) fn tick_in_amqp1(&mut self, now_us: u64, ledger: &mut Ledger) {
        if self.rng.chance(1) {
            self.outgoing.extend_from_slice(EMPTY_FRAME);
        }
        if let Role::Producer { total, eagerness, .. } = self.role {
            return self.publish_some(now_us, total, eagerness, ledger);
        }
        if let Role::Consumer { prefetch } = self.role
            && self.queue == JMS_QUEUE
        {
            return self.receive_one(prefetch.into(), ledger);
        }
        let state = &mut self.amqp1;
        let is_served = self.draining && self.acked.is_empty() && state.limit > state.count;
        if !matches!(state.awaits, Awaits::Nothing) || is_served {
            return;
        }
        let credit = (state.limit - state.count).max(self.rng.range(1, 12) as u32);
        let awaits = match self.rng.range(0, 100) {
            0..2 => Awaits::Detach,
            _ if self.draining && state.limit > state.count => Awaits::Detach,
            2..60 if !self.draining => {
                let mut shared_model = self.shared_model.borrow_mut();
                let accepted = shared_model.accepted.entry(self.queue.clone()).or_default();
                accepted.retain(|id| !ledger.was_delivered(*id));
                Awaits::Drain(accepted.clone())
            }
            60..65 => Awaits::Echo,
            65.. if !self.draining && self.rng.chance(80) => return,
            _ => Awaits::Nothing,
        };
        match awaits {
            Awaits::Detach => self.perform(Kind::Detach, &[HANDLE, OutValue::Bool(true)], &[]),
            Awaits::Echo => self.flow(&[OutValue::Uint(0), OutValue::Null, OutValue::Null, OutValue::Bool(true)]),
            Awaits::Drain(_) | Awaits::Nothing => {
                state.at_stake += state.count + credit - state.limit;
                state.limit = state.count + credit;
                self.flow(&[
                    OutValue::Uint(credit),
                    OutValue::Null,
                    OutValue::Bool(matches!(awaits, Awaits::Drain(_))),
                ]);
            }
        }
        self.waiting_since = (!matches!(awaits, Awaits::Nothing)).then_some(now_us);
        self.amqp1.awaits = awaits;
    }

    fn receive_one(&mut self, prefetch: u32, ledger: &mut Ledger) {
        let state = &mut self.amqp1;
        if state.limit == 0 {
            // The window is wide, so that no detach cuts a message short.
            (state.limit, state.at_stake, state.frame_limit) = (prefetch, prefetch, state.frames + 2_000);
            self.flow(&[OutValue::Uint(prefetch)]);
        } else if matches!(state.awaits, Awaits::Nothing)
            && let Some((id, message)) = state.prefetched.pop_first()
        {
            state.awaits = Awaits::Detach;
            self.dispose(id, message, Kind::Accepted, ledger);
            self.perform(Kind::Detach, &[HANDLE, OutValue::Bool(true)], &[]);
        }
    }

    pub(super) fn received_in_amqp1(
        &mut self,
        now_us: u64,
        bytes: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Violation> {
        self.amqp1.input.extend_from_slice(bytes);
        while !self.gave_up {
            let input = &mut self.amqp1.input;
            if input.starts_with(SASL_HEADER) || input.starts_with(AMQP_HEADER) {
                input.advance(AMQP_HEADER.len());
            }
            let Some(size) = Frame::size(input).filter(|size| *size <= input.len()) else { break };
            let bytes = input.split_to(size);
            let frame =
                Frame::parse(&bytes).filter(|_| size <= FRAME_BYTES).ok_or("a frame is malformed or too large")?;
            self.amqp1_frame(now_us, frame, ledger)
                .map_err(|why| format!("{why}: {}", frame.performative.raw.escape_ascii()))?;
        }
        Ok(())
    }

    fn amqp1_frame(&mut self, now_us: u64, frame: Frame, ledger: &mut Ledger) -> Result<(), Violation> {
        let fields: [Value; 6] = frame.performative.fields();
        let number = |at: usize| fields[at].uint().ok_or("a number is missing");
        match frame.performative.kind().ok_or("an unknown frame")? {
            Kind::SaslMechanisms | Kind::Open | Kind::Begin => {}
            Kind::SaslOutcome => self.gave_up = number(0)? != 0,
            Kind::Close if fields[0].has("amqp:connection:forced") => self.gave_up = true,
            Kind::Attach => {
                (self.amqp1.count, self.amqp1.limit, self.amqp1.awaits) = (0, 0, Awaits::Nothing);
                self.amqp1.pieces.clear();
                self.ready();
            }
            Kind::Detach if fields[2].is_null() => {
                ledger.acks_durable(&std::mem::take(&mut self.acked));
                for (id, message) in std::mem::take(&mut self.amqp1.prefetched) {
                    self.dispose(id, message, Kind::Released, ledger);
                }
                self.attach();
            }
            Kind::Disposition if fields[4].kind() == Some(Kind::Accepted) => {
                for id in number(1)?..=number(2)? {
                    let message = self.message(id.wrapping_sub(ID_BEFORE_FIRST).into());
                    self.shared_model.borrow_mut().accepted.entry(self.queue.clone()).or_default().insert(message);
                    self.confirmed(now_us, message.number, false, ledger);
                }
            }
            Kind::Flow if self.is_producer() => {}
            Kind::Flow => self.credit_ended(number(5)?, ledger)?,
            Kind::Transfer => self.transferred(number(1)?, fields[5].is_true(), frame.payload, ledger)?,
            _ => return Err(Violation("an unexpected frame".into())),
        }
        Ok(())
    }

    fn credit_ended(&mut self, count: u32, ledger: &Ledger) -> Result<(), Violation> {
        let state = &mut self.amqp1;
        match std::mem::take(&mut state.awaits) {
            Awaits::Drain(mut waiting) if count == state.limit => {
                waiting.retain(|id| state.count < count && !ledger.was_delivered(*id));
                if waiting.len() > state.lent {
                    return Err(Violation(format!("a drain with credit to spare has missed {waiting:?}")));
                }
                state.skipped.append(&mut waiting);
                state.at_stake *= u32::from(state.count == count);
            }
            Awaits::Echo if count == state.count => {}
            _ => {
                return Err(Violation(format!(
                    "an unexpected flow, after {} of {} deliveries",
                    state.count, state.limit
                )));
            }
        }
        (state.count, state.limit, self.waiting_since) = (count, count, None);
        Ok(())
    }

    fn transferred(&mut self, id: u32, has_more: bool, piece: &[u8], ledger: &mut Ledger) -> Result<(), Violation> {
        let state = &mut self.amqp1;
        state.frames += 1;
        state.count += u32::from(state.pieces.is_empty());
        state.pieces.extend_from_slice(piece);
        if state.count > state.limit || state.frames > state.frame_limit {
            return Err(Violation("a transfer beyond the credit or the window".into()));
        }
        if state.frames == state.frame_limit {
            self.flow(&[]);
        }
        if has_more {
            return Ok(());
        }
        let message = std::mem::take(&mut self.amqp1.pieces);
        self.amqp1.at_stake -= 1;
        let mut rest = &message[..];
        let [header, _annotations, body] = [(); 3].map(|()| Value::take(&mut rest).unwrap_or_default());
        let [_, _, _, is_first] = header.fields().map(Value::is_true);
        let Some(message) = ledger.delivered(self.session(), body.binary().unwrap_or_default(), !is_first) else {
            return Ok(());
        };
        if self.amqp1.skipped.remove(&message) && is_first {
            return Err(Violation(format!("a drain has missed {message:?}, which no other consumer had")));
        }
        if self.queue == JMS_QUEUE {
            self.amqp1.prefetched.insert(id, message);
            return Ok(());
        }
        if matches!(self.amqp1.awaits, Awaits::Detach) {
            return Ok(());
        }
        let outcome = if !self.draining && self.rng.chance(5) { Kind::Released } else { Kind::Accepted };
        self.dispose(id, message, outcome, ledger);
        Ok(())
    }

    fn dispose(&mut self, id: u32, message: MessageId, outcome: Kind, ledger: &mut Ledger) {
        if outcome == Kind::Accepted {
            ledger.settling(message);
            self.acked.push(message);
        }
        let fields = [
            OutValue::Bool(true),
            OutValue::Uint(id),
            OutValue::Null,
            OutValue::Bool(true),
            OutValue::Composite(outcome, &[]),
        ];
        self.perform(Kind::Disposition, &fields, &[]);
    }
}
