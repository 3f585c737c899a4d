//! The types for the statistics that the broker reports about queues and exchanges.
//!
//! A queue's statistics come from its leader.

use std::ops::{Add, AddAssign};

use holdfast_machines::codec::Message;
use holdfast_machines::ids::MessageRef;

use crate::stats::rate::Rate;
use crate::stats::version_gated_stats::Growth;

/// The counts of a queue, by its leader. Bytes are those of the bodies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaderQueueStats {
    pub ready: u64,
    pub ready_bytes: u64,
    pub unacked: u64,
    pub unacked_bytes: u64,
    pub consumers: u64,
    /// Messages that have left the queue and are not stored in all their target queues yet. Other members do not report
    /// this while members of an earlier release belong to the cluster.
    pub dead_letters: Option<u64>,
    /// How long the oldest ready message has waited, in milliseconds, if that is known.
    pub oldest_age_ms: Option<u64>,
    pub published: Rate,
    pub delivered: Rate,
    pub redelivered: Rate,
    pub acknowledged: Rate,
    /// `None` if the leader has reported no details.
    pub growth: Option<Growth>,
}

impl LeaderQueueStats {
    /// All messages that the queue holds.
    pub fn messages(&self) -> u64 {
        self.ready + self.unacked + self.dead_letters.unwrap_or_default()
    }

    /// Returns the same counts with all rates 0.
    pub(crate) fn without_rates(self) -> Self {
        let still = |rate: Rate| Rate { per_1000_s: 0, ..rate };
        Self {
            published: still(self.published),
            delivered: still(self.delivered),
            redelivered: still(self.redelivered),
            acknowledged: still(self.acknowledged),
            growth: self.growth.map(|_| Growth::default()),
            ..self
        }
    }
}

impl AddAssign<&LeaderQueueStats> for LeaderQueueStats {
    fn add_assign(&mut self, other: &Self) {
        self.ready += other.ready;
        self.ready_bytes += other.ready_bytes;
        self.unacked += other.unacked;
        self.unacked_bytes += other.unacked_bytes;
        self.consumers += other.consumers;
        self.dead_letters = self.dead_letters.into_iter().chain(other.dead_letters).reduce(u64::add);
        self.oldest_age_ms = self.oldest_age_ms.max(other.oldest_age_ms);
        self.published = self.published + other.published;
        self.delivered = self.delivered + other.delivered;
        self.redelivered = self.redelivered + other.redelivered;
        self.acknowledged = self.acknowledged + other.acknowledged;
        if let Some(more) = other.growth {
            let sum = self.growth.get_or_insert_default();
            sum.ready += more.ready;
            sum.unacked += more.unacked;
        }
    }
}

/// The stats of queues at some time in the past.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    pub ready: u64,
    pub unacked: u64,
    /// This field and the next three count what has happened since the previous sample.
    pub published: u64,
    pub delivered: u64,
    pub redelivered: u64,
    pub acknowledged: u64,
}

impl AddAssign for Sample {
    fn add_assign(&mut self, other: Self) {
        self.ready += other.ready;
        self.unacked += other.unacked;
        self.published += other.published;
        self.delivered += other.delivered;
        self.redelivered += other.redelivered;
        self.acknowledged += other.acknowledged;
    }
}

/// A longer body is shown only up to this size.
pub const SHOWN_BYTES: usize = 64 << 10;

/// A message that waits in a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WaitingMessage {
    /// Identifies the message as long as it is in the queue.
    pub at: MessageRef,
    pub message: Message,
    /// The size of the whole body. `message` contains at most its first [`SHOWN_BYTES`].
    pub body_bytes: u64,
    pub delivery_count: u32,
    /// The time until the message expires, in milliseconds.
    pub expires_in_ms: Option<u64>,
    /// The time until the message may be delivered again, in milliseconds.
    pub rests_for_ms: Option<u64>,
}

/// The messages that clients have published to an exchange.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExchangeStats {
    pub published: Rate,
    /// Each message counts once for each of its queues.
    pub routed: Rate,
}
