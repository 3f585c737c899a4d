//! Whether this member serves clients. It does not once the cluster's archive is handed over or claimed by a successor,
//! nor after a start while it is unknown whether that has happened meanwhile.

use holdfast_queue::meta::ArchiveRecord;
use holdfast_queue::time::{Duration, Instant};

use crate::api::{AdminError, AdminErrorKind, refused};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::seam::Severity;

/// For how long a cluster that has started waits for the store.
const ASKS_FOR: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Service {
    /// Whether this process has stopped waiting for the store.
    has_asked: bool,
    asks_since: Option<Instant>,
    /// See [`crate::protocol::archive::Receipt::drained`].
    pub(crate) drained: u64,
}

impl Cluster {
    pub(crate) fn archive_record(&self) -> Option<&ArchiveRecord> {
        self.metadata().map(|meta| meta.archive())
    }

    /// The number of the present closing, while the cluster serves no clients.
    pub(crate) fn closing(&self) -> Option<u64> {
        self.archive_record().filter(|record| record.closed_by().is_some()).map(|record| record.closings)
    }

    /// What clients are told while the cluster does not serve them.
    pub(crate) fn why_closed(&self) -> Option<String> {
        let record = self.archive_record()?;
        match (&record.superseded, record.handing_over()) {
            (Some(superseded), _) => {
                Some(format!("this cluster is superseded by '{}': connect to that one", superseded.by))
            }
            (None, Some(_)) => Some("this cluster is handed over to its standby: connect to that one".into()),
            (None, None) => None,
        }
    }

    /// Refuses a change that the cluster's successor would not get.
    pub(crate) fn need_service(&self, cx: &Cx) -> Result<(), AdminError> {
        match self.why_closed() {
            Some(why) => Err(refused(AdminErrorKind::Conflict, why, "it takes no changes")),
            None if self.is_asking_store(cx) => {
                let error = "the cluster has started, and asks its archive whether it has a successor";
                Err(refused(AdminErrorKind::Unavailable, error, "repeat the request"))
            }
            None => Ok(()),
        }
    }

    /// Whether clients wait, because a successor may have claimed the archive while this member was down.
    pub(crate) fn is_asking_store(&self, cx: &Cx) -> bool {
        !self.service.has_asked
            && cx.config.archive.is_some()
            && self.archive_record().is_some_and(|record| record.has_written() && record.closed_by().is_none())
    }

    /// Whether nothing may expire or be dead-lettered, because a successor does that.
    pub(crate) fn is_at_rest(&self, cx: &Cx) -> bool {
        self.closing().is_some() || self.is_asking_store(cx)
    }

    pub(crate) fn has_asked_store(&self) -> bool {
        self.service.has_asked
    }

    /// Called when the store has shown that the archive has no successor.
    pub(crate) fn store_was_asked(&mut self) {
        self.service.has_asked = true;
    }

    pub(crate) fn tick_service(&mut self, cx: &mut Cx) {
        if self.service.has_asked || !self.lease_fresh(cx) {
            return;
        }
        if !self.is_asking_store(cx) {
            return self.store_was_asked();
        }
        if cx.now.since(*self.service.asks_since.get_or_insert(cx.now)) >= ASKS_FOR {
            let text = format!(
                "the archive's store has not shown within {} s whether this cluster has a successor: it serves clients \
                 nevertheless",
                ASKS_FOR.as_secs()
            );
            cx.event(Severity::Warning, text);
            self.store_was_asked();
        }
    }
}
