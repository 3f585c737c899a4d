//! Builds and parses the names of the queues that the broker creates for itself, such as those for MQTT sessions and
//! retained messages.
//!
//! These names are stored in logs and snapshots, so they never change.

use super::{InternalQueue, QueueKindRules, RestoreRule};
use crate::ids::QueueId;
use crate::meta::record_types::Vhost;

/// The queue with the retained messages of a virtual host.
pub const RETAINED_QUEUE: &str = "amq.mqtt.retained";
/// The queue in which a virtual host keeps its consumer groups. It has no messages.
pub const CONSUMER_GROUPS_QUEUE: &str = "amq.kafka.groups";
/// The kinds of which a virtual host has at most one queue.
pub(crate) const SINGLETONS: [&str; 2] = [RETAINED_QUEUE, CONSUMER_GROUPS_QUEUE];
/// The name of the exchange follows.
const DELAYS_PREFIX: &str = "amq.delayed.";
/// Messages with a delivery delay, for any exchange. No delayed exchange can have the name that this implies.
pub const SCHEDULED_QUEUE: &str = "amq.delayed.amq.scheduled";
const JMS_CLIENT_ID_PREFIX: &str = "amq.jms.client-id.";
/// RabbitMQ's name for the queue of a session has the client id between these.
const SESSION_PREFIX: &str = "mqtt-subscription-";
const SESSION_SUFFIX: &str = "qos1";
const SHARED_SUBSCRIPTION_PREFIX: &str = "mqtt-shared-";
/// Permissions for the exclusive queues of shovels cover these names too. So they have the same characters and length.
const BACKLOG_PREFIX: &str = "amq.gen-shovel-";
const RESTORED_SUFFIX: &str = "-restored";

impl InternalQueue {
    pub fn named(queue: &str) -> Option<InternalQueue> {
        let is_session = [SESSION_PREFIX, SHARED_SUBSCRIPTION_PREFIX].iter().any(|prefix| queue.starts_with(prefix));
        match queue {
            RETAINED_QUEUE => Some(InternalQueue::Retained),
            CONSUMER_GROUPS_QUEUE => Some(InternalQueue::KafkaGroups),
            _ if queue.starts_with(BACKLOG_PREFIX) => Some(InternalQueue::ShovelBacklog),
            _ if is_session => Some(InternalQueue::MqttSession),
            _ if queue.starts_with(JMS_CLIENT_ID_PREFIX) => Some(InternalQueue::JmsClientId),
            _ => delayed_exchange(queue).map(|_| InternalQueue::Delays),
        }
    }
}

/// Whether the broker has chosen the name, because the declaration had none.
pub(crate) fn is_generated(queue: &str) -> bool {
    queue.starts_with("amq.gen-")
}

/// Whether only an internal queue may have this name.
pub(super) fn is_reserved(queue: &str) -> bool {
    queue.starts_with("amq.") && !is_generated(queue)
}

pub(crate) fn of_delays(exchange: &str) -> String {
    format!("{DELAYS_PREFIX}{exchange}")
}

/// The exchange whose delayed messages the queue holds.
pub(crate) fn delayed_exchange(queue: &str) -> Option<&str> {
    queue.strip_prefix(DELAYS_PREFIX)
}

pub(crate) fn of_session(client_id: &str) -> String {
    format!("{SESSION_PREFIX}{client_id}{SESSION_SUFFIX}")
}

/// The client whose session the queue holds. A shared subscription has none.
pub(crate) fn client_id(queue: &str) -> Option<&str> {
    queue.strip_prefix(SESSION_PREFIX)?.strip_suffix(SESSION_SUFFIX)
}

/// If `queue` holds this client's session: the name of the second queue that it would have in RabbitMQ.
pub fn qos_0_queue_name(queue: &str, client: &str) -> Option<String> {
    (client_id(queue) == Some(client)).then(|| format!("{SESSION_PREFIX}{client}qos0"))
}

pub(crate) fn is_shared_subscription(queue: &str) -> bool {
    queue.starts_with(SHARED_SUBSCRIPTION_PREFIX)
}

pub fn jms_client_id_queue(client_id: &str) -> String {
    format!("{JMS_CLIENT_ID_PREFIX}{client_id}")
}

pub(crate) fn jms_client_ids_in(vhost: &Vhost) -> usize {
    vhost
        .queues
        .range(JMS_CLIENT_ID_PREFIX.to_owned()..)
        .take_while(|(name, _)| name.starts_with(JMS_CLIENT_ID_PREFIX))
        .count()
}

/// `digest` identifies the shovel.
pub(crate) fn of_backlog(digest: u64) -> String {
    format!("{BACKLOG_PREFIX}{:015x}", digest >> 4)
}

/// The backlogs in a virtual host, without restored ones, which belong to no shovel.
pub(crate) fn backlogs_in(vhost: &Vhost) -> impl Iterator<Item = QueueId> {
    let all = vhost.queues.range(BACKLOG_PREFIX.to_owned()..).take_while(|(name, _)| name.starts_with(BACKLOG_PREFIX));
    all.filter(|(name, _)| !name.ends_with(RESTORED_SUFFIX)).map(|(_, id)| *id)
}

/// The name of a queue in a restored virtual host.
pub fn name_in_restored_vhost(queue: &str) -> String {
    match QueueKindRules::of(queue).restore {
        RestoreRule::Renamed if !queue.ends_with(RESTORED_SUFFIX) => format!("{queue}{RESTORED_SUFFIX}"),
        _ => queue.to_owned(),
    }
}
