//! Writes the cluster's archive (docs/archive-format.md). Without an archive in the configuration it does nothing.
//!
//! | file | holds |
//! |---|---|
//! | `points` | a consistent cut through all groups each second |
//! | `coordinator` | on the leader of the metadata: orders, pages, backups, hand-over; on each member: the status |
//! | `shipping` | each member's side: carries out orders, and keeps what the archive lacks |

pub(crate) mod coordinator;
pub(crate) mod points;
pub(crate) mod shipping;

use holdfast_queue::ids::MemberId;
use holdfast_queue::time::Instant;

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::figures::ArchiveStatus;
use crate::protocol::archive::Bulletin;
use crate::seam::archive::ArchiveNews;
use coordinator::{Coordinator, Parts};
use points::Points;
use shipping::Shipping;

#[derive(Default)]
pub(crate) struct Archiving {
    pub(crate) points: Points,
    pub(crate) shipping: Shipping,
    pub(crate) coordinator: Coordinator,
}

impl Archiving {
    pub(crate) fn news(&mut self, news: ArchiveNews, cluster: &mut Cluster, cx: &mut Cx) {
        match news {
            ArchiveNews::Ship(news) => self.shipping.news(news, cluster, cx),
            ArchiveNews::Page(news) => {
                let (coordinator, mut parts) = self.split(cluster, cx);
                coordinator.news(news, &mut parts);
            }
        }
    }

    fn split<'a>(&'a mut self, cluster: &'a mut Cluster, cx: &'a mut Cx) -> (&'a mut Coordinator, Parts<'a>) {
        (&mut self.coordinator, Parts { points: &mut self.points, shipping: &mut self.shipping, cluster, cx })
    }

    pub(crate) fn bulletin(&mut self, from: MemberId, bulletin: Bulletin, cluster: &mut Cluster, cx: &mut Cx) {
        let (coordinator, mut parts) = self.split(cluster, cx);
        coordinator.bulletin(from, bulletin, &mut parts);
    }

    /// `None` without an archive.
    pub(crate) fn status(&self, cluster: &Cluster, cx: &Cx) -> Option<ArchiveStatus> {
        let (status, backlog) = (self.coordinator.status(cluster, cx)?, self.shipping.backlog());
        Some(ArchiveStatus { backlog_bytes: backlog.bytes, max_backlog_bytes: backlog.max_bytes, ..status })
    }

    /// Called at each of the member's ticks.
    pub(crate) fn tick(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        self.shipping.tick(cluster, cx);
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
