//! Byte budgets of a member, shared by all its connections (docs/decisions.md, "Budgets"). When a budget is used up,
//! the member stops reading from publishers, or leaves deliveries in the journal until clients have read earlier ones.
//!
//! The bytes are added up at each tick, every 50 ms, and only estimated in between. A budget may therefore be exceeded
//! by the bytes that arrive between two ticks.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_queue::ids::{GroupId, SessionId};
use holdfast_session::{Call, ChannelId, Refusal, Request};
use holdfast_wire::ReplyCode;

use crate::clients::Clients;
use crate::clients::publishing::{OVERHEAD_BYTES, group_of};
use crate::clients::queue_limits::QueueLimit;
use crate::clients::sessions::Client;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::cx::metrics::Metrics;
use crate::member::Member;
use crate::seam::{ConnId, Output, Severity};

/// Reading from a connection stops when this many published bytes are unconfirmed. It continues at `RESUME_AT_BYTES`.
const PAUSE_AT_BYTES: usize = 16 << 20;
const RESUME_AT_BYTES: usize = 8 << 20;
/// With this many copies of its messages under way, further requests of a connection wait in its session. The bytes of
/// one read can be thousands of messages, and each may go to thousands of queues.
const MOST_COPIES: u64 = (PAUSE_AT_BYTES / OVERHEAD_BYTES) as u64;
/// Reading from a connection stops when this many bytes of replies, confirms and returned messages wait for its client.
/// It continues at half of that.
const ANSWERS_BYTES: u64 = 4 << 20;
/// The smallest budget for unconfirmed messages. With less, publishers would be slow on any disk.
const LEAST_UNCONFIRMED_BYTES: usize = 4 << 20;

/// About how many bytes of deliveries each connection may keep in memory until its prefetch has room. Further
/// deliveries wait in the journal.
const HELD_BYTES: usize = 1 << 20;

/// One client may use this part (1/4) of the delivery budget that the others leave free.
const BACKLOG_SHARE: u64 = 4;

/// The most `basic.get`s of one connection that are answered at the same time.
const GETS_AT_ONCE: usize = 16;

/// Limits for all connections of a member together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budgets {
    /// The most connections. A further one is refused when it opens its virtual host.
    pub connections: usize,
    /// Published messages that their queues have not accepted yet. Above this limit, the member stops reading from the
    /// connections that published them, until half of the budget is free.
    pub unconfirmed_bytes: usize,
    /// Messages of which only a part has arrived, and open transactions. Above this limit, the connections with the
    /// most bytes are closed, because the rest may never arrive.
    ///
    /// Half as many bytes may be in complete messages that wait behind an unanswered call. Above that, the member stops
    /// reading from their connections.
    pub assembling_bytes: usize,
    /// Deliveries that wait for clients to read them. Each client may use a quarter of the bytes that the others leave
    /// free, so something always remains for clients that read.
    pub backlog_bytes: u64,
    /// Deliveries that wait for one client. Further deliveries stay in the journal until the client has read most of
    /// the earlier ones.
    pub client_backlog_bytes: u64,
    /// Messages in this member's transient queues. Above this limit, the member stops reading from clients that publish
    /// to these queues, until a quarter of the budget is free. Clients that also have messages of these queues to
    /// acknowledge are still read from, because they make room.
    pub transient_bytes: usize,
    /// What the consumers of one connection may take, together with the queues, exchanges and bindings that it has
    /// created and that end by themselves.
    pub short_lived_bytes: usize,
    /// At this limit, clients cannot declare new durable queues.
    pub queues: QueueLimit,
}

impl Default for Budgets {
    fn default() -> Self {
        Self {
            connections: usize::MAX,
            unconfirmed_bytes: 256 << 20,
            assembling_bytes: 512 << 20,
            backlog_bytes: 256 << 20,
            client_backlog_bytes: 8 << 20,
            transient_bytes: 256 << 20,
            short_lived_bytes: 64 << 20,
            queues: QueueLimit::default(),
        }
    }
}

impl Budgets {
    /// Budgets for a process that may use this much memory. Together they are about half of it, and none exceeds its
    /// default.
    pub fn within(memory_bytes: u64) -> Self {
        let eighth = usize::try_from(memory_bytes / 8).unwrap_or(usize::MAX).max(4 << 20);
        let most = Self::default();
        Self {
            connections: most.connections,
            unconfirmed_bytes: most.unconfirmed_bytes.min(eighth),
            assembling_bytes: most.assembling_bytes.min(eighth),
            backlog_bytes: most.backlog_bytes.min(eighth as u64),
            client_backlog_bytes: most.client_backlog_bytes,
            transient_bytes: most.transient_bytes.min(eighth),
            short_lived_bytes: most.short_lived_bytes.min(eighth.max(16 << 20)),
            queues: QueueLimit::within(memory_bytes),
        }
    }

    /// How many bytes of deliveries one client may have under way while the others use `others_bytes`.
    fn client_share(&self, others_bytes: u64) -> u64 {
        self.client_backlog_bytes.min(self.backlog_bytes.saturating_sub(others_bytes) / BACKLOG_SHARE)
    }

    /// How much of the budget for deliveries counts as used if this many bytes wait for each client. One large message
    /// can exceed a client's [`Budgets::client_share`], but the client counts with at most this share. Otherwise, a few
    /// clients that each leave a large message unread would leave nothing to the others.
    fn counted_backlog(&self, mut clients_bytes: Vec<u64>) -> u64 {
        clients_bytes.sort_unstable_by(|one, other| other.cmp(one));
        clients_bytes.into_iter().fold(0, |taken, bytes| taken + bytes.min(self.client_share(taken)))
    }

    /// Limits the durable queues in the whole cluster, if `most` is given.
    #[must_use]
    pub fn with_queues(mut self, most: Option<u64>) -> Self {
        self.queues = most.map_or(self.queues, QueueLimit::Queues);
        self
    }

    /// Adapts the budgets to a disk on which publishers are stopped below `low_space_bytes` of free space; 0 means
    /// never. Messages that were accepted before the stop are still written to every replica's disk. Each member may
    /// therefore hold at most a quarter of this space in unconfirmed messages, so that three members together do not
    /// fill the disk.
    #[must_use]
    pub fn with_disk_limit(mut self, low_space_bytes: u64) -> Self {
        if low_space_bytes > 0 {
            let quarter = usize::try_from(low_space_bytes / 4).unwrap_or(usize::MAX);
            self.unconfirmed_bytes = self.unconfirmed_bytes.min(quarter.max(LEAST_UNCONFIRMED_BYTES));
        }
        self
    }
}

/// Sums over all connections, from the last tick and estimated since.
#[derive(Debug, Default)]
pub(crate) struct Flow {
    pub(crate) unconfirmed_bytes: usize,
    pub(crate) assembling_bytes: usize,
    /// Bytes of messages that wait behind an unanswered call of their channel.
    pub(crate) waiting_bytes: usize,
    /// Whether `waiting_bytes` is over its limit.
    crowded: bool,
    pub(crate) backlog_bytes: u64,
    /// See [`Budgets::counted_backlog`].
    counted_backlog_bytes: u64,
    /// Whether the budget for unconfirmed messages is used up.
    over: bool,
}

impl Flow {
    /// Counts a message on its way to a client.
    pub(crate) fn delivered(&mut self, bytes: u64, budgets: &Budgets) {
        self.backlog_bytes += bytes;
        self.counted_backlog_bytes += bytes.min(budgets.client_share(self.counted_backlog_bytes));
    }

    /// Counts bytes that a client has accepted.
    pub(crate) fn taken(&mut self, bytes: u64) {
        self.backlog_bytes = self.backlog_bytes.saturating_sub(bytes);
        self.counted_backlog_bytes = self.counted_backlog_bytes.saturating_sub(bytes);
    }

    /// Tells whether publishers wait because the budget for unconfirmed messages is used up.
    pub(crate) fn is_over(&self) -> bool {
        self.over
    }
}

/// Measures the answers to a client's own requests: replies, confirms and returned messages. They can be limited only
/// by reading less from the client.
///
/// Deliveries do not count here. Some clients read no deliveries until they have published everything. If deliveries
/// counted, the member would stop reading from such a client, and both would wait for ever.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// Answer bytes that the client's socket has certainly accepted.
    taken: u64,
    /// A position in the stream of all bytes to the client, and the number of answer bytes before it.
    mark: (u64, u64),
}

impl Answers {
    /// Returns about how many answer bytes the socket has not accepted yet, but never too few. `queued` counts all
    /// bytes since the connection began, and `answers` the answer bytes among them.
    pub(crate) fn waiting(&mut self, queued: u64, written: u64, answers: u64) -> u64 {
        if written >= self.mark.0 {
            self.taken = self.mark.1;
            self.mark = (queued, answers);
        }
        if written >= queued { 0 } else { answers - self.taken }
    }
}

impl Cluster {
    /// Tells whether the group stands for the transient queues of a member, and these queues exceed their budget.
    pub(crate) fn is_full_transient(&self, group: GroupId) -> bool {
        match self.transient_owner(group) {
            Some(host) if host == self.me() => self.alarms.transient_full,
            Some(host) => self.peers.get(host).is_some_and(|peer| peer.alarms.transient && !peer.suspected),
            None => false,
        }
    }
}

impl Client {
    /// The next request of the session, unless too many copies of earlier publishes are under way.
    pub(super) fn next_request(&mut self) -> Option<Request> {
        if self.unfinished < MOST_COPIES { self.session.poll_request() } else { None }
    }
}

impl Clients {
    /// Closes the connections with the most bytes in incomplete messages and open transactions, until the rest fits.
    fn close_largest_uploads(&mut self, cx: &mut Cx) {
        let most = cx.config.budgets.assembling_bytes;
        let mut clients: Vec<_> = self.connected.iter_mut().collect();
        clients.sort_by_key(|(_, client)| client.session.assembling_bytes());
        while self.flow.assembling_bytes > most
            && let Some((conn, client)) = clients.pop()
        {
            let held = client.session.assembling_bytes();
            self.flow.assembling_bytes -= held;
            let text = format!(
                "closing the connection of {}: it has sent {} MiB of messages that are not complete or not committed, and \
                 all connections together have sent more than the budget for such",
                client.peer,
                held >> 20
            );
            cx.event(Severity::Warning, text);
            let text = format!(
                "too much memory is taken by messages that are not complete or not committed: this member keeps {} MiB for \
                 all connections; commit more often, send smaller ones, or fewer at a time",
                most >> 20
            );
            client.session.close(Refusal::new(ReplyCode::ResourceError, text), cx.now.0);
            self.touched.insert(*conn);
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
    pub(crate) fn published_to_transient(&mut self, conn: ConnId, group: GroupId, cluster: &Cluster) {
        if cluster.is_full_transient(group)
            && let Some(client) = self.connected.get_mut(&conn)
        {
            client.waits_for = Some(group);
        }
    }

    /// Connections that wait because of an alarm or of full transient queues.
    pub(crate) fn blocked_connections(&self) -> usize {
        self.connected.values().filter(|client| client.blocked || client.waits_for.is_some()).count()
    }

    /// Stops or resumes reading from the client's socket. The client is told if an alarm or full queues are the reason.
    pub(crate) fn regulate(&mut self, conn: ConnId, cluster: &Cluster, cx: &mut Cx) {
        if self.connected.get_mut(&conn).is_some_and(|client| client.session.take_kept_publish()) {
            self.block_publisher(conn, cluster);
        }
        let now = cx.now.0;
        let (over, crowded) = (self.flow.over, self.flow.crowded);
        let Some(client) = self.connected.get_mut(&conn) else { return };
        if client.waits_for.is_some_and(|group| client.is_needed_by(group)) {
            client.waits_for = None;
        }
        let full = client.waits_for.map(|_| "transient queues are full");
        client.session.set_blocked(if client.blocked { cluster.alarms.cluster.reason() } else { full });
        if client.session.queued_bytes() > 0 {
            self.touched.insert(conn);
        }
        let (answers, unconfirmed) = (client.answers_waiting(), client.unconfirmed_bytes);
        let waits = client.blocked
            || client.waits_for.is_some()
            || !client.held.is_empty()
            || client.unfinished >= MOST_COPIES
            || (over && unconfirmed > 0)
            || (crowded && client.session.waiting_bytes() > 0);
        let much = waits || unconfirmed >= PAUSE_AT_BYTES || answers >= ANSWERS_BYTES;
        let little = !waits && unconfirmed <= RESUME_AT_BYTES && answers <= ANSWERS_BYTES / 2;
        if (much && !client.paused) || (little && client.paused) {
            client.paused = much;
            client.session.set_reading_paused(much, now);
            self.touched.insert(conn);
        }
        let reading = client.session.wants_input();
        if reading != client.reading {
            client.reading = reading;
            cx.outputs.push_back(Output::ClientPause { conn, paused: !reading });
        }
    }

    /// Tells whether deliveries for this client may be kept in memory. A client that has read everything may always get
    /// one more delivery.
    pub(crate) fn wants_deliveries(&self, conn: ConnId, cx: &Cx) -> bool {
        let Some(client) = self.connected.get(&conn) else { return false };
        let (backlog, budgets) = (client.backlog(), &cx.config.budgets);
        backlog == 0 || backlog < budgets.client_share(self.flow.counted_backlog_bytes)
    }

    /// Tells whether a delivery may wait in memory until the channel's prefetch has room.
    pub(crate) fn may_hold(&self, conn: ConnId, bytes: u32) -> bool {
        let held = self.connected.get(&conn).map_or(0, |client| client.session.held_delivery_bytes());
        held + bytes as usize <= HELD_BYTES
    }

    /// The group that a `basic.get` asks. `None` for other calls, and if the queue does not exist.
    pub(crate) fn getting_from(&self, conn: ConnId, call: &Call, cluster: &Cluster) -> Option<GroupId> {
        let Call::Get { queue, .. } = call else { return None };
        let (client, meta) = (self.connected.get(&conn)?, cluster.metadata()?);
        let (queue, _) = meta.queue_named(&client.vhost, queue.as_str(), client.id).ok()?;
        group_of(meta, queue)
    }

    /// Answers a `basic.get` in its turn. The request waits while too many others are being answered, or while the
    /// client has not read its earlier messages.
    pub(crate) fn get_in_turn(
        &mut self,
        conn: ConnId,
        get: (GroupId, ChannelId, Call),
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if let Some(client) = self.connected.get_mut(&conn) {
            client.gets_waiting.push_back(get);
            self.go_on_with_gets(conn, cluster, cx);
        }
    }

    pub(crate) fn get_ended(&mut self, conn: ConnId, group: GroupId) {
        let Some(client) = self.connected.get_mut(&conn) else { return };
        if let Some(count) = client.gets_under_way.get_mut(&group) {
            *count -= 1;
            if *count == 0 {
                client.gets_under_way.remove(&group);
            }
        }
        self.touched.insert(conn);
    }

    /// Continues with waiting `basic.get`s, as far as the limits allow.
    pub(crate) fn go_on_with_gets(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        while cluster.lease_fresh(cx) && cluster.registered() && self.wants_deliveries(conn, cx) {
            let Some(at) = self.next_get(conn, cluster) else { return };
            let next = self.connected.get_mut(&conn).and_then(|client| client.gets_waiting.remove(at));
            let Some((_, channel, call)) = next else { return };
            self.call(conn, channel, call, cluster, cx);
        }
    }

    /// The position of the first waiting `basic.get` that can be answered now. A queue without a leader delays only the
    /// requests to itself.
    fn next_get(&self, conn: ConnId, cluster: &Cluster) -> Option<usize> {
        let client = self.connected.get(&conn).filter(|client| !client.gets_waiting.is_empty())?;
        let answers = |group: &GroupId| !self.waits_for_leader(*group, cluster);
        let under_way = client.gets_under_way.iter().filter(|(group, _)| answers(group)).map(|(_, count)| count);
        if under_way.sum::<usize>() >= GETS_AT_ONCE {
            return None;
        }
        client.gets_waiting.iter().position(|(group, ..)| answers(group))
    }

    /// Called when a delivery was left in the journal. It is requested when the client has room.
    pub(crate) fn starve(&mut self, conn: ConnId) {
        if let Some(client) = self.connected.get_mut(&conn) {
            client.starved = true;
        }
    }

    /// Called when no member has an alarm any more.
    pub(crate) fn unblock_publishers(&mut self) {
        for (conn, client) in &mut self.connected {
            if std::mem::take(&mut client.blocked) {
                self.touched.insert(*conn);
            }
        }
    }

    /// Blocks a connection that has published during an alarm.
    pub(crate) fn block_publisher(&mut self, conn: ConnId, cluster: &Cluster) {
        if cluster.alarms.cluster.any()
            && let Some(client) = self.connected.get_mut(&conn)
        {
            client.blocked = true;
            self.touched.insert(conn);
        }
    }

    pub(crate) fn has_no_clients(&self) -> bool {
        self.connected.is_empty()
    }

    pub(crate) fn count_clients(&self, metrics: &mut Metrics) {
        let (clients, flow) = (&self.connected, &self.flow);
        metrics.connections = clients.len() as u64;
        metrics.channels = clients.values().map(|client| client.channels.len() as u64).sum();
        metrics.unconfirmed_bytes = (self.retained_bytes() + flow.waiting_bytes) as u64;
        metrics.blocked_connections = self.blocked_connections() as u64;
        metrics.assembling_bytes = flow.assembling_bytes as u64;
        metrics.backlog_bytes = flow.backlog_bytes;
    }
}

impl Member {
    /// Adds up the sums in [`Flow`] again, and stops or resumes reading from the connections.
    pub(crate) fn tick_flow(&mut self) {
        let budgets = self.cx.config.budgets;
        self.clients.flow.unconfirmed_bytes = self.clients.retained_bytes();
        self.clients.flow.assembling_bytes =
            self.clients.connected.values().map(|client| client.session.assembling_bytes()).sum();
        self.clients.flow.waiting_bytes =
            self.clients.connected.values().map(|client| client.session.waiting_bytes()).sum();
        let enough =
            if self.clients.flow.crowded { budgets.assembling_bytes / 4 } else { budgets.assembling_bytes / 2 };
        self.clients.flow.crowded = self.clients.flow.waiting_bytes > enough;
        let kept = |client: &Client| client.backlog() + client.session.held_delivery_bytes() as u64;
        let kept: Vec<u64> = self.clients.connected.values().map(kept).filter(|bytes| *bytes > 0).collect();
        self.clients.flow.backlog_bytes = kept.iter().sum();
        self.clients.flow.counted_backlog_bytes = budgets.counted_backlog(kept);
        if self.clients.flow.over && self.clients.flow.unconfirmed_bytes <= budgets.unconfirmed_bytes / 2 {
            self.clients.flow.over = false;
        }
        let waited_for: BTreeSet<GroupId> =
            self.clients.connected.values().filter_map(|client| client.waits_for).collect();
        let full: Vec<GroupId> =
            waited_for.into_iter().filter(|group| self.cluster.is_full_transient(*group)).collect();
        for (conn, client) in &mut self.clients.connected {
            client.waits_for.take_if(|group| !full.contains(group));
            if client.paused || client.starved || !client.gets_waiting.is_empty() {
                self.clients.touched.insert(*conn);
            }
        }
        if self.clients.flow.assembling_bytes > budgets.assembling_bytes {
            self.clients.close_largest_uploads(&mut self.cx);
        }
        if self.cluster.alarms.transient_full {
            self.close_who_waits_for_itself();
        }
    }

    /// Closes a connection that waits for itself. A client may fill its own exclusive queues before it consumes from
    /// them. The member then stops reading from the client, which can therefore never begin to consume. Nothing is
    /// closed unless such queues take up at least a quarter of the budget for transient queues. The connection with the
    /// fullest queues is closed.
    fn close_who_waits_for_itself(&mut self) {
        let own = self.cluster.transient_group();
        let waits = |(_, client): &(&ConnId, &Client)| client.waits_for == Some(own) && client.has_exclusive_queues;
        let waiting: BTreeMap<SessionId, ConnId> =
            self.clients.connected.iter().filter(waits).map(|(conn, client)| (client.id, *conn)).collect();
        let Some(meta) = self.cluster.metadata().filter(|_| !waiting.is_empty()) else { return };
        let mut unread: BTreeMap<ConnId, u64> = BTreeMap::new();
        for (queue, stats) in self.leaders.transient_machine().queues().filter(|(_, stats)| stats.consumers == 0) {
            let owner = meta.queue(queue).and_then(|info| waiting.get(&info.exclusive?));
            if let Some(conn) = owner {
                *unread.entry(*conn).or_default() += stats.ready_bytes;
            }
        }
        let is_why = unread.values().sum::<u64>() >= self.cx.config.budgets.transient_bytes as u64 / 4;
        let Some((conn, _)) = unread.into_iter().max_by_key(|(_, bytes)| *bytes).filter(|_| is_why) else { return };
        let text =
            "it has filled its exclusive queues and consumes none of them; consume first, or publish less at a time";
        let now = self.cx.now.0;
        if let Some(client) = self.clients.connected.get_mut(&conn) {
            let event = format!("closing the connection of {}: {text}", client.peer);
            client.session.close(Refusal::new(ReplyCode::ResourceError, text), now);
            self.cx.event(Severity::Warning, event);
            self.clients.touch(conn);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unconfirmed_publishes_fit_into_the_free_disk_limit() {
        let budgets = |limit| Budgets::default().with_disk_limit(limit).unconfirmed_bytes;
        for limit in [64 << 20, 256 << 20, 700 << 20] {
            assert!(3 * budgets(limit) < limit as usize);
        }
        assert_eq!(budgets(0), Budgets::default().unconfirmed_bytes, "publishers are never stopped");
        assert_eq!(budgets(1), LEAST_UNCONFIRMED_BYTES);
    }

    #[test]
    fn clients_that_never_read_leave_memory_to_others() {
        let budgets = Budgets::within((1 << 30) / 10 * 6);
        for size in [1 << 10, 5 << 20, 100 << 20] {
            let left = |clients| budgets.client_share(budgets.counted_backlog(vec![size; clients]));
            assert_eq!(left(1), budgets.client_backlog_bytes, "{size}");
            assert!(left(10) > 1 << 20, "{size}: {} bytes", left(10));
        }
        assert_eq!(
            budgets.counted_backlog(vec![1, 2 << 20, 3]),
            (2 << 20) + 4,
            "what is within the share counts in full"
        );
    }
}
