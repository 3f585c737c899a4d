//! The types for the changes to a cluster that must wait for its next maintenance window.

use std::collections::{BTreeMap, BTreeSet};

use super::{observe::MemberFacts, validate::ValidatedCluster};
use crate::reconciler::conditions::ConditionState;

#[derive(Clone, Debug, Default)]
pub struct DeferredChanges {
    /// The spec has another pod template. All steps see the last good one instead.
    pub restart: bool,
    /// Members are to be replaced because of their storage class.
    pub class_change: bool,
    /// A member is to move to another zone.
    pub rebalancing: bool,
    /// The condition `MaintenancePending`.
    pub condition: Option<ConditionState>,
    pub early: Option<EarlyUpdate>,
    /// By member, why it gets another template although no window is open.
    pub causes: BTreeMap<u32, String>,
}

/// The exception to [`DeferredChanges::restart`], for members that cannot run or could not.
#[derive(Clone, Debug)]
pub struct EarlyUpdate {
    /// The cluster with their template.
    pub cluster: Box<ValidatedCluster>,
    /// Only those with a [cause](DeferredChanges::causes) are restarted. The others keep the template that they have.
    pub members: BTreeSet<u32>,
}

impl DeferredChanges {
    /// The cluster with this member's template, if that is not the last good one.
    pub fn early_for(&self, member: u32) -> Option<&ValidatedCluster> {
        self.early.as_ref().filter(|early| early.members.contains(&member)).map(|early| &*early.cluster)
    }

    /// Says so if a part of the spec is not in effect because it waits.
    pub fn of_spec(&self) -> Option<&ConditionState> {
        self.condition.as_ref().filter(|_| self.restart || self.class_change)
    }

    /// The work in words. Empty if there is none.
    pub fn work(&self) -> String {
        let all = [
            (self.restart, "a rolling restart"),
            (self.class_change, "the change of the storage class"),
            (self.rebalancing, "a member's move to another zone"),
        ];
        Vec::from_iter(all.into_iter().filter_map(|(waits, work)| waits.then_some(work))).join(" and ")
    }
}

impl MemberFacts {
    /// Was it updated early, by a change that is not the last good template yet? That has the hashes `last_good`.
    pub fn is_ahead_of(&self, last_good: &BTreeSet<String>) -> bool {
        let set = self.stateful_set.as_ref().filter(|set| set.is_updated_early);
        set.and_then(|set| set.inputs.as_ref()).is_some_and(|inputs| !last_good.contains(inputs))
    }
}
