//! Sends the clients of an isolated member to other members. [`crate::cluster::isolation`] decides when.
//!
//! Many clients take any error in the middle of their login for a wrong password, and never retry. A new client is
//! therefore refused at its first bytes, and its login does not begin while it might have to be interrupted.

use crate::cluster::isolation::{self, Contact, ISOLATED};
use crate::io::ConnId;
use crate::member::Member;

pub(super) fn tick(Member { clients, cluster, cx, .. }: &mut Member) {
    if isolation::tick(cluster, cx) {
        clients.connections.close_network_clients(ISOLATED, cx);
    }
    clients.logins.admission.set_paused(cluster.isolation.contact() == Contact::Doubtful);
}

/// Returns true if the client is refused, and its bytes are to be dropped.
pub(super) fn refuses(member: &mut Member, conn: ConnId, bytes: &[u8]) -> bool {
    member.cluster.isolation.contact() == Contact::Lost
        && member.clients.connections.refuse_network_client(conn, bytes, ISOLATED, &member.cx)
}
