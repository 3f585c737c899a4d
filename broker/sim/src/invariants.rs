//! What must hold after every step, whatever faults there are. The ledger checks the promises to clients.

mod acknowledged;
mod committed;
mod contents;
mod converged;
mod copies;
mod leases;
mod one_history;
mod one_leader;
mod one_process;
mod sound;
mod space;
mod sums;
mod visible;
mod warned;

pub use contents::voters_have_contents;
pub use converged::{apart, converged, differences};
pub use one_process::believes_no_copy;
pub use space::space_is_bounded;
pub use sums::streams_have_their_sums;
pub use visible::changes_are_visible;
pub use warned::{STREAM_WARNING, has_not_warned};

use holdfast_journal::GroupKey;

use crate::Violation;
use crate::process::Process;

#[derive(Default)]
pub struct Invariants {
    one_leader: one_leader::OneLeader,
    committed: committed::Committed,
    /// Checked when a client reads a confirm.
    pub copies: copies::OnDisks,
    /// Reads every frame on the links, and is checked after each round of a member.
    pub leases: leases::Leases,
    acknowledged: acknowledged::Acknowledged,
    sound: sound::Sound,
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
        one_history::check(member, process)?;
        self.one_leader.check(member, process)?;
        self.sound.check(member, process)?;
        self.committed.check(member, process)
    }

    /// The digest that the replicas of a group had at an index, if it was recorded.
    #[must_use]
    pub fn digest_at(&self, key: GroupKey, index: u64) -> Option<u64> {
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
