//! `kubectl holdfast export`: prints backups as manifests that make them restorable in another Kubernetes cluster or
//! namespace.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use holdfast::{
    api::v1alpha1::{BackupPhase, MessageQueueBackup, no_prune_annotations},
    controllers::messagequeuebackup::skip_if_recreated::outcome_of,
    resources::volume_snapshot_checks::{imported_content_name, snapshot_kind, volume_snapshots},
};
use kube::{
    Api, Resource, ResourceExt,
    api::{DynamicObject, ListParams},
};
use serde_json::{Value, json};

use crate::{
    kube_client::{Connection, describe_error, object_name},
    output::{Exit, Output, note, warn},
};

#[derive(Args)]
pub struct Arguments {
    /// The MessageQueueBackups. Default: all completed ones in the namespace
    #[arg(value_parser = object_name)]
    backup: Vec<String>,
    /// The namespace in which the manifests will be created. Default: the backups' own
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    to_namespace: Option<String>,
}

/// A VolumeSnapshot with its VolumeSnapshotContent.
struct Bound {
    snapshot: DynamicObject,
    content: DynamicObject,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let namespace = arguments.to_namespace.as_ref().unwrap_or(&connection.namespace);
    let (mut items, mut exit) = (Vec::new(), Exit::Done);
    for backup in chosen(connection, &arguments.backup).await? {
        let name = backup.name_any();
        let mut found = Vec::new();
        for snapshot in backup.status_or_default().snapshots {
            found.extend(bound(connection, &snapshot.name).await?);
        }
        match manifests(&backup, &found, namespace) {
            Ok(manifests) => items.extend(manifests),
            Err(why) => {
                warn(&format!("the backup '{name}' is not exported: {why}"));
                exit = Exit::Bad;
                continue;
            }
        }
        warnings(&backup, &found).iter().for_each(|warning| warn(warning));
        if backup.archived().is_some() {
            note(&format!("To restore '{name}', also create the Secrets or the claim that its status.archive names."));
        }
    }
    ensure!(!items.is_empty(), "there is no completed backup to export in the namespace '{}'", connection.namespace);
    note(&format!("Import this with `kubectl create -n {namespace} -f FILE`, which changes nothing that exists."));
    if *namespace == connection.namespace {
        note("The file names the originals, so never apply or delete it. For a drill, export with --to-namespace.");
    }
    let form = if output == Output::Text { Output::Yaml } else { output };
    form.print(&json!({ "apiVersion": "v1", "kind": "List", "items": items }), "").map(|()| exit)
}

fn warnings(backup: &MessageQueueBackup, found: &[Bound]) -> Vec<String> {
    let (name, mut warnings) = (backup.name_any(), Vec::new());
    if let Some(verification) = backup.status_or_default().failed_verification() {
        warnings.push(format!("the backup '{name}' is exported, but {}", verification.describe_failure()));
    }
    if found.iter().any(|it| it.content.data["spec"]["deletionPolicy"] != "Retain") {
        warnings.push(format!(
            "the snapshots of '{name}' have deletionPolicy Delete here: deleting them or their namespace still removes them from the storage"
        ));
    }
    warnings
}

async fn chosen(connection: &Connection, names: &[String]) -> Result<Vec<MessageQueueBackup>> {
    if !names.is_empty() {
        return futures::future::try_join_all(names.iter().map(|name| connection.get(name))).await;
    }
    let all: Vec<MessageQueueBackup> = connection.list(&ListParams::default()).await?;
    Ok(all.into_iter().filter(|backup| backup.status_or_default().phase == BackupPhase::Completed).collect())
}

/// None if the snapshot or its content is gone.
async fn bound(connection: &Connection, name: &str) -> Result<Option<Bound>> {
    let client = &connection.client;
    let snapshots = Api::<DynamicObject>::namespaced_with(client.clone(), &connection.namespace, &volume_snapshots());
    let found = snapshots.get_opt(name).await.map_err(describe_error);
    let found = found.with_context(|| format!("cannot read the VolumeSnapshot '{name}'"))?;
    let Some(snapshot) = found.filter(|it| it.metadata.deletion_timestamp.is_none()) else { return Ok(None) };
    let Some(name) = snapshot.data["status"]["boundVolumeSnapshotContentName"].as_str() else { return Ok(None) };
    let kind = snapshot_kind("VolumeSnapshotContent", "volumesnapshotcontents");
    let found = Api::<DynamicObject>::all_with(client.clone(), &kind).get_opt(name).await.map_err(describe_error);
    let found = found
        .with_context(|| format!("cannot read the VolumeSnapshotContent '{name}', which has the storage handle"))?;
    Ok(found.map(|content| Bound { snapshot, content }))
}

/// Pre-provisioned snapshots, and a copy of the backup that refers to them. Deleting any of them deletes no data.
fn manifests(backup: &MessageQueueBackup, found: &[Bound], namespace: &str) -> Result<Vec<Value>> {
    let (status, mut outcome) = (backup.status_or_default(), outcome_of(backup));
    ensure!(status.phase == BackupPhase::Completed, "it is {:?}, not Completed", status.phase);
    let gone =
        outcome.result.snapshots.extract_if(.., |it| found.iter().all(|bound| bound.snapshot.name_any() != it.name));
    if let Some(loss) = backup.integrity(&gone.map(|it| it.name).collect()).loss() {
        bail!(loss);
    }
    let mut items = Vec::new();
    for Bound { snapshot, content } in found {
        let (name, spec, version) = (snapshot.name_any(), &content.data["spec"], volume_snapshots().api_version);
        let handle = content.data["status"]["snapshotHandle"].as_str().or(spec["source"]["snapshotHandle"].as_str());
        let handle = handle.with_context(|| format!("the VolumeSnapshot '{name}' has no storage handle"))?;
        let content = imported_content_name(namespace, &name);
        items.push(json!({
            "apiVersion": version, "kind": "VolumeSnapshotContent",
            "metadata": { "name": content, "labels": lasting(snapshot.labels()), "annotations": no_prune_annotations() },
            "spec": {
                "deletionPolicy": "Retain", "driver": spec["driver"], "source": { "snapshotHandle": handle },
                "volumeSnapshotRef": { "name": name, "namespace": namespace },
            },
        }));
        items.push(json!({
            "apiVersion": version, "kind": "VolumeSnapshot", "metadata": metadata(snapshot, namespace),
            "spec": { "source": { "volumeSnapshotContentName": content } },
        }));
    }
    let (mut metadata, (key, value)) = (metadata(backup, namespace), outcome.annotation());
    metadata["annotations"][key] = value.into();
    items.push(json!({
        "apiVersion": MessageQueueBackup::api_version(&()), "kind": MessageQueueBackup::kind(&()),
        "metadata": metadata, "spec": backup.spec,
    }));
    Ok(items)
}

/// Without owners, whose absence would make the garbage collector delete the object.
fn metadata(object: &impl ResourceExt, namespace: &str) -> Value {
    let mut annotations = lasting(object.annotations());
    annotations.extend(no_prune_annotations());
    json!({ "name": object.name_any(), "namespace": namespace, "labels": lasting(object.labels()), "annotations": annotations })
}

/// Leaves out the marks of other tools, which would take the imported object for their own.
fn lasting(entries: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let is_ours = |key: &str| key.starts_with("holdfast.dev/") || key.starts_with("app.kubernetes.io/");
    entries.clone().into_iter().filter(|(key, _)| is_ours(key)).collect()
}

#[cfg(test)]
mod tests {
    use holdfast::{api::v1alpha1::MessageQueueBackupStatus, resources::backup_restore_rerun_guard::Outcome};

    use super::*;

    fn backup(phase: &str, holders: Value) -> MessageQueueBackup {
        let snapshots = ["a", "b"].map(|name| json!({ "name": name, "member": name }));
        serde_json::from_value(json!({
            "metadata": { "name": "nightly", "uid": "u", "labels": { "kustomize.toolkit.fluxcd.io/name": "shop" } },
            "spec": { "cluster": { "name": "orders" } },
            "status": { "phase": phase, "barrier": { "id": "u-1", "holders": holders }, "snapshots": snapshots },
        }))
        .expect("a backup")
    }

    fn only_a(handle: Option<&str>) -> [Bound; 1] {
        let owner = json!({ "apiVersion": "v1", "kind": "MessageQueueBackup", "name": "nightly", "uid": "u" });
        let snapshot = json!({
            "metadata": { "name": "a", "ownerReferences": [owner], "annotations": { "holdfast.dev/barrier": "u-1" } },
            "spec": { "source": { "persistentVolumeClaimName": "data" } },
        });
        let spec = json!({ "deletionPolicy": "Delete", "driver": "x", "volumeSnapshotRef": { "uid": "s" } });
        let content = json!({ "metadata": {}, "spec": spec, "status": { "snapshotHandle": handle } });
        let [snapshot, content] = [snapshot, content].map(|it| serde_json::from_value(it).expect("an object"));
        [Bound { snapshot, content }]
    }

    #[test]
    fn an_export_has_handles_and_retain_but_no_owners() {
        let items =
            manifests(&backup("Completed", json!([["a", "b"]])), &only_a(Some("007")), "dr").expect("manifests");
        let [content, snapshot, copy] = &items[..] else { panic!("{items:#?}") };
        let expected = json!({
            "deletionPolicy": "Retain", "driver": "x", "source": { "snapshotHandle": "007" },
            "volumeSnapshotRef": { "name": "a", "namespace": "dr" },
        });
        assert_eq!(content["spec"], expected);
        assert_eq!(snapshot["spec"], json!({ "source": { "volumeSnapshotContentName": content["metadata"]["name"] } }));
        assert_eq!(snapshot["metadata"]["annotations"]["holdfast.dev/barrier"], "u-1");
        let text = serde_saphyr::to_string(&items).expect("YAML");
        assert!(!text.contains("ownerReferences") && !text.contains("fluxcd") && text.contains("\"007\""), "{text}");
        let copy: MessageQueueBackup = serde_json::from_value(copy.clone()).expect("a backup");
        let outcome = Outcome::<MessageQueueBackupStatus>::of(&copy).expect("an annotation").expect("an outcome");
        assert_eq!((outcome.uid.as_str(), outcome.result.snapshots.len()), ("u", 1));
    }

    #[test]
    fn an_export_warns_of_a_failed_verification() {
        for (result, warns) in [("Damaged", true), ("Failed", true), ("Verified", false), ("Running", false)] {
            let mut backup = backup("Completed", json!([]));
            let found = json!({ "result": result, "cluster": "v", "startedAt": "", "endedAt": "", "message": "why" });
            backup.status.get_or_insert_default().verification = serde_json::from_value(found).expect("a status");
            assert_eq!(warnings(&backup, &[]).concat().ends_with(": why"), warns, "{result}");
        }
    }

    /// An export names the originals. `create` cannot change them, and `-n` rejects a file for another namespace.
    #[test]
    fn the_manual_only_creates_from_an_export() {
        for page in [include_str!("../../docs/backup.md"), include_str!("../../docs/velero.md")] {
            let imports = Vec::from_iter(page.lines().filter(|line| line.contains(" -f ")));
            assert!(!imports.is_empty() && imports.iter().all(|it| it.contains("kubectl create -n ")), "{imports:#?}");
        }
    }

    #[test]
    fn a_backup_that_could_not_be_restored_is_not_exported() {
        let table = [
            ("Cutting", json!([["a"]]), Some("h"), "it is Cutting"),
            ("Completed", json!([["a"], ["b"]]), Some("h"), "VolumeSnapshot b was deleted"),
            ("Completed", json!([["a"]]), None, "no storage handle"),
        ];
        for (phase, holders, handle, words) in table {
            let error = manifests(&backup(phase, holders), &only_a(handle), "dr").expect_err(words).to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
