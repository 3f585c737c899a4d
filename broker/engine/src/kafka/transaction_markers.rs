//! Writes the commit or abort markers of Kafka transactions to their partitions, for the transaction coordinator.
//!
//! Markers are exempt from alarms and quotas, since readers and compaction wait for them.

use std::collections::{BTreeMap, VecDeque};

use holdfast_kafka::groups::Marker;
use holdfast_kafka::records::Builder;
use holdfast_machines::codec::Message;
use holdfast_machines::queue::{BatchSender, QueueCommand, TransactionalSender};
use holdfast_machines::tenant_memory_accounts::Owner;

use super::cluster_memory_per_user::ProducerStatus;
use super::in_flight_commands::{Sender, target_of};
use super::peer_query_handler::may_respond;
use super::request_context::KafkaShared;
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::peer_protocol::raft_group_ids::group_of;
use crate::peer_protocol::stream_reads::StreamId;

/// A new coordinator may have many to send again.
const MAX_AT_ONCE: usize = 1_000;

struct HeldMarker {
    /// The last command of the coordinator that was sent before it.
    after: u64,
    marker: Marker,
}

#[derive(Default)]
pub(super) struct MarkerWriter {
    held: VecDeque<HeldMarker>,
    /// For streams that the metadata here do not have.
    misplaced: Vec<Marker>,
    /// By the numbers of their commands.
    sent: BTreeMap<u64, Marker>,
}

impl MarkerWriter {
    pub(super) fn hold(&mut self, markers: Vec<Marker>, after: u64) {
        self.held.extend(markers.into_iter().map(|marker| HeldMarker { after, marker }));
    }

    /// A marker leaves as an effect does, so that no backup or point has it without its decision. The commands of the
    /// coordinator of `queue` are stored below `stored_below`. Returns true if any marker was due.
    pub(super) fn send(
        &mut self,
        queue: StreamId,
        stored_below: u64,
        shared: &mut KafkaShared,
        clients: &mut Clients,
        cluster: &mut Cluster,
        cx: &Cx,
    ) -> bool {
        let due = self.held.iter().take(MAX_AT_ONCE).take_while(|it| it.after < stored_below).count();
        if due == 0 || !may_respond(queue.group, cluster, cx) {
            return false;
        }
        for HeldMarker { marker, .. } in self.held.drain(..due) {
            let Marker { ref user, stream, transaction, epoch, decision, .. } = marker;
            let found = cluster.metadata().and_then(|meta| meta.queue(stream).zip(group_of(meta, stream)));
            let Some((info, group)) = found else {
                self.misplaced.push(marker);
                continue;
            };
            let must_be_known =
                !shared.usage.admits_producer(Owner { vhost: &info.vhost, user }, ProducerStatus::Established);
            let sender = BatchSender { user: user.clone(), must_be_known };
            let from = TransactionalSender { sender, number: transaction.number }.into();
            let batch = Builder::marker(transaction.producer, epoch, decision, cluster.time.best_time_ms(cx) as i64);
            let (bytes, target) = (batch.len(), target_of(StreamId { group, queue: stream }, cluster));
            let command =
                QueueCommand::EndTransaction { queue: stream, from, decision, marker: Message::of_batch(batch) };
            self.sent.insert(
                shared.in_flight.send(Sender::Coordinator(queue.group), target, command, bytes, clients, cluster),
                marker,
            );
        }
        true
    }

    /// The marker of a command that is done. One for a deleted stream counts as written.
    pub(super) fn written(&mut self, number: u64) -> Option<Marker> {
        self.sent.remove(&number)
    }

    /// The coordinator stops waiting for deleted streams by itself.
    pub(super) fn tick(&mut self, cluster: &Cluster) {
        let Some(meta) = cluster.metadata() else { return };
        self.misplaced.retain(|it| !meta.was_declared(it.stream) || meta.queue(it.stream).is_some());
        self.held.extend(self.misplaced.drain(..).map(|marker| HeldMarker { after: 0, marker }));
    }
}
