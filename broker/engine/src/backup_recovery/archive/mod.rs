//! Continuous backup: uploads the cluster's Raft log entries and snapshots to the backup archive, if one is configured.
//!
//! See docs/archive-format.md.
//!
//! | file | holds |
//! |---|---|
//! | `recovery_points` | a consistent cut through all groups each second |
//! | `coordinator` | on the leader of the metadata: orders, pages, backups, hand-over; on each member: the status |
//! | `shipping` | each member's side: carries out orders, and keeps what the archive lacks |

pub(crate) mod coordinator;
pub(crate) mod recovery_points;
pub(crate) mod shipping;

use holdfast_machines::ids::MemberId;
use holdfast_machines::time::Instant;

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::archive_jobs::ArchiveJobResult;
use crate::peer_protocol::archive_status::StatusBroadcast;
use crate::stats::ArchiveStatus;
use coordinator::{ArchiveContext, Coordinator};
use recovery_points::Points;
use shipping::LogShipper;

#[derive(Default)]
pub(crate) struct Archiver {
    pub(crate) points: Points,
    pub(crate) shipping: LogShipper,
    pub(crate) coordinator: Coordinator,
}

impl Archiver {
    pub(crate) fn handle_result(&mut self, result: ArchiveJobResult, cluster: &mut Cluster, cx: &mut Cx) {
        match result {
            ArchiveJobResult::Ship(result) => self.shipping.handle_result(result, cluster, cx),
            ArchiveJobResult::Page(result) => {
                let (coordinator, mut parts) = self.split(cluster, cx);
                coordinator.handle_result(result, &mut parts);
            }
        }
    }

    fn split<'a>(&'a mut self, cluster: &'a mut Cluster, cx: &'a mut Cx) -> (&'a mut Coordinator, ArchiveContext<'a>) {
        (&mut self.coordinator, ArchiveContext { points: &mut self.points, shipping: &mut self.shipping, cluster, cx })
    }

    pub(crate) fn handle_broadcast(
        &mut self,
        from: MemberId,
        broadcast: StatusBroadcast,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let (coordinator, mut parts) = self.split(cluster, cx);
        coordinator.handle_broadcast(from, broadcast, &mut parts);
    }

    /// `None` without an archive.
    pub(crate) fn status(&self, cluster: &Cluster, cx: &Cx) -> Option<ArchiveStatus> {
        let (status, backlog) = (self.coordinator.status(cluster, cx)?, self.shipping.backlog());
        Some(ArchiveStatus { backlog_bytes: backlog.bytes, max_backlog_bytes: backlog.max_bytes, ..status })
    }

    /// Called at each of the member's ticks.
    pub(crate) fn tick(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        self.shipping.tick(self.coordinator.last_status(), cluster, cx);
        let (coordinator, mut parts) = self.split(cluster, cx);
        coordinator.tick(&mut parts);
    }

    /// Called in each round, until no part has anything more to do. Returns true if it did anything.
    pub(crate) fn flush(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let has_cut = self.points.drive(cluster, cx);
        if has_cut {
            let (coordinator, mut parts) = self.split(cluster, cx);
            coordinator.take_cuts(&mut parts);
        }
        has_cut
    }

    /// When a round is needed, if that may be before the next tick.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.points.next_deadline()
    }
}
