//! The type for a Kubernetes object that a controller has built, ready for server-side apply.
//!
//! [`write`](super::ownership::write) applies it.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Resource, api::ApiResource};
use serde_json::{Value, json};

use super::ownership::{Basis, Version};
use crate::api::v1alpha1::Names;

#[derive(Clone, Debug)]
pub struct Object {
    pub resource: ApiResource,
    pub name: String,
    pub body: Value,
    pub basis: Basis,
}

impl Object {
    /// An object with the usual metadata and these top-level `fields`.
    pub fn new<K: Resource<DynamicType = ()>>(
        names: &Names,
        owner: &Option<OwnerReference>,
        name: String,
        labels: BTreeMap<String, String>,
        fields: Value,
    ) -> Self {
        let mut metadata = json!({ "name": name, "namespace": names.namespace, "labels": labels });
        if let Some(owner) = owner {
            metadata["ownerReferences"] = json!([owner]);
        }
        let mut body = json!({ "apiVersion": K::api_version(&()), "kind": K::kind(&()), "metadata": metadata });
        if let (Value::Object(body), Value::Object(fields)) = (&mut body, fields) {
            body.extend(fields);
        }
        Self { resource: ApiResource::erase::<K>(&()), name, body, basis: Basis::Rendered }
    }

    /// Makes the write fail if the object has another version by then. None stands for an object that does not exist.
    pub fn with_expected_version(mut self, version: Option<Version>) -> Self {
        self.basis = Basis::Read(version);
        self
    }

    pub fn annotated(mut self, annotations: Value) -> Self {
        self.body["metadata"]["annotations"] = annotations;
        self
    }
}
