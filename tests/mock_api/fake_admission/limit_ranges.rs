//! The defaults and bounds of LimitRanges. `ranges` are the entries of `spec.limits` of all in the namespace.

use serde_json::Value;

use super::{Violation, amount, entries, joined, pods, text, written};

/// Kubernetes completes a LimitRange itself: `default` from `max`, and `defaultRequest` from `default` or `min`.
pub fn add_defaults(ranges: &[&Value], pod: &mut Value) {
    let sources: [(&str, &[&str]); 2] =
        [("limits", &["default", "max"]), ("requests", &["defaultRequest", "default", "max", "min"])];
    pods::change_containers(pod, |container| {
        for range in ranges.iter().filter(|range| range["type"] == "Container") {
            for (side, fields) in sources {
                for (resource, value) in fields.iter().flat_map(|field| entries(&range[field])) {
                    pods::set_default(container, side, resource, value);
                }
            }
        }
    });
}

pub fn check_pod(ranges: &[&Value], pod: &Value) -> Result<(), Violation> {
    let mut errors = Vec::new();
    for range in ranges {
        if range["type"] == "Container" {
            for container in pods::containers(pod) {
                errors.extend(violations(range, |side, resource| amount(&container["resources"][side][resource])));
            }
        } else if range["type"] == "Pod" {
            errors.extend(violations(range, |side, resource| {
                Some(pods::total(pod, side, resource)).filter(|it| *it > 0)
            }));
        }
    }
    joined(errors)
}

pub fn check_claim(ranges: &[&Value], claim: &Value) -> Result<(), Violation> {
    let size = |_: &str, resource: &str| amount(&claim["spec"]["resources"]["requests"][resource]);
    let ranges = ranges.iter().filter(|range| range["type"] == "PersistentVolumeClaim");
    joined(ranges.flat_map(|range| violations(range, size)).map(|it| it.replace("but limit", "but request")).collect())
}

/// `given` returns the amount of a resource in `requests` or `limits`.
fn violations(range: &Value, given: impl Fn(&str, &str) -> Option<i64>) -> Vec<String> {
    let (kind, mut errors) = (text(&range["type"]), Vec::new());
    for (resource, min) in entries(&range["min"]) {
        let rule = format!("minimum {resource} usage per {kind} is {}", text(min));
        errors.extend(match given("requests", resource) {
            None => Some(format!("{rule}.  No request is specified")),
            Some(it) => (Some(it) < amount(min)).then(|| format!("{rule}, but request is {}", written(resource, it))),
        });
    }
    for (resource, max) in entries(&range["max"]) {
        let rule = format!("maximum {resource} usage per {kind} is {}", text(max));
        errors.extend(match given("limits", resource) {
            None => Some(format!("{rule}.  No limit is specified")),
            Some(it) => (Some(it) > amount(max)).then(|| format!("{rule}, but limit is {}", written(resource, it))),
        });
    }
    for (resource, max) in entries(&range["maxLimitRequestRatio"]) {
        let max = amount(max).unwrap_or(0);
        let rule = format!("{resource} max limit to request ratio per {kind} is {}", written("", max));
        errors.extend(match ["requests", "limits"].map(|side| given(side, resource).unwrap_or(0)) {
            [0, _] => Some(format!("{rule}, but no request is specified or request is 0")),
            [_, 0] => Some(format!("{rule}, but no limit is specified or limit is 0")),
            [request, limit] => Some(limit as f64 / request as f64)
                .filter(|ratio| ratio * 1000.0 > max as f64)
                .map(|ratio| format!("{rule}, but provided ratio is {ratio:.6}")),
        });
    }
    errors
}
