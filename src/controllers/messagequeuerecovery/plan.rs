//! Decides the next step in the forced recovery of a cluster that has lost quorum. Does no I/O.

use super::status::StepReport;
use crate::{
    api::v1alpha1::{MessageQueueCluster, MessageQueueRecoverySpec, MessageQueueRecoveryStatus, Reason, RecoveryPhase},
    broker_admin::QuorumLoss,
    cluster_view::observe::ObservedCluster,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Situation {
    NoCluster,
    /// A member has a quorum.
    Served,
    /// The same, but this member has diverged replicas, which the others can replace.
    Replaceable {
        member: String,
    },
    /// A queue with diverged replicas has stopped, perhaps only because a member does not respond.
    Incomplete,
    /// No member with a disk of the cluster answers.
    Silent,
    /// Some members have a disk of the cluster, but they have no majority, or none without diverged replicas.
    QuorumLost {
        left: Vec<u32>,
        names: Vec<String>,
    },
}

pub fn loss(observed: &ObservedCluster) -> QuorumLoss {
    let has_diverged = observed.health().any(|(_, health)| health.diverged_without_quorum.is_some());
    if has_diverged { QuorumLoss::Diverged } else { QuorumLoss::Disks }
}

impl Situation {
    /// Members that do not answer count as missing. Users see them in `status.forecast.missing` before they approve.
    pub fn of(cluster: &MessageQueueCluster, observed: &ObservedCluster) -> Self {
        if observed.quorum_member().is_some() {
            if loss(observed) == QuorumLoss::Disks {
                let diverged = observed.health().find(|(_, health)| health.diverged.is_some());
                return diverged.map_or(Self::Served, |(_, health)| Self::Replaceable { member: health.name.clone() });
            }
            // `observed` has only the members with a pod. The status has all, and the UUIDs of those that have joined.
            let responds = |name: &str| observed.health().any(|(_, health)| health.name == name);
            if cluster.status_or_default().members.iter().any(|it| it.uuid.is_some() && !responds(&it.name)) {
                return Self::Incomplete;
            }
        }
        let left: Vec<u32> = observed.health().filter(|(_, h)| h.cluster_id.is_some()).map(|(n, _)| n).collect();
        let names = left.iter().map(|number| cluster.names().pod(*number)).collect();
        if left.is_empty() { Self::Silent } else { Self::QuorumLost { left, names } }
    }

    pub fn left(&self) -> impl Iterator<Item = &u32> {
        let left: &[u32] = if let Self::QuorumLost { left, .. } = self { left } else { &[] };
        left.iter()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Wait(StepReport),
    /// Have the brokers make a plan.
    Plan,
    AwaitApproval,
    /// Record that the approved plan is to be carried out.
    Begin,
    CarryOut,
    Complete,
    /// Give up a recovery that has begun.
    Fail(StepReport),
}

pub fn next(spec: &MessageQueueRecoverySpec, status: &MessageQueueRecoveryStatus, situation: &Situation) -> Step {
    let is_begun = status.phase == RecoveryPhase::Recovering;
    let wait = |reason, message: &str| Step::Wait(StepReport::new(reason, message));
    match situation {
        Situation::Served | Situation::Replaceable { .. } if is_begun => Step::Complete,
        Situation::Replaceable { member } => wait(
            Reason::NothingToRecover,
            &format!(
                "the cluster has quorum without the diverged replicas of {member}: run `holdfast-broker discard-diverged` there"
            ),
        ),
        Situation::Served => wait(Reason::NothingToRecover, "the cluster has quorum: there is nothing to recover"),
        Situation::NoCluster if is_begun => Step::Fail(StepReport::new(
            Reason::ClusterMissing,
            "the cluster was deleted before the recovery was complete",
        )),
        // No member answers, because the members have applied their parts of the plan and are restarting. `Begin` keeps
        // the recovery in its phase until they answer.
        Situation::Silent | Situation::Incomplete if is_begun => Step::Begin,
        Situation::Incomplete => wait(
            Reason::NoAnswer,
            "a queue with diverged replicas has lost quorum, and not all members respond: start them first",
        ),
        Situation::NoCluster => wait(Reason::NothingToRecover, "there is no such cluster in this namespace"),
        Situation::Silent => wait(
            Reason::NoAnswer,
            "no member with a disk of the cluster responds: start one (its pod may wait for a volume that is gone)",
        ),
        Situation::QuorumLost { .. } if is_begun => Step::CarryOut,
        Situation::QuorumLost { names, .. } => match (&status.forecast, &status.plan_hash) {
            (Some(forecast), Some(hash)) if forecast.from == *names => match &spec.approve {
                Some(approved) if approved == hash => Step::Begin,
                _ => Step::AwaitApproval,
            },
            _ => Step::Plan,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v1alpha1::{ClusterReference, RecoveryForecast};

    #[test]
    fn a_recovery_starts_only_after_its_plan_is_approved() {
        let halved = |names: &[&str]| Situation::QuorumLost {
            left: (0..names.len() as u32).collect(),
            names: names.iter().map(ToString::to_string).collect(),
        };
        let one = || halved(&["demo-0-0"]);
        let (pending, waiting, begun) =
            (RecoveryPhase::Pending, RecoveryPhase::WaitingForApproval, RecoveryPhase::Recovering);
        let table: [(&str, RecoveryPhase, Option<&str>, Situation, &str); 12] = [
            ("no cluster", pending, None, Situation::NoCluster, "Wait"),
            ("a cluster that serves", pending, None, Situation::Served, "Wait"),
            ("… whatever is approved", waiting, Some("abc"), Situation::Served, "Wait"),
            ("nobody answers", pending, None, Situation::Silent, "Wait"),
            ("a plan that nobody has read", waiting, None, one(), "AwaitApproval"),
            ("another plan is approved", waiting, Some("abd"), one(), "AwaitApproval"),
            ("this plan is approved", waiting, Some("abc"), one(), "Begin"),
            ("another disk is there too", waiting, Some("abc"), halved(&["demo-0-0", "demo-1-0"]), "Plan"),
            ("begun", begun, Some("abc"), one(), "CarryOut"),
            ("applied, and the members start", begun, Some("abc"), Situation::Silent, "Begin"),
            ("applied, and the cluster serves", begun, Some("abc"), Situation::Served, "Complete"),
            ("begun, and the cluster is deleted", begun, Some("abc"), Situation::NoCluster, "Fail"),
        ];
        for (what, phase, approve, situation, expected) in table {
            let spec = MessageQueueRecoverySpec {
                cluster: ClusterReference { name: "demo".into() },
                approve: approve.map(str::to_owned),
                offset_gap: None,
            };
            let forecast = RecoveryForecast { from: vec!["demo-0-0".into()], ..RecoveryForecast::default() };
            let status = MessageQueueRecoveryStatus {
                phase,
                plan_hash: Some("abc".into()),
                forecast: Some(forecast),
                ..MessageQueueRecoveryStatus::default()
            };
            let step = format!("{:?}", next(&spec, &status, &situation));
            assert!(step.starts_with(expected), "{what}: {step}");
        }
        let spec = MessageQueueRecoverySpec {
            cluster: ClusterReference { name: "demo".into() },
            approve: None,
            offset_gap: None,
        };
        assert_eq!(next(&spec, &MessageQueueRecoveryStatus::default(), &one()), Step::Plan);
    }
}
