//! Routes that export and import *definitions*: users, virtual hosts, permissions, policies, exchanges, queues and
//! bindings in one JSON document, in RabbitMQ's format.

mod dry_run;
mod fail_closed_permissions;
pub(crate) mod files;
mod importer;
mod kafka_acls;
pub(crate) mod lazy_parser;
mod mosquitto_username_conflicts;
mod object_parser;
mod restrict_guest_to_localhost;

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::routing::{get, post};
use holdfast_engine::admin::{NameSelector, QueueDetail, Vhosts};
use holdfast_machines::meta::{Destination, PolicyKind, QueueOperation};
use holdfast_server::admin::policies_and_queues::policy as policy_json;
use serde_json::{Map, Value as Json, json};

use crate::definitions::importer::Import;
use crate::request_guards::authentication::Caller;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::responses::pagination::QueryParams;
use crate::topology::bindings::binding_json;
use crate::topology::exchanges::exchange_json;
use crate::users::limits_and_topic_permissions::{limits_json, topic_json, vhost_json};
use crate::users::vhosts_users_permissions::user_json;
use crate::{ApiResult, Management, Shared, json as answer};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/definitions", get(export).post(import))
        .route("/all-configuration", get(export))
        .route("/definitions/{vhost}", get(export_vhost).post(import_vhost))
        .route("/holdfast/definitions/check", post(dry_run::check))
}

async fn export(State(management): Shared, caller: Caller) -> ApiResult {
    caller.need_administrator()?;
    let access = management.access().await?;
    let mut definitions = management.objects(&caller, Vhosts::All).await?;
    let vhosts: Vec<Json> = access.vhosts.iter().map(vhost_json).collect();
    let users: Vec<Json> = access.users.iter().map(|user| user_json(user, &access.user_limits)).collect();
    let topics: Vec<Json> = access.topic_permissions.iter().map(topic_json).collect();
    let more = [
        ("rabbit_version", json!(management.rabbitmq_behaviour().version)),
        ("rabbitmq_version", json!(management.rabbitmq_behaviour().version)),
        ("product_name", json!("Holdfast")),
        ("product_version", json!(env!("CARGO_PKG_VERSION"))),
        ("rabbitmq_definition_format", json!("cluster")),
        ("original_cluster_name", json!(management.cluster_name().await?)),
        ("users", json!(users)),
        ("vhosts", json!(vhosts)),
        ("permissions", json!(management.permissions().await?)),
        ("topic_permissions", json!(topics)),
        ("global_parameters", json!(management.global_parameters_set().await?)),
    ];
    definitions.extend(more.map(|(name, value)| (name.to_owned(), value)));
    let acls = kafka_acls::exported(&management.acls(NameSelector::All).await?);
    if !acls.is_empty() {
        definitions.insert(kafka_acls::KIND.to_owned(), acls.into());
    }
    answer(Json::Object(definitions))
}

async fn export_vhost(State(management): Shared, caller: Caller, Path(vhost): Path<String>) -> ApiResult {
    caller.need_administrator()?;
    let mut definitions = management.objects(&caller, caller.sees(&vhost)?).await?;
    for objects in definitions.values_mut().filter_map(Json::as_array_mut) {
        objects.iter_mut().filter_map(Json::as_object_mut).for_each(|object| drop(object.remove("vhost")));
    }
    let known = management.vhost(&vhost).await?.ok_or_else(Refusal::missing)?;
    let more = [
        ("product_name", json!("Holdfast")),
        ("product_version", json!(env!("CARGO_PKG_VERSION"))),
        ("rabbitmq_definition_format", json!("single_virtual_host")),
        ("original_vhost_name", json!(vhost)),
        ("description", json!(known.details.description)),
        ("metadata", vhost_json(&known)["metadata"].take()),
        ("limits", limits_json(&known.limits)),
    ];
    definitions.extend(more.map(|(name, value)| (name.to_owned(), value)));
    definitions.extend(
        ["rabbit_version", "rabbitmq_version"]
            .map(|name| (name.to_owned(), json!(management.rabbitmq_behaviour().version))),
    );
    answer(Json::Object(definitions))
}

impl Management {
    /// The contents of virtual hosts, without exclusive queues and without the exchanges that every virtual host has.
    async fn objects(&self, caller: &Caller, vhosts: Vhosts) -> Result<Map<String, Json>, Refusal> {
        let names: Option<Vec<String>> = match &vhosts {
            Vhosts::All => None,
            Vhosts::Named(names) => Some(names.clone()),
        };
        let queues = self.queues(vhosts.clone(), None, false).await?;
        let exchanges = self.exchanges(vhosts.clone(), false).await?;
        let parameters = self.parameters(caller, &vhosts).await?;
        let bindings = self.bindings(vhosts, None).await?;
        let exclusive = queues.iter().filter(|queue| queue.info.exclusive.is_some());
        let exclusive: BTreeSet<_> = exclusive.map(|queue| (&queue.info.vhost, &queue.info.name)).collect();
        let is_kept = |vhost: &String, to: &Destination| match to {
            Destination::Queue { name } => {
                !exclusive.contains(&(vhost, name)) && !QueueOperation::Export.is_refused_for(name)
            }
            Destination::Exchange { .. } => true,
        };
        let bindings = bindings
            .iter()
            .filter(|(vhost, binding)| !binding.source.is_empty() && is_kept(vhost, &binding.destination));
        let bindings: Vec<Json> = bindings.map(|(vhost, binding)| binding_json(vhost, binding)).collect();
        let is_own = |name: &str| !name.is_empty() && !name.starts_with("amq.");
        let exchanges = exchanges.iter().filter(|exchange| is_own(&exchange.name));
        let exchanges: Vec<Json> = exchanges.map(exchange_json).collect();
        let kept = queues
            .iter()
            .filter(|queue| queue.info.exclusive.is_none() && !QueueOperation::Export.is_refused_for(&queue.info.name));
        let kept = kept.map(|QueueDetail { info, topic_settings, .. }| {
            let mut queue = json!({
                "name": info.name, "vhost": info.vhost, "durable": info.durable, "auto_delete": info.auto_delete,
                "arguments": amqp_table_json::to_json(&info.arguments),
            });
            if !topic_settings.values.is_empty() {
                queue[crate::streams::topic_config::FIELD] = json!(topic_settings.values);
            }
            queue
        });
        let mut policies = self.policies(PolicyKind::User).await?;
        policies.retain(|policy| names.as_ref().is_none_or(|names| names.contains(&policy.vhost)));
        let policies: Vec<Json> = policies.iter().map(policy_json).collect();
        let objects = [
            ("parameters", json!(parameters)),
            ("policies", json!(policies)),
            ("exchanges", json!(exchanges)),
            ("queues", json!(kept.collect::<Vec<_>>())),
            ("bindings", json!(bindings)),
        ];
        Ok(objects.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }
}

async fn import(
    State(management): Shared,
    caller: Caller,
    query: QueryParams,
    headers: HeaderMap,
    body: Bytes,
) -> ApiResult {
    caller.need_administrator()?;
    let definitions = files::from_request(&headers, body).await?;
    let import = Import::new(&management, &caller, &query, &headers)?;
    import.run(&definitions).await?.response()
}

async fn import_vhost(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
    headers: HeaderMap,
    body: Bytes,
) -> ApiResult {
    caller.need_administrator()?;
    caller.sees(&vhost)?;
    let definitions = files::from_request(&headers, body).await?;
    let import = Import { vhost: Some(vhost), ..Import::new(&management, &caller, &query, &headers)? };
    import.run(&definitions).await?.response()
}
