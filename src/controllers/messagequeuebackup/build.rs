//! Builds the VolumeSnapshot objects of a backup, without any I/O.
//!
//! This is step 4 of a reconcile.

use serde_json::{Value, json};

use kube::{Resource, ResourceExt};

use super::observe::BackedUpFacts;
use crate::api::v1alpha1::{
    BACKUP_LABEL, BACKUP_UID_LABEL, BARRIER_ANNOTATION, CLUSTER_ANNOTATION, HOLDERS_ANNOTATION, LEFT_OUT_ANNOTATION,
    MANIFEST_ANNOTATION, MEMBER_LABEL, MessageQueueBackup, MessageQueueCluster, Names, SCHEDULE_LABEL, SnapshotOwner,
    SnapshotStatus, no_prune_annotations, object_labels,
};

/// The VolumeSnapshot of one member. Its labels and annotations are enough for a restore without the
/// MessageQueueBackup, even in another Kubernetes cluster.
pub fn volume_snapshot(backup: &MessageQueueBackup, snapshot: &SnapshotStatus, class: Option<String>) -> Value {
    let spec = &backup.spec.template.volume_snapshot;
    let status = backup.status_or_default();
    let barrier = status.barrier.unwrap_or_default();
    let mut labels = spec.labels.clone();
    labels.extend(object_labels(&backup.spec.cluster.name, "backup"));
    labels.insert(BACKUP_LABEL.into(), backup.name_any());
    labels.insert(BACKUP_UID_LABEL.into(), backup.uid().unwrap_or_default());
    labels.insert(MEMBER_LABEL.into(), Names::number(&snapshot.member).to_owned());
    if let Some(schedule) = backup.labels().get(SCHEDULE_LABEL) {
        labels.insert(SCHEDULE_LABEL.into(), schedule.clone());
    }
    let mut body = json!({
        "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot",
        "metadata": {
            "name": snapshot.name,
            "namespace": backup.namespace().unwrap_or_default(),
            "labels": labels,
            "annotations": {
                BARRIER_ANNOTATION: barrier.id,
                MANIFEST_ANNOTATION: barrier.manifest_sha256.unwrap_or_default(),
                HOLDERS_ANNOTATION: json!(barrier.holders).to_string(),
                LEFT_OUT_ANNOTATION: json!(status.left_out).to_string(),
                CLUSTER_ANNOTATION: json!(status.cluster).to_string(),
            },
        },
        "spec": { "source": { "persistentVolumeClaimName": Names::claim(&snapshot.member) } },
    });
    for (key, value) in no_prune_annotations() {
        body["metadata"]["annotations"][key] = json!(value);
    }
    // An incomplete set of snapshots is useless. The snapshots therefore belong to the backup at first, and are deleted
    // with it.
    if let Some(owner) = backup.owner_ref(&()) {
        body["metadata"]["ownerReferences"] = json!([owner]);
    }
    if let Some(class) = class {
        body["spec"]["volumeSnapshotClassName"] = json!(class);
    }
    body
}

/// The merge patch that gives a complete backup's snapshots their final owner. None if the backup stays the owner, or
/// if the cluster is gone.
pub fn new_owner(backup: &MessageQueueBackup, cluster: Option<&BackedUpFacts>) -> Option<Value> {
    let owners = match backup.spec.template.volume_snapshot.owner {
        SnapshotOwner::Backup => return None,
        SnapshotOwner::Cluster => json!([{
            "apiVersion": MessageQueueCluster::api_version(&()), "kind": MessageQueueCluster::kind(&()),
            "name": backup.spec.cluster.name, "uid": cluster?.uid,
        }]),
        SnapshotOwner::None => Value::Null,
    };
    Some(json!({ "metadata": { "ownerReferences": owners } }))
}
