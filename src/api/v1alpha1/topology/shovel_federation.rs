//! The types for the CRDs `Shovel` and `Federation`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{NameReference, Table, cel_rules, default_vhost};
use crate::api::v1alpha1::custom_schemas;

kind! {
    "Shovel", "shovels", "mqshovel", ("Vhost", ".spec.vhost"),
    "A shovel of a MessageQueueCluster, which moves messages within the cluster or between brokers.",
    pub struct ShovelSpec {
        /// Its name in the cluster. It cannot change.
        #[schemars(transform = cel_rules::name)]
        pub name: String,
        /// Its virtual host. It cannot change once `status.clusterUid` is set.
        #[serde(default = "default_vhost")]
        #[schemars(transform = cel_rules::reference)]
        pub vhost: String,
        /// A Secret with the keys `srcUri` and `destUri`. Each holds a URI, or several separated by commas.
        pub uri_secret: NameReference,
        /// When the source gets its acknowledgement. Default: `on-confirm`; the others can lose messages.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub ack_mode: Option<AckMode>,
        /// Seconds between connection attempts. Default, also for 0: 5.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 0, max = 315_360_000))]
        pub reconnect_delay: Option<i32>,
        /// The protocol of the source.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub src_protocol: Option<Protocol>,
        /// The queue to consume from. A missing one is declared.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255))]
        pub src_queue: Option<String>,
        /// The arguments with which it is declared.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(schema_with = "custom_schemas::free_object")]
        pub src_queue_args: Option<Table>,
        /// Wait for that queue if it is missing, instead of declaring it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub src_predeclared: Option<bool>,
        /// The exchange to consume from, instead of a queue.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255))]
        pub src_exchange: Option<String>,
        /// The key with which that exchange is bound.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255))]
        pub src_exchange_key: Option<String>,
        /// The arguments of the shovel's consumer.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(schema_with = "custom_schemas::free_object")]
        pub src_consumer_args: Option<Table>,
        /// The tag of the shovel's consumer. A stream stores the shovel's offset under this name.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255))]
        pub src_consumer_name: Option<String>,
        /// Messages in flight. Default, also for 0: 1000.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 0, max = 65535))]
        pub src_prefetch_count: Option<i32>,
        /// Only `never`: the operator would set a shovel again that has deleted itself.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255), transform = cel_rules::never)]
        pub src_delete_after: Option<String>,
        /// The protocol of the destination.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub dest_protocol: Option<Protocol>,
        /// The queue to publish to. A missing one is declared.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255))]
        pub dest_queue: Option<String>,
        /// The arguments with which it is declared.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(schema_with = "custom_schemas::free_object")]
        pub dest_queue_args: Option<Table>,
        /// Wait for that queue if it is missing, instead of declaring it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub dest_predeclared: Option<bool>,
        /// The exchange to publish to, instead of a queue. Default: that of each message.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255))]
        pub dest_exchange: Option<String>,
        /// The routing key to publish with. Default: that of each message.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255))]
        pub dest_exchange_key: Option<String>,
        /// What happens to a message that the destination cannot route. Default: `drop` for a new shovel with
        /// `srcExchange` and without `destQueue`, otherwise `hold`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub on_unroutable: Option<OnUnroutable>,
        /// Properties to replace, such as `delivery_mode: 2`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(schema_with = "custom_schemas::free_object")]
        pub dest_publish_properties: Option<Table>,
        /// Add the header `x-shovelled`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub dest_add_forward_headers: Option<bool>,
        /// Add the header `x-shovelled-timestamp`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub dest_add_timestamp_header: Option<bool>,
        /// The older name of `srcPrefetchCount`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 0, max = 65535))]
        pub prefetch_count: Option<i32>,
        /// The older name of `srcDeleteAfter`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255), transform = cel_rules::never)]
        pub delete_after: Option<String>,
        /// The older name of `destAddForwardHeaders`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub add_forward_headers: Option<bool>,
        /// Rejected: AMQP 1.0 only.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255), transform = cel_rules::of_amqp_1_0)]
        pub src_address: Option<String>,
        /// Rejected: AMQP 1.0 only.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255), transform = cel_rules::of_amqp_1_0)]
        pub dest_address: Option<String>,
        /// Rejected: AMQP 1.0 only.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(schema_with = "custom_schemas::free_object", transform = cel_rules::of_amqp_1_0)]
        pub dest_application_properties: Option<Table>,
        /// Rejected: AMQP 1.0 only.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(schema_with = "custom_schemas::free_object", transform = cel_rules::of_amqp_1_0)]
        pub dest_properties: Option<Table>,
        /// Rejected: AMQP 1.0 only.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(schema_with = "custom_schemas::free_object", transform = cel_rules::of_amqp_1_0)]
        pub dest_message_annotations: Option<Table>,
    }
}

kind! {
    "Federation", "federations", "mqfed", ("Vhost", ".spec.vhost"),
    "An upstream of a MessageQueueCluster. A Policy says which exchanges and queues get messages from it.",
    pub struct FederationSpec {
        /// Its name in the cluster. It cannot change.
        #[schemars(transform = cel_rules::name)]
        pub name: String,
        /// Its virtual host. It cannot change once `status.clusterUid` is set.
        #[serde(default = "default_vhost")]
        #[schemars(transform = cel_rules::reference)]
        pub vhost: String,
        /// A Secret with the key `uri`. It holds a URI, or several separated by commas.
        pub uri_secret: NameReference,
        /// When the source gets its acknowledgement. Default: `on-confirm`; the others can lose messages.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub ack_mode: Option<AckMode>,
        /// Seconds between connection attempts. Default, also for 0: 5.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 0, max = 315_360_000))]
        pub reconnect_delay: Option<i32>,
        /// Messages in flight. Default, also for 0: 1000.
        #[serde(default, rename = "prefetch-count", skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 0, max = 65535))]
        pub prefetch_count: Option<i32>,
        /// Keep the property `user-id` of messages. Not for teams.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub trust_user_id: Option<bool>,
        /// The name of the exchange at the upstream. Default: the local name.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255))]
        pub exchange: Option<String>,
        /// The name of the queue at the upstream. Default: the local name.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 255))]
        pub queue: Option<String>,
        /// Exchanges: how many links a message may pass. Default, also for 0: 1.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 0, max = 32767))]
        pub max_hops: Option<i32>,
        /// Exchanges: `x-expires` of the link's queue at the upstream, in milliseconds. Default, also for 0: none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 0, max = 315_360_000_000_i64))]
        pub expires: Option<i64>,
        /// Exchanges: `x-message-ttl` of that queue, in milliseconds. Default, also for 0: none.
        #[serde(default, rename = "messageTTL", skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 0, max = 315_360_000_000_i64))]
        pub message_ttl: Option<i64>,
        /// Exchanges: the type of that queue.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub queue_type: Option<UpstreamQueueType>,
        /// Exchanges: with `never`, that queue stays when the link is removed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub resource_cleanup_mode: Option<CleanupMode>,
    }
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum AckMode {
    OnConfirm,
    OnPublish,
    NoAck,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    Amqp091,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum UpstreamQueueType {
    Classic,
    Quorum,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum CleanupMode {
    Default,
    Never,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum OnUnroutable {
    Hold,
    Drop,
}
