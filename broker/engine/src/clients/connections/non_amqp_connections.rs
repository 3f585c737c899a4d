//! Tracks client connections, such as Kafka connections, that bypass the broker's AMQP connection handling.
//!
//! The protocol's own module gets their bytes, logs them in through [`crate::clients::Logins`], and reads
//! [`RawConnectionEvent`]s. Limits, lists and closing treat them like all others.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use holdfast_session::{Refusal, Turn};

use crate::clients::Connections;
use crate::clients::connections::connection_counts::ConnectionCounters;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::external_or_internal::Caller;
use crate::clients::connections::kafka_client_stats::KafkaClientStats;
use crate::clients::connections::turns::Turns;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::in_process_clients::InProcessClient;
use crate::io::{ConnId, Output};

#[derive(Debug)]
pub(crate) enum RawConnectionEvent {
    /// The result of [`crate::clients::Logins::authenticate`].
    Authenticated(bool),
    /// The result of [`crate::clients::Logins::open_vhost`].
    Opened(Result<(), Refusal>),
    /// Its turn was over, and it has a new one.
    Resumed,
    /// The connection must end for this reason. Send what is left to say, and then [`Output::ClientClose`].
    Close(String),
    /// The socket is gone, and the connection is forgotten.
    Closed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    LoggingIn,
    Open,
    Closing,
}

#[derive(Debug)]
pub(crate) struct RawConnection {
    pub(crate) conn: ConnId,
    pub(crate) endpoint: Endpoint,
    pub(crate) stats: KafkaClientStats,
    /// No request may begin once it is over.
    pub(crate) turn: Turn,

    phase: Phase,
}

impl RawConnection {
    fn new(conn: ConnId, endpoint: Endpoint) -> Self {
        Self { conn, endpoint, stats: Default::default(), turn: Turn::default(), phase: Phase::LoggingIn }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    pub(crate) fn send(&mut self, bytes: Bytes, cx: &mut Cx) {
        self.endpoint.sent += bytes.len() as u64;
        self.endpoint.traffic.sent_bytes.add(bytes.len() as u64, cx.wall_ms);
        cx.outputs.push_back(Output::ClientSend { conn: self.conn, bytes });
    }
}

/// Call it before the connection's requests are handled.
pub(crate) fn enter_turn(conn: ConnId, connections: &mut Connections) {
    if let Some(raw) = connections.raw.all.get_mut(&conn) {
        connections.turns.enter(&mut raw.endpoint, &mut raw.turn);
    }
}

/// Call it after the connection's requests were handled.
pub(crate) fn leave_turn(conn: ConnId, connections: &mut Connections) {
    if let Some(raw) = connections.raw.all.get_mut(&conn) {
        connections.turns.leave(conn, &mut raw.endpoint, &raw.turn);
    }
}

#[derive(Default)]
pub(crate) struct RawConnections {
    all: BTreeMap<ConnId, RawConnection>,
    events: VecDeque<(ConnId, RawConnectionEvent)>,
    /// Those that may have a backlog.
    sending: BTreeSet<ConnId>,
    pub(in crate::clients) sums: ConnectionCounters,
}

impl RawConnections {
    pub(crate) fn connect(
        &mut self,
        conn: ConnId,
        peer: String,
        plain_port: bool,
        protocol: &'static str,
        cx: &mut Cx,
    ) {
        let mut endpoint = Endpoint::new(Caller::Network, peer, plain_port, cx);
        endpoint.set_protocol(protocol);
        self.all.insert(conn, RawConnection::new(conn, endpoint));
        cx.metrics.connections_opened += 1;
    }

    /// The client is authenticated already, which its first event says.
    pub(crate) fn connect_in_process(
        &mut self,
        conn: ConnId,
        client: InProcessClient,
        protocol: &'static str,
        cluster: &Cluster,
        cx: &Cx,
    ) {
        let InProcessClient { mut identity, purpose } = client;
        identity.detach();
        let mut endpoint = Endpoint::new(Caller::InProcess(purpose), InProcessClient::SHOWN_AS.to_owned(), true, cx);
        endpoint.set_protocol(protocol);
        endpoint.identity = identity.into();
        endpoint.login_era = cluster.metadata().map(|meta| meta.access_era()).unwrap_or_default();
        self.all.insert(conn, RawConnection::new(conn, endpoint));
        self.notify(conn, RawConnectionEvent::Authenticated(true));
    }

    /// `None` for a connection that no list shows.
    pub(crate) fn stats_mut(&mut self, conn: ConnId) -> Option<&mut KafkaClientStats> {
        self.all.get_mut(&conn).filter(|raw| raw.endpoint.caller.is_listed()).map(|raw| &mut raw.stats)
    }

    pub(crate) fn next_event(&mut self) -> Option<(ConnId, RawConnectionEvent)> {
        self.events.pop_front()
    }

    pub(crate) fn get(&self, conn: ConnId) -> Option<&RawConnection> {
        self.all.get(&conn)
    }

    pub(crate) fn get_mut(&mut self, conn: ConnId) -> Option<&mut RawConnection> {
        self.sending.insert(conn);
        self.all.get_mut(&conn)
    }

    /// The backlogs that are not empty.
    pub(in crate::clients) fn backlogs(&mut self) -> impl Iterator<Item = u64> {
        self.sending.retain(|conn| self.all.get(conn).is_some_and(|raw| raw.endpoint.backlog() > 0));
        self.sending.iter().map(|conn| self.all[conn].endpoint.backlog())
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &RawConnection> {
        self.all.values()
    }

    pub(in crate::clients) fn len(&self) -> usize {
        self.all.len()
    }

    pub(in crate::clients) fn notify(&mut self, conn: ConnId, event: RawConnectionEvent) {
        let Some(raw) = self.all.get_mut(&conn).filter(|raw| raw.phase != Phase::Closing) else { return };
        match event {
            RawConnectionEvent::Opened(Ok(())) => raw.phase = Phase::Open,
            RawConnectionEvent::Close(_) => raw.phase = Phase::Closing,
            _ => {}
        }
        let channels = raw.is_open().then_some(0);
        self.sums.count(&mut raw.endpoint, channels);
        self.events.push_back((conn, event));
    }

    /// Its protocol's module does the work later in the round, so a guess is counted.
    pub(in crate::clients) fn resume_turn(&mut self, conn: ConnId, turns: &mut Turns) {
        if let Some(raw) = self.all.get_mut(&conn) {
            turns.resume(&mut raw.endpoint, &mut raw.turn);
            turns.count_resumed(turns.full_turn() / 2);
            self.notify(conn, RawConnectionEvent::Resumed);
        }
    }

    pub(in crate::clients) fn close(&mut self, conn: ConnId, why: &str) {
        self.notify(conn, RawConnectionEvent::Close(why.to_owned()));
    }

    pub(in crate::clients) fn close_open(&mut self, why: &str) {
        for conn in self.values().filter(|raw| raw.is_open()).map(|raw| raw.conn).collect::<Vec<_>>() {
            self.close(conn, why);
        }
    }

    pub(in crate::clients) fn closed(&mut self, conn: ConnId, cx: &mut Cx) {
        if let Some(mut raw) = self.all.remove(&conn) {
            self.sums.count(&mut raw.endpoint, None);
            cx.metrics.connections_closed += u64::from(raw.endpoint.caller.is_listed());
            self.events.push_back((conn, RawConnectionEvent::Closed));
        }
    }
}
