//! The types for a client connection that has an AMQP session, including its channels and its pending responses.
//!
//! A response is pending while it waits for earlier commands to complete.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use holdfast_amqp_codec::{ReplyCode, ShortStr};
use holdfast_machines::ids::{ChannelRef, ConsumerId, QueueId, RaftGroupId, SessionId};
use holdfast_machines::planted_bug;
use holdfast_machines::time::Instant;
use holdfast_session::{Call, ChannelId, Config, Connection, Mechanism, Refusal, Reply, Request, Settle};

use crate::clients::Connections;
use crate::clients::adapters::attach_to_session::VersionRequirement;
use crate::clients::adapters::shovel_deduplication::{Forwarder, version_for_links};
use crate::clients::connections::ClientChannel;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::flow_control::FanOut;
use crate::clients::connections::in_process_sessions::Principal;
use crate::clients::connections::partial_routes::PartialRoutes;
use crate::clients::connections::pending_publishes_and_acks::InFlight;
use crate::clients::connections::traffic_stats::ChannelTraffic;
use crate::clients::consumers::shared_prefetch::SharedPrefetch;
use crate::clients::consumers::unacked_count::UnsettledDeliveries;
use crate::clients::consumers::{BACKLOG_BYTES, Consumer};
use crate::clients::publishers::direct_reply_to::ReplyConsumer;
use crate::clients::publishers::transactions::Commit;
use crate::clients::quotas::throttled_publish_queue::QuotaWaitQueue;
use crate::cluster::Cluster;
use crate::cluster::disk_alarm_scope::Destination;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::io::certificate_login_policy::CertifiedUser;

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
    pub(crate) sharing: SharedPrefetch,
    pub(in crate::clients) unsettled: UnsettledDeliveries,
    /// The queues from which this channel has got messages, and their groups, which may still keep messages for it.
    pub(crate) queues: BTreeMap<QueueId, RaftGroupId>,
    /// The number of entries in `queues` when deleted queues were last removed.
    pub(crate) queues_left: usize,
    /// The `basic.get` that is being answered: queue, group and consumer number. The client has no message yet.
    pub(crate) getting: Option<(QueueId, RaftGroupId, u32)>,
    /// Whether the client is closing the channel. The answer waits for earlier publishes and settlements.
    pub(crate) closing: bool,
    /// Whether the next answer is sent without waiting for earlier settlements, because the client has waited too long.
    pub(in crate::clients) answers_at_once: bool,
    pub(crate) traffic: ChannelTraffic,
    /// The name of the next server-named queue, if the HTTP back end was asked about it.
    pub(in crate::clients) next_queue_name: Option<Box<str>>,
}

/// Publishes and settlements that were under way when a channel failed. If the client closes the channel at the same
/// time, the answer waits for them.
#[derive(Debug)]
pub(crate) struct FailedChannel {
    pub(crate) publishes: InFlight,
    pub(crate) settles: InFlight,
    pub(crate) closing: bool,
}

impl FailedChannel {
    pub(in crate::clients) fn is_quiet(&self) -> bool {
        self.publishes.ended_below(self.publishes.next()) && self.settles.ended_below(self.settles.next())
    }
}

/// A step that waits until earlier settlements of the channel are durable (docs/internals/decisions.md, "Numbered commands from
/// the gateway").
#[derive(Debug)]
pub(crate) struct Delayed {
    pub(crate) channel: ChannelId,
    pub(in crate::clients) settles_below: u64,
    /// The step also waits for all publishes below this number. It is 0 unless the step belongs to a commit.
    pub(in crate::clients) publishes_below: u64,
    pub(in crate::clients) what: DelayedStep,
}

#[derive(Debug)]
pub(in crate::clients) enum DelayedStep {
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
    /// Boxed, because a map allocates space for eleven values at once.
    pub(crate) channels: BTreeMap<ChannelId, Box<Channel>>,
    /// Channels that failed while publishes or settlements were under way.
    pub(crate) failed: BTreeMap<ChannelId, FailedChannel>,

    /// Present for an inner session that needs no password.
    pub(super) principal: Option<Principal>,

    pub(in crate::clients) partial_routes: PartialRoutes,
    pub(crate) unconfirmed_bytes: usize,
    /// Publishes under way, also of closed channels, counted once for each target queue.
    pub(crate) unfinished: u64,
    pub(crate) fan_out: FanOut,
    /// See [`Client::is_held_by_window`].
    pub(in crate::clients) has_filled_window: bool,
    /// Its socket is closed, and it must finish at once.
    pub(in crate::clients) skips_windows: bool,
    pub(crate) paused: bool,

    /// Where the client has published during an alarm, if it must wait for that.
    pub(crate) blocked: Option<Destination>,
    /// The group of full transient queues to which the client has published. The member does not read from the client
    /// until they have capacity, unless the client can free capacity itself ([`Client::is_needed_by`]).
    pub(crate) waits_for: Option<RaftGroupId>,
    /// Whether deliveries were left in the journal, because the client had not read earlier ones.
    pub(crate) starved: bool,
    /// The number of `basic.get`s that each group is answering.
    pub(crate) gets_in_flight: BTreeMap<RaftGroupId, usize>,
    pub(crate) gets_waiting: VecDeque<(RaftGroupId, ChannelId, Call)>,
    /// Requests that wait for a fresh lease, in order.
    pub(crate) held: VecDeque<Request>,
    pub(in crate::clients) wait_queue: QuotaWaitQueue,
    pub(crate) delayed: Vec<Delayed>,
    /// Whether a consumer of the client has used up its credit.
    pub(crate) wants_credit: bool,
    /// Whether the client has closed the connection. The answer waits for all channels.
    pub(crate) closing: bool,
    pub(crate) has_exclusive_queues: bool,
    /// Present if the cluster may be too old for the client's protocol.
    pub(in crate::clients) requirement: Option<&'static VersionRequirement>,
    /// Present if the client is a link that publishes marks.
    pub(in crate::clients) forwarder: Option<Box<Forwarder>>,
    pub(in crate::clients) short_lived: crate::clients::topology::per_connection_limits::ShortLivedObjects,
    /// The client's close is answered by this time, even if its exclusive queues still exist. `None` while the answer
    /// waits for anything else.
    pub(crate) answer_close_by: Option<Instant>,
    /// Whether a delayed call is being carried out. It must not be delayed again.
    pub(in crate::clients) resuming: bool,
    /// Whether this member closes the connection through no fault of the client.
    pub(crate) closed_by_broker: bool,
    /// Whether the end of the session was handled.
    pub(crate) ended: bool,
    pub(in crate::clients) close_sent: bool,
}

impl Client {
    pub(crate) fn has_ended(&self) -> bool {
        self.ended
    }

    /// Tells whether the client can still get the results of its publishes. It cannot after it has closed the channel
    /// or the connection.
    pub(crate) fn can_receive_confirms(&self, channel: ChannelId) -> bool {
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
        self.session.channel_capacity(channel) == Some(0)
    }

    /// The bytes that the client's socket has not accepted yet.
    pub(crate) fn backlog(&self) -> u64 {
        let parked = self.session.adapter().map_or(0, |adapter| adapter.parked_bytes());
        self.endpoint.backlog() + (self.session.queued_bytes() + parked) as u64
    }

    /// Tells whether the member must continue to read from this client although the group's transient queues are full,
    /// because the client itself may free capacity there. This is so in two cases:
    ///
    /// - The client has messages of these queues to acknowledge.
    /// - The client has left many bytes unread. Some clients read nothing until they have sent everything, and
    ///   acknowledge only then.
    pub(crate) fn is_needed_by(&self, group: RaftGroupId) -> bool {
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
            self.flow.arrived_bytes += bytes.len();
            client.detect_protocol(&bytes, cx);
            client.prepare_to_work(&self.turns, &self.charges);
            client.session.handle_bytes(bytes, now);
            self.turns.leave(conn, &mut client.endpoint, client.session.turn());
            self.touch(conn);
        }
    }

    /// Makes the present round handle the connection's requests and output.
    pub(crate) fn touch(&mut self, conn: ConnId) {
        self.touched.insert(conn);
    }

    /// Answers a call once all earlier settlements of the channel are durable.
    pub(crate) fn reply(&mut self, conn: ConnId, channel: ChannelId, reply: Reply, cx: &Cx) {
        self.audit.call_ended(ClientChannel { conn, channel }, &reply);
        let Some(client) = self.connected.get_mut(&conn) else { return };
        let Some(open) = client.channels.get_mut(&channel) else { return };
        let settles_below = open.settles.next();
        planted_bug!(ReplyOvertakesAcks => let settles_below = 0);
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
        self.audit.call_ended(ClientChannel { conn, channel }, &reply);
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
                    let text = "this member is not in touch with a majority of the cluster and cannot check the \
                                login; connect to another member, or retry later";
                    client.session.close(Refusal::new(ReplyCode::ConnectionForced, text), now);
                }
                client.session.handle_timeout(now);
                self.touched.insert(*conn);
            }
        }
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
        let external_user = tls_subject.and_then(|user| user.name_in(cluster.metadata()).map(ShortStr::truncated));
        let mut mechanisms = vec![Mechanism::Plain, Mechanism::AmqPlain];
        if external_user.is_some() {
            mechanisms.push(Mechanism::External);
        }
        let anonymous_user = cx.config.anonymous_user.as_deref().map(ShortStr::truncated);
        if anonymous_user.is_some() {
            mechanisms.push(Mechanism::Anonymous);
        }
        let behaviour = cluster.rabbitmq_behaviour();
        let config = Config {
            channel_max: cx.config.channel_max,
            frame_max: cx.config.frame_max,
            handshake_timeout_us: cx.config.login_timeout.as_micros() as u64,
            token_max_bytes: if cx.config.accepts_tokens { holdfast_access::MAX_TOKEN_BYTES as u32 } else { 0 },
            heartbeat_s: if endpoint.caller.is_link() { 0 } else { cx.config.heartbeat_s },
            message_max_bytes: cx.config.max_message_bytes,
            mechanisms,
            cluster_name: cluster.cluster_name(),
            machine_version: version_for_links(cluster.metadata(), &cluster.freshness, cx)
                .map_or(0, |version| version.0),
            versions: holdfast_session::ReportedVersions {
                amqp: behaviour.version,
                amqp1: behaviour.amqp1_version,
                stomp_server: behaviour.stomp_server,
            },
            reads_link_timeouts: behaviour.timeouts_cancel_consumers,
            follows_activemq: cx.config.activemq_compatibility,
            external_user,
            anonymous_user,
            anonymous_password: cx.config.anonymous_password.clone(),
            counts_returns: !endpoint.caller.is_in_process(),
            tag_seed: cx.rng.next_u64(),
            ..Config::default()
        };
        let client = Client {
            session: Connection::new(config, cx.now.0),
            id: SessionId { boot: cluster.local.boot(), conn: conn.0 },
            endpoint,
            channels: BTreeMap::new(),
            failed: BTreeMap::new(),

            principal: None,

            partial_routes: PartialRoutes::default(),
            unconfirmed_bytes: 0,
            unfinished: 0,
            fan_out: FanOut::Narrow,
            has_filled_window: false,
            skips_windows: false,
            paused: false,

            blocked: None,
            waits_for: None,
            starved: false,
            gets_in_flight: BTreeMap::new(),
            gets_waiting: VecDeque::new(),
            held: VecDeque::new(),
            wait_queue: QuotaWaitQueue::default(),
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
