//! The types for the CRDs `Queue`, `Exchange`, `Binding` and `SuperStream`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Table, cel_rules, default_vhost, yes};
use crate::api::v1alpha1::custom_schemas;

kind! {
    "Queue", "queues", "mqq", ("Vhost", ".spec.vhost"),
    "A queue or stream of a MessageQueueCluster.",
    pub struct QueueSpec {
        /// Its name in the cluster. It cannot change.
        #[schemars(transform = cel_rules::name)]
        pub name: String,
        /// Its virtual host. It cannot change once `status.clusterUid` is set.
        #[serde(default = "default_vhost")]
        #[schemars(transform = cel_rules::reference)]
        pub vhost: String,
        /// Default: that of the virtual host for a new queue, and any for one that exists.
        #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
        pub queue_type: Option<QueueType>,
        /// A durable queue is replicated and on disk. Any other is in the memory of one member, and is lost with it.
        #[serde(default)]
        pub durable: bool,
        /// The cluster deletes it when its last consumer leaves. The operator then declares it again.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub auto_delete: bool,
        /// Such as `x-delivery-limit: 20`. A queue keeps the arguments that it was declared with; a Policy can change.
        #[serde(default, skip_serializing_if = "Table::is_empty")]
        #[schemars(schema_with = "custom_schemas::free_object")]
        pub arguments: Table,
        /// Delete it only while it holds no message. With false, the messages are deleted too.
        #[serde(default = "yes")]
        pub delete_if_empty: bool,
        /// Delete it only while it has no consumer.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub delete_if_unused: bool,
    }
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum QueueType {
    Classic,
    Quorum,
    Stream,
}

kind! {
    "Exchange", "exchanges", "mqx", ("Vhost", ".spec.vhost"),
    "An exchange of a MessageQueueCluster.",
    pub struct ExchangeSpec {
        /// Its name in the cluster. It cannot change.
        #[schemars(transform = cel_rules::name)]
        pub name: String,
        /// Its virtual host. It cannot change once `status.clusterUid` is set.
        #[serde(default = "default_vhost")]
        #[schemars(transform = cel_rules::reference)]
        pub vhost: String,
        /// `direct`, `fanout`, `topic`, `headers`, or another type that the cluster has.
        #[serde(default = "direct", rename = "type")]
        #[schemars(length(min = 1, max = 255))]
        pub exchange_type: String,
        /// One that is not durable is lost, with its bindings, when all members are down at the same time.
        #[serde(default)]
        pub durable: bool,
        /// The cluster deletes it with its last binding. The operator then declares it again.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub auto_delete: bool,
        /// Such as `alternate-exchange: unrouted`. An exchange keeps the arguments that it was declared with.
        #[serde(default, skip_serializing_if = "Table::is_empty")]
        #[schemars(schema_with = "custom_schemas::free_object")]
        pub arguments: Table,
        /// Type `x-delayed-message`: delete it only while no message waits in it. With false, they are deleted too.
        #[serde(default = "yes")]
        pub delete_if_empty: bool,
    }
}

fn direct() -> String {
    "direct".to_owned()
}

kind! {
    "Binding", "bindings", "mqbind", ("Vhost", ".spec.vhost"),
    "A binding from an exchange to a queue or an exchange of a MessageQueueCluster. Once it is declared, only its deletionPolicy can change.",
    pub struct BindingSpec {
        /// Its virtual host.
        #[serde(default = "default_vhost")]
        #[schemars(transform = cel_rules::reference)]
        pub vhost: String,
        /// The name of the exchange from which messages come.
        #[schemars(transform = cel_rules::reference)]
        pub source: String,
        /// The name of the queue or exchange to which they go.
        #[schemars(transform = cel_rules::reference)]
        pub destination: String,
        /// Which of the two that is.
        pub destination_type: DestinationType,
        /// The key or pattern that selects messages.
        #[serde(default)]
        #[schemars(length(max = 255), transform = cel_rules::immutable)]
        pub routing_key: String,
        /// Such as the headers that select messages of a headers exchange.
        #[serde(default)]
        #[schemars(schema_with = "custom_schemas::free_object", transform = cel_rules::immutable)]
        pub arguments: Table,
    }
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum DestinationType {
    Exchange,
    Queue,
}

kind! {
    "SuperStream", "superstreams", "mqss", ("Vhost", ".spec.vhost"),
    "A super stream of a MessageQueueCluster: an exchange, and a stream for each partition.",
    #[schemars(transform = cel_rules::only_growing)]
    pub struct SuperStreamSpec {
        /// The name of its exchange. The streams are named `NAME-KEY`, or `NAME#NUMBER` if a Kafka client has created
        /// the topic. It cannot change.
        #[schemars(transform = cel_rules::name)]
        pub name: String,
        /// Its virtual host. It cannot change once `status.clusterUid` is set.
        #[serde(default = "default_vhost")]
        #[schemars(transform = cel_rules::reference)]
        pub vhost: String,
        /// The number of streams. It can only grow.
        #[serde(default = "three")]
        #[schemars(range(min = 1, max = 1000))]
        pub partitions: i32,
        /// One key for each partition; keys can only be added at the end. Default: `0`, `1` and so on, with a second
        /// exchange `NAME.by-key` that chooses a partition by the hash of the routing key.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(length(min = 1, max = 1000), inner(length(min = 1, max = 253), regex(pattern = cel_rules::ONE_LINE)))]
        pub routing_keys: Vec<String>,
        /// Its settings as a Kafka topic, such as `cleanup.policy: compact` or `retention.ms: 86400000`. They replace
        /// those that Kafka clients have set. Without this field, the settings are left alone.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(schema_with = "custom_schemas::free_object")]
        pub config: Option<Table>,
        /// Delete it only while no partition holds a message. With false, the messages are deleted too.
        #[serde(default = "yes")]
        pub delete_if_empty: bool,
    }
}

fn three() -> i32 {
    3
}
