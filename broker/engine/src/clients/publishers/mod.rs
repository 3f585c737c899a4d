//! Handles a message that a client publishes: checks permissions, routes the message to its queues, and confirms it
//! once all of them have stored it durably.
//!
//! One command is sent for each queue.
//!
//! | file | holds |
//! |---|---|
//! | `transactions` | commits |
//! | `queues_closed_for_deletion` | rejects publishes to queues that the operator is about to delete |
//! | `direct_reply_to` | answers to `amq.rabbitmq.reply-to`, which go from client to client without a queue |
//! | `resolve_move_destination` | the messages that the management API moves |
//! | `selectors_in_turns` | expensive selectors of subscriptions, which are evaluated over several rounds |
//! | `unroutable` | the exchanges that have lately dropped messages |
//! | `planted_bugs` | bugs for the simulator to find |

pub(crate) mod direct_reply_to;
#[cfg(feature = "mutants")]
mod planted_bugs;
mod queues_closed_for_deletion;
mod resolve_move_destination;
pub(super) mod selectors_in_turns;
pub(super) mod transactions;
mod unroutable;

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::VecDeque;

use holdfast_access::{Operation, Resource};
use holdfast_amqp_codec::{Properties, ReplyCode};
use holdfast_machines::codec::Message;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::InternalQueue;
use holdfast_machines::queue::mqtt_state::Qos2Mark;
use holdfast_machines::queue::{Provenance, QueueCommand};
use holdfast_machines::time::Instant;
use holdfast_machines::{Candidate, Machine, MachineVersion, Publication, RouteError, planted_bug};
use holdfast_session::{ChannelId, Publish, Refusal};

use crate::amqp::convert_arguments_and_errors::arguments_of;
use crate::amqp::routing_headers::{CcRoutingKeys, OVERHEAD_BYTES, detached, property_of};
use crate::clients::adapters::jms::scheduler;
use crate::clients::adapters::mqtt::stored_mark;
use crate::clients::commands::firehose::Event;
use crate::clients::commands::min_in_sync_replicas::PublishTarget;
use crate::clients::connections::ClientChannel;
use crate::clients::connections::traffic_stats::ExchangeCounters;
use crate::clients::gate::{ClientGate, route};
use crate::clients::publishers::direct_reply_to::{
    DirectReplyResult, OfferedReplies, PendingReplyDeclare, check_reply_names,
};
use crate::clients::publishers::queues_closed_for_deletion::QueueClosures;
use crate::clients::publishers::resolve_move_destination::{offers_moved_messages, target_of_move};
use crate::clients::publishers::transactions::PendingCommit;
use crate::clients::quotas::Quotas;
use crate::clients::quotas::throttled_publish_queue::bytes_of;
use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::cluster::disk_alarm_scope::{Destination, alarm_for};
use crate::command_waiters::{Tracked, TrackedRequest, Waiter};
use crate::cx::Cx;
use crate::io::ConnId;
use crate::peer_protocol::quotas::Amount;
use crate::peer_protocol::raft_group_ids::group_of;

/// A message up to this size is copied if it must wait for a leader. Otherwise, it would keep the whole receive buffer
/// in memory.
pub(super) const COPIED_BYTES: usize = 32 << 10;

/// Routes what clients publish.
#[derive(Default)]
pub(crate) struct Publishers {
    /// The target queues of the present publish. They are kept here to reuse the memory.
    routed: Vec<PublishTarget>,
    /// Likewise for the result of the router. It is empty between publishes.
    found: Cell<Vec<QueueId>>,
    /// Commits that take more than one step, in the order in which they continue.
    pub(super) commits: VecDeque<PendingCommit>,
    pub(super) closures: QueueClosures,
    /// Declares that wait until another member says whether a direct reply's client still exists.
    pub(super) asked_replies: Vec<PendingReplyDeclare>,
    pub(super) offered_replies: OfferedReplies,
    pub(crate) exchanges: ExchangeCounters,
    pub(crate) unroutable: unroutable::Unroutable,
    pub(crate) quotas: Quotas,
}

/// A publish that has passed the gate, with the queues that get it.
pub(super) struct RoutedPublish<'a> {
    publish: Publish,
    /// The properties with which the message is stored.
    properties: Properties,
    targets: &'a [PublishTarget],
}

/// A message that was accepted and counted, and still has to be sent to each of its queues.
#[derive(Clone, Debug)]
pub(super) struct AcceptedPublish {
    conn: ConnId,
    channel: ChannelId,
    seq: u64,
    confirm: bool,
    /// See [`holdfast_session::Needs::prompt_confirms`].
    is_prompt: bool,
    size: usize,
    pub(super) message: Message,
    /// Present if a link brings the message from a Holdfast queue.
    from: Option<Provenance>,
    /// Present for QoS 2 from a persistent MQTT session.
    mark: Option<Box<Qos2Mark>>,
}

impl Publishers {
    /// Publishes a client's message. [`Connections::publish_ended`] is called when a target queue has stored it.
    pub(crate) fn publish(
        &mut self,
        conn: ConnId,
        mut publish: Publish,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let from = connections.take_mark(conn, &mut publish, cluster);
        let mut targets = std::mem::take(&mut self.routed);
        targets.clear();
        let gate = connections.gate(conn, cluster, cx);
        let routed =
            gate.and_then(|gate| self.route(gate, &publish, from.as_ref(), &mut targets, connections, cluster));
        match routed {
            Ok(properties) => {
                let has_confirms = publish.confirm;
                let routed = RoutedPublish { publish, properties, targets: &targets };
                if let Some(mut outgoing) = self.accept_publish(conn, routed, connections, commands, cluster, cx) {
                    outgoing.from = from;
                    for (target, mut copy) in targets.iter().zip(std::iter::repeat_n(outgoing, targets.len())) {
                        let is_skipped = copy.is_prompt && is_remote_and_transient(target, cluster);
                        planted_bug!(ReceiptTooEarly if copy.awaits_receipt(connections) => let is_skipped = true);
                        if is_skipped {
                            // The copy still counts as unconfirmed bytes, but under a number that no publish has.
                            connections.offer_answered(conn, copy.channel, copy.seq, false, cx);
                            (copy.seq, copy.confirm) = (u64::MAX, false);
                        }
                        commands.send_publish(copy, target, targets.len() > 1, connections, cluster);
                        commands.hold_if_window_is_full(target.group, conn, has_confirms, connections, cx.now);
                    }
                }
            }
            Err(refusal) => connections.fail_publish(conn, &publish, refusal, cx),
        }
        self.routed = targets;
    }

    /// Finds the target queues. Returns the properties with which the message is stored.
    pub(super) fn route(
        &self,
        gate: ClientGate<'_>,
        publish: &Publish,
        from: Option<&Provenance>,
        targets: &mut Vec<PublishTarget>,
        connections: &Connections,
        cluster: &Cluster,
    ) -> Result<Properties, Refusal> {
        let ClientGate { client, meta, .. } = gate;
        let conn = ConnId(client.id.conn);
        if let Some(queue) = client.endpoint.caller.moving().and_then(|it| it.into.as_deref()) {
            targets.extend(target_of_move(queue, publish.routing_key.as_bytes(), gate)?);
            return Ok(publish.properties.clone());
        }
        let vhost = client.endpoint.vhost.as_str();
        // No exchange has a name that is not UTF-8. Such a name must not be read as empty, which names the default
        // exchange.
        let absent = || refusal_of(RouteError::NoSuchExchange, vhost, &publish.exchange.to_string());
        let exchange = publish.exchange.as_text().ok_or_else(absent)?;
        // Topic permissions apply to every key that routes: the routing key, and those in `CC` and `BCC`.
        let check_key = |key: &[u8]| gate.admit(Operation::Publish, Resource::RoutingKey { exchange, key }).map(drop);
        let permit =
            gate.admit(Operation::Publish, Resource::RoutingKey { exchange, key: publish.routing_key.as_bytes() })?;
        if meta.version() < MachineVersion::QUEUE_LIMITS && publish.properties.expiration().is_some() {
            let text =
                "expiration: not all members of the cluster support message TTL yet; publish again after the upgrade";
            return Err(Refusal::new(ReplyCode::PreconditionFailed, text));
        }
        let headers = if publish.properties.has_headers() { publish.properties.headers().ok().flatten() } else { None };
        // A moved message has one destination. Its copies were made when it was published. The same holds for what
        // a link sends to a queue.
        let is_moved = client.endpoint.caller.moving().is_some() || (client.forwarder.is_some() && exchange.is_empty());
        let copies = headers.as_ref().filter(|_| !is_moved).map(CcRoutingKeys::of);
        // A Kafka record may have a text in `CC`. That routes nothing, and must not block the link that carries it.
        let copies = copies.filter(|it| it.is_ok() || client.forwarder.is_none()).transpose()?.unwrap_or_default();
        check_reply_names(publish, &copies)?;
        copies.keys.iter().try_for_each(|key| check_key(key))?;
        if exchange.is_empty() {
            check_copies_to_sessions(publish, &copies, gate)?;
        }
        let key = [&publish.routing_key.as_bytes()[..]];
        let keys = match copies.keys.is_empty() {
            true => Cow::Borrowed(&key[..]),
            false => key.into_iter().chain(copies.keys.iter().map(|key| key.as_ref())).collect(),
        };
        let table = || headers.as_ref().map(arguments_of).unwrap_or_default();
        let property = |name: &str| property_of(&publish.properties, name);
        // Each copy of a forwarded message must go to the same queue of a random exchange.
        let same_draw = from.map(|from| (from.message >> 64) as u64 ^ from.message as u64);
        let same_draw = same_draw.or(publish.mark.as_ref().map(|mark| mark.exchange.run ^ mark.exchange.number));
        let is_from = |name: &str| client.has_no_local_name(name);
        let publication = Publication {
            vhost,
            exchange,
            routing_keys: &keys,
            headers: &table,
            property: &property,
            candidate: Candidate { properties: Some(&publish.properties), is_from: Some(&is_from), effort: None },
            draw: same_draw.unwrap_or(conn.0 << 40 ^ u64::from(publish.channel.number) << 32 ^ publish.seq),
            by_broker: false,
        };
        let mut found = self.found.take();
        let routed = client.partial_routes.measure(publish, gate.routing(), client.session.turn(), |effort| {
            let candidate = Candidate { effort: Some(effort), ..publication.candidate };
            route(permit, &Publication { candidate, ..publication }, meta, &mut found)
        });
        routed.map_err(|error| refusal_of(error, vhost, exchange))?;
        scheduler::divert(publish, headers.as_ref(), gate, &mut found)?;
        if client.endpoint.caller.is_request() {
            check_no_alarm(vhost, &found, cluster)?;
        }
        // A delayed message keeps its `BCC` header, because the keys in it are needed again after the delay.
        // For the same reason, a moved one loses its `CC` header.
        let is_delayed = || found.iter().any(|queue| meta.delayed_exchange(*queue).is_some());
        let rest = match is_moved {
            true => headers.as_ref().filter(|_| is_delayed()).map(|headers| headers.without("CC")),
            false => copies.rest.clone().filter(|_| !is_delayed()),
        };
        if let Some(delayed) = rest.as_ref().filter(|_| is_moved) {
            CcRoutingKeys::of(delayed).unwrap_or_default().keys.iter().try_for_each(|key| check_key(key))?;
        }
        targets.extend(found.drain(..).filter_map(|queue| {
            let copies = u8::try_from(meta.copies_to_confirm(queue)).unwrap_or(u8::MAX);
            let may_refuse = meta.refuses_publishes(queue)
                || from.is_some_and(|from| from.is_repeated)
                || offers_moved_messages(client, meta);
            Some(PublishTarget { queue, group: group_of(meta, queue)?, copies, may_refuse })
        }));
        self.found.set(found);
        let properties = connections.with_reply_address(conn, publish, cluster)?;
        let properties = properties.unwrap_or_else(|| publish.properties.clone());
        Ok(match rest {
            Some(rest) => properties.with_headers(Some(&rest)),
            None => properties,
        })
    }

    /// Counts a message and returns it for its queues, or sends it to the client that awaits it as a direct reply. Each
    /// target then needs a call of [`Commands::send_publish`] or [`Connections::skip_publish`].
    pub(super) fn accept_publish(
        &mut self,
        conn: ConnId,
        routed: RoutedPublish<'_>,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Option<AcceptedPublish> {
        let RoutedPublish { ref publish, ref properties, targets } = routed;
        let channel = publish.channel;
        let closed = self.closed_target(targets, cluster, cx).filter(|_| publish.confirm);
        if let Some(text) = closed.or_else(|| commands.too_few_replicas(targets, cluster, cx))
            && refuse(conn, publish, text, connections, cx)
        {
            return None;
        }
        if connections.is_traced(conn, cluster) {
            let queues: Vec<QueueId> = targets.iter().map(|target| target.queue).collect();
            let message = Message {
                exchange: publish.exchange.clone().into_bytes(),
                routing_key: publish.routing_key.clone().into_bytes(),
                properties: publish.properties.clone().into_bytes(),
                body: publish.body.clone(),
            };
            commands.trace(
                ClientChannel { conn, channel },
                &Event::Published { queues: &queues },
                &message,
                connections,
                cluster,
                cx,
            );
        }
        cx.metrics.published += 1;
        cx.metrics.published_with_confirm += u64::from(publish.confirm);
        cx.metrics.routed += targets.len() as u64;
        cx.metrics.sizes.count(publish.body.len() as u64);
        let names = publish.exchange.as_bytes().len() + publish.routing_key.as_bytes().len();
        let size = publish.body.len() + properties.as_bytes().len() + names + OVERHEAD_BYTES;
        let DirectReplyResult { is_answer, offers } =
            self.publish_direct_reply(conn, &routed, size, connections, cluster, cx);
        let RoutedPublish { publish, properties, .. } = routed;
        let client = connections.connected.get_mut(&conn)?;
        client.endpoint.count_publishes(1, cx);
        if self.quotas.is_in_use() {
            let amount = Amount { messages: 1, bytes: bytes_of(&publish) as u64 };
            self.quotas.charge(client.endpoint.owner(), amount, targets.len());
        }
        let exchange = publish.exchange.as_text().unwrap_or_default();
        self.exchanges.count(&client.endpoint.vhost, exchange, targets, cluster, cx.wall_ms);
        let open = client.channels.get_mut(&channel)?;
        open.traffic.publishes().count(exchange, targets, cx.wall_ms);
        // A queue that may refuse the message reports twice: whether it accepts the message, and when the message is on
        // enough disks.
        let answers = targets.iter().filter(|target| target.may_refuse).count();
        let parts = targets.len() + offers;
        open.publishes.begin_timed((parts + answers) as u32, cx.now);
        if parts == 0 {
            if !publish.mandatory && !is_answer {
                self.unroutable.count(&publish, &client.endpoint, cx.now);
            }
            end_without_queue(conn, &publish, is_answer, connections, cx);
            connections.block_publisher(conn, [], cluster);
            return None;
        }
        client.unconfirmed_bytes += size * parts;
        client.unfinished += parts as u64;
        client.fan_out = connections.flow.fan_out(parts);
        let is_prompt = client.session.needs().prompt_confirms;
        connections.count_published(size * parts, cx);
        let Publish { seq, confirm, .. } = publish;
        let mut message = Message {
            exchange: publish.exchange.into_bytes(),
            routing_key: publish.routing_key.into_bytes(),
            properties: properties.into_bytes(),
            body: publish.body,
        };
        if size <= COPIED_BYTES && targets.iter().any(|target| commands.waits_for_leader(target.group, cluster)) {
            message = detached(message);
        }
        connections.block_publisher(conn, targets.iter().map(|target| Destination::Queue(target.queue)), cluster);
        let mark = publish.mark.and_then(|mark| stored_mark(&mark, cluster.metadata()?));
        Some(AcceptedPublish { conn, channel, seq, is_prompt, confirm, size, message, from: None, mark })
    }

    /// Refuses a publish if its queues require more copies than are possible now.
    pub(crate) fn is_refused(
        &mut self,
        conn: ConnId,
        publish: &Publish,
        connections: &mut Connections,
        commands: &Commands,
        cluster: &Cluster,
        cx: &mut Cx,
    ) -> bool {
        let mut targets = Vec::new();
        // Ignore refusals of [`Publishers::route`], because the metadata may be old. The publish waits until they are
        // fresh.
        if let Ok(gate) = connections.gate(conn, cluster, cx) {
            let _ = self.route(gate.unrecorded(), publish, None, &mut targets, connections, cluster);
        }
        commands
            .too_few_replicas(&targets, cluster, cx)
            .is_some_and(|text| refuse(conn, publish, text, connections, cx))
    }
}

impl Commands {
    /// Sends a message to one of its queues; with `is_paced` under the budget of [`crate::clients::commands::fan_out_pacing`].
    pub(super) fn send_publish(
        &mut self,
        outgoing: AcceptedPublish,
        target: &PublishTarget,
        is_paced: bool,
        connections: &mut Connections,
        cluster: &mut Cluster,
    ) {
        let AcceptedPublish { conn, channel, seq, confirm, size, message, from, mark, .. } = outgoing;
        let PublishTarget { queue, group, copies, may_refuse } = *target;
        let offered_by = may_refuse.then(|| message.exchange.clone());
        let tracked = Tracked::Publish { conn, channel, seq, size: size as u32, confirm };
        let command = match (from, mark) {
            (Some(from), _) => QueueCommand::Forward { queue, from: Box::new(from), is_request: may_refuse, message },
            (None, Some(mark)) => QueueCommand::PublishOnce { queue, mark, is_request: may_refuse, message },
            (None, None) if may_refuse => match connections.connected.get(&conn).zip(cluster.metadata()) {
                Some((client, meta)) if offers_moved_messages(client, meta) => {
                    QueueCommand::OfferMoved { queue, message }
                }
                _ => QueueCommand::Offer { queue, message },
            },
            (None, None) => QueueCommand::Publish { queue, message },
        };
        if let Some(exchange) = offered_by {
            let waiter = Waiter::Offer { conn, channel, seq, queue, exchange };
            self.track_request(group, command, size, TrackedRequest { tracked, waiter }, copies, cluster);
        } else {
            self.track(group, command, size, tracked, copies, cluster);
        }
        if is_paced && let Some(sequence) = self.sequences.get_mut(group) {
            sequence.pace_last();
        }
        connections.published_to_transient(conn, group, cluster);
    }
}

impl Connections {
    /// Ends the wait for one queue without sending the message there.
    pub(super) fn skip_publish(&mut self, outgoing: &AcceptedPublish, target: &PublishTarget, cx: &mut Cx) {
        let AcceptedPublish { conn, channel, seq, size, .. } = *outgoing;
        if target.may_refuse {
            self.offer_answered(conn, channel, seq, false, cx);
        }
        self.publish_ended(conn, channel, seq, size as u32, cx);
    }

    /// Called when one target queue has stored the message.
    pub(crate) fn publish_ended(&mut self, conn: ConnId, channel: ChannelId, seq: u64, size: u32, cx: &mut Cx) {
        let Some(client) = self.connected.get_mut(&conn) else { return };
        client.unconfirmed_bytes = client.unconfirmed_bytes.saturating_sub(size as usize);
        client.unfinished = client.unfinished.saturating_sub(1);
        // Check later whether the answer to a close can be sent. That answer waits for each target queue, even if the
        // publish was nacked or its channel has failed.
        self.barriers.insert(conn);
        planted_bug!(ConfirmedByNumber => let channel = planted_bugs::latest_with_number(channel, client));
        let Some(open) = client.channels.get_mut(&channel) else {
            if let Some(failed) = client.failed.get_mut(&channel) {
                failed.publishes.end_part(seq - 1);
            }
            return;
        };
        if let Some(began) = open.publishes.end_timed_part(seq - 1) {
            self.publish_answered(conn, channel, seq, began, cx);
        }
    }

    /// Called when a queue that may refuse messages has answered. A refusal does not affect the message in other
    /// queues.
    pub(crate) fn offer_answered(&mut self, conn: ConnId, channel: ChannelId, seq: u64, is_refused: bool, cx: &mut Cx) {
        let Some(client) = self.connected.get_mut(&conn) else { return };
        self.barriers.insert(conn);
        let Some(open) = client.channels.get_mut(&channel) else {
            if let Some(failed) = client.failed.get_mut(&channel) {
                failed.publishes.end_part(seq - 1);
            }
            return;
        };
        if is_refused {
            open.refused.insert(seq);
        }
        if let Some(began) = open.publishes.end_timed_part(seq - 1) {
            self.publish_answered(conn, channel, seq, began, cx);
        }
    }

    /// Confirms a publish after all its queues have answered, or nacks it if one of them was full.
    fn publish_answered(&mut self, conn: ConnId, channel: ChannelId, seq: u64, began: Instant, cx: &mut Cx) {
        let Some(client) = self.connected.get_mut(&conn) else { return };
        let Some(open) = client.channels.get_mut(&channel) else { return };
        if open.refused.remove(&seq) {
            open.commit.refused(seq);
            client.session.reject_publish(channel, seq);
            cx.metrics.refused += 1;
        } else {
            let is_confirmed = client.session.confirm(channel, seq);
            client.endpoint.traffic.published.add(1, cx.wall_ms);
            open.traffic.publishes().confirmed.add(u64::from(is_confirmed), cx.wall_ms);
            cx.metrics.confirmed += u64::from(is_confirmed);
            cx.metrics.confirm_latency[client.endpoint.counted_as].observe(cx.now.since(began), is_confirmed.into());
        }
        self.touched.insert(conn);
    }

    /// Called when one target queue has not stored the message on enough disks in time. The publish is nacked, but the
    /// message may still be delivered.
    pub(crate) fn publish_failed(&mut self, conn: ConnId, channel: ChannelId, seq: u64, size: u32, cx: &mut Cx) {
        let Some(client) = self.connected.get_mut(&conn) else { return };
        client.unconfirmed_bytes = client.unconfirmed_bytes.saturating_sub(size as usize);
        client.unfinished = client.unfinished.saturating_sub(1);
        self.barriers.insert(conn);
        let Some(open) = client.channels.get_mut(&channel) else {
            if let Some(failed) = client.failed.get_mut(&channel) {
                failed.publishes.fail(seq - 1);
            }
            return;
        };
        open.refused.remove(&seq);
        open.commit.refused(seq);
        if open.publishes.fail(seq - 1) {
            client.session.reject_publish(channel, seq);
            cx.metrics.refused += 1;
            self.touched.insert(conn);
        }
    }
}

/// A queue that may refuse the message is always waited for.
fn is_remote_and_transient(target: &PublishTarget, cluster: &Cluster) -> bool {
    !target.may_refuse && cluster.replicas.transient_owner(target.group).is_some_and(|owner| owner != cluster.me())
}

/// Confirms a message that no queue gets. Returns it to the client or drops it, unless it was sent as a direct
/// reply.
fn end_without_queue(conn: ConnId, publish: &Publish, is_answer: bool, connections: &mut Connections, cx: &mut Cx) {
    let Publish { channel, seq, mandatory, .. } = *publish;
    let Some(client) = connections.connected.get_mut(&conn) else { return };
    let Some(open) = client.channels.get_mut(&channel) else { return };
    let counts = open.traffic.publishes();
    planted_bug!(ReturnForgotten => let mandatory = false);
    planted_bug!(ReturnNeedsConfirms if !publish.confirm => let mandatory = false);
    if mandatory && !is_answer {
        cx.metrics.returned += 1;
        counts.returned.add(1, cx.wall_ms);
        let (exchange, key) = (&publish.exchange, &publish.routing_key);
        client.session.return_message(channel, exchange, key, &publish.properties, &publish.body);
    } else if !is_answer {
        cx.metrics.dropped += 1;
        counts.dropped.add(1, cx.wall_ms);
    }
    let is_confirmed = client.session.confirm(channel, seq);
    client.endpoint.traffic.published.add(1, cx.wall_ms);
    counts.confirmed.add(u64::from(is_confirmed), cx.wall_ms);
    cx.metrics.confirmed += u64::from(is_confirmed);
    connections.touch(conn);
}

/// Refuses a publish before it is stored anywhere. The client gets a nack, or an error of the channel if it uses no
/// confirms. Returns false if neither can be sent, because the channel has failed or the connection is closing. The
/// message is then stored all the same, and the answer to the close waits for it.
pub(super) fn refuse(
    conn: ConnId,
    publish: &Publish,
    text: String,
    connections: &mut Connections,
    cx: &mut Cx,
) -> bool {
    let channel = publish.channel;
    let Some(client) = connections.connected.get_mut(&conn) else { return true };
    if client.session.has_failed(channel) || client.session.has_hung_up() {
        return false;
    }
    if publish.confirm {
        let Some(open) = client.channels.get_mut(&channel) else { return true };
        open.publishes.begin(0);
        client.session.refuse_publish(channel, publish.seq, Refusal::new(ReplyCode::PreconditionFailed, text));
    } else if client.session.is_open() {
        connections.fail_publish(conn, publish, Refusal::new(ReplyCode::PreconditionFailed, text), cx);
    } else {
        return false;
    }
    cx.metrics.refused += 1;
    connections.touch(conn);
    true
}

/// An MQTT client takes a message's routing key for its topic, also if a `CC` header has named the session's queue. So
/// that needs the same permissions as a publish to the topic.
fn check_copies_to_sessions(publish: &Publish, copies: &CcRoutingKeys, gate: ClientGate<'_>) -> Result<(), Refusal> {
    let mut queues = copies.keys.iter().filter_map(|key| std::str::from_utf8(key).ok());
    if !queues.any(|name| InternalQueue::named(name) == Some(InternalQueue::MqttSession)) {
        return Ok(());
    }
    gate.admit(Operation::Publish, Resource::Topic(publish.routing_key.as_bytes())).map(drop)
}

/// An HTTP request cannot be blocked: its client would give up and retry, while the request waits on.
fn check_no_alarm(vhost: &str, queues: &[QueueId], cluster: &Cluster) -> Result<(), Refusal> {
    let Some(reason) = queues.iter().find_map(|queue| alarm_for(vhost, Destination::Queue(*queue), cluster)) else {
        return Ok(());
    };
    let text = format!("the message was not stored, because publishers are blocked ({reason}): try again later");
    Err(Refusal::new(ReplyCode::ConnectionForced, text))
}

fn refusal_of(error: RouteError, vhost: &str, exchange: &str) -> Refusal {
    crate::amqp::convert_arguments_and_errors::refusal_of(error.refusal(vhost, exchange))
}
