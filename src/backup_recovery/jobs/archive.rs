//! A Job that reads an archive: its way to the store, and the space in which it rebuilds queues.

use serde_json::{Value, json};

use super::{CONTAINER, Errand, data};
use crate::{
    cluster_view::validate::ValidatedCluster,
    pods::{
        archive_store::MountedArchive,
        platform,
        pod_template::{DATA_PATH, merge::merge},
    },
    resources::object::Object,
};

/// Fields of the user's pod template by which members find a store.
const NAME_LOOKUP: [&str; 3] = ["dnsConfig", "dnsPolicy", "hostAliases"];
/// Fields of the user's pod template by which a store with `credentials: Ambient` knows the members.
const IDENTITY: [&str; 1] = ["serviceAccountName"];

/// A volume for the rebuilt queues; the defaults are those of a member. With neither field it is an emptyDir, which
/// every Kubernetes can provide, also one whose only volumes are the members' local disks.
#[derive(Clone, Copy, Debug)]
pub struct Scratch<'a> {
    pub size: Option<&'a str>,
    pub storage_class: Option<&'a str>,
}

/// The arguments that name the archive and the scratch space.
pub fn args(source: &MountedArchive) -> Vec<String> {
    let own = [format!("--archive={}", source.url()), format!("--work-dir={}", data())];
    own.into_iter().chain(source.options()).collect()
}

pub fn job(cluster: &ValidatedCluster, errand: Errand<'_>, source: &MountedArchive, scratch: Scratch<'_>) -> Object {
    let mut job = super::job(cluster, errand);
    let pod = &mut job.body["spec"]["template"]["spec"];
    merge(&mut pod["volumes"], &json!([volume(cluster, scratch)]));
    merge(&mut pod["containers"][0]["volumeMounts"], &json!([{ "name": "scratch", "mountPath": DATA_PATH }]));
    source.add_to(pod);
    if let Some(overrides) = cluster.template.overrides.as_ref().filter(|_| !cluster.frozen) {
        let keys = NAME_LOOKUP.iter().chain(IDENTITY.iter().filter(|_| source.is_ambient()));
        merge(pod, &keys.filter_map(|key| Some((*key, overrides["spec"].get(key)?.clone()))).collect());
        if let Some(identity) = platform::manual_identity(overrides, CONTAINER).filter(|_| source.is_ambient()) {
            merge(pod, &identity);
        }
    }
    job
}

fn volume(cluster: &ValidatedCluster, scratch: Scratch<'_>) -> Value {
    if scratch.size.is_none() && scratch.storage_class.is_none() {
        return json!({ "name": "scratch", "emptyDir": {} });
    }
    let mut claim = json!({ "spec": {
        "accessModes": ["ReadWriteOnce"],
        "resources": { "requests": { "storage": scratch.size.unwrap_or(&cluster.storage_size.0) } },
    }});
    if let Some(class) = scratch.storage_class.or(cluster.storage_class.as_deref()) {
        claim["spec"]["storageClassName"] = json!(class);
    }
    cluster.template.inherited.add_to(&mut claim);
    json!({ "name": "scratch", "ephemeral": { "volumeClaimTemplate": claim } })
}
