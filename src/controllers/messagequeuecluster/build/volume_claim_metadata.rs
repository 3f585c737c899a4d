//! Renders the annotations and owner references of a cluster's PersistentVolumeClaims.
//!
//! They are written before any broker gets the cluster's id.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use serde_json::{Map, json};

use super::{
    super::{
        observe::{MemberFacts, ObservedCluster, VolumeFacts},
        plan::{BootstrapGuard, ClusterPlan},
        validate::ValidatedCluster,
    },
    Object,
};
use crate::api::v1alpha1::{
    BOOTSTRAP_MEMBER_ANNOTATION, CLUSTER_ID_ANNOTATION, DeletionPolicy, EARLIER_ARCHIVES_ANNOTATION,
    MADE_FOR_ANNOTATION, MEMBER_UUID_ANNOTATION, STANDBY_ANNOTATION, ZONE_ANNOTATION, no_prune_annotations,
};

/// One object for each volume whose annotations or owner may have to change. With `deletionPolicy: Delete`, the cluster
/// owns its volumes. A cluster that was never bootstrapped also owns the claims that still wait for a volume.
///
/// A changed policy takes effect even while no broker answers, and in a cluster that never ran.
pub fn objects(cluster: &ValidatedCluster, observed: &ObservedCluster, plan: &ClusterPlan) -> Vec<Object> {
    let existing = observed.members.iter().filter_map(|(n, m)| Some((*n, m, m.volume.as_ref()?)));
    let is_due = |number, volume: &VolumeFacts| {
        let is_unmarked = plan.archives.standby.is_some() && !volume.of_standby;
        plan.guard.cluster_id().is_some() || is_unmarked || volume.owned != goes(cluster, number, volume, plan)
    };
    existing
        .filter(|(number, _, volume)| is_due(*number, volume))
        .map(|(number, member, volume)| object(cluster, number, member, volume, plan))
        .collect()
}

/// Is the volume deleted with the cluster? If the disks belong to different clusters, no further volume gets an owner,
/// because some disks may be here by mistake.
fn goes(cluster: &ValidatedCluster, number: u32, volume: &VolumeFacts, plan: &ClusterPlan) -> bool {
    let may_be_another = matches!(plan.guard, BootstrapGuard::Foreign(_)) && !volume.owned;
    let is_to_go = cluster.deletion_policy == DeletionPolicy::Delete || plan.unprovided.contains(&number);
    is_to_go && !may_be_another
}

fn object(
    cluster: &ValidatedCluster,
    number: u32,
    member: &MemberFacts,
    volume: &VolumeFacts,
    plan: &ClusterPlan,
) -> Object {
    let id = plan.guard.cluster_id();
    let bootstrap_member = match &plan.guard {
        BootstrapGuard::Record { bootstrap_member: Some(bootstrap_member), .. } => {
            Some(format!("{}/{}", bootstrap_member.member, bootstrap_member.uuid))
        }
        _ => volume.bootstrap_member.clone(),
    };
    let joined = member.health().filter(|health| id.is_some() && health.cluster_id.as_deref() == id);
    let member_uuid = joined.map(|h| h.member_uuid.clone()).or_else(|| volume.member_uuid.clone());
    // A member whose claim was never bound may still be placed in another zone.
    let zone = cluster.places.present_zone(number).filter(|_| member.was_bound());
    let of_standby = plan.archives.standby.is_some() || cluster.archives.was_standby;
    let earlier = &cluster.archives.earlier;
    // Server-side apply removes fields that are left out, so known values are repeated.
    let known = [
        (CLUSTER_ID_ANNOTATION, id.map(str::to_owned).or_else(|| volume.cluster_id.clone())),
        (BOOTSTRAP_MEMBER_ANNOTATION, bootstrap_member),
        (ZONE_ANNOTATION, zone.map(str::to_owned)),
        (MADE_FOR_ANNOTATION, joined.map(|_| cluster.ca_name.clone()).or_else(|| volume.made_for.clone())),
        (MEMBER_UUID_ANNOTATION, member_uuid),
        (STANDBY_ANNOTATION, of_standby.then(|| "true".to_owned())),
        (EARLIER_ARCHIVES_ANNOTATION, (!earlier.is_empty()).then(|| json!(earlier).to_string())),
    ];
    let known = known.into_iter().filter_map(|(key, value)| Some((key.to_owned(), json!(value?))));
    let kept = no_prune_annotations().into_iter().map(|(key, value)| (key, json!(value)));
    let annotations: Map<_, _> = kept.chain(known).collect();

    let owner = cluster.owner.clone().filter(|_| goes(cluster, number, volume, plan));
    let labels = cluster.names.member_labels(number);
    let name = cluster.names.volume(number);
    let object = Object::new::<PersistentVolumeClaim>(&cluster.names, &owner, name, labels, json!({}));
    let object = object.annotated(annotations.into());
    // If the operator was paused after its last read, it must not overwrite what its successor has recorded.
    let may_be_outdated = id.is_none() || matches!(plan.guard, BootstrapGuard::Record { .. });
    match may_be_outdated {
        true => object.with_expected_version(Some(volume.version.clone())),
        false => object,
    }
}
