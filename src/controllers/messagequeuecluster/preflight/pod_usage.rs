//! Sums a pod's requests and limits, as quotas and the scheduler do.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{Container, Pod, ResourceRequirements},
    apimachinery::pkg::api::resource::Quantity,
};

use crate::formats::quantity::quantity;

/// In thousandths, so that sums are exact.
pub type Amount = i128;

#[derive(Clone, Copy)]
pub enum Side {
    Requests,
    Limits,
}

pub fn amount(text: &str) -> Option<Amount> {
    quantity(text).map(|amount| (amount * 1000.0).round() as Amount)
}

pub fn amount_in(all: Option<&BTreeMap<String, Quantity>>, resource: &str) -> Option<Amount> {
    amount(&all?.get(resource)?.0)
}

pub fn total(pod: &Pod, side: Side, resource: &str) -> Amount {
    let Some(spec) = &pod.spec else { return 0 };
    let given = |resources: Option<&ResourceRequirements>| {
        let limit = amount_in(resources?.limits.as_ref(), resource);
        match side {
            Side::Requests => amount_in(resources?.requests.as_ref(), resource).or(limit),
            Side::Limits => limit,
        }
    };
    // During a resize the larger amount counts, unless the node can never provide it.
    let of = |container: &Container| {
        let mut statuses = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
        let actual = statuses.find(|it| it.name == container.name).and_then(|it| given(it.resources.as_ref()));
        let is_void = actual.is_some() && pending_resize(pod) == Some("Infeasible");
        given(container.resources.as_ref()).filter(|_| !is_void).max(actual).unwrap_or(0)
    };
    // An init container runs beside the sidecars that come before it.
    let (mut sidecars, mut peak): (Amount, Amount) = (0, 0);
    for container in spec.init_containers.iter().flatten() {
        let with_sidecars = sidecars.saturating_add(of(container));
        peak = peak.max(with_sidecars);
        if container.restart_policy.as_deref() == Some("Always") {
            sidecars = with_sidecars;
        }
    }
    let containers = peak.max(spec.containers.iter().map(of).fold(sidecars, Amount::saturating_add));
    let overhead = amount_in(spec.overhead.as_ref(), resource).unwrap_or(0);
    given(spec.resources.as_ref()).unwrap_or(containers).saturating_add(overhead)
}

/// Why the pod's node has not provided the resources of its spec.
pub fn pending_resize(pod: &Pod) -> Option<&str> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|it| it.type_ == "PodResizePending")?.reason.as_deref()
}

/// A pod that has ended uses nothing.
pub fn has_ended(pod: &Pod) -> bool {
    matches!(pod.status.as_ref().and_then(|status| status.phase.as_deref()), Some("Succeeded" | "Failed"))
}
