//! Transfers this member's Raft leaderships to other members while this member is slow, or has no lease of the
//! metadata although others have one.
//!
//! This does not need the rebalancing coordinator on the metadata leader, which may be slow itself.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::planted_bug;
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::placement::Placer;

/// A slow member can still win an election, or get a new queue.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The transfers that are under way at a time.
const AT_ONCE: usize = 64;
/// A group accepts no entries during a transfer, so one that has failed is not repeated at once.
const AGAIN_AFTER: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct LeadershipShedding {
    waiting: VecDeque<RaftGroupId>,
    /// When each transfer began.
    in_flight: BTreeMap<RaftGroupId, Instant>,
    next_look: Instant,
}

impl Placer {
    pub(crate) fn tick_shedding(&mut self, cluster: &mut Cluster, cx: &Cx) {
        if cluster.peer_leases.holders().next().is_some() {
            return self.shedding.hand_over_next(voters_with_lease, cluster, cx);
        }
        planted_bug!(SlowLeaderStays => return);
        self.clear_slow_member_backoffs(cluster);
        match cluster.speed_status_of(cluster.me()).finding() {
            Some(_) => self.shedding.hand_over_next(transfer_candidates, cluster, cx),
            None => self.shedding = LeadershipShedding::default(),
        }
    }
}

impl LeadershipShedding {
    fn hand_over_next(&mut self, heirs_of: fn(RaftGroupId, &Cluster) -> Vec<MemberId>, cluster: &mut Cluster, cx: &Cx) {
        self.in_flight.retain(|group, since| cluster.leaders.leads(*group) && cx.now.since(*since) < AGAIN_AFTER);
        if self.waiting.is_empty() && cx.now >= self.next_look {
            (self.waiting, self.next_look) = (by_urgency(cluster).into(), cx.now + LOOK_EVERY);
        }
        for _ in self.in_flight.len()..AT_ONCE {
            let Some(group) = self.waiting.pop_front() else { return };
            if self.in_flight.contains_key(&group) {
                continue;
            }
            let heirs = heirs_of(group, cluster);
            if cluster.replicas.hosts_mut().is_some_and(|hosts| hosts.host_mut(group).hand_over_to(group, &heirs)) {
                self.in_flight.insert(group, cx.now);
            }
        }
    }
}

/// The groups led here: the metadata, then those that are in use, then the idle ones.
fn by_urgency(cluster: &Cluster) -> Vec<RaftGroupId> {
    let awake: BTreeSet<RaftGroupId> = cluster.replicas.hosts().iter().flat_map(|hosts| hosts.awake_groups()).collect();
    let mut groups: Vec<RaftGroupId> = cluster.leaders.led_here().collect();
    groups.sort_by_cached_key(|group| (*group != RaftGroupId::META, !awake.contains(group)));
    groups
}

/// The voters that can follow the policies of a group's queues, the best first. This member's metadata may be stale, so
/// the voters are those that the group itself knows.
fn voters_with_lease(group: RaftGroupId, cluster: &Cluster) -> Vec<MemberId> {
    let Some(hosts) = cluster.replicas.hosts().filter(|_| group != RaftGroupId::META) else { return Vec::new() };
    let voters = hosts.voter_sets(group).concat();
    let stays = |member: &MemberId| cluster.network.peers.get(*member).is_some_and(|peer| !peer.draining);
    let mut heirs: Vec<MemberId> =
        cluster.peer_leases.holders().filter(|it| voters.contains(it)).filter(stays).collect();
    let first = group.0 as usize % heirs.len().max(1);
    heirs.rotate_left(first);
    heirs.sort_by_key(|it| cluster.speed_status_of(*it).rank());
    heirs
}

/// The members that would lead the group better than this one, the best first. Voters outside the target are left out,
/// since they would hand the group back.
fn transfer_candidates(group: RaftGroupId, cluster: &Cluster) -> Vec<MemberId> {
    let Some(meta) = cluster.metadata() else { return Vec::new() };
    let Some(info) = meta.group(group) else { return Vec::new() };
    let rank = |member: MemberId| cluster.speed_status_of(member).rank();
    let is_up = |member| cluster.network.peers.get(member).is_some_and(|peer| peer.ready && !peer.draining);
    let voters = info.target.voters.iter().map(|voter| voter.member).filter(|it| !cluster.peer_leases.is_lacking(*it));
    let mut heirs: Vec<MemberId> = voters.filter(|it| is_up(*it) && rank(*it) < rank(cluster.me())).collect();
    // Equally good members take turns.
    let first = group.0 as usize % heirs.len().max(1);
    heirs.rotate_left(first);
    heirs.sort_by_key(|it| (rank(*it), *it != info.target.preferred_leader, meta.leader_zone_rank(info, *it)));
    heirs
}
