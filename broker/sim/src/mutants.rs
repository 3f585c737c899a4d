//! Planted bugs. Each breaks one rule that keeps messages safe. The simulator must find each of them within a stated
//! number of seeds; otherwise it does not test that rule.
//!
//! Bugs between member, journal and disk are planted in the simulator's own code that connects them, so that production
//! code stays clean. The others need a hook in a production crate, which is compiled only with the feature `mutants`.

use holdfast_engine::{ArchiveSettings, MaxBacklog};
use holdfast_journal::{Batch, Op, Recovered, RecoveredGroup};
use holdfast_replica::HostConfig;

use crate::disk::SimDisk;
use crate::drawn::Drawn;
#[cfg(feature = "mutants")]
use crate::membership::Kind;
use crate::plan::Profile;

/// The reason that a replica gives for its quarantine after a planted panic.
pub const PLANTED_PANIC: &str = "planted";

/// A rule to break.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// A write is called durable without an fdatasync: confirms leave before their messages are on any disk.
    SyncSkipped,
    /// As [`Self::SyncSkipped`], but only for writes with entries of a group that the member leads: it counts its own
    /// copy too early.
    LeaderCountsItselfEarly,
    /// As [`Self::SyncSkipped`], but only for all other writes: append replies and votes leave before they are
    /// persisted.
    FollowerRepliesEarly,
    /// Hard states are not written: votes and terms are forgotten (Raft §5.2).
    VoteForgotten,
    /// The last entry of each group is dropped at recovery, as if corruption were a torn write.
    DurableTailCut,
    /// Queue groups that are still in term 1 are forgotten at recovery, so that they are created again.
    BirthForgotten,
    /// Entries of every eighth batch do not reach the disk.
    EntriesDropped,
    /// When a log is compacted, the messages that are still in the queue lose their bodies.
    LiveBodiesDropped,
    /// Checkpoints lose their index, so entries that were already applied are applied again.
    CheckpointIndexLost,
    /// Confirms are sent once a majority has the message, although more copies are required.
    CopiesNotAwaited,
    /// The identity is forgotten, so a member that has voted comes back as a blank one.
    IdentityForgotten,
    /// A failed sync is called again, and succeeds without having written anything.
    FailedSyncRetried,
    /// Damage in the middle of the log is taken for a torn tail: the log is cut there, and the replica serves.
    CorruptionCutAsTornTail,
    /// A torn tail is reported as damage, as if the replica had lost confirmed entries.
    TornTailCalledCorruption,
    /// A write that installs a Raft snapshot is called durable without an fdatasync.
    SnapshotCountedEarly,
    /// A page of the archive is called stored before it is, so logs are compacted that no page has.
    ArchivedBeforePage,
    /// Members keep all that the archive lacks, however much that is.
    BacklogWithoutLimit,
    /// The write of a page replaces another page of the same number.
    PageOverwritten,
    /// Retention deletes shared parts with the base that has uploaded them, although later bases refer to them.
    SharedPartsPruned,
    /// The file of a dead segment is used again although the hold of a backup links to it.
    HeldSegmentReused,
    /// Logins, elections and the ends of sessions all begin at once, however many they are.
    NoTurnsTaken,
    /// Each awake group gets every tick, however late the ticks are.
    HeartbeatsNotRationed,
    /// A replica that has voted votes again in the same term (Raft §5.2).
    #[cfg(feature = "mutants")]
    VoteReused,
    /// Deleted groups stay on disk, and their replicas are not compared with the metadata.
    #[cfg(feature = "mutants")]
    DeletedGroupKept,
    /// A report that an entry is durable is taken for a report about the entry that replaced it.
    #[cfg(feature = "mutants")]
    LateReportAccepted,
    /// Commands that a gateway sends again are applied again.
    #[cfg(feature = "mutants")]
    ResendNotDeduplicated,
    /// Some acknowledged messages go back to their queue.
    #[cfg(feature = "mutants")]
    AckedReturns,
    /// The unacknowledged messages of a dead session are dropped.
    #[cfg(feature = "mutants")]
    UnackedDropped,
    /// Votes and append replies are sent before the writes that they rely on are durable.
    #[cfg(feature = "mutants")]
    RepliesBeforePersisted,
    /// A running replica that notices that its disk lost messages continues without them.
    #[cfg(feature = "mutants")]
    RepairedWithHoles,
    /// A dead letter that comes twice is stored twice.
    #[cfg(feature = "mutants")]
    DeadLetterTwice,
    /// A replica is given a vote before it has copied the messages that are older than itself.
    #[cfg(feature = "mutants")]
    PartialReplicaVotes,
    /// A member uses its lease for longer than it was granted.
    #[cfg(feature = "mutants")]
    LeaseOverstayed,
    /// A change of the metadata is answered before all members with a lease have applied that change.
    #[cfg(feature = "mutants")]
    AnsweredTooEarly,
    /// A second process with a member's identity is taken for a restart while the member is still heard.
    #[cfg(feature = "mutants")]
    SecondProcessBelieved,
    /// A process is believed although its disk lacks what the member has written.
    #[cfg(feature = "mutants")]
    OldDiskBelieved,
    /// Replicas do not compare how their terms began.
    #[cfg(feature = "mutants")]
    HistoriesNotCompared,
    /// Consumers whose prefetch does not limit them get only their initial credit.
    #[cfg(feature = "mutants")]
    CreditForgotten,
    /// A dead letter for several queues counts as stored as soon as one of them has it.
    #[cfg(feature = "mutants")]
    StoredInOne,
    /// After a channel has failed, its late confirms are sent on a new channel with the same number.
    #[cfg(feature = "mutants")]
    ConfirmedByNumber,
    /// The messages that a failed channel held are not returned to their queue.
    #[cfg(feature = "mutants")]
    KeptByFailedChannel,
    /// A message that was returned to its queue is delivered after the message that follows it there.
    #[cfg(feature = "mutants")]
    ReturnOvertaken,
    /// A purge also removes messages that consumers have not acknowledged.
    #[cfg(feature = "mutants")]
    PurgeTakesAll,
    /// A mandatory message that is unroutable is confirmed and does not come back.
    #[cfg(feature = "mutants")]
    ReturnForgotten,
    /// A resumed MQTT session forgets the packet ids of its QoS 2 deliveries.
    #[cfg(feature = "mutants")]
    PacketIdsForgotten,
    /// A queue does not recognise the QoS 2 message that an MQTT client repeats after a reconnect.
    #[cfg(feature = "mutants")]
    ExchangeStoredTwice,
    /// A queue takes the QoS 2 exchanges of a session's new connection for those of an earlier one.
    #[cfg(feature = "mutants")]
    ExchangesConfused,
    /// After a recovery or a restore, a new MQTT message is taken for the repeat of an old one.
    #[cfg(feature = "mutants")]
    PacketIdsRecovered,
    /// A STOMP client gets its receipt before a queue has stored the message.
    #[cfg(feature = "mutants")]
    ReceiptTooEarly,
    /// A drain ends before its deliveries have reached the client.
    #[cfg(feature = "mutants")]
    DrainedTooEarly,
    /// Messages that a JMS client releases after its detach count towards the delivery limit.
    #[cfg(feature = "mutants")]
    LateReleaseCounted,
    /// A message that was returned to its queue never expires.
    #[cfg(feature = "mutants")]
    ReturnNeverExpires,
    /// A full queue accepts one message too many.
    #[cfg(feature = "mutants")]
    LimitExceeded,
    /// A message that was returned to its queue has lost its priority.
    #[cfg(feature = "mutants")]
    PriorityLost,
    /// While the single active consumer has no room, the next consumer gets messages.
    #[cfg(feature = "mutants")]
    SecondActive,
    /// Later messages of a message group overtake one that was requeued.
    #[cfg(feature = "mutants")]
    GroupOvertaken,
    /// Two consumers have unacknowledged messages of one message group.
    #[cfg(feature = "mutants")]
    GroupShared,
    /// A returned message is delivered again at once, although its queue delays returned messages.
    #[cfg(feature = "mutants")]
    RetriedAtOnce,
    /// A queue with deduplication stores duplicates.
    #[cfg(feature = "mutants")]
    DuplicateStored,
    /// An exchange that delays messages routes them at once.
    #[cfg(feature = "mutants")]
    DelayIgnored,
    /// A full queue stores a part of what a commit publishes to it.
    #[cfg(feature = "mutants")]
    PartlyCommitted,
    /// A commit acknowledges messages before its own messages are stored.
    #[cfg(feature = "mutants")]
    AckedBeforeStored,
    /// An acknowledgement overtakes a publish of its connection that waits for a quota.
    #[cfg(feature = "mutants")]
    AckOvertakesQuota,
    /// A consumer with a higher priority becomes the active one while the present one still holds messages.
    #[cfg(feature = "mutants")]
    TakenOverTooEarly,
    /// The time of `x-expires` goes on while the queue has no leader.
    #[cfg(feature = "mutants")]
    LeaseNotRenewed,
    /// The channel of a consumer that has acknowledged in time is closed.
    #[cfg(feature = "mutants")]
    TimedOutAnyway,
    /// A direct reply for a closed channel goes to a new channel with the same number.
    #[cfg(feature = "mutants")]
    RepliedByNumber,
    /// A direct reply to a client of another member is lost.
    #[cfg(feature = "mutants")]
    ReplyLost,
    /// A leader stamps entries with its own wall clock, so a wrong one expires confirmed messages.
    #[cfg(feature = "mutants")]
    OwnClockTrusted,
    /// A member uses its lease for a tenth of a second longer than it was granted.
    #[cfg(feature = "mutants")]
    LeaseALittleLong,
    /// Group 0's leader grants leases without the answers of a majority.
    #[cfg(feature = "mutants")]
    LeaseUnproven,
    /// A member uses a lease before it has applied the index that the lease names.
    #[cfg(feature = "mutants")]
    LeaseBeforeApplied,
    /// A member serves the requests of its clients without a lease.
    #[cfg(feature = "mutants")]
    RoutedWithoutLease,
    /// A member passes confirms and deliveries on to its clients without a lease.
    #[cfg(feature = "mutants")]
    ConfirmedWithoutLease,
    /// A lease also counts for the groups that it fences.
    #[cfg(feature = "mutants")]
    FenceIgnored,
    /// A leader's lease lasts a tick longer than the election timeout.
    #[cfg(feature = "mutants")]
    LeaderLeaseTooLong,
    /// A leader counts its lease from the arrival of the answers, not from the sending of its envelopes.
    #[cfg(feature = "mutants")]
    LeaderLeaseFromAnswer,
    /// A leader sends the effects of entries without a lease.
    #[cfg(feature = "mutants")]
    EffectsWithoutLease,
    /// A queue with deduplication still knows a message that was rejected, and drops the next one like it.
    #[cfg(feature = "mutants")]
    RejectedStillKnown,
    /// As [`Self::RejectedStillKnown`], for a message that has expired.
    #[cfg(feature = "mutants")]
    ExpiredStillKnown,
    /// As [`Self::RejectedStillKnown`], for a message that a full queue has dropped.
    #[cfg(feature = "mutants")]
    DroppedStillKnown,
    /// A full queue with deduplication refuses a duplicate, instead of confirming it.
    #[cfg(feature = "mutants")]
    DuplicateRefused,
    /// An unroutable mandatory message comes back only on a channel with confirms.
    #[cfg(feature = "mutants")]
    ReturnNeedsConfirms,
    /// Effects leave a member whose gate is closed for a point of the archive.
    #[cfg(feature = "mutants")]
    GateIgnored,
    /// A point counts although a gate had opened by itself before the last answer.
    #[cfg(feature = "mutants")]
    LateAnswerCounted,
    /// The groups that a silent member has led are not behind in a point.
    #[cfg(feature = "mutants")]
    SilentLeaderNotBehind,
    /// After a forced recovery, the points of the archive go on in the group's earlier incarnation.
    #[cfg(feature = "mutants")]
    IncarnationIgnored,
    /// A link acknowledges a message at its source before its destination has confirmed it.
    #[cfg(feature = "mutants")]
    AckedBeforeConfirm,
    /// A queue forgets a repeated message once it is acknowledged, and stores the late copy of a link's earlier run.
    #[cfg(feature = "mutants")]
    OldRunAccepted,
    /// The source of a link tells its destination to forget messages that are not acknowledged yet.
    #[cfg(feature = "mutants")]
    ForgottenBeforeAcked,
    /// A link does not say that it has published a message on an earlier channel.
    #[cfg(feature = "mutants")]
    RepeatNotMarked,
    /// A shovel from a local exchange loses its backlog when its run ends.
    #[cfg(feature = "mutants")]
    BacklogEndsWithRun,
    /// After a recovery or a restore, a stream gives the offsets of lost messages to new ones.
    #[cfg(feature = "mutants")]
    NoJumpAfterRecovery,
    /// A reader of a stream also takes the commands that were sent twice, and not applied.
    #[cfg(feature = "mutants")]
    SkippedCommandsRead,
    /// Packing loses messages of a stream, and nobody compares the checksum.
    #[cfg(feature = "mutants")]
    PackLacksMessage,
    /// A base skips the payloads of unchanged shared parts, but does not list these parts.
    #[cfg(feature = "mutants")]
    SkippedPartsUnlisted,
    /// Repacked messages get the content of another one.
    #[cfg(feature = "mutants")]
    RepackMixesContents,
    /// A delivery that the gateway's replica lacks is skipped, and later ones reach the consumer.
    #[cfg(feature = "mutants")]
    MissOvertaken,
    /// A gateway takes a message from the wrong entry of its replica, and does not compare the checksum.
    #[cfg(feature = "mutants")]
    OtherEntryDelivered,
    /// A compressed block is used again for other bytes of the same size.
    #[cfg(feature = "mutants")]
    BlocksConfused,
    /// A follower stores its own pack, although that differs from the leader's.
    #[cfg(feature = "mutants")]
    OtherPackSpliced,
    /// Retention drops a chunk although the rest is smaller than the limit.
    #[cfg(feature = "mutants")]
    RetentionEarly,
    /// Two consumers of one name are active.
    #[cfg(feature = "mutants")]
    TwoActiveOfName,
    /// A replica that is behind decides where a reader begins.
    #[cfg(feature = "mutants")]
    BehindReplicaClamps,
    /// Readers go to the end of their own replica, whatever the leader has told.
    #[cfg(feature = "mutants")]
    ReadsPastTheEnd,
    /// The stored offset of a named consumer follows its highest acknowledgement.
    #[cfg(feature = "mutants")]
    HighestAckStored,
    /// A reader of a stream gets a message more than its prefetch allows.
    #[cfg(feature = "mutants")]
    ReaderPrefetchIgnored,
    /// A member does not warn of a stream that can fill its disk.
    #[cfg(feature = "mutants")]
    StreamNotWarnedOf,
    /// A slow member keeps its leaderships.
    #[cfg(feature = "mutants")]
    SlowLeaderStays,
    /// The balancer gives leaderships back to a member that is still slow.
    #[cfg(feature = "mutants")]
    BalancedToSlowMember,
    /// A member calls itself slow although its peers are no faster.
    #[cfg(feature = "mutants")]
    SlowWithoutComparison,
    /// A member calls itself slow although its work explains its late ticks.
    #[cfg(feature = "mutants")]
    BusyTakenForSlow,
    /// Slowness that follows a queue from leader to leader moves it again and again.
    #[cfg(feature = "mutants")]
    LoadNeverBlamed,
    /// A replica is taken to fit on any volume without a disk alarm.
    #[cfg(feature = "mutants")]
    ReplicaSizeIgnored,
    /// A full disk blocks only the publishers of the queues that prefer its member as their leader.
    #[cfg(feature = "mutants")]
    FullFollowerIgnored,
    /// A Kafka batch that is sent again is stored again.
    #[cfg(feature = "mutants")]
    ProducerForgotten,
    /// A fenced member of a consumer group can commit.
    #[cfg(feature = "mutants")]
    StaleCommit,
    /// An offset commit that was held up replaces a later one.
    #[cfg(feature = "mutants")]
    LateCommitStored,
    /// Readers of committed records do not stop at an open Kafka transaction.
    #[cfg(feature = "mutants")]
    UndecidedRead,
    /// A partition forgets that a Kafka transaction was aborted.
    #[cfg(feature = "mutants")]
    AbortedRead,
    /// Compaction lets an aborted record replace a committed one.
    #[cfg(feature = "mutants")]
    AbortedCompacted,
    /// A new coordinator takes decided Kafka transactions for completed.
    #[cfg(feature = "mutants")]
    MarkersNotResent,
    /// The offsets of a Kafka transaction are not stored with its decision.
    #[cfg(feature = "mutants")]
    OffsetsNotInDecision,
    /// The coordinator ignores the epoch of a transactional producer.
    #[cfg(feature = "mutants")]
    FencedProducerAccepted,
    /// Transactional producers go on in a restored cluster.
    #[cfg(feature = "mutants")]
    NotFencedByRestore,
    /// An EndTxn request that was held up ends its producer's next transaction.
    #[cfg(feature = "mutants")]
    LateEndAccepted,
    /// A Kafka transaction stays open after its timeout.
    #[cfg(feature = "mutants")]
    TimeoutIgnored,
    /// A Kafka transaction that no coordinator knows stays open.
    #[cfg(feature = "mutants")]
    OrphanKept,
    /// A Kafka batch is out of order while the one before it is to be retried.
    #[cfg(feature = "mutants")]
    RetryOutOfOrder,
    /// A gateway serves deleted records.
    #[cfg(feature = "mutants")]
    RemovalsIgnored,
    /// A replica that has missed a pass of compaction serves deleted keys.
    #[cfg(feature = "mutants")]
    CompactionMissed,
    /// Committed offsets are only in the coordinator's memory.
    #[cfg(feature = "mutants")]
    CommitNotStored,
    /// Compaction drops the last records of some keys.
    #[cfg(feature = "mutants")]
    SurvivorLost,
    /// Compaction brings a deleted key back.
    #[cfg(feature = "mutants")]
    TombstoneIgnored,
    /// Compaction in several rounds marks the record after the one that was replaced.
    #[cfg(feature = "mutants")]
    MarksShifted,
    /// Two members of a consumer group own one partition.
    #[cfg(feature = "mutants")]
    AssignedBeforeRevoked,
    /// Each replica panics once, and nothing may be lost. This breaks no rule, so it is not in [`Mutation::ALL`].
    #[cfg(feature = "mutants")]
    CodePanics,
}

impl Mutation {
    /// All bugs that the simulator must find.
    pub const ALL: &'static [Self] = &[
        Self::SyncSkipped,
        Self::LeaderCountsItselfEarly,
        Self::FollowerRepliesEarly,
        Self::VoteForgotten,
        Self::DurableTailCut,
        Self::BirthForgotten,
        Self::EntriesDropped,
        Self::LiveBodiesDropped,
        Self::CheckpointIndexLost,
        Self::IdentityForgotten,
        Self::CopiesNotAwaited,
        Self::FailedSyncRetried,
        Self::CorruptionCutAsTornTail,
        Self::TornTailCalledCorruption,
        Self::SnapshotCountedEarly,
        Self::ArchivedBeforePage,
        Self::BacklogWithoutLimit,
        Self::PageOverwritten,
        Self::SharedPartsPruned,
        Self::HeldSegmentReused,
        Self::NoTurnsTaken,
        Self::HeartbeatsNotRationed,
        #[cfg(feature = "mutants")]
        Self::VoteReused,
        #[cfg(feature = "mutants")]
        Self::DeletedGroupKept,
        #[cfg(feature = "mutants")]
        Self::LateReportAccepted,
        #[cfg(feature = "mutants")]
        Self::ResendNotDeduplicated,
        #[cfg(feature = "mutants")]
        Self::AckedReturns,
        #[cfg(feature = "mutants")]
        Self::UnackedDropped,
        #[cfg(feature = "mutants")]
        Self::RepliesBeforePersisted,
        #[cfg(feature = "mutants")]
        Self::RepairedWithHoles,
        #[cfg(feature = "mutants")]
        Self::DeadLetterTwice,
        #[cfg(feature = "mutants")]
        Self::PartialReplicaVotes,
        #[cfg(feature = "mutants")]
        Self::LeaseOverstayed,
        #[cfg(feature = "mutants")]
        Self::AnsweredTooEarly,
        #[cfg(feature = "mutants")]
        Self::SecondProcessBelieved,
        #[cfg(feature = "mutants")]
        Self::OldDiskBelieved,
        #[cfg(feature = "mutants")]
        Self::HistoriesNotCompared,
        #[cfg(feature = "mutants")]
        Self::CreditForgotten,
        #[cfg(feature = "mutants")]
        Self::StoredInOne,
        #[cfg(feature = "mutants")]
        Self::ConfirmedByNumber,
        #[cfg(feature = "mutants")]
        Self::KeptByFailedChannel,
        #[cfg(feature = "mutants")]
        Self::ReturnOvertaken,
        #[cfg(feature = "mutants")]
        Self::PurgeTakesAll,
        #[cfg(feature = "mutants")]
        Self::ReturnForgotten,
        #[cfg(feature = "mutants")]
        Self::PacketIdsForgotten,
        #[cfg(feature = "mutants")]
        Self::ExchangeStoredTwice,
        #[cfg(feature = "mutants")]
        Self::ExchangesConfused,
        #[cfg(feature = "mutants")]
        Self::PacketIdsRecovered,
        #[cfg(feature = "mutants")]
        Self::ReceiptTooEarly,
        #[cfg(feature = "mutants")]
        Self::DrainedTooEarly,
        #[cfg(feature = "mutants")]
        Self::LateReleaseCounted,
        #[cfg(feature = "mutants")]
        Self::ReturnNeverExpires,
        #[cfg(feature = "mutants")]
        Self::LimitExceeded,
        #[cfg(feature = "mutants")]
        Self::PriorityLost,
        #[cfg(feature = "mutants")]
        Self::SecondActive,
        #[cfg(feature = "mutants")]
        Self::GroupOvertaken,
        #[cfg(feature = "mutants")]
        Self::GroupShared,
        #[cfg(feature = "mutants")]
        Self::RetriedAtOnce,
        #[cfg(feature = "mutants")]
        Self::DuplicateStored,
        #[cfg(feature = "mutants")]
        Self::DelayIgnored,
        #[cfg(feature = "mutants")]
        Self::PartlyCommitted,
        #[cfg(feature = "mutants")]
        Self::AckedBeforeStored,
        #[cfg(feature = "mutants")]
        Self::AckOvertakesQuota,
        #[cfg(feature = "mutants")]
        Self::TakenOverTooEarly,
        #[cfg(feature = "mutants")]
        Self::LeaseNotRenewed,
        #[cfg(feature = "mutants")]
        Self::TimedOutAnyway,
        #[cfg(feature = "mutants")]
        Self::RepliedByNumber,
        #[cfg(feature = "mutants")]
        Self::ReplyLost,
        #[cfg(feature = "mutants")]
        Self::OwnClockTrusted,
        #[cfg(feature = "mutants")]
        Self::LeaseALittleLong,
        #[cfg(feature = "mutants")]
        Self::LeaseUnproven,
        #[cfg(feature = "mutants")]
        Self::LeaseBeforeApplied,
        #[cfg(feature = "mutants")]
        Self::RoutedWithoutLease,
        #[cfg(feature = "mutants")]
        Self::ConfirmedWithoutLease,
        #[cfg(feature = "mutants")]
        Self::FenceIgnored,
        #[cfg(feature = "mutants")]
        Self::LeaderLeaseTooLong,
        #[cfg(feature = "mutants")]
        Self::LeaderLeaseFromAnswer,
        #[cfg(feature = "mutants")]
        Self::EffectsWithoutLease,
        #[cfg(feature = "mutants")]
        Self::RejectedStillKnown,
        #[cfg(feature = "mutants")]
        Self::ExpiredStillKnown,
        #[cfg(feature = "mutants")]
        Self::DroppedStillKnown,
        #[cfg(feature = "mutants")]
        Self::DuplicateRefused,
        #[cfg(feature = "mutants")]
        Self::ReturnNeedsConfirms,
        #[cfg(feature = "mutants")]
        Self::GateIgnored,
        #[cfg(feature = "mutants")]
        Self::LateAnswerCounted,
        #[cfg(feature = "mutants")]
        Self::SilentLeaderNotBehind,
        #[cfg(feature = "mutants")]
        Self::IncarnationIgnored,
        #[cfg(feature = "mutants")]
        Self::AckedBeforeConfirm,
        #[cfg(feature = "mutants")]
        Self::OldRunAccepted,
        #[cfg(feature = "mutants")]
        Self::ForgottenBeforeAcked,
        #[cfg(feature = "mutants")]
        Self::RepeatNotMarked,
        #[cfg(feature = "mutants")]
        Self::BacklogEndsWithRun,
        #[cfg(feature = "mutants")]
        Self::NoJumpAfterRecovery,
        #[cfg(feature = "mutants")]
        Self::SkippedCommandsRead,
        #[cfg(feature = "mutants")]
        Self::PackLacksMessage,
        #[cfg(feature = "mutants")]
        Self::SkippedPartsUnlisted,
        #[cfg(feature = "mutants")]
        Self::RepackMixesContents,
        #[cfg(feature = "mutants")]
        Self::MissOvertaken,
        #[cfg(feature = "mutants")]
        Self::OtherEntryDelivered,
        #[cfg(feature = "mutants")]
        Self::BlocksConfused,
        #[cfg(feature = "mutants")]
        Self::OtherPackSpliced,
        #[cfg(feature = "mutants")]
        Self::RetentionEarly,
        #[cfg(feature = "mutants")]
        Self::TwoActiveOfName,
        #[cfg(feature = "mutants")]
        Self::BehindReplicaClamps,
        #[cfg(feature = "mutants")]
        Self::ReadsPastTheEnd,
        #[cfg(feature = "mutants")]
        Self::HighestAckStored,
        #[cfg(feature = "mutants")]
        Self::ReaderPrefetchIgnored,
        #[cfg(feature = "mutants")]
        Self::StreamNotWarnedOf,
        #[cfg(feature = "mutants")]
        Self::SlowLeaderStays,
        #[cfg(feature = "mutants")]
        Self::BalancedToSlowMember,
        #[cfg(feature = "mutants")]
        Self::SlowWithoutComparison,
        #[cfg(feature = "mutants")]
        Self::BusyTakenForSlow,
        #[cfg(feature = "mutants")]
        Self::LoadNeverBlamed,
        #[cfg(feature = "mutants")]
        Self::ReplicaSizeIgnored,
        #[cfg(feature = "mutants")]
        Self::FullFollowerIgnored,
        #[cfg(feature = "mutants")]
        Self::ProducerForgotten,
        #[cfg(feature = "mutants")]
        Self::StaleCommit,
        #[cfg(feature = "mutants")]
        Self::LateCommitStored,
        #[cfg(feature = "mutants")]
        Self::UndecidedRead,
        #[cfg(feature = "mutants")]
        Self::AbortedRead,
        #[cfg(feature = "mutants")]
        Self::AbortedCompacted,
        #[cfg(feature = "mutants")]
        Self::MarkersNotResent,
        #[cfg(feature = "mutants")]
        Self::OffsetsNotInDecision,
        #[cfg(feature = "mutants")]
        Self::FencedProducerAccepted,
        #[cfg(feature = "mutants")]
        Self::NotFencedByRestore,
        #[cfg(feature = "mutants")]
        Self::LateEndAccepted,
        #[cfg(feature = "mutants")]
        Self::TimeoutIgnored,
        #[cfg(feature = "mutants")]
        Self::OrphanKept,
        #[cfg(feature = "mutants")]
        Self::RetryOutOfOrder,
        #[cfg(feature = "mutants")]
        Self::RemovalsIgnored,
        #[cfg(feature = "mutants")]
        Self::CompactionMissed,
        #[cfg(feature = "mutants")]
        Self::CommitNotStored,
        #[cfg(feature = "mutants")]
        Self::SurvivorLost,
        #[cfg(feature = "mutants")]
        Self::TombstoneIgnored,
        #[cfg(feature = "mutants")]
        Self::MarksShifted,
        #[cfg(feature = "mutants")]
        Self::AssignedBeforeRevoked,
    ];

    /// Returns the kind of runs that look for this bug, if they draw their faults as they go on. `None` means that runs
    /// with planned faults look for it ([`Mutation::profile`]).
    ///
    /// Some bugs show only in runs of replicas and journals alone, where leaders change and disks stall most often. A
    /// late report is wrong only about an entry that was truncated and written again while the disk had stalled, and a
    /// second vote matters only if two replicas campaign in one term.
    #[must_use]
    pub fn drawn(self) -> Option<Drawn> {
        match self {
            Self::HeldSegmentReused => Some(Drawn::Backups),
            #[cfg(feature = "mutants")]
            Self::LateReportAccepted | Self::VoteReused => Some(Drawn::Replicas),
            #[cfg(feature = "mutants")]
            Self::PartialReplicaVotes => Some(Drawn::Members(Kind::Policies)),
            #[cfg(feature = "mutants")]
            Self::FenceIgnored => Some(Drawn::Members(Kind::Halves)),
            #[cfg(feature = "mutants")]
            Self::ReplicaSizeIgnored | Self::FullFollowerIgnored => Some(Drawn::Members(Kind::Volumes)),
            #[cfg(feature = "mutants")]
            Self::SecondProcessBelieved | Self::OldDiskBelieved => Some(Drawn::Copies),
            #[cfg(feature = "mutants")]
            Self::AckOvertakesQuota => Some(Drawn::Quotas),
            #[cfg(feature = "mutants")]
            Self::HistoriesNotCompared => Some(Drawn::Diverged),
            _ => None,
        }
    }

    /// Whether this makes replicas panic.
    #[must_use]
    pub fn is_panic(self) -> bool {
        const PANICS: &[Mutation] = &[
            #[cfg(feature = "mutants")]
            Mutation::CodePanics,
        ];
        PANICS.contains(&self)
    }

    /// Returns the profile of planned runs that looks for this bug, if [`Mutation::drawn`] returns none.
    #[must_use]
    pub fn profile(self) -> Profile {
        match self {
            Self::CorruptionCutAsTornTail => Profile::Fault(17),
            Self::FailedSyncRetried => Profile::Fault(21),
            Self::SnapshotCountedEarly => Profile::Fault(27),
            Self::ArchivedBeforePage | Self::BacklogWithoutLimit | Self::PageOverwritten => Profile::Archive,
            Self::SharedPartsPruned => Profile::Streams,
            #[cfg(feature = "mutants")]
            Self::GateIgnored | Self::LateAnswerCounted | Self::SilentLeaderNotBehind | Self::IncarnationIgnored => {
                Profile::Archive
            }
            #[cfg(feature = "mutants")]
            Self::AckedBeforeConfirm
            | Self::OldRunAccepted
            | Self::ForgottenBeforeAcked
            | Self::RepeatNotMarked
            | Self::BacklogEndsWithRun => Profile::Shovels,
            #[cfg(feature = "mutants")]
            Self::NoJumpAfterRecovery
            | Self::SkippedCommandsRead
            | Self::PackLacksMessage
            | Self::SkippedPartsUnlisted
            | Self::OtherPackSpliced
            | Self::RetentionEarly
            | Self::TwoActiveOfName
            | Self::BehindReplicaClamps
            | Self::ReadsPastTheEnd
            | Self::HighestAckStored
            | Self::ReaderPrefetchIgnored
            | Self::StreamNotWarnedOf => Profile::Streams,
            #[cfg(feature = "mutants")]
            Self::SlowLeaderStays
            | Self::BalancedToSlowMember
            | Self::SlowWithoutComparison
            | Self::BusyTakenForSlow
            | Self::LoadNeverBlamed => Profile::Slow,
            #[cfg(feature = "mutants")]
            Self::UndecidedRead
            | Self::AbortedRead
            | Self::AbortedCompacted
            | Self::MarkersNotResent
            | Self::OffsetsNotInDecision
            | Self::FencedProducerAccepted
            | Self::NotFencedByRestore
            | Self::LateEndAccepted
            | Self::TimeoutIgnored
            | Self::OrphanKept => Profile::Transactions,
            #[cfg(feature = "mutants")]
            Self::ProducerForgotten
            | Self::StaleCommit
            | Self::LateCommitStored
            | Self::RetryOutOfOrder
            | Self::RemovalsIgnored
            | Self::CompactionMissed
            | Self::CommitNotStored
            | Self::SurvivorLost
            | Self::TombstoneIgnored
            | Self::MarksShifted
            | Self::AssignedBeforeRevoked => Profile::Kafka,
            #[cfg(feature = "mutants")]
            Self::ResendNotDeduplicated => Profile::Mixed,
            #[cfg(feature = "mutants")]
            Self::RepairedWithHoles => Profile::Rot,
            #[cfg(feature = "mutants")]
            Self::ReceiptTooEarly | Self::PacketIdsForgotten => Profile::Dialects,
            #[cfg(feature = "mutants")]
            Self::ExchangeStoredTwice | Self::ExchangesConfused | Self::PacketIdsRecovered => Profile::Dialects,
            #[cfg(feature = "mutants")]
            Self::DrainedTooEarly | Self::LateReleaseCounted => Profile::Amqp1,
            #[cfg(feature = "mutants")]
            Self::DeadLetterTwice => Profile::Fault(32),
            #[cfg(feature = "mutants")]
            Self::OwnClockTrusted => Profile::Fault(24),
            #[cfg(feature = "mutants")]
            Self::LeaseNotRenewed => Profile::Fault(3),
            #[cfg(feature = "mutants")]
            Self::EffectsWithoutLease => Profile::Fault(8),
            #[cfg(feature = "mutants")]
            Self::LeaseOverstayed
            | Self::AnsweredTooEarly
            | Self::CreditForgotten
            | Self::StoredInOne
            | Self::ConfirmedByNumber
            | Self::KeptByFailedChannel
            | Self::ReturnOvertaken
            | Self::MissOvertaken
            | Self::PurgeTakesAll
            | Self::ReturnForgotten
            | Self::ReturnNeverExpires
            | Self::LimitExceeded
            | Self::PriorityLost
            | Self::SecondActive
            | Self::GroupOvertaken
            | Self::GroupShared
            | Self::RetriedAtOnce
            | Self::DuplicateStored
            | Self::DelayIgnored
            | Self::PartlyCommitted
            | Self::AckedBeforeStored
            | Self::TakenOverTooEarly
            | Self::TimedOutAnyway
            | Self::RepliedByNumber
            | Self::ReplyLost
            | Self::LeaseALittleLong
            | Self::LeaseUnproven
            | Self::LeaseBeforeApplied
            | Self::RoutedWithoutLease
            | Self::ConfirmedWithoutLease
            | Self::LeaderLeaseTooLong
            | Self::LeaderLeaseFromAnswer
            | Self::RejectedStillKnown
            | Self::ExpiredStillKnown
            | Self::DroppedStillKnown
            | Self::DuplicateRefused
            | Self::ReturnNeedsConfirms => Profile::Clients,
            Self::NoTurnsTaken | Self::HeartbeatsNotRationed => Profile::Overload,
            _ => Profile::Small,
        }
    }

    /// Its name on the command line.
    #[must_use]
    pub fn name(self) -> String {
        format!("{self:?}")
    }
}

/// Plants a bug that needs a hook in a production crate, for the run that this thread is about to do.
pub fn plant(mutation: Option<Mutation>) {
    #[cfg(feature = "mutants")]
    {
        use holdfast_queue::mutants::Mutant;
        holdfast_queue::mutants::plant(match mutation {
            Some(Mutation::ResendNotDeduplicated) => Some(Mutant::ResendNotDeduplicated),
            Some(Mutation::AckedReturns) => Some(Mutant::AckedReturns),
            Some(Mutation::UnackedDropped) => Some(Mutant::UnackedDropped),
            Some(Mutation::RepliesBeforePersisted) => Some(Mutant::RepliesBeforePersisted),
            Some(Mutation::VoteReused) => Some(Mutant::VoteReused),
            Some(Mutation::DeletedGroupKept) => Some(Mutant::DeletedGroupKept),
            Some(Mutation::LateReportAccepted) => Some(Mutant::LateReportAccepted),
            Some(Mutation::RepairedWithHoles) => Some(Mutant::RepairedWithHoles),
            Some(Mutation::DeadLetterTwice) => Some(Mutant::DeadLetterTwice),
            Some(Mutation::PartialReplicaVotes) => Some(Mutant::PartialReplicaVotes),
            Some(Mutation::LeaseOverstayed) => Some(Mutant::LeaseOverstayed),
            Some(Mutation::AnsweredTooEarly) => Some(Mutant::AnsweredTooEarly),
            Some(Mutation::SecondProcessBelieved) => Some(Mutant::SecondProcessBelieved),
            Some(Mutation::OldDiskBelieved) => Some(Mutant::OldDiskBelieved),
            Some(Mutation::HistoriesNotCompared) => Some(Mutant::HistoriesNotCompared),
            Some(Mutation::CreditForgotten) => Some(Mutant::CreditForgotten),
            Some(Mutation::StoredInOne) => Some(Mutant::StoredInOne),
            Some(Mutation::ConfirmedByNumber) => Some(Mutant::ConfirmedByNumber),
            Some(Mutation::KeptByFailedChannel) => Some(Mutant::KeptByFailedChannel),
            Some(Mutation::ReturnOvertaken) => Some(Mutant::ReturnOvertaken),
            Some(Mutation::PurgeTakesAll) => Some(Mutant::PurgeTakesAll),
            Some(Mutation::ReturnForgotten) => Some(Mutant::ReturnForgotten),
            Some(Mutation::PacketIdsForgotten) => Some(Mutant::PacketIdsForgotten),
            Some(Mutation::ExchangeStoredTwice) => Some(Mutant::ExchangeStoredTwice),
            Some(Mutation::ExchangesConfused) => Some(Mutant::ExchangesConfused),
            Some(Mutation::PacketIdsRecovered) => Some(Mutant::PacketIdsRecovered),
            Some(Mutation::ReceiptTooEarly) => Some(Mutant::ReceiptTooEarly),
            Some(Mutation::DrainedTooEarly) => Some(Mutant::DrainedTooEarly),
            Some(Mutation::LateReleaseCounted) => Some(Mutant::LateReleaseCounted),
            Some(Mutation::ReturnNeverExpires) => Some(Mutant::ReturnNeverExpires),
            Some(Mutation::LimitExceeded) => Some(Mutant::LimitExceeded),
            Some(Mutation::PriorityLost) => Some(Mutant::PriorityLost),
            Some(Mutation::SecondActive) => Some(Mutant::SecondActive),
            Some(Mutation::GroupOvertaken) => Some(Mutant::GroupOvertaken),
            Some(Mutation::GroupShared) => Some(Mutant::GroupShared),
            Some(Mutation::RetriedAtOnce) => Some(Mutant::RetriedAtOnce),
            Some(Mutation::DuplicateStored) => Some(Mutant::DuplicateStored),
            Some(Mutation::DelayIgnored) => Some(Mutant::DelayIgnored),
            Some(Mutation::PartlyCommitted) => Some(Mutant::PartlyCommitted),
            Some(Mutation::AckedBeforeStored) => Some(Mutant::AckedBeforeStored),
            Some(Mutation::AckOvertakesQuota) => Some(Mutant::AckOvertakesQuota),
            Some(Mutation::TakenOverTooEarly) => Some(Mutant::TakenOverTooEarly),
            Some(Mutation::LeaseNotRenewed) => Some(Mutant::LeaseNotRenewed),
            Some(Mutation::TimedOutAnyway) => Some(Mutant::TimedOutAnyway),
            Some(Mutation::RepliedByNumber) => Some(Mutant::RepliedByNumber),
            Some(Mutation::ReplyLost) => Some(Mutant::ReplyLost),
            Some(Mutation::OwnClockTrusted) => Some(Mutant::OwnClockTrusted),
            Some(Mutation::LeaseALittleLong) => Some(Mutant::LeaseALittleLong),
            Some(Mutation::LeaseUnproven) => Some(Mutant::LeaseUnproven),
            Some(Mutation::LeaseBeforeApplied) => Some(Mutant::LeaseBeforeApplied),
            Some(Mutation::RoutedWithoutLease) => Some(Mutant::RoutedWithoutLease),
            Some(Mutation::ConfirmedWithoutLease) => Some(Mutant::ConfirmedWithoutLease),
            Some(Mutation::FenceIgnored) => Some(Mutant::FenceIgnored),
            Some(Mutation::LeaderLeaseTooLong) => Some(Mutant::LeaderLeaseTooLong),
            Some(Mutation::LeaderLeaseFromAnswer) => Some(Mutant::LeaderLeaseFromAnswer),
            Some(Mutation::EffectsWithoutLease) => Some(Mutant::EffectsWithoutLease),
            Some(Mutation::RejectedStillKnown) => Some(Mutant::RejectedStillKnown),
            Some(Mutation::ExpiredStillKnown) => Some(Mutant::ExpiredStillKnown),
            Some(Mutation::DroppedStillKnown) => Some(Mutant::DroppedStillKnown),
            Some(Mutation::DuplicateRefused) => Some(Mutant::DuplicateRefused),
            Some(Mutation::ReturnNeedsConfirms) => Some(Mutant::ReturnNeedsConfirms),
            Some(Mutation::GateIgnored) => Some(Mutant::GateIgnored),
            Some(Mutation::LateAnswerCounted) => Some(Mutant::LateAnswerCounted),
            Some(Mutation::SilentLeaderNotBehind) => Some(Mutant::SilentLeaderNotBehind),
            Some(Mutation::IncarnationIgnored) => Some(Mutant::IncarnationIgnored),
            Some(Mutation::AckedBeforeConfirm) => Some(Mutant::AckedBeforeConfirm),
            Some(Mutation::OldRunAccepted) => Some(Mutant::OldRunAccepted),
            Some(Mutation::ForgottenBeforeAcked) => Some(Mutant::ForgottenBeforeAcked),
            Some(Mutation::RepeatNotMarked) => Some(Mutant::RepeatNotMarked),
            Some(Mutation::BacklogEndsWithRun) => Some(Mutant::BacklogEndsWithRun),
            Some(Mutation::NoJumpAfterRecovery) => Some(Mutant::NoJumpAfterRecovery),
            Some(Mutation::SkippedCommandsRead) => Some(Mutant::SkippedCommandsRead),
            Some(Mutation::PackLacksMessage) => Some(Mutant::PackLacksMessage),
            Some(Mutation::SkippedPartsUnlisted) => Some(Mutant::SkippedPartsUnlisted),
            Some(Mutation::RepackMixesContents) => Some(Mutant::RepackMixesContents),
            Some(Mutation::MissOvertaken) => Some(Mutant::MissOvertaken),
            Some(Mutation::OtherEntryDelivered) => Some(Mutant::OtherEntryDelivered),
            Some(Mutation::BlocksConfused) => Some(Mutant::BlocksConfused),
            Some(Mutation::OtherPackSpliced) => Some(Mutant::OtherPackSpliced),
            Some(Mutation::RetentionEarly) => Some(Mutant::RetentionEarly),
            Some(Mutation::TwoActiveOfName) => Some(Mutant::TwoActiveOfName),
            Some(Mutation::BehindReplicaClamps) => Some(Mutant::BehindReplicaClamps),
            Some(Mutation::ReadsPastTheEnd) => Some(Mutant::ReadsPastTheEnd),
            Some(Mutation::HighestAckStored) => Some(Mutant::HighestAckStored),
            Some(Mutation::ReaderPrefetchIgnored) => Some(Mutant::ReaderPrefetchIgnored),
            Some(Mutation::StreamNotWarnedOf) => Some(Mutant::StreamNotWarnedOf),
            Some(Mutation::SlowLeaderStays) => Some(Mutant::SlowLeaderStays),
            Some(Mutation::BalancedToSlowMember) => Some(Mutant::BalancedToSlowMember),
            Some(Mutation::SlowWithoutComparison) => Some(Mutant::SlowWithoutComparison),
            Some(Mutation::BusyTakenForSlow) => Some(Mutant::BusyTakenForSlow),
            Some(Mutation::LoadNeverBlamed) => Some(Mutant::LoadNeverBlamed),
            Some(Mutation::ReplicaSizeIgnored) => Some(Mutant::ReplicaSizeIgnored),
            Some(Mutation::FullFollowerIgnored) => Some(Mutant::FullFollowerIgnored),
            Some(Mutation::ProducerForgotten) => Some(Mutant::ProducerForgotten),
            Some(Mutation::StaleCommit) => Some(Mutant::StaleCommit),
            Some(Mutation::LateCommitStored) => Some(Mutant::LateCommitStored),
            Some(Mutation::UndecidedRead) => Some(Mutant::UndecidedRead),
            Some(Mutation::AbortedRead) => Some(Mutant::AbortedRead),
            Some(Mutation::AbortedCompacted) => Some(Mutant::AbortedCompacted),
            Some(Mutation::MarkersNotResent) => Some(Mutant::MarkersNotResent),
            Some(Mutation::OffsetsNotInDecision) => Some(Mutant::OffsetsNotInDecision),
            Some(Mutation::FencedProducerAccepted) => Some(Mutant::FencedProducerAccepted),
            Some(Mutation::NotFencedByRestore) => Some(Mutant::NotFencedByRestore),
            Some(Mutation::LateEndAccepted) => Some(Mutant::LateEndAccepted),
            Some(Mutation::TimeoutIgnored) => Some(Mutant::TimeoutIgnored),
            Some(Mutation::OrphanKept) => Some(Mutant::OrphanKept),
            Some(Mutation::RetryOutOfOrder) => Some(Mutant::RetryOutOfOrder),
            Some(Mutation::RemovalsIgnored) => Some(Mutant::RemovalsIgnored),
            Some(Mutation::CompactionMissed) => Some(Mutant::CompactionMissed),
            Some(Mutation::CommitNotStored) => Some(Mutant::CommitNotStored),
            Some(Mutation::SurvivorLost) => Some(Mutant::SurvivorLost),
            Some(Mutation::TombstoneIgnored) => Some(Mutant::TombstoneIgnored),
            Some(Mutation::MarksShifted) => Some(Mutant::MarksShifted),
            Some(Mutation::AssignedBeforeRevoked) => Some(Mutant::AssignedBeforeRevoked),
            Some(Mutation::CodePanics) => Some(Mutant::CodePanics),
            _ => None,
        });
    }
    crate::assertions::begin_run();
    crate::panics::begin_run(mutation.is_some());
}

/// Plants a bug in a member's disk, before its process starts.
pub fn at_disk(mutation: Option<Mutation>, disk: &SimDisk) {
    if mutation == Some(Mutation::FailedSyncRetried) {
        disk.retry_syncs();
    }
    if mutation == Some(Mutation::HeldSegmentReused) {
        disk.hide_links();
    }
}

/// Plants a bug in what a member is told of its archive. The other bugs of an archive are in its store.
#[must_use]
pub fn at_archive(mutation: Option<Mutation>, settings: ArchiveSettings) -> ArchiveSettings {
    match mutation {
        Some(Mutation::BacklogWithoutLimit) => ArchiveSettings { max_backlog: MaxBacklog::Bytes(1 << 50), ..settings },
        _ => settings,
    }
}

/// Plants a bug in how much work a member has under way.
#[must_use]
pub fn at_limits(mutation: Option<Mutation>, limits: HostConfig) -> HostConfig {
    match mutation {
        Some(Mutation::NoTurnsTaken) => HostConfig { window: 1 << 20, ..limits },
        Some(Mutation::HeartbeatsNotRationed) => HostConfig { crowd: 1 << 20, ..limits },
        _ => limits,
    }
}

/// Plants a bug in the batches that a member hands to its journal.
#[must_use]
pub fn at_journal(mutation: Option<Mutation>, mut batch: Batch) -> Batch {
    match mutation {
        Some(Mutation::VoteForgotten) => batch.ops.retain(|op| !matches!(op, Op::HardState { .. })),
        Some(Mutation::EntriesDropped) if batch.id.0 % 8 == 7 => {
            batch.ops.retain(|op| !matches!(op, Op::Entry { .. }));
        }
        Some(Mutation::LiveBodiesDropped) => {
            for op in &mut batch.ops {
                if let Op::Compact { live, .. } = op {
                    live.clear();
                }
            }
        }
        _ => {}
    }
    batch
}

/// Plants a bug in what a member recovers from its disk.
pub fn at_recovery(mutation: Option<Mutation>, recovered: &mut Recovered) {
    match mutation {
        Some(Mutation::DurableTailCut) => {
            for group in &mut recovered.groups {
                group.entries.pop();
            }
        }
        Some(Mutation::BirthForgotten) => {
            recovered.groups.retain(|group| {
                let young = group.hard_state.is_none_or(|state| state.term <= 1);
                !young || group.key.group == 0
            });
        }
        Some(Mutation::CheckpointIndexLost) => {
            for group in &mut recovered.groups {
                if let Some(checkpoint) = &mut group.checkpoint {
                    checkpoint.index = checkpoint.index.saturating_sub(1).max(group.compacted);
                }
            }
        }
        Some(Mutation::CorruptionCutAsTornTail) => {
            for group in &mut recovered.groups {
                cut_at_damage(group);
            }
        }
        Some(Mutation::TornTailCalledCorruption) => {
            let is_torn = recovered.findings.iter().any(|finding| finding.what.contains("torn"));
            for group in recovered.groups.iter_mut().filter(|_| is_torn) {
                let why = "a torn tail, called damage".to_owned();
                group.corruption.get_or_insert_default().why = why;
            }
        }
        Some(Mutation::IdentityForgotten) => {
            recovered.identity = None;
            recovered.groups.clear();
        }
        _ => {}
    }
}

/// Recovers a damaged log as if there were only torn writes: everything from the first gap on is dropped.
fn cut_at_damage(group: &mut RecoveredGroup) {
    if group.corruption.take().is_none() {
        return;
    }
    let mut next = group.compacted + 1;
    group.entries.retain(|entry| {
        let follows = entry.index == next;
        next += u64::from(follows);
        follows
    });
    let last = next - 1;
    if let (Some(state), Some(checkpoint)) = (&mut group.hard_state, &group.checkpoint) {
        state.commit = state.commit.min(last.max(checkpoint.index));
    }
}
