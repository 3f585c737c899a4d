//! The types for the ids of Raft groups, queues, members, sessions and messages. No id is ever reused.

use std::fmt;

macro_rules! number {
    ($(#[$meta:meta])* $name:ident) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.0)
            }
        }
    };
}

number!(
    /// A Raft group. Group 0 holds the metadata, every other one holds queues.
    RaftGroupId
);
number!(
    /// A queue, numbered by the metadata machine. A queue that is deleted and declared again is another queue.
    QueueId
);
number!(
    /// A member's Raft id. A member that lost its disk comes back under a new one.
    MemberId
);
number!(
    /// One run of a member's process. The id is random. If the cluster declares a boot ended although the process still
    /// runs, the process continues as a new boot, with a new id.
    BootId
);

/// One replica of a group. Each new replica of the group on the same member has another generation. For Raft, this is a
/// different node: votes and acknowledgements of the old replica do not count for the new one (docs/internals/decisions.md,
/// "Identity and incarnation").
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaId {
    pub member: MemberId,
    /// 0 for the initial replicas of a group; increases with each replica that is added later.
    pub generation: u32,
}

impl ReplicaId {
    pub const fn initial_voter(member: MemberId) -> ReplicaId {
        ReplicaId { member, generation: 0 }
    }

    /// The node id in Raft: the generation in the upper 32 bits, the member's id in the lower ones.
    pub const fn raft_id(self) -> u64 {
        ((self.generation as u64) << 32) | self.member.0
    }

    pub const fn from_raft_id(id: u64) -> ReplicaId {
        ReplicaId { member: MemberId(id & 0xffff_ffff), generation: (id >> 32) as u32 }
    }
}

impl fmt::Display for ReplicaId {
    /// Prints the member, and the generation if it is not 0.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.generation {
            0 => write!(f, "{}", self.member),
            generation => write!(f, "{}.{generation}", self.member),
        }
    }
}

impl RaftGroupId {
    pub const META: RaftGroupId = RaftGroupId(0);
}

/// Distinguishes a group from its earlier incarnations (docs/internals/decisions.md, "Identity and incarnation"). It is compared
/// before the Raft term. Replicas with equal counters and different nonces refuse each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation {
    /// Increases with each recovery of the group.
    pub counter: u32,
    /// Random. It distinguishes two recoveries that did not know of each other.
    pub nonce: u64,
}

/// A client connection, identified by the boot of its gateway and a number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId {
    /// The gateway's boot. The session ends with it.
    pub boot: BootId,
    pub conn: u64,
}

/// An open channel of a session. The generation distinguishes it from earlier channels with the same number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChannelRef {
    pub session: SessionId,
    pub channel: u16,
    /// Increases each time the session opens a channel with this number.
    pub generation: u32,
}

/// A consumer, or the temporary consumer of a `basic.get`. The gateway numbers the consumers of each channel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConsumerId {
    pub channel: ChannelRef,
    /// A channel uses it again only after 2^32 others, and once its consumer has ended and holds no message.
    pub number: u32,
}

impl ConsumerId {
    /// The boot of the gateway that holds this consumer's session.
    pub fn boot(&self) -> BootId {
        self.channel.session.boot
    }
}

/// A position in the log ([`crate::codec::message_at`]). The position at which a message was published is its id, and
/// later messages have higher ones. Its content may have moved since: see [`crate::queue::QueueMachine::stored_at`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageRef {
    /// Raft index of the entry that published the message.
    pub index: u64,
    /// Byte offset of the publish command in the entry's payload.
    pub sub: u32,
}
