//! Counts the traffic of each connection, channel and exchange, for monitoring only.

use std::collections::BTreeMap;

use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::CANARY_VHOST;
use holdfast_machines::queue::{Delivery, Meter};
use holdfast_session::ChannelId;

use crate::clients::commands::min_in_sync_replicas::PublishTarget;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::top_k_counters::TopCounters;
use crate::clients::{Connections, Publishers};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::stats::{ChannelDeliveries, ChannelPublishes, Rate};

/// Deleted exchanges and queues are removed from the counts once there are this many entries, and again whenever their
/// number has doubled.
const SWEEP_MIN: usize = 256;

/// The counts of one connection.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) received_bytes: Meter,
    pub(crate) sent_bytes: Meter,
    /// Messages that all their queues have stored. Those that a full queue refuses do not count.
    pub(crate) published: Meter,
    pub(crate) delivered: Meter,
    pub(crate) acknowledged: Meter,
}

impl Endpoint {
    pub(crate) fn count_publishes(&self, messages: u64, cx: &mut Cx) {
        cx.metrics.published_by_protocol[self.counted_as] += messages;
        self.count_for_user(messages, cx);
    }

    pub(crate) fn count_deliveries(&mut self, messages: u64, cx: &mut Cx) {
        self.traffic.delivered.add(messages, cx.wall_ms);
        cx.metrics.delivered += messages;
        cx.metrics.delivered_by_protocol[self.counted_as] += messages;
        self.count_for_user(messages, cx);
    }

    fn count_for_user(&self, messages: u64, cx: &mut Cx) {
        if self.vhost != CANARY_VHOST {
            cx.user_activity.count(&self.identity.name, messages);
        }
    }
}

/// The counts of one channel. Most channels only publish or only consume, and need only one of the two parts.
#[derive(Debug, Default)]
pub(crate) struct ChannelTraffic {
    publishes: Option<Box<PublishCounters>>,
    deliveries: Option<Box<DeliveryCounters>>,
}

/// What [`ChannelPublishes`] reports, and where the messages go.
#[derive(Clone, Debug, Default)]
pub(crate) struct PublishCounters {
    pub(crate) published: Meter,
    pub(crate) confirmed: Meter,
    pub(crate) returned: Meter,
    pub(crate) dropped: Meter,
    /// Messages by the exchange to which they were published.
    pub(crate) exchanges: TopCounters<Box<str>, Meter>,
    /// Messages by the queue that they have reached. Those that a full queue refuses do not count.
    pub(crate) queues: TopCounters<QueueId, Meter>,
}

/// What [`ChannelDeliveries`] reports, and where the messages come from.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeliveryCounters {
    pub(crate) consumed_acked: Meter,
    pub(crate) consumed_unacked: Meter,
    pub(crate) got_acked: Meter,
    pub(crate) got_unacked: Meter,
    pub(crate) got_empty: Meter,
    pub(crate) redelivered: Meter,
    pub(crate) acknowledged: Meter,
    pub(crate) queues: TopCounters<QueueId, QueueDeliveries>,
}

/// The messages that a channel has received from one queue.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QueueDeliveries {
    pub(crate) delivered: Meter,
    pub(crate) redelivered: Meter,
    pub(crate) acknowledged: Meter,
}

/// The queues that cannot refuse the message. [`Publishers::count_accepted`] counts it for the others.
fn surely_stored_by(targets: &[PublishTarget]) -> impl Iterator<Item = QueueId> {
    targets.iter().filter(|target| !target.may_refuse).map(|target| target.queue)
}

impl PublishCounters {
    pub(in crate::clients) fn count(&mut self, exchange: &str, targets: &[PublishTarget], now_ms: u64) {
        self.published.add(1, now_ms);
        self.exchanges.of(|name| **name == *exchange, || exchange.into()).add(1, now_ms);
        for queue in surely_stored_by(targets) {
            self.reached(queue, now_ms);
        }
    }

    fn reached(&mut self, queue: QueueId, now_ms: u64) {
        self.queues.of(|id| *id == queue, || queue).add(1, now_ms);
    }
}

impl DeliveryCounters {
    /// The counts of the messages from one queue.
    pub(in crate::clients) fn of_queue(&mut self, queue: QueueId) -> &mut QueueDeliveries {
        self.queues.of(|id| *id == queue, || queue)
    }

    /// Counts a message from this queue. `redelivered` is 1 if it was delivered before, and 0 otherwise.
    pub(in crate::clients) fn count_from(&mut self, queue: QueueId, redelivered: u64, now_ms: u64) {
        self.redelivered.add(redelivered, now_ms);
        let counts = self.of_queue(queue);
        counts.delivered.add(1, now_ms);
        counts.redelivered.add(redelivered, now_ms);
    }
}

impl ChannelTraffic {
    /// What was published and delivered on the channel, if anything was.
    pub(crate) fn parts(&self) -> (Option<&PublishCounters>, Option<&DeliveryCounters>) {
        (self.publishes.as_deref(), self.deliveries.as_deref())
    }

    pub(crate) fn publishes(&mut self) -> &mut PublishCounters {
        self.publishes.get_or_insert_default()
    }

    pub(crate) fn deliveries(&mut self) -> &mut DeliveryCounters {
        self.deliveries.get_or_insert_default()
    }

    pub(crate) fn report(&self, now_ms: u64) -> (Option<ChannelPublishes>, Option<ChannelDeliveries>) {
        let rate = |meter: &Meter| Rate::of(meter, now_ms);
        let publishes = self.publishes.as_ref().map(|counts| ChannelPublishes {
            published: rate(&counts.published),
            confirmed: rate(&counts.confirmed),
            returned: rate(&counts.returned),
            dropped: rate(&counts.dropped),
        });
        let deliveries = self.deliveries.as_ref().map(|counts| ChannelDeliveries {
            consumed_acked: rate(&counts.consumed_acked),
            consumed_unacked: rate(&counts.consumed_unacked),
            got_acked: rate(&counts.got_acked),
            got_unacked: rate(&counts.got_unacked),
            got_empty: rate(&counts.got_empty),
            redelivered: rate(&counts.redelivered),
            acknowledged: rate(&counts.acknowledged),
        });
        (publishes, deliveries)
    }
}

impl Publishers {
    /// Counts a message that a queue has accepted although it may refuse messages.
    pub(in crate::clients) fn count_accepted(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        exchange: &str,
        queue: QueueId,
        now_ms: u64,
        connections: &mut Connections,
    ) {
        self.exchanges.reached(queue, exchange, now_ms);
        let open = connections.connected.get_mut(&conn).and_then(|client| client.channels.get_mut(&channel));
        open.into_iter().for_each(|open| open.traffic.publishes().reached(queue, now_ms));
    }
}

impl Connections {
    /// Counts the answer to a `basic.get`: a message, or `None` if the queue was empty.
    pub(in crate::clients) fn count_got(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        got: Option<&Delivery>,
        cx: &mut Cx,
    ) {
        let now_ms = cx.wall_ms;
        let Some(client) = self.connected.get_mut(&conn) else { return };
        let Some(open) = client.channels.get_mut(&channel) else { return };
        let (all, counts) = (&mut cx.metrics.deliveries, open.traffic.deliveries());
        let (of_all, count) = match got {
            None => (&mut all.got_empty, &mut counts.got_empty),
            Some(_) if client.session.gets_without_ack(channel) => (&mut all.got_unacked, &mut counts.got_unacked),
            Some(_) => (&mut all.got_acked, &mut counts.got_acked),
        };
        *of_all += 1;
        count.add(1, now_ms);
        if let Some(delivery) = got {
            let is_again = u64::from(delivery.redelivered());
            all.redelivered += is_again;
            counts.count_from(delivery.queue, is_again, now_ms);
            client.endpoint.count_deliveries(1, cx);
        }
    }
}

/// The messages that clients of this member have published to one exchange.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ExchangeTraffic {
    pub(crate) published: Meter,
    /// Each message counts once for each of its queues.
    pub(crate) routed: Meter,
}

/// By virtual host and name.
#[derive(Debug, Default)]
pub(crate) struct ExchangeCounters {
    of: BTreeMap<String, BTreeMap<String, ExchangeTraffic>>,
    /// The messages that have reached each queue, by their exchanges.
    into: BTreeMap<QueueId, TopCounters<Box<str>, Meter>>,
    /// Number of entries in both maps.
    count: usize,
    sweep_at: usize,
}

impl ExchangeCounters {
    pub(crate) fn count(&mut self, vhost: &str, name: &str, targets: &[PublishTarget], cluster: &Cluster, now_ms: u64) {
        let known = self.of.get_mut(vhost).and_then(|exchanges| exchanges.get_mut(name));
        let traffic = match known {
            Some(traffic) => traffic,
            None => {
                self.count += 1;
                self.of.entry(vhost.to_owned()).or_default().entry(name.to_owned()).or_default()
            }
        };
        traffic.published.add(1, now_ms);
        traffic.routed.add(targets.len() as u64, now_ms);
        for queue in surely_stored_by(targets) {
            self.reached(queue, name, now_ms);
        }
        if self.count > self.sweep_at.max(SWEEP_MIN) {
            self.sweep(cluster);
        }
    }

    fn reached(&mut self, queue: QueueId, exchange: &str, now_ms: u64) {
        let sources = self.into.entry(queue).or_insert_with(|| {
            self.count += 1;
            TopCounters::default()
        });
        sources.of(|name| **name == *exchange, || exchange.into()).add(1, now_ms);
    }

    fn sweep(&mut self, cluster: &Cluster) {
        let Some(meta) = cluster.metadata() else { return };
        for (vhost, exchanges) in &mut self.of {
            let there = meta.vhost(vhost);
            exchanges.retain(|name, _| there.is_some_and(|there| there.exchanges.contains_key(name)));
        }
        self.of.retain(|_, exchanges| !exchanges.is_empty());
        self.into.retain(|queue, _| meta.queue(*queue).is_some());
        self.count = self.into.len() + self.of.values().map(BTreeMap::len).sum::<usize>();
        self.sweep_at = 2 * self.count;
    }

    /// The messages that have reached a queue, by their exchanges.
    pub(crate) fn sources_of(&self, queue: QueueId) -> impl Iterator<Item = (&str, &Meter)> {
        self.into.get(&queue).into_iter().flat_map(TopCounters::iter).map(|(exchange, meter)| (&**exchange, meter))
    }

    /// All queues that have got messages, with the exchange and the number of these messages.
    pub(crate) fn sources(&self) -> impl Iterator<Item = (QueueId, &str, &Meter)> {
        let sources = self.into.iter().flat_map(|(queue, sources)| sources.iter().map(move |source| (queue, source)));
        sources.map(|(queue, (exchange, meter))| (*queue, &**exchange, meter))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (&str, &str, &ExchangeTraffic)> {
        self.of.iter().flat_map(|(vhost, all)| all.iter().map(move |(name, it)| (vhost.as_str(), name.as_str(), it)))
    }
}
