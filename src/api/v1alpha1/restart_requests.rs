//! The annotations with which a user asks the operator to restart or replace members, and the status types that record
//! these requests.

use kube::ResourceExt;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ConditionType, MessageQueueCluster, MessageQueueClusterStatus};

/// What `kubectl rollout restart` sets in a StatefulSet's pod template.
pub const RESTARTED_AT_ANNOTATION: &str = "kubectl.kubernetes.io/restartedAt";
/// On a StatefulSet: the [`RESTARTED_AT_ANNOTATION`] that it had when the operator first saw it, or an empty text. That
/// value restarts nothing, since it may be left from a release that ignored the command.
pub const RESTART_BASELINE_ANNOTATION: &str = "holdfast.dev/restart-baseline";

/// The twin of an annotation that only `kubectl holdfast` sets. Git does not have it, so no GitOps tool sets it back.
pub fn plugin_annotation(annotation: &str) -> String {
    format!("kubectl.{annotation}")
}

/// What a request asks for.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    Restart,
    RestartMember,
    ReplaceMember,
}

impl RequestKind {
    pub const ALL: [Self; 3] = [Self::Restart, Self::RestartMember, Self::ReplaceMember];

    /// Each new value of this annotation of a cluster is one request. For a member, it is `POD` or `POD@ANYTHING`.
    pub fn annotation(self) -> &'static str {
        match self {
            Self::Restart => "holdfast.dev/restart",
            Self::RestartMember => "holdfast.dev/restart-member",
            Self::ReplaceMember => "holdfast.dev/replace-member",
        }
    }

    /// The `value` in `status.requests` for a value of this kind's annotation, or of its [twin](plugin_annotation).
    pub fn recorded(self, annotation: &str, value: &str) -> String {
        if annotation == self.annotation() { value.to_owned() } else { format!("{annotation}={value}") }
    }
}

/// A restart or a replacement that an annotation has asked for.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct RequestStatus {
    /// What was asked for: `Restart`, `RestartMember` or `ReplaceMember`.
    pub kind: RequestKind,
    /// The annotation's value, after `KEY=` for an annotation of the plugin. It is not acted on again while it is listed
    /// here.
    pub value: String,
    /// The members that are still to be restarted or replaced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<PendingMember>,
    /// Why the request was refused. It is not tried again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
}

/// A member that a request has not dealt with yet.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct PendingMember {
    /// The name of its pod.
    pub name: String,
    /// For a restart, the UID of the pod that has to go.
    #[serde(default, rename = "podUID", skip_serializing_if = "Option::is_none")]
    pub pod_uid: Option<String>,
}

impl RequestStatus {
    /// The annotation that has made the request, and the value that it had.
    pub fn origin(&self) -> (String, &str) {
        let of_plugin = plugin_annotation(self.kind.annotation());
        match self.value.strip_prefix(&format!("{of_plugin}=")) {
            Some(value) => (of_plugin, value),
            None => (self.kind.annotation().to_owned(), &self.value),
        }
    }
}

impl MessageQueueCluster {
    /// The key that the plugin sets for this annotation. Operators up to 0.5.0 know only the one that Git may set too.
    pub fn key_for_plugin(&self, annotation: &str) -> String {
        let is_known = self.status.as_ref().is_some_and(|status| status.is(ConditionType::PluginAnnotations));
        if is_known { plugin_annotation(annotation) } else { annotation.to_owned() }
    }

    /// The keys and values of an annotation and its [twin](plugin_annotation), as far as they are set.
    pub fn annotation_and_twin(&self, annotation: &str) -> impl Iterator<Item = (&String, &String)> {
        let keys = [annotation.to_owned(), plugin_annotation(annotation)];
        keys.into_iter().filter_map(|key| self.annotations().get_key_value(&key)).filter(|(_, value)| !value.is_empty())
    }
}

impl MessageQueueClusterStatus {
    pub fn request(&self, kind: RequestKind, value: &str) -> Option<&RequestStatus> {
        self.requests.iter().find(|request| request.kind == kind && request.value == value)
    }
}
