//! Finds the queues that are unavailable or under-replicated.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_admin::RaftGroupInfo;
use serde::Serialize;

use super::Responses;

pub const METADATA: &str = "(metadata)";

#[derive(Serialize, Clone, Debug, PartialEq, Eq)]
pub struct QueueAtRisk {
    /// `vhost/name`, or [`METADATA`].
    pub name: String,
    /// Does it confirm nothing?
    pub stopped: bool,
    pub why: String,
}

/// The number of replicated queues, and those at risk; stopped ones first.
pub(super) fn queues(responses: &Responses) -> (usize, Vec<QueueAtRisk>) {
    // Only the leader knows who is in sync. A former leader has a lower term.
    let mut groups: BTreeMap<u64, (&RaftGroupInfo, Vec<&str>)> = BTreeMap::new();
    for (member, answer) in &responses.members {
        for group in answer.iter().flat_map(|answer| &answer.groups) {
            let (best, holders) = groups.entry(group.id).or_insert((group, Vec::new()));
            holders.push(member);
            if (group.leading, group.term) > (best.leading, best.term) {
                *best = group;
            }
        }
    }
    let mut found = Vec::new();
    for (group, holders) in groups.values() {
        let Some((stopped, why)) = risk(group, holders, &responses.unreached) else { continue };
        let metadata = (group.id == 0).then(|| METADATA.to_owned());
        let names = group.queues.iter().cloned().chain(metadata);
        found.extend(names.map(|name| QueueAtRisk { name, stopped, why: why.clone() }));
    }
    let mut count = groups.values().map(|(group, _)| group.queues.len()).sum();
    for queue in responses.queues.iter().filter(|queue| queue.group.is_some_and(|id| !groups.contains_key(&id))) {
        let name = format!("{}/{}", queue.vhost, queue.name);
        found.push(QueueAtRisk {
            name,
            stopped: responses.unreached.is_empty(),
            why: "no member with a replica answers".into(),
        });
        count += 1;
    }
    found.sort_by(|a, b| (b.stopped, &a.name).cmp(&(a.stopped, &b.name)));
    (count, found)
}

/// Whether the group has stopped, and what it lacks. `holders` have answered, and have a replica of it.
fn risk(group: &RaftGroupInfo, holders: &[&str], unreached: &BTreeSet<String>) -> Option<(bool, String)> {
    let is_answering = |member: &str| holders.contains(&member);
    let voters: Vec<&str> = group.replicas.iter().filter(|it| it.voter).map(|it| it.name.as_str()).collect();
    let majority = voters.len() / 2 + 1;
    if !group.leading {
        let answering = voters.iter().filter(|voter| is_answering(voter)).count();
        return Some(match group.leader.as_ref().filter(|leader| !is_answering(leader)) {
            Some(leader) if unreached.contains(leader) => (false, format!("its leader {leader} could not be asked")),
            // The leader may be out of reach only from here.
            Some(leader) if answering >= majority => (false, format!("its leader {leader} does not answer")),
            _ => (true, format!("no leader; {answering} of {} replicas answer", voters.len())),
        });
    }
    let (in_sync, wanted) = (group.in_sync_replicas?, group.voters_expected.max(1));
    let needed = majority.max(group.min_in_sync_replicas);
    let has = format!("{in_sync} of {} replicas in sync", wanted.max(voters.len()));
    match in_sync {
        _ if in_sync < needed => Some((true, format!("{has}; confirms need {needed}"))),
        _ if in_sync >= wanted => None,
        _ if in_sync == needed => Some((false, format!("{has}; one more failure stops it"))),
        _ => Some((false, has)),
    }
}
