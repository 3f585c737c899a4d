//! Defines the MQTT-specific requests that a client's session sends to the broker's engine, such as claiming a client
//! id or storing a retained message, and their replies.
//!
//! AMQP has no methods for these operations.

use holdfast_amqp_codec::{FieldTable, ShortStr};

use crate::QueuePosition;
use crate::adapter::Message;

/// MQTT topics are routing keys of this exchange.
pub const EXCHANGE: &str = "amq.topic";
/// The reason with which the engine closes a connection that has lost its client id.
pub const TAKEN_OVER: &str = "another connection has taken over the client id";
/// How the refusal of a client id begins that the listener does not allow for this client.
pub const FOREIGN_CLIENT_ID: &str = "the client id must be";
/// So many open QoS 2 exchanges are part of what any session takes. Clients usually keep 10 or 20 in flight.
pub const FEW_EXCHANGES: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MqttCall {
    /// Takes the client id from whoever has it. → [`MqttReply::Claimed`] or [`MqttReply::Withheld`].
    Claim(Connect),
    /// Gives the client id up. → [`MqttReply::Done`].
    Release { keeps_will: bool, expiry_s: Option<u32> },
    /// Takes the session's durable queue from earlier connections. → [`MqttReply::Resumed`].
    Resume,
    /// → [`MqttReply::Stored`], once the channel's earlier settlements are durable too.
    Store(Vec<PacketId>),
    /// Replaces the retained messages of topics; an empty body deletes one. → [`MqttReply::Kept`].
    Retain(Vec<Retain>),
    /// Leaves a shared subscription for good. Its queue goes with the last subscriber. → [`MqttReply::Done`].
    Unsubscribe { queue: ShortStr },
    /// → [`MqttReply::SysValues`].
    SysValues,
    /// Reads the retained messages whose keys match and come after `after`. → [`MqttReply::Retained`].
    FindRetained { pattern: ShortStr, after: ShortStr },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connect {
    pub client_id: ShortStr,
    pub clean_start: bool,
    pub expiry_s: u32,
    pub will: Option<Will>,
    /// How much may wait in the queue of a clean session.
    pub max_backlog_bytes: u64,
    pub offline: OfflineRules,
}

/// What a persistent session keeps while its client is absent. The default is everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OfflineRules {
    pub max_messages: Option<u64>,
    pub max_bytes: Option<u64>,
    pub skips_qos_0: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Will {
    pub message: Message,
    pub retain: bool,
    pub delay_s: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retain {
    pub message: Message,
    pub mark: Option<Mark>,
}

/// Names a QoS 2 exchange for good, unlike its packet id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExchangeId {
    /// The random number of the connection that has opened the exchange.
    pub run: u64,
    pub number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Opening {
    pub exchange: ExchangeId,
    /// Of the message.
    pub digest: u64,
}

/// A queue stores only one message for each session and exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// [`Storage::queue`].
    pub session: u64,
    pub exchange: ExchangeId,
    /// The session publishes none of the run's exchanges below this number again.
    pub done_below: u64,
}

/// Where a persistent session is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Storage {
    /// The id of its queue.
    pub queue: u64,
    /// Grows with each restore, failover or forced recovery of that queue.
    pub incarnation: u32,
    /// Tells two restores of one backup apart.
    pub nonce: u64,
    /// Such a queue begins with the first incarnation again.
    pub is_restored_in_place: bool,
}

/// The values of the topics below `$SYS`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SysValues {
    pub uptime_s: u64,
    /// The connected MQTT clients of the virtual host, on all members.
    pub clients: u64,
}

/// A step of a QoS 2 exchange that a persistent session must remember.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketId {
    /// The client's message is about to be published.
    Opened(u16, Opening),
    /// The client's message is stored.
    Received(u16),
    Released(u16),
    /// The id is used for a message to the client, which has no place if it is not in the queue.
    Sent(u16, Option<QueuePosition>),
    Completed(u16),
}

#[derive(Clone, Debug, PartialEq)]
pub enum MqttReply {
    /// `bindings` has the key and arguments of each subscription. It is `None` if the queue does not exist yet.
    Claimed {
        is_resumed: bool,
        queue: ShortStr,
        bindings: Option<Vec<(ShortStr, FieldTable)>>,
    },
    /// The user may neither publish nor subscribe. The connection gets no client id, and no session that outlasts it.
    Withheld {
        queue: ShortStr,
    },
    /// The exchanges that are still open.
    Resumed(Storage, Vec<PacketId>),
    Stored,
    /// `more_after` is empty on the last page.
    Retained {
        messages: Vec<Message>,
        more_after: ShortStr,
    },
    /// Whether there was capacity for each message. It ends before the first one that is forbidden.
    Kept(Vec<bool>),
    SysValues(SysValues),
    Done,
}

/// A session remembers a shared subscription as a binding with the key `$share.GROUP.PATTERN`. Topic permissions apply
/// to the pattern.
pub fn without_share(key: &[u8]) -> &[u8] {
    key.strip_prefix(b"$share.").and_then(|rest| rest.splitn(2, |byte| *byte == b'.').nth(1)).unwrap_or(key)
}
