//! Computes the status conditions that say whether a cluster's backup archive works (`ArchiveHealthy`), whether a
//! standby follows its primary (`Following`), and whether another cluster has taken over (`Superseded`).
//!
//! Also computes how archives affect the other conditions.

use super::super::{
    super::{
        apply::ApplyOutcome,
        observe::ObservedCluster,
        plan::{BootstrapGuard, ClusterPlan, Reader},
        validate::ValidatedCluster,
    },
    archives::time,
};
use crate::{
    api::v1alpha1::{ConditionType, MessageQueueCluster, MessageQueueClusterStatus, Reason},
    broker_admin::{ArchiveState, ArchiveStatus, HandOverStage, NamedQueues, SourceProblem, SourceStage},
    formats::pluralize::counted,
    pods::archive_mounts::location,
    reconciler::conditions::{ConditionState, ConditionStatus},
};

type Finding = (Reason, String);

#[derive(Debug, Default)]
pub struct ArchiveFindings {
    pub conditions: Vec<(ConditionType, ConditionState)>,
    /// Why the cluster serves no clients, by design.
    pub closed: Option<Finding>,
    /// Why the spec is not in effect, the most important first.
    pub unmet: Vec<Finding>,
    /// What needs attention, though the spec is in effect.
    pub failing: Option<Finding>,
    /// Does the spec have `standby`, although the cluster was promoted?
    pub is_past_standby: bool,
    is_restoring: bool,
}

impl ArchiveFindings {
    /// `status` has this pass's fields, and still the former conditions.
    pub fn of(
        mqc: &MessageQueueCluster,
        cluster: &ValidatedCluster,
        observed: &ObservedCluster,
        plan: &ClusterPlan,
        outcome: &ApplyOutcome,
        status: &MessageQueueClusterStatus,
    ) -> Self {
        let promoted = status.standby.as_ref().filter(|standby| standby.promoted_at.is_some());
        let mut found = Self { is_past_standby: promoted.is_some() && mqc.spec.standby.is_some(), ..Self::default() };
        let superseded = superseded(observed, status);
        if cluster.hibernate {
            found.conditions.extend(superseded.map(|verdict| (ConditionType::Superseded, verdict)));
            return found;
        }
        let archives = &plan.archives;
        found.is_restoring = archives.restore.is_some();
        let states = [
            archives.demotion.state.as_ref(),
            outcome.bootstrap_refused.as_ref(),
            archives.restore.as_ref().map(|restore| &restore.state),
            archives.standby.as_ref().and_then(|standby| standby.promotion.as_ref()),
            outcome.held.iter().find(|held| held.reason == Reason::HandingOver),
            archives.hand_over.state.as_ref().filter(|_| superseded.is_none()),
        ];
        found.unmet.extend(states.into_iter().flatten().map(|state| (state.reason, state.message.clone())));
        found.unmet.extend(lacking_copies(observed));
        if promoted.is_some_and(|standby| standby.unfenced) {
            let message = "the former primary may still serve, since its bucket has no record of the forced \
                           failover: stop it, or let this cluster reach that bucket; keep spec.standby until then";
            let said = observed.source().and_then(|source| source.message.as_ref());
            found.unmet.push((Reason::Unfenced, said.map_or(message.into(), |said| format!("{message} ({said})"))));
        }
        if archives.standby.is_some() {
            found.record_standby(cluster, observed, archives.is_promoting());
        } else if let Some(superseded) = superseded {
            let said = (Reason::Superseded, superseded.message.clone());
            // After a planned hand-over, this is what the spec asks for.
            let is_planned =
                mqc.spec.archive.as_ref().is_some_and(|archive| archive.hand_over) || archives.demotion.state.is_some();
            found.unmet.splice(..0, (!is_planned).then(|| said.clone()));
            found.closed = Some(said);
            found.conditions.push((ConditionType::Superseded, superseded));
        } else {
            found.closed = handing_over(observed);
            found.record_own_archive(cluster, observed, plan, status);
        }
        found
    }

    fn record_standby(&mut self, cluster: &ValidatedCluster, observed: &ObservedCluster, is_promoting: bool) {
        self.closed = Some((Reason::Standby, "a standby serves no clients until it is promoted".into()));
        // A silent primary or a bucket that is down is the reason for a failover, and nothing to correct.
        let reader = Reader::find(cluster, observed).filter(|_| !is_promoting);
        let following = match is_promoting {
            true => ConditionState::new(ConditionStatus::False, Reason::Promoting, "the standby is being promoted"),
            false => following(cluster, reader.as_ref()),
        };
        if following.status != ConditionStatus::True {
            self.unmet.push((following.reason, following.message.clone()));
        }
        self.conditions.push((ConditionType::Following, following));
        if cluster.template.archive.is_some() {
            let verdict = match reader.and_then(|it| it.blocker()).filter(|it| it.reason == Reason::OwnArchiveUnusable)
            {
                Some(problem) => {
                    self.unmet.push((problem.reason, problem.message.clone()));
                    ConditionState::new(ConditionStatus::False, problem.reason, problem.message)
                }
                None => ConditionState::new(
                    ConditionStatus::Unknown,
                    Reason::Standby,
                    "the archive begins with the promotion",
                ),
            };
            self.conditions.push((ConditionType::ArchiveHealthy, verdict));
        }
    }

    fn record_own_archive(
        &mut self,
        cluster: &ValidatedCluster,
        observed: &ObservedCluster,
        plan: &ClusterPlan,
        status: &MessageQueueClusterStatus,
    ) {
        let Some(wanted) = &cluster.template.archive else { return };
        let is_bootstrapped = matches!(plan.guard, BootstrapGuard::Bootstrapped { .. });
        let verdict = match (observed.archive().filter(|_| is_bootstrapped), &self.closed) {
            (Some(_), Some((Reason::HandedOver, message))) => {
                ConditionState::new(ConditionStatus::True, Reason::HandedOver, message)
            }
            (Some(archive), _) => healthy(archive),
            (None, _) => {
                ConditionState::new(ConditionStatus::Unknown, Reason::NoAnswer, "no broker reports the archive's state")
            }
        };
        let said = (verdict.reason, verdict.message.clone());
        // Once the archive has begun, a store that is away does not undo the spec.
        let store = status.archive.as_ref().and_then(|archive| archive.store.as_ref());
        let has_begun = store == Some(&location(&wanted.mounted.store));
        match said.0 {
            _ if !is_bootstrapped || (cluster.paused && !has_begun) => {}
            // The members may still write to a former store.
            _ if !plan.outdated.is_empty() && !has_begun => {}
            reason if needs_intervention(reason) => self.unmet.push(said),
            Reason::StoreUnreachable | Reason::StoreRefuses if has_begun => self.failing = Some(said),
            _ if has_begun => {}
            _ if verdict.status == ConditionStatus::True => self.unmet.push((Reason::ArchiveStarting, STARTING.into())),
            _ => self.unmet.push(said),
        }
        self.conditions.push((ConditionType::ArchiveHealthy, verdict));
    }

    /// What does not continue until a person acts.
    pub fn stalled(&self) -> Option<Finding> {
        let is_mistyped = |reason: Reason| self.is_restoring && reason == Reason::StoreRefuses;
        self.unmet.iter().find(|(reason, _)| needs_intervention(*reason) || is_mistyped(*reason)).cloned()
    }

    pub fn attention(&self) -> Option<Finding> {
        let is_problem = |(reason, _): &&Finding| {
            use Reason::{OwnArchiveUnusable, RestoreBlocked, SourceSilent, StoreRefuses, StoreUnreachable, Unfenced};
            matches!(
                reason,
                StoreUnreachable | StoreRefuses | SourceSilent | OwnArchiveUnusable | RestoreBlocked | Unfenced
            )
        };
        self.stalled().or_else(|| self.unmet.iter().find(is_problem).or(self.failing.as_ref()).cloned())
    }

    pub fn about(&self, wanted: Reason) -> Option<Finding> {
        self.unmet.iter().find(|(reason, _)| *reason == wanted).cloned()
    }
}

fn needs_intervention(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::ArchiveTaken
            | Reason::WrongKey
            | Reason::ArchiveDamaged
            | Reason::NeedsUpgrade
            | Reason::NotInArchive
            | Reason::NeedsAllowPartial
            | Reason::ClaimedByAnother
            | Reason::PromotionRefused
            | Reason::DemotionRefused
            | Reason::HandOverFailed
            | Reason::Superseded
    )
}

const STARTING: &str = "the archive is being initialized";

fn healthy(archive: &ArchiveStatus) -> ConditionState {
    let (status, reason, said) = match archive.state {
        ArchiveState::Healthy if archive.continuous => {
            (ConditionStatus::True, Reason::Healthy, "the archive is up to date")
        }
        ArchiveState::Healthy => (ConditionStatus::True, Reason::Healthy, "the archive accepts backups"),
        ArchiveState::Starting => (ConditionStatus::Unknown, Reason::ArchiveStarting, STARTING),
        ArchiveState::Unknown => {
            (ConditionStatus::Unknown, Reason::NoAnswer, "this operator does not know the archive's state")
        }
        ArchiveState::WaitingForMembers => {
            (ConditionStatus::False, Reason::WaitingForMembers, "a member lacks the archive")
        }
        ArchiveState::StoreUnreachable => {
            (ConditionStatus::False, Reason::StoreUnreachable, "object storage does not respond")
        }
        ArchiveState::StoreRefuses => (ConditionStatus::False, Reason::StoreRefuses, "object storage rejects requests"),
        ArchiveState::ArchiveTaken => {
            (ConditionStatus::False, Reason::ArchiveTaken, "another cluster writes to this URL")
        }
        ArchiveState::WrongKey => (ConditionStatus::False, Reason::WrongKey, "no key decrypts the archive"),
        ArchiveState::ArchiveDamaged => (ConditionStatus::False, Reason::ArchiveDamaged, "the archive is damaged"),
        ArchiveState::Lagging => (ConditionStatus::False, Reason::Lagging, "the newest point is too old"),
        ArchiveState::QueuesBehind => {
            (ConditionStatus::False, Reason::QueuesBehind, "queues are behind: see status.archive")
        }
    };
    ConditionState::new(
        status,
        reason,
        archive.message.as_deref().filter(|_| status != ConditionStatus::True).unwrap_or(said),
    )
}

fn following(cluster: &ValidatedCluster, reader: Option<&Reader<'_>>) -> ConditionState {
    let no = |reason, message: String| ConditionState::new(ConditionStatus::False, reason, message);
    let Some(source) = &cluster.archives.source else {
        return ConditionState::new(ConditionStatus::Unknown, Reason::InvalidSpec, "the spec names no primary");
    };
    let Some(reader) = reader.filter(|reader| reader.has_source) else {
        let name = cluster.names.pod(source.member);
        return no(Reason::WaitingForMembers, format!("waiting for {name}, which reads the archive"));
    };
    let progress = &reader.progress;
    let problem = reader.blocker().filter(|_| match progress.trouble {
        // A primary that has handed over writes no further points.
        Some(SourceProblem::SourceSilent) => !progress.handed_over,
        Some(SourceProblem::WaitsForHandOver | SourceProblem::OwnArchiveUnusable) => false,
        _ => true,
    });
    match (problem, progress.stage) {
        // The primary may be about to begin its archive.
        (Some(problem), _) if problem.reason == Reason::NotInArchive => no(Reason::SourceSilent, problem.message),
        (Some(problem), _) => no(problem.reason, problem.message),
        (None, SourceStage::None | SourceStage::Reading | SourceStage::Complete) => {
            no(Reason::ReadingArchive, reader.reading())
        }
        (None, _) => {
            let more = if progress.handed_over { "; its primary has handed over" } else { "" };
            ConditionState::new(
                ConditionStatus::True,
                Reason::Following,
                format!("following {}{more}", location(&source.mounted.store)),
            )
        }
    }
}

/// It is for good, so the former condition counts while no broker says it.
fn superseded(observed: &ObservedCluster, status: &MessageQueueClusterStatus) -> Option<ConditionState> {
    let reason = |tail_archived| if tail_archived { Reason::TailArchived } else { Reason::Superseded };
    let Some(by) = observed.archive().and_then(|archive| archive.superseded.as_ref()) else {
        let former = status.condition(ConditionType::Superseded)?;
        let reason = reason(former.reason == Reason::TailArchived.to_string());
        return Some(ConditionState::new(ConditionStatus::True, reason, &former.message));
    };
    let next = match by.tail_archived {
        true => format!(
            "All its messages are archived. `kubectl holdfast demote` makes it a standby (fencing record {})",
            by.point.fencing_record()
        ),
        false => "Keep it until the reason is TailArchived: it still has to archive its messages from after that point"
            .to_owned(),
    };
    let message = format!(
        "{} became the primary ({:?}) at point {} of {}, so this cluster permanently rejects clients. {next}",
        by.by,
        by.promotion,
        by.point.point,
        time(by.point.time_ms)
    );
    Some(ConditionState::new(ConditionStatus::True, reason(by.tail_archived), message))
}

fn handing_over(observed: &ObservedCluster) -> Option<Finding> {
    let (reason, message) = match observed.archive()?.hand_over.as_ref()?.stage {
        HandOverStage::Closing => (Reason::HandingOver, "clients are rejected, and the last point is being stored"),
        HandOverStage::TakingBack => (Reason::HandingOver, "clients are rejected until the hand-over is taken back"),
        HandOverStage::HandedOver => (
            Reason::HandedOver,
            "the last point is archived; waiting for a standby with promote: Switchover to take over",
        ),
        HandOverStage::TakenBack | HandOverStage::GivenUp => return None,
    };
    Some((reason, message.into()))
}

/// Each member reports the queues of the whole cluster.
fn lacking_copies(observed: &ObservedCluster) -> Option<Finding> {
    let said = observed.health().filter_map(|(_, health)| health.lacking_copies.as_ref());
    let NamedQueues { count, names } = said.max_by_key(|queues| queues.count).filter(|queues| queues.count > 0)?;
    let more = if *count > names.len() as u64 { ", and more" } else { "" };
    let message =
        format!("a majority of the replicas is missing for {}: {}{more}", counted(*count, "queue"), names.join(", "));
    Some((Reason::QueuesLackCopies, message))
}
