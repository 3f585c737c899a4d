//! Marks a topology resource as `Stalled` once something that it refers to, such as a virtual host, has been missing
//! for a minute.
//!
//! The name may be mistyped, and GitOps tools apply the correction only once the resource is no longer in progress. The
//! operator keeps retrying.

use std::time::Duration;

use super::{Pass, compact_resource::TopologyResource, locked, status_writer::Interruption};
use crate::{
    api::v1alpha1::{ConditionType, Reason},
    reconciler::{blocked_reason::Blocker, elapsed},
};

const EXPECTED_FOR: Duration = Duration::from_secs(60);
const REASONS: [Reason; 6] = [
    Reason::ClusterMissing,
    Reason::VhostMissing,
    Reason::UserMissing,
    Reason::QueueMissing,
    Reason::ExchangeMissing,
    Reason::SecretMissing,
];

/// The time of the condition `Reconciling` records since when the object has waited, also across restarts.
pub(super) fn stalled_if_overdue(pass: &Pass, object: &TopologyResource, interruption: Interruption) -> Interruption {
    let why = match interruption {
        Interruption::Waits(why) if REASONS.contains(&why.reason) && !object.is_deleting() => why,
        other => return other,
    };
    if !object.is_observed() || !REASONS.iter().any(|reason| object.has_ready_reason(*reason)) {
        // An earlier wait, such as for the cluster to start, does not count.
        locked(&object.stored).status.conditions.retain(|it| it.type_ != ConditionType::Reconciling.to_string());
        return Interruption::Waits(why);
    }
    match object.condition(ConditionType::Reconciling).map(|it| elapsed(it.last_transition_time.0, pass.now)) {
        Some(waited) if waited < EXPECTED_FOR => {
            pass.next_within(EXPECTED_FOR - waited);
            Interruption::Waits(why)
        }
        _ => {
            let may_change = matches!(why.reason, Reason::SecretMissing | Reason::UserMissing);
            let advice = match object.status().cluster_uid.is_some() && !may_change {
                true => "If it was renamed, commit its new name together with a new metadata.name for this object",
                false => "If the name is wrong, correct it",
            };
            let message = format!("{}. This object continues once that exists. {advice}", why.message);
            Interruption::Stalled(Blocker { message, ..why })
        }
    }
}
