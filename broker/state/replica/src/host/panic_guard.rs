//! Catches a panic in a Raft replica, so that only that replica stops and the process continues.
//!
//! raft-rs panics if its state is inconsistent, or if its storage cannot read an entry.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind};

use holdfast_journal::{EntryReader, ReadError};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::{Machine, planted_bug};
use tracing::error;

use crate::group::Group;
use crate::host::Host;
use crate::host::context::Context;
use crate::host::lifecycle_states::Replica;
use crate::host_inputs_and_outputs::HostOutput;
use crate::repair::quarantine_too_new_data::QuarantineCause;

thread_local! {
    static GUARDED: Cell<bool> = const { Cell::new(false) };
    static DISK_ERROR: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Tells whether a panic on this thread would stop only one replica. A panic hook can then report this instead of the
/// end of the process.
#[must_use]
pub fn is_guarded() -> bool {
    GUARDED.get()
}

/// Notes that raft-rs is about to get this error, to which it responds with a panic.
pub(crate) fn note_disk_error(index: u64, error: &ReadError) {
    if is_guarded() {
        DISK_ERROR.set(Some(format!("entry {index} cannot be read from the disk: {error}")));
    }
}

/// For a panic hook: the failed read that has caused the panic on this thread. Such a panic is no bug.
#[must_use]
pub fn disk_error_of_panic() -> Option<String> {
    DISK_ERROR.with_borrow(Clone::clone)
}

/// A panic that was caught.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Panic {
    pub message: String,
}

/// Runs `call`, and returns the panic's message if it panics.
pub(crate) fn guarded<T>(call: impl FnOnce() -> T) -> Result<T, Panic> {
    let before = GUARDED.replace(true);
    let outcome = catch_unwind(AssertUnwindSafe(call));
    GUARDED.set(before);
    let disk_error = DISK_ERROR.take();
    outcome.map_err(|panic| {
        let text = disk_error.or_else(|| panic.downcast_ref::<String>().cloned());
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        Panic { message: text.unwrap_or_else(|| "a panic without a message".to_owned()) }
    })
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Runs `call` on a running group. If the call panics, this replica is repaired, restarted or quarantined. All
    /// others continue.
    pub(crate) fn guarded<T>(
        &mut self,
        id: RaftGroupId,
        call: impl FnOnce(&mut Group<M, R>, &mut Context<M::Effect>) -> T,
    ) -> Option<T> {
        let Some(Replica::Running(group)) = self.replicas.get_mut(&id) else { return None };
        let cx = &mut self.cx;
        cx.touch(id);
        group.log().reads_left.set(cx.reads_left);
        let outcome = guarded(|| {
            let result = call(group, cx);
            planted_bug!(CodePanics => cx.maybe_panic(group));
            group.set_election_timeout(cx);
            group.read_missed_entries(cx);
            if group.raw.has_ready() {
                cx.dirty.insert(id);
            }
            result
        });
        self.cx.reads_left = group.log().reads_left.get();
        let unreadable = group.log().take_unreadable();
        if let Some(outdated) = group.outdated.take() {
            self.quarantine(id, outdated);
            return outcome.ok();
        }
        match outcome {
            Ok(result) => {
                if !unreadable.is_empty() {
                    self.begin_online_repair(id, &unreadable, "an entry of the log cannot be read".to_owned(), false);
                }
                Some(result)
            }
            // raft-rs panics when it cannot read an entry that it needs. It has not handed out a Ready yet, and the
            // machine is unchanged. So the replica can continue with a new raft-rs node.
            Err(panic) if !unreadable.is_empty() && !group.applying => {
                self.begin_online_repair(id, &unreadable, panic.message, true);
                None
            }
            Err(panic) => {
                self.panicked(id, panic.message);
                None
            }
        }
    }

    /// Takes a replica out of service, and tells its peers, so that they do not wait for it as their leader.
    pub(crate) fn quarantine(&mut self, id: RaftGroupId, cause: impl Into<QuarantineCause>) {
        let Some(replica) = self.replicas.get(&id) else { return };
        let (key, cause) = (replica.key(), cause.into());
        let why = cause.why.clone();
        error!(group = %id, why, "quarantined");
        let generation = self.generation(id).flatten();
        self.resign(id);
        self.replicas.insert(id, Replica::Quarantined { key, generation, unfit: cause });
        self.cx.outbox.push_back(HostOutput::Quarantined { group: id, why });
    }

    pub(crate) fn forget(&mut self, id: RaftGroupId) {
        self.cx.touch(id);
        self.cx.active.remove(&id);
        self.cx.archived.keeping.remove(&id);
        self.start_repairs.remove(&id);
        self.resigned.remove(&id);
        self.cx.dirty.remove(&id);
        self.cx.campaigns.retain(|(_, _, group)| *group != id);
        self.cx.checkpoint_retries.retain(|(_, group)| *group != id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guarded_panic_returns_its_message() {
        assert!(!is_guarded());
        assert_eq!(guarded(|| u32::from(is_guarded())), Ok(1));
        assert_eq!(guarded(|| panic!("no {}", "sense")).map(|(): ()| 0), Err(Panic { message: "no sense".to_owned() }));
        assert!(!is_guarded());
    }
}
