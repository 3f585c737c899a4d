//! Detects a transactional Kafka producer that stalls between AddOffsetsToTxn and TxnOffsetCommit.
//!
//! librdkafka can stall there, and recovers when the broker closes its connection.
//!
//! Clients see one broker, so librdkafka bootstraps again whenever its member fails. Version 2.16 then keeps the closed
//! handle as its group's coordinator, and looks for another only when some connection opens or closes, at least a second
//! later. Its connection for transactions is new by then, and closing that one does not make it bootstrap again.

use holdfast_kafka::Code;
use holdfast_kafka::supported_apis::Response;
use holdfast_machines::time::{Duration, Instant};

const WAIT: Duration = Duration::from_secs(3);

/// The first offsets that a connection announces.
#[derive(Clone, Copy, Default)]
pub(super) enum AwaitedOffsets {
    #[default]
    NotAnnounced,
    Since(Instant),
    /// They have arrived, or the transaction has ended.
    Settled,
}

impl AwaitedOffsets {
    pub(super) fn record(&mut self, response: &Response, now: Instant) {
        match (*self, response) {
            (Self::NotAnnounced, Response::AddOffsetsToTxn(it)) if it.code == Code::NONE => *self = Self::Since(now),
            (Self::Since(_), Response::TxnOffsetCommit(_) | Response::EndTxn(_)) => *self = Self::Settled,
            _ => {}
        }
    }

    pub(super) fn are_pending(self) -> bool {
        matches!(self, Self::Since(_))
    }

    pub(super) fn are_late(self, now: Instant) -> bool {
        matches!(self, Self::Since(then) if now.since(then) >= WAIT)
    }
}
