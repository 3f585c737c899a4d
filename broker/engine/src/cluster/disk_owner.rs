//! Admits everything that this member sends to the cluster's disks, by the table of [`SpaceUse`].
//!
//! Each source asks [`Disks`] before its command gets a number in a sequence, and keeps the work while there is no room.
//! The command is charged when it enters the sequence or the log, so no source can leave that out. Reports on free space
//! are a little old, and other members write too. Each member therefore uses only a share of the spare space in one
//! period.
//!
//! See docs/internals/decisions.md, "A full disk".

use std::collections::BTreeMap;

use holdfast_journal::{Space, SpaceUse};
use holdfast_machines::codec::Codec;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{MetaCommand, Refusal, Volume};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{DiskEffect, Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::peer_protocol::volume_report::SpaceReport;

/// A change of the free space is reported with the next heartbeat.
const PERIOD: Duration = Duration::from_millis(200);
/// Garbage collection needs longer than a report to catch up with what is written during an alarm.
const PERIOD_DURING_ALARM: Duration = Duration::from_secs(1);
/// An unchanged report is repeated, for members that have started or missed it.
const REPEAT_REPORT_EVERY: Duration = Duration::from_secs(1);
/// The spare space is divided into at most this many shares, however large the cluster is.
const MAX_SHARES: usize = 8;
/// [`SpaceUse::SlowMove`] gets this part of a share.
const SLOW_PART: u64 = 4;
/// For the queues that are declared during a period.
const NEW_QUEUES: u64 = 64;

/// Stands for a disk whose alarm is known, but not its free space. It gets no new messages until it has reported.
const UNREPORTED: Space = Space {
    total_bytes: u64::MAX,
    free_bytes: 0,
    limit_bytes: 0,
    reserve_bytes: 0,
    full_reserve_bytes: 0,
    unwritten_bytes: 0,
    low: true,
};

/// Whether work may be sent to a disk, from the best answer to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Room {
    Now,
    /// It fits, but this member has used its share of the period.
    NextPeriod,
    /// It fits only once space is freed or added.
    Lacking,
}

/// The bytes that some work would write to each member's disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskDemand(BTreeMap<MemberId, u64>);

impl DiskDemand {
    /// Adds bytes for each replica of a group. Transient queues have none.
    pub(crate) fn add(&mut self, group: RaftGroupId, bytes: u64, cluster: &Cluster) {
        members_of(group, cluster).for_each(|member| *self.0.entry(member).or_default() += bytes);
    }

    pub(crate) fn of(group: RaftGroupId, bytes: u64, cluster: &Cluster) -> Self {
        Self(members_of(group, cluster).map(|member| (member, bytes)).collect())
    }

    /// Estimates the demand of `all` items from that of the first `seen`.
    pub(crate) fn extrapolate(&mut self, seen: u64, all: u64) {
        let scaled = |bytes: u64| u128::from(bytes) * u128::from(all) / u128::from(seen.max(1));
        self.0.values_mut().for_each(|bytes| *bytes = u64::try_from(scaled(*bytes)).unwrap_or(u64::MAX));
    }
}

pub(crate) fn members_of(group: RaftGroupId, cluster: &Cluster) -> impl Iterator<Item = MemberId> {
    let info = cluster.metadata().and_then(|meta| meta.group(group));
    let members = info.into_iter().flat_map(|info| info.replicas()).map(|replica| replica.member);
    #[cfg(feature = "mutants")]
    let members = members.filter(move |member| {
        holdfast_machines::planted_bug!(FullFollowerIgnored => return info.is_some_and(|info| info.target.preferred_leader == *member));
        true
    });
    members
}

/// A live member's disk, and what this member has sent to it.
#[derive(Debug, Default)]
struct Account {
    space: Space,
    period_ends: Instant,
    /// What was under way when the period began, and what was sent since.
    used_bytes: u64,
    /// What this member has accepted as a leader in the period, during an alarm.
    accepted_bytes: u64,
}

impl Account {
    /// What a last resort may still take; `None` if the disk is not known to be short of space.
    fn last_bytes(&self, by: SpaceUse) -> Option<u64> {
        (self.space.low && self.space != UNREPORTED).then(|| self.space.spare_bytes(by))
    }
}

#[derive(Debug)]
pub(crate) struct DiskOwner {
    reports: BTreeMap<MemberId, Space>,
    accounts: BTreeMap<MemberId, Account>,
    /// This much fits on every disk in the present period. Until it is used up, nobody needs to know where work goes.
    plenty_bytes: u64,
    /// What was taken of that. It counts for every disk.
    unattributed_bytes: u64,
    /// The most queues to which a message can be routed.
    max_copies: u64,
    period_ends: Instant,
    /// Counts the occasions on which a [`Room`] may have improved.
    revision: u64,
    has_alarm: bool,
    sent_report: Option<(Space, Instant)>,
}

impl Default for DiskOwner {
    fn default() -> Self {
        Self {
            reports: BTreeMap::new(),
            accounts: BTreeMap::new(),
            plenty_bytes: u64::MAX,
            unattributed_bytes: 0,
            max_copies: NEW_QUEUES,
            period_ends: Instant::default(),
            revision: 0,
            has_alarm: false,
            sent_report: None,
        }
    }
}

impl DiskOwner {
    pub(crate) fn heard(&mut self, from: MemberId, report: SpaceReport) {
        self.reports.insert(from, report.into());
    }

    /// Whether this much may be sent to any group. It is the only check while all disks have much space.
    #[inline]
    pub(crate) fn has_plenty_for(&self, bytes: u64) -> bool {
        bytes <= self.plenty_bytes
    }

    /// The same for messages that are not routed yet.
    #[inline]
    pub(crate) fn has_plenty_for_all_queues(&self, bytes: u64) -> bool {
        self.has_plenty_for(bytes.saturating_mul(self.max_copies))
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// `None` if the member is down, or has not reported yet.
    pub(crate) fn space_of(&self, member: MemberId) -> Option<Space> {
        self.accounts.get(&member).map(|account| account.space)
    }
}

/// Charges a command to the disks of its group.
#[inline]
pub(crate) fn charge(group: RaftGroupId, effect: DiskEffect, cluster: &mut Cluster) {
    let (bytes, owner) = (effect.bytes(), &mut cluster.disk_owner);
    if owner.has_plenty_for(bytes) {
        owner.plenty_bytes -= bytes;
        owner.unattributed_bytes += bytes;
        return;
    }
    owner.plenty_bytes = 0;
    for member in Vec::from_iter(members_of(group, cluster)) {
        cluster.disk_owner.accounts.entry(member).and_modify(|account| account.used_bytes += bytes);
    }
}

/// Charges content that a group's leader has got from a gateway, unless it would leave no space for acknowledgements.
/// Gateways stop much earlier, but a disk can fill while their commands are under way.
///
/// The leader drops a batch that is not accepted, and its gateway sends it again.
pub(crate) fn accept_entry(group: RaftGroupId, content_bytes: impl FnOnce() -> u64, cluster: &mut Cluster) -> bool {
    if !cluster.disk_owner.has_alarm {
        return true;
    }
    let (members, bytes) = (Vec::from_iter(members_of(group, cluster)), content_bytes());
    let accounts = &mut cluster.disk_owner.accounts;
    // Other leaders write to the same disks.
    let fits = |it: &Account| it.last_bytes(SpaceUse::Entry).is_none_or(|last| it.accepted_bytes + bytes <= last / 2);
    let is_accepted = bytes == 0 || members.iter().filter_map(|member| accounts.get(member)).all(fits);
    for member in members.into_iter().filter(|_| is_accepted) {
        accounts.entry(member).and_modify(|account| account.accepted_bytes += bytes);
    }
    is_accepted
}

/// The present state of a member's disk, as far as this member knows it.
fn reported_space(member: MemberId, cluster: &Cluster) -> Option<Space> {
    let reported = match member == cluster.me() {
        true => cluster.alarms.space(),
        false => cluster.disk_owner.reports.get(&member).copied().or(cluster.volumes.of(member).map(estimated_space)),
    };
    let has_alarm = cluster.reports_volumes() && cluster.alarms.full_disks().any(|full| full == member);
    match reported.filter(|space| space.total_bytes > 0) {
        Some(space) if space.low || !has_alarm => Some(space),
        // A report from before the alarm shows too much space.
        _ => has_alarm.then_some(UNREPORTED),
    }
}

/// For a cluster without [`MachineVersion::SPACE_REPORTS`]. A journal has about one segment left to write to.
fn estimated_space(volume: Volume) -> Space {
    let Volume { total_bytes, free_bytes, limit_bytes, has_alarm: low, .. } = volume;
    Space { total_bytes, free_bytes, limit_bytes, unwritten_bytes: limit_bytes / 4, low, ..Space::default() }
}

/// Follows the reports, and begins new periods. `under_way` has the bytes of commands that each group has not confirmed.
pub(crate) fn tick(under_way: impl Iterator<Item = (RaftGroupId, u64)>, cluster: &mut Cluster, now: Instant) {
    follow_reports(cluster);
    if now < cluster.disk_owner.period_ends {
        return;
    }
    let mut carried = DiskDemand::default();
    under_way.filter(|(_, bytes)| *bytes > 0).for_each(|(group, bytes)| carried.add(group, bytes, cluster));
    let (shares, queues) = (share_count(cluster), cluster.metadata().map_or(0, |meta| meta.queue_count()));
    let owner = &mut cluster.disk_owner;
    for (member, account) in &mut owner.accounts {
        if now >= account.period_ends || !account.space.low {
            (account.used_bytes, account.accepted_bytes) = (carried.0.get(member).copied().unwrap_or(0), 0);
            account.period_ends = now + PERIOD_DURING_ALARM;
        }
    }
    let unused = |it: &Account| (it.space.spare_bytes(SpaceUse::Message) / shares).saturating_sub(it.used_bytes);
    // The other half is for work that does not reach the fullest disk, or its publishers would get nothing.
    let plenty_bytes = owner.accounts.values().map(|account| unused(account) / 2).min().unwrap_or(u64::MAX);
    (owner.plenty_bytes, owner.unattributed_bytes) = (if owner.has_alarm { 0 } else { plenty_bytes }, 0);
    (owner.period_ends, owner.max_copies) = (now + PERIOD, queues as u64 + NEW_QUEUES);
    owner.revision += 1;
}

/// Called when a disk or an alarm may have changed.
pub(crate) fn follow_reports(cluster: &mut Cluster) {
    let peers = cluster.network.peers.iter().filter(|(_, peer)| !peer.suspected).map(|(member, _)| member);
    let live = peers.chain([cluster.me()]);
    let spaces: BTreeMap<MemberId, Space> = live.filter_map(|it| Some((it, reported_space(it, cluster)?))).collect();
    let owner = &mut cluster.disk_owner;
    owner.reports.retain(|member, _| spaces.contains_key(member));
    owner.accounts.retain(|member, _| spaces.contains_key(member));
    for (member, space) in spaces {
        let account = owner.accounts.entry(member).or_default();
        if account.space.low != space.low || account.space.total_bytes != space.total_bytes {
            // The next tick begins a period.
            (owner.plenty_bytes, owner.period_ends, account.period_ends) = Default::default();
        }
        account.space = space;
    }
    owner.has_alarm = owner.accounts.values().any(|account| account.space.low);
}

/// This member's next report, if one is due. It leaves with the heartbeats.
pub(super) fn next_space_report(cluster: &mut Cluster, now: Instant) -> Option<PeerMessage> {
    let is_understood = cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::SPACE_REPORTS);
    let space = cluster.alarms.space().filter(|_| is_understood)?;
    let sent = &mut cluster.disk_owner.sent_report;
    if sent.is_some_and(|(before, at)| before == space && now.since(at) < REPEAT_REPORT_EVERY) {
        return None;
    }
    *sent = Some((space, now));
    Some(PeerMessage::Space(Box::new(space.into())))
}

/// Each member gets a share, and one more stays free.
fn share_count(cluster: &Cluster) -> u64 {
    (cluster.disk_owner.accounts.len().max(1) + 1).min(MAX_SHARES) as u64
}

/// The disks of the cluster, for a source of work that asks for room.
#[derive(Clone, Copy)]
pub(crate) struct Disks<'a>(pub(crate) &'a Cluster);

impl Disks<'_> {
    /// How much of this spare space one member may take in a period.
    pub(crate) fn share_of(self, spare_bytes: u64) -> u64 {
        spare_bytes.div_ceil(share_count(self.0))
    }

    /// The room on one disk. `during_alarm` counts if that disk has an alarm, and [`SpaceUse::Message`] otherwise.
    /// `held_bytes` count as used already. The last work of a period may exceed the share.
    pub(crate) fn room_on(self, member: MemberId, bytes: u64, during_alarm: SpaceUse, held_bytes: u64) -> Room {
        let owner = &self.0.disk_owner;
        let Some(Account { space, used_bytes, .. }) = owner.accounts.get(&member) else { return Room::Now };
        let (by, held_bytes) = if space.low { (during_alarm, held_bytes) } else { (SpaceUse::Message, 0) };
        let (spare_bytes, used_bytes) = (space.spare_bytes(by), used_bytes + owner.unattributed_bytes + held_bytes);
        let share = self.share_of(spare_bytes);
        let share = if by == SpaceUse::SlowMove { share.div_ceil(SLOW_PART) } else { share };
        if used_bytes.saturating_add(bytes) > spare_bytes {
            Room::Lacking
        } else if used_bytes >= share {
            Room::NextPeriod
        } else {
            Room::Now
        }
    }

    /// The room on the worst of the disks.
    pub(crate) fn room_for(self, demand: &DiskDemand, during_alarm: SpaceUse) -> Room {
        let rooms = demand.0.iter().map(|(member, bytes)| self.room_on(*member, *bytes, during_alarm, 0));
        rooms.max().unwrap_or(Room::Now)
    }

    /// The same for work in one group.
    pub(crate) fn room_in(self, group: RaftGroupId, bytes: u64, during_alarm: SpaceUse) -> Room {
        match self.0.disk_owner.has_plenty_for(bytes) {
            true => Room::Now,
            false => self.room_for(&DiskDemand::of(group, bytes, self.0), during_alarm),
        }
    }

    /// Whether work for some disk would have to wait for the next period.
    pub(crate) fn is_any_share_used(self) -> bool {
        let owner = &self.0.disk_owner;
        let is_used = |member: &MemberId| self.room_on(*member, 1, SpaceUse::Message, 0) == Room::NextPeriod;
        !owner.has_plenty_for(1) && owner.accounts.keys().any(is_used)
    }

    /// Refuses a command that creates a broker object without room. Every member stores it, but a minority of full disks
    /// must not stop the clients of the others.
    pub(crate) fn refusal_of(self, command: &MetaCommand) -> Option<Refusal> {
        let DiskOwner { accounts, has_alarm, .. } = &self.0.disk_owner;
        if !has_alarm || command.disk_effect() != DiskEffect::Defines {
            return None;
        }
        let (meta, is_small) = (self.0.metadata()?, command.to_bytes().len() <= DiskEffect::SMALL_BYTES);
        // The client of a session must get in, since it can empty its queue.
        if is_small && matches!(command, MetaCommand::Mqtt { id, .. } if meta.is_mqtt_session_kept(id)) {
            return None;
        }
        let by = if is_small { SpaceUse::Definition } else { SpaceUse::Message };
        let full_disks = accounts.values().filter(|account| account.last_bytes(by) == Some(0)).count();
        let is_refused = 2 * full_disks > accounts.len() && meta.repeated_declaration(command).is_none();
        let text = "the disks are full, so nothing new can be declared: consume, purge or delete queues, or add space";
        is_refused.then(|| Refusal { code: 406, text: text.to_owned() })
    }
}
