//! The types for the commands of the queue state machine.

use super::browsing::WantedPage;
use super::consumer_group_store::ConsumerGroupChange;
use super::limit_and_delivery_settings::QueueLimits;
use super::message_groups::Grouping;
use super::mqtt_state::{MqttRequest, Qos2Mark};
use super::shovel_federation_dedup::Provenance;
use super::stream::{
    BatchSender, Decision, Pack, RestoredChunk, StreamOutline, StreamStart, TransactionalSender, UseTime,
};
use crate::codec::{Codec, DecodeError, Message, Reader, Writer, codec_enum, codec_struct};
use crate::ids::{BootId, ChannelRef, ConsumerId, MessageRef, QueueId, RaftGroupId, SessionId};
use crate::meta::StreamRules;
use crate::version::MachineVersion;
use bytes::Bytes;
use std::collections::BTreeMap;

/// A command to the machine of a queue group.
///
/// *Requests* are answered with a [`super::QueueReply`]. Other commands are only confirmed, together with their batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueCommand {
    /// Stores a message at the tail. If the queue was deleted, the message is dropped and confirmed, as RabbitMQ does.
    /// If the queue was not created yet, the command is not applied, and the gateway sends it again.
    Publish {
        /// The target queue.
        queue: QueueId,
        message: Message,
    },
    /// Request. Creates a queue. Has no effect if the queue exists. A deleted queue is not created again.
    CreateQueue {
        /// The id that the metadata machine assigned.
        queue: QueueId,
        /// For error texts and recovery.
        vhost: String,
        name: String,
        settings: QueueSettings,
    },
    /// Request. Deletes a queue and its messages. If the queue was never created here, it is recorded as deleted. The
    /// group's leader proposes the command for a queue that will never be created, so that gateways stop waiting for
    /// it.
    DeleteQueue {
        queue: QueueId,
        /// Refuse if the queue has consumers.
        if_unused: bool,
        /// Refuse if the queue has ready messages or, from [`MachineVersion::WAITING_DEAD_LETTERS`] on, dead letters.
        if_empty: bool,
    },
    /// Request. Starts a consumer.
    Subscribe {
        queue: QueueId,
        /// A new id.
        consumer: ConsumerId,
        /// The client's consumer tag, for listings.
        tag: Bytes,
        /// Whether the client sends no acknowledgements. The queue needs this only for listings. The gateway itself
        /// settles such deliveries once they are written to the client, so that none is lost when a leader dies.
        no_ack: bool,
        /// Refuse other consumers of the queue.
        exclusive: bool,
        /// Maximum number of unacknowledged messages; 0 = no limit.
        prefetch: u32,
        /// The highest delivery number that may be sent; see [`QueueCommand::Credit`]. `u64::MAX` = limited only by the
        /// prefetch.
        credit_to: u64,
        /// `x-priority`: consumers with a higher priority are served first.
        priority: i32,
    },
    /// Request. As `Subscribe`, with rules. This command and the next need [`MachineVersion::SELECTORS`].
    SubscribeWith {
        queue: QueueId,
        consumer: ConsumerId,
        tag: Bytes,
        no_ack: bool,
        exclusive: bool,
        prefetch: u32,
        credit_to: u64,
        priority: i32,
        rules: Box<super::ConsumerRules>,
    },
    /// Delivers messages that the group's leader has chosen. The leader proposes it, without a command number.
    Assign { queue: QueueId, assignment: super::Assignment },
    /// Request. Cancels a consumer. Its unsettled deliveries stay with it until they are settled or the channel closes,
    /// as AMQP 0-9-1 requires for `basic.cancel`.
    Cancel {
        /// The queue of the consumer.
        queue: QueueId,
        consumer: ConsumerId,
    },
    /// Settles deliveries. Numbers of deliveries that were already settled or returned are ignored.
    Settle {
        queue: QueueId,
        consumer: ConsumerId,
        /// Ranges of delivery numbers.
        spans: Vec<Span>,
        outcome: Outcome,
    },
    /// Changes a consumer's prefetch.
    SetPrefetch {
        queue: QueueId,
        consumer: ConsumerId,
        /// Maximum number of unacknowledged messages; 0 = no limit.
        prefetch: u32,
    },
    /// Allows deliveries up to a number. The gateway raises the number as the client reads, so a client that does not
    /// read stops only its own consumer. A number below the present one has no effect, except 0, which withdraws the
    /// remaining credit.
    Credit {
        queue: QueueId,
        consumer: ConsumerId,
        /// The highest delivery number that may be sent, or 0.
        up_to: u64,
    },
    /// Request. Like `Credit`, but the credit that the queue cannot use now is withdrawn. From
    /// [`MachineVersion::AMQP_1`] on.
    Drain { queue: QueueId, consumer: ConsumerId, up_to: u64 },
    /// Request. Takes one message for a `basic.get`. `consumer` holds it as delivery 1 until it is settled.
    Get {
        queue: QueueId,
        /// A new id for every `basic.get`.
        consumer: ConsumerId,
    },
    /// Gives a queue message groups, unless it has them. The group's leader proposes it, without a command number, in
    /// the batch that creates the queue. Needs [`MachineVersion::MESSAGE_GROUPS`].
    GroupMessages { queue: QueueId, grouping: Grouping },
    /// Request. Pauses or resumes deliveries, and ends a delivery rate. The reply is `Stats`. This command and the next
    /// three need [`MachineVersion::MESSAGE_OPERATIONS`].
    SetPaused { queue: QueueId, is_paused: bool },
    /// Request. As `Get`, to move or delete the message. Neither a pause nor its message group holds it back.
    GetToMove { queue: QueueId, consumer: ConsumerId },
    /// Request. The same for `Subscribe`.
    SubscribeToMove { queue: QueueId, consumer: ConsumerId, tag: Bytes, prefetch: u32, credit_to: u64 },
    /// Request. Changes nothing, but the page has all that was confirmed before. The reply is `Page`.
    Browse { wanted: WantedPage },
    /// Request. Resumes deliveries, but at most this many a second. The reply is `Stats`. This command and the next two
    /// need [`MachineVersion::JOBS`].
    ResumeAtRate { queue: QueueId, per_second: u32 },
    /// The reply to its requests is `Job`.
    Job { queue: QueueId, command: Box<super::JobCommand> },
    /// Stores a message that a job moves, if it is the next one of its round and fits. `position` counts from 0.
    StoreForJob { queue: QueueId, round: super::RoundId, position: u32, message: Message },
    /// Request. From [`MachineVersion::MQTT`] on.
    Mqtt { queue: QueueId, request: MqttRequest },
    /// As `Publish`, or with `is_request` as `Offer`, unless the queue has had the message of this QoS 2 exchange. From
    /// [`MachineVersion::MQTT_EXACTLY_ONCE`] on.
    PublishOnce { queue: QueueId, mark: Box<Qos2Mark>, is_request: bool, message: Message },
    /// Request. Drops all ready messages.
    Purge {
        /// The queue to empty.
        queue: QueueId,
    },
    /// Request. As `Purge`, and also drops and counts the dead letters that wait in the queue. Needs
    /// [`MachineVersion::PURGED_DEAD_LETTERS`].
    PurgeWithDeadLetters { queue: QueueId },
    /// Request. Asks for the queue's counts.
    Stat {
        /// The queue to count.
        queue: QueueId,
    },
    /// Returns all unsettled messages of a channel to their places in the queues: `basic.recover(requeue=true)`.
    Recover {
        /// The channel on which the client sent `basic.recover`.
        channel: ChannelRef,
    },
    /// Ends the consumers of a channel that the client closed or lost, and returns their unsettled messages.
    ChannelClosed {
        /// The closed channel.
        channel: ChannelRef,
    },
    /// Ends the consumers of a connection that the broker has closed, and returns their unsettled messages. These
    /// returns do not count towards the delivery limit, since neither the client nor the message caused them. The same
    /// is true for `BootEnded`.
    SessionClosed {
        /// The closed connection.
        session: SessionId,
    },
    /// Ends the sequence of commands and the consumers of a member's boot. The group's leader proposes it, without a
    /// command number, when the boot has ended in the metadata.
    BootEnded {
        /// The boot that has ended.
        boot: BootId,
    },
    /// Stores a message from a backup at the tail of a queue that is being restored in place. The message is dropped if
    /// the queue already has it, if an earlier message is missing, or if the restore has ended.
    Restore {
        queue: QueueId,
        /// Number of messages that come before this one in the queue.
        position: u64,
        /// How often the message was delivered and returned before the backup.
        returns: u32,
        message: Message,
    },
    /// Request. Ends a restore in place if the queue holds the expected number of messages. Repeating it gives the same
    /// answer.
    EndRestore {
        queue: QueueId,
        /// Expected number of messages.
        messages: u64,
    },
    /// As `Restore`, for a message that had left its queue as a dead letter. This command and the next two need
    /// [`MachineVersion::RESTORED_DEAD_LETTERS`].
    RestoreDeadLetter { queue: QueueId, position: u64, letter: Box<super::RestoredDeadLetter>, message: Message },
    /// Request. New dead letters get higher numbers, so that no restored receipt matches them. The reply is `Taken`.
    ReserveDeadLetterNumbers { queue: QueueId, through: u64 },
    /// Request. Tells a queue that is being restored which dead letters of a group it has had. The reply is `Taken`.
    RestoreReceipts { queue: QueueId, from: RaftGroupId, numbers: Vec<u64> },
    /// As `Restore`, for a stream. This command and the next two need [`MachineVersion::RESTORED_STREAMS`].
    RestoreChunk { queue: QueueId, chunk: Box<RestoredChunk> },
    /// Request. As `EndRestore`, for a stream. Its next offset then jumps.
    EndStreamRestore { queue: QueueId, outline: Box<StreamOutline> },
    /// Request. As `EndStreamRestore`, but the next record skips only the `used` offsets. This command and the next need
    /// [`MachineVersion::OFFSET_GAPS`].
    EndStreamRestoreAfter { queue: QueueId, outline: Box<StreamOutline>, used: super::UsedOffsets },
    /// Replaces a stream's pending jump by a gap of this size. The group's leader proposes it, without a command number.
    ChooseGap { queue: QueueId, size: u64 },
    /// Request. Adds the offsets of Kafka's groups in restored streams to their records. The reply is `Taken`.
    RestoreOffsets { queue: QueueId, records: Vec<ConsumerGroupChange> },
    /// Stops time for a queue that is restored in place, in the batch that creates it: no TTL, delay or `x-expires`
    /// runs. The group's leader proposes it, without a command number. Needs [`MachineVersion::PAUSED_TIMERS`].
    PauseTimers { queue: QueueId },
    /// Ends `PauseTimers`. The group's leader proposes it once the restore is complete and its routes exist.
    StartTimers { queue: QueueId },
    /// Removes dead letters of this group that are stored in all their target queues. The group's leader proposes it,
    /// without a command number. Dead letters that were already removed are ignored.
    DeadLettersStored {
        /// The numbers of the dead letters.
        spans: Vec<Span>,
    },
    /// Raises the machine version of the group. Later commands are applied by the rules of the new version. The group's
    /// leader proposes it, without a command number, after the metadata have recorded the version. A lower version than
    /// the present one has no effect.
    RaiseVersion {
        /// The new version.
        version: MachineVersion,
    },
    /// Request. Stores a dead letter from another queue at the tail, unless it was stored before. The reply says
    /// whether the queue exists.
    TakeDeadLetter {
        queue: QueueId,
        /// The group that sends the dead letter.
        from: RaftGroupId,
        /// The dead letter's number in that group.
        number: u64,
        /// Dead letters of the sending group that are stored in all their target queues and are not sent again.
        stored: Span,
        message: Message,
    },
    /// Parks dead letters of this group that are unroutable now, so that they do not block later ones. Parked dead
    /// letters in `spans` return to the line of those to be sent. The group's leader proposes it, without a command
    /// number.
    MoveDeadLetters {
        /// Numbers of dead letters. For parked ones, 2^61 is added to the number.
        spans: Vec<Span>,
    },
    /// Gives a queue the settings and limits that follow from its arguments and policies. The group's leader proposes
    /// it after it has created the queue, and whenever the metadata change these settings. It has no command number.
    Configure { queue: QueueId, settings: QueueSettings, limits: QueueLimits },
    /// Request. Stores a message at the tail, unless the queue is full and refuses messages in this case
    /// ([`super::Overflow::Reject`]). The reply says whether the message was stored.
    Offer { queue: QueueId, message: Message },
    /// Request. As `Offer`, for a message that is moved from another queue. Whatever its overflow behaviour, a full queue
    /// replies `Full`, and neither drops nor dead-letters anything. Needs [`MachineVersion::MOVES_WITHIN_LIMITS`].
    OfferMoved { queue: QueueId, message: Message },
    /// Announces a transaction: the next `messages` offers to the queue, in the same batch. `bytes` is the size of
    /// their bodies. If the queue has no capacity for all of them, it refuses each, so that it stores all or none.
    CheckCapacity { queue: QueueId, messages: u64, bytes: u64 },
    /// Applies the time limits that have passed, even if no other command arrives. Messages that are due leave their
    /// queues. Queues that were unused for the time of `x-expires` are deleted. The group's leader proposes it, without
    /// a command number.
    Expire,
    /// Restarts the time after which unused queues are deleted. A new leader proposes it, without a command number:
    /// nobody could use the queues while there was no leader.
    RenewLeases,
    /// Request. As `TakeDeadLetter`, for a queue that may refuse messages. Only its ready messages count towards its
    /// limit here, so queues that send their dead letters to each other cannot block each other for good.
    OfferDeadLetter { queue: QueueId, from: RaftGroupId, number: u64, stored: Span, if_full: IfFull, message: Message },
    /// Request. As `Stat`, and also asks how many dead letters of the queue wait.
    CountDeadLetters { queue: QueueId },
    /// Stores a message that a link brings from a Holdfast queue, unless this queue has had it. With `is_request`, the
    /// command is answered, and a full queue may refuse it as it does an `Offer`. From [`MachineVersion::LINKS`] on.
    Forward { queue: QueueId, from: Box<Provenance>, is_request: bool, message: Message },
    /// A copy of an old message's content, for the `Repack` that follows in the same entry. The group's leader proposes
    /// both, without command numbers. They need [`MachineVersion::REPACKING`].
    Survivor { id: MessageRef, message: Message },
    /// Gives up the former contents of the survivors. `times_ms` has the index and time of each entry that published
    /// some. An entry stays if it has more live messages than survivors.
    Repack { times_ms: BTreeMap<u64, u64> },
    /// Makes a queue a stream, in the batch that creates it, or changes the rules of a stream. The group's leader
    /// proposes it, without a command number. This command and those below need [`MachineVersion::STREAMS`].
    ConfigureStream { queue: QueueId, rules: StreamRules },
    /// Replaces the payloads of one chunk of a stream. The group's leader proposes it, without a command number. It is
    /// ignored unless it has exactly the messages of a chunk that is not packed yet.
    Pack { queue: QueueId, pack: Box<Pack> },
    /// Appends a message that a failover has lost, if it is the next one of its source and the queue has capacity. This
    /// command and the next need [`MachineVersion::LOST_MESSAGES`].
    AppendLost { queue: QueueId, source: u64, record: Box<super::LostRecord>, message: Message },
    /// Request. The reply is `LostProgress`.
    LostProgress { queue: QueueId, source: u64 },
    /// Request. Removes the messages of a stream before a place. The reply is `Purged`.
    Trim { queue: QueueId, before: StreamStart },
    /// Request. Starts a named consumer of a stream, which waits for its [`super::QueueEffect::StreamConsumerEpoch`]. It ends
    /// with `Cancel`, or with its channel. The reply is `Subscribed` or `TooManyNames`.
    JoinStream {
        queue: QueueId,
        consumer: ConsumerId,
        name: String,
        /// The offset that is stored if the name is new.
        start: u64,
    },
    /// Stores the offset of a name, unless the consumer's epoch is over.
    StoreOffset {
        queue: QueueId,
        consumer: ConsumerId,
        epoch: u64,
        /// The lowest offset that is not settled.
        offset: u64,
        /// Ends the epoch. The consumer waits for another one.
        release: bool,
    },
    /// Request. As `JoinStream`, but the reply is `NoCapacityForName` unless the name has a stored offset. From
    /// [`MachineVersion::RESUMED_NAMES`] on.
    ResumeName { queue: QueueId, consumer: ConsumerId, name: String },
    /// Request. Moves the stored offset of a name, or deletes it if `to` is `None`. The reply is `OffsetReset` or
    /// `NoSuchName`. It is `InUse` if the name is to be deleted and has consumers.
    ResetOffset { queue: QueueId, name: String, to: Option<StreamStart> },
    /// The time by the leader's own clock, in an entry that is stamped without cluster time. It counts only for the
    /// jump of offsets, which must differ between two restores of one backup. The group's leader proposes it, without a
    /// command number.
    LeadersClock { now_ms: u64 },
    /// Request. Adds a Kafka batch to a stream. The reply is `Produced`, `StaleEpoch` or `OutOfSequence`. This command
    /// and those below need [`MachineVersion::KAFKA`].
    Produce { queue: QueueId, message: Message },
    /// Request. Removes the records before an offset, or all. The reply is `Floor` or `OutOfRange`.
    DeleteRecords { queue: QueueId, before: Option<u64> },
    /// Request. Changes the records of consumer groups. A new coordinator first `claims` them with a random token. The
    /// reply is `Taken`, or `StaleEpoch` if another coordinator has claimed them since.
    StoreGroups { queue: QueueId, token: u64, claims: bool, changes: Vec<ConsumerGroupChange> },
    /// Closes a stream's open chunk, so that it can be compacted. The group's leader proposes this command and the next
    /// two, without command numbers.
    CloseChunk { queue: QueueId },
    /// Replaces a run of chunks by its surviving records. It is ignored unless the run still has this checksum.
    Compact { queue: QueueId, checksum: u32, pack: Box<Pack> },
    /// Records that a pass of compaction has covered all offsets below `end`.
    EndPass { queue: QueueId, end: u64, first_tombstone: Option<u64> },
    /// Request. As `Produce`, for an idempotent producer. The reply may also be `NoCapacityForProducer`. This command and
    /// the next two need [`MachineVersion::OWNED_PRODUCERS`].
    ProduceAs { queue: QueueId, sender: Box<BatchSender>, message: Message },
    /// Counts as a use of a producer whose batch a gateway has rejected: that may be the retry of a stored one.
    KeepProducer { queue: QueueId, producer: i64 },
    /// Forgets the producers of these users that were not used after these times.
    ForgetProducers { queue: QueueId, idle_since: BTreeMap<String, UseTime> },
    /// Request. As `ProduceAs`, for a batch whose transaction the coordinator has verified. The reply may also be
    /// `NotInTransaction`. This command and the next need [`MachineVersion::TRANSACTIONS`].
    ProduceIn { queue: QueueId, from: Box<TransactionalSender>, message: Message },
    /// Request. Ends this transaction of the marker's producer, if it is open. The reply is `Taken`.
    EndTransaction { queue: QueueId, from: Box<TransactionalSender>, decision: Decision, marker: Message },
}

/// What becomes of a dead letter for which its target queue has no capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfFull {
    /// The reply is `Full`, and the letter waits in its own group.
    Wait {
        /// The number of an earlier letter that was offered too, or 0. Unless the queue has that letter, it refuses
        /// this one, so that the letters stay in order.
        after: u64,
    },
    /// The queue treats it like a client's message that it refuses, and the reply is `Taken` (`at-most-once`).
    GiveUp,
}

codec_enum!(IfFull, "choice for a full queue" { 1 => Wait { after }, 2 => GiveUp });

// Tag 18 belonged to a command that was removed before the first release: never use it again.
codec_enum!(QueueCommand, "queue command" {
    1 => Publish { queue, message },
    2 => CreateQueue { queue, vhost, name, settings },
    3 => DeleteQueue { queue, if_unused, if_empty },
    4 => Subscribe { queue, consumer, tag, no_ack, exclusive, prefetch, credit_to, priority },
    140 => SubscribeWith { queue, consumer, tag, no_ack, exclusive, prefetch, credit_to, priority, rules },
    141 => Assign { queue, assignment },
    5 => Cancel { queue, consumer },
    6 => Settle { queue, consumer, spans, outcome },
    7 => SetPrefetch { queue, consumer, prefetch },
    8 => Credit { queue, consumer, up_to },
    100 => Drain { queue, consumer, up_to },
    9 => Get { queue, consumer },
    120 => GroupMessages { queue, grouping },
    121 => SetPaused { queue, is_paused },
    122 => GetToMove { queue, consumer },
    123 => SubscribeToMove { queue, consumer, tag, prefetch, credit_to },
    124 => Browse { wanted },
    125 => OfferMoved { queue, message },
    150 => ResumeAtRate { queue, per_second },
    151 => Job { queue, command },
    152 => StoreForJob { queue, round, position, message },
    10 => Purge { queue },
    35 => PurgeWithDeadLetters { queue },
    11 => Stat { queue },
    12 => Recover { channel },
    13 => ChannelClosed { channel },
    14 => SessionClosed { session },
    15 => BootEnded { boot },
    16 => Restore { queue, position, returns, message },
    17 => EndRestore { queue, messages },
    110 => RestoreChunk { queue, chunk },
    111 => EndStreamRestore { queue, outline },
    112 => RestoreOffsets { queue, records },
    113 => RestoreDeadLetter { queue, position, letter, message },
    114 => ReserveDeadLetterNumbers { queue, through },
    115 => RestoreReceipts { queue, from, numbers },
    116 => EndStreamRestoreAfter { queue, outline, used },
    117 => ChooseGap { queue, size },
    19 => DeadLettersStored { spans },
    20 => RaiseVersion { version },
    21 => TakeDeadLetter { queue, from, number, stored, message },
    22 => MoveDeadLetters { spans },
    23 => Configure { queue, settings, limits },
    24 => Offer { queue, message },
    25 => Expire,
    26 => RenewLeases,
    27 => CheckCapacity { queue, messages, bytes },
    28 => PauseTimers { queue },
    29 => StartTimers { queue },
    30 => OfferDeadLetter { queue, from, number, stored, if_full, message },
    31 => CountDeadLetters { queue },
    32 => Forward { queue, from, is_request, message },
    33 => Survivor { id, message },
    34 => Repack { times_ms },
    38 => Mqtt { queue, request },
    39 => PublishOnce { queue, mark, is_request, message },
    90 => AppendLost { queue, source, record, message },
    91 => LostProgress { queue, source },
    40 => ConfigureStream { queue, rules },
    41 => Pack { queue, pack },
    42 => Trim { queue, before },
    43 => JoinStream { queue, consumer, name, start },
    44 => StoreOffset { queue, consumer, epoch, offset, release },
    45 => ResetOffset { queue, name, to },
    49 => ResumeName { queue, consumer, name },
    59 => LeadersClock { now_ms },
    70 => Produce { queue, message },
    71 => DeleteRecords { queue, before },
    72 => StoreGroups { queue, token, claims, changes },
    73 => CloseChunk { queue },
    74 => Compact { queue, checksum, pack },
    75 => EndPass { queue, end, first_tombstone },
    76 => ProduceAs { queue, sender, message },
    77 => KeepProducer { queue, producer },
    78 => ForgetProducers { queue, idle_since },
    79 => ProduceIn { queue, from, message },
    80 => EndTransaction { queue, from, decision, marker },
});

impl QueueCommand {
    /// The queue that the command concerns; `None` if it concerns several queues or the whole group.
    pub fn queue(&self) -> Option<QueueId> {
        match self {
            QueueCommand::Publish { queue, .. }
            | QueueCommand::CreateQueue { queue, .. }
            | QueueCommand::DeleteQueue { queue, .. }
            | QueueCommand::Subscribe { queue, .. }
            | QueueCommand::SubscribeWith { queue, .. }
            | QueueCommand::Assign { queue, .. }
            | QueueCommand::Cancel { queue, .. }
            | QueueCommand::Settle { queue, .. }
            | QueueCommand::SetPrefetch { queue, .. }
            | QueueCommand::Credit { queue, .. }
            | QueueCommand::Drain { queue, .. }
            | QueueCommand::Get { queue, .. }
            | QueueCommand::GroupMessages { queue, .. }
            | QueueCommand::SetPaused { queue, .. }
            | QueueCommand::ResumeAtRate { queue, .. }
            | QueueCommand::Job { queue, .. }
            | QueueCommand::StoreForJob { queue, .. }
            | QueueCommand::GetToMove { queue, .. }
            | QueueCommand::SubscribeToMove { queue, .. }
            | QueueCommand::Browse { wanted: WantedPage { queue, .. } }
            | QueueCommand::Purge { queue }
            | QueueCommand::PurgeWithDeadLetters { queue }
            | QueueCommand::Mqtt { queue, .. }
            | QueueCommand::PublishOnce { queue, .. }
            | QueueCommand::Stat { queue }
            | QueueCommand::Restore { queue, .. }
            | QueueCommand::AppendLost { queue, .. }
            | QueueCommand::LostProgress { queue, .. }
            | QueueCommand::EndRestore { queue, .. }
            | QueueCommand::RestoreDeadLetter { queue, .. }
            | QueueCommand::ReserveDeadLetterNumbers { queue, .. }
            | QueueCommand::RestoreReceipts { queue, .. }
            | QueueCommand::RestoreChunk { queue, .. }
            | QueueCommand::EndStreamRestore { queue, .. }
            | QueueCommand::EndStreamRestoreAfter { queue, .. }
            | QueueCommand::ChooseGap { queue, .. }
            | QueueCommand::RestoreOffsets { queue, .. }
            | QueueCommand::PauseTimers { queue }
            | QueueCommand::StartTimers { queue }
            | QueueCommand::Configure { queue, .. }
            | QueueCommand::Offer { queue, .. }
            | QueueCommand::OfferMoved { queue, .. }
            | QueueCommand::Forward { queue, .. }
            | QueueCommand::CheckCapacity { queue, .. }
            | QueueCommand::OfferDeadLetter { queue, .. }
            | QueueCommand::CountDeadLetters { queue }
            | QueueCommand::ConfigureStream { queue, .. }
            | QueueCommand::Pack { queue, .. }
            | QueueCommand::Produce { queue, .. }
            | QueueCommand::ProduceAs { queue, .. }
            | QueueCommand::ProduceIn { queue, .. }
            | QueueCommand::EndTransaction { queue, .. }
            | QueueCommand::KeepProducer { queue, .. }
            | QueueCommand::ForgetProducers { queue, .. }
            | QueueCommand::DeleteRecords { queue, .. }
            | QueueCommand::StoreGroups { queue, .. }
            | QueueCommand::Compact { queue, .. }
            | QueueCommand::EndPass { queue, .. }
            | QueueCommand::CloseChunk { queue }
            | QueueCommand::Trim { queue, .. }
            | QueueCommand::JoinStream { queue, .. }
            | QueueCommand::ResumeName { queue, .. }
            | QueueCommand::StoreOffset { queue, .. }
            | QueueCommand::ResetOffset { queue, .. }
            | QueueCommand::TakeDeadLetter { queue, .. } => Some(*queue),
            QueueCommand::Recover { .. }
            | QueueCommand::ChannelClosed { .. }
            | QueueCommand::SessionClosed { .. }
            | QueueCommand::BootEnded { .. }
            | QueueCommand::DeadLettersStored { .. }
            | QueueCommand::MoveDeadLetters { .. }
            | QueueCommand::Expire
            | QueueCommand::Survivor { .. }
            | QueueCommand::Repack { .. }
            | QueueCommand::RenewLeases
            | QueueCommand::LeadersClock { .. }
            | QueueCommand::RaiseVersion { .. } => None,
        }
    }
}

/// A range of numbers, including both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    pub first: u64,
    pub last: u64,
}

impl Span {
    /// A range with a single number.
    pub fn one(number: u64) -> Span {
        Span { first: number, last: number }
    }
}

impl Codec for Span {
    fn encode(&self, out: &mut Writer) {
        out.varint(self.first);
        out.varint(self.last.saturating_sub(self.first));
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let first = input.varint()?;
        Ok(Span { first, last: first.saturating_add(input.varint()?) })
    }
}

/// What happens to messages that a consumer settles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The message is removed.
    Ack,
    /// The message returns to its place, marked as redelivered, and the return counts towards the delivery limit.
    Requeue,
    /// The message is dead-lettered if the queue has a dead-letter exchange, and dropped otherwise.
    Reject,
    /// The message returns to its place, marked as redelivered. No client has seen it, so the return does not count
    /// towards the delivery limit.
    Return,
    /// A client has seen the message, and returns it without a failure. That does not count towards the delivery limit,
    /// but a retry may delay it. This and the next outcome need [`MachineVersion::RABBITMQ_COMPATIBILITY`].
    Release,
    /// As `Requeue` or `Release`. If `until_ms` is in the future, it takes the place of a retry's delay.
    Delay { until_ms: u64, has_failed: bool },
    /// As `Return`, but a client has seen the message, so it may be in a loop. Needs [`MachineVersion::FINDINGS`].
    Decline,
}

codec_enum!(Outcome, "outcome" {
    0 => Ack,
    1 => Requeue,
    2 => Reject,
    3 => Return,
    4 => Release,
    5 => Delay { until_ms, has_failed },
    6 => Decline,
});

/// The part of a queue's declaration and policy that its machine needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueSettings {
    /// Delete the queue when its last consumer ends.
    pub auto_delete: bool,
    /// How often a message may return and still be delivered again (`x-delivery-limit`); `None` = no limit. If a
    /// message returns because the broker ended a session, that does not count.
    pub delivery_limit: Option<u32>,
    /// The queue has a dead-letter exchange. Without one, rejected messages and those over the delivery limit are
    /// dropped. Only the metadata have the exchange's name.
    pub dead_letters: bool,
}

codec_struct! {
    QueueSettings { auto_delete, delivery_limit, dead_letters }
}
