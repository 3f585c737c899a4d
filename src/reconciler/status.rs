//! Writes a custom resource's status and publishes its Events, as the last step of every controller's reconcile.

use k8s_openapi::api::core::v1::ObjectReference;
use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
    core::NamespaceResourceScope,
    runtime::events::{Event, EventType},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;

use super::{Context, Error, ErrorContext};
use crate::api::v1alpha1::{Reason, STATUS_MANAGER};

/// Attempts per write. An attempt fails if another writer changes the object at the same time.
const TRIES: usize = 5;

/// Writes the whole status. Does nothing if the object is gone, even if a new one has its name.
pub async fn write_status<K, S: Serialize>(ctx: &Context, object: &K, status: &S) -> Result<(), Error>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + std::fmt::Debug + DeserializeOwned,
{
    let name = object.name_any();
    let api = Api::<K>::namespaced(ctx.client.clone(), &object.namespace().unwrap_or_default());
    let params = PatchParams::apply(STATUS_MANAGER).force();
    for tries_left in (0..TRIES).rev() {
        let Some(present) = ctx.refetch(object).await?.filter(|present| present.uid() == object.uid()) else {
            return Ok(());
        };
        let patch = json!({
            "apiVersion": K::api_version(&()),
            "kind": K::kind(&()),
            // For a status, the API server checks the resource version but not the UID.
            "metadata": { "name": name, "resourceVersion": present.resource_version() },
            "status": status,
        });
        match api.patch_status(&name, &params, &Patch::Apply(patch)).await {
            Err(kube::Error::Api(refusal)) if refusal.code == 404 => return Ok(()),
            Err(kube::Error::Api(refusal)) if refusal.code == 409 && tries_left > 0 => {}
            other => return other.map(drop).doing(|| format!("cannot write the status of {name}")),
        }
    }
    Ok(())
}

/// Publishes an Event. Failures are only logged.
pub async fn publish_event(ctx: &Context, about: &ObjectReference, type_: EventType, reason: Reason, note: &str) {
    publish(ctx, about, event(type_, &reason.to_string(), note)).await;
}

pub async fn publish(ctx: &Context, about: &ObjectReference, event: Event) {
    if let Err(error) = ctx.recorder.publish(&event, about).await {
        tracing::debug!(%error, "cannot publish an Event");
    }
}

pub fn event(type_: EventType, reason: &str, note: &str) -> Event {
    // The API server accepts 1024 bytes.
    let note = &note[..note.floor_char_boundary(1024)];
    Event { type_, reason: reason.into(), note: Some(note.to_owned()), action: "Reconcile".into(), secondary: None }
}
