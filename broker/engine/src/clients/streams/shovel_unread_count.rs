//! Gives an upper bound on how many of a stream's messages a shovel or federation link has yet to read.
//!
//! The link is told this number as the stream's length. It is the link's backlog, and what `src-delete-after:
//! queue-length` waits for.

use crate::clients::{Connections, Streams};
use crate::cluster::Cluster;
use crate::io::ConnId;
use crate::peer_protocol::stream_reads::Isolation;

impl Streams {
    /// At most so many messages are still to be delivered to this client. `None` unless it is a link that reads this
    /// stream now.
    pub(in crate::clients) fn unread_by_link(
        &self,
        conn: ConnId,
        stream: &str,
        connections: &Connections,
        cluster: &Cluster,
    ) -> Option<u64> {
        let client = connections.connected.get(&conn).filter(|client| client.forwarder.is_some())?;
        let queue = *cluster.metadata()?.vhost(&client.endpoint.vhost)?.queues.get(stream)?;
        let readers = client.channels.keys().flat_map(|channel| self.readers_of(conn, *channel, connections));
        let reader = readers.filter_map(|id| self.readers.get(&id)).find(|it| it.stream.queue == queue)?;
        let requeued = reader.named.as_ref()?.next_requeued();
        let next = requeued.map_or(reader.moving_cursor()?.next, |attempt| attempt.offset);
        // What lies behind an open transaction is still to come.
        Some(self.source.watched.get(&reader.stream)?.end.at(Isolation::Uncommitted).saturating_sub(next))
    }
}
