//! Exports Prometheus metrics about backups, with one series for each backup schedule.
//!
//! They are computed from the watched schedules at every scrape. So they are complete right after the operator starts,
//! and disappear with their schedule.

use std::{fmt, time::Duration};

use jiff::Timestamp;
use kube::{ResourceExt, runtime::reflector::Store};
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::gauge::ConstGauge,
};

use crate::{
    api::v1alpha1::{BackupMention, ConditionType, MessageQueueBackupSchedule, MessageQueueBackupScheduleStatus},
    formats::cron_schedule::{CronSchedule, NextBackup},
};

#[derive(Debug)]
pub struct BackupMetrics(Store<MessageQueueBackupSchedule>);

impl BackupMetrics {
    pub fn new(schedules: Store<MessageQueueBackupSchedule>) -> Self {
        Self(schedules)
    }
}

/// Name, help text, and the value for a schedule. A schedule without a value has no series.
type Gauge = (&'static str, &'static str, fn(&Facts<'_>) -> Option<i64>);

const GAUGES: [Gauge; 6] = [
    (
        "holdfast_backup_last_completed_timestamp_seconds",
        "When the schedule's newest complete backup was completed, seconds since 1970",
        |it| seconds(it.status.last_completed.as_ref().and_then(time_of)),
    ),
    (
        "holdfast_backup_last_verified_timestamp_seconds",
        "When the schedule's newest verified backup was verified, seconds since 1970",
        |it| seconds(it.status.last_verified.as_ref().and_then(time_of)),
    ),
    (
        "holdfast_backup_healthy",
        "The schedule's condition BackupHealthy: 0 if the last backup failed, is damaged or lacks queues, else 1",
        |it| it.condition(ConditionType::BackupHealthy),
    ),
    (
        "holdfast_backup_verified",
        "The schedule's condition BackupVerified: 0 if the last verification found damage or failed, else 1",
        |it| it.schedule.spec.verification.as_ref().and_then(|_| it.condition(ConditionType::BackupVerified)),
    ),
    (
        "holdfast_backup_deadline_timestamp_seconds",
        "When the schedule's next backup has to be complete, seconds since 1970",
        |it| seconds(NextBackup::of(it.schedule).map(|next| next.deadline)),
    ),
    (
        "holdfast_backup_verification_deadline_timestamp_seconds",
        "When the schedule's next backup has to be verified, seconds since 1970",
        |it| seconds(it.verification_deadline()),
    ),
];

impl Collector for BackupMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let schedules = self.0.state();
        let schedules: Vec<_> = schedules.iter().map(|schedule| (labels(schedule), Facts::of(schedule))).collect();
        for (name, help, value) in GAUGES {
            let mut family = encoder.encode_descriptor(name, help, None, ConstGauge::new(0i64).metric_type())?;
            for (labels, facts) in &schedules {
                if let Some(value) = value(facts) {
                    ConstGauge::new(value).encode(family.encode_family(labels)?)?;
                }
            }
        }
        Ok(())
    }
}

fn labels(schedule: &MessageQueueBackupSchedule) -> [(&'static str, String); 3] {
    [
        ("namespace", schedule.namespace().unwrap_or_default()),
        ("messagequeuecluster", schedule.spec.cluster.name.clone()),
        ("schedule", schedule.name_any()),
    ]
}

struct Facts<'a> {
    schedule: &'a MessageQueueBackupSchedule,
    status: MessageQueueBackupScheduleStatus,
    /// None while no backups are due: the schedule is suspended or invalid, or the cluster is hibernated.
    cron: Option<CronSchedule>,
}

impl<'a> Facts<'a> {
    fn of(schedule: &'a MessageQueueBackupSchedule) -> Self {
        let rests = schedule.spec.suspend || schedule.is_idle();
        let cron = if rests { None } else { CronSchedule::of(&schedule.spec).ok() };
        Self { schedule, status: schedule.status.clone().unwrap_or_default(), cron }
    }

    /// 1 for True, 0 for False, None for Unknown.
    fn condition(&self, type_: ConditionType) -> Option<i64> {
        let found = self.status.conditions.iter().find(|condition| condition.type_ == type_.to_string())?;
        match found.status.as_str() {
            "True" => Some(1),
            "False" => Some(0),
            _ => None,
        }
    }

    /// When the last suspension or hibernation ended.
    fn resumed(&self) -> Option<Timestamp> {
        self.status.resumed_at.as_ref()?.parse().ok()
    }

    /// The time after which a verification is overdue. If every Nth backup is verified, the next verification follows
    /// the Nth backup after the last verified one. Both that backup and its verification may take their full time
    /// limits.
    fn verification_deadline(&self) -> Option<Timestamp> {
        let verification = self.schedule.spec.verification.as_ref()?;
        let asked = self.status.conditions.iter().find(|c| c.type_ == ConditionType::BackupVerified.to_string());
        let last = self.status.last_verified.as_ref().and_then(time_of);
        let since = last.or(asked.map(|condition| condition.last_transition_time.0))?;
        let mut due = since.max(self.resumed().unwrap_or(since));
        for _ in 0..verification.every.max(1) {
            due = self.cron.as_ref()?.next(due)?;
        }
        let to_verify = Duration::from_secs(verification.how.deadline_seconds.max(1) as u64);
        later(due, self.schedule.spec.backup.deadline() + to_verify)
    }
}

fn time_of(mention: &BackupMention) -> Option<Timestamp> {
    mention.at.parse().ok()
}

fn later(time: Timestamp, by: Duration) -> Option<Timestamp> {
    time.checked_add(by).ok()
}

fn seconds(time: Option<Timestamp>) -> Option<i64> {
    time.map(Timestamp::as_second)
}
