//! Broadcasts the backup archive's status from the metadata Raft leader to all members, itself included, and tracks
//! their acknowledgements.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_archive::{Head, Page};
use holdfast_machines::ids::{BootId, Incarnation, MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use super::pending_recovery_points::PendingCuts;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::peer_protocol::archive_shipping::FloorUpdate;
use crate::peer_protocol::archive_status::{BroadcastAck, StatusBroadcast};
use crate::stats::{ArchiveBackup, ArchiveStatus};

const EVERY: Duration = Duration::from_secs(1);
/// While the coordinator waits for a member's receipt.
const HURRIED_EVERY: Duration = Duration::from_millis(200);

/// What members must keep for the archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum LogRetention {
    /// As they were last told.
    #[default]
    Unknown,
    Nothing,
    /// What the head with this page lacks.
    After(u64),
}

/// The coordinator's state that goes into a status broadcast.
pub(super) struct BroadcastContents<'a> {
    pub(super) kept: LogRetention,
    pub(super) head: Option<&'a Head>,
    pub(super) cuts: &'a PendingCuts,
    pub(super) status: &'a ArchiveStatus,
    pub(super) backups: &'a [ArchiveBackup],
}

#[derive(Default)]
pub(super) struct StatusBroadcaster {
    number: u64,
    sent: Instant,
    /// The boot of each member that has got a whole status broadcast, and the number of that one.
    served: BTreeMap<MemberId, (BootId, u64)>,
    acks: BTreeMap<MemberId, BroadcastAck>,
    // What the last status broadcast said.
    kept: LogRetention,
    cuts: (u64, u64),
    has_asked: bool,
    backups: Vec<ArchiveBackup>,
    /// The groups of the pages that were stored since, and the last of these pages.
    shipped: (BTreeSet<(RaftGroupId, Incarnation)>, u64),
}

/// The members that answer, with their boots.
fn heard(cluster: &Cluster) -> impl Iterator<Item = (MemberId, BootId)> {
    let members = cluster.metadata().into_iter().flat_map(|meta| meta.members());
    members.filter_map(|(member, _)| match cluster.network.peers.get(member) {
        _ if member == cluster.me() => Some((member, cluster.local.boot())),
        peer => peer.filter(|peer| !peer.suspected).map(|peer| (member, peer.boot)),
    })
}

fn metadata_of(head: &Head) -> u64 {
    head.places.get(&RaftGroupId::META).map_or(0, |place| place.index)
}

impl StatusBroadcaster {
    /// Numbers go on from the last one that this member has got, since a term may have several feeds.
    pub(super) fn after(number: u64) -> Self {
        Self { number, ..Self::default() }
    }

    pub(super) fn handle_ack(&mut self, from: MemberId, ack: BroadcastAck) {
        let is_late = |last: &BroadcastAck| last.boot == ack.boot && last.number > ack.number;
        if self.acks.get(&from).is_some_and(is_late) {
            return;
        }
        if !ack.is_in_step && self.served.get(&from).is_some_and(|(_, whole)| *whole < ack.number) {
            self.served.remove(&from);
        }
        self.acks.insert(from, ack);
    }

    /// The members that answer, and whose present boots are known to write to `url`.
    pub(super) fn writers(&self, url: &str, cluster: &Cluster) -> BTreeSet<MemberId> {
        let writes = |(member, boot): &(MemberId, BootId)| {
            self.acks.get(member).is_some_and(|it| it.boot == *boot && it.url.as_deref() == Some(url))
        };
        heard(cluster).filter(writes).map(|(member, _)| member).collect()
    }

    /// Whether the last that was heard of this member is that it writes to `url`.
    pub(super) fn has_written_to(&self, url: &str, member: MemberId) -> bool {
        self.acks.get(&member).is_some_and(|ack| ack.url.as_deref() == Some(url))
    }

    /// Names a member that answers, and does not write to `url`.
    pub(super) fn blocker(&self, url: &str, cluster: &Cluster) -> Option<String> {
        heard(cluster).find_map(|(member, _)| {
            let has = match &self.acks.get(&member)?.url {
                Some(own) if own == url => return None,
                Some(other) => format!("the archive {other}"),
                None => "no archive".to_owned(),
            };
            let name = cluster.member_view().name_of(member)?;
            Some(format!("member {name} has {has} in its configuration: {url} is written once all members have it"))
        })
    }

    /// The members whose clients may still change something. One that is gone counts until its boot is declared ended.
    pub(super) fn undrained(&self, closing: u64, cluster: &Cluster) -> Vec<String> {
        let is_drained = |member: MemberId, boot: BootId| {
            self.acks.get(&member).is_some_and(|ack| (ack.boot, ack.drained) == (boot, closing))
        };
        let members = cluster.metadata().into_iter().flat_map(|meta| meta.members());
        let busy = members.filter(|(member, info)| info.boot.is_some_and(|boot| !is_drained(*member, boot)));
        busy.map(|(_, info)| info.name.clone()).collect()
    }

    pub(super) fn stored(&mut self, page: &Page) {
        let ranges = page.shipments.iter().flat_map(|shipment| &shipment.ranges);
        self.sent = Instant(0);
        if self.shipped.1 + 1 == page.number {
            self.shipped.0.extend(ranges.map(|range| (range.group, range.incarnation)));
            self.shipped.1 = page.number;
        }
    }

    /// Whether a status broadcast should be sent now.
    pub(super) fn is_due(
        &self,
        kept: LogRetention,
        cuts: &PendingCuts,
        is_hurried: bool,
        cluster: &Cluster,
        now: Instant,
    ) -> bool {
        let is_new = |(member, boot)| self.served.get(&member).is_none_or(|(served, _)| *served != boot);
        let is_unanswered = |(member, boot)| self.acks.get(&member).is_none_or(|it| it.boot != boot);
        let is_hurried = is_hurried || heard(cluster).any(is_unanswered);
        now.since(self.sent) >= if is_hurried { HURRIED_EVERY } else { EVERY }
            || (kept, (cuts.done(), cuts.last()), cluster.service.has_asked_store())
                != (self.kept, self.cuts, self.has_asked)
            || heard(cluster).any(is_new)
    }

    pub(super) fn send(&mut self, term: u64, contents: BroadcastContents<'_>, cluster: &mut Cluster, cx: &mut Cx) {
        let BroadcastContents { kept, head, cuts, status, backups } = contents;
        let all_floors = || match (kept, head) {
            (LogRetention::Nothing, _) => Some(FloorUpdate::Released),
            (LogRetention::After(_), Some(head)) => {
                Some(FloorUpdate::All { places: head.all_archived().collect(), metadata: metadata_of(head) })
            }
            _ => None,
        };
        let (shipped, last_page) = std::mem::take(&mut self.shipped);
        let floors = match (self.kept, kept, head) {
            (before, now, _) if before == now => None,
            (LogRetention::After(_), LogRetention::After(page), Some(head)) if page == last_page => {
                let floor = |(group, incarnation)| Some((group, incarnation, head.archived(group, incarnation)?));
                let places = shipped.into_iter().filter_map(floor).collect();
                Some(FloorUpdate::Changed { places, metadata: metadata_of(head) })
            }
            _ => all_floors(),
        };
        let new_cuts = cuts.since(self.cuts.1);
        if new_cuts.is_none() {
            self.served.clear();
        }
        (self.number, self.sent, self.has_asked) = (self.number + 1, cx.now, cluster.service.has_asked_store());
        let (number, has_asked, done) = (self.number, self.has_asked, cuts.done());
        let same =
            StatusBroadcast { term, number, has_asked, status: status.clone(), done, ..StatusBroadcast::default() };
        let changed_backups = (self.backups != backups).then(|| backups.to_vec());
        let members: Vec<(MemberId, BootId)> = heard(cluster).collect();
        self.served.retain(|member, (boot, _)| members.contains(&(*member, *boot)));
        for (member, boot) in members {
            let (_, first) = *self.served.entry(member).or_insert((boot, number));
            let broadcast = if first < number {
                let cuts = new_cuts.clone().unwrap_or_default();
                StatusBroadcast { backups: changed_backups.clone(), floors: floors.clone(), cuts, ..same.clone() }
            } else {
                let backups = Some(backups.to_vec());
                StatusBroadcast { is_whole: true, backups, floors: all_floors(), cuts: cuts.all(), ..same.clone() }
            };
            cluster.network.send_or_take(member, PeerMessage::ArchiveBroadcast(Box::new(broadcast)), cx);
        }
        (self.kept, self.cuts, self.shipped.1) = (kept, (done, cuts.last()), head.map_or(0, |head| head.page));
        if let Some(backups) = changed_backups {
            self.backups = backups;
        }
    }
}
