//! Collects the Raft log positions that members report, and computes from them a consistent recovery point for backups.
//!
//! The archive's coordinator keeps this table. Only Raft groups with new positions are evaluated again.
//!
//! A group is behind unless a majority of its voters has answered, and one of them leads it in the highest term
//! reported. That leader has applied all that other leaders have committed: they needed one of this majority, which
//! reads nothing from members that were not asked between recording its positions and the point.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_archive::{Cut, LogPosition};
use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::RaftGroupMetadata;
use holdfast_machines::planted_bug;
use holdfast_replica::ReplicaPosition;

use super::TakenCut;
use crate::cluster::Cluster;
use crate::peer_protocol::raft_group_ids::incarnation_of;
use crate::peer_protocol::recovery_points::ReplicaPositions;

#[derive(Default)]
pub(super) struct PositionTable {
    /// The last attempt whose notes each member has sent.
    known: BTreeMap<MemberId, u64>,
    /// `None` for a replica that has stopped running.
    positions: BTreeMap<RaftGroupId, Vec<(MemberId, Option<ReplicaPosition>)>>,
    /// The groups of the metadata at the index `followed`.
    groups: BTreeMap<RaftGroupId, Incarnation>,
    followed: u64,
    /// The groups that were created since the last cut, while all members that are asked now kept running.
    newborn: BTreeMap<RaftGroupId, InitialVoters>,
    /// Whether there was a cut since the last whole notes.
    is_steady: bool,
    unjudged: BTreeSet<RaftGroupId>,
    cut: Cut,
}

struct InitialVoters {
    leader: MemberId,
    voters: Vec<ReplicaId>,
}

impl PositionTable {
    pub(super) fn known(&self, member: MemberId) -> Option<u64> {
        self.known.get(&member).copied()
    }

    /// Whether groups may be behind for lack of this member: it leads one, or some are behind already.
    pub(super) fn may_need(&self, member: MemberId) -> bool {
        let leads = |(of, note): &(MemberId, Option<ReplicaPosition>)| {
            *of == member && note.as_ref().is_some_and(|it| !it.leads.is_empty())
        };
        !self.cut.behind.is_empty() || self.positions.values().flatten().any(leads)
    }

    pub(super) fn add(&mut self, member: MemberId, attempt: u64, positions: ReplicaPositions) {
        if positions.is_whole {
            self.forget(member);
        }
        self.known.insert(member, attempt);
        for (group, note) in positions.replicas {
            let all = self.positions.entry(group).or_default();
            all.retain(|(other, _)| *other != member);
            all.push((member, note));
            self.unjudged.insert(group);
        }
    }

    fn forget(&mut self, member: MemberId) {
        self.known.remove(&member);
        self.newborn.clear();
        self.is_steady = false;
        for (group, all) in &mut self.positions {
            if all.extract_if(.., |(other, _)| *other == member).count() > 0 {
                self.unjudged.insert(*group);
            }
        }
    }

    /// Reads which groups the metadata have now, unless they are unchanged.
    pub(super) fn follow_metadata(&mut self, cluster: &Cluster) {
        let (Some(meta), Some(host)) = (cluster.metadata(), cluster.replicas.hosts()) else { return };
        let applied = host.applied(RaftGroupId::META);
        if std::mem::replace(&mut self.followed, applied) == applied {
            return;
        }
        let own = host.key(RaftGroupId::META).map(incarnation_of).unwrap_or_default();
        let incarnation =
            |group, info: &RaftGroupMetadata| if group == RaftGroupId::META { own } else { info.incarnation };
        // Both ascend, so one pass is enough.
        let (mut changed, mut before) = (Vec::new(), self.groups.iter().peekable());
        for (group, info) in meta.groups() {
            changed.extend(std::iter::from_fn(|| before.next_if(|(other, _)| **other < group)).map(|(gone, _)| *gone));
            let was = before.next_if(|(other, _)| **other == group).map(|(_, was)| *was);
            if was != Some(incarnation(group, info)) {
                changed.push(group);
            }
            if was.is_none() && self.is_steady && info.changed_at == 0 && meta.begun_as(group).is_none() {
                self.newborn.insert(group, InitialVoters { leader: info.first_leader, voters: info.voters.clone() });
            }
        }
        changed.extend(before.map(|(gone, _)| *gone));
        for group in changed {
            match meta.group(group) {
                Some(info) => self.groups.insert(group, incarnation(group, info)),
                None => self.groups.remove(&group),
            };
            self.unjudged.insert(group);
        }
    }

    /// Makes the cut once all that were `asked` have added their notes. There is none if the coordinator turns out not
    /// to lead the metadata, because it may then not know all groups.
    pub(super) fn cut(&mut self, time_ms: u64, asked: &BTreeSet<MemberId>) -> Option<TakenCut> {
        let silent: Vec<MemberId> = self.known.keys().filter(|member| !asked.contains(member)).copied().collect();
        planted_bug!(SilentLeaderNotBehind => let silent = Vec::new());
        silent.into_iter().for_each(|member| self.forget(member));
        let newest = self.running(RaftGroupId::META).map(|(_, note)| note.applied).max();
        if !self.has_leader(RaftGroupId::META) || newest != Some(self.followed) {
            return None;
        }
        let moved: Vec<RaftGroupId> =
            std::mem::take(&mut self.unjudged).into_iter().filter(|group| self.judge(*group)).collect();
        // They count as new only once.
        self.unjudged.extend(std::mem::take(&mut self.newborn).into_keys());
        self.is_steady = true;
        self.cut.time_ms = self.cut.time_ms.max(time_ms);
        let holders = moved.into_iter().map(|group| (group, self.holders(group))).collect();
        Some(TakenCut { cut: self.cut.clone(), holders })
    }

    /// Returns true if the group has a new place.
    fn judge(&mut self, group: RaftGroupId) -> bool {
        let Some(incarnation) = self.groups.get(&group).copied() else {
            self.positions.remove(&group);
            self.cut.places.remove(&group);
            self.cut.behind.remove(&group);
            return false;
        };
        let is_exact = self.has_leader(group);
        if is_exact {
            self.cut.behind.remove(&group);
        } else {
            self.cut.behind.insert(group);
        }
        let noted = self.running(group).map(|(_, note)| note.applied).max().unwrap_or(0);
        let index = if is_exact { noted.max(ReplicaPosition::INITIAL) } else { noted };
        let last = self.cut.places.get(&group);
        planted_bug!(IncarnationIgnored => let incarnation = last.map_or(incarnation, |place| place.incarnation));
        let before = last.filter(|place| place.incarnation == incarnation);
        let moves = index > before.map_or(0, |place| place.index);
        if moves {
            self.cut.places.insert(group, LogPosition { incarnation, index });
        }
        moves
    }

    /// The notes of the replicas that run in the group's present incarnation.
    fn running(&self, group: RaftGroupId) -> impl Iterator<Item = (MemberId, &ReplicaPosition)> {
        let incarnation = self.groups.get(&group);
        let all = self.positions.get(&group).into_iter().flatten();
        all.filter_map(move |(member, note)| {
            note.as_ref().filter(|note| Some(&note.incarnation) == incarnation).map(|note| (*member, note))
        })
    }

    /// Tells whether a leader is proven to have applied all that clients may know of.
    fn has_leader(&self, group: RaftGroupId) -> bool {
        // An initial voter of a new group that has noted nothing has not created its replica yet. It has then neither
        // voted nor led. Without this rule, a cluster in which queues are declared all the time would have no exact
        // point.
        let all = self.positions.get(&group).map_or(&[][..], Vec::as_slice);
        let is_new = all.iter().all(|(_, note)| note.as_ref().is_some_and(ReplicaPosition::is_in_first_term));
        let initial_voters = self.newborn.get(&group).filter(|_| is_new);
        let is_unborn = |member: MemberId| {
            initial_voters.is_some()
                && self.known.contains_key(&member)
                && all.iter().all(|(other, _)| *other != member)
        };
        let has_answered = |voter: &&ReplicaId| {
            let is_it = |(member, note): (MemberId, &ReplicaPosition)| {
                member == voter.member && note.generation == voter.generation
            };
            is_unborn(voter.member) || self.running(group).any(is_it)
        };
        let has_majority = |voters: &Vec<ReplicaId>| voters.iter().filter(has_answered).count() > voters.len() / 2;
        let term = self.running(group).map(|(_, note)| note.term).max();
        match self.running(group).find(|(_, note)| Some(note.term) == term && !note.leads.is_empty()) {
            Some((_, leader)) => leader.leads.iter().all(has_majority),
            None => initial_voters
                .is_some_and(|initial_voters| is_unborn(initial_voters.leader) && has_majority(&initial_voters.voters)),
        }
    }

    pub(super) fn holders(&self, group: RaftGroupId) -> Vec<MemberId> {
        let Some(place) = self.cut.places.get(&group) else { return Vec::new() };
        let has = |note: &ReplicaPosition| note.incarnation == place.incarnation && note.applied >= place.index;
        let all = self.positions.get(&group).into_iter().flatten();
        let mut holders: Vec<(bool, bool, MemberId)> = all
            .filter_map(|(member, note)| Some((*member, note.as_ref().filter(|note| has(note))?)))
            .map(|(member, note)| (note.is_partial, note.leads.is_empty(), member))
            .collect();
        holders.sort_unstable();
        holders.into_iter().map(|(.., member)| member).collect()
    }
}
