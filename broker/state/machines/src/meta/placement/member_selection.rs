//! Chooses the members that hold a Raft group's replicas. A pure function of the members, their loads and the placement
//! constraints.

use crate::ids::{MemberId, RaftGroupId, ReplicaId};
use crate::meta::record_types::{MemberInfo, MemberLifecycle, RaftGroupMetadata, Target};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// How much a member should hold, counted over all groups except group 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Number of replicas, both voters and learners.
    pub replicas: u64,
    /// Number of groups that the member should lead.
    pub leaders: u64,
}

/// The requirements for the placement of one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlacementConstraints {
    /// Number of voters. Fewer are chosen if there are fewer members.
    pub voters: usize,
    /// Number of learners in addition to the voters.
    pub learners: usize,
    /// The members that may be chosen; `None` = all.
    pub among: Option<BTreeSet<MemberId>>,
    /// Members that already hold a replica. They are preferred, even if they are down, unless others spread the group
    /// better over zones.
    pub keep: Vec<MemberId>,
    /// The member that should lead if it can be chosen.
    pub leader: Option<MemberId>,
    /// Zones where the leader should be, the preferred one first. They take precedence over `leader`.
    pub leader_zones: Vec<String>,
    /// Members that count as down although the metadata show them as running.
    pub silent: BTreeSet<MemberId>,
    /// Members that get a new replica only if no other spreads the group as well over zones.
    pub full: BTreeSet<MemberId>,
    /// For a new partition: what the members hold of its topic.
    pub siblings: BTreeMap<MemberId, Load>,
}

impl PlacementConstraints {
    /// Like the function [`zone_rank`], for the leader zones of this wish.
    pub(in crate::meta) fn zone_rank(&self, members: &BTreeMap<MemberId, MemberInfo>, member: MemberId) -> usize {
        zone_rank(&self.leader_zones, members, member)
    }
}

/// The rank of a member's zone in a list of preferred leader zones: 0 for the first one, and for every zone if the list
/// is empty.
pub(in crate::meta) fn zone_rank(
    zones: &[String],
    members: &BTreeMap<MemberId, MemberInfo>,
    member: MemberId,
) -> usize {
    let zone = members.get(&member).map(|member| &member.zone);
    zones.iter().position(|wanted| Some(wanted) == zone).unwrap_or(zones.len())
}

/// The chosen members, in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChosenMembers {
    pub voters: Vec<MemberId>,
    pub learners: Vec<MemberId>,
    pub leader: MemberId,
}

impl ChosenMembers {
    /// The members of an existing target, without the unsynchronised ones.
    pub(in crate::meta) fn of(target: &Target) -> ChosenMembers {
        let members = |replicas: &[ReplicaId]| {
            replicas.iter().map(|replica| replica.member).filter(|member| !target.waits(*member)).collect()
        };
        let (voters, learners) = (members(&target.voters), members(&target.learners));
        ChosenMembers { voters, learners, leader: target.preferred_leader }
    }
}

/// Counts the replicas and preferred leaders of each member according to the groups' targets, without group 0.
pub(in crate::meta) fn loads(groups: &BTreeMap<RaftGroupId, RaftGroupMetadata>) -> BTreeMap<MemberId, Load> {
    let mut loads = BTreeMap::new();
    for (_, group) in groups.iter().filter(|(id, _)| **id != RaftGroupId::META) {
        count(&mut loads, group);
    }
    loads
}

pub(in crate::meta) fn count(loads: &mut BTreeMap<MemberId, Load>, group: &RaftGroupMetadata) {
    for replica in group.target.replicas() {
        loads.entry(replica.member).or_default().replicas += 1;
    }
    loads.entry(group.target.preferred_leader).or_default().leaders += 1;
}

pub(in crate::meta) fn discount(loads: &mut BTreeMap<MemberId, Load>, group: &RaftGroupMetadata) {
    for replica in group.target.replicas() {
        if let Some(load) = loads.get_mut(&replica.member) {
            load.replicas = load.replicas.saturating_sub(1);
        }
    }
    if let Some(load) = loads.get_mut(&group.target.preferred_leader) {
        load.leaders = load.leaders.saturating_sub(1);
    }
}

/// Chooses members for a group; `None` if there are no candidates. Equal arguments always give the same result. Members
/// that are leaving or were replaced are never chosen.
///
/// The leader is chosen first: the wished one if it runs in the best leader zone, else another member there. If an
/// existing group without leader zones loses its leader, the voter that leads the fewest groups takes over.
///
/// The other members are chosen one by one. The criteria are, in this order:
/// - running, or already holding a replica;
/// - in the zone with the fewest members chosen so far;
/// - already holding a replica;
/// - not full;
/// - fewest partitions of the same topic;
/// - fewest replicas;
/// - lowest id.
///
/// Members that are down are chosen last but not left out. The group has all its replicas when they return.
pub fn place(
    members: &BTreeMap<MemberId, MemberInfo>,
    loads: &BTreeMap<MemberId, Load>,
    constraints: &PlacementConstraints,
) -> Option<ChosenMembers> {
    let allowed = |id: &MemberId| constraints.among.as_ref().is_none_or(|among| among.contains(id));
    let stays = |member: &MemberInfo| member.lifecycle == MemberLifecycle::Present;
    let free: Vec<MemberId> =
        members.iter().filter(|(id, member)| stays(member) && allowed(id)).map(|(id, _)| *id).collect();
    let kept = |id: &MemberId| constraints.keep.contains(id);
    let runs =
        |id: &MemberId| members.get(id).is_some_and(|member| member.boot.is_some()) && !constraints.silent.contains(id);
    let up = |id: &MemberId| kept(id) || runs(id);
    let load = |id: &MemberId| loads.get(id).copied().unwrap_or_default();
    let full = |id: &MemberId| constraints.full.contains(id) && !kept(id);
    let siblings = |id: &MemberId| constraints.siblings.get(id).copied().unwrap_or_default();
    let leads_least = |id: &MemberId| {
        let (of_topic, all) = (siblings(id), load(id));
        (Reverse(up(id)), full(id), of_topic.leaders, of_topic.replicas, all.leaders, all.replicas, *id)
    };

    let rank = |id: &MemberId| constraints.zone_rank(members, *id);
    let best = free.iter().filter(|id| up(id)).map(rank).min();
    let wished = constraints.leader.filter(|leader| free.contains(leader) && up(leader) && Some(rank(leader)) == best);
    let mut first = wished.filter(|leader| !full(leader));
    if first.is_none() && (!free.iter().any(kept) || !constraints.leader_zones.is_empty()) {
        let key = |id: &MemberId| (Reverse(up(id)), rank(id), Reverse(kept(id)), leads_least(id));
        first = Some(free.iter().copied().min_by_key(key)?);
    }
    let mut picks: Vec<MemberId> = first.into_iter().collect();
    while picks.len() < constraints.voters.max(1) + constraints.learners {
        let zone = |id: &MemberId| members.get(id).map(|member| member.zone.as_str());
        let crowd = |id: &MemberId| picks.iter().filter(|pick| zone(pick) == zone(id)).count();
        let candidates = free.iter().copied().filter(|id| !picks.contains(id));
        let rank = |id: &MemberId| {
            (Reverse(up(id)), crowd(id), Reverse(kept(id)), full(id), siblings(id).replicas, load(id).replicas, *id)
        };
        let Some(next) = candidates.min_by_key(rank) else { break };
        picks.push(next);
    }
    let mut learners = picks.split_off(constraints.voters.max(1).min(picks.len()));
    let leader = wished.filter(|leader| picks.contains(leader)).or(first);
    let leader = leader.or_else(|| picks.iter().copied().min_by_key(leads_least))?;
    picks.sort_unstable();
    learners.sort_unstable();
    Some(ChosenMembers { voters: picks, learners, leader })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::BootId;

    /// Members 1, 2, … in the given zones, one letter for each. All run except those in `down`.
    fn members(zones: &str, down: &[u64]) -> BTreeMap<MemberId, MemberInfo> {
        let member = |(index, zone): (usize, char)| {
            let id = index as u64 + 1;
            let boot = (!down.contains(&id)).then_some(BootId(id));
            (MemberId(id), MemberInfo { zone: zone.to_string(), boot, ..MemberInfo::default() })
        };
        zones.chars().enumerate().map(member).collect()
    }

    fn ids(numbers: &[u64]) -> Vec<MemberId> {
        numbers.iter().copied().map(MemberId).collect()
    }

    struct Case {
        what: &'static str,
        zones: &'static str,
        down: &'static [u64],
        wish: PlacementConstraints,
        voters: &'static [u64],
        learners: &'static [u64],
        leader: u64,
    }

    fn wish(voters: usize) -> PlacementConstraints {
        PlacementConstraints { voters, ..PlacementConstraints::default() }
    }

    fn keeping(voters: usize, keep: &[u64]) -> PlacementConstraints {
        PlacementConstraints { keep: ids(keep), ..wish(voters) }
    }

    #[rustfmt::skip]
    fn cases() -> Vec<Case> {
        let led = |leader: u64, constraints: PlacementConstraints| PlacementConstraints { leader: Some(MemberId(leader)), ..constraints };
        let among = |set: &[u64], constraints: PlacementConstraints| PlacementConstraints { among: Some(ids(set).into_iter().collect()), ..constraints };
        let learning = |learners: usize, constraints: PlacementConstraints| PlacementConstraints { learners, ..constraints };
        let in_zones = |zones: &str, constraints: PlacementConstraints| PlacementConstraints { leader_zones: zones.chars().map(String::from).collect(), ..constraints };
        vec![
            Case { what: "one in each zone", zones: "aabbcc", down: &[], wish: wish(3), voters: &[1, 3, 5], learners: &[], leader: 1 },
            Case { what: "the wished leader first", zones: "aabbcc", down: &[], wish: led(4, wish(3)), voters: &[1, 4, 5], learners: &[], leader: 4 },
            Case { what: "a wished leader that is down does not lead", zones: "abc", down: &[2], wish: led(2, wish(3)), voters: &[1, 2, 3], learners: &[], leader: 1 },
            Case { what: "all there are when there are too few", zones: "ab", down: &[], wish: wish(5), voters: &[1, 2], learners: &[], leader: 1 },
            Case { what: "what runs comes first", zones: "aabb", down: &[3], wish: wish(2), voters: &[1, 4], learners: &[], leader: 1 },
            Case { what: "what is silent comes last", zones: "aabb", down: &[], wish: PlacementConstraints { silent: [MemberId(3)].into(), ..wish(2) }, voters: &[1, 4], learners: &[], leader: 1 },
            Case { what: "what is down fills up", zones: "abc", down: &[3], wish: wish(3), voters: &[1, 2, 3], learners: &[], leader: 1 },
            Case { what: "what is in place stays", zones: "aabbcc", down: &[], wish: keeping(3, &[2, 4, 6]), voters: &[2, 4, 6], learners: &[], leader: 2 },
            Case { what: "what is in place stays although it is down", zones: "aabbcc", down: &[4], wish: keeping(3, &[2, 4, 6]), voters: &[2, 4, 6], learners: &[], leader: 2 },
            Case { what: "two in one zone are torn apart", zones: "aabc", down: &[], wish: keeping(3, &[1, 2, 3]), voters: &[1, 3, 4], learners: &[], leader: 1 },
            Case { what: "two in one zone stay where there is no other zone", zones: "aaa", down: &[], wish: keeping(2, &[2, 3]), voters: &[2, 3], learners: &[], leader: 2 },
            Case { what: "the leader is kept", zones: "abcd", down: &[], wish: led(3, keeping(2, &[2, 3, 4])), voters: &[2, 3], learners: &[], leader: 3 },
            Case { what: "a gap is filled in the empty zone", zones: "abcab", down: &[], wish: keeping(3, &[1, 2]), voters: &[1, 2, 3], learners: &[], leader: 1 },
            Case { what: "only those allowed", zones: "abcabc", down: &[], wish: among(&[4, 5, 6], wish(3)), voters: &[4, 5, 6], learners: &[], leader: 4 },
            Case { what: "the leader in the best zone that has a member", zones: "abc", down: &[], wish: in_zones("xc", wish(3)), voters: &[1, 2, 3], learners: &[], leader: 3 },
            Case { what: "the best zone outweighs the wished leader", zones: "abc", down: &[], wish: in_zones("b", led(1, wish(2))), voters: &[1, 2], learners: &[], leader: 2 },
            Case { what: "a wished leader in the best zone leads", zones: "abb", down: &[], wish: in_zones("b", led(3, wish(2))), voters: &[1, 3], learners: &[], leader: 3 },
            Case { what: "the next zone while the best one is away", zones: "abc", down: &[3], wish: in_zones("cb", led(1, wish(3))), voters: &[1, 2, 3], learners: &[], leader: 2 },
            Case { what: "a replica moves into the leader's zone", zones: "abc", down: &[], wish: in_zones("c", led(1, keeping(2, &[1, 2]))), voters: &[1, 3], learners: &[], leader: 3 },
            Case { what: "learners beside voters", zones: "abcab", down: &[], wish: learning(2, wish(3)), voters: &[1, 2, 3], learners: &[4, 5], leader: 1 },
        ]
    }

    /// Guards against this bug: a new queue could be placed on a member that had died less than ten seconds ago.
    #[test]
    fn new_replicas_are_placed_by_zones_and_running_members() {
        for case in cases() {
            let chosen = place(&members(case.zones, case.down), &BTreeMap::new(), &case.wish).expect(case.what);
            let (voters, learners) = (ids(case.voters), ids(case.learners));
            assert_eq!(chosen, ChosenMembers { voters, learners, leader: MemberId(case.leader) }, "{}", case.what);
        }
    }

    #[test]
    fn new_replicas_go_to_the_least_loaded_members() {
        let loaded = |replicas, leaders| Load { replicas, leaders };
        let loads = BTreeMap::from([
            (MemberId(1), loaded(9, 3)),
            (MemberId(2), loaded(2, 2)),
            (MemberId(3), loaded(1, 4)),
            (MemberId(4), loaded(5, 1)),
        ]);
        let chosen = place(&members("aaaa", &[]), &loads, &wish(3)).expect("a choice");
        assert_eq!((chosen.voters, chosen.leader), (ids(&[2, 3, 4]), MemberId(4)));
    }

    #[test]
    fn leaving_and_replaced_members_get_no_replicas() {
        let mut members = members("abcd", &[]);
        members.get_mut(&MemberId(1)).expect("a member").lifecycle = MemberLifecycle::Leaving;
        members.get_mut(&MemberId(2)).expect("a member").lifecycle = MemberLifecycle::Replaced { by: MemberId(4) };
        let chosen = place(&members, &BTreeMap::new(), &keeping(3, &[1, 2, 3])).expect("a choice");
        assert_eq!(chosen.voters, ids(&[3, 4]));
        let nobody = PlacementConstraints { among: Some(BTreeSet::from([MemberId(1)])), ..wish(1) };
        assert_eq!(place(&members, &BTreeMap::new(), &nobody), None);
    }
}
