//! Admin API types for planning and applying a forced recovery after a permanent loss of quorum (`/v1/recovery/…`).

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};

use crate::OffsetGap;

/// What a member's disk holds. The JSON has kilobytes for each queue, and only brokers read it. So the operator does
/// not parse it, which saves memory.
pub type RawInventory = Box<RawValue>;

/// Nothing becomes durable on the member for this time; 0 ends the freeze.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Freeze {
    pub seconds: u64,
    /// Needed if only single queues have lost their majority.
    #[serde(default)]
    pub even_with_majority: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Frozen {
    pub frozen_for_seconds: u64,
}

/// `S` is a list of inventories: parsed in a broker, and of [`RawInventory`]s elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PlanRequest<S> {
    pub found: S,
}

/// The request to prepare or apply a member's part of a recovery. `S` is as in [`PlanRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PartRequest<S> {
    pub plan_hash: String,
    /// 16 hexadecimal digits that distinguish this recovery from others.
    pub nonce: String,
    pub found: S,
    /// The same for all members. Default: offsets jump.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset_gap: Option<OffsetGap>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PartDone {
    /// The epoch in which the cluster continues.
    pub epoch: u64,
    /// Had the member applied its part before this request?
    pub done_before: bool,
}

/// Selects queues that have lost their majority while the metadata have one: all of them, unless `queue` is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct QueueRecovery {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
    /// Also those that may regain their majority when members that do not answer now come back.
    pub even_if_away: bool,
    /// Needed to apply a plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan_hash: Option<String>,
    /// Default: offsets jump.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset_gap: Option<OffsetGap>,
}

/// The keys are the same as in the plan for a whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct QueueRecoveryPlan {
    pub plan_hash: String,
    pub needed: bool,
    pub may_lose: bool,
    /// Only the broker's program reads it, with the engine's types.
    pub plan: Value,
}

/// The nonce of an interrupted recovery with the same plan, if the inventoried disk has already applied its part.
pub fn begun_under(plan_hash: &str, inventory: &RawInventory) -> Option<u64> {
    #[derive(Deserialize)]
    struct PartialInventory {
        record: Option<Record>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Record {
        plan_hash: String,
        nonce: u64,
    }
    let dir_inventory: PartialInventory = serde_json::from_str(inventory.get()).ok()?;
    dir_inventory.record.filter(|record| record.plan_hash == plan_hash).map(|record| record.nonce)
}

/// `POST /v1/recovery/plan`: what a forced recovery would do. Brokers send the engine's whole plan as `P`, of which
/// callers read a part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RecoveryPlan<P = PlannedCluster> {
    pub plan_hash: String,
    /// Does any group lack a majority on the remaining disks?
    pub needed: bool,
    /// May confirmed messages or metadata be lost?
    pub may_lose: bool,
    pub person_needed: ApprovalNeeded,
    pub plan: P,
}

/// Why a person has to approve the recovery, or None if all policies allow it. `on_failure` applies if the missing
/// members failed, `on_shutdown` if they were stopped on purpose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ApprovalNeeded {
    pub on_failure: Option<String>,
    pub on_shutdown: Option<String>,
}

impl Default for ApprovalNeeded {
    /// Older brokers do not send this field. A person then has to approve every recovery.
    fn default() -> Self {
        let unsaid = || Some("the broker does not say whether the policies allow it".to_owned());
        Self { on_failure: unsaid(), on_shutdown: unsaid() }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PlannedCluster {
    pub epoch: u64,
    /// Names of the members whose disks are missing.
    pub absent: Vec<String>,
    pub names: BTreeMap<u64, String>,
    /// All groups, beginning with the metadata group.
    pub groups: Vec<PlannedRaftGroup>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PlannedRaftGroup {
    pub group: u64,
    /// `whole`, `unborn` or `deleted`. Any other value means that something may be lost.
    pub outcome: String,
    /// The id of the member whose replica the group continues with.
    pub source: u64,
    pub queues: Vec<PlannedQueue>,
    pub position: Option<PlannedPosition>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PlannedQueue {
    pub vhost: String,
    pub name: String,
}

impl fmt::Display for PlannedQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}", self.name, self.vhost)
    }
}

/// The end of a replica's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PlannedPosition {
    /// Time of the last entry, in milliseconds since 1970; 0 if there is none.
    pub stamped_ms: u64,
}

impl PlannedRaftGroup {
    pub fn has_diverged(&self) -> bool {
        self.outcome == "diverged"
    }

    fn may_have_lost(&self) -> bool {
        !["whole", "unborn", "deleted"].contains(&self.outcome.as_str())
    }
}

impl RecoveryPlan {
    /// May bindings, policies or other metadata be lost?
    pub fn may_have_lost_metadata(&self) -> bool {
        self.plan.groups.first().is_some_and(|group| group.group == 0 && group.may_have_lost())
    }

    /// The member whose replica the metadata continue with.
    pub fn metadata_source(&self) -> Option<&str> {
        self.plan.names.get(&self.plan.groups.first()?.source).map(String::as_str)
    }

    /// Queues that may have lost confirmed messages. Each has the time of its last remaining entry, in milliseconds
    /// since 1970; 0 if unknown.
    pub fn may_have_lost(&self) -> impl Iterator<Item = (String, u64)> + '_ {
        self.plan.groups.iter().filter(|group| group.may_have_lost()).flat_map(|group| {
            // Where two histories have parted is not known.
            let since =
                group.position.as_ref().filter(|_| !group.has_diverged()).map_or(0, |position| position.stamped_ms);
            group.queues.iter().map(move |queue| (queue.to_string(), since))
        })
    }

    /// Queues that lose nothing.
    pub fn unharmed(&self) -> impl Iterator<Item = String> + '_ {
        let groups = self.plan.groups.iter().filter(|group| !group.may_have_lost());
        groups.flat_map(|group| group.queues.iter().map(PlannedQueue::to_string))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_brokers_recovery_plan_is_parsed() {
        // The brokers' tests read the same file, so that both sides agree on the format.
        let plan: RecoveryPlan =
            serde_json::from_str(include_str!("../../../../tests/support/recovery-plan.json")).expect("a plan");
        assert!(plan.needed && plan.plan_hash.len() == 64);
        assert_eq!(plan.person_needed.on_failure, None);
        assert!(plan.person_needed.on_shutdown.is_some_and(|why| why.contains("'orders'")));
        assert_eq!(
            (plan.plan.epoch, plan.plan.absent.as_slice()),
            (1, ["demo-1-0".to_owned(), "demo-2-0".to_owned()].as_slice())
        );
    }

    #[test]
    fn a_recovery_plan_names_the_metadata_source_and_possible_losses() {
        let plan: RecoveryPlan =
            serde_json::from_str(include_str!("../../../../tests/support/recovery-plan.json")).expect("a plan");
        assert_eq!(plan.metadata_source(), Some("demo-0-0"));
        assert_eq!(plan.may_have_lost().collect::<Vec<_>>(), [("orders in /".to_owned(), 1_795_390_812_999)]);
    }
}
