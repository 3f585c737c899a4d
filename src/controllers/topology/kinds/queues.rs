//! Defines how the queue or stream of a `Queue` resource is declared in the broker, compared with the spec, and
//! deleted.
//!
//! Also has the check that keeps messages from being deleted with a resource.

use serde_json::{Value, json};

use super::{
    BrokerObject, Comparison, Deletion, Feature, Inputs, InvalidSpec, Key, Listed, Listing, Request,
    management_request::path,
};
use crate::api::v1alpha1::topology::{Ownership, QueueSpec};

pub(super) const TYPE: &str = "x-queue-type";
/// The argument with the replication factor that Kafka clients see. A reassignment changes it, also in a plain stream.
pub(super) const KAFKA_REPLICAS: &str = "x-kafka-replicas";
pub(super) const MAX_PARTITIONS: i32 = 1000;
/// Brokers before this machine version accept the argument of message groups, and ignore it.
const WITH_MESSAGE_GROUPS: u32 = 11;
const GROUP_BY: &str = "x-message-group-by";
/// The broker adds this argument when a client of ActiveMQ uses the queue.
const DEFAULT_DLQ: &str = "x-activemq-dlq";

impl QueueSpec {
    /// The type that the spec names, in its field or among its arguments.
    fn named_type(&self) -> Option<Value> {
        self.queue_type.map(|it| json!(it)).or_else(|| self.arguments.get(TYPE).cloned())
    }
}

impl BrokerObject for QueueSpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn key(&self, _: &str) -> Key {
        Key::new(Listing::Queues, &self.vhost, &[&self.name])
    }

    fn feature(&self) -> Option<Feature> {
        (self.named_type()? == "stream").then_some(Feature::Streams)
    }

    fn unsupported_field(&self, machine_version: u32) -> Option<&'static str> {
        (self.arguments.contains_key(GROUP_BY) && machine_version < WITH_MESSAGE_GROUPS).then_some(GROUP_BY)
    }

    fn keeps_messages(&self) -> bool {
        self.delete_if_empty
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::Queues]
    }

    fn compare(&self, _: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        let (key, named) = (self.key(""), self.named_type());
        let mut arguments = json!(self.arguments);
        if let Some(named) = &named {
            if self.arguments.get(TYPE).is_some_and(|argument| argument != named) {
                return Err(InvalidSpec::TwoQueueTypes);
            }
            arguments[TYPE] = named.clone();
        }
        let Some(mut row) = listed.row(&key) else {
            let body = json!({ "durable": self.durable, "auto_delete": self.auto_delete, "arguments": arguments });
            return Ok(Comparison::Missing(vec![Request::put(path(&["queues", &self.vhost, &self.name]), body)]));
        };
        // The cluster adds the default type of the virtual host to the arguments.
        let present_type = type_of(&row);
        let wanted_type = named.unwrap_or_else(|| present_type.clone());
        let flags = Comparison::of_immutable(
            &key,
            &json!({
                "type": present_type, "durable": row["durable"], "autoDelete": row["auto_delete"],
                "exclusive": row["exclusive"] == true,
            }),
            &json!({ "type": wanted_type, "durable": self.durable, "autoDelete": self.auto_delete, "exclusive": false }),
        );
        for arguments in [row.get_mut("arguments"), Some(&mut arguments)].into_iter().flatten() {
            arguments.as_object_mut().and_then(|arguments| arguments.remove(TYPE));
            arguments.as_object_mut().and_then(|arguments| arguments.remove(KAFKA_REPLICAS));
        }
        if !self.arguments.contains_key(DEFAULT_DLQ) {
            row.get_mut("arguments").and_then(|arguments| arguments.as_object_mut()?.remove(DEFAULT_DLQ));
        }
        Ok(flags.or_else(|| Comparison::of_immutable(&key, &row["arguments"], &arguments)))
    }

    fn before_deletion(&self) -> Option<String> {
        (self.delete_if_empty || self.delete_if_unused).then(|| counts_path(&["queues", &self.vhost, &self.name]))
    }

    fn deletion(&self, _: &str, found: &Value) -> Deletion {
        if let Some(consumers) = found["consumers"].as_u64().filter(|count| self.delete_if_unused && *count > 0) {
            return Deletion::Stays(format!(
                "queue {:?} has consumers ({consumers}), and deleteIfUnused is true",
                self.name
            ));
        }
        // The conditions cover the time since the counts were read, but streams ignore them.
        let (path, if_empty) = (path(&["queues", &self.vhost, &self.name]), self.delete_if_empty);
        let request = Request::delete(format!("{path}?if-empty={if_empty}&if-unused={}", self.delete_if_unused));
        deletion_if_empty(if_empty.then_some(found), vec![request])
    }
}

/// The type of a listed queue.
pub(super) fn type_of(row: &Value) -> Value {
    row["arguments"].get(TYPE).cloned().unwrap_or_else(|| json!("classic"))
}

/// The topic whose partition a listed stream is, if a Kafka client created it. A restored copy has the same argument,
/// but another name.
pub(super) fn kafka_topic_of(row: &Value) -> Option<&str> {
    kafka_partition_of(row).map(|(topic, _)| topic)
}

/// The same with the partition's number.
pub(super) fn kafka_partition_of(row: &Value) -> Option<(&str, i32)> {
    let (topic, number) = row["name"].as_str()?.rsplit_once('#')?;
    let number = number.parse().ok().filter(|number| (0..MAX_PARTITIONS).contains(number))?;
    (row["arguments"]["x-kafka-topic"] == topic).then_some((topic, number))
}

/// The path that gives the counts of one queue, or of all in a virtual host.
pub(super) fn counts_path(segments: &[&str]) -> String {
    format!("{}?columns=name,type,durable,exclusive,messages,consumers,stale_since_ms", path(segments))
}

/// The deletion by `requests`, if all these queues of an answer to [`counts_path`] are known to be empty.
pub(super) fn deletion_if_empty<'a>(queues: impl IntoIterator<Item = &'a Value>, requests: Vec<Request>) -> Deletion {
    let mut deletion = Deletion::By(requests);
    for queue in queues {
        let name = &queue["name"];
        match queue["messages"].as_u64().filter(|_| queue["stale_since_ms"].is_null()) {
            Some(0) => {}
            Some(count) => {
                return Deletion::Stays(format!("queue {name} holds messages ({count}), and deleteIfEmpty is true"));
            }
            None => deletion = Deletion::Unknown(format!("queue {name} does not report whether it holds messages")),
        }
    }
    deletion
}
