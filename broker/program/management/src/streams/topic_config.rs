//! Routes that create Kafka topics, and change a stream's topic settings.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use holdfast_engine::admin::{DesiredTopic, ManagementAction};
use holdfast_server::config::kafka_topics::KafkaTopics;
use serde_json::Value as Json;

use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Management, Shared, done, parse};

/// The field of a stream in lists and definitions.
pub(crate) const FIELD: &str = "topic_config";

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/holdfast/streams/{vhost}/{name}/config", axum::routing::put(set))
        .route("/holdfast/topics/{vhost}/{name}", axum::routing::put(put_topic))
}

pub(crate) fn change(vhost: String, name: String, config: &Json) -> Result<ManagementAction, Refusal> {
    Ok(ManagementAction::SetTopicConfig { vhost, name, config: settings_of(config)? })
}

fn settings_of(config: &Json) -> Result<BTreeMap<String, String>, Refusal> {
    let config = config.as_object().ok_or_else(|| Refusal::bad("the topic's settings must be an object"))?;
    let text = |value: &Json| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    Ok(config.iter().map(|(key, value)| (key.clone(), text(value))).collect())
}

/// The admission has checked the permission to configure the stream.
async fn set(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    caller.sees(&vhost)?;
    management.change(change(vhost, name, &parse(&body)?)?).await?;
    done()
}

async fn put_topic(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    caller.sees(&vhost)?;
    let body: Json = parse(&body)?;
    if !body.is_object() {
        return Err(Refusal::bad("the body must be an object"));
    }
    let number = |key: &str| {
        serde_json::from_value::<Option<i32>>(body[key].clone())
            .map_err(|_| Refusal::bad(format!("`{key}` must be a small whole number, not {}", body[key])))
    };
    let (partitions, replicas) = (number("partitions")?, number("replicas")?.map(i64::from));
    let config = if body["config"].is_null() { BTreeMap::new() } else { settings_of(&body["config"])? };
    let defaults = serde_json::from_value::<Option<KafkaTopics>>(body["defaults"].clone())
        .map_err(|error| Refusal::bad(format!("defaults: {error}")))?;
    let defaults =
        defaults.map(|it| it.checked("defaults")).transpose().map_err(|error| Refusal::bad(error.to_string()))?;
    let topic = DesiredTopic { vhost, name, defaults, partitions, replicas, config };
    management.change(ManagementAction::PutTopic { user: caller.identity, topic }).await?;
    done()
}
