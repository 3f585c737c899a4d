//! Routes that pause and resume a queue's deliveries, and list its unacknowledged messages and its message groups
//! (messages that share a key and are delivered in order).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{ManagementAction, SessionReport};
use holdfast_machines::codec::Codec;
use holdfast_machines::ids::SessionId;
use holdfast_machines::queue::{MessageGroupSummary, UnackedMessage, UnackedPlace};
use serde_json::{Value as Json, json};

use crate::clients::connections::connection_name;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::pagination::QueryParams;
use crate::{ApiResult, Management, Shared, done, json as answer};

const DEFAULT_ROWS: u16 = 20;
const MAX_ROWS: u16 = 500;

/// A virtual host and a queue.
type Names = Path<(String, String)>;

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/holdfast/queues/{vhost}/{name}/pause", post(set_paused::<true>))
        .route("/holdfast/queues/{vhost}/{name}/resume", post(set_paused::<false>))
        .route("/holdfast/queues/{vhost}/{name}/unacked", get(unacked))
        .route("/holdfast/queues/{vhost}/{name}/groups", get(message_groups))
}

async fn set_paused<const IS_PAUSED: bool>(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Names,
) -> ApiResult {
    caller.sees(&vhost)?;
    management.change(ManagementAction::SetPaused { vhost, name, user: caller.identity, is_paused: IS_PAUSED }).await?;
    done()
}

fn count_in(query: &QueryParams) -> Result<u16, Refusal> {
    let Some(text) = query.get("count") else { return Ok(DEFAULT_ROWS) };
    let count = text.parse().ok().filter(|count| (1..=MAX_ROWS).contains(count));
    count.ok_or_else(|| Refusal::bad(format!("`count` must be a number from 1 to {MAX_ROWS}")))
}

fn place_in(query: &QueryParams) -> Result<UnackedPlace, Refusal> {
    let Some(text) = query.get("after").filter(|text| !text.is_empty()) else { return Ok(UnackedPlace::default()) };
    let place = URL_SAFE_NO_PAD.decode(text).ok().and_then(|bytes| UnackedPlace::from_bytes(&bytes.into()).ok());
    place.ok_or_else(|| Refusal::bad("`after` must be the `next` of the previous page"))
}

async fn unacked(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Names,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    let (after, count) = (place_in(&query)?, count_in(&query)?);
    let page = management.ask(manage::Unacked { vhost, name, user: caller.identity.clone(), after, count }).await?;
    let sessions: BTreeSet<SessionId> = page.messages.iter().map(|it| it.place.consumer.channel.session).collect();
    let mut known =
        if sessions.is_empty() { BTreeMap::new() } else { management.ask(manage::Sessions { sessions }).await? };
    known.retain(|_, session| caller.is_monitor() || session.user == caller.identity.name);
    let row = |message: &UnackedMessage| unacked_json(message, known.get(&message.place.consumer.channel.session));
    let next = page.messages.last().filter(|_| page.has_more).map(|last| URL_SAFE_NO_PAD.encode(last.place.to_bytes()));
    answer(json!({ "total": page.total, "messages": page.messages.iter().map(row).collect::<Json>(), "next": next }))
}

/// `session` is `None` if the caller may not see it, or if its member does not respond.
fn unacked_json(message: &UnackedMessage, session: Option<&SessionReport>) -> Json {
    let connection = session.map(|SessionReport { member, peer, user, own_name }| {
        json!({ "name": connection_name(member, peer), "user": user, "user_provided_name": own_name })
    });
    json!({
        "age_ms": message.age_ms,
        "delivery_count": message.delivery_count,
        "payload_bytes": message.body_bytes,
        "group": message.message_group,
        "consumer_tag": message.consumer_tag,
        "channel": message.place.consumer.channel.channel,
        "connection": connection,
    })
}

async fn message_groups(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Names,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    let count = count_in(&query)?;
    let report = management.ask(manage::MessageGroups { vhost, name, user: caller.identity, count }).await?;
    answer(json!({
        "total": report.groups,
        "total_held_back": report.groups_held_back,
        "largest": report.largest.iter().map(message_group_json).collect::<Json>(),
        "held_back": report.held_back.iter().map(message_group_json).collect::<Json>(),
    }))
}

fn message_group_json(group: &MessageGroupSummary) -> Json {
    json!({
        "name": group.name,
        "messages_ready": group.ready,
        "messages_unacknowledged": group.unacked,
        "oldest_message_age_ms": group.age_ms,
        "delivery_count": group.delivery_count,
        "retry_in_ms": group.retry_in_ms,
    })
}
