//! Detects OpenShift, and there lets the platform assign the user and group IDs of a new cluster's pods by default
//! (`podIDs: Platform`).
//!
//! The choice is in the status before any pod template depends on it. Members, Jobs and verifications all take it from
//! there, so it does not follow later changes of the API server.

use super::observe::ObservedCluster;
use crate::{
    api::v1alpha1::{MessageQueueCluster, MessageQueueClusterStatus, PodIds},
    reconciler::{Context, Error, ErrorContext, outdated_crd_check, status::write_status},
};

/// The API group of security context constraints.
const SECURITY_GROUP: &str = "security.openshift.io";
/// OpenShift assigns no ids in these namespaces, so pods need their own `fsGroup` to write to a volume.
const EXEMPT_NAMESPACES: [&str; 6] =
    ["default", "kube-public", "kube-system", "openshift", "openshift-infra", "openshift-node"];

pub async fn record_pod_ids(
    ctx: &Context,
    mqc: &mut MessageQueueCluster,
    observed: &ObservedCluster,
) -> Result<(), Error> {
    if is_undecided(mqc, observed) && is_openshift(ctx).await? {
        let status = MessageQueueClusterStatus { pod_ids: Some(PodIds::Platform), ..mqc.status_or_default() };
        // With the CRD of an earlier release, the cluster gets that release's default.
        if !outdated_crd_check::lacks_field_of(ctx, mqc, &status).await {
            write_status(ctx, mqc, &status).await?;
            mqc.status = Some(status);
        }
    }
    Ok(())
}

/// True for a new cluster. Also for one that runs as with `Platform`, and has just lost its status or that field.
fn is_undecided(mqc: &MessageQueueCluster, observed: &ObservedCluster) -> bool {
    let status = mqc.status_or_default();
    let is_overridden = mqc.spec.pod.as_ref().is_some_and(|pod| pod.pointer("/spec/securityContext/fsGroup").is_some());
    let is_chosen = mqc.spec.pod_ids.is_some() || status.pod_ids.is_some() || is_overridden;
    let sets = Vec::from_iter(observed.members.values().filter_map(|member| member.stateful_set.as_ref()));
    let would_change_pods = match sets.is_empty() {
        true => status.cluster_id.is_some(),
        false => sets.iter().any(|set| set.has_fs_group),
    };
    let is_edited = status.observed_generation != mqc.metadata.generation;
    is_edited && !is_chosen && !would_change_pods && !EXEMPT_NAMESPACES.contains(&mqc.namespace_or_default().as_str())
}

/// A failure that may pass ends the pass, since a wrong guess would stay. OpenShift lets everybody read its discovery.
async fn is_openshift(ctx: &Context) -> Result<bool, Error> {
    match ctx.client.list_api_groups().await {
        Ok(list) => Ok(list.groups.iter().any(|group| group.name == SECURITY_GROUP)),
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Ok(false),
        Err(error) => Err(error).doing(|| "cannot list the API groups, to find out whether this is OpenShift".into()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_platform_is_asked_only_where_it_has_a_say() {
        let table = [
            ("shop", json!({}), json!({}), true),
            ("default", json!({}), json!({}), false),
            ("shop", json!({ "podIDs": "Image" }), json!({}), false),
            ("shop", json!({ "pod": { "spec": { "securityContext": { "fsGroup": 7 } } } }), json!({}), false),
            ("shop", json!({}), json!({ "clusterID": "its StatefulSets were deleted" }), false),
            ("shop", json!({}), json!({ "observedGeneration": 1 }), false),
        ];
        for (namespace, spec, status, expected) in table {
            let object =
                json!({ "metadata": { "namespace": namespace, "generation": 1 }, "spec": spec, "status": status });
            let mqc = serde_json::from_value(object.clone()).expect("a cluster");
            assert_eq!(is_undecided(&mqc, &ObservedCluster::default()), expected, "{object}");
        }
    }
}
