//! The management API's endpoints for the cluster overview.

use std::ops::Add;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{Health, LeaderQueueStats, MemberCounters, Rate, request_reply_pairs};
use serde_json::{Value as Json, json};

use crate::clients::connections::extend;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::field_selection::whole;
use crate::responses::node_names::NodeNames;
use crate::responses::pagination::{QueryParams, flag, no_objects, one};
use crate::topology::queues::{rates_json, stats_json, write_lengths};
use crate::{ApiResult, Management, Shared, json as answer};

/// For how long samples of lengths and rates are kept.
const SAMPLES_KEPT_S: u64 = 3600;

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/overview", get(overview))
        .route("/version", get(version))
        .route("/extensions", get(no_objects))
}

impl Management {
    pub(crate) async fn health(&self) -> Result<Health, Refusal> {
        self.ask(request_reply_pairs::Health {}).await
    }

    /// The names and counters of the members that answer.
    pub(crate) async fn counters(&self) -> Result<Vec<(String, MemberCounters)>, Refusal> {
        self.ask(manage::Counters {}).await
    }

    pub(crate) fn listeners(&self, names: NodeNames) -> Vec<Json> {
        let listener = |(protocol, address): &(&str, std::net::SocketAddr)| {
            let (ip_address, port) = (address.ip(), address.port());
            let tls = self.tls_listeners.iter().any(|it| it.address == *address);
            json!({ "node": names.of(&self.member), "protocol": protocol, "ip_address": ip_address, "port": port, "tls": tls })
        };
        self.listeners.iter().map(listener).collect()
    }

    /// The listeners of the management API. As in RabbitMQ, the port is a text.
    fn contexts(&self, names: NodeNames) -> Vec<Json> {
        let context = |(_, address): &(&str, std::net::SocketAddr)| {
            let (ip, port) = (address.ip(), address.port().to_string());
            json!({ "node": names.of(&self.member), "description": "Holdfast management", "path": "/", "ip": ip, "port": port })
        };
        self.listeners.iter().filter(|(protocol, _)| matches!(*protocol, "http" | "https")).map(context).collect()
    }
}

async fn version(State(management): Shared, _: Caller) -> ApiResult {
    answer(json!(management.rabbitmq_behaviour().version))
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
    let tags = management.global_parameters_set().await?.into_iter().find(|it| it["name"] == "cluster_tags");
    let tags = tags.map(|mut it| it["value"].take()).filter(Json::is_object);
    let mut overview = json!({
        "management_version": management.rabbitmq_behaviour().version,
        "rabbitmq_version": management.rabbitmq_behaviour().version,
        "product_name": "Holdfast",
        "product_version": env!("CARGO_PKG_VERSION"),
        "cluster_name": management.cluster_name().await?,
        "node": caller.node_names().of(&management.member),
        "cluster_tags": tags.unwrap_or_else(|| json!({})),
        "node_tags": {},
        "rates_mode": "basic",
        "sample_retention_policies": { "global": [SAMPLES_KEPT_S], "basic": [SAMPLES_KEPT_S], "detailed": [] },
        "disable_stats": flag(&query, "disable_stats"),
        "enable_queue_totals": flag(&query, "enable_queue_totals"),
        "default_queue_type": "classic",
        "is_op_policy_updating_enabled": true,
        // `rabbitmqadmin` requires these three. There is neither Erlang nor a queue of statistics events.
        "erlang_version": "",
        "erlang_full_version": "",
        "statistics_db_event_queue": 0,
        "exchange_types": exchange_types(),
        "message_stats": stats,
        "queue_totals": queue_totals,
        "object_totals": {
            "connections": clients.len(),
            "channels": channels().count(),
            "consumers": channels().map(|channel| channel.consumers.len()).sum::<usize>(),
            "exchanges": exchanges,
            "queues": totals.iter().map(|totals| totals.queues).sum::<usize>(),
        },
        "listeners": management.listeners(caller.node_names()),
        "contexts": management.contexts(caller.node_names()),
    });
    if let Some(name) = management.clients.metrics().rabbitmq_compatibility.get().name() {
        overview["rabbitmq_compatibility"] = json!(name);
    }
    if !counters.is_empty() {
        overview["churn_rates"] = churn_json(&counters);
    }
    one(overview, &query)
}

fn total(members: &[&MemberCounters], of: fn(&MemberCounters) -> Rate) -> Rate {
    members.iter().map(|counters| of(counters)).fold(Rate::default(), Rate::add)
}

/// How many connections, channels and queues have come and gone at these members.
pub(crate) fn churn_json(members: &[&MemberCounters]) -> Json {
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

pub(crate) fn exchange_types() -> Json {
    let kinds = [
        "direct",
        "fanout",
        "headers",
        "topic",
        "x-consistent-hash",
        "x-delayed-message",
        "x-modulus-hash",
        "x-random",
        "x-jms-topic",
    ];
    kinds.map(|name| json!({ "name": name, "description": "", "enabled": true })).into_iter().collect()
}
