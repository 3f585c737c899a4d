//! The types for the stats of streams: readers, lag, disk usage and Kafka producers.
//!
//! They add to the summary that a stream's leader reports. Only the member that a reader is connected to knows that
//! reader.

use std::ops::AddAssign;

use crate::stats::queues_and_exchanges::LeaderQueueStats;
use crate::stats::rate::Rate;
use crate::stats::version_gated_stats::ConsumerActivity;

/// The readers of one stream at one member, or at several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReaderCounts {
    pub consumers: u64,
    pub delivered: Rate,
    pub redelivered: Rate,
    pub acknowledged: Rate,
}

impl AddAssign for ReaderCounts {
    fn add_assign(&mut self, other: Self) {
        self.consumers += other.consumers;
        self.delivered = self.delivered + other.delivered;
        self.redelivered = self.redelivered + other.redelivered;
        self.acknowledged = self.acknowledged + other.acknowledged;
    }
}

impl LeaderQueueStats {
    /// Completes the stats of a stream's leader, which has none of these.
    pub(crate) fn with_readers(self, readers: ReaderCounts) -> Self {
        let ReaderCounts { consumers, delivered, redelivered, acknowledged } = readers;
        Self { consumers, delivered, redelivered, acknowledged, ..self }
    }
}

/// Where a consumer is in its stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReaderPosition {
    pub activity: ConsumerActivity,
    /// The offset at which its deliveries go on. `None` while it waits.
    pub offset: Option<u64>,
    /// The number of messages from that offset on. Also `None` if offsets have jumped, and the gateway has no replica
    /// that knows where.
    pub lag: Option<u64>,
}

/// The streams that have a replica on a member, and its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamDiskUsage {
    pub streams: u64,
    /// Those that have neither a limit of age nor one of size.
    pub without_limit: u64,
    pub bytes: u64,
    /// The size of those without a limit of size.
    pub unbounded_bytes: u64,
    /// What they may take: for each its limit of size, or its present size if that is larger or there is no such limit.
    pub claimed_bytes: u64,
    /// 0 while it is not known.
    pub volume_bytes: u64,
}

impl StreamDiskUsage {
    /// The rest of a volume is needed for queues, for the journal's dead records, and for the alarm's limit.
    pub const MAX_PERCENT: u64 = 70;

    pub fn may_fill_disk(&self) -> bool {
        self.volume_bytes > 0 && self.claimed_bytes.saturating_mul(100) >= self.volume_bytes * Self::MAX_PERCENT
    }
}

/// Kafka's producers and their transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProducerStats {
    /// What they take in the replicas of a member, and what they may take.
    pub bytes: u64,
    pub limit_bytes: u64,
    /// The age of the oldest open transaction in the partitions that it leads.
    pub oldest_transaction_ms: u64,
}

/// The named consumers of the streams that a member leads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LagSummary {
    pub names: u64,
    /// The largest lag, in messages and in time. They may be those of different names.
    pub max_messages: u64,
    pub max_ms: u64,
}
