//! Asks the broker cluster to remove a member, and deletes that member's Kubernetes objects once the removal is
//! confirmed.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PersistentVolumeClaim},
        policy::v1::PodDisruptionBudget,
    },
    serde::de::DeserializeOwned,
};
use kube::{
    Api, Resource,
    api::{DeleteParams, Patch, PatchParams, Preconditions},
};
use serde_json::json;

use super::{
    apply::ApplyOutcome,
    observe::ObservedCluster,
    plan::{MemberRemoval, RemovalStep},
    validate::ValidatedCluster,
};
use crate::{
    api::v1alpha1::{LEFT_AND_DELETED, LEFT_ANNOTATION, Names, Reason},
    broker_admin::{AdminError, ExpectedMember, Queue},
    reconciler::{Context, Error, ErrorContext},
};

/// At most this many policies are reported, and this many queues for each.
const NAMED: usize = 5;

/// Takes the planned step. Does nothing for steps that only change the status, which is written later.
pub async fn leave(
    ctx: &Context,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    removal: &MemberRemoval,
    outcome: &mut ApplyOutcome,
) -> Result<(), Error> {
    match &removal.step {
        RemovalStep::Ask { others } => ask(ctx, cluster, observed, &removal.name, others, outcome).await,
        RemovalStep::Delete { keep_volume } => delete(ctx, cluster, observed, removal, *keep_volume, outcome).await,
        // Delete the disruption budget, because the budget of a single member would block every drain of its node.
        RemovalStep::Forget if cluster.members.len() == 1 && cluster.wants_disruption_budget => {
            let name = cluster.names.client_service();
            match observed.is_taken("PodDisruptionBudget", &name) {
                true => Ok(()),
                false => delete_object::<PodDisruptionBudget>(ctx, &cluster.names, &name, None).await,
            }
        }
        _ => Ok(()),
    }
}

async fn ask(
    ctx: &Context,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    name: &str,
    others: &[ExpectedMember],
    outcome: &mut ApplyOutcome,
) -> Result<(), Error> {
    let leader = observed.metadata_leader().and_then(|(number, _)| observed.members.get(&number));
    let Some(endpoint) = leader.and_then(|leader| leader.endpoint.as_ref()) else { return Ok(()) };
    match ctx.brokers.remove_member(endpoint, name).await {
        Ok(()) => {
            outcome.did(Reason::Scaling, format!("{name} leaves the cluster: its replicas move to the others"));
            let queues = ctx.brokers.queues(endpoint).await;
            let queues = queues.inspect_err(|error| tracing::debug!(%error, "unknown which policies name {name}"));
            for message in queues.iter().flat_map(|queues| pinned(queues, name)) {
                outcome.did(Reason::FewerReplicas, message);
            }
        }
        // The brokers do not know the member, because it was invited but never joined. The new list of members
        // withdraws the invitation.
        Err(AdminError::Refused { status: 404, .. }) => ctx.brokers.put_members(endpoint, others).await?,
        Err(AdminError::Refused { status: 409, error, hint, .. }) => {
            let shortages = ctx.brokers.rebalance(endpoint).await.map(|moves| moves.shortages).unwrap_or_default();
            if let Some(growing) = cluster.auto_growth.awaited_expansion(name, &shortages) {
                outcome.hold(growing.reason, growing.message);
                return Ok(());
            }
            let hint = if hint.is_empty() { hint } else { format!("; {hint}") };
            let undo = match observed.requests.replacements.iter().find(|number| cluster.names.pod(**number) == name) {
                Some(number) => format!("remove the annotation {}", observed.requests.keys_to_cancel(*number)),
                None => format!("set members to {}", cluster.members.len()),
            };
            let message = format!("{name} cannot be removed: {error}{hint}. Or {undo} to keep it");
            outcome.hold(Reason::MembersNotRemovable, message);
        }
        Err(error) => outcome.hold(Reason::Scaling, error.to_string()),
    }
    Ok(())
}

/// For each policy that names the leaving member, says which queues have fewer replicas without it. No other member
/// takes its place in such a policy.
fn pinned(queues: &[Queue], member: &str) -> Vec<String> {
    let mut policies: BTreeMap<(&str, String), Vec<&str>> = BTreeMap::new();
    for (queue, policy) in queues.iter().filter_map(|queue| Some((queue, queue.pinned_by(member)?))) {
        policies.entry((&queue.vhost, policy)).or_default().push(&queue.name);
    }
    let message = |((vhost, policy), names): ((&str, String), Vec<&str>)| {
        let named = names.iter().take(NAMED).map(|name| format!("queue '{name}'")).collect::<Vec<_>>().join(", ");
        let more = if names.len() > NAMED { format!(" and {} more", names.len() - NAMED) } else { String::new() };
        format!(
            "{member} leaves the cluster, but {policy} in vhost '{vhost}' (ha-mode: nodes) names it. These have fewer replicas until the policy names another member: {named}{more}"
        )
    };
    policies.into_iter().map(message).take(NAMED).collect()
}

/// Deletes the member's objects. The volume is marked first, so that no new member can get it. A StatefulSet or volume
/// with another UID than the observed one belongs to a new member, and stays.
async fn delete(
    ctx: &Context,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    removal: &MemberRemoval,
    keep_volume: bool,
    outcome: &mut ApplyOutcome,
) -> Result<(), Error> {
    let (names, Some(remains)) = (&cluster.names, &observed.leaving.remains) else { return Ok(()) };
    let name = removal.name.as_str();
    let (claim, member) = (Names::claim(name), name.strip_suffix("-0").unwrap_or(name));
    if let Some(volume) = &remains.volume {
        let api = Api::<PersistentVolumeClaim>::namespaced(ctx.client.clone(), &names.namespace);
        let mark = if keep_volume { "true" } else { LEFT_AND_DELETED };
        let annotations = json!({ LEFT_ANNOTATION: mark });
        let patch = json!({ "metadata": { "uid": volume.version.uid, "annotations": annotations } });
        match api.patch_metadata(&claim, &PatchParams::default(), &Patch::Merge(&patch)).await {
            Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => {}
            other => drop(other.doing(|| format!("cannot mark PersistentVolumeClaim {claim}"))?),
        }
    }
    if let Some(set) = &remains.stateful_set {
        delete_object::<StatefulSet>(ctx, names, member, Some(set.uid.clone())).await?;
        let volume = match keep_volume {
            true => format!(
                "volume {claim} is kept, and the cluster does not use it again; to delete it: kubectl delete pvc -n {} {claim}",
                names.namespace
            ),
            false => format!("volume {claim} is deleted"),
        };
        let what = match removal.replaced_because.is_some() {
            true => format!("the replacement of {name} is complete: its replicas are on the other members"),
            false => format!("{name} has left the cluster"),
        };
        outcome.did(Reason::MemberRemoved, format!("{what}; {volume}"));
    }
    if remains.has_config {
        delete_object::<ConfigMap>(ctx, names, member, None).await?;
    }
    match &remains.volume {
        Some(volume) if !keep_volume => {
            delete_object::<PersistentVolumeClaim>(ctx, names, &claim, volume.version.uid.clone()).await
        }
        _ => Ok(()),
    }
}

/// Deletes an object with this UID, and the objects that it owns.
pub(super) async fn delete_object<K>(ctx: &Context, names: &Names, name: &str, uid: Option<String>) -> Result<(), Error>
where
    K: Resource<DynamicType = (), Scope = kube::core::NamespaceResourceScope>
        + Clone
        + std::fmt::Debug
        + DeserializeOwned,
{
    let api = Api::<K>::namespaced(ctx.client.clone(), &names.namespace);
    let mut params = DeleteParams::background();
    params.preconditions = uid.map(|uid| Preconditions { uid: Some(uid), resource_version: None });
    // A later member can get the same name, and a watch that restarts may miss the deletion.
    ctx.applied.forget(&K::kind(&()), &names.namespace, name);
    match api.delete(name, &params).await {
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
        other => other.map(drop).doing(|| format!("cannot delete {} {name}", K::kind(&()))),
    }
}
