//! Finds a cluster's unready custom resources, such as queues and users, so that `kubectl holdfast status` can list
//! them.
//!
//! Those marked `Dormant` are left out.

use futures::future::join_all;
use holdfast::api::v1alpha1::{
    Names,
    topology::{
        Binding, Exchange, Federation, OperatorPolicy, Permission, Policy, Queue, Shovel, SuperStream, Topic,
        TopicPermission, User, Vhost,
    },
};
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams},
};

use super::report::Finding;
use crate::kube_client::Connection;

/// Kinds that are not installed, or that the user may not list, are left out.
pub async fn unready(connection: &Connection, cluster: &Names) -> Vec<Finding> {
    let kinds = [
        ApiResource::erase::<Vhost>,
        ApiResource::erase::<User>,
        ApiResource::erase::<Permission>,
        ApiResource::erase::<TopicPermission>,
        ApiResource::erase::<Queue>,
        ApiResource::erase::<Exchange>,
        ApiResource::erase::<Binding>,
        ApiResource::erase::<Policy>,
        ApiResource::erase::<OperatorPolicy>,
        ApiResource::erase::<Shovel>,
        ApiResource::erase::<Federation>,
        ApiResource::erase::<SuperStream>,
        ApiResource::erase::<Topic>,
    ];
    let of_kind = async |kind: ApiResource| {
        let (client, all) = (|| connection.client.clone(), &ListParams::default());
        let listed = match Api::<DynamicObject>::all_with(client(), &kind).list(all).await {
            Err(kube::Error::Api(status)) if status.code == 403 => {
                Api::namespaced_with(client(), &connection.namespace, &kind).list(all).await
            }
            listed => listed,
        };
        listed.into_iter().flatten().filter_map(|object| finding(&kind.kind, &object, cluster)).collect::<Vec<_>>()
    };
    join_all(kinds.map(|kind| of_kind(kind(&())))).await.concat()
}

pub(super) fn finding(kind: &str, object: &DynamicObject, cluster: &Names) -> Option<Finding> {
    let (named, namespace) = (&object.data["spec"]["cluster"], object.namespace()?);
    let is_own =
        named["name"] == cluster.cluster && named["namespace"].as_str().unwrap_or(&namespace) == cluster.namespace;
    let conditions = object.data["status"]["conditions"].as_array();
    let ready = conditions.and_then(|all| all.iter().find(|it| it["type"] == "Ready" || it["type"] == "Dormant"));
    let said = |field: &str| ready.and_then(|ready| ready[field].as_str());
    (is_own && said("status") != Some("True")).then(|| Finding {
        reason: said("reason").unwrap_or("Pending").into(),
        message: format!("{kind} {namespace}/{}: {}", object.name_any(), said("message").unwrap_or("not begun")),
    })
}
