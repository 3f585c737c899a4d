//! `GET /api/archive`: reports the state of the cluster's backup archive in object storage, as known to this member.
//!
//! RabbitMQ has no such route. The only setting in the response is the store's URL, which cannot contain credentials.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use holdfast_engine::admin::request_reply_pairs::manage;
use serde_json::{Value as Json, json};

use crate::request_guards::authentication::Caller;
use crate::{ApiResult, Management, Shared, json as answer};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new().route("/archive", get(archive))
}

async fn archive(State(management): Shared, caller: Caller) -> ApiResult {
    caller.need_monitor()?;
    let status = management.ask(manage::ArchiveStatus {}).await?;
    let mut shown = status.as_ref().map_or(json!({}), |status| with_underscores(json!(status)));
    shown["enabled"] = status.is_some().into();
    answer(shown)
}

/// Spells the names of fields as the rest of this API does: `first_point` for `firstPoint`.
fn with_underscores(value: Json) -> Json {
    let spelled = |name: String| {
        let letters =
            name.chars().flat_map(|it| [it.is_ascii_uppercase().then_some('_'), Some(it.to_ascii_lowercase())]);
        letters.flatten().collect::<String>()
    };
    match value {
        Json::Object(fields) => {
            fields.into_iter().map(|(name, value)| (spelled(name), with_underscores(value))).collect()
        }
        Json::Array(items) => items.into_iter().map(with_underscores).collect(),
        other => other,
    }
}
