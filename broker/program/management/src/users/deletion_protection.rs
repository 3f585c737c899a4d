//! Routes that protect a virtual host from deletion, as in RabbitMQ 4.1.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use holdfast_engine::admin::{ManagementAction, VhostReport};
use serde_json::Value as Json;

use crate::request_guards::authentication::Administrator;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Management, Shared, done};

/// The field of a virtual host, and of its `metadata`.
pub(crate) const FIELD: &str = "protected_from_deletion";

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new().route("/vhosts/{vhost}/deletion/protection", post(enable).delete(disable))
}

/// The change that the body of a `PUT` or a definition asks for. Without the field, the protection stays as it is.
pub(crate) fn change(
    vhost: &str,
    object: &Json,
    known: Option<&VhostReport>,
) -> Result<Option<ManagementAction>, Refusal> {
    let Some(fields) = [object, &object["metadata"]].into_iter().find(|it| !it[FIELD].is_null()) else {
        return Ok(None);
    };
    let is_on = amqp_table_json::boolean(fields, FIELD)?;
    let was_on = known.is_some_and(|known| known.is_protected_from_deletion);
    Ok((is_on != was_on).then(|| ManagementAction::SetDeletionProtection { vhost: vhost.to_owned(), is_on }))
}

async fn enable(State(management): Shared, _: Administrator, Path(vhost): Path<String>) -> ApiResult {
    management.change(ManagementAction::SetDeletionProtection { vhost, is_on: true }).await?;
    done()
}

async fn disable(State(management): Shared, _: Administrator, Path(vhost): Path<String>) -> ApiResult {
    management.change(ManagementAction::SetDeletionProtection { vhost, is_on: false }).await?;
    done()
}
