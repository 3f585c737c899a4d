//! Chooses which Raft groups should change their leader, so that leaders are spread evenly across the members.
//!
//! A new queue is led by the member to which the declaring client is connected, unless an argument or policy says
//! otherwise. A client that declares many queues through one connection therefore makes one member lead them all.
//! Leaders are moved later to correct this, whatever the queue's leader locator says. RabbitMQ does the same only when
//! an administrator runs `rabbitmq-queues rebalance all`.
//!
//! The zones in `queue-leader-zones` have priority: no leader moves to a less preferred zone. Next come the leaders
//! of each topic, and then those of all groups. Such a move takes a leader from a member that leads at least two more of
//! them than the new one, and undoes no move of higher priority. So the moves come to an end.

use crate::ids::{MemberId, RaftGroupId};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::placement::disk_usage::DiskUsage;
use crate::meta::placement::measure_partition_spread::{Spread, TopicSpread};
use crate::meta::placement::member_selection::{ChosenMembers, PlacementConstraints, zone_rank};
use crate::meta::placement::replica_balance::{RebalanceBlocked, Relocation, tolerated};
use crate::meta::record_types::RaftGroupMetadata;
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};

impl MetaMachine {
    /// The next group whose leader should move to another voter. `None` if no move is useful or possible. `may_lead`
    /// says whether a member can take over a group now. The caller requests the move with
    /// [`crate::meta::MetaCommand::Relocate`].
    ///
    /// # Errors
    /// As for [`MetaMachine::next_relocation`].
    pub fn next_leader_move(
        &self,
        may_lead: &dyn Fn(RaftGroupId, MemberId) -> bool,
        usage: &DiskUsage,
    ) -> Result<Option<Relocation>, RebalanceBlocked> {
        self.check_can_rebalance()?;
        if let Some(misplaced) = self.next_in_wrong_zone(may_lead) {
            return Ok(Some(misplaced));
        }
        let topics = TopicSpread::of(self, usage);
        if let Some(topic_move) = self.next_leader_move_of_topic(&topics, may_lead) {
            return Ok(Some(topic_move));
        }
        let leads = |member: MemberId| self.leads(member);
        let counts = || self.members.keys().map(|member| leads(*member));
        let widest = counts().max().unwrap_or(0) - counts().min().unwrap_or(0);
        let tolerated = tolerated(counts());
        if widest < tolerated {
            return Ok(None);
        }
        let mut best: Option<(u64, RaftGroupId, MemberId, MemberId)> = None;
        for (id, group) in self.groups.iter().filter(|(id, _)| **id != RaftGroupId::META) {
            let from = group.target.preferred_leader;
            let gap = |to: MemberId| leads(from).saturating_sub(leads(to));
            let min_gap = best.map_or(tolerated, |(gap, ..)| gap + 1);
            let voters = group.target.voters.iter().map(|voter| voter.member);
            let mut better: Vec<MemberId> = voters.filter(|to| gap(*to) >= min_gap && may_lead(*id, *to)).collect();
            if better.is_empty() || self.is_canary(group) {
                continue;
            }
            let Ok(constraints) = self.movable(group) else { continue };
            better.retain(|to| {
                self.is_zone_as_preferred(&constraints, from, *to) && topics.of_leaders(*id, from, *to) != Spread::Worse
            });
            let Some(to) = better.into_iter().min_by_key(|to| (leads(*to), *to)) else { continue };
            best = Some((gap(to), *id, from, to));
            if gap(to) == widest {
                break; // No move can be better.
            }
        }
        let name = |member: MemberId| self.member_name(member);
        Ok(best.map(|(_, group, from, to)| {
            let (full, empty) = (leads(from), leads(to));
            let why = format!("evens leaders out: '{}' leads {full} groups, '{}' {empty}", name(from), name(to));
            Relocation { group, from, to, why }
        }))
    }

    /// The lower it is, the more the group's policy wants the leader in this member's zone.
    pub fn leader_zone_rank(&self, group: &RaftGroupMetadata, member: MemberId) -> usize {
        zone_rank(self.leader_zones(group), &self.members, member)
    }

    fn leads(&self, member: MemberId) -> u64 {
        self.loads.get(&member).map_or(0, |load| load.leaders)
    }

    /// The first group whose leader could move to a zone that its policy prefers.
    fn next_in_wrong_zone(&self, may_lead: &dyn Fn(RaftGroupId, MemberId) -> bool) -> Option<Relocation> {
        self.groups.iter().find_map(|(id, group)| {
            // Checked first because there can be ten thousand groups, and few of them have leader zones.
            let zones = Some(self.leader_zones(group)).filter(|zones| !zones.is_empty())?;
            let rank = |member: MemberId| zone_rank(zones, &self.members, member);
            let from = group.target.preferred_leader;
            let voters = group.target.voters.iter().map(|voter| voter.member);
            let better = voters.filter(|to| rank(*to) < rank(from) && may_lead(*id, *to));
            let to = better.min_by_key(|to| (rank(*to), self.leads(*to), *to))?;
            self.movable(group).ok()?;
            let why = "is in a zone that a policy wants its leader in".to_owned();
            Some(Relocation { group: *id, from, to, why })
        })
    }

    /// The first partition with a voter that leads clearly fewer partitions of the topic than its leader does.
    fn next_leader_move_of_topic(
        &self,
        topics: &TopicSpread,
        may_lead: &dyn Fn(RaftGroupId, MemberId) -> bool,
    ) -> Option<Relocation> {
        topics.partitions().find_map(|id| {
            let group = self.groups.get(&id)?;
            let (from, rank) = (group.target.preferred_leader, |member| self.leader_zone_rank(group, member));
            let voters = group.target.voters.iter().map(|voter| voter.member);
            let better = voters.filter(|to| topics.of_leaders(id, from, *to) == Spread::Better);
            let to =
                better.filter(|to| rank(*to) <= rank(from) && may_lead(id, *to)).min_by_key(|to| self.leads(*to))?;
            self.movable(group).ok()?;
            Some(Relocation { group: id, from, to, why: "leads fewer partitions of the topic".to_owned() })
        })
    }

    /// True if the zone of `to` is at least as preferred for the leader as that of `from`.
    fn is_zone_as_preferred(&self, constraints: &PlacementConstraints, from: MemberId, to: MemberId) -> bool {
        constraints.zone_rank(&self.members, to) <= constraints.zone_rank(&self.members, from)
    }

    /// Makes the voter `to` the preferred leader of a group instead of `from`. Refused if `from` is no longer the
    /// preferred leader.
    pub(in crate::meta) fn move_preferred_leader(
        &mut self,
        id: RaftGroupId,
        from: MemberId,
        to: MemberId,
        constraints: &PlacementConstraints,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let leads = |group: &&RaftGroupMetadata| group.target.preferred_leader == from;
        let Some(group) =
            self.groups.get(&id).filter(leads).filter(|_| self.is_zone_as_preferred(constraints, from, to))
        else {
            let text = format!("group {id} is not to be led by member {to} in the place of member {from}");
            return Err(Refusal { code: 406, text });
        };
        let chosen = ChosenMembers { leader: to, ..ChosenMembers::of(&group.target) };
        self.set_target(id, chosen, changes)?;
        Ok(MetaReply::Done)
    }
}
