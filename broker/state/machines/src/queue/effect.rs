//! The types for the outputs (effects) of the queue state machine, such as publisher confirms, deliveries and replies.
//!
//! Each effect is addressed either to the member that a client is connected to, or to the Raft leader.

use super::mqtt_state::{PacketId, Search};
use crate::MachineVersion;
use crate::codec::{Codec, DecodeError, Reader, Writer, codec_enum, codec_struct};
use crate::ids::{BootId, ConsumerId, MessageRef, QueueId};
use crate::meta::Refusal;

/// An effect of a command. Only the leader sends effects. A new leader repeats those that its predecessor may not have
/// sent ([`super::QueueMachine::state_enter`]), so gateways must accept repeated effects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueEffect {
    /// All commands of this gateway up to number `seq` are applied and need not be sent again.
    Confirm {
        boot: BootId,
        /// The highest command number that was applied.
        seq: u64,
    },
    /// A batch was applied only up to the command before `expected`, or not at all. Either earlier commands are
    /// missing, or command `expected` is for a queue that was not created yet. The gateway sends its commands again
    /// from `expected` on.
    SequenceGap {
        boot: BootId,
        /// The number of the next command that the group accepts.
        expected: u64,
    },
    /// A batch was not applied because its boot has ended in the metadata. If the process of that boot still runs, it
    /// must end its sessions.
    Ended {
        /// The boot that has ended.
        boot: BootId,
    },
    /// The reply to request `seq`.
    Reply {
        boot: BootId,
        /// The request's command number.
        seq: u64,
        reply: QueueReply,
    },
    Deliver {
        /// The delivery, without the content.
        delivery: Delivery,
    },
    /// The broker ended the consumer without a request from its client.
    ConsumerCancelled {
        consumer: ConsumerId,
        queue: QueueId,
        /// The reason, for the gateway.
        reason: CancelReason,
    },
    /// Only from `state_enter`: the number of the consumer's last delivery. A gateway that has not received all
    /// deliveries up to this number asks for the missing ones ([`super::QueueMachine::deliveries_after`]).
    ConsumerAt {
        consumer: ConsumerId,
        queue: QueueId,
        /// The highest delivery number so far; 0 if there was none.
        last: u64,
    },
    /// The queue was deleted. The group's leader removes it from the metadata.
    QueueDeleted {
        /// The deleted queue.
        queue: QueueId,
    },
    /// A gateway sent a command for a queue that was neither created nor deleted here. As soon as the leader's metadata
    /// show whether the queue exists, the leader proposes to create the queue or to record it as deleted.
    QueueUnknown {
        /// The unknown queue.
        queue: QueueId,
    },
    /// There are new dead letters ([`super::QueueMachine::dead_letters`]), which the group's leader publishes to their
    /// dead-letter exchanges.
    DeadLetters {
        /// The highest number of a dead letter.
        last: u64,
    },
    /// The next deadline of the group has changed, or has already passed. At that time, the group's leader proposes
    /// [`super::QueueCommand::Expire`].
    Deadline {
        /// Group time (see `QueueMachine::time_ms`), in milliseconds since the Unix epoch.
        at_ms: u64,
    },
    /// A named consumer of a stream is the active one. It may come before the reply to `JoinStream`. It is repeated
    /// when `ends` changes, and by `state_enter`.
    StreamConsumerEpoch {
        consumer: ConsumerId,
        queue: QueueId,
        /// With a higher number than the consumer has had, it reads from `stored`.
        epoch: u64,
        /// The stored offset of its name.
        stored: u64,
        /// Another consumer is due. This one takes no more messages, and releases the epoch once it has settled all.
        ends: bool,
    },
    /// A chunk of the stream was closed or packed. The group's leader looks for one to pack.
    PackDue { queue: QueueId },
    /// A queue that needs assignments has changed. The group's leader searches it ([`super::Planner`]).
    AssignmentDue { queue: QueueId },
    /// A queue with an unfinished job has changed, or its job has ended. The group's leader takes the next step.
    JobDue { queue: QueueId },
    /// Ends [`QueueReply::Searching`], with the fields of [`QueueReply::Drained`]. `state_enter` repeats it.
    DrainEnded { consumer: ConsumerId, ticket: u64, last: u64, is_final: bool },
}

codec_enum!(QueueEffect, "queue effect" {
    1 => Confirm { boot, seq },
    2 => SequenceGap { boot, expected },
    3 => Ended { boot },
    4 => Reply { boot, seq, reply },
    5 => Deliver { delivery },
    6 => ConsumerCancelled { consumer, queue, reason },
    7 => ConsumerAt { consumer, queue, last },
    8 => QueueDeleted { queue },
    9 => QueueUnknown { queue },
    10 => DeadLetters { last },
    11 => Deadline { at_ms },
    12 => StreamConsumerEpoch { consumer, queue, epoch, stored, ends },
    13 => PackDue { queue },
    40 => AssignmentDue { queue },
    41 => DrainEnded { consumer, ticket, last, is_final },
    42 => JobDue { queue },
});

impl QueueEffect {
    /// The boot of the gateway that the effect is sent to; `None` if the group's leader handles the effect itself.
    pub fn gateway(&self) -> Option<BootId> {
        match self {
            QueueEffect::Confirm { boot, .. }
            | QueueEffect::SequenceGap { boot, .. }
            | QueueEffect::Ended { boot }
            | QueueEffect::Reply { boot, .. } => Some(*boot),
            QueueEffect::Deliver { delivery } => Some(delivery.consumer.boot()),
            QueueEffect::ConsumerCancelled { consumer, .. }
            | QueueEffect::ConsumerAt { consumer, .. }
            | QueueEffect::DrainEnded { consumer, .. }
            | QueueEffect::StreamConsumerEpoch { consumer, .. } => Some(consumer.boot()),
            QueueEffect::QueueDeleted { .. }
            | QueueEffect::QueueUnknown { .. }
            | QueueEffect::DeadLetters { .. }
            | QueueEffect::PackDue { .. }
            | QueueEffect::AssignmentDue { .. }
            | QueueEffect::JobDue { .. }
            | QueueEffect::Deadline { .. } => None,
        }
    }
}

/// A message on its way to a consumer, without its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    pub queue: QueueId,
    pub consumer: ConsumerId,
    /// Consecutive for each consumer, from 1, so that a gateway can drop repeated deliveries and detect missing ones.
    pub number: u64,
    pub message: MessageRef,
    /// Size of the content (properties and body), in bytes.
    pub size: u32,
    /// How often the message returned to the queue after a delivery. Returns that the delivery limit does not count are
    /// left out, but the number is at least 1 if the message was delivered before. Clients see it as
    /// `x-delivery-count`.
    pub delivery_count: u32,
    /// The message has returned to the queue, but none of its returns has counted.
    pub was_only_released: bool,
    /// How often clients have released the message ([`super::Outcome::Release`]).
    pub releases: u16,
}

/// `was_only_released` and `releases` are the bits above the count, so without them the encoding is that of earlier versions.
impl Codec for Delivery {
    fn encode(&self, out: &mut Writer) {
        ((self.queue, self.consumer), (self.number, self.message)).encode(out);
        let upper = u64::from(self.releases) << 1 | u64::from(self.was_only_released);
        (self.size, upper << u32::BITS | u64::from(self.delivery_count)).encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let ((queue, consumer), (number, message)) = Codec::decode(input)?;
        let (size, count): (u32, u64) = Codec::decode(input)?;
        let (delivery_count, upper) = (count as u32, count >> u32::BITS);
        let (was_only_released, releases) = (upper & 1 != 0, (upper >> 1) as u16);
        Ok(Delivery { queue, consumer, number, message, size, delivery_count, was_only_released, releases })
    }
}

impl Delivery {
    /// As all members of a cluster with this version can read it.
    pub fn for_version(self, version: MachineVersion) -> Delivery {
        Delivery { was_only_released: self.was_only_released && version >= MachineVersion::RELEASED_DELIVERIES, ..self }
    }

    /// The returns that have counted towards the delivery limit.
    pub fn failures(&self) -> u32 {
        if self.was_only_released { 0 } else { self.delivery_count }
    }

    /// Failures and releases, but at least 1 if the message was delivered before.
    pub fn acquisitions(&self) -> u32 {
        self.failures().saturating_add(self.releases.into()).max(self.delivery_count)
    }

    /// The `redelivered` flag of `basic.deliver`.
    pub fn redelivered(&self) -> bool {
        self.delivery_count > 0
    }
}

/// Why the broker ended a consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CancelReason {
    /// Its queue is gone.
    QueueDeleted,
    /// An MQTT client has resumed the queue's session.
    TakenOver,
}

codec_enum!(CancelReason, "cancel reason" { 1 => QueueDeleted, 2 => TakenOver });

/// The reply to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueReply {
    /// The queue does not exist.
    NoSuchQueue,
    /// To `CreateQueue`: the queue exists now.
    Created,
    /// To `Mqtt`: the QoS 2 exchanges of a session.
    PacketIds { open: Vec<PacketId> },
    /// To `Mqtt`: the leader sends what this search finds.
    Retained { search: Box<Search> },
    /// To `Job`.
    Job { reply: Box<super::JobReply> },
    /// To `Browse`: the leader sends these messages.
    Page { wanted: super::WantedPage },
    /// To `Subscribe`. Deliveries follow.
    Subscribed,
    /// To `Subscribe`: the queue has an exclusive consumer, or the new consumer wants to be exclusive and the queue has
    /// others.
    ExclusiveUse,
    /// To `Cancel`. The consumer gets no more deliveries.
    Cancelled {
        /// The number of the consumer's last delivery; 0 if it had none or did not exist.
        last: u64,
    },
    /// To `Get`: a message.
    Got {
        /// The delivery, with number 1.
        delivery: Delivery,
        /// Number of ready messages left.
        remaining: u64,
    },
    /// To `Get`: the queue has no ready message.
    Empty,
    /// To `Purge`.
    Purged {
        /// Number of dropped messages.
        messages: u64,
    },
    /// To `DeleteQueue`.
    Deleted {
        /// Number of ready messages and waiting dead letters that were deleted with the queue.
        messages: u64,
    },
    /// To `DeleteQueue`: refused, because the queue has consumers.
    InUse,
    /// To `DeleteQueue`: refused, because the queue has ready messages or dead letters.
    NotEmpty,
    /// To `Stat`.
    Stats {
        /// The counts.
        stats: QueueStats,
    },
    /// To `Stat`: the queue was deleted. For a queue that was not created yet, the reply is `NoSuchQueue`.
    Gone,
    /// To `EndRestore`: the restore has ended with the expected number of messages. With another number, the reply is
    /// `Stats`.
    RestoreEnded,
    /// To `Drain`.
    Drained {
        /// The consumer's last delivery number, or the end of a stream.
        last: u64,
        /// Whether more credit would have brought no more messages.
        is_final: bool,
    },
    /// To `Drain`: the leader must search the queue first. [`QueueEffect::DrainEnded`] follows, with this ticket.
    Searching { ticket: u64 },
    /// To `LostProgress`.
    LostProgress {
        /// Of the last message that the queue has taken from the source, or 0. Boxed to keep all replies small.
        position: Box<u128>,
        capacity: super::QueueCapacity,
    },
    /// To `TakeDeadLetter`: the queue has stored the dead letter, either now or earlier. To `Offer`: the queue has
    /// stored the message.
    Taken,
    /// To `Offer` and `OfferDeadLetter`: the queue is full and refuses the message.
    Full,
    /// To `CountDeadLetters`.
    Counted {
        stats: QueueStats,
        /// Number of the queue's dead letters that are not stored in all their target queues.
        dead_letters: u64,
    },
    /// To `Forward`, for a repeated message: the queue has stored it earlier. Its other replies are those to `Offer`.
    HadIt,
    /// To `JoinStream`: the name is new, and the stream has [`super::MAX_NAMES`].
    TooManyNames,
    /// To `ResumeName`: the name is new.
    NoCapacityForName,
    /// To `ResetOffset`: the stream has no stored offset of this name.
    NoSuchName,
    /// To `ResetOffset`.
    OffsetReset {
        /// The offset that is stored now.
        offset: Option<u64>,
    },
    /// To `Produce`: the batch is stored at this offset, now or earlier.
    Produced { offset: u64 },
    /// The same for a batch with `LogAppendTime`.
    ProducedAt { offset: u64, at_ms: u64 },
    /// To `Produce` and `StoreGroups`: the sender has a successor.
    StaleEpoch,
    /// To `Produce`: the batch does not follow its producer's last one.
    OutOfSequence,
    /// To `ProduceAs`: the producer had to be known, and is not.
    NoCapacityForProducer,
    /// To `ProduceIn`: the transaction has ended. To `ProduceAs`: the producer has an open one.
    NotInTransaction,
    /// To `DeleteRecords`: the records below this offset are gone.
    Floor { offset: u64 },
    /// To `DeleteRecords`: the offset lies beyond the end.
    OutOfRange,
}

codec_enum!(QueueReply, "queue reply" {
    1 => NoSuchQueue,
    2 => Created,
    3 => Subscribed,
    4 => ExclusiveUse,
    5 => Cancelled { last },
    6 => Got { delivery, remaining },
    7 => Empty,
    8 => Purged { messages },
    9 => Deleted { messages },
    10 => InUse,
    11 => NotEmpty,
    12 => Stats { stats },
    13 => Gone,
    14 => RestoreEnded,
    100 => Drained { last, is_final },
    140 => Searching { ticket },
    60 => LostProgress { position, capacity },
    15 => Taken,
    16 => Full,
    65 => PacketIds { open },
    66 => Retained { search },
    120 => Page { wanted },
    150 => Job { reply },
    17 => Counted { stats, dead_letters },
    18 => HadIt,
    19 => TooManyNames,
    29 => NoCapacityForName,
    20 => NoSuchName,
    21 => OffsetReset { offset },
    40 => Produced { offset },
    110 => ProducedAt { offset, at_ms },
    41 => StaleEpoch,
    42 => OutOfSequence,
    43 => Floor { offset },
    44 => OutOfRange,
    45 => NoCapacityForProducer,
    46 => NotInTransaction,
});

impl QueueReply {
    /// The channel error for a refused request, with RabbitMQ's text; `None` if the request was not refused.
    pub fn refusal(&self, vhost: &str, queue: &str) -> Option<Refusal> {
        let (code, text) = match self {
            QueueReply::NoSuchQueue | QueueReply::Gone => (404, format!("no queue '{queue}' in vhost '{vhost}'")),
            QueueReply::ExclusiveUse => (403, format!("queue '{queue}' in vhost '{vhost}' in exclusive use")),
            QueueReply::InUse => (406, format!("queue '{queue}' in vhost '{vhost}' in use")),
            QueueReply::NotEmpty => (406, format!("queue '{queue}' in vhost '{vhost}' not empty")),
            QueueReply::NoCapacityForName => {
                let advice = "delete stored offsets that are not needed, or give the members more memory";
                (406, format!("no memory for a new consumer name: {advice} (stream '{queue}' in vhost '{vhost}')"))
            }
            QueueReply::TooManyNames => {
                let (max, advice) = (super::MAX_NAMES, "delete the stored offsets that are not needed any more");
                (
                    406,
                    format!(
                        "stream '{queue}' in vhost '{vhost}' has {max} named consumers, which is the limit; {advice}"
                    ),
                )
            }
            _ => return None,
        };
        Some(Refusal { code, text })
    }
}

/// Counts of a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueStats {
    /// Messages that wait for a consumer.
    pub ready: u64,
    /// Size of their contents, in bytes.
    pub ready_bytes: u64,
    /// Messages that were delivered and are not settled, or that a job has taken.
    pub unacked: u64,
    /// Size of their contents, in bytes.
    pub unacked_bytes: u64,
    /// Consumers that were not cancelled.
    pub consumers: u64,
}

codec_struct! {
    QueueStats { ready, ready_bytes, unacked, unacked_bytes, consumers }
}
