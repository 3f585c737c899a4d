//! Warns of fields of a valid spec that have no effect, and are probably mistakes.

use k8s_openapi::api::core::v1::PodTemplateSpec;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    api::v1alpha1::{ConditionType, ListenersSpec, MessageQueueClusterSpec, Reason},
    pods::pod_template::merge::without_removals,
    reconciler::{
        blocked_reason::Blocker,
        conditions::{ConditionState, ConditionStatus},
    },
};

/// A message names at most this many fields.
const MAX_NAMED: usize = 10;

pub fn condition(spec: &MessageQueueClusterSpec) -> Option<(ConditionType, ConditionState)> {
    let found = [disabled_listeners(&spec.listeners), spec.pod.as_ref().and_then(unknown_in_pod)];
    let messages = Vec::from_iter(found.iter().flatten().map(|it| it.message.as_str()));
    let reason = found.iter().flatten().next()?.reason;
    Some((ConditionType::FieldsIgnored, ConditionState::new(ConditionStatus::True, reason, messages.join(". Also, "))))
}

/// The API server fills in `enabled: false`, so a listener that lacks the field looks like one that was switched off.
fn disabled_listeners(listeners: &ListenersSpec) -> Option<Blocker> {
    let listeners = json!(listeners);
    let is_idle = |it: &Value| it["enabled"] == false && it.as_object().is_some_and(|fields| fields.len() > 1);
    let idle = listeners.as_object()?.iter().filter(|(_, listener)| is_idle(listener));
    let names = Vec::from_iter(idle.map(|(name, _)| format!("listeners.{name}"))).join(", ");
    let message = format!("the settings of {names} have no effect: set 'enabled: true' there, or remove them");
    (!names.is_empty()).then_some(Blocker { reason: Reason::ListenerNotEnabled, message })
}

fn unknown_in_pod(given: &Value) -> Option<Blocker> {
    let (given, mut paths) = (without_removals(given), Vec::new());
    add_dropped(&given, &json!(PodTemplateSpec::deserialize(&given).ok()?), "pod", &mut paths);
    paths.truncate(MAX_NAMED);
    let message = format!(
        "unknown in a pod template: {}; check spelling and indentation, unless Kubernetes added the field after 1.33",
        paths.join(", ")
    );
    (!paths.is_empty()).then_some(Blocker { reason: Reason::UnknownPodField, message })
}

/// Adds the paths of the fields that `known` lacks.
fn add_dropped(given: &Value, known: &Value, path: &str, paths: &mut Vec<String>) {
    if known.is_null() {
        return paths.push(path.to_owned());
    }
    for (name, field) in given.as_object().into_iter().flatten() {
        add_dropped(field, &known[name], &format!("{path}.{name:.63}"), paths);
    }
    for (index, item) in given.as_array().into_iter().flatten().enumerate() {
        add_dropped(item, &known[index], &format!("{path}[{index}]"), paths);
    }
}
