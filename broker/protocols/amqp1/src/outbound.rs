//! Links on which the client receives: credit and drains (§2.6.7), transfers, and the client's outcomes (§3.4).

use std::collections::VecDeque;

use holdfast_amqp_codec::{ReplyCode, ShortStr};
use holdfast_session::dialect::Session;
use holdfast_session::dialect::links::Credit;
use holdfast_session::{Outcome, Refusal};

use crate::codec::{Kind, Out, Value};
use crate::connection::Amqp1;
use crate::fault::{over_limit, required};
use crate::links::Attach;
use crate::requests::MOST_REQUESTS;
use crate::transactions::TransactionId;
use crate::transport::{Place, Transport, Unsettled};

/// Room in a frame for its header and `transfer`.
const TRANSFER_BYTES: usize = 48;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Feed {
    Queue,
    Stream,
    /// Of the management link with this name.
    Responses {
        pair: ShortStr,
    },
}

/// What the engine knows of the client's last `flow`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Grant {
    Untold,
    Told,
    /// With `is_outdated`, the result says nothing about what the client wants now.
    Draining {
        is_outdated: bool,
    },
    /// The remaining credit expires once the parked deliveries have left.
    Drained,
}

#[derive(Debug)]
struct Parked {
    /// A response has none.
    tag: Option<u64>,
    payload: Vec<u8>,
}

/// A delivery that has used its credit.
#[derive(Debug)]
struct Leaving {
    id: u32,
    parked: Parked,
    sent_bytes: usize,
}

#[derive(Debug)]
pub(crate) struct Outbound {
    pub place: Place,
    /// `None` unless the link is attached.
    pub feed: Option<Feed>,
    pub owes_flow: bool,
    is_presettled: bool,
    default_outcome: Option<Outcome>,
    most_bytes: Option<u64>,
    count: u32,
    credit: u32,
    drains: bool,
    grant: Grant,
    /// All deliveries from the engine.
    received: u64,
    pub unsettled: usize,
    parked: VecDeque<Parked>,
    leaving: Option<Leaving>,
    is_stalled: bool,
}

fn outcome_of(state: Value) -> Option<Outcome> {
    let [has_failed, is_undeliverable] = state.fields().map(Value::is_true);
    match state.kind()? {
        Kind::Accepted => Some(Outcome::Ack),
        Kind::Rejected => Some(Outcome::Reject),
        Kind::Modified if is_undeliverable => Some(Outcome::Reject),
        Kind::Modified if has_failed => Some(Outcome::Requeue),
        Kind::Modified | Kind::Released => Some(Outcome::Return),
        _ => None,
    }
}

impl Outbound {
    pub fn new(place: Place, attach: Attach) -> Self {
        let [.., default_outcome] = attach.source.fields::<9>();
        Self {
            place,
            feed: None,
            owes_flow: false,
            is_presettled: attach.settle_mode.uint() == Some(1),
            default_outcome: outcome_of(default_outcome),
            most_bytes: attach.most_bytes,
            count: 0,
            credit: 0,
            drains: false,
            grant: Grant::Told,
            received: 0,
            unsettled: 0,
            parked: VecDeque::new(),
            leaving: None,
            is_stalled: false,
        }
    }

    /// Qpid JMS says that what it leaves unsettled has failed, and releases its prefetched messages only after the
    /// response to its `detach`. Other clients expect their messages to be back in the queue by then.
    pub fn expects_late_outcomes(&self) -> bool {
        #[cfg(feature = "mutants")]
        if holdfast_queue::mutants::is_planted(holdfast_queue::mutants::Mutant::LateReleaseCounted) {
            return false;
        }
        self.feed == Some(Feed::Queue) && self.default_outcome == Some(Outcome::Requeue) && self.unsettled > 0
    }

    /// The client has taken credit back. Other consumers can have these, but a stream would not deliver them again.
    fn has_surplus(&self) -> bool {
        self.feed == Some(Feed::Queue) && self.parked.len() > self.credit as usize
    }

    /// The client has granted `credit` when it had seen `count` deliveries.
    pub fn set_credit(&mut self, count: u32, credit: u32, drains: bool) {
        // Some clients count the deliveries of an unfinished drain in advance.
        let under_way = self.count.wrapping_sub(count).cast_signed();
        (self.credit, self.drains) = (credit.saturating_add_signed(under_way.saturating_neg()), drains);
        self.grant =
            if let Grant::Draining { .. } = self.grant { Grant::Draining { is_outdated: true } } else { Grant::Untold };
    }

    pub fn drained(&mut self, transport: &mut Transport, session: &mut Session) {
        self.grant =
            if self.grant == (Grant::Draining { is_outdated: false }) { Grant::Drained } else { Grant::Untold };
        if self.has_surplus() {
            self.give_back(self.credit as usize, transport, session);
        }
        self.go_on(transport, session);
    }

    pub fn push(
        &mut self,
        tag: Option<u64>,
        payload: Vec<u8>,
        transport: &mut Transport,
        session: &mut Session,
    ) -> Result<(), Refusal> {
        if let Some(most) = self.most_bytes.filter(|most| payload.len() as u64 > *most) {
            let text = format!("a message has {} bytes: raise the link's max-message-size of {most}", payload.len());
            return Err(Refusal::new(ReplyCode::ContentTooLarge, text));
        }
        if tag.is_none()
            && (self.parked.len() >= MOST_REQUESTS as usize
                || (transport.parked_bytes > 8 << 20 && !self.parked.is_empty()))
        {
            return Err(over_limit("too many responses are waiting: grant credit for them"));
        }
        self.received += 1;
        transport.parked_bytes += payload.len();
        self.parked.push_back(Parked { tag, payload });
        self.go_on(transport, session);
        Ok(())
    }

    /// Does all that credit and window allow.
    pub fn go_on(&mut self, transport: &mut Transport, session: &mut Session) {
        match self.feed {
            None => return,
            Some(Feed::Responses { .. }) => self.grant = Grant::Drained,
            // The surplus goes back only after a drain, since deliveries that are still on their way would overtake it.
            Some(_) if self.has_surplus() && !matches!(self.grant, Grant::Draining { .. }) => {
                session.grant(self.place.channel, Credit { total: self.received, drains: true });
                self.grant = Grant::Draining { is_outdated: true };
            }
            Some(_) if self.grant == Grant::Untold => {
                let total = self.received + u64::from(self.credit).saturating_sub(self.parked.len() as u64);
                session.grant(self.place.channel, Credit { total, drains: self.drains });
                self.grant = if self.drains { Grant::Draining { is_outdated: false } } else { Grant::Told };
            }
            Some(_) => {}
        }
        while !self.is_stalled && self.send_frame(transport, session).is_some() {}
        if self.leaving.is_some() {
            return;
        }
        let is_drained = self.drains && (self.credit == 0 || (self.grant == Grant::Drained && self.parked.is_empty()));
        if is_drained {
            (self.count, self.credit, self.drains) = (self.count.wrapping_add(self.credit), 0, false);
        }
        // An echo in the middle of a drain would look like its end.
        if is_drained || (self.owes_flow && !self.drains) {
            self.owes_flow = false;
            let [handle, count, credit] = [self.place.handle, self.count, self.credit].map(Out::Uint);
            transport.send_flow(self.place.lane, &[handle, count, credit, Out::Null, Out::Bool(is_drained)], session);
        }
    }

    fn give_back(&mut self, from: usize, transport: &mut Transport, session: &mut Session) {
        for Parked { tag, payload } in self.parked.drain(from..) {
            transport.parked_bytes -= payload.len();
            tag.into_iter().for_each(|tag| session.settle(self.place.channel, tag, Outcome::Return));
        }
    }

    /// `None` if no frame can leave.
    fn send_frame(&mut self, transport: &mut Transport, session: &mut Session) -> Option<()> {
        let has_work = self.leaving.is_some() || (self.credit > 0 && !self.parked.is_empty());
        let Place { lane, handle, channel } = self.place;
        let state = transport.lanes.get_mut(&lane).filter(|_| has_work && session.takes_deliveries())?;
        if state.window == 0 {
            self.is_stalled = true;
            // Not all clients can read interleaved deliveries.
            state.stalled.insert(if self.leaving.is_some() { 0 } else { state.stalled.len() }, channel);
            return None;
        }
        (state.window, state.next_outgoing) = (state.window - 1, state.next_outgoing.wrapping_add(1));
        if self.leaving.is_none() {
            let (id, parked) = (state.next_delivery, self.parked.pop_front()?);
            (state.next_delivery, self.count, self.credit) =
                (id.wrapping_add(1), self.count.wrapping_add(1), self.credit - 1);
            if let Some(tag) = parked.tag.filter(|_| !self.is_presettled) {
                state.unsettled.insert(id, Unsettled { channel, tag });
                self.unsettled += 1;
            }
            self.leaving = Some(Leaving { id, parked, sent_bytes: 0 });
        }
        let Leaving { id, parked: Parked { tag, payload }, sent_bytes } = self.leaving.as_mut()?;
        let piece =
            payload[*sent_bytes..].chunks(transport.most_frame_bytes - TRANSFER_BYTES).next().unwrap_or_default();
        *sent_bytes += piece.len();
        let (name, is_settled, has_more) =
            (id.to_be_bytes(), self.is_presettled || tag.is_none(), *sent_bytes < payload.len());
        let fields = [
            Out::Uint(handle),
            Out::Uint(*id),
            Out::Binary(&name),
            Out::Uint(0),
            Out::Bool(is_settled),
            Out::Bool(has_more),
        ];
        transport.send_transfer(lane, &fields, piece, |bytes| {
            if tag.is_some() { session.write_delivery(bytes) } else { session.write(bytes) }
        });
        if !has_more {
            transport.parked_bytes -= payload.len();
            tag.iter().filter(|_| is_settled).for_each(|tag| session.settle(channel, *tag, Outcome::Ack));
            self.leaving = None;
        }
        Some(())
    }

    /// After a failure, the channel may not know its deliveries any more.
    pub fn end(mut self, is_orderly: bool, transport: &mut Transport, session: &mut Session) {
        if is_orderly {
            self.give_back(0, transport, session);
        }
        let kept = self.parked.iter().chain(self.leaving.as_ref().map(|it| &it.parked));
        transport.parked_bytes -= kept.map(|it| it.payload.len()).sum::<usize>();
        let Some(state) = transport.lanes.get_mut(&self.place.lane) else { return };
        state.stalled.retain(|channel| *channel != self.place.channel);
        if self.unsettled > 0 {
            state.unsettled.retain(|_, it| it.channel != self.place.channel);
        }
    }
}

impl Amqp1 {
    /// Lets the links that wait for the session's window go on.
    pub(crate) fn use_window(&mut self, lane: u16, session: &mut Session) -> Result<(), Refusal> {
        while let Some(channel) =
            Some(self.transport.lane(lane)?).filter(|it| it.window > 0).and_then(|it| it.stalled.pop_front())
        {
            if let Some(link) = self.outbound.get_mut(&channel) {
                link.is_stalled = false;
                link.go_on(&mut self.transport, session);
            }
        }
        Ok(())
    }

    pub(crate) fn disposition(&mut self, lane: u16, disposition: Value, session: &mut Session) -> Result<(), Refusal> {
        let [is_receiver, first, last, settled, state] = disposition.fields();
        let transaction = TransactionId::in_state(state);
        let outcome = outcome_of(if transaction.is_some() { state.fields::<2>()[1] } else { state });
        let unsettled = &mut self.transport.lane(lane)?.unsettled;
        if !is_receiver.is_true() || (outcome.is_none() && !settled.is_true()) {
            return Ok(());
        }
        let first = required("first", first.uint())?;
        let last = last.uint().unwrap_or(first);
        // Ids wrap around. A range may span billions of them, so only those that are unsettled are visited.
        let ranges = if first <= last { [Some(first..=last), None] } else { [Some(first..=u32::MAX), Some(0..=last)] };
        if last < first && last.wrapping_sub(first).cast_signed() < 0 {
            return Err(crate::fault::invalid(format!(
                "a disposition ends at {last}, before its first delivery {first}"
            )));
        }
        for range in ranges.into_iter().flatten() {
            for (_, delivery) in unsettled.extract_if(range, |_, _| true) {
                let Some(link) = self.outbound.get_mut(&delivery.channel) else { continue };
                link.unsettled -= 1;
                let outcome = outcome.or(link.default_outcome).unwrap_or(Outcome::Requeue);
                match transaction {
                    Some(id) => self.transactions.settle(id, delivery, outcome, session),
                    None => session.settle(delivery.channel, delivery.tag, outcome),
                }
            }
        }
        if !settled.is_true() {
            let fields = [Out::Bool(false), Out::Uint(first), Out::Uint(last), Out::Bool(true), Out::Raw(state.raw)];
            self.transport.send(lane, Kind::Disposition, &fields, session);
        }
        Ok(())
    }
}
