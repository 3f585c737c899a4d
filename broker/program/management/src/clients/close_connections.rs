//! The route that closes many client connections with one request, for `rabbitmqctl`.
//!
//! Each member's list of connections is fetched only once for the whole request.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::routing::post;
use holdfast_engine::admin::ManagementAction;
use serde::Deserialize;
use serde_json::json;

use crate::clients::connections::name_of;
use crate::request_guards::authentication::Caller;
use crate::{ApiResult, Management, Shared, json as answer, parse};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new().route("/holdfast/close-connections", post(close))
}

#[derive(Deserialize)]
struct CloseRequest {
    names: BTreeSet<String>,
    reason: String,
}

/// Leaves out the connections that have ended in the meantime.
async fn close(State(management): Shared, caller: Caller, body: Bytes) -> ApiResult {
    caller.need_administrator()?;
    let CloseRequest { names, reason } = parse(&body)?;
    let mut clients = management.clients().await?.clients;
    clients.retain(|client| names.contains(&name_of(client)));
    let closed = clients.len();
    for (member, client) in clients {
        management.change(ManagementAction::CloseClient { member, conn: client.conn, reason: reason.clone() }).await?;
    }
    answer(json!({ "closed": closed }))
}
