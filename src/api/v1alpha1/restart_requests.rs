//! The annotations with which a user asks the operator to restart or replace members, and the status types that record
//! these requests.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::MessageQueueClusterStatus;

/// What `kubectl rollout restart` sets in a StatefulSet's pod template.
pub const RESTARTED_AT_ANNOTATION: &str = "kubectl.kubernetes.io/restartedAt";
/// On a StatefulSet: the [`RESTARTED_AT_ANNOTATION`] that it had when the operator first saw it, or an empty text. That
/// value restarts nothing, since it may be left from a release that ignored the command.
pub const RESTART_BASELINE_ANNOTATION: &str = "holdfast.dev/restart-baseline";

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
}

/// A restart or a replacement that an annotation has asked for.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct RequestStatus {
    /// What was asked for: `Restart`, `RestartMember` or `ReplaceMember`.
    pub kind: RequestKind,
    /// The annotation's value. It is not acted on again while it is listed here.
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

impl MessageQueueClusterStatus {
    pub fn request(&self, kind: RequestKind, value: &str) -> Option<&RequestStatus> {
        self.requests.iter().find(|request| request.kind == kind && request.value == value)
    }
}
