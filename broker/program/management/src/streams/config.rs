//! A stream's settings as a Kafka topic.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use holdfast_engine::admin::ManagementAction;
use serde_json::Value as Json;

use crate::answers::refusal::Refusal;
use crate::requests::caller::Caller;
use crate::{Answer, Management, Shared, done, parse};

/// The field of a stream in lists and definitions.
pub(crate) const FIELD: &str = "topic_config";

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new().route("/holdfast/streams/{vhost}/{name}/config", axum::routing::put(set))
}

pub(crate) fn change(vhost: String, name: String, config: &Json) -> Result<ManagementAction, Refusal> {
    let config = config.as_object().ok_or_else(|| Refusal::bad("the topic's settings must be an object"))?;
    let text = |value: &Json| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let config = config.iter().map(|(key, value)| (key.clone(), text(value))).collect();
    Ok(ManagementAction::SetTopicConfig { vhost, name, config })
}

/// The admission has checked the permission to configure the stream.
async fn set(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> Answer {
    caller.sees(&vhost)?;
    management.change(change(vhost, name, &parse(&body)?)?).await?;
    done()
}
