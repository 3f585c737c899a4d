//! The queues that the broker keeps for its own features, and the one table of what may be done with each.
//!
//! Two things are outside the table, because they hold for every queue. Anybody in its virtual host may count its
//! messages. The admin API may delete it, which is the last resort after its replicas are lost.

use crate::meta::access::users::Permission;
use crate::meta::effect::Refusal;
use crate::meta::links::shovel_backlogs::BACKLOG_PREFIX;
use crate::meta::protocols::mqtt::RETAINED_QUEUE;
use crate::meta::protocols::topics::GROUPS_QUEUE;
use crate::meta::topology::delayed::exchange_of;

/// The exchange whose routing keys are MQTT's topics.
pub const TOPICS_EXCHANGE: &str = "amq.topic";

/// The kind follows from the queue's name, and is not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InternalQueue {
    /// The messages of an `x-delayed-message` exchange that are not due yet.
    Delays,
    /// MQTT's retained messages.
    Retained,
    /// The offsets of Kafka's consumer groups.
    KafkaGroups,
    /// The messages of an MQTT session or shared subscription.
    MqttSession,
    /// The messages that a shovel has yet to move from an exchange.
    ShovelBacklog,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueOperation {
    /// By its name, through the default exchange.
    Publish,
    /// A move whose messages keep their routing keys. In MQTT's queues, each needs the permission for its topic.
    MoveInto,
    Bind,
    /// Also a get, a move, and a link's source.
    Consume,
    Browse,
    Purge,
    Delete,
    Federate,
    /// In definitions.
    Export,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueRule {
    /// As for any queue.
    Allowed,
    /// The operation reaches the topics of all users, so it needs more than for other queues.
    Needs {
        on_queue: Permission,
        on_all_topics: Permission,
    },
    /// Only for the shovel whose queue it is, and for administrators. Many users have permissions for its name.
    Private,
    Refused,
}

impl InternalQueue {
    pub fn named(queue: &str) -> Option<InternalQueue> {
        let is_session = ["mqtt-subscription-", "mqtt-shared-"].iter().any(|prefix| queue.starts_with(prefix));
        match queue {
            RETAINED_QUEUE => Some(InternalQueue::Retained),
            GROUPS_QUEUE => Some(InternalQueue::KafkaGroups),
            _ if queue.starts_with(BACKLOG_PREFIX) => Some(InternalQueue::ShovelBacklog),
            _ if is_session => Some(InternalQueue::MqttSession),
            _ => exchange_of(queue).map(|_| InternalQueue::Delays),
        }
    }

    /// The metadata machine applies the rules for `Bind`, so changing one of those needs a machine version.
    fn rule(self, operation: QueueOperation) -> QueueRule {
        use InternalQueue::{Delays, KafkaGroups, MqttSession, Retained, ShovelBacklog};
        use Permission::{Configure, Read, Write};
        use QueueOperation::{Bind, Browse, Consume, Delete, Export, Federate, MoveInto, Publish, Purge};
        use QueueRule::{Allowed, Needs, Private, Refused};
        match (self, operation) {
            (Delays, Browse | Purge) => Allowed,
            (Delays, Publish | MoveInto | Bind | Consume | Delete | Federate | Export) => Refused,

            (Retained, MoveInto) => Allowed,
            (Retained, Browse) => Needs { on_queue: Read, on_all_topics: Read },
            (Retained, Purge) => Needs { on_queue: Configure, on_all_topics: Write },
            (Retained, Publish | Bind | Consume | Delete | Federate | Export) => Refused,

            (KafkaGroups, Publish | MoveInto | Bind | Consume | Browse | Purge | Delete | Federate | Export) => Refused,

            // As in RabbitMQ, the permissions for its name protect a session's queue.
            (MqttSession, Publish | MoveInto | Bind | Consume | Browse | Purge | Delete | Export) => Allowed,
            (MqttSession, Federate) => Refused,

            (ShovelBacklog, MoveInto | Bind | Consume | Browse | Purge | Delete) => Private,
            // As for an exclusive queue. The router must know a queue by its name in order to unbind it.
            (ShovelBacklog, Publish) => Allowed,
            (ShovelBacklog, Federate | Export) => Refused,
        }
    }
}

impl QueueOperation {
    /// The rule for the queue of this name, which need not be an internal one.
    pub fn rule_for(self, queue: &str) -> QueueRule {
        InternalQueue::named(queue).map_or(QueueRule::Allowed, |kind| kind.rule(self))
    }

    pub fn is_refused_for(self, queue: &str) -> bool {
        self.rule_for(queue) == QueueRule::Refused
    }

    /// # Errors
    /// 403 if nobody may do this with the queue.
    pub fn check(self, vhost: &str, queue: &str) -> Result<(), Refusal> {
        let content = match InternalQueue::named(queue).filter(|kind| kind.rule(self) == QueueRule::Refused) {
            None => return Ok(()),
            Some(InternalQueue::Delays) => {
                &format!("the delayed messages of exchange '{}'", exchange_of(queue).unwrap_or_default())[..]
            }
            Some(InternalQueue::Retained) => "the retained messages of MQTT",
            Some(InternalQueue::KafkaGroups) => "the offsets of Kafka's consumer groups",
            Some(InternalQueue::MqttSession) => "the messages of an MQTT session",
            Some(InternalQueue::ShovelBacklog) => "the backlog of a shovel",
        };
        Err(Refusal { code: 403, text: format!("queue '{queue}' in vhost '{vhost}' holds {content}") })
    }
}
