//! Types for `spec.defaultUser` of a `MessageQueueCluster`: the Secret with the default user's name and password.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// Where the default user's name and password are.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct DefaultUserSpec {
    /// A Secret in the cluster's namespace, which the operator only reads. Its changes reach the brokers and the
    /// connection Secret automatically. If it is named `<cluster>-default-user`, the connection Secret is
    /// `<cluster>-connection`.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"))]
    pub secret_name: String,
    /// The key of the user's name in the Secret.
    #[serde(default = "username")]
    #[schemars(length(min = 1, max = 253))]
    pub username_key: String,
    /// The key of the password in the Secret.
    #[serde(default = "password")]
    #[schemars(length(min = 1, max = 253))]
    pub password_key: String,
}

fn username() -> String {
    "username".into()
}

fn password() -> String {
    "password".into()
}
