//! Records a baseline annotation on each StatefulSet, so that the operator can tell a new `kubectl rollout restart`
//! from an old one.
//!
//! The annotation is written once.

use std::collections::BTreeSet;

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::json;

use super::super::observe::ObservedCluster;
use crate::{
    api::v1alpha1::{Names, RESTART_BASELINE_ANNOTATION},
    reconciler::{Context, Error, ErrorContext},
};

/// A patch of its own, since a StatefulSet is applied only when it may get the present template.
pub async fn mark(
    ctx: &Context,
    names: &Names,
    observed: &ObservedCluster,
    written: &BTreeSet<u32>,
) -> Result<(), Error> {
    let api = Api::<StatefulSet>::namespaced(ctx.client.clone(), &names.namespace);
    for number in written | &observed.members.keys().copied().collect() {
        let baseline = match observed.members.get(&number).and_then(|member| member.stateful_set.as_ref()) {
            Some(set) if set.rollout_restart.baseline.is_none() => set.rollout_restart.restarted_at.as_deref(),
            // This pass has created it.
            None if written.contains(&number) => None,
            _ => continue,
        };
        let name = names.member(number);
        let patch =
            json!({ "metadata": { "annotations": { RESTART_BASELINE_ANNOTATION: baseline.unwrap_or_default() } } });
        match api.patch_metadata(&name, &PatchParams::default(), &Patch::Merge(&patch)).await {
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            other => drop(other.doing(|| format!("cannot annotate StatefulSet {name}"))?),
        }
    }
    Ok(())
}
