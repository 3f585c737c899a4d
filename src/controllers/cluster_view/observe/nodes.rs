//! Lists nodes, and says which are out of service.

use std::{fmt::Debug, time::Duration};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use kube::{Api, Resource, api::ListParams};
use serde::de::DeserializeOwned;

use super::{
    super::super::{Context, elapsed},
    unreachable_since,
};

/// The taint that declares a node switched off. A person or the cloud's controller sets it.
pub(super) const OFF: &str = "node.kubernetes.io/out-of-service";
/// Nodes per request, because there may be thousands.
const PAGE: u32 = 500;

/// Shows each node to `see`, whole or only its metadata. None if the nodes cannot be listed.
pub(super) async fn list<K>(ctx: &Context, which: ListParams, mut see: impl FnMut(K)) -> Option<()>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    let api = Api::<K>::all(ctx.client.clone());
    let mut page = which.limit(PAGE);
    loop {
        let nodes = api.list(&page).await.inspect_err(|error| tracing::debug!(%error, "cannot list nodes")).ok()?;
        nodes.items.into_iter().for_each(&mut see);
        match nodes.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => page = page.continue_token(&token),
            None => return Some(()),
        }
    }
}

/// Is the node declared off, or has it been unreachable for the time `after`?
pub(super) fn is_out_of_service(node: &Node, after: Duration, now: Timestamp) -> bool {
    let taints = node.spec.as_ref().and_then(|spec| spec.taints.as_deref()).unwrap_or_default();
    let is_unreachable = unreachable_since(node).is_some_and(|since| elapsed(since, now) >= after);
    is_unreachable || taints.iter().any(|taint| taint.key == OFF)
}
