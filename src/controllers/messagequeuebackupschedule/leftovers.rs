//! Finds the snapshots that a schedule's deleted backups have left in the storage, and deletes the discarded ones if
//! the schedule asks for that.

use std::collections::BTreeSet;

use kube::{
    Api, ResourceExt,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, Preconditions},
};
use serde_json::json;

use crate::{
    api::v1alpha1::{
        BACKUP_NAMESPACE_LABEL, BACKUP_UID_LABEL, DISCARDED_LABEL, MessageQueueBackup, MessageQueueBackupSchedule,
        SCHEDULE_LABEL,
    },
    formats::pluralize::counted,
    reconciler::{Context, Error, ErrorContext},
    resources::volume_snapshot_checks::{snapshot_contents, volume_snapshots},
};

#[derive(Clone, Debug, Default)]
pub struct Leftovers {
    /// VolumeSnapshotContents whose snapshot is gone.
    contents: Vec<DynamicObject>,
    /// VolumeSnapshots whose backup is gone, as `volumeSnapshot.owner` allows.
    snapshots: usize,
}

impl Leftovers {
    /// `backups` are all that have the schedule's label. What the operator may not list is not found.
    pub async fn find(
        ctx: &Context,
        schedule: &MessageQueueBackupSchedule,
        backups: &[MessageQueueBackup],
    ) -> Result<Self, Error> {
        let namespace = schedule.namespace().unwrap_or_default();
        let api = Api::<DynamicObject>::namespaced_with(ctx.client.clone(), &namespace, &volume_snapshots());
        let mut snapshots = list(&api, &format!("{SCHEDULE_LABEL}={}", schedule.name_any())).await?;
        snapshots.retain(|snapshot| snapshot.metadata.deletion_timestamp.is_none());
        let there: BTreeSet<String> = snapshots.iter().map(ResourceExt::name_any).collect();
        let mut contents = list(&snapshot_contents(ctx), &selector(schedule)).await?;
        contents.retain(|content| !there.contains(snapshot_of(content)));
        let has_backup = |snapshot: &DynamicObject| {
            let uid = snapshot.labels().get(BACKUP_UID_LABEL);
            let names_it = |backup: &MessageQueueBackup| {
                backup.status.iter().flat_map(|status| &status.snapshots).any(|it| it.name == snapshot.name_any())
            };
            snapshot.owner_references().iter().any(|owner| Some(&owner.uid) == uid) || backups.iter().any(names_it)
        };
        Ok(Self { contents, snapshots: snapshots.iter().filter(|snapshot| !has_backup(snapshot)).count() })
    }

    /// Says what is left, and how to find it.
    pub fn describe(&self, schedule: &MessageQueueBackupSchedule) -> Option<String> {
        let mut said = Vec::new();
        if !self.contents.is_empty() {
            let is_choice = schedule.spec.delete_retained_snapshots != Some(true) && self.discarded().next().is_some();
            said.push(format!(
                "the storage retains {} (kubectl get volumesnapshotcontents -l {}){}",
                counted(self.contents.len(), "deleted snapshot"),
                selector(schedule),
                if is_choice { ": set deleteRetainedSnapshots to delete the discarded ones" } else { "" }
            ));
        }
        if self.snapshots > 0 {
            said.push(format!("deleted backups have left {}", counted(self.snapshots, "VolumeSnapshot")));
        }
        (!said.is_empty()).then(|| said.join("; "))
    }

    fn discarded(&self) -> impl Iterator<Item = &DynamicObject> {
        let is_discarded = |it: &&DynamicObject| it.labels().get(DISCARDED_LABEL).is_some_and(|value| value == "true");
        self.contents.iter().filter(is_discarded).filter(|content| content.metadata.deletion_timestamp.is_none())
    }

    /// Deletes the discarded contents with their data, if the schedule asks for that. Returns their names.
    pub async fn delete(&self, ctx: &Context, schedule: &MessageQueueBackupSchedule) -> Result<Vec<String>, Error> {
        let (namespace, mut deleted) = (schedule.namespace().unwrap_or_default(), Vec::new());
        if schedule.spec.delete_retained_snapshots != Some(true) || schedule.spec.suspend {
            return Ok(deleted);
        }
        let snapshots = Api::<DynamicObject>::namespaced_with(ctx.client.clone(), &namespace, &volume_snapshots());
        for content in self.discarded() {
            let (api, name, snapshot) = (snapshot_contents(ctx), content.name_any(), snapshot_of(content));
            // A volume may still be made from the snapshot, or somebody has bound the content to a new one.
            let found = snapshots.get_opt(snapshot).await.doing(|| format!("cannot read VolumeSnapshot {snapshot}"))?;
            if found.is_some() || content.data["spec"]["volumeSnapshotRef"]["namespace"] != namespace {
                continue;
            }
            let doing =
                || format!("cannot delete VolumeSnapshotContent {name} (see the chart's rbac.snapshotContents)");
            let patch = json!({
                "metadata": { "resourceVersion": content.resource_version() }, "spec": { "deletionPolicy": "Delete" },
            });
            match api.patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await {
                Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => continue,
                patched => drop(patched.doing(doing)?),
            }
            let this = Preconditions { uid: content.uid(), resource_version: None };
            match api.delete(&name, &DeleteParams::default().preconditions(this)).await {
                Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => {}
                result => drop(result.doing(doing)?),
            }
            deleted.push(name);
        }
        Ok(deleted)
    }
}

fn selector(schedule: &MessageQueueBackupSchedule) -> String {
    let namespace = schedule.namespace().unwrap_or_default();
    format!("{BACKUP_NAMESPACE_LABEL}={namespace},{SCHEDULE_LABEL}={}", schedule.name_any())
}

fn snapshot_of(content: &DynamicObject) -> &str {
    content.data["spec"]["volumeSnapshotRef"]["name"].as_str().unwrap_or_default()
}

async fn list(api: &Api<DynamicObject>, selector: &str) -> Result<Vec<DynamicObject>, Error> {
    match api.list(&ListParams::default().labels(selector)).await {
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Ok(Vec::new()),
        found => Ok(found.doing(|| format!("cannot list the snapshots with {selector}"))?.items),
    }
}
