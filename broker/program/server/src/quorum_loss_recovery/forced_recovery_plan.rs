//! Plans the forced recovery of a cluster that has lost its quorum, from the contents of the members' data directories.
//! The plan comes with a hash, which the user must supply to carry it out.

use holdfast_admin::{ApprovalNeeded, OffsetGap, RecoveryPlan};
use holdfast_recovery::forced_recovery::{DiskInventory, GroupPlan, Plan, PlanError, has_rejoined, name_of, plan};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::quorum_loss_recovery::force_recover_data_dirs::{DirInventory, OLD_JOURNAL, Record};

/// A plan, and the hash that is needed to carry it out.
#[derive(Clone, Debug)]
pub struct HashedPlan {
    pub plan: Plan,
    /// SHA-256 of the plan and everything it was made from, in hexadecimal.
    pub hash: String,
    /// The hash under which this recovery was begun, which is in the journals that it has made. `hash` differs if
    /// another disk has changed since, and more would be lost than the user has agreed to.
    pub begun_as: String,
    /// The inventories that the plan was made from.
    surveys: Vec<DiskInventory>,
}

impl HashedPlan {
    /// Makes the plan. If an interrupted recovery has already changed some of the directories, its plan is made again
    /// from its original inventories. `begun` is the hash of that plan, if the caller knows it.
    ///
    /// Other members may have run since the recovery was begun, and changed their disks. The plan differs only if some
    /// of these changes may be lost.
    pub fn make(found: &[DirInventory], begun: Option<&str>) -> Result<Self, PlanError> {
        let now = || found.iter().map(|one| &one.survey);
        let new_plan = || Self::made_from(now().cloned().collect());
        let Some(record) = last_recovery(found)? else { return new_plan() };
        // The name under which the interrupted recovery has kept each old journal.
        let before = format!("{OLD_JOURNAL}{}", record.epoch - 1);
        let new_plan = || {
            new_plan().map_err(|error| match error {
                PlanError::NoMetadata { damage, .. } => PlanError::NoMetadata { damage, before: Some(before.clone()) },
                other => other,
            })
        };
        let inventories: Vec<&DiskInventory> = now().collect();
        let (old_copies, waiting) = parts_that_are_behind(record, &inventories);
        let is_done = waiting.is_empty();
        if is_done && (begun != Some(record.plan_hash.as_str()) || !old_copies.is_empty()) {
            return new_plan();
        }
        let again = Self::made_from(record.made_from.clone()).ok().filter(|again| again.hash == record.plan_hash);
        let Some(mut again) = again else {
            return if is_done { new_plan() } else { Err(PlanError::OtherVersion(names(&waiting, record))) };
        };
        if again.plan.reassess(&again.surveys, &inventories) {
            again.hash = hash_of(&again.plan, &again.surveys);
        }
        if let Some(missing) = again.plan.missing_source(&inventories).filter(|_| !is_done) {
            let done: Vec<&DiskInventory> =
                inventories.iter().copied().filter(|inventory| inventory.epoch == record.epoch).collect();
            let missing = name_of(missing, &record.made_from);
            return Err(PlanError::SourceGone { missing, done: names(&done, record), before });
        }
        Ok(again)
    }

    fn made_from(mut inventories: Vec<DiskInventory>) -> Result<Self, PlanError> {
        // `came` tells only about the previous recovery. It is removed, since versions that do not know this field must
        // make the same plan.
        inventories
            .iter_mut()
            .filter_map(|inventory| inventory.metadata.as_mut())
            .for_each(|metadata| metadata.came.clear());
        inventories.sort_by(|a, b| (a.member, &a.uuid).cmp(&(b.member, &b.uuid)));
        let plan = plan(&inventories)?;
        let hash = hash_of(&plan, &inventories);
        Ok(Self { plan, begun_as: hash.clone(), hash, surveys: inventories })
    }

    /// The record that is stored in each journal made by this plan.
    pub fn record(&self, nonce: u64, offset_gap: Option<OffsetGap>) -> Record {
        Record {
            plan_hash: self.begun_as.clone(),
            nonce,
            offset_gap,
            epoch: self.plan.next_epoch(),
            parts: self.plan.parts().map(str::to_owned).collect(),
            made_from: self.surveys.clone(),
        }
    }

    pub fn as_json(&self) -> Value {
        json!(RecoveryPlan {
            plan_hash: self.hash.clone(),
            needed: self.plan.is_needed,
            may_lose: self.plan.groups.iter().any(GroupPlan::may_lose),
            person_needed: ApprovalNeeded {
                on_failure: self.plan.needs_manual_decision(false),
                on_shutdown: self.plan.needs_manual_decision(true),
            },
            plan: &self.plan,
        })
    }
}

fn hash_of(plan: &Plan, inventories: &[DiskInventory]) -> String {
    let hash = Sha256::digest(json!([plan, inventories]).to_string());
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Derives the nonce of a recovery that is carried out in several places, since these cannot agree on a random one.
/// Plans for other disks, or for other contents, have other hashes, so their nonces differ too.
pub fn nonce_of(plan_hash: &str) -> u64 {
    let hash = Sha256::digest(format!("nonce of {plan_hash}"));
    hash.iter().take(8).fold(0, |nonce, byte| nonce << 8 | u64::from(*byte))
}

/// The recovery that began the latest epoch of these directories.
fn last_recovery(found: &[DirInventory]) -> Result<Option<&Record>, PlanError> {
    let newest = found.iter().map(|one| one.survey.epoch).max();
    let records = found.iter().filter_map(|one| Some((one.survey.member, one.record.as_ref()?)));
    let mut last = records.filter(|(_, record)| Some(record.epoch) == newest);
    let Some((member, record)) = last.next() else { return Ok(None) };
    let is_other = |other: &Record| (&other.plan_hash, other.nonce) != (&record.plan_hash, record.nonce);
    let name = |member| name_of(member, found.iter().map(|one| &one.survey).chain(&record.made_from));
    match last.find(|(_, other)| is_other(other)) {
        Some((other, _)) => Err(PlanError::TwoRecoveries(name(member), name(other))),
        None => Ok(Some(record)),
    }
}

/// Returns the disks that belong to the recovery but have an earlier epoch: first outdated copies of disks that were
/// recovered, then disks that are not recovered yet.
fn parts_that_are_behind<'a>(
    recovery: &Record,
    found: &[&'a DiskInventory],
) -> (Vec<&'a DiskInventory>, Vec<&'a DiskInventory>) {
    let is_part =
        |inventory: &&DiskInventory| recovery.parts.contains(&inventory.uuid) && inventory.epoch < recovery.epoch;
    found.iter().copied().filter(is_part).partition(|inventory| has_rejoined(&inventory.uuid, recovery.epoch, found))
}

fn names(of: &[&DiskInventory], recovery: &Record) -> String {
    let names: Vec<String> = of.iter().map(|inventory| name_of(inventory.member, &recovery.made_from)).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use holdfast_recovery::forced_recovery::{
        CopyInventory, GroupIncarnation, MetadataInventory, Outcome, PlacedGroup, QueueInventory, Replica, Role,
    };

    use super::*;

    /// A plan as the operator reads it (`src/broker_admin/forced_recovery_request.rs` tests the same file).
    const AS_THE_OPERATOR_READS_IT: &str = include_str!("../../../../../tests/support/recovery-plan.json");

    /// One of three disks, with a queue whose policy lets the operator recover it.
    fn left_of_three() -> DirInventory {
        let voters = || (1..=3).map(|member| Replica { member, generation: 0 }).collect::<Vec<_>>();
        let queue = |messages| QueueInventory {
            id: 1,
            vhost: "/".into(),
            name: "orders".into(),
            messages,
            promote_on_failure: true,
            promote_on_shutdown: false,
            ..QueueInventory::default()
        };
        let copy = |group, queues| CopyInventory {
            group,
            incarnation: GroupIncarnation::default(),
            last_term: 2,
            last_index: 9,
            commit: 9,
            stamped_ms: 1_795_390_812_999,
            memberships: vec![vec![voters()]],
            queues,
            ..CopyInventory::default()
        };
        let placed = |queues| PlacedGroup { voters: voters(), preferred_leader: 1, queues, ..PlacedGroup::default() };
        let metadata = MetadataInventory {
            members: (1..=3).map(|id| (id, (format!("demo-{}-0", id - 1), format!("uuid-{id}")))).collect(),
            groups: BTreeMap::from([(0, placed(Vec::new())), (1, placed(vec![queue(0)]))]),
            last_member: 3,
            last_group: 1,
            last_queue: 1,
            came: BTreeSet::new(),
        };
        let inventory = DiskInventory {
            uuid: "uuid-1".into(),
            cluster_id: "c".into(),
            epoch: 1,
            member: 1,
            copies: vec![copy(0, Vec::new()), copy(1, vec![queue(5)])],
            metadata: Some(metadata),
            ..DiskInventory::default()
        };
        DirInventory { survey: inventory, record: None }
    }

    /// The disk of another member, with equal copies.
    fn of_member(member: u64) -> DirInventory {
        let mut disk = left_of_three();
        (disk.survey.member, disk.survey.uuid) = (member, format!("uuid-{member}"));
        disk
    }

    /// A disk after its recovery by this plan.
    fn recovered(disk: DirInventory, by: &HashedPlan) -> DirInventory {
        let inventory =
            DiskInventory { epoch: by.plan.next_epoch(), copies: Vec::new(), metadata: None, ..disk.survey };
        DirInventory { survey: inventory, record: Some(by.record(7, None)) }
    }

    /// A disk from which the metadata continued after the recovery. `came` are the members that have joined the new
    /// epoch since.
    fn gone_on(disk: DirInventory, by: &HashedPlan, came: &[u64]) -> DirInventory {
        let DirInventory { survey: mut inventory, record } = DirInventory { record: Some(by.record(7, None)), ..disk };
        let incarnations: BTreeMap<u64, GroupIncarnation> =
            by.plan.groups.iter().map(|group| (group.group, group.next_incarnation(7).into())).collect();
        (inventory.epoch, inventory.incarnation) = (by.plan.next_epoch(), incarnations[&0]);
        inventory.copies.iter_mut().for_each(|copy| copy.incarnation = incarnations[&copy.group]);
        let metadata = inventory.metadata.as_mut().expect("metadata");
        metadata.groups.iter_mut().for_each(|(id, group)| group.incarnation = incarnations[id]);
        metadata.members.retain(|_, (_, uuid)| by.plan.parts().any(|part| part == uuid));
        metadata.came = came.iter().copied().collect();
        DirInventory { survey: inventory, record }
    }

    /// Regression: a disk died months after a recovery, and was replaced by a copy from before that recovery. The old
    /// plan was made again, as if the disk had not been recovered yet. The messages that its member had confirmed since
    /// the recovery were lost.
    #[test]
    fn an_old_copy_of_an_already_recovered_disk_is_stale() {
        let begun = HashedPlan::make(&[of_member(1), of_member(2)], None).expect("a plan");
        let with_first = |came: &[u64]| [gone_on(of_member(1), &begun, came), of_member(2)];
        let waits = HashedPlan::make(&with_first(&[1]), None).expect("a plan");
        assert_eq!((waits.hash == begun.hash, waits.plan.epoch), (true, 1), "it has not come yet");
        for asked_for in [None, Some(begun.hash.as_str())] {
            let now = HashedPlan::make(&with_first(&[1, 2]), asked_for).expect("a plan");
            assert_eq!((now.plan.epoch, now.plan.disks[1].role), (2, Role::Stale));
            assert_eq!(now.plan.parts().collect::<Vec<_>>(), ["uuid-1"]);
        }
    }

    /// As in the test above, but another disk has really not been recovered yet.
    #[test]
    fn a_recovery_is_finished_without_old_copies_of_recovered_disks() {
        let begun = HashedPlan::make(&[of_member(1), of_member(2), of_member(3)], None).expect("a plan");
        let found = [gone_on(of_member(1), &begun, &[1, 2]), of_member(2), of_member(3)];
        let now = HashedPlan::make(&found, None).expect("a plan");
        assert_eq!(now.plan.parts().collect::<Vec<_>>(), ["uuid-1", "uuid-3"]);
        assert_eq!(now.hash, begun.hash, "nothing more is lost than was agreed to");
    }

    /// Regression: a recovery was interrupted after its first member. Then an absent member returned, and with it the
    /// others had a majority again and confirmed messages for hours. The recovery was finished with the inventories
    /// from its beginning, and these messages were lost.
    #[test]
    fn messages_confirmed_between_parts_of_a_recovery_change_its_plan() {
        let begun = HashedPlan::make(&[of_member(1), of_member(2)], None).expect("a plan");
        assert_eq!(begun.plan.groups[1].source, 1);
        let first = || recovered(of_member(1), &begun);
        let as_it_was = HashedPlan::make(&[first(), of_member(2)], None).expect("a plan");
        assert_eq!(as_it_was.hash, begun.hash, "it is the same recovery");
        let mut gone_on = of_member(2);
        (gone_on.survey.copies[1].last_index, gone_on.survey.copies[1].commit) = (21, 20);
        let found = [first(), gone_on];
        for asked_for in [None, Some(begun.hash.as_str())] {
            let now = HashedPlan::make(&found, asked_for).expect("a plan");
            assert_ne!(now.hash, begun.hash, "nobody has agreed to lose 12 entries");
            assert_eq!(now.as_json()["mayLose"], true);
            let again = HashedPlan::make(&found, Some(&now.hash)).expect("a plan");
            assert_eq!(again.hash, now.hash, "a person can");
        }
    }

    /// As in the test above, but a queue was declared between the parts. The recovery did not know this queue, and
    /// removed it from the metadata.
    #[test]
    fn a_queue_declared_between_parts_of_a_recovery_needs_approval() {
        let begun = HashedPlan::make(&[of_member(1), of_member(2)], None).expect("a plan");
        let mut gone_on = of_member(2);
        let inventory = &mut gone_on.survey;
        let metadata = inventory.metadata.as_mut().expect("metadata");
        let mut placed = metadata.groups[&1].clone();
        (placed.queues[0].id, placed.queues[0].name) = (2, "bills".into());
        metadata.groups.insert(2, placed.clone());
        (metadata.last_group, metadata.last_queue) = (2, 2);
        inventory.copies.push(CopyInventory { group: 2, queues: placed.queues, ..inventory.copies[1].clone() });
        let now = HashedPlan::make(&[recovered(of_member(1), &begun), gone_on], None).expect("a plan");
        let newer = now.plan.groups.last().expect("groups");
        assert_eq!((newer.group, newer.queues[0].name.as_str()), (2, "bills"));
        assert!(newer.may_lose() && newer.position.is_none());
        assert!(
            now.plan.needs_manual_decision(false).is_some_and(|why| why.contains("bills")),
            "whatever the policies say"
        );
    }

    /// A member leads a queue alone if no other member has a replica. Messages that it confirms before its part of the
    /// recovery are kept.
    #[test]
    fn messages_confirmed_by_the_source_disk_while_it_waits_are_kept() {
        let begun = HashedPlan::make(&[of_member(1), of_member(2)], None).expect("a plan");
        let mut source = of_member(1);
        (source.survey.copies[1].last_index, source.survey.copies[1].commit) = (21, 20);
        let now = HashedPlan::make(&[source, recovered(of_member(2), &begun)], None).expect("a plan");
        assert_eq!(now.hash, begun.hash);
    }

    /// Regression: a queue was to continue from a disk whose part of the recovery was still to come. This disk then
    /// lost more of the queue, but the plan did not change. The recovery either failed every time, or continued from
    /// the rest of the queue without a warning.
    #[test]
    fn damage_to_a_disk_that_waits_for_its_part_changes_the_plan() {
        let begun = HashedPlan::make(&[of_member(1), of_member(2)], None).expect("a plan");
        let plan_of = |change: &dyn Fn(&mut CopyInventory)| {
            let mut waits = of_member(1);
            waits.survey.copies[1].damage = Some("a bad block".into());
            change(&mut waits.survey.copies[1]);
            let now = HashedPlan::make(&[waits, recovered(of_member(2), &begun)], None).expect("a plan");
            assert_ne!(now.hash, begun.hash);
            now.plan.groups[1].clone()
        };
        let damaged = plan_of(&|copy| (copy.unreadable_entries, copy.queues[0].messages) = (3, 2));
        assert_eq!((&damaged.outcome, damaged.unreadable_entries), (&Outcome::Damaged, 3));
        assert_eq!((damaged.source, damaged.queues[0].messages), (1, 2));
        let unusable = plan_of(&|copy| (copy.last_index, copy.queues) = (0, Vec::new()));
        assert_eq!((&unusable.outcome, unusable.position), (&Outcome::NoCopy, None));
    }

    /// Regression: between two parts of a recovery, a queue was deleted, or moved away from the disk from which it was
    /// to continue. That disk's part could then never be carried out.
    #[test]
    fn a_recovery_can_finish_after_a_queue_left_its_source_disk() {
        let begun = HashedPlan::make(&[of_member(1), of_member(2)], None).expect("a plan");
        let plan_of = |is_deleted: bool| {
            let mut waits = of_member(1);
            waits.survey.copies.pop();
            if is_deleted {
                waits.survey.metadata.as_mut().expect("metadata").groups.remove(&1);
            }
            HashedPlan::make(&[waits, recovered(of_member(2), &begun)], None).expect("a plan")
        };
        let deleted = plan_of(true);
        assert_eq!(deleted.plan.groups[1].outcome, Outcome::Deleted);
        assert_eq!(deleted.hash, begun.hash, "nothing is lost by that");
        let moved = plan_of(false);
        assert_eq!((&moved.plan.groups[1].outcome, moved.plan.groups[1].position), (&Outcome::NoCopy, None));
        assert_ne!(moved.hash, begun.hash);
    }

    /// Regression: a disk that had missed its part of a recovery returned after the next recovery, and was recovered
    /// into the older epoch.
    #[test]
    fn an_older_recovery_is_not_finished_after_a_later_one() {
        let begun = HashedPlan::make(&[of_member(1), of_member(2), of_member(3)], None).expect("a plan");
        let mut newest = of_member(1);
        newest.survey.epoch = 3;
        let found = [newest, recovered(of_member(2), &begun), of_member(3)];
        for asked_for in [None, Some(begun.hash.as_str())] {
            let now = HashedPlan::make(&found, asked_for).expect("a plan");
            assert_eq!((now.plan.epoch, now.hash == begun.hash), (3, false));
        }
    }

    /// Regression: two disks had each taken part in a different recovery. The third disk was then recovered as a part
    /// of the recovery whose disk came first in the list.
    #[test]
    fn two_different_recoveries_are_not_finished_as_one() {
        let begun = HashedPlan::make(&[of_member(1), of_member(2), of_member(3)], None).expect("a plan");
        let mut other = recovered(of_member(2), &begun);
        other.record.as_mut().expect("a record").nonce = 8;
        let found = [recovered(of_member(1), &begun), other, of_member(3)];
        assert_eq!(
            HashedPlan::make(&found, None).err(),
            Some(PlanError::TwoRecoveries("demo-0-0".into(), "demo-1-0".into()))
        );
    }

    /// Regression: the disk with the metadata died between two parts of a recovery. The recovery was finished all the
    /// same, and set aside the last copies of all queues.
    #[test]
    fn a_recovery_without_its_source_disk_is_refused_with_a_remedy() {
        let begun = HashedPlan::make(&[of_member(1), of_member(2), of_member(3)], None).expect("a plan");
        let second = || recovered(of_member(2), &begun);
        for asked_for in [None, Some(begun.hash.as_str())] {
            let error = HashedPlan::make(&[second(), of_member(3)], asked_for).expect_err("its source is gone");
            assert!(error.to_string().contains("the disk of demo-0-0"), "{error}");
            let remedy = error.remedy();
            assert!(remedy.contains("(demo-1-0)") && remedy.contains("`journal-of-epoch-1`"), "{remedy}");
        }
        for source in [of_member(1), recovered(of_member(1), &begun)] {
            let now = HashedPlan::make(&[source, second(), of_member(3)], None).expect("a plan");
            assert_eq!(now.hash, begun.hash);
        }
        // The lost source is not needed any more once another disk in the new epoch has copies of its groups.
        let spread = gone_on(of_member(2), &begun, &[1, 2]);
        let now = HashedPlan::make(&[spread, of_member(3)], None).expect("a plan");
        assert_eq!(now.hash, begun.hash);
        let error = HashedPlan::make(&[second()], None).expect_err("no metadata");
        assert!(error.remedy().contains("`journal-of-epoch-1`"), "{}", error.remedy());
    }

    /// Regression: after an upgrade during a recovery, no new plan could be made, and no message said what to do.
    #[test]
    fn a_recovery_begun_by_another_version_names_the_disks_to_leave_out() {
        let begun = HashedPlan::make(&[of_member(1), of_member(2)], None).expect("a plan");
        let mut done = of_member(1);
        done.survey.epoch = begun.plan.next_epoch();
        done.record = Some(Record { plan_hash: "made by another version".into(), ..begun.record(7, None) });
        let error = HashedPlan::make(&[done.clone(), of_member(2)], None).expect_err("it cannot be finished here");
        assert_eq!(error, PlanError::OtherVersion("demo-1-0".into()));
        assert!(error.remedy().contains("leave out the disks that are still of the earlier epoch (demo-1-0)"));
        for asked_for in [None, Some("made by another version")] {
            let new_plan = HashedPlan::make(std::slice::from_ref(&done), asked_for).expect("a plan without that disk");
            assert_eq!((new_plan.plan.epoch, new_plan.plan.absent.contains(&"demo-1-0".to_owned())), (2, true));
        }
    }

    #[test]
    fn the_json_plan_matches_the_one_that_the_operator_reads() {
        let made = HashedPlan::make(&[left_of_three()], None).expect("a plan").as_json();
        let golden: Value = serde_json::from_str(AS_THE_OPERATOR_READS_IT).expect("JSON");
        assert_eq!(made, golden, "if that is meant, the file is to be: {made:#}");
    }
}
