//! Computes the status condition `MemberSlow`, which reports that a member of the cluster is slow.
//!
//! The brokers work around a slow member, so the cluster stays `Ready` and is not `Degraded`.

use std::collections::BTreeMap;

use super::ConditionInputs;
use crate::{
    api::v1alpha1::Reason,
    reconciler::conditions::{ConditionState, ConditionStatus},
};

/// Members also report their slow peers, which may be too slow to respond.
pub fn any(p: &ConditionInputs<'_>) -> Option<ConditionState> {
    let reported = p.observed.health().flat_map(|(_, health)| &health.slow_members);
    let by_member: BTreeMap<_, _> = reported.map(|it| (&it.member, it)).collect();
    let sentences: Vec<String> = by_member
        .into_values()
        .map(|it| format!("{} is slow ({}): {}; {}", it.member, it.cause.name(), it.detail, it.cause.advice()))
        .collect();
    (!sentences.is_empty())
        .then(|| ConditionState::new(ConditionStatus::True, Reason::SlowerThanPeers, sentences.join(". ")))
}
