//! Who holds what on each member, and freeing it.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::{delete, get};
use holdfast_engine::admin::ask::manage;
use holdfast_engine::admin::{Held, Holding, ManagementAction};
use holdfast_queue::meta::CANARY_VHOST;
use serde_json::json;

use crate::answers::lists::{Asked, Listing};
use crate::answers::refusal::Refusal;
use crate::requests::caller::Caller;
use crate::{Answer, Management, Shared};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/holdfast/holdings", get(of_all))
        .route("/holdfast/holdings/{vhost}", get(of_vhost))
        .route("/holdfast/holdings/{vhost}/{kind}", delete(free_vhost))
        .route("/holdfast/holdings/{vhost}/{kind}/{user}", delete(free_user))
}

async fn of_all(State(management): Shared, caller: Caller, asked: Asked) -> Answer {
    listed(&management, &caller, None, &asked).await
}

async fn of_vhost(State(management): Shared, caller: Caller, Path(vhost): Path<String>, asked: Asked) -> Answer {
    caller.sees(&vhost)?;
    listed(&management, &caller, Some(&vhost), &asked).await
}

async fn listed(management: &Management, caller: &Caller, only: Option<&str>, asked: &Asked) -> Answer {
    caller.need_monitor()?;
    let all = management.ask(manage::Holdings {}).await?;
    let is_shown = |held: &Held| held.vhost != CANARY_VHOST && only.is_none_or(|vhost| held.vhost == vhost);
    let shown: Vec<_> = all.into_iter().filter(|(_, held)| is_shown(held)).collect();
    Listing::of(&asked.0)?.answer(&shown, |(member, Held { kind, vhost, user, bytes }), out| {
        let known = Holding::named(kind);
        out.add_all(&json!({
            "name": kind, "vhost": vhost, "user": user, "member": member, "bytes": bytes,
            "effect": known.and_then(Holding::effect), "remedy": known.and_then(Holding::manual_remedy),
        }))
    })
}

async fn free_vhost(State(management): Shared, caller: Caller, Path((vhost, kind)): Path<(String, String)>) -> Answer {
    free(&management, &caller, &kind, vhost, None).await
}

async fn free_user(
    State(management): Shared,
    caller: Caller,
    Path((vhost, kind, user)): Path<(String, String, String)>,
) -> Answer {
    free(&management, &caller, &kind, vhost, Some(user)).await
}

/// The user need not exist any more.
async fn free(management: &Management, caller: &Caller, kind: &str, vhost: String, user: Option<String>) -> Answer {
    caller.need_administrator()?;
    caller.sees(&vhost)?;
    let Some(kind) = Holding::named(kind) else {
        let known: Vec<&str> = Holding::all().map(|(_, name)| name).collect();
        return Err(Refusal::bad(format!("'{kind}' is no kind of holding; use one of {}", known.join(", "))));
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
