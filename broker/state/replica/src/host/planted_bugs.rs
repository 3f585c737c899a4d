//! Injects panics into Raft replicas, so that the simulator can test that the replicas recover.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;

use crate::group::Group;
use crate::host::context::{Context, mix};

impl<E> Context<E> {
    /// Panics at random, once for each replica, while an entry is applied or after a call.
    pub fn maybe_panic<M: Machine, R: EntryReader>(&self, group: &Group<M, R>) {
        let is_possible = group.id != RaftGroupId::META && !group.installing && group.install.is_none();
        if is_possible && !self.rebuilt.contains(&group.key) {
            let draw = mix(&[self.seed, group.key.group, group.applied, self.now.0]);
            assert!(!draw.is_multiple_of(200), "planted");
        }
    }
}
