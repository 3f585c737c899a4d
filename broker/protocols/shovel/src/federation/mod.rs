//! Implements RabbitMQ-style federation, in which a local exchange or queue receives messages from its counterpart in
//! another cluster (the *upstream*).
//!
//! It uses the same names, arguments and headers as RabbitMQ, so either end can be Holdfast or RabbitMQ.
//!
//! | file | holds |
//! |---|---|
//! | `exchange` | an exchange's link: what it keeps at the upstream, and in which order it makes that |
//! | `binding_sync` | the local bindings as the upstream gets them |
//! | `load_balancing_exchanges` | the exchange types that not every upstream can federate |
//! | `queue` | a queue's link |
//! | `hop_headers` | the headers and arguments that say where a message or a binding has been |

mod binding_sync;
mod exchange;
mod hop_headers;
mod load_balancing_exchanges;
mod queue;

use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ShortStr};

use crate::link_behavior::{Refusal, Route};
use crate::link_config::{LinkKind, LinkName, Upstream};
use crate::status::Problem;

/// How the name of a link's connection begins, here and in RabbitMQ.
pub const CONNECTION_NAME: &str = "Federation link";
const NOT_FOUND: u16 = 404;

/// What a federation link knows of its local exchange or queue. It is told at its start, and after each change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Local {
    Exchange {
        declared: Declaration,
        /// All that have the exchange as their source.
        bindings: Vec<Binding>,
    },
    Queue {
        declared: Declaration,
        /// Whether the queue is empty, and a consumer of priority 0 or more has capacity.
        is_wanted: bool,
    },
}

/// How the local exchange or queue was declared. If the upstream's is missing, it is declared in the same way.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Declaration {
    /// The type of an exchange. Empty for a queue.
    pub kind: &'static str,
    pub durable: bool,
    pub auto_delete: bool,
    pub arguments: FieldTable,
}

/// A binding without its ends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Binding {
    pub key: ShortStr,
    pub arguments: FieldTable,
}

/// The route of a federation link in the cluster `cluster_name`.
pub fn route(name: &LinkName, upstream: &Upstream, cluster_name: &str) -> Box<dyn Route> {
    match &name.kind {
        LinkKind::Exchange { local, upstream: remote } => {
            let here = hop_headers::Site { cluster_name: Some(cluster_name.to_owned()), vhost: name.vhost.clone() };
            Box::new(exchange::ExchangeLink::new(here, local, remote, upstream, consumer_tag(name, upstream)))
        }
        LinkKind::Queue { local, upstream: remote } => {
            Box::new(queue::QueueLink::new(local, remote, upstream, consumer_tag(name, upstream)))
        }
        // No such link exists. It is never told of a queue, and so does nothing.
        LinkKind::Shovel => Box::new(queue::QueueLink::new("", "", upstream, ShortStr::EMPTY)),
    }
}

fn consumer_tag(name: &LinkName, upstream: &Upstream) -> ShortStr {
    let tag = upstream.consumer_tag.clone().unwrap_or_else(|| format!("federation-link-{}", name.name));
    ShortStr::truncated(&tag)
}

/// A table whose keys are literals, and so short enough.
fn table(entries: impl IntoIterator<Item = (&'static str, FieldValue)>) -> FieldTable {
    FieldTable::from_entries(entries).unwrap_or_default()
}

impl Declaration {
    fn of_queue(&self, queue: &ShortStr, passive: bool) -> Method {
        Method::QueueDeclare {
            queue: queue.clone(),
            passive,
            durable: self.durable,
            exclusive: false,
            auto_delete: self.auto_delete,
            no_wait: false,
            arguments: self.arguments.clone(),
        }
    }

    fn of_exchange(&self, exchange: &ShortStr, passive: bool, internal: bool) -> Method {
        Method::ExchangeDeclare {
            exchange: exchange.clone(),
            kind: ShortStr::from_static(self.kind),
            passive,
            durable: self.durable,
            auto_delete: self.auto_delete,
            internal,
            no_wait: false,
            arguments: self.arguments.clone(),
        }
    }
}

/// `attempt` continues the sentence "the upstream refused to".
fn refused(attempt: &str, refusal: &Refusal) -> Problem {
    let advice = match refusal.code {
        403 => "give the upstream's user the permissions to configure, write and read what the error names",
        _ => "fix this error at the upstream; the link retries automatically",
    };
    Problem { cause: format!("the upstream refused to {attempt}: {}", refusal.text), advice: advice.to_owned() }
}
