//! Detects CRDs that are missing or older than the operator, without needing RBAC permission to read CRDs.

use std::{sync::Mutex, time::Duration};

use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use super::{
    Context,
    conditions::{ConditionState, ConditionStatus},
    reconcile_state::locked,
};
use crate::api::{
    v1alpha1::{CrdSet, MessageQueueCluster, MessageQueueClusterStatus, Reason, STATUS_MANAGER},
    v1beta1,
};

const WHILE_OUTDATED: Duration = Duration::from_secs(10);
const WHILE_CURRENT: Duration = Duration::from_secs(300);

/// The plurals of the kinds that are not served as `v1beta1`.
#[derive(Default)]
pub struct OutdatedCrds(Mutex<Vec<String>>);

impl OutdatedCrds {
    pub fn warning(&self) -> Option<ConditionState> {
        let plurals = locked(&self.0).join(", ");
        let message = format!(
            "CRDs are missing or older than the operator, so {} and the newest kinds and fields cannot be used ({plurals}): apply the crds/ of version {}, as in docs/upgrade.md",
            v1beta1::API_VERSION,
            env!("CARGO_PKG_VERSION"),
        );
        (!plurals.is_empty()).then(|| ConditionState::new(ConditionStatus::True, Reason::CRDsOutdated, message))
    }
}

/// Does the installed CRD lack a field of this status? The API server would then reject all of it. Discovery shows no
/// fields, so this makes a dry run. Other failures are left to the real write.
pub async fn lacks_field_of(ctx: &Context, mqc: &MessageQueueCluster, status: &MessageQueueClusterStatus) -> bool {
    let api = Api::<MessageQueueCluster>::namespaced(ctx.client.clone(), &mqc.namespace_or_default());
    let (name, params) = (mqc.name_any(), PatchParams::apply(STATUS_MANAGER).force().dry_run());
    let patch = json!({
        "apiVersion": MessageQueueCluster::api_version(&()),
        "kind": MessageQueueCluster::kind(&()),
        "metadata": { "name": name },
        "status": status,
    });
    let result = Box::pin(api.patch_status(&name, &params, &Patch::Apply(patch))).await;
    result.is_err_and(|error| is_undeclared_field(&error))
}

/// Whether the API server has rejected a write because the installed CRD lacks one of its fields.
pub fn is_undeclared_field(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.message.contains("field not declared in schema"))
}

pub fn warning_about_requests() -> ConditionState {
    let message = format!(
        "the requested restart or replacement waits, since the cluster's CRD is older than the operator: apply the crds/ of version {}, as in docs/upgrade.md",
        env!("CARGO_PKG_VERSION"),
    );
    ConditionState::new(ConditionStatus::True, Reason::CRDsOutdated, message)
}

/// Never ends.
pub async fn watch(ctx: &Context, sets: &[CrdSet]) {
    let (needed, known) = (Vec::from_iter(sets.iter().flat_map(|set| set.plurals())), &ctx.memory.outdated_crds);
    loop {
        let served = match ctx.client.list_api_group_resources(v1beta1::API_VERSION).await {
            Ok(list) => list.resources,
            Err(kube::Error::Api(status)) if status.code == 404 => Vec::new(),
            Err(error) => {
                tracing::debug!(%error, "cannot find out which CRDs are installed");
                tokio::time::sleep(WHILE_OUTDATED).await;
                continue;
            }
        };
        let outdated = Vec::from_iter(needed.iter().filter(|name| served.iter().all(|it| it.name != **name)).cloned());
        let before = std::mem::replace(&mut *locked(&known.0), outdated.clone());
        match known.warning() {
            _ if before == outdated => {}
            Some(warning) => tracing::warn!("{}", warning.message),
            None => tracing::info!("the CRDs are up to date now"),
        }
        tokio::time::sleep(if outdated.is_empty() { WHILE_CURRENT } else { WHILE_OUTDATED }).await;
    }
}
