//! Keeps this member's outgoing queue commands, such as publishes, in a separate numbered sequence for each destination
//! Raft group.
//!
//! There may be thousands of groups, so time limits are checked only for sequences that are not idle.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::RaftGroupId;

use crate::clients::commands::QueueSequence;

#[derive(Default)]
pub(crate) struct Sequences {
    all: BTreeMap<RaftGroupId, QueueSequence>,
    /// All sequences that are not idle, and perhaps some that have become idle lately.
    busy: BTreeSet<RaftGroupId>,
}

impl Sequences {
    pub(crate) fn get(&self, group: RaftGroupId) -> Option<&QueueSequence> {
        self.all.get(&group)
    }

    pub(crate) fn get_mut(&mut self, group: RaftGroupId) -> Option<&mut QueueSequence> {
        let sequence = self.all.get_mut(&group)?;
        self.busy.insert(group);
        Some(sequence)
    }

    pub(crate) fn entry(&mut self, group: RaftGroupId, new: impl FnOnce() -> QueueSequence) -> &mut QueueSequence {
        self.busy.insert(group);
        self.all.entry(group).or_insert_with(new)
    }

    pub(crate) fn contains(&self, group: RaftGroupId) -> bool {
        self.all.contains_key(&group)
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        self.all.keys().copied()
    }

    pub(crate) fn remove(&mut self, group: RaftGroupId) -> Option<QueueSequence> {
        self.busy.remove(&group);
        self.all.remove(&group)
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    pub(crate) fn busy_count(&self) -> usize {
        self.busy.len()
    }

    /// Treats a sequence as idle until it is used again.
    pub(crate) fn mark_idle(&mut self, group: RaftGroupId) {
        self.busy.remove(&group);
    }

    /// Visits all sequences, even idle ones. A sequence for which `visit` returns true is no longer idle.
    pub(crate) fn wake(&mut self, mut visit: impl FnMut(RaftGroupId, &mut QueueSequence) -> bool) {
        for (group, sequence) in &mut self.all {
            if visit(*group, sequence) {
                self.busy.insert(*group);
            }
        }
    }

    /// All sequences that are not idle, and perhaps some that are.
    pub(crate) fn busy(&self) -> impl Iterator<Item = (RaftGroupId, &QueueSequence)> {
        self.busy.iter().filter_map(|group| Some((*group, self.all.get(group)?)))
    }

    /// Visits the sequences of [`Sequences::busy`], and removes idle ones from that list.
    pub(crate) fn visit_busy(&mut self, mut visit: impl FnMut(RaftGroupId, &mut QueueSequence)) {
        let all = &mut self.all;
        self.busy.retain(|group| {
            let Some(sequence) = all.get_mut(group) else { return false };
            visit(*group, sequence);
            !sequence.try_idle()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_machines::ids::{BootId, MemberId, QueueId};
    use holdfast_machines::queue::QueueCommand;
    use holdfast_machines::time::Instant;

    fn visited(sequences: &mut Sequences) -> Vec<u64> {
        let mut seen = Vec::new();
        sequences.visit_busy(|group, _| seen.push(group.0));
        seen
    }

    #[test]
    fn idle_sequences_are_not_visited() {
        let mut sequences = Sequences::default();
        let now = Instant(1);
        for number in 1..=3 {
            let sequence = sequences.entry(RaftGroupId(number), QueueSequence::default);
            sequence.led_by(MemberId(1), 1);
            assert!(!sequence.begin_attach(false, now));
        }
        assert_eq!(visited(&mut sequences), [1, 2, 3], "all are new");
        assert_eq!(visited(&mut sequences), [] as [u64; 0], "all are at rest");
        let sequence = sequences.get_mut(RaftGroupId(2)).expect("a sequence");
        sequence.push(QueueCommand::Purge { queue: QueueId(9) }, 10, None);
        sequence.next_batch(BootId(1), now).expect("a batch");
        assert_eq!(visited(&mut sequences), [2]);
        assert_eq!(visited(&mut sequences), [2], "it waits for its confirm");
        sequences.get_mut(RaftGroupId(2)).expect("a sequence").confirmed(1, 1, now);
        assert_eq!(visited(&mut sequences), [2]);
        assert_eq!(visited(&mut sequences), [] as [u64; 0]);
        sequences.wake(|group, sequence| {
            if group == RaftGroupId(3) {
                sequence.detach();
            }
            group == RaftGroupId(3)
        });
        assert_eq!(visited(&mut sequences), [3], "it is to be attached again");
        assert_eq!(visited(&mut sequences), [3]);
    }
}
