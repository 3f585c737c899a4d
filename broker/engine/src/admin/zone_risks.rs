//! Finds the queues that would lose quorum if one availability zone failed. The management API reports them.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_replica::RaftGroupStatus;

use crate::admin::ZoneRisk;
use crate::admin::reports::explained_zone_risks;
use crate::cluster::membership::member_list::MemberView;
use crate::cluster::replicas::Replicas;

/// Finds the groups led here that would lose their quorum if a zone failed. Only voters that answer and are nearly
/// up to date count.
pub(super) fn zone_risks(
    statuses: &[(RaftGroupId, RaftGroupStatus)],
    replicas: &Replicas,
    member_view: MemberView<'_>,
) -> Vec<ZoneRisk> {
    let risk = |(group, zone, left, needed, _): (RaftGroupId, &str, u64, u64, String)| {
        zone_risk(group, zone, left, needed, member_view)
    };
    explained_zone_risks(statuses, replicas, member_view).into_iter().map(risk).collect()
}

/// Adds the groups whose leaders have reported no risk because they are dead, slow or not elected yet. These groups
/// are found by the members that hold their voters. If both ways find a group, the smaller number of copies counts.
pub(super) fn with_unreported_risks(reported: BTreeSet<ZoneRisk>, member_view: MemberView<'_>) -> Vec<ZoneRisk> {
    let mut all: BTreeMap<(String, String), ZoneRisk> = BTreeMap::new();
    for risk in reported.into_iter().chain(risks_by_members(member_view)) {
        let known = all.entry((risk.zone.clone(), risk.queue.clone())).or_insert_with(|| risk.clone());
        if risk.left < known.left {
            *known = risk;
        }
    }
    all.into_values().collect()
}

/// Finds the groups of which too few voters would be left if a zone failed, and those that have too few already. A
/// voter counts if its member answers.
fn risks_by_members(member_view: MemberView<'_>) -> Vec<ZoneRisk> {
    let Some(meta) = member_view.metadata else { return Vec::new() };
    let zone_of = |member: MemberId| meta.member(member).map_or("", |member| member.zone.as_str());
    let answers = |member: MemberId| {
        member == member_view.me || member_view.peers.get(member).is_some_and(|peer| !peer.suspected)
    };
    let mut risks = Vec::new();
    for (group, info) in meta.groups() {
        // The record of a joint membership lists the old and the new voters together. Only its leader knows the sets.
        let is_shrinking = info.voters.len() > info.target.voters.len();
        let voters = if is_shrinking { &info.target.voters } else { &info.voters };
        let needed = voters.len() / 2 + 1;
        let zones: BTreeSet<&str> = voters.iter().map(|voter| zone_of(voter.member)).collect();
        for zone in zones {
            let elsewhere = voters.iter().filter(|voter| zone_of(voter.member) != zone);
            let left = elsewhere.filter(|voter| answers(voter.member)).count();
            if left < needed {
                risks.push(zone_risk(group, zone, left as u64, needed as u64, member_view));
            }
        }
    }
    risks
}

fn zone_risk(group: RaftGroupId, zone: &str, left: u64, needed: u64, member_view: MemberView<'_>) -> ZoneRisk {
    let queue = member_view.queue_names(group).into_iter().next().unwrap_or_default();
    ZoneRisk { zone: zone.to_owned(), queue, left, needed }
}
