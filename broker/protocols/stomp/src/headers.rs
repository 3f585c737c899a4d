//! Converts STOMP headers to and from message properties, and to the arguments of queues and consumers.

use std::collections::BTreeMap;

use holdfast_amqp_codec::{BasicProperties, FieldArray, FieldTable, FieldValue, Properties, ShortStr};
use holdfast_machines::meta::ArgumentType;
use holdfast_machines::selector::{CONVERT_STRINGS, SELECTOR_ARGUMENT, Selector};
use holdfast_session::Refusal;

use crate::destination::reply_destination;
use crate::frame::{Frame, invalid};

/// Headers with a meaning of their own. They are never taken from a message's headers, nor stored there.
const RESERVED: [&str; 20] = [
    "ack",
    "amqp-message-id",
    "app-id",
    "content-encoding",
    "content-length",
    "content-type",
    "correlation-id",
    "destination",
    "expiration",
    "message-id",
    "persistent",
    "priority",
    "receipt",
    "redelivered",
    "reply-to",
    "subscription",
    "timestamp",
    "transaction",
    "type",
    "user-id",
];

/// The value of a header as a short string of AMQP. `header` is only for the error.
pub(crate) fn short(header: &str, value: &str) -> Result<ShortStr, Refusal> {
    ShortStr::new(value.to_owned()).map_err(|_| invalid(format!("the header '{header}' is longer than 255 bytes")))
}

fn table<'a>(entries: impl IntoIterator<Item = (&'a str, FieldValue)>) -> Result<FieldTable, Refusal> {
    FieldTable::from_entries(entries).map_err(|_| invalid("the name of a header is longer than 255 bytes"))
}

/// The properties of a `SEND`. Headers that are not reserved become the message's headers, as strings.
pub(crate) fn properties_of(frame: &Frame) -> Result<BasicProperties, Refusal> {
    let text = |name| frame.get(name).map(|value| short(name, value)).transpose();
    let own = frame.headers.iter().filter(|(name, _)| !RESERVED.contains(&name.as_str()));
    let headers = table(own.map(|(name, value)| (name.as_str(), FieldValue::text(value))))?;
    Ok(BasicProperties {
        content_type: text("content-type")?,
        content_encoding: text("content-encoding")?,
        headers: Some(headers).filter(|headers| !headers.is_empty()),
        delivery_mode: matches!(frame.parsed("persistent"), Ok(Some(true))).then_some(2),
        priority: frame.parsed("priority")?,
        correlation_id: text("correlation-id")?,
        reply_to: text("reply-to")?,
        expiration: text("expiration")?,
        // `message-id` is taken: in STOMP it names a delivery.
        message_id: text("amqp-message-id")?,
        timestamp: frame.parsed("timestamp")?,
        kind: text("type")?,
        user_id: text("user-id")?,
        app_id: text("app-id")?,
        cluster_id: None,
    })
}

/// Tables, arrays and binary values are left out.
pub(crate) fn headers_of(properties: &Properties) -> impl Iterator<Item = (String, String)> {
    let view = properties.view().unwrap_or_default();
    let text = |value: Option<ShortStr>| value.map(|value| value.to_string());
    let known = [
        ("content-type", text(view.content_type)),
        ("content-encoding", text(view.content_encoding)),
        ("persistent", (view.delivery_mode == Some(2)).then(|| "true".to_owned())),
        ("priority", view.priority.map(|priority| priority.to_string())),
        ("correlation-id", text(view.correlation_id)),
        ("reply-to", view.reply_to.map(|to| reply_destination(to.as_str()))),
        ("expiration", text(view.expiration)),
        ("amqp-message-id", text(view.message_id)),
        ("timestamp", view.timestamp.map(|seconds| seconds.to_string())),
        ("type", text(view.kind)),
        ("user-id", text(view.user_id)),
        ("app-id", text(view.app_id)),
    ];
    let own = view
        .headers
        .unwrap_or_default()
        .iter()
        .filter(|(name, _)| !name.is_empty() && !RESERVED.contains(&name.as_str()));
    let own = own.filter_map(|(name, value)| Some((name.to_string(), value.to_plain_text()?)));
    known.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).chain(own)
}

/// The arguments of a queue that a `SEND` or `SUBSCRIBE` declares. Unknown headers are ignored.
pub(crate) fn queue_arguments(frame: &Frame) -> Result<FieldTable, Refusal> {
    let mut entries = BTreeMap::new();
    for (name, text) in &frame.headers {
        let value = match ArgumentType::of(name).filter(|_| !entries.contains_key(name.as_str())) {
            Some(ArgumentType::Integer) => frame.parsed(name)?.map(FieldValue::I64),
            Some(ArgumentType::Boolean) => frame.parsed(name)?.map(FieldValue::Bool),
            Some(ArgumentType::Text) => Some(FieldValue::LongStr(short(name, text)?.into_bytes())),
            None => None,
        };
        entries.extend(value.map(|value| (name.as_str(), value)));
    }
    table(entries)
}

/// The consumer's priority, and where and what it reads in a stream.
pub(crate) fn consumer_arguments(frame: &Frame) -> Result<FieldTable, Refusal> {
    let list = |text: &str| FieldValue::Array(FieldArray::from_values(text.split(',').map(FieldValue::text)));
    let entries = [
        ("x-priority", frame.parsed("x-priority")?.map(FieldValue::I64)),
        ("x-stream-offset", frame.get("x-stream-offset").map(stream_offset)),
        ("x-stream-filter", frame.get("x-stream-filter").map(list)),
        ("x-stream-match-unfiltered", frame.parsed("x-stream-match-unfiltered")?.map(FieldValue::Bool)),
    ];
    table(entries.into_iter().filter_map(|(name, value)| Some((name, value?))))
}

/// STOMP's headers are all strings. As in ActiveMQ, its selectors read them as numbers where they need those.
pub(crate) fn selector_of(frame: &Frame) -> Result<Option<String>, Refusal> {
    let Some(text) = frame.get("selector").filter(|text| !text.trim().is_empty()) else { return Ok(None) };
    let text = [CONVERT_STRINGS, text.trim_start_matches(CONVERT_STRINGS)].concat();
    Selector::parse(&text).map(|_| Some(text)).map_err(|error| invalid(error.to_string()))
}

pub(crate) fn with_selector(arguments: FieldTable, selector: Option<String>) -> FieldTable {
    selector.and_then(|text| arguments.with(SELECTOR_ARGUMENT, FieldValue::text(&text)).ok()).unwrap_or(arguments)
}

/// The engine checks other values, such as `first`.
fn stream_offset(text: &str) -> FieldValue {
    let number = match text.split_once('=') {
        Some(("offset", offset)) => offset.parse().ok().map(FieldValue::I64),
        Some(("timestamp", seconds)) => seconds.parse().ok().map(FieldValue::Timestamp),
        _ => None,
    };
    number.unwrap_or_else(|| FieldValue::text(text))
}
