//! Handles the AMQP 1.0 links on which a client consumes: delivers messages as its credit allows, and processes its
//! acknowledgements.
//!
//! See §2.6.7 of the standard for credit and drains, and §3.4 for outcomes.
//!
//! ```text
//!  engine ─► Parked ─link credit─► Leaving ─the lane's window, frame by frame─► Unsettled ─disposition─► engine
//! ```
//!
//! The client's credit is passed on to the queue, so few deliveries are parked. But the queue may be on another member,
//! and deliveries can be on their way when the client lowers its credit.

use std::collections::{BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use holdfast_amqp_codec::{ReplyCode, ShortStr};
use holdfast_machines::planted_bug;
use holdfast_machines::selector::Selector;
use holdfast_session::adapter::Session;
use holdfast_session::adapter::amqp1_links::{Browse, Browsed, BrowserPosition, Credit, LinkCall};
use holdfast_session::{Outcome, Refusal};

use crate::address::AddressStyle;
use crate::codec::{Kind, OutValue, Value};
use crate::connection::Amqp1;
use crate::error::{Amqp1Error, invalid, over_limit, required};
use crate::link_lifecycle::Attach;
use crate::management_and_txn_requests::MAX_REQUESTS;
use crate::message_conversion::delivery_time_ms;
use crate::session_flow_control::{Lane, LinkNumbers, Transport, Unsettled};
use crate::transactions::TransactionId;

/// Space in a frame for its header and `transfer`.
const TRANSFER_BYTES: usize = 48;

/// Where the messages of a link come from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Feed {
    Queue,
    Stream,
    /// Copies of a queue's messages, page by page. Each page is a small drain: the queue sends what it has now.
    Browser {
        queue: ShortStr,
        after: Option<BrowserPosition>,
        selector: Option<Box<Selector>>,
    },
    /// Of the management link with this name.
    Responses {
        pair: ShortStr,
    },
}

/// What the engine knows of the client's last `flow`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Grant {
    /// The engine has yet to get the new credit.
    Untold,
    Told,
    /// With `is_outdated`, the result says nothing about what the client wants now.
    Draining {
        is_outdated: bool,
    },
    /// The remaining credit expires once the parked deliveries have left.
    Drained,
}

/// An encoded message that waits for credit, or for the lane's window.
#[derive(Debug)]
struct Parked {
    /// A response or a browsed message has none.
    tag: Option<u64>,
    payload: Vec<u8>,
}

/// A delivery that has used its credit.
#[derive(Debug)]
struct OutgoingDelivery {
    /// Its `delivery-id`, which also serves as its `delivery-tag`.
    id: u32,
    parked: Parked,
    sent_bytes: usize,
}

/// The broker's end of a link on which the client receives.
#[derive(Debug)]
pub(crate) struct Outbound {
    pub numbers: LinkNumbers,
    /// `None` unless the link is attached.
    pub feed: Option<Feed>,
    /// The client has asked for the link's state with `echo`.
    pub owes_flow: bool,
    pub addresses: AddressStyle,
    /// At most once: a message is acknowledged to its queue when its last frame is written.
    is_presettled: bool,
    /// For deliveries that the client settles without an outcome (§3.5.3).
    default_outcome: Option<Outcome>,
    /// The client's `max-message-size`.
    max_bytes: Option<u64>,
    /// `delivery-count`: the credit that deliveries and drains have used. It wraps around.
    count: u32,
    /// `link-credit`: how many more deliveries may begin.
    credit: u32,
    /// The client wants what is available now, and the rest of its credit used up.
    drains: bool,
    grant: Grant,
    /// All deliveries from the engine.
    received: u64,
    /// How many of its lane's unsettled deliveries are this link's.
    pub unsettled: usize,
    parked: VecDeque<Parked>,
    leaving: Option<OutgoingDelivery>,
    /// It is in its lane's list of links that wait for the window.
    is_stalled: bool,
    /// The highest tag that has exceeded the consumer timeout.
    timed_out_through: u64,
    /// How many of those deliveries the client has yet to settle. Until it has, it gets no others.
    timed_out: usize,
}

/// `None` for a state that is no outcome, such as `received`. `Requeue` counts as a failed delivery, and `Release` does
/// not.
fn outcome_of(state: Value) -> Option<Outcome> {
    let [has_failed, is_undeliverable, annotations] = state.fields();
    let (has_failed, is_undeliverable) = (has_failed.is_true(), is_undeliverable.is_true());
    match state.kind()? {
        Kind::Accepted => Some(Outcome::Ack),
        Kind::Rejected => Some(Outcome::Reject),
        // A queue cannot keep a message from one consumer, so `undeliverable-here` dead-letters it.
        Kind::Modified if is_undeliverable => Some(Outcome::Reject),
        Kind::Modified => Some(match delivery_time_ms(annotations) {
            Some(until_ms) => Outcome::Delay { until_ms, has_failed },
            None if has_failed => Outcome::Requeue,
            None => Outcome::Release,
        }),
        Kind::Released => Some(Outcome::Release),
        _ => None,
    }
}

/// The delivery ids from `first` to `last`. They are serial numbers (RFC 1982), so they may wrap around.
fn id_ranges(first: u32, last: u32) -> Result<[Option<RangeInclusive<u32>>; 2], Refusal> {
    if first <= last {
        Ok([Some(first..=last), None])
    } else if last.wrapping_sub(first).cast_signed() >= 0 {
        Ok([Some(first..=u32::MAX), Some(0..=last)])
    } else {
        Err(invalid(format!("a disposition ends at {last}, before its first delivery {first}")))
    }
}

impl Outbound {
    pub fn new(numbers: LinkNumbers, attach: Attach) -> Self {
        let [.., default_outcome] = attach.source.fields::<9>();
        Self {
            numbers,
            feed: None,
            owes_flow: false,
            addresses: AddressStyle::of_source(attach.source),
            is_presettled: attach.settle_mode.uint() == Some(1),
            default_outcome: outcome_of(default_outcome),
            max_bytes: attach.max_bytes,
            count: 0,
            credit: 0,
            drains: false,
            grant: Grant::Told,
            received: 0,
            unsettled: 0,
            parked: VecDeque::new(),
            leaving: None,
            is_stalled: false,
            timed_out_through: 0,
            timed_out: 0,
        }
    }

    /// Qpid JMS says that what it leaves unsettled has failed, and releases its prefetched messages only after the
    /// response to its `detach`. Other clients expect their messages to be back in the queue by then.
    pub fn expects_late_outcomes(&self) -> bool {
        planted_bug!(LateReleaseCounted => return false);
        self.feed == Some(Feed::Queue) && self.default_outcome == Some(Outcome::Requeue) && self.unsettled > 0
    }

    /// The client has taken credit back. Other consumers can have these, but a stream would not deliver them again.
    fn has_surplus(&self) -> bool {
        self.feed == Some(Feed::Queue) && self.parked.len() > self.usable_credit() as usize
    }

    fn usable_credit(&self) -> u32 {
        if self.timed_out > 0 { 0 } else { self.credit }
    }

    /// Tells the client that the broker has released these deliveries. They stay unsettled, as in RabbitMQ, so that the
    /// client's outcomes show when it works again.
    fn time_out(&mut self, through_tag: u64, transport: &mut Transport, session: &mut Session) {
        let LinkNumbers { lane, channel, .. } = self.numbers;
        let is_new = |it: &Unsettled| it.channel == channel && it.tag > self.timed_out_through && it.tag <= through_tag;
        let unsettled = transport.lanes.get(&lane).into_iter().flat_map(|state| &state.unsettled);
        let ids: Vec<u32> = unsettled.filter(|(_, it)| is_new(it)).map(|(id, _)| *id).collect();
        self.timed_out_through = self.timed_out_through.max(through_tag);
        self.timed_out += ids.len();
        for run in ids.chunk_by(|id, next| id + 1 == *next) {
            let [first, last] = [run[0], run[run.len() - 1]].map(OutValue::Uint);
            let released = OutValue::Composite(Kind::Released, &[]);
            let fields = [OutValue::Bool(false), first, last, OutValue::Bool(false), released];
            transport.send(lane, Kind::Disposition, &fields, session);
        }
        // Parked deliveries may have timed out too, and must not reach the client then.
        if self.parked.front().is_some_and(|it| it.tag.is_some_and(|tag| tag <= through_tag)) {
            self.give_back(0, transport, session);
        }
        self.outdate_grant();
        self.advance(transport, session);
    }

    /// The client has detached the link without settling these deliveries.
    pub fn leave_unsettled(&self, transport: &Transport, session: &mut Session) {
        let LinkNumbers { lane, channel, .. } = self.numbers;
        let state = transport.lanes.get(&lane).filter(|_| self.unsettled > 0);
        for delivery in state.into_iter().flat_map(|it| it.unsettled.values()).filter(|it| it.channel == channel) {
            session.settle(channel, delivery.tag, Outcome::Detach);
        }
    }

    /// The client has granted `credit` when it had seen `count` deliveries.
    pub fn set_credit(&mut self, count: u32, credit: u32, drains: bool) {
        // Some clients count the deliveries of an unfinished drain in advance.
        let under_way = self.count.wrapping_sub(count).cast_signed();
        (self.credit, self.drains) = (credit.saturating_add_signed(under_way.saturating_neg()), drains);
        self.outdate_grant();
    }

    fn outdate_grant(&mut self) {
        self.grant =
            if let Grant::Draining { .. } = self.grant { Grant::Draining { is_outdated: true } } else { Grant::Untold };
    }

    /// The engine has ended a drain, so no delivery is on its way any more.
    pub fn drained(&mut self, transport: &mut Transport, session: &mut Session) {
        self.grant =
            if self.grant == (Grant::Draining { is_outdated: false }) { Grant::Drained } else { Grant::Untold };
        if self.has_surplus() {
            self.give_back(self.usable_credit() as usize, transport, session);
        }
        self.advance(transport, session);
    }

    /// Takes a browser's page. After an empty one, it looks again at the client's next `flow`. An error ends the link.
    pub fn browsed(
        &mut self,
        page: &[Browsed],
        transport: &mut Transport,
        session: &mut Session,
    ) -> Result<(), Refusal> {
        for Browsed { place, redelivered, message } in page {
            session.turn().spend_bytes(self.selector().map_or(0, |it| it.effort(&message.properties)));
            if self.selector().is_none_or(|selector| selector.matches(&message.properties, (*redelivered).into())) {
                self.push(
                    None,
                    crate::message_conversion::encode(message, *redelivered, self.addresses),
                    transport,
                    session,
                )?;
            }
            if let Some(Feed::Browser { after, .. }) = &mut self.feed {
                *after = Some(*place);
            }
        }
        let is_at_end = page.is_empty() && self.grant == (Grant::Draining { is_outdated: false });
        self.grant = if is_at_end { Grant::Drained } else { Grant::Untold };
        self.advance(transport, session);
        Ok(())
    }

    /// A browser keeps at most one page.
    fn ask_for_page(&mut self, session: &mut Session) {
        if let Some(Feed::Browser { queue, after, selector }) = &self.feed
            && self.grant == Grant::Untold
            && self.credit > 0
            && self.parked.is_empty()
        {
            // Few messages may match, so a browser with a selector takes the largest pages.
            let count = if selector.is_some() { u32::MAX } else { self.credit };
            let browse = Browse { queue: queue.clone(), after: *after, count };
            session.call(self.numbers.channel, LinkCall::Browse(browse.into()));
            self.grant = Grant::Draining { is_outdated: false };
        }
    }

    /// Only a browser evaluates its selector itself.
    pub fn selector(&self) -> Option<&Selector> {
        if let Some(Feed::Browser { selector, .. }) = &self.feed { selector.as_deref() } else { None }
    }

    fn is_browser(&self) -> bool {
        matches!(self.feed, Some(Feed::Browser { .. }))
    }

    /// Takes a delivery with its tag, or a management response or browsed message without one. An error ends the link.
    pub fn push(
        &mut self,
        tag: Option<u64>,
        payload: Vec<u8>,
        transport: &mut Transport,
        session: &mut Session,
    ) -> Result<(), Refusal> {
        if let Some(max) = self.max_bytes.filter(|max| payload.len() as u64 > *max) {
            let text = format!("a message has {} bytes: raise the link's max-message-size of {max}", payload.len());
            return Err(Refusal::new(ReplyCode::ContentTooLarge, text));
        }
        // Credit limits what a queue delivers, but not how many responses a client asks for.
        if tag.is_none()
            && !self.is_browser()
            && (self.parked.len() >= MAX_REQUESTS as usize
                || (transport.parked_bytes > 8 << 20 && !self.parked.is_empty()))
        {
            return Err(over_limit("too many responses are waiting: grant credit for them"));
        }
        self.received += 1;
        transport.parked_bytes += payload.len();
        self.parked.push_back(Parked { tag, payload });
        self.advance(transport, session);
        Ok(())
    }

    /// Does all that credit and window allow.
    pub fn advance(&mut self, transport: &mut Transport, session: &mut Session) {
        if self.feed.is_none() {
            return;
        }
        self.pass_credit_on(session);
        while !self.is_stalled && self.send_frame(transport, session).is_some() {}
        // A `flow` must not count a delivery whose last frame the client has yet to get.
        if self.leaving.is_none() {
            self.ask_for_page(session);
            self.send_due_flow(transport, session);
        }
    }

    /// Tells the engine how many deliveries the link can take, unless it knows, or a drain is under way.
    fn pass_credit_on(&mut self, session: &mut Session) {
        match self.feed {
            // No queue could have more, so a drain ends at once.
            Some(Feed::Responses { .. }) => self.grant = Grant::Drained,
            Some(Feed::Browser { .. }) => {}
            // The surplus goes back only after a drain, since deliveries that are still on their way would overtake it.
            Some(_) if self.has_surplus() && !matches!(self.grant, Grant::Draining { .. }) => {
                session.grant(self.numbers.channel, Credit { total: self.received, drains: true });
                self.grant = Grant::Draining { is_outdated: true };
            }
            Some(_) if self.grant == Grant::Untold => {
                // Parked deliveries will use a part of the credit.
                let total = self.received + u64::from(self.usable_credit()).saturating_sub(self.parked.len() as u64);
                session.grant(self.numbers.channel, Credit { total, drains: self.drains });
                self.grant = if self.drains { Grant::Draining { is_outdated: false } } else { Grant::Told };
            }
            _ => {}
        }
    }

    /// Ends a drain by advancing `delivery-count` over the unused credit (§2.6.7), or responds to an `echo`.
    fn send_due_flow(&mut self, transport: &mut Transport, session: &mut Session) {
        let is_drained = self.drains && (self.credit == 0 || (self.grant == Grant::Drained && self.parked.is_empty()));
        if is_drained {
            (self.count, self.credit, self.drains) = (self.count.wrapping_add(self.credit), 0, false);
        }
        // An echo in the middle of a drain would look like its end.
        if is_drained || (self.owes_flow && !self.drains) {
            self.owes_flow = false;
            let [handle, count, credit] = [self.numbers.handle, self.count, self.credit].map(OutValue::Uint);
            transport.send_flow(
                self.numbers.lane,
                &[handle, count, credit, OutValue::Null, OutValue::Bool(is_drained)],
                session,
            );
        }
    }

    /// Returns the parked deliveries from this position on. The client never saw them, so they have not failed.
    fn give_back(&mut self, from: usize, transport: &mut Transport, session: &mut Session) {
        for Parked { tag, payload } in self.parked.drain(from..) {
            transport.parked_bytes -= payload.len();
            tag.into_iter().for_each(|tag| session.settle(self.numbers.channel, tag, Outcome::Return));
        }
    }

    /// Gives the next parked message a delivery id, and uses one credit for it.
    fn begin_delivery(&mut self, lane: &mut Lane) -> Option<OutgoingDelivery> {
        let parked = self.parked.pop_front()?;
        let id = lane.next_delivery;
        lane.next_delivery = id.wrapping_add(1);
        self.count = self.count.wrapping_add(1);
        self.credit -= 1;
        if let Some(tag) = parked.tag.filter(|_| !self.is_presettled) {
            lane.unsettled.insert(id, Unsettled { channel: self.numbers.channel, tag });
            self.unsettled += 1;
        }
        Some(OutgoingDelivery { id, parked, sent_bytes: 0 })
    }

    /// `None` if no frame can leave.
    fn send_frame(&mut self, transport: &mut Transport, session: &mut Session) -> Option<()> {
        let has_work = self.leaving.is_some() || (self.usable_credit() > 0 && !self.parked.is_empty());
        let LinkNumbers { lane, handle, channel } = self.numbers;
        let state = transport.lanes.get_mut(&lane).filter(|_| has_work && session.takes_deliveries())?;
        if state.window == 0 {
            self.is_stalled = true;
            // Not all clients can read interleaved deliveries.
            state.stalled.insert(if self.leaving.is_some() { 0 } else { state.stalled.len() }, channel);
            return None;
        }
        state.window -= 1;
        state.next_outgoing = state.next_outgoing.wrapping_add(1);
        if self.leaving.is_none() {
            self.leaving = self.begin_delivery(state);
        }
        let is_browser = self.is_browser();
        let OutgoingDelivery { id, parked: Parked { tag, payload }, sent_bytes } = self.leaving.as_mut()?;
        let is_response = tag.is_none() && !is_browser;
        let piece =
            payload[*sent_bytes..].chunks(transport.max_frame_bytes - TRANSFER_BYTES).next().unwrap_or_default();
        *sent_bytes += piece.len();
        let name = id.to_be_bytes();
        let is_settled = self.is_presettled || is_response;
        let has_more = *sent_bytes < payload.len();
        // `handle`, `delivery-id`, `delivery-tag`, `message-format`, `settled`, `more` (§2.7.5).
        let fields = [
            OutValue::Uint(handle),
            OutValue::Uint(*id),
            OutValue::Binary(&name),
            OutValue::Uint(0),
            OutValue::Bool(is_settled),
            OutValue::Bool(has_more),
        ];
        transport.send_transfer(lane, &fields, piece, |bytes| session.write(bytes));
        if !has_more {
            transport.parked_bytes -= payload.len();
            tag.iter().filter(|_| is_settled).for_each(|tag| session.settle(channel, *tag, Outcome::Sent));
            self.leaving = None;
        }
        Some(())
    }

    /// After a failure, the channel may not know its deliveries any more.
    pub fn end(mut self, fault: Option<&Amqp1Error>, transport: &mut Transport, session: &mut Session) {
        if fault.is_none() {
            self.give_back(0, transport, session);
        }
        let kept = self.parked.iter().chain(self.leaving.as_ref().map(|it| &it.parked));
        transport.parked_bytes -= kept.map(|it| it.payload.len()).sum::<usize>();
        let Some(state) = transport.lanes.get_mut(&self.numbers.lane) else { return };
        state.stalled.retain(|channel| *channel != self.numbers.channel);
        if self.unsettled > 0 {
            state.unsettled.retain(|_, it| it.channel != self.numbers.channel);
        }
    }
}

impl Amqp1 {
    /// A commit must not succeed for messages that are back in their queue. So a connection with transactions loses the
    /// link, which fails those that have consumed from it.
    pub(crate) fn time_out(&mut self, channel: u16, through_tag: u64, session: &mut Session) {
        if self.transactions.were_used() {
            let fault =
                Amqp1Error::new("amqp:precondition-failed", "a delivery was not settled within the consumer timeout");
            self.end_link(channel, Some(fault), session);
        } else if let Some(link) = self.outbound.get_mut(&channel) {
            link.time_out(through_tag, &mut self.transport, session);
        }
    }

    /// Lets the links that wait for the session's window go on.
    pub(crate) fn use_window(&mut self, lane: u16, session: &mut Session) -> Result<(), Refusal> {
        while let Some(channel) =
            Some(self.transport.lane(lane)?).filter(|it| it.window > 0).and_then(|it| it.stalled.pop_front())
        {
            if let Some(link) = self.outbound.get_mut(&channel) {
                link.is_stalled = false;
                link.advance(&mut self.transport, session);
            }
        }
        Ok(())
    }

    /// Applies the client's outcome to a range of deliveries, which may belong to several links of the lane (§2.7.6).
    pub(crate) fn disposition(&mut self, lane: u16, disposition: Value, session: &mut Session) -> Result<(), Refusal> {
        let [is_receiver, first, last, settled, state] = disposition.fields();
        let transaction = TransactionId::in_state(state);
        let outcome = outcome_of(if transaction.is_some() { state.fields::<2>()[1] } else { state });
        let unsettled = &mut self.transport.lane(lane)?.unsettled;
        // The broker settles the client's own messages first, so what a sender says about them changes nothing.
        if !is_receiver.is_true() || (outcome.is_none() && !settled.is_true()) {
            return Ok(());
        }
        let first = required("first", first.uint())?;
        let last = last.uint().unwrap_or(first);
        let mut late = BTreeSet::new();
        // A range may span billions of ids, so only those that are unsettled are visited.
        for range in id_ranges(first, last)?.into_iter().flatten() {
            for (_, delivery) in unsettled.extract_if(range, |_, _| true) {
                let Some(link) = self.outbound.get_mut(&delivery.channel) else { continue };
                link.unsettled -= 1;
                if delivery.tag <= link.timed_out_through {
                    link.timed_out = link.timed_out.saturating_sub(1);
                    late.insert(delivery.channel);
                }
                let outcome = outcome.or(link.default_outcome).unwrap_or(Outcome::Requeue);
                match transaction {
                    Some(id) => self.transactions.settle(id, delivery, outcome, session),
                    None => session.settle(delivery.channel, delivery.tag, outcome),
                }
            }
        }
        // The client settles second, and waits for the broker to settle first.
        if !settled.is_true() {
            let fields = [
                OutValue::Bool(false),
                OutValue::Uint(first),
                OutValue::Uint(last),
                OutValue::Bool(true),
                OutValue::Raw(state.raw),
            ];
            self.transport.send(lane, Kind::Disposition, &fields, session);
        }
        for channel in late {
            if transaction.is_some() {
                self.time_out(channel, 0, session);
            } else if let Some(link) = self.outbound.get_mut(&channel).filter(|link| link.timed_out == 0) {
                link.outdate_grant();
                link.advance(&mut self.transport, session);
            }
        }
        Ok(())
    }
}
