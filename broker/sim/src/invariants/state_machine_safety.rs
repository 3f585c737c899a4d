//! Checks that all replicas have the same state after the same log index (Raft §5.4, state machine safety).

use std::collections::BTreeMap;

use holdfast_journal::RaftGroupKey;

use crate::Violation;
use crate::broker_process::Process;

/// Only every eighth index is checked, because a digest of a large state takes time.
const EVERY: u64 = 8;

/// Group, incarnation and index.
type EntryId = (u64, (u32, u64), u64);
/// A digest, and the member that computed it first.
type Seen = (u64, usize);

/// The digest of each group's machine after each checked index.
#[derive(Default)]
pub struct StateMachineSafety {
    digests: BTreeMap<EntryId, Seen>,
    /// By member and group, the last index that was checked.
    latest: BTreeMap<(usize, u64), u64>,
}

impl StateMachineSafety {
    pub fn digest_at(&self, key: RaftGroupKey, index: u64) -> Option<u64> {
        let place = (key.group, (key.incarnation.counter, key.incarnation.nonce), index);
        self.digests.get(&place).map(|(digest, _)| *digest)
    }

    /// Compares a member's machines with the digests that were recorded at the same indexes.
    ///
    /// # Errors
    /// When two machines differ at the same index.
    pub fn check(&mut self, member: usize, process: &Process) -> Result<(), Violation> {
        let Some(running) = &process.running else { return Ok(()) };
        for view in running.views() {
            let latest = self.latest.entry((member, view.group.0)).or_default();
            if *latest == view.applied {
                continue;
            }
            *latest = view.applied;
            if !view.applied.is_multiple_of(EVERY) {
                continue;
            }
            let Some(digest) = running.digest(view.group) else { continue };
            let key = (view.group.0, view.incarnation, view.applied);
            let (first, by) = *self.digests.entry(key).or_insert((digest, member));
            if first != digest {
                return Err(Violation(format!(
                    "group {} at index {} differs between m{by} and m{member}",
                    view.group.0, view.applied
                )));
            }
        }
        Ok(())
    }
}
