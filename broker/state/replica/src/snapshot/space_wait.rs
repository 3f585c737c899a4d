//! Pauses an incoming Raft snapshot while disk space is being freed for it.
//!
//! A snapshot can arrive faster than garbage collection frees the space of the bodies that it replaces. Without a pause,
//! it would raise the disk alarm, and then be discarded. The sender pauses too, since it gets no response.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::time::{Duration, Instant};
use tracing::warn;

use crate::group::Group;
use crate::host::context::Context;

/// A pause is logged once no space has been freed for this long.
const LOG_AFTER: Duration = Duration::from_secs(5);

/// The most free space that was seen during a pause, and when.
#[derive(Clone, Copy)]
pub(crate) struct SpaceWait {
    free_bytes: u64,
    since: Instant,
    is_logged: bool,
}

impl SpaceWait {
    pub fn new(free_bytes: u64, now: Instant) -> Self {
        Self { free_bytes, since: now, is_logged: false }
    }

    /// How long the free space has not grown.
    pub fn stagnation(&mut self, free_bytes: u64, now: Instant) -> Duration {
        if free_bytes > self.free_bytes {
            *self = Self::new(free_bytes, now);
        }
        now.since(self.since)
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Tells whether the next `bytes` of payloads must wait. If no space is freed, the pause ends before the sender
    /// gives up. The snapshot then takes what the disk has.
    pub fn must_wait_for_space(&mut self, bytes: u64, cx: &Context<M::Effect>) -> bool {
        let (Some(incoming), budget) = (&mut self.incoming, &cx.disk_budget) else { return false };
        let lacks_space = match budget.is_low() {
            // A pause prolongs the alarm, unless space is about to be freed.
            true => self.freed_for.is_some() && !budget.allows_more(incoming.bytes, bytes),
            false => !budget.has_headroom(bytes) && !budget.is_small(incoming.bytes + bytes),
        };
        if !lacks_space && !incoming.freeing.is_under_way() {
            incoming.space_wait = None;
            return false;
        }
        let wait = incoming.space_wait.get_or_insert(SpaceWait::new(budget.free_bytes(), cx.now));
        let stagnation = wait.stagnation(budget.free_bytes(), cx.now);
        if stagnation >= LOG_AFTER && !std::mem::replace(&mut wait.is_logged, true) {
            warn!(group = %self.id, "a raft snapshot is waiting for disk space; if this repeats, make the volume larger");
        }
        stagnation < cx.config.snapshot_give_up / 2
    }
}
