//! Management API routes that publish a message to an exchange, get messages from a queue, and purge a queue.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::{delete, post};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_amqp_codec::{BasicProperties, Method, Properties};
use holdfast_engine::admin::ManagementAction;
use serde::Deserialize;
use serde_json::{Map, Value as Json, json};

use crate::messages::amqp_session::{AmqpSession, Content, short};
use crate::messages::move_in_batches::{Destination, PublishOutcome};
use crate::request_guards::authentication::Caller;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::topology::exchanges::exchange_name;
use crate::{ApiResult, Management, Shared, done, json as answer, parse};

/// No more messages are fetched once the fetched ones have this size together, even if more were requested.
const MAX_GOT_BYTES: usize = 64 << 20;

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new()
        .route("/exchanges/{vhost}/{name}/publish", post(publish))
        .route("/queues/{vhost}/{name}/get", post(get))
        .route("/queues/{vhost}/{name}/contents", delete(purge))
}

#[derive(Debug, Deserialize)]
struct PublishBody {
    routing_key: String,
    properties: Json,
    payload: String,
    payload_encoding: String,
}

async fn publish(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    caller.sees(&vhost)?;
    let body: PublishBody = parse(&body)?;
    let payload = match body.payload_encoding.as_str() {
        "string" => body.payload.into_bytes(),
        "base64" => STANDARD.decode(&body.payload).map_err(|_| Refusal::bad("the payload is not base64"))?,
        other => return Err(Refusal::bad(format!("unsupported_encoding: {other}"))),
    };
    let content = Content { properties: properties_of(&body.properties)?, body: payload.into() };
    let mut session = AmqpSession::open(&management, &caller, &vhost).await?;
    let routed = session.publish_confirmed(exchange_name(&name), &body.routing_key, content).await?;
    session.close().await?;
    answer(json!({ "routed": routed }))
}

impl AmqpSession {
    /// Publishes a message and waits until it is stored. Returns false if no queue took it.
    pub(crate) async fn publish_confirmed(
        &mut self,
        exchange: &str,
        routing_key: &str,
        content: Content,
    ) -> Result<bool, Refusal> {
        self.call(Method::ConfirmSelect { no_wait: false }).await?;
        let destination = Destination { exchange: exchange.to_owned(), routing_key: short(routing_key)? };
        match self.store_all(&[(destination, content)]).await?[..] {
            [PublishOutcome::Stored] => Ok(true),
            [PublishOutcome::Unroutable] => Ok(false),
            _ => Err(Refusal::full()),
        }
    }
}

/// Reads the properties of a message. Tools send `[]` or `{}` for none.
fn properties_of(json: &Json) -> Result<Properties, Refusal> {
    let none = Map::new();
    let fields = match json {
        Json::Object(fields) => fields,
        Json::Array(items) if items.is_empty() => &none,
        other => return Err(Refusal::bad(format!("properties must be an object, not {other}"))),
    };
    let mut properties = BasicProperties::default();
    for (name, value) in fields {
        let text = || short(&value.as_str().map_or_else(|| value.to_string(), str::to_owned)).map(Some);
        let number = || {
            let number = value.as_u64().or_else(|| value.as_str()?.parse().ok());
            number.ok_or_else(|| Refusal::bad(format!("{name} must be a number, not {value}")))
        };
        let small = || number().map(|number| u8::try_from(number).unwrap_or(u8::MAX)).map(Some);
        match name.as_str() {
            "content_type" => properties.content_type = text()?,
            "content_encoding" => properties.content_encoding = text()?,
            "headers" => properties.headers = Some(amqp_table_json::to_wire(&amqp_table_json::from_json(value)?)?),
            "delivery_mode" => properties.delivery_mode = small()?,
            "priority" => properties.priority = small()?,
            "correlation_id" => properties.correlation_id = text()?,
            "reply_to" => properties.reply_to = text()?,
            "expiration" => properties.expiration = text()?,
            "message_id" => properties.message_id = text()?,
            "timestamp" => properties.timestamp = Some(number()?),
            "type" => properties.kind = text()?,
            "user_id" => properties.user_id = text()?,
            "app_id" => properties.app_id = text()?,
            "cluster_id" => properties.cluster_id = text()?,
            // RabbitMQ ignores other names, and tools send some.
            _ => {}
        }
    }
    Ok(properties.encode())
}

pub(crate) fn properties_json(properties: &Properties) -> Json {
    let Ok(view) = properties.view() else { return json!({}) };
    let texts = [
        ("content_type", view.content_type),
        ("content_encoding", view.content_encoding),
        ("correlation_id", view.correlation_id),
        ("reply_to", view.reply_to),
        ("expiration", view.expiration),
        ("message_id", view.message_id),
        ("type", view.kind),
        ("user_id", view.user_id),
        ("app_id", view.app_id),
        ("cluster_id", view.cluster_id),
    ];
    let texts = texts.into_iter().filter_map(|(name, text)| Some((name, json!(text?.to_string()))));
    let numbers = [
        ("delivery_mode", view.delivery_mode.map(u64::from)),
        ("priority", view.priority.map(u64::from)),
        ("timestamp", view.timestamp),
    ];
    let numbers = numbers.into_iter().filter_map(|(name, number)| Some((name, json!(number?))));
    let headers = view
        .headers
        .iter()
        .map(|headers| ("headers", amqp_table_json::wire_to_json(&headers.without(holdfast_engine::ORIGIN_HEADER))));
    Json::Object(texts.chain(numbers).chain(headers).map(|(name, value)| (name.to_owned(), value)).collect())
}

#[derive(Debug, Deserialize)]
struct GetBody {
    count: Json,
    ackmode: String,
    encoding: String,
    truncate: Option<Json>,
}

/// Estimated memory for a message in the answer, besides its body and properties.
const JSON_BYTES: usize = 1 << 10;

async fn get(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    caller.sees(&vhost)?;
    let body: GetBody = parse(&body)?;
    let number = |json: &Json| json.as_u64().or_else(|| json.as_str()?.parse().ok()).map(|number| number as usize);
    let count = number(&body.count).ok_or_else(|| Refusal::bad("count must be a number"))?;
    let truncate = body.truncate.as_ref().and_then(number);
    if !["auto", "base64"].contains(&body.encoding.as_str()) {
        return Err(Refusal::bad(format!("bad_encoding: {}", body.encoding)));
    }
    // RabbitMQ's modes: messages are requeued (true), rejected (false) or acknowledged (`None`) after they are read.
    let requeue = match body.ackmode.as_str() {
        "ack_requeue_true" | "reject_requeue_true" => Some(true),
        "reject_requeue_false" => Some(false),
        "ack_requeue_false" => None,
        other => return Err(Refusal::bad(format!("there is no ackmode '{other}'"))),
    };
    let mut session = AmqpSession::open(&management, &caller, &vhost).await?;
    let (mut got, mut bytes, mut last) = (Vec::new(), 0, None);
    while got.len() < count && bytes < MAX_GOT_BYTES {
        let method = session.call(Method::BasicGet { queue: short(&name)?, no_ack: false }).await?;
        let Method::BasicGetOk { delivery_tag, redelivered, exchange, routing_key, message_count } = method else {
            break;
        };
        let content = session.content();
        bytes += content.body.len() + content.properties.as_bytes().len() + JSON_BYTES;
        last = Some(delivery_tag);
        let (payload, encoding) = payload_of(&content.body, truncate, body.encoding == "auto");
        got.push(json!({
            "payload_bytes": content.body.len(),
            "redelivered": redelivered,
            "exchange": exchange.to_string(),
            "routing_key": routing_key.to_string(),
            "message_count": message_count,
            "properties": properties_json(&content.properties),
            "payload": payload,
            "payload_encoding": encoding,
        }));
    }
    if let Some(delivery_tag) = last {
        let settle = match requeue {
            Some(requeue) => Method::BasicNack { delivery_tag, multiple: true, requeue },
            None => Method::BasicAck { delivery_tag, multiple: true },
        };
        session.send(settle).await?;
    }
    session.close().await?;
    answer(Json::Array(got))
}

/// Returns the payload and its encoding. A text is cut between two characters, so that it stays a text.
pub(crate) fn payload_of(body: &Bytes, truncate: Option<usize>, as_text: bool) -> (String, &'static str) {
    let cut = &body[..truncate.map_or(body.len(), |max| max.min(body.len()))];
    match std::str::from_utf8(body) {
        Ok(whole) if as_text => {
            let mut end = cut.len();
            while !whole.is_char_boundary(end) {
                end -= 1;
            }
            (whole[..end].to_owned(), "string")
        }
        _ => (STANDARD.encode(cut), "base64"),
    }
}

async fn purge(State(management): Shared, caller: Caller, Path((vhost, name)): Path<(String, String)>) -> ApiResult {
    caller.sees(&vhost)?;
    if caller.identity.is_admin_certificate() {
        // An administrator with a certificate has no AMQP session.
        management.change(ManagementAction::Purge { vhost, name }).await?;
        return done();
    }
    AmqpSession::call_once(&management, &caller, &vhost, Method::QueuePurge { queue: short(&name)?, no_wait: false })
        .await?;
    done()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_properties_survive_the_conversion_from_and_to_json() {
        let sent = json!({"type": "t", "delivery_mode": 2, "headers": {"n": 1}, "expiration": "1000", "timestamp": 9});
        assert_eq!(properties_json(&properties_of(&sent).unwrap()), sent);
        assert_eq!(properties_json(&properties_of(&json!([])).unwrap()), json!({}));
        assert_eq!(properties_json(&properties_of(&json!({"colour": 1})).unwrap()), json!({}), "as in RabbitMQ");
        for bad in [json!("x"), json!({"priority": "high"}), json!({"type": "t".repeat(256)})] {
            assert!(properties_of(&bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_payload_is_text_when_it_is_valid_utf_8() {
        let text = Bytes::from("zürich");
        assert_eq!(payload_of(&text, None, true), ("zürich".into(), "string"));
        assert_eq!(payload_of(&text, Some(2), true), ("z".into(), "string"));
        assert_eq!(payload_of(&text, Some(1), false), ("eg==".into(), "base64"));
        assert_eq!(payload_of(&Bytes::from_static(&[0xff]), None, true), ("/w==".into(), "base64"));
    }
}
