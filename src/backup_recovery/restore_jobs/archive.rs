//! Builds a Kubernetes Job that reads a backup archive. The Job gets access to object storage, and a scratch volume in
//! which to rebuild queues.

use k8s_openapi::api::core::v1::{EmptyDirVolumeSource, Volume};

use super::{BrokerJob, CONTAINER, data, empty_claim, ephemeral_volume, job_with};
use crate::{
    cluster_view::validate::ValidatedCluster,
    pods::{
        archive_mounts::MountedArchive,
        env_and_volumes::{PodParts, volume_mount},
        inherit_mesh_and_identity,
        pod_template::{DATA_PATH, merge::merge},
    },
    resources::rendered_object::Object,
};

const SCRATCH_VOLUME: &str = "scratch";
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

pub fn job(
    cluster: &ValidatedCluster,
    broker_job: BrokerJob<'_>,
    source: &MountedArchive,
    scratch: Scratch<'_>,
) -> Object {
    let mut parts = PodParts::default();
    parts.volumes.push(volume(cluster, scratch));
    parts.mounts.push(volume_mount(SCRATCH_VOLUME, DATA_PATH));
    source.add_to(&mut parts);
    let mut job = job_with(cluster, broker_job, parts);
    if let Some(overrides) = cluster.template.overrides.as_ref().filter(|_| !cluster.frozen) {
        let pod = &mut job.body["spec"]["template"]["spec"];
        let keys = NAME_LOOKUP.iter().chain(IDENTITY.iter().filter(|_| source.is_ambient()));
        merge(pod, &keys.filter_map(|key| Some((*key, overrides["spec"].get(key)?.clone()))).collect());
        if let Some(identity) =
            inherit_mesh_and_identity::manual_identity(overrides, CONTAINER).filter(|_| source.is_ambient())
        {
            merge(pod, &identity);
        }
    }
    job
}

fn volume(cluster: &ValidatedCluster, scratch: Scratch<'_>) -> Volume {
    if scratch.size.is_none() && scratch.storage_class.is_none() {
        let empty_dir = Some(EmptyDirVolumeSource::default());
        return Volume { name: SCRATCH_VOLUME.into(), empty_dir, ..Default::default() };
    }
    let size = scratch.size.unwrap_or(&cluster.storage_size.0);
    let storage_class = scratch.storage_class.or(cluster.storage_class.as_deref());
    ephemeral_volume(cluster, SCRATCH_VOLUME, empty_claim(size, storage_class))
}
