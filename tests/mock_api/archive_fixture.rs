//! A cluster that writes an archive, for the tests of backups, schedules and restores.

use holdfast::broker_admin::{ArchivePoint, ArchiveState};
use http::Method;

use super::*;

pub const URL: &str = "s3://dr/orders";

pub fn store(url: &str) -> Value {
    json!({ "url": url, "region": "eu-north-1", "secretName": "s3-keys" })
}

/// Gives the bootstrapped cluster a healthy archive. Its Kubernetes has no snapshot CRDs.
pub fn write_archive(world: &World) {
    world.api.refuse(Method::GET, "snapshot.storage.k8s.io", 404, "no such resource", u32::MAX);
    world.set_spec("archive", json!({ "store": store(URL), "encryption": { "secretName": "archive-keys" } }));
    let secrets = [
        ("s3-keys", json!({ "AWS_ACCESS_KEY_ID": encoded("id"), "AWS_SECRET_ACCESS_KEY": encoded("key") })),
        ("archive-keys", json!({ "k1": encoded("key") })),
    ];
    for (name, data) in secrets {
        let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "data": data });
        world.api.put(&format!("{SECRETS}{name}"), secret);
    }
    set_features(world, &["archive"]);
    world.brokers.change_archive(|archive| {
        (archive.url, archive.state) = (URL.into(), ArchiveState::Healthy);
        archive.last_point = Some(ArchivePoint::default());
    });
}

pub fn set_features(world: &World, features: &[&str]) {
    for pod in ["demo-0-0", "demo-1-0", "demo-2-0"] {
        let features = features.iter().map(|it| (*it).to_owned()).collect();
        world.brokers.set(pod, Health { features, ..world.brokers.get(pod).expect("a broker") });
    }
}

/// Makes the cluster's status say that it refuses clients.
pub fn stand_aside(world: &World, reason: &str) {
    let at = world.now().to_string();
    let condition =
        json!({ "type": "Available", "status": "False", "reason": reason, "message": "", "lastTransitionTime": at });
    world.api.change(CLUSTER, |cluster| cluster["status"]["conditions"] = json!([condition]));
}

/// Completes all backups that the brokers have begun.
pub fn store_keeps(world: &World) {
    let point = ArchivePoint { point: 77, time_ms: world.now().as_millisecond() as u64 };
    world.brokers.change_archive(|archive| {
        for backup in archive.backups.iter_mut().filter(|backup| backup.point.is_none()) {
            (backup.point, backup.bytes, backup.queues) = (Some(point), 1 << 30, Some(3));
        }
    });
}

/// The names of the backups that the brokers have begun, or that the store keeps.
pub fn in_store(world: &World) -> Vec<String> {
    let archive = world.brokers.get("demo-0-0").and_then(|health| health.archive).unwrap_or_default();
    archive.backups.into_iter().map(|backup| backup.name).collect()
}

pub fn refusal(status: u16, error: &str) -> holdfast::broker_admin::AdminError {
    let (member, error) = ("demo-0-0".into(), error.into());
    holdfast::broker_admin::AdminError::Refused { member, status, error, hint: String::new() }
}
