//! Whether this member has caught up since its start.

use std::collections::BTreeMap;

use holdfast_queue::ids::GroupId;

use crate::cluster::Cluster;
use crate::cluster::replicas::Replicas;
use crate::cx::Cx;
use crate::seam::Severity;

#[derive(Default)]
pub(crate) struct Readiness {
    /// For each replica found at the start, the commit index that it must apply before the member is ready.
    ready_at: BTreeMap<GroupId, u64>,
    was_ready: bool,
}

impl Readiness {
    /// Once true, this stays true while the process runs.
    pub(crate) fn was_ready(&self) -> bool {
        self.was_ready
    }

    /// Delays the member's readiness until its replicas have applied everything that was committed at the start.
    pub(crate) fn wait_for_replicas(&mut self, replicas: &Replicas) {
        let Some(host) = replicas.hosts() else { return };
        let commits: Vec<_> = host.groups().filter_map(|group| Some((group, host.status(group)?.commit))).collect();
        self.ready_at.extend(commits);
    }

    pub(crate) fn wait_no_more_for(&mut self, group: GroupId) {
        self.ready_at.remove(&group);
    }
}

impl Cluster {
    /// Sets the member ready once it is registered and its replicas have applied the commit index that they had at the
    /// start.
    pub(crate) fn check_ready(&mut self, cx: &mut Cx) {
        if self.readiness.was_ready || !self.lease_fresh(cx) || self.service.is_asking_store(self.metadata(), cx) {
            return;
        }
        let Some(host) = self.replicas.hosts() else { return };
        self.readiness.ready_at.retain(|group, commit| host.is_present(*group) && host.applied(*group) < *commit);
        if self.registered() && self.readiness.ready_at.is_empty() {
            self.readiness.was_ready = true;
            cx.event(Severity::Info, "ready".into());
        }
    }
}
