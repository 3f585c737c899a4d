//! Kafka clients. The protocol itself is in `holdfast-kafka`; this part connects it with streams and other members. A
//! client's connections may reach different members, so they share nothing here.
//!
//! | file | holds |
//! |---|---|
//! | `connection`, `login` | a connection's requests and responses, in order; SASL and logins without it |
//! | `permissions` | which permission each request needs on its partitions |
//! | `rehearsals` | what the HTTP back end must decide before a request |
//! | `close_reason` | why this member closes a connection |
//! | `arrival` | when a request has reached this member |
//! | `serving` | what a request may use |
//! | `writes`, `sent` | Produce and DeleteRecords; the commands that are under way |
//! | `verifying`, `markers`, `orphans` | transactions: their batches; their ends; those that no coordinator knows |
//! | `awaited_offsets` | a producer that is stuck before it sends its offsets |
//! | `introduction` | a producer that has reconnected during a transaction |
//! | `describing` | DescribeProducers |
//! | `throttling` | quotas |
//! | `fetch`, `listing`, `sizes` | Fetch; ListOffsets; DescribeLogDirs |
//! | `topics` | the requests that read or change the metadata |
//! | `forwarded`, `questions` | the requests for the coordinator; what a gateway asks leaders |
//! | `leading`, `coordinator` | a leader's answers; the coordinators that run here |
//! | `lags` | the offsets of groups, at the leaders of their partitions |
//! | `refused`, `producers` | the order of idempotent producers' batches; when idle producers are forgotten |
//! | `room`, `evictions` | what connections hold, and whose turn it is; which of them are closed at a limit |
//! | `inbox` | the requests that wait for a coordinator |
//! | `usage`, `holdings`, `warnings` | what producers and groups take on all members; for administrators; for the log |
//! | `tally`, `debts` | a ledger that may overshoot; work that is paced for each user |

mod arrival;
mod awaited_offsets;
mod close_reason;
mod connection;
mod coordinator;
mod debts;
mod describing;
mod evictions;
mod fetch;
mod forwarded;
mod holdings;
mod inbox;
mod introduction;
mod lags;
mod leading;
mod listing;
mod login;
mod markers;
mod orphans;
mod permissions;
mod producers;
mod questions;
mod refused;
mod rehearsals;
mod room;
mod sent;
mod serving;
mod sizes;
mod tally;
mod throttling;
mod topics;
mod usage;
mod verifying;
mod warnings;
mod writes;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_queue::ids::MemberId;
use holdfast_queue::meta::MetaReply;
use holdfast_queue::queue::QueueReply;
use holdfast_queue::time::{Duration, Instant};

use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::protocol::kafka::{Ask, Finding, KafkaMessage, Question};
use crate::seam::ConnId;
use crate::seam::kafka::Work;
use crate::seam::listeners::ListenerClient;
use arrival::Gap;
use connection::Connection;
use leading::Asker;
use sent::{Done, Sender};
use serving::{Serving, Shared};

/// Without a lease, connections are closed after this time, so that their clients reach another member.
const CUT_OFF_AFTER: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Kafka {
    connections: BTreeMap<ConnId, Connection>,
    /// The connections that may be able to go on.
    touched: BTreeSet<ConnId>,
    /// Those that ticks visit. The others have logged in, and have no request.
    awake: BTreeSet<ConnId>,
    /// Those whose sockets are gone. They stay until their logins end, since with `acks=0` a client awaits nothing.
    hung_up: BTreeSet<ConnId>,
    shared: Shared,
    leading: leading::Leading,
    pub(crate) lags: lags::Lags,
    orphans: orphans::Orphans,
    fresh_at: Instant,
    counted_at: Instant,
    /// When this member last ran, and when it last stood still.
    ran_at: Option<Instant>,
    standstill: Option<Gap>,
}

impl Kafka {
    pub(crate) fn connected(&mut self, conn: ConnId, client: ListenerClient, clients: &mut Clients, cx: &mut Cx) {
        clients.connections.sessionless.connect(conn, client.peer.clone(), client.plain_port, "Kafka", cx);
        let mut connection = Connection::new(client, cx.now);
        // The operating system accepts connections and their bytes for a process that stands still.
        self.standstill.into_iter().for_each(|gap| connection.missed(gap));
        self.connections.insert(conn, connection);
        self.awake.insert(conn);
    }

    fn notice_standstill(&mut self, clients: &mut Clients, now: Instant) {
        let Some(gap) = self.ran_at.replace(now).and_then(|before| Gap::between(before, now)) else { return };
        self.standstill = Some(gap);
        for (conn, connection) in &mut self.connections {
            connection.missed(gap);
            clients.streams.end_cursors_of(*conn);
        }
        self.touched.extend(&self.awake);
    }

    pub(crate) fn has(&self, conn: ConnId) -> bool {
        self.connections.contains_key(&conn)
    }

    fn touch(&mut self, conn: ConnId) -> Option<&mut Connection> {
        self.touched.insert(conn);
        self.connections.get_mut(&conn)
    }

    pub(crate) fn received(&mut self, conn: ConnId, bytes: Bytes, clients: &mut Clients, cx: &Cx) {
        self.notice_standstill(clients, cx.now);
        if let (Some(connection), Some(endpoint)) = (self.touch(conn), clients.connections.endpoint_mut(conn)) {
            endpoint.traffic.received_bytes.add(bytes.len() as u64, cx.wall_ms);
            connection.receive(bytes, cx.now);
        }
    }

    /// Called when the HTTP back end has decided what a connection has asked.
    pub(crate) fn authorized(&mut self, conn: ConnId) {
        self.touch(conn);
    }

    pub(crate) fn hung_up(&mut self, conn: ConnId) {
        self.hung_up.insert(conn);
        self.touched.insert(conn);
    }

    pub(crate) fn written(&mut self, conn: ConnId, clients: &Clients, cx: &Cx) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        connection.unread.iter_mut().for_each(|unread| unread.read_at = cx.now);
        connection.recharge(conn, &mut self.shared, clients, cx.now);
        self.touched.extend(connection.has_work().then_some(conn));
    }

    pub(crate) fn work_done(&mut self, conn: ConnId, number: u64, work: Work) {
        if let Some(connection) = self.touch(conn) {
            connection.work_done(number, work);
        }
    }

    pub(crate) fn topic_changed(&mut self, conn: ConnId, item: usize, reply: MetaReply) {
        if let Some(connection) = self.touch(conn) {
            connection.topic_changed(item, reply);
        }
    }

    /// Called twice for each command: with its reply, and without one when enough disks have it.
    pub(crate) fn command_ended(&mut self, number: u64, reply: Option<QueueReply>) {
        let Some(Done { sender, reply }) = self.shared.sent.note(number, reply) else { return };
        match sender {
            Sender::Client(conn, _) => {
                if let Some(connection) = self.touch(conn) {
                    connection.replied(number, reply);
                }
            }
            Sender::Coordinator(group) => self.leading.stored(group, number, &reply),
        }
    }

    pub(crate) fn message(
        &mut self,
        from: MemberId,
        message: KafkaMessage,
        clients: &mut Clients,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        match message {
            KafkaMessage::Ask { ask: Ask { number, of, question: Question::Size, .. } } => {
                let finding =
                    sizes::size_here(of, cluster).map_or(Finding::Unavailable, |bytes| Finding::Size { bytes });
                Asker { member: from, number }.tell(finding, cluster, cx);
            }
            KafkaMessage::Ask { ask: Ask { number, of, question: Question::Deleted { floor }, .. } } => {
                clients.streams.learn_floor(of, floor);
                Asker { member: from, number }.tell(Finding::Noted, cluster, cx);
            }
            KafkaMessage::Ask { ask } => self.leading.asked(from, ask, &mut self.shared, cluster, cx),
            KafkaMessage::Answer { number, finding } => {
                self.touched.extend(self.shared.questions.answer(number, finding))
            }
            KafkaMessage::Positions { of, positions } => self.lags.told(of, positions, cx.now),
            KafkaMessage::Usage { report } => self.shared.usage.told(from, report, cx.now),
            KafkaMessage::Free { kept, vhost, user } => self.free_here(kept, &vhost, user.as_deref(), cluster, cx),
            KafkaMessage::StillOpen { of, open } => self.leading.still_open(of, open),
            KafkaMessage::Rejected { of, producer } => producers::keep(producer, of, clients, cluster, cx),
        }
    }

    /// Called when messages to or from a member may have been lost.
    pub(crate) fn doubt(&mut self, member: MemberId, cx: &Cx) {
        self.shared.questions.doubt(member, cx.now);
    }

    /// Called when this boot has ended, with its commands and its connections.
    pub(crate) fn end_boot(&mut self) {
        self.shared.sent.forget_all();
        self.leading = Default::default();
    }

    /// Returns true if anything was done.
    pub(crate) fn flush(&mut self, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        self.shared.follow(cluster);
        let mut any = self.leading.flush(&mut self.shared, clients, cluster, cx);
        self.touched.extend(clients.streams.woken_connections());
        loop {
            let (conn, notice) = match clients.connections.sessionless.next_notice() {
                Some((conn, notice)) => (conn, Some(notice)),
                None => match self.shared.room.next_in_line(&cx.config.budgets).or_else(|| self.touched.pop_first()) {
                    Some(conn) => (conn, None),
                    None => return any,
                },
            };
            let Some(connection) = self.connections.get_mut(&conn) else { continue };
            self.awake.insert(conn);
            let user = connection.user();
            connection.pump(notice, &mut Serving { conn, user, shared: &mut self.shared, clients, cluster, cx });
            if !connection.is_logging_in() && self.hung_up.remove(&conn) {
                clients.client_hung_up(conn, cluster, cx);
            }
            if connection.is_over(cx.now) {
                self.shared.room.recharge(&mut connection.charge, Default::default());
                self.connections.remove(&conn);
                self.hung_up.remove(&conn);
                self.shared.questions.forget_those_of(conn);
                clients.streams.end_cursors_of(conn);
            }
            // Ticks enforce the budget itself, but one round can decode many requests.
            if self.shared.room.input.total() / 2 > cx.config.budgets.assembling_bytes as u64 {
                self.close_largest_inputs(clients, cluster, cx);
            }
            any = true;
        }
    }

    pub(crate) fn tick(&mut self, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
        self.shared.follow(cluster);
        self.notice_standstill(clients, cx.now);
        self.leading.tick(&mut self.shared, cluster, cx);
        self.lags.tick(cx.now);
        self.shared.sent.tick(clients, cluster, cx.now);
        self.touched.extend(self.shared.questions.tick(cluster, cx));
        self.awake.retain(|conn| self.connections.get(conn).is_some_and(|it| !it.can_rest()));
        self.touched.extend(self.awake.iter().filter(|conn| self.connections[conn].is_due(cx.now)));
        if cluster.takes_requests(cx) || self.connections.is_empty() {
            self.fresh_at = cx.now;
        } else if cx.now.since(self.fresh_at) >= CUT_OFF_AFTER {
            for conn in self.connections.keys() {
                clients.connections.close_client(*conn, "this member has lost touch with the cluster's quorum", cx);
            }
        }
        self.close_largest_inputs(clients, cluster, cx);
        self.close_who_does_not_read(clients, cluster, cx);
        self.shared.room.tick();
        self.shared.responded.tick();
        self.count(clients, cluster, cx);
    }
}
