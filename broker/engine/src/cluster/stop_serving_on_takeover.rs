//! Decides whether this member may serve clients, or must refuse them because another cluster, such as a promoted
//! standby, takes over.
//!
//! Serving stops once the cluster's backup archive is handed over to such a successor, or claimed by it. After a start,
//! clients also wait while it is unknown whether that has happened meanwhile.

use holdfast_machines::meta::{ArchiveRecord, MetaMachine};
use holdfast_machines::time::{Duration, Instant};

use crate::api::{AdminError, AdminErrorKind, refused};
use crate::cluster::Cluster;
use crate::cluster::metadata::freshness::Freshness;
use crate::cx::Cx;
use crate::io::Severity;

/// For how long a cluster that has started waits for the store.
const ASKS_FOR: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct ServingState {
    /// Whether this process has stopped waiting for the store.
    has_asked: bool,
    asks_since: Option<Instant>,
    without_lease_since: Option<Instant>,
    /// See [`crate::peer_protocol::archive_status::BroadcastAck::drained`].
    pub(crate) drained: u64,
}

impl ServingState {
    /// Whether clients wait, because a successor may have claimed the archive while this member was down.
    pub(crate) fn is_asking_store(&self, metadata: Option<&MetaMachine>, cx: &Cx) -> bool {
        !self.has_asked
            && cx.config.archive.is_some()
            && archive_record(metadata).is_some_and(|record| record.has_written() && record.closed_by().is_none())
    }

    pub(crate) fn has_asked_store(&self) -> bool {
        self.has_asked
    }

    /// Called when the store has shown that the archive has no successor.
    pub(crate) fn store_was_asked(&mut self) {
        self.has_asked = true;
    }

    pub(crate) fn tick(&mut self, metadata: Option<&MetaMachine>, freshness: &Freshness, cx: &mut Cx) {
        let has_lease = freshness.lease_fresh(cx);
        self.without_lease_since = (!has_lease).then(|| self.without_lease_since.unwrap_or(cx.now));
        if self.has_asked || !has_lease {
            return;
        }
        if !self.is_asking_store(metadata, cx) {
            return self.store_was_asked();
        }
        if cx.now.since(*self.asks_since.get_or_insert(cx.now)) >= ASKS_FOR {
            let text = format!(
                "object storage has not shown within {} s whether a standby has superseded this cluster: serving \
                 clients anyway",
                ASKS_FOR.as_secs()
            );
            cx.event(Severity::Warning, text);
            self.store_was_asked();
        }
    }
}

impl Cluster {
    /// Whether client requests that need the metadata are served now, or must wait. The time is 0 until the clocks have
    /// been compared, so a message accepted before that would expire early.
    pub(crate) fn takes_requests(&self, cx: &Cx) -> bool {
        self.lease_fresh(cx)
            && self.registered()
            && self.time.clocks().were_compared()
            && !self.service.is_asking_store(self.metadata(), cx)
    }

    /// Refuses a change that the cluster's successor would not get.
    pub(crate) fn need_service(&self, cx: &Cx) -> Result<(), AdminError> {
        match why_closed(self.metadata()) {
            Some(why) => Err(refused(AdminErrorKind::Conflict, why, "it accepts no changes")),
            None if self.service.is_asking_store(self.metadata(), cx) => {
                let error = "the cluster has started, and asks its archive whether it has a successor";
                Err(refused(AdminErrorKind::Unavailable, error, "repeat the request"))
            }
            None => Ok(()),
        }
    }

    /// Whether nothing may expire or be dead-lettered, because a successor does that.
    pub(crate) fn is_frozen(&self, cx: &Cx) -> bool {
        closing(self.metadata()).is_some() || self.service.is_asking_store(self.metadata(), cx)
    }
}

pub(crate) fn archive_record(metadata: Option<&MetaMachine>) -> Option<&ArchiveRecord> {
    metadata.map(|meta| meta.archive())
}

/// The number of the present closing, while the cluster serves no clients.
pub(crate) fn closing(metadata: Option<&MetaMachine>) -> Option<u64> {
    archive_record(metadata).filter(|record| record.closed_by().is_some()).map(|record| record.closings)
}

/// Why a new client need not try to log in: the cluster is closed, or logins have waited for a lease in vain, as on the
/// members of a standby.
pub(crate) fn why_logins_fail(cluster: &Cluster, cx: &Cx) -> Option<String> {
    let is_overdue = cluster.service.without_lease_since.is_some_and(|at| cx.now.since(at) > cx.config.login_timeout);
    let lacks_quorum = is_overdue && !cluster.lease_fresh(cx);
    why_closed(cluster.metadata()).or_else(|| lacks_quorum.then(|| "this member has no quorum: try another".into()))
}

/// What clients are told while the cluster does not serve them.
pub(crate) fn why_closed(metadata: Option<&MetaMachine>) -> Option<String> {
    let record = archive_record(metadata)?;
    match (&record.superseded, record.handing_over()) {
        (Some(superseded), _) => {
            Some(format!("this cluster is superseded by '{}': connect to that one", superseded.by))
        }
        (None, Some(_)) => Some("this cluster is handed over to its standby: connect to that one".into()),
        (None, None) => None,
    }
}
