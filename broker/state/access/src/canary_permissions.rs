//! The permissions of a member's canary (its built-in health check client) in the canary's virtual host.

use holdfast_machines::meta::mqtt_sessions::ClientId;
use holdfast_machines::meta::{CANARY_TOPIC_PREFIX, CANARY_VHOST, Permission, TOPICS_EXCHANGE};

/// The member's name is that of its queue, its only routing key, and its MQTT client id.
pub(crate) fn may(member: &str, permission: Permission, name: &str) -> bool {
    let is_topic = name == TOPICS_EXCHANGE || name.strip_prefix(CANARY_TOPIC_PREFIX) == Some(member);
    let client = ClientId { vhost: CANARY_VHOST.into(), name: member.into() };
    match permission {
        _ if name == client.queue_name() => true,
        Permission::Configure => false,
        Permission::Write => is_topic || name.is_empty(),
        Permission::Read => is_topic || name == member,
    }
}
