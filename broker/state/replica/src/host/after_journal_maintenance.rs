//! Updates Raft replicas after the background maintenance of their shared write-ahead log (the journal), such as
//! garbage collection.
//!
//! The journal reports moved message bodies, logs that keep old segments, stored or lost checkpoints, and payloads that
//! the disk lost.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_journal::{CheckpointStored, EntryReader, Location, MaintenanceReport, MovedBody, RaftGroupKey};
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Instant;

use crate::group::Group;
use crate::host::Host;
use crate::host::context::Context;
use crate::host::lifecycle_states::Replica;
use crate::log::body_locations::move_body;

/// A value for `Group::pinning` above every limit. The log is then compacted even if followers still need it.
pub(crate) const PINNED_BEYOND_MEASURE: u32 = 1 << 16;

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// As [`Host::handle_maintenance`], without an answer to the journal.
    pub fn take_maintenance(&mut self, maintenance: &MaintenanceReport, now: Instant) {
        self.set_time(now);
        if let Some(space) = maintenance.space {
            self.cx.disk_budget.set_space(space);
            self.resume_takeovers_with_space();
        }
        if let Some(moves) = &maintenance.moves {
            for moved in &moves.bodies {
                if let Some(Replica::Running(group)) = self.replicas.get_mut(&RaftGroupId(moved.key.group))
                    && group.key == moved.key
                {
                    group.body_moved(moved);
                } else if let Some(Replica::StartRepair(repair)) = self.replicas.get_mut(&RaftGroupId(moved.key.group))
                    && repair.key() == moved.key
                {
                    repair.body_moved(moved);
                } else if let Some(Replica::RunningRepair(repair)) =
                    self.replicas.get_mut(&RaftGroupId(moved.key.group))
                    && repair.group.key == moved.key
                {
                    repair.group.body_moved(moved);
                } else if let Some(Replica::Succeeding(takeover)) = self.replicas.get_mut(&RaftGroupId(moved.key.group))
                {
                    if takeover.incarnation.key == moved.key {
                        move_body(&mut takeover.bodies, moved.index, moved.from, moved.to);
                    } else if takeover.group.key == moved.key {
                        takeover.group.body_moved(moved);
                    }
                } else if let Some(retired) = self.retired.get_mut(&RaftGroupId(moved.key.group))
                    && retired.group.key == moved.key
                {
                    retired.group.body_moved(moved);
                }
            }
        }
        for key in maintenance.pinning.iter().filter(|key| self.is_here(**key)).copied().collect::<Vec<_>>() {
            self.guarded(RaftGroupId(key.group), |group, cx| group.compact_by_force(cx));
        }
        for stored in &maintenance.checkpoints {
            if let Some(Replica::RunningRepair(repair)) = self.replicas.get_mut(&RaftGroupId(stored.key.group))
                && repair.group.key == stored.key
            {
                repair.checkpoint_stored(stored.id, stored.stored);
            }
        }
        for stored in maintenance.checkpoints.iter().filter(|one| self.is_here(one.key)).copied().collect::<Vec<_>>() {
            let CheckpointStored { key, id, stored } = stored;
            self.guarded(RaftGroupId(key.group), |group, cx| group.checkpoint_stored(id, stored, cx));
        }
        for (key, checkpoint) in &maintenance.read_back {
            self.read_back(*key, checkpoint.clone());
        }
        for key in maintenance.lost_checkpoints.iter().filter(|key| self.is_here(**key)).copied().collect::<Vec<_>>() {
            self.guarded(RaftGroupId(key.group), |group, cx| group.renew_checkpoint(cx));
        }
        let mut damaged: BTreeMap<RaftGroupKey, (BTreeSet<u64>, &str)> = BTreeMap::new();
        for damage in &maintenance.damaged {
            damaged.entry(damage.key).or_insert((BTreeSet::new(), &damage.why)).0.insert(damage.index);
        }
        for (key, (indexes, why)) in damaged {
            let id = RaftGroupId(key.group);
            if self.key(id) == Some(key) {
                self.begin_online_repair(id, &indexes, why.to_owned(), false);
            }
        }
    }

    /// Until `until`, takes no checkpoint, compacts no log and reports no payload as dead. A backup is about to hold
    /// the journal's files. A time in the past ends this state immediately.
    pub fn keep_history(&mut self, until: Instant, now: Instant) {
        self.set_time(now);
        self.cx.history_until = Some(until);
        self.end_history();
    }

    /// Once the time of [`Host::keep_history`] is over, does the work that the groups have put off. Quiesced groups get
    /// no tick that would do it.
    pub(crate) fn end_history(&mut self) {
        if self.cx.keeps_history() || self.cx.history_until.take().is_none() {
            return;
        }
        for id in self.running_groups() {
            self.guarded(id, |group, cx| group.maybe_compact(cx));
            // The next poll takes checkpoints, and reports dead payloads.
            self.cx.dirty.insert(id);
        }
    }

    /// Retries checkpoints that found no space on the disk, once they are due.
    pub(crate) fn retry_checkpoints(&mut self) {
        while let Some(first @ (due, id)) = self.cx.checkpoint_retries.first().copied()
            && due <= self.cx.now
        {
            self.cx.checkpoint_retries.remove(&first);
            self.guarded(id, |group, cx| group.maybe_checkpoint(cx));
        }
    }

    fn is_here(&self, key: RaftGroupKey) -> bool {
        self.running(RaftGroupId(key.group)).is_some_and(|group| group.key == key)
    }

    /// Called when the payload at `index` cannot be read, although this replica needs it. The replica takes no part
    /// until its peers have sent the payload again. If it led the group, another member takes over.
    pub fn payload_lost(&mut self, group: RaftGroupId, index: u64, why: &str) {
        self.begin_online_repair(group, &BTreeSet::from([index]), why.to_owned(), false);
    }

    /// As [`Host::payload_lost`]. The caller knows that nothing can be read at `location`.
    pub fn payload_lost_at(&mut self, group: RaftGroupId, index: u64, location: Location, why: &str) {
        if let Some(Replica::Running(group)) = self.replicas.get_mut(&group) {
            group.log_mut().lost_at(location);
        }
        self.payload_lost(group, index, why);
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    fn body_moved(&mut self, moved: &MovedBody) {
        self.log_mut().body_moved(moved.index, moved.from, moved.to);
        let staged = self.incoming.iter_mut().map(|incoming| &mut incoming.bodies);
        for bodies in staged.chain(self.install.iter_mut().map(|install| &mut install.bodies)) {
            move_body(bodies, moved.index, moved.from, moved.to);
        }
    }

    /// Called when the disk has lost the last checkpoint, which a start would need. The state is still in memory.
    fn renew_checkpoint(&mut self, cx: &mut Context<M::Effect>) {
        (self.checkpoint_lost, self.checkpoint_wanted) = (true, true);
        self.maybe_checkpoint(cx);
    }

    /// Takes a checkpoint and compacts the log up to it, even if followers still need the log.
    pub fn checkpoint_and_compact(&mut self, cx: &mut Context<M::Effect>) {
        self.pinning = PINNED_BEYOND_MEASURE;
        self.compact_by_force(cx);
    }

    /// Takes a checkpoint and compacts the log, because the log keeps segments of the journal that hold little else. At
    /// the first report, entries that live followers need are kept. If the journal reports the log again, they are
    /// dropped, and the followers get a Raft snapshot.
    fn compact_by_force(&mut self, cx: &mut Context<M::Effect>) {
        self.pinning += 1;
        self.checkpoint_wanted |= self.applied > self.checkpoint;
        self.maybe_checkpoint(cx);
        self.maybe_compact(cx);
    }
}
