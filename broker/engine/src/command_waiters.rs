//! Types that record who is waiting for the outcome of a command sent to a Raft group.
//!
//! A waiter needs either the command's response, or to know that the command is durable.
//!
//! The command sequence keeps them beside the command, and `member/response_dispatch.rs` passes them back to the
//! modules that wait.

use bytes::Bytes;
use holdfast_machines::ids::{BootId, QueueId, RaftGroupId, SessionId};
use holdfast_machines::in_place_restore_types::RestoreTarget;
use holdfast_machines::meta::MetaCommand;
use holdfast_machines::time::Instant;
use holdfast_session::ChannelId;
use holdfast_session::mqtt_engine_calls::{MqttCall, Storage};

use crate::io::{AdminRequestId, ConnId, LinkId};

/// A command whose sender waits both for its durability and for the group's response.
pub(crate) struct TrackedRequest {
    pub tracked: Tracked,
    pub waiter: Waiter,
}

/// A command whose sender must be told when it is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tracked {
    /// A publish: its number in the session, its size, and whether its client uses confirms.
    Publish { conn: ConnId, channel: ChannelId, seq: u64, size: u32, confirm: bool },
    /// `number` is that of the settlement in [`crate::clients::connections::session_state::Channel::settles`].
    Settle { conn: ConnId, channel: ChannelId, number: u64 },
    /// A dead letter from `group`, with its number there.
    DeadLetter { group: RaftGroupId, number: u64, attempt: u64 },
    /// A dead letter of a transient queue. `to` is its target group.
    HandedOver { to: RaftGroupId, size: usize },
    /// The will of an MQTT connection; `None` if nobody waits for this copy.
    Will { of: Option<SessionId> },
    /// A copy for message tracing.
    Trace { size: usize },
    /// A command for Kafka clients, by its number.
    Kafka(u64),
    /// The request with which a job closes a round, by its number.
    Job(u64),
    /// The end of a channel, or of all channels of a connection. `opened` is when the first of them was opened. If
    /// nothing was sent to a group since then, the group does not know the channels, and this command can be dropped.
    End { conn: ConnId, opened: Instant },
}

impl Tracked {
    /// Dead letters and wills leave under the budget of [`crate::clients::commands::fan_out_pacing`], because each may go to many queues.
    pub(crate) fn is_paced(self) -> bool {
        matches!(self, Tracked::DeadLetter { .. } | Tracked::HandedOver { .. } | Tracked::Will { .. })
    }
}

/// What an MQTT session has asked of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MqttContinuation {
    Resume(Storage),
    Store,
    /// One message of a batch.
    Retain {
        position: usize,
        count: usize,
    },
    Find,
}

/// Who waits for the answer to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Waiter {
    Nobody,
    /// A channel's call; `then` says how it continues.
    Call {
        conn: ConnId,
        channel: ChannelId,
        continuation: Continuation,
    },
    Admin(AdminRequestId),
    /// A step of an admin request, but not the last one. Nobody waits for the answer, but the step can be withdrawn.
    AdminStep(AdminRequestId),
    /// An administrator's delete with a condition, which the queue's group checks.
    AdminDelete {
        request: AdminRequestId,
        queue: QueueId,
    },
    /// A trim of a stream, or a change of a stored offset.
    StreamChange(AdminRequestId),
    /// A pause of a queue, or its end.
    Pause(AdminRequestId),
    /// A person who starts, resumes or cancels a job.
    SteerJob(AdminRequestId),
    /// The same number as in [`Tracked::Job`].
    Job(u64),
    /// A move that asks how much a queue takes.
    Capacity(AdminRequestId),
    /// The same number as in [`Tracked::Kafka`].
    Kafka(u64),
    /// A Kafka client that changes a topic: the one at this position in its request.
    Topic {
        conn: ConnId,
        item: usize,
    },
    /// The leader that has sent a dead letter to a target queue. The fields are those of [`Tracked::DeadLetter`].
    DeadLetter {
        group: RaftGroupId,
        number: u64,
        attempt: u64,
    },
    /// A client that has published to a queue that may refuse the message. The first three fields are those of
    /// [`Tracked::Publish`].
    Offer {
        conn: ConnId,
        channel: ChannelId,
        seq: u64,
        queue: QueueId,
        exchange: Bytes,
    },
    /// A step of a restore in place.
    InPlace {
        request: AdminRequestId,
        continuation: RestoreContinuation,
    },
    /// A client that has closed its connection. Its exclusive queues are being deleted.
    Closing(ConnId),
    /// This member, which is creating its cluster.
    Bootstrap,
    /// This member, which is registering this boot.
    BootStarted(BootId),
    /// A process without a cluster that is being added as a member.
    Admit(LinkId),
    /// The coordinator of the archive, which writes a page with this token next.
    ArchiveToken(u64),
}

/// A declare. It is repeated if it finds a queue that is being deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Declaration {
    pub(crate) name: String,
    pub(crate) exclusive: bool,
    pub(crate) command: MetaCommand,
    pub(crate) repeats: u8,
}

/// How a call continues after the answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Continuation {
    /// Group 0 changes an exchange or a binding. Its answer ends the call.
    Done,
    /// Group 0 prepares an MQTT call, which is then made again.
    MqttAgain(Box<MqttCall>),
    /// Group 0 takes or gives up the lock for a JMS client id.
    JmsClientId,
    /// A queue's group answers an MQTT call.
    Mqtt(MqttContinuation),
    /// Group 0 declares a queue.
    Declare(Box<Declaration>),
    /// The declared queue existed already. Its group sends the counts for the `declare-ok`.
    Present {
        declaration: Box<Declaration>,
        queue: QueueId,
    },
    /// The group has already deleted the declared queue, so group 0 deletes it too. The declare is then repeated.
    Again(Box<Declaration>),
    /// The queue's group sends the counts for a passive declare.
    Counts {
        name: String,
    },
    Purge {
        name: String,
    },
    /// The group tells how many dead letters of the queue are not stored yet. The queue is deleted once there are none.
    DeleteOnceStored(Box<PendingDelete>),
    /// The queue's group deletes the queue.
    Delete {
        name: String,
        queue: QueueId,
    },
    /// The group has deleted the queue, which had this many messages. Group 0 deletes it too.
    Deleted {
        messages: u64,
    },
    Consume {
        name: String,
        consumer: u32,
    },
    /// No call waits for it.
    Drain {
        consumer: u32,
    },
    Cancel {
        consumer: u32,
    },
    /// Also a page for a browser.
    Get {
        name: String,
        group: RaftGroupId,
    },
}

impl Continuation {
    /// The queue that the call names, for the texts of refusals.
    pub(crate) fn queue_name(&self) -> &str {
        match self {
            Self::Declare(declaration) | Self::Present { declaration, .. } | Self::Again(declaration) => {
                &declaration.name
            }
            Self::Counts { name }
            | Self::Purge { name }
            | Self::Delete { name, .. }
            | Self::Consume { name, .. }
            | Self::Get { name, .. } => name,
            Self::DeleteOnceStored(pending) => &pending.name,
            Self::MqttAgain(_)
            | Self::Mqtt(_)
            | Self::JmsClientId
            | Self::Done
            | Self::Deleted { .. }
            | Self::Drain { .. }
            | Self::Cancel { .. } => "",
        }
    }
}

/// A delete of a queue whose dead letters may not be stored yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PendingDelete {
    pub(crate) name: String,
    pub(crate) queue: QueueId,
    pub(crate) group: RaftGroupId,
    pub(crate) if_unused: bool,
    pub(crate) if_empty: bool,
    /// The metadata index when the delete was requested. The delete does not wait for dead letters that were unroutable
    /// then or later, because they may stay unroutable.
    pub(crate) metadata: u64,
    pub(crate) until: Instant,
}

/// How a step of a restore in place continues when the queue's group has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RestoreContinuation {
    /// Report how many messages the queue has.
    Count,
    /// Report that the offsets of Kafka's groups, or the receipts for dead letters, are stored.
    Stored,
    /// The group `from` has reserved these numbers of dead letters. Give the receipts for them to the queue.
    Receipts { group: RaftGroupId, queue: QueueId, from: RaftGroupId, numbers: Vec<u64> },
    /// Report how far the queue has its lost messages.
    LostProgress,
    /// If the queue has `messages` messages, open it for clients.
    Complete { target: RestoreTarget, messages: u64 },
}
