//! The management API's endpoints for the members, which RabbitMQ calls nodes.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use holdfast_engine::admin::MemberResources;
use holdfast_server::BUILT_IN_PLUGINS;
use serde_json::{Map, Value as Json, json};

use crate::clients::connections::extend;
use crate::monitoring::overview::{churn_json, exchange_types};
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::field_selection::{Fields, whole};
use crate::responses::node_names::NodeNames;
use crate::responses::pagination::{QueryParams, flag, list, one};
use crate::{ApiResult, Management, Shared};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/nodes", get(nodes))
        .route("/nodes/{name}", get(node))
        .route("/nodes/{name}/memory", get(memory))
        .route("/nodes/{name}/memory/relative", get(relative_memory))
}

async fn node_list(management: &Management, names: NodeNames) -> Result<Vec<Json>, Refusal> {
    let (health, report, counters) =
        tokio::try_join!(management.health(), management.members_report(), management.counters())?;
    let members = health.members.iter().map(|member| {
        let status = report.members.iter().find(|it| it.name == member.name).cloned().unwrap_or_default();
        let reported = status.stats;
        let alarms = health.alarms.iter().find(|it| it.member == member.name).cloned().unwrap_or_default();
        let mut node = json!({
            "name": names.of(&member.name),
            "type": "disc",
            "running": member.live,
            "being_drained": member.live && !member.ready,
            "partitions": [],
            "mem_alarm": alarms.memory,
            "disk_free_alarm": alarms.disk,
            "zone": member.zone,
            "mem_used": reported.memory_bytes,
            "mem_limit": reported.memory_limit_bytes,
            "disk_free": reported.disk_free_bytes,
            "disk_free_limit": reported.disk_limit_bytes,
            "sockets_used": reported.connections,
            "rabbitmq_version": management.rabbitmq_behaviour().version,
            "rates_mode": "basic",
            "mem_calculation_strategy": "rss",
            "enabled_plugins": BUILT_IN_PLUGINS,
            "exchange_types": exchange_types(),
        });
        if let Some(since_ms) = status.stale_since_ms {
            node["stale_since_ms"] = json!(since_ms);
        }
        if let Some((_, counters)) = counters.iter().find(|(name, _)| *name == member.name) {
            node["uptime"] = json!(counters.uptime_ms);
            extend(&mut node, churn_json(&[counters]));
            extend(&mut node, whole(|out| counters.resources.iter().for_each(|it| write_resources(it, out))));
        }
        node
    });
    Ok(members.collect())
}

/// Threads take the place of Erlang's processes.
fn write_resources(resources: &MemberResources, out: &mut Fields) {
    out.add("sockets_total", || resources.max_connections);
    let Some(process) = resources.process else { return };
    out.add("os_pid", || process.pid.to_string());
    out.add("fd_used", || process.open_files);
    out.add("fd_total", || process.max_files);
    out.add("processors", || process.processors);
    let Some(threads) = process.threads else { return };
    out.add("proc_used", || threads.count);
    out.add_some("proc_total", || threads.max);
    out.add("run_queue", || threads.runnable);
}

async fn nodes(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    caller.need_monitor()?;
    list(node_list(&management, caller.node_names()).await?, &query)
}

async fn node(State(management): Shared, caller: Caller, Path(name): Path<String>, query: QueryParams) -> ApiResult {
    caller.need_monitor()?;
    let nodes = node_list(&management, caller.node_names()).await?;
    let name = caller.node_names().of(&management.member_named(&name).await?);
    let mut node = nodes.into_iter().find(|node| node["name"] == name.as_str()).ok_or_else(Refusal::missing)?;
    if flag(&query, "memory") {
        node["memory"] = memory_json(node["mem_used"].as_u64().unwrap_or_default());
    }
    one(node, &query)
}

/// The parts into which RabbitMQ divides the memory of a node.
const MEMORY_PARTS: [&str; 25] = [
    "connection_readers",
    "connection_writers",
    "connection_channels",
    "connection_other",
    "queue_procs",
    "queue_slave_procs",
    "quorum_queue_procs",
    "quorum_queue_dlx_procs",
    "stream_queue_procs",
    "stream_queue_replica_reader_procs",
    "stream_queue_coordinator_procs",
    "plugins",
    "metadata_store",
    "other_proc",
    "metrics",
    "mgmt_db",
    "mnesia",
    "quorum_ets",
    "metadata_store_ets",
    "other_ets",
    "binary",
    "msg_index",
    "code",
    "atom",
    "allocated_unused",
];

/// Tools expect all of RabbitMQ's parts. What a member uses is in `other_system`.
fn memory_parts(used: u64, total: Json) -> Json {
    let mut memory: Map<String, Json> = MEMORY_PARTS.iter().map(|part| ((*part).to_owned(), json!(0))).collect();
    memory.insert("reserved_unallocated".into(), json!(0));
    memory.insert("other_system".into(), json!(used));
    memory.insert("total".into(), total);
    Json::Object(memory)
}

fn memory_json(bytes: u64) -> Json {
    let mut memory = memory_parts(bytes, json!({ "erlang": 0, "rss": bytes, "allocated": bytes }));
    memory["strategy"] = json!("rss");
    memory
}

async fn used_bytes(management: &Management, caller: &Caller, name: &str) -> Result<u64, Refusal> {
    caller.need_monitor()?;
    let (name, report) = tokio::try_join!(management.member_named(name), management.members_report())?;
    Ok(report.members.iter().find(|member| member.name == name).ok_or_else(Refusal::missing)?.stats.memory_bytes)
}

async fn memory(State(management): Shared, caller: Caller, Path(name): Path<String>, query: QueryParams) -> ApiResult {
    one(json!({ "memory": memory_json(used_bytes(&management, &caller, &name).await?) }), &query)
}

/// In per cent.
async fn relative_memory(
    State(management): Shared,
    caller: Caller,
    Path(name): Path<String>,
    query: QueryParams,
) -> ApiResult {
    used_bytes(&management, &caller, &name).await?;
    one(json!({ "memory": memory_parts(100, json!(100)) }), &query)
}
