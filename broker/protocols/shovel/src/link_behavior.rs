//! The trait for the behaviour that differs between a shovel, a federated exchange and a federated queue.
//!
//! Each implements [`Route`]. The runner does the rest: connections, confirms, acknowledgements and retries.

use holdfast_amqp_codec::{FieldTable, Method, Properties, ShortStr};

use crate::federation::Local;
use crate::status::{Problem, Side};
use crate::uri::Uri;

/// The runner asks `calls` and `consumer` again after each `connected`, `answered`, `local`, `check` and `stop`.
pub trait Route: Send {
    /// A connection is open. Calls on an earlier connection of this side get no answer any more. The source is connected
    /// only after the destination was prepared once.
    fn connected(&mut self, side: Side, peer: &Peer<'_>);

    /// The next calls on this side, each of which has a reply. They are sent together, on a channel that carries no
    /// messages. No more are asked for until they are `answered`. The destination is *prepared*, and gets messages, once
    /// it has no calls for the first time after `connected`.
    fn calls(&mut self, side: Side) -> Vec<Method>;

    /// Gives the replies to all calls, or the first refusal, after which the remaining calls were not carried out. An
    /// error closes the connection, which is made again after `reconnect-delay`. If the broker has closed the connection
    /// with its refusal and this returns `Ok`, the connection is made again soon.
    fn answered(&mut self, side: Side, answer: Result<Vec<Method>, Refusal>) -> Result<(), Problem>;

    /// What to consume now. When this changes, the old consumer is cancelled; what it has got is still forwarded.
    fn consumer(&self) -> Option<Consumer>;

    /// Whether the link counts as running although it does not consume.
    fn is_idle(&self) -> bool {
        false
    }

    /// Whether the source is prepared without a destination, since messages begin to collect only then.
    fn collects(&self) -> bool {
        false
    }

    /// Whether the source delivers again what a lost connection has not acknowledged. If not, the runner keeps it.
    fn redelivers(&self) -> bool {
        true
    }

    /// What a delivery becomes. `None` acknowledges it, and counts it as dropped.
    fn forward(&mut self, delivery: Delivery, wall_ms: u64) -> Option<Publish>;

    fn unroutable(&self) -> Unroutable;

    fn local(&mut self, _local: Local) {}

    /// Called about every 30 s while a federation link is connected to its source.
    fn check(&mut self) {}

    /// What the user should know although the link goes on. It is logged, and shown as the last problem.
    fn warning(&mut self) -> Option<Problem> {
        None
    }

    /// Why the link is down once it has emptied its source's queue.
    fn failure_when_drained(&self) -> Option<Problem> {
        None
    }

    /// The link ends. Its consumer is cancelled, and `calls` are made on the connections that are open, until there are
    /// none or a few seconds have passed.
    fn stop(&mut self, _reason: StopReason) {}
}

/// The broker at one end.
#[derive(Clone, Copy, Debug)]
pub struct Peer<'a> {
    pub uri: &'a Uri,
    /// The server properties of `connection.start`.
    pub properties: &'a FieldTable,
}

impl Peer<'_> {
    /// 0 if the member does not know it yet. `None` for RabbitMQ, and for builds of Holdfast up to machine version 9.
    pub(crate) fn machine_version(&self) -> Option<i64> {
        self.properties.get("holdfast_machine_version")?.as_i64()
    }
}

/// A broker has closed the channel or the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// How many of the calls had their reply before.
    pub replies: usize,
    pub code: u16,
    pub text: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consumer {
    pub queue: ShortStr,
    /// Empty if the broker chooses it.
    pub tag: ShortStr,
    pub arguments: FieldTable,
}

/// A message from the source, without its body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    pub exchange: ShortStr,
    pub routing_key: ShortStr,
    pub redelivered: bool,
    pub properties: Properties,
}

/// A message for the destination, without its body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publish {
    pub exchange: ShortStr,
    pub routing_key: ShortStr,
    pub properties: Properties,
}

/// What becomes of a message that reaches no queue at the destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unroutable {
    /// It stays unacknowledged and is tried again.
    Blocks,
    /// It is acknowledged, and counted as dropped.
    IsDropped,
}

/// Why a link is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// It goes on elsewhere or later, and leaves everything as it is.
    Moved,
    /// A federation link removes what it has made at the upstream.
    Deleted,
}

/// The call that asks whether a queue exists, and how long it is.
pub fn passive_declare(queue: ShortStr) -> Method {
    Method::QueueDeclare {
        queue,
        passive: true,
        durable: false,
        exclusive: false,
        auto_delete: false,
        no_wait: false,
        arguments: FieldTable::default(),
    }
}
