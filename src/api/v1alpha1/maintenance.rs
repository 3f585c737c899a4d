//! Types for `spec.maintenance` of a `MessageQueueCluster`: the time windows in which planned restarts may begin.
//!
//! Also defines the annotation that starts deferred changes without waiting for a window.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ConditionType, MessageQueueCluster, MessageQueueClusterStatus, Reason};

/// On a cluster: its [`MessageQueueCluster::maintenance_ticket`], to begin now what waits for a window.
pub const START_MAINTENANCE_ANNOTATION: &str = "holdfast.dev/start-maintenance";
/// On a StatefulSet: its member got a waiting change early, because it could not run. That begins no rolling restart.
pub const EARLY_UPDATE_ANNOTATION: &str = "holdfast.dev/updated-early";
/// On a cluster, with the value `true`: changes go on despite `PreflightFailed` and `RolloutHalted`.
pub const SKIP_PREFLIGHT_ANNOTATION: &str = "holdfast.dev/skip-preflight";

/// When planned restarts and moves of members may begin.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct MaintenanceSpec {
    /// The windows. Work that has begun in one is finished, even after its end.
    #[schemars(length(min = 1, max = 20))]
    pub windows: Vec<MaintenanceWindow>,
    /// The time zone of the schedules, by its IANA name.
    #[serde(default = "utc")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: String,
}

/// A recurring time for maintenance.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct MaintenanceWindow {
    /// When it opens: minute, hour, day of month, month, day of week, as in cron(5), such as `0 2 * * SUN`.
    #[schemars(length(min = 1, max = 100))]
    pub schedule: String,
    /// How long it stays open, in hours and minutes, such as `4h`, `90m` or `1h30m`.
    #[schemars(length(max = 8), regex(pattern = r"^([1-9][0-9]{0,2}h([0-9]{1,2}m)?|[1-9][0-9]{0,3}m)$"))]
    pub duration: String,
}

fn utc() -> String {
    "Etc/UTC".into()
}

impl MessageQueueCluster {
    /// Names the present wait and the present spec, so an annotation that is left behind starts no later work. None if
    /// nothing waits.
    pub fn maintenance_ticket(&self) -> Option<String> {
        let since = self.status.as_ref()?.condition(ConditionType::MaintenancePending)?.last_transition_time.0;
        Some(format!("{}/{since}", self.metadata.generation?))
    }

    pub fn is_maintenance_started(&self) -> bool {
        let ticket = self.maintenance_ticket();
        self.annotation_and_twin(START_MAINTENANCE_ANNOTATION).any(|(_, given)| Some(given) == ticket.as_ref())
    }
}

impl MessageQueueClusterStatus {
    /// Would the cluster be Ready without the change that waits?
    pub fn only_waits_for_maintenance(&self) -> bool {
        self.condition(ConditionType::Ready).is_some_and(|it| it.reason == Reason::WaitingForMaintenance.to_string())
    }
}
