//! Tracks the status of the backup archive on this member, by listening to broadcasts from the leader of the metadata
//! Raft group.
//!
//! It also takes information about the archive from the cluster's metadata.

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{self, ArchiveRecord};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use super::ArchiveContext;
use super::pending_recovery_points::PendingCuts;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::stop_serving_on_takeover::archive_record;
use crate::cx::Cx;
use crate::io::Severity;
use crate::peer_protocol::archive_status::{BroadcastAck, StatusBroadcast};
use crate::stats::{ArchivePoint, ArchiveState, ArchiveStatus, HandOver, HandOverStage, Promotion, Superseded};

/// Without a status broadcast for this long, the last one's state is not repeated any more.
const SILENT_AFTER: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(super) struct StatusListener {
    /// The term and the number of the last status broadcast.
    last: (u64, u64),
    /// When it came; before the first one, when this member first had the metadata.
    heard: Option<Instant>,
    is_in_step: bool,
    status: ArchiveStatus,
    cuts: PendingCuts,
    /// The last that the log says of a hand-over or a successor. `None` until the metadata are replayed.
    logged: Option<(Option<HandOver>, Option<Superseded>)>,
}

/// What this member last heard from a coordinator, before it became the coordinator itself.
pub(super) struct InheritedState {
    pub(super) cuts: PendingCuts,
    pub(super) status: ArchiveStatus,
    pub(super) broadcast: u64,
}

impl StatusListener {
    /// What a new coordinator goes on from.
    pub(super) fn state_for_coordinator(&mut self) -> InheritedState {
        self.is_in_step = false;
        InheritedState { cuts: std::mem::take(&mut self.cuts), status: self.status.clone(), broadcast: self.last.1 }
    }

    pub(super) fn told(&self) -> &ArchiveStatus {
        &self.status
    }

    pub(super) fn handle_broadcast(
        &mut self,
        from: MemberId,
        broadcast: StatusBroadcast,
        context: &mut ArchiveContext<'_>,
    ) {
        let StatusBroadcast { term, number, is_whole, has_asked, status, backups, floors, cuts, done } = broadcast;
        if (term, number) <= self.last {
            return;
        }
        let now = context.cx.now;
        self.is_in_step = is_whole || (self.is_in_step && (term, number - 1) == self.last);
        (self.last, self.heard) = ((term, number), Some(now));
        let url = context.cx.config.archive.as_ref().map(|settings| settings.url.clone());
        if url.as_ref() != Some(&status.url) {
            (self.status.state, self.status.message) = (status.state, status.message);
        } else if self.is_in_step {
            let backups = backups.unwrap_or_else(|| std::mem::take(&mut self.status.backups));
            self.status = ArchiveStatus { backups, ..status };
            if is_whole {
                self.cuts = PendingCuts::of(cuts, now);
            } else {
                cuts.into_iter().for_each(|change| self.cuts.add(change, now));
            }
            self.cuts.finish(done);
            if let Some(floors) = floors {
                context.shipping.archived(floors, context.cluster, context.cx);
            }
        }
        if has_asked {
            context.cluster.service.store_was_asked();
        }
        let (boot, drained) = (context.cluster.local.boot(), context.cluster.service.drained);
        let receipt = BroadcastAck { term, number, boot, is_in_step: self.is_in_step, url, drained };
        context.cluster.network.send_or_take(from, PeerMessage::ArchiveBroadcastAck(receipt), context.cx);
    }

    /// Logs each step of a hand-over, and a successor's claim.
    pub(super) fn tick(&mut self, cluster: &Cluster, cx: &mut Cx) {
        let Some(record) = archive_record(cluster.metadata()).filter(|_| !cluster.freshness.is_replaying()) else {
            return;
        };
        self.heard.get_or_insert(cx.now);
        let present = (hand_over(record), superseded(record));
        if self.logged.as_ref().map_or(record.closed_by().is_some(), |logged| *logged != present) {
            match &present {
                (_, Some(Superseded { by, point, tail_archived: false, .. })) => {
                    let point = point.point;
                    let text =
                        format!("archive: '{by}' has taken over at point {point}: clients are permanently rejected");
                    cx.event(Severity::Warning, text);
                }
                (_, Some(Superseded { by, .. })) => {
                    let text = format!("archive: this cluster is superseded by '{by}', and its tail is archived");
                    cx.event(Severity::Warning, text);
                }
                (Some(HandOver { message: Some(message), .. }), None) => {
                    cx.event(Severity::Warning, format!("archive: {message}"));
                }
                _ => {}
            }
        }
        self.logged = Some(present);
    }

    /// `None` without an archive in the configuration, unless the cluster is closed because of one.
    pub(super) fn status(&self, cluster: &Cluster, cx: &Cx) -> Option<ArchiveStatus> {
        let (record, settings) = (archive_record(cluster.metadata()), cx.config.archive.as_ref());
        let closed_by = record.and_then(ArchiveRecord::closed_by);
        let url = settings.map(|settings| settings.url.as_str()).or(closed_by)?;
        let mut status = ArchiveStatus {
            url: url.to_owned(),
            continuous: settings.is_some_and(|settings| settings.continuous),
            hand_over: record.and_then(hand_over),
            superseded: record.and_then(superseded),
            ..self.status.clone()
        };
        if let Some(text) = self.awaited(closed_by, cluster, cx) {
            (status.state, status.message) = (ArchiveState::WaitingForMembers, Some(text));
        } else if status.state == ArchiveState::Starting {
            status.message.get_or_insert_with(|| "the cluster has not begun to write the archive yet".into());
        }
        Some(status)
    }

    /// Why there is no coordinator.
    fn awaited(&self, closed_by: Option<&str>, cluster: &Cluster, cx: &Cx) -> Option<String> {
        let version = cluster.metadata()?.version();
        if version < MachineVersion::ARCHIVE {
            return Some(format!(
                "the cluster has machine version {version}: the archive is written once all members run this release"
            ));
        }
        if let Some(url) = closed_by.filter(|url| cx.config.archive.as_ref().is_none_or(|own| own.url != *url)) {
            return Some(format!(
                "the cluster is handed over or superseded in {url}, which is not its archive any more"
            ));
        }
        self.heard.filter(|heard| cx.now.since(*heard) >= SILENT_AFTER)?;
        let leader =
            cluster.leaders.leader_of(RaftGroupId::META).and_then(|leader| cluster.member_view().name_of(leader));
        Some(match leader.filter(|_| cluster.lease_fresh(cx)) {
            Some(name) => format!("member {name} leads the metadata, and has no archive in its configuration"),
            None => "this member has no quorum".into(),
        })
    }
}

fn hand_over(record: &ArchiveRecord) -> Option<HandOver> {
    use meta::HandOverStage as Stage;
    let meta::HandOver { id, stage, why, .. } = record.hand_over.as_ref()?;
    let is_switched = record.superseded.as_ref().is_some_and(|it| it.promotion == meta::Promotion::Switchover);
    let (stage, message) = match stage {
        // A standby may claim the page before the cluster has recorded it, or while the cluster takes it back.
        _ if is_switched => (HandOverStage::HandedOver, "the standby has taken over".into()),
        Stage::Closing | Stage::Offered => {
            (HandOverStage::Closing, "clients are refused for a hand-over, and the last point is being stored".into())
        }
        Stage::HandedOver => {
            (HandOverStage::HandedOver, "the cluster is handed over: a standby can switch over".into())
        }
        Stage::TakingBack => (
            HandOverStage::TakingBack,
            "clients are rejected until the hand-over is cancelled in object storage".into(),
        ),
        Stage::GivingUp => {
            let text = format!(
                "the hand-over has failed, and clients are rejected until that is recorded in object storage: {why}"
            );
            (HandOverStage::TakingBack, text)
        }
        Stage::TakenBack => (HandOverStage::TakenBack, "the hand-over is taken back, and clients are served".into()),
        Stage::GivenUp => (HandOverStage::GivenUp, format!("the hand-over is aborted, and clients are served: {why}")),
    };
    Some(HandOver { id: id.clone(), stage, message: Some(message) })
}

fn superseded(record: &ArchiveRecord) -> Option<Superseded> {
    let meta::Superseded { by, promotion, point, time_ms, tail_archived, .. } = record.superseded.clone()?;
    let promotion = match promotion {
        meta::Promotion::Switchover => Promotion::Switchover,
        meta::Promotion::Failover => Promotion::Failover,
        meta::Promotion::ForcedFailover => Promotion::ForcedFailover,
    };
    Some(Superseded { by, promotion, point: ArchivePoint { point, time_ms }, tail_archived })
}
