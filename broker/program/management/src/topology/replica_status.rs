//! Routes that report on the Raft groups of queues, as RabbitMQ does for its quorum queues. They cover every replicated
//! queue, whatever its type.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use holdfast_engine::admin::QueueDetail;
use holdfast_machines::meta::Pattern;
use serde_json::{Value as Json, json};

use crate::monitoring::health::{failed, ok, queue_in_check};
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Management, Shared, json as answer};

pub(crate) fn router() -> Router<Arc<Management>> {
    let check = |rest: &str| format!("/health/checks/quorum-queues-without-elected-leaders/{rest}");
    Router::new()
        .route("/queues/quorum/{vhost}/{name}/status", get(status))
        .route(&check("all-vhosts"), get(without_leaders))
        .route(&check("all-vhosts/pattern/{pattern}"), get(without_leaders))
        .route(&check("vhost/{vhost}"), get(without_leaders))
        .route(&check("vhost/{vhost}/pattern/{pattern}"), get(without_leaders))
}

async fn status(State(management): Shared, caller: Caller, Path((vhost, name)): Path<(String, String)>) -> ApiResult {
    let found = management.queues(caller.sees(&vhost)?, Some(name), false).await?;
    let report = &found.first().ok_or_else(Refusal::missing)?.report;
    let live = management.reachable_members().await?;
    let rows = report.replicas.iter().map(|replica| {
        let state = match live.contains(&replica.name) {
            false => "noproc",
            true if report.leader.as_ref() == Some(&replica.name) => "leader",
            true => "follower",
        };
        let membership = if replica.voter { "voter" } else { "promotable" };
        json!({ "Node Name": caller.node_names().of(&replica.name), "Raft State": state, "Membership": membership })
    });
    answer(rows.collect())
}

async fn without_leaders(
    State(management): Shared,
    caller: Caller,
    Path(given): Path<BTreeMap<String, String>>,
) -> ApiResult {
    let vhosts = given.get("vhost").map_or_else(|| Ok(caller.visible()), |vhost| caller.sees(vhost))?;
    let pattern = given.get("pattern").map(|text| Pattern::bounded(text)).transpose();
    let pattern = pattern.map_err(|why| Refusal::bad(format!("the pattern cannot be used: {why}")))?;
    let (queues, live) = (management.queues(vhosts, None, false).await?, management.reachable_members().await?);
    let lacks_leader = |QueueDetail { info, report, .. }: &&QueueDetail| {
        report.group.is_some()
            && report.leader.as_ref().is_none_or(|leader| !live.contains(leader))
            && pattern.as_ref().is_none_or(|pattern| pattern.matches(&info.name))
    };
    let found: Vec<Json> = queues.iter().filter(lacks_leader).map(|queue| queue_in_check(&queue.info)).collect();
    if found.is_empty() {
        ok()
    } else {
        failed("Detected quorum queues without an elected leader", "queues", json!(found))
    }
}
