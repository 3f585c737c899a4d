//! What `rollout.canary` adds to a pod, and the last good template that a failed update returns to.
//!
//! The status records the last good spec instead of its template, since a newer operator can always read a spec.

use serde::Serialize;
use serde_json::{Value, json};

use super::{
    super::{Settings, digest::hex_digest},
    metadata::Metadata,
    observe::ObservedCluster,
    validate::{Template, ValidatedCluster, template},
};
use crate::api::v1alpha1::{CanarySpec, ListenersSpec, MessageQueueCluster, MessageQueueClusterSpec, RolloutStatus};

/// The broker's section `canary`, as an input of the pod template.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CanarySection {
    interval_seconds: i32,
    timeout_seconds: i32,
    hold_machine_version: bool,
}

impl CanarySection {
    pub fn of(spec: &MessageQueueClusterSpec) -> Option<Self> {
        let CanarySpec { interval_seconds, timeout_seconds, .. } = spec.rollout.canary?;
        Some(Self { interval_seconds, timeout_seconds, hold_machine_version: true })
    }

    pub fn variable(&self) -> Value {
        json!({ "name": "HOLDFAST_CANARY", "value": json!(self).to_string() })
    }
}

#[derive(Clone, Debug)]
pub struct Rollout {
    pub canary: Option<CanarySpec>,
    /// A digest of the template that the spec asks for.
    pub desired: String,
    /// The parts of `status.rollout` that apply to this cluster and to the desired template. None for a standby, and
    /// before the bootstrap.
    pub recorded: Option<RolloutStatus>,
    last_good: Option<Box<LastGood>>,
}

#[derive(Clone, Debug)]
struct LastGood {
    digest: String,
    template: Template,
    spec: MessageQueueClusterSpec,
    /// Whether the present `listeners` would change its pods.
    needs_its_listeners: bool,
}

impl Rollout {
    pub(super) fn of(mqc: &MessageQueueCluster, observed: &ObservedCluster, settings: &Settings) -> Self {
        let template_of = |mqc: &MessageQueueCluster, observed: &ObservedCluster| {
            template(mqc, observed, settings, Metadata::inherited(&mqc.spec, &mut Vec::new()))
        };
        // Only the spec counts, since a rollback can undo nothing else.
        let digest = |mqc: &MessageQueueCluster| {
            let inputs = json!([template_of(mqc, &ObservedCluster::default()), mqc.spec.health.recover_after_seconds]);
            hex_digest(&inputs.to_string())
        };
        let (status, desired) = (mqc.status_or_default(), digest(mqc));
        let recorded = observed.is_founded(&status).then(|| {
            let own = status.rollout.filter(|it| it.cluster_id == status.cluster_id).unwrap_or_default();
            let update = own.update.filter(|update| update.template == desired);
            RolloutStatus { cluster_id: status.cluster_id, update, ..own }
        });
        let spec = recorded.as_ref().and_then(|it| serde_json::from_str(it.last_good_spec.as_ref()?).ok());
        let last_good = spec.map(|spec| {
            let earlier = MessageQueueCluster { spec, ..mqc.clone() };
            let mut mixed = earlier.clone();
            mixed.spec.listeners = mqc.spec.listeners.clone();
            let own = digest(&earlier);
            Box::new(LastGood {
                needs_its_listeners: digest(&mixed) != own,
                digest: own,
                template: template_of(&earlier, observed),
                spec: earlier.spec,
            })
        });
        Self { canary: mqc.spec.rollout.canary, desired, recorded, last_good }
    }

    pub fn can_roll_back(&self) -> bool {
        self.last_good.is_some()
    }

    /// Does the spec ask for the last good template?
    pub fn is_proven(&self) -> bool {
        self.last_good.as_ref().is_some_and(|good| good.digest == self.desired)
    }

    /// Services change without an update. A rollback must not bring back those of an even earlier spec.
    pub fn needs_new_record(&self, listeners: &ListenersSpec) -> bool {
        self.is_proven() && self.last_good.as_ref().is_some_and(|good| good.spec.listeners != *listeners)
    }

    /// Why the desired template was rolled back.
    pub fn failure(&self) -> Option<&str> {
        self.recorded.as_ref()?.update.as_ref()?.failure.as_deref().filter(|_| self.can_roll_back())
    }
}

/// After a failed update: the cluster with the spec that its pods follow.
pub(super) fn rolled_back_to(
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    settings: &Settings,
) -> Option<MessageQueueCluster> {
    // Nearly all passes end here, before any template is computed.
    mqc.status.as_ref()?.rollout.as_ref()?.update.as_ref()?.failure.as_ref()?;
    let rollout = Rollout::of(mqc, observed, settings);
    rollout.failure()?;
    Some(MessageQueueCluster { spec: rollout.last_good?.spec, ..mqc.clone() })
}

impl ValidatedCluster {
    /// This cluster with the last good template and configuration, if they are known.
    pub fn with_last_good(&self) -> Option<Self> {
        let good = self.rollout.last_good.as_ref()?;
        let mut cluster = Self { template: good.template.clone(), ..self.clone() };
        cluster.health.recover_after_seconds = good.spec.health.recover_after_seconds;
        // Services and Secrets must name the ports that the pods have. The Services return whole, since a new one may
        // be public only because an anonymous listener was to end.
        if good.needs_its_listeners {
            cluster.listeners = good.spec.listeners.clone();
            cluster.service_metadata = Metadata::of_service(&good.spec, &mut Vec::new());
        }
        Some(cluster)
    }

    /// After a failed update, all later steps see the last good template as the desired one.
    pub(super) fn unless_rolled_back(self) -> Self {
        self.rollout.failure().and_then(|_| self.with_last_good()).unwrap_or(self)
    }
}
