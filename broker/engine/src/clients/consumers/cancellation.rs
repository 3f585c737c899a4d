//! Cancels consumers, one by one or with their channel. Unsettled messages return to their queues.

use std::collections::BTreeSet;

use holdfast_machines::ids::{ConsumerId, QueueId, RaftGroupId};
use holdfast_machines::planted_bug;
use holdfast_machines::queue::{Outcome, QueueCommand, Span};
use holdfast_session::ChannelId;

use crate::clients::connections::ClientChannel;
use crate::clients::connections::session_state::FailedChannel;
use crate::clients::consumers::{Consumer, ConsumerContext, place_of};
use crate::cluster::Cluster;
use crate::command_waiters::Tracked;
use crate::cx::Cx;
use crate::io::ConnId;

impl ConsumerContext<'_> {
    pub(crate) fn remove_consumer(&mut self, conn: ConnId, channel: ChannelId, number: u32, cx: &mut Cx) {
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        let id = client.consumer_id(channel, number);
        let removed = client.channels.get_mut(&channel).and_then(|open| open.consumers.remove(&number));
        if let Some(consumer) = removed {
            self.forget_consumer(id, &consumer, cx);
            self.consumers.time_ended(id, consumer);
        }
    }

    /// Removes an ended consumer from the indexes.
    pub(crate) fn forget_consumer(&mut self, id: ConsumerId, consumer: &Consumer, cx: &mut Cx) {
        if let Some(ids) = self.consumers.by_queue.get_mut(&consumer.queue) {
            ids.remove(&id);
            if ids.is_empty() {
                self.consumers.by_queue.remove(&consumer.queue);
            }
        }
        self.consumers.timed.remove(&id);
        self.streams.reader_cancelled(id, self.connections, cx);
        if let Some(ids) = self.consumers.in_group.get_mut(&consumer.group) {
            ids.remove(&id);
            if ids.is_empty() {
                self.consumers.in_group.remove(&consumer.group);
            }
        }
        cx.metrics.consumers = cx.metrics.consumers.saturating_sub(1);
    }

    /// Cancels the consumers of a deleted queue, and tells their clients.
    pub(crate) fn cancel_consumers_of(&mut self, queue: QueueId, cluster: &Cluster, cx: &mut Cx) {
        for id in self.consumers.by_queue.get(&queue).cloned().unwrap_or_default() {
            self.consumer_cancelled(id, cluster, cx);
        }
        self.streams.forget_readers(Some(queue));
    }

    /// Ends a consumer that the broker has cancelled, and tells its client.
    pub(crate) fn consumer_cancelled(&mut self, id: ConsumerId, cluster: &Cluster, cx: &mut Cx) {
        let (conn, channel) = place_of(&id);
        let known = self.connections.consumer_mut(&id, cluster).is_some();
        if known {
            self.remove_consumer(conn, channel, id.number, cx);
            if let Some(client) = self.connections.connected.get_mut(&conn) {
                client.session.cancel_consumer(channel, id.number);
                self.connections.touch(conn);
            }
        }
    }

    /// Ends the consumers with `x-cancel-on-ha-failover`, because their queue has a new leader.
    pub(crate) fn leader_replaced(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        for id in self.consumers.in_group.get(&group).cloned().unwrap_or_default() {
            if self.connections.consumer_mut(&id, cluster).is_some_and(|consumer| consumer.ends_with_leader) {
                self.end_consumer(id, cluster, cx);
            }
        }
    }

    /// Cancels a consumer of a queue that still exists. Its client can still settle what it has got.
    pub(in crate::clients) fn end_consumer(&mut self, consumer: ConsumerId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(&mut Consumer { group, queue, last, .. }) = self.connections.consumer_mut(&consumer, cluster) else {
            return;
        };
        if !self.streams.has(&consumer) {
            self.commands.notify(group, QueueCommand::Cancel { queue, consumer }, cluster);
            // Requeue the deliveries that did not arrive here. Nobody else would ever settle them.
            let spans = vec![Span { first: last + 1, last: u64::MAX }];
            self.commands.notify(
                group,
                QueueCommand::Settle { queue, consumer, spans, outcome: Outcome::Return },
                cluster,
            );
        }
        self.consumer_cancelled(consumer, cluster, cx);
    }

    pub(crate) fn end_channel(&mut self, conn: ConnId, channel: ChannelId, cluster: &mut Cluster, cx: &mut Cx) {
        self.stop_consuming(conn, channel, cluster, cx);
        self.forget_channel(conn, channel, cx);
    }

    /// Called when the client accepts no more deliveries on this channel. Its unsettled messages return to their queues
    /// now. The answer to the close may come much later, because it waits for publishes.
    pub(crate) fn stop_consuming(&mut self, conn: ConnId, channel: ChannelId, cluster: &mut Cluster, cx: &mut Cx) {
        self.end_consumers(conn, channel, cluster, cx);
        self.streams.end_readers(conn, channel, self.connections, self.commands, cluster);
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        let Some(open) = client.channels.get_mut(&channel) else { return };
        let opened = open.opened;
        let groups: BTreeSet<RaftGroupId> = std::mem::take(&mut open.queues).into_values().collect();
        let commands: Vec<QueueCommand> = groups.iter().map(|group| client.end_of_channel(channel, *group)).collect();
        for (group, command) in groups.into_iter().zip(commands) {
            self.commands.notify_ended(group, command, Tracked::End { conn, opened }, cluster);
        }
    }

    /// Ends the consumers of a channel. Messages that the client has seen belong to it until the channel ends.
    pub(crate) fn end_consumers(&mut self, conn: ConnId, channel: ChannelId, cluster: &mut Cluster, cx: &mut Cx) {
        self.requeue_unseen(conn, channel, cluster);
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        let reference = client.channel_ref(channel);
        let Some(open) = client.channels.get_mut(&channel) else { return };
        for (number, consumer) in std::mem::take(&mut open.consumers) {
            self.forget_consumer(ConsumerId { channel: reference, number }, &consumer, cx);
        }
    }

    /// Removes a channel. Returns the groups that may still have messages or consumers of the channel.
    pub(in crate::clients) fn forget_channel(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        cx: &mut Cx,
    ) -> BTreeSet<RaftGroupId> {
        let Some(client) = self.connections.connected.get_mut(&conn) else { return BTreeSet::new() };
        let reference = client.channel_ref(channel);
        client.gets_waiting.retain(|(_, of, _)| *of != channel);
        client.delayed.retain(|delayed| delayed.channel != channel);
        let Some(closed) = client.channels.remove(&channel) else { return BTreeSet::new() };
        cx.metrics.channels_closed += 1;
        self.connections.audit.abandon(Some(ClientChannel { conn, channel }));
        for (number, consumer) in &closed.consumers {
            let id = ConsumerId { channel: reference, number: *number };
            self.forget_consumer(id, consumer, cx);
        }
        closed.queues.into_values().collect()
    }

    /// Called when an error has ended the channel. Its unsettled messages return to their queues. Earlier publishes and
    /// settlements are still carried out.
    pub(in crate::clients) fn channel_lost(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        self.streams.store_offsets(conn, channel, self.connections, self.commands, cluster);
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        if let Some(open) = client.channels.get_mut(&channel) {
            let (publishes, settles) = (std::mem::take(&mut open.publishes), std::mem::take(&mut open.settles));
            let failed = FailedChannel { publishes, settles, closing: open.closing };
            if !failed.is_quiet() {
                client.failed.insert(channel, failed);
            }
        }
        planted_bug!(KeptByFailedChannel => return);
        self.end_channel(conn, channel, cluster, cx);
    }
}
