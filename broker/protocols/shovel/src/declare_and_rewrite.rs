//! The behaviour that shovels do not share with federation: declaring their queues and bindings, and rewriting the
//! messages that they forward.
//!
//! Implements [`Route`].

use holdfast_amqp_codec::{BasicProperties, FieldArray, FieldTable, FieldValue, Method, Properties, ShortStr};

use crate::link_behavior::{Consumer, Delivery, Peer, Publish, Refusal, Route, Unroutable, passive_declare};
use crate::link_config::{BrokerObject, End, LinkName, Shovel};
use crate::status::{Problem, Side};

const FORWARD_HEADER: &str = "x-shovelled";
const TIMESTAMP_HEADER: &str = "x-shovelled-timestamp";
/// Where RabbitMQ keeps the value of a header that should have been an array.
const INVALID_HEADERS: &str = "x-invalid-headers";

/// How far an end is prepared.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    /// A queue that exists is taken as it is, whatever its arguments are.
    Looks,
    Declares,
    /// Binds the shovel's own queue, which has this name, to the source exchange.
    Binds(ShortStr),
    /// With the name of the queue, if there is one.
    Done(ShortStr),
}

pub(crate) struct ShovelRoute {
    plan: Shovel,
    name: LinkName,
    cluster_name: String,
    /// For each side: its step, and the URI in use.
    steps: [Step; 2],
    uris: [String; 2],
    exchange: Option<ShortStr>,
    routing_key: Option<ShortStr>,
    /// This shovel's item in [`FORWARD_HEADER`].
    item: FieldTable,
    warning: Option<Problem>,
    has_found_source: bool,
}

impl ShovelRoute {
    pub(crate) fn new(plan: Shovel, name: &LinkName, cluster_name: &str) -> Self {
        let (exchange, routing_key) = match &plan.destination.object {
            BrokerObject::Queue { name, .. } => (Some(""), Some(name.as_str())),
            BrokerObject::Exchange { name, key } => (name.as_deref(), key.as_deref()),
        };
        Self {
            exchange: exchange.map(ShortStr::truncated),
            routing_key: routing_key.map(ShortStr::truncated),
            plan,
            name: name.clone(),
            cluster_name: cluster_name.to_owned(),
            steps: [Step::Looks, Step::Looks],
            uris: Default::default(),
            item: FieldTable::default(),
            warning: None,
            has_found_source: false,
        }
    }

    fn end(&self, side: Side) -> &End {
        if side == Side::Source { &self.plan.source } else { &self.plan.destination }
    }

    /// A deleted stream is awaited, since a plain queue under its name would block its restore.
    fn declares_queue(&self, side: Side) -> bool {
        let end = self.end(side);
        let was_stream = self.has_found_source && self.plan.consumer_arguments.get("x-stream-offset").is_some();
        let has_type =
            matches!(&end.object, BrokerObject::Queue { arguments, .. } if arguments.get("x-queue-type").is_some());
        !end.is_predeclared && (side == Side::Destination || !was_stream || has_type)
    }

    fn item(&self) -> FieldTable {
        let mut fields = vec![
            ("shovelled-by", Some(self.cluster_name.as_str())),
            ("shovel-type", Some("dynamic")),
            ("shovel-name", Some(&self.name.name)),
            ("shovel-vhost", Some(&self.name.vhost)),
            ("src-uri", Some(&self.uris[Side::Source as usize])),
            ("dest-uri", Some(&self.uris[Side::Destination as usize])),
        ];
        match &self.plan.source.object {
            BrokerObject::Queue { name, .. } => fields.push(("src-queue", Some(name))),
            BrokerObject::Exchange { name, key } => {
                fields.extend([("src-exchange", name.as_deref()), ("src-exchange-key", key.as_deref().or(Some("")))]);
            }
        }
        match &self.plan.destination.object {
            BrokerObject::Queue { name, .. } => fields.push(("dest-queue", Some(name))),
            BrokerObject::Exchange { name, key } => {
                fields.extend([("dest-exchange", name.as_deref()), ("dest-exchange-key", key.as_deref())]);
            }
        }
        let fields = fields.into_iter().filter_map(|(name, text)| Some((name, FieldValue::text(text?))));
        FieldTable::from_entries(fields).unwrap_or_default()
    }

    /// `None` if the message keeps its properties.
    fn changed(&self, properties: &Properties, wall_ms: u64) -> Option<Properties> {
        let Shovel { adds_forward_headers, adds_timestamp_header, publish_properties, .. } = &self.plan;
        if !adds_forward_headers && !adds_timestamp_header && publish_properties.is_empty() {
            return None;
        }
        let mut view = properties.view().ok()?;
        for (name, value) in publish_properties.iter() {
            set_property(&mut view, name.as_str(), &value);
        }
        if *adds_forward_headers {
            view.headers = with_item(view.headers.unwrap_or_default(), &self.item);
        }
        if *adds_timestamp_header {
            let seconds = FieldValue::I64((wall_ms / 1000) as i64);
            view.headers = view.headers.unwrap_or_default().with(TIMESTAMP_HEADER, seconds).ok();
        }
        Some(view.encode())
    }

    fn problem(&self, side: Side, refusal: &Refusal) -> Problem {
        let (end, prefix) = (self.end(side), if side == Side::Source { "src" } else { "dest" });
        let what = match &end.object {
            BrokerObject::Queue { name, .. } => format!("queue '{name}'"),
            BrokerObject::Exchange { name, .. } => format!("exchange '{}'", name.as_deref().unwrap_or_default()),
        };
        let advice = match (refusal.code, &end.object) {
            (404, BrokerObject::Queue { .. }) if end.is_predeclared => {
                format!("declare the {what}, or remove `{prefix}-predeclared`; the shovel waits for it")
            }
            (404, _) => format!("make sure that the {what} exists there; the shovel waits for it"),
            (403, _) => format!("give the user of `{prefix}-uri` the permission that is named"),
            (405, _) if refusal.text.contains("is being restored") => "the shovel waits for the restore".to_owned(),
            (405, _) => "a shovel cannot use the exclusive queue of another connection; name another queue".to_owned(),
            (_, BrokerObject::Queue { .. }) => format!("correct `{prefix}-queue-args`, or declare the queue yourself"),
            _ => "check the log of that broker".to_owned(),
        };
        let uri = &self.uris[side as usize];
        Problem { cause: format!("the {side} {uri} refuses the {what}: {} {}", refusal.code, refusal.text), advice }
    }
}

impl Route for ShovelRoute {
    fn connected(&mut self, side: Side, peer: &Peer<'_>) {
        self.uris[side as usize] = peer.uri.to_string();
        self.item = self.item();
        self.steps[side as usize] = match (side, &self.end(side).object) {
            (Side::Source, BrokerObject::Exchange { .. }) => Step::Declares,
            (_, BrokerObject::Exchange { name, .. }) if name.as_ref().is_none_or(String::is_empty) => {
                Step::Done(ShortStr::EMPTY)
            }
            _ => Step::Looks,
        };
    }

    fn calls(&mut self, side: Side) -> Vec<Method> {
        let short = |text: &Option<String>| ShortStr::truncated(text.as_deref().unwrap_or_default());
        let declare = |queue: &str, is_own: bool, arguments| Method::QueueDeclare {
            queue: ShortStr::truncated(queue),
            passive: false,
            durable: !is_own,
            exclusive: is_own,
            auto_delete: false,
            no_wait: false,
            arguments,
        };
        vec![match (&self.steps[side as usize], &self.end(side).object) {
            (Step::Looks, BrokerObject::Queue { name, .. }) => passive_declare(ShortStr::truncated(name)),
            (Step::Declares, BrokerObject::Queue { name, arguments }) => declare(name, false, arguments.clone()),
            // Without confirms, messages for a missing exchange would be lost.
            (Step::Looks, BrokerObject::Exchange { name, .. }) => Method::ExchangeDeclare {
                exchange: short(name),
                kind: ShortStr::from_static("direct"),
                passive: true,
                durable: false,
                auto_delete: false,
                internal: false,
                no_wait: false,
                arguments: FieldTable::default(),
            },
            (Step::Declares, BrokerObject::Exchange { .. }) => match &self.plan.backlog_queue {
                Some(name) => declare(name, false, FieldTable::default()),
                None => declare("", true, FieldTable::default()),
            },
            (Step::Binds(queue), BrokerObject::Exchange { name, key }) => Method::QueueBind {
                queue: queue.clone(),
                exchange: short(name),
                routing_key: short(key),
                no_wait: false,
                arguments: FieldTable::default(),
            },
            (Step::Binds(_) | Step::Done(_), _) => return Vec::new(),
        }]
    }

    fn answered(&mut self, side: Side, answer: Result<Vec<Method>, Refusal>) -> Result<(), Problem> {
        // A cluster without capacity for another durable queue still takes an exclusive one.
        if let (Side::Source, Step::Declares, Err(Refusal { code: 406, text, .. })) =
            (side, &self.steps[side as usize], &answer)
            && self.plan.backlog_queue.take().is_some()
        {
            self.warning = Some(Problem {
                cause: format!(
                    "the shovel keeps its backlog only while it runs, since it gets no durable queue: {text}"
                ),
                advice: "make room for a queue, and restart the shovel while it has no backlog".to_owned(),
            });
            return Ok(());
        }
        let end = self.end(side);
        let next = match (&self.steps[side as usize], &end.object, answer.as_deref()) {
            (Step::Looks, BrokerObject::Queue { .. }, Err(Refusal { code: 404, .. })) if self.declares_queue(side) => {
                Step::Declares
            }
            // A user who may not look at an exchange or a queue may still be allowed to use it.
            (Step::Looks, BrokerObject::Exchange { .. }, Err(Refusal { code: 403, .. })) => Step::Done(ShortStr::EMPTY),
            (Step::Looks, BrokerObject::Queue { name, .. }, Err(Refusal { code: 403, .. }))
            | (_, BrokerObject::Queue { name, .. }, Ok(_)) => Step::Done(ShortStr::truncated(name)),
            (_, _, Err(refusal)) => return Err(self.problem(side, refusal)),
            (Step::Binds(queue), ..) => Step::Done(queue.clone()),
            (Step::Declares, _, Ok([Method::QueueDeclareOk { queue, .. }])) => Step::Binds(queue.detached()),
            _ => Step::Done(ShortStr::EMPTY),
        };
        self.has_found_source |= side == Side::Source && self.steps[side as usize] == Step::Looks && answer.is_ok();
        self.steps[side as usize] = next;
        Ok(())
    }

    fn consumer(&self) -> Option<Consumer> {
        let Step::Done(queue) = &self.steps[Side::Source as usize] else { return None };
        let tag = ShortStr::truncated(self.plan.consumer_name.as_deref().unwrap_or_default());
        Some(Consumer { queue: queue.clone(), tag, arguments: self.plan.consumer_arguments.clone() })
    }

    fn collects(&self) -> bool {
        self.plan.backlog_queue.is_some()
    }

    fn redelivers(&self) -> bool {
        matches!(self.plan.source.object, BrokerObject::Queue { .. }) || self.plan.backlog_queue.is_some()
    }

    fn warning(&mut self) -> Option<Problem> {
        self.warning.take()
    }

    fn forward(&mut self, delivery: Delivery, wall_ms: u64) -> Option<Publish> {
        Some(Publish {
            exchange: self.exchange.clone().unwrap_or(delivery.exchange),
            routing_key: self.routing_key.clone().unwrap_or(delivery.routing_key),
            properties: self.changed(&delivery.properties, wall_ms).unwrap_or(delivery.properties),
        })
    }

    fn unroutable(&self) -> Unroutable {
        self.plan.unroutable.unwrap_or(Unroutable::Blocks)
    }
}

/// Puts the item in front of those of earlier shovels.
fn with_item(mut headers: FieldTable, item: &FieldTable) -> Option<FieldTable> {
    let prepended = |first, rest: Option<FieldValue>| {
        let rest = if let Some(FieldValue::Array(rest)) = rest { rest } else { FieldArray::default() };
        FieldValue::Array(FieldArray::from_values(std::iter::once(first).chain(rest.iter())))
    };
    let earlier = headers.get(FORWARD_HEADER);
    if let Some(other) = earlier.clone().filter(|value| !matches!(value, FieldValue::Array(_))) {
        let invalid = match headers.get(INVALID_HEADERS) {
            Some(FieldValue::Table(invalid)) => invalid,
            _ => FieldTable::default(),
        };
        let invalid = invalid.with(FORWARD_HEADER, prepended(other, invalid.get(FORWARD_HEADER))).ok()?;
        headers = headers.with(INVALID_HEADERS, FieldValue::Table(invalid)).ok()?;
    }
    headers.with(FORWARD_HEADER, prepended(FieldValue::Table(item.clone()), earlier)).ok()
}

/// Names and types were checked when the parameter was set.
fn set_property(properties: &mut BasicProperties, name: &str, value: &FieldValue) {
    let text = || value.as_text().map(ShortStr::truncated);
    let octet = || value.as_i64().and_then(|number| u8::try_from(number).ok());
    match name {
        "content_type" => properties.content_type = text(),
        "content_encoding" => properties.content_encoding = text(),
        "delivery_mode" => properties.delivery_mode = octet(),
        "priority" => properties.priority = octet(),
        "correlation_id" => properties.correlation_id = text(),
        "reply_to" => properties.reply_to = text(),
        "expiration" => properties.expiration = text(),
        "message_id" => properties.message_id = text(),
        "timestamp" => properties.timestamp = value.as_i64().and_then(|seconds| u64::try_from(seconds).ok()),
        "type" => properties.kind = text(),
        "user_id" => properties.user_id = text(),
        "app_id" => properties.app_id = text(),
        "cluster_id" => properties.cluster_id = text(),
        _ => {}
    }
}
