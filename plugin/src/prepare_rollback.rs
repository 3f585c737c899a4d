//! `kubectl holdfast prepare-rollback`: prepares a downgrade to CRDs that lack `v1beta1`, by removing that version from
//! the resources' `metadata.managedFields`.
//!
//! The API server records the version of each write there. Once a CRD has lost a recorded version, every server-side
//! apply to that object fails (kubernetes/kubernetes#111937), and so does the operator's write of its status. Both
//! versions have the same fields, so each manager owns the same ones afterwards.
//!
//! The operator must not do this routinely: Argo CD sees no removed field if its entry has another version than Git.

use anyhow::{Context as _, Result};
use holdfast::api::{v1alpha1::MessageQueueCluster, v1beta1};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};

use crate::{
    kube_client::{Connection, describe_error},
    output::{Exit, Output, warn},
};

/// Objects in one response to a list.
const PAGE: u32 = 100;
/// For an object that others write at the same time.
const MAX_ATTEMPTS: u32 = 5;

/// It covers all namespaces, as the CRDs do.
pub async fn run(Connection { client, .. }: &Connection, output: Output) -> Result<Exit> {
    let (mut rewritten, mut failed) = (0, 0);
    for kind in installed_kinds(client).await.map_err(describe_error).context("cannot list Holdfast's kinds")? {
        let found = with_beta_entries(client, &kind).await.map_err(describe_error);
        for Object { namespace, name } in
            found.with_context(|| format!("cannot list the {} of all namespaces", kind.plural))?
        {
            match rewrite_with_retries(
                &Api::namespaced_with(client.clone(), &namespace, &kind),
                &name,
                &kind.api_version,
            )
            .await
            {
                Ok(()) => rewritten += 1,
                Err(error) => {
                    warn(&format!("cannot patch {} {namespace}/{name}: {}", kind.kind, describe_error(error)));
                    failed += 1;
                }
            }
        }
    }
    let (exit, next) = match failed {
        0 => (Exit::Done, "Roll back now. If anything writes v1beta1 before that, run this again."),
        _ => (Exit::Error, "Others still name v1beta1: fix the errors above, and run this again."),
    };
    let text = format!("Objects whose managedFields were rewritten: {rewritten}. {next}");
    output.print(&json!({ "rewritten": rewritten, "failed": failed }), &text).map(|()| exit)
}

async fn installed_kinds(client: &Client) -> kube::Result<Vec<ApiResource>> {
    let alpha = ApiResource::erase::<MessageQueueCluster>(&());
    let served = client.list_api_group_resources(&alpha.api_version).await?.resources;
    let kinds = served.into_iter().filter(|it| !it.name.contains('/'));
    Ok(kinds.map(|it| ApiResource { kind: it.kind, plural: it.name, ..alpha.clone() }).collect())
}

struct Object {
    namespace: String,
    name: String,
}

async fn with_beta_entries(client: &Client, kind: &ApiResource) -> kube::Result<Vec<Object>> {
    let api = Api::<DynamicObject>::all_with(client.clone(), kind);
    let (mut found, mut next) = (Vec::new(), ListParams::default().limit(PAGE));
    loop {
        let page = api.list_metadata(&next).await?;
        let affected = page.iter().filter(|it| it.managed_fields().iter().any(is_beta));
        found.extend(affected.map(|it| Object { namespace: it.namespace().unwrap_or_default(), name: it.name_any() }));
        next.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if next.continue_token.is_none() {
            return Ok(found);
        }
    }
}

fn is_beta(entry: &ManagedFieldsEntry) -> bool {
    entry.api_version.as_deref() == Some(v1beta1::API_VERSION)
}

async fn rewrite_with_retries(api: &Api<DynamicObject>, name: &str, version: &str) -> kube::Result<()> {
    let mut attempt = 1;
    loop {
        match rewrite(api, name, version).await {
            Err(kube::Error::Api(status)) if status.code == 409 && attempt < MAX_ATTEMPTS => attempt += 1,
            Err(kube::Error::Api(status)) if status.code == 404 => return Ok(()),
            other => return other,
        }
    }
}

async fn rewrite(api: &Api<DynamicObject>, name: &str, version: &str) -> kube::Result<()> {
    let found = api.get_metadata(name).await?.metadata;
    let entries = with_version(found.managed_fields.unwrap_or_default(), version);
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
