//! Adds and removes finalizers, which keep an object until the operator has cleaned up after it.

use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
    core::NamespaceResourceScope,
};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::{
    api::v1alpha1::MANAGER,
    reconciler::{Context, Error, ErrorContext},
};

pub fn has(object: &impl Resource, finalizer: &str) -> bool {
    object.finalizers().iter().any(|name| name == finalizer)
}

/// Sets or removes the finalizer, if needed. The operator has at most one on an object.
pub async fn set<K>(ctx: &Context, object: &K, finalizer: &str, wanted: bool) -> Result<(), Error>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + std::fmt::Debug + DeserializeOwned,
{
    if has(object, finalizer) == wanted {
        return Ok(());
    }
    let name = object.name_any();
    let patch = json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        // With the UID, the patch fails if the object was deleted, even if a new one has its name.
        "metadata": { "name": name, "uid": object.uid(), "finalizers": Vec::from_iter(wanted.then_some(finalizer)) },
    });
    let api = Api::<K>::namespaced(ctx.client.clone(), &object.namespace().unwrap_or_default());
    match api.patch(&name, &PatchParams::apply(MANAGER).force(), &Patch::Apply(patch)).await {
        Err(kube::Error::Api(status)) if !wanted && matches!(status.code, 404 | 409) => Ok(()),
        other => other.map(drop).doing(|| format!("cannot set the finalizer of {} {name}", K::kind(&()))),
    }
}
