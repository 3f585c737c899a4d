//! The table of which operations are allowed on each kind of queue: an ordinary one, or one that the broker creates for
//! itself.
//!
//! It covers clients, policies, shovels, federation links, restores and definitions. A new difference between kinds is
//! a new field of [`QueueKindRules`]. Each kind spells out every field, so none is forgotten.
//!
//! The machines apply `content`, `publish`, `bind`, `limits` and the two versions. Changing one of those needs a machine
//! version.

use super::QueueRule::{Allowed, Needs, Private, Refused};
use super::{InternalQueue, QueueOperation, QueueRule, names};
use crate::meta::access::users::Permission::{Configure, Read, Write};
use crate::version::MachineVersion;

/// One row of the table.
#[derive(Debug)]
pub struct QueueKindRules {
    /// What the queue holds, for the text of a refusal.
    pub(super) content: &'static str,

    // Clients. A link's ends are clients too.
    publish: QueueRule,
    move_into: QueueRule,
    bind: QueueRule,
    consume: QueueRule,
    browse: QueueRule,
    purge: QueueRule,
    delete: QueueRule,
    /// Its readers take routing keys as topics, so a message that is moved there keeps its key.
    pub has_topics_as_keys: bool,
    /// Whoever stores a message must declare the queue if it is missing.
    pub is_declared_by_first_message: bool,

    // Declarations
    /// From which version on the machine creates it. Gateways refuse all names with `amq.` to clients.
    declarable_since: Option<MachineVersion>,
    /// From which version on it does not count towards `max-queues`. Only for [`names::SINGLETONS`] and client ids.
    uncounted_since: Option<MachineVersion>,

    // Policies
    pub(crate) limits: LimitRule,

    // Links
    federate: QueueRule,

    // Restores
    pub restore: RestoreRule,

    // Definitions
    export: QueueRule,
    /// An import skips the others without an error.
    pub is_imported: bool,
}

/// Where a queue's limits come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LimitRule {
    /// From its arguments and policies.
    Configured,
    /// The same, but `expires` is ignored.
    ConfiguredWithoutExpiry,
    /// Fixed: it has none.
    Unlimited,
    /// Fixed: each message leaves as a dead letter when it is due.
    UntilDue,
    /// Fixed: one message for each topic, and a limited number of topics.
    OnePerTopic,
}

/// What a restore in place does with a queue. A restore as a new cluster does not ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreRule {
    Copied,
    /// In a restored virtual host, it gets a name that no owner claims.
    Renamed,
    /// Its content is not messages, so a restore of this queue is refused.
    Refused {
        content: &'static str,
        remedy: &'static str,
    },
}

const ORDINARY: QueueKindRules = QueueKindRules {
    content: "messages",
    publish: Allowed,
    move_into: Allowed,
    bind: Allowed,
    consume: Allowed,
    browse: Allowed,
    purge: Allowed,
    delete: Allowed,
    has_topics_as_keys: false,
    is_declared_by_first_message: false,
    declarable_since: Some(MachineVersion::OLDEST),
    uncounted_since: None,
    limits: LimitRule::Configured,
    federate: Allowed,
    restore: RestoreRule::Copied,
    export: Allowed,
    is_imported: true,
};

/// A reserved name that no kind uses.
const RESERVED: QueueKindRules = QueueKindRules { declarable_since: None, is_imported: false, ..ORDINARY };

const DELAYS: QueueKindRules = QueueKindRules {
    content: "the delayed messages",
    publish: Refused,
    move_into: Refused,
    bind: Refused,
    consume: Refused,
    browse: Allowed,
    purge: Allowed,
    delete: Refused,
    has_topics_as_keys: false,
    is_declared_by_first_message: false,
    declarable_since: Some(MachineVersion::OLDEST),
    uncounted_since: None,
    limits: LimitRule::UntilDue,
    federate: Refused,
    restore: RestoreRule::Copied,
    export: Refused,
    is_imported: false,
};

const RETAINED: QueueKindRules = QueueKindRules {
    content: "the retained messages of MQTT",
    publish: Refused,
    move_into: Allowed,
    bind: Refused,
    consume: Refused,
    browse: Needs { on_queue: Read, on_all_topics: Read },
    purge: Needs { on_queue: Configure, on_all_topics: Write },
    delete: Refused,
    has_topics_as_keys: true,
    is_declared_by_first_message: true,
    declarable_since: Some(MachineVersion::MQTT),
    uncounted_since: None,
    limits: LimitRule::OnePerTopic,
    federate: Refused,
    restore: RestoreRule::Copied,
    export: Refused,
    is_imported: false,
};

const KAFKA_GROUPS: QueueKindRules = QueueKindRules {
    content: "the offsets of Kafka's consumer groups",
    publish: Refused,
    move_into: Refused,
    bind: Refused,
    consume: Refused,
    browse: Refused,
    purge: Refused,
    delete: Refused,
    has_topics_as_keys: false,
    is_declared_by_first_message: false,
    declarable_since: Some(MachineVersion::KAFKA),
    // There is only one, and consumers cannot work without it.
    uncounted_since: Some(MachineVersion::UNCOUNTED_GROUPS_QUEUE),
    limits: LimitRule::Unlimited,
    federate: Refused,
    restore: RestoreRule::Refused {
        content: "Kafka's consumer groups and their offsets",
        remedy: "restore a topic under a new name, or the backup as a new cluster. Read the offsets there, and set them \
                 with `kafka-consumer-groups.sh --reset-offsets`",
    },
    export: Refused,
    is_imported: false,
};

/// As in RabbitMQ, the permissions for its name protect a session's queue.
const MQTT_SESSION: QueueKindRules = QueueKindRules {
    content: "the messages of an MQTT session",
    publish: Allowed,
    move_into: Allowed,
    bind: Allowed,
    consume: Allowed,
    browse: Allowed,
    purge: Allowed,
    delete: Allowed,
    has_topics_as_keys: true,
    is_declared_by_first_message: false,
    declarable_since: Some(MachineVersion::OLDEST),
    uncounted_since: None,
    limits: LimitRule::Configured,
    federate: Refused,
    restore: RestoreRule::Copied,
    export: Allowed,
    is_imported: true,
};

const SHOVEL_BACKLOG: QueueKindRules = QueueKindRules {
    content: "the backlog of a shovel",
    // As for an exclusive queue. The router must know a queue by its name in order to unbind it.
    publish: Allowed,
    move_into: Private,
    bind: Private,
    consume: Private,
    browse: Private,
    purge: Private,
    delete: Private,
    has_topics_as_keys: false,
    is_declared_by_first_message: false,
    declarable_since: Some(MachineVersion::OLDEST),
    uncounted_since: None,
    // The queue of a paused shovel has no consumer, but is not unused.
    limits: LimitRule::ConfiguredWithoutExpiry,
    federate: Refused,
    // Its shovel may be deleted, or still run on the original. Under its own name, it would be deleted with that shovel.
    restore: RestoreRule::Renamed,
    export: Refused,
    is_imported: true,
};

const JMS_CLIENT_ID: QueueKindRules = QueueKindRules {
    content: "a JMS client id",
    publish: Refused,
    move_into: Refused,
    bind: Refused,
    consume: Refused,
    browse: Refused,
    purge: Refused,
    delete: Refused,
    has_topics_as_keys: false,
    is_declared_by_first_message: false,
    declarable_since: Some(MachineVersion::JMS_CONVENTIONS),
    // A connection has at most one, and consumers must get in at the limit.
    uncounted_since: Some(MachineVersion::JMS_CONVENTIONS),
    limits: LimitRule::Unlimited,
    federate: Refused,
    // It is exclusive, so no backup has it.
    restore: RestoreRule::Copied,
    export: Refused,
    is_imported: false,
};

impl QueueKindRules {
    /// The row for the queue of this name, which need not be an internal one.
    pub fn of(queue: &str) -> &'static QueueKindRules {
        match InternalQueue::named(queue) {
            Some(InternalQueue::Delays) => &DELAYS,
            Some(InternalQueue::Retained) => &RETAINED,
            Some(InternalQueue::KafkaGroups) => &KAFKA_GROUPS,
            Some(InternalQueue::MqttSession) => &MQTT_SESSION,
            Some(InternalQueue::ShovelBacklog) => &SHOVEL_BACKLOG,
            Some(InternalQueue::JmsClientId) => &JMS_CLIENT_ID,
            None if names::is_reserved(queue) => &RESERVED,
            None => &ORDINARY,
        }
    }

    pub(super) fn rule(&self, operation: QueueOperation) -> QueueRule {
        match operation {
            QueueOperation::Publish => self.publish,
            QueueOperation::MoveInto => self.move_into,
            QueueOperation::Bind => self.bind,
            QueueOperation::Consume => self.consume,
            QueueOperation::Browse => self.browse,
            QueueOperation::Purge => self.purge,
            QueueOperation::Delete => self.delete,
            QueueOperation::Federate => self.federate,
            QueueOperation::Export => self.export,
        }
    }

    pub(crate) fn is_declarable(&self, version: MachineVersion) -> bool {
        self.declarable_since.is_some_and(|since| version >= since)
    }

    /// Whether the queue counts towards `max-queues`.
    pub(crate) fn is_counted(&self, version: MachineVersion) -> bool {
        self.uncounted_since.is_none_or(|since| version < since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reserved_name_is_declarable_from_the_version_of_its_feature() {
        let versions = [MachineVersion::STREAMS, MachineVersion::KAFKA, MachineVersion::NEWEST];
        let cases = [
            ("orders", [true, true, true]),
            ("amq.gen-1", [true, true, true]),
            ("amq.gen-shovel-1", [true, true, true]),
            ("amq.delayed.later", [true, true, true]),
            ("amq.mqtt.retained", [false, true, true]),
            ("amq.kafka.groups", [false, true, true]),
            ("amq.kafka.groups.2", [false, false, false]),
        ];
        for (queue, expected) in cases {
            assert_eq!(versions.map(|version| QueueKindRules::of(queue).is_declarable(version)), expected, "{queue}");
        }
    }
}
