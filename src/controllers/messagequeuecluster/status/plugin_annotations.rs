//! Tells `kubectl holdfast` that this operator acts on the plugin's own annotations.
//!
//! It is a condition and no field, because the CRDs of earlier releases accept it, and their operators remove it at
//! once after a rollback.

use crate::{
    api::v1alpha1::{ConditionType, Reason},
    reconciler::conditions::{ConditionState, ConditionStatus},
};

pub fn condition() -> (ConditionType, ConditionState) {
    let message = "kubectl holdfast can make its requests with annotations that Git does not set";
    (ConditionType::PluginAnnotations, ConditionState::new(ConditionStatus::True, Reason::Supported, message))
}
