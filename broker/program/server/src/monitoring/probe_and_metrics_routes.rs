//! Serves Kubernetes' liveness and readiness probes (`/livez`, `/readyz`) and Prometheus' `/metrics` over plain HTTP.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use crate::clock_and_randomness::Clock;
use crate::monitoring::metrics::{self, Endpoint, NodeMetrics};
use crate::monitoring::quota_metrics;
use crate::storage::disk_space::DiskStats;
use crate::threads::event_loop_inbox::Inbox;

/// A core thread that finishes no round for this long hangs, and the process should be restarted.
const HANGS_AFTER_MS: u64 = 30_000;

struct Probes {
    inbox: Inbox,
    metrics: Arc<NodeMetrics>,
    clock: Clock,
    disk: DiskStats,
}

pub fn router(inbox: Inbox, metrics: Arc<NodeMetrics>, clock: Clock, disk: DiskStats) -> Router {
    Router::new()
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .route("/metrics", get(show_metrics))
        .with_state(Arc::new(Probes { inbox, metrics, clock, disk }))
}

/// 200 while the core thread runs.
async fn livez(State(probes): State<Arc<Probes>>) -> Response {
    let silent_ms = (probes.clock.now().0 / 1000).saturating_sub(probes.metrics.last_round_ms.load(Ordering::Relaxed));
    if silent_ms > HANGS_AFTER_MS {
        return (StatusCode::SERVICE_UNAVAILABLE, format!("the core thread has been stalled for {silent_ms} ms\n"))
            .into_response();
    }
    "ok\n".into_response()
}

/// Answers 200 once every replica on this member has reached the commit index that was known at the start. After that,
/// the answer stays 200. A standby answers 200 while it has a point, although it refuses clients.
async fn readyz(State(probes): State<Arc<Probes>>) -> Response {
    if probes.metrics.ready.load(Ordering::Relaxed) || probes.metrics.standby_point().is_some() {
        return "ok\n".into_response();
    }
    (StatusCode::SERVICE_UNAVAILABLE, "not ready: no cluster yet, or still catching up\n").into_response()
}

async fn show_metrics(State(probes): State<Arc<Probes>>) -> Response {
    let ((), quotas) = tokio::join!(probes.inbox.count(), quota_metrics::series(&probes.inbox));
    match metrics::render(&probes.metrics, probes.disk.get().await.free_bytes, Endpoint::Aggregated) {
        Ok(text) => {
            let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            ([(header::CONTENT_TYPE, kind)], quotas + &text).into_response()
        }
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::http::Request;
    use http_body_util::BodyExt;
    use tower::ServiceExt;

    use super::*;

    /// Regression: the thread that serves these requests waited for the disk. While the disk hung, none was answered.
    #[tokio::test]
    async fn probes_and_metrics_answer_while_the_disk_and_the_core_hang() {
        let disk = DiskStats::start(|| {
            loop {
                std::thread::park();
            }
        });
        // Nothing reads the core thread's input, as if that thread hung.
        let (inbox, _lanes) = Inbox::new();
        let router = router(inbox, NodeMetrics::new(), Clock::start(), disk.unwrap());
        let get = async |path: &str| {
            let answer = router.clone().oneshot(Request::get(path).body(Body::empty()).unwrap()).await.unwrap();
            let status = answer.status().as_u16();
            (status, String::from_utf8(answer.into_body().collect().await.unwrap().to_bytes().into()).unwrap())
        };
        let ((metrics, text), (live, _), (ready, _)) = tokio::join!(get("/metrics"), get("/livez"), get("/readyz"));
        assert_eq!([metrics, live, ready], [200, 200, 503]);
        assert!(text.contains("rabbitmq_disk_space_available_bytes"), "{text}");
    }
}
