//! Periodically resumes the connections that a quota has throttled, in round robin and one request at a time.

use holdfast_machines::queue::QueueMachine;

use super::resume_throttled_readers::tick_read_quotas;
use crate::clients::quotas::SlotOutcome;
use crate::clients::quotas::admission::QuotaAdmission;
use crate::clients::{Clients, Connections};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;

/// Bounds the work of a tick, for example after a quota is removed.
const MAX_SLOTS: usize = 32_768;

/// `transient` has the transient queues of this member.
pub(crate) fn tick_quotas(clients: &mut Clients, transient: &QueueMachine, cluster: &mut Cluster, cx: &mut Cx) {
    tick_read_quotas(clients, cluster, cx);
    clients.publishers.quotas.follow_client_drain(&clients.connections, cx.now);
    if !clients.publishers.quotas.is_in_use() {
        return;
    }
    clients.publishers.quotas.tick(transient, &mut clients.connections, &clients.commands, cluster, cx);
    let is_fresh = cluster.takes_requests(cx);
    let (mut missed, mut taken) = (Vec::new(), 0);
    while taken < MAX_SLOTS
        && let Some(conn) = clients.publishers.quotas.waiting.pop_front()
    {
        let slot = match clients.publishers.quotas.serve_ticket_slot(conn) {
            Some(slot) => slot,
            None if is_fresh => serve_session_slot(conn, clients, cluster, cx),
            None => SlotOutcome::Last,
        };
        match slot {
            SlotOutcome::Taken => {
                taken += 1;
                clients.publishers.quotas.waiting.push_back(conn);
            }
            SlotOutcome::Missed => missed.push(conn),
            SlotOutcome::Last => end_wait_queue(conn, &mut clients.connections),
        }
    }
    let Clients { publishers, connections, .. } = clients;
    for conn in missed.into_iter().rev() {
        publishers.quotas.waiting.push_front(conn);
        if let Some(client) =
            connections.connected.get_mut(&conn).filter(|it| it.paused || it.session.undecoded_bytes() > 0)
        {
            client.session.keep_client_alive(cx.now.0);
        }
    }
}

fn serve_session_slot(conn: ConnId, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) -> SlotOutcome {
    let Clients { publishers, connections, .. } = clients;
    if let Some(client) = connections.connected.get_mut(&conn) {
        connections.turns.enter(&mut client.endpoint, client.session.turn_mut());
        if client.session.turn().is_over() {
            return SlotOutcome::Missed;
        }
    }
    match (QuotaAdmission { conn, publishers, connections, cluster, cx }).use_slot() {
        Ok(request) => {
            clients.serve_admitted(conn, request, cluster, cx);
            clients.connections.touch(conn);
            SlotOutcome::Taken
        }
        Err(slot) => slot,
    }
}

/// What is left in the line now waits for the lease, ahead of the requests that came later.
fn end_wait_queue(conn: ConnId, connections: &mut Connections) {
    let Some(client) = connections.connected.get_mut(&conn) else { return };
    client.wait_queue.is_enqueued = false;
    let left = client.wait_queue.take_all();
    if !client.has_ended() {
        left.into_iter().rev().for_each(|request| client.held.push_front(request));
    }
    connections.touch(conn);
}
