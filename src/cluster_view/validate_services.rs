//! Validates the Kubernetes Services that a cluster's spec asks for, and warns if they expose something that the user
//! probably did not intend.

use super::{custom_labels_and_annotations::Metadata, validate::invalid};
use crate::{
    api::v1alpha1::{AdditionalService, ExtraListener, ListenersSpec, Reason, ServiceType},
    reconciler::{
        blocked_reason::Blocker,
        conditions::{ConditionState, ConditionStatus},
    },
};

/// Keeps the message short enough for an Event.
const MAX_WARNINGS: usize = 4;

fn field(service: &AdditionalService) -> String {
    format!("listeners.additionalServices[{}]", service.name)
}

pub fn metadata(service: &AdditionalService, blockers: &mut Vec<Blocker>) -> Metadata {
    Metadata::checked(&field(service), &service.labels, &service.annotations, blockers)
}

pub fn check(listeners: &ListenersSpec) -> Vec<Blocker> {
    let mut blockers = Vec::new();
    for service in &listeners.additional_services {
        metadata(service, &mut blockers);
        if let Some(key) = service.listeners.iter().find(|key| listeners.port_name(key).is_none()) {
            let advice = "enable it, or remove it from the Service";
            blockers.push(invalid(format!("{} names {key}, which is not enabled: {advice}", field(service))));
        }
    }
    blockers
}

/// The condition `ExposureWarning`: what works as it is written, but is probably not meant.
pub fn warning(listeners: &ListenersSpec) -> Option<ConditionState> {
    let (mut anonymous, mut unreachable) = (Vec::new(), Vec::new());
    for ExtraListener { key, settings, .. } in listeners.extra() {
        let is_anonymous = !settings["anonymousUser"].is_null();
        if is_anonymous && listeners.service.type_ != ServiceType::ClusterIP {
            anonymous.push(format!(
                "listeners.service exposes {key} outside Kubernetes, and that listener accepts anonymous clients: remove its anonymousUser, or expose only other listeners with additionalServices"
            ));
        }
        let is_advertised = listeners.advertised_address.is_some() || !settings["advertisedAddress"].is_null();
        let is_external = |it: &&AdditionalService| it.type_ != ServiceType::ClusterIP || !it.hostnames.is_empty();
        let external = listeners.additional_services.iter().filter(is_external);
        for field in external.filter(|it| it.listeners.iter().any(|it| it == key)).map(field) {
            if is_anonymous {
                anonymous.push(format!(
                    "{field} exposes {key} outside Kubernetes, and that listener accepts anonymous clients"
                ));
            }
            if key.starts_with("kafka") && !is_advertised {
                unreachable.push(format!(
                    "{field} exposes {key}, whose clients are then sent to a name that only pods can resolve: set listeners.{key}.advertisedAddress"
                ));
            }
        }
    }
    let reason = if anonymous.is_empty() { Reason::KafkaNotAdvertised } else { Reason::AnonymousListenerExposed };
    let all = Vec::from_iter(anonymous.into_iter().chain(unreachable).take(MAX_WARNINGS));
    (!all.is_empty()).then(|| ConditionState::new(ConditionStatus::True, reason, all.join(". Also, ")))
}
