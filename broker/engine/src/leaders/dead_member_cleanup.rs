//! When a member's process has ended, tells the locally led Raft groups to clean up what its clients left behind.
//!
//! Thousands of idle groups may know that run of the process (its *boot*), so only some are woken at a time.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{BootId, RaftGroupId};
use holdfast_machines::queue::QueueCommand;
use holdfast_replica::GroupWorkQueue;

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::leaders::Leaders;

/// Nothing is lost with a leadership: the next leader compares the group's boots with the metadata.
#[derive(Default)]
pub(super) struct EndedBoots {
    pending: BTreeMap<RaftGroupId, BTreeSet<BootId>>,
    work_queue: GroupWorkQueue,
}

impl Leaders {
    pub(super) fn schedule_boot_end(&mut self, group: RaftGroupId, boot: BootId) {
        self.ended_boots.pending.entry(group).or_default().insert(boot);
        self.ended_boots.work_queue.wait(group);
    }

    pub(crate) fn has_pending_boot_ends(&self) -> bool {
        self.ended_boots.work_queue.has_waiting()
    }

    pub(crate) fn send_ended_boots(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        if !self.ended_boots.work_queue.has_waiting() {
            return;
        }
        self.ended_boots.work_queue.end_finished(cx.now, |group| !self.leaderships.is_proposing(group));
        while let Some(group) = self.ended_boots.work_queue.next(cx.concurrency.size()) {
            if self.send_ended_boots_to(group, cluster, cx) {
                self.ended_boots.work_queue.begin(group, cx.now);
            }
        }
    }

    /// Returns true if there was anything to tell.
    pub(super) fn send_ended_boots_to(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let Some(boots) = self.ended_boots.pending.remove(&group) else { return false };
        self.propose_own(group, boots.into_iter().map(|boot| QueueCommand::BootEnded { boot }).collect(), cluster, cx);
        true
    }
}
