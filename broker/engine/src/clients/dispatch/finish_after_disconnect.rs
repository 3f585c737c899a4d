//! Finishes the requests that a client sent just before it closed its socket.
//!
//! Some clients do not wait for a response. Their sessions stay until the publishes, settlements and commits that have
//! arrived are carried out, together with the calls before them.

use std::collections::BTreeMap;

use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner};
use holdfast_machines::time::{Duration, Instant};
use holdfast_session::{Call, Request};

use crate::clients::Clients;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::session_state::Client;
use crate::clients::dispatch::resume_turns::take_last_turn;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::{ConnId, Severity};

/// Enough for an election. Meanwhile the session keeps its exclusive queues, which its client may want again.
const FINISH_WITHIN: Duration = Duration::from_secs(10);
/// A session that a rate quota slows gets this much longer, unless it holds queues or deliveries.
const THROTTLED_FOR: Duration = Duration::from_secs(300);
/// About what a session takes besides its input.
const SESSION_BYTES: usize = 16 << 10;

struct HangUp {
    deadline: Instant,
    vhost: String,
    user: String,
    bytes: u64,
}

/// The sessions without a socket. No limit on sockets bounds them, so they have a budget.
#[derive(Default)]
pub(in crate::clients) struct HangUps {
    sessions: BTreeMap<ConnId, HangUp>,
    accounts: MemoryAccounts,
}

impl HangUps {
    pub(in crate::clients) fn forget(&mut self, conn: ConnId) {
        if let Some(HangUp { vhost, user, bytes, .. }) = &self.sessions.remove(&conn) {
            self.accounts.release(Owner { vhost, user }, *bytes);
        }
    }
}

impl Client {
    pub(super) fn has_pending_writes(&self) -> bool {
        let is_write = |request: &Request| {
            matches!(
                request,
                Request::Publish(_) | Request::Settle(_) | Request::Call { call: Call::CommitTx { .. }, .. }
            )
        };
        !self.ended
            && (self.session.has_pending_writes() || self.held.iter().any(is_write) || !self.wait_queue.is_empty())
    }
}

impl Clients {
    pub(crate) fn client_hung_up(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(client) = self.connections.connected.get_mut(&conn).filter(|client| client.has_pending_writes())
        else {
            return self.client_closed(conn, cluster, cx);
        };
        // Publishers that leave together would swamp an overloaded member with all that their sockets held. They keep
        // to their windows, unless other clients wait for what they hold, or half of the budget is used.
        let budget = cx.config.budgets.assembling_bytes as u64 / 2;
        let input_bytes = (SESSION_BYTES + client.session.undecoded_bytes()) as u64;
        client.skips_windows = client.takes_messages()
            || client.has_exclusive_queues
            || !self.hang_ups.accounts.admits(client.endpoint.owner(), input_bytes, budget / 2);
        client.session.hang_up();
        // Usually nothing has to wait, and this ends the session.
        if client.skips_windows {
            let limit = self.connections.turns.full_turn() + client.session.usual_work_of_input();
            take_last_turn(conn, limit, self, cluster, cx);
        } else {
            self.pump(conn, cluster, cx);
        }
        let Some(client) = self.connections.connected.get(&conn) else { return };
        let held = client.held.iter().map(|request| match request {
            Request::Publish(publish) => {
                size_of::<Request>() + publish.properties.as_bytes().len() + publish.body.len()
            }
            _ => size_of::<Request>(),
        });
        let bytes = SESSION_BYTES
            + client.session.undecoded_bytes()
            + client.session.waiting_bytes()
            + held.sum::<usize>()
            + client.wait_queue.bytes();
        self.hang_ups.forget(conn);
        let (owner, bytes) = (client.endpoint.owner(), bytes as u64);
        if !self.hang_ups.accounts.admits(owner, 1, budget) {
            return self.drop_writes(conn, "too many such clients wait already", cluster, cx);
        }
        self.hang_ups.accounts.charge(owner, bytes);
        let (vhost, user) = (owner.vhost.to_owned(), owner.user.to_owned());
        self.hang_ups.sessions.insert(conn, HangUp { deadline: cx.now + FINISH_WITHIN, vhost, user, bytes });
    }

    pub(crate) fn tick_hang_ups(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        for (conn, hang_up) in &mut self.hang_ups.sessions {
            // A window holds only while its queue accepts messages, and each turn makes progress.
            let goes_on = |client: &Client| client.is_held_by_window() || client.endpoint.turn.is_waiting();
            if self.connections.connected.get(conn).is_some_and(goes_on) {
                hang_up.deadline = cx.now + FINISH_WITHIN;
            }
        }
        let is_only_slow = |client: &Client| {
            client.wait_queue.is_throttled() && !client.takes_messages() && !client.has_exclusive_queues
        };
        let extra = |conn| self.connections.connected.get(conn).is_some_and(is_only_slow).then_some(THROTTLED_FOR);
        let overdue =
            self.hang_ups.sessions.iter().filter(|(conn, it)| cx.now >= it.deadline + extra(*conn).unwrap_or_default());
        for conn in overdue.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.drop_writes(conn, "they have waited too long for quorum, a quota or the end of an alarm", cluster, cx);
        }
    }

    fn drop_writes(&mut self, conn: ConnId, why: &str, cluster: &mut Cluster, cx: &mut Cx) {
        if let Some(Endpoint { peer, .. }) = self.connections.endpoint(conn) {
            let text = format!("{peer} disconnected without waiting for a response, and its last requests are dropped");
            cx.event(Severity::Warning, format!("{text}: {why}; use publisher confirms"));
        }
        self.client_closed(conn, cluster, cx);
    }
}
