//! The counters and gauges that a member exports as metrics.

use holdfast_admin_types::SlowCause;
use holdfast_replica::LogTotals;

use crate::cx::latencies::LatencyHistogram;
use crate::stats::{LagSummary, LinkTotals, LoginCounts, PerProtocol, ProducerStats, StreamDiskUsage};

/// Counters since the member's start, and stats of its present state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Metrics {
    /// Messages that clients here published.
    pub published: u64,
    /// Publisher confirms sent to clients here.
    pub confirmed: u64,
    /// Those of `confirmed` that were sent when another gateway had accepted a direct reply.
    pub replies_confirmed: u64,
    /// Publishes that were refused: a queue was full, or too few replicas were in sync or answered in time.
    pub refused: u64,
    pub returned: u64,
    /// Messages delivered to clients here, by `basic.get` too.
    pub delivered: u64,
    pub acknowledged: u64,
    pub deliveries: Deliveries,
    /// Published messages for which the client gets a confirm.
    pub published_with_confirm: u64,
    /// Copies of messages that went to queues: one for each message and queue.
    pub routed: u64,
    /// Unroutable messages that were dropped because they were not mandatory.
    pub dropped: u64,
    pub sizes: MessageSizeHistogram,
    pub savings: TrafficSavings,
    pub channels_closed: u64,
    pub connections_opened: u64,
    pub connections_closed: u64,
    pub published_by_protocol: PerProtocol<u64>,
    pub delivered_by_protocol: PerProtocol<u64>,
    pub confirm_latency: PerProtocol<LatencyHistogram>,
    pub logins: PerProtocol<LoginCounts>,
    pub http_logins: LoginCounts,
    /// Declarations of queues by clients here, even if the queue existed.
    pub queues_declared: u64,
    /// Queues that clients here created by declaring them.
    pub queues_created: u64,
    /// Queues that clients here deleted.
    pub queues_deleted: u64,
    /// The recent average time until a write is durable.
    pub write_us: u64,
    /// The recent average time from proposing a queue's entry here until it is applied. `None` without such entries.
    pub commit_us: Option<u64>,
    /// Sums over all replicas here.
    pub raft: LogTotals,
    /// Messages from queues led here that were dead-lettered because a consumer rejected them.
    pub dead_lettered_rejected: u64,
    /// Messages from queues led here that were dead-lettered because consumers returned them to their queue too often.
    pub dead_lettered_delivery_limit: u64,
    pub dead_lettered_expired: u64,
    pub dead_lettered_maxlen: u64,
    /// Messages that queues led here have dropped for the same reasons, without a dead-letter exchange.
    pub dropped_by_queues: holdfast_machines::queue::DropCounts,
    /// Dead letters from queues led here that no other queue has stored yet.
    pub dead_letters_waiting: u64,
    /// Of the queues led here.
    pub queues_paused: u64,
    pub queues_rate_limited: u64,
    /// How often this member, as a gateway, sent commands to a group again or asked it for missing answers.
    pub resent: u64,
    /// For how long the last point of the archive held back confirms and deliveries.
    pub archive_pause_us: u64,
    /// The bytes that this member keeps because the archive lacks them, and their limit. `None` without an archive.
    pub archive_backlog: Option<(u64, u64)>,
    /// The bytes of the parts that this member has stored in the archive.
    pub archive_written_bytes: u64,
    /// Raft entries proposed here.
    pub proposals: u64,
    /// Envelopes that the replicas here have handled or sent.
    pub envelopes: u64,
    /// Commands that this member, as a gateway, sent to the leaders of groups. Repeated ones count again.
    pub commands: u64,
    /// Failovers in which a replica here became leader.
    pub failovers: u64,
    pub journal_damages: u64,
    /// Log entries that the disk had lost and that peers sent again.
    pub journal_repaired: u64,
    /// Old messages that leaders here have proposed again, to free their log entries.
    pub repacked_bytes: u64,
    /// Replicas that were repaired from their peers.
    pub replicas_repaired: u64,
    /// Replicas whose code panicked and that restarted from their disk.
    pub replicas_panicked: u64,
    /// Replicas that were quarantined. Each is copied again as a whole.
    pub replicas_quarantined: u64,
    /// Replicas here that have committed entries which their groups lack.
    pub replicas_diverged: u64,
    /// Replicas of groups led here that do not catch up.
    pub replicas_stuck: u64,
    pub connections: u64,
    /// New connections that wait for earlier logins to finish.
    pub waiting_connections: u64,
    /// Those that were closed instead, since they sent too much or waited too long.
    pub closed_waiting_connections: u64,
    pub channels: u64,
    pub consumers: u64,
    /// Queues led here, and transient queues of this member. The sum over all members is the number of the cluster's
    /// queues.
    pub queues: u64,
    /// Messages that wait for a consumer in the queues that [`Self::queues`] counts.
    pub messages_ready: u64,
    /// Messages in [`Self::messages_ready`] whose queue has no consumer.
    pub messages_without_consumer: u64,
    /// Messages of the same queues that were delivered and are not settled yet.
    pub messages_unacked: u64,
    /// Queues of the whole cluster that have fewer voters than they should, on the members that this one hears.
    pub queues_lacking_replicas: u64,
    /// The size of the bodies of these ready and unsettled messages.
    pub ready_body_bytes: u64,
    pub unacked_body_bytes: u64,
    /// Consumers of the same queues, whichever member serves them. Those of streams count where they are served.
    pub queue_consumers: u64,
    pub groups_leading: u64,
    /// How often a quiesced replica of a queue was woken.
    pub queues_woken: u64,
    /// Replicas here.
    pub groups: u64,
    /// Bytes of clients' commands that groups have not confirmed yet.
    pub unconfirmed_bytes: u64,
    pub channels_opened: u64,
    /// Client connections that an alarm blocks.
    pub blocked_connections: u64,
    /// Connections that are slowed or blocked, in the order of [`crate::admin::HoldReason::ALL`].
    pub held_connections: [u64; crate::stats::HoldReason::ALL.len()],
    /// The memory above which publishers are blocked, in bytes; 0 for no limit.
    pub memory_high_watermark_bytes: u64,
    /// Whether this member uses more memory than [`Self::memory_high_watermark_bytes`].
    pub memory_alarm: bool,
    /// Whether this member's disk is nearly full.
    pub disk_alarm: bool,
    /// Whether any member has a memory or disk alarm. Publishers are then blocked on all members.
    pub cluster_alarm: bool,
    /// Bytes of messages that clients have sent only in part.
    pub assembling_bytes: u64,
    /// Bytes of deliveries to clients here that are not written to the clients' sockets yet.
    pub backlog_bytes: u64,
    pub transient_bytes: u64,
    /// How far this member's clock is ahead of the other members' time. Negative if it is behind.
    pub clock_offset_ms: i64,
    /// Whether this member knows the time that the members agree on.
    pub has_agreed_time: bool,
    /// Why this member is much slower than its peers, if it is.
    pub slow: Option<SlowCause>,
    /// The age of the archive's newest stored point. `None` if there is none, or if no newer one is expected: the
    /// archive is not continuous, or the cluster is handed over or superseded.
    pub archive_point_age_ms: Option<u64>,
    /// The queues that are behind in that point.
    pub archive_queues_behind: u64,
    /// The gaps in the archive that this member has found as its coordinator.
    pub archive_gaps: u64,
    pub links: LinkTotals,
    pub stream_disk_usage: StreamDiskUsage,
    pub stream_lags: LagSummary,
    pub kafka_producers: ProducerStats,
}

impl Metrics {
    pub fn logins_accepted(&self) -> u64 {
        self.logins.labelled().map(|(_, counts)| counts.accepted).sum()
    }
}

/// Deliveries to clients here, except for Kafka's. `acked` means that the client must acknowledge, and `got` that it used
/// `basic.get`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deliveries {
    pub consumed_acked: u64,
    pub consumed_unacked: u64,
    pub got_acked: u64,
    pub got_unacked: u64,
    pub got_empty: u64,
    pub redelivered: u64,
}

/// What did not have to travel between members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrafficSavings {
    /// Messages for consumers here that came from a follower here.
    pub local_delivery_bytes: u64,
    /// How often this member had to ask the leader for such a message after all.
    pub local_delivery_misses: u64,
    /// By how much compression has shortened what this member sent.
    pub compression_bytes: u64,
    /// Packs of streams led here that followers have built themselves.
    pub pack_bytes: u64,
}

/// Message sizes, counted in RabbitMQ's classes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MessageSizeHistogram {
    /// The number of messages in each class. [`Self::LIMITS`] has the largest size of each class but the last, which
    /// has no limit.
    pub counts: [u64; Self::LIMITS.len() + 1],
    pub bytes: u64,
}

impl MessageSizeHistogram {
    pub const LIMITS: [u64; 8] = [100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 50_000_000, 100_000_000];

    pub fn count(&mut self, bytes: u64) {
        let class = Self::LIMITS.iter().position(|limit| bytes <= *limit).unwrap_or(Self::LIMITS.len());
        self.counts[class] += 1;
        self.bytes += bytes;
    }
}
