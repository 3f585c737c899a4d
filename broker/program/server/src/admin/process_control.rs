//! Admin API routes that reload the configuration, restart the process, and set the memory watermark.
//!
//! | path | does |
//! |---|---|
//! | `PUT /v1/memory-watermark` | `{"relative": 0.4}` or `{"bytes": 2000000000}`: changes the watermark until the process ends |
//! | `POST /v1/reload` | reads the configuration file again, and applies its live keys |
//! | `POST /v1/restart` | stops the process as SIGTERM does. What started it, such as Kubernetes, starts it again |

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::{Extension, Router};
use holdfast_admin::{WantedWatermark as Wanted, calls};
use holdfast_engine::admin::AdminErrorKind;
use rustix::process::{Signal, getpid, kill_process};

use super::routes::parse;
use super::typed_handlers::{CallResult, Refusal, Serve, done, panicked, reply};
use crate::monitoring::memory_usage_and_limit::Watermark;
use crate::reconfiguration::Reconfiguration;

/// At least 1, since 0 would mean that there is no watermark.
fn bytes_of(wanted: Wanted, limit: Option<u64>) -> Result<u64, Refusal> {
    let refuse = |error| {
        Err(Refusal::new(
            AdminErrorKind::BadRequest,
            error,
            "give a fraction of the memory from 0 to 1, or a number of bytes as `bytes`",
        ))
    };
    match (wanted, limit) {
        (Wanted::Bytes(bytes), _) => Ok(bytes.max(1)),
        (Wanted::Relative(part), _) if !(0.0..=1.0).contains(&part) => refuse("the fraction is not between 0 and 1"),
        (Wanted::Relative(part), Some(limit)) => Ok(((limit as f64 * part) as u64).max(1)),
        (Wanted::Relative(_), None) => refuse("the memory limit of this process is unknown"),
    }
}

pub fn router(watermark: Watermark) -> Router {
    Router::new().serve(set).serve(reload).serve(restart).with_state(watermark)
}

async fn reload(Extension(reconfiguration): Extension<Arc<Reconfiguration>>) -> CallResult<calls::Reload> {
    // In its own task, so that a caller who hangs up does not leave half of the change applied.
    let reloaded = tokio::spawn(async move { reconfiguration.reload().await }).await.map_err(|_| panicked())?;
    reply(reloaded.map_err(|it| Refusal::new(AdminErrorKind::BadRequest, it.problem, it.remedy))?)
}

async fn restart() -> CallResult<calls::Restart> {
    tracing::warn!("an administrator restarts this member");
    kill_process(getpid(), Signal::TERM).map_err(|error| {
        let error = format!("cannot stop this process: {error}");
        Refusal::new(AdminErrorKind::Unavailable, error, "restart the pod or the service instead")
    })?;
    done()
}

async fn set(State(watermark): State<Watermark>, body: Bytes) -> CallResult<calls::PutWatermark> {
    let bytes = bytes_of(parse(&body)?, watermark.limit_bytes())?;
    watermark.set(bytes).await;
    tracing::warn!(bytes, "the memory watermark was changed until this process ends");
    reply(holdfast_admin::Watermark { bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watermark_is_a_part_of_the_memory_or_a_number_of_bytes() {
        let bytes =
            |text: &str, limit| parse::<Wanted>(&Bytes::from(text.to_owned())).and_then(|it| bytes_of(it, limit));
        let cases = [
            (r#"{"relative": 0.4}"#, Some(1000), Some(400)),
            (r#"{"relative": 0.0}"#, Some(1000), Some(1)),
            (r#"{"relative": 1.5}"#, Some(1000), None),
            (r#"{"relative": 0.4}"#, None, None),
            (r#"{"bytes": 5000}"#, None, Some(5000)),
            (r#"{"bytes": -1}"#, None, None),
            (r#"{}"#, None, None),
        ];
        for (text, limit, expected) in cases {
            assert_eq!(bytes(text, limit).ok(), expected, "{text}");
        }
    }
}
