//! Records the outcome of a backup, restore or recovery in an annotation, so that it does not run again if a tool such
//! as Velero recreates the resource without its status.

use std::{collections::BTreeMap, fmt::Debug};

use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
    core::NamespaceResourceScope,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::json;

use crate::{
    api::v1alpha1::{ConditionType, MessageQueueBackup, MessageQueueCluster},
    reconciler::{
        Context, Error, ErrorContext,
        conditions::{ConditionState, ConditionStatus},
    },
};

/// An [`Outcome`] as JSON.
pub const OUTCOME_ANNOTATION: &str = "holdfast.dev/outcome";

#[derive(Debug, Serialize, Deserialize)]
pub struct Outcome<T> {
    /// The UID of the original object.
    pub uid: String,
    pub result: T,
}

#[derive(Debug, thiserror::Error)]
#[error("its annotation {OUTCOME_ANNOTATION} cannot be read: {0}")]
pub struct UnreadableOutcome(serde_json::Error);

impl<T: Serialize + DeserializeOwned> Outcome<T> {
    /// None without the annotation. The error says why it cannot be read.
    pub fn of(object: &impl Resource) -> Option<Result<Self, UnreadableOutcome>> {
        let read = serde_json::from_str(object.annotations().get(OUTCOME_ANNOTATION)?);
        Some(read.map_err(UnreadableOutcome))
    }

    pub fn annotation(&self) -> (String, String) {
        (OUTCOME_ANNOTATION.into(), json!(self).to_string())
    }
}

/// A kind whose objects run once.
pub trait RunsOnce:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned
{
    fn cluster_name(&self) -> &str;

    /// The annotations that the object should have by now.
    fn due_annotations(&self) -> BTreeMap<String, String>;
}

/// Adds the annotations that follow from the object's latest status.
pub async fn record<K: RunsOnce>(ctx: &Context, object: &K) -> Result<(), Error> {
    let Some(object) = ctx.refetch(object).await? else { return Ok(()) };
    let mut due = object.due_annotations();
    due.retain(|key, value| object.annotations().get(key) != Some(value));
    if due.is_empty() || object.meta().deletion_timestamp.is_some() || !is_ours(ctx, &object).await? {
        return Ok(());
    }
    let (api, name) =
        (Api::<K>::namespaced(ctx.client.clone(), &object.namespace().unwrap_or_default()), object.name_any());
    let patch = json!({ "metadata": { "resourceVersion": object.resource_version(), "annotations": due } });
    match api.patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await {
        // The change that caused a conflict also starts another pass.
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
        // A role that was written for an earlier release must not stop the work itself.
        Err(kube::Error::Api(status)) if status.code == 403 => {
            tracing::warn!("cannot annotate {name}, so a copy of it would run again: {}", status.message);
            Ok(())
        }
        other => other.map(drop).doing(|| format!("cannot annotate {} {name}", K::kind(&()))),
    }
}

/// False if the object's cluster belongs to another operator.
pub async fn is_ours(ctx: &Context, object: &impl RunsOnce) -> Result<bool, Error> {
    let clusters = Api::<MessageQueueCluster>::namespaced(ctx.client.clone(), &object.namespace().unwrap_or_default());
    let name = object.cluster_name();
    let cluster = clusters.get_opt(name).await.doing(|| format!("cannot read cluster {name}"))?;
    Ok(cluster.is_none_or(|cluster| ctx.manages(&cluster)))
}

/// Did another object take this backup? Some tools also copy the status.
pub fn is_copied_backup(backup: &MessageQueueBackup) -> bool {
    let status = backup.status_or_default();
    status.copy_of.is_some()
        || match Outcome::<serde_json::Value>::of(backup) {
            Some(Ok(outcome)) => Some(outcome.uid) != backup.uid(),
            // An original whose annotation was damaged gets it again.
            Some(Err(_)) => status.attempt == 0,
            None => false,
        }
}

/// The message of a copy.
pub fn of_copy(finding: &str) -> String {
    format!(
        "this object is a copy and does not run again: {finding}. For a new run, create an object without the annotation {OUTCOME_ANNOTATION}"
    )
}

/// The conditions of an object that has ended.
pub fn ended(ready: ConditionState) -> Vec<(ConditionType, ConditionState)> {
    let stalled = (ConditionType::Stalled, ConditionState { status: ConditionStatus::True, ..ready.clone() });
    let stalled = (ready.status != ConditionStatus::True).then_some(stalled);
    [(ConditionType::Ready, ready)].into_iter().chain(stalled).collect()
}
