//! The broker's side of one STOMP connection, which executes the client's frames in order.
//!
//! A frame that needs a response from the engine keeps the next one waiting. Only publishes overlap.

use std::collections::BTreeMap;

use bytes::BytesMut;
use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ReplyCode, ShortStr};
use holdfast_session::adapter::amqp1_links::LinkEvent;
use holdfast_session::adapter::{Event, Login, ProtocolAdapter, Publisher, Session, Step};
use holdfast_session::{Needs, Refusal, jms};

use crate::frame::{Frame, Parser, Version, invalid};
use crate::headers::short;
use crate::send_and_transactions::{Declared, Transaction};
use crate::subscriptions::{Settlement, Subscription};

/// Carries `SEND` outside transactions, in confirm mode.
pub(crate) const PUBLISH_CHANNEL: u16 = 1;
/// Carries commits, since a channel cannot be in confirm mode and in `tx` mode at once.
pub(crate) const COMMIT_CHANNEL: u16 = 2;
/// Each subscription has a channel, since `ack:client` is cumulative for that subscription alone.
pub(crate) const FIRST_SUBSCRIPTION_CHANNEL: u16 = 3;
/// Newest first: the highest version that both sides know is used (STOMP 1.2, "Protocol Negotiation").
const VERSIONS: [(&str, Version); 3] = [("1.2", Version::V12), ("1.1", Version::V11), ("1.0", Version::V10)];
/// Bounds how often an idle connection wakes its member.
const MIN_HEARTBEAT_MS: u32 = 1000;
/// `CONNECT` needs no body, so a client that has not logged in gets little memory for one.
const MAX_LOGIN_BODY_BYTES: u64 = 1024;
const SERVER: &str = concat!("Holdfast/", env!("CARGO_PKG_VERSION"));

type Handler = fn(&mut Stomp, Frame, &mut Session) -> Result<(), Refusal>;

/// The commands of an open connection.
const HANDLERS: [(&str, Handler); 9] = [
    ("SEND", Stomp::send),
    ("ACK", |stomp, frame, session| stomp.acknowledge(&frame, session)),
    ("NACK", |stomp, frame, session| stomp.acknowledge(&frame, session)),
    ("SUBSCRIBE", |stomp, frame, session| stomp.subscribe(&frame, session)),
    ("UNSUBSCRIBE", |stomp, frame, session| stomp.unsubscribe(&frame, session)),
    ("BEGIN", |stomp, frame, session| stomp.begin(&frame, session)),
    ("COMMIT", |stomp, frame, session| stomp.commit(&frame, session)),
    ("ABORT", |stomp, frame, _| stomp.end_transaction(&frame).map(drop)),
    ("DISCONNECT", |stomp, _, _| {
        stomp.continuation = Some(Continuation::Close);
        Ok(())
    }),
];

/// How the current frame continues once its calls have ended.
#[derive(Debug)]
pub(crate) enum Continuation {
    /// The client has got its client id.
    Connected,
    /// The frame's reply queue has a name now, so it can be published.
    Send(Frame),
    /// The publishes of a commit are durable, so its acknowledgements may follow.
    Settle(Vec<Settlement>),
    /// The consumer of a durable subscription has ended, so its queue can go.
    DeleteQueue(ShortStr),
    /// After `DISCONNECT`. Its receipt is written once the session has closed.
    Close,
}

/// The state of one connection. Pass it to the session's `Connection::set_adapter`.
#[derive(Debug)]
pub struct Stomp {
    parser: Parser,
    /// 1.0 until `CONNECT` is read, which suits that frame: it has no escapes in any version.
    pub(crate) version: Version,
    /// The response to `CONNECT`, until the login has succeeded.
    connected: Option<Frame>,
    is_logged_in: bool,
    /// The channels for whose calls the current frame waits.
    pub(crate) awaited: Vec<u16>,
    pub(crate) continuation: Option<Continuation>,
    /// The receipt that the current frame asks for.
    pub(crate) receipt: Option<ShortStr>,
    /// The unconfirmed `SEND` frames, each with the receipt that it asks for.
    pub(crate) publisher: Publisher<Option<ShortStr>>,
    /// How this connection has declared its `/queue` destinations.
    pub(crate) declared: BTreeMap<String, Declared>,
    /// The open transactions, by the client's id for them.
    pub(crate) transactions: BTreeMap<String, Transaction>,
    /// Their size together, which is limited.
    pub(crate) transaction_bytes: usize,
    /// By channel.
    pub(crate) subscriptions: BTreeMap<u16, Subscription>,
    /// The number of the newest subscription.
    pub(crate) last_subscription: u64,
    /// The wall clock at time 0 of the session's clock.
    pub(crate) epoch_ms: i64,
    /// Only by ActiveMQ's conventions.
    pub(crate) client_id: Option<String>,
    /// What was known to exist at `prepared_us`. Frames that arrive together share one check.
    pub(crate) prepared: jms::Prepared,
    pub(crate) prepared_us: u64,
}

impl Default for Stomp {
    fn default() -> Self {
        Self {
            parser: Parser::default(),
            version: Version::default(),
            connected: None,
            is_logged_in: false,
            awaited: Vec::new(),
            continuation: None,
            receipt: None,
            publisher: Publisher::new(PUBLISH_CHANNEL),
            declared: BTreeMap::new(),
            transactions: BTreeMap::new(),
            transaction_bytes: 0,
            subscriptions: BTreeMap::new(),
            last_subscription: 0,
            epoch_ms: 0,
            client_id: None,
            prepared: jms::Prepared::default(),
            prepared_us: 0,
        }
    }
}

/// The client's header `heart-beat` (STOMP 1.2, "Heart-beating"). 0 turns a direction off.
struct Heartbeats {
    /// How often the client can send one.
    sends_ms: u32,
    /// How often it wants to get one.
    wants_ms: u32,
}

impl Heartbeats {
    /// Short intervals are raised. The client follows, since the longer of both sides' intervals applies.
    fn parse(header: &str) -> Option<Self> {
        let interval =
            |text: &str| text.trim().parse().ok().map(|ms: u32| if ms == 0 { 0 } else { ms.max(MIN_HEARTBEAT_MS) });
        let (sends, wants) = header.split_once(',')?;
        Some(Self { sends_ms: interval(sends)?, wants_ms: interval(wants)? })
    }
}

/// Begins each message id, so that an `ACK` for a message of an earlier connection is recognised.
pub(crate) fn session_name(session: &Session) -> String {
    format!("session-{:016x}", session.config().tag_seed)
}

impl Stomp {
    /// `wall_ms` is the time since 1970 at the session's time `now_us`.
    pub fn new(wall_ms: u64, now_us: u64) -> Self {
        Self { epoch_ms: wall_ms.cast_signed() - (now_us / 1000).cast_signed(), ..Self::default() }
    }

    /// The commands that a client may send after its login.
    pub fn commands() -> impl Iterator<Item = &'static str> {
        HANDLERS.iter().map(|(command, _)| *command)
    }

    /// Begins to carry out a frame. What must wait for the engine is left in `awaited` and `then`.
    fn frame(&mut self, frame: Frame, session: &mut Session) -> Result<(), Refusal> {
        if !self.is_logged_in {
            return self.connect(&frame, session);
        }
        self.receipt = frame.get("receipt").map(|id| short("receipt", id)).transpose()?;
        match HANDLERS.iter().find(|(command, _)| *command == frame.command) {
            Some((_, handle)) => handle(self, frame, session),
            None => Err(invalid(format!("{:?} is not a command for an open connection", frame.command))),
        }
    }

    /// Negotiates the version and the heartbeats, and starts the login.
    fn connect(&mut self, frame: &Frame, session: &mut Session) -> Result<(), Refusal> {
        if !matches!(frame.command.as_str(), "CONNECT" | "STOMP") {
            return Err(invalid("the first frame must be CONNECT"));
        }
        // Clients of version 1.0 do not know this header.
        let accepted = frame.get("accept-version").unwrap_or("1.0");
        let common = VERSIONS.into_iter().find(|(name, _)| accepted.split(',').any(|it| it.trim() == *name));
        let (name, version) = common.ok_or_else(|| invalid("the supported versions are 1.0, 1.1 and 1.2"))?;
        self.version = version;
        self.client_id =
            frame.get("client-id").filter(|id| session.config().follows_activemq && !id.is_empty()).map(str::to_owned);
        let Heartbeats { sends_ms, wants_ms } = Heartbeats::parse(frame.get("heart-beat").unwrap_or("0,0"))
            .ok_or_else(|| invalid("heart-beat must be two numbers, such as 10000,10000"))?;
        // A factor of two in each direction allows for delays in the network.
        session.set_heartbeats(u64::from(wants_ms) * 1000 / 2, u64::from(sends_ms) * 1000 * 2);
        self.connected = Some(
            Frame::new("CONNECTED")
                .with("server", session.config().versions.stomp_server.unwrap_or(SERVER))
                .with("session", session_name(session))
                .with("heart-beat", format!("{wants_ms},{sends_ms}"))
                .with("version", name),
        );
        session.log_in(Login {
            device: None,
            user: frame.get("login"),
            password: frame.get("passcode").map(str::as_bytes),
            vhost: frame.get("host").filter(|host| !host.is_empty()),
            properties: FieldTable::from_entries([("product", FieldValue::text("STOMP client"))]).unwrap_or_default(),
        })
    }

    /// Writes the receipts of the publishes whose results are known, in the order of their frames.
    fn write_publish_receipts(&mut self, session: &mut Session) -> Result<(), Refusal> {
        while let Some((receipt, is_stored)) = self.publisher.next_result() {
            if !is_stored {
                // A receipt covers all earlier frames, so none may follow.
                (self.receipt, self.publisher) = (receipt, Publisher::new(PUBLISH_CHANNEL));
                let text = "a queue has rejected the message: it is full, or has too few replicas in sync";
                return Err(Refusal::new(ReplyCode::PreconditionFailed, text));
            }
            self.write_receipt(receipt.as_ref(), session);
        }
        Ok(())
    }

    fn write_connected(&mut self, session: &mut Session) {
        if let Some(connected) = self.connected.take() {
            // `CONNECTED` has no escapes in any version (STOMP 1.2, "Value Encoding").
            session.write(&connected.encode(Version::V10));
        }
    }

    fn write_receipt(&self, id: Option<&ShortStr>, session: &mut Session) {
        if let Some(id) = id {
            session.write(&Frame::new("RECEIPT").with("receipt-id", id).encode(self.version));
        }
    }

    /// `receipt-id` tells the client which frame has failed, if that asked for a receipt (STOMP 1.2, "ERROR").
    fn write_error(&self, Refusal { code, text }: Refusal, session: &mut Session) {
        let mut error = Frame::new("ERROR")
            .with("message", code.name().to_lowercase())
            .with("version", "1.0,1.1,1.2")
            .with("content-type", "text/plain")
            .with("content-length", text.len());
        if let Some(id) = &self.receipt {
            error = error.with("receipt-id", id);
        }
        session.write(&Frame { body: text.into(), ..error }.encode(self.version));
    }
}

impl ProtocolAdapter for Stomp {
    fn web_name(&self) -> &'static str {
        match self.version {
            Version::V10 => "Web STOMP 1.0",
            Version::V11 => "Web STOMP 1.1",
            Version::V12 => "Web STOMP 1.2",
        }
    }

    fn subprotocols(&self) -> &'static [&'static str] {
        &["v12.stomp", "v11.stomp", "v10.stomp"]
    }

    /// Browsers' clients expect text messages, unless a body is binary.
    fn is_text(&self) -> bool {
        true
    }

    fn event(&mut self, event: Event, session: &mut Session) -> Result<(), Refusal> {
        match event {
            Event::LoggedIn => {
                self.is_logged_in = true;
                match &self.client_id {
                    // A STOMP client need not send heartbeats, so only its user tells that it has reconnected.
                    Some(id) => {
                        jms::claim_client_id(id, Some("STOMP"), COMMIT_CHANNEL, session)?;
                        self.awaited.push(COMMIT_CHANNEL);
                        self.continuation = Some(Continuation::Connected);
                    }
                    None => self.write_connected(session),
                }
            }
            Event::Confirmed { tag, multiple, is_stored } => {
                self.publisher.resolve(tag, multiple, is_stored);
                self.write_publish_receipts(session)?;
            }
            Event::Delivered { channel, tag, redelivered, message, .. } => {
                self.deliver(channel, tag, redelivered, message, session)
            }
            Event::Declared { channel, queue } => {
                if let Some(subscription) = self.subscriptions.get_mut(&channel) {
                    subscription.queue = queue;
                }
            }
            // STOMP has no frame that ends one subscription, so only an error can tell the client.
            Event::Cancelled { channel } => {
                if let Some(Subscription { id, .. }) = self.subscriptions.get(&channel) {
                    return Err(Refusal::new(ReplyCode::NotFound, format!("the queue of subscription {id:?} is gone")));
                }
            }
            Event::ChannelFailed { channel, refusal } => {
                // Publishes overlap, so the error belongs to the oldest one without a result.
                if let Some(receipt) = self.publisher.oldest().filter(|_| channel == PUBLISH_CHANNEL) {
                    self.receipt.clone_from(receipt);
                }
                return Err(refusal);
            }
            Event::Heartbeat => session.write(b"\n"),
            Event::Closed => self.write_receipt(self.receipt.as_ref(), session),
            Event::Failed(refusal) => self.write_error(refusal, session),
            Event::Link { channel, event: LinkEvent::Returned } => {
                // The message is confirmed next, but must get no receipt.
                let publisher = std::mem::replace(&mut self.publisher, Publisher::new(PUBLISH_CHANNEL));
                if let Some(receipt) = publisher.oldest().filter(|_| channel == PUBLISH_CHANNEL) {
                    self.receipt.clone_from(receipt);
                }
                return Err(Refusal::new(
                    ReplyCode::NotFound,
                    "the queue of a message was just deleted: send it again",
                ));
            }
            Event::Mqtt { .. } | Event::Link { .. } => {}
        }
        Ok(())
    }

    fn step(&mut self, input: Option<&mut BytesMut>, session: &mut Session) -> Result<Step, Refusal> {
        self.awaited.retain(|channel| session.is_waiting(*channel));
        // Receipts are cumulative (STOMP 1.2, "RECEIPT"), so this one must not overtake an earlier `SEND`.
        let needs_confirms = self.receipt.is_some() && !self.publisher.is_idle();
        if !self.awaited.is_empty() || needs_confirms || self.publisher.is_full() {
            return Ok(Step::Waits);
        }
        match self.continuation.take() {
            Some(Continuation::Connected) => self.write_connected(session),
            Some(Continuation::Send(frame)) => self.send(frame, session)?,
            Some(Continuation::Settle(settlements)) => self.settle(&settlements, session)?,
            Some(Continuation::DeleteQueue(queue)) => {
                session.send(
                    COMMIT_CHANNEL,
                    Method::QueueDelete { queue, if_unused: false, if_empty: false, no_wait: false },
                );
                self.awaited.push(COMMIT_CHANNEL);
            }
            Some(Continuation::Close) => session.close(),
            None => {
                // The current frame is done.
                let receipt = self.receipt.take();
                self.write_receipt(receipt.as_ref(), session);
                let Some(input) = input else { return Ok(Step::Waits) };
                let max_bytes =
                    if self.is_logged_in { session.config().message_max_bytes } else { MAX_LOGIN_BODY_BYTES };
                let Some(frame) = self.parser.next_frame(input, self.version, max_bytes)? else {
                    return Ok(Step::NeedsInput);
                };
                self.frame(frame, session)?;
            }
        }
        Ok(Step::Again)
    }

    /// A commit must still settle, and a postponed `SEND` be published, if the client hangs up without waiting.
    fn has_pending_writes(&self) -> bool {
        self.continuation.is_some()
    }

    fn no_local_id(&self) -> Option<&str> {
        self.client_id.as_deref()
    }

    fn needs(&self) -> Needs {
        Needs { broker_closes_socket: true, ..Needs::default() }
    }

    fn assembling_bytes(&self) -> usize {
        let waiting = if let Some(Continuation::Send(frame)) = &self.continuation { frame.body.len() } else { 0 };
        self.parser.head_bytes + self.transaction_bytes + waiting
    }
}
