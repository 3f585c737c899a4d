//! Limits what the readers of streams can make a member keep: stored offsets, and records of unsettled deliveries.
//! Readers do not publish, so the memory alarm does not stop them.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_queue::time::{Duration, Instant};
use holdfast_queue::{Machine, MachineVersion};

use super::replica::own_stream;
use crate::clients::consumers::place_of;
use crate::clients::{Connections, Streams};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::protocol::streams::StreamId;
use crate::seam::ConnId;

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
    offsets: usize,
    count_at: Instant,
    /// The connections that get no new messages until they have settled some.
    pub over_budget: BTreeSet<ConnId>,
}

impl ReaderMemory {
    /// Whether the stream may store an offset under this name if it has none yet.
    pub(super) fn admits(&mut self, name: &str, stream: StreamId, cluster: &Cluster, cx: &Cx) -> bool {
        let can_refuse = cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::RESUMED_NAMES);
        if !can_refuse || own_stream(stream, cluster).is_some_and(|own| own.stored_offset(name).is_some()) {
            return true;
        }
        if cx.now >= self.count_at {
            let hosts = cluster.replicas.hosts().into_iter();
            let machines = hosts.flat_map(|host| host.groups().filter_map(|group| host.machine(group)?.queue()));
            let streams = machines.flat_map(|machine| machine.queues().filter_map(|(queue, _)| machine.stream(queue)));
            (self.offsets, self.count_at) = (streams.map(|stream| stream.stored_offsets()).sum(), cx.now + COUNT_EVERY);
        }
        // The alarm protects the members whose replicas are not counted here.
        let has_room = self.offsets < cx.config.budgets.stored_offsets && !cluster.alarms.cluster.memory;
        self.offsets += usize::from(has_room);
        has_room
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
