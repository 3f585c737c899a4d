//! Decides whether a pod fits the ResourceQuotas once its predecessor is gone. A dry run counts both pods.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Pod, ResourceQuota};
use kube::{Api, ResourceExt, api::ListParams};

use super::pod_usage::{Amount, Side, amount, amount_in, has_ended, total};
use crate::reconciler::Context;

/// The API server's rejection. It names only the first quota that is exceeded, and only the exceeded keys.
pub struct Exceeded<'a> {
    quota: &'a str,
    requested: BTreeMap<&'a str, &'a str>,
    used: BTreeMap<&'a str, &'a str>,
    limited: BTreeMap<&'a str, &'a str>,
}

impl<'a> Exceeded<'a> {
    pub fn parse(message: &'a str) -> Option<Self> {
        let (quota, rest) = message.split_once("exceeded quota: ")?.1.split_once(", requested: ")?;
        let (requested, rest) = rest.split_once(", used: ")?;
        let (used, limited) = rest.split_once(", limited: ")?;
        let entries = |list: &'a str| list.split(',').filter_map(|entry| entry.split_once('=')).collect();
        Some(Self { quota, requested: entries(requested), used: entries(used), limited: entries(limited) })
    }

    /// Says which quota is exceeded even without the `present` pod.
    pub async fn without_present(
        &self,
        ctx: &Context,
        namespace: &str,
        next: &Pod,
        present: Option<&Pod>,
    ) -> Option<String> {
        let listed = Api::<ResourceQuota>::namespaced(ctx.client.clone(), namespace).list(&ListParams::default()).await;
        let listed = listed.inspect_err(|error| tracing::debug!(%error, "cannot list ResourceQuotas"));
        self.among(&listed.map(|list| list.items).unwrap_or_default(), next, present)
    }

    fn among(&self, quotas: &[ResourceQuota], next: &Pod, present: Option<&Pod>) -> Option<String> {
        let freed = |quota: Option<&ResourceQuota>, key: &str| {
            let counts = |pod: &&Pod| !has_ended(pod) && quota.is_none_or(|it| covers(it, pod) != Some(false));
            present.filter(counts).map_or(0, |pod| usage(pod, key))
        };
        let named = quotas.iter().find(|quota| quota.name_any() == self.quota);
        let of_named = self.requested.iter().find_map(|(key, requested)| {
            let (used, limited) = (self.used.get(key)?, self.limited.get(key)?);
            let added = amount(requested)?.saturating_sub(freed(named, key));
            (amount(used)?.saturating_add(added) > amount(limited)?).then(|| {
                format!(
                    "exceeded quota: {}, requested: {key}={requested}, used: {key}={used}, limited: {key}={limited}",
                    self.quota
                )
            })
        });
        // `next` lacks what admission would add, so this errs towards a restart.
        let of_other = |quota: &ResourceQuota| {
            let status = quota.status.as_ref().filter(|_| covers(quota, next) == Some(true))?;
            status.hard.iter().flatten().find_map(|(key, limited)| {
                let requested = self.requested.get(key.as_str()).and_then(|it| amount(it));
                let requested = Some(requested.unwrap_or_else(|| usage(next, key))).filter(|it| *it > 0)?;
                let others = amount_in(status.used.as_ref(), key)?.saturating_sub(freed(Some(quota), key));
                (others.saturating_add(requested) > amount(&limited.0)?)
                    .then(|| format!("exceeded quota: {}, limited: {key}={}", quota.name_any(), limited.0))
            })
        };
        of_named.or_else(|| quotas.iter().filter(|quota| quota.name_any() != self.quota).find_map(of_other))
    }
}

/// What the pod uses of a quota's key.
fn usage(pod: &Pod, key: &str) -> Amount {
    match (key, key.strip_prefix("limits.")) {
        ("pods" | "count/pods", _) => 1000,
        (_, Some(resource)) => total(pod, Side::Limits, resource),
        _ => total(pod, Side::Requests, key.strip_prefix("requests.").unwrap_or(key)),
    }
}

/// Is the pod in all scopes of the quota? None if a scope is unknown.
fn covers(quota: &ResourceQuota, pod: &Pod) -> Option<bool> {
    let (quota, spec) = (quota.spec.as_ref()?, pod.spec.as_ref()?);
    let is_best_effort = ["cpu", "memory"].iter().all(|resource| total(pod, Side::Requests, resource) == 0);
    let plain = quota.scopes.iter().flatten().map(|scope| (scope.as_str(), "Exists", &[][..]));
    let selected = quota.scope_selector.iter().flat_map(|selector| selector.match_expressions.iter().flatten());
    let selected = selected.map(|it| (&*it.scope_name, &*it.operator, it.values.as_deref().unwrap_or_default()));
    plain.chain(selected).try_fold(true, |all, (scope, operator, values)| {
        let class = spec.priority_class_name.as_ref();
        let holds = match (scope, operator) {
            ("Terminating", _) => spec.active_deadline_seconds.is_some(),
            ("NotTerminating", _) => spec.active_deadline_seconds.is_none(),
            ("BestEffort", _) => is_best_effort,
            ("NotBestEffort", _) => !is_best_effort,
            ("PriorityClass", "Exists") => class.is_some(),
            ("PriorityClass", "In") => class.is_some_and(|class| values.contains(class)),
            // Admission may still add a default class, so a pod without one proves nothing here.
            ("PriorityClass", "NotIn") => !values.contains(class?),
            ("PriorityClass", "DoesNotExist") => class.map(|_| false)?,
            _ => return None,
        };
        Some(all && holds)
    })
}
