//! Handles AMQP 1.0 management requests: the HTTP-like messages with which RabbitMQ's clients declare queues, exchanges
//! and bindings, and renew tokens.
//!
//! A request has its verb in `subject`, its path in `to`, and a map as its body.
//!
//! | path | verbs |
//! |---|---|
//! | `/queues/NAME` | `GET`, `PUT`, `DELETE` |
//! | `/queues/NAME/messages` | `DELETE`, which purges |
//! | `/exchanges/NAME` | `PUT`, `DELETE` |
//! | `/bindings` | `POST`; `GET` with a query |
//! | `/bindings/PARAMETERS` | `DELETE` |
//! | `/auth/tokens` | `PUT` |

use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ReplyCode, ShortStr};
use holdfast_session::adapter::Session;
use holdfast_session::adapter::amqp1_links::{LinkCall, ListedBinding, QueueAttributes};
use holdfast_session::{Refusal, Reply};
use percent_encoding::percent_decode_str;

use crate::address::{decoded, encoded, short};
use crate::codec::{Kind, OutValue, Value};
use crate::error::{invalid, no_queue, required};
use crate::link_lifecycle::delete_queue;
use crate::message_conversion::{Sections, table_of};

/// What must be remembered of a request in order to respond to it.
#[derive(Debug)]
pub(crate) enum Operation {
    GetQueue(ShortStr),
    PutQueue(ShortStr),
    GetBindings(Binding),
    /// Its result is an event of the connection, not a reply on the channel.
    RenewToken,
    /// The reply alone gives the response.
    Other,
}

/// What a binding leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NodeKind {
    Queue,
    Exchange,
}

impl NodeKind {
    /// The key of the destination's name in a body.
    fn key(self) -> &'static str {
        match self {
            Self::Queue => "destination_queue",
            Self::Exchange => "destination_exchange",
        }
    }

    /// The same in a path or a query.
    fn parameter(self) -> &'static str {
        match self {
            Self::Queue => "dstq",
            Self::Exchange => "dste",
        }
    }
}

#[derive(Clone, Copy)]
enum Change {
    Bind,
    Unbind,
}

#[derive(Debug)]
pub(crate) struct Binding {
    bound: ListedBinding,
    destination: ShortStr,
    kind: NodeKind,
}

impl Binding {
    fn of_body(body: Value) -> Result<Self, Refusal> {
        let name = |key| short(required(key, body.get(key).text())?);
        let kind = if body.get(NodeKind::Queue.key()).is_null() { NodeKind::Exchange } else { NodeKind::Queue };
        let key = short(body.get("binding_key").text().unwrap_or_default())?;
        let bound = ListedBinding { source: name("source")?, key, arguments: table_of(body.get("arguments")) };
        Ok(Self { bound, destination: name(kind.key())?, kind })
    }

    /// `args` is what [`Binding::encode`] has put into a location.
    fn of_parameters(text: &str, separator: char) -> Result<Self, Refusal> {
        let get = |key| text.split(separator).find_map(|it| it.strip_prefix(key)?.strip_prefix('='));
        let name = |key| decoded(required(key, get(key))?);
        let arguments = FieldTable::parse(percent_decode_str(get("args").unwrap_or_default()).collect());
        let bound =
            ListedBinding { source: name("src")?, key: name("key")?, arguments: required("args", arguments.ok())? };
        let kind = if get(NodeKind::Queue.parameter()).is_some() { NodeKind::Queue } else { NodeKind::Exchange };
        Ok(Self { bound, destination: name(kind.parameter())?, kind })
    }

    fn method(self, change: Change) -> Result<Method, Refusal> {
        let Self { bound: ListedBinding { source, key: routing_key, arguments }, destination, kind } = self;
        Ok(match (kind, change) {
            // The channel would take its last queue.
            _ if destination.is_empty() => return Err(invalid("the destination of a binding needs a name")),
            (NodeKind::Queue, Change::Bind) => {
                Method::QueueBind { queue: destination, exchange: source, routing_key, no_wait: false, arguments }
            }
            (NodeKind::Queue, Change::Unbind) => {
                Method::QueueUnbind { queue: destination, exchange: source, routing_key, arguments }
            }
            (NodeKind::Exchange, Change::Bind) => {
                Method::ExchangeBind { destination, source, routing_key, no_wait: false, arguments }
            }
            (NodeKind::Exchange, Change::Unbind) => {
                Method::ExchangeUnbind { destination, source, routing_key, no_wait: false, arguments }
            }
        })
    }

    /// An entry of the response to `GET`. Its location has the whole arguments, so `DELETE` needs no lookup.
    fn encode(&self, arguments: &FieldTable) -> Vec<u8> {
        let Self { bound: ListedBinding { source, key, .. }, destination, kind } = self;
        let parameter = kind.parameter();
        let [src, dst, with] = [source, destination, key].map(|it| encoded(it.as_bytes()));
        map(&[
            ("source", OutValue::Text(source.as_str())),
            (kind.key(), OutValue::Text(destination.as_str())),
            ("binding_key", OutValue::Text(key.as_str())),
            ("arguments", OutValue::Field(&FieldValue::Table(arguments.clone()))),
            (
                "location",
                OutValue::Text(&format!(
                    "/bindings/src={src};{parameter}={dst};key={with};args={}",
                    encoded(arguments.as_bytes())
                )),
            ),
        ])
    }
}

fn map(entries: &[(&str, OutValue)]) -> Vec<u8> {
    OutValue::Map(&entries.iter().flat_map(|(key, value)| [OutValue::Text(key), *value]).collect::<Vec<_>>()).to_vec()
}

/// Makes the request's calls, or none if it fails.
pub(crate) fn begin(request: &Sections, channel: u16, session: &mut Session) -> Result<Operation, Refusal> {
    let ([_, _, to, subject], body) = (request.properties.fields(), request.first);
    let (verb, target) = (required("subject", subject.text())?, required("to", to.text())?);
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let [exclusive, auto_delete, internal] =
        ["exclusive", "auto_delete", "internal"].map(|key| body.get(key).is_true());
    let (durable, arguments) =
        (body.get("durable").is_null() || body.get("durable").is_true(), table_of(body.get("arguments")));
    let method = match (verb, &path.splitn(5, '/').collect::<Vec<_>>()[..]) {
        (_, [_, _, "", ..]) => return Err(invalid(format!("{target:?} has an empty name"))),
        ("GET" | "PUT", ["", "queues", name]) => {
            let (name, passive) = (decoded(name)?, verb == "GET");
            // The first description tells whether the queue is new, the declaration gives its counts, and the second
            // description gives the rest.
            session.call(channel, LinkCall::Describe(name.clone()));
            let queue = name.clone();
            session.send(
                channel,
                Method::QueueDeclare { queue, passive, durable, exclusive, auto_delete, no_wait: false, arguments },
            );
            session.call(channel, LinkCall::Describe(name.clone()));
            return Ok(if passive { Operation::GetQueue(name) } else { Operation::PutQueue(name) });
        }
        ("DELETE", ["", "queues", name]) => {
            delete_queue(channel, decoded(name)?, false, session);
            return Ok(Operation::Other);
        }
        ("DELETE", ["", "queues", name, "messages"]) => Method::QueuePurge { queue: decoded(name)?, no_wait: false },
        ("PUT", ["", "exchanges", name]) => {
            let (exchange, kind) = (decoded(name)?, short(body.get("type").text().unwrap_or("direct"))?);
            Method::ExchangeDeclare {
                exchange,
                kind,
                passive: false,
                durable,
                auto_delete,
                internal,
                no_wait: false,
                arguments,
            }
        }
        ("DELETE", ["", "exchanges", name]) => {
            Method::ExchangeDelete { exchange: decoded(name)?, if_unused: false, no_wait: false }
        }
        ("POST", ["", "bindings"]) => Binding::of_body(body)?.method(Change::Bind)?,
        ("DELETE", ["", "bindings", which]) => Binding::of_parameters(which, ';')?.method(Change::Unbind)?,
        ("GET", ["", "bindings"]) => {
            // In a query, unlike in a path, `+` is a space.
            let wanted = Binding::of_parameters(&query.replace('+', " "), '&')?;
            session.call(
                channel,
                LinkCall::Bindings {
                    destination: wanted.destination.clone(),
                    is_queue: wanted.kind == NodeKind::Queue,
                },
            );
            return Ok(Operation::GetBindings(wanted));
        }
        ("PUT", ["", "auth", "tokens"]) => {
            session.update_secret(Bytes::copy_from_slice(required(
                "token",
                body.binary().or(body.text().map(str::as_bytes)),
            )?));
            return Ok(Operation::RenewToken);
        }
        _ => return Err(invalid(format!("{verb} {target} is not a management request"))),
    };
    session.send(channel, method);
    Ok(Operation::Other)
}

pub(crate) struct Response {
    /// An HTTP status code, which is sent as the `subject`.
    status: &'static str,
    /// An encoded value.
    body: Vec<u8>,
}

impl From<Refusal> for Response {
    fn from(Refusal { code, text }: Refusal) -> Self {
        let status = match code {
            ReplyCode::AccessRefused => "403",
            ReplyCode::NotFound => "404",
            ReplyCode::PreconditionFailed => "409",
            ReplyCode::InternalError => "500",
            _ => "400",
        };
        Self { status, body: OutValue::Text(&text).to_vec() }
    }
}

impl Response {
    /// The response as a message, whose `correlation-id` is the request's `message-id`.
    pub fn encode(&self, request: &[u8]) -> Vec<u8> {
        let [id] = Sections::of_request(request).unwrap_or_default().properties.fields();
        let properties = [
            OutValue::Null,
            OutValue::Null,
            OutValue::Null,
            OutValue::Text(self.status),
            OutValue::Null,
            OutValue::Raw(id.raw),
        ];
        let mut out = OutValue::Composite(Kind::Properties, &properties).to_vec();
        OutValue::Described(Kind::ApplicationProperties, &OutValue::Map(&["http:response", "1.1"].map(OutValue::Text)))
            .write(&mut out);
        OutValue::Described(Kind::Value, &OutValue::Raw(&self.body)).write(&mut out);
        out
    }
}

fn queue_body(name: &ShortStr, vhost: &str, facts: &QueueAttributes, messages: u32, consumers: u32) -> Vec<u8> {
    map(&[
        ("name", OutValue::Text(name.as_str())),
        ("vhost", OutValue::Text(vhost)),
        ("durable", OutValue::Bool(facts.durable)),
        ("exclusive", OutValue::Bool(facts.exclusive)),
        ("auto_delete", OutValue::Bool(facts.auto_delete)),
        ("type", OutValue::Text(facts.kind)),
        ("arguments", OutValue::Field(&FieldValue::Table(facts.arguments.clone()))),
        ("leader", facts.leader.as_deref().map_or(OutValue::Null, OutValue::Text)),
        ("replicas", OutValue::Array(&facts.replicas.iter().map(|it| OutValue::Text(it)).collect::<Vec<_>>())),
        ("message_count", OutValue::Ulong(messages.into())),
        ("consumer_count", OutValue::Uint(consumers)),
    ])
}

impl Operation {
    /// `replies` are those to the calls of [`begin`], up to the first that has failed.
    pub fn response(self, replies: &[Reply], result: Result<(), Refusal>, vhost: &str) -> Response {
        let (status, body) = match (self, replies, result) {
            // The counts of another connection's exclusive queue cannot be had.
            (
                Self::GetQueue(name),
                [Reply::Queue(Some(facts))],
                Err(Refusal { code: ReplyCode::ResourceLocked, .. }),
            ) => ("200", queue_body(&name, vhost, facts, 0, 0)),
            (_, _, Err(refusal)) => return refusal.into(),
            (
                operation,
                [Reply::Queue(before), Reply::Declared { queue, messages, consumers }, Reply::Queue(Some(facts))],
                _,
            ) => {
                let is_new = before.is_none() && matches!(operation, Self::PutQueue(_));
                (if is_new { "201" } else { "200" }, queue_body(queue, vhost, facts, *messages, *consumers))
            }
            (Self::GetQueue(name) | Self::PutQueue(name), ..) => return no_queue(&name, vhost).into(),
            (Self::GetBindings(wanted), [Reply::Bindings(all)], _) => {
                let found = all.iter().filter(|it| it.source == wanted.bound.source && it.key == wanted.bound.key);
                let found: Vec<_> = found.map(|it| wanted.encode(&it.arguments)).collect();
                ("200", OutValue::List(&found.iter().map(|it| OutValue::Raw(it)).collect::<Vec<_>>()).to_vec())
            }
            (_, [Reply::Messages(count)], _) => ("200", map(&[("message_count", OutValue::Ulong((*count).into()))])),
            _ => ("204", OutValue::Null.to_vec()),
        };
        Response { status, body }
    }
}
