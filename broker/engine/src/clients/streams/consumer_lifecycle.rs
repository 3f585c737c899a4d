//! The lifecycle of a stream consumer: its start, deliveries, acknowledgements and cancellation.
//!
//! A stream consumer is also one of its channel's [`Consumer`]s, so that time limits, counts and reports need no second
//! path. But no queue sends it anything, and it asks for no credit.

use holdfast_kafka::records::amqp_conversion::{Audience, with_key_and_timestamp};
use holdfast_kafka::topics::topic_of;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{ChannelRef, ConsumerId, MessageRef, QueueId, SessionId};
use holdfast_machines::planted_bug;
use holdfast_machines::queue::{Delivery, QueueCommand};
use holdfast_session::{ChannelId, Refusal, Reply, Settle};

use super::StreamReaderId;
use super::consume_arguments::{StreamConsumeOptions, Subscription};
use super::cursors::{Cursor, ReadBudget};
use super::named_consumers::{DeliveryAttempt, NamedReader, Role};
use super::read_cache::CachedRecord;
use crate::clients::connections::ClientChannel;
use crate::clients::consumers::link_credit::read_up_to;
use crate::clients::consumers::{Consumer, place_of};
use crate::clients::quotas::reads;
use crate::clients::{Commands, Connections, Consumers, Streams};
use crate::cluster::Cluster;
use crate::command_waiters::{Continuation, Waiter};
use crate::cx::Cx;
use crate::io::ConnId;
use crate::peer_protocol::stream_reads::StreamId;

#[derive(Debug)]
pub(super) struct Reader {
    pub stream: StreamId,
    /// `None` until the leader has told where the reader begins. The client's `basic.consume` is unanswered until then.
    pub cursor: Option<Cursor>,
    pub named: Option<Box<NamedReader>>,
    prefetch: u64,
    /// The number of the last delivery.
    last: u64,
    unsettled: u64,
    pub is_cancelled: bool,
}

impl Reader {
    pub(super) fn keeps_records(&self) -> bool {
        self.unsettled > 0 || self.has_requeued()
    }

    pub(super) fn unsettled_deliveries(&self) -> usize {
        self.unsettled as usize
    }

    fn has_requeued(&self) -> bool {
        self.named.as_ref().is_some_and(|named| named.next_requeued().is_some())
    }

    /// The cursor, unless the reader is cancelled or it is not its turn.
    pub(super) fn moving_cursor(&self) -> Option<&Cursor> {
        let is_active = self.named.as_ref().is_none_or(|named| named.role == Role::Active);
        self.cursor.as_ref().filter(|_| is_active && !self.is_cancelled)
    }
}

/// The topic of a stream that was made or configured for Kafka clients. The messages of other streams stay as they are.
fn kafka_topic(StreamId { queue, .. }: StreamId, cluster: &Cluster) -> Option<String> {
    let meta = cluster.metadata()?;
    let is_for_kafka = meta.queue(queue)?.kafka_topic().is_some() || !meta.topic_settings(queue).values.is_empty();
    if is_for_kafka { topic_of(meta, queue).map(str::to_owned) } else { None }
}

fn consumers_of(first: ChannelRef, last: ChannelRef) -> (ConsumerId, ConsumerId) {
    (ConsumerId { channel: first, number: 0 }, ConsumerId { channel: last, number: u32::MAX })
}

/// A reader that can take messages now, and how many.
struct ReadyReader {
    id: ConsumerId,
    budget: ReadBudget,
}

impl Streams {
    /// Begins a consumer of a stream. The client is answered when the leader has told where it begins, so that `next`
    /// leaves out nothing that is published after the answer.
    pub(in crate::clients) fn read_stream(
        &mut self,
        consumer: Consumer,
        subscription: &Subscription<'_>,
        connections: &mut Connections,
        consumers: &mut Consumers,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        let id = subscription.id;
        let StreamConsumeOptions { start, filter, name } = subscription.check(cluster.time.best_time_ms(cx))?;
        let ((conn, channel), stream) = (place_of(&id), StreamId { group: consumer.group, queue: consumer.queue });
        if connections.connected.get(&conn).is_none_or(|client| !client.channels.contains_key(&channel)) {
            return Ok(());
        }
        consumers.add_consumer(ClientChannel { conn, channel }, id.number, consumer, connections, cluster, cx);
        let (named, prefetch) = (name.map(|name| Box::new(NamedReader::new(name))), u64::from(subscription.prefetch));
        planted_bug!(ReaderPrefetchIgnored => let prefetch = prefetch + 1);
        let reader = Reader { stream, cursor: None, named, prefetch, last: 0, unsettled: 0, is_cancelled: false };
        self.readers.insert(id, reader);
        self.source.enter(StreamReaderId::Consumer(id), stream, start, filter, cluster, cx);
        Ok(())
    }

    pub(super) fn reader_located(
        &mut self,
        id: ConsumerId,
        cursor: Cursor,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        let Some(reader) = self.readers.get_mut(&id) else { return };
        let ((conn, channel), StreamId { group, queue }, start) = (place_of(&id), reader.stream, cursor.next);
        let passes_on = connections
            .connected
            .get(&conn)
            .is_some_and(|it| it.forwarder.is_some() || it.endpoint.caller.moving().is_some());
        let audience = if passes_on { Audience::Link } else { Audience::Application };
        reader.cursor = Some(Cursor { audience, ..cursor });
        let Some(named) = &reader.named else {
            connections.consumer_subscribed(conn, channel, id.number);
            return connections.reply_now(conn, channel, Reply::Done, cx);
        };
        let name = named.name.clone();
        let command = match self.memory.admits(&name, reader.stream, cluster, cx) {
            true => QueueCommand::JoinStream { queue, consumer: id, name, start },
            false => QueueCommand::ResumeName { queue, consumer: id, name },
        };
        let name = cluster.metadata().and_then(|meta| meta.queue(queue)).map(|info| info.name.to_string());
        let then = Continuation::Consume { name: name.unwrap_or_default(), consumer: id.number };
        commands.ask(group, command, Waiter::Call { conn, channel, continuation: then }, cluster);
    }

    /// Gives a reader some messages, or ends what it has finished.
    pub(super) fn serve_reader(
        &mut self,
        id: ConsumerId,
        connections: &mut Connections,
        commands: &mut Commands,
        consumers: &mut Consumers,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let Some(reader) = self.readers.get(&id) else { return };
        if let Some(cursor) = &reader.cursor {
            read_up_to(id, cursor.next, connections, cluster);
        }
        match reader.named.as_ref().map_or(Role::Active, |named| named.role) {
            _ if reader.is_cancelled && reader.unsettled == 0 => {
                self.end_cancelled_reader(id, connections, commands, cluster)
            }
            Role::GivingWay if reader.unsettled == 0 => self.store_offset(id, true, connections, commands, cluster),
            Role::Active
                if !reader.is_cancelled && reader.unsettled < reader.prefetch && !connections.is_closing(&id) =>
            {
                let (stream, free) = (reader.stream, reader.prefetch - reader.unsettled);
                // Redeliveries need records too. One at a time lets the client settle what it has requeued.
                let has_memory = (reader.has_requeued() && reader.unsettled == 0)
                    || !self.memory.over_budget.contains(&place_of(&id).0);
                match budget_of(&id, free, connections, cx)
                    .filter(|_| has_memory && cluster.freshness.lease_fresh_for(stream.group, cx))
                {
                    Some(budget) => {
                        self.deliver_next(ReadyReader { id, budget }, connections, commands, consumers, cluster, cx)
                    }
                    None => self.source.ready_readers.stall(StreamReaderId::Consumer(id)),
                }
            }
            _ => {}
        }
    }

    fn deliver_next(
        &mut self,
        ReadyReader { id, budget }: ReadyReader,
        connections: &mut Connections,
        commands: &mut Commands,
        consumers: &mut Consumers,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let (who, supply) = (StreamReaderId::Consumer(id), &mut self.source);
        let Some(reader) = self.readers.get_mut(&id) else { return };
        let Some(cursor) = &mut reader.cursor else { return };
        let requeued = reader.named.as_ref().and_then(|named| named.next_requeued());
        let topic = (cursor.audience == Audience::Link).then(|| kafka_topic(cursor.stream, cluster)).flatten();
        let stamped = |cached: &mut CachedRecord| {
            let message = match &topic {
                Some(topic) => with_key_and_timestamp(cached.stamped(), topic, cached.record.arrived_ms),
                None => cached.stamped(),
            };
            (cached.record.offset, message)
        };
        let taken = match requeued {
            None => supply.take(who, cursor, budget, stamped, cluster, cx),
            Some(DeliveryAttempt { offset, .. }) => {
                let mut back = Cursor { next: offset, ..cursor.clone() };
                supply.take(who, &mut back, ReadBudget { messages: 1, ..budget }, stamped, cluster, cx)
            }
        };
        let Some(mut messages) = taken else { return };
        supply.ready_readers.wake(who);
        if let (Some(DeliveryAttempt { offset, .. }), Some(named)) = (requeued, &mut reader.named) {
            named.forget_requeued(offset);
            // Retention may have taken the message.
            messages.retain(|(found, _)| *found == offset);
        }
        let (queue, first) = (reader.stream.queue, reader.last + 1);
        let returns = requeued.map_or(0, |attempt| attempt.returns);
        reader.last += messages.len() as u64;
        reader.unsettled += messages.len() as u64;
        cx.stream_traffic.entry(queue).or_default().count_deliveries(messages.len() as u64, returns > 0, cx.wall_ms);
        if let Some(named) = &mut reader.named {
            for (number, (offset, _)) in (first..).zip(&messages) {
                named.delivered(number, DeliveryAttempt { offset: *offset, returns });
            }
        }
        for (number, (offset, content)) in (first..).zip(messages) {
            let (message, size) = (MessageRef { index: offset, sub: 0 }, size_of_content(&content));
            let delivery = Delivery {
                queue,
                consumer: id,
                number,
                message,
                size,
                delivery_count: returns,
                was_only_released: false,
                releases: 0,
            };
            reads::charge_read(reads::Reader::StreamConsumer(id), size.into(), connections);
            consumers.hand_over(delivery, content, connections, commands, cluster, cx);
        }
    }

    /// Called when a client has settled deliveries of a stream.
    pub(in crate::clients) fn reader_settled(&mut self, id: ConsumerId, settle: &Settle) {
        let Some(reader) = self.readers.get_mut(&id) else { return };
        reader.unsettled = reader.unsettled.saturating_sub(settle.last - settle.first + 1);
        self.source.ready_readers.wake(StreamReaderId::Consumer(id));
        if let Some(named) = &mut reader.named {
            named.settled(settle);
        }
    }

    pub(in crate::clients) fn wake_reader(&mut self, id: ConsumerId) {
        self.source.ready_readers.wake(StreamReaderId::Consumer(id));
    }

    /// Called when a client's socket has accepted bytes.
    pub(in crate::clients) fn wake_readers_of(&mut self, session: SessionId) {
        let first = ChannelRef { session, channel: 0, generation: 0 };
        let (first, last) = consumers_of(first, ChannelRef { session, channel: u16::MAX, generation: u32::MAX });
        self.source.ready_readers.wake_stalled(StreamReaderId::Consumer(first)..=StreamReaderId::Consumer(last));
    }

    /// Called when any consumer has ended. A named one keeps its turn until its client has settled its deliveries.
    pub(in crate::clients) fn reader_cancelled(&mut self, id: ConsumerId, connections: &mut Connections, cx: &Cx) {
        let Some(reader) = self.readers.get_mut(&id) else { return };
        reader.is_cancelled = true;
        self.source.leave(StreamReaderId::Consumer(id), reader.stream);
        self.source.ready_readers.wake(StreamReaderId::Consumer(id));
        let (conn, channel) = place_of(&id);
        let is_open = connections.connected.get(&conn).is_some_and(|client| !client.session.has_failed(channel));
        // The stream was deleted, or the client has closed the channel. The session first needs the answer.
        if reader.cursor.is_none() && is_open {
            connections.reply_now(conn, channel, Reply::Done, cx);
        }
    }

    fn end_cancelled_reader(
        &mut self,
        id: ConsumerId,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
    ) {
        self.store_offset(id, false, connections, commands, cluster);
        let Some(Reader { stream, named: Some(_), .. }) = self.readers.remove(&id) else { return };
        if commands.sequences.contains(stream.group) {
            commands.notify(stream.group, QueueCommand::Cancel { queue: stream.queue, consumer: id }, cluster);
        }
    }

    pub(super) fn readers_of(&self, conn: ConnId, channel: ChannelId, connections: &Connections) -> Vec<ConsumerId> {
        let Some(client) = connections.connected.get(&conn).filter(|_| !self.readers.is_empty()) else {
            return Vec::new();
        };
        let (first, last) = consumers_of(client.channel_ref(channel), client.channel_ref(channel));
        self.readers.range(first..=last).map(|(id, _)| *id).collect()
    }

    /// Called before the groups are told that a channel has ended, which ends its named consumers there.
    pub(in crate::clients) fn end_readers(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
    ) {
        for id in self.readers_of(conn, channel, connections) {
            self.store_offset(id, false, connections, commands, cluster);
            self.forget(id);
        }
    }
}

/// What the client can get now, of `free` messages that the consumer's prefetch allows.
fn budget_of(id: &ConsumerId, free: u64, connections: &mut Connections, cx: &Cx) -> Option<ReadBudget> {
    let (conn, channel) = place_of(id);
    let client = connections.connected.get(&conn)?;
    let consumer @ Consumer { is_subscribed, grant, .. } = client.channels.get(&channel)?.consumers.get(&id.number)?;
    let free = grant.as_ref().map_or(free, |grant| grant.left().min(free));
    let messages = client.session.channel_capacity(channel).map_or(free, |shared| shared.min(free));
    let bytes = connections.flow.budget_for(client.backlog(), &cx.config.budgets);
    if !is_subscribed || messages == 0 || bytes == 0 {
        return None;
    }
    let allowed =
        connections.reads.allowance(reads::Reader::StreamConsumer(*id), &client.endpoint, consumer.message_bytes());
    (allowed > 0).then_some(ReadBudget { messages, bytes: bytes.min(allowed) })
}

impl Streams {
    fn forget(&mut self, id: ConsumerId) {
        if let Some(reader) = self.readers.remove(&id) {
            self.source.leave(StreamReaderId::Consumer(id), reader.stream);
        }
    }

    /// Forgets the readers of a deleted stream, or all if this boot has ended.
    pub(in crate::clients) fn forget_readers(&mut self, of: Option<QueueId>) {
        let ended = self.readers.iter().filter(|(_, reader)| of.is_none_or(|queue| reader.stream.queue == queue));
        for id in ended.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.forget(id);
        }
    }
}

fn size_of_content(message: &Message) -> u32 {
    u32::try_from(message.properties.len() + message.body.len()).unwrap_or(u32::MAX)
}
