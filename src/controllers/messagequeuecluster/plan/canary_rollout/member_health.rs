//! Determines, during a rolling update, which version of the pod template each member runs and whether the member is
//! healthy.

use std::{collections::BTreeSet, time::Duration};

use holdfast_admin::{CANARY_FEATURE, Canary, CanaryState};
use jiff::Timestamp;

use crate::{
    cluster_view::{
        observe::{MemberFacts, ObservedCluster, PodFacts},
        validate::ValidatedCluster,
    },
    formats::pluralize::counted,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Its pod has the template that is being rolled out, or is being created with it.
    Updated,
    LastGood,
    /// It has the template of an update that was rolled back, or replaced by another one.
    Abandoned,
}

pub struct Member<'a> {
    pub number: u32,
    pub name: String,
    pub stage: Stage,
    /// Does its StatefulSet have the template that is being rolled out?
    pub set_is_current: bool,
    /// Has it got a change ahead of the maintenance window?
    pub is_early: bool,
    facts: Option<&'a MemberFacts>,
    /// Its pod, unless that is being deleted.
    pod: Option<&'a PodFacts>,
}

pub fn all<'a>(cluster: &ValidatedCluster, observed: &'a ObservedCluster, leaf: &str) -> Vec<Member<'a>> {
    let current = cluster.current_inputs(leaf);
    let good = cluster.with_last_good().map(|good| good.current_inputs(leaf));
    let member = |number: &u32| {
        let facts = observed.members.get(number);
        let pod = facts.and_then(|it| it.pod.as_ref()).filter(|pod| !pod.going);
        let of_set = facts.and_then(|it| it.stateful_set.as_ref()?.inputs.as_ref());
        let stage = match pod.map_or(of_set, |pod| pod.inputs.as_ref()) {
            Some(inputs) if current.contains(inputs) => Stage::Updated,
            Some(inputs) if good.as_ref().is_some_and(|good: &BTreeSet<_>| !good.contains(inputs)) => Stage::Abandoned,
            _ => Stage::LastGood,
        };
        let set_is_current = of_set.is_some_and(|inputs| current.contains(inputs));
        let is_early = facts.zip(good.as_ref()).is_some_and(|(facts, good)| facts.is_ahead_of(good));
        Member { number: *number, name: cluster.names.pod(*number), stage, set_is_current, is_early, facts, pod }
    };
    let mut members: Vec<Member<'a>> = cluster.members.iter().map(member).collect();
    // Without a record, a single failing member may have a bad template. It must not pause the change that fixes it.
    let mut failing: Vec<_> = members.iter_mut().filter(|member| member.problem().is_some()).collect();
    if let (None, [only]) = (&good, failing.as_mut_slice())
        && only.stage == Stage::LastGood
    {
        only.stage = Stage::Abandoned;
    }
    members
}

impl Member<'_> {
    pub fn is_ready(&self) -> bool {
        self.facts.is_some_and(MemberFacts::is_ready)
    }

    pub fn is_unreachable(&self) -> bool {
        self.facts.and_then(|it| it.pod.as_ref()).is_some_and(|pod| pod.node_unreachable_since.is_some())
    }

    pub fn is_too_old(&self) -> bool {
        self.facts.and_then(MemberFacts::health).is_some_and(|it| it.features.iter().all(|it| it != CANARY_FEATURE))
    }

    fn canary(&self, state: CanaryState) -> Option<&Canary> {
        self.pod.and(self.facts)?.health()?.canary.as_ref().filter(|canary| canary.state == state)
    }

    pub fn passing_for(&self) -> Duration {
        Duration::from_millis(self.canary(CanaryState::Passing).map_or(0, |canary| canary.passing_ms))
    }

    pub fn consecutive_failures(&self) -> u32 {
        self.canary(CanaryState::Failing).map_or(0, |canary| canary.consecutive_failures)
    }

    pub fn blocked_by(&self) -> Option<&str> {
        self.canary(CanaryState::Blocked).map(|canary| canary.message.as_str())
    }

    /// Says that the member does not serve clients now.
    pub fn problem(&self) -> Option<String> {
        if let Some(canary) = self.canary(CanaryState::Failing) {
            return Some(format!("{} fails the canary ({})", self.name, canary.message));
        }
        let why = self.pod.and_then(|pod| pod.unschedulable.as_ref()).or_else(|| self.facts?.start_blocker.as_ref());
        let why = why.map(|why| format!(" ({why})")).unwrap_or_default();
        (!self.is_ready()).then(|| format!("{} is not ready{why}", self.name))
    }

    /// Says that the broker has restarted in its pod, or that a container cannot start.
    pub fn crash(&self, now: Timestamp) -> Option<String> {
        let pod = self.pod.filter(|_| !(self.is_too_old() && self.is_ready()))?;
        match &pod.restarts {
            Some(it) => Some(format!("{} restarted {} ({})", self.name, counted(it.count, "time"), it.last_exit)),
            None => pod.lasting_failure(now).map(|failure| failure.message.clone()),
        }
    }

    pub fn has_failed_template(&self) -> bool {
        self.stage == Stage::Abandoned && (self.has_restarted() || self.problem().is_some())
    }

    /// Could an updated member have made its broker crash? Not if it runs the template of a failed update.
    pub fn may_be_victim_of_update(&self) -> bool {
        self.has_restarted() && !self.has_failed_template()
    }

    fn has_restarted(&self) -> bool {
        self.pod.is_some_and(|pod| pod.restarts.is_some())
    }
}
