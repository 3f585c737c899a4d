//! Drains and closes all client connections when another cluster replaces this one as the primary, in a switchover or a
//! failover.
//!
//! An acknowledgement that crosses the broker's `connection.close` is lost, and the successor would deliver its message
//! again. A hand-over therefore stops the deliveries first, and closes each consumer's connection once it has settled
//! what it has. Publishers stay until then, since a consumer may need a confirm before it acknowledges.

use holdfast_machines::ids::{RaftGroupId, SessionId};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::queue::QueueCommand;
use holdfast_machines::time::{Duration, Instant};

use crate::clients::connections::session_state::Client;
use crate::clients::{Commands, Connections};
use crate::cluster::stop_serving_on_takeover::archive_record;
use crate::cluster::{Cluster, stop_serving_on_takeover};
use crate::command_waiters::Tracked;
use crate::cx::Cx;
use crate::io::ConnId;

/// For how long consumers can still settle their deliveries.
const SETTLE_WITHIN: Duration = Duration::from_secs(10);

pub(crate) struct ClientDrain {
    until: Instant,
    why: String,
    /// The sessions that a group with an auto-delete queue still takes for open.
    untold: Vec<(RaftGroupId, SessionId, Tracked)>,
}

impl Client {
    /// Whether the client was let into a virtual host, or is about to be.
    pub(in crate::clients) fn is_served(&self) -> bool {
        !self.ended && !self.endpoint.vhost.is_empty()
    }

    fn has_unsettled(&self, now: Instant) -> bool {
        !self.held.is_empty()
            || self.has_quota_backlog(now)
            || self.channels.keys().any(|channel| self.session.unsettled(*channel).next().is_some())
    }

    fn reads_queues(&self) -> bool {
        self.channels.values().any(|open| !open.queues.is_empty())
    }
}

impl Connections {
    pub(crate) fn is_draining_clients(&self) -> bool {
        self.client_drain.is_some()
    }
}

impl Commands {
    /// Begins or ends the dismissal as the metadata say, and closes the clients whose time has come.
    pub(crate) fn tick_client_drain(&mut self, connections: &mut Connections, cluster: &mut Cluster, cx: &Cx) {
        let Some(why) = stop_serving_on_takeover::why_closed(cluster.metadata()) else {
            let Some(ClientDrain { why, untold, .. }) = connections.client_drain.take() else { return };
            // Consumers that are left have missed deliveries.
            close_those(Client::reads_queues, &why, cx, connections);
            for (group, session, end) in untold {
                self.notify_session_closed(group, session, end, connections, cluster);
            }
            return;
        };
        connections.raw.close_open(&why);
        let new = || ClientDrain { until: cx.now + SETTLE_WITHIN, why: why.clone(), untold: Vec::new() };
        let is_late = cx.now >= connections.client_drain.get_or_insert_with(new).until;
        let is_superseded = archive_record(cluster.metadata()).is_some_and(|record| record.superseded.is_some());
        let is_over = is_superseded || !connections.connected.values().any(|it| it.has_unsettled(cx.now));
        // A client that has sent its own close gets the answer, if the groups take its last commands in time.
        let is_done =
            |it: &Client| it.session.is_open() && (is_over || (it.reads_queues() && !it.has_unsettled(cx.now)));
        // A link closes its own sessions, once it has acknowledged at its source what its destination has confirmed.
        let is_done = |it: &Client| is_done(it) && (is_superseded || !it.endpoint.caller.is_link());
        close_those(|client| is_late || is_done(client), &why, cx, connections);
    }

    /// Tells a group that the broker has closed a session. During a dismissal, an auto-delete queue hears of that only
    /// if the cluster serves again: it would be deleted with its messages, although its consumers only move.
    pub(in crate::clients) fn notify_session_closed(
        &mut self,
        group: RaftGroupId,
        session: SessionId,
        end: Tracked,
        connections: &mut Connections,
        cluster: &mut Cluster,
    ) {
        let is_auto_delete = |meta: &MetaMachine| {
            let mut queues = meta.group(group).into_iter().flat_map(|info| &info.queues);
            queues.any(|queue| meta.queue(*queue).is_some_and(|info| info.auto_delete))
        };
        match connections.client_drain.as_mut().filter(|_| cluster.metadata().is_some_and(is_auto_delete)) {
            Some(dismissal) => dismissal.untold.push((group, session, end)),
            None => self.notify_ended(group, QueueCommand::SessionClosed { session }, end, cluster),
        }
    }
}

fn close_those(is_due: impl Fn(&Client) -> bool, why: &str, cx: &Cx, connections: &mut Connections) {
    let due = connections.all().filter(|(_, client)| client.is_served() && is_due(client));
    for conn in due.map(|(conn, _)| conn).collect::<Vec<ConnId>>() {
        connections.close_client(conn, why, cx);
    }
}
