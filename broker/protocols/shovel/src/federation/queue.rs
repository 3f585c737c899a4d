//! Queue federation: pulls messages from a queue in the upstream cluster while local consumers want them.
//!
//! Only messages for which the upstream's own consumers have no capacity are taken.

use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ShortStr};

use super::hop_headers::{self, RECEIVED_FROM};
use super::{Declaration, Local, NOT_FOUND, refused, table};
use crate::link_behavior::{Consumer, Delivery, Peer, Publish, Refusal, Route, StopReason, Unroutable};
use crate::link_config::Upstream;
use crate::status::{Problem, Side};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Idle,
    Find,
    Declare,
    Ready,
}

pub(super) struct QueueLink {
    local: ShortStr,
    consumer: Consumer,
    trusts_user_id: bool,
    declared: Option<Declaration>,
    is_wanted: bool,
    step: Step,
    /// The upstream's URI, without user and password.
    address: FieldValue,
}

impl QueueLink {
    pub(super) fn new(local: &str, remote: &str, upstream: &Upstream, tag: ShortStr) -> QueueLink {
        let arguments = table([("x-priority", FieldValue::I64(-1))]);
        QueueLink {
            local: ShortStr::truncated(local),
            consumer: Consumer { queue: ShortStr::truncated(remote), tag, arguments },
            trusts_user_id: upstream.trusts_user_id,
            declared: None,
            is_wanted: false,
            step: Step::Idle,
            address: FieldValue::Void,
        }
    }

    /// A message may wander between queues for ever, so its trail has each upstream once, with a count.
    fn headers(&self, delivery: &Delivery) -> FieldTable {
        let mut headers = hop_headers::headers_of(&delivery.properties);
        let stops = hop_headers::hops(&headers, RECEIVED_FROM);
        if stops.is_empty() {
            let text = |text: &ShortStr| FieldValue::LongStr(text.as_bytes().clone());
            headers = hop_headers::with(&headers, "x-original-exchange", text(&delivery.exchange));
            headers = hop_headers::with(&headers, "x-original-routing-key", text(&delivery.routing_key));
        }
        // The default exchange would take these keys for the names of further queues.
        if let Some(keys) = headers.get("CC") {
            headers = hop_headers::with(&headers.without("CC"), "x-original-cc", keys);
        }
        let place = [("uri", self.address.clone()), ("queue", FieldValue::LongStr(self.local.as_bytes().clone()))];
        let is_this =
            |stop: &FieldValue| place.iter().all(|(key, value)| hop_headers::field(stop, key).as_ref() == Some(value));
        let (these, others): (Vec<_>, Vec<_>) = stops.into_iter().partition(is_this);
        let visits = these.first().and_then(|stop| hop_headers::field(stop, "visit-count")?.as_i64()).unwrap_or(0);
        let visit = [
            ("redelivered", FieldValue::Bool(delivery.redelivered)),
            ("visit-count", FieldValue::I64(visits.saturating_add(1))),
        ];
        hop_headers::extended(&headers, RECEIVED_FROM, table(place.into_iter().chain(visit)), others)
    }
}

impl Route for QueueLink {
    fn connected(&mut self, side: Side, peer: &Peer<'_>) {
        if side == Side::Source {
            (self.step, self.address) = (Step::Find, FieldValue::text(&peer.uri.to_string()));
        }
    }

    fn calls(&mut self, side: Side) -> Vec<Method> {
        match (side, self.step, &self.declared) {
            (Side::Source, Step::Find | Step::Declare, Some(declared)) => {
                vec![declared.of_queue(&self.consumer.queue, self.step == Step::Find)]
            }
            _ => Vec::new(),
        }
    }

    fn answered(&mut self, _side: Side, answer: Result<Vec<Method>, Refusal>) -> Result<(), Problem> {
        self.step = match (self.step, answer) {
            (Step::Idle, _) => Step::Idle,
            (_, Ok(_)) => Step::Ready,
            (Step::Find, Err(refusal)) if refusal.code == NOT_FOUND => Step::Declare,
            (_, Err(refusal)) => {
                return Err(refused(&format!("declare the queue '{}'", self.consumer.queue), &refusal));
            }
        };
        Ok(())
    }

    fn consumer(&self) -> Option<Consumer> {
        (self.step == Step::Ready && self.is_wanted).then(|| self.consumer.clone())
    }

    fn is_idle(&self) -> bool {
        self.step == Step::Ready
    }

    fn forward(&mut self, delivery: Delivery, _wall_ms: u64) -> Option<Publish> {
        let properties = hop_headers::arriving(&delivery.properties, self.headers(&delivery), self.trusts_user_id);
        Some(Publish { exchange: ShortStr::EMPTY, routing_key: self.local.clone(), properties })
    }

    /// Only a deleted queue has no route. The link is about to end then, and the message returns to the upstream's queue.
    fn unroutable(&self) -> Unroutable {
        Unroutable::Blocks
    }

    fn local(&mut self, local: Local) {
        if let Local::Queue { declared, is_wanted } = local {
            (self.declared, self.is_wanted) = (Some(declared), is_wanted);
        }
    }

    fn stop(&mut self, _reason: StopReason) {
        self.step = Step::Idle;
    }
}
