//! Plans the cleanup after a failed restore: all Jobs that send data are stopped, then the partial data is removed.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    super::{build::abandon_command, observe::ObservedRestore},
    RestoreStep, job_name,
};
use crate::{
    api::v1alpha1::{MessageQueueRestore, MessageQueueRestoreStatus, Reason},
    reconciler::elapsed,
};

/// How long the clean-up waits for a pod to end. The pod's node may be unreachable.
const POD_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the clean-up is retried after the restore was deleted, if the cluster does not answer. While the restore
/// exists, there is no limit.
const DELETION_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) fn step(
    restore: &MessageQueueRestore,
    status: &MessageQueueRestoreStatus,
    observed: &ObservedRestore,
    now: Timestamp,
) -> RestoreStep {
    let failure = status.failure.as_ref();
    let failed_at = failure.and_then(|failure| failure.at.parse().ok()).unwrap_or(now);
    let after = |at: Timestamp, timeout: Duration| elapsed(at, now) >= timeout;
    let abandoner = job_name(restore, "abandon");
    let loaders: Vec<String> = observed.loaders.jobs.keys().filter(|name| **name != abandoner).cloned().collect();
    if !loaders.is_empty() {
        return RestoreStep::Stop(loaders);
    }
    // Consumers may have seen the messages already, so nothing is removed.
    if !restore.spec.hides_partial_data() {
        return RestoreStep::End(None);
    }
    // The partial data is gone with the cluster, unless its volumes are kept for the next cluster of that name.
    if observed.cluster.is_none() {
        return RestoreStep::End(Some(format!(
            "the cluster is gone; if a new one takes over its volumes, this command removes the partial data: {}",
            abandon_command(restore)
        )));
    }
    if observed.loaders.running.iter().any(|pod| !pod.starts_with(&abandoner)) && !after(failed_at, POD_TIMEOUT) {
        return RestoreStep::Await;
    }
    let job = observed.loaders.jobs.get(&abandoner);
    if job.is_some_and(|job| job.succeeded) {
        return RestoreStep::End(None);
    }
    if let Some(why) = job.and_then(|job| job.refusal.as_ref()) {
        // The brokers refuse to delete the queue or virtual host. Either it belongs to another restore: then they have
        // refused this restore too, and its status already says so. Or this restore was completed at the last moment.
        let is_known = failure.is_some_and(|failure| failure.reason == Reason::RestoreRefused);
        return RestoreStep::End((!is_known).then(|| why.clone()));
    }
    let held_since = restore.metadata.deletion_timestamp.as_ref().map(|deleted| deleted.0.max(failed_at));
    if held_since.is_some_and(|at| after(at, DELETION_TIMEOUT)) {
        return RestoreStep::End(Some(format!(
            "the partial data could not be removed, since the cluster does not respond; once it does, this command removes it: {}",
            abandon_command(restore)
        )));
    }
    if job.is_some() { RestoreStep::Await } else { RestoreStep::Abandon(abandoner) }
}
