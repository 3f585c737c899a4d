//! Lets acknowledgements share the next write.
//!
//! At everyday load, each message would take two entries and two syncs on each member: one for its publish, and one for
//! its acknowledgement. While a group has no ready message, no delivery depends on an acknowledgement. An entry with
//! nothing else then waits until this member proposes another one, or for [`ACKS_WAIT`].

use std::collections::BTreeSet;

use holdfast_queue::ids::GroupId;
use holdfast_queue::queue::{Outcome, QueueCommand};
use holdfast_queue::time::{Duration, Instant};

/// A synchronous reply waits for the acknowledgements before it, and may so be late by this much.
const ACKS_WAIT: Duration = Duration::from_millis(2);

/// The groups whose next entry waits.
#[derive(Default)]
pub(super) struct WaitingAcks {
    groups: BTreeSet<GroupId>,
    until: Option<Instant>,
}

impl WaitingAcks {
    pub(super) fn add(&mut self, group: GroupId, now: Instant) {
        self.groups.insert(group);
        self.until.get_or_insert(now + ACKS_WAIT);
    }

    pub(super) fn contains(&self, group: GroupId) -> bool {
        self.groups.contains(&group)
    }

    pub(super) fn until(&self) -> Option<Instant> {
        self.until
    }

    pub(super) fn take(&mut self) -> BTreeSet<GroupId> {
        std::mem::take(self).groups
    }
}

pub(super) fn is_ack(command: &QueueCommand) -> bool {
    matches!(command, QueueCommand::Settle { outcome: Outcome::Ack, .. })
}
