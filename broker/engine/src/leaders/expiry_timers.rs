//! Triggers the expiry of messages and queues in idle Raft groups. A state machine learns the time only from log
//! entries, so the leader proposes an entry when the next deadline has come.

use std::collections::BTreeMap;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::queue::QueueCommand;

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::leaders::Leaders;

/// A group that has not applied the entry after this time gets another one.
const PROPOSE_AGAIN_MS: u64 = 1_000;

/// The next deadline of each group led here, in milliseconds since 1970.
#[derive(Default)]
pub(crate) struct Deadlines(BTreeMap<RaftGroupId, u64>);

impl Deadlines {
    pub(crate) fn record(&mut self, group: RaftGroupId, at_ms: u64) {
        self.0.insert(group, at_ms);
    }

    pub(crate) fn forget(&mut self, group: RaftGroupId) {
        self.0.remove(&group);
    }
}

impl Leaders {
    /// Records the deadline of a group that this member has begun to lead.
    pub(crate) fn watch_deadline(&mut self, group: RaftGroupId, cluster: &Cluster) {
        let next_ms = self.queue_machine(group, cluster).and_then(|machine| machine.next_deadline_ms());
        if let Some(at_ms) = next_ms {
            self.deadlines.record(group, at_ms);
        }
    }

    /// Proposes an entry for each group whose deadline has come, unless the group accepts no commands of gateways yet:
    /// a new leader first restarts the time after which unused queues are deleted.
    pub(crate) fn tick_deadlines(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        if cluster.is_frozen(cx) {
            return;
        }
        // Without an agreed time, each group has a time of its own.
        let latest_ms = cluster.time.clocks().agreed_ms(cx.now).unwrap_or(u64::MAX);
        let may_have_come = self.deadlines.0.iter().filter(|(_, at_ms)| **at_ms <= latest_ms);
        for (group, noted_ms) in may_have_come.map(|(group, at_ms)| (*group, *at_ms)).collect::<Vec<_>>() {
            let now_ms = self.stamp(group, cluster, cx).time_ms();
            if noted_ms > now_ms {
                continue;
            }
            let is_transient = group == cluster.local.transient_group();
            let next_ms = self.queue_machine(group, cluster).and_then(|machine| machine.next_deadline_ms());
            match next_ms.filter(|_| is_transient || self.leaderships.is_adopted(group)) {
                None => self.deadlines.forget(group),
                Some(at_ms) if at_ms > now_ms => self.deadlines.record(group, at_ms),
                Some(_) => {
                    self.deadlines.record(group, now_ms + PROPOSE_AGAIN_MS);
                    match is_transient {
                        true => self.transient_command(QueueCommand::Expire),
                        false => self.propose_own(group, vec![QueueCommand::Expire], cluster, cx),
                    }
                }
            }
        }
    }
}
