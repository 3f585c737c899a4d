//! Tracks whether a cluster's latest spec has been fully rolled out, and detects a rollout that is stuck.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Map, Value, json};

use super::super::{
    observe::{ObservedCluster, PodFacts},
    plan::ClusterPlan,
    validate::ValidatedCluster,
};
use crate::{
    api::v1alpha1::{
        ConditionType, MessageQueueCluster, MessageQueueClusterSpec, MessageQueueClusterStatus, ProgressStatus, Reason,
    },
    formats::digest::hex_digest,
    reconciler::elapsed,
};

/// A change is stuck after this time without progress. Deployments have the same default.
pub const TIMEOUT: Duration = Duration::from_secs(600);
/// Allowed between the clocks of the operator and the API server.
pub const SKEW: Duration = Duration::from_secs(30);

/// The hash of the spec without `paused`. Default values are left out, so that a new field does not change the hash.
pub fn digest(spec: &MessageQueueClusterSpec) -> String {
    let default = serde_json::from_value::<MessageQueueClusterSpec>(json!({})).map(|spec| json!(spec));
    let mut given = without(json!(spec), &default.unwrap_or_default());
    if let Some(given) = given.as_object_mut() {
        // Releases up to 0.4.0 left `podIDs: Image` out as the default.
        given.retain(|key, value| key != "paused" && !(key == "podIDs" && value == "Image"));
    }
    hex_digest(&given.to_string())
}

fn without(given: Value, default: &Value) -> Value {
    let Value::Object(given) = given else { return given };
    let differs = |(key, value): (String, Value)| {
        let default = &default[&key];
        (value != *default).then(|| (key, without(value, default)))
    };
    Value::Object(given.into_iter().filter_map(differs).collect::<Map<_, _>>())
}

/// Stands for the digest while members have parts of different specs.
pub const BETWEEN_SPECS: &str = "none";

/// The digest of the last spec that was in effect. Earlier versions of the operator recorded none. The present spec
/// then counts as in effect if the cluster was Ready, or is bootstrapped and neither on its way to that spec nor stalled.
pub fn in_effect(mqc: &MessageQueueCluster, before: &MessageQueueClusterStatus) -> Option<String> {
    let known = before.applied_spec.clone();
    let has_formed = before.was_bootstrapped() && before.progress.is_none() && !before.is(ConditionType::Stalled);
    known.or_else(|| (before.is(ConditionType::Ready) || has_formed).then(|| digest(&mqc.spec)))
}

/// The remaining work, at its lowest since the last change of the spec. `since` is when it reached that point.
pub fn next(
    before: Option<ProgressStatus>,
    generation: Option<i64>,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &ClusterPlan,
    now: Timestamp,
) -> ProgressStatus {
    let is_left = |number: &&u32| {
        let member = observed.members.get(number);
        match cluster.hibernate {
            true => member.is_some_and(|m| m.pod.is_some()),
            false => !member.is_some_and(|m| m.is_ready()),
        }
    };
    let behind: u64 = observed.health().map(|(_, h)| h.groups.under_replicated + h.groups.lagging).sum();
    let going = cluster.going.and_then(|number| observed.members.get(&number)?.health());
    let to_move = going.map_or(0, |health| health.groups.total);
    let to_replace = cluster
        .of_other_classes
        .union(&observed.requests.replacements)
        .filter(|number| cluster.going != Some(**number))
        .count();
    let left = ProgressStatus {
        generation: generation.unwrap_or_default(),
        outdated: (plan.outdated.len() + to_replace) as i64,
        unready: (cluster.members.iter().filter(is_left).count() + cluster.surplus) as i64,
        behind: i64::try_from(behind + to_move).unwrap_or(i64::MAX),
        since: now.to_string(),
    };
    // The order of the tuple matters. When the next member restarts, `unready` and `behind` may rise, but `outdated`
    // has fallen.
    let amount = |p: &ProgressStatus| (p.outdated, p.unready, p.behind);
    before.filter(|best| best.generation == left.generation && amount(best) <= amount(&left)).unwrap_or(left)
}

/// Since when a change has been stuck; None if it is not.
pub fn stuck_since(progress: &ProgressStatus, now: Timestamp) -> Option<Timestamp> {
    progress.since.parse().ok().filter(|since| elapsed(*since, now) >= TIMEOUT)
}

/// Why a member cannot run with a new pod template. It is reported long before [`TIMEOUT`] ends, because GitOps tools
/// apply no revert while they wait. `changed`: the spec differs from the last one that was in effect.
pub fn template_failure(
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &ClusterPlan,
    before: &MessageQueueClusterStatus,
    changed: bool,
    now: Timestamp,
) -> Option<(Reason, String)> {
    if plan.hands_off || cluster.hibernate {
        return None;
    }
    // When the last member has its turn, none is outdated. Its pod is then newer than the change.
    let unready = before.condition(ConditionType::Ready).filter(|ready| changed && ready.status == "False");
    let is_new = |pod: &PodFacts| {
        pod.created.zip(unready).is_some_and(|(created, it)| created + SKEW >= it.last_transition_time.0)
    };
    let updated = cluster.members.iter().filter(|number| !plan.outdated.contains(number));
    let failure = updated
        .filter(|number| !observed.lost.contains_key(number))
        .filter_map(|number| observed.members.get(number)?.pod.as_ref())
        .filter(|pod| !plan.outdated.is_empty() || is_new(pod))
        .find_map(|pod| pod.lasting_failure(now))?;
    Some((failure.reason, format!("{}; correct or revert the change, no pod has to be deleted", failure.message)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(value: Value) -> String {
        digest(&serde_json::from_value(value).expect("a spec"))
    }

    #[test]
    fn pausing_and_default_values_do_not_count_as_spec_changes() {
        let plain = spec(json!({}));
        let same = [
            json!({ "paused": true }),
            json!({ "members": 3 }),
            json!({ "podIDs": "Image" }),
            json!({ "storage": { "size": "10Gi" }, "health": { "intervalSeconds": 5 } }),
        ];
        for value in same {
            assert_eq!(spec(value.clone()), plain, "{value}");
        }
        let other = [
            json!({ "hibernate": true }),
            json!({ "image": "b:2" }),
            json!({ "listeners": { "service": { "type": "NodePort" } } }),
            json!({ "storage": { "deletionPolicy": "Delete" } }),
        ];
        for value in other {
            assert_ne!(spec(value.clone()), plain, "{value}");
        }
    }
}
