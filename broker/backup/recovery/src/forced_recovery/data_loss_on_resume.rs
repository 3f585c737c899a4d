//! Checks whether resuming an interrupted forced recovery would lose messages that were confirmed to publishers since
//! the interruption.
//!
//! An interrupted recovery is finished with the inventories with which it was begun, so that all its parts belong to
//! one plan. Members on which it was not carried out yet may have been started. They may have formed a majority of the
//! old incarnation, and confirmed messages that the plan does not have. The plan must name this loss, and a person must
//! approve it.

use std::collections::{BTreeMap, BTreeSet};

use super::disk_inventory::{CopyInventory, DiskInventory, Replica};
use super::plan::{GroupPlan, Plan, Role, copies_of};
use super::replica_selection::{intact_replicas, intersects_every_quorum};
use holdfast_manifests::forced_recovery_types::{GroupIncarnation, Outcome, QueueInventory};

/// The end of a copy. Incarnations are compared first, because a later one continues an earlier one.
fn end_of(copy: &CopyInventory) -> (GroupIncarnation, u64, u64) {
    (copy.incarnation, copy.last_term, copy.last_index)
}

/// Tells whether the disk has already joined `epoch`. If it is then found in an earlier epoch, its contents were rolled
/// back. It must not continue, because other members have relied on its acknowledgements.
pub fn has_rejoined(uuid: &str, epoch: u64, found: &[&DiskInventory]) -> bool {
    let mut there = found.iter().filter(|now| now.epoch == epoch);
    there.any(|now| now.uuid == uuid || now.metadata.as_ref().is_some_and(|metadata| metadata.has_rejoined(uuid)))
}

impl Plan {
    /// Adds the losses that this interrupted plan would now cause if it were finished. `made_from` are the inventories
    /// from which the plan was made, and `found` are the present ones. Returns true if there are such losses.
    pub fn reassess(&mut self, made_from: &[DiskInventory], found: &[&DiskInventory]) -> bool {
        self.leave_old_copies_out(found);
        let incarnation = self.metadata().incarnation;
        let is_old_copy = |uuid: &str| self.disks.iter().any(|disk| disk.uuid == uuid && disk.role == Role::Stale);
        let waits = |it: &&&DiskInventory| {
            it.cluster_id == self.cluster_id
                && (it.epoch, it.incarnation) == (self.epoch, incarnation)
                && !is_old_copy(&it.uuid)
        };
        let waiting: Vec<&DiskInventory> = found.iter().filter(waits).copied().collect();
        if !waiting.iter().any(|inventory| self.parts().any(|part| part == inventory.uuid)) {
            return false;
        }
        let is_done = |uuid: &str| found.iter().any(|now| now.uuid == uuid && now.epoch > self.epoch);
        let done = made_from.iter().filter(|inventory| is_done(&inventory.uuid)).collect();
        let since = Since { made_from, done, waiting };
        let mut loses_more = false;
        for group in self.groups.iter_mut().filter(|group| group.outcome != Outcome::Deleted) {
            match since.own_copy(group) {
                Some(own) => loses_more |= group.account_for_damage(own),
                None if !since.is_waiting(group.source) => {}
                None if since.is_deleted(group.group) => {
                    group.outcome = Outcome::Deleted;
                    continue;
                }
                // The group was moved away from its planned source.
                None => loses_more |= group.account_for_damage(&CopyInventory::default()),
            }
            if let Some((by, index)) = since.overtaken(group) {
                group.outcome = Outcome::Overtaken { by, index };
                loses_more = true;
            }
        }
        let known: BTreeSet<u64> = self.groups.iter().map(|group| group.group).collect();
        for group in since.newer_groups(&known, self.metadata().source) {
            self.last_group = self.last_group.max(group.group);
            self.last_queue = group.queues.iter().map(|queue| queue.id).fold(self.last_queue, u64::max);
            self.groups.push(group);
            loses_more = true;
        }
        loses_more
    }

    /// Returns a member whose disk is missing although a group of this unfinished plan continues from it. The member
    /// does not count if a disk of the new epoch has a copy of the group.
    pub fn missing_source(&self, found: &[&DiskInventory]) -> Option<u64> {
        let there: Vec<&&DiskInventory> = found.iter().filter(|now| now.epoch == self.next_epoch()).collect();
        let is_here = |member: u64| {
            let mut disks = self.disks.iter().filter(|disk| disk.role == Role::GoesOn && disk.member == member);
            disks.any(|disk| found.iter().any(|now| now.uuid == disk.uuid))
        };
        let is_copy = |copy: &CopyInventory, group: &GroupPlan| copy.group == group.group && copy.last_index > 0;
        let has_spread = |group: &GroupPlan| there.iter().any(|now| now.copies.iter().any(|copy| is_copy(copy, group)));
        // The copy is not needed if the group was deleted in the new epoch, or has started again empty.
        let is_over = |group: &GroupPlan| {
            let mut placed = there.iter().filter_map(|now| Some(now.metadata.as_ref()?.groups.get(&group.group)));
            placed.any(|placed| placed.is_none_or(|placed| placed.incarnation.counter > group.next_counter))
        };
        let counts = |group: &&GroupPlan| group.position.is_some() && group.outcome != Outcome::Deleted;
        let mut groups = self.groups.iter().filter(counts);
        let gone = groups.find(|group| !is_here(group.source) && !has_spread(group) && !is_over(group));
        gone.map(|group| group.source)
    }

    fn leave_old_copies_out(&mut self, found: &[&DiskInventory]) {
        let (epoch, next) = (self.epoch, self.next_epoch());
        for disk in self.disks.iter_mut().filter(|disk| disk.role == Role::GoesOn) {
            let is_behind = found.iter().any(|now| now.uuid == disk.uuid && now.epoch <= epoch);
            if is_behind && has_rejoined(&disk.uuid, next, found) {
                disk.role = Role::Stale;
            }
        }
    }
}

struct Since<'a> {
    made_from: &'a [DiskInventory],
    /// For disks to which the plan is already applied: the inventories from which it was made.
    done: Vec<&'a DiskInventory>,
    /// For the other disks: their present inventories.
    waiting: Vec<&'a DiskInventory>,
}

impl<'a> Since<'a> {
    fn copies(&self) -> impl Iterator<Item = (&'a DiskInventory, &'a CopyInventory)> {
        self.waiting.iter().flat_map(|inventory| inventory.copies.iter().map(|copy| (*inventory, copy)))
    }

    /// The copy that the group continues from, if the plan is not applied to its disk yet. Nothing in this copy is
    /// lost.
    fn own_copy(&self, group: &GroupPlan) -> Option<&'a CopyInventory> {
        let is_it = |(inventory, copy): &(&DiskInventory, &CopyInventory)| {
            inventory.member == group.source && (copy.group, copy.incarnation) == (group.group, group.incarnation)
        };
        self.copies().find(is_it).map(|(_, copy)| copy)
    }

    fn is_waiting(&self, member: u64) -> bool {
        self.waiting.iter().any(|inventory| inventory.member == member)
    }

    /// Tells whether the group was deleted, according to a disk to which the plan is not applied yet.
    fn is_deleted(&self, group: u64) -> bool {
        let mut metadata = self.waiting.iter().filter_map(|inventory| inventory.metadata.as_ref());
        metadata.any(|it| it.last_group >= group && !it.groups.contains_key(&group))
    }

    /// Finds the copy that reaches furthest after the end of the planned one, if messages may be lost. Returns its
    /// member, and the highest index that it shows.
    fn overtaken(&self, group: &GroupPlan) -> Option<(u64, u64)> {
        let of_group = || self.copies().filter(|(_, copy)| copy.group == group.group);
        let planned = group.position.map_or((group.incarnation, 0, 0), |at| (group.incarnation, at.term, at.index));
        let goes_on_from = self.own_copy(group).map_or(planned, |own| end_of(own).max(planned));
        // These replicas have acknowledged nothing since the inventories from which the plan was made.
        let done: BTreeSet<Replica> = intact_replicas(&copies_of(&self.done, group.group, group.incarnation));
        let is_beyond = |(inventory, copy): &(&DiskInventory, &CopyInventory)| {
            let counts = copy.incarnation == group.incarnation || copy.incarnation.counter > group.incarnation.counter;
            let is_confirmed = copy.commit > goes_on_from.2;
            let may_be = end_of(copy) > goes_on_from && !intersects_every_quorum(&copy.memberships, &done);
            counts && (is_confirmed || may_be) && self.has_gone_on(inventory, copy)
        };
        let furthest = of_group().filter(is_beyond).max_by_key(|(_, copy)| (end_of(copy), copy.commit));
        furthest.map(|(inventory, copy)| (inventory.member, copy.last_index.max(copy.commit)))
    }

    /// Tells whether the copy has changed since the plan was made. The plan already accounts for its earlier contents.
    fn has_gone_on(&self, inventory: &DiskInventory, copy: &CopyInventory) -> bool {
        let before =
            self.made_from.iter().filter(|before| before.uuid == inventory.uuid).flat_map(|before| &before.copies);
        let mut same = before.filter(|before| (before.group, before.incarnation) == (copy.group, copy.incarnation));
        !same.any(|before| end_of(before) >= end_of(copy) && before.commit >= copy.commit)
    }

    /// Groups that were created since the plan was made start again empty. The finished parts of the recovery do not
    /// have them.
    fn newer_groups(&self, known: &BTreeSet<u64>, source: u64) -> Vec<GroupPlan> {
        let metadata = || self.waiting.iter().filter_map(|inventory| inventory.metadata.as_ref());
        let placed = metadata().flat_map(|it| &it.groups).map(|(id, placed)| (*id, placed.incarnation, &placed.queues));
        let held = self.copies().map(|(_, copy)| (copy.group, copy.incarnation, &copy.queues));
        let mut newer: BTreeMap<u64, (GroupIncarnation, Vec<QueueInventory>)> = BTreeMap::new();
        for (id, incarnation, queues) in
            held.chain(placed).filter(|(id, ..)| !known.contains(id) && !self.is_deleted(*id))
        {
            let group = newer.entry(id).or_default();
            group.0 = group.0.max(incarnation);
            if group.1.is_empty() {
                group.1.clone_from(queues);
            }
        }
        let plan = |(id, (incarnation, queues)): (u64, (GroupIncarnation, Vec<QueueInventory>))| {
            let copies = self.copies().filter(|(_, copy)| copy.group == id);
            let furthest = copies.max_by_key(|(_, copy)| end_of(copy));
            let (by, index) = furthest.map_or((source, 0), |(inventory, copy)| (inventory.member, copy.last_index));
            GroupPlan::begins_empty(id, incarnation, queues, source, Outcome::Overtaken { by, index })
        };
        newer.into_iter().map(plan).collect()
    }
}
