//! Delivers messages to consumers, with credit-based flow control.
//!
//! A consumer's credit is the number of messages that the queue may still send to it ([`QueueCommand::Credit`]).
//!
//! | file | holds |
//! |---|---|
//! | `consume_cancel_get`, `acknowledgements`, `cancellation` | the life of a consumer |
//! | `consumer_rules` | selectors, JMS groups and exclusive consumers |
//! | `ack_waits` | finds fast consumers that wait for their acknowledgements |
//! | `unacked_count` | how much each channel holds |
//! | `delivery_count_headers` | the counts that a redelivery shows |
//! | `queue_browser` | pages of messages that stay in their queue |
//! | `link_credit` | credit from the client, and drains |
//! | `credit_under_quota` | how much credit a quota of bytes read allows |
//! | `local_replica_reads` | deliveries whose messages come from this member's own replica |
//! | `shared_prefetch`, `ack_timeouts` | consumers that share a prefetch, or must acknowledge in time |
//! | `planted_bugs` | bugs for the simulator to find |

pub(crate) mod ack_timeouts;
mod ack_waits;
mod acknowledgements;
mod cancellation;
mod consume_cancel_get;
mod consumer_rules;
pub(super) mod credit_under_quota;
mod delivery_count_headers;
pub(super) mod link_credit;
pub(crate) mod local_replica_reads;
#[cfg(feature = "mutants")]
mod planted_bugs;
pub(super) mod queue_browser;
pub(super) mod shared_prefetch;
pub(super) mod unacked_count;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, ShortStr};
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{ChannelRef, ConsumerId, QueueId, RaftGroupId};
use holdfast_machines::planted_bug;
use holdfast_machines::queue::{Delivery, QueueCommand, QueueEffect, Span, with_original_key};
use holdfast_machines::time::{Duration, Instant};
use holdfast_session::{ChannelId, QueuePosition};

use crate::amqp::routing_headers::detached;
use crate::clients::adapters::amqp1_text_bodies::with_plain_text;
use crate::clients::adapters::shovel_deduplication::ConsumerMarks;
use crate::clients::connections::ClientChannel;
use crate::clients::connections::deadline_queue::DeadlineQueue;
use crate::clients::connections::session_state::{Channel, Client};
use crate::clients::consumers::ack_timeouts::{AckTimeout, UnackedHolders};
use crate::clients::consumers::delivery_count_headers::with_counts;
use crate::clients::consumers::link_credit::{CreditGrant, continue_drain};
use crate::clients::quotas::reads::{Reader, charge_read};
use crate::clients::{Commands, Connections, Streams};
use crate::cluster::Cluster;
use crate::cluster::command_sequence::Attachment;
use crate::cluster::network::peer_message::{GatewayEffect, PeerMessage};
use crate::cx::Cx;
use crate::io::ConnId;

/// Consumers with a prefetch of at most this have no other credit limit.
const SMALL_PREFETCH: u16 = 64;
/// The first credit of all other consumers. Their later credit depends on the size of their messages.
const FIRST_CREDIT: u64 = 64;
/// The most messages and bytes that may be under way to one consumer.
const CREDIT_WINDOW: u64 = 1000;
const CREDIT_BYTES: u64 = 8 << 20;
/// While more bytes wait for a client's socket, its consumers get no more credit.
pub(crate) const BACKLOG_BYTES: u64 = 1 << 20;
/// A body of at least this size is sent as a slice of its frame, without a copy. The slice keeps the whole frame in
/// memory.
const SLICED_BYTES: u32 = 16 << 10;
/// A message that must wait for its client is copied if it is at most this large. Without the copy, it would keep its
/// whole frame in memory, which may be much larger.
const COPIED_BYTES: u32 = 1 << 20;
/// Deliveries for which a client had no capacity are requested for at most this many of its consumers at the same time.
const FED_AT_ONCE: usize = 4;
/// After this time, missed deliveries are requested again.
const ASK_AGAIN: Duration = Duration::from_millis(500);
/// Reports leave out a consumer's arguments if they are larger.
const KEPT_ARGUMENTS_BYTES: usize = 1 << 10;

#[derive(Debug)]
pub(crate) struct Consumer {
    pub(crate) queue: QueueId,
    pub(crate) group: RaftGroupId,
    /// The number of the last delivery that reached the session.
    pub(super) last: u64,
    /// The highest number that the group is known to have sent.
    known_last: u64,
    /// The group may send deliveries up to this number; `u64::MAX` if only the prefetch limits them.
    pub(super) credit_to: u64,
    /// Present if the client grants credit itself.
    pub(super) grant: Option<Box<CreditGrant>>,
    pub(crate) no_ack: bool,
    /// `None` if acknowledgements do not limit its deliveries.
    prefetch: Option<NonZeroU16>,
    settle_timer: ack_waits::SettleTimer,
    /// When missed deliveries were last requested.
    asked: Option<Instant>,
    /// The running mean of the deliveries' sizes.
    mean_bytes: u64,
    last_bytes: u32,
    /// Whether the group has accepted the subscription. The client must be told so before it gets deliveries.
    /// Deliveries that arrive here too early are dropped and requested again later.
    pub(crate) is_subscribed: bool,
    /// `x-cancel-on-ha-failover`: the consumer ends when its queue has a new leader.
    pub(crate) ends_with_leader: bool,
    /// The consumer's `x-consumer-timeout`. Without it, the queue's time limit applies.
    pub(crate) own_timeout_ms: Option<u64>,
    /// `None` if the client does not acknowledge.
    pub(crate) timeout: Option<AckTimeout>,
    /// The arguments of `basic.consume`, for reports; `None` if they are too large.
    pub(crate) arguments: Option<FieldTable>,
    /// Present if the consumer is a link that has asked for marks.
    pub(super) marking: Option<Box<ConsumerMarks>>,
    /// It is a link, which may replace routing keys, and these name the groups of its queue.
    notes_keys: bool,
    /// It is exclusive or may own JMS groups, so some messages wait for it even while it has no credit.
    reserves_messages: bool,
}

impl Consumer {
    pub(crate) fn new(queue: QueueId, group: RaftGroupId, credit_to: u64, no_ack: bool) -> Self {
        Self {
            queue,
            group,
            last: 0,
            known_last: 0,
            credit_to,
            grant: None,
            no_ack,
            prefetch: None,
            settle_timer: ack_waits::SettleTimer::default(),
            asked: None,
            mean_bytes: 0,
            last_bytes: 0,
            is_subscribed: false,
            ends_with_leader: false,
            own_timeout_ms: None,
            timeout: None,
            arguments: None,
            marking: None,
            notes_keys: false,
            reserves_messages: false,
        }
    }

    pub(crate) fn keep_arguments(&mut self, arguments: &FieldTable) {
        // A copy, since the arguments are a slice of all bytes that were read with them.
        let kept = Some(arguments.as_bytes()).filter(|bytes| bytes.len() <= KEPT_ARGUMENTS_BYTES);
        self.arguments = kept.and_then(|bytes| FieldTable::parse(Bytes::copy_from_slice(bytes)).ok());
    }

    /// How many deliveries may be under way.
    pub(super) fn window(&self) -> u64 {
        let window = (CREDIT_BYTES / self.mean_bytes.max(1)).clamp(2, CREDIT_WINDOW);
        self.grant
            .as_ref()
            .map_or(window, |grant| grant.left().min(if grant.used == 0 { FIRST_CREDIT } else { window }))
    }

    fn is_draining(&self) -> bool {
        self.grant.as_deref().is_some_and(CreditGrant::is_draining)
    }

    /// Returns the last delivery number that new credit allows. `None` if only the prefetch limits this consumer, if
    /// there is no capacity, or if the credit left is more than half of what may be under way now.
    ///
    /// `capacity` is the free part of a prefetch that the channel's consumers share (`basic.qos` with global=true). It
    /// limits the credit, because surplus messages would be kept from other consumers.
    pub(crate) fn next_credit(&self, capacity: Option<u64>) -> Option<u64> {
        planted_bug!(CreditForgotten => let capacity = Some(0));
        if self.credit_to == u64::MAX || self.is_draining() {
            return None;
        }
        let window = match capacity {
            Some(0) => 0,
            Some(capacity) if !self.no_ack => capacity.min(self.window()),
            _ => self.window(),
        };
        let (left, up_to) = (self.credit_to.saturating_sub(self.last), self.last + window);
        (left <= window / 2 && up_to > self.credit_to).then_some(up_to)
    }

    /// Gives up the remaining credit, and the deliveries that have not reached the session. Returns whether there was
    /// any credit, and the numbers of these deliveries.
    pub(crate) fn release_credit(&mut self) -> (bool, Option<Span>) {
        let missed = (self.last < self.known_last).then_some(Span { first: self.last + 1, last: self.known_last });
        (self.last, self.asked) = (self.last.max(self.known_last), None);
        let had_credit = self.credit_to > self.last;
        self.credit_to = self.last;
        (had_credit, missed)
    }
}

/// The credit with which a consumer begins. `capacity` is the free part of a prefetch that the channel's consumers
/// share.
pub(crate) fn initial_credit(prefetch: u16, no_ack: bool, capacity: Option<u64>) -> u64 {
    let credit = if no_ack || prefetch == 0 || prefetch > SMALL_PREFETCH { FIRST_CREDIT } else { u64::MAX };
    capacity.filter(|_| !no_ack).map_or(credit, |capacity| credit.min(capacity))
}

/// The consumers of this member's clients, by queue and by group.
#[derive(Default)]
pub(crate) struct Consumers {
    pub(super) holders: UnackedHolders,
    by_queue: BTreeMap<QueueId, BTreeSet<ConsumerId>>,
    in_group: BTreeMap<RaftGroupId, BTreeSet<ConsumerId>>,
    /// Consumers that have missed deliveries.
    behind: BTreeSet<ConsumerId>,
    ack_waits: ack_waits::AckWaits,
    /// Consumers that must acknowledge in time, by the earliest time at which they can be late.
    pub(super) timed: DeadlineQueue<ConsumerId>,
}

/// What it takes to begin, settle and end consumers, which read either a queue or a stream.
pub(crate) struct ConsumerContext<'a> {
    pub(super) connections: &'a mut Connections,
    pub(super) commands: &'a mut Commands,
    pub(super) consumers: &'a mut Consumers,
    pub(super) streams: &'a mut Streams,
}

/// Identifies a consumer to its queue's leader.
#[derive(Clone, Copy)]
pub(crate) struct ConsumerAddress {
    pub(crate) group: RaftGroupId,
    pub(crate) queue: QueueId,
    pub(crate) id: ConsumerId,
}

/// A delivery from a queue's Raft group, with its message.
pub(crate) struct IncomingDelivery {
    pub(crate) group: RaftGroupId,
    pub(crate) delivery: Delivery,
    pub(crate) content: Message,
}

/// A leader's response to a request for missed deliveries.
pub(crate) struct MissedDeliveries {
    /// The response is complete up to this delivery number.
    pub(crate) through: u64,
    pub(crate) deliveries: Vec<GatewayEffect>,
}

impl Consumers {
    pub(crate) fn add_consumer(
        &mut self,
        ClientChannel { conn, channel }: ClientChannel,
        number: u32,
        consumer: Consumer,
        connections: &mut Connections,
        cluster: &Cluster,
        cx: &mut Cx,
    ) {
        let (queue, group) = (consumer.queue, consumer.group);
        let Some(client) = connections.connected.get_mut(&conn) else { return };
        let id = client.consumer_id(channel, number);
        let Some(open) = client.channels.get_mut(&channel) else { return };
        open.consumers.insert(number, consumer);
        self.set_timeout(&id, connections, cluster);
        self.by_queue.entry(queue).or_default().insert(id);
        self.in_group.entry(group).or_default().insert(id);
        cx.metrics.consumers += 1;
        connections.record_source_queue(conn, channel, queue, group, cluster);
    }

    pub(super) fn forget_all(&mut self) {
        *self = Self { holders: std::mem::take(&mut self.holders), ..Self::default() };
    }

    pub(crate) fn consumes_from(&self, group: RaftGroupId) -> bool {
        self.in_group.contains_key(&group)
    }

    pub(crate) fn consumed_queues(&self) -> Vec<QueueId> {
        self.by_queue.keys().copied().collect()
    }

    /// Passes a delivery to its consumer. Repeated deliveries are dropped, and missing ones are requested.
    pub(crate) fn deliver(
        &mut self,
        IncomingDelivery { group, delivery, content }: IncomingDelivery,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if connections.is_closing(&delivery.consumer) {
            return;
        }
        let Some(consumer) = connections.consumer_mut(&delivery.consumer, cluster) else { return };
        consumer.known_last = consumer.known_last.max(delivery.number);
        if delivery.number <= consumer.last {
            return;
        }
        if delivery.number != consumer.last + 1 || !consumer.is_subscribed {
            let address = ConsumerAddress { group, queue: delivery.queue, id: delivery.consumer };
            return self.ask_missed(address, connections, commands, cluster, cx);
        }
        if !cluster.freshness.lease_fresh_for(group, cx) {
            // Leave the delivery for later. Without a fresh lease, this boot may have been declared ended, for example
            // while the process was paused. Another consumer may then have got the message.
            self.behind.insert(delivery.consumer);
            return;
        }
        if !has_capacity_for(&delivery, connections, cx) {
            return connections.mark_starved(place_of(&delivery.consumer).0);
        }
        self.hand_over_from_queue(delivery, content, connections, commands, cluster, cx);
    }

    fn hand_over_from_queue(
        &mut self,
        delivery: Delivery,
        content: Message,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        charge_read(Reader::QueueConsumer(delivery.consumer), delivery.size.into(), connections);
        self.hand_over(delivery, content, connections, commands, cluster, cx);
    }

    pub(super) fn hand_over(
        &mut self,
        delivery: Delivery,
        content: Message,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let Some(consumer) = connections.consumer_mut(&delivery.consumer, cluster) else { return };
        consumer.last = delivery.number;
        consumer.time_last_delivery(cx.now);
        consumer.grant.iter_mut().for_each(|grant| grant.used += 1);
        let is_draining = consumer.is_draining();
        consumer.mean_bytes = (consumer.mean_bytes * 7 + u64::from(delivery.size)) / 8;
        consumer.last_bytes = delivery.size;
        let (wants_credit, wants_marks) = (consumer.next_credit(None).is_some(), consumer.marking.is_some());
        let content = if consumer.notes_keys { with_original_key(content) } else { content };
        let counts = &mut cx.metrics.deliveries;
        let (no_ack, is_again) = (consumer.no_ack, u64::from(delivery.redelivered()));
        *if no_ack { &mut counts.consumed_unacked } else { &mut counts.consumed_acked } += 1;
        counts.redelivered += is_again;
        let (conn, channel) = place_of(&delivery.consumer);
        connections.flow.delivered(u64::from(delivery.size), &cx.config.budgets);
        commands.trace_delivery(ClientChannel { conn, channel }, &delivery, &content, connections, cluster, cx);
        let Some(client) = connections.connected.get_mut(&conn) else { return };
        client.time_delivery(&delivery, cx.now);
        client.count_delivered(channel, &delivery);
        let content = if wants_marks { client.with_mark(content, &delivery, cluster, cx) } else { content };
        let content = client.to_keep(channel, delivery.size, content);
        client.session.set_time(cx.now.0);
        let converted = session_delivery(&delivery, content, client, cluster);
        client.session.deliver(channel, delivery.consumer.number, converted);
        client.endpoint.count_deliveries(1, cx);
        if let Some(open) = client.channels.get_mut(&channel) {
            let counts = open.traffic.deliveries();
            let consumed = if no_ack { &mut counts.consumed_unacked } else { &mut counts.consumed_acked };
            consumed.add(1, cx.wall_ms);
            counts.count_from(delivery.queue, is_again, cx.wall_ms);
        }
        connections.touched.insert(conn);
        if is_draining {
            return continue_drain(delivery.consumer, connections, commands, cluster);
        }
        if wants_credit {
            client.wants_credit = true;
            self.raise_credits(conn, connections, commands, cluster, cx);
        }
    }

    /// Gives new credit to consumers that need it, unless the client's socket is too far behind.
    pub(crate) fn raise_credits(
        &mut self,
        conn: ConnId,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if connections.connected.get(&conn).is_some_and(|client| client.starved) {
            self.feed(conn, connections, commands, cluster, cx);
        }
        let Some(client) = connections.connected.get_mut(&conn) else { return };
        if !client.wants_credit || client.backlog() >= BACKLOG_BYTES {
            return;
        }
        client.wants_credit = false;
        let (session, now) = (client.id, cx.now);
        let mut credits = Vec::new();
        for (channel, open) in client.channels.iter_mut().filter(|(_, open)| !open.closing) {
            let capacity = client.session.channel_capacity(*channel);
            for (number, consumer) in &mut open.consumers {
                if !consumer.no_ack && !open.sharing.is_next_for_credit(*number, now) {
                    continue;
                }
                let Some(wanted) = consumer.next_credit(capacity) else { continue };
                let channel = ChannelRef { session, channel: channel.number, generation: channel.generation };
                let id = ConsumerId { channel, number: *number };
                if let Some(credit_to) =
                    consumer.credit_within_quota(id, wanted, &client.endpoint, &mut connections.reads)
                {
                    consumer.credit_to = credit_to;
                    credits.push((consumer.group, consumer.queue, id, consumer.credit_to));
                }
            }
            if capacity != Some(0) {
                open.sharing.advance_round_robin(now);
            }
        }
        for (group, queue, consumer, up_to) in credits {
            commands.notify(group, QueueCommand::Credit { queue, consumer, up_to }, cluster);
        }
    }

    /// Requests the deliveries for which the client had no capacity, once it has read most of the earlier ones. Each
    /// answer may be large, so only a few consumers are served at a time.
    fn feed(
        &mut self,
        conn: ConnId,
        connections: &mut Connections,
        commands: &Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let wants = connections.wants_deliveries(conn, cx);
        let now = cx.now;
        let Some(client) = connections.connected.get_mut(&conn) else { return };
        if !wants || client.backlog() >= BACKLOG_BYTES {
            return;
        }
        let session = client.id;
        let (mut behind, mut is_any_full) = (Vec::new(), false);
        for (channel, open) in client.channels.iter().filter(|(_, open)| !open.closing) {
            let behind_here = open.consumers.iter().filter(|(_, consumer)| {
                let is_behind = consumer.last < consumer.known_last;
                let is_full = is_behind && client.is_full(*channel);
                is_any_full |= is_full;
                is_behind && !is_full
            });
            behind.extend(behind_here.map(|(number, consumer)| {
                let channel = ChannelRef { session, channel: channel.number, generation: channel.generation };
                let asked = consumer.asked.is_some_and(|at| now.since(at) < ASK_AGAIN);
                (asked, consumer.group, consumer.queue, ConsumerId { channel, number: *number })
            }));
        }
        client.starved = is_any_full || !behind.is_empty();
        // Queues without a leader do not answer, and would delay the requests of other consumers.
        behind.retain(|(_, group, ..)| !commands.waits_for_leader(*group, cluster));
        let under_way = behind.iter().filter(|(asked, ..)| *asked).count();
        let next: Vec<_> = behind.into_iter().filter(|(asked, ..)| !asked).collect();
        for (_, group, queue, consumer) in next.into_iter().take(FED_AT_ONCE.saturating_sub(under_way)) {
            self.ask_missed(ConsumerAddress { group, queue, id: consumer }, connections, commands, cluster, cx);
        }
    }

    /// Called when the leader reports the last delivery that it has sent to a consumer.
    pub(crate) fn consumer_at(
        &mut self,
        address: ConsumerAddress,
        last: u64,
        connections: &mut Connections,
        commands: &Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let ConsumerAddress { group, id, .. } = address;
        // The report may come from a new leader, which has not got the last request. Forget that request, so that it is
        // repeated.
        let attached =
            commands.sequences.get(group).is_some_and(|sequence| sequence.attachment() == Attachment::Attached);
        let Some(consumer) = connections.consumer_mut(&id, cluster) else { return };
        consumer.known_last = consumer.known_last.max(last);
        if !attached {
            consumer.asked = None;
        }
        if consumer.last < last {
            self.ask_missed(address, connections, commands, cluster, cx);
        }
    }

    /// Requests missed deliveries, unless they are under way or the client has no capacity.
    fn ask_missed(
        &mut self,
        ConsumerAddress { group, queue, id }: ConsumerAddress,
        connections: &mut Connections,
        commands: &Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let now = cx.now;
        let (conn, _) = place_of(&id);
        if !cluster.freshness.lease_fresh_for(group, cx)
            || connections.consumer_mut(&id, cluster).is_some_and(|consumer| !consumer.is_subscribed)
        {
            self.behind.insert(id);
            return;
        }
        if !connections.wants_deliveries(conn, cx) || is_full(&id, connections) {
            return connections.mark_starved(conn);
        }
        let Some(consumer) = connections.consumer_mut(&id, cluster) else { return };
        if consumer.asked.is_some_and(|at| now.since(at) < ASK_AGAIN) {
            return;
        }
        consumer.asked = Some(now);
        let after = consumer.last;
        self.behind.insert(id);
        let leader = commands.sequences.get(group).and_then(|sequence| sequence.leader());
        if let Some((leader, _)) = leader {
            cluster.network.send_or_take(
                leader,
                PeerMessage::DeliveriesAfter { group, queue, consumer: id, after },
                cx,
            );
        }
    }

    /// Repeats requests for deliveries that have not arrived.
    pub(crate) fn tick_consumers(
        &mut self,
        connections: &mut Connections,
        commands: &Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        for id in self.behind.clone() {
            match connections.consumer_mut(&id, cluster).filter(|consumer| consumer.last < consumer.known_last) {
                Some(consumer) => {
                    let (group, queue) = (consumer.group, consumer.queue);
                    self.ask_missed(ConsumerAddress { group, queue, id }, connections, commands, cluster, cx);
                }
                None => {
                    self.behind.remove(&id);
                }
            }
        }
    }

    /// Handles the answer to a request for missed deliveries. The answer is complete up to the number `through`.
    pub(crate) fn outstanding(
        &mut self,
        address: ConsumerAddress,
        MissedDeliveries { through, deliveries }: MissedDeliveries,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let ConsumerAddress { group, id, .. } = address;
        let (conn, _) = place_of(&id);
        if connections.is_closing(&id) {
            return;
        }
        if !cluster.freshness.lease_fresh_for(group, cx) {
            if let Some(consumer) = connections.consumer_mut(&id, cluster) {
                consumer.asked = None;
            }
            self.behind.insert(id);
            return;
        }
        let Some(before) = connections.consumer_mut(&id, cluster).map(|consumer| consumer.last) else { return };
        for effect in deliveries {
            if let (QueueEffect::Deliver { delivery }, Some(content)) = (effect.effect, effect.content)
                && delivery.consumer == id
                && connections.consumer_mut(&id, cluster).is_some_and(|consumer| delivery.number > consumer.last)
            {
                if !has_capacity_for(&delivery, connections, cx) {
                    if let Some(consumer) = connections.consumer_mut(&id, cluster) {
                        consumer.asked = None;
                    }
                    return connections.mark_starved(conn);
                }
                self.hand_over_from_queue(delivery, content, connections, commands, cluster, cx);
                if connections.is_closing(&id) {
                    // The channel has failed, so drop the remaining deliveries.
                    return;
                }
            }
        }
        let Some(consumer) = connections.consumer_mut(&id, cluster) else { return };
        consumer.last = consumer.last.max(through);
        if consumer.last == before {
            // The answer has nothing new. It may come from a former leader that does not know yet that it was replaced.
            // Do not repeat the request here: if this member is that leader, it would answer itself again and again.
            // [`Consumers::tick_consumers`] repeats the request.
            return;
        }
        consumer.asked = None;
        let (is_behind, wants_credit) = (consumer.last < consumer.known_last, consumer.next_credit(None).is_some());
        if is_behind {
            self.ask_missed(address, connections, commands, cluster, cx);
        }
        continue_drain(id, connections, commands, cluster);
        // New credit may be due even if the answer had no deliveries. The answer leaves out deliveries that were
        // settled or returned meanwhile, but they have used up credit.
        if wants_credit && let Some(client) = connections.connected.get_mut(&conn) {
            client.wants_credit = true;
            self.raise_credits(conn, connections, commands, cluster, cx);
        }
    }
}

impl Connections {
    /// Called when the group has accepted the consumer. Its client is told next.
    pub(crate) fn consumer_subscribed(&mut self, conn: ConnId, channel: ChannelId, number: u32) {
        let open = self.connected.get_mut(&conn).and_then(|client| client.channels.get_mut(&channel));
        if let Some(consumer) = open.and_then(|open| open.consumers.get_mut(&number)) {
            consumer.is_subscribed = true;
        }
    }

    pub(super) fn consumer_mut(&mut self, id: &ConsumerId, cluster: &Cluster) -> Option<&mut Consumer> {
        if id.boot() != cluster.local.boot() {
            return None;
        }
        let (conn, channel) = place_of(id);
        self.connected.get_mut(&conn)?.channels.get_mut(&channel)?.consumers.get_mut(&id.number)
    }

    /// Tells whether the client has closed the channel or the connection. The session must then get no more deliveries.
    /// It would count those to `no_ack` consumers as delivered, although the client ignores them. Deliveries that the
    /// session does not get return to their queue when the channel ends. The same holds while all
    /// clients are dismissed.
    pub(super) fn is_closing(&self, id: &ConsumerId) -> bool {
        let (conn, channel) = place_of(id);
        let Some(client) = self.connected.get(&conn) else { return true };
        let is_open = |open: &Channel| !open.closing && client.session.takes_deliveries(channel);
        client.closing || self.is_draining_clients() || !client.channels.get(&channel).is_some_and(|open| is_open(open))
    }
}

/// Tells whether this delivery may go to the session now. If the shared prefetch is used up, the session holds the
/// delivery in memory, as long as its limit for held deliveries allows that.
fn has_capacity_for(delivery: &Delivery, connections: &Connections, cx: &Cx) -> bool {
    let (conn, _) = place_of(&delivery.consumer);
    connections.wants_deliveries(conn, cx)
        && (!is_full(&delivery.consumer, connections) || connections.may_hold(conn, delivery.size))
}

/// Tells whether the shared prefetch of the channel is used up.
fn is_full(id: &ConsumerId, connections: &Connections) -> bool {
    let (conn, channel) = place_of(id);
    let Some(client) = connections.connected.get(&conn) else { return false };
    client.is_full(channel)
}

pub(crate) fn place_of(id: &ConsumerId) -> (ConnId, ChannelId) {
    let channel = ChannelId { number: id.channel.channel, generation: id.channel.generation };
    (ConnId(id.channel.session.conn), channel)
}

pub(crate) fn session_delivery(
    delivery: &Delivery,
    content: Message,
    to: &Client,
    cluster: &Cluster,
) -> holdfast_session::Delivery {
    let content = with_plain_text(content, to, cluster);
    holdfast_session::Delivery {
        queue: delivery.queue.0,
        number: delivery.number,
        position: to
            .session
            .needs()
            .positions
            .then_some(QueuePosition { index: delivery.message.index, sub: delivery.message.sub }),
        redelivered: delivery.redelivered(),
        exchange: ShortStr::new(content.exchange).unwrap_or_default(),
        routing_key: ShortStr::new(content.routing_key).unwrap_or_default(),
        properties: with_counts(content.properties, delivery, to.session.needs(), cluster),
        body: content.body,
    }
}

impl Client {
    /// Copies the message if it must wait until this client can get it.
    fn to_keep(&self, channel: ChannelId, size: u32, content: Message) -> Message {
        let is_held = self.session.channel_capacity(channel) == Some(0);
        let waits = is_held || (size >= SLICED_BYTES && self.backlog() >= BACKLOG_BYTES);
        if waits && size <= COPIED_BYTES { detached(content) } else { content }
    }
}
