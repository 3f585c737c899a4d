//! Plans the forced recovery of a cluster that has permanently lost quorum: chooses the surviving replica from which
//! each Raft group continues, and works out what is lost.
//!
//! The plan is based on the inventories of all remaining disks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{Incarnation, MemberId, QueueId, RaftGroupId};
use holdfast_machines::meta::{AdoptedQueue, RecoveredIncarnation, Recovery};
use holdfast_manifests::forced_recovery_types::{GroupIncarnation, Outcome, Position, QueueInventory, is_zero};
use serde::{Deserialize, Serialize};

use super::disk_inventory::{CopyInventory, DiskInventory, MetadataInventory, PlacedGroup, Replica};
use super::plan_error::PlanError;
use super::replica_selection::{Copies, best_copy, intact_replicas, intersects_every_quorum};

/// The same inventories give the same plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    pub cluster_id: String,
    /// The highest epoch of the disks.
    pub epoch: u64,
    /// False if the remaining disks have a majority of every group. The members then only need to be started.
    pub is_needed: bool,
    /// The remaining disks, ascending by member.
    pub disks: Vec<DiskPart>,
    /// The names of members whose disks are missing. The plan must not be carried out unless they are lost for good.
    pub absent: Vec<String>,
    /// The names of all members in the metadata, by Raft id.
    pub names: BTreeMap<u64, String>,
    /// Group 0 comes first.
    pub groups: Vec<GroupPlan>,
    last_member: u64,
    pub(super) last_group: u64,
    pub(super) last_queue: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskPart {
    pub member: u64,
    /// `None` if the metadata do not know the member.
    pub name: Option<String>,
    pub uuid: String,
    pub epoch: u64,
    pub role: Role,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Role {
    /// The member continues in the new epoch, with the groups that continue from its copies. Its other replicas are
    /// copied again.
    GoesOn,
    /// An earlier recovery continued without the disk. The disk is left unchanged, and other members refuse it.
    Stale,
    /// The metadata do not know the disk's member. The disk is left unchanged, and other members refuse it.
    Unknown,
}

/// A copy of a group on one of the disks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FoundCopy {
    pub member: u64,
    /// `None` if nothing of the copy can be used.
    pub position: Option<Position>,
    /// The readable messages in all queues of the group.
    pub messages: u64,
    pub damage: Option<String>,
    /// Log entries in the copy that cannot be read.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unreadable_entries: u64,
    /// Messages that `messages` does not count, because their contents cannot be read.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unreadable_messages: u64,
}

impl FoundCopy {
    fn of((member, copy): (&u64, &&CopyInventory)) -> Self {
        Self {
            member: *member,
            position: (copy.last_index > 0).then(|| position_of(copy)),
            messages: copy.queues.iter().map(|queue| queue.messages).sum(),
            damage: copy.damage.clone(),
            unreadable_entries: copy.unreadable_entries,
            unreadable_messages: copy.unreadable_messages(),
        }
    }

    /// Counts the entries and messages that cannot be read. Returns `None` for an intact copy.
    pub(super) fn unreadable(&self) -> Option<u64> {
        self.damage.as_ref().map(|_| self.unreadable_entries + self.unreadable_messages)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupPlan {
    pub group: u64,
    /// The present incarnation of the copies.
    #[serde(rename = "life")]
    pub incarnation: GroupIncarnation,
    /// The group's queues, with the messages in the copy that it continues from.
    pub queues: Vec<QueueInventory>,
    #[serde(flatten)]
    pub outcome: Outcome,
    /// Whether the group can continue without a recovery: the remaining disks have intact copies of a majority of its
    /// voters, or it was deleted.
    pub has_majority: bool,
    /// The member whose copy the group continues from, or on which it starts again empty.
    pub source: u64,
    /// The end of that copy. `None` if there is no copy.
    pub position: Option<Position>,
    /// Voters whose disks are missing, or whose copies are damaged.
    pub absent: Vec<Replica>,
    /// All remaining copies of this incarnation, ascending by member.
    pub copies: Vec<FoundCopy>,
    /// Unreadable log entries in the copy that the group continues from.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unreadable_entries: u64,
    /// Queues that the metadata do not know. The cluster keeps them without bindings, and they get their arguments when
    /// they are declared again.
    pub adopted: Vec<QueueInventory>,
    pub(super) next_counter: u32,
}

impl GroupPlan {
    /// Tells whether confirmed messages are or may be lost.
    pub fn may_lose(&self) -> bool {
        !matches!(self.outcome, Outcome::Whole | Outcome::Unborn | Outcome::Deleted)
    }

    /// Returns the reason if a person must decide about the group. The policies of its queues can decide instead if it
    /// has a copy. They must say `ha-promote-on-failure: always`, or `ha-promote-on-shutdown: always` if the missing
    /// members were stopped on purpose. If metadata such as bindings may be lost, even an intact queue needs such a
    /// policy.
    pub fn needs_manual_decision(&self, were_stopped: bool, is_metadata_whole: bool) -> Option<String> {
        if let Outcome::Overtaken { .. } = self.outcome {
            // The policies are about lost disks, but these messages are still on a disk.
            let what = self.queues.first().map_or_else(|| format!("group {}", self.group), named);
            return Some(format!("{what} has gone on since this recovery was begun, which would be lost"));
        }
        if self.outcome == Outcome::Diverged {
            let what = self.queues.first().map_or_else(|| format!("group {}", self.group), named);
            return Some(format!("{what} has diverged replicas, and only one history can continue"));
        }
        let keeps_all = is_metadata_whole && !self.may_lose() || self.outcome == Outcome::Deleted;
        if keeps_all || self.is_canary() || self.group == RaftGroupId::META.0 {
            return None;
        }
        let key = if were_stopped { "ha-promote-on-shutdown" } else { "ha-promote-on-failure" };
        let says =
            |queue: &&QueueInventory| if were_stopped { queue.promote_on_shutdown } else { queue.promote_on_failure };
        if let Some(queue) = self.queues.iter().chain(&self.adopted).find(|queue| !says(queue)) {
            return Some(format!("{} has no policy that says {key}: always", named(queue)));
        }
        let first = self.queues.first().map_or_else(|| format!("group {}", self.group), named);
        let has_no_copy = self.may_lose() && self.position.is_none();
        has_no_copy.then(|| format!("of {first} no copy is left, and its disk may still be found"))
    }

    /// A canary's queue neither permits nor prevents an automatic recovery.
    fn is_canary(&self) -> bool {
        self.queues.iter().chain(&self.adopted).any(|queue| queue.vhost == holdfast_machines::meta::CANARY_VHOST)
    }

    /// Updates the plan if the copy that the group was to continue from has been damaged since. Returns true if so.
    /// If the copy of group 0 has become unusable, its plan stays as it was: nothing can continue without the metadata.
    pub(super) fn account_for_damage(&mut self, now: &CopyInventory) -> bool {
        let is_usable = now.last_index > 0;
        let copy = FoundCopy::of((&self.source, &now));
        let planned = self.copies.iter_mut().find(|planned| planned.member == self.source);
        let Some(planned) = planned.filter(|planned| planned.position.is_some()) else { return false };
        if copy.unreadable() <= planned.unreadable() && is_usable || self.group == RaftGroupId::META.0 && !is_usable {
            return false;
        }
        (self.position, self.unreadable_entries) = (copy.position, copy.unreadable_entries);
        (self.outcome, self.has_majority) = (if is_usable { Outcome::Damaged } else { Outcome::NoCopy }, false);
        *planned = copy;
        for queue in self.queues.iter_mut().chain(&mut self.adopted) {
            let held = now.queues.iter().find(|held| held.id == queue.id);
            (queue.messages, queue.unreadable) = held.map_or((0, 0), |held| (held.messages, held.unreadable));
        }
        true
    }

    /// The plan for a group without a usable copy.
    pub(super) fn begins_empty(
        group: u64,
        incarnation: GroupIncarnation,
        queues: Vec<QueueInventory>,
        source: u64,
        outcome: Outcome,
    ) -> Self {
        Self {
            group,
            incarnation,
            queues,
            outcome,
            has_majority: false,
            source,
            position: None,
            absent: Vec::new(),
            copies: Vec::new(),
            unreadable_entries: 0,
            adopted: Vec::new(),
            next_counter: incarnation.counter + 1,
        }
    }

    pub fn next_incarnation(&self, nonce: u64) -> Incarnation {
        Incarnation { counter: self.next_counter, nonce }
    }
}

fn named(queue: &QueueInventory) -> String {
    format!("queue '{}' in vhost '{}'", queue.name, queue.vhost)
}

/// The member's name in the metadata on one of the disks, or else its number.
pub fn name_of<'a>(member: u64, disk_inventories: impl IntoIterator<Item = &'a DiskInventory>) -> String {
    let mut known =
        disk_inventories.into_iter().filter_map(|inventory| inventory.metadata.as_ref()?.members.get(&member));
    known.next().map_or_else(|| format!("member {member}"), |(name, _)| name.clone())
}

/// # Errors
/// Fails if the disks do not belong together, or if none of them has the metadata.
pub fn plan(disk_inventories: &[DiskInventory]) -> Result<Plan, PlanError> {
    let newest = check_together(disk_inventories)?;
    let current: Vec<&DiskInventory> =
        disk_inventories.iter().filter(|inventory| inventory.epoch == newest.epoch).collect();
    let meta_copies = copies_of(&current, RaftGroupId::META.0, newest.incarnation);
    let Some(best) = best_copy(&meta_copies, 0, None) else { return Err(no_metadata(&meta_copies)) };
    let metadata =
        current.iter().find(|inventory| inventory.member == best.0).and_then(|inventory| inventory.metadata.as_ref());
    let metadata = metadata.ok_or_else(|| no_metadata(&meta_copies))?;
    let known = |inventory: &&&DiskInventory| {
        metadata.members.get(&inventory.member).is_some_and(|(_, uuid)| *uuid == inventory.uuid)
    };
    let usable: Vec<&DiskInventory> = current.iter().filter(known).copied().collect();
    if !usable.iter().any(|inventory| inventory.member == best.0) {
        return Err(no_metadata(&meta_copies));
    }
    let planner = Planner { inventories: &usable, here: &current, metadata, metadata_from: best.0 };
    let groups = planner.groups(newest.incarnation);
    let disk = |inventory: &DiskInventory| DiskPart {
        member: inventory.member,
        name: metadata.members.get(&inventory.member).map(|(name, _)| name.clone()),
        uuid: inventory.uuid.clone(),
        epoch: inventory.epoch,
        role: match inventory {
            _ if inventory.epoch < newest.epoch => Role::Stale,
            _ if usable.iter().any(|other| other.member == inventory.member) => Role::GoesOn,
            _ => Role::Unknown,
        },
    };
    let mut disks: Vec<DiskPart> = disk_inventories.iter().map(disk).collect();
    disks.sort_by_key(|disk| (disk.member, disk.epoch));
    let absent = metadata.members.iter().filter(|(id, _)| usable.iter().all(|inventory| inventory.member != **id));
    let copies = || current.iter().flat_map(|inventory| &inventory.copies);
    let highest = |of: u64, seen: Option<u64>| of.max(seen.unwrap_or(0));
    let queues = copies().flat_map(|copy| &copy.queues).map(|queue| queue.id).max();
    Ok(Plan {
        cluster_id: newest.cluster_id.clone(),
        epoch: newest.epoch,
        is_needed: groups.iter().any(|group| !group.has_majority && group.outcome != Outcome::Deleted),
        disks,
        absent: absent.map(|(_, (name, _))| name.clone()).collect(),
        names: metadata.members.iter().map(|(id, (name, _))| (*id, name.clone())).collect(),
        groups,
        last_member: highest(metadata.last_member, current.iter().map(|inventory| inventory.member).max()),
        last_group: highest(metadata.last_group, copies().map(|copy| copy.group).max()),
        last_queue: highest(metadata.last_queue, queues),
    })
}

impl Plan {
    /// The counter of the next incarnation of each group that continues.
    pub(super) fn next_incarnations(&self) -> BTreeMap<RaftGroupId, u32> {
        let goes_on = self.groups.iter().filter(|group| group.outcome != Outcome::Deleted);
        goes_on.map(|group| (RaftGroupId(group.group), group.next_counter)).collect()
    }

    /// The change of the metadata for this recovery. `nonce` is its random number.
    pub fn recovery(&self, nonce: u64) -> Recovery {
        let goes_on = self.disks.iter().filter(|disk| disk.role == Role::GoesOn);
        let adopted = |it: &QueueInventory| AdoptedQueue {
            queue: QueueId(it.id),
            vhost: it.vhost.clone(),
            name: it.name.clone(),
            settings: it.declared.unwrap_or_default().into(),
            is_stream: it.is_stream,
        };
        let recovered = |group: &GroupPlan| {
            let recovered = RecoveredIncarnation {
                incarnation: group.next_incarnation(nonce),
                member: MemberId(group.source),
                index: group.position.map_or(0, |position| position.index),
                adopted: group.adopted.iter().map(adopted).collect(),
            };
            (RaftGroupId(group.group), recovered)
        };
        Recovery {
            epoch: self.next_epoch(),
            members: goes_on.map(|disk| MemberId(disk.member)).collect(),
            groups: self.groups.iter().filter(|group| group.outcome != Outcome::Deleted).map(recovered).collect(),
            last_group: RaftGroupId(self.last_group),
            last_queue: QueueId(self.last_queue),
            last_member: MemberId(self.last_member),
        }
    }

    pub fn next_epoch(&self) -> u64 {
        self.epoch + 1
    }

    /// Returns the reason if a person must decide about this recovery. The policies of all affected queues can decide
    /// instead. If metadata may be lost, every queue is affected, because it may lose bindings.
    pub fn needs_manual_decision(&self, were_stopped: bool) -> Option<String> {
        if self.groups.iter().all(|group| group.is_canary() || (group.queues.is_empty() && group.adopted.is_empty())) {
            return Some("there is no queue whose policy could let it go ahead".to_owned());
        }
        let is_metadata_whole = self.is_metadata_intact();
        self.groups.iter().find_map(|group| group.needs_manual_decision(were_stopped, is_metadata_whole))
    }

    /// Tells whether none of the metadata can be lost.
    pub fn is_metadata_intact(&self) -> bool {
        !self.groups.iter().any(|group| group.group == RaftGroupId::META.0 && group.may_lose())
    }

    /// The UUIDs of the members that continue.
    pub fn parts(&self) -> impl Iterator<Item = &str> {
        self.disks.iter().filter(|disk| disk.role == Role::GoesOn).map(|disk| disk.uuid.as_str())
    }

    pub fn metadata(&self) -> &GroupPlan {
        &self.groups[0]
    }
}

/// Checks that the inventories can belong to one cluster with one history. Returns one of the newest epoch.
fn check_together(disk_inventories: &[DiskInventory]) -> Result<&DiskInventory, PlanError> {
    let newest = disk_inventories
        .iter()
        .max_by_key(|inventory| (inventory.epoch, Reverse(inventory.member)))
        .ok_or(PlanError::NoDisk)?;
    let mut members = BTreeSet::new();
    for inventory in disk_inventories {
        if inventory.cluster_id != newest.cluster_id {
            return Err(PlanError::OtherCluster(newest.cluster_id.clone(), inventory.cluster_id.clone()));
        }
        if inventory.epoch == newest.epoch && inventory.incarnation != newest.incarnation {
            return Err(PlanError::TwoRecoveries(
                name_of(newest.member, disk_inventories),
                name_of(inventory.member, disk_inventories),
            ));
        }
        if !members.insert(&inventory.uuid) {
            return Err(PlanError::SameMember(name_of(inventory.member, disk_inventories)));
        }
    }
    Ok(newest)
}

pub(super) fn copies_of<'a>(
    disk_inventories: &[&'a DiskInventory],
    group: u64,
    incarnation: GroupIncarnation,
) -> Copies<'a> {
    let of = |inventory: &&'a DiskInventory| {
        let copy = inventory.copies.iter().find(|copy| copy.group == group && copy.incarnation == incarnation)?;
        Some((inventory.member, copy))
    };
    disk_inventories.iter().filter_map(of).collect()
}

fn no_metadata(copies: &Copies) -> PlanError {
    let damage = |(member, copy): (&u64, &&CopyInventory)| Some(format!("member {member}: {}", copy.damage.as_ref()?));
    let found: Vec<String> = copies.iter().filter_map(damage).collect();
    let damage = if found.is_empty() { String::new() } else { format!(" ({})", found.join("; ")) };
    PlanError::NoMetadata { damage, before: None }
}

/// Tells whether `here` has a majority of the voters in each membership, so that the group can continue.
fn is_majority(memberships: &[Vec<Vec<Replica>>], here: &BTreeSet<Replica>) -> bool {
    let majority = |half: &Vec<Replica>| half.iter().filter(|replica| here.contains(replica)).count() > half.len() / 2;
    !memberships.is_empty()
        && memberships.iter().all(|voter_sets| !voter_sets.is_empty() && voter_sets.iter().all(majority))
}

struct Planner<'a> {
    inventories: &'a [&'a DiskInventory],
    /// All inventories of this epoch. Members that the metadata do not know are included: no group continues from their
    /// copies, but the copies show what was confirmed.
    here: &'a [&'a DiskInventory],
    metadata: &'a MetadataInventory,
    /// The member whose copy of the metadata is used.
    metadata_from: u64,
}

impl Planner<'_> {
    fn groups(&self, meta_incarnation: GroupIncarnation) -> Vec<GroupPlan> {
        let unplaced = PlacedGroup { incarnation: meta_incarnation, ..PlacedGroup::default() };
        let placed = self.metadata.groups.get(&RaftGroupId::META.0).unwrap_or(&unplaced);
        let placed = PlacedGroup { incarnation: meta_incarnation, ..placed.clone() };
        let metadata = self.group(RaftGroupId::META.0, &placed, true);
        let whole = metadata.outcome == Outcome::Whole;
        let mut groups = vec![metadata];
        let queue_groups = self.metadata.groups.iter().filter(|(id, _)| **id != RaftGroupId::META.0);
        groups.extend(queue_groups.map(|(id, placed)| self.group(*id, placed, whole)));
        groups.extend(self.unplaced());
        groups
    }

    fn group(&self, id: u64, placed: &PlacedGroup, metadata_is_whole: bool) -> GroupPlan {
        let (incarnation, copies) = self.copies(id, placed.incarnation);
        if incarnation.counter > placed.incarnation.counter {
            return self.newer(id, incarnation, &placed.queues);
        }
        let best = match id == RaftGroupId::META.0 {
            true => copies.get(&self.metadata_from).map(|copy| (self.metadata_from, *copy)),
            // The group is newer than the metadata, so they do not know its membership.
            false if placed.voters.is_empty() => best_copy(&copies, 0, None),
            false => best_copy(&copies, placed.changed_at, Some(placed.preferred_leader)),
        };
        let mut memberships = best.map_or(Vec::new(), |(_, copy)| copy.memberships.clone());
        if incarnation != placed.incarnation || best.is_none_or(|(_, copy)| copy.last_index < placed.changed_at) {
            memberships.push(vec![placed.voters.clone()]);
        }
        let mut here = intact_replicas(&copies);
        let never_made = copies.is_empty() && placed.changed_at == 0 && metadata_is_whole;
        if never_made {
            // An initial voter without a replica of the group has not created it yet, and has acknowledged nothing. It
            // counts as if its replica were intact.
            let inventoried =
                |replica: &&Replica| self.inventories.iter().any(|it| it.member == replica.member && !it.forgetful);
            here.extend(placed.voters.iter().filter(inventoried));
        }
        // If a disk shows a later incarnation, no copy of that incarnation can be used. Otherwise, `copies` would have
        // returned it.
        let is_last = self.highest_counter(id) <= incarnation.counter;
        let shown = self
            .shown(id)
            .filter(|copy| copy.incarnation == incarnation || copy.incarnation.counter > incarnation.counter);
        let known = shown.filter(|copy| !copy.is_diverged).map(|copy| copy.commit).max().unwrap_or(0);
        let majority = is_majority(&memberships, &here) && is_last;
        // The copy may have a later membership than the metadata. Earlier voters that had not heard of the change may
        // have confirmed more among themselves, so the recorded membership counts too.
        let mut confirming = memberships.clone();
        if incarnation == placed.incarnation && best.is_some_and(|(_, copy)| copy.changed_at > placed.changed_at) {
            confirming.push(vec![placed.voters.clone()]);
        }
        let party = majority || is_last && intersects_every_quorum(&confirming, &here);
        let outcome = match best {
            None if never_made && party => Outcome::Unborn,
            None => Outcome::NoCopy,
            Some((_, copy)) if known > copy.last_index => Outcome::Behind { committed: known },
            Some((_, copy)) if copy.damage.is_some() => Outcome::Damaged,
            Some(_) if copies.values().any(|copy| copy.is_diverged) => Outcome::Diverged,
            Some(_) if party => Outcome::Whole,
            Some(_) => Outcome::Unknown,
        };
        let voters: BTreeSet<Replica> = memberships.iter().flatten().flatten().copied().collect();
        let nothing = CopyInventory::default();
        let copy = best.map_or(&nothing, |(_, copy)| copy);
        let (queues, adopted) = self.queues(placed, copy);
        GroupPlan {
            group: id,
            incarnation,
            queues,
            // A damaged copy is chosen only if the intact copies lack something. The group can then not simply
            // continue.
            has_majority: majority && !matches!(outcome, Outcome::Behind { .. } | Outcome::Damaged),
            outcome,
            source: best.map_or_else(|| self.beginner(placed), |(member, _)| member),
            position: best.map(|(_, copy)| position_of(copy)),
            absent: voters.difference(&here).copied().collect(),
            copies: copies.iter().map(FoundCopy::of).collect(),
            unreadable_entries: copy.unreadable_entries,
            adopted,
            next_counter: self.highest_counter(id).max(placed.incarnation.counter) + 1,
        }
    }

    /// Returns the latest incarnation of the group with a usable copy, and all copies of that incarnation. This
    /// incarnation may be earlier than the present one in the metadata, if the present one was to begin from a damaged
    /// copy. It may also be later, if the remaining metadata are old.
    fn copies(&self, id: u64, present: GroupIncarnation) -> (GroupIncarnation, Copies<'_>) {
        let counts = |incarnation: GroupIncarnation| incarnation == present || incarnation.counter != present.counter;
        let of_group = self.inventories.iter().flat_map(|inventory| &inventory.copies).filter(|copy| copy.group == id);
        let usable = of_group.filter(|copy| copy.last_index > 0 && counts(copy.incarnation));
        let incarnation = match usable.map(|copy| copy.incarnation).max() {
            Some(latest) if id != RaftGroupId::META.0 => latest,
            _ => present,
        };
        (incarnation, copies_of(self.inventories, id, incarnation))
    }

    /// All copies of a group, usable or not.
    fn shown(&self, id: u64) -> impl Iterator<Item = &CopyInventory> {
        self.here.iter().flat_map(|inventory| &inventory.copies).filter(move |copy| copy.group == id)
    }

    /// The plan for a group that is newer than the metadata, or has a newer incarnation. The metadata do not show its
    /// present membership. Unknown voters may have confirmed more, so the outcome is never [`Outcome::Whole`].
    fn newer(&self, id: u64, incarnation: GroupIncarnation, queues: &[QueueInventory]) -> GroupPlan {
        let placed =
            PlacedGroup { incarnation, changed_at: u64::MAX, queues: queues.to_vec(), ..PlacedGroup::default() };
        let plan = self.group(id, &placed, false);
        match plan.outcome {
            Outcome::Whole => GroupPlan { outcome: Outcome::Unknown, ..plan },
            _ => plan,
        }
    }

    /// A member on which a group without a copy can start again.
    fn beginner(&self, placed: &PlacedGroup) -> u64 {
        let here = |member: u64| self.inventories.iter().any(|inventory| inventory.member == member);
        let voters = placed.voters.iter().map(|replica| replica.member);
        let mut first = std::iter::once(placed.preferred_leader).chain(voters).filter(|member| here(*member));
        first.next().or_else(|| self.inventories.iter().map(|inventory| inventory.member).min()).unwrap_or_default()
    }

    /// Returns the queues in the metadata, with their messages in the copy, and the queues that the metadata do not
    /// know.
    fn queues(&self, placed: &PlacedGroup, copy: &CopyInventory) -> (Vec<QueueInventory>, Vec<QueueInventory>) {
        let nothing = QueueInventory::default();
        let known = placed.queues.iter().map(|queue| {
            let held = copy.queues.iter().find(|held| held.id == queue.id).unwrap_or(&nothing);
            QueueInventory { messages: held.messages, unreadable: held.unreadable, ..queue.clone() }
        });
        let newer = copy.queues.iter().filter(|queue| queue.id > self.metadata.last_queue).cloned();
        (known.collect(), newer.collect())
    }

    fn highest_counter(&self, group: u64) -> u32 {
        self.shown(group).map(|copy| copy.incarnation.counter).max().unwrap_or(0)
    }

    /// The plans for groups that the metadata do not know, because they are newer or were deleted.
    fn unplaced(&self) -> Vec<GroupPlan> {
        let copies = self.here.iter().flat_map(|inventory| &inventory.copies);
        let mut incarnations: BTreeMap<u64, GroupIncarnation> = BTreeMap::new();
        for copy in copies.filter(|copy| !self.metadata.groups.contains_key(&copy.group)) {
            let incarnation = incarnations.entry(copy.group).or_insert(copy.incarnation);
            *incarnation = copy.incarnation.max(*incarnation);
        }
        incarnations.remove(&RaftGroupId::META.0);
        let plan = |(group, incarnation): (u64, GroupIncarnation)| {
            let mut plan = self.newer(group, incarnation, &[]);
            let is_named = |queue: &&QueueInventory| queue.id > self.metadata.last_queue;
            if plan.adopted.is_empty() {
                // The copy that the group continues from has no queues, or there is none. List the queues in the other
                // copies as lost.
                let lost = self.shown(group).flat_map(|copy| &copy.queues).filter(is_named);
                let lost = lost.map(|queue| (queue.id, QueueInventory { messages: 0, ..queue.clone() }));
                plan.queues = lost.collect::<BTreeMap<_, _>>().into_values().collect();
            }
            let is_unreadable = self.shown(group).any(|copy| copy.damage.is_some());
            let is_nobodys = plan.adopted.is_empty() && plan.queues.is_empty() && !is_unreadable;
            if group <= self.metadata.last_group || is_nobodys {
                (plan.outcome, plan.has_majority) = (Outcome::Deleted, true);
            }
            plan
        };
        incarnations.into_iter().map(plan).collect()
    }
}

fn position_of(copy: &CopyInventory) -> Position {
    Position { term: copy.last_term, index: copy.last_index, stamped_ms: copy.stamped_ms }
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
