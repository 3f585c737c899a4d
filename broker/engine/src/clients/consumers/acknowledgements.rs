//! Settles deliveries: sends acknowledgements and rejections to their queues, and requeues the messages of consumers
//! that end.

use holdfast_machines::ids::{ConsumerId, QueueId};
use holdfast_machines::queue::{Outcome, QueueCommand, Span};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::{ChannelId, Settle};

use crate::clients::consumers::ConsumerContext;
use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::command_waiters::Tracked;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::peer_protocol::raft_group_ids::group_of;

impl ConsumerContext<'_> {
    /// Requeues the messages of an ending channel that the client has never got. Must be called before the groups are
    /// told of the end. Otherwise, the groups would requeue these messages themselves, and count this towards the
    /// delivery limit.
    pub(crate) fn requeue_unseen(&mut self, conn: ConnId, channel: ChannelId, cluster: &mut Cluster) {
        let held = self.connections.take_held(conn, channel);
        let Some(client) = self.connections.connected.get(&conn) else { return };
        let Some(open) = client.channels.get(&channel) else { return };
        // Leave out auto-delete queues. The `Cancel` below would delete such a queue with its last consumer. The
        // consumer's unacknowledged messages return to the queue only later, when the group is told of the channel's
        // end. Those that then exceed the delivery limit would be lost instead of dead-lettered.
        let is_kept =
            |queue| cluster.metadata().and_then(|meta| meta.queue(queue)).is_some_and(|info| !info.auto_delete);
        // Include consumers that seem to have everything, because more messages may be on their way to them.
        let consumers = open.consumers.iter().map(|(number, it)| (it.group, it.queue, *number, it.last + 1));
        let got = open.getting.map(|(queue, group, number)| (group, queue, number, 1));
        let consumers: Vec<_> = consumers
            .chain(got)
            .filter(|(_, queue, ..)| is_kept(*queue))
            .map(|(group, queue, number, first)| (group, queue, client.consumer_id(channel, number), first))
            .filter(|(_, _, consumer, _)| !self.streams.has(consumer))
            .collect();
        let end = Tracked::End { conn, opened: open.opened };
        for (group, queue, consumer, first) in consumers {
            self.commands.notify_ended(group, QueueCommand::Cancel { queue, consumer }, end, cluster);
            let spans = vec![Span { first, last: u64::MAX }];
            let outcome = Outcome::Return;
            self.commands.notify_ended(group, QueueCommand::Settle { queue, consumer, spans, outcome }, end, cluster);
        }
        for (group, command) in held {
            self.commands.notify_ended(group, command, end, cluster);
        }
    }

    /// Called when a client acknowledges or returns deliveries.
    pub(crate) fn settle(&mut self, conn: ConnId, settle: Settle, cluster: &mut Cluster, cx: &mut Cx) {
        let channel = settle.channel;
        if let Some(client) = self.connections.connected.get_mut(&conn) {
            client.count_settled(&settle);
            if let Some(consumer) =
                client.channels.get_mut(&channel).and_then(|it| it.consumers.get_mut(&settle.consumer))
            {
                consumer.time_settlement(settle.last, cx);
            }
        }
        self.settle_in_group(conn, settle, cluster, cx);
        self.connections.record_settled(conn, &settle);
        self.consumers.raise_credits_of_limited(conn, channel, self.connections, self.commands, cluster, cx);
    }

    pub(super) fn settle_in_group(&mut self, conn: ConnId, settle: Settle, cluster: &mut Cluster, cx: &mut Cx) {
        let queue = QueueId(settle.queue);
        let known = match cluster.metadata() {
            Some(meta) => group_of(meta, queue),
            // Without a usable copy of the metadata, look up the queue's group in the channel's own list.
            None => self
                .connections
                .connected
                .get(&conn)
                .and_then(|client| client.channels.get(&settle.channel)?.queues.get(&queue).copied()),
        };
        let Some(group) = known else { return };
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        // This member does not read from a client that has published to full transient queues. This client frees
        // capacity in them by settling, so it is read again.
        client.waits_for.take_if(|full| *full == group);
        let consumer = client.consumer_id(settle.channel, settle.consumer);
        let is_of_link = client.forwarder.is_some();
        let Some(outcome) = queue_outcome(settle.outcome, is_of_link, cluster) else { return };
        if outcome == Outcome::Ack {
            let count = settle.last.saturating_sub(settle.first) + 1;
            client.endpoint.traffic.acknowledged.add(count, cx.wall_ms);
            cx.metrics.acknowledged += count;
            if settle.outcome == holdfast_session::Outcome::Ack
                && let Some(open) = client.channels.get_mut(&settle.channel)
            {
                let counts = open.traffic.deliveries();
                counts.acknowledged.add(count, cx.wall_ms);
                counts.of_queue(queue).acknowledged.add(count, cx.wall_ms);
            }
        }
        if self.streams.has(&consumer) {
            if outcome == Outcome::Ack {
                cx.stream_traffic
                    .entry(queue)
                    .or_default()
                    .acknowledged
                    .add(settle.last - settle.first + 1, cx.wall_ms);
            }
            return self.streams.reader_settled(consumer, &settle);
        }
        let span = Span { first: settle.first, last: settle.last };
        let merged =
            self.commands.sequences.get_mut(group).is_some_and(|sequence| {
                sequence.merge(|command| join_settles(command, queue, consumer, outcome, span))
            });
        if merged {
            return;
        }
        let Some(open) = client.channels.get_mut(&settle.channel) else { return };
        let number = open.settles.begin(1);
        let command = QueueCommand::Settle { queue, consumer, spans: vec![span], outcome };
        self.commands.track(group, command, 64, Tracked::Settle { conn, channel: settle.channel, number }, 0, cluster);
    }
}

impl Commands {
    /// Requeues a cancelled consumer's deliveries that have not reached this gateway, for example because the queue's
    /// leader died. Nobody else would ever settle them.
    pub(crate) fn requeue_missed(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        number: u32,
        last: u64,
        connections: &Connections,
        cluster: &mut Cluster,
    ) {
        let Some(client) = connections.connected.get(&conn) else { return };
        let id = client.consumer_id(channel, number);
        let Some(consumer) = client.channels.get(&channel).and_then(|open| open.consumers.get(&number)) else { return };
        if consumer.last < last {
            let (queue, group) = (consumer.queue, consumer.group);
            let spans = vec![Span { first: consumer.last + 1, last }];
            self.notify(group, QueueCommand::Settle { queue, consumer: id, spans, outcome: Outcome::Return }, cluster);
        }
    }
}

/// What a client's outcome means for the queue. `None` = the messages return when the channel ends, which counts.
fn queue_outcome(outcome: holdfast_session::Outcome, is_of_link: bool, cluster: &Cluster) -> Option<Outcome> {
    use holdfast_session::Outcome as Client;
    let behaviour = cluster.rabbitmq_behaviour();
    let has_findings = || cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::FINDINGS);
    Some(match outcome {
        Client::Ack | Client::Sent => Outcome::Ack,
        Client::Reject => Outcome::Reject,
        Client::Requeue | Client::Nack if is_of_link => Outcome::Return,
        Client::Delay { until_ms, has_failed } if behaviour.honours_delivery_time => {
            Outcome::Delay { until_ms, has_failed }
        }
        Client::Nack | Client::Release | Client::Detach if behaviour.counts_only_failures => Outcome::Release,
        Client::Requeue | Client::Nack | Client::Delay { has_failed: true, .. } => Outcome::Requeue,
        Client::Release | Client::Delay { has_failed: false, .. } if has_findings() => Outcome::Decline,
        Client::Return | Client::Release | Client::Delay { has_failed: false, .. } => Outcome::Return,
        Client::Detach => return None,
    })
}

/// Adds a span to an unsent settle command for the same queue, consumer and outcome.
fn join_settles(
    command: &mut QueueCommand,
    queue: QueueId,
    consumer: ConsumerId,
    outcome: Outcome,
    span: Span,
) -> bool {
    let QueueCommand::Settle { queue: in_queue, consumer: of, spans, outcome: so } = command else { return false };
    if *in_queue != queue || *of != consumer || *so != outcome || spans.len() >= 1024 {
        return false;
    }
    match spans.last_mut() {
        Some(last) if last.last + 1 == span.first => last.last = span.last,
        _ => spans.push(span),
    }
    true
}
