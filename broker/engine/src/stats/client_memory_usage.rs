//! The types for stats on how much of a member's memory its clients use, broken down by what the memory holds and by
//! whom it is used.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemoryKind {
    /// With their channels, consumers and temporary objects.
    Connections,
    /// Incomplete messages, open transactions, and requests that wait.
    Input,
    /// What clients have not read.
    Output,
    Unconfirmed,
    TransientMessages,
    /// The index of the messages in durable queues and streams, with their deduplication ids.
    QueuedMessages,
    StreamOffsets,
    KafkaProducers,
    /// With their committed offsets.
    KafkaGroups,
    KafkaMembers,
    /// Queues, exchanges and bindings, except those of MQTT.
    Topology,
    /// With their wills.
    MqttSessions,
    MqttSubscriptions,
    MqttRetained,
    MqttQos2,
}

/// The names that members and the management API use.
const NAMES: &[(MemoryKind, &str)] = &[
    (MemoryKind::Connections, "connections"),
    (MemoryKind::Input, "input"),
    (MemoryKind::Output, "output"),
    (MemoryKind::Unconfirmed, "unconfirmed"),
    (MemoryKind::TransientMessages, "transient-messages"),
    (MemoryKind::QueuedMessages, "queued-messages"),
    (MemoryKind::StreamOffsets, "stream-offsets"),
    (MemoryKind::KafkaProducers, "kafka-producers"),
    (MemoryKind::KafkaGroups, "kafka-groups"),
    (MemoryKind::KafkaMembers, "kafka-members"),
    (MemoryKind::Topology, "topology"),
    (MemoryKind::MqttSessions, "mqtt-sessions"),
    (MemoryKind::MqttSubscriptions, "mqtt-subscriptions"),
    (MemoryKind::MqttRetained, "mqtt-retained"),
    (MemoryKind::MqttQos2, "mqtt-qos2"),
];

impl MemoryKind {
    pub fn all() -> impl Iterator<Item = (MemoryKind, &'static str)> {
        NAMES.iter().copied()
    }

    pub fn named(name: &str) -> Option<MemoryKind> {
        Self::all().find(|(_, own)| *own == name).map(|(kind, _)| kind)
    }

    /// Whether closing its owner's connections frees it.
    pub fn ends_with_connections(self) -> bool {
        matches!(self, Self::Connections | Self::Input | Self::Output | Self::Unconfirmed)
    }

    /// What freeing it does. `None` for the kinds that have a [`MemoryKind::manual_remedy`].
    pub fn effect(self) -> Option<&'static str> {
        Some(match self {
            Self::Connections | Self::Input | Self::Output | Self::Unconfirmed => "closes all connections",
            Self::KafkaProducers => "forgets each producer once it has been idle for 15 minutes",
            Self::KafkaGroups => "deletes the consumer groups without members, and their committed offsets",
            Self::KafkaMembers => "removes the members of all consumer groups, which then join again",
            Self::Topology => "deletes all queues and exchanges that the user has created, with their messages",
            Self::MqttSessions => "drops all wills, and ends offline sessions that have no queue",
            Self::MqttSubscriptions => "deletes all MQTT sessions and shared subscriptions, with their messages",
            Self::MqttRetained => "deletes all retained messages",
            Self::TransientMessages | Self::QueuedMessages | Self::StreamOffsets | Self::MqttQos2 => return None,
        })
    }

    /// How to free it, if that deletes data which a person must choose.
    pub fn manual_remedy(self) -> Option<&'static str> {
        match self {
            Self::TransientMessages | Self::QueuedMessages => Some("consume, purge or delete the longest queues"),
            Self::StreamOffsets => Some("delete the offsets of unused consumer names, or their streams"),
            Self::MqttQos2 => Some("delete the queues of abandoned sessions, or free the owner's mqtt-subscriptions"),
            _ => None,
        }
    }
}

/// What one owner holds of one kind, on one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnerMemoryUsage {
    /// A name, since a newer member may know more kinds.
    pub kind: String,
    pub vhost: String,
    pub user: String,
    pub bytes: u64,
}
