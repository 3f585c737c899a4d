//! Checks that all replicas of each Raft group have byte-identical state once the cluster is idle, and that no member
//! keeps a group missing from the cluster's metadata.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_journal::RaftGroupKey;
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;
use holdfast_replica::RaftGroupStatus;

use crate::Violation;
use crate::broker_process::Process;
use crate::mutants::PLANTED_PANIC;

/// The groups in the metadata; None if this member has no metadata.
fn known_groups(process: &Process) -> Option<Vec<RaftGroupId>> {
    let host = process.running.as_ref()?.member.host()?;
    let meta = host.machine(RaftGroupId::META)?.meta()?;
    Some(meta.groups().map(|(group, _)| group).chain([RaftGroupId::META]).collect())
}

/// True if all replicas of every group have applied the same entries, under one leader. Quarantined replicas do not
/// count.
#[must_use]
pub fn converged(processes: &[Process]) -> bool {
    let mut places: BTreeMap<RaftGroupKey, (u64, u64)> = BTreeMap::new();
    let mut led: BTreeMap<RaftGroupKey, usize> = BTreeMap::new();
    for host in processes.iter().filter_map(|process| process.running.as_ref()?.member.host()) {
        for status in host.groups().filter_map(|group| host.status(group)) {
            if let Some(why) = status.quarantined {
                // A replica with a planted panic is about to restart.
                if why == PLANTED_PANIC {
                    return false;
                }
                continue;
            }
            let place = (status.last, status.term);
            if status.applied != status.last || *places.entry(status.key).or_insert(place) != place {
                return false;
            }
            *led.entry(status.key).or_default() += usize::from(status.me_leading);
        }
    }
    led.values().all(|leaders| *leaders == 1)
}

/// Describes the groups because of which [`converged`] returns false.
pub fn describe_unconverged(processes: &[Process]) -> String {
    let mut groups: BTreeMap<RaftGroupKey, Vec<(usize, RaftGroupStatus)>> = BTreeMap::new();
    for (member, process) in processes.iter().enumerate() {
        let Some(host) = process.running.as_ref().and_then(|running| running.member.host()) else { continue };
        for status in host.groups().filter_map(|group| host.status(group)) {
            groups.entry(status.key).or_default().push((member, status));
        }
    }
    let is_apart = |replicas: &Vec<(usize, RaftGroupStatus)>| {
        let sound = || replicas.iter().map(|(_, status)| status).filter(|status| status.quarantined.is_none());
        let places: BTreeSet<(u64, u64)> = sound().map(|status| (status.last, status.term)).collect();
        let leaders = sound().filter(|status| status.me_leading).count();
        places.len() > 1 || sound().any(|status| status.applied != status.last) || (leaders != 1 && !places.is_empty())
    };
    let words = |(member, s): &(usize, RaftGroupStatus)| {
        format!(
            "m{member} is {:?} in term {}, last {}, commit {}, applied {}, knows leader {:?}, voters {:?}, learners {:?}",
            s.role, s.term, s.last, s.commit, s.applied, s.leader, s.voters, s.learners
        )
    };
    let lines = groups
        .iter()
        .filter(|(_, replicas)| is_apart(replicas))
        .map(|(key, replicas)| format!("{key}: {}", replicas.iter().map(words).collect::<Vec<_>>().join("; ")));
    lines.collect::<Vec<_>>().join(" | ")
}

/// Compares replicas that should be equal. `damaged` is the member whose disk was damaged.
///
/// # Errors
/// The first difference, in words.
pub fn differences(processes: &[Process], damaged: Option<usize>) -> Result<(), Violation> {
    let mut machines: BTreeMap<RaftGroupKey, (usize, Bytes)> = BTreeMap::new();
    let mut payloads: BTreeMap<(RaftGroupKey, u64), (usize, Bytes)> = BTreeMap::new();
    for (member, process) in processes.iter().enumerate() {
        let Some(host) = process.running.as_ref().and_then(|running| running.member.host()) else { continue };
        let known = known_groups(process);
        for group in host.groups() {
            let quarantined = host.status(group).and_then(|status| status.quarantined);
            if let Some(why) = quarantined.filter(|_| damaged != Some(member)) {
                return Err(Violation(format!("m{member} quarantined group {group} on a sound disk: {why}")));
            }
            let (Some(key), Some(machine)) = (host.key(group), host.machine(group)) else { continue };
            if known.as_ref().is_some_and(|known| !known.contains(&group)) {
                return Err(Violation(format!("m{member} has a replica of group {group}, which no queue is in")));
            }
            let snapshot = machine.snapshot();
            let (first, expected) = machines.entry(key).or_insert_with(|| (member, snapshot.clone()));
            if *expected != snapshot {
                return Err(Violation(format!("the machines of group {group} differ between m{first} and m{member}")));
            }
            for index in machine.live_indexes() {
                let payload = host.payload(group, index).map_err(|error| {
                    format!("m{member} cannot read message {index} of group {group}, which is live: {error}")
                })?;
                let (first, expected) = payloads.entry((key, index)).or_insert_with(|| (member, payload.clone()));
                if *expected != payload {
                    return Err(Violation(format!(
                        "message {index} of group {group} differs between m{first} and m{member}"
                    )));
                }
            }
        }
    }
    Ok(())
}
