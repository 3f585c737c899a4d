//! The types for the access control CRDs: `Vhost`, `User`, `Permission` and `TopicPermission`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AclRule, NameReference, QueueType, cel_rules, yes};
use crate::api::v1alpha1::custom_schemas;

const QUANTITY: &str = "^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$";

kind! {
    "Vhost", "vhosts", "mqvhost", ("Vhost", ".spec.name"),
    "A virtual host of a MessageQueueCluster.",
    pub struct VhostSpec {
        /// Its name in the cluster. It cannot change.
        #[schemars(transform = cel_rules::name)]
        pub name: String,
        /// Copy its messages to the exchange `amq.rabbitmq.trace`. Not for teams.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub tracing: bool,
        /// Labels for people and tools.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(length(max = 50), inner(length(min = 1, max = 255)))]
        pub tags: Vec<String>,
        /// The type of new queues that name none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub default_queue_type: Option<QueueType>,
        /// A limit that is negative is removed. So is a missing one, unless the cluster's `spec.topology` sets it. Not for
        /// teams.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub limits: Option<VhostLimits>,
        /// Delete it only while none of its queues and streams holds a message. With false, the messages are deleted too.
        #[serde(default = "yes")]
        pub delete_if_empty: bool,
    }
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct VhostLimits {
    /// Maximum connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = i32::MAX))]
    pub connections: Option<i32>,
    /// Maximum queues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = i32::MAX))]
    pub queues: Option<i32>,
    /// Maximum size of all its messages, without replicas: a quantity such as `10Gi`. At this size, new publishes are
    /// rejected or blocked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 20), regex(pattern = QUANTITY))]
    pub stored_bytes: Option<String>,
    #[serde(flatten)]
    pub rates: Rates,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Rates {
    /// Publishers are throttled to this many bytes a second, on all members together: a quantity such as `5Mi`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 20), regex(pattern = QUANTITY))]
    pub publish_bytes_per_second: Option<String>,
    /// Publishers are throttled to this many messages a second, on all members together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = i32::MAX))]
    pub publish_messages_per_second: Option<i32>,
    /// Consumers are throttled to this many bytes a second, on all members together: a quantity such as `20Mi`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 20), regex(pattern = QUANTITY))]
    pub read_bytes_per_second: Option<String>,
}

kind! {
    "User", "users", "mquser", ("User", ".status.username"),
    "A user of a MessageQueueCluster, with a connection Secret for applications.",
    #[schemars(transform = cel_rules::one_login)]
    pub struct UserSpec {
        /// What the user may do in the management API and the console. Clients need no tag. Teams have only `management`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(length(max = 10))]
        pub tags: Vec<UserTag>,
        /// A Secret with the key `username`, and optionally `password` or `passwordHash`. What is missing is generated.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub import_credentials_secret: Option<NameReference>,
        /// A ServiceAccount of this namespace, whose tokens replace the password. The user's name is then
        /// `system:serviceaccount:NAMESPACE:NAME`. It cannot change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 169), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
        pub service_account_name: Option<String>,
        /// A limit that is missing or negative is removed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub limits: Option<UserLimits>,
        /// Labels and annotations for the connection Secret.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub secret_template: Option<SecretTemplate>,
    }
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretTemplate {
    /// The operator's own take precedence. Keys that begin with `holdfast.dev/` are rejected.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "custom_schemas::labels", transform = cel_rules::no_reserved_keys)]
    pub labels: BTreeMap<String, String>,
    /// The same rules apply as for `labels`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "custom_schemas::annotations", transform = cel_rules::no_reserved_keys)]
    pub annotations: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum UserTag {
    Management,
    Policymaker,
    Monitoring,
    Administrator,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct UserLimits {
    /// Maximum connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = i32::MAX))]
    pub connections: Option<i32>,
    /// Maximum channels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = i32::MAX))]
    pub channels: Option<i32>,
    /// Each Kafka client of the user is throttled to this many new idempotent producers a second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = i32::MAX))]
    pub new_producers_per_second: Option<i32>,
    #[serde(flatten)]
    pub rates: Rates,
}

/// Who gets a permission, and where.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Grantee {
    /// The name of a user in the cluster. A change moves the permission to the new user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = cel_rules::reference)]
    pub user: Option<String>,
    /// A User in this namespace, instead of `user`. It may change too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_reference: Option<NameReference>,
    /// The virtual host. It cannot change once `status.clusterUid` is set.
    #[schemars(transform = cel_rules::reference)]
    pub vhost: String,
}

kind! {
    "Permission", "permissions", "mqperm", ("Vhost", ".spec.vhost"),
    "What a user of a MessageQueueCluster may do in one virtual host.",
    #[schemars(transform = cel_rules::one_user)]
    pub struct PermissionSpec {
        #[serde(flatten)]
        pub grantee: Grantee,
        /// Regular expressions for the names of queues and exchanges. One that is missing allows nothing.
        #[serde(default)]
        pub permissions: VhostPermissions,
        /// What the user may do over Kafka, in addition. If this is set, even to an empty list, it replaces the user's
        /// ACLs in the virtual host, and Kafka's tools cannot change them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 900))]
        pub acls: Option<Vec<AclRule>>,
    }
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct VhostPermissions {
    /// What the user may declare and delete.
    #[serde(default)]
    #[schemars(length(max = 8192))]
    pub configure: String,
    /// Where the user may publish, and what may be the destination of its bindings.
    #[serde(default)]
    #[schemars(length(max = 8192))]
    pub write: String,
    /// What the user may consume from, and what may be the source of its bindings.
    #[serde(default)]
    #[schemars(length(max = 8192))]
    pub read: String,
}

kind! {
    "TopicPermission", "topicpermissions", "mqtperm", ("Vhost", ".spec.vhost"),
    "The routing keys that a user of a MessageQueueCluster may use with one topic exchange.",
    #[schemars(transform = cel_rules::one_user)]
    pub struct TopicPermissionSpec {
        #[serde(flatten)]
        pub grantee: Grantee,
        /// The exchange, and regular expressions for routing keys.
        pub permissions: TopicPermissions,
    }
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicPermissions {
    /// The name of the topic exchange. It cannot change.
    #[schemars(transform = cel_rules::name)]
    pub exchange: String,
    /// The keys with which the user may publish.
    #[serde(default)]
    #[schemars(length(max = 8192))]
    pub write: String,
    /// The keys with which the user may bind.
    #[serde(default)]
    #[schemars(length(max = 8192))]
    pub read: String,
}
