//! Lets a member divide its Raft groups into sets, called *hosts*, that run in parallel.
//!
//! The hosts share memory, the disk and one write-ahead log (the journal), including its batch numbers and maintenance
//! reports.
//!
//! Each [`Host`] has its own groups and its own batches. The only mutable state that hosts share is
//! [`crate::DiskReservations`]. The caller that owns the hosts assigns each group to one of them for as long as they
//! run. It also tells every host which members are suspected, and carries out the outputs.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_journal::{BatchId, EntryReader, MaintenanceReport, Op};
use holdfast_machines::Machine;
use holdfast_machines::ids::MemberId;
use holdfast_machines::time::Instant;

use crate::elections::large_entry_allowance::LargeEntryAllowance;
use crate::host::Host;
use crate::host::lifecycle_states::Replica;

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Sets the number of the first batch, so that batches of several hosts can be told apart. Must be called before
    /// anything is written.
    #[must_use]
    pub fn numbered_from(mut self, first: BatchId) -> Self {
        self.cx.writes.number_from(first);
        self
    }

    /// Estimates the work of the next [`Host::poll`]: the number of groups that may have a Ready to process.
    pub fn groups_to_poll(&self) -> usize {
        self.cx.dirty.len()
    }

    /// Counts the groups that get ticks.
    pub fn awake_count(&self) -> usize {
        self.cx.active.len()
    }

    /// Counts how often a quiesced replica of a queue was woken.
    pub fn woken_count(&self) -> u64 {
        self.cx.woken
    }

    /// Sets how long the oldest batch of any host of the member has been at the journal. All hosts share one disk, so
    /// all hand their leaderships over when the disk stalls.
    pub fn set_disk_age(&mut self, age: Duration) {
        self.cx.disk_age = age;
    }

    /// Returns when this member last handed a group over because its followers got entries too late; `None` if this
    /// never happened. The same links are slow for all groups that this member leads.
    pub fn left_slow_links(&self) -> Option<Instant> {
        self.cx.left_slow_links
    }

    /// Called when any host of the member writes a very large entry.
    pub fn allow_for_large_entry(&mut self, allowance: LargeEntryAllowance) {
        self.cx.large_entry.extend(allowance, self.cx.now);
    }

    /// Sets the other members whose disks have stalled. They get no leadership.
    pub fn set_stalled(&mut self, members: BTreeSet<MemberId>) {
        self.cx.stalled = members;
    }

    /// Sets the members that are much slower than their peers. They are the last choice of a hand-over.
    pub fn set_slow(&mut self, members: BTreeSet<MemberId>) {
        self.cx.slow = members;
    }

    /// Returns the bytes of durable payloads that are kept in memory.
    pub fn cached_bytes(&self) -> usize {
        self.cx.cache.bytes()
    }

    /// Sets the memory budget for durable payloads. It takes effect at the next write.
    pub fn set_cache_budget(&mut self, bytes: usize) {
        self.cx.cache.set_budget(bytes);
    }

    /// Tells whether snapshots are being sent, or wait for the rate limit.
    pub fn is_copying(&self) -> bool {
        self.cx.snapshot_rate_limiter.is_used()
    }

    /// The rate limit for snapshots.
    pub fn set_copy_rate(&mut self, bytes_per_second: u64) {
        self.cx.snapshot_rate_limiter.set_rate(bytes_per_second);
    }

    /// Handles the reports of [`holdfast_journal::Journal::maintenance_report`]. Ignores reports about groups or incarnations that
    /// are not here.
    pub fn handle_maintenance(&mut self, maintenance: &MaintenanceReport, now: Instant) {
        self.take_maintenance(maintenance, now);
        self.acknowledge_moves(maintenance, now);
    }

    /// Tells the journal that the new places of bodies are known. Must be called only after *every* host of the member
    /// has handled the report.
    pub fn acknowledge_moves(&mut self, maintenance: &MaintenanceReport, now: Instant) {
        if let Some(moves) = &maintenance.moves {
            self.cx.writes.push_lazily(Op::MovesTaken { id: moves.id }, now);
        }
    }

    pub fn leaderships(&self) -> usize {
        self.replicas.values().filter(|replica| matches!(replica, Replica::Running(group) if group.is_leader())).count()
    }
}
