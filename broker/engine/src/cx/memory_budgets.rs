//! The memory budgets that all connections of a member share, and the limit on the number of queues.

use holdfast_machines::meta::{MetaMachine, TopologyBudget};
use holdfast_machines::queue::MAX_NAMES;

use crate::io::Memory;

/// One client may use this part (1/4) of the delivery budget that the others leave free.
const BACKLOG_SHARE: u64 = 4;
/// The smallest budget for unconfirmed messages. With less, publishers would be slow on any disk.
const MIN_UNCONFIRMED_BYTES: usize = 4 << 20;
/// The least memory of an idle durable queue on each member that holds it.
pub(crate) const QUEUE_BYTES: u64 = 8_000;
/// What a replica counts in the budget for topology. One that has had a consumer takes more than an idle one.
const REPLICA_BYTES: u32 = 11_000;
/// What a stored offset with a long name takes on each member that holds its stream.
pub(crate) const STORED_OFFSET_BYTES: usize = 1 << 10;

/// Limits for all connections of a member together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budgets {
    /// The most connections. A further one is refused when it opens its virtual host.
    pub connections: usize,
    /// Published messages that their queues have not accepted yet. Above this limit, the member stops reading from the
    /// connections that published them, until half of the budget is free.
    pub unconfirmed_bytes: usize,
    /// Messages of which only a part has arrived, and open transactions. Above this limit, the connections with the
    /// most bytes are closed, because the rest may never arrive.
    ///
    /// Half as many bytes may be in complete messages that wait behind an unanswered call. Above that, the member stops
    /// reading from their connections.
    pub assembling_bytes: usize,
    /// Deliveries that wait for clients to read them. Each client may use a quarter of the bytes that the others leave
    /// free, so something always remains for clients that read.
    pub backlog_bytes: u64,
    /// Deliveries that wait for one client. Further deliveries stay in the journal until the client has read most of
    /// the earlier ones.
    pub client_backlog_bytes: u64,
    /// Messages in this member's transient queues. Above this limit, the member stops reading from clients that publish
    /// to these queues, until a quarter of the budget is free. Clients that also have messages of these queues to
    /// acknowledge are still read from, because they free capacity.
    pub transient_bytes: usize,
    /// What the consumers of one connection may take, together with the queues, exchanges and bindings that it has
    /// created and that end by themselves.
    pub short_lived_bytes: usize,
    /// Messages that shovels and federation links have taken from their sources and still hold. Above this limit, the
    /// links that hold more than an equal share stop reading from their sources.
    pub link_bytes: u64,
    /// Records of the unsettled deliveries of streams. Above this limit, the connections that have more than an equal
    /// share get no new messages of streams.
    pub reader_bytes: usize,
    /// With this many stored offsets in its replicas, a member refuses new consumer names.
    pub stored_offsets: usize,
    /// The idempotent Kafka producers in this member's replicas.
    pub producer_bytes: u64,
    /// The keys of the one partition that is being compacted. With more keys, a pass reads it more often.
    pub compaction_bytes: usize,
    /// The consumer groups of all virtual hosts, with their offsets. Their members may take half as much again.
    pub consumer_group_bytes: u64,
    /// The connections and bindings of the links that run on this member. Links that do not fit are down.
    pub link_state_bytes: u64,
    /// Queues, exchanges, bindings and MQTT sessions. Beyond it, their owners get no new ones.
    pub topology_bytes: u64,
    /// While memory is short: what they took when that began. It lowers their limit, by half at most.
    pub topology_when_short: Option<u64>,
    /// The topics of MQTT's retained messages in this member's replicas.
    pub retained_bytes: u64,
    /// The open QoS 2 exchanges in this member's replicas. The marks of queues may take as much again.
    pub qos_2_bytes: u64,
    /// At this limit, clients cannot declare new durable queues.
    pub queues: QueueLimit,
}

impl Default for Budgets {
    fn default() -> Self {
        Self {
            connections: usize::MAX,
            unconfirmed_bytes: 256 << 20,
            assembling_bytes: 512 << 20,
            backlog_bytes: 256 << 20,
            client_backlog_bytes: 8 << 20,
            transient_bytes: 256 << 20,
            short_lived_bytes: 64 << 20,
            link_bytes: 128 << 20,
            reader_bytes: 64 << 20,
            stored_offsets: 1_000_000,
            producer_bytes: 64 << 20,
            compaction_bytes: 128 << 20,
            consumer_group_bytes: 256 << 20,
            link_state_bytes: u64::MAX,
            topology_bytes: u64::MAX,
            topology_when_short: None,
            retained_bytes: u64::MAX,
            qos_2_bytes: u64::MAX,
            queues: QueueLimit::default(),
        }
    }
}

impl Budgets {
    /// Budgets for a process that may use this much memory. Together they are about half of it, and none exceeds its
    /// default.
    pub fn within(memory_bytes: u64) -> Self {
        let eighth = usize::try_from(memory_bytes / 8).unwrap_or(usize::MAX).max(4 << 20);
        let max = Self::default();
        Self {
            connections: max.connections,
            unconfirmed_bytes: max.unconfirmed_bytes.min(eighth),
            assembling_bytes: max.assembling_bytes.min(eighth),
            backlog_bytes: max.backlog_bytes.min(eighth as u64),
            client_backlog_bytes: max.client_backlog_bytes,
            transient_bytes: max.transient_bytes.min(eighth),
            short_lived_bytes: max.short_lived_bytes.min(eighth.max(16 << 20)),
            link_bytes: max.link_bytes.min(eighth as u64 / 2),
            reader_bytes: max.reader_bytes.min(eighth / 2),
            stored_offsets: (eighth / STORED_OFFSET_BYTES).clamp(MAX_NAMES, max.stored_offsets),
            producer_bytes: max.producer_bytes.min(eighth as u64),
            compaction_bytes: max.compaction_bytes.min(eighth),
            consumer_group_bytes: max.consumer_group_bytes.min(eighth.max(20 << 20) as u64),
            link_state_bytes: eighth as u64 * 3,
            topology_bytes: memory_bytes.max(64 << 20),
            topology_when_short: None,
            retained_bytes: (memory_bytes / 4).max(32 << 20),
            qos_2_bytes: (memory_bytes / 16).max(8 << 20),
            queues: QueueLimit::within(memory_bytes),
        }
    }

    /// How many bytes of deliveries one client may have under way while the others use `others_bytes`.
    pub(crate) fn client_share(&self, others_bytes: u64) -> u64 {
        self.client_backlog_bytes.min(self.backlog_bytes.saturating_sub(others_bytes) / BACKLOG_SHARE)
    }

    /// How much of the budget for deliveries counts as used if this many bytes wait for each client. One large message
    /// can exceed a client's [`Budgets::client_share`], but the client counts with at most this share. Otherwise, a few
    /// clients that each leave a large message unread would leave nothing to the others.
    pub(crate) fn counted_backlog(&self, mut clients_bytes: Vec<u64>) -> u64 {
        clients_bytes.sort_unstable_by(|one, other| other.cmp(one));
        clients_bytes.into_iter().fold(0, |taken, bytes| taken + bytes.min(self.client_share(taken)))
    }

    /// The sizes of objects are estimates, so the measured memory decides where their limit is.
    pub(crate) fn memory_seen(&mut self, memory: Memory, meta: Option<&MetaMachine>) {
        let watermark = memory.high_watermark_bytes;
        let is_short = watermark > 0 && memory.used_bytes > watermark - watermark / 16;
        let taken = || Some(meta?.topology_shares(Default::default(), self.topology()).total);
        self.topology_when_short = if is_short { self.topology_when_short.or_else(taken) } else { None };
    }

    /// Whoever sets the number of queues has decided that their replicas fit.
    pub(crate) fn topology(&self) -> TopologyBudget {
        let is_set = matches!(self.queues, QueueLimit::Queues(max) if max < u64::MAX);
        let max = self.topology_bytes;
        let bytes = self.topology_when_short.map_or(max, |taken| taken.clamp(max / 2, max));
        TopologyBudget { bytes, replica_bytes: if is_set { 0 } else { REPLICA_BYTES } }
    }

    /// Limits the durable queues in the whole cluster, if `most` is given.
    #[must_use]
    pub fn with_queues(mut self, max: Option<u64>) -> Self {
        self.queues = max.map_or(self.queues, QueueLimit::Queues);
        self
    }

    /// Adapts the budgets to a disk on which publishers are stopped below `low_space_bytes` of free space; 0 means
    /// never. Messages that were accepted before the stop are still written to every replica's disk. Each member may
    /// therefore hold at most a quarter of this space in unconfirmed messages, so that three members together do not
    /// fill the disk.
    #[must_use]
    pub fn with_disk_limit(mut self, low_space_bytes: u64) -> Self {
        if low_space_bytes > 0 {
            let quarter = usize::try_from(low_space_bytes / 4).unwrap_or(usize::MAX);
            self.unconfirmed_bytes = self.unconfirmed_bytes.min(quarter.max(MIN_UNCONFIRMED_BYTES));
        }
        self
    }
}

/// The number of durable queues at which new ones are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueLimit {
    /// The most queues in the cluster.
    Queues(u64),
    /// The most replicas on any member.
    Replicas(u64),
}

impl QueueLimit {
    /// The limit for members that block publishers above `high_watermark_bytes` of memory. More queues would use up
    /// this memory even if all were idle.
    pub fn within(high_watermark_bytes: u64) -> Self {
        Self::Replicas(high_watermark_bytes / QUEUE_BYTES)
    }

    /// If the limit is reached, returns the reason for a refusal, and what can be done about it.
    pub(crate) fn reached(self, meta: &MetaMachine) -> Option<String> {
        self.reached_after(meta, 0)
    }

    /// The same after `more` new queues, each of which may have a replica on every member.
    pub(crate) fn reached_after(self, meta: &MetaMachine, more: u64) -> Option<String> {
        let queues = meta.replicated_queues();
        let advice = match self {
            Self::Queues(max) => (queues + more >= max)
                .then(|| format!("and limits.queues allows {max}: delete unused ones, or raise it")),
            Self::Replicas(max) => (meta.max_replicas() + more >= max)
                .then(|| format!("and a member has memory for {max} replicas: delete unused ones, or add memory")),
        };
        advice.map(|advice| format!("the cluster has {queues} durable queues, {advice}"))
    }
}

impl Default for QueueLimit {
    fn default() -> Self {
        Self::Queues(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unconfirmed_publishes_fit_into_the_free_disk_limit() {
        let budgets = |limit| Budgets::default().with_disk_limit(limit).unconfirmed_bytes;
        for limit in [64 << 20, 256 << 20, 700 << 20] {
            assert!(3 * budgets(limit) < limit as usize);
        }
        assert_eq!(budgets(0), Budgets::default().unconfirmed_bytes, "publishers are never stopped");
        assert_eq!(budgets(1), MIN_UNCONFIRMED_BYTES);
    }

    #[test]
    fn clients_that_never_read_leave_memory_to_others() {
        let budgets = Budgets::within((1 << 30) / 10 * 6);
        for size in [1 << 10, 5 << 20, 100 << 20] {
            let left = |clients| budgets.client_share(budgets.counted_backlog(vec![size; clients]));
            assert_eq!(left(1), budgets.client_backlog_bytes, "{size}");
            assert!(left(10) > 1 << 20, "{size}: {} bytes", left(10));
        }
        assert_eq!(
            budgets.counted_backlog(vec![1, 2 << 20, 3]),
            (2 << 20) + 4,
            "what is within the share counts in full"
        );
    }

    #[test]
    fn the_default_queue_limit_fits_into_a_members_memory() {
        // Measured: 43 MiB for a member without queues, and 78 MiB more for 10,000 idle queues.
        let of_idle = |queues: u64| (43 << 20) + queues * (78 << 20) / 10_000;
        for memory in [256 << 20, 1 << 30, 64 << 30_u64] {
            let watermark = memory / 10 * 6;
            let QueueLimit::Replicas(max) = QueueLimit::within(watermark) else { panic!("no limit") };
            assert!(of_idle(max) >= watermark, "{memory}: nobody is stopped who can still publish");
            assert!(of_idle(max) < memory, "{memory}: the member lives");
        }
    }
}
