//! Writes the cluster's archive (docs/archive-format.md). Without an archive in the configuration it does nothing.
//!
//! | file | holds |
//! |---|---|
//! | `points` | a consistent cut through all groups each second |
//! | `shipping` | each member's side: carries out orders, and keeps what the archive lacks |

#[allow(dead_code, reason = "nothing wants points yet")]
pub(crate) mod points;
#[allow(dead_code, unused_imports, reason = "nothing gives orders yet")]
pub(crate) mod shipping;

use holdfast_queue::time::Instant;

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::seam::archive::ArchiveNews;
use points::Points;
use shipping::Shipping;

#[derive(Default)]
pub(crate) struct Archiving {
    pub(crate) points: Points,
    pub(crate) shipping: Shipping,
}

impl Archiving {
    pub(crate) fn news(&mut self, news: ArchiveNews, cluster: &mut Cluster, cx: &mut Cx) {
        match news {
            ArchiveNews::Ship(news) => self.shipping.news(news, cluster, cx),
            ArchiveNews::Page(news) => match news {},
        }
    }

    /// Called at each of the member's ticks.
    pub(crate) fn tick(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        self.shipping.tick(cluster, cx);
    }

    /// Called in each round, until no part has anything more to do. Returns true if it did anything.
    pub(crate) fn flush(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        self.points.drive(cluster, cx)
    }

    /// When a round is needed, if that may be before the next tick.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.points.next_deadline()
    }
}
