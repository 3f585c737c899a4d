//! Defers client requests while this member's view of the metadata may be stale, or until the HTTP authorization back
//! end has decided, or until their selectors are evaluated. Later requests of the same client wait behind them.
//!
//! Without a majority of group 0, this can take long. Publishes that would have too few copies are then refused
//! ([`crate::clients::commands::min_in_sync_replicas`]).

use std::collections::VecDeque;

use holdfast_machines::planted_bug;
use holdfast_session::{Outcome, Request};

use super::http_auth_preflight;
use crate::clients::connections::session_state::Client;
use crate::clients::gate::http_authorization;
use crate::clients::publishers::selectors_in_turns::SelectorEvaluation;
use crate::clients::{Clients, Connections};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;

fn needs_metadata(request: &Request) -> bool {
    matches!(request, Request::Publish(_) | Request::Call { .. } | Request::Authenticate(_) | Request::OpenVhost { .. })
}

impl Clients {
    /// Handles a request of a session, or holds it back while the view of the metadata may be stale.
    pub(crate) fn request(&mut self, conn: ConnId, request: Request, cluster: &mut Cluster, cx: &mut Cx) {
        let fresh = cluster.takes_requests(cx);
        planted_bug!(RoutedWithoutLease if cluster.registered() => let fresh = true);
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        // The session has ended, so no further request may be carried out.
        if client.ended && !matches!(request, Request::CloseConnection | Request::ConnectionLost { .. }) {
            return;
        }
        let overtakes = match &request {
            Request::ConnectionLost { .. } => true,
            // Two kinds of settlements never wait: those of messages that the client never got or has released, and those
            // of messages that it need not acknowledge. Requests that wait here are dropped when the connection ends.
            Request::Settle(settle) => matches!(
                settle.outcome,
                Outcome::Return | Outcome::Release | Outcome::Delay { has_failed: false, .. } | Outcome::Sent
            ),
            _ => false,
        };
        if client.wait_queue.is_abandoned && !overtakes {
            return;
        }
        let in_order = !client.held.is_empty() && !overtakes;
        if in_order || (needs_metadata(&request) && !fresh) {
            client.held.push_back(request);
            return;
        }
        let is_delegated = client.endpoint.identity.delegation().is_some();
        if !has_verdicts(conn, &request, self, cluster, cx)
            || (is_delegated && !http_auth_preflight::is_decided(conn, &request, self, cluster, cx))
        {
            return hold_first(conn, request, &mut self.connections);
        }
        self.serve(conn, request, cluster, cx);
    }

    /// Serves the requests that waited for the lease.
    pub(crate) fn release_deferred(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        if cluster.takes_requests(cx) {
            with_held(&self.connections).into_iter().for_each(|conn| self.serve_deferred(conn, cluster, cx));
        }
    }

    pub(super) fn serve_deferred(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        // Take the requests one by one, because a publish that fails removes the later requests of its channel from
        // `held`.
        while let Some(request) = self.connections.held(conn).and_then(VecDeque::pop_front) {
            if !has_verdicts(conn, &request, self, cluster, cx)
                || !http_auth_preflight::is_decided(conn, &request, self, cluster, cx)
            {
                hold_first(conn, request, &mut self.connections);
                break;
            }
            self.serve(conn, request, cluster, cx);
        }
        self.connections.touch(conn);
    }

    /// Called when the HTTP back end has decided what a connection has asked, or has failed to.
    pub(crate) fn authorized(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        http_authorization::close_if_timed_out(conn, &mut self.connections, cx);
        let Some(client) = self.connections.connected.get(&conn) else { return };
        if let Some(delegation) = client.endpoint.identity.delegation()
            && !client.held.iter().any(needs_metadata)
        {
            delegation.end_request();
        }
        if cluster.takes_requests(cx) {
            self.serve_deferred(conn, cluster, cx);
        }
    }

    /// Called while there is no valid lease. Refuses publishes that would have too few copies, and serves the requests
    /// behind them that need no metadata. The refusals may rely on old routes, but a wrong refusal loses no message.
    pub(crate) fn refuse_deferred(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        for conn in with_held(&self.connections) {
            while let Some(request) = self.connections.held(conn).and_then(VecDeque::pop_front) {
                let waits = match &request {
                    Request::Publish(publish) => {
                        !self.publishers.is_refused(conn, publish, &mut self.connections, &self.commands, cluster, cx)
                    }
                    other => needs_metadata(other),
                };
                if waits {
                    hold_first(conn, request, &mut self.connections);
                    break;
                }
                if !matches!(request, Request::Publish(_)) {
                    self.serve(conn, request, cluster, cx);
                }
                self.connections.touch(conn);
            }
        }
    }
}

impl Connections {
    fn held(&mut self, conn: ConnId) -> Option<&mut VecDeque<Request>> {
        self.connected.get_mut(&conn).map(|client: &mut Client| &mut client.held)
    }
}

/// Ask this before the HTTP back end, whose trial could use up each turn.
fn has_verdicts(conn: ConnId, request: &Request, clients: &Clients, cluster: &Cluster, cx: &Cx) -> bool {
    let Clients { publishers, connections, .. } = clients;
    SelectorEvaluation { conn, publishers, connections, cluster, cx }.finish_request(request)
}

fn hold_first(conn: ConnId, request: Request, connections: &mut Connections) {
    if let Some(held) = connections.held(conn) {
        held.push_front(request);
    }
}

fn with_held(connections: &Connections) -> Vec<ConnId> {
    connections.connected.awake().iter().filter(|(_, client)| !client.held.is_empty()).map(|(conn, _)| *conn).collect()
}
