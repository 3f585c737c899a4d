//! Resumes the connections that have used up their turn ([`crate::clients::connections::turns`]).

use crate::clients::{Clients, Connections};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;

/// Returns true if any has got a turn.
pub(super) fn resume_turns(clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) -> bool {
    let mut any = false;
    while let Some(conn) = clients.connections.turns.next_waiting() {
        any = true;
        let Connections { connected, raw, turns, .. } = &mut clients.connections;
        let Some(client) = connected.get_mut(&conn) else {
            raw.resume_turn(conn, turns);
            continue;
        };
        turns.resume(&mut client.endpoint, client.session.turn_mut());
        work(conn, clients, cluster, cx);
        let Connections { connected, turns, .. } = &mut clients.connections;
        turns.count_resumed(connected.get(&conn).map_or(turns.full_turn(), |it| it.session.turn().spent()));
    }
    any
}

/// Gives a session that is about to end a turn out of order.
pub(super) fn take_last_turn(conn: ConnId, limit: usize, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
    let Connections { connected, turns, .. } = &mut clients.connections;
    if let Some(client) = connected.get_mut(&conn) {
        turns.begin(limit, &mut client.endpoint, client.session.turn_mut());
        work(conn, clients, cluster, cx);
    }
}

fn work(conn: ConnId, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
    if cluster.takes_requests(cx) {
        clients.serve_deferred(conn, cluster, cx);
    }
    clients.pump(conn, cluster, cx);
    // Its memory is charged with that of the other touched connections.
    clients.connections.touch(conn);
}
