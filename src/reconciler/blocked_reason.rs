//! Defines [`Blocker`], which explains why the operator cannot carry out an action.
//!
//! Its reason and message are used in status conditions, the operator's decisions and Kubernetes Events.

use crate::api::v1alpha1::Reason;

/// A part of the spec that has no effect, and the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blocker {
    pub reason: Reason,
    pub message: String,
}
