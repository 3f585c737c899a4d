//! Defines how the Kafka topic of a `Topic` resource is declared in the broker, compared with the spec, and deleted.
//!
//! A topic is created and grown in one step each, so that no producer sees only some of its new partitions. In all else
//! it is a super stream, with Kafka's layout or with that of a super stream that it has adopted.

use serde_json::{Value, json};

use super::{
    BrokerObject, Comparison, Deletion, Inputs, InvalidSpec, Key, Listed, Listing, Request, Routes,
    management_request::path,
    queues::{KAFKA_REPLICAS, kafka_partition_of},
    super_streams::{Layout, numbered_partition_of},
};
use crate::api::v1alpha1::topology::{Ownership, SuperStreamSpec, Table, TopicSpec};

/// The machine version of the first release whose management API creates topics.
const WITH_TOPICS: u32 = 11;

/// A setting as Kafka writes it. Strimzi's manifests may have lists.
fn as_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => Vec::from_iter(items.iter().map(as_text)).join(","),
        other => other.to_string(),
    }
}

impl TopicSpec {
    fn settings(&self) -> Option<Table> {
        Some(self.config.as_ref()?.iter().map(|(key, value)| (key.clone(), as_text(value).into())).collect())
    }

    fn as_super_stream(&self, partitions: i32) -> SuperStreamSpec {
        SuperStreamSpec {
            ownership: Ownership::default(),
            name: self.name.clone(),
            vhost: self.vhost.clone(),
            partitions,
            routing_keys: Vec::new(),
            config: self.settings(),
            delete_if_empty: self.delete_if_empty,
        }
    }

    /// The topic as these listed streams make it up. A stream that is missing before the last one counts too.
    fn made_of<'a>(&self, streams: impl IntoIterator<Item = &'a Value>) -> SuperStreamSpec {
        let own = streams.into_iter().filter_map(kafka_partition_of).filter(|(topic, _)| *topic == self.name);
        self.as_super_stream(own.map(|(_, number)| number + 1).max().unwrap_or_default())
    }

    fn present(&self, listed: &Listed) -> (SuperStreamSpec, Layout) {
        let topic = self.made_of(self.as_super_stream(0).kafka_streams(listed).values());
        if topic.partitions > 0 {
            return (topic, Layout::Kafka);
        }
        let bindings = listed.keys_in(Listing::Bindings, &self.vhost).filter(|key| key.name().starts_with(&self.name));
        let number = |row: Value| numbered_partition_of(&row).filter(|(name, _)| *name == self.name).map(|it| it.1);
        match bindings.filter_map(|key| number(listed.row(key)?)).max() {
            Some(last) => (self.as_super_stream(last + 1), Layout::RabbitMq),
            None => (topic, Layout::Kafka),
        }
    }

    /// Creates the topic, or changes either its partitions or its replicas.
    fn put(&self, partitions: Option<i32>) -> Request {
        let body = json!({ "partitions": partitions, "replicas": self.replicas, "config": self.settings() });
        Request::put(path(&["holdfast", "topics", &self.vhost, &self.name]), body)
    }

    /// Says what has the name of a topic without partitions, unless that is only its own exchange.
    fn name_conflict(&self, present: &SuperStreamSpec, listed: &Listed) -> Option<String> {
        let (name, exchange) = (&self.name, listed.row(&self.key(""))?);
        if !present.bound_streams(listed).is_empty() {
            return Some(format!(
                "{name:?} is a super stream whose partitions have routing keys, not numbers: describe it with a \
                 SuperStream, or choose another name"
            ));
        }
        (exchange["arguments"]["x-super-stream"] != true)
            .then(|| format!("exchange {name:?} exists, and a topic needs that name for its own: choose another name"))
    }
}

impl BrokerObject for TopicSpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    /// That of its exchange, so that it has one owner among all kinds.
    fn key(&self, _: &str) -> Key {
        Key::new(Listing::Exchanges, &self.vhost, &[&self.name])
    }

    fn title(&self, _: &str) -> String {
        format!("topic {:?} in virtual host {:?}", self.name, self.vhost)
    }

    fn unsupported_field(&self, machine_version: u32) -> Option<&'static str> {
        (machine_version < WITH_TOPICS).then_some("the kind Topic")
    }

    fn is_partitioned(&self) -> bool {
        true
    }

    fn keeps_messages(&self) -> bool {
        self.delete_if_empty
    }

    fn parts(&self, routes: &Routes) -> Vec<Key> {
        match routes.super_stream_partitions(&self.name) {
            Some(count) => self.as_super_stream(count).parts_in(Layout::RabbitMq),
            None => self.as_super_stream(routes.partitions_of(&self.name)).parts_in(Layout::Kafka),
        }
    }

    fn undescribed_parts(&self, listed: &Listed) -> Option<String> {
        let (present, _) = self.present(listed);
        match (present.partitions, self.partitions) {
            (0, _) => self.name_conflict(&present, listed),
            (count, Some(wanted)) if wanted < count => Some(format!(
                "topic {:?} has {count} partitions, and the spec has {wanted}. Partitions cannot be removed, since \
                 their records would be lost: set partitions to {count}, or leave the field out",
                self.name
            )),
            _ => present.undescribed_parts(listed),
        }
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::Queues, Listing::Exchanges, Listing::Bindings]
    }

    fn compare(&self, _: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        let (mut present, layout) = self.present(listed);
        if let Some(why) = self.undescribed_parts(listed).or_else(|| present.hidden_stream(listed)) {
            return Ok(Comparison::CannotChange(why));
        }
        let wanted = self.partitions.unwrap_or(present.partitions.max(1));
        match (present.partitions, listed.row(&self.key(""))) {
            (0, None) => return Ok(Comparison::Missing(vec![self.put(self.partitions)])),
            // All its streams were deleted one by one.
            (0, Some(_)) => present.partitions = wanted,
            _ => {}
        }
        let streams = Vec::from_iter(
            present.parts_in(layout).iter().filter(|it| it.listing == Listing::Queues).filter_map(|it| listed.row(it)),
        );
        let shows = |factor: i32| {
            let shown = |row: &Value| row["arguments"][KAFKA_REPLICAS].as_i64().unwrap_or(1);
            !streams.is_empty() && streams.iter().all(|row| shown(row) == i64::from(factor))
        };
        let replicas = self.replicas.filter(|factor| !shows(*factor)).map(|_| ("replicas", self.put(None)));
        let partitions = (wanted > present.partitions).then(|| ("partitions", self.put(Some(wanted))));
        let (fields, changes): (Vec<&str>, Vec<Request>) = replicas.into_iter().chain(partitions).unzip();
        // Repairs and settings come first, since new partitions are made like the first one.
        Ok(match present.compare_in(layout, listed) {
            Comparison::Same => Comparison::of_differences(fields, changes),
            Comparison::Differs { what, mut requests } => {
                requests.extend(changes);
                Comparison::of_differences([&*what].into_iter().chain(fields).collect(), requests)
            }
            other => other,
        })
    }

    fn before_deletion(&self) -> Option<String> {
        self.as_super_stream(0).before_deletion()
    }

    fn deletion(&self, _: &str, found: &Value) -> Deletion {
        self.made_of(found.as_array().into_iter().flatten()).deletion_in(Layout::Kafka, found)
    }

    /// Only its binding tells a super stream's partition from a stream with a similar name.
    fn deletion_among(&self, routes: &Routes, found: &Value) -> Deletion {
        match routes.super_stream_partitions(&self.name) {
            Some(count) => self.as_super_stream(count).deletion_in(Layout::RabbitMq, found),
            None => self.deletion("", found),
        }
    }
}
