//! The types for the requests that restore a queue or virtual host into a running cluster, step by step.
//!
//! The process that reads the backup sends them to a member of that cluster. This is called an in-place restore.
//!
//! Each step can be repeated, at any member. Messages are numbered from 0, and those that were already restored are
//! skipped.

use crate::codec::{Codec, DecodeError, Message, Reader, Writer, codec_enum, codec_struct};
use crate::field_table::Arguments;
use crate::ids::QueueId;
use crate::meta::{
    AclSet, Component, Limits, LinkParameter, StreamOrigin, StreamRestoreCommand, TopicPermission, Vhost,
};
use crate::queue::{RestoredChunk, RestoredDeadLetter, StreamOutline};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The queue or virtual host to restore, and the id of the restore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoreTarget {
    /// The name under which the virtual host is restored.
    pub vhost: String,
    /// The name under which the queue is restored. Empty to restore the whole virtual host.
    pub name: String,
    /// The id of the restore. Repeating the restore uses the same id, any other restore a different one.
    pub id: String,
}

/// A message from a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoredMessage {
    /// How often the message was returned to its queue after a delivery.
    pub returns: u32,
    pub message: Message,
}

/// Where a Kafka group was in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredOffset {
    pub group: String,
    pub topic: String,
    pub partition: i32,
    /// The partition's stream in the backup.
    pub original: QueueId,
    pub offset: i64,
    pub metadata: String,
}

/// One step of a restore in place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreStep {
    /// Creates a virtual host with exchanges and policies. Clients cannot use it before [`RestoreStep::CompleteVhost`].
    BeginVhost {
        target: RestoreTarget,
        /// The virtual host in the backup. This step ignores its queues.
        content: Vhost,
    },
    /// Creates a queue. Clients cannot use it before [`RestoreStep::CompleteQueue`].
    BeginQueue {
        target: RestoreTarget,
        /// Whether the queue in the backup is an auto-delete queue.
        auto_delete: bool,
        arguments: Arguments,
    },
    /// Asks how many messages of the queue were restored.
    Progress {
        /// The queue.
        target: RestoreTarget,
    },
    /// Restores the next messages, in order.
    Messages {
        target: RestoreTarget,
        /// The number of the first message, counted from 0.
        first: u64,
        messages: Vec<RestoredMessage>,
    },
    /// Makes the queue usable. Refused if it does not contain the expected number of messages.
    CompleteQueue {
        /// The queue.
        target: RestoreTarget,
        messages: u64,
    },
    /// Makes the virtual host usable after all its queues were restored, and adds its bindings and permissions.
    CompleteVhost {
        /// The virtual host, with an empty queue name.
        target: RestoreTarget,
        content: Vhost,
    },
    /// Deletes an incomplete queue or virtual host.
    Abandon {
        /// The queue or virtual host.
        target: RestoreTarget,
    },
    /// Adds a parameter of a shovel or of federation to a virtual host that is not complete yet. It is paused.
    Link { target: RestoreTarget, component: Component, name: String, parameter: LinkParameter },
    /// Adds a topic permission to a virtual host that is not complete yet, if its user exists.
    TopicPermission { target: RestoreTarget, permission: TopicPermission },
    /// The same for a user's Kafka ACLs.
    Acls { target: RestoreTarget, user: String, acls: AclSet },
    /// Sets the limits of a virtual host that is not complete yet.
    Limits { target: RestoreTarget, limits: Limits },
    /// Begins, continues or completes the restore of a topic, of a stream, or of the streams of a virtual host.
    Streams { target: RestoreTarget, command: StreamRestoreCommand },
    /// Asks how far that restore is.
    StreamsProgress { target: RestoreTarget },
    /// Adds offsets of Kafka's groups to that restore.
    Offsets { target: RestoreTarget, offsets: Vec<RestoredOffset> },
    /// As `Messages`, for one of its streams.
    Chunks { target: RestoreTarget, chunks: Vec<RestoredChunk> },
    /// As `CompleteQueue`, but the stream stays locked until all of that restore is complete.
    CompleteStream { target: RestoreTarget, outline: StreamOutline },
    /// As `CompleteStream`, but its next record skips only the offsets that this name may have used, or else the number
    /// of offsets that the user has chosen.
    CompleteStreamFrom { target: RestoreTarget, outline: StreamOutline, origin: StreamOrigin, gap: Option<u64> },
    /// Pauses the deliveries of a queue that is not complete yet.
    Pause { target: RestoreTarget },
    /// Gives such a queue a delivery rate. Needs [`crate::MachineVersion::JOBS`].
    DeliveryRate { target: RestoreTarget, per_second: u32 },
    /// As `Messages`, if some of them were in transit as dead letters. `letters` has these by their messages' numbers.
    MessagesInTransit {
        target: RestoreTarget,
        first: u64,
        messages: Vec<RestoredMessage>,
        letters: BTreeMap<u64, RestoredDeadLetter>,
    },
    /// Tells a queue that is not complete yet which dead letters it has had from the queue `source` of its virtual host.
    Receipts { target: RestoreTarget, source: String, numbers: Vec<u64> },
}

codec_struct! {
    RestoreTarget { vhost, name, id }
    RestoredMessage { returns, message }
    RestoredOffset { group, topic, partition, original, offset, metadata }
}

codec_enum!(RestoreStep, "restore step" {
    1 => BeginVhost { target, content },
    2 => BeginQueue { target, auto_delete, arguments },
    3 => Progress { target },
    4 => Messages { target, first, messages },
    5 => CompleteQueue { target, messages },
    6 => CompleteVhost { target, content },
    7 => Abandon { target },
    8 => Link { target, component, name, parameter },
    9 => TopicPermission { target, permission },
    10 => Limits { target, limits },
    11 => Streams { target, command },
    12 => StreamsProgress { target },
    13 => Offsets { target, offsets },
    14 => Chunks { target, chunks },
    15 => CompleteStream { target, outline },
    16 => Pause { target },
    17 => MessagesInTransit { target, first, messages, letters },
    18 => Receipts { target, source, numbers },
    19 => CompleteStreamFrom { target, outline, origin, gap },
    20 => Acls { target, user, acls },
    21 => DeliveryRate { target, per_second },
});

/// Format version, the first byte of each encoded step. Other versions are refused.
const VERSION: u8 = 1;

impl RestoreStep {
    pub fn to_bytes(&self) -> Bytes {
        let mut out = Writer::default();
        out.u8(VERSION);
        self.encode(&mut out);
        out.into_bytes()
    }

    /// # Errors
    /// The bytes are not exactly one step of this version.
    pub fn from_bytes(bytes: &Bytes) -> Result<RestoreStep, DecodeError> {
        let mut input = Reader::new(bytes.clone());
        match input.u8()? {
            VERSION => {}
            version => return Err(DecodeError::UnknownVersion { what: "restore step", version }),
        }
        let step = RestoreStep::decode(&mut input)?;
        input.finish()?;
        Ok(step)
    }
}
