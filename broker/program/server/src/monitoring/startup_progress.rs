//! Reports how far a starting member has got: in the log, in responses to Kubernetes' probes, and in `/v1/health`.
//!
//! A start reads the journal's indexes and then replays the logs, which can take minutes on a large or slow disk. The
//! member is live while either step advances. A probe that killed it would do so again at each start.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use holdfast_admin::{Call, ErrorBody, STARTING, calls};
use holdfast_engine::ReplayProgress;
use prometheus_client::metrics::counter::Counter;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

const LOG_EVERY: Duration = Duration::from_secs(5);
/// A start without any progress for this long hangs. One step can be the read of a whole segment from a throttled disk.
const HANGS_AFTER: Duration = Duration::from_secs(600);

#[derive(Clone, PartialEq, Eq)]
enum Progress {
    FullDisk { remedy: String },
    Reading { bytes: u64 },
    Replaying { replayed: u64, total: u64 },
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FullDisk { remedy } => write!(f, "{STARTING}the disk is full: {remedy}"),
            Self::Reading { bytes } => write!(f, "{STARTING}read {} MiB of the journal", bytes >> 20),
            Self::Replaying { replayed, total } => write!(f, "{STARTING}replayed {replayed} of {total} log entries"),
        }
    }
}

/// The start of this member, which ends with the core thread's first round.
#[derive(Default)]
pub struct Startup {
    /// Bytes that were read from the journal.
    read_bytes: Counter,
    pub(crate) replay: ReplayProgress,
    /// Cancelled with the first line of progress in the log. Until then probes wait, so a quick start goes unnoticed.
    slow: CancellationToken,
    hangs: AtomicBool,
    /// What to do, while the journal has no space to open.
    full_disk: Mutex<Option<String>>,
    finished: CancellationToken,
}

/// The routes of a port. They exist only once the journal is open.
pub(crate) type LateRoutes = Arc<OnceLock<Router>>;

impl Startup {
    pub(crate) fn new(read_bytes: Counter) -> Arc<Self> {
        Arc::new(Self { read_bytes, ..Self::default() })
    }

    pub(crate) fn finish(&self) {
        self.finished.cancel();
    }

    pub(crate) fn set_full_disk(&self, remedy: Option<String>) {
        if remedy.is_some() {
            self.slow.cancel();
        }
        *self.full_disk.lock().unwrap_or_else(PoisonError::into_inner) = remedy;
    }

    fn progress(&self) -> Progress {
        if let Some(remedy) = self.full_disk.lock().unwrap_or_else(PoisonError::into_inner).clone() {
            return Progress::FullDisk { remedy };
        }
        match self.replay.total() {
            0 => Progress::Reading { bytes: self.read_bytes.get() },
            total => Progress::Replaying { replayed: self.replay.replayed(), total },
        }
    }

    /// Logs the progress until the start has ended, and notices if there is none.
    pub(crate) async fn watch(self: Arc<Self>) {
        let (mut seen, mut advanced_at) = (self.progress(), Instant::now());
        while timeout(LOG_EVERY, self.finished.cancelled()).await.is_err() {
            self.slow.cancel();
            let progress = self.progress();
            // A restart would not end that wait, which has its own lines in the log.
            let waits_for_space = matches!(progress, Progress::FullDisk { .. });
            if !waits_for_space {
                tracing::info!("{progress}");
            }
            if progress != seen || waits_for_space {
                (seen, advanced_at) = (progress, Instant::now());
            }
            self.hangs.store(advanced_at.elapsed() >= HANGS_AFTER, Ordering::Relaxed);
        }
    }

    /// Serves `routes` after the start. Until then, probes get the progress, and other requests wait.
    pub(crate) fn router(self: Arc<Self>, routes: LateRoutes) -> Router {
        Router::new().fallback(async move |request: Request| {
            self.finished.run_until_cancelled(self.slow.cancelled()).await;
            if !self.finished.is_cancelled()
                && let Some(response) = self.respond_to_probe(request.uri().path())
            {
                return response;
            }
            self.finished.cancelled().await;
            routes.get().cloned().unwrap_or_default().oneshot(request).await.into_response()
        })
    }

    fn respond_to_probe(&self, path: &str) -> Option<Response> {
        let (progress, unavailable) = (self.progress(), StatusCode::SERVICE_UNAVAILABLE);
        Some(match path {
            "/livez" if self.hangs.load(Ordering::Relaxed) => {
                let text = format!("{progress}, and nothing more in {} s: check the disk\n", HANGS_AFTER.as_secs());
                (unavailable, text).into_response()
            }
            "/livez" => format!("{progress}\n").into_response(),
            "/readyz" => (unavailable, format!("{progress}\n")).into_response(),
            calls::GetHealth::ROUTE => {
                let hint = "wait, since a restart would start over".into();
                (unavailable, Json(ErrorBody { error: progress.to_string(), hint })).into_response()
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use axum::body::{Body, to_bytes};
    use tokio::time::sleep;

    use super::*;

    async fn get(router: Router, path: &'static str) -> (u16, String) {
        let response = router.oneshot(Request::get(path).body(Body::empty()).unwrap()).await.unwrap();
        let status = response.status().as_u16();
        (status, String::from_utf8(to_bytes(response.into_body(), 1000).await.unwrap().into()).unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn a_start_is_live_for_as_long_as_it_makes_progress() {
        let (startup, routes) = (Arc::<Startup>::default(), LateRoutes::default());
        let router = startup.clone().router(routes.clone());
        tokio::spawn(startup.clone().watch());
        let other = tokio::spawn(get(router.clone(), "/v1/members"));
        for _ in 0..5 {
            startup.read_bytes.inc_by(1 << 20);
            sleep(HANGS_AFTER / 2).await;
            assert_eq!(get(router.clone(), "/livez").await.0, 200);
        }
        for path in ["/readyz", "/v1/health"] {
            let (status, text) = get(router.clone(), path).await;
            assert!(status == 503 && text.contains("starting: read 5 MiB of the journal"), "{status} {text}");
        }
        sleep(HANGS_AFTER).await;
        assert_eq!(get(router.clone(), "/livez").await.0, 503);
        routes.get_or_init(|| Router::new().fallback(async || "served"));
        startup.finish();
        assert_eq!(other.await.unwrap(), (200, "served".into()));
        assert_eq!(get(router, "/livez").await, (200, "served".into()));
    }
}
