//! Decides when this member is ready: once it has caught up after its start.

use std::collections::BTreeMap;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::{impossible, invariant};

use crate::cluster::Cluster;
use crate::cluster::membership::configured_compatibility::CompatibilityRecorder;
use crate::cluster::replicas::Replicas;
use crate::cluster::replicas::catch_up_progress::CatchUpReport;
use crate::cx::Cx;
use crate::io::Severity;

#[derive(Default)]
pub(crate) struct Readiness {
    /// For each replica found at the start, the commit index that it must apply before the member is ready.
    ready_at: BTreeMap<RaftGroupId, u64>,
    was_ready: bool,
    pub(crate) catch_up: CatchUpReport,
    pub(super) compatibility: CompatibilityRecorder,
}

impl Readiness {
    /// Once true, this stays true while the process runs.
    pub(crate) fn was_ready(&self) -> bool {
        self.was_ready
    }

    /// Delays the member's readiness until its replicas have applied everything that was committed at the start.
    pub(crate) fn wait_for_replicas(&mut self, replicas: &Replicas) {
        invariant!(!self.was_ready, "the replicas on disk are started before the member is ready");
        let Some(host) = replicas.hosts() else {
            impossible!("replicas are restored only once there are replica hosts");
            return;
        };
        let commits: Vec<_> = host.groups().filter_map(|group| Some((group, host.status(group)?.commit))).collect();
        self.ready_at.extend(commits);
    }

    pub(crate) fn wait_no_more_for(&mut self, group: RaftGroupId) {
        self.ready_at.remove(&group);
    }
}

impl Cluster {
    /// Sets the member ready once it is registered and its replicas have applied the commit index that they had at the
    /// start. Its first clients must already get the RabbitMQ version that it is configured to imitate.
    pub(crate) fn check_ready(&mut self, cx: &mut Cx) {
        if self.readiness.was_ready || !self.lease_fresh(cx) || self.service.is_asking_store(self.metadata(), cx) {
            return;
        }
        let Some(host) = self.replicas.hosts() else {
            impossible!("a member with a lease has replica hosts");
            return;
        };
        self.readiness.ready_at.retain(|group, commit| host.is_present(*group) && host.applied(*group) < *commit);
        if self.registered() && self.readiness.ready_at.is_empty() && !CompatibilityRecorder::must_record(self, cx) {
            self.readiness.was_ready = true;
            cx.event(Severity::Info, "ready".into());
        }
    }
}
