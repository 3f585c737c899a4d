//! The state of one Kafka consumer group. All its consumers use the same rebalance protocol at a time: the classic one
//! or that of KIP-848.

use super::CoordinatorContext;
use super::classic_protocol::Classic;
use super::consumer_protocol::Consumers;
use super::memory_budget::Charge;
use super::offset_table::Offsets;
use crate::Code;
use crate::codec::structures;

structures! {
    Group {
        classic: Classic,
        consumers: Consumers,
        /// The protocol of its present or last members.
        has_consumer_protocol: bool,
        /// When its members last changed, by the wall clock; 0 if it never had any.
        changed_ms: u64;
        unwritten
        /// Each has its own record, so that a commit does not store the whole group again.
        offsets: Offsets,
        /// Who is charged for it. Unless it is empty, it follows the group in its record.
        user: String,
        charge: Charge,
        /// An administrator has freed it. The sweep deletes it, unless a client uses it first.
        is_doomed: bool,
    }

    /// By the topic's name, as requests about offsets have it.
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    Partition { topic: String, index: i32 }

    Offset {
        /// The partition's stream. The offset does not count for a new topic of the same name. It must stay the
        /// first field: `QueueCommand::RestoreOffsets` reads it.
        stream: u64,
        /// That of the next record to read. As in Kafka, it is not checked against the log.
        offset: i64,
        /// The client's own note, which it gets back with the offset.
        metadata: String,
        /// By the wall clock, so that it means the same to the next coordinator.
        committed_ms: u64;
        unwritten
        /// See [`super::Guards`].
        connection: u64,
    }
}

impl Group {
    /// About what a group takes without members and offsets.
    pub(super) const BYTES: usize = 2 << 10;

    pub(super) fn members(&self) -> usize {
        self.classic.members.len() + self.consumers.members.len()
    }

    pub(super) fn member_bytes(&self) -> usize {
        self.classic.bytes() + self.consumers.bytes()
    }

    pub(super) fn stored_bytes(&self) -> usize {
        Self::BYTES + self.offsets.bytes()
    }

    pub(super) fn remove_members(&mut self, now_ms: u64) {
        self.classic.expected.clear();
        self.classic.remove(&|_, _| true, now_ms);
        self.consumers.needs_targets |= !std::mem::take(&mut self.consumers.members).is_empty();
    }

    /// Applies the time limits. Returns true if the group's record must be stored.
    pub(super) fn advance(&mut self, around: &CoordinatorContext<'_>) -> bool {
        self.classic.advance(around.now_ms);
        self.consumers.advance(around);
        if self.members() > 0 {
            self.has_consumer_protocol = self.classic.members.is_empty();
        }
        // `|` and not `||`: both flags must be cleared.
        let has_changed =
            std::mem::take(&mut self.classic.has_changed) | std::mem::take(&mut self.consumers.has_changed);
        if has_changed {
            self.changed_ms = around.wall_ms.max(1);
        }
        has_changed
    }

    /// Administrators remove members of both protocols with LeaveGroup.
    pub(super) fn leave(&mut self, member: &str, instance: Option<&String>, now_ms: u64) -> Result<(), Code> {
        match self.consumers.members.is_empty() {
            true => self.classic.leave(member, instance, now_ms),
            false => self.consumers.remove(member, instance),
        }
    }
}
