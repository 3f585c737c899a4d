//! Closes Kafka connections whose buffered requests or unread responses take too much memory.
//!
//! This use of memory cannot be refused in advance.

use std::collections::BTreeMap;

use holdfast_machines::time::{Duration, Instant};

use super::Kafka;
use super::close_reason::CloseReason;
use super::limit_warnings::Warning;
use super::request_context::RequestContext;
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::kafka_background_jobs::Holder;
use crate::io::{ConnId, Output};

/// While its user is at the limit, a client may read nothing for this long, and may take this long to catch up.
const SILENT_FOR: Duration = Duration::from_secs(2);
const BEHIND_FOR: Duration = Duration::from_secs(30);

/// A connection's backlog of responses.
#[derive(Clone, Copy)]
pub(super) struct UnreadBacklog {
    pub since: Instant,
    pub read_at: Instant,
    /// The largest backlog since then. A response stays in memory as a whole until its last byte is written.
    pub bytes: u64,
}

impl UnreadBacklog {
    fn is_overdue(self, now: Instant) -> bool {
        now.since(self.read_at) >= SILENT_FOR || now.since(self.since) >= BEHIND_FOR
    }
}

impl Kafka {
    fn evict(&mut self, conn: ConnId, why: &CloseReason, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        self.touched.insert(conn);
        let serving = &mut RequestContext {
            conn,
            user: connection.user(),
            checked: Default::default(),
            shared: &mut self.shared,
            clients,
            cluster,
            cx,
        };
        connection.close(why, serving);
        connection.recharge(conn, serving.shared, serving.clients, serving.cx.now);
    }

    pub(super) fn close_slow_readers(&mut self, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
        let (user_budgets, budgets) = (&self.shared.budgets, &cx.config.budgets);
        if user_budgets.output.accounts().total() < budgets.backlog_bytes {
            return;
        }
        let overdue = self.connections.iter().filter(|(_, it)| it.unread.is_some_and(|it| it.is_overdue(cx.now)));
        let holders = overdue.map(|(conn, it)| (*conn, it.charge.holder.clone()));
        for (conn, holder) in
            holders.filter(|(_, holder)| !user_budgets.admits_output(holder, budgets)).collect::<Vec<_>>()
        {
            self.shared.warnings.log(&holder, &Warning::UnreadResponses, cx);
            self.evict(conn, &CloseReason::UnreadResponses, clients, cluster, cx);
            cx.outputs.push_back(Output::ClientReset { conn });
        }
    }

    /// Closes the largest connections of the largest user, until the rest fits.
    pub(super) fn close_largest_inputs(&mut self, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
        let max = cx.config.budgets.assembling_bytes as u64;
        if self.shared.budgets.input.total() <= max {
            return;
        }
        let mut by_holder: BTreeMap<Holder, Vec<(u64, ConnId)>> = BTreeMap::new();
        for (conn, connection) in &mut self.connections {
            // Cursors and questions also end while their connection rests.
            connection.recharge(*conn, &mut self.shared, clients, cx.now);
            by_holder.entry(connection.charge.holder.clone()).or_default().push((connection.charge.input, *conn));
        }
        by_holder.values_mut().for_each(|connections| connections.sort_unstable());
        while self.shared.budgets.input.total() > max
            && let Some(holder) = self.shared.budgets.input.largest().map(Holder::from)
            && let Some((_, conn)) = by_holder.get_mut(&holder).and_then(Vec::pop)
        {
            self.shared.warnings.log(&holder, &Warning::WaitingRequests, cx);
            self.evict(conn, &CloseReason::WaitingRequests { max_mib: max >> 20 }, clients, cluster, cx);
        }
    }
}
