//! Admin API types for the results of a member's canary, a probe that regularly publishes and consumes a test message.
//! They appear in the member's health report.

use serde::{Deserialize, Serialize};

/// What a broker lists in its health if it has a canary.
pub const CANARY_FEATURE: &str = "canary";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CanaryState {
    Passing,
    Failing,
    /// A member has a memory or disk alarm, which pauses the canary.
    Blocked,
    /// The member is not meant to serve clients now.
    #[default]
    #[serde(other)]
    Idle,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Canary {
    /// The result of the last probe.
    pub state: CanaryState,
    /// The time from the first to the last of the consecutive probes that this process has passed.
    pub passing_ms: u64,
    pub consecutive_failures: u32,
    /// From the publish until both its confirm and its delivery, if the last probe passed.
    pub latency_us: Option<u64>,
    /// Why the last probe did not pass.
    pub message: String,
}
