//! Rejects AMQP 1.0 messages that ask for scheduled delivery in the style of ActiveMQ, Artemis or Azure Service Bus.
//!
//! Holdfast's queues do not support this, and delivering a message too early would do more harm than an error.

use holdfast_session::Refusal;

use super::{Sections, field_of};
use crate::codec::{Scalar, Value};
use crate::error::unsupported;

/// Clients send times and delays as timestamps, numbers or strings.
fn number_of(value: Value) -> Option<i64> {
    match value.scalar()? {
        Scalar::Timestamp(ms) => Some(ms),
        Scalar::Text(_) => value.text()?.trim().parse().ok(),
        _ => field_of(value)?.as_i64(),
    }
}

/// The time that the annotations of the outcome `modified` ask for. Unlike a publish, a redelivery can be delayed.
pub(crate) fn delivery_time_ms(annotations: Value) -> Option<u64> {
    number_of(annotations.get("x-opt-delivery-time"))?.try_into().ok()
}

/// A delay of 0, or a time that has passed, asks for nothing that a queue cannot do.
fn postpones(name: &str, value: Value, now_ms: i64) -> bool {
    match name {
        "AMQ_SCHEDULED_DELAY"
        | "AMQ_SCHEDULED_PERIOD"
        | "AMQ_SCHEDULED_REPEAT"
        | "x-opt-delivery-delay"
        | "x-opt-delivery-period"
        | "x-opt-delivery-repeat" => number_of(value).is_some_and(|it| it != 0),
        "AMQ_SCHEDULED_TIME" | "_AMQ_SCHED_DELIVERY" | "x-opt-delivery-time" | "x-opt-scheduled-enqueue-time" => {
            number_of(value) > Some(now_ms)
        }
        "AMQ_SCHEDULED_CRON" | "x-opt-delivery-cron" => value.text().is_some_and(|it| !it.is_empty()),
        _ => false,
    }
}

impl Sections<'_> {
    /// A message that also has `x-delay` is written for both kinds of broker.
    pub fn check_not_scheduled(&self, now_ms: i64) -> Result<(), Refusal> {
        let entries = || self.annotations.entries().chain(self.application.entries());
        match entries().find_map(|(key, value)| key.text().filter(|name| postpones(name, value, now_ms))) {
            Some(name) if !entries().any(|(key, _)| key.text() == Some("x-delay")) => Err(unsupported(
                &format!("scheduled messages ({name})"),
                "send x-delay to an exchange of type x-delayed-message",
            )),
            _ => Ok(()),
        }
    }
}
