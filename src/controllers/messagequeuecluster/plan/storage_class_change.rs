//! Chooses the next member to replace after the storage class in a cluster's spec has changed.

use super::super::{
    observe::{MemberFacts, ObservedCluster},
    validate::ValidatedCluster,
};
use crate::api::v1alpha1::MessageQueueClusterStatus;

/// The members to replace. None is while the class does not exist, because its successor could not start.
fn candidates<'a>(cluster: &'a ValidatedCluster, observed: &'a ObservedCluster) -> impl Iterator<Item = u32> + 'a {
    let counts = |number: &u32| observed.storage_class_problem.is_none() && cluster.going != Some(*number);
    cluster.of_other_classes.iter().copied().filter(counts)
}

/// Members that are too many leave first, so that none gets a successor in vain. Then a member that is down comes
/// first, because the others would wait for it.
pub fn next(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<u32> {
    let is_ready = |number: &u32| observed.members.get(number).is_some_and(MemberFacts::is_ready);
    candidates(cluster, observed)
        .min_by_key(is_ready)
        .filter(|_| cluster.surplus == 0 && !cluster.deferred.class_change)
}

/// Is the member of another class, and has it never joined? That class may provide no volume, so nothing waits for such
/// a member. It holds no messages.
pub fn is_abandoned(cluster: &ValidatedCluster, observed: &ObservedCluster, number: u32) -> bool {
    let name = cluster.names.pod(number);
    let has_joined = observed.health().any(|(_, h)| h.members.iter().any(|m| m.id.is_some() && m.name == name));
    cluster.of_other_classes.contains(&number) && !has_joined && observed.metadata_leader().is_some()
}

/// A member that [is abandoned](is_abandoned).
pub fn abandoned(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<u32> {
    candidates(cluster, observed).find(|number| is_abandoned(cluster, observed, *number))
}

/// In a cluster that was never bootstrapped, a member that waits for a volume of another class. Members that have a
/// volume are replaced after the bootstrap.
pub fn unprovisioned(
    cluster: &ValidatedCluster,
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
) -> Option<u32> {
    let waits = |member: &MemberFacts| member.volume.as_ref().is_none_or(|volume| volume.waits_since.is_some());
    let first = candidates(cluster, observed).find(|number| observed.members.get(number).is_some_and(waits));
    first.filter(|_| observed.is_new(status) && status.leaving.is_none())
}

/// Why the member is to be replaced; None if it has the class.
pub fn reason(cluster: &ValidatedCluster, number: u32) -> Option<String> {
    cluster.of_other_classes.contains(&number).then(|| match &cluster.storage_class {
        Some(class) => format!("its volume is not of storage class '{class}' (storage.storageClassName)"),
        None => "it waits for a volume of a storage class that the spec no longer names".into(),
    })
}
