//! Limits the bytes in flight over all client connections of a member. At a limit, the member stops reading from
//! publishers, or delays deliveries until consumers have read earlier ones.
//!
//! Delayed deliveries stay in the journal. See docs/internals/decisions.md, "Budgets".
//!
//! The bytes are added up at each tick, every 50 ms, and only estimated in between. A budget may therefore be exceeded
//! by the bytes that arrive between two ticks.

use std::collections::BTreeMap;

use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::ids::{RaftGroupId, SessionId};
use holdfast_machines::queue::QueueMachine;
use holdfast_session::adapter::amqp1_links::LinkCall;
use holdfast_session::{Call, Refusal, Request};

use crate::amqp::routing_headers::OVERHEAD_BYTES;
use crate::clients::connections::hold_reasons::why_unread;
use crate::clients::connections::in_process_sessions::route_output;
use crate::clients::connections::memory_accounting::{MemoryCharges, largest_holders};
use crate::clients::connections::session_state::Client;
use crate::clients::connections::turns::Turns;
use crate::clients::consumers::BACKLOG_BYTES;
use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::cluster::disk_alarm_scope::{Destination, alarm_for};
use crate::cx::Cx;
use crate::cx::memory_budgets::Budgets;
use crate::cx::metrics::Metrics;
use crate::io::{ConnId, Severity};
use crate::peer_protocol::raft_group_ids::group_of;

/// Reading from a connection stops when this many published bytes are unconfirmed. It continues at `RESUME_AT_BYTES`.
const PAUSE_AT_BYTES: usize = 16 << 20;
pub(super) const RESUME_AT_BYTES: usize = 8 << 20;
/// With this many copies of its messages under way, further requests of a connection wait in its session. The bytes of
/// one read can be thousands of messages, and each may go to thousands of queues.
const MAX_COPIES: u64 = (PAUSE_AT_BYTES / OVERHEAD_BYTES) as u64;
/// A connection's requests wait when this many bytes wait for its client, after the last delivery. Reading continues at
/// half of that.
const MAX_UNREAD_BYTES: u64 = 4 << 20;
/// The same while memory is short, and its user's connections leave too much unread together.
const MAX_UNREAD_BYTES_IN_SHORTAGE: u64 = 16 << 10;

/// About how many bytes of deliveries each connection may keep in memory until its prefetch has capacity. Further
/// deliveries wait in the journal.
const HELD_BYTES: usize = 1 << 20;

/// The most `basic.get`s of one connection that are answered at the same time.
const GETS_AT_ONCE: usize = 16;

/// A message for this many queues takes far more memory than was read for it.
const WIDE_FROM: usize = 8;

/// Of a connection's last message. After a wide one, even requests that are already read wait for capacity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum FanOut {
    #[default]
    Narrow,
    Wide,
    /// Wide, while the member's budget for unconfirmed messages is used up.
    BeyondBudget,
}

/// Sums over all connections, from the last tick and estimated since.
#[derive(Debug, Default)]
pub(crate) struct FlowControl {
    pub(crate) unconfirmed_bytes: usize,
    pub(crate) assembling_bytes: usize,
    /// Bytes of messages that wait behind an unanswered call of their channel.
    pub(crate) waiting_bytes: usize,
    /// What clients have sent since `assembling_bytes` was added up.
    pub(in crate::clients) arrived_bytes: usize,
    /// Whether `waiting_bytes` is over its limit.
    pub(super) is_waiting_over_budget: bool,
    pub(crate) backlog_bytes: u64,
    /// See [`Budgets::counted_backlog`].
    counted_backlog_bytes: u64,
    /// Whether the budget for unconfirmed messages is used up.
    over: bool,
}

impl FlowControl {
    pub(crate) fn fan_out(&self, queues: usize) -> FanOut {
        match queues {
            ..WIDE_FROM => FanOut::Narrow,
            _ if self.over => FanOut::BeyondBudget,
            _ => FanOut::Wide,
        }
    }

    /// Counts a message on its way to a client.
    pub(crate) fn delivered(&mut self, bytes: u64, budgets: &Budgets) {
        self.backlog_bytes += bytes;
        self.counted_backlog_bytes += bytes.min(budgets.client_share(self.counted_backlog_bytes));
    }

    /// How many more bytes of a stream a client may get now. One that has read everything may always get a message.
    pub(crate) fn budget_for(&self, backlog: u64, budgets: &Budgets) -> u64 {
        self.client_share(budgets).clamp(1, BACKLOG_BYTES).saturating_sub(backlog)
    }

    /// How many bytes may wait for one client now.
    pub(crate) fn client_share(&self, budgets: &Budgets) -> u64 {
        budgets.client_share(self.counted_backlog_bytes)
    }

    /// Counts bytes that a client has accepted.
    pub(crate) fn taken(&mut self, bytes: u64) {
        self.backlog_bytes = self.backlog_bytes.saturating_sub(bytes);
        self.counted_backlog_bytes = self.counted_backlog_bytes.saturating_sub(bytes);
    }

    /// Tells whether publishers wait because the budget for unconfirmed messages is used up.
    pub(crate) fn is_over_budget(&self) -> bool {
        self.over
    }
}

/// Tells whether the group stands for the transient queues of a member, and these queues exceed their budget.
pub(crate) fn is_full_transient(group: RaftGroupId, cluster: &Cluster) -> bool {
    match cluster.replicas.transient_owner(group) {
        Some(host) if host == cluster.me() => cluster.alarms.transient_full,
        Some(host) => cluster.network.peers.get(host).is_some_and(|peer| peer.alarms.transient && !peer.suspected),
        None => false,
    }
}

/// Tells whether the publishers of this virtual host must wait for such queues.
pub(in crate::clients) fn is_full_for(vhost: &str, group: RaftGroupId, cluster: &Cluster) -> bool {
    is_full_transient(group, cluster)
        && cluster.replicas.transient_owner(group).is_some_and(|host| cluster.alarms.has_filled_transient(vhost, host))
}

impl Client {
    /// Sets the bounds within which the session handles requests. Call [`Turns::leave`] afterwards.
    #[inline]
    pub(in crate::clients) fn prepare_to_work(&mut self, turns: &Turns, charges: &MemoryCharges) {
        turns.enter(&mut self.endpoint, self.session.turn_mut());
        let is_short = charges.has_too_much_output(&self.endpoint);
        self.session.set_max_unread(if is_short { MAX_UNREAD_BYTES_IN_SHORTAGE } else { MAX_UNREAD_BYTES });
    }

    pub(in crate::clients) fn has_too_many_copies(&self) -> bool {
        self.unfinished >= MAX_COPIES
            || match self.fan_out {
                FanOut::Narrow => false,
                FanOut::BeyondBudget if self.unfinished > 0 => true,
                FanOut::Wide | FanOut::BeyondBudget => self.blocked.is_some() && !self.restrains_itself(),
            }
    }

    /// Such a client is read during an alarm too, and its session holds its publishes back.
    pub(super) fn restrains_itself(&self) -> bool {
        self.session.adapter().is_some_and(|adapter| adapter.restrains_publishers())
    }

    /// The next request of the session, unless too many copies of earlier publishes are under way.
    pub(in crate::clients) fn next_request(&mut self) -> Option<Request> {
        if self.has_too_many_copies() || self.is_held_by_window() { None } else { self.session.poll_request() }
    }
}

impl Connections {
    /// Adds up the input of all connections.
    /// Closes connections of those who have most in incomplete messages and open transactions, until the rest fits.
    pub(in crate::clients) fn close_largest_uploads(&mut self, cx: &mut Cx) {
        let max = cx.config.budgets.assembling_bytes;
        self.flow.arrived_bytes = 0;
        self.flow.assembling_bytes =
            self.connected.awake().values().map(|client| client.session.assembling_bytes()).sum();
        self.flow.waiting_bytes = self.connected.awake().values().map(|client| client.session.waiting_bytes()).sum();
        let enough = if self.flow.is_waiting_over_budget { max / 4 } else { max / 2 };
        self.flow.is_waiting_over_budget = self.flow.waiting_bytes > enough;
        if self.flow.assembling_bytes <= max {
            return;
        }
        let sizes =
            self.connected.awake().iter().map(|(conn, it)| (*conn, &it.endpoint, it.session.assembling_bytes() as u64));
        for conn in largest_holders(sizes, (self.flow.assembling_bytes - max) as u64) {
            let Some(client) = self.connected.get_mut(&conn) else { continue };
            let held = client.session.assembling_bytes();
            self.flow.assembling_bytes -= held;
            let text = format!(
                "closing the connection of {}: it has sent {} MiB of messages that are not complete or not committed, \
                 and all connections together exceed the memory budget for such messages",
                client.endpoint.peer,
                held >> 20
            );
            cx.event(Severity::Warning, text);
            let text = format!(
                "too much memory is taken by messages that are not complete or not committed: this member keeps {} MiB for \
                 all connections; commit more often, send smaller ones, or fewer at a time",
                max >> 20
            );
            client.session.close(Refusal::new(ReplyCode::ResourceError, text), cx.now.0);
            self.touched.insert(conn);
        }
    }

    /// Counts published bytes that their queues have not accepted yet.
    pub(crate) fn count_published(&mut self, bytes: usize, cx: &Cx) {
        self.flow.unconfirmed_bytes = self.flow.unconfirmed_bytes.saturating_add(bytes);
        if self.flow.unconfirmed_bytes >= cx.config.budgets.unconfirmed_bytes && !self.flow.over {
            self.flow.over = true;
            let publishers = self.connected.iter().filter(|(_, client)| client.unconfirmed_bytes > 0);
            self.touched.extend(publishers.map(|(conn, _)| *conn));
        }
    }

    /// Makes a connection wait if it has published to transient queues that are over their budget.
    pub(crate) fn published_to_transient(&mut self, conn: ConnId, group: RaftGroupId, cluster: &Cluster) {
        if is_full_transient(group, cluster)
            && let Some(client) = self.connected.get_mut(&conn)
            && is_full_for(&client.endpoint.vhost, group, cluster)
        {
            client.waits_for = Some(group);
        }
    }

    /// Connections that wait because of an alarm or of full transient queues.
    pub(crate) fn blocked_connections(&self) -> usize {
        let is_blocked = |it: &&Client| it.blocked.is_some() || it.waits_for.is_some() || it.wait_queue.lacks_room();
        self.connected.values().filter(is_blocked).count()
    }

    /// Stops or resumes reading from the client's socket. The client is told if an alarm or full queues are the reason.
    pub(crate) fn apply_backpressure(&mut self, conn: ConnId, cluster: &Cluster, cx: &mut Cx) {
        let now = cx.now.0;
        let Some(client) = self.connected.get_mut(&conn) else { return };
        if client.waits_for.is_some_and(|group| client.is_needed_by(group)) {
            client.waits_for = None;
        }
        let alarm = client.blocked.and_then(|to| alarm_for(&client.endpoint.vhost, to, cluster));
        let full = client.waits_for.map(|_| "transient queues are full").or(client.wait_queue.why_blocked());
        client.session.set_blocked(alarm.or(full));
        if client.session.queued_bytes() > 0 {
            self.touched.insert(conn);
        }
        let (answers, unconfirmed) = (client.session.unread_bytes(), client.unconfirmed_bytes);
        let waits = why_unread(client, &self.flow, &self.charges, cluster).is_some();
        let much = waits || unconfirmed >= PAUSE_AT_BYTES || answers >= MAX_UNREAD_BYTES;
        let little = !waits && unconfirmed <= RESUME_AT_BYTES && answers <= MAX_UNREAD_BYTES / 2;
        if (much && !client.paused) || (little && client.paused) {
            client.paused = much;
            client.session.set_reading_paused(much, now);
            self.touched.insert(conn);
        }
        if let Some(pause) = client.endpoint.set_reading(conn, client.session.wants_input()) {
            route_output(conn, pause, &mut self.inner_outputs, cx);
        }
    }

    /// Tells whether deliveries for this client may be kept in memory. A client that has read everything may get one
    /// more delivery, unless its user's other connections leave too much unread.
    pub(crate) fn wants_deliveries(&self, conn: ConnId, cx: &Cx) -> bool {
        let Some(client) = self.connected.get(&conn) else { return false };
        let (backlog, budgets) = (client.backlog(), &cx.config.budgets);
        (backlog == 0 || backlog < budgets.client_share(self.flow.counted_backlog_bytes))
            && !self.charges.has_too_much_output(&client.endpoint)
    }

    /// Tells whether a delivery may wait in memory until the channel's prefetch has capacity.
    pub(crate) fn may_hold(&self, conn: ConnId, bytes: u32) -> bool {
        let held = self.connected.get(&conn).map_or(0, |client| client.session.held_delivery_bytes());
        held + bytes as usize <= HELD_BYTES
    }

    /// The group that a `basic.get` or a browser asks. `None` for other calls, and if the queue does not exist.
    pub(crate) fn getting_from(&self, conn: ConnId, call: &Call, cluster: &Cluster) -> Option<RaftGroupId> {
        let queue = match call {
            Call::Get { queue, .. } => queue,
            Call::Link(LinkCall::Browse(browse)) => &browse.queue,
            _ => return None,
        };
        let (client, meta) = (self.connected.get(&conn)?, cluster.metadata()?);
        let (queue, _) = meta.queue_named(&client.endpoint.vhost, queue.as_str(), client.id).ok()?;
        group_of(meta, queue)
    }

    pub(crate) fn get_ended(&mut self, conn: ConnId, group: RaftGroupId) {
        let Some(client) = self.connected.get_mut(&conn) else { return };
        if let Some(count) = client.gets_in_flight.get_mut(&group) {
            *count -= 1;
            if *count == 0 {
                client.gets_in_flight.remove(&group);
            }
        }
        self.touched.insert(conn);
    }

    /// Called when a delivery was left in the journal. It is requested when the client has capacity.
    pub(crate) fn mark_starved(&mut self, conn: ConnId) {
        if let Some(client) = self.connected.get_mut(&conn) {
            client.starved = true;
        }
    }

    /// Called when the alarms, or those whom they block, have changed.
    pub(crate) fn unblock_publishers(&mut self, cluster: &Cluster) {
        let may_go_on = |it: &Client| it.blocked.is_some_and(|to| alarm_for(&it.endpoint.vhost, to, cluster).is_none());
        let freed: Vec<ConnId> = self.connected.iter().filter(|(_, it)| may_go_on(it)).map(|(conn, _)| *conn).collect();
        for conn in freed {
            if let Some(client) = self.connected.get_mut(&conn) {
                client.blocked = None;
                self.touched.insert(conn);
            }
        }
    }

    /// Blocks a connection that has published to these destinations, if an alarm concerns it. It waits for only one of
    /// them, and its next publish finds any other.
    pub(crate) fn block_publisher(
        &mut self,
        conn: ConnId,
        to: impl IntoIterator<Item = Destination>,
        cluster: &Cluster,
    ) {
        if !cluster.alarms.cluster.any() {
            return;
        }
        let Some(client) = self.connected.get_mut(&conn) else { return };
        let worst = to.into_iter().chain(client.blocked).max_by_key(|to| cluster.full_disks().block(*to));
        let worst = worst.unwrap_or(Destination::Nowhere);
        if alarm_for(&client.endpoint.vhost, worst, cluster).is_some() {
            client.blocked = Some(worst);
            self.touched.insert(conn);
        }
    }

    pub(crate) fn has_no_clients(&self) -> bool {
        self.connected.is_empty() && self.raw.len() == 0
    }
}

/// The position of the first waiting `basic.get` that can be answered now. A queue without a leader delays only the
/// requests to itself.
pub(in crate::clients) fn next_get(
    conn: ConnId,
    connections: &Connections,
    commands: &Commands,
    cluster: &Cluster,
) -> Option<usize> {
    let client = connections.connected.get(&conn).filter(|client| !client.gets_waiting.is_empty())?;
    let answers = |group: &RaftGroupId| !commands.waits_for_leader(*group, cluster);
    let under_way = client.gets_in_flight.iter().filter(|(group, _)| answers(group)).map(|(_, count)| count);
    if under_way.sum::<usize>() >= GETS_AT_ONCE {
        return None;
    }
    client.gets_waiting.iter().position(|(group, ..)| answers(group))
}

impl Connections {
    /// Closes a connection that waits for itself. A client may fill its own exclusive queues before it consumes from
    /// them. The member then stops reading from the client, which can therefore never begin to consume. Nothing is
    /// closed unless such queues take up at least a quarter of the budget for transient queues. The connection with the
    /// fullest queues is closed.
    fn close_who_waits_for_itself(&mut self, transient: &QueueMachine, cluster: &Cluster, cx: &mut Cx) {
        let own = cluster.local.transient_group();
        let waits = |(_, client): &(&ConnId, &Client)| client.waits_for == Some(own) && client.has_exclusive_queues;
        let waiting: BTreeMap<SessionId, ConnId> = self
            .connected
            .awake()
            .iter()
            .map(|(conn, client)| (conn, &**client))
            .filter(waits)
            .map(|(conn, client)| (client.id, *conn))
            .collect();
        let Some(meta) = cluster.metadata().filter(|_| !waiting.is_empty()) else { return };
        let mut unread: BTreeMap<ConnId, u64> = BTreeMap::new();
        for (queue, stats) in transient.queues().filter(|(_, stats)| stats.consumers == 0) {
            let owner = meta.queue(queue).and_then(|info| waiting.get(&info.exclusive?));
            if let Some(conn) = owner {
                *unread.entry(*conn).or_default() += stats.ready_bytes;
            }
        }
        let is_why = unread.values().sum::<u64>() >= cx.config.budgets.transient_bytes as u64 / 4;
        let Some((conn, _)) = unread.into_iter().max_by_key(|(_, bytes)| *bytes).filter(|_| is_why) else { return };
        let text =
            "it has filled its exclusive queues and consumes none of them; consume first, or publish less at a time";
        let now = cx.now.0;
        if let Some(client) = self.connected.get_mut(&conn) {
            let event = format!("closing the connection of {}: {text}", client.endpoint.peer);
            client.session.close(Refusal::new(ReplyCode::ResourceError, text), now);
            cx.event(Severity::Warning, event);
            self.touch(conn);
        }
    }
}

impl Connections {
    /// `retained_bytes` are those of commands that groups have not accepted yet.
    pub(crate) fn count_clients(&self, retained_bytes: usize, metrics: &mut Metrics) {
        metrics.connections = self.len() as u64;
        metrics.channels = self.connected.values().map(|client| client.channels.len() as u64).sum();
        metrics.unconfirmed_bytes = (retained_bytes + self.flow.waiting_bytes) as u64;
        metrics.blocked_connections = self.blocked_connections() as u64;
        metrics.assembling_bytes = self.flow.assembling_bytes as u64;
        metrics.backlog_bytes = self.flow.backlog_bytes;
    }

    /// Adds up the sums in [`FlowControl`] again, and stops or resumes reading from the connections. `transient` has
    /// the transient queues of this member.
    pub(crate) fn tick_flow(
        &mut self,
        unconfirmed_bytes: usize,
        transient: &QueueMachine,
        cluster: &Cluster,
        cx: &mut Cx,
    ) {
        let budgets = cx.config.budgets;
        self.flow.unconfirmed_bytes = unconfirmed_bytes;
        let awake = self.connected.awake();
        let kept = |client: &Client| client.backlog() + client.session.held_delivery_bytes() as u64;
        let others = self.raw.backlogs();
        let kept: Vec<u64> =
            awake.values().map(|client| kept(client)).chain(others).filter(|bytes| *bytes > 0).collect();
        self.flow.backlog_bytes = kept.iter().sum();
        self.flow.counted_backlog_bytes = budgets.counted_backlog(kept);
        if self.flow.over && self.flow.unconfirmed_bytes <= budgets.unconfirmed_bytes / 2 {
            self.flow.over = false;
        }
        for (conn, client) in self.connected.awake_mut() {
            client.waits_for.take_if(|group| !is_full_for(&client.endpoint.vhost, *group, cluster));
            if client.fan_out == FanOut::BeyondBudget && !self.flow.over {
                client.fan_out = FanOut::Wide;
            }
            if client.paused || client.starved || !client.gets_waiting.is_empty() {
                self.touched.insert(*conn);
            }
        }
        self.close_largest_uploads(cx);
        if cluster.alarms.transient_full {
            self.close_who_waits_for_itself(transient, cluster, cx);
        }
    }
}
