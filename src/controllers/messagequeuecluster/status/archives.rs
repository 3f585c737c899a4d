//! Computes a cluster's status fields and Kubernetes Events about continuous backups (archives).
//!
//! A cluster may write an archive (`status.archive`), follow one as a standby (`status.standby`), or be restored from
//! one (`status.restore`).

use jiff::Timestamp;
use kube::runtime::events::{Event, EventType};

use super::super::{
    archive_settings::BootstrapMode,
    observe::ObservedCluster,
    plan::{BootstrapGuard, ClusterPlan},
    validate::ValidatedCluster,
};
use crate::{
    api::v1alpha1::{
        ClusterArchiveStatus, ConditionType, GapStatus, HandOverStatus, KeptBackup, MessageQueueClusterStatus, Promote,
        Reason, RestoreStatus, StandbyStatus,
    },
    broker_admin::{ArchiveBackup, ArchivePoint, ArchiveState, Promotion, SourceProgress},
    formats::pluralize::counted,
    pods::archive_mounts::location,
    reconciler::status::event,
};

/// RFC 3339, with milliseconds if there are any, so that it can be used as the time of a restore.
pub fn time(ms: u64) -> String {
    Timestamp::from_millisecond(number(ms)).unwrap_or(Timestamp::MAX).to_string()
}

fn number(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

fn time_of(point: Option<ArchivePoint>) -> Option<String> {
    point.map(|point| time(point.time_ms))
}

/// While the brokers know nothing, the former values stay.
pub fn archive(
    before: Option<ClusterArchiveStatus>,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &ClusterPlan,
) -> Option<ClusterArchiveStatus> {
    let wanted = &cluster.template.archive.as_ref()?.mounted;
    let mut status = ClusterArchiveStatus {
        armed: plan.archives.hand_over.armed.clone(),
        demotion_armed: plan.archives.demotion.armed.clone(),
        ..before.unwrap_or_default()
    };
    if let Some(said) = observed.archive().filter(|_| plan.guard.cluster_id().is_some()) {
        let backlogs = observed.health().filter_map(|(_, health)| Some(health.archive.as_ref()?.backlog_bytes));
        status.backlog_bytes = number(backlogs.max().unwrap_or_default());
        let hand_over = said.hand_over.as_ref();
        status.hand_over = hand_over.map(|it| HandOverStatus { id: it.id.clone(), stage: format!("{:?}", it.stage) });
        if said.last_point.is_some() || said.state == ArchiveState::Healthy {
            let kept = |backup: &ArchiveBackup| {
                let ArchivePoint { point, time_ms } = backup.point?;
                Some(KeptBackup { name: backup.name.clone(), point: number(point), point_time: time(time_ms) })
            };
            let gaps = said.gaps.iter().map(|gap| GapStatus { from: time(gap.from_ms), to: gap.to_ms.map(time) });
            let runs_spec = said.url == wanted.url() && plan.outdated.is_empty() && !plan.hands_off && !cluster.frozen;
            // Until the store answers, a new coordinator repeats the points of the former one, and of its store.
            let works =
                matches!(said.state, ArchiveState::Healthy | ArchiveState::Lagging | ArchiveState::QueuesBehind);
            let has_begun = runs_spec && said.coordinator && works;
            status = ClusterArchiveStatus {
                store: has_begun.then(|| location(&wanted.store)).or(status.store),
                first_point: time_of(said.first_point),
                last_point: time_of(said.last_point),
                last_exact_point: time_of(said.last_exact_point),
                gaps: gaps.collect(),
                queues_behind: said.queues_behind.names.clone(),
                backups: said.backups.iter().filter_map(kept).collect(),
                ..status
            };
        }
    }
    Some(status).filter(|status| *status != ClusterArchiveStatus::default())
}

/// It stays after the promotion, even if the spec loses `standby`.
pub fn standby(
    before: Option<StandbyStatus>,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &ClusterPlan,
    now: Timestamp,
) -> Option<StandbyStatus> {
    let has = |source: &SourceProgress| StandbyStatus {
        point: source.point.map(|point| number(point.point)),
        point_time: time_of(source.point),
        queues_behind: source.queues_behind.names.clone(),
        ..StandbyStatus::default()
    };
    if let Some(standby) = &plan.archives.standby {
        let lag = |source: &SourceProgress| source.point.map(|_| number(source.lag_ms / 1000));
        let said = observed.source().map(|source| StandbyStatus { lag_seconds: lag(source), ..has(source) });
        let reader = cluster.archives.source.as_ref().and_then(|source| observed.members.get(&source.member));
        // A reader that answers without a source has a new disk.
        let known = before.filter(|_| reader.is_none_or(|reader| reader.health().is_none()));
        return Some(StandbyStatus { armed: standby.armed.clone(), ..said.or(known).unwrap_or_default() });
    }
    if !cluster.archives.was_standby || !matches!(plan.guard, BootstrapGuard::Bootstrapped { .. }) {
        return before;
    }
    let before = before.unwrap_or_default();
    let bootstrapped_at = observed.source().and_then(|source| source.founded_at_ms).map(time);
    let promoted_at = bootstrapped_at.or(before.promoted_at.clone()).or_else(|| Some(now.to_string()));
    Some(match observed.source() {
        Some(source) => {
            let promotion = source.promotion.map(|promotion| match promotion {
                Promotion::Switchover => Promote::Switchover,
                Promotion::Failover => Promote::Failover,
                Promotion::ForcedFailover => Promote::ForcedFailover,
            });
            let fencing_record = source.point.map(ArchivePoint::fencing_record);
            StandbyStatus { promoted_at, promotion, fencing_record, unfenced: source.unfenced, ..has(source) }
        }
        // Only the bootstrap member knows.
        None => {
            let unfenced = before.unfenced && observed.health().count() < cluster.members.len();
            StandbyStatus { promoted_at, unfenced, lag_seconds: None, armed: None, ..before }
        }
    })
}

/// Notes the beginning and the progress of a restore from an archive, and drops one that was given up.
pub fn restore(
    before: Option<RestoreStatus>,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &ClusterPlan,
    now: Timestamp,
) -> Option<RestoreStatus> {
    if let Some(archive) = plan.archives.restore.as_ref().and_then(|restore| restore.begins.clone()) {
        return Some(RestoreStatus { archive: Some(archive), started_at: Some(now.to_string()), ..Default::default() });
    }
    let before = before?;
    let is_blank = matches!(plan.guard, BootstrapGuard::Bootstrap { .. } | BootstrapGuard::Standby);
    let is_wanted = matches!(cluster.archives.bootstrap_mode, BootstrapMode::Restore { .. });
    let read = observed.source().filter(|_| before.archive.is_some() && !cluster.archives.was_standby);
    match read {
        None if before.archive.is_some() && is_blank && !is_wanted => None,
        None => Some(before),
        Some(source) => Some(RestoreStatus {
            point: source.point.map(|point| number(point.point)),
            point_time: time_of(source.point),
            queues: source.point.map(|_| number(source.queues)),
            messages: source.point.map(|_| number(source.messages)),
            queues_behind: source.queues_behind.names.clone(),
            bytes_present: number(source.bytes_read).max(before.bytes_present),
            ..before
        }),
    }
}

/// Did something change that a next step or a person waits for?
pub fn is_urgent(before: &MessageQueueClusterStatus, after: &MessageQueueClusterStatus) -> bool {
    let awaited = |status: &MessageQueueClusterStatus| {
        let reason = |type_| status.condition(type_).map(|condition| condition.reason.clone());
        (
            status.archive.as_ref().map(|it| (it.armed.clone(), it.demotion_armed.clone(), it.hand_over.clone())),
            status.standby.as_ref().map(|it| (it.armed.clone(), it.promoted_at.clone(), it.unfenced)),
            status.restore.as_ref().map(|it| it.archive.clone()),
            [ConditionType::Following, ConditionType::Superseded].map(reason),
            status.is(ConditionType::ArchiveHealthy),
        )
    };
    awaited(before) != awaited(after)
}

/// Do the two differ only in the times and sizes that move all the time?
pub fn has_only_moved(before: &MessageQueueClusterStatus, after: &MessageQueueClusterStatus) -> bool {
    let still = |status: &MessageQueueClusterStatus| {
        let mut status = status.clone();
        if let Some(archive) = &mut status.archive {
            archive.backlog_bytes = 0;
            let times = [&mut archive.first_point, &mut archive.last_point, &mut archive.last_exact_point];
            times.into_iter().flatten().for_each(String::clear);
        }
        if let Some(standby) = &mut status.standby {
            (standby.point, standby.point_time, standby.lag_seconds) = (standby.point.map(|_| 0), None, None);
        }
        status
    };
    still(before) == still(after)
}

/// Says from which point a cluster began, and how old that was: a `time` may have been left in a manifest.
pub fn restored(restore: &RestoreStatus) -> Option<Event> {
    let archive = restore.archive.as_ref()?;
    let at = |text: &Option<String>| text.as_ref()?.parse::<Timestamp>().ok();
    let mut note = format!("the cluster was restored from {archive}");
    if let (Some(point), Some(made), Some(restored)) =
        (restore.point, at(&restore.point_time), at(&restore.completed_at))
    {
        let age = match restored.duration_since(made).as_mins().max(0) {
            minutes @ ..120 => counted(minutes, "minute"),
            minutes @ ..2880 => counted(minutes / 60, "hour"),
            minutes => counted(minutes / 1440, "day"),
        };
        note.push_str(&format!(", at point {point} of {made}, which was {age} old"));
    }
    Some(with_queues_behind(Reason::Restored, note, &restore.queues_behind))
}

fn with_queues_behind(reason: Reason, note: String, queues: &[String]) -> Event {
    match queues {
        [] => event(EventType::Normal, &reason.to_string(), &note),
        _ => event(
            EventType::Warning,
            &reason.to_string(),
            &format!("{note}; behind: {}; Kafka transactions, if any, may be torn", queues.join(", ")),
        ),
    }
}

pub fn events(before: &MessageQueueClusterStatus, after: &MessageQueueClusterStatus) -> Vec<Event> {
    let gaps = |status: &MessageQueueClusterStatus| status.archive.clone().unwrap_or_default().gaps;
    let known = gaps(before);
    let new = gaps(after).into_iter().filter(|gap| known.iter().all(|known| known.from != gap.from));
    let gap = |gap: GapStatus| {
        let to = gap.to.map_or_else(|| "on".to_owned(), |to| format!("to {to}"));
        let note = format!(
            "the archive has no exact point from {} {to}; a restore to that period needs allowPartial",
            gap.from
        );
        event(EventType::Warning, &Reason::ArchiveGap.to_string(), &note)
    };
    let mut events: Vec<Event> = new.map(gap).collect();
    let promoted = |status: &MessageQueueClusterStatus| status.standby.clone().filter(|it| it.promoted_at.is_some());
    if let (Some(_), None, Some(standby)) = (&before.standby, promoted(before), promoted(after)) {
        let how = standby.promotion.map_or_else(String::new, |promotion| format!(" ({promotion:?})"));
        let point = standby.point.zip(standby.point_time);
        let from =
            point.map_or_else(String::new, |(point, time)| format!(", and continues from point {point} of {time}"));
        let note = format!("the standby is the primary now{how}{from}");
        events.push(with_queues_behind(Reason::Promoted, note, &standby.queues_behind));
    }
    let reason = |status: &MessageQueueClusterStatus| Some(status.condition(ConditionType::Superseded)?.reason.clone());
    if let Some(now) = after.condition(ConditionType::Superseded).filter(|_| reason(before) != reason(after)) {
        events.push(event(EventType::Normal, &now.reason, &now.message));
    }
    events
}
