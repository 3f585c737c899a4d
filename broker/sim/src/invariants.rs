//! Checks the cluster's internal safety invariants, which must hold after every simulation step under any faults.
//!
//! The ledger checks the promises to clients.

mod clone_rejection;
mod election_safety;
mod garbage_collection;
mod leases;
mod metadata_visibility;
mod min_in_sync;
mod no_false_divergence;
mod payloads_present;
mod raft_durability;
mod replica_convergence;
mod replica_self_checks;
mod state_machine_safety;
mod stream_checksums;
mod unbounded_stream_warning;

pub use clone_rejection::accepts_no_clone;
pub use garbage_collection::space_is_bounded;
pub use metadata_visibility::changes_are_visible;
pub use payloads_present::voters_have_contents;
pub use replica_convergence::{converged, describe_unconverged, differences};
pub use stream_checksums::stream_checksums_match;
pub use unbounded_stream_warning::{STREAM_WARNING, has_not_warned};

use holdfast_journal::RaftGroupKey;

use crate::Violation;
use crate::broker_process::Process;

#[derive(Default)]
pub struct Invariants {
    one_leader: election_safety::ElectionSafety,
    committed: state_machine_safety::StateMachineSafety,
    /// Checked when a client reads a confirm.
    pub copies: min_in_sync::DurableCopies,
    /// Reads every frame on the links, and is checked after each round of a member.
    pub leases: leases::Leases,
    acknowledged: raft_durability::RaftDurability,
    sound: replica_self_checks::StateConsistency,
    /// The member whose disk is of another history than the others. Its replicas are not compared with theirs.
    pub of_other_history: Option<usize>,
}

impl Invariants {
    /// Checks all invariants for a member that did something.
    ///
    /// # Errors
    /// The broken invariant, in words.
    pub fn check(&mut self, member: usize, process: &Process) -> Result<(), Violation> {
        if self.of_other_history == Some(member) {
            return self.sound.check(member, process);
        }
        no_false_divergence::check(member, process)?;
        self.one_leader.check(member, process)?;
        self.sound.check(member, process)?;
        self.committed.check(member, process)
    }

    /// The digest that the replicas of a group had at an index, if it was recorded.
    #[must_use]
    pub fn digest_at(&self, key: RaftGroupKey, index: u64) -> Option<u64> {
        self.committed.digest_at(key, index)
    }

    /// Records what other members know of a member's disk, before its process ends.
    pub fn about_to_end(&mut self, member: usize, processes: &[Process]) {
        self.acknowledged.about_to_end(member, processes);
    }

    /// Checks a process that has started from its disk.
    ///
    /// # Errors
    /// When the disk lacks something that the member had acknowledged.
    pub fn started(&mut self, member: usize, process: &Process) -> Result<(), Violation> {
        self.acknowledged.started(member, process)
    }

    /// Forgets what is known of a member's disk, because the disk was damaged.
    pub fn forget(&mut self, member: usize) {
        self.acknowledged.forget(member);
    }

    #[must_use]
    pub fn leaderships(&self) -> usize {
        self.one_leader.count()
    }
}
