//! The replicated clock of a Raft group, which advances with the timestamps of the group's log entries.
//!
//! See docs/internals/decisions.md, "Group time".
//!
//! A group is *without cluster time* while its leader knows no agreed time. Its time then lags, and jumps forward with
//! the next agreed stamp. That jump did not pass for the time limits that began without cluster time, so these are
//! postponed by it.

use super::consumer::Unsettled;
use super::machine::QueueMachine;
use super::message_record::MessageRecord;
use super::state::Queue;
use crate::codec::{Codec, DecodeError, Reader, Writer};
use crate::ids::{MessageRef, QueueId};
use crate::time::Stamp;

/// A jump of the group's time that ends its drift.
#[derive(Clone, Copy)]
pub(super) struct TimeJump {
    /// Messages from this place on arrived without cluster time.
    pub(super) first: MessageRef,
    by_ms: u64,
}

impl TimeJump {
    /// A time of 0 stands for none, and stays so.
    fn postponed(self, at_ms: u64) -> u64 {
        if at_ms == 0 { 0 } else { at_ms.saturating_add(self.by_ms) }
    }

    /// The message with its times after the jump. It is not known when a pause before redelivery began, so each one is
    /// postponed, but not beyond the message's expiry.
    pub(super) fn applied_to(self, message: MessageRecord) -> MessageRecord {
        let due_ms = if message.at >= self.first { self.postponed(message.due_ms) } else { message.due_ms };
        let latest_ms = if due_ms > 0 { due_ms.saturating_add(1) } else { u64::MAX };
        MessageRecord { due_ms, ready_ms: self.postponed(message.ready_ms).min(latest_ms), ..message }
    }
}

impl Queue {
    fn postpone(&mut self, jump: TimeJump) {
        self.lease_ends_ms = jump.postponed(self.lease_ends_ms);
        self.ready.postpone(jump);
        self.postpone_taken(jump);
        self.stream.iter_mut().for_each(|stream| stream.postpone(jump.by_ms));
        for consumer in self.consumers.values_mut() {
            let expiring: Vec<Unsettled> = consumer.unacked.iter().filter(|one| one.message.due_ms > 0).collect();
            for Unsettled { number, message, delivered_ms } in expiring {
                consumer.unacked.remove(&number);
                consumer.unacked.insert(Unsettled { number, message: jump.applied_to(message), delivered_ms });
            }
        }
    }
}

impl QueueMachine {
    /// The stamp of an entry that leaves the group's time as it is.
    pub fn last_stamp(&self) -> Stamp {
        match self.no_cluster_time_since {
            None => Stamp::Agreed(self.time_ms),
            Some(_) => Stamp::NoClusterTime(self.time_ms),
        }
    }

    /// Takes the time of the entry at `index`.
    pub(super) fn advance_time(&mut self, stamp: Stamp, index: u64) {
        let by_ms = stamp.time_ms().saturating_sub(self.time_ms);
        self.time_ms += by_ms;
        if matches!(stamp, Stamp::NoClusterTime(_)) {
            self.no_cluster_time_since.get_or_insert(index);
        } else if let Some(index) = self.no_cluster_time_since.take() {
            let jump = TimeJump { first: MessageRef { index, sub: 0 }, by_ms };
            self.queues.values_mut().filter(|queue| !queue.restore.is_paused()).for_each(|queue| queue.postpone(jump));
            let all: Vec<QueueId> = self.queues.keys().copied().collect();
            all.into_iter().for_each(|id| self.update_deadline(id));
        }
    }

    /// Writes the group's time into a snapshot. An index follows only if the group is without cluster time, so the
    /// snapshots of older versions stay as they are.
    pub(super) fn encode_time(&self, out: &mut Writer) {
        match self.no_cluster_time_since {
            None => Stamp::Agreed(self.time_ms).to_bits().encode(out),
            Some(index) => {
                Stamp::NoClusterTime(self.time_ms).to_bits().encode(out);
                index.encode(out);
            }
        }
    }
}

/// Reads what [`QueueMachine::encode_time`] has written: the time, and since which entry the group is without cluster
/// time.
pub(super) fn decode_time(input: &mut Reader) -> Result<(u64, Option<u64>), DecodeError> {
    Ok(match Stamp::from_bits(Codec::decode(input)?) {
        Stamp::Agreed(time_ms) => (time_ms, None),
        Stamp::NoClusterTime(time_ms) => (time_ms, Some(Codec::decode(input)?)),
    })
}
