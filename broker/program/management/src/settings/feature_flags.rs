//! Routes that report RabbitMQ's feature flags and deprecated features, for the tools and upgrade scripts that expect
//! them.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, put};
use serde_json::{Value as Json, json};

use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::pagination::{QueryParams, list, no_objects};
use crate::{ApiResult, Management, Shared, done};

/// Feature flags of RabbitMQ 3.13 whose features Holdfast has.
const FEATURES: [&str; 9] = [
    "detailed_queues_endpoint",
    "implicit_default_bindings",
    "maintenance_mode_status",
    "quorum_queue",
    "quorum_queue_non_voters",
    "stream_filtering",
    "stream_queue",
    "user_limits",
    "virtual_host_metadata",
];
/// Feature flags that only concern how RabbitMQ's nodes work together. They have no effect here, but scripts enable
/// them before an upgrade.
const BETWEEN_NODES: [&str; 12] = [
    "classic_mirrored_queue_version",
    "classic_queue_type_delivery_support",
    "direct_exchange_routing_v2",
    "drop_unroutable_metric",
    "empty_basic_get_metric",
    "feature_flags_v2",
    "listener_records_in_ets",
    "message_containers",
    "message_containers_deaths_v2",
    "stream_sac_coordinator_unblock_group",
    "stream_update_config_command",
    "tracking_records_in_ets",
];
/// Feature flags whose features Holdfast does not have. They cannot be enabled.
const MISSING: [&str; 3] = ["khepri_db", "restart_streams", "stream_single_active_consumer"];

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/feature-flags", get(feature_flags))
        .route("/feature-flags/{name}/enable", put(enable))
        .route("/deprecated-features", get(no_objects))
        .route("/deprecated-features/used", get(no_objects))
}

fn flag(name: &str, state: &str, provided_by: &str, desc: &str) -> Json {
    json!({
        "name": name, "state": state, "stability": if state == "enabled" { "required" } else { "experimental" },
        "provided_by": provided_by, "desc": desc, "doc_url": "",
    })
}

fn flags(machine_version: Option<u32>) -> Vec<Json> {
    let own = machine_version.map(|version| {
        let name = format!("machine_version_{version}");
        flag(&name, "enabled", "holdfast", "what all members of the cluster support")
    });
    let features = FEATURES.map(|name| flag(name, "enabled", "rabbit", ""));
    let between = BETWEEN_NODES.map(|name| flag(name, "enabled", "rabbit", "has no effect here"));
    let missing = MISSING.map(|name| flag(name, "unavailable", "rabbit", "not supported yet"));
    own.into_iter().chain(features).chain(between).chain(missing).collect()
}

async fn feature_flags(State(management): Shared, _: Caller, query: QueryParams) -> ApiResult {
    list(flags(management.health().await?.machine_version), &query)
}

/// Changes nothing: every flag that can be enabled is always enabled. Fails for all other flags.
async fn enable(State(management): Shared, caller: Caller, Path(name): Path<String>) -> ApiResult {
    caller.need_administrator()?;
    let flags = flags(management.health().await?.machine_version);
    match flags.iter().find(|flag| flag["name"] == name.as_str()).map(|flag| flag["state"] == "enabled") {
        Some(true) => done(),
        Some(false) => Err(Refusal::bad(format!("the feature flag `{name}` is not supported yet"))),
        None => Err(Refusal::bad(format!("there is no feature flag `{name}`"))),
    }
}
