//! Serves the operator's Prometheus metrics and health probes, on one HTTP port without TLS.

use std::{
    fmt, io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use axum::{Router, extract::State, http::StatusCode, response::IntoResponse, routing::get};
use prometheus_client::{
    collector::Collector,
    encoding::text::encode,
    metrics::{
        counter::Counter,
        family::Family,
        gauge::Gauge,
        histogram::{Histogram, exponential_buckets},
    },
    registry::Registry,
};
use tokio::net::TcpListener;

pub struct Telemetry {
    registry: Mutex<Registry>,
    passes: Counter,
    failures: Counter,
    failures_by_kind: Family<[(&'static str, String); 1], Counter>,
    durations: Histogram,
    leading: Gauge<i64, std::sync::atomic::AtomicI64>,
    ready: AtomicBool,
}

impl Default for Telemetry {
    fn default() -> Self {
        let mut registry = Registry::default();
        let passes = Counter::default();
        let failures = Counter::<u64, AtomicU64>::default();
        let failures_by_kind = Family::default();
        let durations = Histogram::new(exponential_buckets(0.005, 2.0, 12));
        let leading = Gauge::default();
        registry.register("holdfast_operator_reconciles", "Cluster reconciliations", passes.clone());
        registry.register("holdfast_operator_reconcile_failures", "Failed reconciliations", failures.clone());
        registry.register(
            "holdfast_operator_reconcile_failures_by_kind",
            "Failed reconciliations, by resource kind",
            failures_by_kind.clone(),
        );
        registry.register(
            "holdfast_operator_reconcile_duration_seconds",
            "Duration of a reconciliation",
            durations.clone(),
        );
        registry.register("holdfast_operator_leading", "1 while this process holds the Lease", leading.clone());
        let registry = Mutex::new(registry);
        Self { registry, passes, failures, failures_by_kind, durations, leading, ready: AtomicBool::new(false) }
    }
}

impl Telemetry {
    /// Adds metrics that are computed at every request.
    pub fn add(&self, metrics: impl Collector) {
        self.registry.lock().unwrap_or_else(PoisonError::into_inner).register_collector(Box::new(metrics));
    }

    pub fn render(&self) -> Result<String, fmt::Error> {
        let mut text = String::new();
        encode(&mut text, &self.registry.lock().unwrap_or_else(PoisonError::into_inner))?;
        Ok(text)
    }

    pub fn reconciled(&self, took: Duration, failed: bool) {
        self.passes.inc();
        self.durations.observe(took.as_secs_f64());
        tracing::trace!(?took, failed, "pass");
    }

    /// Begins the series of a kind at 0, so that its first failure shows as an increase.
    pub fn add_kind(&self, kind: &str) {
        drop(self.failures_by_kind.get_or_create(&[("kind", kind.to_owned())]));
    }

    pub fn failed(&self, kind: &str) {
        self.failures.inc();
        self.failures_by_kind.get_or_create(&[("kind", kind.to_owned())]).inc();
    }

    /// Ready means able to work, as the leader or on standby.
    pub fn set_ready(&self) {
        self.ready.store(true, Ordering::Relaxed);
    }

    pub fn set_leading(&self, leading: bool) {
        self.leading.set(i64::from(leading));
    }
}

/// Listens on `address` with `bind`. On a kernel without IPv6, `0.0.0.0` replaces `[::]`.
pub async fn listen<L>(address: SocketAddr, bind: impl AsyncFn(SocketAddr) -> io::Result<L>) -> io::Result<L> {
    match bind(address).await {
        // `ErrorKind` has no value for an unsupported address family.
        Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && error.kind() != io::ErrorKind::AddrInUse => {
            tracing::info!(%error, "cannot listen on {address}, trying IPv4 only");
            bind((Ipv4Addr::UNSPECIFIED, address.port()).into()).await
        }
        other => other,
    }
}

/// Serves `/livez`, `/readyz` and `/metrics` until the process ends.
pub async fn serve(listener: TcpListener, telemetry: Arc<Telemetry>) -> io::Result<()> {
    let app = Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(telemetry);
    axum::serve(listener, app).await
}

async fn readyz(State(telemetry): State<Arc<Telemetry>>) -> impl IntoResponse {
    match telemetry.ready.load(Ordering::Relaxed) {
        true => (StatusCode::OK, "ok\n"),
        false => (StatusCode::SERVICE_UNAVAILABLE, "starting\n"),
    }
}

async fn metrics(State(telemetry): State<Arc<Telemetry>>) -> impl IntoResponse {
    match telemetry.render() {
        Ok(text) => {
            ([("content-type", "application/openmetrics-text; version=1.0.0; charset=utf-8")], text).into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_wildcard_address_falls_back_to_ipv4() {
        let table = [
            ("[::]:8080", io::ErrorKind::Other, Some("0.0.0.0:8080")),
            ("[::]:8080", io::ErrorKind::AddrNotAvailable, Some("0.0.0.0:8080")),
            ("[::]:8080", io::ErrorKind::AddrInUse, None),
            ("[::1]:8080", io::ErrorKind::AddrNotAvailable, None),
        ];
        for (address, error, expected) in table {
            let bind = async |at: SocketAddr| if at.is_ipv4() { Ok(at.to_string()) } else { Err(error.into()) };
            let bound = listen(address.parse().expect("an address"), bind).await;
            assert_eq!(bound.ok().as_deref(), expected, "{address}: {error}");
        }
    }
}
