//! Sizes the credit of a queue's consumers by their quota of bytes read.
//!
//! Messages that the quota holds back stay ready in the queue, so other consumers can get them, and no timeout runs.

use holdfast_machines::ids::ConsumerId;
use holdfast_machines::queue::QueueCommand;

use super::Consumer;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::quotas::reads::{ReadQuotas, Reader};
use crate::clients::{Commands, Connections, Streams};
use crate::cluster::Cluster;

/// A consumer's credit is at most this part of one second's quota. It may be used long after it was given.
const CREDIT_PART: u64 = 10;

impl Consumer {
    /// What its next message is expected to have. It is 0 before the first.
    pub(in crate::clients) fn message_bytes(&self) -> u64 {
        self.mean_bytes.max(self.last_bytes.into())
    }

    fn window_under(&self, bytes_per_second: u64) -> u64 {
        (bytes_per_second / CREDIT_PART).checked_div(self.message_bytes()).unwrap_or(0).max(1)
    }

    fn credit_left(&self) -> u64 {
        self.credit_to.saturating_sub(self.last)
    }

    /// Lowers new credit to what the quota allows. With `None`, a delivery or the consumer's turn makes it ask again.
    pub(super) fn credit_within_quota(
        &self,
        id: ConsumerId,
        wanted: u64,
        endpoint: &Endpoint,
        reads: &mut ReadQuotas,
    ) -> Option<u64> {
        let reader = Reader::QueueConsumer(id);
        let Some(limit) = reads.limit_of(reader, endpoint) else { return Some(wanted) };
        if self.credit_left() > self.window_under(limit) / 2 {
            return None;
        }
        self.take_allowance(id, self.credit_to.max(self.last), wanted, endpoint, reads)
    }

    /// The same for a drain, which replaces the consumer's credit. The reader of a stream asks the quota itself.
    pub(super) fn drain_within_quota(
        &self,
        id: ConsumerId,
        endpoint: &Endpoint,
        reads: &mut ReadQuotas,
    ) -> Option<u64> {
        let wanted = self.last + self.window();
        if self.credit_to == u64::MAX || wanted == self.last {
            return Some(wanted);
        }
        self.take_allowance(id, self.last, wanted, endpoint, reads)
    }

    /// Returns the last of the deliveries behind `after` that the quota allows.
    fn take_allowance(
        &self,
        id: ConsumerId,
        after: u64,
        wanted: u64,
        endpoint: &Endpoint,
        reads: &mut ReadQuotas,
    ) -> Option<u64> {
        let (reader, size) = (Reader::QueueConsumer(id), self.message_bytes());
        let Some(limit) = reads.limit_of(reader, endpoint) else { return Some(wanted) };
        let bytes @ 1.. = reads.allowance(reader, endpoint, size) else { return None };
        let up_to = wanted.min(self.last + self.window_under(limit)).min(after + bytes.div_ceil(size.max(1)));
        reads.expect(reader, endpoint, up_to.saturating_sub(after) * size);
        Some(up_to)
    }
}

/// Takes back the credit that consumers have got before their present quota applied.
pub(in crate::clients) fn revoke_stale_credit(
    connections: &mut Connections,
    streams: &Streams,
    commands: &mut Commands,
    cluster: &mut Cluster,
) {
    let mut stale = Vec::new();
    for (_, client) in connections.all() {
        for (channel, open) in client.channels.iter().filter(|(_, open)| !open.closing) {
            for (number, consumer) in &open.consumers {
                let id = client.consumer_id(*channel, *number);
                let limit = connections.reads.limit_of(Reader::QueueConsumer(id), &client.endpoint);
                let has_too_much =
                    limit.is_some_and(|it| it == 0 || consumer.credit_left() > consumer.window_under(it));
                stale.extend((has_too_much && !consumer.is_draining() && !streams.has(&id)).then_some(id));
            }
        }
    }
    for id in stale {
        let Some(consumer) = connections.consumer_mut(&id, cluster) else { continue };
        consumer.credit_to = consumer.last;
        consumer.grant.iter_mut().for_each(|grant| grant.was_lowered = true);
        commands.notify(
            consumer.group,
            QueueCommand::Credit { queue: consumer.queue, consumer: id, up_to: 0 },
            cluster,
        );
        ask_for_credit(id, connections);
    }
}

/// Makes the present round see whether the consumer can get more credit.
pub(in crate::clients) fn ask_for_credit(id: ConsumerId, connections: &mut Connections) {
    let (conn, _) = super::place_of(&id);
    if let Some(client) = connections.connected.get_mut(&conn) {
        client.wants_credit = true;
        connections.touch(conn);
    }
}
