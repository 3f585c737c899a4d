//! The types for the CRD `Topic`, which declares a Kafka topic.

use super::{Table, cel_rules, default_vhost, yes};
use crate::api::v1alpha1::custom_schemas;

kind! {
    "Topic", "topics", "mqtopic", ("Vhost", ".spec.vhost"),
    "A Kafka topic of a MessageQueueCluster, as CreateTopics makes it.",
    pub struct TopicSpec {
        /// Its name for clients and in permissions. It cannot change.
        #[schemars(length(min = 1, max = 248), transform = cel_rules::topic_name)]
        pub name: String,
        /// Its virtual host. It cannot change once `status.clusterUid` is set.
        #[serde(default = "default_vhost")]
        #[schemars(transform = cel_rules::reference)]
        pub vhost: String,
        /// Partitions can be added, but not removed. Default: the cluster's for a new topic, and else any number.
        // No rule keeps it from being lowered: a growth that the cluster has rejected must be revertible.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 1, max = 1000))]
        pub partitions: Option<i32>,
        /// The replication factor that Kafka clients see. The cluster and its policies decide the real one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 1, max = 16))]
        pub replicas: Option<i32>,
        /// Kafka's topic settings, such as `cleanup.policy: compact` or `retention.ms: 86400000`. They replace those
        /// that clients have set. Without this field, the settings are left alone.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(schema_with = "custom_schemas::free_object")]
        pub config: Option<Table>,
        /// Delete it only while no partition holds a record. With false, the records are deleted too.
        #[serde(default = "yes")]
        pub delete_if_empty: bool,
    }
}
