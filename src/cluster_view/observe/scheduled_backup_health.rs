//! Finds out whether a cluster's last scheduled backup succeeded, is recent, and has been verified.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Api, ResourceExt, api::ListParams};

use crate::{
    api::v1alpha1::{BackupMention, ConditionType, MessageQueueBackupSchedule, MessageQueueCluster},
    formats::cron_schedule::NextBackup,
    reconciler::{Context, Error, ErrorContext},
};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ScheduleFacts {
    pub name: String,
    pub namespace: String,
    pub suspended: bool,
    pub last_completed: Option<BackupMention>,
    /// The due time of a missing backup that should be complete by now.
    pub overdue: Option<Timestamp>,
    /// The schedule's conditions `BackupHealthy` and `BackupVerified`.
    pub healthy: Option<Condition>,
    pub verified: Option<Condition>,
}

/// The cluster's schedules, sorted by name. Empty if the kind is not installed, or if the operator has no permission to
/// read it.
pub async fn observe(ctx: &Context, mqc: &MessageQueueCluster, now: Timestamp) -> Result<Vec<ScheduleFacts>, Error> {
    let namespace = mqc.namespace().unwrap_or_default();
    let api = Api::<MessageQueueBackupSchedule>::namespaced(ctx.client.clone(), &namespace);
    let name = mqc.name_any();
    let own = |schedule: &MessageQueueBackupSchedule| {
        let is_own = schedule.spec.cluster.name == name && schedule.metadata.namespace == mqc.metadata.namespace;
        is_own.then(|| facts(schedule, now))
    };
    let mut facts: Vec<_> = match ctx.memory.caches.schedules.get().filter(|_| ctx.is_cached) {
        Some(watched) => watched.state().iter().filter_map(|schedule| own(schedule)).collect(),
        None => match api.list(&ListParams::default()).await {
            Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Vec::new(),
            found => {
                found.doing(|| format!("cannot list the backup schedules of {name}"))?.iter().filter_map(own).collect()
            }
        },
    };
    facts.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(facts)
}

fn facts(schedule: &MessageQueueBackupSchedule, now: Timestamp) -> ScheduleFacts {
    let status = schedule.status.clone().unwrap_or_default();
    let condition = |type_: ConditionType| status.conditions.iter().find(|c| c.type_ == type_.to_string()).cloned();
    ScheduleFacts {
        name: schedule.name_any(),
        namespace: schedule.namespace().unwrap_or_default(),
        suspended: schedule.spec.suspend,
        overdue: NextBackup::of(schedule).filter(|next| next.deadline < now).map(|next| next.due),
        healthy: condition(ConditionType::BackupHealthy),
        verified: condition(ConditionType::BackupVerified),
        last_completed: status.last_completed,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn schedule(cron: &str, status: Value) -> MessageQueueBackupSchedule {
        serde_json::from_value(json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackupSchedule",
            "metadata": { "name": "s", "namespace": "ns", "creationTimestamp": "2026-11-20T12:00:00Z" },
            "spec": { "cluster": { "name": "demo" }, "schedule": cron, "backup": { "deadlineSeconds": 600 } },
            "status": status,
        }))
        .expect("a schedule")
    }

    #[test]
    fn a_schedule_is_overdue_once_a_backup_has_missed_its_deadline() {
        let last = |at: &str| json!({ "lastCompleted": { "name": "b", "at": at } });
        let idle = |reason: &str| {
            json!({ "conditions": [{
                "type": "Ready", "status": "True", "reason": reason, "message": "",
                "lastTransitionTime": "2026-11-20T12:00:00Z",
            }]})
        };
        let table = [
            // cron, status, now, overdue since
            ("0 3 * * *", json!({}), "2026-11-21T03:05:00Z", None),
            ("0 3 * * *", json!({}), "2026-11-21T03:11:00Z", Some("2026-11-21T03:00:00Z")),
            ("0 3 * * *", last("2026-11-21T03:02:00Z"), "2026-11-22T03:09:00Z", None),
            ("0 3 * * *", last("2026-11-21T03:02:00Z"), "2026-11-24T12:00:00Z", Some("2026-11-22T03:00:00Z")),
            ("* * * * *", last("2026-11-21T03:02:10Z"), "2026-11-21T03:12:00Z", None),
            ("* * * * *", last("2026-11-21T03:02:10Z"), "2026-11-21T03:14:00Z", Some("2026-11-21T03:03:00Z")),
            ("nonsense", json!({}), "2026-11-24T12:00:00Z", None),
            ("0 3 * * *", idle("Hibernated"), "2026-11-24T12:00:00Z", None),
            ("0 3 * * *", idle("Scheduled"), "2026-11-24T12:00:00Z", Some("2026-11-21T03:00:00Z")),
            ("0 3 * * *", json!({ "resumedAt": "2026-11-24T11:51:00Z" }), "2026-11-24T12:00:00Z", None),
            (
                "0 3 * * *",
                json!({ "resumedAt": "2026-11-24T11:49:00Z" }),
                "2026-11-24T12:00:00Z",
                Some("2026-11-21T03:00:00Z"),
            ),
        ];
        for (row, (cron, status, now, expected)) in table.into_iter().enumerate() {
            let found = facts(&schedule(cron, status), now.parse().expect("a time")).overdue;
            assert_eq!(found, expected.map(|at| at.parse().expect("a time")), "row {row}");
        }
    }
}
