//! The condition `AuthenticationHealthy`.

use std::collections::BTreeMap;

use super::Picture;
use crate::{
    api::v1alpha1::Reason,
    reconciler::conditions::{Truth, Verdict},
};

/// None until a member or the operator has tried a provider.
pub fn healthy(p: &Picture<'_>) -> Option<Verdict> {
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
        return is_known.then(|| Verdict::new(Truth::True, Reason::Healthy, "every identity provider is available"));
    }
    Some(Verdict::new(Truth::False, Reason::ProviderUnavailable, problems.join(". ")))
}
