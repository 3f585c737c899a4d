//! Looks up Kafka topics, which the broker stores as RabbitMQ-style streams.
//!
//! A super stream (a partitioned stream) is a topic, and so is any other stream whose name Kafka allows.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{Binding, Destination, MAX_PARTITIONS, MetaMachine};
use siphasher::sip::SipHasher13;

use super::View;
use crate::messages::TopicId;

/// It is derived from exchanges, bindings and streams, and never stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    /// The stream of its first partition, whose settings count as the topic's.
    pub first: QueueId,
    /// By number. A stream that was deleted by itself leaves a hole, so that the others keep their numbers.
    pub partitions: Vec<Option<QueueId>>,
}

/// Kafka's rule for the names of topics. Its clients do not see streams with other names.
pub fn is_legal(name: &str) -> bool {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    is_plain && (1..=249).contains(&name.len()) && name != "." && name != ".."
}

/// The name of a stream's super stream, or else its own.
pub fn topic_of(meta: &MetaMachine, stream: QueueId) -> Option<&str> {
    let info = meta.queue(stream).filter(|info| info.is_stream())?;
    let bindings = meta.vhost(&info.vhost)?.bindings.get(&Destination::Queue { name: info.name.clone() });
    let is_numbered = |it: &&Binding| it.partition().is_some() && meta.is_super_stream(&info.vhost, &it.source);
    let bound = bindings.into_iter().flatten().find(is_numbered).map_or(&info.name, |binding| &binding.source);
    Some(info.kafka_topic().unwrap_or(bound))
}

/// The upper half of the ids of all topics that ever have this name.
fn hash_of(name: &str) -> u64 {
    SipHasher13::new().hash(name.as_bytes()) >> 1
}

/// Each name once for each of its partitions.
fn topic_names<'a>(meta: &'a MetaMachine, vhost: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let streams = meta.vhost(vhost).into_iter().flat_map(|vhost| vhost.queues.values());
    streams.filter_map(|stream| topic_of(meta, *stream))
}

impl Topic {
    /// Walks the bindings of a super stream. Requests use [`Catalog::topic`], which keeps the result.
    pub fn find(meta: &MetaMachine, vhost: &str, name: &str) -> Option<Topic> {
        let queues = &meta.vhost(vhost).filter(|_| is_legal(name))?.queues;
        let mut partitions = Vec::new();
        if meta.is_super_stream(vhost, name) {
            let numbered = |binding: &Binding| {
                let Destination::Queue { name } = &binding.destination else { return None };
                Some((binding.partition()? as usize, *queues.get(name).filter(|id| meta.is_stream(**id))?))
            };
            let all = meta.bindings_from(vhost, name).filter_map(numbered);
            for (number, stream) in all.filter(|(number, _)| *number < MAX_PARTITIONS) {
                partitions.resize(partitions.len().max(number + 1), None);
                partitions[number].get_or_insert(stream);
            }
        } else {
            // The partition of a super stream is no topic of its own.
            partitions.push(queues.get(name).copied().filter(|stream| topic_of(meta, *stream) == Some(name)));
        }
        let first = *partitions.iter().flatten().next().filter(|first| !meta.awaits_routes(**first))?;
        Some(Topic { name: name.to_owned(), first, partitions })
    }

    /// A topic that is deleted and created again gets another id. Its text never starts with a dash, like an option.
    pub fn id(&self) -> TopicId {
        u128::from(hash_of(&self.name)) << 64 | u128::from(self.first.0)
    }

    pub fn partition(&self, index: i32) -> Option<QueueId> {
        *self.partitions.get(usize::try_from(index).ok()?)?
    }

    pub fn streams(&self) -> impl Iterator<Item = QueueId> {
        self.partitions.iter().flatten().copied()
    }
}

/// The topics that were looked up, by virtual host and name. It must be replaced whenever the metadata change.
#[derive(Default)]
pub struct Catalog {
    topics: RefCell<BTreeMap<String, BTreeMap<String, Arc<Topic>>>>,
    /// By virtual host and [`hash_of`]. It is filled only when a client uses an id that no topic has.
    names: RefCell<BTreeMap<String, BTreeMap<u64, String>>>,
    /// The partitions that were checked for a repair.
    pub(super) inspected: Cell<usize>,
}

impl Catalog {
    /// How many partitions were inspected one by one since the last call.
    pub fn take_inspected(&self) -> usize {
        self.inspected.take()
    }

    /// Misses are not kept, so a client cannot grow the catalog by asking for unknown names.
    pub fn topic(&self, meta: &MetaMachine, vhost: &str, name: &str) -> Option<Arc<Topic>> {
        let mut known = self.topics.borrow_mut();
        if let Some(topic) = known.get(vhost).and_then(|topics| topics.get(name)) {
            return Some(topic.clone());
        }
        let topic = Arc::new(Topic::find(meta, vhost, name)?);
        known.entry(vhost.to_owned()).or_default().insert(name.to_owned(), topic.clone());
        Some(topic)
    }

    fn name_with_hash(&self, meta: &MetaMachine, vhost: &str, hash: u64) -> Option<String> {
        let all = || topic_names(meta, vhost).map(|name| (hash_of(name), name.to_owned())).collect();
        self.names.borrow_mut().entry(vhost.to_owned()).or_insert_with(all).get(&hash).cloned()
    }
}

impl View<'_> {
    /// The topics that the client sees.
    pub fn topics(&self) -> impl Iterator<Item = Arc<Topic>> {
        let names: BTreeSet<&str> = topic_names(self.meta, self.vhost).collect();
        names.into_iter().filter(|name| self.sees(name)).filter_map(|name| self.topic(name))
    }

    /// The lower half of an id is the first stream's, so no index of ids is needed.
    pub(super) fn topic_by_id(&self, id: TopicId) -> Option<Arc<Topic>> {
        self.topic(topic_of(self.meta, QueueId(id as u64))?).filter(|topic| topic.id() == id && self.sees(&topic.name))
    }

    /// The name under which a Fetch reads the topic with this id, if the client sees it. The id of an earlier topic of
    /// that name counts too. A restore or a repair changes the id, and franz-go would never ask for the new one.
    pub fn name_to_fetch(&self, id: TopicId) -> Option<String> {
        let earlier =
            || self.catalog.name_with_hash(self.meta, self.vhost, (id >> 64) as u64).filter(|it| self.sees(it));
        self.topic_by_id(id).map(|topic| topic.name.clone()).or_else(earlier)
    }
}
