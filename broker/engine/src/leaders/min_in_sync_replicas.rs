//! The Raft leader's part in enforcing `min-in-sync-replicas`: tracks how many replicas have stored a publish, when a
//! majority is not enough to confirm it.
//!
//! A confirm tells how many voters have the confirmed commands on disk. If they are too few, the leader repeats the
//! confirm when further disks have the commands ([`Leaders::release_copied`]).
//!
//! The gateway decides when there are enough copies. It requires the number of copies that was set at the time of the
//! publish, or the present number if that is lower. The gateway has fresh metadata, so a leader with old metadata can
//! delay a confirm, but never weaken it.
//!
//! If too few of a group's voters answer the leader, it tells every member, and gateways refuse publishes at once. A
//! gateway counts the voters itself if it cannot rely on a leader (`clients/commands/min_in_sync_replicas.rs`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_machines::ids::{BootId, MemberId, RaftGroupId};
use holdfast_machines::invariant;
use holdfast_machines::queue::QueueEffect;
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::network::Network;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::replicas::Replicas;
use crate::cluster::replicas::known_leaders::KnownLeaders;
use crate::cx::Cx;
use crate::leaders::Leaders;

/// While too few voters are in sync, the leader repeats its report at this interval.
const BROADCAST_EVERY: Duration = Duration::from_secs(1);
/// The most confirms that a leader keeps for one gateway until more disks have their entries. Once it keeps this many,
/// each further confirm replaces the last one.
const KEPT_PER_HOME: usize = 256;

/// Confirms that were sent while too few disks had their entries. For each gateway: the index of the entry, and the
/// number of the command.
#[derive(Debug, Default)]
struct UnderReplicatedConfirms(BTreeMap<BootId, VecDeque<(u64, u64)>>);

impl UnderReplicatedConfirms {
    fn add(&mut self, boot: BootId, index: u64, seq: u64) {
        let confirms = self.0.entry(boot).or_default();
        if confirms.back().is_some_and(|(last, _)| *last >= index) {
            return; // The gateway asked again. The confirm that is already kept covers this one.
        }
        if confirms.len() >= KEPT_PER_HOME {
            confirms.pop_back();
        }
        confirms.push_back((index, seq));
    }

    /// Removes the confirms up to `index`, and returns the last one of each gateway.
    fn take_up_to(&mut self, index: u64) -> Vec<(BootId, u64, u64)> {
        let mut taken = Vec::new();
        self.0.retain(|boot, confirms| {
            let mut last = None;
            while confirms.front().is_some_and(|(at, _)| *at <= index) {
                last = confirms.pop_front();
            }
            taken.extend(last.map(|(at, seq)| (*boot, at, seq)));
            !confirms.is_empty()
        });
        taken
    }
}

/// The copies of entries in the groups that this member leads.
#[derive(Default)]
pub(crate) struct InSyncTracker {
    short: BTreeMap<RaftGroupId, UnderReplicatedConfirms>,
    /// Groups whose queues require more copies than a majority. The value is the last reported number of voters in
    /// sync, or `None` while there are enough.
    watched: BTreeMap<RaftGroupId, Option<u32>>,
    /// Whether to count the voters in sync again, even those of idle groups.
    pub(crate) recheck: bool,
    next_broadcast: Instant,
}

impl InSyncTracker {
    /// Called when the group's leader or term has changed.
    pub(crate) fn stop_leading(&mut self, group: RaftGroupId) {
        self.short.remove(&group);
        self.watched.remove(&group);
    }
}

fn broadcast_in_sync(
    group: RaftGroupId,
    replicas: &Replicas,
    leaders: &KnownLeaders,
    network: &mut Network,
    cx: &mut Cx,
) {
    for member in network.peers.iter().map(|(member, _)| member).collect::<Vec<_>>() {
        send_in_sync_to(member, group, replicas, leaders, network, cx);
    }
    let me = network.me();
    send_in_sync_to(me, group, replicas, leaders, network, cx);
}

fn send_in_sync_to(
    to: MemberId,
    group: RaftGroupId,
    replicas: &Replicas,
    leaders: &KnownLeaders,
    network: &mut Network,
    cx: &mut Cx,
) {
    let Some(term) = leaders.own_term(group) else { return };
    let replicas = replicas.hosts().map_or(0, |host| host.voters_in_sync(group));
    let replicas = u32::try_from(replicas).unwrap_or(u32::MAX);
    network.send_or_take(to, PeerMessage::InSync { group, term, replicas }, cx);
}

impl Leaders {
    /// Returns how many disks have the entry whose confirm is about to be sent. If they are too few, the confirm is
    /// repeated later.
    pub(crate) fn count_copies(
        &mut self,
        group: RaftGroupId,
        index: u64,
        effect: &QueueEffect,
        cluster: &Cluster,
    ) -> u8 {
        let QueueEffect::Confirm { boot, seq } = effect else { return 0 };
        if group == cluster.local.transient_group() {
            return 0; // Transient queues require no copies.
        }
        let copies = cluster.replicas.hosts().map_or(0, |host| host.copies(group, index));
        let wanted = cluster.metadata().map_or(0, |meta| meta.group_copies_to_confirm(group));
        if copies < wanted as usize {
            self.copies.short.entry(group).or_default().add(*boot, index, *seq);
        }
        u8::try_from(copies).unwrap_or(u8::MAX)
    }

    /// Repeats the confirms whose entries have reached enough disks. Returns true if there were any. This member must
    /// prove that it still leads, because a replaced leader may count a member that is no longer a voter.
    pub(crate) fn release_copied(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        if self.copies.short.is_empty() || cluster.effect_barrier.is_closed(cx.now) {
            return false;
        }
        let mut any = false;
        for group in self.copies.short.keys().copied().collect::<Vec<_>>() {
            let Some(host) = cluster.replicas.hosts() else { return any };
            let wanted = cluster.metadata().map_or(0, |meta| meta.group_copies_to_confirm(group)).max(1);
            let reached = host.durable_on(group, wanted as usize);
            let ready = |confirms: &VecDeque<(u64, u64)>| confirms.front().is_some_and(|(at, _)| *at <= reached);
            let Some(short) = self.copies.short.get_mut(&group) else { continue };
            if !short.0.values().any(ready) || !host.may_emit(group, cx.now) {
                continue;
            }
            let taken = short.take_up_to(reached);
            invariant!(!taken.is_empty(), "a confirm whose entry has enough copies is repeated");
            if short.0.is_empty() {
                self.copies.short.remove(&group);
            }
            for (boot, index, seq) in taken {
                self.route_effect(group, index, QueueEffect::Confirm { boot, seq }, cluster, cx);
                any = true;
            }
        }
        any
    }

    /// Must be called when the group's voters, or the requirements of its queues, may have changed.
    pub(crate) fn watch_copies(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        if !cluster.leaders.leads(group) {
            return;
        }
        let wanted = cluster.metadata().map_or(0, |meta| meta.group_min_in_sync_replicas(group));
        let voters = cluster.metadata().and_then(|meta| meta.group(group)).map_or(0, |info| info.voters.len());
        if wanted as usize > voters / 2 + 1 {
            self.copies.watched.entry(group).or_insert(None);
            self.copies.recheck = true;
        } else if self.copies.watched.remove(&group).flatten().is_some() {
            broadcast_in_sync(group, &cluster.replicas, &cluster.leaders, &mut cluster.network, cx);
        }
    }

    pub(crate) fn watch_all_copies(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        for group in cluster.leaders.led_here().collect::<Vec<_>>() {
            self.watch_copies(group, cluster, cx);
        }
    }

    /// Tells all members which groups led here have just lost or regained enough voters in sync.
    pub(crate) fn tick_copies(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(host) = cluster.replicas.hosts().filter(|_| !self.copies.watched.is_empty()) else { return };
        let awake: BTreeSet<RaftGroupId> = host.awake_groups().collect();
        let repeats = cx.now >= self.copies.next_broadcast;
        if repeats {
            self.copies.next_broadcast = cx.now + BROADCAST_EVERY;
        }
        let all = std::mem::take(&mut self.copies.recheck);
        let mut updates = Vec::new();
        for (group, told) in &mut self.copies.watched {
            if repeats && told.is_some() {
                updates.push(*group);
            }
            if !all && !awake.contains(group) {
                continue;
            }
            let in_sync = u32::try_from(host.voters_in_sync(*group)).unwrap_or(u32::MAX);
            let wanted = cluster.leaders.own_term(*group).and(host.machine(RaftGroupId::META)).and_then(|it| it.meta());
            let wanted = wanted.map_or(0, |meta| meta.group_min_in_sync_replicas(*group));
            let now = (in_sync < wanted).then_some(in_sync);
            if *told != now {
                *told = now;
                updates.push(*group);
            }
        }
        updates.dedup();
        for group in updates {
            broadcast_in_sync(group, &cluster.replicas, &cluster.leaders, &mut cluster.network, cx);
        }
    }

    /// Tells a newly linked member which groups led here have too few voters in sync.
    pub(crate) fn send_all_in_sync_to(&self, member: MemberId, cluster: &mut Cluster, cx: &mut Cx) {
        let lacking = self.copies.watched.iter().filter(|(_, told)| told.is_some());
        for group in lacking.map(|(group, _)| *group).collect::<Vec<_>>() {
            send_in_sync_to(member, group, &cluster.replicas, &cluster.leaders, &mut cluster.network, cx);
        }
    }

    /// Makes the next tick count the voters in sync of all watched groups, even of idle ones.
    pub(crate) fn recheck_copies(&mut self) {
        self.copies.recheck = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn confirms_waiting_for_copies_are_merged_per_gateway() {
        let (one, other) = (BootId(1), BootId(2));
        let mut short = UnderReplicatedConfirms::default();
        for index in 1..=1_000 {
            short.add(one, index, index * 10);
        }
        short.add(other, 7, 1);
        short.add(other, 7, 1);
        assert_eq!(short.take_up_to(200), [(one, 200, 2_000), (other, 7, 1)]);
        assert_eq!(short.take_up_to(999), [(one, 255, 2_550)]);
        assert_eq!(short.take_up_to(1_000), [(one, 1_000, 10_000)], "the last is never given up");
        assert!(short.0.is_empty());
    }
}
