//! The types of findings: what is in trouble, why, and what to do next.

use holdfast_machines::ids::{MemberId, SessionId};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingKind {
    QuorumLost,
    NoLeader,
    DiskFilling,
    PublishersBlocked,
    QuotaFilling,
    RetentionLoss,
    QueueFull,
    RedeliveryLoop,
    RetentionRisk,
    QueueFilling,
    ProducerLeak,
    ConnectionLeak,
    ChannelLeak,
    QueueLeak,
    MemberUnreachable,
    QueuePaused,
    QueueRateLimited,
    JobPaused,
    DeadLettersWaiting,
    MessagesDropped,
    Unroutable,
    StuckConsumer,
    NoConsumer,
    DeadLetters,
    GroupRebalancing,
    ConsumerStalled,
    ConsumerBehind,
    FallingBehind,
    OldMessages,
    PublishersSlowed,
    HeavyReader,
    ConnectionChurn,
    UnlimitedStream,
}

impl FindingKind {
    /// In the order of the variants, which is that of lists. Each name is a heading of docs/findings.md.
    pub const NAMES: [&str; 33] = [
        "quorum-lost",
        "no-leader",
        "disk-filling",
        "publishers-blocked",
        "quota-filling",
        "retention-loss",
        "queue-full",
        "redelivery-loop",
        "retention-risk",
        "queue-filling",
        "producer-leak",
        "connection-leak",
        "channel-leak",
        "queue-leak",
        "member-unreachable",
        "queue-paused",
        "queue-rate-limited",
        "job-paused",
        "dead-letters-waiting",
        "messages-dropped",
        "unroutable",
        "stuck-consumer",
        "no-consumer",
        "dead-letters",
        "group-rebalancing",
        "consumer-stalled",
        "consumer-behind",
        "falling-behind",
        "old-messages",
        "publishers-slowed",
        "heavy-reader",
        "connection-churn",
        "unlimited-stream",
    ];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingSeverity {
    /// A healthy application can cause it too, so it does not alert.
    #[default]
    Notice,
    Warning,
    /// Messages are being lost, or publishers are blocked.
    Critical,
}

impl FindingSeverity {
    pub fn name(self) -> &'static str {
        match self {
            Self::Notice => "notice",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectType {
    #[default]
    Queue,
    Stream,
    Topic,
    Exchange,
    /// A Kafka consumer group.
    Group,
    /// A named consumer of a stream.
    Consumer,
    /// All connections of one user from one host.
    Client,
    Vhost,
    Member,
}

impl ObjectType {
    /// In the order of the variants.
    pub const NAMES: [&str; 9] =
        ["queue", "stream", "topic", "exchange", "group", "consumer", "client", "vhost", "member"];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FindingObject {
    pub type_: ObjectType,
    /// Empty for a member.
    pub vhost: String,
    pub name: String,
}

/// Only monitors and the client's own user may see this.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FindingClient {
    /// Empty if it is not known.
    pub user: String,
    pub host: String,
    /// Its client id or connection name, if that is known.
    pub name: Option<String>,
    /// Of one of its messages.
    pub routing_key: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Finding {
    /// A name, since a newer member may know more kinds.
    pub kind: String,
    pub severity: FindingSeverity,
    pub object: FindingObject,
    /// The stream or partition that it concerns.
    pub stream: Option<String>,
    /// The topic of that partition.
    pub topic: Option<String>,
    /// In milliseconds since 1970.
    pub since_ms: u64,
    /// A phrase that follows the object's name.
    pub summary: String,
    pub advice: String,
    /// A command for the shell. It stays the same while the figures change, and has no routing key.
    pub next_step: String,
    /// Of two findings of one kind, that with the greater first figure is worse.
    pub figures: Vec<(String, u64)>,
    pub client: Option<FindingClient>,
    /// The connection of the consumer that it concerns, which may be on another member.
    pub consumer: Option<SessionId>,
    pub is_muted: bool,
    /// Set if a follower has made it. It then counts only while this leader does not respond.
    pub in_place_of: Option<MemberId>,
}
