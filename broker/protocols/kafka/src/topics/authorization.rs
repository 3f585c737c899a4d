//! Asks the gate what a Kafka client may do with topics and their partitions, by its permission patterns or its ACLs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_access::{Operation, Permit, Permitted, Resource};
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{AclOperation, AclResource};

use super::{Topic, View};
use crate::Code;

/// The results of checks that visit all partitions of a topic, which a request may name thousands of times. They hold
/// for one client, until its permissions or the metadata can have changed.
#[derive(Default)]
pub struct CheckedTopics(RefCell<BTreeMap<(String, Check), bool>>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Check {
    ReadsByPattern,
    Reads,
}

impl CheckedTopics {
    fn any_stream(&self, topic: &Topic, check: Check, passes: impl Fn(QueueId) -> bool) -> bool {
        if topic.streams().take(1).any(&passes) {
            return true;
        }
        *self.0.borrow_mut().entry((topic.name.clone(), check)).or_insert_with(|| topic.streams().skip(1).any(passes))
    }
}

impl View<'_> {
    /// Whether a pattern allows this with the topic, group or transactional id of this name.
    pub(crate) fn may(&self, operation: Operation, name: &str) -> bool {
        self.gate.allows(operation, Resource::Name(name))
    }

    /// Whether a pattern or an ACL does.
    pub(crate) fn allows(&self, operation: Operation, kind: AclResource, name: &str) -> bool {
        self.gate.allows(operation, Resource::kafka(kind, name))
    }

    /// Whether the client may know that a topic exists.
    pub fn sees(&self, name: &str) -> bool {
        self.gate.has_acl(AclOperation::Describe, AclResource::Topic, name) || self.has_any_pattern(name)
    }

    pub(crate) fn sees_configs(&self, name: &str) -> bool {
        self.gate.has_acl(AclOperation::DescribeConfigs, AclResource::Topic, name) || self.has_any_pattern(name)
    }

    /// Whether the client may subscribe to a topic, and fetch the offsets of groups in it.
    pub(crate) fn may_follow(&self, name: &str) -> bool {
        self.gate.has_acl(AclOperation::Describe, AclResource::Topic, name) || self.may_read(name)
    }

    pub(super) fn has_any_pattern(&self, name: &str) -> bool {
        let reads = |stream| {
            self.resource_of(Operation::Consume, name, stream).is_some_and(|it| self.may(Operation::Consume, it.name()))
        };
        [Operation::Consume, Operation::Publish, Operation::Alter].into_iter().any(|one| self.may(one, name))
            || self.topic(name).is_some_and(|topic| self.checked.any_stream(&topic, Check::ReadsByPattern, reads))
    }

    /// Whether the client may read one of the topic's partitions.
    pub fn may_read(&self, name: &str) -> bool {
        match self.topic(name) {
            Some(topic) => {
                self.checked.any_stream(&topic, Check::Reads, |stream| self.may_use(Operation::Consume, name, stream))
            }
            None => self.allows(Operation::Consume, AclResource::Topic, name),
        }
    }

    /// All partitions that the client may read.
    pub(crate) fn readable_streams(&self) -> Vec<QueueId> {
        let mut readable = Vec::new();
        for topic in self.topics() {
            readable.extend(topic.streams().filter(|stream| self.may_use(Operation::Consume, &topic.name, *stream)));
        }
        readable
    }

    /// Reading and changing a stream need a pattern for its own name, as over AMQP, unless a Kafka client created it. A
    /// topic's ACLs also cover its numbered partitions, but no other stream that somebody has bound to it.
    fn resource_of<'n>(&'n self, operation: Operation, topic: &'n str, stream: QueueId) -> Option<Resource<'n>> {
        let info = self.meta.queue(stream)?;
        if operation == Operation::Publish || info.kafka_topic() == Some(topic) {
            return Some(Resource::kafka(AclResource::Topic, topic));
        }
        let is_numbered =
            info.name.rsplit_once('-').is_some_and(|(of, number)| of == topic && number.parse::<u16>().is_ok());
        let in_acls = if is_numbered { topic } else { &info.name };
        Some(Resource::Kafka { kind: AclResource::Topic, in_acls, in_patterns: &info.name })
    }

    fn may_use(&self, operation: Operation, topic: &str, stream: QueueId) -> bool {
        self.resource_of(operation, topic, stream).is_some_and(|resource| self.gate.allows(operation, resource))
    }

    pub(super) fn admit<'n>(&self, operation: Operation, topic: &'n str) -> Result<Permit<'n>, Code> {
        self.gate
            .admit(operation, Resource::kafka(AclResource::Topic, topic))
            .map_err(|_| Code::TOPIC_AUTHORIZATION_FAILED)
    }

    /// The stream of a partition. For [`Operation::Count`], it is enough to see the topic.
    ///
    /// # Errors
    /// Only a client that sees the topic learns that it does not exist.
    pub fn partition(&self, name: &str, index: i32, operation: Operation) -> Result<Permitted<QueueId>, Code> {
        let denied = Code::TOPIC_AUTHORIZATION_FAILED;
        match self.topic(name).and_then(|topic| topic.partition(index)) {
            _ if operation.permission().is_none() && !self.sees(name) => Err(denied),
            Some(stream) => {
                let resource = self.resource_of(operation, name, stream).ok_or(denied)?;
                Ok(self.gate.admit(operation, resource).map_err(|_| denied)?.covering(stream))
            }
            None if self.has_any_pattern(name) || self.allows(operation, AclResource::Topic, name) => {
                Err(Code::UNKNOWN_TOPIC_OR_PARTITION)
            }
            None => Err(denied),
        }
    }

    /// A topic that the client may change or delete. That needs the permission for all its partitions.
    pub(crate) fn changeable(&self, operation: Operation, name: &str) -> Result<Permitted<Arc<Topic>>, Code> {
        let permit = self.admit(operation, name)?;
        let topic = self.topic(name).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;
        if !topic.streams().all(|stream| self.may_use(operation, name, stream)) {
            return Err(Code::TOPIC_AUTHORIZATION_FAILED);
        }
        Ok(permit.covering(topic))
    }

    /// The same for the changes that no ACL on a topic allows in Kafka.
    pub(crate) fn configurable(&self, name: &str) -> Result<Permitted<Arc<Topic>>, Code> {
        match self.may(Operation::Alter, name) {
            true => self.changeable(Operation::Alter, name),
            false => Err(Code::TOPIC_AUTHORIZATION_FAILED),
        }
    }
}
