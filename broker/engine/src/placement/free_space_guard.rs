//! Stops a Raft group's leader from copying a replica to a volume without enough free space.
//!
//! See [`holdfast_machines::meta::MetaMachine::plan_copies`].

use std::collections::BTreeMap;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{CopyPlan, Fit, SMALL_REPLICA_BYTES};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::volume_usage::{disk_usage, own_replica_bytes};
use crate::cx::Cx;
use crate::io::Severity;

const PLAN_FOR: Duration = Duration::from_secs(1);
/// A copy waits this long for a report. It may replace a lost replica, so then it begins with a warning.
const REPORT_TIMEOUT: Duration = Duration::from_secs(15);

enum Unreported {
    Since(Instant),
    TimedOut,
}

#[derive(Default)]
pub(super) struct CopyGuard {
    plan: CopyPlan,
    planned: Instant,
    unreported: BTreeMap<RaftGroupId, BTreeMap<MemberId, Unreported>>,
}

impl CopyGuard {
    /// Why a group that is led here may not be copied to this member now.
    pub(super) fn blocker(
        &mut self,
        group: RaftGroupId,
        to: MemberId,
        cluster: &Cluster,
        cx: &mut Cx,
    ) -> Option<String> {
        let bytes = own_replica_bytes(group, cluster);
        if !cluster.reports_volumes() || bytes == 0 {
            return None;
        }
        if cx.now.since(self.planned) >= PLAN_FOR || !self.plan.fits.contains_key(&(group, to)) {
            (self.plan, self.planned) = (cluster.metadata()?.plan_copies(&disk_usage(cluster)), cx.now);
        }
        let waits = self.unreported.entry(group).or_default();
        let before = waits.remove(&to);
        match *self.plan.fits.get(&(group, to))? {
            Fit::Fits => None,
            Fit::AfterRunningCopies => Some(format!("member {to} first finishes its other copies")),
            Fit::NoSpace { missing_bytes } => {
                Some(format!("the volume of member {to} lacks {} MiB for the replica", missing_bytes.div_ceil(1 << 20)))
            }
            Fit::Unreported(_) if bytes <= SMALL_REPLICA_BYTES => None,
            Fit::Unreported(member) => {
                let why = format!("member {member} has not reported its disk usage");
                let wait = waits.entry(to).or_insert(before.unwrap_or(Unreported::Since(cx.now)));
                if matches!(wait, Unreported::Since(since) if cx.now.since(*since) >= REPORT_TIMEOUT) {
                    *wait = Unreported::TimedOut;
                    let text =
                        format!("{why}, so a copy to member {to} begins although it may not fit; watch that disk");
                    cx.event_about(group, Severity::Warning, text);
                }
                matches!(wait, Unreported::Since(_)).then_some(why)
            }
        }
    }

    pub(super) fn forget(&mut self, group: RaftGroupId) {
        self.unreported.remove(&group);
    }
}
