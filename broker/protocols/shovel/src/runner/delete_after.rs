//! Implements `src-delete-after`, which ends a shovel after a number of messages: measures the source queue's length,
//! and counts the messages left to move.

use std::time::Duration;

use holdfast_amqp_codec::Method;

use super::connection_handling::Loss;
use super::connection_state::{Caller, Connection};
use super::graceful_shutdown::Goal;
use super::source::Consuming;
use super::{Runner, error_messages};
use crate::deduplication::RunMode;
use crate::link_behavior::passive_declare;
use crate::link_config::DeleteAfter;
use crate::status::Side;

/// How often the queue is asked while messages flow. An idle queue is left alone.
const COUNT_US: u64 = 2_000_000;
/// In this time a broker notices that an earlier run of the shovel is dead, and takes back what that run has held.
const UNCERTAINTY_US: u64 = 15_000_000;

/// Whether the length that `queue-length` has measured may lack the messages of an earlier run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LengthUncertainty {
    #[default]
    None,
    /// The queue had other consumers. One of them may be that run.
    Open { others: u32, until_us: u64 },
    /// One of them has gone, so the queue is measured again before the shovel ends.
    Proven,
}

#[derive(Debug, Default)]
pub(super) struct Quota {
    delete_after: DeleteAfter,
    duration: Option<Duration>,
    /// When `src-delete-after-duration` is over. It begins with the first consumer.
    pub(super) ends_at_us: Option<u64>,
    /// Messages that are still to be moved, of which `taken` are held.
    pub(super) remaining: Option<u64>,
    taken: u64,
    /// Whether the queue was counted on this connection.
    is_counted: bool,
    pub(super) backlog: Option<u64>,
    pub(super) count_at_us: Option<u64>,
    /// Counts in a row that have found the queue empty, with no delivery between them.
    empty_counts: u8,
    uncertainty: LengthUncertainty,
    pub(super) is_stream: bool,
}

impl Quota {
    pub(super) fn new(delete_after: DeleteAfter, duration: Option<Duration>) -> Self {
        let remaining = if let DeleteAfter::Messages(count) = delete_after { Some(count) } else { None };
        Self { delete_after, duration, remaining, ..Self::default() }
    }

    pub(super) fn is_known(&self) -> bool {
        self.is_counted || self.delete_after != DeleteAfter::QueueLength
    }

    /// Whether the shovel has got all that it is to move.
    pub(super) fn is_taken(&self) -> bool {
        self.is_known() && self.remaining.is_some_and(|remaining| self.taken >= remaining)
    }

    /// No more than is left: what the shovel gets beyond that goes back as redelivered.
    pub(super) fn prefetch(&self, wanted: u16) -> u16 {
        match self.remaining.and_then(|remaining| u16::try_from(remaining.saturating_sub(self.taken)).ok()) {
            Some(left) if wanted == 0 || left < wanted => left,
            _ => wanted,
        }
    }

    pub(super) fn consumes(&mut self, now_us: u64) {
        if let Some(duration) = self.duration {
            self.ends_at_us.get_or_insert(now_us.saturating_add(duration.as_micros().try_into().unwrap_or(u64::MAX)));
        }
    }

    pub(super) fn took(&mut self, now_us: u64) {
        self.taken += 1;
        self.empty_counts = 0;
        self.count_at_us.get_or_insert(now_us + COUNT_US);
    }

    pub(super) fn settled(&mut self) {
        self.taken = self.taken.saturating_sub(1);
        self.remaining = self.remaining.map(|remaining| remaining.saturating_sub(1));
    }

    pub(super) fn source_lost(&mut self, still_held: u64) {
        (self.taken, self.is_counted, self.backlog, self.count_at_us, self.empty_counts) =
            (still_held, false, None, None, 0);
    }

    /// The queue was deleted, with the messages that were counted.
    pub(super) fn queue_lost(&mut self) {
        if self.delete_after == DeleteAfter::QueueLength {
            self.remaining = None;
        }
    }
}

impl Runner {
    /// Counts the source's queue when that is due, and ends a shovel that has done its work.
    pub(super) fn watch_quota(&mut self) {
        if self.ending.is_some() || self.context.run_mode == RunMode::Preparing {
            return;
        }
        let now_us = self.now_us;
        let is_due = |at_us: Option<u64>| at_us.is_some_and(|at_us| at_us <= now_us);
        let end = &mut self.ends[Side::Source as usize];
        if is_due(self.quota.count_at_us) || !self.quota.is_counted {
            match &self.wanted {
                Some(consumer) if end.is_open() && end.session.calls.is_none() => {
                    end.call(self.now_us, Caller::Backlog, &[passive_declare(consumer.queue.clone())]);
                    self.quota.count_at_us = None;
                }
                Some(_) if end.is_open() => self.quota.count_at_us = self.quota.is_counted.then_some(now_us + COUNT_US),
                _ => (self.quota.count_at_us, self.quota.backlog) = (None, None),
            }
        }
        let is_moved = self.quota.is_taken() && self.held.len() == 0 && self.source.consuming == Consuming::No;
        if is_due(self.quota.ends_at_us) {
            self.end_with(Goal::Finish);
        } else if is_moved && self.has_proven_acks() {
            match self.quota.uncertainty {
                LengthUncertainty::None => self.end_with(Goal::Finish),
                LengthUncertainty::Open { .. } => {}
                // What the shovel has got beyond its count goes back only with the connection.
                LengthUncertainty::Proven => {
                    self.end(Side::Source).close();
                    self.disconnect(Side::Source);
                    self.end(Side::Source).connection = Connection::None { until_us: now_us + COUNT_US };
                }
            }
        }
    }

    pub(super) fn counted(&mut self, reply: Option<&Method>) {
        let quota = &mut self.quota;
        let is_first = !std::mem::replace(&mut quota.is_counted, true);
        let Some(&Method::QueueDeclareOk { message_count, consumer_count, .. }) = reply else { return };
        let ready = u64::from(message_count);
        quota.backlog = Some(ready);
        let by_length = quota.delete_after == DeleteAfter::QueueLength;
        if ready > 0 || by_length {
            quota.count_at_us = Some(self.now_us + COUNT_US);
        }
        if by_length && is_first {
            let (others, until_us) = (consumer_count, self.now_us + UNCERTAINTY_US);
            quota.uncertainty =
                if others > 0 { LengthUncertainty::Open { others, until_us } } else { LengthUncertainty::None };
            // What a lost connection has held may not be back in the queue yet.
            quota.remaining = quota.remaining.max(Some(ready + quota.taken));
        } else if by_length {
            let consumes = matches!(self.source.consuming, Consuming::Yes(..));
            quota.uncertainty = match quota.uncertainty {
                LengthUncertainty::Open { others, .. } if consumer_count.saturating_sub(consumes.into()) < others => {
                    LengthUncertainty::Proven
                }
                LengthUncertainty::Open { until_us, .. } if until_us <= self.now_us => LengthUncertainty::None,
                uncertain => uncertain,
            };
            // The first count of a stream includes what lies before the stored offset. Later ones do not.
            if quota.is_stream {
                quota.remaining = quota.remaining.min(Some(ready + quota.taken));
            }
            // Messages that have expired or were purged meanwhile never come. Another consumer may give some back.
            let is_empty = ready == 0 && consumes && consumer_count <= 1 && self.held.len() == 0;
            quota.empty_counts = if is_empty { quota.empty_counts.saturating_add(1) } else { 0 };
            if quota.empty_counts >= 3 {
                quota.remaining = Some(0);
            }
        } else if let Some(problem) = self.route.failure_when_drained() {
            // At the first count that finds the queue empty, deliveries may still be under way.
            quota.empty_counts = if ready == 0 && self.held.len() == 0 { quota.empty_counts + 1 } else { 0 };
            quota.count_at_us = Some(self.now_us + COUNT_US);
            if quota.empty_counts >= 2 {
                self.give_up(Side::Source, problem, Loss::Refused);
            }
        }
    }

    /// Only `src-delete-after: queue-length` cannot do without the count.
    pub(super) fn count_refused(&mut self, code: u16, text: &str) {
        if self.quota.is_known() {
            (self.quota.is_counted, self.quota.backlog, self.quota.uncertainty) = (true, None, LengthUncertainty::None);
        } else {
            let problem = error_messages::consumer_refused(&self.end(Side::Source).name(), code, text);
            self.give_up(Side::Source, problem, Loss::Refused);
        }
    }
}
