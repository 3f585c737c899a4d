//! The storage class of the loaders' volumes, and volumes that come up blank.

use super::*;

/// What a broker says about an empty volume.
pub const NO_MANIFEST: &str = "holdfast-broker: the manifest /var/lib/holdfast/data/journal/holds/b-1/manifest.json cannot be read: No such file or directory (os error 2)";

/// A new cluster with loaders for snapshots of volumes of this class. The class `csi` exists.
async fn loading(recovery: Value, original_class: &str) -> World {
    let world = begun(recovery).await;
    let class = json!({ "provisioner": "y", "metadata": { "name": "csi" } });
    world.api.put("/apis/storage.k8s.io/v1/storageclasses/csi", class);
    backup(&world, "Completed");
    let cluster = json!({ "clusterID": "c", "members": 3, "storageSize": "70Gi", "storageClassName": original_class });
    for name in ["nightly-1-0", "nightly-1-2"] {
        snapshot(&world, name, "b-1", true);
        world.api.change(&format!("{SNAPSHOTS}/{name}"), |snapshot| {
            snapshot["metadata"]["annotations"]["holdfast.dev/cluster"] = json!(cluster.to_string());
            snapshot["status"]["restoreSize"] = json!("0");
        });
    }
    pass(&world).await;
    world
}

fn claim(world: &World) -> Value {
    let job = world.api.get(&job_of(world, "nightly-1-0")).expect("a Job");
    job["spec"]["template"]["spec"]["volumes"][0]["ephemeral"]["volumeClaimTemplate"]["spec"].clone()
}

pub async fn with_blank_volumes() -> World {
    let world = loading(from_backup(), "gone").await;
    let mut blank = changed();
    blank["containerStatuses"][0]["lastState"]["terminated"]["message"] = json!(NO_MANIFEST);
    world.api.below(JOBS).iter().for_each(|job| pod_of(&world, job, blank.clone()));
    pass(&world).await;
    world
}

#[tokio::test]
async fn loaders_use_the_original_class_if_none_is_named_and_it_exists() {
    let table = [
        (from_backup(), "csi", Some("csi")),
        (json!({ "volumeSnapshots": ["nightly-1-0"] }), "csi", Some("csi")),
        (from_backup(), "gone", None),
        (json!({ "backup": { "name": "nightly" }, "storageClassName": "named" }), "csi", Some("named")),
    ];
    for (recovery, original, expected) in table {
        let claim = claim(&loading(recovery, original).await);
        assert_eq!(claim["storageClassName"].as_str(), expected);
        assert_eq!(claim["resources"]["requests"]["storage"], "70Gi", "the driver reports no size");
    }
}

#[tokio::test]
async fn a_blank_volume_is_no_damage_and_a_corrected_class_takes_effect() {
    let world = with_blank_volumes().await;
    assert_eq!(world.condition(ConditionType::Ready).1, "RestoreBlocked");
    let said = world.message(ConditionType::Ready);
    assert!(said.contains("the default storage class cannot restore"), "{said}");
    assert_eq!(world.status().restore.expect("a restore").damaged, [""; 0]);
    world.set_spec("bootstrap", json!({ "recovery": { "backup": { "name": "nightly" }, "storageClassName": "csi" } }));
    pass(&world).await;
    pass(&world).await;
    assert_eq!(claim(&world)["storageClassName"], "csi");
}
