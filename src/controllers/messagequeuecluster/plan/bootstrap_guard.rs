//! Ensures that a cluster is bootstrapped only once.
//!
//! For the reasons, see "Founding happens once" in docs/internals/decisions.md.
//!
//! ```text
//! nothing known, all disks blank ──► Record: PVC annotations and Secret, then status.clusterID
//! recorded, bootstrap member's disk as it was ──► Bootstrap: ask that one member (idempotent by id)
//! a disk says an id, nothing known ──► Record that id: adopt (CR deleted with Retain, applied again)
//! id known, most joined disks now blank, bootstrap member's disk replaced ──► DataLost: nothing is bootstrapped
//! a disk says another id ──► Foreign
//! ```
//!
//! The bootstrap member's disk is recorded with the cluster's id. The bootstrap member is asked again only while it
//! still has the same, blank disk. Such a member has not bootstrapped the cluster, and so no other member can have any
//! data.
//!
//! A blank disk counts as lost only if its member had joined before, because new members are blank too. A member has
//! joined once it has reported the cluster's id. This is recorded in two places: on the member's volume, which may
//! outlive the cluster, and in the status, which may outlive the volume.

use std::collections::BTreeSet;

use super::super::{
    observe::{MemberFacts, ObservedCluster},
    validate::ValidatedCluster,
};
use crate::{
    api::v1alpha1::{BootstrapMember, MessageQueueClusterStatus},
    broker_admin::{Health, MemberState},
    secrets::text,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapGuard {
    /// Wait. The text says for what.
    Wait(String),
    /// Record the identity in all places, before any broker is told.
    Record { cluster_id: String, bootstrap_member: Option<BootstrapMember>, adopted: bool },
    /// Ask this member to bootstrap the cluster.
    Bootstrap { cluster_id: String, member: u32 },
    /// A standby is not bootstrapped until it is promoted.
    Standby,
    /// The cluster is bootstrapped.
    Bootstrapped { cluster_id: String },
    /// The cluster is known, but most of its disks are blank.
    DataLost(String),
    /// The disks belong to different clusters.
    Foreign(String),
}

impl BootstrapGuard {
    /// The cluster's id, if it is known.
    pub fn cluster_id(&self) -> Option<&str> {
        match self {
            Self::Record { cluster_id, .. }
            | Self::Bootstrap { cluster_id, .. }
            | Self::Bootstrapped { cluster_id } => Some(cluster_id),
            Self::Wait(_) | Self::Standby | Self::DataLost(_) | Self::Foreign(_) => None,
        }
    }
}

/// `fresh_id` is used only if the cluster is new.
pub fn decide(
    cluster: &ValidatedCluster,
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
    fresh_id: &str,
) -> BootstrapGuard {
    if let Some(waiting) = leftovers(status, observed) {
        return BootstrapGuard::Wait(waiting);
    }
    let claims = claims(observed);
    if let Some(id) = cluster.archives.demoted.values().find(|id| claims.contains(id.as_str())) {
        return BootstrapGuard::Foreign(format!(
            "a member still has the data of demoted cluster {id}, since its broker is too old for demote: set image or version to a newer one"
        ));
    }
    let recorded: BTreeSet<&str> = status
        .cluster_id
        .as_deref()
        .into_iter()
        .chain(observed.members.values().filter_map(|m| m.volume.as_ref()?.cluster_id.as_deref()))
        .collect();
    if claims.len() > 1 || recorded.len() > 1 {
        let all: Vec<&str> = claims.union(&recorded).copied().collect();
        return BootstrapGuard::Foreign(format!("volumes belong to different clusters: {}", all.join(", ")));
    }
    let known = recorded.first().copied();
    match (known, claims.first().copied()) {
        (Some(known), Some(claimed)) if known != claimed => BootstrapGuard::Foreign(format!(
            "a volume belongs to cluster {claimed}, this is cluster {known}: remove the volume that does not belong here"
        )),
        (_, Some(claimed)) => claimed_by_a_disk(cluster, status, observed, claimed),
        (Some(known), None) => all_blank_so_far(cluster, status, observed, known),
        (None, None) => match missing(cluster, observed) {
            Some(missing) => BootstrapGuard::Wait(missing),
            None => first_member(cluster, observed, fresh_id),
        },
    }
}

/// Why a new cluster has to wait: objects of a deleted one with the same name still exist. Their disks are about to be
/// deleted, and the new cluster must not use them.
pub fn leftovers(status: &MessageQueueClusterStatus, observed: &ObservedCluster) -> Option<String> {
    let waits = status.cluster_id.is_none() && !observed.leftovers.is_empty();
    waits.then(|| {
        format!(
            "waiting until the remains of a deleted cluster of this name are gone: {}",
            observed.leftovers.join(", ")
        )
    })
}

/// The cluster ids that the members' disks report.
fn claims(observed: &ObservedCluster) -> BTreeSet<&str> {
    observed.health().filter_map(|(_, h)| h.cluster_id.as_deref()).collect()
}

/// Says which members have not answered. Nothing is bootstrapped before all have.
fn missing(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<String> {
    let silent: Vec<String> = cluster
        .members
        .iter()
        .filter(|n| observed.members.get(n).and_then(|m| m.health()).is_none())
        .map(|n| cluster.names.pod(*n))
        .collect();
    (!silent.is_empty()).then(|| format!("waiting for {} to respond", silent.join(", ")))
}

fn first_member(cluster: &ValidatedCluster, observed: &ObservedCluster, fresh_id: &str) -> BootstrapGuard {
    let first = cluster.members.first().and_then(|n| Some((n, observed.members.get(n)?.health()?)));
    match first {
        Some((number, health)) => BootstrapGuard::Record {
            cluster_id: fresh_id.to_owned(),
            bootstrap_member: Some(BootstrapMember {
                member: cluster.names.pod(*number),
                uuid: health.member_uuid.clone(),
            }),
            adopted: false,
        },
        None => BootstrapGuard::Wait("waiting for the first member".into()),
    }
}

fn claimed_by_a_disk(
    cluster: &ValidatedCluster,
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
    claimed: &str,
) -> BootstrapGuard {
    let in_touch = observed.health().any(|(_, h)| h.quorum);
    if !in_touch && let Some(lost) = majority_lost(cluster, status, observed, claimed) {
        return BootstrapGuard::DataLost(lost);
    }
    match is_recorded(status, observed, claimed) {
        true => BootstrapGuard::Bootstrapped { cluster_id: claimed.to_owned() },
        false => BootstrapGuard::Record {
            cluster_id: claimed.to_owned(),
            bootstrap_member: recorded_bootstrap_member(status, observed),
            adopted: status.cluster_id.is_none(),
        },
    }
}

/// An id is recorded, but no disk has it. The bootstrap was interrupted, pods are not ready, or the data is lost.
fn all_blank_so_far(
    cluster: &ValidatedCluster,
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
    known: &str,
) -> BootstrapGuard {
    let bootstrap_member = recorded_bootstrap_member(status, observed);
    let bootstrap_member_unchanged = bootstrap_member.as_ref().and_then(|bootstrap_member| {
        let number = cluster.members.iter().find(|n| cluster.names.pod(**n) == bootstrap_member.member)?;
        let health = observed.members.get(number)?.health()?;
        (health.state == MemberState::Blank && health.member_uuid == bootstrap_member.uuid).then_some(*number)
    });
    match (missing(cluster, observed), bootstrap_member_unchanged) {
        (None, Some(member)) if is_recorded(status, observed, known) => {
            BootstrapGuard::Bootstrap { cluster_id: known.to_owned(), member }
        }
        (None, Some(_)) => BootstrapGuard::Record { cluster_id: known.to_owned(), bootstrap_member, adopted: false },
        (Some(missing), Some(_)) => BootstrapGuard::Wait(missing),
        (missing, None) => match majority_lost(cluster, status, observed, known) {
            Some(lost) => BootstrapGuard::DataLost(lost),
            None => BootstrapGuard::Wait(missing.unwrap_or_else(|| "waiting for members".into())),
        },
    }
}

fn is_blank(health: &Health) -> bool {
    health.state == MemberState::Blank && health.cluster_id.is_none()
}

/// Members whose disks have joined the cluster, according to the status, the volumes or other members. If there are
/// none, only the bootstrap member.
fn joined(cluster: &ValidatedCluster, status: &MessageQueueClusterStatus, observed: &ObservedCluster) -> BTreeSet<u32> {
    let known = |name: &str| observed.health().any(|(_, h)| h.members.iter().any(|m| m.name == name && m.id.is_some()));
    let recorded = |n: &u32, name: &str| {
        let volume = observed.members.get(n).and_then(|m| m.volume.as_ref());
        volume.is_some_and(|v| v.member_uuid.is_some())
            || status.members.iter().any(|m| m.name == name && m.uuid.is_some())
    };
    let name = |n: &u32| cluster.names.pod(*n);
    let numbers = || cluster.members.iter().copied();
    let joined: BTreeSet<u32> = numbers().filter(|n| recorded(n, &name(n)) || known(&name(n))).collect();
    match (joined.is_empty(), recorded_bootstrap_member(status, observed)) {
        (true, Some(bootstrap_member)) => numbers().filter(|n| name(n) == bootstrap_member.member).collect(),
        _ => joined,
    }
}

/// The message if most of the joined disks are blank. It never advises to delete a volume that may hold messages.
fn majority_lost(
    cluster: &ValidatedCluster,
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
    id: &str,
) -> Option<String> {
    let joined = joined(cluster, status, observed);
    let health = |n: &u32| observed.members.get(n).and_then(MemberFacts::health);
    let lost: BTreeSet<u32> = joined.iter().filter(|n| health(n).is_some_and(is_blank)).copied().collect();
    if lost.len() * 2 <= joined.len() {
        return None;
    }
    let names = |of: &mut dyn Iterator<Item = &u32>| of.map(|n| cluster.names.pod(*n)).collect::<Vec<_>>().join(", ");
    let silent = names(&mut joined.iter().filter(|n| health(n).is_none()));
    let intact = names(&mut joined.iter().filter(|n| health(n).is_some_and(|h| !is_blank(h))));
    let advice = match (silent.is_empty(), intact.is_empty()) {
        (false, _) => format!("Delete nothing: {silent} may still have them, and does not respond; bring it up \
                               first. If the other volumes are permanently lost, a MessageQueueRecovery then \
                               continues from what is left (docs/disaster-recovery.md)"),
        (true, false) => format!(
            "Delete nothing: {intact} still has its data. Put the other volumes back; if they are permanently lost, a \
             forced recovery continues from what is left: create a MessageQueueRecovery, and approve its plan \
             (docs/disaster-recovery.md)"
        ),
        (true, true) => "Put the volumes back, or delete this object and its volumes to start from scratch, empty or from a backup (spec.bootstrap.recovery). A MessageQueueRecovery needs at least one of the former disks".into(),
    };
    Some(format!(
        "this is cluster {id}, but the disks of {} are blank, so messages are lost; nothing is bootstrapped over them. {advice}",
        names(&mut lost.iter())
    ))
}

/// Is the id in the status, in the Secret and on every volume?
fn is_recorded(status: &MessageQueueClusterStatus, observed: &ObservedCluster, id: &str) -> bool {
    let in_secret = observed.secrets.identity.as_ref().and_then(|s| text(s, "clusterId"));
    status.cluster_id.as_deref() == Some(id)
        && in_secret.as_deref() == Some(id)
        && observed
            .members
            .values()
            .filter_map(|m| m.volume.as_ref())
            .all(|volume| volume.cluster_id.as_deref() == Some(id))
}

/// The bootstrap member in the status or on a volume. The volumes may outlive the status.
fn recorded_bootstrap_member(
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
) -> Option<BootstrapMember> {
    status.founder.clone().or_else(|| {
        let text = observed.members.values().find_map(|m| m.volume.as_ref()?.bootstrap_member.as_deref())?;
        let (member, uuid) = text.split_once('/')?;
        Some(BootstrapMember { member: member.into(), uuid: uuid.into() })
    })
}
