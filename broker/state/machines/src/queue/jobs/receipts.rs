//! Stores the messages that jobs move into a queue, each once and in order.
//!
//! The queue keeps a receipt for the latest round of each job.

use std::collections::BTreeMap;

use super::command::{JobReply, RoundId};
use super::summary::JobId;
use crate::codec::{Message, codec_struct};
use crate::ids::{MessageRef, QueueId};
use crate::planted_bug;
use crate::queue::in_place_restore::Restore;
use crate::queue::{QueueEffect, QueueMachine, QueueReply};

/// A job needs its receipt only until its leader has heard of it. So the oldest can go once there are this many.
const MAX_RECEIPTS: usize = 4096;

#[derive(Clone, Copy, Debug, Default)]
struct Receipt {
    round: u64,
    stored: u32,
    is_closed: bool,
    /// Group time of the round's first command.
    heard_ms: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Receipts {
    by_job: BTreeMap<JobId, Receipt>,
}

codec_struct! {
    Receipt { round, stored, is_closed, heard_ms }
    Receipts { by_job }
}

impl Receipts {
    /// `None` if a later round has begun.
    fn of(&mut self, round: RoundId, now_ms: u64) -> Option<&mut Receipt> {
        if self.by_job.len() >= MAX_RECEIPTS
            && !self.by_job.contains_key(&round.job)
            && let Some(oldest) = self.by_job.iter().min_by_key(|(_, it)| it.heard_ms).map(|(job, _)| *job)
        {
            self.by_job.remove(&oldest);
        }
        let receipt = self.by_job.entry(round.job).or_default();
        if round.number > receipt.round {
            *receipt = Receipt { round: round.number, heard_ms: now_ms, ..Receipt::default() };
        }
        (round.number == receipt.round).then_some(receipt)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        2 * self.by_job.len() * size_of::<(JobId, Receipt)>()
    }
}

impl QueueMachine {
    fn receipt(&mut self, id: QueueId, round: RoundId) -> Option<&mut Receipt> {
        let now_ms = self.time_ms;
        self.queues.get_mut(&id)?.jobs.get_or_insert_default().receipts.of(round, now_ms)
    }

    /// Stores a message if it is the next of an open round, and neither it nor another one would be dropped.
    pub(in crate::queue) fn store_for_job(
        &mut self,
        at: MessageRef,
        id: QueueId,
        (round, position): (RoundId, u32),
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) {
        let Some(Receipt { stored, is_closed, .. }) = self.receipt(id, round).copied() else { return };
        planted_bug!(ClosedRoundStores => let is_closed = false);
        // After a gap in the log, the message before may be missing.
        let is_next = !is_closed && (position == stored || self.has_gap);
        let is_restoring = self.queues.get(&id).is_some_and(|queue| queue.restore == Restore::Filling);
        if is_next
            && !is_restoring
            && self.offer_moved(at, id, message, effects) == QueueReply::Taken
            && let Some(receipt) = self.receipt(id, round)
        {
            receipt.stored += 1;
        }
    }

    pub(super) fn close_round(&mut self, id: QueueId, round: RoundId, effects: &mut Vec<QueueEffect>) -> QueueReply {
        // Only a former leader asks for an earlier round, and the job ignores what it then proposes.
        let stored = self.receipt(id, round).map_or(0, |receipt| {
            receipt.is_closed = true;
            receipt.stored
        });
        self.dispatch(id, effects);
        QueueReply::Job { reply: Box::new(JobReply::RoundClosed { stored, capacity: self.capacity_below_limits(id) }) }
    }
}
