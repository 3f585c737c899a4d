//! Compacts the Raft logs of queues with little or no traffic.
//!
//! Such a queue may never write enough to trigger a regular compaction, and would otherwise keep megabytes of consumed
//! messages.

use std::ops::Bound::{Excluded, Unbounded};

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Instant;

use crate::group::Group;
use crate::host::Host;
use crate::host::context::Context;

const GROUPS_PER_TICK: usize = 16;
/// A shorter log is left alone.
const MIN_BYTES: u64 = 16 << 10;

/// A turn through all groups but the metadata.
pub(crate) struct Trimming {
    begins: Instant,
    /// The group that was visited last.
    cursor: RaftGroupId,
}

impl Trimming {
    pub fn beginning(begins: Instant) -> Self {
        Self { begins, cursor: RaftGroupId::META }
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    pub(crate) fn trim_logs(&mut self) {
        if self.cx.now < self.trimming.begins {
            return;
        }
        for _ in 0..GROUPS_PER_TICK {
            let Some((&id, _)) = self.replicas.range((Excluded(self.trimming.cursor), Unbounded)).next() else {
                self.trimming = Trimming::beginning(self.cx.now + self.cx.config.trim_interval);
                return;
            };
            self.trimming.cursor = id;
            if self.running(id).is_some_and(|group| group.is_worth_trimming(&self.cx)) {
                self.guarded(id, |group, cx| group.trim(cx));
            }
        }
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Not while a replica is down, or a member that restarts would need a Raft snapshot of every queue.
    fn is_worth_trimming(&self, cx: &Context<M::Effect>) -> bool {
        self.log().bytes() >= MIN_BYTES
            && !self.machine.is_stream()
            && cx.suspected.iter().all(|member| self.replica_on(*member).is_none())
    }

    fn trim(&mut self, cx: &mut Context<M::Effect>) {
        self.regular_checkpoint = None;
        self.checkpoint_wanted |= self.tail.pays_for(self.checkpoint_size);
        self.maybe_checkpoint(cx);
        self.maybe_compact(cx);
    }
}
