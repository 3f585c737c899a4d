//! Records the changes of a queue after which its leader must look at messages again that it has passed.
//!
//! It is in no snapshot, and no effect depends on it.

use std::collections::VecDeque;

use crate::planted_bug;
use crate::queue::Bookmark;
use crate::queue::message_record::MessageRecord;
use crate::queue::state::Queue;

/// A cursor that has missed more returns than this starts from the head of its queue.
const MAX_RETURNS: usize = 512;

#[derive(Clone, Debug, Default)]
pub(in crate::queue) struct ChangeLog {
    /// Tells it from earlier logs of the queue. The changes between two logs are unknown.
    pub(super) number: u64,
    /// How many messages have returned, and the last ones of them.
    pub(super) returns: u64,
    returned: VecDeque<Bookmark>,
    /// How often groups have become free.
    pub(super) releases: u64,
    /// How many assignments were applied.
    pub(super) assignments: u64,
}

impl ChangeLog {
    pub(in crate::queue) fn add(&mut self, message: &MessageRecord) {
        planted_bug!(ReturnNotRescanned => return);
        if self.returned.len() == MAX_RETURNS {
            self.returned.pop_front();
        }
        self.returned.push_back(Bookmark { priority: message.priority, at: message.at });
        self.returns += 1;
    }

    /// The returns after the first `seen` ones, unless some are forgotten.
    pub(super) fn returns_after(&self, seen: u64) -> Option<impl ExactSizeIterator<Item = &Bookmark>> {
        let new = self.returns.checked_sub(seen)? as usize;
        Some(self.returned.range(self.returned.len().checked_sub(new)?..))
    }

    pub(in crate::queue) fn memory_bytes(&self) -> usize {
        self.returned.capacity() * size_of::<Bookmark>()
    }
}

impl Queue {
    /// A queue has a log exactly while it needs assignments. `logs` counts those of its machine.
    pub(super) fn update_change_log(&mut self, logs: &mut u64) {
        if !self.rules.as_ref().is_some_and(|rules| rules.needs_leader()) {
            self.ready.changes = None;
        } else if self.ready.changes.is_none() {
            *logs += 1;
            self.ready.changes = Some(Box::new(ChangeLog { number: *logs, ..ChangeLog::default() }));
        }
    }

    pub(super) fn log_released_groups(&mut self) {
        self.ready.changes.iter_mut().for_each(|log| log.releases += 1);
    }
}
