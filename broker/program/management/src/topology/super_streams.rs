//! Routes that create and delete super streams (partitioned streams). The `PUT` route is compatible with RabbitMQ's
//! stream management plugin.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use holdfast_engine::admin::ManagementAction;
use holdfast_machines::meta::{NewSuperStream, Partitions};
use serde_json::Value as Json;

use crate::request_guards::authentication::Caller;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Management, Shared, done, parse};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new().route("/stream/super-streams/{vhost}/{name}", axum::routing::put(create).delete(delete))
}

fn partitions_of(body: &Json) -> Result<Partitions, Refusal> {
    match (&body["partitions"], &body["binding-keys"]) {
        (Json::Null, Json::String(keys)) => {
            Ok(Partitions::Named { keys: keys.split(',').map(|key| key.trim().to_owned()).collect() })
        }
        (count @ (Json::Number(_) | Json::String(_)), Json::Null) => {
            let number = count.as_str().map_or_else(|| count.to_string().parse(), str::parse);
            let count =
                number.map_err(|_| Refusal::bad(format!("`partitions` must be a small number, not {count}")))?;
            Ok(Partitions::Numbered { count })
        }
        _ => Err(Refusal::bad("give either `partitions`, a number, or `binding-keys`, a comma-separated string")),
    }
}

async fn create(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    caller.sees(&vhost)?;
    let body: Json = parse(&body)?;
    let (partitions, mut arguments) = (partitions_of(&body)?, amqp_table_json::from_json(&body["arguments"])?);
    // RabbitMQ takes the names without `x-` here.
    for (name, _) in arguments.0.iter_mut().filter(|(name, _)| !name.starts_with("x-")) {
        name.insert_str(0, "x-");
    }
    amqp_table_json::to_wire(&arguments)?;
    let new = NewSuperStream { vhost, name, partitions, arguments };
    management.change(ManagementAction::CreateSuperStream { user: caller.identity, new }).await?;
    done()
}

async fn delete(State(management): Shared, caller: Caller, Path((vhost, name)): Path<(String, String)>) -> ApiResult {
    caller.sees(&vhost)?;
    management.change(ManagementAction::DeleteSuperStream { user: caller.identity, vhost, name }).await?;
    done()
}
