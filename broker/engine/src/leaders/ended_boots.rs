//! Tells the groups led here that a boot has ended. Thousands of idle groups may know it, and they take turns.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_queue::ids::{BootId, GroupId};
use holdfast_queue::queue::QueueCommand;
use holdfast_replica::Turns;

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::leaders::Leaders;

/// Nothing is lost with a leadership: the next leader compares the group's boots with the metadata.
#[derive(Default)]
pub(super) struct EndedBoots {
    untold: BTreeMap<GroupId, BTreeSet<BootId>>,
    turns: Turns,
}

impl Leaders {
    pub(super) fn end_boot_in_turn(&mut self, group: GroupId, boot: BootId) {
        self.ended_boots.untold.entry(group).or_default().insert(boot);
        self.ended_boots.turns.wait(group);
    }

    pub(crate) fn has_untold_boots(&self) -> bool {
        self.ended_boots.turns.has_waiting()
    }

    pub(crate) fn tell_ended_boots(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        self.ended_boots.turns.end_finished(cx.now, |group| !self.leaderships.is_proposing(group));
        while let Some(group) = self.ended_boots.turns.next(cx.turns.size()) {
            if self.tell_ended_boots_to(group, cluster, cx) {
                self.ended_boots.turns.begin(group, cx.now);
            }
        }
    }

    /// Also called before any command of a gateway, which must not meet the consumers of an ended boot. Returns true if
    /// there was anything to tell.
    pub(super) fn tell_ended_boots_to(&mut self, group: GroupId, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let Some(boots) = self.ended_boots.untold.remove(&group) else { return false };
        self.propose_own(group, boots.into_iter().map(|boot| QueueCommand::BootEnded { boot }).collect(), cluster, cx);
        true
    }
}
