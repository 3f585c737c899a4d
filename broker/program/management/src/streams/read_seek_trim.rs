//! The management API's endpoints for reading a stream, trimming its oldest messages, and setting or deleting a
//! consumer's stored offset.
//!
//! Reading starts at a given position, and trimming ends before one.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::{get, post, put};
use holdfast_access::Identity;
use holdfast_amqp_codec::Properties;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{StreamChange, StreamPageMessage, StreamStart};
use serde_json::{Map, Value as Json, json};

use crate::messages::amqp_session::short;
use crate::messages::publish_get_purge::{payload_of, properties_json};
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::responses::pagination::QueryParams;
use crate::{ApiResult, Management, Shared, done, json as answer, parse};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/holdfast/streams/{vhost}/{name}/messages", get(messages))
        .route("/holdfast/streams/{vhost}/{name}/trim", post(trim))
        .route("/holdfast/streams/{vhost}/{name}/consumers/{consumer}", put(set_offset).delete(delete_offset))
}

/// Reads a place from the field `key`, which has an offset or a word, or from `KEY_ms`, which has a time.
fn place_of(key: &str, field: impl Fn(&str) -> Option<String>) -> Result<Option<StreamStart>, Refusal> {
    let wrong_time = |_| Refusal::bad(format!("`{key}_ms` must be a time in milliseconds since 1970"));
    let wrong = |_| Refusal::bad(format!("`{key}` must be an offset, `first`, `last` or `next`"));
    Ok(Some(match (field(key).as_deref(), field(&format!("{key}_ms"))) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => return Err(Refusal::bad(format!("give `{key}` or `{key}_ms`, not both"))),
        (None, Some(time)) => StreamStart::Time { at_ms: time.parse().map_err(wrong_time)? },
        (Some("first"), None) => StreamStart::First,
        (Some("last"), None) => StreamStart::Last,
        (Some("next"), None) => StreamStart::Next,
        (Some(offset), None) => StreamStart::Offset { offset: offset.parse().map_err(wrong)? },
    }))
}

/// The same for a body, which must have a place and nothing else.
fn place_in(body: &[u8], key: &str) -> Result<StreamStart, Refusal> {
    let fields: Map<String, Json> = parse(body)?;
    let text = |value: &Json| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let place = place_of(key, |name| fields.get(name).map(text))?.filter(|_| fields.len() == 1);
    place.ok_or_else(|| Refusal::bad(format!("the body must have one field: `{key}` or `{key}_ms`")))
}

async fn messages(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    caller.sees(&vhost)?;
    let from = place_of("from", |name| query.get(name).cloned())?.unwrap_or(StreamStart::First);
    let count = query.get("count").map_or(Ok(20), |text| text.parse());
    let count = count.map_err(|_| Refusal::bad("`count` must be a number"))?;
    let page = management.ask(manage::ReadStream { vhost, name, user: caller.identity, from, count }).await?;
    let messages: Json = page.messages.iter().map(message_json).collect();
    answer(json!({ "messages": messages, "continue_from": page.next, "next_offset": page.end }))
}

fn message_json(shown: &StreamPageMessage) -> Json {
    let message = &shown.message;
    let (payload, encoding) = payload_of(&message.body, None, true);
    json!({
        "offset": shown.offset,
        "arrival_ms": shown.arrived_ms,
        "exchange": String::from_utf8_lossy(&message.exchange),
        "routing_key": String::from_utf8_lossy(&message.routing_key),
        "properties": properties_json(&Properties::parse(message.properties.clone()).unwrap_or_default()),
        "payload": payload,
        "payload_encoding": encoding,
        "payload_bytes": shown.body_bytes,
    })
}

impl Management {
    /// Finds the offset of a place, for a caller whose permission was checked at the admission. A change names an
    /// offset, so that it means the same if it is carried out late.
    async fn offset_of(&self, vhost: &str, name: &str, from: StreamStart) -> Result<u64, Refusal> {
        // Only the messages themselves have exact times.
        let count = u64::from(matches!(from, StreamStart::Time { .. }));
        let read = manage::ReadStream { vhost: vhost.into(), name: name.into(), user: Identity::broker(), from, count };
        let page = self.ask(read).await?;
        match from {
            StreamStart::Offset { offset } if offset > page.end => Err(Refusal::bad(format!(
                "offset {offset} is beyond the stream's end: its next offset is {}",
                page.end
            ))),
            _ => Ok(page.messages.first().map_or(page.next, |message| message.offset)),
        }
    }

    async fn change_stream(&self, change: manage::ChangeStream) -> Result<u64, Refusal> {
        self.ask(change).await.map_err(|refusal| match refusal.is_temporary() {
            true => Refusal::unavailable(format!("{}; the change may still be carried out", refusal.reason())),
            false => refusal,
        })
    }
}

async fn trim(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    caller.sees(&vhost)?;
    let before = management.offset_of(&vhost, &name, place_in(&body, "before")?).await?;
    let change = StreamChange::Trim { before };
    let trimmed = management.change_stream(manage::ChangeStream { vhost, name, user: caller.identity, change }).await?;
    answer(json!({ "trimmed": trimmed, "first_offset": before }))
}

async fn set_offset(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name, consumer)): Path<(String, String, String)>,
    body: Bytes,
) -> ApiResult {
    caller.sees(&vhost)?;
    short(&consumer)?;
    let offset = management.offset_of(&vhost, &name, place_in(&body, "to")?).await?;
    let change = StreamChange::SetOffset { name: consumer, offset };
    let stored = management.change_stream(manage::ChangeStream { vhost, name, user: caller.identity, change }).await?;
    answer(json!({ "offset": stored }))
}

async fn delete_offset(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name, consumer)): Path<(String, String, String)>,
) -> ApiResult {
    caller.sees(&vhost)?;
    short(&consumer)?;
    let change = StreamChange::DeleteOffset { name: consumer };
    management.change_stream(manage::ChangeStream { vhost, name, user: caller.identity, change }).await?;
    done()
}
