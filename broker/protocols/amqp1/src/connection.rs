//! The state machine of one AMQP 1.0 connection.
//!
//! It dispatches the client's frames and the broker's events to the connection's sender and receiver links.
//!
//! Links work independently, so a queue without a leader holds up only the links that use that queue.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::ReplyCode;
use holdfast_session::adapter::amqp1_links::LinkEvent;
use holdfast_session::adapter::{Event, ProtocolAdapter, Session, Step};
use holdfast_session::{Needs, Refusal, jms};

use crate::codec::{EMPTY_FRAME, Frame, Kind, MAX_DEPTH, SASL_HEADER};
use crate::error::{Amqp1Error, required, unexpected, unsupported};
use crate::handshake::{Admission, MAX_FRAME_BYTES};
use crate::inbound_links::Inbound;
use crate::link_lifecycle::Link;
use crate::management_and_txn_requests::Requests;
use crate::outbound_links::Outbound;
use crate::session_flow_control::Transport;
use crate::transactions::Transactions;

/// Until `open`. The size of a token is added to it.
const MAX_LOGIN_FRAME_BYTES: u32 = 8192;
/// What may still arrive after an alarm has taken the publishers' credit. Beyond it, the socket is not read.
const MAX_BLOCKED_BYTES: usize = 1 << 20;
/// About what the record of an unsettled delivery takes.
pub(crate) const RECORD_BYTES: usize = 48;

/// What comes next from the client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    #[default]
    SaslHeader,
    /// `sasl-init` with the credentials.
    Sasl,
    /// The second protocol header, which begins AMQP itself.
    Header,
    /// `open`, which names the virtual host.
    Opening,
    /// Nothing, until the client's container id is known to be unique.
    Claiming,
    Open,
    /// Nothing: the broker has written its last frame.
    Closed,
}

/// The keys of its maps are channels.
#[derive(Debug, Default)]
pub struct Amqp1 {
    /// The name of this member, which is the broker's container id.
    pub(crate) member: String,
    /// The client's name for itself, which is the client id in JMS.
    pub(crate) container: String,
    /// Whether no other connection may have that name.
    pub(crate) is_sole: bool,
    /// The wall clock at time 0 of the session's clock.
    pub(crate) epoch_ms: i64,
    pub(crate) phase: Phase,
    pub(crate) transport: Transport,
    /// Every link, from the client's `attach` until both sides have detached.
    pub(crate) links: BTreeMap<u16, Box<Link>>,
    /// The transfer state of the links on which the client sends.
    pub(crate) inbound: BTreeMap<u16, Box<Inbound>>,
    /// That of the links on which it receives. It exists before the broker's `attach`, since credit may come first.
    pub(crate) outbound: BTreeMap<u16, Box<Outbound>>,
    /// Until when each link that is detached waits for outcomes.
    pub(crate) lingering: BTreeMap<u16, u64>,
    /// Only for links with a request under way.
    pub(crate) requests: BTreeMap<u16, Box<Requests>>,
    pub(crate) transactions: Transactions,
    /// How many were created, for the name of the next one.
    pub(crate) temporary_topics: u64,
    /// While publishers are blocked: the bytes that they have sent since.
    pub(crate) blocked_bytes: Option<usize>,
    /// See [`Amqp1::must_wait`].
    postponed: Option<Bytes>,
}

impl Amqp1 {
    /// `wall_ms` is the time since 1970 at the session's time `now_us`.
    pub fn new(member: &str, wall_ms: u64, now_us: u64) -> Self {
        Self {
            member: member.to_owned(),
            epoch_ms: wall_ms.cast_signed() - (now_us / 1000).cast_signed(),
            ..Self::default()
        }
    }

    /// An end must not overtake a commit. And a client may use a number again before the broker has finished with it.
    fn must_wait(&self, kind: Kind, frame: Frame) -> bool {
        let lane = || self.transport.lanes.get(&frame.channel);
        match kind {
            Kind::Close => !self.requests.is_empty(),
            Kind::Detach | Kind::End => self.requests.values().any(|it| it.numbers.lane == frame.channel),
            Kind::Begin => lane().is_some_and(|it| it.is_ending),
            Kind::Attach => {
                let [_, handle] = frame.performative.fields();
                let link = lane().and_then(|it| self.links.get(it.channels.get(&handle.uint()?)?));
                link.is_some_and(|it| it.client_detach.is_some())
            }
            _ => false,
        }
    }

    /// Carries out one whole frame, or postpones it.
    fn frame(&mut self, bytes: Bytes, session: &mut Session) -> Result<Step, Refusal> {
        let frame = Frame::parse(&bytes).ok_or_else(|| {
            Refusal::new(ReplyCode::SyntaxError, format!("a frame is malformed, or nested more than {MAX_DEPTH} deep"))
        })?;
        let Frame { channel: lane, performative, payload } = frame;
        // A heartbeat. The session has already noted that bytes arrived.
        if performative.is_null() {
            return Ok(Step::Again);
        }
        let kind = required("performative", performative.kind())?;
        // The new link may consume from the same queue, and should find the old link's messages back there.
        if kind == Kind::Attach {
            self.end_lingering(Some(lane), session);
        }
        match (self.phase, kind) {
            (_, kind) if self.must_wait(kind, frame) => {
                self.postponed = Some(bytes);
                return Ok(Step::Waits);
            }
            (Phase::Sasl, Kind::SaslInit) => {
                let [mechanism, response] = performative.fields();
                session.authenticate(mechanism.text().unwrap_or_default(), response.binary().unwrap_or_default())?;
            }
            (Phase::Opening, Kind::Open) => self.open(performative, session)?,
            (Phase::Open, Kind::Begin) => self.transport.begin(lane, performative, session)?,
            (Phase::Open, Kind::Attach) => self.attach(lane, performative, session)?,
            (Phase::Open, Kind::Flow) => self.flow(frame, session)?,
            (Phase::Open, Kind::Transfer) => self.transfer(lane, performative, bytes.slice_ref(payload), session)?,
            (Phase::Open, Kind::Disposition) => self.disposition(lane, performative, session)?,
            (Phase::Open, Kind::Detach) => self.detach(lane, performative, session)?,
            (Phase::Open, Kind::End) => self.end(lane, session)?,
            (Phase::Open, Kind::Close) => session.close(),
            (_, kind) => return Err(unexpected(format!("a frame of type {kind:?} is not allowed now"))),
        }
        Ok(Step::Again)
    }

    /// A `flow` always updates its lane's window, and with a handle also that link's credit (§2.7.4).
    fn flow(&mut self, Frame { channel: lane, performative, .. }: Frame, session: &mut Session) -> Result<(), Refusal> {
        let [next, window, _, _, handle, count, credit, _, drain, echo, properties] = performative.fields();
        let state = self.transport.lane(lane)?;
        // Frames that the client had not seen when it wrote this use up a part of its window (§2.5.6).
        let under_way = state.next_outgoing.wrapping_sub(next.uint().unwrap_or(0));
        state.window = required("incoming-window", window.uint())?.saturating_sub(under_way);
        let channel = if handle.is_null() { None } else { Some(self.transport.channel_of(lane, handle)?) };
        if let Some(channel) = channel.filter(|_| !properties.get("txn-id").is_null()) {
            let refusal = unsupported("transactional acquisitions", "name the transaction in the disposition");
            self.end_link(channel, Some(refusal.into()), session);
        } else if let Some(link) = channel.and_then(|it| self.outbound.get_mut(&it)) {
            link.owes_flow |= echo.is_true();
            if let Some(credit) = credit.uint() {
                link.set_credit(count.uint().unwrap_or(0), credit, drain.is_true());
            }
            link.advance(&mut self.transport, session);
        } else if let Some(link) = channel.and_then(|it| self.inbound.get_mut(&it)) {
            link.flow(count.uint(), echo.is_true(), &mut self.transport, session);
            link.refill(self.blocked_bytes.is_some(), &mut self.transport, session);
        } else if echo.is_true() {
            self.transport.send_flow(lane, &[], session);
        }
        self.use_window(lane, session)
    }

    /// Passes a result of the engine to the request that is under way on the channel, or else to its link.
    fn link_event(&mut self, channel: u16, event: LinkEvent, session: &mut Session) {
        match event {
            LinkEvent::Authenticated => self.authenticated(session),
            LinkEvent::SecretUpdated => self.token_renewed(session),
            LinkEvent::Blocked(is_blocked) => {
                self.blocked_bytes = is_blocked.then_some(0);
                self.inbound.values_mut().for_each(|link| link.refill(is_blocked, &mut self.transport, session));
            }
            LinkEvent::Replied { reply, is_last } => match self.requests.get_mut(&channel) {
                Some(requests) => {
                    requests.replies.push(reply);
                    if is_last {
                        self.calls_ended(channel, Ok(()), session);
                    }
                }
                None => self.link_replied(channel, reply, is_last, session),
            },
            LinkEvent::Returned if self.requests.contains_key(&channel) => self.transactions.returned(channel),
            LinkEvent::Returned => self.inbound.get_mut(&channel).into_iter().for_each(|link| link.returned()),
            LinkEvent::Refused(refusal) => {
                if let Some(link) = self.inbound.get_mut(&channel) {
                    link.refused(refusal);
                }
            }
            LinkEvent::Resolved { number, is_stored } => self.resolved(channel, number, is_stored, session),
            LinkEvent::Drained => {
                if let Some(link) = self.outbound.get_mut(&channel) {
                    link.drained(&mut self.transport, session);
                }
            }
            LinkEvent::TimedOut { through_tag } => self.time_out(channel, through_tag, session),
            LinkEvent::Closed => self.channel_ended(channel, None, session),
            LinkEvent::TemporaryQueues(_) => {}
        }
    }
}

impl ProtocolAdapter for Amqp1 {
    fn web_name(&self) -> &'static str {
        "Web AMQP 1-0"
    }

    fn subprotocols(&self) -> &'static [&'static str] {
        &[]
    }

    fn needs(&self) -> Needs {
        Needs {
            credit: true,
            individual_results: true,
            sasl: true,
            original_form: true,
            encoded_strings: true,
            uncounted_releases: true,
            ..Needs::default()
        }
    }

    fn no_local_id(&self) -> Option<&str> {
        Some(&self.container)
    }

    fn nacks(&self, channel: u16, publish: Option<u64>) -> bool {
        publish.is_none_or(|number| self.inbound.get(&channel).is_some_and(|link| link.is_unsettled(number)))
    }

    fn restrains_publishers(&self) -> bool {
        self.blocked_bytes.is_some_and(|bytes| bytes < MAX_BLOCKED_BYTES)
    }

    fn event(&mut self, event: Event, session: &mut Session) -> Result<(), Refusal> {
        match event {
            _ if self.phase == Phase::Closed => {}
            Event::LoggedIn if self.is_sole => {
                self.phase = Phase::Claiming;
                jms::claim_client_id(&self.container, None, 1, session)?;
            }
            Event::LoggedIn => self.send_open(Admission::Granted, session),
            Event::Link { event: LinkEvent::Replied { .. }, .. } if self.phase == Phase::Claiming => {
                self.send_open(Admission::Granted, session)
            }
            Event::ChannelFailed { refusal, .. } if self.phase == Phase::Claiming => return Err(refusal),
            Event::Link { channel, event } => self.link_event(channel, event, session),
            Event::Delivered { channel, tag, redelivered, message, .. } => {
                if let Some(link) = self.outbound.get_mut(&channel).filter(|_| session.takes_deliveries()) {
                    link.push(
                        Some(tag),
                        crate::message_conversion::encode(&message, redelivered, link.addresses),
                        &mut self.transport,
                        session,
                    )
                    .unwrap_or_else(|refusal| self.end_link(channel, Some(refusal.into()), session));
                }
            }
            Event::Cancelled { channel } => {
                let fault =
                    Amqp1Error::new("amqp:resource-deleted", "the queue is gone, or the user may no longer read it");
                self.end_link(channel, Some(fault), session);
            }
            // A failed request gets a response, and its link stays attached.
            Event::ChannelFailed { channel, refusal } if self.requests.contains_key(&channel) => {
                self.calls_ended(channel, Err(refusal), session)
            }
            Event::ChannelFailed { channel, refusal } => self.channel_ended(channel, Some(refusal.into()), session),
            Event::Heartbeat => session.write(EMPTY_FRAME),
            Event::Closed => {
                self.phase = Phase::Closed;
                self.transport.send(0, Kind::Close, &[], session);
            }
            Event::Failed(refusal) => self.failed(refusal, session),
            _ => {}
        }
        Ok(())
    }

    fn step(&mut self, input: Option<&mut BytesMut>, session: &mut Session) -> Result<Step, Refusal> {
        // All events are handled by now, so the range of accepted deliveries cannot grow any further.
        self.transport.flush(session);
        self.end_lingering(None, session);
        if let Some(frame) = self.postponed.take() {
            return self.frame(frame, session);
        }
        let Some(input) = input.filter(|_| self.phase != Phase::Claiming) else { return Ok(Step::Waits) };
        let is_header = matches!(self.phase, Phase::SaslHeader | Phase::Header);
        let Some(size) = is_header.then_some(SASL_HEADER.len()).or(Frame::size(input)) else {
            return Ok(Step::NeedsInput);
        };
        let max_bytes = if self.phase == Phase::Open {
            MAX_FRAME_BYTES
        } else {
            MAX_LOGIN_FRAME_BYTES + session.config().token_max_bytes
        };
        // Checked before the frame has arrived, so that it is never buffered.
        if size > max_bytes as usize {
            return Err(Refusal::new(
                ReplyCode::FrameError,
                format!("a frame has {size} bytes, and the limit is {max_bytes}"),
            ));
        }
        if input.len() < size {
            return Ok(Step::NeedsInput);
        }
        let bytes = input.split_to(size).freeze();
        if is_header { self.header(&bytes, session).map(|()| Step::Again) } else { self.frame(bytes, session) }
    }

    fn has_pending_writes(&self) -> bool {
        self.phase == Phase::Open && (self.postponed.is_some() || !self.requests.is_empty())
    }

    fn assembling_bytes(&self) -> usize {
        let links = self.links.values().map(|it| it.held_bytes());
        let transfers = self.inbound.values().map(|it| it.held_bytes());
        let requests = self.requests.values().map(|it| it.held_bytes());
        let records = self.transport.lanes.values().map(|it| it.unsettled.len() * RECORD_BYTES);
        links.chain(transfers).chain(requests).chain(records).sum::<usize>() + self.transactions.bytes
    }

    fn lasting_bytes(&self) -> usize {
        let selectors = self.outbound.values().filter_map(|link| link.selector()).map(|it| it.memory_bytes());
        self.inbound.values().map(|it| it.lasting_bytes()).chain(selectors).sum()
    }

    fn deadline_us(&self) -> Option<u64> {
        self.lingering.values().min().copied()
    }

    fn parked_bytes(&self) -> usize {
        self.transport.parked_bytes
    }
}
