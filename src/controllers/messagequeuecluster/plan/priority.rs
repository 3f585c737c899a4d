//! The order in which the operator does its work on a cluster's members.
//!
//! Work waits only for work above it, and not even for that if it is halted. A repair also interrupts the removal of
//! another member, as long as that can be undone.

use std::cmp::Reverse;

use super::super::{observe::ObservedCluster, validate::ValidatedCluster};
use crate::api::v1alpha1::RequestKind;

/// The most urgent comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    /// Its volume cannot return.
    ReplaceLost,
    /// On request.
    ReplaceDown,
    /// On request, for a member with quarantined replicas.
    ReplaceDamaged,
    RollingRestart,
    DrainZone,
    /// Members that are too many leave before healthy ones are replaced, so that none gets a successor in vain.
    ScaleDown,
    ReplaceOnRequest,
    ChangeStorageClass,
    RebalanceZones,
}

impl Work {
    /// The most urgent reason to remove this member, given that it has one.
    pub fn of(cluster: &ValidatedCluster, observed: &ObservedCluster, number: u32) -> Self {
        let is_requested = observed.requests.replacements.contains(&number);
        let health = observed.members.get(&number).and_then(|member| member.health());
        let reasons = [
            (Self::ReplaceLost, observed.lost.contains_key(&number)),
            (Self::ReplaceDown, observed.requests.down.contains(&number)),
            (Self::ReplaceDamaged, is_requested && health.is_some_and(|health| health.groups.quarantined > 0)),
            (Self::DrainZone, cluster.places.is_drained(number)),
            (Self::ScaleDown, cluster.surplus > 0),
            (Self::ReplaceOnRequest, is_requested),
            (Self::ChangeStorageClass, cluster.of_other_classes.contains(&number)),
        ];
        reasons.into_iter().find(|(_, applies)| *applies).map_or(Self::RebalanceZones, |(work, _)| work)
    }

    pub fn is_repair(self) -> bool {
        self < Self::RollingRestart
    }
}

/// The member with the most urgent work. Among requested repairs the latest comes first, since an earlier one that is
/// still open may be stuck.
pub fn first(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<(Work, u32)> {
    let requested_at = |work: Work, number: u32| {
        let (name, mut requests) = (cluster.names.pod(number), observed.requests.status.iter());
        let at = requests
            .rposition(|it| it.kind == RequestKind::ReplaceMember && it.pending.iter().any(|it| it.name == name));
        at.filter(|_| matches!(work, Work::ReplaceDown | Work::ReplaceDamaged))
    };
    let members = cluster.members.iter().filter(|number| cluster.going != Some(**number));
    let all = members.map(|number| (Work::of(cluster, observed, *number), *number));
    all.min_by_key(|(work, number)| (*work, Reverse(requested_at(*work, *number))))
}
