//! Measures how far this member's Raft replicas lag behind their leaders, for logging and status reports.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;

use crate::group::Group;
use crate::host::Host;

/// An append may overtake a few others, which does not count as being behind.
const MIN_ENTRIES: u64 = 16;

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// For each replica that is catching up, how many entries it has yet to receive. Visits only awake groups.
    pub fn entries_to_catch_up(&self) -> impl Iterator<Item = u64> + '_ {
        self.awake_groups().filter_map(|id| self.running(id)?.entries_to_catch_up())
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    fn entries_to_catch_up(&self) -> Option<u64> {
        match &self.incoming {
            Some(incoming) => Some(incoming.payloads_left()),
            None => self.leaders_commit.checked_sub(self.last()).filter(|entries| *entries >= MIN_ENTRIES),
        }
    }
}
