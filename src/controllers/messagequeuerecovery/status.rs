//! Computes the status of a `MessageQueueRecovery`, including a forecast of the data that the recovery would lose.

use jiff::Timestamp;
use kube::Resource;
use serde_json::json;

use crate::{
    api::v1alpha1::{
        ConditionType, MessageQueueRecovery, MessageQueueRecoveryStatus, Reason, RecoveryForecast, RecoveryPhase,
    },
    broker_admin::{Endpoint, RecoveryPlan},
    formats::pluralize::{counted, there_are},
    reconciler::conditions::{ConditionState, ConditionStatus, merged},
};

/// The most bytes of queues' names in the forecast. The API server stores no object of more than 1.5 MiB.
const MAX_NAMES: usize = 1_000_000;

/// The reason and message for the condition after a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepReport {
    pub reason: Reason,
    pub message: String,
}

impl StepReport {
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    /// If approval is needed although `spec.approve` is set, says first that it names another plan.
    fn despite(&self, approved: Option<&str>, hash: Option<&str>) -> String {
        match approved.filter(|_| self.reason == Reason::ApprovalNeeded && approved != hash) {
            Some(approved) => format!(
                "spec.approve is {approved:?}, which differs from the hash of the present plan, so nothing is done: {}",
                self.message
            ),
            None => self.message.clone(),
        }
    }

    /// Asks a person to decide, and explains how to approve the plan.
    pub fn approve(status: &MessageQueueRecoveryStatus) -> Self {
        let forecast = status.forecast.clone().unwrap_or_default();
        let hash = status.plan_hash.as_deref().unwrap_or_default();
        let lost = match forecast.losing {
            0 => "no queue loses confirmed messages".to_owned(),
            losing => format!("{losing} of {} may lose messages (status.forecast)", counted(forecast.queues, "queue")),
        };
        let unlisted = match forecast.unlisted {
            0 => String::new(),
            some => format!(
                ". {} not listed there: POST /v1/recovery/plan of the brokers' admin API names all, and changes nothing",
                there_are(some, "queue")
            ),
        };
        let first = match forecast.missing.as_slice() {
            [] => "Keep all disks".to_owned(),
            missing => format!("Make sure that {} can never start again on the old disks", missing.join(", ")),
        };
        Self::new(
            Reason::ApprovalNeeded,
            format!(
                "the cluster can continue from the disks of {}: {lost}{unlisted}. {first}, then set spec.approve to {hash}",
                forecast.from.join(", "),
            ),
        )
    }
}

/// What the plan would do, for a person to read.
pub fn forecast(plan: &RecoveryPlan, from: &[&Endpoint]) -> RecoveryForecast {
    let losses: Vec<String> = plan
        .may_have_lost()
        .map(|(queue, since_ms)| {
            let at = i64::try_from(since_ms).ok().filter(|ms| *ms > 0);
            let at = at.and_then(|ms| Timestamp::from_millisecond(ms).ok());
            at.map_or_else(|| queue.clone(), |at| format!("{queue}: what was confirmed after {at}"))
        })
        .collect();
    let (queues, losing) = (plan.plan.groups.iter().map(|group| group.queues.len() as i64).sum(), losses.len() as i64);
    let mut budget = MAX_NAMES;
    let losses = as_many_as_fit(losses, &mut budget);
    let unharmed = as_many_as_fit(plan.unharmed(), &mut budget);
    RecoveryForecast {
        from: from.iter().map(|endpoint| endpoint.member.clone()).collect(),
        missing: plan.plan.absent.clone(),
        unlisted: queues - (losses.len() + unharmed.len()) as i64,
        queues,
        losing,
        losses,
        unharmed,
        loses_metadata: plan.may_have_lost_metadata(),
    }
}

/// The first of the texts that fit into `budget` bytes of JSON, which is reduced by their length. If one does not fit,
/// no budget is left for others.
fn as_many_as_fit(texts: impl IntoIterator<Item = String>, budget: &mut usize) -> Vec<String> {
    let fits = |text: &String| {
        // Each text has quotation marks and a comma.
        let left = budget.checked_sub(json!(text).to_string().len() + 1);
        *budget = left.unwrap_or(0);
        left.is_some()
    };
    texts.into_iter().take_while(fits).collect()
}

pub fn next(
    recovery: &MessageQueueRecovery,
    mut status: MessageQueueRecoveryStatus,
    step_report: &StepReport,
    now: Timestamp,
) -> MessageQueueRecoveryStatus {
    let is_done = status.phase == RecoveryPhase::Completed;
    let truth = |is: bool| if is { ConditionStatus::True } else { ConditionStatus::False };
    let message = step_report.despite(recovery.spec.approve.as_deref(), status.plan_hash.as_deref());
    let verdict = |is| ConditionState::new(truth(is), step_report.reason, message.clone());
    let mut verdicts = vec![(ConditionType::Ready, verdict(is_done))];
    match (status.phase, step_report.reason) {
        (RecoveryPhase::Completed, _) => {}
        (RecoveryPhase::Failed, _) | (_, Reason::ApprovalNeeded) => {
            verdicts.push((ConditionType::Stalled, verdict(true)))
        }
        _ => verdicts.push((ConditionType::Reconciling, verdict(true))),
    }
    status.observed_generation = recovery.meta().generation;
    status.conditions = merged(&status.conditions, verdicts, recovery.meta().generation, now);
    status
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker_admin::{PlannedCluster, PlannedQueue, PlannedRaftGroup};

    /// A plan with this many queues, of which every second one may lose messages.
    fn plan(queues: usize) -> RecoveryPlan {
        let group = |number: usize| PlannedRaftGroup {
            group: number as u64 + 1,
            outcome: if number.is_multiple_of(2) { "whole" } else { "behind" }.into(),
            queues: vec![PlannedQueue { vhost: "/".into(), name: format!("q{number:04}\"{}", "x".repeat(90)) }],
            ..PlannedRaftGroup::default()
        };
        let plan = PlannedCluster { groups: (0..queues).map(group).collect(), ..PlannedCluster::default() };
        RecoveryPlan { plan, ..RecoveryPlan::default() }
    }

    #[test]
    fn the_forecast_lists_all_queues_that_fit_and_losing_ones_first() {
        // Each queue takes about 105 bytes, so 9,500 fit.
        for (queues, losses, all_fit) in
            [(100, 50, true), (9_000, 4_500, true), (12_000, 6_000, false), (40_000, 0, false)]
        {
            let forecast = forecast(&plan(queues), &[]);
            let listed = forecast.losses.len() + forecast.unharmed.len();
            assert_eq!((forecast.queues, forecast.losing), (queues as i64, queues as i64 / 2));
            assert_eq!(forecast.unlisted, (queues - listed) as i64);
            assert_eq!(forecast.unlisted == 0, all_fit, "{queues} queues: {listed} are listed");
            match losses {
                0 => assert_eq!(forecast.unharmed.len(), 0, "losing ones alone fill the list"),
                losses => assert_eq!(forecast.losses.len(), losses),
            }
            let size = json!(forecast).to_string().len();
            assert!(size < 1_010_000 && (all_fit || size > 990_000), "{queues} queues take {size} bytes");
            let status =
                MessageQueueRecoveryStatus { forecast: Some(forecast), ..MessageQueueRecoveryStatus::default() };
            assert_eq!(StepReport::approve(&status).message.contains("POST /v1/recovery/plan"), !all_fit);
        }
    }
}
