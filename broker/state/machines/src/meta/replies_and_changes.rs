//! The types that the metadata state machine returns after applying a command: a reply for the command's sender, and
//! notifications of what changed.

use super::topology::refuse_publishes_before_delete::ClosedQueues;
use crate::codec::{codec_enum, codec_struct};
use crate::ids::{BootId, Incarnation, MemberId, QueueId, RaftGroupId, SessionId};
use std::fmt;

/// An effect of a metadata command. Every member that applies a command handles [`MetaEffect::Changed`]. The other
/// effects are sent by the leader only.
///
/// After a start or a loaded snapshot, a member gets no `Changed` for earlier commands. It compares its state with the
/// whole metadata instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetaEffect {
    /// All commands of this gateway with numbers up to `seq` were applied.
    Confirm {
        boot: BootId,
        seq: u64,
    },
    /// A batch was not applied because commands before it are missing. The gateway sends its commands again from
    /// `expected` on.
    SequenceGap {
        boot: BootId,
        expected: u64,
    },
    /// A batch was not applied because it came from a boot that has ended.
    Ended {
        boot: BootId,
    },
    /// The answer to the command with number `seq`.
    Reply {
        boot: BootId,
        seq: u64,
        reply: MetaReply,
    },
    Changed {
        change: Change,
    },
}

codec_enum!(MetaEffect, "metadata effect" {
    1 => Confirm { boot, seq },
    2 => SequenceGap { boot, expected },
    3 => Ended { boot },
    4 => Reply { boot, seq, reply },
    5 => Changed { change },
});

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetaReply {
    /// The command was executed, or had no effect.
    Done,
    QueueDeclared {
        queue: QueueId,
        created: bool,
    },
    /// The answer to `AddMember` and `Init`.
    MemberAdded {
        member: MemberId,
    },
    Refused {
        refusal: Refusal,
    },
}

codec_enum!(MetaReply, "metadata reply" {
    1 => Done,
    2 => QueueDeclared { queue, created },
    3 => MemberAdded { member },
    4 => Refused { refusal },
});

/// An AMQP error. Its code determines whether it closes the channel or the connection (constants of AMQP 0-9-1 §1.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub code: u16,
    /// The description, without the name of the code.
    pub text: String,
}

codec_struct! {
    Refusal { code, text }
}

impl Refusal {
    pub fn name(&self) -> &'static str {
        match self.code {
            403 => "ACCESS_REFUSED",
            404 => "NOT_FOUND",
            405 => "RESOURCE_LOCKED",
            406 => "PRECONDITION_FAILED",
            503 => "COMMAND_INVALID",
            530 => "NOT_ALLOWED",
            540 => "NOT_IMPLEMENTED",
            _ => "INTERNAL_ERROR",
        }
    }
}

/// Formats the reply text like RabbitMQ: `PRECONDITION_FAILED - inequivalent arg …`.
impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} - {}", self.name(), self.text)
    }
}

/// A change of the metadata to which members react. Changed routes are not reported: members look up the routes of each
/// message in the machine's router.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The cluster was created, or its list of expected members has changed.
    Cluster,
    /// A member was added, or its address, zone, boot or standing has changed.
    Member {
        member: MemberId,
    },
    MemberRemoved {
        member: MemberId,
    },
    /// A boot has ended. The leaders of queues propose [`crate::queue::QueueCommand::BootEnded`]. If the process of
    /// that boot still runs, it drops its sessions.
    BootEnded {
        member: MemberId,
        boot: BootId,
    },
    /// A group was created. Its voters create their replicas.
    GroupCreated {
        group: RaftGroupId,
    },
    /// The replicas of a group or their target have changed.
    GroupChanged {
        group: RaftGroupId,
    },
    /// A group was deleted. Its members delete their replicas.
    GroupDestroyed {
        group: RaftGroupId,
        /// Its last incarnation.
        incarnation: Incarnation,
    },
    /// A queue was declared; see [`super::MetaMachine::queue`].
    QueueCreated {
        queue: QueueId,
    },
    /// A queue was deleted. If it was transient, its member drops it.
    QueueDeleted {
        queue: QueueId,
        /// The boot that held it, if it was transient.
        owner: Option<BootId>,
    },
    /// An MQTT connection has lost its client id to another one. Its gateway closes it.
    ClientIdTaken {
        from: SessionId,
    },
    /// Users or permissions have changed.
    Access,
    /// See [`super::MetaCommand::CloseQueues`].
    QueuesClosed {
        order: ClosedQueues,
        at_ms: u64,
    },
    /// The number of copies that queues need for a confirm, or their settings, may have changed, or a restore has
    /// made queues usable.
    Replication,
    /// The machine version was raised.
    Version,
    /// All non-durable exchanges were deleted with their bindings. A member whose clients still use them closes the
    /// connections of those clients.
    TransientExchangesDropped,
}

codec_enum!(Change, "change" {
    1 => Cluster,
    2 => Member { member },
    3 => MemberRemoved { member },
    4 => BootEnded { member, boot },
    5 => GroupCreated { group },
    6 => GroupChanged { group },
    7 => GroupDestroyed { group, incarnation },
    8 => QueueCreated { queue },
    9 => QueueDeleted { queue, owner },
    10 => Access,
    14 => ClientIdTaken { from },
    15 => QueuesClosed { order, at_ms },
    20 => Replication,
    21 => Version,
    22 => TransientExchangesDropped,
});
