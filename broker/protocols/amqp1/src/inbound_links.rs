//! Handles the AMQP 1.0 links on which a client publishes: grants credit, receives messages, and reports the outcome of
//! each.
//!
//! ```text
//!  transfer ─► Delivery ─┬─► Publication ─┬─► engine ─► resolved ─► disposition
//!                        │                └─► its transaction, until the commit
//!                        └─► a request to the broker itself
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_amqp_codec::{Method, ReplyCode, ShortStr};
use holdfast_session::Refusal;
use holdfast_session::adapter::Session;
use holdfast_session::jms::Destination;

use crate::address::{Address, jms_destinations, short};
use crate::codec::{Kind, OutValue, Value};
use crate::connection::Amqp1;
use crate::error::{Amqp1Error, invalid, required, unexpected, unsupported};
use crate::management_and_txn_requests::{MAX_REQUEST_BYTES, MAX_REQUESTS};
use crate::message_conversion::{Sections, TimedMessage};
use crate::publication::{Ensured, Publication, Route};
use crate::session_flow_control::{ACCEPTED, LinkNumbers, Transport};
use crate::transactions::TransactionId;

/// A link's credit and its unconfirmed messages together. Their bytes are limited as in AMQP 0-9-1.
const MAX_PUBLISHES: u32 = 4096;

/// Where the messages of a link go.
#[derive(Debug)]
pub(crate) enum Target {
    /// A queue or an exchange.
    Node {
        address: Address,
        /// The client has called it a topic, so a message may have no route.
        is_topic: bool,
    },
    /// Queues and topics, by ActiveMQ's conventions.
    Jms(Vec<Destination>),
    /// Each message has its address in `to`.
    Anonymous,
    /// Responses go to the link with this name.
    Management { pair: ShortStr },
    /// Its messages declare and discharge transactions (§4.2).
    Coordinator,
}

/// A message from the client, put together from its `transfer` frames.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    /// `None` if the client has settled it.
    pub id: Option<u32>,
    transaction: Option<TransactionId>,
    /// Its encoded sections.
    pub payload: Bytes,
}

/// Why a publish was not stored. The engine tells this just before it resolves the publish.
#[derive(Debug)]
enum PublishFailure {
    /// It has no route, and gets the outcome `released`.
    Returned,
    /// It gets the outcome `rejected`, with this error.
    Refused(Refusal),
    /// A queue has rejected it.
    Nacked,
}

/// A delivery to a composite destination. It gets one outcome, once all its publishes have theirs.
#[derive(Debug)]
struct Composite {
    /// The number of its first publish.
    first: u64,
    unresolved: usize,
    failure: Option<PublishFailure>,
}

/// The broker's end of a link on which the client sends.
#[derive(Debug)]
pub(crate) struct Inbound {
    pub numbers: LinkNumbers,
    pub target: Target,
    /// Its channel is closing. Earlier publishes still get their outcomes, and new transfers are dropped.
    pub is_ending: bool,
    /// Deliveries without a result.
    pub open: u32,
    /// `delivery-count` (§2.6.7). It starts where the client's `attach` says, and wraps around.
    count: u32,
    /// `link-credit`: how many more messages the client may send.
    credit: u32,
    /// A delivery whose last frame is still to come.
    partial: Option<Delivery>,
    /// The payload of `partial` so far.
    pieces: Vec<u8>,
    /// The number of the last publish, as the channel counts them for confirms.
    published: u64,
    /// The ids of unsettled deliveries, by the number of their publish.
    ids: BTreeMap<u64, u32>,
    /// By the number of their last publish.
    composites: BTreeMap<u64, Composite>,
    /// Of the next publish to be resolved.
    failure: Option<PublishFailure>,
    ensured: Ensured,
}

impl Inbound {
    pub fn new(numbers: LinkNumbers, target: Target, count: u32) -> Self {
        let (pieces, ids, ensured) = Default::default();
        Self {
            numbers,
            target,
            is_ending: false,
            open: 0,
            count,
            credit: 0,
            partial: None,
            pieces,
            published: 0,
            ids,
            composites: BTreeMap::new(),
            failure: None,
            ensured,
        }
    }

    pub fn held_bytes(&self) -> usize {
        self.pieces.len()
    }

    pub fn lasting_bytes(&self) -> usize {
        let named = if let Target::Jms(all) = &self.target { &all[..] } else { &[] };
        self.ensured.jms.size_bytes()
            + named.iter().map(|to| size_of::<Destination>() + to.name.as_bytes().len()).sum::<usize>()
    }

    pub fn is_unsettled(&self, publish: u64) -> bool {
        self.ids.contains_key(&publish)
    }

    /// False for links with requests. They keep their credit during an alarm, so that a client can still purge a queue.
    fn publishes(&self) -> bool {
        matches!(self.target, Target::Node { .. } | Target::Jms(_) | Target::Anonymous)
    }

    /// Grants new credit when enough is used up, or takes it away from a blocked publisher.
    pub fn refill(&mut self, is_blocked: bool, transport: &mut Transport, session: &mut Session) {
        let max = if self.publishes() { MAX_PUBLISHES } else { MAX_REQUESTS };
        let credit = if is_blocked && self.publishes() { 0 } else { max.saturating_sub(self.open) };
        // Granting a quarter at a time saves a `flow` for each message.
        if credit >= self.credit + max / 4 || (credit == 0 && self.credit > 0) {
            self.credit = credit;
            self.flow(None, true, transport, session);
        }
    }

    /// A sender may give up credit by raising its count.
    pub fn flow(&mut self, count: Option<u32>, echo: bool, transport: &mut Transport, session: &mut Session) {
        if let Some(given_up) =
            count.map(|it| it.wrapping_sub(self.count)).filter(|it| *it <= self.credit && self.partial.is_none())
        {
            (self.count, self.credit) = (self.count.wrapping_add(given_up), self.credit - given_up);
        }
        if echo && !self.is_ending {
            transport.send_flow(
                self.numbers.lane,
                &[self.numbers.handle, self.count, self.credit].map(OutValue::Uint),
                session,
            );
        }
    }

    /// The queue may have been deleted, so the next message makes sure of it again.
    pub fn returned(&mut self) {
        (self.failure, self.ensured) = (Some(PublishFailure::Returned), Ensured::default());
    }

    pub fn refused(&mut self, refusal: Refusal) {
        self.failure = Some(PublishFailure::Refused(refusal));
        self.ensured.jms.clear();
    }

    /// Returns the delivery that the frame completes.
    fn assemble(
        &mut self,
        transfer: [Value; 10],
        piece: Bytes,
        session: &Session,
    ) -> Result<Option<Delivery>, Refusal> {
        let [_, id, _, format, settled, more, _, state, resume, aborted] = transfer;
        if resume.is_true() || format.uint() > Some(0) {
            return Err(unsupported("resumed deliveries and batches", "send each message separately"));
        }
        let mut delivery = match self.partial.take() {
            Some(begun) => begun,
            // Only the first frame of a delivery must have its id. Any frame may settle it (§2.7.5).
            None => Delivery { id: Some(required("delivery-id", id.uint())?), ..Delivery::default() },
        };
        delivery.id.take_if(|_| settled.is_true());
        delivery.transaction = TransactionId::in_state(state).or(delivery.transaction);
        let max = if self.publishes() { session.config().message_max_bytes } else { MAX_REQUEST_BYTES };
        if (self.pieces.len() + piece.len()) as u64 > max {
            return Err(Refusal::new(
                ReplyCode::ContentTooLarge,
                format!("a message on this link has at most {max} bytes"),
            ));
        }
        // A message in a single frame is not copied.
        if more.is_true() || !self.pieces.is_empty() {
            self.pieces.extend_from_slice(&piece);
        }
        if more.is_true() && !aborted.is_true() {
            self.partial = Some(delivery);
            return Ok(None);
        }
        // An aborted delivery is dropped (§2.6.14), but has used its credit.
        (self.count, self.credit) = (self.count.wrapping_add(1), self.credit.saturating_sub(1));
        delivery.payload = if self.pieces.is_empty() { piece } else { std::mem::take(&mut self.pieces).into() };
        Ok(Some(delivery).filter(|_| !aborted.is_true()))
    }

    /// Converts a message, and finds its exchange and routing key.
    fn publication(&self, payload: &Bytes, now_ms: i64, session: &Session) -> Result<Publication, Refusal> {
        let sections = Sections::parse(payload)?;
        let publication = |exchange, key, route| {
            let TimedMessage { message, is_delayed } = sections.timed(payload, exchange, key, now_ms)?;
            Ok(Publication { message, is_delayed, route })
        };
        let to_each = |all| publication(ShortStr::EMPTY, ShortStr::EMPTY, Route::Jms(all));
        let [_, _, to, subject] = sections.properties.fields();
        let (address, is_topic) = match &self.target {
            Target::Node { address, is_topic } => (address.clone(), *is_topic),
            Target::Jms(all) => return to_each(all.clone()),
            _ => {
                let to =
                    to.text().ok_or_else(|| invalid("the link has no target address, so each message needs `to`"))?;
                if let Some(named) = jms_destinations(to, sections.is_for_topic(), session)? {
                    return to_each(named.all);
                }
                (Address::parse(to, sections.is_for_topic())?, sections.is_for_topic())
            }
        };
        let may_reach_nobody = is_topic || (address.is_temporary_queue() && sections.is_from_jms());
        let (exchange, key, creates_queue) = match address {
            Address::Queue { name, is_created } => (ShortStr::EMPTY, name, is_created),
            Address::Exchange { name, key: Some(key) } => (name, key, false),
            Address::Exchange { name, key: None } => (name, short(subject.text().unwrap_or_default())?, false),
        };
        publication(exchange, key, Route::Own { may_reach_nobody, creates_queue })
    }

    /// A delivery that came settled is confirmed too, since confirms are what renews the link's credit.
    fn publish(&mut self, id: Option<u32>, publication: Publication, session: &mut Session) {
        if self.published == 0 {
            session.send(self.numbers.channel, Method::ConfirmSelect { no_wait: true });
        }
        let (first, copies) = (self.published + 1, publication.copies());
        self.published += copies as u64;
        self.open += copies as u32;
        self.ids.extend((first..=self.published).filter_map(|number| Some((number, id?))));
        if copies > 1 {
            self.composites.insert(self.published, Composite { first, unresolved: copies, failure: None });
        }
        publication.send(self.numbers.channel, &mut self.ensured, session);
    }
}

impl Amqp1 {
    /// Takes one `transfer` frame. A delivery that is too large or not supported ends only its link.
    pub(crate) fn transfer(
        &mut self,
        lane: u16,
        transfer: Value,
        piece: Bytes,
        session: &mut Session,
    ) -> Result<(), Refusal> {
        let fields @ [handle, ..] = transfer.fields::<10>();
        let channel = self.transport.channel_of(lane, handle)?;
        let state = self.transport.lane(lane)?;
        // The lane counts frames, not messages, and also those that are dropped below (§2.5.6).
        state.next_incoming = state.next_incoming.wrapping_add(1);
        let Some(link) = self.inbound.get_mut(&channel).filter(|it| !it.is_ending) else {
            // The client may not know yet that its link has ended.
            let is_wrong =
                self.outbound.contains_key(&channel) || self.links.get(&channel).is_some_and(|it| it.is_attaching());
            return if is_wrong { Err(unexpected("a transfer on a link without credit")) } else { Ok(()) };
        };
        if let Some(bytes) = self.blocked_bytes.as_mut().filter(|_| link.publishes()) {
            *bytes += transfer.raw.len() + piece.len();
        }
        match link.assemble(fields, piece, session) {
            Ok(None) => {}
            Ok(Some(delivery)) if link.publishes() => self.publish(channel, delivery, session),
            Ok(Some(delivery)) => self.request(channel, delivery, session)?,
            Err(refusal) => self.end_link(channel, Some(refusal.into()), session),
        }
        self.refill(channel, session);
        Ok(())
    }

    pub(crate) fn refill(&mut self, channel: u16, session: &mut Session) {
        if let Some(link) = self.inbound.get_mut(&channel) {
            link.refill(self.blocked_bytes.is_some(), &mut self.transport, session);
        }
    }

    /// Publishes a whole delivery, or adds it to its transaction.
    fn publish(&mut self, channel: u16, Delivery { id, transaction, payload }: Delivery, session: &mut Session) {
        let Some(link) = self.inbound.get_mut(&channel) else { return };
        let now_ms = self.epoch_ms + (session.now_us() / 1000).cast_signed();
        let (numbers, publication) = (link.numbers, link.publication(&payload, now_ms, session));
        let result = match transaction {
            None => publication.map(|it| link.publish(id, it, session)).map_err(Amqp1Error::from),
            Some(transaction) => self.transactions.publish(transaction, publication, session).map(|()| {
                // The client is told at once which outcome a commit will give it (§4.4.1).
                let bytes = transaction.to_bytes();
                self.transport.dispose(
                    numbers.lane,
                    id,
                    OutValue::Composite(Kind::TransactionalState, &[OutValue::Binary(&bytes), ACCEPTED]),
                    session,
                );
            }),
        };
        result.unwrap_or_else(|fault| self.reject(numbers, id, fault, session));
    }

    /// A client that has settled its delivery can learn of an error only by the end of the link.
    pub(crate) fn reject(&mut self, numbers: LinkNumbers, id: Option<u32>, fault: Amqp1Error, session: &mut Session) {
        match id {
            Some(_) => self.transport.dispose(numbers.lane, id, OutValue::Raw(&fault.rejection()), session),
            None => self.end_link(numbers.channel, Some(fault), session),
        }
    }

    /// Tells the client the outcome of a publish. Outcomes name their deliveries, so they may leave in any order.
    pub(crate) fn resolved(&mut self, channel: u16, number: u64, is_stored: bool, session: &mut Session) {
        let Some(link) = self.inbound.get_mut(&channel) else { return };
        let (numbers, id) = (link.numbers, link.ids.remove(&number));
        link.open = link.open.saturating_sub(1);
        let mut failure = link.failure.take().or((!is_stored).then_some(PublishFailure::Nacked));
        if let Some((&last, composite)) =
            link.composites.range_mut(number..).next().filter(|(_, it)| it.first <= number)
        {
            composite.unresolved -= 1;
            composite.failure = composite.failure.take().or(failure);
            if composite.unresolved > 0 {
                return;
            }
            failure = link.composites.remove(&last).and_then(|it| it.failure);
        }
        match failure {
            Some(PublishFailure::Refused(refusal)) => self.reject(numbers, id, refusal.into(), session),
            Some(PublishFailure::Returned) => {
                self.transport.dispose(numbers.lane, id, OutValue::Composite(Kind::Released, &[]), session)
            }
            None => self.transport.dispose(numbers.lane, id, ACCEPTED, session),
            Some(PublishFailure::Nacked) => {
                let fault =
                    Amqp1Error::new("amqp:resource-limit-exceeded", "a queue is full, or has too few replicas in sync");
                self.transport.dispose(numbers.lane, id, OutValue::Raw(&fault.rejection()), session);
            }
        }
        self.refill(channel, session);
    }
}
