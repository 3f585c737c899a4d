//! Finds what the operator must not delete yet from a virtual host: non-empty queues, and the exchanges and bindings
//! that their messages may still pass through.
//!
//! A message is routed again when its delay ends, or as a dead letter. The routing keys are not known, so every binding
//! of an exchange counts.

use std::collections::{BTreeMap, HashMap};

use serde_json::Value;

use super::{
    Key, Listed, Listing, exchanges::DELAYED, management_request::path, queues::kafka_partition_of,
    super_streams::numbered_partition_of,
};

#[derive(Default)]
pub struct Routes {
    /// The messages of each queue; None if its leader does not respond.
    counts: BTreeMap<Key, Option<u64>>,
    /// What a message needs next.
    next: HashMap<Key, Vec<Key>>,
    /// The number of partitions of each topic.
    kafka_topics: HashMap<String, i32>,
    /// The same for each super stream with numbered partitions.
    super_streams: HashMap<String, i32>,
}

impl Routes {
    pub const LISTINGS: [Listing; 3] = [Listing::Exchanges, Listing::Bindings, Listing::Policies];

    /// The path that gives the `queues` of [`Routes::new`] and [`Routes::count`].
    pub fn path(vhost: &str) -> String {
        let columns = "name,messages,stale_since_ms,arguments,policy";
        format!("{}?columns={columns}", path(&["queues", vhost]))
    }

    pub fn new(vhost: &str, queues: &[Value], listed: &Listed) -> Self {
        let mut routes = Self::default();
        for (topic, number) in queues.iter().filter_map(kafka_partition_of) {
            let count = routes.kafka_topics.entry(topic.to_owned()).or_default();
            *count = (number + 1).max(*count);
        }
        routes.count(vhost, queues);
        let key = |listing, name: &str| Key::new(listing, vhost, &[name]);
        let mut add = |from: &Key, to: Key| routes.next.entry(from.clone()).or_default().push(to);
        // An argument counts before the policy. The policy is returned if it gives the value.
        let setting = |row: &Value, argument: &str| -> Option<(String, Option<Key>)> {
            if let Some(value) = row["arguments"][argument].as_str() {
                return Some((value.to_owned(), None));
            }
            let policy = key(Listing::Policies, row["policy"].as_str()?);
            let value = listed.row(&policy)?["definition"][argument.trim_start_matches("x-")].as_str()?.to_owned();
            Some((value, Some(policy)))
        };
        for row in queues {
            let queue = key(Listing::Queues, text(row, "name"));
            if let Some(exchange) = text(row, "name").strip_prefix(DELAYED) {
                add(&queue, key(Listing::Exchanges, exchange));
                continue;
            }
            add(&key(Listing::Exchanges, ""), queue.clone());
            let Some((exchange, policy)) = setting(row, "x-dead-letter-exchange") else { continue };
            let (routing_key, policy_of_key) = setting(row, "x-dead-letter-routing-key").unzip();
            match routing_key.filter(|_| exchange.is_empty()) {
                Some(name) => add(&queue, key(Listing::Queues, &name)),
                None => add(&queue, key(Listing::Exchanges, &exchange)),
            }
            policy.or(policy_of_key.flatten()).into_iter().for_each(|policy| add(&queue, policy));
        }
        for (exchange, row) in listed.rows_in(Listing::Exchanges, vhost) {
            if let Some((alternate, policy)) = setting(&row, "alternate-exchange") {
                policy.into_iter().chain([key(Listing::Exchanges, &alternate)]).for_each(|to| add(exchange, to));
            }
        }
        for (binding, row) in listed.rows_in(Listing::Bindings, vhost) {
            if let Some((name, number)) = numbered_partition_of(&row) {
                let count = routes.super_streams.entry(name.to_owned()).or_default();
                *count = (number + 1).max(*count);
            }
            let listing = if row["destination_type"] == "queue" { Listing::Queues } else { Listing::Exchanges };
            add(&key(Listing::Exchanges, text(&row, "source")), binding.clone());
            add(binding, key(listing, text(&row, "destination")));
        }
        routes
    }

    /// Adds a further count. A queue is empty only if it was so each time, since messages move between queues.
    pub fn count(&mut self, vhost: &str, queues: &[Value]) {
        for row in queues {
            let count = self.counts.entry(Key::new(Listing::Queues, vhost, &[text(row, "name")])).or_insert(Some(0));
            if *count == Some(0) {
                *count = row["messages"].as_u64().filter(|_| row["stale_since_ms"].is_null());
            }
        }
    }

    pub fn queues(&self) -> impl Iterator<Item = &Key> {
        self.counts.keys()
    }

    /// Whether a Kafka client has created a topic of this name.
    pub fn is_kafka_topic(&self, name: &str) -> bool {
        self.kafka_topics.contains_key(name)
    }

    pub fn partitions_of(&self, topic: &str) -> i32 {
        self.kafka_topics.get(topic).copied().unwrap_or_default()
    }

    /// The number of partitions, if this is a super stream with numbered ones, and no Kafka client's topic.
    pub fn super_stream_partitions(&self, name: &str) -> Option<i32> {
        self.super_streams.get(name).copied().filter(|_| !self.is_kafka_topic(name))
    }

    pub fn is_queue(&self, key: &Key) -> bool {
        self.counts.contains_key(key)
    }

    /// None if it is not known. Only queues have messages.
    pub fn messages(&self, key: &Key) -> Option<u64> {
        self.counts.get(key).copied().unwrap_or(Some(0))
    }

    /// Whether this is a queue that passes messages on.
    pub fn is_source(&self, key: &Key) -> bool {
        self.is_queue(key) && self.next.contains_key(key)
    }

    /// All that the messages of these queues may need, each with one of the queues that needs it.
    pub fn needed_by<'a>(&'a self, queues: impl IntoIterator<Item = &'a Key>) -> HashMap<&'a Key, &'a Key> {
        let mut needed = HashMap::new();
        for queue in queues {
            let mut open = vec![queue];
            while let Some(from) = open.pop() {
                for to in self.next.get(from).into_iter().flatten() {
                    needed.entry(to).or_insert_with(|| {
                        open.push(to);
                        queue
                    });
                }
            }
        }
        needed
    }
}

fn text<'a>(row: &'a Value, field: &str) -> &'a str {
    row[field].as_str().unwrap_or_default()
}
