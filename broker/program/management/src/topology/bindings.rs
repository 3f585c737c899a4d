//! The management API's endpoints that list, create and delete bindings.
//!
//! A binding's `properties_key` distinguishes it from others between the same exchange and destination.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use holdfast_amqp_codec::{Method, ShortStr};
use holdfast_engine::admin::Vhosts;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_machines::codec::Codec;
use holdfast_machines::field_table::Arguments;
use holdfast_machines::meta::{Binding, Destination};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use serde_json::Value as Json;
use sha2::{Digest, Sha256};

use crate::messages::amqp_session::{AmqpSession, short};
use crate::request_guards::authentication::Caller;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;
use crate::responses::field_selection::{Fields, whole};
use crate::responses::pagination::{QueryParams, long_list, one};
use crate::topology::exchanges::exchange_name;
use crate::{ApiResult, Management, Shared, done, parse};

pub(crate) fn router() -> Router<Arc<Management>> {
    let to = |side: Side| {
        get(move |management: Shared, caller: Caller, path: Path<(String, String)>, query: QueryParams| {
            bindings_of(side, management, caller, path, query)
        })
    };
    Router::new()
        .route("/bindings", get(all))
        .route("/bindings/{vhost}", get(all_in))
        .route("/bindings/{vhost}/e/{source}/{kind}/{destination}", get(between).post(bind))
        .route("/bindings/{vhost}/e/{source}/{kind}/{destination}/{key}", get(binding).delete(unbind))
        .route("/exchanges/{vhost}/{name}/bindings/source", to(Side::Source))
        .route("/exchanges/{vhost}/{name}/bindings/destination", to(Side::DestinationExchange))
        .route("/queues/{vhost}/{name}/bindings", to(Side::DestinationQueue))
}

/// Whether the queue or exchange in a path is the source or the destination of the bindings.
#[derive(Clone, Copy)]
enum Side {
    Source,
    DestinationExchange,
    DestinationQueue,
}

/// The source and destination of a binding. In a path, `q` or `e` between them says whether the destination is a queue
/// or an exchange.
struct Ends {
    source: String,
    destination: Destination,
}

impl Ends {
    fn new(source: &str, kind: &str, destination: &str) -> Result<Self, Refusal> {
        let source = exchange_name(source).to_owned();
        let destination = match kind {
            "q" => Destination::Queue { name: destination.to_owned() },
            "e" => Destination::Exchange { name: exchange_name(destination).to_owned() },
            _ => return Err(Refusal::missing()),
        };
        Ok(Self { source, destination })
    }
}

const NOT_PLAIN: AsciiSet = NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Percent-encodes everything but letters, digits, `-`, `_` and `.`, and a space as `+`.
fn quoted(bytes: &[u8]) -> String {
    const QUOTED: &AsciiSet = &NOT_PLAIN.remove(b' ');
    percent_encode(bytes, QUOTED).to_string().replace(' ', "+")
}

/// Decodes what [`quoted`] encodes. A `%` without two hex digits after it stays.
fn unquoted(text: &str) -> Vec<u8> {
    percent_decode_str(&text.replace('+', " ")).collect()
}

/// Returns a hash that distinguishes bindings by their arguments, or an empty text if there are none.
fn hash_of(arguments: &Arguments) -> String {
    if arguments.is_empty() {
        return String::new();
    }
    let mut sorted = arguments.clone();
    sorted.0.sort();
    Sha256::digest(sorted.to_bytes())[..12].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The routing key. If the binding has arguments, `~` and their hash follow. An empty key without arguments is written
/// `~`.
fn properties_key(routing_key: &[u8], arguments: &Arguments) -> String {
    let (key, hash) = (quoted(routing_key), hash_of(arguments));
    if hash.is_empty() && !key.is_empty() { key } else { format!("{key}~{hash}") }
}

/// Whether `key`, the last segment of a path, names this binding. The server has decoded the path, so `key` is normally
/// a `properties_key`. If a tool did not encode this again for the path, it is decoded once too often, as in RabbitMQ.
fn is_named(binding: &Binding, key: &str) -> bool {
    let (key, hash) = key.rsplit_once('~').unwrap_or((key, ""));
    binding.routing_key == unquoted(key) && hash_of(&binding.arguments) == hash
}

pub(crate) fn binding_json(vhost: &str, binding: &Binding) -> Json {
    whole(|out| write_binding(vhost, binding, out))
}

fn write_binding(vhost: &str, binding: &Binding, out: &mut Fields) {
    let (kind, destination) = match &binding.destination {
        Destination::Queue { name } => ("queue", name),
        Destination::Exchange { name } => ("exchange", name),
    };
    out.add("source", || &binding.source);
    out.add("vhost", || vhost);
    out.add("destination", || destination);
    out.add("destination_type", || kind);
    out.add("routing_key", || String::from_utf8_lossy(&binding.routing_key));
    out.add_json("arguments", || amqp_table_json::to_json(&binding.arguments));
    out.add("properties_key", || properties_key(&binding.routing_key, &binding.arguments));
}

async fn list(
    query: &QueryParams,
    bindings: impl Future<Output = Result<Vec<(String, Binding)>, Refusal>>,
) -> ApiResult {
    long_list(query, bindings, |(vhost, binding), out| write_binding(vhost, binding, out)).await
}

async fn all(State(management): Shared, caller: Caller, query: QueryParams) -> ApiResult {
    list(&query, management.bindings(caller.visible(), None)).await
}

async fn all_in(State(management): Shared, caller: Caller, Path(vhost): Path<String>, query: QueryParams) -> ApiResult {
    list(&query, management.bindings(caller.sees(&vhost)?, None)).await
}

async fn bindings_of(
    side: Side,
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    query: QueryParams,
) -> ApiResult {
    // As in RabbitMQ, these lists do not ask whether the virtual host, the queue or the exchange exists.
    if !caller.has_vhost(&vhost) {
        return list(&query, async { Ok(Vec::new()) }).await;
    }
    let vhosts = caller.sees(&vhost)?;
    let exchange = exchange_name(&name).to_owned();
    if let Side::DestinationQueue = side {
        let (routing_key, destination) = (Bytes::from(name.clone()), Destination::Queue { name });
        let mut bindings = management.bindings(vhosts, Some(destination.clone())).await?;
        if bindings.is_empty() {
            let to_default =
                Binding { source: String::new(), destination, routing_key, arguments: Arguments::default() };
            bindings.push((vhost, to_default));
        }
        return list(&query, async { Ok(bindings) }).await;
    }
    let destination = match side {
        Side::Source => None,
        _ => Some(Destination::Exchange { name: exchange.clone() }),
    };
    let is_listed = |binding: &Binding| !matches!(side, Side::Source) || binding.source == exchange;
    let mut bindings = management.bindings(vhosts, destination).await?;
    bindings.retain(|(_, binding)| is_listed(binding));
    list(&query, async { Ok(bindings) }).await
}

type Between = Path<(String, String, String, String)>;
type Named = Path<(String, String, String, String, String)>;

async fn between(
    State(management): Shared,
    caller: Caller,
    Path((vhost, source, kind, destination)): Between,
    query: QueryParams,
) -> ApiResult {
    let ends = Ends::new(&source, &kind, &destination)?;
    let mut bindings = management.bindings(caller.sees(&vhost)?, Some(ends.destination)).await?;
    bindings.retain(|(_, binding)| binding.source == ends.source);
    list(&query, async { Ok(bindings) }).await
}

async fn bind(
    State(management): Shared,
    caller: Caller,
    Path((vhost, source, kind, destination)): Between,
    body: Bytes,
) -> ApiResult {
    caller.sees(&vhost)?;
    let ends = Ends::new(&source, &kind, &destination)?;
    let body: Json = parse(&body)?;
    let key = body["routing_key"].as_str().unwrap_or_default();
    let arguments = amqp_table_json::from_json(&body["arguments"])?;
    let (source, routing_key, table) = (short(&ends.source)?, short(key)?, amqp_table_json::to_wire(&arguments)?);
    let method = match &ends.destination {
        Destination::Queue { name } => {
            let (queue, exchange) = (short(name)?, source);
            Method::QueueBind { queue, exchange, routing_key, no_wait: false, arguments: table }
        }
        Destination::Exchange { name } => {
            let destination = short(name)?;
            Method::ExchangeBind { destination, source, routing_key, no_wait: false, arguments: table }
        }
    };
    AmqpSession::call_once(&management, &caller, &vhost, method).await?;
    // The location is relative to the path of this request, as in RabbitMQ.
    let key = properties_key(key.as_bytes(), &arguments);
    let location = format!("{}/{}", escaped(&destination), escaped(&key));
    Ok((StatusCode::CREATED, [(header::LOCATION, location)]).into_response())
}

/// Percent-encodes one segment of a path, but leaves `~` as it is.
fn escaped(segment: &str) -> String {
    const ESCAPED: &AsciiSet = &NOT_PLAIN.remove(b'~');
    percent_encode(segment.as_bytes(), ESCAPED).to_string()
}

impl Management {
    pub(crate) async fn bindings(
        &self,
        vhosts: Vhosts,
        destination: Option<Destination>,
    ) -> Result<Vec<(String, Binding)>, Refusal> {
        self.ask(manage::Bindings { vhosts, destination }).await
    }

    async fn binding(
        &self,
        caller: &Caller,
        vhost: &str,
        source: &str,
        kind: &str,
        destination: &str,
        key: &str,
    ) -> Result<Binding, Refusal> {
        let ends = Ends::new(source, kind, destination)?;
        let bindings = self.bindings(caller.sees(vhost)?, Some(ends.destination)).await?;
        let found = bindings.into_iter().find(|(_, it)| it.source == ends.source && is_named(it, key));
        found.map(|(_, binding)| binding).ok_or_else(Refusal::missing)
    }
}

async fn binding(
    State(management): Shared,
    caller: Caller,
    Path((vhost, source, kind, destination, key)): Named,
    query: QueryParams,
) -> ApiResult {
    let binding = management.binding(&caller, &vhost, &source, &kind, &destination, &key).await?;
    one(binding_json(&vhost, &binding), &query)
}

async fn unbind(
    State(management): Shared,
    caller: Caller,
    Path((vhost, source, kind, destination, key)): Named,
) -> ApiResult {
    let binding = management.binding(&caller, &vhost, &source, &kind, &destination, &key).await?;
    let routing_key = ShortStr::new(binding.routing_key).map_err(|error| Refusal::bad(error.to_string()))?;
    let (source, arguments) = (short(&binding.source)?, amqp_table_json::to_wire(&binding.arguments)?);
    let method = match &binding.destination {
        Destination::Queue { name } => {
            Method::QueueUnbind { queue: short(name)?, exchange: source, routing_key, arguments }
        }
        Destination::Exchange { name } => {
            Method::ExchangeUnbind { destination: short(name)?, source, routing_key, no_wait: false, arguments }
        }
    };
    AmqpSession::call_once(&management, &caller, &vhost, method).await?;
    done()
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_machines::field_table::Value;

    #[test]
    fn a_properties_key_identifies_one_binding() {
        let none = Arguments::default();
        let some = Arguments(vec![("x-match".into(), Value::string("all"))]);
        let keys = ["", "a/b c", "a~b", "ü", "a.*.#"].map(|key| properties_key(key.as_bytes(), &none));
        assert_eq!(keys, ["~", "a%2Fb+c", "a%7Eb", "%C3%BC", "a.%2A.%23"]);
        let with_arguments = properties_key(b"k", &some);
        assert!(with_arguments.starts_with("k~") && with_arguments.len() == 26, "{with_arguments}");
        let binding = Binding {
            source: "x".into(),
            destination: Destination::Queue { name: "q".into() },
            routing_key: "a/b".into(),
            arguments: none.clone(),
        };
        assert!(is_named(&binding, "a%2Fb") && is_named(&binding, "a/b") && !is_named(&binding, "a"));
        for (routing_key, arguments) in [("", &some), ("", &none), ("a~b", &some), ("old/% ü+#", &none)] {
            let binding = Binding { routing_key: routing_key.into(), arguments: arguments.clone(), ..binding.clone() };
            let key = properties_key(routing_key.as_bytes(), arguments);
            assert!(is_named(&binding, &key), "{key}");
        }
        let odd = Binding { routing_key: "old/% #".into(), ..binding };
        assert!(is_named(&odd, "old/%+#"), "decoded once too often");
    }
}
