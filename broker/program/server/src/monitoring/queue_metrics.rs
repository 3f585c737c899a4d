//! Serves the metrics of single queues: `/metrics/per-object` and `/metrics/detailed`, as RabbitMQ serves them.
//!
//! Each member reports only the queues whose leader it is, so that each queue counts once in the cluster. But
//! each member reports the consumers and deliveries of streams that it serves.

use std::fmt::{self, Write};
use std::sync::Arc;

use axum::Router;
use axum::extract::{Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{OwnLink, OwnQueue};
use holdfast_machines::queue::DeathReason;
use tokio::sync::Semaphore;

use crate::monitoring::metrics::{END, Endpoint, NodeMetrics, render, render_identity};
use crate::monitoring::{shovel_federation_metrics, stream_metrics};
use crate::storage::disk_space::DiskStats;
use crate::threads::event_loop_inbox::Inbox;
use crate::threads::runtimes::long_work;

/// How many scrapes have the stats of all queues in memory at the same time. Further ones wait.
const AT_A_TIME: usize = 2;

struct ScrapeState {
    inbox: Inbox,
    metrics: Arc<NodeMetrics>,
    disk: DiskStats,
    permits: Semaphore,
}

pub fn router(inbox: Inbox, metrics: Arc<NodeMetrics>, disk: DiskStats) -> Router {
    Router::new()
        .route("/metrics/per-object", get(per_object))
        .route("/metrics/detailed", get(detailed))
        .with_state(Arc::new(ScrapeState { inbox, metrics, disk, permits: Semaphore::new(AT_A_TIME) }))
}

/// One kind of series: the families by which `/metrics/detailed` selects it, its name, its type and its value,
/// which may be unknown.
struct Kind {
    families: &'static [&'static str],
    name: &'static str,
    is_counter: bool,
    value: Value,
    /// A member has it also for a stream that it does not lead, if its clients read that.
    is_of_readers: bool,
}

type Value = fn(&OwnQueue) -> Option<f64>;

const fn gauge(families: &'static [&'static str], name: &'static str, value: Value) -> Kind {
    Kind { families, name, is_counter: false, value, is_of_readers: false }
}

const fn counter(families: &'static [&'static str], name: &'static str, value: Value) -> Kind {
    Kind { families, name, is_counter: true, value, is_of_readers: false }
}

const fn of_readers(kind: Kind) -> Kind {
    Kind { is_of_readers: true, ..kind }
}

const COARSE: &[&str] = &["queue_coarse_metrics"];
const METRICS: &[&str] = &["queue_metrics"];
const RATES: &[&str] = &["queue_delivery_metrics"];

fn count(count: u64) -> Option<f64> {
    Some(count as f64)
}

/// Most queues drop nothing, and get no series.
fn dropped(queue: &OwnQueue, reason: DeathReason) -> Option<f64> {
    count(queue.dropped.of(reason)).filter(|messages| *messages > 0.0)
}

/// 0 without ready messages, and `None` while the age is unknown.
fn oldest_age_s(queue: &OwnQueue) -> Option<f64> {
    count(if queue.stats.ready == 0 { 0 } else { queue.stats.oldest_age_ms? / 1000 })
}

const KINDS: &[Kind] = &[
    gauge(COARSE, "queue_messages_ready", |it| count(it.stats.ready)),
    gauge(COARSE, "queue_messages_unacked", |it| count(it.stats.unacked)),
    gauge(COARSE, "queue_messages", |it| count(it.stats.messages())),
    gauge(COARSE, "queue_messages_dlx", |it| count(it.stats.dead_letters?)),
    of_readers(gauge(&["queue_consumer_count", "queue_metrics"], "queue_consumers", |it| count(it.stats.consumers))),
    gauge(METRICS, "queue_consumer_capacity", |it| Some(it.usage.capacity())),
    gauge(METRICS, "queue_consumer_utilisation", |it| Some(it.usage.capacity())),
    gauge(METRICS, "queue_messages_bytes", |it| count(it.stats.ready_bytes + it.stats.unacked_bytes)),
    gauge(METRICS, "queue_messages_ready_bytes", |it| count(it.stats.ready_bytes)),
    gauge(METRICS, "queue_messages_unacked_bytes", |it| count(it.stats.unacked_bytes)),
    gauge(METRICS, "queue_head_message_timestamp", |it| count(it.usage.head_timestamp??)),
    gauge(METRICS, "queue_oldest_message_age_seconds", oldest_age_s),
    gauge(COARSE, "queue_paused_seconds", |it| count(it.usage.paused_for_ms? / 1000)),
    gauge(COARSE, "queue_delivery_rate_limit", |it| count(it.usage.delivery_rate?.per_second.into())),
    counter(RATES, "queue_messages_published", |it| count(it.stats.published.total)),
    of_readers(counter(RATES, "queue_messages_delivered", |it| count(it.stats.delivered.total))),
    of_readers(counter(RATES, "queue_messages_redelivered", |it| count(it.stats.redelivered.total))),
    of_readers(counter(RATES, "queue_messages_acked", |it| count(it.stats.acknowledged.total))),
    counter(RATES, "queue_messages_dropped_rejected", |it| dropped(it, DeathReason::Rejected)),
    counter(RATES, "queue_messages_dropped_delivery_limit", |it| dropped(it, DeathReason::DeliveryLimit)),
    counter(RATES, "queue_messages_dropped_expired", |it| dropped(it, DeathReason::Expired)),
    counter(RATES, "queue_messages_dropped_maxlen", |it| dropped(it, DeathReason::MaxLength)),
];

async fn per_object(State(asked): State<Arc<ScrapeState>>) -> Response {
    let disk_free = asked.disk.get().await.free_bytes;
    asked.inbox.count().await;
    let _permit = asked.permits.acquire().await;
    let Some(queues) = asked.queues().await else { return unavailable() };
    let links = asked.links().await;
    let quotas = super::quota_metrics::series(&asked.inbox).await;
    let text = long_work(|| {
        let mut text = render(&asked.metrics, disk_free, Endpoint::PerObject)?;
        text.truncate(text.trim_end().trim_end_matches(END).len());
        text += &quotas;
        shovel_federation_metrics::write_each(&mut text, &links)?;
        stream_metrics::write_each(&mut text, &queues)?;
        write_series(&mut text, "rabbitmq_", KINDS.iter(), &queues).map(|()| text)
    });
    response(text.await)
}

/// The parameters `family` select the series, and the parameters `vhost` the queues. Both can be given several times.
async fn detailed(State(asked): State<Arc<ScrapeState>>, Query(query): Query<Vec<(String, String)>>) -> Response {
    let values = |name: &str| -> Vec<String> {
        query.iter().filter(|(key, _)| key == name).map(|(_, value)| value.clone()).collect()
    };
    let (families, vhosts) = (values("family"), values("vhost"));
    // The cluster's name is copied with the counters.
    asked.inbox.count().await;
    let _permit = asked.permits.acquire().await;
    let Some(mut queues) = asked.queues().await else { return unavailable() };
    let mut links = if families.iter().any(|it| it == shovel_federation_metrics::FAMILY) {
        asked.links().await
    } else {
        Vec::new()
    };
    let text = long_work(|| {
        links.retain(|link| vhosts.is_empty() || vhosts.contains(&link.name.vhost));
        queues.retain(|queue| vhosts.is_empty() || vhosts.contains(&queue.vhost));
        let kinds = KINDS.iter().filter(|kind| families.iter().any(|family| kind.families.contains(&family.as_str())));
        let mut text = render_identity(&asked.metrics, Endpoint::Detailed)?;
        shovel_federation_metrics::write_each(&mut text, &links)?;
        if families.iter().any(|it| it == stream_metrics::FAMILY) {
            stream_metrics::write_each(&mut text, &queues)?;
        }
        write_series(&mut text, "rabbitmq_detailed_", kinds, &queues).map(|()| text)
    });
    response(text.await)
}

impl ScrapeState {
    /// Returns the queues that this member leads, or `None` if it does not belong to a cluster yet.
    async fn queues(&self) -> Option<Vec<OwnQueue>> {
        self.inbox.ask(None, manage::OwnQueues {}).await.ok()?.ok()
    }

    async fn links(&self) -> Vec<OwnLink> {
        self.inbox.ask(None, manage::OwnLinks {}).await.ok().and_then(Result::ok).unwrap_or_default()
    }
}

fn unavailable() -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, "this member has not joined a cluster yet\n").into_response()
}

fn response(text: Result<String, fmt::Error>) -> Response {
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    match text {
        Ok(text) => ([(header::CONTENT_TYPE, kind)], text + END + "\n").into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

fn write_series<'a>(
    out: &mut String,
    prefix: &str,
    kinds: impl Iterator<Item = &'a Kind>,
    queues: &[OwnQueue],
) -> fmt::Result {
    let labels: Vec<String> = queues
        .iter()
        .map(|queue| format!("vhost=\"{}\",queue=\"{}\"", escaped(&queue.vhost), escaped(&queue.name)))
        .collect();
    for Kind { name, is_counter, value, is_of_readers, .. } in kinds {
        let (kind, suffix) = if *is_counter { ("counter", "_total") } else { ("gauge", "") };
        writeln!(out, "# TYPE {prefix}{name} {kind}")?;
        for (queue, labels) in queues.iter().zip(&labels) {
            if let Some(value) = value(queue).filter(|_| *is_of_readers || !queue.is_only_read) {
                writeln!(out, "{prefix}{name}{suffix}{{{labels}}} {value}")?;
            }
        }
    }
    Ok(())
}

/// Escapes the characters that the value of a label cannot contain.
pub(super) fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use holdfast_engine::admin::LeaderQueueStats;

    use super::*;

    #[test]
    fn queue_names_are_escaped_in_metrics() {
        let stats = LeaderQueueStats { ready: 3, ..LeaderQueueStats::default() };
        let queue = OwnQueue { vhost: "/".into(), name: "a\"b\\c\nd".into(), stats, ..OwnQueue::default() };
        let mut text = String::new();
        write_series(&mut text, "rabbitmq_", KINDS.iter().take(1), &[queue]).expect("text");
        let expected = "# TYPE rabbitmq_queue_messages_ready gauge\n\
                        rabbitmq_queue_messages_ready{vhost=\"/\",queue=\"a\\\"b\\\\c\\nd\"} 3\n";
        assert_eq!(text, expected);
    }
}
