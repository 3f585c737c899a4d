//! Runs the self-check of each replica's state machine, which verifies that its data structures agree with each other.
//!
//! The check is `check_invariants`.

use std::collections::BTreeMap;

use crate::Violation;
use crate::broker_process::Process;

/// A machine is checked after this many entries, because a check costs as much as a snapshot. With an odd number, a
/// regular pattern of entries cannot hide an error for ever.
const EVERY: u64 = 31;

/// By member and group, the last index that was checked.
#[derive(Default)]
pub struct StateConsistency(BTreeMap<(usize, u64), u64>);

impl StateConsistency {
    /// Checks replicas that have applied enough entries since the last check.
    ///
    /// # Errors
    /// The broken invariant, in words.
    pub fn check(&mut self, member: usize, process: &Process) -> Result<(), Violation> {
        let Some(running) = &process.running else { return Ok(()) };
        let Some(host) = running.member.host() else { return Ok(()) };
        for view in running.views() {
            let latest = self.0.entry((member, view.group.0)).or_default();
            if view.applied.abs_diff(*latest) < EVERY {
                continue;
            }
            *latest = view.applied;
            host.check_invariants(view.group).map_err(|broken| format!("m{member}: {broken}"))?;
        }
        Ok(())
    }
}
