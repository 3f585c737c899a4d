//! The errors returned when a RabbitMQ-style policy for queues or exchanges is invalid.
//!
//! The metadata state machine stores these texts in its replies, so they are part of its replicated state.

use crate::meta::links::resolve_federation_policies::{UPSTREAM, UPSTREAM_PATTERN, UPSTREAM_SET};
use crate::meta::pattern::PatternError;
use crate::meta::placement::replication_factor::MAX_REPLICAS;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PolicyError {
    #[error("the policy needs a name")]
    NoName,
    #[error("the {what} has {bytes} bytes; at most {max} are allowed")]
    TooLong { what: &'static str, bytes: usize, max: usize },
    #[error(transparent)]
    Pattern(#[from] PatternError),
    #[error("apply-to must be one of: {}, not '{name}'", .known.join(", "))]
    UnknownApplyTo { name: String, known: Vec<&'static str> },
    #[error("'{key}' is not a key of {kind}; there are: {}", .known.join(", "))]
    UnknownKey { key: String, kind: &'static str, known: Vec<&'static str> },
    #[error("'{key}' is given twice")]
    RepeatedKey { key: &'static str },
    #[error("{key} {rule}, not '{value}'")]
    InvalidValue { key: &'static str, rule: String, value: String },
    #[error("ha-params needs ha-mode (exactly or nodes)")]
    ParamsWithoutMode,
    #[error("ha-mode all takes no ha-params")]
    ParamsWithModeAll,
    #[error("ha-mode exactly needs ha-params: a number from 1 to {MAX_REPLICAS}")]
    NoReplicaCount,
    #[error("ha-mode nodes needs ha-params: a list of 1 to {MAX_REPLICAS} member names")]
    NoMemberNames,
    #[error(
        "min-in-sync-replicas is {min_in_sync}, but the queue is to have {replicas} replicas: no publish could be taken"
    )]
    TooFewReplicas { min_in_sync: i64, replicas: i64 },
    #[error("streams do not have ha-sync-mode manual: a new replica always gets all messages")]
    ManualSyncOfStreams,
    #[error("only one of {UPSTREAM}, {UPSTREAM_SET} and {UPSTREAM_PATTERN} may be given")]
    SeveralUpstreamKeys,
}
