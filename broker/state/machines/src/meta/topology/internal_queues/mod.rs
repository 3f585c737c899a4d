//! Defines the queues that the broker keeps for its own features, and which operations are allowed on each.
//!
//! `names` derives the kind from a name, and is the only code that reads such names. `allowed_operations` is the one
//! table of these rules.
//!
//! Two things are outside the table, because they hold for every queue. Anybody in its virtual host may count its
//! messages. The admin API may delete it, which is the last resort after its replicas are lost.

mod allowed_operations;
pub(crate) mod names;

pub(crate) use allowed_operations::LimitRule;
pub use allowed_operations::{QueueKindRules, RestoreRule};

use crate::meta::access::users::Permission;
use crate::meta::replies_and_changes::Refusal;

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
    /// The lock for a JMS client id. It has no messages.
    JmsClientId,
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

impl QueueOperation {
    /// The rule for the queue of this name, which need not be an internal one.
    pub fn rule_for(self, queue: &str) -> QueueRule {
        QueueKindRules::of(queue).rule(self)
    }

    pub fn is_refused_for(self, queue: &str) -> bool {
        self.rule_for(queue) == QueueRule::Refused
    }

    /// # Errors
    /// 403 if nobody may do this with the queue.
    pub fn check(self, vhost: &str, queue: &str) -> Result<(), Refusal> {
        if !self.is_refused_for(queue) {
            return Ok(());
        }
        let content = QueueKindRules::of(queue).content;
        let owner = names::delayed_exchange(queue).map(|name| format!(" of exchange '{name}'")).unwrap_or_default();
        Err(Refusal { code: 403, text: format!("queue '{queue}' in vhost '{vhost}' holds {content}{owner}") })
    }
}
