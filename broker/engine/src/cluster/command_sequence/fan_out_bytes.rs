//! Counts the unconfirmed bytes of fan-out messages (those routed to several queues), to limit the memory of the copies
//! in flight.
//!
//! Each count covers the commands sent to one Raft group. [`crate::clients::commands::fan_out_pacing`] throttles these
//! *paced* commands.
//!
//! A command counts from when it is first sent until it is confirmed, or until the sequence must attach again. A group
//! that does not answer therefore cannot keep the budget.

use std::collections::VecDeque;

use holdfast_machines::codec::Codec;
use holdfast_machines::invariant;

use super::{Attachment, GatewaySequence, RetainedCommand};

#[derive(Debug, Default)]
pub(super) struct PacedInFlight {
    /// For each batch with paced commands, its last number and their bytes.
    batches: VecDeque<(u64, usize)>,
    bytes: usize,
}

impl PacedInFlight {
    pub(super) fn sent(&mut self, last: u64, bytes: usize) {
        if bytes > 0 {
            invariant!(self.batches.back().is_none_or(|(before, _)| *before < last), "a command is paced only once");
            self.batches.push_back((last, bytes));
            self.bytes += bytes;
        }
    }

    pub(super) fn confirmed(&mut self, seq: u64) {
        while let Some((_, bytes)) = self.batches.front().copied().filter(|(last, _)| *last <= seq) {
            self.batches.pop_front();
            self.bytes -= bytes;
        }
        invariant!(self.batches.is_empty() == (self.bytes == 0), "only unconfirmed batches use the budget");
    }
}

impl<C: Codec + Clone, P: Copy, W> GatewaySequence<C, P, W> {
    /// Makes the newest command a paced one.
    pub(crate) fn pace_last(&mut self) {
        if let Some(last) = self.retained.back_mut() {
            last.is_paced = true;
        }
    }

    pub(super) fn paced_bytes(&self, seq: u64, retained: &RetainedCommand<C, P>) -> usize {
        if retained.is_paced && seq > self.ever_sent { retained.size } else { 0 }
    }

    /// The bytes of paced commands that were sent, and whose confirm can be expected.
    pub(crate) fn paced_in_flight(&self) -> usize {
        if self.attachment == Attachment::Attached && !self.missed { self.paced.bytes } else { 0 }
    }

    /// Tells whether the next batch has more than `bytes` of paced commands.
    pub(crate) fn next_paces_more_than(&self, bytes: usize) -> bool {
        let mut sum = 0;
        self.attachment == Attachment::Attached
            && self.next_commands().any(|(seq, retained)| {
                sum += self.paced_bytes(seq, retained);
                sum > bytes
            })
    }

    /// Called at each tick while the next batch waits for the budget. The group is not to blame for this time.
    pub(crate) fn waits_for_budget(&mut self) {
        if self.attachment == Attachment::Attached && self.ever_sent < self.first {
            (self.stuck, self.held_since) = (None, None);
        }
    }
}
