//! Defines [`Blocker`]: a reason and a message that say why the operator cannot do something, for conditions, decisions
//! and Events.

use crate::api::v1alpha1::Reason;

/// A part of the spec that has no effect, and the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blocker {
    pub reason: Reason,
    pub message: String,
}
