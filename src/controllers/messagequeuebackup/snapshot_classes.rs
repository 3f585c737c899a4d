//! Chooses a VolumeSnapshotClass that matches the CSI driver of each volume in a backup.
//!
//! Kubernetes' snapshot-controller would notice a wrong class only after the snapshot was requested.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{
    Api, Client, ResourceExt,
    api::{DynamicObject, ListParams},
};

use crate::{
    api::v1alpha1::{LEFT_ANNOTATION, MessageQueueBackup, Names, Reason, SnapshotMembers},
    reconciler::{Error, ErrorContext, blocked_reason::Blocker},
    resources::volume_snapshot_checks::{member_selection::COPIES, snapshot_kind},
};

const DEFAULT_ANNOTATION: &str = "snapshot.storage.kubernetes.io/is-default-class";
/// Annotations of a claim that name the CSI driver of its volume. The second one is from older versions of Kubernetes.
const DRIVER_ANNOTATIONS: [&str; 2] =
    ["volume.kubernetes.io/storage-provisioner", "volume.beta.kubernetes.io/storage-provisioner"];
/// Prefix of the provisioners that are built into Kubernetes and are not CSI drivers.
const IN_TREE: &str = "kubernetes.io/";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Classes {
    /// None if the operator has no permission to list classes, or if VolumeSnapshots are not installed. A wrong class
    /// is then noticed only when it is used.
    known: Option<Vec<Class>>,
    not_installed: bool,
    /// By claim, the CSI driver. Claims without a known driver are missing.
    drivers: BTreeMap<String, String>,
    /// By claim, the storage class.
    of_volumes: BTreeMap<String, String>,
    /// The claims that [`Self::skip_unfit`] has removed.
    skipped: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Class {
    name: String,
    driver: String,
    is_default: bool,
}

impl Classes {
    pub async fn read(client: &Client, names: &Names) -> Result<Self, Error> {
        let kind = snapshot_kind("VolumeSnapshotClass", "volumesnapshotclasses");
        let classes = Api::<DynamicObject>::all_with(client.clone(), &kind);
        let classes = classes.list(&ListParams::default()).await;
        let not_installed = matches!(&classes, Err(kube::Error::Api(status)) if status.code == 404);
        let classes = match classes {
            Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => None,
            found => Some(found.doing(|| "cannot list VolumeSnapshotClasses".to_owned())?),
        };
        let own = ListParams::default().labels(&names.selector_string());
        let claims = Api::<PersistentVolumeClaim>::namespaced(client.clone(), &names.namespace);
        let claims = claims.list(&own).await;
        let claims = claims.doing(|| format!("cannot list the volumes of cluster {}", names.cluster))?;
        let driver = |annotations: &BTreeMap<String, String>| {
            let driver = DRIVER_ANNOTATIONS.iter().find_map(|key| annotations.get(*key));
            driver.filter(|driver| !driver.starts_with(IN_TREE)).cloned()
        };
        let class = |class: &DynamicObject| Class {
            name: class.name_any(),
            driver: class.data["driver"].as_str().unwrap_or_default().to_owned(),
            is_default: class.annotations().get(DEFAULT_ANNOTATION).is_some_and(|value| value == "true"),
        };
        // Claims that wait for a volume get no snapshot, nor do the kept ones of members that have left.
        let is_used = |claim: &&PersistentVolumeClaim| {
            let waits = claim.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Pending"));
            !waits && !claim.annotations().contains_key(LEFT_ANNOTATION)
        };
        let used = claims.items.iter().filter(is_used);
        Ok(Self {
            not_installed,
            known: classes.map(|classes| classes.iter().map(class).collect()),
            of_volumes: used
                .clone()
                .filter_map(|it| Some((it.name_any(), it.spec.as_ref()?.storage_class_name.clone()?)))
                .collect(),
            skipped: BTreeSet::new(),
            drivers: used.filter_map(|it| Some((it.name_any(), driver(it.annotations())?))).collect(),
        })
    }

    /// Leaves out the volumes that have no snapshot class, if the others may be enough for the backup.
    pub fn skip_unfit(&mut self, backup: &MessageQueueBackup) {
        let claims = self.drivers.keys().chain(self.of_volumes.keys()).cloned();
        let (fit, unfit): (BTreeSet<String>, BTreeSet<String>) =
            claims.partition(|claim| self.choose(backup, claim).is_ok());
        if fit.len() >= COPIES && matches!(backup.spec.template.volume_snapshot.members, SnapshotMembers::Covering) {
            self.drivers.retain(|claim, _| fit.contains(claim));
            self.of_volumes.retain(|claim, _| fit.contains(claim));
            self.skipped = unfit;
        }
    }

    pub fn skips(&self, member: &str) -> bool {
        self.skipped.contains(&Names::claim(member))
    }

    /// A storage class that can read the snapshots: that of the volumes, preferably the one that the cluster names.
    pub fn storage_class(&self, named: Option<&str>) -> Option<String> {
        let actual = self.of_volumes.values().map(String::as_str).filter(|class| !class.is_empty()).min();
        named
            .filter(|named| self.of_volumes.values().any(|class| class.as_str() == *named))
            .or(actual)
            .or(named)
            .map(str::to_owned)
    }

    /// Why a backup waits while the members move to a storage class of another driver: a restore makes all its volumes
    /// with one class, which could not read all snapshots.
    pub fn mixed(&self) -> Option<Blocker> {
        let drivers = Vec::from_iter(self.drivers.values().map(String::as_str).collect::<BTreeSet<_>>());
        (drivers.len() > 1).then(|| Blocker {
            reason: Reason::Scaling,
            message: format!(
                "the cluster's volumes use the drivers {}, whose snapshots cannot be restored together: wait until \
                 all members have the class of storage.storageClassName, or use method Archive",
                drivers.join(" and ")
            ),
        })
    }

    /// Why a backup will probably fail, for a warning. Static CSI volumes name no driver, but may have snapshots.
    pub fn likely_failure(&self, backup: &MessageQueueBackup) -> Option<String> {
        let advice = "or set the cluster's spec.archive and use method Archive";
        match self.of_volumes.values().min().filter(|_| self.drivers.is_empty()) {
            Some(class) => Some(format!(
                "no CSI driver has provisioned the volumes of storage class '{class}': move to a class with snapshots, {advice}"
            )),
            None if self.not_installed => Some(format!(
                "the API server knows no VolumeSnapshots: install their CRDs and the snapshot-controller, {advice}"
            )),
            None => self.why_unsupported(backup).map(|lack| lack.message),
        }
    }

    /// Why one of the volumes cannot be snapshotted; None if all can.
    pub fn why_unsupported(&self, backup: &MessageQueueBackup) -> Option<Blocker> {
        let claims = self.drivers.keys().map(String::as_str);
        // Without any known driver, an empty claim name makes `choose` check only what does not depend on the driver.
        claims.chain([""]).take(self.drivers.len().max(1)).find_map(|claim| self.choose(backup, claim).err())
    }

    /// The class for the snapshot of this claim's volume. None leaves the choice to the snapshot-controller.
    pub fn choose(&self, backup: &MessageQueueBackup, claim: &str) -> Result<Option<String>, Blocker> {
        let named = &backup.spec.template.volume_snapshot.class_name;
        let Some(known) = &self.known else { return Ok(named.clone()) };
        let driver = self.drivers.get(claim);
        let fitting: Vec<&Class> = known.iter().filter(|class| driver.is_none_or(|it| *it == class.driver)).collect();
        let missing = |message: String| Err(Blocker { reason: Reason::SnapshotClassMissing, message });
        let names = fitting.iter().map(|class| class.name.as_str()).collect::<Vec<_>>().join(" or ");
        if let Some(name) = named {
            return match (known.iter().find(|class| class.name == *name), driver) {
                (None, _) => missing(format!(
                    "there is no VolumeSnapshotClass {name}: create it, or name another one in volumeSnapshot.className"
                )),
                (Some(class), Some(driver)) if class.driver != *driver => missing(format!(
                    "VolumeSnapshotClass {name} uses the driver {}, but the cluster's volumes use {driver}: {}",
                    class.driver,
                    match fitting.is_empty() {
                        true => "create a class of that driver, and name it in volumeSnapshot.className".to_owned(),
                        false => format!("name {names} in volumeSnapshot.className"),
                    }
                )),
                _ => Ok(Some(name.clone())),
            };
        }
        let defaults: Vec<&&Class> = fitting.iter().filter(|class| class.is_default).collect();
        match (defaults.as_slice(), fitting.as_slice(), driver) {
            ([_], ..) | ([_, ..], _, None) => Ok(None),
            // The snapshot-controller refuses to choose between several default classes, so the first one is named.
            ([first, ..], _, Some(_)) => Ok(Some(first.name.clone())),
            ([], [only], Some(_)) => Ok(Some(only.name.clone())),
            ([], [], Some(driver)) => missing(format!(
                "no VolumeSnapshotClass uses {driver}, the driver of the cluster's volumes: create one"
            )),
            _ => missing(format!(
                "no VolumeSnapshotClass is the default (annotation {DEFAULT_ANNOTATION}): name {} in volumeSnapshot.className",
                if names.is_empty() { "one" } else { &names }
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_snapshot_class_matches_the_volumes_driver() {
        let table = [
            // classes (driver, * for default), the volume's driver, className, the chosen class or the error
            ("a=x*", Some("x"), None, Ok(None)),
            ("a=x* b=y*", Some("y"), None, Ok(None)),
            ("a=x* b=y", Some("y"), None, Ok(Some("b"))),
            ("a=x* b=y* c=y*", Some("y"), None, Ok(Some("b"))),
            ("a=x*", Some("y"), None, Err("uses y, the driver of the cluster's volumes: create one")),
            ("a=x* b=y c=y", Some("y"), None, Err("name b or c in volumeSnapshot.className")),
            ("a=x* b=y", Some("y"), Some("b"), Ok(Some("b"))),
            ("a=x* b=y", Some("y"), Some("a"), Err("uses the driver x, but the cluster's volumes use y: name b")),
            ("a=x*", Some("y"), Some("a"), Err("create a class of that driver")),
            ("a=x*", Some("x"), Some("b"), Err("there is no VolumeSnapshotClass b")),
            ("a=x b=y", None, None, Err("name a or b in volumeSnapshot.className")),
            ("a=x*", None, None, Ok(None)),
            ("a=x", None, Some("a"), Ok(Some("a"))),
            ("", None, None, Err("name one in volumeSnapshot.className")),
        ];
        for (row, (classes, driver, named, expected)) in table.into_iter().enumerate() {
            let class = |text: &str| {
                let (name, driver) = text.split_once('=').expect("a class");
                let is_default = driver.ends_with('*');
                Class { name: name.into(), driver: driver.trim_end_matches('*').into(), is_default }
            };
            let classes = Classes {
                not_installed: false,
                of_volumes: BTreeMap::new(),
                skipped: BTreeSet::new(),
                known: Some(classes.split_whitespace().map(class).collect()),
                drivers: driver.map(|driver| ("data-demo-0-0".to_owned(), driver.to_owned())).into_iter().collect(),
            };
            let backup: MessageQueueBackup = serde_json::from_value(json!({
                "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackup", "metadata": { "name": "b" },
                "spec": { "cluster": { "name": "demo" }, "volumeSnapshot": { "className": named } },
            }))
            .expect("a backup");
            let found = classes.choose(&backup, "data-demo-0-0");
            assert_eq!(classes.why_unsupported(&backup), found.clone().err(), "row {row}");
            match (&found, expected) {
                (Ok(found), Ok(expected)) => assert_eq!(found.as_deref(), expected, "row {row}"),
                (Err(found), Err(expected)) => assert!(found.message.contains(expected), "row {row}: {found:?}"),
                _ => panic!("row {row}: {found:?}"),
            }
        }
    }
}
