//! Chooses the timestamp of each log entry that a Raft leader proposes.
//!
//! See docs/internals/decisions.md, "Group time".

use std::collections::BTreeMap;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Stamp;
use holdfast_machines::{Machine, MachineVersion, planted_bug};

use crate::cluster::Cluster;
use crate::cluster::stop_serving_on_takeover::archive_record;
use crate::cluster::time::clocks::Clock;
use crate::cx::Cx;
use crate::leaders::Leaders;

/// The clocks of the groups led here that go on from their last stamps, because this member knew no agreed time.
/// Usually empty.
#[derive(Default)]
pub(crate) struct FallbackClocks(BTreeMap<RaftGroupId, Clock>);

impl FallbackClocks {
    /// Called when a leadership begins or ends. Another leader may have counted otherwise.
    pub(super) fn forget(&mut self, group: RaftGroupId) {
        self.0.remove(&group);
    }

    /// Ends the drift of a group that is about to get an agreed `stamp`. Returns the stamp of an empty entry that must
    /// come first: it tells the group how much time has really passed since its last entry.
    pub(super) fn end(&mut self, group: RaftGroupId, stamp: Stamp, cx: &Cx) -> Option<Stamp> {
        let Stamp::Agreed(_) = stamp else { return None };
        self.0.remove(&group).map(|clock| Stamp::NoClusterTime(clock.time_ms(cx.now)))
    }
}

impl Leaders {
    /// The stamp for an entry that is proposed now.
    pub(super) fn stamp(&mut self, group: RaftGroupId, cluster: &Cluster, cx: &Cx) -> Stamp {
        planted_bug!(OwnClockTrusted => return Stamp::Agreed(cx.wall_ms));
        if let Some(last_ms) = self.stopped_time_ms(group, cluster, cx) {
            return Stamp::NoClusterTime(last_ms);
        }
        let is_unknown = cluster.time.clocks().were_compared() && cluster.time.clocks().agreed_ms(cx.now).is_none();
        let can_drift = |version| version >= MachineVersion::AGREED_TIME;
        let machine = if is_unknown { self.queue_machine(group, cluster) } else { None };
        let Some(last_ms) = machine.filter(|machine| can_drift(machine.version())).map(|machine| machine.time_ms())
        else {
            return Stamp::Agreed(cluster.time.best_time_ms(cx));
        };
        // A new group has no last stamp.
        let from_ms = if last_ms > 0 { last_ms } else { cluster.time.best_time_ms(cx) };
        Stamp::NoClusterTime(
            self.fallback_clocks.0.entry(group).or_insert(Clock::showing(from_ms, cx.now)).time_ms(cx.now),
        )
    }

    /// The time of a replicated queue stands still while the cluster has, or may have, a successor. Otherwise the first
    /// entry after an outage would expire the messages that the failover has lost, before they are archived.
    fn stopped_time_ms(&self, group: RaftGroupId, cluster: &Cluster, cx: &Cx) -> Option<u64> {
        let is_superseded = archive_record(cluster.metadata()).is_some_and(|record| record.superseded.is_some());
        if !(is_superseded || cluster.service.is_asking_store(cluster.metadata(), cx))
            || group == cluster.local.transient_group()
        {
            return None;
        }
        let machine = self.queue_machine(group, cluster)?;
        let can_stop = machine.version() >= MachineVersion::AGREED_TIME && machine.streams().next().is_none();
        (can_stop && machine.time_ms() > 0).then(|| machine.time_ms())
    }

    /// The present time of a group led here, to tell people the ages and rates of its messages.
    pub(crate) fn time_of(&self, group: RaftGroupId, cluster: &Cluster, cx: &Cx) -> u64 {
        self.fallback_clocks.0.get(&group).map_or_else(|| cluster.time.best_time_ms(cx), |clock| clock.time_ms(cx.now))
    }
}
