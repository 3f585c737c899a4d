//! Decides when the operator automatically recovers a cluster that has lost quorum. The queues' policies must allow
//! that (`ha-promote-on-failure: always`).
//!
//! A forced recovery begins a new epoch from the disks that are left. It is safe only if the other disks never run
//! again. So a disk counts as lost only if its member runs on a blank disk instead. A silent member may return with its
//! disk, and the operator waits for it, whatever the policies say.

use std::time::Duration;

use jiff::Timestamp;

use super::super::{diverged_replicas, observe::ObservedCluster, validate::ValidatedCluster};
use crate::reconciler::{blocked_reason::Blocker, elapsed};

/// Time before a refused recovery is tried again. Each attempt reads whole disks.
const LOOK_AGAIN: Duration = Duration::from_secs(60);

/// A forced recovery that is due. The operator then asks the brokers for a plan, and carries it out if no person has to
/// decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// Members with a disk of the cluster but without a quorum.
    pub intact: Vec<u32>,
    /// Names of the members with blank disks.
    pub lost: Vec<String>,
    /// Since when there has been no quorum.
    pub since: Timestamp,
}

/// The recovery that is due, or why the last one was refused.
pub fn recovery(
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    now: Timestamp,
) -> (Option<Recovery>, Option<Blocker>) {
    let due = due(cluster, observed, now);
    // A recovery keeps one history of each queue, and only a person may choose it.
    if let Some(found) = diverged_replicas::found(cluster, observed).filter(|_| due.is_some()) {
        return (None, Some(found));
    }
    let held = observed.recovery_held.as_ref().filter(|(at, _)| now.duration_since(*at).unsigned_abs() < LOOK_AGAIN);
    match (due, held) {
        (Some(_), Some((_, why))) => (None, Some(why.clone())),
        (due, _) => (due, None),
    }
}

fn due(cluster: &ValidatedCluster, observed: &ObservedCluster, now: Timestamp) -> Option<Recovery> {
    if cluster.hibernate || cluster.frozen || cluster.paused || observed.has_stepped_down() {
        return None;
    }
    let since = observed.quorum_lost_since?;
    let timeout = cluster.health.recover_after();
    let (intact, lost) = disks(cluster, observed)?;
    // A member that has just started may soon restore the majority, so the time counts from the latest start.
    let alone = intact
        .iter()
        .filter_map(|number| looks_for_others_since(observed, &intact, *number))
        .fold(since, Timestamp::max);
    let waited = elapsed(alone, now) >= timeout;
    waited.then_some(Recovery { intact, lost, since })
}

/// When the member's process started. None if the member has a later epoch than others: it has applied its part of an
/// interrupted recovery, and cannot reach a quorum alone.
fn looks_for_others_since(observed: &ObservedCluster, intact: &[u32], number: u32) -> Option<Timestamp> {
    let epoch = |number: &u32| Some(observed.members.get(number)?.health()?.cluster_epoch);
    let is_ahead = epoch(&number) > intact.iter().filter_map(epoch).min();
    observed.members.get(&number)?.pod.as_ref()?.started.filter(|_| !is_ahead)
}

/// The members with a disk of the cluster but no quorum, and the members with blank disks. None if a member belongs to
/// neither list, or if one of the lists is empty.
///
/// The members' states do not matter, because a restarted member without a majority reports `Joining`.
pub fn disks(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<(Vec<u32>, Vec<String>)> {
    let (mut intact, mut lost) = (Vec::new(), Vec::new());
    for number in &cluster.members {
        let health = observed.members.get(number)?.health()?;
        match (&health.cluster_id, health.quorum) {
            (Some(_), false) => intact.push(*number),
            (None, _) => lost.push(cluster.names.pod(*number)),
            (Some(_), true) => return None,
        }
    }
    (!intact.is_empty() && !lost.is_empty()).then_some((intact, lost))
}
