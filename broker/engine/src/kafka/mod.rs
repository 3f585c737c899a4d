//! Serves Kafka clients, by connecting the protocol code in `holdfast-kafka` with the broker's streams and with other
//! members.
//!
//! A client's connections may reach different members, so they share nothing here.
//!
//! | file | holds |
//! |---|---|
//! | `connection`, `login` | a connection's requests and responses, in order; SASL and logins without it |
//! | `required_permissions` | which permission each request needs on its partitions |
//! | `http_auth_preflight` | what the HTTP back end must decide before a request |
//! | `close_reason` | why this member closes a connection |
//! | `request_arrival_time` | when a request has reached this member |
//! | `request_context` | what a request may use |
//! | `partition_writes`, `in_flight_commands` | Produce and DeleteRecords; the commands that are under way |
//! | `transaction_verification`, `transaction_markers`, `hanging_transactions` | transactions: their batches; their ends; those that no coordinator knows |
//! | `detect_stalled_txn_producer` | a producer that is stuck before it sends its offsets |
//! | `delay_find_txn_coordinator` | a producer that has reconnected during a transaction |
//! | `describe_producers` | DescribeProducers |
//! | `produce_throttling`, `batch_size_limits` | quotas; how large a batch may be |
//! | `fetch`, `list_offsets`, `describe_log_dirs` | Fetch; ListOffsets; DescribeLogDirs |
//! | `fetch_filler` | what moves a consumer to an end that has no record before it |
//! | `topic_requests` | the requests that read or change the metadata |
//! | `access_requests` | the requests about ACLs, SCRAM credentials and client quotas |
//! | `coordinator_forwarding`, `pending_queries` | the requests for the coordinator; what a gateway asks leaders |
//! | `peer_query_handler`, `coordinator` | a leader's answers; the coordinators that run here |
//! | `consumer_lag` | the offsets of groups, at the leaders of their partitions |
//! | `idempotent_ordering`, `producer_expiry` | the order of idempotent producers' batches; when idle producers are forgotten |
//! | `new_producers`, `leaking_clients` | the ids of idempotent producers; the clients that must wait for them |
//! | `memory_and_work_budgets`, `close_on_memory_pressure` | what connections hold, and whose turn it is; which of them are closed at a limit |
//! | `coordinator_inbox` | the requests that wait for a coordinator |
//! | `cluster_memory_per_user`, `memory_usage_per_user`, `limit_warnings` | what producers and groups take on all members; for administrators; for the log |
//! | `soft_memory_limit`, `per_user_throttle` | a memory account that may overshoot; work that is paced for each user |

mod access_requests;
mod batch_size_limits;
mod close_on_memory_pressure;
mod close_reason;
mod cluster_memory_per_user;
mod connection;
mod consumer_lag;
mod coordinator;
mod coordinator_forwarding;
mod coordinator_inbox;
mod delay_find_txn_coordinator;
mod describe_log_dirs;
mod describe_producers;
mod detect_stalled_txn_producer;
mod fetch;
mod fetch_filler;
mod hanging_transactions;
mod http_auth_preflight;
mod idempotent_ordering;
mod in_flight_commands;
mod leaking_clients;
mod limit_warnings;
mod list_offsets;
mod login;
mod memory_and_work_budgets;
mod memory_usage_per_user;
mod new_producers;
mod partition_writes;
mod peer_query_handler;
mod pending_queries;
mod per_user_throttle;
mod produce_throttling;
mod producer_expiry;
mod request_arrival_time;
mod request_context;
mod required_permissions;
mod soft_memory_limit;
mod topic_requests;
mod transaction_markers;
mod transaction_verification;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_machines::ids::MemberId;
use holdfast_machines::meta::MetaReply;
use holdfast_machines::queue::QueueReply;
use holdfast_machines::time::{Duration, Instant};

use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::io::kafka_background_jobs::Work;
use crate::io::listener_settings::ListenerClient;
use crate::peer_protocol::kafka::{KafkaMessage, KafkaQuery, QueryRequest, QueryResponse};
use connection::Connection;
pub use consumer_lag::PREFIX as KAFKA_GROUP_PREFIX;
pub(crate) use consumer_lag::{GroupPosition, stored_name};
pub(crate) use coordinator_forwarding::consumer_groups_queue;
use in_flight_commands::{CompletedCommand, Sender};
use peer_query_handler::Requester;
use request_arrival_time::ReadGap;
use request_context::{KafkaShared, RequestContext};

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
    shared: KafkaShared,
    responder: peer_query_handler::LeaderResponder,
    pub(crate) lags: consumer_lag::ConsumerGroupLags,
    hanging_transactions: hanging_transactions::HangingTransactions,
    fresh_at: Instant,
    counted_at: Instant,
    /// When this member last ran, and when it last stood still.
    ran_at: Option<Instant>,
    standstill: Option<ReadGap>,
}

impl Kafka {
    pub(crate) fn connected(&mut self, conn: ConnId, client: ListenerClient, clients: &mut Clients, cx: &mut Cx) {
        clients.connections.raw.connect(conn, client.peer.clone(), client.plain_port, "Kafka", cx);
        let mut connection = Connection::new(client, cx.now);
        // The operating system accepts connections and their bytes for a process that stands still.
        self.standstill.into_iter().for_each(|gap| connection.record_stall(gap));
        self.connections.insert(conn, connection);
        self.awake.insert(conn);
    }

    pub(crate) fn connected_in_process(&mut self, conn: ConnId, client: ListenerClient, cx: &Cx) {
        self.connections.insert(conn, Connection::in_process(client, cx.now));
        self.awake.insert(conn);
    }

    fn notice_standstill(&mut self, clients: &mut Clients, now: Instant) {
        let Some(gap) = self.ran_at.replace(now).and_then(|before| ReadGap::between(before, now)) else { return };
        self.standstill = Some(gap);
        for (conn, connection) in &mut self.connections {
            connection.record_stall(gap);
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
        let Some(CompletedCommand { sender, reply }) = self.shared.in_flight.record(number, reply) else { return };
        match sender {
            Sender::Client(conn, _) => {
                if let Some(connection) = self.touch(conn) {
                    connection.replied(number, reply);
                }
            }
            Sender::Coordinator(group) => self.responder.stored(group, number, &reply),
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
            KafkaMessage::Ask { ask: QueryRequest { number, of, query: KafkaQuery::Size, .. } } => {
                let finding = describe_log_dirs::size_here(of, cluster)
                    .map_or(QueryResponse::Unavailable, |bytes| QueryResponse::Size { bytes });
                Requester { member: from, number }.respond(finding, cluster, cx);
            }
            KafkaMessage::Ask { ask: QueryRequest { number, of, query: KafkaQuery::Deleted { floor }, .. } } => {
                clients.streams.learn_floor(of, floor);
                Requester { member: from, number }.respond(QueryResponse::Noted, cluster, cx);
            }
            KafkaMessage::Ask { ask } => self.responder.handle_query(from, ask, &mut self.shared, cluster, cx),
            KafkaMessage::Answer { number, response: finding } => {
                self.touched.extend(self.shared.queries.record_response(number, finding))
            }
            KafkaMessage::Positions { of, positions } => self.lags.reported(of, positions, BTreeMap::new(), cx.now),
            KafkaMessage::DatedPositions { of, positions, committed_ms } => {
                self.lags.reported(of, positions, committed_ms, cx.now)
            }
            KafkaMessage::Usage { report } => self.shared.usage.reported(from, report, cx.now),
            KafkaMessage::Free { kept, vhost, user } => self.free_here(kept, &vhost, user.as_deref(), cluster, cx),
            KafkaMessage::StillOpen { of, open } => self.responder.still_open(of, open),
            KafkaMessage::Rejected { of, producer } => producer_expiry::keep(producer, of, clients, cluster, cx),
        }
    }

    /// Of the groups that are coordinated here, each with its virtual host.
    pub(crate) fn rebalances(&self) -> impl Iterator<Item = (&str, holdfast_kafka::groups::Rebalances<'_>)> {
        self.responder.rebalances()
    }

    /// Called when messages to or from a member may have been lost.
    pub(crate) fn handle_message_loss(&mut self, member: MemberId, cx: &Cx) {
        self.shared.queries.handle_message_loss(member, cx.now);
    }

    /// Called when this boot has ended, with its commands and its connections.
    pub(crate) fn end_boot(&mut self) {
        self.shared.in_flight.forget_all();
        self.responder = Default::default();
    }

    /// Returns true if anything was done.
    pub(crate) fn flush(&mut self, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        self.shared.follow(cluster);
        let mut any = self.responder.flush(&mut self.shared, clients, cluster, cx);
        let woken = clients.streams.woken_connections();
        if !woken.is_empty() {
            self.touched.extend(woken);
        }
        loop {
            let (conn, notice) = match clients.connections.raw.next_event() {
                Some((conn, notice)) => (conn, Some(notice)),
                None => match self.shared.budgets.next_waiting(&cx.config.budgets).or_else(|| self.touched.pop_first())
                {
                    Some(conn) => (conn, None),
                    None => return any,
                },
            };
            let Some(connection) = self.connections.get_mut(&conn) else { continue };
            self.awake.insert(conn);
            let user = connection.user();
            connection.pump(
                notice,
                &mut RequestContext {
                    conn,
                    user,
                    checked: Default::default(),
                    shared: &mut self.shared,
                    clients,
                    cluster,
                    cx,
                },
            );
            if !connection.is_logging_in() && self.hung_up.remove(&conn) {
                clients.client_hung_up(conn, cluster, cx);
            }
            if connection.is_over(cx.now) {
                self.shared.budgets.recharge(&mut connection.charge, Default::default());
                self.connections.remove(&conn);
                self.hung_up.remove(&conn);
                self.shared.queries.forget_those_of(conn);
                clients.streams.end_cursors_of(conn);
            }
            // Ticks enforce the budget itself, but one round can decode many requests.
            if self.shared.budgets.input.total() / 2 > cx.config.budgets.assembling_bytes as u64 {
                self.close_largest_inputs(clients, cluster, cx);
            }
            any = true;
        }
    }

    pub(crate) fn tick(&mut self, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
        self.shared.follow(cluster);
        self.notice_standstill(clients, cx.now);
        self.responder.tick(&mut self.shared, cluster, cx);
        self.lags.tick(cx.now);
        self.shared.in_flight.tick(clients, cluster, cx.now);
        self.touched.extend(self.shared.queries.tick(cluster, cx));
        self.awake.retain(|conn| self.connections.get(conn).is_some_and(|it| !it.can_idle()));
        self.touched.extend(self.awake.iter().filter(|conn| self.connections[conn].is_due(cx.now)));
        if cluster.takes_requests(cx) || self.connections.is_empty() {
            self.fresh_at = cx.now;
        } else if cx.now.since(self.fresh_at) >= CUT_OFF_AFTER {
            for conn in self.connections.keys() {
                clients.connections.close_client(*conn, "this member has lost touch with the cluster's quorum", cx);
            }
        }
        self.close_largest_inputs(clients, cluster, cx);
        self.close_slow_readers(clients, cluster, cx);
        self.shared.budgets.tick();
        self.shared.responded.tick();
        self.shared.leaks.tick(cx.now);
        self.count(clients, cluster, cx);
    }
}
