//! The route that the web console calls at startup to get the cluster's identity and the logged-in user's permissions.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use holdfast_engine::admin::{NameSelector, PermissionRecord};
use holdfast_machines::meta::Permission::{Configure, Read, Write};
use serde_json::json;

use crate::request_guards::authentication::Caller;
use crate::users::vhosts_users_permissions::permission_json;
use crate::{ApiResult, Management, Shared, json as answer};

/// The operator names a cluster's headless Service after the cluster, and adds this at the end.
const NODES_SERVICE: &str = "-nodes";

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new().route("/holdfast/about", get(about))
}

async fn about(State(management): Shared, caller: Caller) -> ApiResult {
    let health = management.health().await?;
    let id = health.cluster_id.unwrap_or_default();
    let name = management.cluster_name().await?;
    let in_addresses = || health.members.iter().find_map(|member| cluster_in(&member.address));
    // If nobody has named the cluster, its name is its id.
    let name = if name == id { in_addresses().unwrap_or(name) } else { name };
    let access = management.access_of(NameSelector::named(&caller.identity.name), NameSelector::All).await?;
    let record = |vhost: String| {
        // The HTTP back end cannot list what it allows, so the console offers everything.
        let pattern = |it| caller.identity.scopes().map_or(".*".into(), |scopes| scopes.as_regex(&vhost, it));
        let [configure, write, read] = [Configure, Write, Read].map(pattern);
        PermissionRecord { vhost, user: caller.identity.name.clone(), configure, write, read }
    };
    let own = match caller.identity.scopes().is_some() || caller.identity.delegation().is_some() {
        true => access.vhosts.into_iter().map(|it| it.name).filter(|it| caller.may_enter(it)).map(record).collect(),
        false => access.permissions,
    };
    answer(json!({
        "cluster": name,
        "cluster_id": id,
        "version": env!("CARGO_PKG_VERSION"),
        "member": management.member,
        "warnings": management.console_warnings,
        "user": caller.identity.name,
        "tags": caller.identity.tags,
        "permissions": own.iter().map(permission_json).collect::<Vec<_>>(),
    }))
}

/// Returns `NAMESPACE/CLUSTER` from the address of a member that the operator runs, such as
/// `orders-0-0.orders-nodes.shop.svc:5690`. The id of such a cluster is random, and tells people nothing.
fn cluster_in(address: &str) -> Option<String> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let mut labels = host.split('.').skip(1);
    let (service, namespace, kind) = (labels.next()?, labels.next()?, labels.next()?);
    let cluster = service.strip_suffix(NODES_SERVICE).filter(|_| kind == "svc")?;
    Some(format!("{namespace}/{cluster}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_that_the_operator_gives_name_the_cluster() {
        let cases = [
            ("orders-0-0.orders-nodes.shop.svc:5690", Some("shop/orders")),
            ("a-nodes-0-0.a-nodes-nodes.b.svc:5690", Some("b/a-nodes")),
            ("127.0.0.1:5690", None),
            ("mq-1.example.org:5690", None),
            ("[::1]:5690", None),
            ("", None),
        ];
        for (address, expected) in cases {
            assert_eq!(cluster_in(address).as_deref(), expected, "{address}");
        }
    }
}
