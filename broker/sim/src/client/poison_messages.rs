//! Defines poison messages, which no consumer ever acknowledges. Their queue dead-letters them, and each must reach the
//! dead-letter queue exactly once.

use holdfast_amqp_codec::{FieldTable, FieldValue};

use crate::ledger::MessageId;

/// The queue in which some messages are poison. It has a delivery limit and a dead-letter exchange.
pub const POISONED: &str = "poisoned";
/// The queue that gets its dead letters.
pub const DEAD_LETTER_QUEUE: &str = "graveyard";
/// The delivery limit of [`POISONED`]. Each lost connection returns messages too, so the limit is far above the number
/// of connections that a run loses.
pub const DELIVERY_LIMIT: u32 = 20;

/// What consumers do with a message of [`POISONED`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PoisonHandling {
    /// Consumers acknowledge the message, as any other.
    Taken,
    /// Consumers reject the message, and do not return it to the queue.
    Refused,
    /// Consumers return the message every time.
    Returned,
}

impl PoisonHandling {
    /// Returns what consumers do with this message of this queue.
    #[must_use]
    pub fn of(queue: &str, id: MessageId) -> Self {
        match id.number % 8 {
            0 if queue == POISONED => Self::Refused,
            4 if queue == POISONED => Self::Returned,
            _ => Self::Taken,
        }
    }
}

/// The arguments with which clients declare a queue.
pub(super) fn arguments_of(queue: &str) -> FieldTable {
    if queue != POISONED {
        return FieldTable::default();
    }
    let arguments = [
        ("x-dead-letter-exchange", FieldValue::text("")),
        ("x-dead-letter-routing-key", FieldValue::text(DEAD_LETTER_QUEUE)),
        ("x-dead-letter-strategy", FieldValue::text("at-least-once")),
        ("x-delivery-limit", FieldValue::I64(i64::from(DELIVERY_LIMIT))),
    ];
    FieldTable::from_entries(arguments).unwrap_or_default()
}
