//! Client connections: the bytes from and to their sessions, log-in, and answers that wait for earlier commands.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use holdfast_amqp_codec::{ReplyCode, ShortStr};
use holdfast_queue::ids::{ChannelRef, ConsumerId, GroupId, QueueId, SessionId};
use holdfast_queue::time::Instant;
use holdfast_session::{Call, ChannelId, Config, Connection, LostReason, Mechanism, Refusal, Reply, Request, Settle};

use crate::clients::consuming::{BACKLOG_BYTES, Consumer};
use crate::clients::dialects::Requirement;
use crate::clients::direct_replies::ReplyConsumer;
use crate::clients::endpoint::Endpoint;
use crate::clients::flow::Answers;
use crate::clients::forwarding::Forwarder;
use crate::clients::in_flight::InFlight;
use crate::clients::inner::{Principal, hand_out};
use crate::clients::shared_prefetch::Sharing;
use crate::clients::traffic::ChannelTraffic;
use crate::clients::transactions::Commit;
use crate::clients::{Clients, Connections};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::seam::certificates::CertifiedUser;
use crate::seam::{ConnId, Output, Severity};

#[derive(Debug, Default)]
pub(crate) struct Channel {
    pub(crate) opened: Instant,
    pub(crate) publishes: InFlight,
    /// Publishes that a full queue has refused. Each is nacked once all its queues have answered.
    pub(crate) refused: BTreeSet<u64>,
    pub(crate) commit: Commit,
    pub(crate) settles: InFlight,
    pub(crate) consumers: BTreeMap<u32, Consumer>,
    /// The consumer of answers to `amq.rabbitmq.reply-to`.
    pub(crate) replies: Option<ReplyConsumer>,
    pub(crate) sharing: Sharing,
    /// The queues from which this channel has got messages, and their groups, which may still keep messages for it.
    pub(crate) queues: BTreeMap<QueueId, GroupId>,
    /// The number of entries in `queues` when deleted queues were last removed.
    pub(crate) queues_left: usize,
    /// The `basic.get` that is being answered: queue, group and consumer number. The client has no message yet.
    pub(crate) getting: Option<(QueueId, GroupId, u32)>,
    /// Whether the client is closing the channel. The answer waits for earlier publishes and settlements.
    pub(crate) closing: bool,
    /// Whether the next answer is sent without waiting for earlier settlements, because the client has waited too long.
    answers_at_once: bool,
    pub(crate) traffic: ChannelTraffic,
}

/// Publishes and settlements that were under way when a channel failed. If the client closes the channel at the same
/// time, the answer waits for them.
#[derive(Debug)]
pub(crate) struct Failed {
    pub(crate) publishes: InFlight,
    pub(crate) settles: InFlight,
    pub(crate) closing: bool,
}

impl Failed {
    fn is_quiet(&self) -> bool {
        self.publishes.ended_below(self.publishes.next()) && self.settles.ended_below(self.settles.next())
    }
}

/// A step that waits until earlier settlements of the channel are durable (docs/decisions.md, "Numbered commands from
/// the gateway").
#[derive(Debug)]
pub(crate) struct Delayed {
    pub(crate) channel: ChannelId,
    settles_below: u64,
    /// The step also waits for all publishes below this number. It is 0 unless the step belongs to a commit.
    publishes_below: u64,
    what: DelayedStep,
}

#[derive(Debug)]
enum DelayedStep {
    Reply(Reply),
    /// A call that waits itself, and not only its answer. A `basic.consume` waits because deliveries follow its answer
    /// at once. A cancel or delete waits because it can remove a queue whose rejected messages are not dead-lettered
    /// yet.
    Call(Call),
    /// The settlements of a commit.
    Settles(Vec<Settle>),
}

impl Delayed {
    fn is_deletion_by(&self, channel: ChannelId) -> bool {
        self.channel == channel && matches!(self.what, DelayedStep::Call(Call::DeleteQueue { .. }))
    }
}

#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) session: Connection,
    pub(crate) id: SessionId,
    pub(crate) endpoint: Endpoint,
    /// Boxed, because a map allocates room for eleven values at once.
    pub(crate) channels: BTreeMap<ChannelId, Box<Channel>>,
    /// Channels that failed while publishes or settlements were under way.
    pub(crate) failed: BTreeMap<ChannelId, Failed>,

    /// Present for an inner session that needs no password.
    pub(super) principal: Option<Principal>,

    answers: Answers,
    pub(crate) unconfirmed_bytes: usize,
    /// Publishes under way, also of closed channels, counted once for each target queue.
    pub(crate) unfinished: u64,
    pub(crate) paused: bool,

    /// Whether the client has published during an alarm and must wait.
    pub(crate) blocked: bool,
    /// The group of full transient queues to which the client has published. The member does not read from the client
    /// until they have room, unless the client can make room itself ([`Client::is_needed_by`]).
    pub(crate) waits_for: Option<GroupId>,
    /// Whether deliveries were left in the journal, because the client had not read earlier ones.
    pub(crate) starved: bool,
    /// The number of `basic.get`s that each group is answering.
    pub(crate) gets_under_way: BTreeMap<GroupId, usize>,
    pub(crate) gets_waiting: VecDeque<(GroupId, ChannelId, Call)>,
    /// Requests that wait for a fresh lease, in order.
    pub(crate) held: VecDeque<Request>,
    pub(crate) delayed: Vec<Delayed>,
    /// Whether a consumer of the client has used up its credit.
    pub(crate) wants_credit: bool,
    /// Whether the client has closed the connection. The answer waits for all channels.
    pub(crate) closing: bool,
    pub(crate) has_exclusive_queues: bool,
    /// Present if the cluster may be too old for the client's protocol.
    pub(super) requirement: Option<&'static Requirement>,
    /// Present if the client is a link that publishes marks.
    pub(super) forwarder: Option<Box<Forwarder>>,
    pub(super) short_lived: super::short_lived::ShortLived,
    /// The client's close is answered by this time, even if its exclusive queues still exist. `None` while the answer
    /// waits for anything else.
    pub(crate) answer_close_by: Option<Instant>,
    /// Whether a delayed call is being carried out. It must not be delayed again.
    resuming: bool,
    /// Whether this member closes the connection through no fault of the client.
    pub(crate) closed_by_broker: bool,
    /// Whether the end of the session was handled.
    pub(crate) ended: bool,
    close_sent: bool,
}

impl Client {
    pub(crate) fn has_ended(&self) -> bool {
        self.ended
    }

    /// Tells whether the client can still get the results of its publishes. It cannot after it has closed the channel
    /// or the connection.
    pub(crate) fn hears_of_publishes(&self, channel: ChannelId) -> bool {
        self.session.is_open() && self.channels.get(&channel).is_some_and(|open| !open.closing)
    }

    /// Takes out a delayed `queue.delete` of this channel, to carry it out now. Its answer does not wait for earlier
    /// settlements either.
    pub(crate) fn take_delayed_deletion(&mut self, channel: ChannelId) -> Option<Call> {
        let at = self.delayed.iter().position(|delayed| delayed.is_deletion_by(channel))?;
        self.channels.get_mut(&channel)?.answers_at_once = true;
        match self.delayed.remove(at).what {
            DelayedStep::Call(call) => Some(call),
            DelayedStep::Reply(_) | DelayedStep::Settles(_) => None,
        }
    }

    /// Tells whether the client must acknowledge something before the channel's consumers can get another message. As
    /// in RabbitMQ, `no_ack` consumers wait, too, although their own deliveries do not count.
    pub(crate) fn is_full(&self, channel: ChannelId) -> bool {
        self.session.channel_room(channel) == Some(0)
    }

    /// The bytes that the client's socket has not accepted yet.
    pub(crate) fn backlog(&self) -> u64 {
        let parked = self.session.dialect().map_or(0, |dialect| dialect.parked_bytes());
        self.endpoint.backlog() + (self.session.queued_bytes() + parked) as u64
    }

    /// About how many of the bytes in [`Client::backlog`] answer the client's own requests. The result is never too
    /// low.
    pub(crate) fn answers_waiting(&mut self) -> u64 {
        let queued = self.endpoint.sent + self.session.queued_bytes() as u64;
        self.answers.waiting(queued, self.endpoint.written, queued - self.session.delivered_bytes())
    }

    /// Tells whether the member must continue to read from this client although the group's transient queues are full,
    /// because the client itself may make room there. This is so in two cases:
    ///
    /// - The client has messages of these queues to acknowledge.
    /// - The client has left many bytes unread. Some clients read nothing until they have sent everything, and
    ///   acknowledge only then.
    pub(crate) fn is_needed_by(&self, group: GroupId) -> bool {
        let is_of_group = |open: &Channel, queue| open.queues.get(&QueueId(queue)) == Some(&group);
        self.backlog() >= BACKLOG_BYTES
            || self.channels.iter().any(|(id, open)| self.session.unsettled(*id).any(|queue| is_of_group(open, queue)))
    }

    pub(crate) fn channel_ref(&self, channel: ChannelId) -> ChannelRef {
        ChannelRef { session: self.id, channel: channel.number, generation: channel.generation }
    }

    pub(crate) fn consumer_id(&self, channel: ChannelId, number: u32) -> ConsumerId {
        ConsumerId { channel: self.channel_ref(channel), number }
    }
}

impl Connections {
    pub(crate) fn client_bytes(&mut self, conn: ConnId, bytes: Bytes, cx: &Cx) {
        let now = cx.now.0;
        if let Some(client) = self.connected.get_mut(&conn) {
            client.endpoint.traffic.received_bytes.add(bytes.len() as u64, cx.wall_ms);
            client.detect_dialect(&bytes, cx);
            client.session.handle_bytes(bytes, now);
            self.touch(conn);
        }
    }

    /// Makes the present round handle the connection's requests and output.
    pub(crate) fn touch(&mut self, conn: ConnId) {
        self.touched.insert(conn);
    }

    /// Answers a call once all earlier settlements of the channel are durable.
    pub(crate) fn reply(&mut self, conn: ConnId, channel: ChannelId, reply: Reply, cx: &Cx) {
        self.audit.call_ended((conn, channel), &reply);
        let Some(client) = self.connected.get_mut(&conn) else { return };
        let Some(open) = client.channels.get_mut(&channel) else { return };
        let settles_below = open.settles.next();
        if std::mem::take(&mut open.answers_at_once) || open.settles.ended_below(settles_below) {
            return self.reply_now(conn, channel, reply, cx);
        }
        client.delayed.push(Delayed { channel, settles_below, publishes_below: 0, what: DelayedStep::Reply(reply) });
    }

    /// Delays the settlements of a commit until all earlier publishes of the channel are durable. Returns false if they
    /// already are.
    pub(crate) fn settles_when_stored(&mut self, conn: ConnId, channel: ChannelId, settles: &[Settle]) -> bool {
        let Some(client) = self.connected.get_mut(&conn) else { return false };
        let Some(open) = client.channels.get(&channel) else { return false };
        let publishes_below = open.publishes.next();
        if open.publishes.ended_below(publishes_below) {
            return false;
        }
        let what = DelayedStep::Settles(settles.to_vec());
        client.delayed.push(Delayed { channel, settles_below: 0, publishes_below, what });
        true
    }

    /// Delays a call until all earlier settlements of the channel are durable. Returns false if the call need not wait.
    pub(crate) fn delay_call(&mut self, conn: ConnId, channel: ChannelId, call: &Call) -> bool {
        let Some(client) = self.connected.get_mut(&conn) else { return false };
        let Some(open) = client.channels.get(&channel) else { return false };
        let settles_below = open.settles.next();
        if open.settles.ended_below(settles_below) || client.resuming {
            return false;
        }
        let what = DelayedStep::Call(call.clone());
        client.delayed.push(Delayed { channel, settles_below, publishes_below: 0, what });
        true
    }

    pub(crate) fn reply_now(&mut self, conn: ConnId, channel: ChannelId, reply: Reply, cx: &Cx) {
        self.audit.call_ended((conn, channel), &reply);
        let now = cx.now.0;
        if let Some(client) = self.connected.get_mut(&conn) {
            if let Some(open) = client.channels.get_mut(&channel) {
                open.getting = None;
            }
            client.session.reply(channel, reply, now);
            self.touch(conn);
        }
    }

    pub(crate) fn answer_close(&mut self, conn: ConnId) {
        if let Some(client) = self.connected.get_mut(&conn) {
            client.answer_close_by = None;
            client.session.reply_connection_closed();
            self.touch(conn);
        }
    }

    /// Handles heartbeats and time limits of the sessions.
    pub(crate) fn tick_clients(&mut self, cx: &Cx) {
        self.connected.tick(cx.now);
        let now = cx.now.0;
        let overdue = |client: &Client| client.answer_close_by.is_some_and(|by| by.0 <= now);
        let overdue: Vec<ConnId> =
            self.connected.awake().iter().filter(|(_, it)| overdue(it)).map(|(conn, _)| *conn).collect();
        for conn in overdue {
            self.answer_close(conn);
        }
        for (conn, client) in self.connected.awake_mut() {
            if client.session.poll_timeout().is_some_and(|due| due <= now) {
                if matches!(client.held.front(), Some(Request::Authenticate(_) | Request::OpenVhost { .. })) {
                    let text = "this member is not in touch with a majority of the cluster and cannot check the log-in; \
                                connect to another member, or again later";
                    client.session.close(Refusal::new(ReplyCode::ConnectionForced, text), now);
                }
                client.session.handle_timeout(now);
                self.touched.insert(*conn);
            }
        }
    }
}

impl Clients {
    pub(crate) fn client_written(&mut self, conn: ConnId, total: u64, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(endpoint) = self.connections.endpoint_mut(conn) else { return };
        let taken = total.saturating_sub(endpoint.written);
        endpoint.written += taken;
        self.connections.flow.taken(taken);
        if let Some(client) = self.connections.connected.get(&conn) {
            let session = client.id;
            self.streams.wake_readers_of(session);
            self.consumers.raise_credits(conn, &mut self.connections, &mut self.commands, cluster, cx);
        }
    }

    pub(crate) fn client_closed(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        self.end_session(conn, cluster, cx);
        self.hang_ups.forget(conn);
        let Connections { connected, sessionless, audit, entered, sums, .. } = &mut self.connections;
        if let Some(endpoint) =
            connected.get(&conn).map(|it| &it.endpoint).or(sessionless.get(conn).map(|it| &it.endpoint))
        {
            audit.connection_closed(endpoint, cx);
            *entered -= usize::from(endpoint.has_entered);
        }
        if let Some(client) = connected.get_mut(&conn) {
            sums.count(&mut client.endpoint, None);
        }
        self.connections.sessionless.closed(conn, cx);
        let closed = self.connections.connected.remove(&conn);
        cx.metrics.connections_closed += u64::from(closed.is_some_and(|client| client.endpoint.caller.is_listed()));
    }

    /// Handles the requests of all touched sessions, and sends their bytes. Returns true if there were any.
    pub(crate) fn pump_clients(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        if self.connections.touched.is_empty() {
            return false;
        }
        for conn in std::mem::take(&mut self.connections.touched) {
            self.pump(conn, cluster, cx);
        }
        true
    }

    pub(super) fn pump(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        loop {
            let mut idle = true;
            while let Some(request) = self.connections.connected.get_mut(&conn).and_then(Client::next_request) {
                self.request(conn, request, cluster, cx);
                idle = false;
            }
            let now = cx.now.0;
            let Some(client) = self.connections.connected.get_mut(&conn) else { return };
            while let Some(bytes) = client.session.poll_transmit(now) {
                client.endpoint.sent += bytes.len() as u64;
                if client.session.has_hung_up() {
                    client.endpoint.written = client.endpoint.sent;
                    continue;
                }
                client.endpoint.traffic.sent_bytes.add(bytes.len() as u64, cx.wall_ms);
                let positions = client.session.take_positions();
                if !positions.is_empty() {
                    cx.outputs.push_back(Output::ClientPositions { conn, positions });
                }
                hand_out(conn, Output::ClientSend { conn, bytes }, &mut self.connections.inner_outputs, cx);
                idle = false;
            }
            if idle {
                break;
            }
        }
        self.connections.regulate(conn, cluster, cx);
        self.consumers.raise_credits(conn, &mut self.connections, &mut self.commands, cluster, cx);
        self.go_on_with_gets(conn, cluster, cx);
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        let channels = client.session.is_open().then(|| client.own_channels());
        self.connections.sums.count(&mut client.endpoint, channels);
        if client.session.has_hung_up() {
            if !client.has_pending_writes() {
                self.client_closed(conn, cluster, cx);
            }
        } else if client.session.is_closed() && !client.close_sent {
            client.close_sent = true;
            hand_out(conn, Output::ClientClose { conn }, &mut self.connections.inner_outputs, cx);
            self.end_session(conn, cluster, cx);
        }
    }

    pub(crate) fn serve(&mut self, conn: ConnId, request: Request, cluster: &mut Cluster, cx: &mut Cx) {
        match request {
            Request::Authenticate(credentials) => {
                if let Some(client) = self.connections.connected.get_mut(&conn) {
                    client.endpoint.protocol = client.session.protocol();
                }
                self.logins.authenticate(conn, credentials, &mut self.connections, cluster, cx)
            }
            Request::OpenVhost { vhost } => {
                self.logins.open_vhost(conn, vhost.as_str(), &mut self.connections, cluster, cx)
            }
            Request::UpdateSecret { secret, .. } => self.logins.update_secret(conn, secret, &mut self.connections, cx),
            Request::CloseConnection => {
                let Some(client) = self.connections.connected.get_mut(&conn) else { return };
                client.closing = true;
                for channel in client.channels.keys().copied().collect::<Vec<_>>() {
                    self.stop_consuming(conn, channel, cluster, cx);
                }
                self.check_barriers(conn, cluster, cx);
            }
            // The refusal is in the log already.
            Request::ConnectionLost { why: LostReason::LoginRefused } => {
                self.connections.audit_bad_sasl(conn, cx);
                self.end_session(conn, cluster, cx);
            }
            Request::ConnectionLost { why } => {
                self.connections.audit_bad_sasl(conn, cx);
                let peer = self
                    .connections
                    .connected
                    .get(&conn)
                    .map(|client| client.endpoint.peer.clone())
                    .unwrap_or_default();
                let severity = if is_misuse(&why) { Severity::Warning } else { Severity::Info };
                cx.event(severity, format!("the connection of {peer} is lost: {why}"));
                self.end_session(conn, cluster, cx);
            }
            Request::OpenChannel { channel } => {
                let opened = cx.now;
                if let Some(client) = self.connections.connected.get_mut(&conn) {
                    client.channels.insert(channel, Channel { opened, ..Channel::default() }.into());
                    cx.metrics.channels_opened += 1;
                    if client.own_channels() > 0 {
                        self.logins.count_channels(conn, &self.connections, cluster);
                    }
                }
            }
            Request::CloseChannel { channel } => self.close_channel(conn, channel, cluster, cx),
            Request::StopConsuming { channel, has_settled: true } => self.stop_consuming(conn, channel, cluster, cx),
            Request::StopConsuming { channel, has_settled: false } => self.end_consumers(conn, channel, cluster, cx),
            Request::ChannelLost { channel } => self.channel_lost(conn, channel, cluster, cx),
            Request::Publish(publish) => {
                self.publishers.publish(conn, publish, &mut self.connections, &mut self.commands, cluster, cx)
            }
            Request::Credit { channel, consumer, credit } => {
                let Some(client) = self.connections.connected.get(&conn) else { return };
                super::grants::granted(self, client.consumer_id(channel, consumer), credit, cluster);
            }
            Request::Settle(settle) => self.settle(conn, settle, cluster, cx),
            Request::Call { channel, call } => match self.connections.getting_from(conn, &call, cluster) {
                Some(group) => self.get_in_turn(conn, (group, channel, call), cluster, cx),
                None => self.call(conn, channel, call, cluster, cx),
            },
        }
    }

    /// Called when an error has ended the channel. Its unsettled messages return to their queues. Earlier publishes and
    /// settlements are still carried out.
    fn channel_lost(&mut self, conn: ConnId, channel: ChannelId, cluster: &mut Cluster, cx: &mut Cx) {
        self.streams.store_offsets(conn, channel, &mut self.connections, &mut self.commands, cluster);
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        if let Some(open) = client.channels.get_mut(&channel) {
            let (publishes, settles) = (std::mem::take(&mut open.publishes), std::mem::take(&mut open.settles));
            let failed = Failed { publishes, settles, closing: open.closing };
            if !failed.is_quiet() {
                client.failed.insert(channel, failed);
            }
        }
        #[cfg(feature = "mutants")]
        if holdfast_queue::mutants::is_planted(holdfast_queue::mutants::Mutant::KeptByFailedChannel) {
            return;
        }
        self.end_channel(conn, channel, cluster, cx);
    }

    /// Carries out the delayed steps of this connection, and answers the client's closes, if the publishes and
    /// settlements that they wait for have ended.
    ///
    /// A synchronous reply proves that earlier settlements are on a majority of disks. A close-ok proves that every
    /// earlier publish is on as many disks as its queue requires. The only exceptions are publishes that were refused
    /// with a nack or an error of the channel.
    ///
    /// A publish that takes too long is nacked ([`Commands::fail_overdue_publishes`]), but not after the client has sent
    /// its close. The close-ok then waits for the publish without a time limit.
    pub(crate) fn check_barriers(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        let mut ready = Vec::new();
        let channels = &client.channels;
        client.delayed.retain_mut(|delayed| {
            let waits = channels.get(&delayed.channel).is_some_and(|channel| {
                !channel.settles.ended_below(delayed.settles_below)
                    || !channel.publishes.ended_below(delayed.publishes_below)
            });
            if !waits {
                let what = std::mem::replace(&mut delayed.what, DelayedStep::Reply(Reply::Done));
                ready.push((delayed.channel, what));
            }
            waits
        });
        let quiet = |channel: &Channel| {
            channel.publishes.ended_below(channel.publishes.next())
                && channel.settles.ended_below(channel.settles.next())
        };
        let failed: Vec<ChannelId> = client.failed.extract_if(.., |_, one| one.is_quiet()).map(|(id, _)| id).collect();
        let closed: Vec<ChannelId> = client
            .channels
            .iter()
            .filter(|(_, channel)| channel.closing && quiet(channel))
            .map(|(id, _)| *id)
            .collect();
        let settled = client.channels.values().all(|channel| quiet(channel));
        let all_quiet = client.closing && settled && client.failed.is_empty() && client.unfinished == 0;
        for (channel, what) in ready {
            match what {
                DelayedStep::Reply(reply) => self.connections.reply_now(conn, channel, reply, cx),
                DelayedStep::Call(call) => self.resume_call(conn, channel, call, cluster, cx),
                DelayedStep::Settles(settles) => self.finish_commit((conn, channel), settles, cluster, cx),
            }
        }
        for channel in closed {
            self.end_channel(conn, channel, cluster, cx);
            self.connections.reply_now(conn, channel, Reply::Done, cx);
        }
        for channel in failed {
            self.connections.reply_now(conn, channel, Reply::Done, cx);
        }
        if all_quiet && !self.end_session(conn, cluster, cx) {
            self.connections.answer_close(conn);
        }
    }

    pub(crate) fn resume_call(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        call: Call,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        set_resuming(conn, true, &mut self.connections);
        self.call(conn, channel, call, cluster, cx);
        set_resuming(conn, false, &mut self.connections);
    }
}

fn set_resuming(conn: ConnId, resuming: bool, connections: &mut Connections) {
    if let Some(client) = connections.connected.get_mut(&conn) {
        client.resuming = resuming;
    }
}

impl Connections {
    pub(crate) fn client_connected(
        &mut self,
        conn: ConnId,
        endpoint: Endpoint,
        tls_subject: Option<CertifiedUser>,
        cluster: &Cluster,
        cx: &mut Cx,
    ) {
        let external_user = tls_subject.map(|user| ShortStr::truncated(&user.name_in(cluster.metadata())));
        let mut mechanisms = vec![Mechanism::Plain, Mechanism::AmqPlain];
        if external_user.is_some() {
            mechanisms.push(Mechanism::External);
        }
        let anonymous_user = cx.config.anonymous_user.as_deref().map(ShortStr::truncated);
        if anonymous_user.is_some() {
            mechanisms.push(Mechanism::Anonymous);
        }
        let config = Config {
            channel_max: cx.config.channel_max,
            frame_max: cx.config.frame_max,
            token_max_bytes: if cx.config.accepts_tokens { holdfast_access::MAX_TOKEN_BYTES as u32 } else { 0 },
            heartbeat_s: if endpoint.caller.is_link() { 0 } else { cx.config.heartbeat_s },
            message_max_bytes: cx.config.max_message_bytes,
            mechanisms,
            cluster_name: cluster.cluster_name(),
            machine_version: cluster.version_for_links(cx).map_or(0, |version| version.0),
            external_user,
            anonymous_user,
            anonymous_password: cx.config.anonymous_password.clone(),
            counts_returns: !endpoint.caller.is_inside(),
            tag_seed: cx.rng.next_u64(),
            ..Config::default()
        };
        let client = Client {
            session: Connection::new(config, cx.now.0),
            id: SessionId { boot: cluster.boot, conn: conn.0 },
            endpoint,
            channels: BTreeMap::new(),
            failed: BTreeMap::new(),

            principal: None,

            answers: Answers::default(),
            unconfirmed_bytes: 0,
            unfinished: 0,
            paused: false,

            blocked: false,
            waits_for: None,
            starved: false,
            gets_under_way: BTreeMap::new(),
            gets_waiting: VecDeque::new(),
            held: VecDeque::new(),
            delayed: Vec::new(),
            wants_credit: false,
            closing: false,
            has_exclusive_queues: false,
            requirement: None,
            forwarder: None,
            short_lived: Default::default(),
            answer_close_by: None,
            resuming: false,
            closed_by_broker: false,
            ended: false,
            close_sent: false,
        };
        cx.metrics.connections_opened += u64::from(client.endpoint.caller.is_listed());
        self.connected.insert(conn, client);
        self.touch(conn);
    }
}

/// Tells whether a connection ended because of what its client sent, for example invalid data.
fn is_misuse(why: &LostReason) -> bool {
    match why {
        LostReason::ProtocolHeader { .. } | LostReason::WebSocket(_) => true,
        LostReason::Error(error) => error.code != ReplyCode::ConnectionForced,
        LostReason::HandshakeTimeout | LostReason::Heartbeat | LostReason::LoginRefused => false,
    }
}
