//! Tears down channels, sessions and connections. Unsettled messages return to their queues.

use std::collections::BTreeSet;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::time::{Duration, Instant};
use holdfast_session::{ChannelId, Reply};

use crate::clients::Clients;
use crate::clients::connections::memory_accounting;
use crate::cluster::Cluster;
use crate::cluster::membership::admit_and_declare_dead::ENDED_AFTER;
use crate::cluster::metadata::freshness::Freshness;
use crate::cluster::metadata::freshness_leases::LEASE;
use crate::cluster::network::loopback::ToSelf;
use crate::command_waiters::{Tracked, Waiter};
use crate::cx::Cx;
use crate::io::{ConnId, Output, Severity};

/// After this time, a client gets the answer to its close even if its exclusive queues still exist. Without a majority,
/// the metadata cannot delete them, and many clients wait without a time limit.
const CLOSE_WITHIN: Duration = Duration::from_secs(5);

/// A connection that is closed for its memory is reset if this much waits for its client, or if it has not logged in.
const UNREAD_BYTES: u64 = 64 << 10;

/// A safety margin for [`speaks_until`].
const SPEAKS_LESS: Duration = Duration::from_millis(500);

/// Returns the time until which no other member can declare this boot ended. Until then, messages that queues send
/// in this round belong to the consumers here.
///
/// Group 0's leader ends only boots that it has not heard for [`ENDED_AFTER`]. The leader heard this boot when it
/// granted the last lease, so the time is counted from the request for that lease. In a cluster of one member, no
/// boot is ever declared ended.
fn speaks_until(metadata: Option<&MetaMachine>, freshness: &Freshness, cx: &Cx) -> Instant {
    if metadata.is_some_and(|meta| meta.members().count() == 1) {
        return Instant(u64::MAX);
    }
    // Clients here get messages only under a fresh lease. Group 0's leader has therefore heard this boot within the
    // last [`LEASE`].
    let heard = freshness.lease().last_granted().max(cx.now.before(LEASE));
    heard + ENDED_AFTER.saturating_sub(SPEAKS_LESS)
}

impl Clients {
    pub(crate) fn close_channel(&mut self, conn: ConnId, channel: ChannelId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(client) = self.connections.connected.get_mut(&conn) else { return };
        match (client.channels.get_mut(&channel), client.failed.get_mut(&channel)) {
            (Some(open), _) => open.closing = true,
            (None, Some(failed)) => failed.closing = true,
            (None, None) => return self.connections.reply_now(conn, channel, Reply::Done, cx),
        }
        self.consumer_context().stop_consuming(conn, channel, cluster, cx);
        self.check_barriers(conn, cluster, cx);
    }

    /// Ends a session with its channels and exclusive queues. Returns true if the answer to the client's close must
    /// wait for the deletion of these queues. As in RabbitMQ, their names are free after the answer.
    pub(crate) fn end_session(&mut self, conn: ConnId, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let Some(client) = self.connections.connected.get_mut(&conn) else { return false };
        let exclusive = client.has_exclusive_queues;
        if std::mem::replace(&mut client.ended, true) {
            return exclusive;
        }
        self.connections.former_consumers.session_ends(client);
        if !client.closing {
            self.deletions.client_lost(conn);
        }
        self.mqtt.connection_ended(client, cluster);
        let is_closing = client.closing;
        client.drop_wait_queue(cx);
        client.answer_close_by = (client.closing && exclusive).then_some(cx.now + CLOSE_WITHIN);
        client.held.clear();
        client.delayed.clear();
        let session = client.id;
        let channels: Vec<ChannelId> = client.channels.keys().copied().collect();
        let opened = client.channels.values().map(|open| open.opened).min().unwrap_or_default();
        if client.closed_by_broker {
            channels.iter().for_each(|channel| {
                self.streams.end_readers(conn, *channel, &mut self.connections, &mut self.commands, cluster)
            });
            let groups: BTreeSet<RaftGroupId> = channels
                .into_iter()
                .flat_map(|channel| self.consumer_context().forget_channel(conn, channel, cx))
                .collect();
            for group in groups {
                self.commands.notify_session_closed(
                    group,
                    session,
                    Tracked::End { conn, opened },
                    &mut self.connections,
                    cluster,
                );
            }
        } else {
            for channel in channels {
                self.consumer_context().end_channel(conn, channel, cluster, cx);
            }
        }
        if exclusive {
            let waiter = if is_closing { Waiter::Closing(conn) } else { Waiter::Nobody };
            cluster.network.send_to_self(ToSelf::SessionClosed(session, waiter));
        }
        exclusive
    }

    /// Forgets the channels, consumers and requests of all clients. Called when the cluster has declared this boot
    /// ended although the process still runs. The groups forget the channels and consumers too. The clients get only
    /// the close of their connections.
    fn clients_of_old_run(&mut self, cx: &mut Cx) {
        for (_, client) in self.connections.connected.iter_mut() {
            client.ended = true;
            client.channels.clear();
            client.failed.clear();
            // Do not answer an earlier close. A close-ok would say that everything is durable, but this member no
            // longer knows.
            client.closing = false;
            client.gets_waiting.clear();
            client.gets_in_flight.clear();
            client.held.clear();
            client.delayed.clear();
        }
        self.consumers.forget_all();
        self.connections.audit.abandon(None);
        self.streams.forget_readers(None);
        cx.metrics.consumers = 0;
    }

    /// See [`crate::Member::outputs_leave`].
    pub(crate) fn outputs_leave(&mut self, now: Instant, cluster: &mut Cluster, cx: &mut Cx) {
        if now < speaks_until(cluster.metadata(), &cluster.freshness, cx) {
            return;
        }
        let mut conns = BTreeSet::new();
        cx.outputs.retain(|output| {
            let Output::ClientSend { conn, .. } = output else { return true };
            conns.insert(*conn);
            false
        });
        let (count, seconds) = (conns.len(), now.since(cx.now).as_millis() / 1000);
        for conn in conns {
            cx.outputs.push_back(Output::ClientClose { conn });
            // End the session at once. Otherwise, an acknowledgement with `multiple` could include messages that were
            // dropped here.
            if let Some(client) = self.connections.connected.get_mut(&conn) {
                client.closed_by_broker = true;
            }
            self.client_closed(conn, cluster, cx);
        }
        if count > 0 {
            let text = format!(
                "this member stood still for {seconds} s: {count} clients are disconnected, since their messages may \
                 have been redelivered to others"
            );
            cx.event(Severity::Warning, text);
        }
    }

    pub(crate) fn tick_charges(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        if memory_accounting::update_charges(&mut self.connections) {
            self.shed(cluster, cx);
        }
    }

    /// Ends connections at once to free their memory. A client that reads gets the reason.
    pub(super) fn shed(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let (conns, why) = memory_accounting::over_limit(&mut self.connections, cx);
        for conn in conns {
            let is_reset = self
                .connections
                .endpoint(conn)
                .is_some_and(|endpoint| endpoint.backlog() >= UNREAD_BYTES || endpoint.owner().vhost.is_empty());
            self.connections.close_client(conn, why, cx);
            self.pump(conn, cluster, cx);
            cx.outputs.push_back(Output::ClientClose { conn });
            cx.outputs.extend(is_reset.then_some(Output::ClientReset { conn }));
            self.client_closed(conn, cluster, cx);
        }
    }

    pub(crate) fn end_boot_of_clients(&mut self, cx: &mut Cx) {
        self.connections.close_clients("the cluster has lost touch with this member", cx);
        self.clients_of_old_run(cx);
        self.commands.sequences.clear();
        self.publishers.commits.clear();
        self.deletions = Default::default();
        self.mqtt = Default::default();
    }
}
