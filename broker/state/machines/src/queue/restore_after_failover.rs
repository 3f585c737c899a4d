//! Restores messages that a queue lost in a failover to a standby cluster.
//!
//! The messages are appended while the queue stays in use. Each has a position in its source, a queue of the former
//! primary. A queue remembers the position of the last message that it took from each source, and takes only the next
//! one. So any number of restores may run or be interrupted, and no message is stored twice or skipped.

use super::effect::{QueueEffect, QueueReply};
use super::machine::QueueMachine;
use super::message_record::MessageRecord;
use crate::codec::{Codec, DecodeError, Message, Reader, Writer, codec_struct};
use crate::ids::{MessageRef, QueueId};
use crate::machine::Machine;
use crate::version::MachineVersion;
use std::collections::BTreeMap;

/// By source, the position of the last message that a queue has taken.
pub(super) type LostPositions = BTreeMap<u64, u128>;

/// What the former primary knew of a message, besides its content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LostRecord {
    /// Above 0, and ascending in the order of publishing. It is the same at every point of the archive.
    pub position: u128,
    /// The position of the lost message before this one, or 0.
    pub after: u128,
    /// How often it was delivered.
    pub returns: u32,
    /// When its delay ends, in milliseconds since 1970. Only a delayed exchange uses it.
    pub due_ms: u64,
}

/// The body of `POST /v1/lost-messages`. Without messages, it only asks for the progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostBatch {
    pub vhost: String,
    pub queue: String,
    /// A digest of the former primary's cluster id, and of the queue's id there.
    pub source: u64,
    pub messages: Vec<(LostRecord, Message)>,
}

codec_struct! {
    LostRecord { position, after, returns, due_ms }
    LostBatch { vhost, queue, source, messages }
}

impl QueueMachine {
    /// The messages of [`QueueMachine::waiting`], with records whose positions are left to the caller.
    pub fn waiting_records(&self, id: QueueId) -> BTreeMap<MessageRef, LostRecord> {
        let ready = self.queues.get(&id).into_iter().flat_map(|queue| queue.ready.iter().chain(queue.copy_of_taken()));
        let record = |it: MessageRecord| LostRecord {
            returns: it.times_delivered(),
            due_ms: it.due_ms,
            ..LostRecord::default()
        };
        ready.chain(self.dead_letters.of(id)).map(|held| (held.at, record(held))).collect()
    }

    fn lost_position(&self, id: QueueId, source: u64) -> Option<u128> {
        Some(self.queues.get(&id)?.lost_positions.get(&source).copied().unwrap_or_default())
    }

    pub(super) fn lost_progress(&self, id: QueueId, source: u64) -> QueueReply {
        match self.lost_position(id, source) {
            Some(position) => {
                QueueReply::LostProgress { position: Box::new(position), capacity: self.capacity_below_limits(id) }
            }
            None => QueueReply::NoSuchQueue,
        }
    }

    /// Stores a message if it is the next one and fits. Its TTL starts again, but its delay does not.
    pub(super) fn append_lost(
        &mut self,
        at: MessageRef,
        id: QueueId,
        source: u64,
        record: &LostRecord,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) {
        let Some(last) = self.lost_position(id, source).filter(|last| *last < record.position) else { return };
        // After a gap in the log, the message before may be missing, and the queue may only seem full.
        if !self.has_gap && (last < record.after || !self.capacity_below_limits(id).fits(message.body.len() as u64)) {
            return;
        }
        let (now_ms, version) = (self.time_ms(), self.version());
        let is_cleared = version >= MachineVersion::LOST_RETAINED && self.clears_retained(id, message);
        let is_stream = self.has_streams && self.append(at, id, message, effects);
        let Some(queue) = self.touch(id) else { return };
        queue.lost_positions.insert(source, record.position);
        if is_stream || is_cleared || queue.is_duplicate(message) {
            return;
        }
        let held = queue.message_record(at, message, now_ms, version);
        let due_ms = if queue.limits.delays { held.due_ms.min(record.due_ms.max(1)) } else { held.due_ms };
        queue.store(
            MessageRecord { returns: record.returns, redelivered: record.returns > 0, due_ms, ..held },
            message,
            now_ms,
            version,
        );
        self.live.add(at.index);
    }

    pub(super) fn has_lost_positions(&self) -> bool {
        self.queues.values().any(|queue| !queue.lost_positions.is_empty())
    }

    pub(super) fn encode_lost_positions(&self, out: &mut Writer) {
        let queues = self.queues.values().filter(|queue| !queue.lost_positions.is_empty());
        BTreeMap::from_iter(queues.map(|queue| (queue.id, queue.lost_positions.clone()))).encode(out);
    }

    pub(super) fn decode_lost_positions(&mut self, input: &mut Reader) -> Result<(), DecodeError> {
        for (id, positions) in BTreeMap::<QueueId, LostPositions>::decode(input)? {
            let queue = self.queues.get_mut(&id).ok_or(DecodeError::Invalid("a restore belongs to no queue"))?;
            queue.lost_positions = positions;
        }
        Ok(())
    }
}
