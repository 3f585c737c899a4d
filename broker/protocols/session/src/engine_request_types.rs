//! The types for the requests, replies and deliveries that pass between a client connection and the broker's engine
//! (the part that runs queues and exchanges).

use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, Properties, ReplyCode, ShortStr};

use crate::AmqpError;
use crate::adapter::amqp1_links::{Credit, LinkCall, ListedBinding, QueueAttributes};

/// Identifies one opening of a channel number. When the number is opened again, it gets a new generation. Late replies
/// for the old channel can then be recognised and dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChannelId {
    /// From 1.
    pub number: u16,
    /// Counts the openings of channels on this connection, from 1.
    pub generation: u32,
}

/// A request of a session to the engine. Requests come in the order of the client's methods.
///
/// A request marked "Answered" blocks its channel, or the connection, until the engine has answered. Later methods wait
/// inside the session and cannot overtake it. All other requests get no answer.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    /// Check a login. Answered with [`crate::Connection::reply_authenticated`].
    Authenticate(Credentials),
    /// Open a virtual host for the user. Answered with [`crate::Connection::reply_vhost`].
    OpenVhost { vhost: ShortStr },
    /// `connection.update-secret`. Answered with [`crate::Connection::reply_secret_updated`].
    UpdateSecret { secret: Bytes, reason: ShortStr },
    /// The client closes the connection. Answered with [`crate::Connection::reply_connection_closed`] once every
    /// publish of every channel is durable. Only settlements may follow. Deliveries that are still unsettled after the
    /// answer return to their queues.
    CloseConnection,
    /// The connection is lost (hard error, missing heartbeats, failed handshake). The engine can release everything
    /// that belongs to the session. No request follows.
    ConnectionLost { why: LostReason },

    /// A channel was opened.
    OpenChannel { channel: ChannelId },
    /// The client closes a channel. Answered with [`Reply::Done`] once every publish of the channel is durable.
    CloseChannel { channel: ChannelId },
    /// A channel ends soon, and the engine can end its consumers now. There are two cases:
    /// - The client has closed the channel or the connection while an earlier call is unanswered. `CloseChannel` or
    ///   `CloseConnection` follows after the call is answered.
    /// - A publish has failed, and the client gets the error only after the confirms of earlier publishes.
    ///   `ChannelLost` follows then.
    ///
    /// If `has_settled`, the engine can also return the unsettled deliveries to their queues now. Otherwise, they
    /// belong to the client until the channel ends.
    StopConsuming { channel: ChannelId, has_settled: bool },
    /// A channel ended with an error. The engine can end its consumers and return its unacknowledged deliveries.
    ///
    /// A `CloseChannel` follows if the client closes the channel too. Its close-ok waits until earlier publishes and
    /// settlements are durable.
    ChannelLost { channel: ChannelId },

    /// A published message. The engine reports the result with `confirm` or `reject_publish`. If the message is
    /// unroutable, the engine first calls `return_message`.
    Publish(Publish),
    /// Deliveries are acknowledged or returned.
    Settle(Settle),
    /// Only from a connection with links.
    Credit { channel: ChannelId, consumer: u32, credit: Credit },
    /// A synchronous method on a channel. Answered with [`crate::Connection::reply`].
    Call { channel: ChannelId, call: Call },
}

impl Request {
    /// Whether the channel made this request while it was open. `OpenChannel` and `ChannelLost` do not count.
    pub fn is_of(&self, id: ChannelId) -> bool {
        match self {
            Request::Publish(publish) => publish.channel == id,
            Request::Settle(settle) => settle.channel == id,
            Request::Call { channel, .. }
            | Request::Credit { channel, .. }
            | Request::CloseChannel { channel }
            | Request::StopConsuming { channel, .. } => *channel == id,
            _ => false,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    /// RFC 4616.
    Plain,
    /// The mechanism of AMQP 0-9-1: a field table with LOGIN and PASSWORD.
    AmqPlain,
    /// The user is named by the client certificate.
    External,
    /// The user is [`crate::Config::anonymous_user`], without a password.
    Anonymous,
}

impl Mechanism {
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::AmqPlain => "AMQPLAIN",
            Mechanism::External => "EXTERNAL",
            Mechanism::Anonymous => "ANONYMOUS",
        }
    }
}

/// The credentials that the client presented.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    pub mechanism: Mechanism,
    pub user: ShortStr,
    /// In clear text; empty for EXTERNAL and ANONYMOUS.
    pub password: Bytes,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Credentials({:?}, {:?})", self.mechanism, self.user)
    }
}

/// Why a connection was lost, for the log and the list of connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LostReason {
    /// The protocol header was not that of AMQP 0-9-1.
    ProtocolHeader {
        /// The bytes that the client sent instead, at most eight.
        received: Bytes,
    },
    HandshakeTimeout,
    WebSocket(&'static str),
    /// No input for two heartbeat intervals.
    Heartbeat,
    LoginRefused,
    /// A hard error, sent to the client in `connection.close`.
    Error(AmqpError),
}

impl std::fmt::Display for LostReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            LostReason::ProtocolHeader { received } => {
                let guess = match &received[..] {
                    [0x16, ..] => " (TLS: is it meant for the port with TLS?)",
                    [b'A', b'M', b'Q', b'P', ..] => " (another version of AMQP)",
                    received if received.iter().all(|octet| octet.is_ascii_graphic() || *octet == b' ') => {
                        " (text, such as HTTP)"
                    }
                    _ => "",
                };
                write!(f, "it does not speak AMQP 0-9-1: it began with \"{}\"{guess}", received.escape_ascii())
            }
            LostReason::WebSocket(why) => write!(f, "its WebSocket was rejected: {why}"),
            LostReason::HandshakeTimeout => f.write_str("it did not log in in time"),
            LostReason::Heartbeat => f.write_str("it has missed two heartbeat intervals"),
            LostReason::LoginRefused => f.write_str("its login was refused"),
            LostReason::Error(error) => write!(f, "{} {error}", error.code.number()),
        }
    }
}

/// A published message. All fields are slices of the client's input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Publish {
    pub channel: ChannelId,
    /// The number of the publish on this channel (1, 2, 3 …), counted with and without confirm mode. The engine passes
    /// it to `confirm`.
    pub seq: u64,
    /// The client expects a confirm.
    pub confirm: bool,
    /// Empty for the default exchange.
    pub exchange: ShortStr,
    pub routing_key: ShortStr,
    /// The message must be returned if it is unroutable.
    pub mandatory: bool,
    /// `user_id` and `expiration` have been checked.
    pub properties: Properties,
    pub body: Bytes,
    /// Present if the client may repeat the message, and the queues must store it only once.
    pub mark: Option<Box<crate::mqtt_engine_calls::Mark>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// Acknowledged by the client.
    Ack,
    /// Sent to a client that acknowledges nothing. Such a delivery is settled once its bytes were handed out.
    Sent,
    /// Returned to its position in the queue.
    Requeue,
    /// Rejected: dropped or dead-lettered.
    Reject,
    /// Returned to its position in the queue because it was never sent to the client.
    Return,
    /// Requeued by `basic.nack` or `basic.recover`. The engine decides whether that counts as a failure.
    Nack,
    /// Requeued by a client that says that the delivery has not failed.
    Release,
    /// As `Requeue` or `Release`, with the time before which the client wants no redelivery, in milliseconds since 1970.
    Delay { until_ms: u64, has_failed: bool },
    /// Left unsettled by a client that has detached its link. The channel closes next.
    Detach,
}

/// Consecutive deliveries of one queue to one consumer, identified by the engine's numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settle {
    pub channel: ChannelId,
    /// The consumer's number on the channel.
    pub consumer: u32,
    /// From [`Delivery::queue`].
    pub queue: u64,
    /// From [`Delivery::number`].
    pub first: u64,
    /// Inclusive.
    pub last: u64,
    pub outcome: Outcome,
}

/// The synchronous methods, each with the expected reply. An empty queue name occurs only in `DeclareQueue`, where the
/// engine then generates a name. The engine also answers calls with `no_wait`, but the client does not get the answer.
#[derive(Debug, Clone, PartialEq)]
pub enum Call {
    /// → [`Reply::Done`].
    DeclareExchange {
        name: ShortStr,
        kind: ShortStr,
        passive: bool,
        durable: bool,
        auto_delete: bool,
        internal: bool,
        arguments: FieldTable,
    },
    /// → [`Reply::Done`].
    DeleteExchange { name: ShortStr, if_unused: bool },
    /// → [`Reply::Done`].
    BindExchange { destination: ShortStr, source: ShortStr, routing_key: ShortStr, arguments: FieldTable },
    /// → [`Reply::Done`].
    UnbindExchange { destination: ShortStr, source: ShortStr, routing_key: ShortStr, arguments: FieldTable },
    /// → [`Reply::Declared`].
    DeclareQueue {
        name: ShortStr,
        passive: bool,
        durable: bool,
        exclusive: bool,
        auto_delete: bool,
        arguments: FieldTable,
    },
    /// → [`Reply::Done`].
    BindQueue { queue: ShortStr, exchange: ShortStr, routing_key: ShortStr, arguments: FieldTable },
    /// → [`Reply::Done`].
    UnbindQueue { queue: ShortStr, exchange: ShortStr, routing_key: ShortStr, arguments: FieldTable },
    /// → [`Reply::Messages`].
    PurgeQueue { queue: ShortStr },
    /// → [`Reply::Messages`].
    DeleteQueue { queue: ShortStr, if_unused: bool, if_empty: bool },
    /// → [`Reply::Done`], which must come before the first `deliver`. `prefetch` 0 = no limit.
    Consume {
        queue: ShortStr,
        consumer: u32,
        tag: ShortStr,
        no_local: bool,
        no_ack: bool,
        exclusive: bool,
        prefetch: u16,
        arguments: FieldTable,
    },
    /// → [`Reply::Done`]. If deliveries for this consumer arrive later, the session returns them to their queue, with
    /// [`Outcome::Return`].
    Cancel { consumer: u32, tag: ShortStr },
    /// → [`Reply::Got`] or [`Reply::Empty`]. `consumer` is a number used only for this delivery.
    Get { queue: ShortStr, consumer: u32, no_ack: bool },
    /// Sent for methods that the session has already executed itself (`basic.qos`, `confirm.select`). → [`Reply::Done`]
    /// once the earlier settlements of the channel are durable. The reason: a client may take any synchronous reply as
    /// proof that its acknowledgements were stored.
    Sync,
    /// → [`Reply::Done`], or [`Reply::Failed`] with code 540 if transactions are not supported.
    SelectTx,
    /// → [`Reply::Mqtt`].
    Mqtt(Box<crate::mqtt_engine_calls::MqttCall>),
    /// See [`LinkCall`].
    Link(LinkCall),
    /// All publishes and settlements since the last commit. → [`Reply::Done`] once they are durable.
    CommitTx { publishes: Vec<Publish>, settles: Vec<Settle> },
}

/// Identifies a message in its queue, also when it is delivered again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueuePosition {
    pub index: u64,
    pub sub: u32,
}

/// The position of a delivery to an AMQP 0-9-1 client, whose frames have no field for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaggedPosition {
    pub delivery_tag: u64,
    pub position: QueuePosition,
}

/// A message on its way to the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    /// The engine's number of the queue. It comes back in [`Settle::queue`].
    pub queue: u64,
    /// Assigned by the engine. [`Settle`] has ranges of these numbers.
    pub number: u64,
    /// Present if the client needs it.
    pub position: Option<QueuePosition>,
    /// The message may have been delivered before.
    pub redelivered: bool,
    pub exchange: ShortStr,
    pub routing_key: ShortStr,
    /// Encoded as in [`Properties::as_bytes`].
    pub properties: Bytes,
    pub body: Bytes,
}

impl Delivery {
    /// Approximate size in memory.
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.properties.len() + self.body.len()
    }
}

/// The engine's answer to a [`Call`] or to `CloseChannel`.
#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    /// The call has succeeded and returns no data.
    Done,
    /// `queue.declare-ok`.
    Declared {
        queue: ShortStr,
        messages: u32,
        consumers: u32,
    },
    /// Number of messages that were purged, or deleted with the queue.
    Messages(u32),
    /// A message for `basic.get`, and the number of messages left in the queue.
    Got {
        delivery: Delivery,
        remaining: u32,
    },
    /// No message for `basic.get`.
    Empty,
    Mqtt(crate::mqtt_engine_calls::MqttReply),
    /// `None` if the queue does not exist.
    Queue(Option<Box<QueueAttributes>>),
    Bindings(Vec<ListedBinding>),
    /// Empty at the end of the queue.
    Browsed(Vec<crate::adapter::amqp1_links::Browsed>),
    /// The call was refused. A soft code closes the channel, a hard one the connection.
    Failed(Refusal),
}

/// A refusal by the engine. The session puts the name of the code before `text`, and adds the class and method.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub code: ReplyCode,
    /// Without the name of the code, for example `no queue 'q' in vhost '/'`.
    pub text: String,
}

impl Refusal {
    pub fn new(code: ReplyCode, text: impl Into<String>) -> Refusal {
        Refusal { code, text: text.into() }
    }
}
