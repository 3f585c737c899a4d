//! The types for the stats that each member reports about its clients' connections, channels and consumers.

use holdfast_machines::field_table::{Arguments, Value};

use crate::stats::hold_reason::HoldReason;
use crate::stats::rate::Rate;
use crate::stats::version_gated_stats::{ClientDetails, ConsumerActivity, ConsumerDetails};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientReport {
    /// The number of the connection on its member.
    pub conn: u64,
    /// The client's address and port.
    pub peer: String,
    pub user: String,
    pub vhost: String,
    pub tls: bool,
    /// Whether an alarm has blocked the connection.
    pub blocked: bool,
    /// When the client connected, in milliseconds since 1970.
    pub connected_ms: u64,
    pub received_bytes: Rate,
    pub sent_bytes: Rate,
    /// Messages that the client has published, without those that a queue refused, and that it has got and
    /// acknowledged.
    pub published: Rate,
    pub delivered: Rate,
    pub acknowledged: Rate,
    /// The properties that the client sent about itself at login.
    pub properties: Arguments,
    pub channels: Vec<ChannelReport>,
    /// `None` if the client's member has reported no details.
    pub details: Option<ClientDetails>,
}

/// The name of another protocol than AMQP, and a hold's reason, travel among the properties, which earlier releases can read.
const PROTOCOL: &str = "x-holdfast-protocol";
const HOLD_REASON: &str = "x-holdfast-hold-reason";
const AMQP: &str = "AMQP 0-9-1";

impl ClientReport {
    pub fn protocol(&self) -> &str {
        self.properties.get(PROTOCOL).and_then(Value::as_text).unwrap_or(AMQP)
    }

    /// Why the client is slowed or blocked, if it is.
    pub fn hold_reason(&self) -> Option<&str> {
        self.properties.get(HOLD_REASON).and_then(Value::as_text)
    }

    pub(crate) fn with_hold_reason(mut self, reason: Option<HoldReason>) -> Self {
        self.properties.0.retain(|(key, _)| key != HOLD_REASON);
        self.properties.0.extend(reason.map(|it| (HOLD_REASON.to_owned(), Value::LongString(it.name().into()))));
        self
    }

    pub(crate) fn with_protocol(mut self, name: &'static str) -> Self {
        self.properties.0.retain(|(key, _)| key != PROTOCOL);
        self.properties.0.extend((name != AMQP).then(|| (PROTOCOL.to_owned(), Value::LongString(name.into()))));
        self
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChannelReport {
    pub number: u16,
    pub confirms: bool,
    pub transactional: bool,
    /// The prefetch of the next consumer on the channel, and the prefetch that all its consumers share.
    pub prefetch: (u16, u16),
    pub unacked: u64,
    /// Published messages that are not confirmed yet.
    pub unconfirmed: u64,
    /// `None` if the client's member has not reported it.
    pub uncommitted: Option<super::Uncommitted>,
    pub consumers: Vec<ConsumerReport>,
    /// `None` if the client has published nothing on the channel.
    pub publishes: Option<ChannelPublishes>,
    /// `None` if the client has neither consumed nor asked for messages on the channel.
    pub deliveries: Option<ChannelDeliveries>,
}

/// Messages that a client has published on a channel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChannelPublishes {
    pub published: Rate,
    pub confirmed: Rate,
    /// Messages without a queue that went back to the client.
    pub returned: Rate,
    /// Messages without a queue that were dropped.
    pub dropped: Rate,
}

/// Messages that a client has received on a channel, through a consumer (`consumed_…`) or by `basic.get` (`got_…`). The
/// client must acknowledge those in `…_acked`, and need not acknowledge those in `…_unacked`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChannelDeliveries {
    pub consumed_acked: Rate,
    pub consumed_unacked: Rate,
    pub got_acked: Rate,
    pub got_unacked: Rate,
    /// Requests for a message that found the queue empty.
    pub got_empty: Rate,
    pub redelivered: Rate,
    /// Only what the client itself has acknowledged.
    pub acknowledged: Rate,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerReport {
    pub tag: String,
    pub queue: String,
    pub no_ack: bool,
    pub exclusive: bool,
    /// The prefetch; 0 means no limit.
    pub prefetch: u16,
    pub unacked: u64,
    /// The time within which a message must be acknowledged; 0 means no limit.
    pub timeout_ms: u64,
    /// `None` if the consumer's member has reported no details.
    pub details: Option<ConsumerDetails>,
    /// Found out by the member that gathers the reports. `None` if only the queue's leader can tell, and has not.
    pub activity: Option<ConsumerActivity>,
}

/// Enough of a connection to recognise and close it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionReport {
    pub member: String,
    pub peer: String,
    pub user: String,
    /// The name that the client has given it.
    pub own_name: Option<String>,
}

/// How many connections and channels a user has open in a virtual host on a member. With an empty name, it is the sum
/// over all users or over all virtual hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConnectionCounts {
    pub(crate) vhost: String,
    pub(crate) user: String,
    pub(crate) connections: u64,
    pub(crate) channels: u64,
}
