//! Reads the VolumeSnapshots of a backup, and checks whether they can be restored.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::storage::v1::StorageClass;
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams},
};

use crate::{
    api::v1alpha1::{
        ArchivedBackup, BARRIER_ANNOTATION, BackedUpCluster, BackupPhase, CLUSTER_ANNOTATION, HOLDERS_ANNOTATION,
        LEFT_OUT_ANNOTATION, LeftOut, MANIFEST_ANNOTATION, MEMBER_LABEL, MessageQueueBackup, MessageQueueBackupStatus,
        Names, Reason, RecoverySource,
    },
    formats::quantity::quantity_bytes,
    reconciler::{Context, Error, ErrorContext, blocked_reason::Blocker},
};

pub mod member_selection;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Source {
    pub barrier: String,
    pub manifest_sha256: String,
    pub snapshots: BTreeSet<SourceSnapshot>,
    /// Storage class of the volumes that are made from snapshots; None for the cluster's own class.
    pub storage_class: Option<String>,
    /// The class of the backed-up volumes, if it is known and exists.
    pub original_class: Option<String>,
    /// Why the other snapshots of the backup cannot be read. The restore does not need them.
    pub left_out: Vec<String>,
    /// Queues that are not in the backup.
    pub missing: LeftOut,
}

/// The snapshots of a backup, readable and other ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupSnapshots {
    /// The backup, with its readable snapshots.
    pub source: Source,
    /// By snapshot, the member whose volume it is from. Snapshots whose labels name no member are left out.
    pub members: BTreeMap<String, String>,
    /// Sets of members. One member's snapshot from each set is enough for the whole backup. Empty if the snapshots do
    /// not name these sets.
    pub holders: Vec<BTreeSet<String>>,
    /// Snapshots that the storage is still making. They may hold data that no other snapshot has.
    pub unfinished: BTreeSet<String>,
    /// Snapshots that cannot be read, and why.
    pub unusable: BTreeMap<String, String>,
    /// Do the snapshots belong to more than one backup?
    pub are_mixed: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceSnapshot {
    pub name: String,
    /// The least size of a volume from this snapshot; None if the storage does not say.
    pub restore_size: Option<String>,
}

pub fn volume_snapshots() -> ApiResource {
    snapshot_kind("VolumeSnapshot", "volumesnapshots")
}

pub fn snapshot_kind(kind: &str, plural: &str) -> ApiResource {
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk("snapshot.storage.k8s.io", "v1", kind), plural)
}

pub fn snapshot_contents(ctx: &Context) -> Api<DynamicObject> {
    Api::all_with(ctx.client.clone(), &snapshot_kind("VolumeSnapshotContent", "volumesnapshotcontents"))
}

/// The VolumeSnapshotContent of a snapshot. None if it has none, or if the operator may not read it.
pub async fn content_of(ctx: &Context, snapshot: &DynamicObject) -> Result<Option<DynamicObject>, Error> {
    let uid = snapshot.uid().unwrap_or_default();
    // The snapshot-controller names the content `snapcontent-UID`, but writes this name to the status only later.
    let bound = snapshot.data["status"]["boundVolumeSnapshotContentName"].as_str();
    let name = bound.map_or_else(|| format!("snapcontent-{uid}"), str::to_owned);
    let found = match snapshot_contents(ctx).get_opt(&name).await {
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => None,
        found => found.doing(|| format!("cannot read VolumeSnapshotContent {name}"))?,
    };
    Ok(found.filter(|content| content.data["spec"]["volumeSnapshotRef"]["uid"].as_str() == Some(uid.as_str())))
}

/// The snapshots of these backups that were deleted or are being deleted. `selector` is a label selector that finds
/// most of the snapshots. The result is empty if the operator cannot read VolumeSnapshots.
pub async fn gone(
    ctx: &Context,
    namespace: &str,
    selector: &str,
    backups: &[MessageQueueBackup],
) -> Result<BTreeSet<String>, Error> {
    if backups.iter().filter_map(|backup| backup.status.as_ref()).all(|status| status.snapshots.is_empty()) {
        return Ok(BTreeSet::new());
    }
    let api = Api::<DynamicObject>::namespaced_with(ctx.client.clone(), namespace, &volume_snapshots());
    let found = match api.list(&ListParams::default().labels(selector)).await {
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => return Ok(BTreeSet::new()),
        found => found.doing(|| format!("cannot list the VolumeSnapshots in {namespace}"))?,
    };
    let stays = |snapshot: &DynamicObject| snapshot.metadata.deletion_timestamp.is_none();
    let there: BTreeSet<String> = found.iter().filter(|snapshot| stays(snapshot)).map(ResourceExt::name_any).collect();
    let complete =
        backups.iter().filter_map(|backup| backup.status.as_ref()).filter(|s| s.phase == BackupPhase::Completed);
    let mut gone = BTreeSet::new();
    for name in complete.flat_map(|status| &status.snapshots).map(|snapshot| &snapshot.name) {
        // `selector` does not find a VolumeSnapshot that a person has created again without its labels.
        if !there.contains(name) {
            let found = api.get_opt(name).await.doing(|| format!("cannot read VolumeSnapshot {name}"))?;
            gone.extend((!found.is_some_and(|snapshot| stays(&snapshot))).then(|| name.clone()));
        }
    }
    Ok(gone)
}

/// The status of a completed backup, or why the backup cannot be used.
fn completed(name: &str, backup: Option<&MessageQueueBackup>) -> Result<MessageQueueBackupStatus, Blocker> {
    let blocked = |reason, message| Err(Blocker { reason, message });
    let Some(backup) = backup else {
        let message = format!(
            "there is no MessageQueueBackup {name} in this namespace: restore from another one, or name its volumeSnapshots or its archive"
        );
        return blocked(Reason::BackupMissing, message);
    };
    let status = backup.status_or_default();
    // A copy recovers once its snapshots are imported, and its own message says how.
    let of_import = status
        .conditions
        .iter()
        .find(|it| status.copy_of.is_some() && it.reason == Reason::SnapshotMissing.to_string());
    let message = |otherwise| of_import.map_or(otherwise, |it| format!("backup {name} reports: {}", it.message));
    match status.phase {
        BackupPhase::Completed => Ok(status),
        BackupPhase::Failed => {
            blocked(Reason::BackupFailed, message(format!("backup {name} failed: restore from another one")))
        }
        phase => blocked(Reason::BackupNotComplete, message(format!("waiting for backup {name}, which is {phase:?}"))),
    }
}

/// Where the backup is, if it is complete and of method Archive. About any other, [`BackupSnapshots::read`] says more.
pub async fn archived(ctx: &Context, namespace: &str, name: &str) -> Result<Option<ArchivedBackup>, Error> {
    let api = Api::<MessageQueueBackup>::namespaced(ctx.client.clone(), namespace);
    let found = api.get_opt(name).await.doing(|| format!("cannot read backup {name}"))?;
    Ok(completed(name, found.as_ref()).ok().and_then(|status| status.archive))
}

/// None if the snapshot does not exist, or if VolumeSnapshots are not installed.
async fn volume_snapshot(ctx: &Context, namespace: &str, name: &str) -> Result<Option<DynamicObject>, Error> {
    let api = Api::<DynamicObject>::namespaced_with(ctx.client.clone(), namespace, &volume_snapshots());
    match api.get_opt(name).await {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        other => other.doing(|| format!("cannot read VolumeSnapshot {name}")),
    }
}

/// The storage class, unless it is known not to exist.
pub async fn existing_class(ctx: &Context, class: Option<String>) -> Result<Option<String>, Error> {
    let Some(name) = class.filter(|name| !name.is_empty()) else { return Ok(None) };
    match Api::<StorageClass>::all(ctx.client.clone()).get_opt(&name).await {
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(Some(name)),
        found => Ok(found.doing(|| format!("cannot read storage class {name}"))?.map(|_| name)),
    }
}

fn is_unfinished(snapshot: &DynamicObject) -> bool {
    let status = &snapshot.data["status"];
    status["readyToUse"].as_bool() != Some(true) && status["error"].is_null()
}

/// The name of the VolumeSnapshotContent that an export gives a snapshot. No original has such a name.
pub fn imported_content_name(namespace: &str, snapshot: &str) -> String {
    format!("holdfast.{namespace}.{snapshot}")
}

/// An imported VolumeSnapshotContent outlives its namespace, and keeps the UID of the deleted snapshot. Says what to do
/// if the snapshot-controller reports that.
fn earlier_import(snapshot: &DynamicObject) -> Option<String> {
    let content = imported_content_name(&snapshot.namespace()?, &snapshot.name_any());
    let error = snapshot.data["status"]["error"]["message"].as_str()?;
    let patch = r#"{"spec":{"volumeSnapshotRef":{"uid":null}}}"#;
    (error.contains(&content) && error.contains("bound to a different snapshot")).then(|| {
        format!("its content is still bound to an earlier import: run `kubectl patch volumesnapshotcontent {content} --type=merge -p '{patch}'`")
    })
}

impl BackupSnapshots {
    /// Reads the snapshots of a backup. The inner error says why the backup cannot be used.
    pub async fn read(ctx: &Context, namespace: &str, from: &RecoverySource) -> Result<Result<Self, Blocker>, Error> {
        let mut copies = Self::default();
        match &from.backup {
            None => copies.inspect(ctx, namespace, from.volume_snapshots.clone()).await?,
            Some(reference) => {
                let api = Api::<MessageQueueBackup>::namespaced(ctx.client.clone(), namespace);
                let name = &reference.name;
                let found = api.get_opt(name).await.doing(|| format!("cannot read backup {name}"))?;
                let status = match completed(name, found.as_ref()) {
                    Ok(status) => status,
                    Err(blocker) => return Ok(Err(blocker)),
                };
                // It was not complete yet when the caller asked [`archived`].
                if status.archive.is_some() {
                    let message = format!("backup {name} has just been completed in its archive");
                    return Ok(Err(Blocker { reason: Reason::BackupNotComplete, message }));
                }
                copies = Self::of_backup(ctx, namespace, &status).await?;
            }
        }
        copies.source.storage_class = from.storage_class_name.clone();
        copies.source.original_class = existing_class(ctx, copies.source.original_class.take()).await?;
        Ok(Ok(copies))
    }

    /// Reads the snapshots that a backup's status names.
    pub async fn of_backup(ctx: &Context, namespace: &str, status: &MessageQueueBackupStatus) -> Result<Self, Error> {
        let (mut copies, barrier) = (Self::default(), status.barrier.clone().unwrap_or_default());
        copies.source.barrier = barrier.id;
        copies.source.manifest_sha256 = barrier.manifest_sha256.unwrap_or_default();
        copies.source.original_class = status.cluster.as_ref().and_then(|it| it.storage_class_name.clone());
        copies.inspect(ctx, namespace, status.snapshots.iter().map(|it| it.name.clone()).collect()).await?;
        Ok(copies)
    }

    async fn inspect(&mut self, ctx: &Context, namespace: &str, names: Vec<String>) -> Result<(), Error> {
        for name in names {
            match volume_snapshot(ctx, namespace, &name).await? {
                Some(snapshot) if snapshot.metadata.deletion_timestamp.is_none() => self.add(name, &snapshot),
                _ => drop(self.unusable.insert(name.clone(), format!("there is no VolumeSnapshot {name}"))),
            }
        }
        Ok(())
    }

    fn add(&mut self, name: String, snapshot: &DynamicObject) {
        if is_unfinished(snapshot) {
            self.unfinished.insert(name);
            return;
        }
        let barrier = snapshot.annotations().get(BARRIER_ANNOTATION);
        if let Err(why) = self.source.add(snapshot) {
            self.are_mixed |= barrier.is_some_and(|barrier| *barrier != self.source.barrier);
            self.unusable.insert(name, why);
            return;
        }
        let holders = snapshot.annotations().get(HOLDERS_ANNOTATION);
        self.holders = holders.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        let labels = snapshot.labels();
        let member = labels.get("app.kubernetes.io/instance").zip(labels.get(MEMBER_LABEL));
        if let Some((cluster, number)) = member.and_then(|(cluster, number)| Some((cluster, number.parse().ok()?))) {
            let names = Names { cluster: cluster.clone(), namespace: String::new() };
            self.members.insert(name, names.pod(number));
        }
    }

    /// Why the readable snapshots do not hold the whole backup; None if they do, as far as it is known.
    pub fn why_incomplete(&self) -> Option<String> {
        let is_failing = !self.unusable.is_empty() || !self.unfinished.is_empty();
        if self.source.snapshots.is_empty() && !is_failing {
            return Some("the backup has no snapshots: name another one in bootstrap.recovery".into());
        }
        let readable = || self.source.snapshots.iter().map(|snapshot| self.members.get(&snapshot.name));
        let is_held = |set: &BTreeSet<String>| readable().flatten().any(|member| set.contains(member));
        let unmet = self.holders.iter().find(|set| !is_held(set));
        match unmet {
            _ if is_failing && (unmet.is_some() || self.holders.is_empty()) => Some(format!(
                "{}: without it queues are missing. Put it back, or name snapshots that hold all queues in bootstrap.recovery.volumeSnapshots",
                self.problem()
            )),
            // A snapshot that does not name its member may hold the missing queues.
            Some(set) if readable().all(|member| member.is_some()) => Some(format!(
                "these snapshots do not hold all queues: name that of {} too in bootstrap.recovery.volumeSnapshots",
                set.iter().map(String::as_str).collect::<Vec<_>>().join(" or ")
            )),
            _ => None,
        }
    }

    pub fn problem(&self) -> String {
        let unfinished = self.unfinished.iter().map(|name| format!("VolumeSnapshot {name} is not ready to use yet"));
        self.unusable.values().cloned().chain(unfinished).collect::<Vec<_>>().join("; ")
    }
}

impl Source {
    /// The class of the volumes that are made from the snapshots, given the one that the target cluster names.
    pub fn class<'a>(&'a self, of_cluster: Option<&'a str>) -> Option<&'a str> {
        self.storage_class.as_deref().or(of_cluster).or(self.original_class.as_deref())
    }

    /// The error says why the snapshot cannot be read.
    fn add(&mut self, snapshot: &DynamicObject) -> Result<(), String> {
        let name = snapshot.name_any();
        let status = &snapshot.data["status"];
        if status["readyToUse"].as_bool() != Some(true) {
            let why = earlier_import(snapshot).unwrap_or_else(|| "see its status".into());
            return Err(format!("VolumeSnapshot {name} is not ready to use: {why}"));
        }
        let annotation = |key: &str| snapshot.annotations().get(key).cloned().unwrap_or_default();
        let (barrier, manifest) = (annotation(BARRIER_ANNOTATION), annotation(MANIFEST_ANNOTATION));
        if barrier.is_empty() || manifest.is_empty() {
            return Err(format!(
                "VolumeSnapshot {name} has no annotations {BARRIER_ANNOTATION} and {MANIFEST_ANNOTATION}: it was not made for a backup, or they were lost with its object; put them back"
            ));
        }
        if self.barrier.is_empty() {
            (self.barrier, self.manifest_sha256) = (barrier.clone(), manifest.clone());
        }
        if (&barrier, &manifest) != (&self.barrier, &self.manifest_sha256) {
            return Err(format!(
                "VolumeSnapshot {name} belongs to a different backup than the others ({barrier}, not {})",
                self.barrier
            ));
        }
        let missing = snapshot.annotations().get(LEFT_OUT_ANNOTATION);
        self.missing = missing.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        let original: BackedUpCluster = serde_json::from_str(&annotation(CLUSTER_ANNOTATION)).unwrap_or_default();
        self.original_class = self.original_class.take().or(original.storage_class_name);
        // Some drivers report no size for an imported snapshot.
        let mut sizes = status["restoreSize"].as_str().into_iter().chain([original.storage_size.as_str()]);
        let restore_size = sizes.find(|size| quantity_bytes(size) > Some(0.0)).map(str::to_owned);
        self.snapshots.insert(SourceSnapshot { name, restore_size });
        Ok(())
    }
}
