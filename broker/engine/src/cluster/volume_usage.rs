//! Collects all members' reports on their disk usage and replica sizes, for decisions about where replicas fit.
//!
//! Every member keeps all reports, since it may lead a Raft group that moves, or be asked to remove a member.
//! `placement` acts on them.

use std::collections::BTreeMap;
use std::ops::Bound;

use holdfast_admin_types::MemberData;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{DiskUsage, SMALL_REPLICA_BYTES, Volume};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{AnyMachine, Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::peer_protocol::volume_report::VolumeReport;

const REPORT_EVERY: Duration = Duration::from_secs(1);
const PAGE_GROUPS: usize = 1000;
/// After this time without a report, all that a member has reported is stale.
const FRESH_FOR: Duration = Duration::from_secs(5);
/// A backlog lasts once it was there for a whole period of this length, and ever since.
const BACKLOG_PERIOD: Duration = Duration::from_secs(300);
/// A group's peak size is kept this long, which covers a daily burst.
const PEAK_KEPT_FOR: Duration = Duration::from_secs(2 * 24 * 3600);
/// A journal also holds the logs of empty queues, and an archive's backlog. So at most this many times a replica's
/// messages count as its overhead.
const MAX_OVERHEAD_TIMES: u64 = 3;

/// The reports of one member together.
#[derive(Default)]
struct MemberVolume {
    at: Instant,
    volume: Option<Volume>,
    sizes: BTreeMap<RaftGroupId, u64>,
    /// The sum of `sizes`.
    bytes: u64,
    live_bytes: u64,
    /// The pages up to this group have arrived without a gap.
    known_through: RaftGroupId,
    is_complete: bool,
    bytes_to_move: u64,
}

impl MemberVolume {
    /// A replica's part of what the journal keeps besides messages: headers, properties and logs.
    fn overhead_of(&self, group: RaftGroupId) -> Option<u64> {
        let size = *self.sizes.get(&group)?;
        let all = self.live_bytes.saturating_sub(self.bytes).min(self.bytes.saturating_mul(MAX_OVERHEAD_TIMES));
        u64::try_from(u128::from(all) * u128::from(size) / u128::from(self.bytes.max(1))).ok()
    }
}

/// A large group's smallest size in the present period, and in the one before.
struct LowMark {
    since: Instant,
    present: u64,
    previous: u64,
}

struct Peak {
    at: Instant,
    bytes: u64,
}

#[derive(Default)]
pub(crate) struct Volumes {
    members: BTreeMap<MemberId, MemberVolume>,
    low_marks: BTreeMap<RaftGroupId, LowMark>,
    peaks: BTreeMap<RaftGroupId, Peak>,
    next_report: Instant,
    next_page_after: RaftGroupId,
    /// Of this member's journal.
    pub(crate) reclaimable_bytes: u64,
    pub(crate) live_bytes: u64,
    /// What this member estimates while it is the coordinator.
    pub(crate) bytes_to_move: u64,
}

/// The groups in `map` that the report's page covers.
fn in_page<T>(map: &BTreeMap<RaftGroupId, T>, report: &VolumeReport) -> Vec<RaftGroupId> {
    let later = map.range((Bound::Excluded(report.after), Bound::Unbounded)).map(|(group, _)| *group);
    later.take_while(|group| report.through.is_none_or(|last| *group <= last)).collect()
}

impl Volumes {
    pub(crate) fn heard(&mut self, from: MemberId, report: &VolumeReport, now: Instant) {
        let known = self.members.entry(from).or_default();
        (known.at, known.volume, known.bytes_to_move) = (now, report.volume, report.bytes_to_move);
        known.live_bytes = report.live_bytes;
        for group in in_page(&known.sizes, report) {
            known.bytes -= known.sizes.remove(&group).unwrap_or(0);
        }
        for (group, bytes) in &report.sizes {
            known.bytes = known.bytes + bytes - known.sizes.insert(*group, *bytes).unwrap_or(0);
        }
        if report.after <= known.known_through {
            known.known_through = report.through.unwrap_or_default().max(known.known_through);
            known.is_complete |= report.through.is_none();
        }
    }

    /// `page` has the groups of this member's own report.
    fn mark_lows(&mut self, page: &[RaftGroupId], report: &VolumeReport, now: Instant) {
        let marked = in_page(&self.low_marks, report).into_iter();
        let mut before: BTreeMap<_, _> = marked.filter_map(|group| self.low_marks.remove_entry(&group)).collect();
        for group in page {
            let Some(size) = self.size_if_large(*group) else { continue };
            let mark = match before.remove(group) {
                Some(mark) if now.since(mark.since) < BACKLOG_PERIOD => {
                    LowMark { present: mark.present.min(size), ..mark }
                }
                ended => LowMark { since: now, present: size, previous: ended.map_or(0, |mark| mark.present) },
            };
            self.low_marks.insert(*group, mark);
        }
    }

    fn mark_peaks(&mut self, page: &[RaftGroupId], report: &VolumeReport, now: Instant) {
        let marked = in_page(&self.peaks, report).into_iter();
        let mut before: BTreeMap<_, _> = marked.filter_map(|group| self.peaks.remove_entry(&group)).collect();
        for group in page {
            let earlier = before.remove(group).filter(|peak| now.since(peak.at) < PEAK_KEPT_FOR);
            let present = self.size_if_large(*group).map(|bytes| Peak { at: now, bytes });
            if let Some(peak) = earlier.into_iter().chain(present).max_by_key(|peak| peak.bytes) {
                self.peaks.insert(*group, peak);
            }
        }
    }

    fn size_if_large(&self, group: RaftGroupId) -> Option<u64> {
        let size = self.members.values().filter_map(|known| known.sizes.get(&group)).max();
        size.copied().filter(|size| *size > SMALL_REPLICA_BYTES)
    }

    pub(crate) fn by_member(&self) -> BTreeMap<MemberId, Volume> {
        self.members.iter().filter_map(|(member, known)| Some((*member, known.volume?))).collect()
    }

    pub(crate) fn of(&self, member: MemberId) -> Option<Volume> {
        self.members.get(&member)?.volume
    }

    /// The size of the messages in a member's replica, by its last report.
    pub(crate) fn replica_bytes(&self, member: MemberId, group: RaftGroupId) -> u64 {
        self.members.get(&member).and_then(|known| known.sizes.get(&group)).copied().unwrap_or(0)
    }

    pub(crate) fn has_report_of(&self, member: MemberId) -> bool {
        self.members.contains_key(&member)
    }

    pub(crate) fn has_large_replicas(&self) -> bool {
        !self.low_marks.is_empty()
    }
}

impl Cluster {
    pub(crate) fn reports_volumes(&self) -> bool {
        self.metadata().is_some_and(|meta| meta.version() >= MachineVersion::PLACEMENT_BY_BYTES)
    }
}

/// The size of the messages in this member's replica of a group.
pub(crate) fn own_replica_bytes(group: RaftGroupId, cluster: &Cluster) -> u64 {
    let machine = cluster.replicas.hosts().and_then(|hosts| hosts.machine(group)).and_then(AnyMachine::queue);
    machine.map_or(0, |machine| machine.queues().filter_map(|(queue, _)| machine.stored_bytes(queue)).sum())
}

/// This member's next report, if it is due. It leaves with the heartbeats, so that it wakes no idle peer.
pub(super) fn next_volume_report(cluster: &mut Cluster, cx: &Cx) -> Option<PeerMessage> {
    if cx.now < cluster.volumes.next_report || !cluster.reports_volumes() {
        return None;
    }
    let after = cluster.volumes.next_page_after;
    let page: Vec<RaftGroupId> = cluster.metadata()?.groups_after(after).take(PAGE_GROUPS).collect();
    let volume = cluster.alarms.space().filter(|space| space.total_bytes > 0).map(|space| Volume {
        total_bytes: space.total_bytes,
        free_bytes: space.free_bytes,
        // Even on a full disk, the journal keeps about as much garbage as its reserve.
        reclaimable_bytes: cluster.volumes.reclaimable_bytes.saturating_sub(space.reserve_bytes),
        limit_bytes: space.limit_bytes,
        has_alarm: space.low,
    });
    let sizes = page.iter().map(|group| (*group, own_replica_bytes(*group, cluster)));
    let report = VolumeReport {
        volume,
        live_bytes: cluster.volumes.live_bytes,
        after,
        through: page.get(PAGE_GROUPS - 1).copied(),
        sizes: sizes.filter(|(_, bytes)| *bytes > 0).collect(),
        bytes_to_move: if cluster.leaders.leads(RaftGroupId::META) { cluster.volumes.bytes_to_move } else { 0 },
    };
    let (me, volumes) = (cluster.me(), &mut cluster.volumes);
    (volumes.next_report, volumes.next_page_after) = (cx.now + REPORT_EVERY, report.through.unwrap_or_default());
    volumes.members.retain(|_, known| cx.now.since(known.at) < FRESH_FOR);
    volumes.heard(me, &report, cx.now);
    volumes.mark_lows(&page, &report, cx.now);
    volumes.mark_peaks(&page, &report, cx.now);
    Some(PeerMessage::Volume(Box::new(report)))
}

/// Visits every replica that has messages, so it is not for each tick.
pub(crate) fn disk_usage(cluster: &Cluster) -> DiskUsage {
    let Some(meta) = cluster.metadata().filter(|_| cluster.reports_volumes()) else { return DiskUsage::default() };
    let Volumes { members, low_marks, peaks, .. } = &cluster.volumes;
    let mut usage = DiskUsage {
        volumes: cluster.volumes.by_member(),
        lasting: low_marks.iter().map(|(group, mark)| (*group, mark.present.min(mark.previous))).collect(),
        peaks: peaks.iter().map(|(group, peak)| (*group, peak.bytes)).collect(),
        reported: members.iter().filter(|(_, known)| known.is_complete).map(|(member, _)| *member).collect(),
        ..DiskUsage::default()
    };
    usage.awaited = &cluster.member_view().live_members() - &usage.reported;
    for (group, bytes) in members.values().flat_map(|known| &known.sizes) {
        let size = usage.sizes.entry(*group).or_default();
        *size = (*size).max(*bytes);
    }
    let mut arriving = BTreeMap::new();
    for (id, group) in usage.large_groups().filter_map(|id| Some((id, meta.group(id)?))) {
        for voter in group.voters.iter().filter(|voter| group.target.voters.contains(voter)) {
            let own = members.get(&voter.member).and_then(|known| known.sizes.get(&id)).copied().unwrap_or(0);
            // Smaller differences come from reports of different moments.
            if own < usage.size(id) / 2 {
                *arriving.entry(voter.member).or_default() += usage.size(id) - own;
            }
        }
    }
    let overhead = |id| Some((id, members.values().filter_map(|known| known.overhead_of(id)).min()?));
    let overheads = usage.large_groups().filter_map(overhead).collect();
    DiskUsage { overheads, arriving, ..usage }
}

pub(crate) fn data_by_member(cluster: &Cluster) -> Vec<MemberData> {
    let complete = cluster.volumes.members.iter().filter(|(_, known)| known.is_complete);
    let named = complete.filter_map(|(member, known)| {
        Some(MemberData { member: cluster.member_view().name_of(*member)?, replica_bytes: known.bytes })
    });
    named.collect()
}

/// As the coordinator has last reported it.
pub(crate) fn bytes_to_move(cluster: &Cluster) -> Option<u64> {
    Some(cluster.volumes.members.get(&cluster.leaders.leader_of(RaftGroupId::META)?)?.bytes_to_move)
}
