//! Finds what is left of a topic that has lost partitions, exchanges or bindings, and plans its repair.

use holdfast_access::Operation;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{
    ExchangeKind, MAX_PARTITIONS, NewSuperStream, Partitions, TopicCommand, exchange_by_key,
};
use holdfast_machines::{Machine, MachineVersion};

use super::lifecycle::{checked_count, wrapped};
use super::{Plan, View, is_legal};
use crate::Code;

pub(super) struct BrokenTopic {
    /// The whole topic, up to the last partition that is left.
    whole: NewSuperStream,
    /// The partition whose arguments and settings the new ones get.
    like: QueueId,
}

impl View<'_> {
    /// The streams that were created for a Kafka topic, with their numbers. They need not be bound any more.
    fn native_streams(&self, topic: &str) -> Vec<(usize, QueueId)> {
        let prefix = format!("{topic}#");
        let from_prefix = self.meta.vhost(self.vhost).into_iter().flat_map(|it| it.queues.range(prefix.clone()..));
        let named = from_prefix.map_while(|(name, stream)| Some((name.strip_prefix(&prefix)?, *stream)));
        let own =
            named.filter(|(_, stream)| self.meta.queue(*stream).is_some_and(|it| it.kafka_topic() == Some(topic)));
        own.filter_map(|(number, stream)| Some((number.parse().ok().filter(|it| *it < MAX_PARTITIONS)?, stream)))
            .collect()
    }

    /// `None` if the topic is whole, has no stream left, or has partitions whose names follow no rule.
    pub(super) fn broken_topic(&self, name: &str) -> Option<BrokenTopic> {
        if self.meta.version() < MachineVersion::WHOLE_TOPICS || !is_legal(name) {
            return None;
        }
        let (native, topic) = (self.native_streams(name), self.topic(name));
        let slots = topic.iter().flat_map(|topic| &topic.partitions).enumerate();
        let bound = slots.filter_map(|(number, stream)| Some((number, (*stream)?)));
        let left: Vec<(usize, QueueId)> = native.iter().copied().chain(bound).collect();
        self.catalog.inspected.update(|count| count + left.len());
        let (count, like) = (left.iter().map(|(number, _)| *number as u32 + 1).max()?, left.first()?.1);
        let whole = NewSuperStream {
            vhost: self.vhost.to_owned(),
            name: name.to_owned(),
            partitions: if native.is_empty() { Partitions::Numbered { count } } else { Partitions::OfTopic { count } },
            arguments: self.meta.queue(like)?.arguments.clone(),
        };
        let names: Vec<String> = whole.streams().map(|(_, name)| name).collect();
        let follows_rule =
            left.iter().all(|(number, stream)| self.meta.queue(*stream).is_some_and(|it| it.name == names[*number]));
        (follows_rule && self.meta.needs_repair(&whole)).then_some(BrokenTopic { whole, like })
    }

    /// Whether an earlier Kafka topic of this name has lost all its partitions, and left its exchanges behind.
    pub(super) fn has_only_exchanges(&self, new: &NewSuperStream) -> bool {
        let by_key = self.meta.exchange(self.vhost, &exchange_by_key(&new.name));
        self.meta.version() >= MachineVersion::WHOLE_TOPICS
            && self.meta.is_super_stream(self.vhost, &new.name)
            && by_key.is_ok_and(|it| it.arguments == new.exchange(ExchangeKind::ModulusHash).arguments)
            && self.native_streams(&new.name).is_empty()
    }

    /// The command that makes a topic whole. With a higher `count`, it also grows.
    pub(super) fn repair(&self, BrokenTopic { whole, like }: BrokenTopic, count: Option<i32>) -> Plan {
        let (name, present) = (&whole.name, whole.count());
        let permit = self.admit(Operation::Alter, name)?;
        let count = checked_count(count.unwrap_or(present as i32))?;
        if (count as usize) < present {
            return Err(Code::INVALID_PARTITIONS.because(format!("Topic already has {present} partitions.")));
        }
        let partitions = if whole.is_topic() { Partitions::OfTopic { count } } else { Partitions::Numbered { count } };
        let to = NewSuperStream { partitions, ..whole.clone() };
        let may_add = |stream: &str| self.may(Operation::Declare, stream) && self.may(Operation::BindTo, stream);
        if !to.is_topic() && !to.streams().all(|(_, stream)| may_add(&stream)) {
            return Err(Code::TOPIC_AUTHORIZATION_FAILED.into());
        }
        self.meta.check_repair(&to).map_err(|refusal| Code::INVALID_PARTITIONS.because(refusal.text))?;
        Ok(permit.covering(wrapped(TopicCommand::Repair { to, settings: self.meta.topic_settings(like).clone() })))
    }
}
