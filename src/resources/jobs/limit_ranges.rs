//! Fits a Job's requests and limits to the namespace's LimitRanges.
//!
//! A Job has the limits of a member, but asks for less, so that it fits on full nodes. `min` and
//! `maxLimitRequestRatio` may forbid that. And its limits are those of the spec, which members may not have because `max`
//! forbids them.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::{
    api::core::v1::{LimitRange, LimitRangeItem},
    apimachinery::pkg::api::resource::Quantity,
};
use kube::{Api, api::ListParams};
use serde_json::{Value, json};

use crate::{
    formats::quantity::quantity,
    reconciler::{Context, Error, ErrorContext},
};

/// Changes nothing if the operator may not read LimitRanges.
pub async fn fit(ctx: &Context, namespace: &str, job: &mut Value) -> Result<(), Error> {
    let ranges = match Api::<LimitRange>::namespaced(ctx.client.clone(), namespace).list(&ListParams::default()).await {
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => return Ok(()),
        found => found.doing(|| format!("cannot list the LimitRanges in {namespace}"))?,
    };
    let items = ranges.into_iter().filter_map(|range| range.spec).flat_map(|spec| spec.limits);
    let (of_claims, of_pods): (Vec<_>, Vec<_>) = items.partition(|item| item.type_ == "PersistentVolumeClaim");
    let pod = &mut job["spec"]["template"]["spec"];
    // The containers run one after the other, so a limit for the pod is one for each of them.
    for field in ["initContainers", "containers"] {
        list(pod, field).for_each(|container| {
            lower(container, &of_pods);
            raise(container, &of_pods);
        });
    }
    let claims = list(pod, "volumes").filter_map(|volume| volume.pointer_mut("/ephemeral/volumeClaimTemplate/spec"));
    claims.for_each(|claim| raise(claim, &of_claims));
    Ok(())
}

fn list<'a>(parent: &'a mut Value, field: &str) -> impl Iterator<Item = &'a mut Value> {
    parent.get_mut(field).and_then(Value::as_array_mut).into_iter().flatten()
}

fn lower(container: &mut Value, items: &[LimitRangeItem]) {
    for (name, max) in items.iter().flat_map(|item| item.max.iter().flatten()) {
        for side in ["limits", "requests"] {
            let own = container.get("resources").and_then(|it| quantity(it[side][name].as_str()?));
            if own.zip(quantity(&max.0)).is_some_and(|(own, max)| own > max) {
                container["resources"][side][name] = json!(max);
            }
        }
    }
}

/// Raises the `resources` of a container or a claim.
fn raise(holder: &mut Value, items: &[LimitRangeItem]) {
    let bounds = items.iter().flat_map(|item| [&item.min, &item.max_limit_request_ratio]).flatten();
    for name in bounds.flat_map(BTreeMap::keys).collect::<BTreeSet<_>>() {
        let amounts = |of: fn(&LimitRangeItem) -> &Option<BTreeMap<String, Quantity>>| {
            items.iter().filter_map(move |item| quantity(&of(item).as_ref()?.get(name)?.0))
        };
        let own = |kind: &str| holder["resources"][kind][name].as_str().and_then(quantity);
        let limit = own("limits").or_else(|| amounts(|item| &item.default).reduce(f64::max));
        let request = own("requests").or(own("limits")).or_else(|| amounts(|item| &item.default_request).next());
        let (unit, suffix) = if name == "cpu" { (1000.0, "m") } else { (1.0, "") };
        let for_ratio = |ratio: f64| {
            // Kubernetes compares in floating point, where an exact ratio such as 1.1 can come out too high.
            let margin = if ratio.fract() == 0.0 { 0.0 } else { 1.0 / unit };
            limit.map(|limit| (limit / ratio + margin).min(limit))
        };
        let for_ratios = amounts(|item| &item.max_limit_request_ratio).filter_map(for_ratio);
        let least = amounts(|item| &item.min).chain(for_ratios).fold(0.0, f64::max);
        // Without the factor, 0.007 CPUs would be 8m.
        let text = json!(format!("{:.0}{suffix}", (least * unit * (1.0 - 4.0 * f64::EPSILON)).ceil()));
        if request.unwrap_or(0.0) < least {
            holder["resources"]["requests"][name] = text.clone();
        }
        // Members may reach the minimum for pods only together with their sidecars.
        if limit.is_some_and(|limit| limit < least) {
            holder["resources"]["limits"][name] = text;
        }
    }
}
