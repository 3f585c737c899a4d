//! Adds message flow stats to the details of exchanges, queues and channels, as RabbitMQ does: where their messages
//! come from and go to.

use std::collections::BTreeMap;

use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{ChannelPlace, MessagePaths, PathDeliveries, PathEnd, Rate};
use serde_json::{Value as Json, json};

use crate::Management;
use crate::clients::connections::{channel_details, extend};
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::node_names::NodeNames;
use crate::responses::pagination::{QueryParams, flag};
use crate::topology::queues::rates_json;

/// The [`MessagePaths`] of all members together. Each entry with a channel begins with the name of its member.
#[derive(Default)]
pub(crate) struct Paths {
    names: NodeNames,
    published: Vec<(String, ChannelPlace, String, Rate)>,
    filled: Vec<(String, ChannelPlace, String, Rate)>,
    /// By exchange and queue.
    routed: BTreeMap<(String, String), Rate>,
    delivered: Vec<(String, ChannelPlace, String, PathDeliveries)>,
}

impl Management {
    /// Asks all members what their clients have published and received through `end`: a queue, an exchange, or a
    /// connection. Returns `None` if the query needs none of these `fields`. Users without the tag `monitoring` get
    /// only their own channels.
    pub(crate) async fn paths(
        &self,
        caller: &Caller,
        query: &QueryParams,
        fields: &[&str],
        end: PathEnd,
    ) -> Result<Option<Paths>, Refusal> {
        let is_wanted =
            |columns: &String| columns.split(',').any(|column| fields.iter().any(|it| column.starts_with(it)));
        if flag(query, "disable_stats") || !query.get("columns").is_none_or(is_wanted) {
            return Ok(None);
        }
        let reports = self.ask(manage::Paths { end }).await?;
        let mut all = Paths { names: caller.node_names(), ..Paths::default() };
        let sees = |place: &ChannelPlace| caller.is_monitor() || place.user == caller.identity.name;
        for (member, MessagePaths { published, filled, routed, delivered }) in reports {
            let with_member = |((place, name), counts)| (member.clone(), place, name, counts);
            all.published.extend(published.into_iter().filter(|((place, _), _)| sees(place)).map(with_member));
            all.filled.extend(filled.into_iter().filter(|((place, _), _)| sees(place)).map(with_member));
            let with_member = |((place, name), counts)| (member.clone(), place, name, counts);
            all.delivered.extend(delivered.into_iter().filter(|((place, _), _)| sees(place)).map(with_member));
            for (ends, rate) in routed {
                let sum = all.routed.entry(ends).or_default();
                *sum = *sum + rate;
            }
        }
        Ok(Some(all))
    }
}

fn published(rate: Rate) -> Json {
    rates_json([("publish", rate)])
}

fn delivered(counts: PathDeliveries) -> Json {
    rates_json([("deliver_get", counts.delivered), ("redeliver", counts.redelivered), ("ack", counts.acknowledged)])
}

fn named(vhost: &str, name: &str) -> Json {
    json!({ "name": name, "vhost": vhost })
}

impl Paths {
    /// Adds to the details of a queue which exchanges and channels fill it, and which channels empty it. RabbitMQ has
    /// no `publishers`.
    pub(crate) fn add_to_queue(&self, queue: &mut Json) {
        let vhost = queue["vhost"].as_str().unwrap_or_default();
        let incoming = self
            .routed
            .iter()
            .map(|((exchange, _), rate)| json!({ "stats": published(*rate), "exchange": named(vhost, exchange) }));
        let publishers = self.filled.iter().map(|(member, place, _, rate)| {
            json!({ "stats": published(*rate), "channel_details": channel_details(member, place, self.names) })
        });
        let deliveries = self.delivered.iter().map(|(member, place, _, counts)| {
            json!({ "stats": delivered(*counts), "channel_details": channel_details(member, place, self.names) })
        });
        let lists: Json = json!({
            "incoming": incoming.collect::<Vec<_>>(),
            "publishers": publishers.collect::<Vec<_>>(),
            "deliveries": deliveries.collect::<Vec<_>>(),
        });
        extend(queue, lists);
    }

    /// Adds to the details of an exchange which channels publish to it, and which queues get the messages.
    pub(crate) fn add_to_exchange(&self, exchange: &mut Json) {
        let vhost = exchange["vhost"].as_str().unwrap_or_default();
        let incoming = self.published.iter().map(|(member, place, _, rate)| {
            json!({ "stats": published(*rate), "channel_details": channel_details(member, place, self.names) })
        });
        let outgoing = self
            .routed
            .iter()
            .map(|((_, queue), rate)| json!({ "stats": published(*rate), "queue": named(vhost, queue) }));
        let lists = json!({ "incoming": incoming.collect::<Vec<_>>(), "outgoing": outgoing.collect::<Vec<_>>() });
        extend(exchange, lists);
    }

    /// Adds to the details of a topic which clients produce to it, and which fetch from it.
    pub(crate) fn add_to_topic(&self, topic: &mut Json) {
        let client = |member, place, stats| json!({ "stats": stats, "channel_details": channel_details(member, place, self.names) });
        let producers = self.published.iter().chain(&self.filled);
        topic["publishers"] =
            producers.map(|(member, place, _, rate)| client(member, place, published(*rate))).collect();
        topic["deliveries"] =
            self.delivered.iter().map(|(member, place, _, counts)| client(member, place, delivered(*counts))).collect();
    }

    /// Adds to the details of a Kafka connection to which topics it produces, and from which it fetches.
    pub(crate) fn add_to_kafka_connection(&self, member: &str, connection: &mut Json) {
        let produces = self.published.iter().filter(|(of, ..)| of == member);
        connection["produces"] =
            produces.map(|(_, _, topic, rate)| json!({ "topic": topic, "stats": published(*rate) })).collect();
        let fetches = self.delivered.iter().filter(|(of, ..)| of == member);
        connection["fetches"] =
            fetches.map(|(_, _, topic, counts)| json!({ "topic": topic, "stats": delivered(*counts) })).collect();
    }

    /// Adds to the details of a channel to which exchanges it publishes, which queues get its messages, and from which
    /// queues it gets messages. RabbitMQ has no `fills`.
    pub(crate) fn add_to_channel(&self, member: &str, conn: u64, number: u16, channel: &mut Json) {
        let vhost = channel["vhost"].as_str().unwrap_or_default();
        let is_its = |of: &str, place: &ChannelPlace| (of, place.conn, place.channel) == (member, conn, number);
        let publishes = self
            .published
            .iter()
            .filter(|(of, place, ..)| is_its(of, place))
            .map(|(_, _, name, rate)| json!({ "stats": published(*rate), "exchange": named(vhost, name) }));
        let fills = self
            .filled
            .iter()
            .filter(|(of, place, ..)| is_its(of, place))
            .map(|(_, _, name, rate)| json!({ "stats": published(*rate), "queue": named(vhost, name) }));
        let deliveries = self.delivered.iter().filter(|(of, place, ..)| is_its(of, place));
        let deliveries =
            deliveries.map(|(_, _, name, counts)| json!({ "stats": delivered(*counts), "queue": named(vhost, name) }));
        let lists = json!({
            "publishes": publishes.collect::<Vec<_>>(),
            "fills": fills.collect::<Vec<_>>(),
            "deliveries": deliveries.collect::<Vec<_>>(),
        });
        extend(channel, lists);
    }
}
