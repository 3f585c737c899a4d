//! Creates or patches a Kubernetes object for a `kubectl holdfast` command, or prints the manifest instead so that the
//! user can commit it to Git.

use anyhow::{Context as _, Result, anyhow};
use jiff::Timestamp;
use kube::{
    Resource, ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{ChangeOptions, DryRun, gitops_warning};
use crate::{
    kube_client::{Connection, Kind, describe_error},
    output::{Output, note, warn},
};

const FIELD_MANAGER: &str = "kubectl-holdfast";

/// A whole manifest, or the part of one that changes.
#[derive(Serialize, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    api_version: String,
    kind: String,
    metadata: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    pub spec: Value,
}

impl Manifest {
    pub fn of<K: Kind>(namespace: &str, name: &str, spec: Value) -> Self {
        let metadata = json!({ "name": name, "namespace": namespace });
        Self { api_version: K::api_version(&()).into(), kind: K::kind(&()).into(), metadata, spec }
    }

    pub fn name(&self) -> &str {
        self.metadata["name"].as_str().unwrap_or_default()
    }
}

/// A name for a new object.
pub fn timestamped_name(start: &str, now: Timestamp) -> String {
    format!("{start}-{}", now.strftime("%Y%m%d-%H%M%S"))
}

/// With milliseconds, for objects of which a script may create several in one second.
pub fn precisely_timestamped_name(start: &str, now: Timestamp) -> String {
    format!("{}-{:03}", timestamped_name(start, now), now.subsec_millisecond())
}

/// Removes the fields that are null, or have their value in `defaults`. A manifest needs neither.
pub fn pruned(value: Value, defaults: &Value) -> Value {
    let Value::Object(fields) = value else { return value };
    let kept = fields.into_iter().filter(|(name, field)| !field.is_null() && *field != defaults[name]);
    let prune = |(name, field): (String, Value)| {
        let field = pruned(field, &defaults[&name]);
        (name, field)
    };
    Value::Object(kept.map(prune).collect())
}

/// A write whose answer is lost may have happened.
fn of_write(error: kube::Error) -> anyhow::Error {
    match error {
        kube::Error::Api(_) => describe_error(error),
        _ => anyhow!("{}; it may have been written anyway, so check before you retry", describe_error(error)),
    }
}

/// What a command writes with.
#[derive(Clone, Copy)]
pub struct Writer<'a> {
    pub connection: &'a Connection,
    pub output: Output,
    pub options: ChangeOptions,
}

impl Writer<'_> {
    pub fn is_dry(self) -> bool {
        self.options.dry_run.is_some()
    }

    /// Creates the object. Returns None after a dry run.
    pub async fn create<K: Kind>(self, manifest: &Manifest) -> Result<Option<K>> {
        let what = format!("{} '{}'", manifest.kind, manifest.name());
        if self.options.dry_run != Some(DryRun::Client) {
            let how = PostParams { dry_run: self.is_dry(), field_manager: Some(FIELD_MANAGER.into()) };
            let path = K::url_path(&(), Some(&self.connection.namespace));
            let request = kube::core::Request::new(path).create(&how, serde_json::to_vec(manifest)?)?;
            let created = self.connection.client.request::<K>(request).await.map_err(of_write);
            let created = created.with_context(|| format!("cannot create the {what}"))?;
            if !self.is_dry() {
                note(&format!("Created the {what}."));
                return Ok(Some(created));
            }
        }
        self.print(manifest).map(|()| None)
    }

    /// Warns if Argo CD or Flux would set the field at this path back.
    pub fn warn_of_git_ops(self, object: &impl Resource, path: &[&str]) {
        if let Some(warning) = gitops_warning::warning(object.meta(), path).filter(|_| !self.is_dry()) {
            warn(&warning);
        }
    }

    /// Merges these fields into the object's spec. Returns None after a dry run.
    pub async fn set<K: Kind>(self, object: &K, spec: Value) -> Result<Option<K>> {
        let done = format!("Changed the spec of the {} '{}': {spec}", K::kind(&()), object.name_any());
        self.merge(object, Manifest::of::<K>(&self.connection.namespace, &object.name_any(), spec), &done).await
    }

    /// The same for an annotation.
    pub async fn annotate<K: Kind>(self, object: &K, key: &str, value: &str) -> Result<Option<K>> {
        let mut part = Manifest::of::<K>(&self.connection.namespace, &object.name_any(), Value::Null);
        part.metadata["annotations"] = json!({ key: value });
        self.merge(object, part, &format!("Annotated the {} '{}': {key}={value}", K::kind(&()), object.name_any()))
            .await
    }

    async fn merge<K: Kind>(self, object: &K, part: Manifest, done: &str) -> Result<Option<K>> {
        let (name, kind) = (object.name_any(), K::kind(&()));
        if self.options.dry_run != Some(DryRun::Client) {
            let how =
                PatchParams { dry_run: self.is_dry(), field_manager: Some(FIELD_MANAGER.into()), ..Default::default() };
            // The UID keeps the change from an object that has taken the name since the user was asked.
            let mut patch = json!(part);
            patch["metadata"]["uid"] = json!(object.uid());
            let changed = self.connection.api::<K>().patch(&name, &how, &Patch::Merge(patch)).await.map_err(of_write);
            let changed = changed.with_context(|| format!("cannot change the {kind} '{name}'"))?;
            if !self.is_dry() {
                note(done);
                self.disown(changed.clone()).await;
                return Ok(Some(changed));
            }
        }
        note(&format!("Merge this into the manifest of '{name}':"));
        self.print(&part).map(|()| None)
    }

    /// Gives up the fields that were set. Otherwise a server-side apply could neither change them, nor remove the
    /// section that they are in.
    async fn disown<K: Kind>(self, mut object: K) {
        let (api, name) = (self.connection.api::<K>(), object.name_any());
        // The operator may write the status at the same moment.
        for _ in 0..5 {
            let others = object.managed_fields().iter().filter(|it| it.manager.as_deref() != Some(FIELD_MANAGER));
            let metadata =
                json!({ "resourceVersion": object.resource_version(), "managedFields": others.collect::<Vec<_>>() });
            match api.patch(&name, &PatchParams::default(), &Patch::Merge(json!({ "metadata": metadata }))).await {
                Ok(_) => return,
                Err(kube::Error::Api(status)) if status.code == 409 => object = api.get(&name).await.unwrap_or(object),
                Err(_) => break,
            }
        }
        warn("a server-side apply that changes this field will need --force-conflicts");
    }

    fn print(self, manifest: &Manifest) -> Result<()> {
        let form = if self.output == Output::Text { Output::Yaml } else { self.output };
        form.print(manifest, "")
    }
}
