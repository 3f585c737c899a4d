//! Tracks the health of each identity provider, for the log, the member's health report and its metrics. A failing
//! provider does not make the member unready.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use holdfast_admin::ProviderHealth;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// By provider, the problem of the last attempt to use it. Clones share everything.
#[derive(Clone, Default)]
pub struct ProviderStatus(Arc<Mutex<BTreeMap<String, Option<String>>>>);

impl ProviderStatus {
    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Option<String>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn report(&self, provider: &str, problem: Option<String>) {
        let before = self.all().insert(provider.to_owned(), problem.clone());
        match &problem {
            _ if before.as_ref() == Some(&problem) => {}
            Some(problem) => tracing::warn!("the identity provider {provider} is unavailable: {problem}"),
            None => tracing::info!("the identity provider {provider} is available"),
        }
    }

    pub(super) fn problem_of(&self, provider: &str) -> Option<String> {
        self.all().get(provider)?.clone()
    }

    pub fn health(&self) -> Vec<ProviderHealth> {
        self.all().clone().into_iter().map(|(name, problem)| ProviderHealth { name, problem }).collect()
    }

    pub fn register(&self, registry: &mut Registry) {
        let (all, up) = (self.health(), Family::<[(&str, String); 1], Gauge>::default());
        for ProviderHealth { name, problem } in &all {
            up.get_or_create(&[("provider", name.clone())]).set(problem.is_none().into());
        }
        if !all.is_empty() {
            registry.register("holdfast_identity_provider_up", "Whether the last check of the provider succeeded", up);
        }
    }
}
