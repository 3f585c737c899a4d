//! Configures the health check that sends test messages through each broker during a rolling update (the canary). Also
//! tracks the last good pod template, so that a failed update can be rolled back.
//!
//! The canary's settings are in `rollout.canary`. The status records the last good spec instead of its template, since
//! a newer operator can always read a spec.

use k8s_openapi::api::core::v1::EnvVar;
use serde::Serialize;
use serde_json::json;

use super::{
    custom_labels_and_annotations::Metadata,
    live_settings,
    observe::ObservedCluster,
    pod_resize,
    validate::{Template, ValidatedCluster, template},
};
use crate::{
    api::v1alpha1::{CanarySpec, ListenersSpec, MessageQueueCluster, MessageQueueClusterSpec, RolloutStatus},
    formats::digest::hex_digest,
    pods::env_and_volumes::env_var,
    reconciler::Settings,
};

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

    pub fn variable(&self) -> EnvVar {
        env_var("HOLDFAST_CANARY", json!(self).to_string())
    }
}

#[derive(Clone, Debug)]
pub struct Rollout {
    pub canary: Option<CanarySpec>,
    /// A digest of the template that the spec asks for, without what changes live.
    pub desired: String,
    /// The parts of `status.rollout` that apply to this cluster and to the desired template. None for a standby, and
    /// before the bootstrap.
    pub recorded: Option<RolloutStatus>,
    last_good: Option<Box<LastGood>>,
}

#[derive(Clone, Debug)]
struct LastGood {
    is_desired: bool,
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
        let digest_of = |mqc: &MessageQueueCluster, template: &Template| {
            hex_digest(&json!([template, mqc.spec.health.recover_after_seconds]).to_string())
        };
        let digest = |mqc: &MessageQueueCluster| digest_of(mqc, &template_of(mqc, &ObservedCluster::default()));
        let (status, is_live) = (mqc.status_or_default(), live_settings::is_supported(observed));
        let wanted = template_of(mqc, &ObservedCluster::default());
        // A live change must neither begin an update again nor retry one that has failed.
        let (whole, without_live) = (digest_of(mqc, &wanted), digest_of(mqc, &wanted.without_live_settings()));
        let without_live = format!("{without_live}-live");
        let mut recorded = observed.is_bootstrapped(&status).then(|| {
            let own = status.rollout.filter(|it| it.cluster_id == status.cluster_id).unwrap_or_default();
            let update = own.update.filter(|update| update.template == whole || update.template == without_live);
            RolloutStatus { cluster_id: status.cluster_id, update, ..own }
        });
        let spec = recorded.as_mut().and_then(|recorded| {
            let text = recorded.last_good_spec.as_mut()?;
            let mut spec: MessageQueueClusterSpec = serde_json::from_str(text).ok()?;
            if is_live {
                spec = live_settings::with_live_fields(&spec, &mqc.spec);
                if pod_resize::completed(&mqc.spec, observed).is_some() {
                    spec.resources = mqc.spec.resources.clone();
                }
                *text = json!(spec).to_string();
            }
            Some(spec)
        });
        let last_good = spec.map(|spec| {
            let earlier = MessageQueueCluster { spec, ..mqc.clone() };
            let mut mixed = earlier.clone();
            mixed.spec.listeners = mqc.spec.listeners.clone();
            let own = digest(&earlier);
            Box::new(LastGood {
                needs_its_listeners: digest(&mixed) != own,
                is_desired: own == whole,
                template: template_of(&earlier, observed),
                spec: earlier.spec,
            })
        });
        if let Some(recorded) = recorded.as_mut().filter(|_| last_good.as_ref().is_some_and(|good| good.is_desired)) {
            recorded.update = None;
        }
        let desired = if is_live { without_live } else { whole };
        Self { canary: mqc.spec.rollout.canary, desired, recorded, last_good }
    }

    pub fn can_roll_back(&self) -> bool {
        self.last_good.is_some()
    }

    /// Does the spec ask for the last good template?
    pub fn is_last_good(&self) -> bool {
        self.last_good.as_ref().is_some_and(|good| good.is_desired)
    }

    /// Services change without an update. A rollback must not bring back those of an even earlier spec.
    pub fn needs_new_record(&self, listeners: &ListenersSpec) -> bool {
        self.is_last_good() && self.last_good.as_ref().is_some_and(|good| good.spec.listeners != *listeners)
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

    /// Is it frozen only by a change of the spec? A repair then goes on with the last good template.
    pub fn is_frozen_by_change(&self, observed: &ObservedCluster) -> bool {
        // The last good spec follows the live fields, even if they are invalid.
        let is_usable = |good: &LastGood| !good.is_desired && super::broker_settings::check(&good.spec).is_empty();
        self.frozen
            && self.rollout.last_good.as_deref().is_some_and(is_usable)
            && observed.names_taken().is_none()
            && observed.ca_lost().is_none()
    }

    /// After a failed update, all later steps see the last good template as the desired one.
    pub(super) fn unless_rolled_back(self) -> Self {
        self.rollout.failure().and_then(|_| self.with_last_good()).unwrap_or(self)
    }
}
