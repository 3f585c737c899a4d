//! Implements RabbitMQ's direct reply-to: RPC replies that reach the requesting client without a queue.
//!
//! A client consumes from `amq.rabbitmq.reply-to` and gives this name as `reply_to` of its requests. The broker
//! replaces the name by an address. Messages to this address reach the client through its gateway. As in RabbitMQ,
//! nothing is stored, and replies may be lost. A reply is confirmed once the client's gateway has it, and nacked if
//! that gateway cannot keep it or does not say so.

use std::collections::BTreeMap;

use holdfast_amqp_codec::{BasicProperties, Properties, ReplyCode, ShortStr};
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{BootId, MemberId};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion, planted_bug};
use holdfast_session::{ChannelId, Delivery, Publish, Refusal, Reply};

use crate::amqp::reply_address::{MAX_REPLY_NAMES, REPLY_QUEUE, ReplyAddress, reply_key};
use crate::amqp::routing_headers::CcRoutingKeys;
use crate::clients::publishers::RoutedPublish;
use crate::clients::{Connections, Publishers};
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::io::{ConnId, Severity};

/// This many bytes may always wait for a slow client. Further answers to it are refused while the member's budget for
/// deliveries is used up.
const MAX_WAITING_BYTES: u64 = 64 << 20;
/// An answer is nacked if its client's gateway has not said within this time that it has the answer.
const TAKEN_WITHIN: Duration = Duration::from_secs(10);

fn place_of(address: &ReplyAddress) -> (ConnId, ChannelId) {
    (ConnId(address.conn), ChannelId { number: address.channel, generation: address.generation })
}

/// The consumer through which a channel gets answers.
#[derive(Debug)]
pub(crate) struct ReplyConsumer {
    consumer: u32,
    pub(super) key: u64,
    /// The number of answers so far.
    answers: u64,
    /// Whether this member has already logged the warning that it refuses answers to the client.
    is_told: bool,
}

/// What a gateway has done with an answer for one of its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplyOutcome {
    Kept,
    /// The client no longer consumes answers.
    Gone,
    /// Too much waits for the client.
    Refused,
}

/// A published answer whose confirm waits for the gateway of the client that gets it.
#[derive(Debug)]
struct OfferedReply {
    to: BootId,
    since: Instant,
    conn: ConnId,
    channel: ChannelId,
    seq: u64,
    size: u32,
}

#[derive(Default)]
pub(in crate::clients) struct OfferedReplies {
    open: BTreeMap<u64, OfferedReply>,
    last: u64,
}

/// What has become of a publish as a direct reply.
#[derive(Default)]
pub(in crate::clients) struct DirectReplyResult {
    /// Whether it goes to a client that is not known to be gone.
    pub(super) is_answer: bool,
    /// For how many clients' gateways its confirm waits.
    pub(super) offers: usize,
}

/// A declare of an address whose gateway is another member.
#[derive(Debug)]
pub(crate) struct PendingReplyDeclare {
    member: MemberId,
    conn: ConnId,
    channel: ChannelId,
    address: ReplyAddress,
}

fn precondition(text: &str) -> Refusal {
    Refusal::new(ReplyCode::PreconditionFailed, text)
}

fn may_reach(from: ConnId, address: &ReplyAddress, connections: &Connections, cluster: &Cluster) -> bool {
    let known = connections.endpoint(from).zip(cluster.metadata());
    known.is_some_and(|(endpoint, meta)| address.is_in(&endpoint.vhost, meta.version()))
}

/// Refuses a message for more than [`MAX_REPLY_NAMES`] clients.
pub(super) fn check_reply_names(publish: &Publish, copies: &CcRoutingKeys) -> Result<(), Refusal> {
    let names = || ReplyAddress::among(publish.exchange.as_bytes(), publish.routing_key.as_bytes(), &copies.keys).len();
    if copies.keys.len() >= MAX_REPLY_NAMES && names() > MAX_REPLY_NAMES {
        let text = format!("a message has at most {MAX_REPLY_NAMES} reply names in its routing key, CC and BCC");
        return Err(precondition(&text));
    }
    Ok(())
}

impl Connections {
    pub(in crate::clients) fn consume_replies(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        consumer: u32,
        no_ack: bool,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        let Some(client) = self.connected.get_mut(&conn) else { return Ok(()) };
        let Some(open) = client.channels.get_mut(&channel) else { return Ok(()) };
        if !no_ack {
            return Err(precondition("reply consumer cannot acknowledge"));
        }
        if open.replies.is_some() {
            return Err(precondition("reply consumer already set"));
        }
        let key = reply_key(cx.rng.next_u64(), &client.endpoint.vhost);
        open.replies = Some(ReplyConsumer { consumer, key, answers: 0, is_told: false });
        self.reply_now(conn, channel, Reply::Done, cx);
        Ok(())
    }

    /// Ends the channel's consumer of answers, if this is its number.
    pub(in crate::clients) fn cancel_replies(&mut self, conn: ConnId, channel: ChannelId, consumer: u32) {
        let open = self.connected.get_mut(&conn).and_then(|client| client.channels.get_mut(&channel));
        if let Some(open) = open {
            open.replies.take_if(|replies| replies.consumer == consumer);
        }
    }

    /// Replaces `amq.rabbitmq.reply-to` in a request by the channel's address.
    pub(super) fn with_reply_address(
        &self,
        conn: ConnId,
        publish: &Publish,
        cluster: &Cluster,
    ) -> Result<Option<Properties>, Refusal> {
        if publish.properties.reply_to().is_none_or(|name| name != REPLY_QUEUE)
            || !has_direct_replies(cluster.metadata())
        {
            return Ok(None);
        }
        let open = self.connected.get(&conn).and_then(|client| client.channels.get(&publish.channel));
        let Some(replies) = open.and_then(|open| open.replies.as_ref()) else {
            return Err(precondition("fast reply consumer does not exist"));
        };
        let ChannelId { number: channel, generation } = publish.channel;
        let address = ReplyAddress { boot: cluster.local.boot(), conn: conn.0, channel, generation, key: replies.key };
        let view = publish.properties.view().map_err(|error| precondition(&format!("invalid properties: {error}")))?;
        let reply_to = Some(ShortStr::truncated(&address.to_string()));
        Ok(Some(BasicProperties { reply_to, ..view }.encode()))
    }

    /// Sends an answer to the client at this address, without learning whether it is kept. Returns false if the client
    /// is known to be gone.
    pub(crate) fn send_reply(
        &mut self,
        address: ReplyAddress,
        message: Message,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> bool {
        let Some(member) = gateway_of(address.boot, cluster) else { return false };
        if member == cluster.me() {
            return self.take_reply(address, message, cluster, cx) != ReplyOutcome::Gone;
        }
        cluster.network.send(member, PeerMessage::DirectReply { address, message }, cx);
        true
    }

    /// Delivers an answer to a client of this member.
    pub(crate) fn take_reply(
        &mut self,
        address: ReplyAddress,
        message: Message,
        cluster: &Cluster,
        cx: &mut Cx,
    ) -> ReplyOutcome {
        planted_bug!(RepliedByNumber => let address = self.by_number(address));
        let (conn, channel) = place_of(&address);
        if !self.awaits_reply(&address, cluster) {
            return ReplyOutcome::Gone;
        }
        let Some(client) = self.connected.get_mut(&conn) else { return ReplyOutcome::Gone };
        let budgets = &cx.config.budgets;
        let is_slow = (client.backlog() >= MAX_WAITING_BYTES && self.flow.backlog_bytes >= budgets.backlog_bytes)
            || (client.backlog() > 0 && self.charges.has_too_much_output(&client.endpoint));
        let Some(open) = client.channels.get_mut(&channel) else { return ReplyOutcome::Gone };
        let Some(replies) = &mut open.replies else { return ReplyOutcome::Gone };
        if is_slow {
            if !std::mem::replace(&mut replies.is_told, true) {
                let text = "a client does not read its direct replies: further ones are refused".to_owned();
                cx.event(Severity::Warning, text);
            }
            return ReplyOutcome::Refused;
        }
        self.flow.delivered((message.properties.len() + message.body.len()) as u64, budgets);
        replies.answers += 1;
        let delivery = Delivery {
            position: None,
            // No queue has the number 0, so settlements of these deliveries have no effect.
            queue: 0,
            number: replies.answers,
            redelivered: false,
            exchange: ShortStr::truncated(&String::from_utf8_lossy(&message.exchange)),
            routing_key: ShortStr::truncated(&String::from_utf8_lossy(&message.routing_key)),
            properties: message.properties,
            body: message.body,
        };
        client.session.deliver(channel, replies.consumer, delivery);
        client.endpoint.count_deliveries(1, cx);
        open.traffic.deliveries().consumed_unacked.add(1, cx.wall_ms);
        self.touch(conn);
        ReplyOutcome::Kept
    }

    /// Tells whether the client at this address is connected here and consumes answers.
    pub(crate) fn awaits_reply(&self, address: &ReplyAddress, cluster: &Cluster) -> bool {
        let (conn, channel) = place_of(address);
        let open = self.connected.get(&conn).and_then(|client| client.channels.get(&channel));
        let replies = open.filter(|_| address.boot == cluster.local.boot()).and_then(|open| open.replies.as_ref());
        replies.is_some_and(|replies| replies.key == address.key)
    }
}

impl Publishers {
    /// Sends a message to the clients that await it as a direct reply. [`Connections::publish_ended`] is called with `size`
    /// for each offer.
    pub(super) fn publish_direct_reply(
        &mut self,
        conn: ConnId,
        RoutedPublish { publish, properties, .. }: &RoutedPublish<'_>,
        size: usize,
        connections: &mut Connections,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> DirectReplyResult {
        let mut answered = DirectReplyResult::default();
        if !publish.exchange.is_empty() {
            return answered;
        }
        let headers = publish.properties.headers().ok().flatten();
        let headers = headers.filter(|_| {
            connections.connected.get(&conn).is_none_or(|client| client.endpoint.caller.moving().is_none())
        });
        let copies = headers.and_then(|headers| CcRoutingKeys::of(&headers).ok()).unwrap_or_default();
        for address in ReplyAddress::among(b"", publish.routing_key.as_bytes(), &copies.keys) {
            if !may_reach(conn, &address, connections, cluster) {
                continue;
            }
            let message = Message {
                routing_key: publish.routing_key.clone().into_bytes(),
                properties: properties.clone().into_bytes(),
                body: publish.body.clone(),
                ..Message::default()
            };
            let answers = |member: &MemberId| match *member == cluster.me() {
                true => connections.awaits_reply(&address, cluster),
                false => confirms_replies(cluster.metadata()),
            };
            let Some(member) = gateway_of(address.boot, cluster).filter(answers) else {
                answered.is_answer |= connections.send_reply(address, message, cluster, cx);
                continue;
            };
            self.offered_replies.last += 1;
            let (number, channel, seq) = (self.offered_replies.last, publish.channel, publish.seq);
            let offered = OfferedReply { to: address.boot, since: cx.now, conn, channel, seq, size: size as u32 };
            self.offered_replies.open.insert(number, offered);
            (answered.is_answer, answered.offers) = (true, answered.offers + 1);
            planted_bug!(ReplyLost if super::planted_bugs::confirm_if_remote(member, number, cluster, cx) => continue);
            cluster.network.send_or_take(member, PeerMessage::OfferReply { number, address, message }, cx);
        }
        answered
    }

    /// Called when the gateway to which an answer was offered has said what became of it.
    pub(crate) fn reply_taken(&mut self, number: u64, is_refused: bool, connections: &mut Connections, cx: &mut Cx) {
        let Some(OfferedReply { conn, channel, seq, size, .. }) = self.offered_replies.open.remove(&number) else {
            return;
        };
        let open = connections.connected.get_mut(&conn).and_then(|client| client.channels.get_mut(&channel));
        if let Some(open) = open.filter(|_| is_refused) {
            open.refused.insert(seq);
        }
        let before = cx.metrics.confirmed;
        connections.publish_ended(conn, channel, seq, size, cx);
        cx.metrics.replies_confirmed += cx.metrics.confirmed - before;
    }

    /// Answers a declare of `amq.rabbitmq.reply-to` or of an address, passive or not. Programs declare an address
    /// to learn whether a client still waits for its answer. Returns false for any other name.
    pub(in crate::clients) fn declare_replies(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        name: &str,
        connections: &mut Connections,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> bool {
        if !name.starts_with(REPLY_QUEUE) || !has_direct_replies(cluster.metadata()) {
            return false;
        }
        if name == REPLY_QUEUE {
            connections.reply(conn, channel, declared(name), cx);
            return true;
        }
        let Some(address) = ReplyAddress::parse(name).filter(|it| may_reach(conn, it, connections, cluster)) else {
            connections.reply(conn, channel, absent(name), cx);
            return true;
        };
        match cluster.member_of_boot(address.boot).filter(|member| *member != cluster.me()) {
            Some(member) => {
                self.asked_replies.push(PendingReplyDeclare { member, conn, channel, address });
                cluster.network.send(member, PeerMessage::AskReplyConsumer { address }, cx);
            }
            None => {
                let answer = if connections.awaits_reply(&address, cluster) { declared(name) } else { absent(name) };
                connections.reply(conn, channel, answer, cx);
            }
        }
        true
    }

    /// Answers the declares that wait for news about this address.
    pub(crate) fn reply_consumer_reported(
        &mut self,
        address: ReplyAddress,
        is_there: bool,
        connections: &mut Connections,
        cx: &mut Cx,
    ) {
        let asked: Vec<PendingReplyDeclare> =
            self.asked_replies.extract_if(.., |asked| asked.address == address).collect();
        for PendingReplyDeclare { conn, channel, .. } in asked {
            let name = address.to_string();
            connections.reply(conn, channel, if is_there { declared(&name) } else { absent(&name) }, cx);
        }
    }

    /// Answers the declares of addresses whose gateway is gone, because the gateway's clients are gone too. Nacks the
    /// answers whose gateway is silent, because its clients may still wait.
    pub(crate) fn tick_replies(&mut self, connections: &mut Connections, cluster: &Cluster, cx: &mut Cx) {
        let verdict = |(number, offered): (&u64, &OfferedReply)| {
            let Some(member) = gateway_of(offered.to, cluster) else { return Some((*number, false)) };
            let is_silent = member != cluster.me() && !cluster.network.peers.is_reachable(member);
            (is_silent || cx.now.since(offered.since) >= TAKEN_WITHIN).then_some((*number, true))
        };
        for (number, is_refused) in self.offered_replies.open.iter().filter_map(verdict).collect::<Vec<_>>() {
            self.reply_taken(number, is_refused, connections, cx);
        }
        let is_gone = |asked: &PendingReplyDeclare| {
            cluster.member_of_boot(asked.address.boot).is_none() || !cluster.network.peers.is_reachable(asked.member)
        };
        let gone: Vec<ReplyAddress> =
            self.asked_replies.iter().filter(|asked| is_gone(asked)).map(|it| it.address).collect();
        gone.into_iter().for_each(|address| self.reply_consumer_reported(address, false, connections, cx));
    }
}

pub(in crate::clients) fn has_direct_replies(metadata: Option<&MetaMachine>) -> bool {
    metadata.is_some_and(|meta| meta.version() >= MachineVersion::DIRECT_REPLIES)
}

/// The member that has the clients of a boot; `None` if they are gone with it.
fn gateway_of(boot: BootId, cluster: &Cluster) -> Option<MemberId> {
    cluster.member_of_boot(boot).filter(|_| !cluster.replicas.boot_has_ended(boot))
}

fn confirms_replies(metadata: Option<&MetaMachine>) -> bool {
    metadata.is_some_and(|meta| meta.version() >= MachineVersion::CONFIRMED_REPLIES)
}

fn declared(name: &str) -> Reply {
    Reply::Declared { queue: ShortStr::truncated(name), messages: 0, consumers: 1 }
}

fn absent(name: &str) -> Reply {
    Reply::Failed(Refusal::new(ReplyCode::NotFound, format!("no queue '{name}': its client is gone")))
}
