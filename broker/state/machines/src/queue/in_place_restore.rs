//! Refills a queue with the messages of a backup while the cluster is running.
//!
//! Nobody can consume from the queue meanwhile, so all its messages and dead letters are restored ones.

use super::effect::QueueReply;
use super::machine::{QueueMachine, size_of};
use super::message_record::MessageRecord;
use super::state::Queue;
use crate::codec::{Codec, DecodeError, Message, Reader, Writer};
use crate::ids::{MessageRef, QueueId};
use crate::machine::Machine;
use crate::version::MachineVersion;

/// The progress of a "restore in place" of this queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Restore {
    /// The queue was not restored, or has no restored message yet.
    None,
    /// Restored messages arrive. The queue keeps them all, whatever its limits say: their number tells which message
    /// comes next. Machine versions before [`MachineVersion::QUEUE_LIMITS`] do not use this, since their queues have no
    /// limits.
    InProgress,
    /// Restored messages that still arrive are repetitions and are ignored.
    Ended,
    /// As `InProgress`, with paused timers: the due times of the messages count from 0.
    Filling,
    /// As `Ended`, but the timers are still paused, because the queue's routes may not exist yet.
    Filled,
}

impl Restore {
    pub(super) fn is_paused(self) -> bool {
        matches!(self, Restore::Filling | Restore::Filled)
    }

    /// Whether no limit of time or length applies yet.
    pub(super) fn keeps_all(self) -> bool {
        self == Restore::InProgress || self.is_paused()
    }

    pub(super) fn has_all(self) -> bool {
        matches!(self, Restore::Filled | Restore::Ended)
    }
}

impl Codec for Restore {
    fn encode(&self, out: &mut Writer) {
        out.u8(match self {
            Restore::None => 0,
            Restore::Ended => 1,
            Restore::InProgress => 2,
            Restore::Filling => 3,
            Restore::Filled => 4,
        });
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        match input.u8()? {
            0 => Ok(Restore::None),
            1 => Ok(Restore::Ended),
            2 => Ok(Restore::InProgress),
            3 => Ok(Restore::Filling),
            4 => Ok(Restore::Filled),
            _ => Err(DecodeError::Invalid("unknown state of a restore")),
        }
    }
}

impl Queue {
    /// Ends a restore if the queue holds the expected number of messages. True if the restore has ended, now or before.
    fn end_restore(&mut self, restored: u64, expected: u64) -> bool {
        if restored == expected {
            self.restore = if self.restore.is_paused() { Restore::Filled } else { Restore::Ended };
        }
        self.restore.has_all()
    }

    pub(super) fn start_timers(&mut self, now_ms: u64) {
        self.restore = Restore::Ended;
        self.ready.start_timers(now_ms);
        self.renew_lease(now_ms);
        self.stream.iter_mut().for_each(|stream| stream.restart_retention(now_ms));
    }
}

impl QueueMachine {
    /// The queues that wait for [`super::QueueCommand::StartTimers`].
    pub fn paused_queues(&self) -> impl Iterator<Item = QueueId> {
        self.queues.values().filter(|queue| queue.restore.is_paused()).map(|queue| queue.id)
    }

    pub(super) fn pause_timers(&mut self, id: QueueId) {
        if let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.restore == Restore::None) {
            queue.restore = Restore::Filling;
            self.update_deadline(id);
        }
    }

    pub(super) fn start_timers(&mut self, id: QueueId) {
        let now_ms: u64 = self.time_ms();
        if let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.restore.is_paused()) {
            queue.start_timers(now_ms);
            self.update_deadline(id);
        }
    }

    /// A dead letter may arrive before the queue's leader learns that the restore is complete.
    pub(super) fn start_timers_for_dead_letter(&mut self, id: QueueId) {
        if self.version() >= MachineVersion::RESTORED_DEAD_LETTERS {
            self.start_timers(id);
        }
    }

    /// How many messages a queue has received in its restore.
    pub(super) fn restored_count(&self, id: QueueId) -> u64 {
        let has_letters = self.version() >= MachineVersion::RESTORED_DEAD_LETTERS;
        let letters = if has_letters { self.dead_letters_of(id) } else { 0 };
        self.queues.get(&id).map_or(0, |queue| queue.ready.len() as u64) + letters
    }

    /// Adds a message if it is the next one. Its time to live begins again, but it does not expire before the restore
    /// has ended.
    pub(super) fn restore_message(
        &mut self,
        at: MessageRef,
        id: QueueId,
        position: u64,
        returns: u32,
        message: &Message,
    ) {
        let (now_ms, version, restored) = (self.time_ms(), self.version(), self.restored_count(id));
        let is_next = |queue: &&mut Box<Queue>| !queue.restore.has_all() && position == restored;
        let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.stream.is_none()).filter(is_next) else {
            return;
        };
        let held = match version >= MachineVersion::QUEUE_LIMITS {
            true if queue.restore.is_paused() => queue.message_record(at, message, 0, version),
            true => {
                queue.restore = Restore::InProgress;
                queue.message_record(at, message, now_ms, version)
            }
            false => MessageRecord { at, size: size_of(message), ..MessageRecord::default() },
        };
        queue.store(MessageRecord { returns, redelivered: returns > 0, ..held }, message, now_ms, version);
        self.live.add(at.index);
        self.update_deadline(id);
    }

    pub(super) fn end_restore(&mut self, id: QueueId, messages: u64) -> QueueReply {
        let restored = self.restored_count(id);
        let Some(queue) = self.touch(id) else { return QueueReply::NoSuchQueue };
        if !queue.end_restore(restored, messages) {
            return QueueReply::Stats { stats: queue.stats() };
        }
        self.update_deadline(id);
        QueueReply::RestoreEnded
    }
}
