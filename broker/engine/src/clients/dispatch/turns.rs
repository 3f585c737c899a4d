//! Connections that wait for a quota take turns at each tick, one request at a time.

use holdfast_queue::queue::QueueMachine;

use crate::clients::quotas::Turn;
use crate::clients::quotas::admission::Admission;
use crate::clients::{Clients, Connections};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::seam::ConnId;

/// Bounds the work of a tick, for example after a quota is removed.
const MOST_TURNS: usize = 32_768;

/// `transient` has the transient queues of this member.
pub(crate) fn tick_quotas(clients: &mut Clients, transient: &QueueMachine, cluster: &mut Cluster, cx: &mut Cx) {
    clients.publishers.quotas.follow_dismissal(&clients.connections, cx.now);
    if !clients.publishers.quotas.is_in_use() {
        return;
    }
    clients.publishers.quotas.tick(transient, &mut clients.connections, &clients.commands, cluster, cx);
    let is_fresh = cluster.takes_requests(cx);
    let (mut missed, mut taken) = (Vec::new(), 0);
    while taken < MOST_TURNS
        && let Some(conn) = clients.publishers.quotas.waiting.pop_front()
    {
        let turn = match clients.publishers.quotas.turn_of_ticket(conn) {
            Some(turn) => turn,
            None if is_fresh => turn_of_session(conn, clients, cluster, cx),
            None => Turn::Last,
        };
        match turn {
            Turn::Taken => {
                taken += 1;
                clients.publishers.quotas.waiting.push_back(conn);
            }
            Turn::Missed => missed.push(conn),
            Turn::Last => end_line(conn, &mut clients.connections),
        }
    }
    let Clients { publishers, connections, .. } = clients;
    for conn in missed.into_iter().rev() {
        publishers.quotas.waiting.push_front(conn);
        if let Some(client) =
            connections.connected.get_mut(&conn).filter(|it| it.paused || it.session.undecoded_bytes() > 0)
        {
            client.session.reassure_client(cx.now.0);
        }
    }
}

fn turn_of_session(conn: ConnId, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) -> Turn {
    let Clients { publishers, connections, .. } = clients;
    match (Admission { conn, publishers, connections, cluster, cx }).take_turn() {
        Ok(request) => {
            clients.serve_admitted(conn, request, cluster, cx);
            clients.connections.touch(conn);
            Turn::Taken
        }
        Err(turn) => turn,
    }
}

/// What is left in the line now waits for the lease, ahead of the requests that came later.
fn end_line(conn: ConnId, connections: &mut Connections) {
    let Some(client) = connections.connected.get_mut(&conn) else { return };
    client.line.is_enqueued = false;
    let left = client.line.take_all();
    if !client.has_ended() {
        left.into_iter().rev().for_each(|request| client.held.push_front(request));
    }
    connections.touch(conn);
}
