//! Checks the invariants of a Raft replica's state, for simulators and tests.
//!
//! The checks run between two calls to the replica. The crate's documentation lists all invariants. Those about sent
//! messages cannot be checked here, since they do not show in the state.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::invariant::Inconsistency;

use crate::group::Group;
use crate::host::Host;
use crate::host::lifecycle_states::Replica;

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Checks the group's replica here, and its machine. Skips a replica that takes no part.
    ///
    /// # Errors
    /// Describes the first invariant that is violated.
    pub fn check_invariants(&self, group: RaftGroupId) -> Result<(), Inconsistency> {
        let Some(Replica::Running(running)) = self.replicas.get(&group) else {
            return match self.cx.active.contains(&group) {
                true => Err(Inconsistency::Bookkeeping(format!(
                    "the clock of group {group} runs, and its replica does not"
                ))),
                false => Ok(()),
            };
        };
        if running.id != group || running.quiesced == self.cx.active.contains(&group) {
            return Err(Inconsistency::Bookkeeping(format!("group {group} is awake and quiesced, or neither")));
        }
        let broken = |found| Inconsistency::Group { id: group, found };
        running.check_indexes().map_err(broken)?;
        running.machine.check_invariants().map_err(|in_machine| broken(in_machine.to_string()))
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    fn check_indexes(&self) -> Result<(), String> {
        let log = self.log();
        let ascending = [
            ("the journal's log begins after", log.compacted()),
            ("the log in memory begins after", log.prefix().index),
            ("applied", self.applied),
            ("committed", self.commit()),
            ("last", self.last()),
        ];
        if !ascending.is_sorted_by_key(|(_, index)| *index) {
            return Err(format!("indexes do not ascend: {ascending:?}"));
        }
        match self.checkpoint <= self.applied && self.durable_vote.0 <= self.term() {
            true => Ok(()),
            false => Err(format!(
                "its checkpoint {} is above what is applied, {}; or its durable vote {:?} above its term {}",
                self.checkpoint,
                self.applied,
                self.durable_vote,
                self.term()
            )),
        }
    }
}
