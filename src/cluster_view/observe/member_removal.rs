//! Reads the state of a member that is being removed from the cluster, and finds the Kubernetes objects that former
//! members have left behind.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;

use super::{MemberFacts, ObservedCluster, PodFacts};
use crate::{
    api::v1alpha1::{LEFT_AND_DELETED, LEFT_ANNOTATION, MessageQueueCluster, MessageQueueClusterStatus},
    broker_admin::{Health, Rebalance},
    reconciler::Context,
};

/// Members that are leaving or have left.
#[derive(Clone, Debug, Default)]
pub struct LeavingFacts {
    /// Removed members whose volume is kept, or is still being deleted.
    pub kept_volumes: BTreeSet<u32>,
    /// The remaining objects of a member that has left. That member is not in [`ObservedCluster::members`].
    pub remains: Option<MemberFacts>,
    /// How replicas are moving, as the metadata's leader reports. None if no member is to leave, or if that leader does
    /// not answer.
    pub moves: Option<Rebalance>,
}

/// Does a member belong to the cluster? The brokers decide that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipState {
    /// The metadata's leader does not answer.
    Unknown,
    /// The member belongs to the cluster, or is invited.
    Member,
    /// The member was asked to leave, which cannot be undone.
    Leaving,
    /// No broker knows the member, so it cannot join.
    Gone,
}

impl ObservedCluster {
    /// The metadata's leader, if it answers and has a majority.
    pub fn metadata_leader(&self) -> Option<(u32, &Health)> {
        self.health().find(|(_, health)| health.quorum && health.metadata_leader.as_deref() == Some(&health.name))
    }

    /// The standing of the member with this pod name. A new leader may know less than other members. So `Gone` means
    /// that no broker with a quorum lists the member.
    pub fn membership_state(&self, name: &str) -> MembershipState {
        let Some((_, leader)) = self.metadata_leader() else { return MembershipState::Unknown };
        let lists = |health: &Health| health.members.iter().any(|known| known.name == name);
        // A member that came back with a new disk has the same name as its predecessor, which is leaving.
        let listed = leader.members.iter().filter(|known| known.name == name).count();
        let are_leaving = |moves: &Rebalance| moves.leaving.iter().filter(|leaving| *leaving == name).count() == listed;
        match &self.leaving.moves {
            _ if listed == 0 => {
                let others = self.health().filter(|(_, health)| health.quorum && health.name != name);
                if others.into_iter().any(|(_, health)| lists(health)) {
                    MembershipState::Leaving
                } else {
                    MembershipState::Gone
                }
            }
            None => MembershipState::Unknown,
            Some(moves) if are_leaving(moves) => MembershipState::Leaving,
            Some(_) => MembershipState::Member,
        }
    }

    /// Moves the member that has left from `members` to `leaving.remains`, and drops pods of members that left earlier.
    /// `condemned` are volumes that are being deleted with their members. Nothing waits for them, since a pod on a
    /// silent node or a snapshot that is being uploaded can keep them for long.
    pub(super) fn separate_removed(&mut self, status: &MessageQueueClusterStatus, condemned: Vec<u32>) {
        self.leaving.kept_volumes.extend(condemned);
        let has_left = status.leaving.as_ref().is_some_and(|leaving| leaving.left);
        if let Some(number) = status.leaving_member().filter(|_| has_left) {
            self.leaving.remains = self.members.remove(&number);
        }
        let LeavingFacts { kept_volumes, .. } = &self.leaving;
        self.members.retain(|number, it| it.stateful_set.is_some() || it.has_config || !kept_volumes.contains(number));
    }
}

impl PodFacts {
    /// Is the pod being deleted on a node that does not answer? Kubernetes then keeps the pod until the node returns or
    /// a person declares it off.
    pub fn is_out_of_reach(&self) -> bool {
        self.going && self.node_unreachable_since.is_some()
    }
}

/// Does the volume stay although its member has left?
pub(super) fn is_kept(volume: &PersistentVolumeClaim) -> bool {
    volume.annotations().get(LEFT_ANNOTATION).is_some_and(|left| left != LEFT_AND_DELETED)
}

pub(super) fn is_being_deleted(volume: &PersistentVolumeClaim) -> bool {
    let has_left = volume.annotations().get(LEFT_ANNOTATION).is_some_and(|left| left == LEFT_AND_DELETED);
    has_left && volume.metadata.deletion_timestamp.is_some()
}

/// Asks the metadata's leader who is leaving, if the status records a removal.
pub(super) async fn query_leader(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
) -> Option<Rebalance> {
    mqc.status_or_default().leaving.filter(|leaving| !leaving.left)?;
    let (number, _) = observed.metadata_leader()?;
    let answer = ctx.brokers.rebalance(observed.members.get(&number)?.endpoint.as_ref()?).await;
    answer.inspect_err(|error| tracing::debug!(cluster = mqc.name_any(), %error, "unknown who is leaving")).ok()
}
