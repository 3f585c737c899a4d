//! The model of routing that all simulated clients share, which predicts the messages that each queue must receive.
//!
//! It records which queue each exchange and routing key leads to, and which RPC responses were sent.

use std::collections::{BTreeMap, BTreeSet};

use crate::client::Relay;
use crate::ledger::MessageId;

/// A route: an exchange, empty for the default one, and a routing key.
pub type RouteKey = (String, String);

/// Where a route leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RouteTarget {
    /// To one queue.
    To(String),
    /// The route leads to no queue, so a message that is published there is returned.
    Nowhere,
    /// A change was requested, and is not answered yet.
    Changing,
}

/// An answer that was sent through `amq.rabbitmq.reply-to`, so no queue stores it.
#[derive(Clone, Copy, Debug)]
pub struct RpcResponse {
    /// The request.
    pub to: MessageId,
    /// The connection of the answerer. Only answers of the same connection have an order.
    pub connection: u64,
}

/// All routes that clients have made.
#[derive(Debug, Default)]
pub struct SharedModel {
    /// Where each route leads, and the number of its last change.
    ways: BTreeMap<RouteKey, (RouteTarget, u64)>,
    changes: u64,
    /// The queues of the MQTT sessions that have got their `SUBACK`.
    pub subscribed: BTreeSet<String>,
    /// The messages of each queue that AMQP 1.0 has accepted. Its consumer removes those that it has got.
    pub accepted: BTreeMap<String, BTreeSet<MessageId>>,
    /// Messages that each queue must have: they were confirmed while their route led to that queue all the time.
    due: BTreeMap<String, BTreeSet<MessageId>>,
    /// The times without a leader of any queue: too few members ran, and those that led before have ended.
    outages: Vec<(u64, u64)>,
    /// The latest end of a pause of a member.
    paused_until_us: u64,
    /// Answers that were sent and have not arrived.
    answers: BTreeMap<MessageId, RpcResponse>,
    /// The clients that may still ask.
    askers: BTreeSet<u32>,
    has_answerer: bool,
    pub relay: Relay,
    pub streams: crate::streams::history_checker::StreamHistory,
    pub jobs: crate::jobs::history_checker::JobHistory,
    pub kafka: crate::kafka::history_checker::KafkaHistory,
}

impl SharedModel {
    /// Records a change of a route.
    pub fn set(&mut self, exchange: &str, key: &str, leads: RouteTarget) {
        self.changes += 1;
        self.ways.insert((exchange.to_owned(), key.to_owned()), (leads, self.changes));
    }

    /// Records that it is unknown where a route leads.
    pub fn forget(&mut self, exchange: &str, key: &str) {
        self.ways.remove(&(exchange.to_owned(), key.to_owned()));
    }

    /// Returns the routes whose target is known, and is not being changed.
    pub fn known(&self) -> impl Iterator<Item = (&RouteKey, &RouteTarget)> {
        self.ways
            .iter()
            .map(|(route_key, (leads, _))| (route_key, leads))
            .filter(|(_, leads)| **leads != RouteTarget::Changing)
    }

    /// Returns where a route leads, and the number of the route's last change.
    pub fn lookup(&self, route_key: &RouteKey) -> Option<(RouteTarget, u64)> {
        self.ways.get(route_key).cloned()
    }

    /// All routes.
    pub fn routes(&self) -> Vec<RouteKey> {
        self.ways.keys().cloned().collect()
    }

    /// Records a time without a leader of any queue.
    pub fn had_no_leader(&mut self, from_us: u64, until_us: u64) {
        self.outages.push((from_us, until_us));
    }

    /// Returns when a queue that was last used at `from_us` may expire, if it expires after `lasts_us` without use. The
    /// time begins again after an outage.
    pub fn earliest_end(&self, from_us: u64, lasts_us: u64) -> u64 {
        self.outages.iter().fold(from_us + lasts_us, |end_us, (lost_us, back_us)| {
            let is_interrupted = from_us < *back_us && end_us > *lost_us;
            if is_interrupted { back_us + lasts_us } else { end_us }
        })
    }

    /// Records that a member is paused until this time.
    pub fn pause(&mut self, until_us: u64) {
        self.paused_until_us = self.paused_until_us.max(until_us);
    }

    /// True if a member was paused at this time or later.
    pub fn was_paused(&self, since_us: u64) -> bool {
        self.paused_until_us >= since_us
    }

    /// Records that this client may ask from now on.
    pub fn add_rpc_client(&mut self, client: u32) {
        self.askers.insert(client);
    }

    /// Records that this client asks nothing more.
    pub fn remove_rpc_client(&mut self, client: u32) {
        self.askers.remove(&client);
    }

    /// True while a client may still ask.
    pub fn has_rpc_clients(&self) -> bool {
        !self.askers.is_empty()
    }

    /// Records that there is a client that answers.
    pub fn add_rpc_server(&mut self) {
        self.has_answerer = true;
    }

    /// False if nobody answers, because those clients were left out of the plan.
    pub fn has_rpc_server(&self) -> bool {
        self.has_answerer
    }

    /// Records an answer that is being sent.
    pub fn record_response(&mut self, id: MessageId, response: RpcResponse) {
        self.answers.insert(id, response);
    }

    /// Returns what is known of an answer that has arrived. `None` if it has arrived before.
    pub fn take_response(&mut self, id: MessageId) -> Option<RpcResponse> {
        self.answers.remove(&id)
    }

    /// Records that a queue has this message.
    pub fn stored(&mut self, queue: &str, id: MessageId) {
        self.due.entry(queue.to_owned()).or_default().insert(id);
    }

    /// Returns the messages that a queue must still deliver, and forgets them. To be called when no route leads to the
    /// queue any more, or when all its routes are being changed.
    pub fn take_due(&mut self, queue: &str) -> BTreeSet<MessageId> {
        self.due.remove(queue).unwrap_or_default()
    }
}
