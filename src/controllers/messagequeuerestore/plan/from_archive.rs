//! Plans the Job that restores data from a backup archive into a running cluster, and retries the Job until it succeeds
//! or cannot succeed.
//!
//! Restoring the messages lost in a failover takes two Jobs: the first lists the messages, and the second appends them.
//! The Job of a history is never retried, since its client would be gone.

use serde::Deserialize;

use super::{super::observe::ObservedRestore, RestoreStep, ended, job_name, too_late};
use crate::{
    api::v1alpha1::{ArchiveReading, LostMessagesStatus, MessageQueueRestore, Reason, ReplayStatus},
    backup_recovery::archive_error_hints::Misconfiguration,
    formats::pluralize::counted,
    reconciler::blocked_reason::Blocker,
    resources::jobs::observe::LoaderFacts,
};

/// The result that the Job writes. It is empty if the Job's pod is gone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ArchiveResult {
    pub queues: Option<i64>,
    pub messages: Option<i64>,
    pub streams_left_out: Option<String>,
    pub lost_messages: Option<LostMessagesStatus>,
    pub replay: Option<ReplayStatus>,
    point: Option<i64>,
    point_time: Option<String>,
    short_seconds: Option<i64>,
    queues_behind: Vec<String>,
    queues_behind_count: Option<i64>,
}

impl ArchiveResult {
    pub fn add_to(&self, reading: &mut ArchiveReading) {
        reading.point = self.point;
        reading.point_time = self.point_time.clone();
        reading.short_seconds = self.short_seconds;
        reading.queues_behind = self.queues_behind.clone();
        reading.queues_behind_count = self.queues_behind_count;
    }
}

pub(super) fn step(
    restore: &MessageQueueRestore,
    reading: &ArchiveReading,
    observed: &ObservedRestore,
    late: bool,
) -> RestoreStep {
    let name = job_name(restore, if restore.is_listing() { "list" } else { "archive" });
    let job = observed.loaders.jobs.get(&name);
    if let Some(job) = job.filter(|job| job.succeeded) {
        let result = job.result.as_ref().and_then(|text| serde_json::from_str(text).ok());
        return succeeded(restore, name, result.unwrap_or_default(), late);
    }
    let unusable = job.and_then(|job| {
        let advice = job.advice.as_ref().map(|advice| format!("; {advice}")).unwrap_or_default();
        Some(format!("{}{advice}", job.damage.as_ref()?))
    });
    let unusable = unusable.map(|message| Blocker { reason: Reason::NotRestorable, message });
    if let Some(why) = job.and_then(|job| mistaken(restore, job)).or_else(|| ended(restore, observed)).or(unusable) {
        return RestoreStep::GiveUp(why);
    }
    if let Some(job) = job.filter(|_| restore.spec.history.is_some()) {
        if job.failed || job.exit_code.is_some() {
            return RestoreStep::GiveUp(undelivered(&name, job));
        }
        if let Some(pod) = job.running_pod.as_ref().filter(|_| !late) {
            return RestoreStep::Serving(pod.clone());
        }
    }
    let state = match job.and_then(job_problem) {
        Some(problem) => Blocker { reason: Reason::RestoreBlocked, message: format!("Job {name}: {problem}") },
        None => Blocker { reason: Reason::Restoring, message: progress(restore, reading, &name) },
    };
    let earlier: Vec<String> = observed.loaders.jobs.keys().filter(|other| **other != name).cloned().collect();
    match job {
        _ if late => RestoreStep::GiveUp(too_late(restore, &state)),
        // The Job that has made the list may still hold a scratch volume.
        _ if !earlier.is_empty() => RestoreStep::Stop(earlier),
        // The next pass creates it again.
        Some(job) if job.failed => RestoreStep::Stop(vec![name]),
        _ => RestoreStep::ReadArchive { name, create: job.is_none(), state },
    }
}

fn succeeded(restore: &MessageQueueRestore, job: String, result: ArchiveResult, late: bool) -> RestoreStep {
    let Some(asked) = &restore.spec.lost_messages else { return RestoreStep::CompleteFromArchive(Box::new(result)) };
    match &result.lost_messages {
        None if late => RestoreStep::GiveUp(Blocker {
            reason: Reason::DeadlineExceeded,
            message: format!("Job {job} has left no result"),
        }),
        // Its pod is gone. Another run adds nothing, and reports the same.
        None => RestoreStep::Stop(vec![job]),
        Some(list) if restore.is_listing() && !asked.list_only && list.pending > 0 => RestoreStep::Listed(list.clone()),
        Some(_) => RestoreStep::CompleteFromArchive(Box::new(result)),
    }
}

fn progress(restore: &MessageQueueRestore, reading: &ArchiveReading, job: &str) -> String {
    let (what, url) = (&restore.spec, &reading.store.url);
    match restore.status_or_default().lost_messages {
        Some(list) => format!(
            "appending {} from {url}; the log of Job {job} names any queue that is at its length limit",
            counted(list.pending, "lost message")
        ),
        None if what.replay.is_some() => {
            format!("{what} is reading {url}; the log of Job {job} has its progress")
        }
        None if what.history.is_some() => format!("Job {job} is starting, to read {what} from {url}"),
        None if restore.is_listing() => format!("{what} is being listed from {url}"),
        None => format!("{what} is being restored from {url}"),
    }
}

fn undelivered(name: &str, job: &LoaderFacts) -> Blocker {
    let code = job.exit_code.map(|code| format!(" with exit code {code}")).unwrap_or_default();
    let problem = job_problem(job).map(|problem| format!(": {problem}")).unwrap_or_default();
    let message = format!("Job {name} has ended{code}{problem}; it is not retried, so ask for the history again");
    Blocker { reason: Reason::RestoreFailed, message }
}

/// Ends the restore at the Job's first failure if the store or the keys are wrong.
fn mistaken(restore: &MessageQueueRestore, job: &LoaderFacts) -> Option<Blocker> {
    let misconfiguration = Misconfiguration::of_advice(job.advice.as_ref()?)?;
    let section = match &restore.spec.from.archive {
        None => "the backup's status.archive",
        Some(asked)
            if asked.store.is_some() || (asked.encryption.is_some() && misconfiguration != Misconfiguration::Store) =>
        {
            "from.archive"
        }
        Some(asked) if asked.after_failover => "the cluster's spec.standby",
        Some(_) => "the cluster's spec.archive",
    };
    let reason = if job.damage.is_some() { Reason::NotRestorable } else { Reason::RestoreRefused };
    let message =
        format!("{}; then create another restore", misconfiguration.explained(job.problem.as_ref()?, section));
    Some(Blocker { reason, message })
}

fn job_problem(job: &LoaderFacts) -> Option<String> {
    let advice = "if the node's disk is too small, make a restore with from.scratchSize";
    let evicted = job.evicted.as_ref().map(|why| format!("its pod was evicted: {}; {advice}", why.trim_end()));
    evicted.or_else(|| job.problem.clone())
}
