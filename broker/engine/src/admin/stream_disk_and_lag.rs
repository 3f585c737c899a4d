//! Monitors the disk usage of streams on this member, and the lag of their named consumers.

use std::collections::BTreeMap;

use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::queue::Stream;
use holdfast_machines::tenant_memory_accounts::MemoryAccounts;
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{AnyMachine, planted_bug};

use crate::cluster::Cluster;
use crate::cluster::alarms::AlarmState;
use crate::cluster::replicas::Replicas;
use crate::cx::Cx;
use crate::cx::metrics::Metrics;
use crate::io::Severity;
use crate::member::Member;
use crate::peer_protocol::stats_reports::ReportQuery;
use crate::peer_protocol::stream_reads::StreamId;
use crate::stats::{LagSummary, MemoryKind, ProducerStats, ReaderCounts, StreamDiskUsage};

/// A look visits all groups.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Logs a warning when the streams here have become a danger to the disk.
#[derive(Debug, Default)]
pub(crate) struct StreamDiskWarnings {
    next_look: Instant,
    /// As of the last look.
    without_limit: u64,
    may_fill_disk: bool,
}

fn has_no_limit(id: StreamId, stream: &Stream, metadata: Option<&MetaMachine>) -> bool {
    let is_compacted = metadata.is_some_and(|meta| meta.topic_settings(id.queue).compacts());
    stream.rules().max_age_ms.is_none() && stream.rules().max_bytes.is_none() && !is_compacted
}

/// For how long the message at this offset has been in the stream; 0 at the end. A packed message counts from the last
/// one of its chunk.
pub(crate) fn lag_ms(stream: &Stream, offset: u64, now_ms: u64) -> u64 {
    let next = stream.payloads_from(offset).next().filter(|_| stream.lag_from(offset) > 0);
    next.map_or(0, |payload| now_ms.saturating_sub(payload.arrived_ms))
}

/// The streams that have a replica here.
fn own_streams(replicas: &Replicas) -> impl Iterator<Item = (StreamId, &Stream)> {
    let groups = replicas.metadata().into_iter().flat_map(|meta| meta.groups());
    let machines =
        groups.filter_map(|(group, _)| Some((group, replicas.hosts()?.machine(group).and_then(AnyMachine::queue)?)));
    machines
        .flat_map(|(group, machine)| machine.streams().map(move |(queue, stream)| (StreamId { group, queue }, stream)))
}

pub(super) fn stream_disk_usage(replicas: &Replicas, alarms: &AlarmState) -> StreamDiskUsage {
    let mut capacity =
        StreamDiskUsage { volume_bytes: alarms.space().unwrap_or_default().total_bytes, ..StreamDiskUsage::default() };
    for (id, stream) in own_streams(replicas) {
        let (bytes, limit) = (stream.bytes(), stream.rules().max_bytes);
        capacity.streams += 1;
        capacity.without_limit += u64::from(has_no_limit(id, stream, replicas.metadata()));
        capacity.bytes += bytes;
        capacity.unbounded_bytes += if limit.is_none() { bytes } else { 0 };
        capacity.claimed_bytes = capacity.claimed_bytes.saturating_add(bytes.max(limit.unwrap_or_default()));
    }
    capacity
}

impl StreamDiskWarnings {
    pub(super) fn tick(&mut self, cluster: &Cluster, cx: &mut Cx) {
        planted_bug!(StreamNotWarnedOf => return);
        if cx.now < self.next_look {
            return;
        }
        self.next_look = cx.now + LOOK_EVERY;
        if let Some(meta) = cluster.metadata() {
            cx.stream_traffic.retain(|queue, _| meta.queue(*queue).is_some());
        }
        let capacity = stream_disk_usage(&cluster.replicas, &cluster.alarms);
        if std::mem::replace(&mut self.without_limit, capacity.without_limit) < capacity.without_limit
            && let Some((newest, _)) =
                own_streams(&cluster.replicas).filter(|(id, it)| has_no_limit(*id, it, cluster.metadata())).last()
        {
            let text = format!(
                "this stream has no limit, so it grows until a disk alarm blocks publishers: set \
                 max-age or max-length-bytes by a policy (streams without a limit on this member: {})",
                capacity.without_limit
            );
            cx.event_about(newest.group, Severity::Warning, text);
        }
        if std::mem::replace(&mut self.may_fill_disk, capacity.may_fill_disk()) != capacity.may_fill_disk() {
            let (claimed, volume) = (capacity.claimed_bytes >> 20, capacity.volume_bytes >> 20);
            let sizes = format!("their limits and sizes add up to {claimed} MiB, and the volume has {volume} MiB");
            match capacity.may_fill_disk() {
                true => cx.event(
                    Severity::Warning,
                    format!(
                        "streams may fill the disk: {sizes}; keep them below {} % of it with max-length-bytes, or \
                         enlarge it",
                        StreamDiskUsage::MAX_PERCENT
                    ),
                ),
                false => cx.event(Severity::Info, format!("streams have enough disk space again: {sizes}")),
            }
        }
    }
}

impl Member {
    pub(crate) fn count_streams(&self, metrics: &mut Metrics) {
        metrics.stream_disk_usage = stream_disk_usage(&self.cluster.replicas, &self.cluster.alarms);
        metrics.queue_consumers += self.readers_for(&ReportQuery::Queues).values().map(|it| it.consumers).sum::<u64>();
        let (mut lags, mut oldest_transaction_ms) = (LagSummary::default(), 0);
        for (id, stream) in own_streams(&self.cluster.replicas).filter(|(id, _)| self.cluster.leaders.leads(id.group)) {
            let now_ms = self.leaders.time_of(id.group, &self.cluster, &self.cx);
            let open_ms = stream.oldest_transaction_ms().map_or(0, |began_ms| now_ms.saturating_sub(began_ms));
            oldest_transaction_ms = open_ms.max(oldest_transaction_ms);
            for consumer in self.kafka.lags.consumers_of(id.queue, stream) {
                lags.names += 1;
                lags.max_messages = lags.max_messages.max(consumer.lag);
                lags.max_ms = lags.max_ms.max(lag_ms(stream, consumer.offset, now_ms));
            }
        }
        metrics.stream_lags = lags;
        let (mut producers, limit_bytes) = (MemoryAccounts::default(), self.cx.config.budgets.producer_bytes);
        self.kafka.add_memory_usage(MemoryKind::KafkaProducers, &mut producers, &self.cluster);
        metrics.kafka_producers = ProducerStats { bytes: producers.total(), limit_bytes, oldest_transaction_ms };
    }

    /// The readers here of the streams that a question about queues concerns.
    pub(super) fn readers_for(&self, query: &ReportQuery) -> BTreeMap<QueueId, ReaderCounts> {
        let mut all = self.clients.streams.reader_counts(&self.cx);
        match query.queues() {
            Some(only) => only.iter().filter_map(|queue| all.remove_entry(queue)).collect(),
            None => all,
        }
    }
}
