//! Computes the status condition `AuthenticationHealthy`, which says whether all external identity providers are
//! available.

use std::collections::BTreeMap;

use super::ConditionInputs;
use crate::{
    api::v1alpha1::Reason,
    reconciler::conditions::{ConditionState, ConditionStatus},
};

/// None until a member or the operator has tried a provider.
pub fn healthy(p: &ConditionInputs<'_>) -> Option<ConditionState> {
    let (mut problems, mut is_known) = (BTreeMap::new(), false);
    for (_, health) in p.observed.health() {
        for provider in &health.identity_providers {
            is_known = true;
            if let Some(problem) = &provider.problem {
                problems.entry(&provider.name).or_insert(format!("{} on {}: {problem}", provider.name, health.name));
            }
        }
    }
    let of_operator = p.observed.authentication.keys.iter().filter_map(|keys| keys.as_ref().err());
    let problems: Vec<String> = of_operator.map(|it| it.message.clone()).chain(problems.into_values()).collect();
    if problems.is_empty() {
        return is_known.then(|| {
            ConditionState::new(ConditionStatus::True, Reason::Healthy, "every identity provider is available")
        });
    }
    Some(ConditionState::new(ConditionStatus::False, Reason::ProviderUnavailable, problems.join(". ")))
}
