//! Lets queues resume from an incomplete replica, as a last resort after a permanent loss of quorum.
//!
//! This happens when a forced recovery of their Raft group finds no better replica. The log entries or message contents
//! that the replica lacks are then lost.

use super::command::QueueCommand;
use super::machine::QueueMachine;
use crate::ids::{MessageRef, QueueId};
use std::collections::{BTreeMap, BTreeSet};

/// True for commands whose effect depends on the messages or consumers that exist at that moment. These may be
/// different after a gap in the log, so such a command is then ignored.
pub(super) fn depends_on_queue_state(command: &QueueCommand) -> bool {
    match command {
        QueueCommand::Get { .. }
        | QueueCommand::GetToMove { .. }
        | QueueCommand::Assign { .. }
        | QueueCommand::Job { .. }
        | QueueCommand::Purge { .. }
        | QueueCommand::PurgeWithDeadLetters { .. }
        | QueueCommand::Trim { .. }
        | QueueCommand::DeleteRecords { .. }
        | QueueCommand::Compact { .. }
        | QueueCommand::EndPass { .. }
        | QueueCommand::ResetOffset { .. } => true,
        QueueCommand::DeleteQueue { if_unused, if_empty, .. } => *if_unused || *if_empty,
        _ => false,
    }
}

impl QueueMachine {
    /// A forced recovery calls this while it reads a damaged copy of the log, when entries before the next one are
    /// lost, with the messages and settlements in them. The later entries of the copy are applied all the same. A
    /// message returns to its queue if its settlement was lost.
    ///
    /// While the rest of the copy is applied, the queues deliver nothing. Without the lost messages, deliveries would
    /// get other numbers than they had originally. An acknowledgement in a later entry would then remove a message that
    /// no client has seen. Messages that were delivered and settled after the gap therefore stay in their queues. The
    /// queues deliver again when the recovered member starts, because it restores the machine from a snapshot.
    pub fn continue_after_loss(&mut self) {
        self.sequences.take_gaps();
        self.abort_jobs();
        self.streams_mut().for_each(|(_, stream)| stream.skip_offsets());
        if !std::mem::replace(&mut self.has_gap, true) {
            self.dead_letters.skip_numbers();
        }
    }

    /// Removes all messages whose contents were in these lost entries. Returns their number by queue. Also forgets all
    /// gateways, as [`QueueMachine::forget_gateways`] does.
    pub fn lose(&mut self, entries: &BTreeSet<u64>) -> BTreeMap<QueueId, u64> {
        self.forget_gateways();
        self.take_out(&|index| entries.contains(&index))
    }

    /// Number of messages whose contents are in the lost entries.
    pub fn messages_in(&self, is_lost: &dyn Fn(u64) -> bool) -> u64 {
        let is_in_lost = |at: &u64| is_lost(self.repacked.holder(*at));
        let held = self.queues.values().map(|queue| queue.indexes().filter(is_in_lost).count());
        let dead = self.dead_letters.indexes().filter(is_in_lost).count();
        let in_streams = self.streams().map(|(_, stream)| stream.messages_in(is_lost));
        (held.sum::<usize>() + dead) as u64 + in_streams.sum::<u64>()
    }

    /// Removes all messages whose contents are in the lost entries. Returns their number by queue. Sessions and
    /// consumers continue, and consumers get other messages instead. Their gateways learn of these messages from
    /// [`QueueMachine::state_enter`], as after any change of the leader.
    ///
    /// Call this in the new incarnation ([`QueueMachine::in_incarnation`]), so that the new deliveries have numbers
    /// that no gateway knows.
    pub fn continue_without(&mut self, is_lost: &dyn Fn(u64) -> bool) -> BTreeMap<QueueId, u64> {
        let lost = self.take_out(is_lost);
        let now_ms = self.time_ms();
        for queue in self.queues.values_mut() {
            queue.dispatch(now_ms, &mut Vec::new());
        }
        self.queues().map(|(id, _)| id).collect::<Vec<_>>().into_iter().for_each(|id| self.update_deadline(id));
        lost
    }

    fn take_out(&mut self, is_lost: &dyn Fn(u64) -> bool) -> BTreeMap<QueueId, u64> {
        let repacked = self.repacked.clone();
        self.remove_messages(&|at| is_lost(repacked.holder(at.index)))
    }

    /// Streams lose only whole entries.
    pub(super) fn remove_messages(&mut self, is_lost: &dyn Fn(MessageRef) -> bool) -> BTreeMap<QueueId, u64> {
        self.abort_jobs();
        let is_lost_entry = |index| is_lost(MessageRef { index, sub: 0 });
        let mut lost: BTreeMap<QueueId, u64> = BTreeMap::new();
        let mut gone = Vec::new();
        for (id, queue) in &mut self.queues {
            let indexes = queue.lose(is_lost);
            lost.insert(*id, indexes.len() as u64);
            gone.extend(indexes);
        }
        let streams: Vec<_> =
            self.streams_mut().map(|(id, stream)| (id, stream.lose(&is_lost_entry, &mut gone))).collect();
        for (id, messages) in streams {
            lost.insert(id, messages);
            self.update_deadline(id);
        }
        for (queue, index) in self.dead_letters.lose(is_lost) {
            *lost.entry(queue).or_default() += 1;
            gone.push(index);
        }
        self.release(&gone);
        lost.retain(|_, messages| *messages > 0);
        lost
    }
}
