//! Limits the memory that a member spends on stream consumers' offsets and unacknowledged deliveries.
//!
//! The memory alarm cannot do this, because it stops only publishers.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::QueueId;
use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use super::local_replica_reads::own_stream;
use crate::clients::consumers::place_of;
use crate::clients::{Connections, Streams};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::cx::memory_budgets::STORED_OFFSET_BYTES;
use crate::io::ConnId;
use crate::peer_protocol::stream_reads::StreamId;

const COUNT_EVERY: Duration = Duration::from_secs(1);
/// What the record of consecutive deliveries takes.
const RUN_BYTES: usize = 96;
/// The least that a delivery counts. A client can split runs at any time, by settling every other delivery.
const DELIVERY_BYTES: usize = 16;
/// What a cancelled reader takes until its deliveries are settled.
const READER_BYTES: usize = 1 << 10;

#[derive(Default)]
pub(super) struct ReaderMemory {
    /// The stored offsets in this member's replicas at the last count, and those that it has allowed since.
    offsets: MemoryAccounts,
    count_at: Instant,
    /// The connections that get no new messages until they have settled some.
    pub over_budget: BTreeSet<ConnId>,
}

fn owner_of(stream: QueueId, cluster: &Cluster) -> Owner<'_> {
    Owner { vhost: cluster.metadata().and_then(|meta| meta.queue(stream)).map_or("", |info| &info.vhost), user: "" }
}

/// The stored offsets in this member's replicas.
pub(crate) fn stored_offsets(cluster: &Cluster) -> MemoryAccounts {
    let (hosts, mut ledger) = (cluster.replicas.hosts().into_iter(), MemoryAccounts::default());
    for machine in hosts.flat_map(|host| host.groups().filter_map(|group| host.machine(group)?.queue())) {
        for (queue, stream) in machine.queues().filter_map(|(queue, _)| Some((queue, machine.stream(queue)?))) {
            ledger.charge(owner_of(queue, cluster), (stream.stored_offsets() * STORED_OFFSET_BYTES) as u64);
        }
    }
    ledger
}

impl ReaderMemory {
    /// Whether the stream may store an offset under this name if it has none yet.
    pub(super) fn admits(&mut self, name: &str, stream: StreamId, cluster: &Cluster, cx: &Cx) -> bool {
        let can_refuse = cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::RESUMED_NAMES);
        if !can_refuse || own_stream(stream, cluster).is_some_and(|own| own.stored_offset(name).is_some()) {
            return true;
        }
        if cx.now >= self.count_at {
            (self.offsets, self.count_at) = (stored_offsets(cluster), cx.now + COUNT_EVERY);
        }
        let (owner, bytes) = (owner_of(stream.queue, cluster), STORED_OFFSET_BYTES as u64);
        // The alarm protects the members whose replicas are not counted here.
        let is_alarmed = cluster.alarms.waits_for_memory(owner.vhost);
        let has_capacity =
            !is_alarmed && self.offsets.admits(owner, bytes, cx.config.budgets.stored_offsets as u64 * bytes);
        self.offsets.charge(owner, if has_capacity { bytes } else { 0 });
        has_capacity
    }
}

impl Streams {
    /// If the records of unsettled deliveries exceed their budget, pauses the connections with more than an equal share.
    pub(super) fn tick_reader_memory(&mut self, connections: &Connections, cx: &Cx) {
        let (mut taken, mut last_channel) = (BTreeMap::<ConnId, usize>::new(), None);
        for (id, reader) in self.readers.iter().filter(|(_, reader)| reader.keeps_records()) {
            let (conn, channel) = place_of(id);
            let mut runs = reader.named.as_ref().map_or(0, |named| named.runs());
            if last_channel.replace(id.channel) != Some(id.channel) {
                runs += connections.connected.get(&conn).map_or(0, |client| client.session.unacked_runs(channel));
            }
            let records: usize = (runs * RUN_BYTES).max(reader.unsettled_deliveries() * DELIVERY_BYTES);
            *taken.entry(conn).or_default() += records + usize::from(reader.is_cancelled) * READER_BYTES;
        }
        let budget = cx.config.budgets.reader_bytes;
        let share = if taken.values().sum::<usize>() > budget { budget / taken.len() } else { usize::MAX };
        self.memory.over_budget = taken.into_iter().filter(|(_, bytes)| *bytes > share).map(|(conn, _)| conn).collect();
    }
}
