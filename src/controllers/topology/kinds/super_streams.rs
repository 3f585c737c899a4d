//! Defines how a super stream (a partitioned stream) is declared in the broker, compared with the spec, and deleted.
//!
//! Its exchange, partitions and bindings are declared one by one, so that it can grow, and a missing one is recreated.
//!
//! It adopts a topic that a Kafka client has created, whose streams have other names.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{
    BrokerObject, Comparison, Deletion, Feature, Inputs, InvalidSpec, Key, Listed, Listing, Request, Routes,
    management_request::path,
    queues::{MAX_PARTITIONS, TYPE, counts_path, deletion_if_empty, kafka_topic_of, type_of},
};
use crate::api::v1alpha1::topology::{BindingSpec, DestinationType, Ownership, SuperStreamSpec, Table};

const ORDER: &str = "x-stream-partition-order";

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Layout {
    /// The streams are named `NAME-KEY`.
    RabbitMq,
    /// The streams are named `NAME#NUMBER`, and keys are hashed as by Kafka's Java client.
    Kafka,
}

impl Layout {
    fn kafka_if(is_topic: bool) -> Self {
        if is_topic { Self::Kafka } else { Self::RabbitMq }
    }
}

struct Partition {
    routing_key: String,
    stream: String,
}

/// Settings without the differences that brokers remove: quotes, spaces and letter case.
fn normal(config: &Value) -> BTreeSet<String> {
    let settings = config.as_object().into_iter().flatten();
    settings.map(|(key, value)| format!("{key}={}", value.to_string().replace(['"', ' '], "").to_lowercase())).collect()
}

/// The super stream and the partition's number, if a listed binding makes the stream `NAME-NUMBER` that partition.
pub(super) fn numbered_partition_of(binding: &Value) -> Option<(&str, i32)> {
    let (name, number) = binding["destination"].as_str()?.rsplit_once('-')?;
    let number = number.parse().ok().filter(|number| (0..MAX_PARTITIONS).contains(number))?;
    let is_own = matches!(binding["source"].as_str()?.strip_prefix(name), Some("" | ".by-key"));
    (is_own && binding["destination_type"] == "queue" && binding["arguments"][ORDER] == number)
        .then_some((name, number))
}

impl SuperStreamSpec {
    fn all_partitions(&self, layout: Layout) -> Vec<Partition> {
        let keys = match self.routing_keys.is_empty() {
            true => (0..self.partitions).map(|number| number.to_string()).collect(),
            false => self.routing_keys.clone(),
        };
        let separator = if layout == Layout::Kafka { '#' } else { '-' };
        let partition = |key| Partition { stream: format!("{}{separator}{key}", self.name), routing_key: key };
        keys.into_iter().map(partition).collect()
    }

    /// The listed streams that a Kafka client has created for this topic, by name.
    pub(super) fn kafka_streams(&self, listed: &Listed) -> BTreeMap<String, Value> {
        let prefix = format!("{}#", self.name);
        let keys = listed.keys_in(Listing::Queues, &self.vhost).filter(|key| key.name().starts_with(&prefix));
        let rows = keys.filter_map(|key| Some((key.name().to_owned(), listed.row(key)?)));
        rows.filter(|(_, row)| kafka_topic_of(row) == Some(&self.name)).collect()
    }

    fn stream(&self, name: &str, listed: &Listed) -> Option<Value> {
        listed.row(&Key::of_queue(&self.vhost, name)).filter(|row| type_of(row) == "stream")
    }

    /// The streams that clients see as its partitions.
    pub(super) fn bound_streams(&self, listed: &Listed) -> BTreeSet<String> {
        let keys = listed.keys_in(Listing::Bindings, &self.vhost).filter(|key| key.name() == self.name);
        let rows = keys.filter_map(|key| listed.row(key));
        let numbered = rows.filter(|row| row["destination_type"] == "queue" && !row["arguments"][ORDER].is_null());
        let names = numbered.filter_map(|row| Some(row["destination"].as_str()?.to_owned()));
        names.filter(|name| self.stream(name, listed).is_some()).collect()
    }

    /// Kafka clients see a plain stream as a topic, but only until a super stream has its name.
    pub(super) fn hidden_stream(&self, listed: &Listed) -> Option<String> {
        self.stream(&self.name, listed).filter(|_| listed.row(&self.key("")).is_none())?;
        Some(format!(
            "stream {:?} exists, and a topic or super stream of its name would hide it from Kafka clients: describe \
             it with a Queue of the type stream, or choose another name",
            self.name
        ))
    }

    /// Without `config`, only a partition that is being added gets settings: those of the others, as in Kafka.
    fn config_requests(&self, partitions: &[Partition], listed: &Listed) -> Vec<Request> {
        let config_of = |stream: &str| self.stream(stream, listed).unwrap_or_default()["topic_config"].clone();
        let bound = self.bound_streams(listed);
        let request = |Partition { stream, .. }: &Partition| {
            let present = normal(&config_of(stream));
            let wanted = match &self.config {
                Some(config) => json!(config),
                None if bound.contains(stream) || !present.is_empty() => return None,
                None => config_of(bound.first()?),
            };
            let at = path(&["holdfast", "streams", &self.vhost, stream, "config"]);
            (present != normal(&wanted)).then(|| Request::put(at, wanted))
        };
        partitions.iter().filter_map(request).collect()
    }

    /// The name and declaration of each exchange, as the cluster makes them for a super stream.
    fn exchanges(&self, layout: Layout) -> Vec<(String, Value)> {
        let direct = json!({ "type": "direct", "durable": true, "arguments": { "x-super-stream": true } });
        let mut hashing = json!({ "type": "x-modulus-hash", "durable": true });
        if layout == Layout::Kafka {
            hashing["arguments"] = json!({ "hash": "murmur2" });
        }
        let by_key = (format!("{}.by-key", self.name), hashing);
        [(self.name.clone(), direct)].into_iter().chain(self.routing_keys.is_empty().then_some(by_key)).collect()
    }

    fn binding(&self, exchange: &str, number: usize, partition: &Partition) -> BindingSpec {
        BindingSpec {
            ownership: Ownership::default(),
            vhost: self.vhost.clone(),
            source: exchange.to_owned(),
            destination: partition.stream.clone(),
            destination_type: DestinationType::Queue,
            routing_key: partition.routing_key.clone(),
            arguments: Table::from_iter([(ORDER.to_owned(), json!(number))]),
        }
    }

    pub(super) fn parts_in(&self, layout: Layout) -> Vec<Key> {
        let exchanges =
            self.exchanges(layout).into_iter().map(|(name, _)| Key::new(Listing::Exchanges, &self.vhost, &[&name]));
        exchanges.chain(self.all_partitions(layout).iter().map(|it| Key::of_queue(&self.vhost, &it.stream))).collect()
    }

    pub(super) fn compare_in(&self, layout: Layout, listed: &Listed) -> Comparison {
        let arguments = match (self.kafka_streams(listed).into_values().next(), layout) {
            (Some(first), _) => first["arguments"].clone(),
            (None, Layout::Kafka) => json!({ TYPE: "stream", "x-kafka-topic": self.name }),
            (None, Layout::RabbitMq) => json!({ TYPE: "stream" }),
        };
        let (partitions, exchanges) = (self.all_partitions(layout), self.exchanges(layout));
        let stream = json!({ "durable": true, "arguments": arguments });
        let streams = partitions.iter().map(|it| (Listing::Queues, "queues", &it.stream, &stream));
        let parts = streams.chain(exchanges.iter().map(|(name, body)| (Listing::Exchanges, "exchanges", name, body)));
        let (mut requests, mut missing) = (Vec::new(), Vec::new());
        for (listing, route, name, body) in parts {
            let key = Key::new(listing, &self.vhost, &[name]);
            let typed = |it: &Value| json!({ "type": it.get("type").cloned().unwrap_or_else(|| type_of(it)) });
            match listed.row(&key).map(|row| Comparison::of_immutable(&key, &typed(&row), &typed(body))) {
                Some(Comparison::Same) => {}
                Some(other) => return other,
                None => {
                    missing.push(route);
                    requests.push(Request::put(path(&[route, &self.vhost, name]), body.clone()));
                }
            }
        }
        let is_new = requests.len() == partitions.len() + exchanges.len();
        for request in self.config_requests(&partitions, listed) {
            missing.push("config");
            requests.push(request);
        }
        for (exchange, _) in &exchanges {
            let bindings = partitions.iter().enumerate().map(|(number, it)| self.binding(exchange, number, it));
            for request in bindings.filter_map(|binding| binding.declaration(listed)) {
                missing.push("bindings");
                requests.push(request);
            }
        }
        missing.dedup();
        if is_new { Comparison::Missing(requests) } else { Comparison::of_differences(missing, requests) }
    }

    pub(super) fn deletion_in(&self, layout: Layout, found: &Value) -> Deletion {
        let rows = found.as_array().into_iter().flatten();
        let names: BTreeSet<String> = self.all_partitions(layout).into_iter().map(|it| it.stream).collect();
        let name_of = |row: &Value| row["name"].as_str().unwrap_or_default().to_owned();
        let streams = rows.filter(|row| row["type"] == "stream" && names.contains(&name_of(row)));
        let exchanges = self.exchanges(layout).into_iter().map(|(name, _)| ("exchanges", name));
        let parts = exchanges.chain(streams.clone().map(|row| ("queues", name_of(row))));
        let requests = parts.map(|(route, name)| Request::delete(path(&[route, &self.vhost, &name]))).collect();
        deletion_if_empty(streams.filter(|_| self.delete_if_empty), requests)
    }
}

impl BrokerObject for SuperStreamSpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn key(&self, _: &str) -> Key {
        Key::new(Listing::Exchanges, &self.vhost, &[&self.name])
    }

    fn feature(&self) -> Option<Feature> {
        Some(Feature::Streams)
    }

    fn unsupported_field(&self, machine_version: u32) -> Option<&'static str> {
        (self.config.is_some() && machine_version < 10).then_some("config")
    }

    fn is_partitioned(&self) -> bool {
        true
    }

    fn keeps_messages(&self) -> bool {
        self.delete_if_empty
    }

    fn parts(&self, routes: &Routes) -> Vec<Key> {
        let layout = Layout::kafka_if(routes.is_kafka_topic(&self.name));
        self.parts_in(layout)
    }

    fn undescribed_parts(&self, listed: &Listed) -> Option<String> {
        let (name, of_kafka, mut all) = (&self.name, self.kafka_streams(listed), self.bound_streams(listed));
        if let Some(real) = of_kafka.keys().next() {
            if let Some(second) = all.iter().find(|stream| !of_kafka.contains_key(*stream)) {
                return Some(format!(
                    "topic {name:?} has two sets of partitions, such as {real:?} and {second:?}, and neither is \
                     deleted. Kafka consumers miss messages of the second set: unbind its streams from the exchanges \
                     {name:?} and \"{name}.by-key\", and delete them once you have read their messages"
                ));
            }
            if !self.routing_keys.is_empty() {
                return Some(format!(
                    "a Kafka client has created topic {name:?}, so its partitions have numbers: replace this object \
                     with one without routingKeys"
                ));
            }
        }
        let described = self.all_partitions(Layout::kafka_if(!of_kafka.is_empty()));
        let described: BTreeSet<String> = described.into_iter().map(|it| it.stream).collect();
        all.extend(of_kafka.into_keys());
        let other = all.difference(&described).next()?;
        Some(format!(
            "the spec lacks partition {other:?} of super stream {name:?}, which has {}: make partitions, and any \
             routingKeys, match the cluster",
            all.len()
        ))
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::Queues, Listing::Exchanges, Listing::Bindings]
    }

    /// Of parts that exist, only the type is compared: the spec has no arguments, and RabbitMQ's operator sets none.
    fn compare(&self, _: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        if self.routing_keys.iter().collect::<BTreeSet<_>>().len() < self.routing_keys.len() {
            return Err(InvalidSpec::RepeatedRoutingKey);
        }
        if let Some(why) = self.undescribed_parts(listed).or_else(|| self.hidden_stream(listed)) {
            return Ok(Comparison::CannotChange(why));
        }
        Ok(self.compare_in(Layout::kafka_if(!self.kafka_streams(listed).is_empty()), listed))
    }

    fn before_deletion(&self) -> Option<String> {
        Some(counts_path(&["queues", &self.vhost]) + ",arguments")
    }

    /// The exchanges go first, so that no more messages arrive. A queue that only has the name of a partition stays.
    fn deletion(&self, _: &str, found: &Value) -> Deletion {
        let mut rows = found.as_array().into_iter().flatten();
        let layout = Layout::kafka_if(rows.any(|row| kafka_topic_of(row) == Some(&self.name)));
        self.deletion_in(layout, found)
    }
}
