//! How OpenWire names destinations, messages, and the objects of a connection.

use std::fmt;
use std::ops::RangeInclusive;

use bytes::Bytes;

use super::fields::{Field, choices, codes, structures};

codes! {
    DestinationKind { Queue = 100, Topic = 101, TemporaryQueue = 102, TemporaryTopic = 103 }
}

structures! {
    Destination { kind: DestinationKind, name: Option<String> }
    MessageId = 110 {
        /// What `JMSMessageID` shows for a message of another protocol. Clients ignore it when they compare ids.
        text: Option<String>,
        producer: Option<ProducerId>,
        sequence: i64,
        /// The number of a delivery, which clients repeat in acknowledgements.
        broker_sequence: i64,
    }
    LocalTransactionId = 111 { value: i64, connection: Option<ConnectionId> }
    XaTransactionId = 112 { format: i32, global: Option<Bytes>, branch: Option<Bytes> }
    /// The client chooses it, and keeps it through failovers.
    ConnectionId = 120 { value: Option<String> }
    SessionId = 121 { connection: Option<String>, value: i64 }
    ConsumerId = 122 { connection: Option<String>, session: i64, value: i64 }
    ProducerId = 123 { connection: Option<String>, value: i64, session: i64 }
    BrokerId = 124 { value: Option<String> }
}

choices! {
    TransactionId {
        Local(LocalTransactionId) = LocalTransactionId::CODE,
        Xa(XaTransactionId) = XaTransactionId::CODE,
    }
    ObjectId {
        Connection(ConnectionId) = ConnectionId::CODE,
        Session(SessionId) = SessionId::CODE,
        Consumer(ConsumerId) = ConsumerId::CODE,
        Producer(ProducerId) = ProducerId::CODE,
    }
}

/// A producer or consumer within its connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LocalId {
    pub session: i64,
    pub value: i64,
}

impl ConsumerId {
    pub(crate) fn local(&self) -> LocalId {
        LocalId { session: self.session, value: self.value }
    }
}

impl ProducerId {
    pub(crate) fn local(&self) -> LocalId {
        LocalId { session: self.session, value: self.value }
    }
}

impl ObjectId {
    /// The producers or consumers that it consists of.
    pub(crate) fn members(&self) -> RangeInclusive<LocalId> {
        let sessions =
            |first, last| LocalId { session: first, value: i64::MIN }..=LocalId { session: last, value: i64::MAX };
        match self {
            Self::Connection(_) => sessions(i64::MIN, i64::MAX),
            Self::Session(id) => sessions(id.value, id.value),
            Self::Consumer(id) => id.local()..=id.local(),
            Self::Producer(id) => id.local()..=id.local(),
        }
    }
}

impl Destination {
    pub fn new(kind: DestinationKind, name: &str) -> Self {
        Self { kind, name: Some(name.to_owned()) }
    }

    /// For a name that another client has chosen.
    pub(crate) fn checked(kind: DestinationKind, name: &str) -> Option<Self> {
        Some(Self::new(kind, name)).filter(Self::is_decodable)
    }

    /// Clients parse a name while they decode its frame, and drop the connection at a blank part or a wrong option.
    pub(crate) fn is_decodable(&self) -> bool {
        let is_blank = |part: &str| part.rsplit("://").next().is_none_or(|name| name.chars().all(|it| it <= ' '));
        !self.name().contains('?') && !self.name().split(',').any(is_blank)
    }

    pub fn name(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }

    pub fn is_temporary(&self) -> bool {
        matches!(self.kind, DestinationKind::TemporaryQueue | DestinationKind::TemporaryTopic)
    }
}

/// As in `JMSMessageID`.
impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.text, &self.producer) {
            (None, Some(ProducerId { connection: Some(connection), session, value })) => {
                write!(f, "{connection}:{session}:{value}:{}", self.sequence)
            }
            (text, _) => f.write_str(text.as_deref().unwrap_or_default()),
        }
    }
}
