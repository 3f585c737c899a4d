//! Uploads this member's Raft log entries and snapshots to the backup archive.
//!
//! The leader of the metadata Raft group asks for the uploads. Entries are retained until they are archived, up to a
//! limit.
//!
//! | file | holds |
//! |---|---|
//! | `upload_task` | one order, a job at a time |
//! | `select_and_read_entries` | entries, an initial state or a later state: what a replica ships for a missing range |
//! | `backlog_limit` | the limit of what is kept |
//! | `upload_progress` | how much of a nearly full disk that may take |

mod backlog_limit;
mod select_and_read_entries;
mod upload_progress;
mod upload_task;

use std::collections::BTreeMap;

use holdfast_archive::{Kind, Shipment};
use holdfast_machines::ids::MemberId;
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::group_key;

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::cx::metrics::Metrics;
use crate::io::archive_jobs::ArchiveLane;
use crate::io::archive_upload::ShipJobResult;
use crate::peer_protocol::archive_shipping::{
    FloorUpdate, ShipError, ShipErrorKind, ShipMessage, ShipOrder, ShipReport,
};
use crate::stats::ArchiveStatus;
pub(crate) use backlog_limit::Backlog;
use backlog_limit::Limiter;
use upload_progress::UploadProgress;
use upload_task::UploadTask;

/// The rest of a larger order is left out, so that it and its report fit into a frame.
const MAX_WANTED: usize = 16_384;
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// For how long the coordinator remembers that a member worked on an order.
const REMEMBER_FOR: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(crate) struct LogShipper {
    lanes: BTreeMap<ArchiveLane, Lane>,
    next_report: Instant,
    limiter: Limiter,
    /// On the coordinator.
    reports: Vec<ShipReport>,
    heard: BTreeMap<(MemberId, u64), Instant>,
}

struct Lane {
    work: UploadTask,
    /// The newest order that came meanwhile, and the member that gave it.
    waiting: Option<(MemberId, ShipOrder)>,
}

fn send(to: MemberId, message: ShipMessage, cluster: &mut Cluster, cx: &mut Cx) {
    cluster.network.send_or_take(to, PeerMessage::Ship(message), cx);
}

/// Whether a shipment has a state that an order asks for.
fn has_state_for(shipment: &Shipment, order: &ShipOrder) -> bool {
    let states = shipment.ranges.iter().filter(|range| range.kind != Kind::Entries);
    let states: BTreeMap<_, _> = states.map(|range| (range.group, range)).collect();
    order.wanted.iter().map(|wanted| wanted.missing).any(|lack| {
        states.get(&lack.group).is_some_and(|state| state.incarnation == lack.incarnation && state.after == lack.after)
    })
}

impl LogShipper {
    /// Sends an order to a member, which may be this one. The order or its report may be lost.
    pub(crate) fn order(&mut self, member: MemberId, mut order: ShipOrder, cluster: &mut Cluster, cx: &mut Cx) {
        order.wanted.truncate(MAX_WANTED);
        send(member, ShipMessage::Order(order), cluster, cx);
    }

    pub(crate) fn take_reports(&mut self) -> Vec<ShipReport> {
        std::mem::take(&mut self.reports)
    }

    /// When a member last said that it still works on this order. It does so about once a second, so an order of any
    /// size is lost only after a silence.
    pub(crate) fn last_heard_of(&self, member: MemberId, id: u64) -> Option<Instant> {
        self.heard.get(&(member, id)).copied()
    }

    /// Takes the news of a stored page.
    pub(crate) fn archived(&mut self, update: FloorUpdate, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(hosts) = cluster.replicas.hosts_mut().filter(|_| cx.config.archive.is_some()) else { return };
        let are_all = matches!(update, FloorUpdate::All { .. });
        match update {
            FloorUpdate::All { places, metadata } | FloorUpdate::Changed { places, metadata } => {
                let floors = places.into_iter().map(|(group, of, index)| (group_key(group, of), index)).collect();
                hosts.all_mut().for_each(|host| host.set_archived(&floors, are_all, metadata, cx.now));
            }
            FloorUpdate::Released => {
                for lane in self.lanes.values_mut() {
                    lane.waiting = None;
                    lane.work.leave_out(0, hosts);
                }
                hosts.all_mut().for_each(|host| host.release_archived(cx.now));
            }
        }
    }

    pub(crate) fn backlog(&self) -> Backlog {
        self.limiter.backlog
    }

    pub(crate) fn count(&self, metrics: &mut Metrics, cx: &Cx) {
        let Backlog { bytes, max_bytes } = self.backlog();
        metrics.archive_backlog = cx.config.archive.is_some().then_some((bytes, max_bytes));
    }

    pub(crate) fn message(&mut self, from: MemberId, message: ShipMessage, cluster: &mut Cluster, cx: &mut Cx) {
        match message {
            ShipMessage::Order(order) => self.take_order(from, order, cluster, cx),
            ShipMessage::Working { id } => drop(self.heard.insert((from, id), cx.now)),
            ShipMessage::Report(report) => {
                self.heard.remove(&(from, report.id));
                self.reports.push(*report);
            }
        }
    }

    fn take_order(&mut self, from: MemberId, order: ShipOrder, cluster: &mut Cluster, cx: &mut Cx) {
        if cx.config.archive.is_none() {
            let text = "it has no archive in its configuration".to_owned();
            let error = Some(ShipError { kind: ShipErrorKind::NotConfigured, text });
            let report = ShipReport { id: order.id, member: cluster.me(), shipment: None, failed: Vec::new(), error };
            return send(from, ShipMessage::Report(Box::new(report)), cluster, cx);
        }
        let for_base = order.wanted.iter().all(|wanted| wanted.for_base);
        let name = if for_base { ArchiveLane::Base } else { ArchiveLane::Entries };
        match (self.lanes.get_mut(&name), cluster.replicas.hosts_mut()) {
            (Some(lane), _) if (lane.work.from, lane.work.id) == (from, order.id) => {}
            (Some(lane), _) => lane.waiting = Some((from, order)),
            (None, Some(hosts)) => {
                let mut work = UploadTask::new(from, order, name, cx);
                work.advance(hosts, cx);
                self.lanes.insert(name, Lane { work, waiting: None });
            }
            (None, None) => {}
        }
    }

    pub(super) fn handle_result(&mut self, update: ShipJobResult, cluster: &mut Cluster, cx: &mut Cx) {
        cx.metrics.archive_written_bytes += update.stored_bytes;
        let name = update.lane;
        let Some(lane) = self.lanes.get_mut(&name) else { return };
        let Some(report) = lane.work.handle_result(update, cluster, cx) else {
            return cluster.replicas.hosts_mut().into_iter().for_each(|hosts| lane.work.advance(hosts, cx));
        };
        let Some(Lane { work, waiting }) = self.lanes.remove(&name) else { return };
        match waiting {
            // A new coordinator has asked for the same again. A state may have taken hours.
            Some((from, order)) if report.shipment.as_ref().is_some_and(|it| has_state_for(it, &order)) => {
                send(from, ShipMessage::Report(Box::new(ShipReport { id: order.id, ..report })), cluster, cx);
            }
            waiting => {
                send(work.from, ShipMessage::Report(Box::new(report)), cluster, cx);
                waiting.into_iter().for_each(|(from, order)| self.take_order(from, order, cluster, cx));
            }
        }
    }

    pub(super) fn tick(&mut self, status: &ArchiveStatus, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(settings) = &cx.config.archive else { return };
        let progress = UploadProgress::of(status, settings, cluster.time.best_time_ms(cx));
        self.limiter.tick(settings.max_backlog, progress, cluster, cx);
        if let Some(hosts) = cluster.replicas.hosts_mut() {
            self.lanes.values_mut().for_each(|lane| lane.work.advance(hosts, cx));
        }
        if cx.now < self.next_report {
            return;
        }
        let now = cx.now;
        self.next_report = now + REPORT_EVERY;
        self.heard.retain(|_, at| now.since(*at) < REMEMBER_FOR);
        for Lane { work, waiting } in self.lanes.values().filter(|lane| lane.work.is_progressing(now)) {
            for (to, id) in waiting.iter().map(|(from, order)| (*from, order.id)).chain([(work.from, work.id)]) {
                send(to, ShipMessage::Working { id }, cluster, cx);
            }
        }
    }
}
