//! Continues a `queue.declare` whose read of the queue's counts has ended, with or without a result.

use holdfast_machines::queue::{QueueReply, QueueStats};

use crate::clients::Clients;
use crate::clients::commands::queue_counts::CountRequest;
use crate::clients::connections::ClientChannel;
use crate::clients::connections::session_state::Client;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::peer_protocol::queue_counts::CountQuery;

impl Clients {
    pub(crate) fn counts_arrived(
        &mut self,
        query: CountQuery,
        stats: Option<QueueStats>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if query.boot == cluster.local.boot()
            && let Some(request) = self.commands.count_reads.take(query.number)
        {
            self.end_count_read(request, stats, cluster, cx);
        }
    }

    pub(crate) fn tick_counts(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        while let Some(request) = self.commands.count_reads.take_overdue(cx.now) {
            self.end_count_read(request, None, cluster, cx);
        }
    }

    fn end_count_read(&mut self, request: CountRequest, stats: Option<QueueStats>, cluster: &mut Cluster, cx: &mut Cx) {
        let CountRequest { conn, channel, queue, .. } = request;
        if self.connections.connected.get(&conn).is_none_or(Client::has_ended) {
            return;
        }
        let reply = match stats {
            _ if cluster.metadata().is_some_and(|meta| meta.queue(queue).is_none()) => QueueReply::NoSuchQueue,
            Some(stats) => QueueReply::Stats { stats },
            None => return self.commands.count_by_command(request, cluster),
        };
        self.call_answered(ClientChannel { conn, channel }, request.continuation, reply, None, cluster, cx);
    }
}
