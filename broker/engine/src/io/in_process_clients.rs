//! The types for clients that run in the broker's own process and connect without a socket: the management
//! API, and the health probe that sends test messages (the canary).

use holdfast_access::Identity;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InProcessClient {
    /// It is authenticated already, whatever its session says at the login.
    pub identity: Identity,
    pub purpose: Purpose,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A request of the management API. Its deliveries cause [`super::Output::ClientPositions`], by which it finds the
    /// messages that a person has chosen.
    Request,
    /// Such a request that moves messages.
    Move(Move),
    Canary,
    /// A request of the management API about topics or consumer groups. It speaks Kafka, and all others AMQP 0-9-1.
    Kafka {
        vhost: String,
    },
}

/// A moved message was published before, so its `CC` header makes no copies again, and its `user_id` was checked then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub takes_any_user_id: bool,
    /// All messages go to this queue, whatever their exchanges and routing keys.
    pub into: Option<String>,
}

impl InProcessClient {
    /// What logs show instead of an address.
    pub const SHOWN_AS: &str = "management";
}
