//! Keeps track of all client connections of a member, whatever their protocol.
//!
//! The methods here serve connections with and without an AMQP session alike.
//!
//! | file | holds |
//! |---|---|
//! | `connection_info`, `external_or_internal` | what each connection has, whatever its protocol; where it comes from |
//! | `session_state`, `session_table` | a connection with a session; all of them, and those that ticks visit |
//! | `non_amqp_connections`, `in_process_sessions` | connections without a session; those without a socket |
//! | `kafka_client_stats` | a Kafka client's names, and its records by topic and partition |
//! | `pending_publishes_and_acks` | a channel's publishes and settlements that have not ended |
//! | `close`, `former_consumers` | ends that the broker causes; the names of consumers that have disconnected |
//! | `deadline_queue` | the deadlines of idle sessions and of consumers |
//! | `flow_control`, `hold_reasons` | byte budgets that all connections share; why a client is slowed or blocked |
//! | `turns`, `partial_routes` | the work that each connection may cause in a round; routing that takes several rounds |
//! | `stalled_subscribers` | clients that take nothing from exclusive queues, while others wait for that memory |
//! | `memory_accounting` | what the connections of each user and virtual host hold |
//! | `no_local` | the names by which a binding leaves out a publisher |
//! | `connection_counts`, `client_activity` | the connections and channels of each user and virtual host; what each client opens |
//! | `traffic_stats`, `top_k_counters` | counts of the messages and bytes of clients, exchanges and queues, for reports |

pub(crate) mod client_activity;
mod close;
mod connection_counts;
pub(crate) mod connection_info;
pub(super) mod deadline_queue;
pub(crate) mod external_or_internal;
pub(super) mod flow_control;
pub(crate) mod former_consumers;
pub(crate) mod hold_reasons;
pub(crate) mod in_process_sessions;
pub(crate) mod kafka_client_stats;
pub(crate) mod memory_accounting;
mod no_local;
pub(crate) mod non_amqp_connections;
pub(super) mod partial_routes;
pub(super) mod pending_publishes_and_acks;
pub(crate) mod session_state;
mod session_table;
pub(crate) mod stalled_subscribers;
mod top_k_counters;
pub(crate) mod traffic_stats;
pub(super) mod turns;

use std::collections::BTreeSet;

use holdfast_session::ChannelId;

use crate::clients::commands::drain_for_cluster_takeover::ClientDrain;
use crate::clients::connections::connection_counts::ConnectionCounters;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::flow_control::FlowControl;
use crate::clients::connections::non_amqp_connections::RawConnections;
use crate::clients::connections::session_state::{Channel, Client};
use crate::clients::connections::session_table::SessionTable;
use crate::clients::gate::audit::Audit;
use crate::clients::quotas::reads::ReadQuotas;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::{ConnId, Output};
use crate::stats::SocketDetails;

/// Identifies a channel among those of all connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClientChannel {
    pub(crate) conn: ConnId,
    pub(crate) channel: ChannelId,
}

#[derive(Default)]
pub(crate) struct Connections {
    pub(super) connected: SessionTable,
    pub(crate) raw: RawConnections,
    /// What a driver would get for inner sessions.
    pub(super) inner_outputs: Vec<Output>,
    pub(super) touched: BTreeSet<ConnId>,
    pub(super) barriers: BTreeSet<ConnId>,
    /// The endpoints with `has_entered`.
    pub(super) entered: usize,
    /// Those of the sessions. `raw` has its own.
    pub(super) sums: ConnectionCounters,
    pub(crate) flow: FlowControl,
    pub(crate) reads: ReadQuotas,
    pub(super) turns: turns::Turns,
    pub(crate) charges: memory_accounting::MemoryCharges,
    pub(crate) audit: Audit,
    pub(crate) former_consumers: former_consumers::FormerConsumers,
    /// Present while the cluster serves no clients.
    pub(super) client_drain: Option<ClientDrain>,
}

impl Connections {
    /// The connections with an AMQP session.
    pub(crate) fn all(&self) -> impl Iterator<Item = (ConnId, &Client)> {
        self.connected.iter().map(|(conn, client)| (*conn, client))
    }

    /// `None` also if another member or an earlier boot has the session.
    pub(crate) fn client_of(&self, session: holdfast_machines::ids::SessionId) -> Option<&Client> {
        self.connected.get(&ConnId(session.conn)).filter(|client| client.id == session)
    }

    pub(super) fn len(&self) -> usize {
        self.connected.len() + self.raw.len()
    }

    pub(crate) fn endpoint(&self, conn: ConnId) -> Option<&Endpoint> {
        match self.connected.get(&conn) {
            Some(client) => Some(&client.endpoint),
            None => Some(&self.raw.get(conn)?.endpoint),
        }
    }

    pub(crate) fn endpoint_mut(&mut self, conn: ConnId) -> Option<&mut Endpoint> {
        match self.connected.get_mut(&conn) {
            Some(client) => Some(&mut client.endpoint),
            None => Some(&mut self.raw.get_mut(conn)?.endpoint),
        }
    }

    pub(super) fn channel_mut(&mut self, conn: ConnId, channel: ChannelId) -> Option<&mut Channel> {
        self.connected.get_mut(&conn)?.channels.get_mut(&channel).map(Box::as_mut)
    }

    pub(crate) fn endpoints(&self) -> impl Iterator<Item = (ConnId, &Endpoint)> {
        let others = self.raw.values().map(|it| (it.conn, &it.endpoint));
        self.all().map(|(conn, client)| (conn, &client.endpoint)).chain(others)
    }

    /// The connections that have entered a virtual host, and are not closing.
    pub(crate) fn open_endpoints(&self) -> impl Iterator<Item = (ConnId, &Endpoint)> {
        let others = self.raw.values().filter(|it| it.is_open()).map(|it| (it.conn, &it.endpoint));
        self.all()
            .filter(|(_, client)| client.session.is_open())
            .map(|(conn, client)| (conn, &client.endpoint))
            .chain(others)
    }

    pub(crate) fn is_logged_in(&self, conn: ConnId) -> bool {
        self.connected.get(&conn).is_some_and(|client| client.session.is_open())
            || self.raw.get(conn).is_some_and(|it| it.is_open())
    }

    pub(crate) fn client_socket(&mut self, conn: ConnId, details: Box<SocketDetails>) {
        if let Some(endpoint) = self.endpoint_mut(conn) {
            endpoint.socket = Some(details);
        }
    }

    pub(crate) fn close_clients(&mut self, text: &str, cx: &Cx) {
        for conn in self.endpoints().map(|(conn, _)| conn).collect::<Vec<_>>() {
            self.close_client(conn, text, cx);
        }
    }

    /// Closes the open connections for which `why` has a reason.
    pub(crate) fn close_if(&mut self, why: impl Fn(&Endpoint) -> Option<String>, cx: &Cx) {
        let due = self.open_endpoints().filter_map(|(conn, endpoint)| Some((conn, why(endpoint)?)));
        for (conn, text) in due.collect::<Vec<_>>() {
            self.close_client(conn, &text, cx);
        }
    }

    /// Closes the connections of deleted users, as RabbitMQ does, and those that were to end with a password.
    pub(crate) fn close_clients_of_deleted_users(&mut self, cluster: &Cluster, cx: &Cx) {
        let Some(meta) = cluster.metadata() else { return };
        let why = |endpoint: &Endpoint| match endpoint.identity.is_deleted(meta) {
            true => "the user was deleted",
            false => "the user's password was changed, or the user was created again",
        };
        self.close_if(|endpoint| endpoint.has_lost_user(meta).then(|| why(endpoint).into()), cx);
    }

    /// Closes the connections to deleted virtual hosts, as RabbitMQ does.
    pub(crate) fn close_clients_of_deleted_vhosts(&mut self, cluster: &Cluster, cx: &Cx) {
        let Some(meta) = cluster.metadata() else { return };
        self.close_if(|it| it.has_lost_vhost(meta).then(|| format!("vhost '{}' is deleted", it.vhost)), cx);
    }
}
