//! Reports the flow of messages: from publishers through exchanges and queues to consumers.

use holdfast_machines::ids::QueueId;
use holdfast_machines::queue::Meter;
use holdfast_session::ChannelId;

use crate::admin::{ChannelPlace, MessagePaths, PathDeliveries, PathEnd, Rate};
use crate::clients::connections::kafka_client_stats::RecordCounts;
use crate::clients::connections::non_amqp_connections::RawConnection;
use crate::clients::connections::session_state::Client;
use crate::clients::connections::traffic_stats::{DeliveryCounters, PublishCounters, QueueDeliveries};
use crate::io::ConnId;
use crate::member::Member;

/// Maximum number of paths of each kind that a member reports. The busiest come first.
const MAX_PATHS: usize = 200;

impl Member {
    pub(super) fn message_paths(&self, end: &PathEnd) -> MessagePaths {
        let mut paths = match end {
            PathEnd::Queue { vhost, name } => self.paths_of_queue(vhost, name),
            PathEnd::Exchange { vhost, name } => self.paths_of_exchange(vhost, name),
            PathEnd::Connection { conn } => self.paths_of_connection(ConnId(*conn)),
        };
        busiest(&mut paths.published, |(_, rate)| *rate);
        busiest(&mut paths.filled, |(_, rate)| *rate);
        busiest(&mut paths.routed, |(_, rate)| *rate);
        busiest(&mut paths.delivered, |(_, it)| it.delivered);
        paths
    }

    fn paths_of_queue(&self, vhost: &str, name: &str) -> MessagePaths {
        let mut paths = MessagePaths::default();
        let found = self.cluster.metadata().and_then(|meta| meta.vhost(vhost)?.queues.get(name).copied());
        let Some(queue) = found else { return paths };
        let routed = self.clients.publishers.exchanges.sources_of(queue);
        paths.routed = routed.map(|(exchange, it)| ((exchange.to_owned(), name.to_owned()), self.rate(it))).collect();
        for (conn, client) in self.clients_in(vhost) {
            for (id, channel) in &client.channels {
                let (publishes, deliveries) = channel.traffic.parts();
                let filled = publishes.and_then(|it| it.queues.iter().find(|(id, _)| **id == queue));
                let place = || place_of(conn, *id, client);
                paths.filled.extend(filled.map(|(_, it)| ((place(), name.to_owned()), self.rate(it))));
                let delivered = deliveries.and_then(|it| it.queues.iter().find(|(id, _)| **id == queue));
                paths.delivered.extend(delivered.map(|(_, it)| ((place(), name.to_owned()), self.deliveries(it))));
            }
        }
        for raw in self.kafka_clients_in(vhost) {
            if let Some((_, counts)) = raw.stats.partitions.iter().find(|(id, _)| **id == queue) {
                paths.filled.extend(self.produced(counts).map(|it| ((place_of_kafka(raw), name.to_owned()), it)));
                paths.delivered.extend(self.fetched(counts).map(|it| ((place_of_kafka(raw), name.to_owned()), it)));
            }
        }
        paths
    }

    fn paths_of_exchange(&self, vhost: &str, name: &str) -> MessagePaths {
        let mut paths = MessagePaths::default();
        let routed = self.clients.publishers.exchanges.sources().filter(|(_, exchange, _)| *exchange == name);
        paths.routed = routed
            .filter_map(|(queue, _, it)| Some(((name.to_owned(), self.queue_name(queue, vhost)?), self.rate(it))))
            .collect();
        for (conn, client) in self.clients_in(vhost) {
            for (id, channel) in &client.channels {
                let publishes = channel.traffic.parts().0;
                let published = publishes.and_then(|it| it.exchanges.iter().find(|(exchange, _)| ***exchange == *name));
                let place = || place_of(conn, *id, client);
                paths.published.extend(published.map(|(_, it)| ((place(), name.to_owned()), self.rate(it))));
            }
        }
        // The exchange of a super stream stands for its topic.
        let is_topic = self.cluster.metadata().is_some_and(|meta| meta.is_super_stream(vhost, name));
        for raw in self.kafka_clients_in(vhost).filter(|_| is_topic) {
            if let Some((_, counts)) = raw.stats.topics.iter().find(|(topic, _)| ***topic == *name) {
                paths.published.extend(self.produced(counts).map(|it| ((place_of_kafka(raw), name.to_owned()), it)));
                paths.delivered.extend(self.fetched(counts).map(|it| ((place_of_kafka(raw), name.to_owned()), it)));
            }
        }
        paths
    }

    fn paths_of_connection(&self, wanted: ConnId) -> MessagePaths {
        let mut paths = MessagePaths::default();
        if let Some(raw) = self.clients.connections.raw.get(wanted) {
            for (topic, counts) in raw.stats.topics.iter() {
                paths.published.extend(self.produced(counts).map(|it| ((place_of_kafka(raw), topic.to_string()), it)));
                paths.delivered.extend(self.fetched(counts).map(|it| ((place_of_kafka(raw), topic.to_string()), it)));
            }
        }
        let Some((conn, client)) = self.clients.connections.all().find(|(conn, _)| *conn == wanted) else {
            return paths;
        };
        for (id, channel) in &client.channels {
            let place = place_of(conn, *id, client);
            let name = |queue: &QueueId| self.queue_name(*queue, &client.endpoint.vhost);
            let (publishes, deliveries) = channel.traffic.parts();
            if let Some(PublishCounters { exchanges, queues, .. }) = publishes {
                let published = exchanges.iter().map(|(exchange, it)| (exchange.to_string(), self.rate(it)));
                paths.published.extend(published.map(|(exchange, rate)| ((place.clone(), exchange), rate)));
                let filled = queues.iter().filter_map(|(queue, it)| Some((name(queue)?, self.rate(it))));
                paths.filled.extend(filled.map(|(queue, rate)| ((place.clone(), queue), rate)));
            }
            if let Some(DeliveryCounters { queues, .. }) = deliveries {
                let delivered = queues.iter().filter_map(|(queue, it)| Some((name(queue)?, self.deliveries(it))));
                paths.delivered.extend(delivered.map(|(queue, it)| ((place.clone(), queue), it)));
            }
        }
        paths
    }

    fn clients_in(&self, vhost: &str) -> impl Iterator<Item = (ConnId, &Client)> {
        self.clients
            .connections
            .all()
            .filter(move |(_, client)| client.endpoint.vhost == vhost && client.endpoint.caller.is_listed())
    }

    fn kafka_clients_in(&self, vhost: &str) -> impl Iterator<Item = &RawConnection> {
        self.clients
            .connections
            .raw
            .values()
            .filter(move |it| it.endpoint.vhost == vhost && it.endpoint.caller.is_listed())
    }

    fn produced(&self, counts: &RecordCounts) -> Option<Rate> {
        Some(self.rate(&counts.produced)).filter(|rate| rate.total > 0)
    }

    fn fetched(&self, counts: &RecordCounts) -> Option<PathDeliveries> {
        let deliveries = self.deliveries(&QueueDeliveries { delivered: counts.fetched, ..QueueDeliveries::default() });
        (deliveries.delivered.total > 0).then_some(deliveries)
    }

    /// Returns the name of a queue, unless it is deleted or in another virtual host.
    fn queue_name(&self, queue: QueueId, vhost: &str) -> Option<String> {
        self.cluster.metadata()?.queue(queue).filter(|info| info.vhost == vhost).map(|info| info.name.clone())
    }

    fn rate(&self, meter: &Meter) -> Rate {
        Rate::of(meter, self.cx.wall_ms)
    }

    fn deliveries(&self, counts: &QueueDeliveries) -> PathDeliveries {
        PathDeliveries {
            delivered: self.rate(&counts.delivered),
            redelivered: self.rate(&counts.redelivered),
            acknowledged: self.rate(&counts.acknowledged),
        }
    }
}

fn place_of(conn: ConnId, channel: ChannelId, client: &Client) -> ChannelPlace {
    let properties = client.session.client_properties();
    let own_name = properties.and_then(|it| it.get("connection_name")?.as_text().map(str::to_owned));
    ChannelPlace {
        conn: conn.0,
        channel: channel.number,
        peer: client.endpoint.peer.clone(),
        user: client.endpoint.identity.name.clone(),
        own_name: own_name.unwrap_or_default(),
    }
}

/// Kafka has no channels, and no AMQP channel with messages has the number 0.
fn place_of_kafka(raw: &RawConnection) -> ChannelPlace {
    ChannelPlace {
        conn: raw.conn.0,
        channel: 0,
        peer: raw.endpoint.peer.clone(),
        user: raw.endpoint.identity.name.clone(),
        own_name: raw.stats.client_id.clone(),
    }
}

/// Keeps the paths with the highest rates, or with the most messages if no rate is higher.
fn busiest<T>(paths: &mut Vec<T>, rate: impl Fn(&T) -> Rate) {
    paths.sort_by_key(|path| {
        let Rate { total, per_1000_s } = rate(path);
        std::cmp::Reverse((per_1000_s, total))
    });
    paths.truncate(MAX_PATHS);
}
