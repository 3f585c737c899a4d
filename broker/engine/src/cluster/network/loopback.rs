//! Carries the RPCs that this member sends to itself, for example when one of its clients uses a queue that it leads.
//!
//! They are the same peer messages that pass between two members, but are not encoded.

use holdfast_machines::codec::Batch;
use holdfast_machines::ids::{BootId, MemberId, RaftGroupId, SessionId};
use holdfast_machines::meta::{MetaCommand, MetaReply};
use holdfast_machines::queue::{QueueCommand, QueueEffect, QueueReply};

use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::network::peers::PeerChange;
use crate::command_waiters::{Tracked, Waiter};

/// An effect of the entry at `index`, before the leader has added the message that it refers to.
pub(crate) struct AppliedEffect {
    pub group: RaftGroupId,
    pub index: u64,
    pub effect: QueueEffect,
    pub copies: u8,
}

pub(crate) enum ToSelf {
    Message(PeerMessage),
    /// From the gateway to a group's leader.
    Commands(RaftGroupId, Batch<QueueCommand>),
    /// From a member to the leader of the metadata.
    MetadataRequests(Batch<MetaCommand>),
    /// From a group's leader to the gateway. The body of a delivered message is read only when the effect is handled.
    Effect(AppliedEffect),
    /// This member's replica of the group is about to be destroyed.
    StopLeading(RaftGroupId),
    Response(Waiter, MetaReply),
    /// To the leader of a dead letter's source queue: a target queue has stored the dead letter.
    Stored(Tracked),
    /// The connection of a client with exclusive queues has ended. The waiter is told when they are deleted.
    SessionClosed(SessionId, Waiter),
    /// The target queue of the dead letter is gone.
    NotStored {
        group: RaftGroupId,
        number: u64,
        attempt: u64,
    },
    /// A group's answer to a request of this member itself, not of a client.
    Reply(Waiter, QueueReply),
    /// Messages to or from another member may have been lost. Tell it all known leaders again, and attach again to the
    /// groups that it leads.
    Resend(MemberId),
    /// A member is suspected, or heard again.
    MembersChanged(PeerChange),
    /// A member is handing its leaderships over.
    MemberDrains,
    /// The alarms may be over for some virtual hosts, or for all.
    AlarmsOver,
    /// The cluster has declared this boot ended.
    BootIsOver(BootId),
}
