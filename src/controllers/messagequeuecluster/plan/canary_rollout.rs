//! Decides whether a rolling update continues or is rolled back, from the results of the canary (test messages that
//! each updated broker sends).
//!
//! Each decision is in the status before it has an effect: the update before its first restart, a failure before the
//! rollback, and the new last good template before the machine version is released.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::json;

use super::{
    super::{observe::ObservedCluster, validate::ValidatedCluster},
    rolling_restart::{self, CanaryGate, RollingRestart},
};
use crate::{
    api::v1alpha1::{
        CanarySpec, CheckedMember, MessageQueueCluster, MessageQueueClusterSpec, Reason, RolloutStatus, UpdateStatus,
    },
    reconciler::{blocked_reason::Blocker, elapsed},
};

mod alarm_remedy;
mod member_health;

use member_health::{Member, Stage};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RolloutPlan {
    /// The next `status.rollout`.
    pub status: Option<RolloutStatus>,
    /// What the update waits for.
    pub waits: Option<Blocker>,
    /// Members that get the last good template if their objects are written now.
    pub keep_last_good: BTreeSet<u32>,
    /// Members that may stop holding the machine version.
    pub release: Vec<u32>,
}

impl RolloutPlan {
    pub fn update(&self) -> Option<&UpdateStatus> {
        self.status.as_ref()?.update.as_ref()
    }
}

/// The status while the operator restarts nothing. That time does not count towards a member's deadline.
pub fn suspended(mut status: Option<RolloutStatus>) -> Option<RolloutStatus> {
    if let Some(update) = status.as_mut().and_then(|status| status.update.as_mut()) {
        update.checking = None;
    }
    status
}

/// `hold` says why no running member may be restarted now.
pub fn plan(
    mqc: &MessageQueueCluster,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    leaf: &str,
    hold: Option<&str>,
    now: Timestamp,
) -> (RollingRestart, RolloutPlan) {
    let (rollout, mut plan) = (&cluster.rollout, RolloutPlan::default());
    if cluster.frozen {
        return (RollingRestart::default(), RolloutPlan { status: suspended(mqc.status_or_default().rollout), ..plan });
    }
    let roll = |gate: &CanaryGate| rolling_restart::plan_restart(cluster, observed, leaf, hold, gate, now);
    let Some(mut status) = rollout.recorded.clone() else { return (roll(&CanaryGate::default()), plan) };
    let members = member_health::all(cluster, observed, leaf);
    let numbers = |counts: &dyn Fn(&Member<'_>) -> bool| -> BTreeSet<u32> {
        members.iter().filter(|member| counts(member)).map(|member| member.number).collect()
    };
    let not_updated = numbers(&|member| member.stage != Stage::Updated);
    let mut gate = CanaryGate::default();
    let is_resizing = cluster.live.resizing.as_ref().is_some_and(|it| it.is_only_change);
    let is_good = rollout.is_last_good() || is_resizing || rollout.failure().is_some() || cluster.deferred.restart;
    if rollout.canary.is_some() {
        gate.failed = numbers(&|member| member.has_failed_template());
    }
    let is_update = rollout.can_roll_back() || status.update.is_some() || !not_updated.is_empty();
    let roll = match rollout.canary {
        _ if is_good => {
            if rollout.needs_new_record(&mqc.spec.listeners) {
                status.last_good_spec = Some(pinned(mqc, cluster));
            }
            let mut roll = roll(&gate);
            // No new pod may get the failed template, even before its member's turn.
            let returns = |it: &Member<'_>| !it.set_is_current && cluster.deferred.early_for(it.number).is_none();
            roll.write.extend(numbers(&|member| rollout.canary.is_some() && returns(member)));
            if roll.outdated.is_empty() && cluster.deferred.early.is_none() && cluster.template.canary.is_some() {
                plan.release = observed.health().filter(|(_, it)| it.holds_machine_version).map(|(n, _)| n).collect();
            }
            roll
        }
        Some(canary) if is_update => {
            let evaluator = RolloutEvaluator { canary, cluster, observed, members: &members, now };
            let (update, waits) = evaluator.next(status.update.as_ref());
            let is_recorded = status.update.as_ref().is_some_and(|it| it.failing_before == update.failing_before);
            let recording = || (!is_recorded).then(|| "the update is being recorded".to_owned());
            // No canary passes without a quorum, and a cluster that has never served may need this template to get one.
            let can_run_canary = status.last_good_spec.is_some() || observed.quorum_member().is_some();
            gate.closed = waits.as_ref().filter(|_| can_run_canary).map(|it| it.message.clone()).or_else(recording);
            if is_recorded && update.failure.is_none() {
                gate.exempt = numbers(&|it| update.failing_before.contains(&it.name) || !it.may_be_victim_of_update());
            }
            let roll = roll(&gate);
            plan.keep_last_good = numbers(&|it| {
                it.stage != Stage::Updated && !it.set_is_current && roll.updating_member != Some(it.number)
            });
            status.update = Some(update);
            // A cluster that has handed over runs no canary, and may serve again.
            if waits.is_none() && not_updated.is_empty() && !observed.has_stepped_down() {
                (status.last_good_spec, status.update) = (Some(pinned(mqc, cluster)), None);
            }
            plan.waits = waits;
            roll
        }
        // Nothing holds the machine version during this update, so the earlier template is forgotten at once.
        _ => {
            let is_done = not_updated.is_empty() && members.iter().all(Member::is_ready);
            let roll = roll(&gate);
            // Until a member has had its turn, the update can wait for the next window, and repairs can do without it.
            let is_untouched = |it: &Member<'_>| {
                let exists = observed.members.get(&it.number).is_some_and(|member| member.stateful_set.is_some());
                (it.is_early || (it.stage == Stage::LastGood && !it.set_is_current))
                    && !(exists && roll.write.contains(&it.number))
            };
            if not_updated.is_empty() || !members.iter().all(is_untouched) {
                status.last_good_spec = is_done.then(|| pinned(mqc, cluster));
            }
            roll
        }
    };
    plan.status = Some(status).filter(|it| it.last_good_spec.is_some() || it.update.is_some());
    (roll, plan)
}

/// The spec as JSON, with the image that it stands for now.
fn pinned(mqc: &MessageQueueCluster, cluster: &ValidatedCluster) -> String {
    let spec =
        MessageQueueClusterSpec { image: Some(cluster.template.image.clone()), version: None, ..mqc.spec.clone() };
    json!(spec).to_string()
}

struct RolloutEvaluator<'a> {
    canary: CanarySpec,
    cluster: &'a ValidatedCluster,
    observed: &'a ObservedCluster,
    members: &'a [Member<'a>],
    now: Timestamp,
}

impl RolloutEvaluator<'_> {
    /// The next status of the update, and why no further member is updated now.
    fn next(&self, before: Option<&UpdateStatus>) -> (UpdateStatus, Option<Blocker>) {
        let began = before.and_then(|it| it.since.parse().ok()).unwrap_or(self.now);
        let mut update = UpdateStatus {
            since: began.to_string(),
            template: self.cluster.rollout.desired.clone(),
            failing_before: self.failing_before(before),
            ..UpdateStatus::default()
        };
        let paused = |why: String| Blocker {
            reason: Reason::RolloutPaused,
            message: format!("the update is paused, and nothing is rolled back: {why}"),
        };
        if self.cluster.hibernate {
            return (update, Some(paused("the cluster is hibernated".into())));
        }
        let updated = || self.members.iter().filter(|member| member.stage == Stage::Updated);
        let excuse = |member: &Member<'_>| self.excuse(member, &update.failing_before);
        let mut failure = updated().filter(|it| excuse(it).is_none()).find_map(|it| it.crash(self.now));
        let pending = updated().filter(|member| !self.has_passed(member));
        let mut waits = match pending.min_by_key(|member| (member.is_ready(), member.problem().is_none())) {
            None => self.members.iter().filter(|it| it.stage == Stage::LastGood).find_map(Member::problem).map(|why| {
                paused(format!("{why}, and has not been updated. To update it regardless, remove rollout.canary"))
            }),
            Some(member) => Some(match (self.blocker(member), excuse(member), member.problem()) {
                (Some(blocker), ..) => paused(blocker),
                (None, Some(excuse), Some(problem)) => paused(format!("{problem}, but {excuse}")),
                (None, excuse, _) => {
                    let known = before.and_then(|it| it.checking.as_ref()).filter(|it| it.name == member.name);
                    let since = known.and_then(|it| it.since.parse().ok()).unwrap_or(self.now);
                    update.checking = Some(CheckedMember { name: member.name.clone(), since: since.to_string() });
                    failure = failure.or_else(|| self.failure(member, since).filter(|_| excuse.is_none()));
                    let message =
                        format!("{} has to pass the canary for {} s", member.name, self.canary.stable_seconds);
                    Blocker { reason: Reason::RollingOut, message }
                }
            }),
        };
        // A failure that began just before the update shows only in the next probe.
        if waits.is_none() && updated().next().is_none() && elapsed(began, self.now) < self.canary.fresh_probe() {
            waits =
                Some(Blocker { reason: Reason::RollingOut, message: "checking the members before the update".into() });
        }
        if let Some(evidence) = failure {
            waits = Some(Blocker { reason: Reason::RollingOut, message: "the update is being rolled back".into() });
            update.checking = None;
            update.failure = Some(format!("with image {}, {evidence}", self.cluster.template.image));
        }
        (update, waits)
    }

    /// A member is listed only before the first one is updated. It stays listed if it is updated while it fails.
    fn failing_before(&self, before: Option<&UpdateStatus>) -> Vec<String> {
        let has_begun = self.members.iter().any(|member| member.stage == Stage::Updated && !member.is_early);
        let is_listed = |member: &&Member<'_>| {
            let was_listed = before.is_some_and(|it| it.failing_before.contains(&member.name));
            match member.stage {
                // It may still lack a node. A crash or a failing canary is held against the update.
                _ if member.is_early && !member.is_ready() && member.crash(self.now).is_none() => {
                    was_listed || !has_begun
                }
                Stage::Updated => was_listed,
                Stage::LastGood => member.problem().is_some() && (was_listed || !has_begun),
                Stage::Abandoned => false,
            }
        };
        self.members.iter().filter(is_listed).map(|member| member.name.clone()).collect()
    }

    fn has_passed(&self, member: &Member<'_>) -> bool {
        let is_closed = self.observed.has_stepped_down() || self.cluster.going == Some(member.number);
        // It is checked once the alarm has ended, and at the latest before the update is complete.
        let is_checked_later = || {
            member.blocked_by().is_some()
                && self.members.iter().any(|other| other.stage != Stage::Updated)
                && alarm_remedy::ends_all_alarms(self.cluster, self.observed)
        };
        member.is_ready()
            && (is_closed || member.is_too_old() || member.passing_for() >= self.canary.stable() || is_checked_later())
    }

    /// Why no failure of this member causes a rollback.
    fn excuse(&self, member: &Member<'_>, failing_before: &[String]) -> Option<&'static str> {
        if failing_before.contains(&member.name) {
            Some("it was failing before the update")
        } else if self.observed.lost.contains_key(&member.number)
            || self.observed.stranded.contains(&member.number)
            || member.is_unreachable()
        {
            Some("its node or volume is unavailable")
        } else if self.cluster.going == Some(member.number) {
            Some("it is leaving the cluster")
        } else {
            (!self.cluster.rollout.can_roll_back()).then_some("no earlier template is recorded")
        }
    }

    /// What keeps this member from passing, however good its template is.
    fn blocker(&self, member: &Member<'_>) -> Option<String> {
        if let Some(alarm) = member.blocked_by() {
            let name = &member.name;
            return Some(format!(
                "the canary of {name} is blocked by {alarm}. If the update caused that, revert it. Otherwise end the alarm, for example with more memory or larger volumes"
            ));
        }
        let problem = member.problem()?;
        let down = self.members.iter().find(|other| other.stage == Stage::LastGood && !other.is_ready())?;
        Some(format!("{problem} while {}, which has not been updated, is not ready", down.name))
    }

    /// Probes may have failed only because another member was down, so one that began after `since` must fail too.
    fn failure(&self, member: &Member<'_>, since: Timestamp) -> Option<String> {
        let (waited, failures) = (elapsed(since, self.now), member.consecutive_failures());
        if self.canary.is_failing(failures) && waited >= self.canary.fresh_probe() {
            return Some(format!("{}, {failures} times in a row", member.problem()?));
        }
        (waited >= self.canary.deadline()).then(|| {
            let state = member.problem().map(|problem| format!(": {problem}")).unwrap_or_default();
            format!("{} did not pass the canary within {} s{state}", member.name, self.canary.deadline().as_secs())
        })
    }
}
