//! Rejects publishes to a queue that the Kubernetes operator has closed in preparation for deleting it.
//!
//! Once a queue is closed, this member confirms no publish to it. So the operator's count before the deletion includes
//! every confirmed message.

use std::collections::BTreeMap;

use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{ClosedQueues, QueueInfo};
use holdfast_machines::queue::QueueCommand;
use holdfast_machines::time::{Duration, Instant};

use crate::clients::commands::min_in_sync_replicas::PublishTarget;
use crate::clients::{Commands, Connections, Publishers};
use crate::cluster::Cluster;
use crate::command_waiters::Tracked;
use crate::cx::Cx;

/// Queues reopen after this time, in case the operator has died.
const CLOSED_FOR_MS: u64 = 60_000;

/// The order for each virtual host, and when it ends.
#[derive(Default)]
pub(in crate::clients) struct QueueClosures(BTreeMap<String, (ClosedQueues, Instant)>);

impl QueueClosures {
    fn closed<'a>(&self, queue: QueueId, cluster: &'a Cluster, now: Instant) -> Option<&'a QueueInfo> {
        let info = cluster.metadata()?.queue(queue)?;
        let (order, until) = self.0.get(info.vhost.as_str())?;
        (now < *until && (order.all || order.names.contains(info.name.as_str()))).then_some(info)
    }
}

impl Publishers {
    /// Rejects the publishes and commits to these queues that are under way, since they may arrive after the count.
    pub(crate) fn close_queues(
        &mut self,
        order: ClosedQueues,
        at_ms: u64,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &Cluster,
        cx: &mut Cx,
    ) {
        let now = cx.now;
        self.closures.0.retain(|vhost, (_, until)| now < *until && *vhost != order.vhost);
        let is_past = cluster.freshness.is_replaying() && cx.wall_ms.saturating_sub(at_ms) >= CLOSED_FOR_MS;
        if is_past || !order.all && order.names.is_empty() {
            return;
        }
        self.closures.0.insert(order.vhost.clone(), (order, now + Duration::from_millis(CLOSED_FOR_MS)));
        let (clients, closures) = (&connections.connected, &self.closures);
        let is_nacked = |command: &QueueCommand, tracked: &Tracked| {
            let Tracked::Publish { conn, channel, seq, confirm, .. } = *tracked else { return false };
            let Some(client) = clients.get(&conn).filter(|client| client.can_receive_confirms(channel)) else {
                return false;
            };
            command.queue().is_some_and(|queue| closures.closed(queue, cluster, now).is_some())
                && (confirm || client.channels.get(&channel).is_some_and(|open| open.commit.has(seq)))
        };
        let mut failed = Vec::new();
        commands.sequences.visit_busy(|_, sequence| failed.extend(sequence.give_up_publishes(&is_nacked)));
        for tracked in failed {
            if let Tracked::Publish { conn, channel, seq, size, .. } = tracked {
                connections.publish_failed(conn, channel, seq, size, cx);
            }
        }
    }

    /// Whether the whole virtual host is about to be deleted.
    pub(crate) fn is_vhost_closed(&self, vhost: &str, cx: &Cx) -> bool {
        self.closures.0.get(vhost).is_some_and(|(order, until)| order.all && cx.now < *until)
    }

    pub(crate) fn is_queue_closed(&self, queue: QueueId, cluster: &Cluster, cx: &Cx) -> bool {
        self.closures.closed(queue, cluster, cx.now).is_some()
    }

    /// Why a publish is rejected, if one of its queues is closed.
    pub(crate) fn closed_target(&self, targets: &[PublishTarget], cluster: &Cluster, cx: &Cx) -> Option<String> {
        if self.closures.0.is_empty() {
            return None;
        }
        let info = targets.iter().find_map(|target| self.closures.closed(target.queue, cluster, cx.now))?;
        Some(format!("queue '{}' in vhost '{}' is about to be deleted; publish again", info.name, info.vhost))
    }
}
