//! Recreates the partitions, exchanges and bindings that a topic has lost. What still exists stays as it is.

use std::collections::BTreeSet;

use crate::ids::{MemberId, SessionId};
use crate::machine::ApplyMeta;
use crate::meta::command::Destination;
use crate::meta::machine::MetaMachine;
use crate::meta::protocols::kafka_topic_settings::TopicSettings;
use crate::meta::record_types::{ExchangeKind, QueueInfo};
use crate::meta::replies_and_changes::{Change, Refusal};
use crate::meta::topology::super_streams::{MAX_NAME_BYTES, NewSuperStream, partition_binding};

impl MetaMachine {
    fn queue_in(&self, vhost: &str, name: &str) -> Option<&QueueInfo> {
        self.queue(*self.vhost(vhost)?.queues.get(name)?)
    }

    /// The names of the partitions that do not exist.
    pub fn missing_partitions(&self, topic: &NewSuperStream) -> Vec<String> {
        topic.streams().map(|(_, name)| name).filter(|name| self.queue_in(&topic.vhost, name).is_none()).collect()
    }

    /// The exchanges that should lead to all partitions. One that only has such a name is left out.
    fn own_exchanges(&self, topic: &NewSuperStream) -> Vec<(String, ExchangeKind)> {
        let streams: BTreeSet<_> = topic.streams().map(|(_, name)| Destination::Queue { name }).collect();
        let is_own = |(name, kind): &(String, ExchangeKind)| match self.exchange(&topic.vhost, name) {
            Err(_) => topic.is_topic() && name.len() <= MAX_NAME_BYTES,
            Ok(_) if *name == topic.name => self.is_super_stream(&topic.vhost, name),
            Ok(by_key) => {
                by_key.kind == *kind
                    && self.bindings_from(&topic.vhost, name).all(|it| streams.contains(&it.destination))
            }
        };
        topic.exchanges().filter(is_own).collect()
    }

    pub fn needs_repair(&self, topic: &NewSuperStream) -> bool {
        let has_all =
            |exchange: &str| topic.streams().all(|(_, stream)| self.has_partition(&topic.vhost, exchange, &stream));
        !self.own_exchanges(topic).iter().all(|(exchange, _)| has_all(exchange))
    }

    /// # Errors
    /// Says what is in the way.
    pub fn check_repair(&self, topic: &NewSuperStream) -> Result<(), Refusal> {
        let NewSuperStream { vhost, name, .. } = topic;
        let refuse = |why: String| Err(Refusal { code: 406, text: format!("cannot repair topic '{name}': {why}") });
        // With no partitions to add, this checks only the name, the count and the arguments.
        self.check_partitions(topic, topic.count())?;
        let missing = self.missing_partitions(topic).len();
        if !self.is_super_stream(vhost, name) {
            if missing == topic.count() {
                return Err(Refusal { code: 404, text: format!("topic '{name}' was deleted") });
            }
            if self.exchange(vhost, name).is_ok() {
                return refuse("another exchange has its name; delete that first".to_owned());
            }
        }
        topic.exchanges().try_for_each(|(exchange, _)| self.check_not_locked(vhost, &exchange))?;
        // The topic's permissions would open any other stream to its users.
        let is_own = |it: &QueueInfo| {
            it.is_stream()
                && (!topic.is_topic() || it.kafka_topic() == Some(name) || self.has_partition(vhost, name, &it.name))
        };
        for (_, stream) in topic.streams() {
            self.check_not_locked(vhost, &stream)?;
            if !self.queue_in(vhost, &stream).is_none_or(is_own) {
                return refuse(format!("queue '{stream}' is not one of its partitions; delete that first"));
            }
        }
        match self.vhost_limits(vhost).queues.filter(|max| self.counted_queues(vhost) + missing as u64 > *max) {
            Some(max) => refuse(format!("its partitions would exceed the vhost's limit of {max} queues")),
            None => Ok(()),
        }
    }

    pub(in crate::meta) fn repair_topic(
        &mut self,
        meta: &ApplyMeta,
        topic: &NewSuperStream,
        settings: &TopicSettings,
        silent: &[MemberId],
        changes: &mut Vec<Change>,
    ) -> Result<(), Refusal> {
        self.check_repair(topic)?;
        let (vhost, missing) = (&topic.vhost, self.missing_partitions(topic));
        self.declare_partitions(meta, topic, silent, changes)?;
        self.configure_partitions(vhost, &missing, settings);
        for (source, kind) in self.own_exchanges(topic) {
            if self.exchange(vhost, &source).is_err() {
                self.declare_exchange(meta, vhost, &source, kind.name(), topic.exchange(kind), changes)?;
            }
            for (number, (key, stream)) in (0..).zip(topic.streams()) {
                if !self.has_partition(vhost, &source, &stream) {
                    self.bind(vhost, partition_binding(&source, number, key, stream), SessionId::default())?;
                }
            }
        }
        changes.push(Change::Replication);
        Ok(())
    }
}
