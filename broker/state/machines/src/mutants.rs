//! Planted bugs that test the simulator: it must find each of them. Compiled only with the feature `mutants`, which no
//! production build sets.

use std::cell::Cell;

/// A planted bug in a queue machine or in the code around it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// Commands that a gateway sends again are applied again.
    ResendNotDeduplicated,
    /// Some acknowledged messages go back to their queue.
    AckedReturns,
    /// Unacknowledged messages of an ended session are dropped.
    UnackedDropped,
    /// Votes and append replies are sent before the state that they report is durable.
    RepliesBeforePersisted,
    /// A replica that has voted votes again in the same term (Raft §5.2).
    VoteReused,
    /// Replicas of deleted groups are neither destroyed nor compared with the metadata.
    DeletedGroupKept,
    /// A report that an entry is durable is also accepted for the entry that has replaced it.
    LateReportAccepted,
    /// A replica whose disk has lost messages continues without repairing them.
    RepairedWithHoles,
    /// A dead letter that is sent twice is stored twice.
    DeadLetterTwice,
    /// An unsynchronised replica reports that it is complete as soon as it follows the leader.
    PartialReplicaVotes,
    /// A member uses its lease for longer than it was granted.
    LeaseOverstayed,
    /// A change of the metadata is confirmed before all members with a lease have applied it.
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
    /// Consumers whose deliveries are limited by [`Credit`](crate::queue::QueueCommand::Credit), not by their prefetch,
    /// get no new credit after their start.
    CreditForgotten,
    /// A dead letter with several target queues counts as stored as soon as one of them has stored it.
    StoredInOne,
    /// A confirm for a failed channel goes to a new channel with the same number.
    ConfirmedByNumber,
    /// A failed channel keeps its unacknowledged messages.
    KeptByFailedChannel,
    /// A returned message is delivered after the message that follows it in the queue.
    ReturnOvertaken,
    /// A purge also drops unacknowledged messages.
    PurgeTakesAll,
    /// An unroutable mandatory message is confirmed but not returned to the client.
    ReturnForgotten,
    /// A resumed MQTT session forgets the packet ids of its QoS 2 deliveries.
    PacketIdsForgotten,
    /// A queue does not recognise the QoS 2 message that an MQTT client repeats after a reconnect.
    ExchangeStoredTwice,
    /// A queue takes the QoS 2 exchanges of a session's new connection for those of an earlier one.
    ExchangesConfused,
    /// After a recovery or a restore, an MQTT session still knows the packet ids of its client's QoS 2 messages.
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
    /// Messages that an AMQP 1.0 client releases after its detach count as delivered.
    LateReleaseCounted,
    /// A message that returned to its queue never expires.
    ReturnNeverExpires,
    /// A full queue accepts one more message.
    LimitExceeded,
    /// A message that returned to its queue has lost its priority.
    PriorityLost,
    /// While the single active consumer has no capacity, another consumer gets messages.
    SecondActive,
    /// Later messages of a message group overtake one that was requeued.
    GroupOvertaken,
    /// A consumer gets messages of a group of which another one has unacknowledged messages.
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
    /// A returned message is delivered again immediately, although the queue has a pause before that
    /// (`x-delayed-retry-min`).
    RetriedAtOnce,
    /// A queue with deduplication stores duplicates.
    DuplicateStored,
    /// An exchange with delays routes its messages immediately.
    DelayIgnored,
    /// A full queue stores a part of a transaction's messages, instead of none.
    PartlyCommitted,
    /// The acknowledgements of a transaction take effect before its messages are stored.
    AckedBeforeStored,
    /// An acknowledgement overtakes a publish of its connection that waits for a quota.
    AckOvertakesQuota,
    /// A consumer with a higher priority becomes the active one while the present one still has unacknowledged
    /// messages.
    TakenOverTooEarly,
    /// The time of `x-expires` goes on while the queue has no leader.
    LeaseNotRenewed,
    /// The channel of a consumer that has acknowledged in time is closed.
    TimedOutAnyway,
    /// A direct reply for a closed channel goes to a new channel with the same number.
    RepliedByNumber,
    /// A direct reply to a client of another member is lost.
    ReplyLost,
    /// A leader stamps entries with its own wall clock.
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
    /// Effects leave a member whose gate is closed for a point.
    GateIgnored,
    /// A point counts although a gate had opened by itself before the last answer.
    LateAnswerCounted,
    /// The last notes of a member that was not asked still count, so that the groups that it led are not behind.
    SilentLeaderNotBehind,
    /// After a forced recovery, the points of the archive go on in the group's earlier incarnation.
    IncarnationIgnored,
    /// A link acknowledges a message at its source before its destination has confirmed it.
    AckedBeforeConfirm,
    /// A queue forgets a repeated message once it is acknowledged, and stores the late copy of an earlier run.
    OldRunAccepted,
    /// The source of a link tells its destination to forget messages that are not acknowledged yet.
    ForgottenBeforeAcked,
    /// A link does not say that it has published a message on an earlier channel.
    RepeatNotMarked,
    /// A shovel from a local exchange keeps its backlog in a queue that ends with the run.
    BacklogEndsWithRun,
    /// After a recovery or a restore, a stream goes on with the next offset that it knows.
    NoJumpAfterRecovery,
    /// The metadata remember only the end of the last deleted stream of a name.
    EarlierEndForgotten,
    /// A reader of a stream also takes the commands of an entry that were not applied.
    SkippedCommandsRead,
    /// A pack has empty messages in place of its last ones, and the machine does not compare it with its chunk.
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
    /// A stream drops a chunk as soon as it has the size of its limit, so that less than that is left.
    RetentionEarly,
    /// A new named consumer becomes active, and the active one is not told.
    TwoActiveOfName,
    /// A gateway whose replica of a stream is behind begins a reader at that replica's end.
    BehindReplicaClamps,
    /// Readers go to the end of their gateway's replica, not only to the end that the leader has told.
    ReadsPastTheEnd,
    /// A named consumer's offset is stored after its highest acknowledgement, not at its lowest unsettled message.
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
    /// A stream does not remember the batches of idempotent Kafka producers.
    ProducerForgotten,
    /// A member that was removed from its Kafka consumer group can still commit.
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
    /// A gateway serves records of a stream although it was told that they are deleted.
    RemovalsIgnored,
    /// A gateway serves records from a replica or a cache that has missed a pass of compaction.
    CompactionMissed,
    /// The coordinator of Kafka's consumer groups does not store offsets that it has acknowledged.
    CommitNotStored,
    /// Compaction drops some records that are the last of their keys.
    SurvivorLost,
    /// Compaction drops a tombstone, and keeps the value before it.
    TombstoneIgnored,
    /// Compaction in several rounds marks the record after the one that was replaced.
    MarksShifted,
    /// A member of a Kafka consumer group gets a partition that its owner has not given up.
    AssignedBeforeRevoked,
    /// Each replica panics once. Unlike the other bugs, this one must cause nothing but a delay.
    CodePanics,
}

thread_local! {
    static PLANTED: Cell<Option<Mutant>> = const { Cell::new(None) };
}

/// Plants a bug in everything that runs on this thread, or none.
pub fn plant(mutant: Option<Mutant>) {
    PLANTED.set(mutant);
}

/// True if this bug is planted on this thread.
pub fn is_planted(mutant: Mutant) -> bool {
    PLANTED.get() == Some(mutant)
}
