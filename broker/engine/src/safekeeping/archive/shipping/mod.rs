//! A member's side of the archive: carries out the coordinator's orders, and keeps what the archive lacks.

#![allow(dead_code)]

use holdfast_queue::ids::MemberId;

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::protocol::shipping::{FloorNews, ShipOrder, ShipReport};
use crate::seam::archive_parts::ShipNews;

/// What a member keeps only because the archive lacks it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Backlog {
    pub(crate) bytes: u64,
    pub(crate) max_bytes: u64,
}

#[derive(Default)]
pub(crate) struct Shipping {
    reports: Vec<ShipReport>,
    backlog: Backlog,
}

impl Shipping {
    /// Sends an order to a member, which may be this one. The order or its report may be lost.
    pub(crate) fn order(&mut self, _member: MemberId, _order: ShipOrder, _cluster: &mut Cluster, _cx: &mut Cx) {}

    pub(crate) fn take_reports(&mut self) -> Vec<ShipReport> {
        std::mem::take(&mut self.reports)
    }

    /// When a member last said that it still works on this order. It does so about once a second, so an order of any
    /// size is lost only after a silence.
    pub(crate) fn last_heard_of(&self, _member: MemberId, _id: u64) -> Option<holdfast_queue::time::Instant> {
        None
    }

    /// Takes the news of a stored page.
    pub(crate) fn archived(&mut self, _news: FloorNews, _cluster: &mut Cluster, _cx: &mut Cx) {}

    pub(crate) fn backlog(&self) -> Backlog {
        self.backlog
    }

    pub(super) fn news(&mut self, _news: ShipNews, _cluster: &mut Cluster, _cx: &mut Cx) {}

    pub(super) fn tick(&mut self, _cluster: &mut Cluster, _cx: &mut Cx) {}
}
