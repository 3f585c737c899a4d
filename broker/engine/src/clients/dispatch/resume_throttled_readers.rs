//! Periodically resumes the readers that a quota of bytes read has throttled.

use crate::clients::Clients;
use crate::clients::consumers::credit_under_quota::{ask_for_credit, revoke_stale_credit};
use crate::clients::consumers::link_credit::continue_drain;
use crate::clients::consumers::place_of;
use crate::clients::quotas::reads::Reader;
use crate::cluster::Cluster;
use crate::cx::Cx;

pub(super) fn tick_read_quotas(clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
    let Clients { connections, commands, streams, .. } = clients;
    if !connections.reads.is_in_use() {
        return;
    }
    let (sessions, raw) = (&connections.connected, &connections.raw);
    let exists = |reader: Reader| match reader {
        Reader::QueueConsumer(id) | Reader::StreamConsumer(id) => {
            let (conn, channel) = place_of(&id);
            let open = sessions.get(&conn).and_then(|client| client.channels.get(&channel));
            open.is_some_and(|open| open.consumers.contains_key(&id.number))
        }
        Reader::Gets(conn) => sessions.get(&conn).is_some(),
        Reader::KafkaFetches(conn) => raw.get(conn).is_some(),
    };
    for reader in connections.reads.tick(exists, cluster, cx) {
        match reader {
            Reader::QueueConsumer(id) => {
                ask_for_credit(id, connections);
                continue_drain(id, connections, commands, cluster);
            }
            Reader::StreamConsumer(id) => streams.wake_reader(id),
            Reader::Gets(conn) => connections.touch(conn),
            Reader::KafkaFetches(conn) => streams.wake_connection(conn),
        }
    }
    if connections.reads.take_stale_credit() {
        revoke_stale_credit(connections, streams, commands, cluster);
    }
}
