//! The types for the stats of message flow: from publishing channels through exchanges and queues to consuming
//! channels.

use crate::stats::rate::Rate;

/// The end of the paths that a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathEnd {
    Queue {
        vhost: String,
        name: String,
    },
    Exchange {
        vhost: String,
        name: String,
    },
    /// The channels of the connection with this number. Each member numbers its own connections, so on several members,
    /// the number can belong to different clients.
    Connection {
        conn: u64,
    },
}

/// What the clients of one member have published and received.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessagePaths {
    /// Messages that a channel has published to an exchange.
    pub published: Vec<((ChannelPlace, String), Rate)>,
    /// Messages that a channel has published and that have reached a queue, through any exchange.
    pub filled: Vec<((ChannelPlace, String), Rate)>,
    /// Messages that were published to an exchange (the first name) and have reached a queue (the second one).
    pub routed: Vec<((String, String), Rate)>,
    /// Messages that a queue has delivered to a channel.
    pub delivered: Vec<((ChannelPlace, String), PathDeliveries)>,
}

/// A channel of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChannelPlace {
    /// The number of the connection on its member.
    pub conn: u64,
    pub channel: u16,
    /// The client's address and port.
    pub peer: String,
    pub user: String,
    /// The name that the client has given the connection; empty if it has given none.
    pub own_name: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PathDeliveries {
    pub delivered: Rate,
    pub redelivered: Rate,
    pub acknowledged: Rate,
}
