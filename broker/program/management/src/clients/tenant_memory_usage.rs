//! Routes that show each member's memory usage by virtual host and user, and free that memory.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::{delete, get};
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{ManagementAction, MemoryKind, OwnerMemoryUsage};
use holdfast_machines::meta::CANARY_VHOST;
use serde_json::json;

use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::pagination::{Listing, QueryParams};
use crate::{ApiResult, Management, Shared};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/holdfast/holdings", get(of_all))
        .route("/holdfast/holdings/{vhost}", get(of_vhost))
        .route("/holdfast/holdings/{vhost}/{kind}", delete(free_vhost))
        .route("/holdfast/holdings/{vhost}/{kind}/{user}", delete(free_user))
}

async fn of_all(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    listed(&management, &caller, None, &query).await
}

async fn of_vhost(
    State(management): Shared,
    caller: Caller,
    Path(vhost): Path<String>,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    listed(&management, &caller, Some(&vhost), &query).await
}

async fn listed(management: &Management, caller: &Caller, only: Option<&str>, query: &QueryParams) -> ApiResult {
    caller.need_monitor()?;
    let all = management.ask(manage::Holdings {}).await?;
    let is_shown = |held: &OwnerMemoryUsage| held.vhost != CANARY_VHOST && only.is_none_or(|vhost| held.vhost == vhost);
    let shown: Vec<_> = all.into_iter().filter(|(_, held)| is_shown(held)).collect();
    Listing::of(&query.0)?.respond(&shown, |(member, OwnerMemoryUsage { kind, vhost, user, bytes }), out| {
        let known = MemoryKind::named(kind);
        out.add_all(&json!({
            "name": kind, "vhost": vhost, "user": user, "member": member, "bytes": bytes,
            "effect": known.and_then(MemoryKind::effect), "remedy": known.and_then(MemoryKind::manual_remedy),
        }))
    })
}

async fn free_vhost(
    State(management): Shared,
    caller: Caller,
    Path((vhost, kind)): Path<(String, String)>,
) -> ApiResult {
    free(&management, &caller, &kind, vhost, None).await
}

async fn free_user(
    State(management): Shared,
    caller: Caller,
    Path((vhost, kind, user)): Path<(String, String, String)>,
) -> ApiResult {
    free(&management, &caller, &kind, vhost, Some(user)).await
}

/// The user need not exist any more.
async fn free(management: &Management, caller: &Caller, kind: &str, vhost: String, user: Option<String>) -> ApiResult {
    caller.need_administrator()?;
    caller.sees(&vhost)?;
    let Some(kind) = MemoryKind::named(kind) else {
        let known: Vec<&str> = MemoryKind::all().map(|(_, name)| name).collect();
        return Err(Refusal::bad(format!("'{kind}' is not a kind of holding; use one of {}", known.join(", "))));
    };
    if kind.ends_with_connections() {
        let mut clients = management.clients().await?.clients;
        clients.retain(|(_, it)| it.vhost == vhost && user.as_ref().is_none_or(|user| it.user == *user));
        for (member, client) in clients {
            let reason = "closed by an administrator to free memory".to_owned();
            management.change(ManagementAction::CloseClient { member, conn: client.conn, reason }).await?;
        }
    } else {
        management.change(ManagementAction::FreeHoldings { kind, vhost, user }).await?;
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}
