//! Keeps `v1beta1` out of `metadata.managedFields`, so that the previous release can be put back.
//!
//! The API server records the version of each write there, and kubectl prefers `v1beta1`. Once a CRD has lost a recorded
//! version, every server-side apply to that object fails (kubernetes/kubernetes#111937), and so does the previous
//! operator's write of its status. Both versions have the same fields, so each manager owns the same ones afterwards.

use std::{collections::HashSet, sync::Mutex, time::Duration};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject, Patch, PatchParams},
};
use serde_json::{Value, json};
use tokio::sync::Notify;

use super::{Context, memory::locked};
use crate::{api::v1beta1, api_error::in_words};

const RETRY_AFTER: Duration = Duration::from_secs(30);

/// The objects with an entry of `v1beta1`.
#[derive(Default)]
pub struct BetaEntries {
    objects: Mutex<HashSet<Object>>,
    added: Notify,
}

#[derive(PartialEq, Eq, Hash)]
struct Object {
    resource: ApiResource,
    namespace: String,
    name: String,
}

impl BetaEntries {
    /// Watches call this with each object that they show.
    pub fn saw(&self, resource: &ApiResource, object: &impl ResourceExt) {
        if object.managed_fields().iter().any(is_beta) {
            let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
            locked(&self.objects).insert(Object { resource: resource.clone(), namespace, name });
            self.added.notify_one();
        }
    }
}

fn is_beta(entry: &ManagedFieldsEntry) -> bool {
    entry.api_version.as_deref() == Some(v1beta1::API_VERSION)
}

/// Never ends.
pub async fn rewrite_all(ctx: &Context) {
    let pending = &ctx.memory.beta_entries;
    loop {
        pending.added.notified().await;
        let (objects, mut failure) = (std::mem::take(&mut *locked(&pending.objects)), None);
        for object in objects {
            match rewrite(ctx, &object).await {
                Ok(()) => {}
                // After a conflict, the watch shows the object again.
                Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => {}
                Err(error) => {
                    failure = Some(format!("{}/{}: {}", object.namespace, object.name, in_words(&error)));
                    locked(&pending.objects).insert(object);
                }
            }
        }
        if let Some(failure) = failure {
            tracing::warn!("cannot prepare managedFields for a rollback of the CRDs; retrying: {failure}");
            tokio::time::sleep(RETRY_AFTER).await;
            pending.added.notify_one();
        }
    }
}

async fn rewrite(ctx: &Context, Object { resource, namespace, name }: &Object) -> kube::Result<()> {
    let api = Api::<DynamicObject>::namespaced_with(ctx.client.clone(), namespace, resource);
    let found = api.get_metadata(name).await?.metadata;
    let Some(entries) = found.managed_fields.filter(|entries| entries.iter().any(is_beta)) else { return Ok(()) };
    let entries = with_version(entries, &resource.api_version);
    let patch = json!({ "metadata": { "resourceVersion": found.resource_version, "managedFields": entries } });
    api.patch_metadata(name, &PatchParams::default(), &Patch::Merge(patch)).await.map(drop)
}

/// A manager has an entry for each version that it has updated. The API server would keep only one of two equal ones.
fn with_version(entries: Vec<ManagedFieldsEntry>, version: &str) -> Vec<ManagedFieldsEntry> {
    let identity = |it: &ManagedFieldsEntry| [it.manager.clone(), it.operation.clone(), it.subresource.clone()];
    let mut joined: Vec<ManagedFieldsEntry> = Vec::new();
    for entry in entries {
        match joined.iter_mut().find(|other| identity(other) == identity(&entry)) {
            Some(same) => {
                unite(&mut same.fields_v1.get_or_insert_default().0, entry.fields_v1.unwrap_or_default().0);
                same.time = same.time.take().max(entry.time);
            }
            None => joined.push(ManagedFieldsEntry { api_version: Some(version.to_owned()), ..entry }),
        }
    }
    joined
}

/// In a set of fields, `{}` owns a field. One with children says the same by the child `.`.
fn unite(set: &mut Value, other: Value) {
    match (set, other) {
        (Value::Object(set), Value::Object(other)) => {
            if set.is_empty() != other.is_empty() {
                set.insert(".".into(), json!({}));
            }
            for (name, children) in other {
                unite(set.entry(name).or_insert(Value::Null), children);
            }
        }
        (_, Value::Null) => {}
        (set, other) => *set = other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_manager_keeps_all_its_fields() {
        let entry = |manager, version, fields| json!({ "manager": manager, "apiVersion": version, "fieldsV1": fields });
        let before = json!([
            entry("kubectl", "old", json!({ "f:a": {}, "f:b": {} })),
            entry("flux", "new", json!({ "f:e": {} })),
            entry("kubectl", "new", json!({ "f:b": { "f:c": {} }, "f:d": {} })),
        ]);
        let after = json!([
            entry("kubectl", "old", json!({ "f:a": {}, "f:b": { ".": {}, "f:c": {} }, "f:d": {} })),
            entry("flux", "old", json!({ "f:e": {} })),
        ]);
        assert_eq!(json!(with_version(serde_json::from_value(before).expect("entries"), "old")), after);
    }
}
