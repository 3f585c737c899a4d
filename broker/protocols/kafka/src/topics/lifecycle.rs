//! Creates, grows and deletes topics.

use std::collections::BTreeMap;

use holdfast_access::Operation;
use holdfast_machines::Machine;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::{
    AclOperation, AclResource, KAFKA_REPLICAS, KAFKA_TOPIC, MAX_PARTITIONS, MAX_SHOWN_REPLICAS, MetaCommand,
    NewSuperStream, Partitions, TopicCommand, TopicSettings,
};

use super::reported_replicas::checked_factor;
use super::topic_lookup::is_legal;
use super::{Changes, Plan, Topic, View, config_keys};
use crate::messages::*;
use crate::{Code, Failure};

/// What is asked of a topic. `None` stands for the default, or for what an existing topic has.
#[derive(Clone, Debug, Default)]
pub struct RequestedTopic {
    pub partitions: Option<i32>,
    pub replicas: Option<i64>,
    pub settings: TopicSettings,
}

pub(super) fn checked_count(count: i32) -> Result<u32, Failure> {
    match (1..=MAX_PARTITIONS as i32).contains(&count) {
        true => Ok(count as u32),
        false => Err(Code::INVALID_PARTITIONS.because(format!("a topic has 1 to {MAX_PARTITIONS} partitions"))),
    }
}

/// The gateway adds the members that it cannot reach.
pub(super) fn wrapped(command: TopicCommand) -> MetaCommand {
    MetaCommand::Topics { command, silent: Vec::new() }
}

/// A topic that a request names.
struct Mention<'a, T> {
    /// Its first position in the request.
    item: usize,
    entry: &'a T,
    is_repeated: bool,
}

impl<'a, T> Mention<'a, T> {
    /// Each topic once, in the order of the request.
    fn all<K: Ord>(entries: &'a [T], key: impl Fn(&'a T) -> K) -> impl Iterator<Item = Self> {
        let mut counts = BTreeMap::<K, usize>::new();
        entries.iter().for_each(|entry| *counts.entry(key(entry)).or_default() += 1);
        entries
            .iter()
            .enumerate()
            .filter_map(move |(item, entry)| Some(Self { item, entry, is_repeated: counts.remove(&key(entry))? > 1 }))
    }

    /// As in Kafka, a topic that is named twice is left alone, since its entries may contradict each other.
    fn change(&self, changes: &mut Changes, validate_only: bool, plan: &dyn Fn() -> Plan) -> Failure {
        match self.is_repeated {
            true => Code::INVALID_REQUEST.because("the request names this topic more than once"),
            false => changes.make(self.item, validate_only, plan),
        }
    }
}

impl View<'_> {
    /// The command that creates a topic. The permission is checked before existence, which a denial must not reveal.
    pub(super) fn creation(
        &self,
        name: &str,
        RequestedTopic { partitions, replicas, settings }: RequestedTopic,
    ) -> Plan {
        if !is_legal(name) {
            return Err(
                Code::INVALID_TOPIC_EXCEPTION.because("a topic's name has 1 to 249 letters, digits, '.', '_' or '-'")
            );
        }
        let permit = self.admit(Operation::Declare, name).map_err(|code| {
            code.because("the user needs the configure permission on the topic, or an ACL for Create")
        })?;
        if self.topic(name).is_some() {
            return Err(Code::TOPIC_ALREADY_EXISTS.because(format!("Topic '{name}' already exists.")));
        }
        // Clients that create their topics at each start expect this code, and then wait for the topic.
        self.meta.check_not_locked(self.vhost, name).map_err(|it| Code::TOPIC_ALREADY_EXISTS.because(it.text))?;
        let count = partitions.unwrap_or(self.defaults.partitions);
        let factor = checked_factor(replicas.unwrap_or(self.meta.factor().into()))?;
        // Marks the streams as Kafka's, so that permissions on the topic's name cover them.
        let mut arguments = Arguments::from([(KAFKA_TOPIC, Value::string(name))]);
        arguments.set(KAFKA_REPLICAS, Some(Value::I64(factor.into())));
        self.defaults.add_to(&mut arguments);
        let new = NewSuperStream {
            vhost: self.vhost.to_owned(),
            name: name.to_owned(),
            partitions: Partitions::OfTopic { count: checked_count(count)? },
            arguments,
        };
        if self.has_only_exchanges(&new) {
            self.meta.check_repair(&new).map_err(|refusal| Code::INVALID_TOPIC_EXCEPTION.because(refusal.text))?;
            return Ok(permit.covering(wrapped(TopicCommand::Repair { to: new, settings })));
        }
        if self.broken_topic(name).is_some() {
            return Err(Code::INVALID_TOPIC_EXCEPTION.because(format!(
                "topic '{name}' has lost its exchange or bindings: repair it with \
                 PUT /api/holdfast/topics/VHOST/{name}, or delete its streams"
            )));
        }
        // The names of its exchange and its streams may be in use over AMQP.
        self.meta.check_super_stream(&new).map_err(|refusal| Code::INVALID_TOPIC_EXCEPTION.because(refusal.text))?;
        Ok(permit.covering(wrapped(TopicCommand::Create { new, settings })))
    }

    /// The command of CreateTopics, or that of CreatePartitions or a reassignment if the topic exists. Only a new topic
    /// gets the settings.
    ///
    /// # Errors
    /// What a Kafka client would be told.
    pub fn creation_or_change(&self, name: &str, shape: RequestedTopic) -> Plan {
        if let Some(broken) = self.broken_topic(name).filter(|_| shape.replicas.is_none()) {
            return self.repair(broken, shape.partitions);
        }
        let Some(topic) = self.topic(name) else { return self.creation(name, shape) };
        let present = topic.partitions.len() as i32;
        let count = shape.partitions.unwrap_or(present);
        let has = |factor| self.meta.queue(topic.first).is_some_and(|it| i64::from(it.shown_replicas()) == factor);
        match shape.replicas {
            Some(factor) if count == present => self.change_of_factor(name, factor),
            Some(factor) if !has(factor) => {
                Err(Code::INVALID_REQUEST.because("change partitions and replicas in separate requests"))
            }
            _ => self.growth(&Growth { name: name.to_owned(), count, ..Growth::default() }),
        }
    }

    pub(super) fn create_topics(&self, request: &CreateTopicsRequest, changes: &mut Changes) -> CreateTopicsResponse {
        let create = |mention: Mention<'_, NewTopic>| {
            let new = mention.entry;
            let (count, factor) = match new.assignments.first() {
                Some(first) => (new.assignments.len() as i32, first.brokers.len() as i64),
                None => (self.defaults.partitions, self.meta.factor().into()),
            };
            let count = if new.partitions == -1 { count } else { new.partitions };
            let factor = if new.replicas > 0 { new.replicas.into() } else { factor };
            // Any factor has always been accepted here.
            let factor = factor.clamp(1, MAX_SHOWN_REPLICAS.into());
            let plan = || {
                let settings = config_keys::of_request(&new.configs, self.meta.version())?;
                self.creation(&new.name, RequestedTopic { partitions: Some(count), replicas: Some(factor), settings })
            };
            let Failure { code, text } = mention.change(changes, request.validate_only, &plan);
            let mut created = CreatedTopic { name: new.name.clone(), code, text, ..Default::default() };
            if code == Code::NONE {
                (created.partitions, created.replicas) = (count, factor as i16);
                // It exists only in the second run, and never with `validate_only`.
                if let Some(topic) = self.topic(&new.name) {
                    let brief = |Config { name, value, source, .. }| CreatedConfig {
                        name,
                        value,
                        source,
                        ..Default::default()
                    };
                    created.id = topic.id();
                    if self.may(Operation::Declare, &new.name) || self.sees_configs(&new.name) {
                        created.configs = self.configs_of(&topic).into_iter().map(brief).collect();
                    }
                }
            }
            created
        };
        CreateTopicsResponse {
            throttle_ms: 0,
            topics: Mention::all(&request.topics, |it| &it.name).map(create).collect(),
        }
    }

    /// The command that adds partitions, also lost ones. They get the arguments and settings of the first one.
    fn growth(&self, Growth { name, count, .. }: &Growth) -> Plan {
        if let Some(broken) = self.broken_topic(name) {
            return self.repair(broken, Some(*count));
        }
        self.changeable(Operation::Alter, name)?.and_then(|topic| self.growth_of(&topic, *count))
    }

    fn growth_of(&self, topic: &Topic, count: i32) -> Result<MetaCommand, Failure> {
        let (name, from, count) = (&topic.name, topic.partitions.len(), checked_count(count)?);
        // As in Kafka, a topic never shrinks: that would drop records.
        if count as usize <= from {
            return Err(Code::INVALID_PARTITIONS.because(format!("Topic already has {from} partitions.")));
        }
        let first = self.meta.queue(topic.first).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;
        let is_native = first.kafka_topic() == Some(name);
        // A single stream, or a super stream with named partitions, has no rule for the names of new ones.
        if !is_native && first.name != format!("{name}-0") {
            return Err(Code::INVALID_PARTITIONS.because("only a super stream with numbered partitions can get more"));
        }
        let partitions = if is_native { Partitions::OfTopic { count } } else { Partitions::Numbered { count } };
        let to = NewSuperStream {
            vhost: self.vhost.to_owned(),
            name: name.clone(),
            partitions,
            arguments: first.arguments.clone(),
        };
        let has_acl = self.gate.has_acl(AclOperation::Alter, AclResource::Topic, name);
        if !is_native && !has_acl && !to.streams().all(|(_, stream)| self.may(Operation::Declare, &stream)) {
            return Err(Code::TOPIC_AUTHORIZATION_FAILED.into());
        }
        self.meta.check_partitions(&to, from).map_err(|refusal| Code::INVALID_PARTITIONS.because(refusal.text))?;
        Ok(wrapped(TopicCommand::Grow { to, from: from as u32, like: topic.first }))
    }

    pub(super) fn create_partitions(
        &self,
        request: &CreatePartitionsRequest,
        changes: &mut Changes,
    ) -> CreatePartitionsResponse {
        let grow = |mention: Mention<'_, Growth>| {
            let growth = mention.entry;
            let Failure { code, text } = mention.change(changes, request.validate_only, &|| self.growth(growth));
            Grown { name: growth.name.clone(), code, text }
        };
        CreatePartitionsResponse {
            throttle_ms: 0,
            topics: Mention::all(&request.topics, |it| &it.name).map(grow).collect(),
        }
    }

    /// The command that deletes a topic's streams, and its exchanges if it is a super stream.
    fn deletion(&self, old: &OldTopic) -> Plan {
        let topic = match &old.name {
            Some(name) if self.gate.depends_on_acls() && self.sees(name) && self.topic(name).is_none() => {
                return Err(Code::UNKNOWN_TOPIC_OR_PARTITION.into());
            }
            Some(name) => self.changeable(Operation::Delete, name)?,
            None => {
                self.changeable(Operation::Delete, &self.topic_by_id(old.id).ok_or(Code::UNKNOWN_TOPIC_ID)?.name)?
            }
        };
        topic.and_then(|topic| {
            let exchanges = match self.meta.is_super_stream(self.vhost, &topic.name) {
                true => self.meta.exchanges_of_super_stream(self.vhost, &topic.name),
                false => Vec::new(),
            };
            Ok(MetaCommand::DeleteSuperStream {
                vhost: self.vhost.to_owned(),
                exchanges,
                partitions: topic.streams().collect(),
            })
        })
    }

    pub(super) fn delete_topics(&self, request: &DeleteTopicsRequest, changes: &mut Changes) -> DeleteTopicsResponse {
        // A request has `names` up to version 5, and `topics` after it.
        let named = request.names.iter().map(|name| OldTopic { name: Some(name.clone()), id: 0 });
        let all: Vec<OldTopic> = named.chain(request.topics.clone()).collect();
        let delete = |mention: Mention<'_, OldTopic>| {
            let old = mention.entry;
            let Failure { code, text } = mention.change(changes, false, &|| self.deletion(old));
            DeletedTopic { name: old.name.clone(), id: old.id, code, text }
        };
        DeleteTopicsResponse {
            throttle_ms: 0,
            topics: Mention::all(&all, |it| (&it.name, it.id)).map(delete).collect(),
        }
    }
}
