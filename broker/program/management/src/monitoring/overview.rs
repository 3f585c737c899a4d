//! The management API's endpoints for the cluster overview and for the members ("nodes" in RabbitMQ).

use std::ops::Add;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{Health, LeaderQueueStats, MemberCounters, Rate, request_reply_pairs};
use holdfast_server::RABBITMQ_VERSION;
use serde_json::{Map, Value as Json, json};

use crate::clients::connections::extend;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::field_selection::whole;
use crate::responses::pagination::{QueryParams, list, no_objects, one};
use crate::topology::queues::{rates_json, stats_json, write_lengths};
use crate::{ApiResult, Management, Shared};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/overview", get(overview))
        .route("/nodes", get(nodes))
        .route("/nodes/{name}", get(node))
        .route("/nodes/{name}/memory", get(memory))
        .route("/extensions", get(no_objects))
}

impl Management {
    pub(crate) async fn health(&self) -> Result<Health, Refusal> {
        self.ask(request_reply_pairs::Health {}).await
    }

    /// The names and counters of the members that answer.
    async fn counters(&self) -> Result<Vec<(String, MemberCounters)>, Refusal> {
        self.ask(manage::Counters {}).await
    }

    pub(crate) fn listeners(&self) -> Vec<Json> {
        let listener = |(protocol, address): &(&str, std::net::SocketAddr)| {
            let (ip_address, port) = (address.ip(), address.port());
            json!({ "node": self.member, "protocol": protocol, "ip_address": ip_address, "port": port })
        };
        self.listeners.iter().map(listener).collect()
    }
}

async fn overview(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    let (totals, counters) =
        tokio::try_join!(management.vhost_totals(caller.visible(), &query), management.counters())?;
    let counters: Vec<&MemberCounters> = counters.iter().map(|(_, counters)| counters).collect();
    let exchanges = management.exchanges(caller.visible(), false).await?.len();
    let mut clients = management.clients().await?.clients;
    clients.retain(|(_, client)| caller.is_monitor() || client.user == caller.identity.name);
    let channels = || clients.iter().flat_map(|(_, client)| &client.channels);
    let mut sum = LeaderQueueStats::default();
    totals.iter().filter_map(|totals| totals.stats.as_ref()).for_each(|reported| sum += reported);
    let mut queue_totals = whole(|out| write_lengths(&sum, out));
    let mut stats = stats_json([&sum].into_iter());
    // The counters cover all virtual hosts, too.
    if caller.is_monitor() && !counters.is_empty() {
        let outcomes = rates_json([
            ("confirm", total(&counters, |it| it.confirmed)),
            ("return_unroutable", total(&counters, |it| it.returned)),
            ("drop_unroutable", total(&counters, |it| it.dropped)),
            ("get_empty", total(&counters, |it| it.got_empty)),
        ]);
        extend(&mut stats, outcomes);
    }
    if caller.is_monitor() {
        // The samples cover all virtual hosts, also those that other callers may not see.
        management.add_history(&query, None, &sum, &mut queue_totals, &mut stats).await?;
    }
    let kinds = [
        "direct",
        "fanout",
        "headers",
        "topic",
        "x-consistent-hash",
        "x-delayed-message",
        "x-modulus-hash",
        "x-random",
    ];
    let kinds = kinds.map(|name| json!({ "name": name, "description": "", "enabled": true }));
    let mut overview = json!({
        "management_version": RABBITMQ_VERSION,
        "rabbitmq_version": RABBITMQ_VERSION,
        "product_name": "Holdfast",
        "product_version": env!("CARGO_PKG_VERSION"),
        "cluster_name": management.cluster_name().await?,
        "node": management.member,
        "rates_mode": "basic",
        "exchange_types": kinds,
        "message_stats": stats,
        "queue_totals": queue_totals,
        "object_totals": {
            "connections": clients.len(),
            "channels": channels().count(),
            "consumers": channels().map(|channel| channel.consumers.len()).sum::<usize>(),
            "exchanges": exchanges,
            "queues": totals.iter().map(|totals| totals.queues).sum::<usize>(),
        },
        "listeners": management.listeners(),
        "contexts": [],
    });
    if !counters.is_empty() {
        overview["churn_rates"] = churn_json(&counters);
    }
    one(overview, &query)
}

fn total(members: &[&MemberCounters], of: fn(&MemberCounters) -> Rate) -> Rate {
    members.iter().map(|counters| of(counters)).fold(Rate::default(), Rate::add)
}

/// How many connections, channels and queues have come and gone at these members.
fn churn_json(members: &[&MemberCounters]) -> Json {
    rates_json([
        ("connection_created", total(members, |it| it.connections_opened)),
        ("connection_closed", total(members, |it| it.connections_closed)),
        ("channel_created", total(members, |it| it.channels_opened)),
        ("channel_closed", total(members, |it| it.channels_closed)),
        ("queue_declared", total(members, |it| it.queues_declared)),
        ("queue_created", total(members, |it| it.queues_created)),
        ("queue_deleted", total(members, |it| it.queues_deleted)),
    ])
}

async fn node_list(management: &Management) -> Result<Vec<Json>, Refusal> {
    let (health, report, counters) =
        tokio::try_join!(management.health(), management.members_report(), management.counters())?;
    let members = health.members.iter().map(|member| {
        let status = report.members.iter().find(|it| it.name == member.name).cloned().unwrap_or_default();
        let reported = status.stats;
        let alarms = health.alarms.iter().find(|it| it.member == member.name).cloned().unwrap_or_default();
        let mut node = json!({
            "name": member.name,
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
        });
        if let Some(since_ms) = status.stale_since_ms {
            node["stale_since_ms"] = json!(since_ms);
        }
        if let Some((_, counters)) = counters.iter().find(|(name, _)| *name == member.name) {
            node["uptime"] = json!(counters.uptime_ms);
            extend(&mut node, churn_json(&[counters]));
        }
        node
    });
    Ok(members.collect())
}

async fn nodes(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    caller.need_monitor()?;
    list(node_list(&management).await?, &query)
}

async fn node(State(management): Shared, caller: Caller, Path(name): Path<String>, query: QueryParams) -> ApiResult {
    caller.need_monitor()?;
    let nodes = node_list(&management).await?;
    one(nodes.into_iter().find(|node| node["name"] == name.as_str()).ok_or_else(Refusal::missing)?, &query)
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

/// The memory of a member. Tools expect all of RabbitMQ's parts; what a member uses is in `other_system`.
async fn memory(State(management): Shared, caller: Caller, Path(name): Path<String>, query: QueryParams) -> ApiResult {
    caller.need_monitor()?;
    let report = management.members_report().await?;
    let member = report.members.iter().find(|member| member.name == name).ok_or_else(Refusal::missing)?;
    let bytes = member.stats.memory_bytes;
    let mut memory: Map<String, Json> = MEMORY_PARTS.iter().map(|part| ((*part).to_owned(), json!(0))).collect();
    memory.insert("reserved_unallocated".into(), json!(0));
    memory.insert("other_system".into(), json!(bytes));
    memory.insert("strategy".into(), json!("rss"));
    memory.insert("total".into(), json!({ "erlang": 0, "rss": bytes, "allocated": bytes }));
    one(json!({ "memory": memory }), &query)
}
