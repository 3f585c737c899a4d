//! What waits for a maintenance window.

use crate::controllers::conditions::Verdict;

#[derive(Clone, Debug, Default)]
pub struct Deferred {
    /// The spec has another pod template. All steps see the last good one instead.
    pub restart: bool,
    /// Members are to be replaced because of their storage class.
    pub class_change: bool,
    /// A member is to move to another zone.
    pub rebalancing: bool,
    /// The condition `MaintenancePending`.
    pub condition: Option<Verdict>,
}

impl Deferred {
    /// Says so if a part of the spec is not in effect because it waits.
    pub fn of_spec(&self) -> Option<&Verdict> {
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
