//! Checks that a Raft group has at most one leader in a term (Raft §5.2, election safety).

use std::collections::BTreeMap;

use crate::Violation;
use crate::broker_process::{Process, RaftGroupView};

#[derive(Default)]
pub struct ElectionSafety {
    seen: BTreeMap<(u64, (u32, u64), u64), usize>,
    /// By member and group, the last leadership that was checked.
    latest: BTreeMap<(usize, u64), RaftGroupView>,
}

impl ElectionSafety {
    /// Records which groups a member leads now.
    ///
    /// # Errors
    /// When another member led the same group in the same term.
    pub fn check(&mut self, member: usize, process: &Process) -> Result<(), Violation> {
        let Some(running) = &process.running else { return Ok(()) };
        for view in running.views().filter(|view| view.leading) {
            let view = RaftGroupView { applied: 0, ..view };
            if self.latest.get(&(member, view.group.0)) == Some(&view) {
                continue;
            }
            self.latest.insert((member, view.group.0), view);
            let key = (view.group.0, view.incarnation, view.term);
            let first = *self.seen.entry(key).or_insert(member);
            if first != member {
                return Err(Violation(format!(
                    "group {} had two leaders in term {}: m{first} and m{member}",
                    view.group.0, view.term
                )));
            }
        }
        Ok(())
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.seen.len()
    }
}
