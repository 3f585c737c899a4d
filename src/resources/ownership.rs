//! Checks which custom resource owns a Kubernetes object, so that the operator can write objects without overwriting
//! one that belongs to another owner.
//!
//! An object belongs to its controller, which is the owner reference with `controller: true`. An object without a
//! controller belongs to the owner that its labels name. This happens after a deletion with `--cascade=orphan`, and
//! after a restore from a backup that keeps no owner references.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::{
    Api,
    api::{DynamicObject, Patch, PatchParams},
};
use serde_json::json;

use super::{jobs::limit_ranges, rendered_object::Object};
use crate::{
    api::v1alpha1::{MANAGER, MEMBER_LABEL},
    reconciler::{Context, Error, ErrorContext},
};

/// Labels that say which cluster an object belongs to, and as what part.
const IDENTITY: [&str; 4] =
    ["app.kubernetes.io/name", "app.kubernetes.io/instance", "app.kubernetes.io/component", MEMBER_LABEL];
/// Attempts per write. An attempt fails if another writer changes the object at the same time.
const TRIES: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ownership {
    Own,
    /// The object belonged to a deleted owner with the same name. The garbage collector will delete the object.
    Predecessor,
    Foreign(String),
}

/// Decides whether `owner` owns an object. `labels` are the labels that the owner's objects have.
pub fn ownership_of(meta: &ObjectMeta, owner: &OwnerReference, labels: &BTreeMap<String, String>) -> Ownership {
    if let Some(controller) = controller_of(meta) {
        return match controller {
            controller if controller.uid == owner.uid => Ownership::Own,
            controller if (&controller.kind, &controller.name) == (&owner.kind, &owner.name) => Ownership::Predecessor,
            controller => Ownership::Foreign(format!("{} {} controls it", controller.kind, controller.name)),
        };
    }
    let has = |key: &str, value: &String| meta.labels.as_ref().and_then(|labels| labels.get(key)) == Some(value);
    let wanted = IDENTITY.iter().filter_map(|key| Some((*key, labels.get(*key)?)));
    let missing: Vec<String> =
        wanted.filter(|(key, value)| !has(key, value)).map(|(key, value)| format!("{key}={value}")).collect();
    match missing.is_empty() {
        true => Ownership::Own,
        false => Ownership::Foreign(format!("it has no controller, and lacks the labels {}", missing.join(" "))),
    }
}

pub fn controller_of(meta: &ObjectMeta) -> Option<&OwnerReference> {
    meta.owner_references.iter().flatten().find(|owner| owner.controller == Some(true))
}

/// What the new content of an object was computed from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Basis {
    /// The content does not depend on the existing object, which is overwritten.
    #[default]
    Rendered,
    /// The content was computed from this version of the object; None if there was none. A later version is not
    /// overwritten, because it may hold data that must not be lost.
    Read(Option<Version>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Version {
    pub uid: Option<String>,
    pub resource_version: Option<String>,
}

impl From<&ObjectMeta> for Version {
    fn from(meta: &ObjectMeta) -> Self {
        Self { uid: meta.uid.clone(), resource_version: meta.resource_version.clone() }
    }
}

/// Writes an object of `owner`. An existing object is changed only if it belongs to the owner. With [`Basis::Read`], it
/// must also have the version that was read. A Job is first fitted to the namespace's LimitRanges.
pub async fn write(
    ctx: &Context,
    namespace: &str,
    object: &Object,
    owner: &OwnerReference,
) -> Result<ObjectMeta, Error> {
    let (kind, name) = (&object.resource.kind, &object.name);
    let api = Api::<DynamicObject>::namespaced_with(ctx.client.clone(), namespace, &object.resource);
    let mut tries_left = TRIES;
    loop {
        tries_left -= 1;
        let present = match &object.basis {
            Basis::Read(Some(version)) => Some(version.clone()),
            basis => {
                let found = api.get_metadata_opt(name).await.doing(|| format!("cannot read {kind} {name}"))?;
                found.map(|found| allowed(object, &found.metadata, owner, basis)).transpose()?
            }
        };
        let (mut body, mut params) = (object.body.clone(), PatchParams::apply(MANAGER));
        if kind == "Job" {
            limit_ranges::fit(ctx, namespace, &mut body).await?;
        }
        if let Some(Version { uid, resource_version }) = present {
            // The API server refuses the patch if the object has another UID or version.
            body["metadata"]["uid"] = json!(uid);
            body["metadata"]["resourceVersion"] = json!(resource_version);
            params = params.force();
        }
        match api.patch(name, &params, &Patch::Apply(body)).await {
            Err(kube::Error::Api(status))
                if status.code == 409 && tries_left > 0 && object.basis == Basis::Rendered => {}
            other => return other.map(|applied| applied.metadata).doing(|| format!("cannot apply {kind} {name}")),
        }
    }
}

/// The version of the existing object, if it may be overwritten.
fn allowed(object: &Object, found: &ObjectMeta, owner: &OwnerReference, basis: &Basis) -> Result<Version, Error> {
    let what = format!("{} {}", object.resource.kind, object.name);
    if *basis != Basis::Rendered {
        return Err(Error::Taken { what, why: "something else has just created it".into() });
    }
    let labels = serde_json::from_value(object.body["metadata"]["labels"].clone()).unwrap_or_default();
    match ownership_of(found, owner, &labels) {
        Ownership::Own => Ok(found.into()),
        Ownership::Predecessor => {
            Err(Error::Taken { what, why: format!("it belongs to a deleted {} of this name", owner.kind) })
        }
        Ownership::Foreign(why) => Err(Error::Taken { what, why }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_decide_ownership_only_without_a_controller_reference() {
        let owner: OwnerReference = serde_json::from_value(json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueCluster", "name": "q", "uid": "1", "controller": true,
        }))
        .expect("an owner");
        let labels = |instance: &str| {
            let pairs = [
                ("app.kubernetes.io/name", "holdfast"),
                ("app.kubernetes.io/instance", instance),
                ("app.kubernetes.io/component", "broker"),
            ];
            BTreeMap::from(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())))
        };
        let controlled = |kind: &str, name: &str, uid: &str, controller: bool| json!([{ "apiVersion": "v1", "kind": kind, "name": name, "uid": uid, "controller": controller }]);
        let table = [
            // owners, labels, whose it is
            (controlled("MessageQueueCluster", "q", "1", true), json!({}), "ours"),
            (controlled("MessageQueueCluster", "q", "0", true), json!(labels("q")), "predecessors"),
            (controlled("MessageQueueCluster", "q-nodes", "2", true), json!(labels("q")), "q-nodes controls it"),
            (controlled("Application", "shop", "3", false), json!(labels("q")), "ours"),
            (json!([]), json!(labels("q")), "ours"),
            (json!([]), json!(labels("q-nodes")), "lacks the labels app.kubernetes.io/instance=q"),
            (json!([]), json!({ "app": "q" }), "app.kubernetes.io/name=holdfast"),
        ];
        for (row, (owners, found, expected)) in table.into_iter().enumerate() {
            let meta: ObjectMeta =
                serde_json::from_value(json!({ "ownerReferences": owners, "labels": found })).expect("metadata");
            let said = match ownership_of(&meta, &owner, &labels("q")) {
                Ownership::Own => "ours".to_owned(),
                Ownership::Predecessor => "predecessors".to_owned(),
                Ownership::Foreign(why) => why,
            };
            assert!(said.contains(expected), "row {row}: {said}");
        }
    }
}
