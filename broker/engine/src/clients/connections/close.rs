//! Closes a client connection or one of its channels. Also tracks which queues a channel gets messages from, so that
//! they can be notified when it closes.

use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_session::{ChannelId, Publish, Refusal};

use crate::clients::Connections;
use crate::clients::connections::external_or_internal::Caller;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;

/// Below twice this many entries, [`Channel::queues`] is not searched for deleted queues.
const MIN_FORGOTTEN: usize = 32;

impl Connections {
    /// Records that the channel gets messages from this queue. A client may use a new queue for each request, so
    /// deleted queues are removed whenever the list has doubled.
    pub(crate) fn record_source_queue(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        queue: QueueId,
        group: RaftGroupId,
        cluster: &Cluster,
    ) {
        let open = self.connected.get_mut(&conn).and_then(|client| client.channels.get_mut(&channel));
        let Some(open) = open else { return };
        open.queues.insert(queue, group);
        if open.queues.len() < 2 * open.queues_left.max(MIN_FORGOTTEN) {
            return;
        }
        let mut queues = std::mem::take(&mut open.queues);
        if let Some(meta) = cluster.metadata() {
            queues.retain(|queue, _| meta.queue(*queue).is_some());
        }
        let open = self.connected.get_mut(&conn).and_then(|client| client.channels.get_mut(&channel));
        if let Some(open) = open {
            (open.queues_left, open.queues) = (queues.len(), queues);
        }
    }

    /// Closes a client's connection, at the broker's initiative.
    pub(crate) fn close_client(&mut self, conn: ConnId, text: &str, cx: &Cx) {
        self.raw.close(conn, text);
        let now = cx.now.0;
        if let Some(client) = self.connected.get_mut(&conn) {
            client.closed_by_broker |= client.session.is_open();
            client.session.close(Refusal::new(ReplyCode::ConnectionForced, text), now);
            self.touch(conn);
        }
    }

    /// Closes all connections except those of the member itself, such as the console's, and of its links.
    pub(crate) fn close_network_clients(&mut self, text: &str, cx: &Cx) {
        let of_network = self.endpoints().filter(|(_, endpoint)| matches!(endpoint.caller, Caller::Network));
        for conn in of_network.map(|(conn, _)| conn).collect::<Vec<_>>() {
            self.close_client(conn, text, cx);
        }
    }

    /// Closes such a connection instead of handling its bytes, which only tell its protocol. Returns false for other
    /// connections, and for one that is closing already.
    pub(crate) fn refuse_network_client(&mut self, conn: ConnId, bytes: &[u8], text: &str, cx: &Cx) -> bool {
        if !self.endpoint(conn).is_some_and(|endpoint| matches!(endpoint.caller, Caller::Network)) {
            return false;
        }
        match self.connected.get_mut(&conn) {
            Some(client) if client.ended => return false,
            Some(client) => client.detect_protocol(bytes, cx),
            None => {}
        }
        self.close_client(conn, text, cx);
        true
    }

    /// Closes all connections, because exchanges that are not durable were dropped. The clients may have used them.
    pub(crate) fn transient_exchanges_dropped(&mut self, cx: &Cx) {
        let open = self.connected.iter().filter(|(_, client)| client.session.is_open());
        let conns: Vec<ConnId> = open.map(|(conn, _)| *conn).collect();
        let text = "all other members were restarted: exchanges that are not durable are gone, declare them again";
        for conn in conns {
            self.close_client(conn, text, cx);
        }
    }

    /// Ends a channel because a publish has failed. Later requests of the channel are dropped.
    pub(crate) fn fail_publish(&mut self, conn: ConnId, publish: &Publish, refusal: Refusal, cx: &Cx) {
        let now = cx.now.0;
        if let Some(client) = self.connected.get_mut(&conn) {
            let channel = publish.channel;
            self.audit.publish_refused(&client.endpoint, &publish.exchange, &refusal, cx);
            if publish.confirm && client.session.needs().individual_results {
                if let Some(open) = client.channels.get_mut(&channel) {
                    open.publishes.begin(0);
                }
                client.session.refuse_publish(channel, publish.seq, refusal);
                return self.touch(conn);
            }
            client.session.fail_publish(channel, publish.seq, refusal, now);
            client.wait_queue.drop_requests_of(channel);
            client.held.retain(|request| !request.is_of(channel));
            self.touch(conn);
        }
    }

    pub(crate) fn queues_read(&self) -> usize {
        self.connected.values().flat_map(|client| client.channels.values()).map(|open| open.queues.len()).sum()
    }
}
