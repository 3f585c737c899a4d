//! Detects containers of a member's pod that keep failing, including the init containers and sidecars of `spec.pod`.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::ResourceExt;

use super::{FAILURES, PodFacts};
use crate::{
    api::v1alpha1::{BROKER_CONTAINER, Reason},
    reconciler::elapsed,
};

/// Within this time the kubelet tries three times to pull an image or to start a container.
const RETRIED_WITHIN: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerFailure {
    pub reason: Reason,
    pub message: String,
    /// No retry can help.
    is_final: bool,
    /// Since when the container has run again after a crash.
    running_since: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restarts {
    pub count: i32,
    /// Such as `OOMKilled, exit code 137`.
    pub last_exit: String,
}

impl PodFacts {
    /// A failure that the kubelet's retries have not ended. A crash loop includes the short runs between its crashes.
    pub fn lasting_failure(&self, now: Timestamp) -> Option<&ContainerFailure> {
        let is_old = |at: Timestamp| elapsed(at, now) >= RETRIED_WITHIN;
        let failure = self.failure.as_ref().filter(|it| !self.going && !it.running_since.is_some_and(is_old))?;
        (failure.is_final || self.created.is_some_and(is_old)).then_some(failure)
    }
}

pub(super) fn failure(pod: &Pod) -> Option<ContainerFailure> {
    let status = pod.status.as_ref()?;
    let all = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    all.filter_map(|container| of_container(pod, container)).min_by_key(|it| it.running_since.is_some())
}

pub(super) fn awaits_restart(pod: &Pod) -> bool {
    const TEMPORARY_FAILURE: i32 = 75;
    let all = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    let states = all.filter(|it| it.name == BROKER_CONTAINER).flat_map(|it| [&it.state, &it.last_state]).flatten();
    let ended = states.take_while(|state| state.running.is_none()).find_map(|state| state.terminated.as_ref());
    ended.is_some_and(|ended| ended.exit_code == TEMPORARY_FAILURE)
}

pub(super) fn restarts(pod: &Pod) -> Option<Restarts> {
    let mut all = pod.status.as_ref()?.container_statuses.iter().flatten();
    let broker = all.find(|it| it.name == BROKER_CONTAINER && it.restart_count > 0)?;
    let last_exit = match broker.last_state.as_ref().and_then(|state| state.terminated.as_ref()) {
        Some(end) => format!("{}, exit code {}", end.reason.as_deref().unwrap_or("Error"), end.exit_code),
        None => "cause unknown".into(),
    };
    Some(Restarts { count: broker.restart_count, last_exit })
}

fn of_container(pod: &Pod, container: &ContainerStatus) -> Option<ContainerFailure> {
    let (state, name) = (container.state.as_ref()?, &container.name);
    let waiting = state.waiting.clone().unwrap_or_default();
    let (cause, detail) = (waiting.reason.unwrap_or_default(), waiting.message.unwrap_or_default());
    let (reason, what) = if cause != "CrashLoopBackOff" && FAILURES.contains(&cause.as_str()) {
        let reason = if cause.contains("Image") { Reason::ImagePullFailed } else { Reason::BrokerCrashing };
        (reason, format!("does not start: {cause}: {detail}"))
    } else if cause == "CrashLoopBackOff" || (container.restart_count >= 2 && !container.ready) {
        let namespace = pod.namespace().unwrap_or_default();
        let logs = format!("kubectl logs -n {namespace} {} -c {name} --previous", pod.name_any());
        (Reason::BrokerCrashing, format!("keeps crashing, and `{logs}` says why"))
    } else {
        return None;
    };
    Some(ContainerFailure {
        reason,
        message: format!("container {name} of {} {what}", pod.name_any()),
        is_final: matches!(cause.as_str(), "InvalidImageName" | "ErrImageNeverPull"),
        running_since: state.running.as_ref().and_then(|it| it.started_at.as_ref()).map(|at| at.0),
    })
}
