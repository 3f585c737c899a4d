//! Builds the status conditions of the operator's custom resources, and merges them with the conditions that a resource
//! already has.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::api::v1alpha1::{ConditionType, Reason};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConditionStatus {
    True,
    False,
    Unknown,
}

impl ConditionStatus {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

/// A condition without its type and times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConditionState {
    pub status: ConditionStatus,
    pub reason: Reason,
    pub message: String,
}

impl ConditionState {
    /// `message` says what is the case and, if a person has to act, what to do.
    pub fn new(status: ConditionStatus, reason: Reason, message: impl Into<String>) -> Self {
        Self { status, reason, message: message.into() }
    }
}

/// Merges the findings of a pass with the previous conditions. A type without a verdict disappears. The transition time
/// changes only with the status.
pub fn merged(
    before: &[Condition],
    verdicts: Vec<(ConditionType, ConditionState)>,
    generation: Option<i64>,
    now: Timestamp,
) -> Vec<Condition> {
    let condition = |(type_, verdict): (ConditionType, ConditionState)| {
        let former = before.iter().find(|c| c.type_ == type_.to_string() && c.status == verdict.status.as_str());
        Condition {
            type_: type_.to_string(),
            status: verdict.status.as_str().into(),
            reason: verdict.reason.to_string(),
            message: verdict.message,
            observed_generation: generation,
            last_transition_time: former.map_or_else(|| Time(whole_seconds(now)), |c| c.last_transition_time.clone()),
        }
    };
    verdicts.into_iter().map(condition).collect()
}

/// Conditions hold whole seconds. Fractions would make every new status differ from the stored one.
pub fn whole_seconds(now: Timestamp) -> Timestamp {
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}
