//! Writes the status of a custom resource such as a `Queue` or `User`. Also sets its finalizer and emits its Kubernetes
//! Events.
//!
//! Each write names the version of the object that the pass has seen. So it fails if the object has changed since, or
//! if a new one has its name, and the next pass decides again.

use kube::{
    Api,
    api::{DynamicObject, Patch, PatchParams},
    runtime::events::EventType,
};
use serde_json::json;

use super::{
    AT_A_TIME, AT_ONCE, Pass, SOON,
    compact_resource::{FINALIZER, TopologyResource},
    locked, missing_references,
};
use crate::{
    api::v1alpha1::{ConditionType, Reason, STATUS_MANAGER, topology::TopologyStatus},
    reconciler::{
        Error, ErrorContext,
        blocked_reason::Blocker,
        conditions::{ConditionState, ConditionStatus, merged},
        status::publish_event,
    },
};

/// Why the work on one object has ended early.
#[derive(Debug)]
pub(super) enum Interruption {
    /// It goes on by itself.
    Waits(Blocker),
    /// A person has to act.
    Stalled(Blocker),
    /// The object has changed since the pass began.
    Outdated,
    Failed(Error),
}

impl Interruption {
    pub fn waits(reason: Reason, message: impl Into<String>) -> Self {
        Self::Waits(Blocker { reason, message: message.into() })
    }

    pub fn stalled(reason: Reason, message: impl Into<String>) -> Self {
        Self::Stalled(Blocker { reason, message: message.into() })
    }
}

impl From<Error> for Interruption {
    fn from(error: Error) -> Self {
        let code = match &error {
            Error::Api { source, .. } => match &**source {
                kube::Error::Api(status) => status.code,
                _ => 0,
            },
            _ => 0,
        };
        match code {
            404 | 409 => Self::Outdated,
            400 | 403 | 422 => Self::stalled(Reason::ApplyFailed, error.to_string()),
            _ => Self::Failed(error),
        }
    }
}

pub(super) fn unanswered(error: &Error) -> Blocker {
    Blocker { reason: Reason::ClusterNotAvailable, message: format!("waiting for the cluster: {error}") }
}

/// The longest message of a condition. A broker's refusal may quote much of a spec.
const MAX_MESSAGE_BYTES: usize = 1024;

impl Pass<'_> {
    fn api_of(&self, object: &TopologyResource) -> Api<DynamicObject> {
        Api::namespaced_with(self.ctx.client.clone(), &object.namespace, &(object.kind.resource)())
    }

    /// Fails unless the API server has the object as the pass has seen it.
    pub(super) async fn ensure_current(&self, object: &TopologyResource) -> Result<(), Interruption> {
        if object.gone.is_some() {
            return Ok(());
        }
        let found = self.api_of(object).get_metadata(&object.name).await.doing(|| format!("cannot read {object}"))?;
        (found.metadata.resource_version == locked(&object.stored).version).then_some(()).ok_or(Interruption::Outdated)
    }

    pub(super) async fn set_finalizer(&self, object: &TopologyResource, is_wanted: bool) -> Result<(), Interruption> {
        if object.has_finalizer() == is_wanted {
            return Ok(());
        }
        let (version, mut finalizers) = {
            let stored = locked(&object.stored);
            (stored.version.clone(), stored.finalizers.clone())
        };
        finalizers.retain(|name| name != FINALIZER);
        finalizers.extend(is_wanted.then(|| FINALIZER.to_owned()));
        if object.gone.is_some() {
            locked(&object.stored).finalizers = finalizers;
            return Ok(());
        }
        // Unlike an apply, this also removes a finalizer that a tool has restored from a backup, and so owns.
        let patch = Patch::Merge(json!({ "metadata": { "resourceVersion": version, "finalizers": finalizers } }));
        let written = self.api_of(object).patch(&object.name, &PatchParams::default(), &patch).await;
        let written = written.doing(|| format!("cannot set the finalizer of {object}"))?;
        let mut stored = locked(&object.stored);
        (stored.version, stored.finalizers) = (written.metadata.resource_version, finalizers);
        Ok(())
    }

    /// Writes `status` with new conditions, unless the object has all that. `state` is Ready, Reconciling, Stalled or
    /// Dormant. Returns whether it has written.
    pub(super) async fn report(
        &self,
        object: &TopologyResource,
        status: TopologyStatus,
        state: ConditionType,
        Blocker { reason, message }: &Blocker,
    ) -> Result<bool, Interruption> {
        let mut verdicts = vec![(state, ConditionState::new(ConditionStatus::True, *reason, message))];
        // Flux takes `Ready=False` for progress, and would wait for a dormant object.
        if matches!(state, ConditionType::Reconciling | ConditionType::Stalled) {
            verdicts.insert(0, (ConditionType::Ready, ConditionState::new(ConditionStatus::False, *reason, message)));
        }
        self.write_status(object, status, verdicts).await
    }

    pub(super) async fn write_status(
        &self,
        object: &TopologyResource,
        mut status: TopologyStatus,
        mut verdicts: Vec<(ConditionType, ConditionState)>,
    ) -> Result<bool, Interruption> {
        for (_, ConditionState { message, .. }) in &mut verdicts {
            message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
        }
        status.conditions = merged(&status.conditions, verdicts, object.generation, self.now);
        status.observed_generation = object.generation;
        if status == object.status() || object.gone.is_some() {
            return Ok(false);
        }
        // Unlike an apply, a merge also removes the condition `Ready` that is the CRD's default.
        let mut fields = json!(status);
        for (name, _) in json!(object.status()).as_object().into_iter().flatten() {
            if fields.get(name).is_none() {
                fields[name] = json!(null);
            }
        }
        let version = locked(&object.stored).version.clone();
        let patch = Patch::Merge(json!({ "metadata": { "resourceVersion": version }, "status": fields }));
        let params = PatchParams { field_manager: Some(STATUS_MANAGER.to_owned()), ..PatchParams::default() };
        let written = self.api_of(object).patch_status(&object.name, &params, &patch).await;
        let written = written.doing(|| format!("cannot write the status of {object}"))?;
        let mut stored = locked(&object.stored);
        (stored.version, stored.status) = (written.metadata.resource_version, status);
        Ok(true)
    }

    pub(super) async fn publish_event(&self, object: &TopologyResource, type_: EventType, reason: Reason, note: &str) {
        tracing::info!(%object, "{note}");
        publish_event(self.ctx, &object.reference(), type_, reason, note).await;
    }

    /// Says why the work on an object has ended. Fails only if many requests got no answer, since each has taken long.
    pub(super) async fn report_interruption(
        &self,
        object: &TopologyResource,
        interruption: Interruption,
    ) -> Result<(), Error> {
        let said = match missing_references::stalled_if_overdue(self, object, interruption) {
            Interruption::Waits(why) => {
                self.report(object, object.status(), ConditionType::Reconciling, &why).await.map(drop)
            }
            Interruption::Stalled(why) => {
                let is_new = self.report(object, object.status(), ConditionType::Stalled, &why).await;
                if matches!(is_new, Ok(true)) {
                    self.publish_event(object, EventType::Warning, why.reason, &why.message).await;
                }
                is_new.map(drop)
            }
            Interruption::Failed(error @ Error::Admin(_)) => {
                self.next_within(SOON);
                *locked(&self.unanswered) += 1;
                if *locked(&self.unanswered) > AT_A_TIME {
                    return Err(error);
                }
                self.report(object, object.status(), ConditionType::Reconciling, &unanswered(&error)).await.map(drop)
            }
            other => Err(other),
        };
        let problem = match said {
            Ok(()) => return Ok(()),
            Err(Interruption::Outdated) => {
                self.next_within(AT_ONCE);
                return Ok(());
            }
            Err(Interruption::Failed(error)) => error.to_string(),
            Err(Interruption::Waits(why) | Interruption::Stalled(why)) => why.message,
        };
        tracing::warn!(%object, "{problem}");
        self.ctx.telemetry.failed(&(object.kind.resource)().kind);
        self.next_within(SOON);
        Ok(())
    }

    /// As [`Self::report_interruption`], if the work has ended early.
    pub(super) async fn conclude(
        &self,
        object: &TopologyResource,
        work: Result<(), Interruption>,
    ) -> Result<(), Error> {
        match work {
            Ok(()) => Ok(()),
            Err(interruption) => self.report_interruption(object, interruption).await,
        }
    }

    /// Removes the finalizer of a resource that has no broker object. Says why, unless the resource is being deleted.
    pub(super) async fn give_up(&self, object: &TopologyResource, why: Interruption) -> Result<(), Error> {
        let released = self.set_finalizer(object, false).await;
        self.conclude(object, if object.is_deleting() { released } else { released.and(Err(why)) }).await
    }
}
