//! Lists the deliberate bugs (mutants) that are used to check that the simulator finds bugs.
//!
//! Each breaks one rule that keeps messages safe. The simulator must find each within a stated number of seeds;
//! otherwise it does not test that rule.
//!
//! Bugs between member, journal and disk are planted in the simulator's own code that connects them, so that production
//! code stays clean. The others need a hook in a production crate, which is compiled only with the feature `mutants`.

use holdfast_engine::{ArchiveSettings, MaxBacklog};
use holdfast_journal::{Batch, Op, Recovered, RecoveredGroup};
use holdfast_replica::HostConfig;

use crate::disk::SimDisk;
use crate::dynamic_faults::DynamicProfile;
use crate::membership::Kind;
use crate::run_plan::Profile;

/// The reason that a replica gives for its quarantine after a planted panic.
pub const PLANTED_PANIC: &str = "planted";

/// Defines [`Mutation`] from two lists: the bugs that the simulator plants itself, and those with a hook in a
/// production crate. Each of the latter has a `Mutant` of the same name.
macro_rules! mutations {
    (
        [in_simulator] $($(#[$own_doc:meta])* $own:ident,)*
        [in_production_crates] $($(#[$hooked_doc:meta])* $hooked:ident,)*
    ) => {
        /// A rule to break.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Mutation {
            $($(#[$own_doc])* $own,)*
            $($(#[$hooked_doc])* $hooked,)*
            /// Each replica panics once, and nothing may be lost. This breaks no rule, so it is not in
            /// [`Mutation::ALL`].
            CodePanics,
        }

        impl Mutation {
            /// All bugs that this build can plant, and that the simulator must find.
            pub const ALL: &'static [Self] = &[$(Self::$own,)* $(#[cfg(feature = "mutants")] Self::$hooked,)*];

            #[cfg(feature = "mutants")]
            fn hook(self) -> Option<holdfast_machines::mutants::Mutant> {
                use holdfast_machines::mutants::Mutant;
                match self {
                    $(Self::$own)|* => None,
                    $(Self::$hooked => Some(Mutant::$hooked),)*
                    Self::CodePanics => Some(Mutant::CodePanics),
                }
            }
        }
    };
}

mutations! {
    [in_simulator]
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
    /// The identity is forgotten, so a member that has voted comes back as a blank one.
    IdentityForgotten,
    /// Confirms are sent once a majority has the message, although more copies are required.
    CopiesNotAwaited,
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

    [in_production_crates]
    /// A replica that has voted votes again in the same term (Raft §5.2).
    VoteReused,
    /// Deleted groups stay on disk, and their replicas are not compared with the metadata.
    DeletedGroupKept,
    /// A report that an entry is durable is taken for a report about the entry that replaced it.
    LateReportAccepted,
    /// Commands that a gateway sends again are applied again.
    ResendNotDeduplicated,
    /// Some acknowledged messages go back to their queue.
    AckedReturns,
    /// The unacknowledged messages of a dead session are dropped.
    UnackedDropped,
    /// Votes and append replies are sent before the writes that they rely on are durable.
    RepliesBeforePersisted,
    /// A running replica that notices that its disk lost messages continues without them.
    RepairedWithHoles,
    /// A dead letter that comes twice is stored twice.
    DeadLetterTwice,
    /// A replica is given a vote before it has copied the messages that are older than itself.
    PartialReplicaVotes,
    /// A member uses its lease for longer than it was granted.
    LeaseOverstayed,
    /// A change of the metadata is answered before all members with a lease have applied that change.
    AnsweredTooEarly,
    /// A repeated declaration is answered although a member with a lease lacks its object.
    RedeclaredTooEarly,
    /// A declare does not restart the time of `x-expires`.
    RedeclareNotRenewing,
    /// The counts of a declare leave out the connection's publishes that are under way.
    RedeclareOvertakesPublishes,
    /// A synchronous reply does not wait until the channel's acknowledgements are stored.
    ReplyOvertakesAcks,
    /// A second process with a member's identity is taken for a restart while the member is still heard.
    SecondProcessBelieved,
    /// A process is believed although its disk lacks what the member has written.
    OldDiskBelieved,
    /// Replicas do not compare how their terms began.
    HistoriesNotCompared,
    /// Consumers whose prefetch does not limit them get only their initial credit.
    CreditForgotten,
    /// A dead letter for several queues counts as stored as soon as one of them has it.
    StoredInOne,
    /// After a channel has failed, its late confirms are sent on a new channel with the same number.
    ConfirmedByNumber,
    /// The messages that a failed channel held are not returned to their queue.
    KeptByFailedChannel,
    /// A message that was returned to its queue is delivered after the message that follows it there.
    ReturnOvertaken,
    /// A purge also removes messages that consumers have not acknowledged.
    PurgeTakesAll,
    /// A mandatory message that is unroutable is confirmed and does not come back.
    ReturnForgotten,
    /// A resumed MQTT session forgets the packet ids of its QoS 2 deliveries.
    PacketIdsForgotten,
    /// A queue does not recognise the QoS 2 message that an MQTT client repeats after a reconnect.
    ExchangeStoredTwice,
    /// A queue takes the QoS 2 exchanges of a session's new connection for those of an earlier one.
    ExchangesConfused,
    /// After a recovery or a restore, a new MQTT message is taken for the repeat of an old one.
    PacketIdsRecovered,
    /// A STOMP client gets its receipt before a queue has stored the message.
    ReceiptTooEarly,
    /// A send that an OpenWire client replays after a failover is stored again.
    ReplayedSendStored,
    /// A queue takes an OpenWire producer's next send for a replay.
    NextSendTakenForReplay,
    /// An OpenWire acknowledgement also removes the messages that are only prefetched.
    AckTakesPrefetched,
    /// A drain ends before its deliveries have reached the client.
    DrainedTooEarly,
    /// Messages that a JMS client releases after its detach count towards the delivery limit.
    LateReleaseCounted,
    /// A message that was returned to its queue never expires.
    ReturnNeverExpires,
    /// A full queue accepts one message too many.
    LimitExceeded,
    /// A message that was returned to its queue has lost its priority.
    PriorityLost,
    /// While the single active consumer has no prefetch capacity, the next consumer gets messages.
    SecondActive,
    /// Later messages of a message group overtake one that was requeued.
    GroupOvertaken,
    /// Two consumers have unacknowledged messages of one message group.
    GroupShared,
    /// A consumer with a selector misses a message that returns to a part of the queue that was searched.
    ReturnNotRescanned,
    /// The search for selected messages has one position for all priorities.
    PriorityNotRescanned,
    /// The waiting messages of a JMS group go to nobody after its consumer has ended.
    FreedGroupNotRescanned,
    /// A JMS group does not stay with its consumer.
    JmsGroupSplit,
    /// A new leader does not search for selected messages until the queue changes.
    SearchNotTakenOver,
    /// The drain of a consumer with a selector ends before the queue was searched.
    DrainedBeforeSearch,
    /// A queue delivers faster than its delivery rate.
    RateIgnored,
    /// A target stores the messages of a round that it has closed.
    ClosedRoundStores,
    /// History takes the messages that a job has moved or deleted for acknowledged ones.
    MovedCalledAcknowledged,
    /// History does not notice that a Kafka transaction is aborted.
    AbortForgottenByHistory,
    /// After a hole in the archive, history lists the messages again that it knew before.
    KnownMessagesListedAgain,
    /// History does not report a hole in the archive.
    HoleUnreported,
    /// History loses the end of a message that has waited for long.
    LateEndForgotten,
    /// A job removes all messages of a round, also those that its target has refused.
    UnstoredMessagesRemoved,
    /// A message that a job has marked returns to its place.
    MarkedMessageReturns,
    /// A job that is cancelled does not wait for its open round.
    CancelledWithOpenRound,
    /// A returned message is delivered again at once, although its queue delays returned messages.
    RetriedAtOnce,
    /// A queue with deduplication stores duplicates.
    DuplicateStored,
    /// An exchange that delays messages routes them at once.
    DelayIgnored,
    /// A full queue stores a part of what a commit publishes to it.
    PartlyCommitted,
    /// A commit acknowledges messages before its own messages are stored.
    AckedBeforeStored,
    /// An acknowledgement overtakes a publish of its connection that waits for a quota.
    AckOvertakesQuota,
    /// A consumer with a higher priority becomes the active one while the present one still holds messages.
    TakenOverTooEarly,
    /// The time of `x-expires` goes on while the queue has no leader.
    LeaseNotRenewed,
    /// The channel of a consumer that has acknowledged in time is closed.
    TimedOutAnyway,
    /// A direct reply for a closed channel goes to a new channel with the same number.
    RepliedByNumber,
    /// A direct reply to a client of another member is lost.
    ReplyLost,
    /// A leader stamps entries with its own wall clock, so a wrong one expires confirmed messages.
    OwnClockTrusted,
    /// A member uses its lease for a tenth of a second longer than it was granted.
    LeaseALittleLong,
    /// Group 0's leader grants leases without the answers of a majority.
    LeaseUnproven,
    /// A member uses a lease before it has applied the index that the lease names.
    LeaseBeforeApplied,
    /// A member serves the requests of its clients without a lease.
    RoutedWithoutLease,
    /// A member passes confirms and deliveries on to its clients without a lease.
    ConfirmedWithoutLease,
    /// A lease also counts for the groups that it fences.
    FenceIgnored,
    /// A leader's lease lasts a tick longer than the election timeout.
    LeaderLeaseTooLong,
    /// A leader counts its lease from the arrival of the answers, not from the sending of its envelopes.
    LeaderLeaseFromAnswer,
    /// A leader sends the effects of entries without a lease.
    EffectsWithoutLease,
    /// A queue with deduplication still knows a message that was rejected, and drops the next one like it.
    RejectedStillKnown,
    /// As [`Self::RejectedStillKnown`], for a message that has expired.
    ExpiredStillKnown,
    /// As [`Self::RejectedStillKnown`], for a message that a full queue has dropped.
    DroppedStillKnown,
    /// A full queue with deduplication refuses a duplicate, instead of confirming it.
    DuplicateRefused,
    /// An unroutable mandatory message comes back only on a channel with confirms.
    ReturnNeedsConfirms,
    /// Effects leave a member whose gate is closed for a point of the archive.
    GateIgnored,
    /// A point counts although a gate had opened by itself before the last answer.
    LateAnswerCounted,
    /// The groups that a silent member has led are not behind in a point.
    SilentLeaderNotBehind,
    /// After a forced recovery, the points of the archive go on in the group's earlier incarnation.
    IncarnationIgnored,
    /// A link acknowledges a message at its source before its destination has confirmed it.
    AckedBeforeConfirm,
    /// A queue forgets a repeated message once it is acknowledged, and stores the late copy of a link's earlier run.
    OldRunAccepted,
    /// The source of a link tells its destination to forget messages that are not acknowledged yet.
    ForgottenBeforeAcked,
    /// A link does not say that it has published a message on an earlier channel.
    RepeatNotMarked,
    /// A shovel from a local exchange loses its backlog when its run ends.
    BacklogEndsWithRun,
    /// After a recovery or a restore, a stream gives the offsets of lost messages to new ones.
    NoJumpAfterRecovery,
    /// A restore in place continues where the last stream of its name ended, although an earlier one went further.
    EarlierEndForgotten,
    /// A reader of a stream also takes the commands that were sent twice, and not applied.
    SkippedCommandsRead,
    /// Packing loses messages of a stream, and nobody compares the checksum.
    PackLacksMessage,
    /// A base skips the payloads of unchanged shared parts, but does not list these parts.
    SkippedPartsUnlisted,
    /// Repacked messages get the content of another one.
    RepackMixesContents,
    /// A delivery that the gateway's replica lacks is skipped, and later ones reach the consumer.
    MissOvertaken,
    /// A gateway takes a message from the wrong entry of its replica, and does not compare the checksum.
    OtherEntryDelivered,
    /// A compressed block is used again for other bytes of the same size.
    BlocksConfused,
    /// A follower stores its own pack, although that differs from the leader's.
    OtherPackSpliced,
    /// Retention drops a chunk although the rest is smaller than the limit.
    RetentionEarly,
    /// Two consumers of one name are active.
    TwoActiveOfName,
    /// A replica that is behind decides where a reader begins.
    BehindReplicaClamps,
    /// Readers go to the end of their own replica, whatever the leader has told.
    ReadsPastTheEnd,
    /// The stored offset of a named consumer follows its highest acknowledgement.
    HighestAckStored,
    /// A reader of a stream gets a message more than its prefetch allows.
    ReaderPrefetchIgnored,
    /// A member does not warn of a stream that can fill its disk.
    StreamNotWarnedOf,
    /// A slow member keeps its leaderships.
    SlowLeaderStays,
    /// The balancer gives leaderships back to a member that is still slow.
    BalancedToSlowMember,
    /// A member calls itself slow although its peers are no faster.
    SlowWithoutComparison,
    /// A member calls itself slow although its work explains its late ticks.
    BusyTakenForSlow,
    /// Slowness that follows a queue from leader to leader moves it again and again.
    LoadNeverBlamed,
    /// A replica is taken to fit on any volume without a disk alarm.
    ReplicaSizeIgnored,
    /// A full disk blocks only the publishers of the queues that prefer its member as their leader.
    FullFollowerIgnored,
    /// A Kafka batch that is sent again is stored again.
    ProducerForgotten,
    /// A fenced member of a consumer group can commit.
    StaleCommit,
    /// An offset commit that was held up replaces a later one.
    LateCommitStored,
    /// Readers of committed records do not stop at an open Kafka transaction.
    UndecidedRead,
    /// A partition forgets that a Kafka transaction was aborted.
    AbortedRead,
    /// Compaction lets an aborted record replace a committed one.
    AbortedCompacted,
    /// A new coordinator takes decided Kafka transactions for completed.
    MarkersNotResent,
    /// The offsets of a Kafka transaction are not stored with its decision.
    OffsetsNotInDecision,
    /// The coordinator ignores the epoch of a transactional producer.
    FencedProducerAccepted,
    /// Transactional producers go on in a restored cluster.
    NotFencedByRestore,
    /// An EndTxn request that was held up ends its producer's next transaction.
    LateEndAccepted,
    /// A Kafka transaction stays open after its timeout.
    TimeoutIgnored,
    /// A Kafka transaction that no coordinator knows stays open.
    OrphanKept,
    /// A Kafka batch is out of order while the one before it is to be retried.
    RetryOutOfOrder,
    /// A gateway serves deleted records.
    RemovalsIgnored,
    /// A replica that has missed a pass of compaction serves deleted keys.
    CompactionMissed,
    /// Committed offsets are only in the coordinator's memory.
    CommitNotStored,
    /// Compaction drops the last records of some keys.
    SurvivorLost,
    /// Compaction brings a deleted key back.
    TombstoneIgnored,
    /// Compaction in several rounds marks the record after the one that was replaced.
    MarksShifted,
    /// Two members of a consumer group own one partition.
    AssignedBeforeRevoked,
}

impl Mutation {
    /// Returns the kind of runs that look for this bug, if they draw their faults as they go on. `None` means that runs
    /// with planned faults look for it ([`Mutation::profile`]).
    ///
    /// Some bugs show only in runs of replicas and journals alone, where leaders change and disks stall most often. A
    /// late report is wrong only about an entry that was truncated and written again while the disk had stalled, and a
    /// second vote matters only if two replicas campaign in one term.
    #[must_use]
    pub fn dynamic_profile(self) -> Option<DynamicProfile> {
        match self {
            Self::HeldSegmentReused => Some(DynamicProfile::Backups),
            Self::LateReportAccepted | Self::VoteReused => Some(DynamicProfile::Replicas),
            Self::PartialReplicaVotes => Some(DynamicProfile::Members(Kind::Policies)),
            Self::FenceIgnored => Some(DynamicProfile::Members(Kind::Halves)),
            Self::ReplicaSizeIgnored | Self::FullFollowerIgnored => Some(DynamicProfile::Members(Kind::Volumes)),
            Self::SecondProcessBelieved | Self::OldDiskBelieved => Some(DynamicProfile::Copies),
            Self::AckOvertakesQuota => Some(DynamicProfile::Quotas),
            Self::HistoriesNotCompared => Some(DynamicProfile::Diverged),
            _ => None,
        }
    }

    /// Whether this makes replicas panic.
    #[must_use]
    pub fn is_panic(self) -> bool {
        self == Self::CodePanics
    }

    /// Returns the profile of planned runs that looks for this bug, if [`Mutation::dynamic_profile`] returns none.
    #[must_use]
    pub fn profile(self) -> Profile {
        match self {
            Self::CorruptionCutAsTornTail => Profile::Fault(17),
            Self::FailedSyncRetried => Profile::Fault(21),
            Self::SnapshotCountedEarly => Profile::Fault(27),
            Self::ArchivedBeforePage | Self::BacklogWithoutLimit | Self::PageOverwritten => Profile::Archive,
            Self::KnownMessagesListedAgain | Self::HoleUnreported | Self::LateEndForgotten => Profile::Archive,
            Self::SharedPartsPruned => Profile::Streams,
            Self::GateIgnored | Self::LateAnswerCounted | Self::SilentLeaderNotBehind | Self::IncarnationIgnored => {
                Profile::Archive
            }
            Self::AckedBeforeConfirm
            | Self::OldRunAccepted
            | Self::ForgottenBeforeAcked
            | Self::RepeatNotMarked
            | Self::BacklogEndsWithRun => Profile::Shovels,
            Self::NoJumpAfterRecovery
            | Self::EarlierEndForgotten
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
            Self::RateIgnored
            | Self::ClosedRoundStores
            | Self::MovedCalledAcknowledged
            | Self::UnstoredMessagesRemoved
            | Self::MarkedMessageReturns
            | Self::CancelledWithOpenRound => Profile::Jobs,
            Self::SlowLeaderStays
            | Self::BalancedToSlowMember
            | Self::SlowWithoutComparison
            | Self::BusyTakenForSlow
            | Self::LoadNeverBlamed => Profile::Slow,
            Self::UndecidedRead
            | Self::AbortedRead
            | Self::AbortForgottenByHistory
            | Self::AbortedCompacted
            | Self::MarkersNotResent
            | Self::OffsetsNotInDecision
            | Self::FencedProducerAccepted
            | Self::NotFencedByRestore
            | Self::LateEndAccepted
            | Self::TimeoutIgnored
            | Self::OrphanKept => Profile::Transactions,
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
            Self::ResendNotDeduplicated | Self::ReplyOvertakesAcks => Profile::Mixed,
            Self::RepairedWithHoles => Profile::Rot,
            Self::ReceiptTooEarly | Self::PacketIdsForgotten => Profile::Dialects,
            Self::ExchangeStoredTwice | Self::ExchangesConfused | Self::PacketIdsRecovered => Profile::Dialects,
            Self::DrainedTooEarly | Self::DrainedBeforeSearch | Self::LateReleaseCounted => Profile::Amqp1,
            Self::ReplayedSendStored | Self::NextSendTakenForReplay | Self::AckTakesPrefetched => Profile::OpenWire,
            Self::DeadLetterTwice => Profile::Fault(32),
            Self::OwnClockTrusted => Profile::Fault(24),
            Self::LeaseNotRenewed => Profile::Fault(3),
            Self::EffectsWithoutLease => Profile::Fault(8),
            Self::LeaseOverstayed
            | Self::AnsweredTooEarly
            | Self::RedeclareNotRenewing
            | Self::RedeclareOvertakesPublishes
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
            | Self::ReturnNotRescanned
            | Self::PriorityNotRescanned
            | Self::FreedGroupNotRescanned
            | Self::JmsGroupSplit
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
            Self::RedeclaredTooEarly | Self::SearchNotTakenOver => Profile::Handovers,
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
///
/// # Panics
/// The bug needs the feature `mutants`, and this build lacks it.
pub fn plant(mutation: Option<Mutation>) {
    #[cfg(feature = "mutants")]
    holdfast_machines::mutants::plant(mutation.and_then(Mutation::hook));
    #[cfg(not(feature = "mutants"))]
    assert!(mutation.is_none_or(|it| Mutation::ALL.contains(&it)), "{mutation:?} needs the feature `mutants`");
    crate::fail_on_broker_assertion::begin_run();
    crate::silence_expected_panics::begin_run(mutation.is_some());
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
        Some(Mutation::HeartbeatsNotRationed) => HostConfig { overload_threshold: 1 << 20, ..limits },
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
