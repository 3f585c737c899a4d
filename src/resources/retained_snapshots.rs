//! Labels the VolumeSnapshotContents that outlive their snapshots, because their class has `deletionPolicy: Retain`.
//!
//! Each gets the labels of its backup. Only those that the operator itself has given up are marked as discarded: the
//! others may be all that is left of a deleted namespace.

use kube::{
    Api, ResourceExt,
    api::{DynamicObject, ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};

use super::volume_snapshot_checks::{content_of, snapshot_contents, volume_snapshots};
use crate::{
    api::v1alpha1::{BACKUP_LABEL, BACKUP_NAMESPACE_LABEL, BACKUP_UID_LABEL, DISCARDED_LABEL, SCHEDULE_LABEL},
    api_error::describe_error,
    reconciler::{Context, Error, ErrorContext},
};

/// The contents that stay in the storage when a backup's own snapshots are deleted.
#[derive(Default)]
pub struct RetainedContents {
    contents: Vec<DynamicObject>,
    /// Why one of them has no labels. That holds nothing up, since a policy or the operator's role may forbid them.
    rejection: Option<String>,
}

impl RetainedContents {
    /// Labels the retained contents of the backup with this UID.
    pub async fn label(ctx: &Context, namespace: &str, backup_uid: &str) -> Result<Self, Error> {
        let api = Api::<DynamicObject>::namespaced_with(ctx.client.clone(), namespace, &volume_snapshots());
        let snapshots = match api.list(&ListParams::default().labels(&format!("{BACKUP_UID_LABEL}={backup_uid}"))).await
        {
            Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => return Ok(Self::default()),
            found => found.doing(|| format!("cannot list the VolumeSnapshots in {namespace}"))?,
        };
        let mut retained = Self::default();
        for snapshot in snapshots {
            let content = content_of(ctx, &snapshot).await?;
            let Some(content) = content.filter(|it| it.data["spec"]["deletionPolicy"] == "Retain") else { continue };
            if !content.labels().contains_key(BACKUP_NAMESPACE_LABEL) {
                // Not `app.kubernetes.io/instance`, by which Argo CD would take the content for its own.
                let mut labels = json!({ BACKUP_NAMESPACE_LABEL: namespace });
                for (key, value) in
                    [BACKUP_LABEL, SCHEDULE_LABEL].iter().filter_map(|it| snapshot.labels().get_key_value(*it))
                {
                    labels[key] = json!(value);
                }
                retained.rejection = add_labels(ctx, &content, labels).await?.or(retained.rejection);
            }
            if snapshot.owner_references().iter().any(|owner| owner.uid == backup_uid) {
                retained.contents.push(content);
            }
        }
        Ok(retained)
    }

    /// Marks the contents as discarded, and says what stays. None if nothing does.
    pub async fn discard(mut self, ctx: &Context) -> Result<Option<String>, Error> {
        for content in &self.contents {
            self.rejection = add_labels(ctx, content, json!({ DISCARDED_LABEL: "true" })).await?.or(self.rejection);
        }
        let names = Vec::from_iter(self.contents.iter().map(ResourceExt::name_any)).join(" and ");
        let labelled = match self.rejection {
            None => format!("see the label {DISCARDED_LABEL}"),
            Some(why) => format!("delete it manually, since the operator cannot label it: {why}"),
        };
        Ok((!names.is_empty()).then(|| {
            format!("deletionPolicy: Retain keeps the data of VolumeSnapshotContent {names} in the storage; {labelled}")
        }))
    }
}

/// Returns the API server's message if it rejects the change.
async fn add_labels(ctx: &Context, content: &DynamicObject, labels: Value) -> Result<Option<String>, Error> {
    let (name, patch) = (content.name_any(), json!({ "metadata": { "uid": content.uid(), "labels": labels } }));
    match snapshot_contents(ctx).patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await {
        Err(error) if matches!(&error, kube::Error::Api(status) if matches!(status.code, 400 | 403 | 404 | 422)) => {
            Ok(Some(describe_error(&error).to_string()))
        }
        patched => patched.map(|_| None).doing(|| format!("cannot label VolumeSnapshotContent {name}")),
    }
}
