//! Routes that show the members with their availability zones, what would stop if a zone failed, and which queues an
//! exchange would route a message to.
//!
//! They are under `/api/holdfast`, and RabbitMQ does not have them. The console's first page shows the members and
//! zones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{MembersReport, RepairReport, StreamDiskUsage, ZoneRisk};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::request_guards::authentication::Caller;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::topology::exchanges::exchange_name;
use crate::{ApiResult, Management, Shared, json as answer, parse};

/// The maximum number of queues that are listed for each zone whose failure would stop them.
const NAMED: usize = 20;

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/holdfast/cluster", get(cluster))
        .route("/holdfast/exchanges/{vhost}/{name}/route", post(route))
}

/// Returns the queues that would get a message with this routing key and these headers.
async fn route(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    #[derive(Deserialize)]
    struct Message {
        #[serde(default)]
        routing_key: String,
        #[serde(default)]
        headers: Json,
    }
    caller.sees(&vhost)?;
    let Message { routing_key, headers } = parse(&body)?;
    let (exchange, headers) = (exchange_name(&name).to_owned(), amqp_table_json::from_json(&headers)?);
    let queues = management.ask(manage::Route { vhost, exchange, routing_key, headers }).await?;
    answer(json!({ "queues": queues }))
}

impl Management {
    pub(crate) async fn members_report(&self) -> Result<MembersReport, Refusal> {
        self.ask(manage::Members {}).await
    }
}

async fn cluster(State(management): Shared, caller: Caller) -> ApiResult {
    caller.need_monitor()?;
    let (health, report) = (management.health().await?, management.members_report().await?);
    let mut behind: BTreeMap<&str, u64> = BTreeMap::new();
    for (name, count) in report.members.iter().flat_map(|it| &it.stats.behind) {
        *behind.entry(name).or_default() += count;
    }
    let members = health.members.iter().map(|member| {
        let status = report.members.iter().find(|it| it.name == member.name);
        let stale_since_ms = status.and_then(|it| it.stale_since_ms);
        let stats = status.map(|it| &it.stats);
        let alarms = health.alarms.iter().find(|it| it.member == member.name).cloned().unwrap_or_default();
        let slow = health.slow_members.iter().find(|it| it.member == member.name);
        json!({
            "name": member.name,
            "zone": member.zone,
            "joined": member.id.is_some(),
            "live": member.live,
            "ready": member.ready,
            "answers": stats.is_some() && stale_since_ms.is_none(),
            "stale_since_ms": stale_since_ms,
            "leaders": stats.map(|it| it.leading),
            "copies": stats.map(|it| it.replicas),
            "copies_behind": behind.get(member.name.as_str()).copied().unwrap_or_default(),
            "connections": stats.map(|it| it.connections),
            "dead_letters_waiting": stats.map(|it| it.dead_letters),
            "memory_bytes": stats.map(|it| it.memory_bytes),
            "memory_limit_bytes": stats.map(|it| it.memory_limit_bytes),
            "replica_bytes": health.data.iter().find(|it| it.member == member.name).map(|it| it.replica_bytes),
            "disk_free_bytes": stats.map(|it| it.disk_free_bytes),
            "disk_total_bytes": stats.map(|it| it.disk_total_bytes),
            "disk_limit_bytes": stats.map(|it| it.disk_limit_bytes),
            "streams": stats.and_then(|it| it.streams).map(capacity_json),
            "slow": slow.map(|it| json!({ "cause": it.cause, "detail": it.detail, "advice": it.cause.advice() })),
            "still_ms_per_second": stats.map(|it| it.still_ms),
            "clock_offset_ms": report.clocks.iter().find(|(name, _)| *name == member.name).map(|(_, ms)| ms),
            "write_ms": stats.map(|it| it.write_us as f64 / 1000.0),
            "slowest_write_ms": stats.map(|it| it.slowest_write_us as f64 / 1000.0),
            "alarms": { "memory": alarms.memory, "disk": alarms.disk, "transient": alarms.transient_queues },
        })
    });
    let members: Vec<Json> = members.collect();
    let zones: BTreeSet<&str> = health.members.iter().map(|member| member.zone.as_str()).collect();
    let zones: Vec<Json> = zones.into_iter().map(|zone| zone_json(zone, &report.risks)).collect();
    answer(json!({
        "cluster": health.cluster_id,
        "cluster_name": management.cluster_name().await?,
        "member": management.member,
        "has_quorum": health.quorum,
        "members": members,
        "zones": zones,
        "silent": report.silent,
        "bytes_to_move": health.bytes_to_move,
        "repairs": report.repairs.iter().map(repair_json).collect::<Vec<_>>(),
    }))
}

/// Returns what would stop if this zone failed now: whether the metadata would, and which queues.
fn zone_json(zone: &str, risks: &[ZoneRisk]) -> Json {
    let of_zone = || risks.iter().filter(|risk| risk.zone == zone);
    let stops = of_zone().filter(|risk| !risk.queue.is_empty());
    let named: Vec<Json> = stops
        .clone()
        .take(NAMED)
        .map(|risk| json!({ "queue": risk.queue, "copies_left": risk.left, "copies_needed": risk.needed }))
        .collect();
    json!({
        "zone": zone,
        "stops_metadata": of_zone().any(|risk| risk.queue.is_empty()),
        "stops": stops.count(),
        "queues": named,
    })
}

fn capacity_json(usage: StreamDiskUsage) -> Json {
    json!({
        "copies": usage.streams, "without_limit": usage.without_limit, "bytes": usage.bytes,
        "claimed_bytes": usage.claimed_bytes, "may_fill_disk": usage.may_fill_disk(),
    })
}

fn repair_json(repair: &RepairReport) -> Json {
    json!({
        "queues": repair.queues, "from": repair.from, "to": repair.to, "state": repair.state, "why": repair.why,
        "since_ms": repair.since_ms,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_lists_the_queues_that_would_stop_with_it() {
        let risk = |zone: &str, queue: String| ZoneRisk { zone: zone.into(), queue, left: 1, needed: 2 };
        let mut risks: Vec<ZoneRisk> = (0..30).map(|number| risk("a", format!("/q{number}"))).collect();
        risks.push(risk("b", String::new()));
        let (a, b, c) = (zone_json("a", &risks), zone_json("b", &risks), zone_json("c", &risks));
        assert_eq!((&a["stops"], a["queues"].as_array().map(Vec::len)), (&json!(30), Some(NAMED)));
        assert_eq!((&b["stops"], &b["stops_metadata"]), (&json!(0), &json!(true)));
        assert_eq!((&c["stops"], &c["stops_metadata"]), (&json!(0), &json!(false)));
    }
}
