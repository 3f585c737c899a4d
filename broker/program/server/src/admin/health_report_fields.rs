//! Adds the broker's version, supported features and disk usage to the health report of the admin API.
//!
//! The rest of the report comes from the engine, which does not know these facts about the process.

use holdfast_admin::Health;

use crate::storage::disk_space::Disk;

pub(super) fn with_process(health: Health, version: &str, disk: Disk) -> Health {
    Health {
        version: version.to_owned(),
        // Settings that older builds ignore. The operator reports a spec that needs one of them.
        features: [
            holdfast_admin::CANARY_FEATURE,
            holdfast_admin::SLOW_MEMBERS_FEATURE,
            "certificateLogin",
            "queueLimit",
            "quotas",
            "readQuotas",
            "audit",
            "authentication",
            holdfast_admin::authentication_config::EXTENDED_FEATURE,
            holdfast_admin::authentication_config::HTTP_TIMEOUT_FEATURE,
            "clientIdMustMatch",
            "archive",
            "storeAddressing",
            "cloudStores",
            "shovels",
            "kafkaTopics",
            "proxyProtocol",
            "peerCompression",
            holdfast_admin::OFFSET_GAP_FEATURE,
            "rabbitmqCompatibility",
            "activemqCompatibility",
            "maxCleanSessionBytes",
            "maxOfflineMessages",
            "maxOfflineBytes",
            "keepOfflineQos0",
        ]
        .into_iter()
        .chain(crate::config::listeners::KINDS.iter().map(|kind| kind.key))
        .map(String::from)
        .collect(),
        disk_bytes_used: disk.used_bytes,
        disk_bytes_free: disk.free_bytes,
        ..health
    }
}
