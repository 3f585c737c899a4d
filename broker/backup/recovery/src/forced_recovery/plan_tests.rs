//! Tests of forced recovery plans.

use super::*;

const META: GroupIncarnation = GroupIncarnation { counter: 0, nonce: 0 };
const FIRST: GroupIncarnation = GroupIncarnation { counter: 1, nonce: 7 };

fn replica(member: u64) -> Replica {
    Replica { member, generation: 0 }
}

fn voters(members: &[u64]) -> Vec<Replica> {
    members.iter().copied().map(replica).collect()
}

fn queue(id: u64, messages: u64) -> QueueInventory {
    QueueInventory { id, vhost: "/".into(), name: format!("q{id}"), messages, ..QueueInventory::default() }
}

/// A copy of a queue's group, or of the metadata, that ends at (term, index).
fn copy(group: u64, (last_term, last_index): (u64, u64), memberships: &[&[&[u64]]]) -> CopyInventory {
    let voter_sets = |voter_sets: &&[&[u64]]| voter_sets.iter().map(|half| voters(half)).collect();
    CopyInventory {
        group,
        incarnation: if group == 0 { META } else { FIRST },
        last_term,
        last_index,
        commit: last_index,
        memberships: memberships.iter().map(voter_sets).collect(),
        queues: if group == 0 { Vec::new() } else { vec![queue(group, last_index)] },
        ..CopyInventory::default()
    }
}

/// Metadata of three members, and of group 1 with initial voters on all of them.
fn metadata() -> MetadataInventory {
    let placed = |incarnation, queues| PlacedGroup {
        incarnation,
        voters: voters(&[1, 2, 3]),
        preferred_leader: 1,
        queues,
        changed_at: 0,
    };
    MetadataInventory {
        members: (1..=3).map(|id| (id, (format!("m{id}"), format!("uuid-{id}")))).collect(),
        groups: BTreeMap::from([(0, placed(META, Vec::new())), (1, placed(FIRST, vec![queue(1, 0)]))]),
        last_member: 3,
        last_group: 1,
        last_queue: 1,
        came: BTreeSet::new(),
    }
}

/// A disk with these copies, and with metadata that end at (1, 9) and have three voters.
fn disk(member: u64, copies: Vec<CopyInventory>) -> DiskInventory {
    let mut copies = copies;
    copies.insert(0, copy(0, (1, 9), &[&[&[1, 2, 3]]]));
    DiskInventory {
        uuid: format!("uuid-{member}"),
        cluster_id: "c".into(),
        epoch: 1,
        incarnation: META,
        member,
        forgetful: false,
        copies,
        metadata: Some(metadata()),
    }
}

fn outcome(plan: &Plan) -> &Outcome {
    &plan.groups[1].outcome
}

#[test]
fn no_recovery_is_needed_with_a_majority_of_every_group() {
    let here = [disk(1, vec![copy(1, (2, 5), &[&[&[1, 2, 3]]])]), disk(3, vec![copy(1, (2, 8), &[&[&[1, 2, 3]]])])];
    let plan = plan(&here).unwrap();
    assert!(!plan.is_needed);
    assert_eq!((outcome(&plan), plan.groups[1].source), (&Outcome::Whole, 3));
    assert_eq!(plan.absent, ["m2"]);
}

#[test]
fn a_recovery_prefers_the_higher_term_to_the_longer_log() {
    let all: &[&[&[u64]]] = &[&[&[1, 2, 3]]];
    let here = [disk(1, vec![copy(1, (2, 50), all)]), disk(2, vec![copy(1, (3, 8), all)])];
    assert_eq!(plan(&here).unwrap().groups[1].source, 2);
    let equal = [disk(2, vec![copy(1, (3, 8), all)]), disk(1, vec![copy(1, (3, 8), all)])];
    assert_eq!(plan(&equal).unwrap().groups[1].source, 1);
}

#[test]
fn one_of_three_voters_cannot_rule_out_a_loss_but_one_of_two_can() {
    let of_three = plan(&[disk(2, vec![copy(1, (2, 8), &[&[&[1, 2, 3]]])])]).unwrap();
    assert!(of_three.is_needed);
    assert_eq!((outcome(&of_three), &of_three.groups[1].absent), (&Outcome::Unknown, &voters(&[1, 3])));
    let of_two = plan(&[disk(2, vec![copy(1, (2, 8), &[&[&[1, 2]]])])]).unwrap();
    assert!(of_two.is_needed);
    assert_eq!(outcome(&of_two), &Outcome::Whole);
}

#[test]
fn memberships_that_may_be_in_force_count_for_a_recovery() {
    // The last membership change is in the log, but is not known to be committed.
    let growing = plan(&[disk(1, vec![copy(1, (2, 8), &[&[&[1, 2]], &[&[1, 2, 3]]])])]).unwrap();
    assert_eq!(outcome(&growing), &Outcome::Unknown);
    // A joint membership needs a majority of both halves. One half has no majority without member 1.
    let joint = plan(&[disk(1, vec![copy(1, (2, 8), &[&[&[2, 3, 4], &[1, 2]]])])]).unwrap();
    assert_eq!(outcome(&joint), &Outcome::Whole);
    // The metadata know a later membership than the copy does.
    let mut later = disk(1, vec![copy(1, (2, 8), &[&[&[1, 2]]])]);
    later.metadata.as_mut().unwrap().groups.get_mut(&1).unwrap().changed_at = 20;
    assert_eq!(outcome(&plan(&[later]).unwrap()), &Outcome::Unknown);
}

#[test]
fn a_second_voter_unknown_to_the_metadata_may_lack_messages() {
    let grown = || vec![CopyInventory { changed_at: 6, ..copy(1, (2, 8), &[&[&[1, 2]]]) }];
    let told = |changed_at: u64, members: &[u64]| {
        let mut left = disk(2, grown());
        let placed = left.metadata.as_mut().unwrap().groups.get_mut(&1).unwrap();
        (placed.voters, placed.changed_at) = (voters(members), changed_at);
        outcome(&plan(&[left]).unwrap()).clone()
    };
    assert_eq!(told(0, &[1]), Outcome::Unknown);
    assert_eq!(told(6, &[1, 2]), Outcome::Whole);
}

#[test]
fn a_replica_of_another_generation_does_not_count_as_the_voter() {
    let seeded = CopyInventory { generation: 4, ..copy(1, (2, 8), &[&[&[1, 2]]]) };
    let plan = plan(&[disk(1, vec![seeded])]).unwrap();
    assert_eq!((outcome(&plan), plan.groups[1].source), (&Outcome::Unknown, 1));
}

/// A copy in which one message cannot be read.
fn damaged(last_index: u64) -> CopyInventory {
    let queues = vec![QueueInventory { unreadable: 1, ..queue(1, last_index - 1) }];
    CopyInventory { damage: Some("a bad block".into()), queues, ..copy(1, (2, last_index), &[&[&[1, 2, 3]]]) }
}

/// An unreadable copy, of which it is only known that entries up to `commit` were committed.
fn unusable(commit: u64) -> CopyInventory {
    CopyInventory {
        group: 1,
        incarnation: FIRST,
        commit,
        damage: Some("no checkpoint".into()),
        ..CopyInventory::default()
    }
}

#[test]
fn a_newer_replica_with_a_damaged_record_beats_an_old_intact_one() {
    let all: &[&[&[u64]]] = &[&[&[1, 2, 3]]];
    let of =
        |whole: CopyInventory, damaged: CopyInventory| plan(&[disk(1, vec![whole]), disk(2, vec![damaged])]).unwrap();
    let newer = of(copy(1, (2, 8), all), damaged(30));
    assert!(newer.is_needed);
    assert_eq!((outcome(&newer), newer.groups[1].source), (&Outcome::Damaged, 2), "one message goes, not 22 entries");
    let found: Vec<_> = newer.groups[1].copies.iter().map(|copy| copy.position.map(|it| it.index)).collect();
    assert_eq!(found, [Some(8), Some(30)], "a person sees both");
    let rotten = of(copy(1, (2, 8), all), CopyInventory { unreadable_entries: 22, ..damaged(30) });
    assert_eq!((outcome(&rotten), rotten.groups[1].source), (&Outcome::Behind { committed: 30 }, 1));
}

#[test]
fn a_damaged_replica_is_not_used_if_intact_ones_have_everything() {
    let all: &[&[&[u64]]] = &[&[&[1, 2, 3]]];
    let plan_of = |commit: u64| {
        let ahead = CopyInventory { commit, ..damaged(30) };
        let here = [disk(1, vec![copy(1, (2, 8), all)]), disk(2, vec![ahead]), disk(3, vec![copy(1, (2, 8), all)])];
        plan(&here).unwrap()
    };
    let whole = plan_of(8);
    assert_eq!((outcome(&whole), whole.groups[1].source, whole.is_needed), (&Outcome::Whole, 1, false));
    let behind = plan_of(30);
    assert_eq!((outcome(&behind), behind.groups[1].source, behind.is_needed), (&Outcome::Damaged, 2, true));
}

#[test]
fn missing_entries_are_counted_from_where_two_logs_diverge() {
    let ends = |terms: &[(u64, u64)], of: CopyInventory| CopyInventory { terms: terms.iter().copied().collect(), ..of };
    let old = |last| CopyInventory { commit: 1, ..copy(1, (1, last), &[&[&[1, 2, 3]]]) };
    let newer = || ends(&[(1, 20), (2, 30)], CopyInventory { unreadable_entries: 14, ..damaged(30) });
    let source = |old: CopyInventory| plan(&[disk(1, vec![old]), disk(2, vec![newer()])]).unwrap().groups[1].source;
    // The newer copy ends at entry 30, and 15 of its entries and messages are unreadable. The older copy in the first
    // case has the same entries only up to entry 20. Its entries 21 to 90 were never committed, so it lacks 10 entries.
    // The older copy in the second case ends at entry 14, and lacks 16.
    assert_eq!(source(ends(&[(1, 90)], old(90))), 1);
    assert_eq!(source(ends(&[(1, 14)], old(14))), 2);
}

#[test]
fn an_unusable_replica_still_shows_that_entries_were_lost() {
    let here = [disk(1, vec![copy(1, (2, 8), &[&[&[1, 2, 3]]])]), disk(2, vec![unusable(30)])];
    let behind = plan(&here).unwrap();
    assert!(behind.is_needed);
    assert_eq!((outcome(&behind), behind.groups[1].source), (&Outcome::Behind { committed: 30 }, 1));
    let alone = plan(&[disk(1, vec![unusable(30)]), disk(2, vec![unusable(30)])]).unwrap();
    assert_eq!((outcome(&alone), alone.groups[1].position), (&Outcome::NoCopy, None));
    assert_eq!(alone.recovery(5).groups[&RaftGroupId(1)].index, 0, "it is born anew");
}

#[test]
fn the_least_damaged_replica_is_chosen_if_all_are_damaged() {
    let worse = CopyInventory { unreadable_entries: 2, ..damaged(30) };
    let plan = plan(&[disk(1, vec![worse]), disk(2, vec![damaged(30)]), disk(3, vec![damaged(20)])]).unwrap();
    let group = &plan.groups[1];
    assert!(plan.is_needed && group.may_lose());
    assert_eq!((&group.outcome, group.source, group.unreadable_entries), (&Outcome::Damaged, 2, 0));
    assert_eq!((group.queues[0].messages, group.queues[0].unreadable), (29, 1));
    assert_eq!(plan.recovery(5).groups[&RaftGroupId(1)].index, 30);
}

#[test]
fn a_replica_too_damaged_for_an_earlier_recovery_is_still_used() {
    let mut here = disk(2, vec![damaged(30)]);
    let placed = here.metadata.as_mut().unwrap().groups.get_mut(&1).unwrap();
    let begun = vec![Replica { member: 2, generation: 3 }];
    (placed.incarnation, placed.voters, placed.changed_at) = (GroupIncarnation { counter: 2, nonce: 9 }, begun, 2);
    let plan = plan(&[here]).unwrap();
    let group = &plan.groups[1];
    assert_eq!((&group.outcome, group.source, group.incarnation), (&Outcome::Damaged, 2, FIRST));
    assert_eq!((group.position.map(|it| it.index), group.next_incarnation(5).counter), (Some(30), 3));
    assert!(plan.is_needed);
}

/// Regression: a queue had been recovered on its own, and the disks with the newest metadata were lost later. The
/// remaining metadata knew only the copy from before that recovery, and the plan chose it.
#[test]
fn a_group_continues_from_an_incarnation_unknown_to_the_metadata() {
    let all: &[&[&[u64]]] = &[&[&[1, 2, 3]]];
    let second = GroupIncarnation { counter: 2, nonce: 9 };
    let plan_of = |later: CopyInventory| {
        let later = CopyInventory { incarnation: second, ..later };
        plan(&[disk(1, vec![copy(1, (2, 8), all)]), disk(2, vec![copy(1, (2, 8), all), later])]).unwrap()
    };
    let alone = vec![vec![vec![Replica { member: 2, generation: 1 }]]];
    let used = plan_of(CopyInventory { generation: 1, memberships: alone, ..copy(1, (3, 30), all) });
    let group = &used.groups[1];
    assert_eq!((&group.outcome, group.source, group.incarnation), (&Outcome::Unknown, 2, second));
    assert_eq!((group.position.map(|it| it.index), group.next_incarnation(5).counter), (Some(30), 3));
    assert_eq!((group.queues[0].messages, used.is_needed), (30, true));
    let unused = plan_of(unusable(30));
    assert_eq!((outcome(&unused), unused.groups[1].incarnation), (&Outcome::Behind { committed: 30 }, FIRST));
    assert!(unused.is_needed);
    assert_eq!(outcome(&plan_of(unusable(0))), &Outcome::Unknown);
}

#[test]
fn damaged_metadata_are_used_if_no_others_are_left() {
    let mut here = disk(1, vec![copy(1, (2, 8), &[&[&[1]]])]);
    here.copies[0].damage = Some("a bad block".into());
    let plan = plan(&[here]).unwrap();
    assert_eq!((&plan.metadata().outcome, plan.is_needed), (&Outcome::Damaged, true));
}

#[test]
fn a_group_that_was_never_created_is_not_reported_as_lost() {
    let plan_of = |members: &[u64]| {
        let disks: Vec<DiskInventory> = members.iter().map(|member| disk(*member, Vec::new())).collect();
        plan(&disks).unwrap()
    };
    assert_eq!((outcome(&plan_of(&[1, 2])), plan_of(&[1, 2]).is_needed), (&Outcome::Unborn, false));
    assert_eq!(outcome(&plan_of(&[1])), &Outcome::NoCopy);
    let mut forgetful = [disk(1, Vec::new()), disk(2, Vec::new())];
    forgetful.iter_mut().for_each(|disk| disk.forgetful = true);
    assert_eq!(outcome(&plan(&forgetful).unwrap()), &Outcome::NoCopy, "what is not there may have been");
}

#[test]
fn a_group_newer_than_the_metadata_is_adopted() {
    let mut here = disk(1, vec![copy(1, (2, 8), &[&[&[1]]]), copy(9, (2, 4), &[&[&[1]]])]);
    let newer = plan(std::slice::from_ref(&here)).unwrap();
    let adopted = newer.groups.iter().find(|group| group.group == 9).unwrap();
    assert_eq!((&adopted.adopted, &adopted.outcome), (&vec![queue(9, 4)], &Outcome::Unknown));
    assert_eq!(newer.recovery(5).last_group, RaftGroupId(9), "no new group is numbered as it");
    here.metadata.as_mut().unwrap().last_group = 9;
    let deleted = plan(&[here]).unwrap();
    assert_eq!(deleted.groups[2].outcome, Outcome::Deleted);
    assert!(!deleted.recovery(5).groups.contains_key(&RaftGroupId(9)));
}

/// Regression: a copy in which no queue's name could be read was treated as a copy of a deleted group.
#[test]
fn an_unreadable_group_newer_than_the_metadata_counts_as_lost() {
    let here = disk(1, vec![copy(1, (2, 8), &[&[&[1]]]), CopyInventory { group: 9, ..unusable(30) }]);
    let plan = plan(&[here]).unwrap();
    assert_eq!((&plan.groups[2].outcome, plan.is_needed), (&Outcome::NoCopy, true));
}

/// Regression: the disk of a member that the remaining metadata did not know showed more confirmed entries. This was
/// ignored.
#[test]
fn the_disk_of_an_unknown_member_shows_that_entries_were_lost() {
    let all: &[&[&[u64]]] = &[&[&[1, 2, 3]]];
    let second = GroupIncarnation { counter: 2, nonce: 9 };
    let mut unknown =
        disk(4, vec![CopyInventory { incarnation: second, ..copy(1, (3, 30), &[&[&[4]]]) }, copy(9, (1, 4), all)]);
    (unknown.copies[0].last_index, unknown.metadata) = (0, None);
    let here = [disk(1, vec![copy(1, (2, 8), all)]), disk(2, vec![copy(1, (2, 8), all)]), unknown];
    let plan = plan(&here).unwrap();
    assert_eq!(plan.disks[2].role, Role::Unknown);
    assert_eq!((outcome(&plan), plan.groups[1].next_incarnation(5).counter), (&Outcome::Behind { committed: 30 }, 3));
    let newer = &plan.groups[2];
    assert_eq!((&newer.outcome, newer.queues[0].name.as_str(), newer.queues[0].messages), (&Outcome::NoCopy, "q9", 0));
}

#[test]
fn disks_that_do_not_belong_together_are_refused() {
    let all: &[&[&[u64]]] = &[&[&[1, 2, 3]]];
    let some = |member| disk(member, vec![copy(1, (2, 8), all)]);
    assert_eq!(plan(&[]), Err(PlanError::NoDisk));
    assert_eq!(plan(&[some(1), some(1)]), Err(PlanError::SameMember("m1".into())));
    let other = DiskInventory { cluster_id: "d".into(), ..some(2) };
    assert!(matches!(plan(&[some(1), other]), Err(PlanError::OtherCluster(..))));
    let elsewhere = DiskInventory { incarnation: GroupIncarnation { counter: 1, nonce: 3 }, ..some(2) };
    assert_eq!(plan(&[some(1), elsewhere]), Err(PlanError::TwoRecoveries("m1".into(), "m2".into())));
    let mut blind = some(1);
    (blind.copies[0].last_index, blind.copies[0].damage) = (0, Some("a bad block".into()));
    assert!(matches!(plan(&[blind]), Err(PlanError::NoMetadata { damage, .. }) if damage.contains("a bad block")));
}

#[test]
fn a_disk_of_an_earlier_epoch_is_ignored() {
    let all: &[&[&[u64]]] = &[&[&[1, 2, 3]]];
    let mut stale = disk(2, vec![copy(1, (9, 99), all)]);
    let recovered = disk(1, vec![copy(1, (2, 8), all)]);
    let incarnation = GroupIncarnation { counter: 1, nonce: 4 };
    let mut recovered = DiskInventory { epoch: 2, incarnation, ..recovered };
    recovered.copies[0].incarnation = incarnation;
    stale.epoch = 1;
    let plan = plan(&[recovered, stale]).unwrap();
    assert_eq!(plan.disks.iter().map(|disk| disk.role).collect::<Vec<_>>(), [Role::GoesOn, Role::Stale]);
    assert_eq!((outcome(&plan), plan.groups[1].source, plan.next_epoch()), (&Outcome::Unknown, 1, 3));
    for (group, before) in plan.groups.iter().zip([1, 1]) {
        let next = group.next_incarnation(77);
        assert_eq!((next.counter, next.nonce), (before + 1, 77));
    }
    assert_eq!(plan.recovery(77).members, BTreeSet::from([MemberId(1)]));
}

/// The plan for the only remaining one of three disks, with these policies for its queue.
fn lonely(on_failure: bool, on_shutdown: bool, copies: Vec<CopyInventory>) -> Plan {
    let mut inventory = disk(1, copies);
    let queues = &mut inventory.metadata.as_mut().unwrap().groups.get_mut(&1).unwrap().queues;
    (queues[0].promote_on_failure, queues[0].promote_on_shutdown) = (on_failure, on_shutdown);
    plan(&[inventory]).unwrap()
}

/// Guards against this bug: the operator could recover a cluster by force, and lose bindings, although no policy had
/// said `always`.
#[test]
fn a_recovery_is_automatic_only_if_all_affected_policies_say_so() {
    let left = || vec![copy(1, (2, 5), &[&[&[1, 2, 3]]])];
    assert!(
        lonely(false, true, left()).needs_manual_decision(false).unwrap().contains("ha-promote-on-failure: always")
    );
    assert!(
        lonely(true, false, left()).needs_manual_decision(true).unwrap().contains("ha-promote-on-shutdown: always")
    );
    assert_eq!(lonely(true, false, left()).needs_manual_decision(false), None, "the metadata go with their queues");
    assert_eq!(lonely(false, true, left()).needs_manual_decision(true), None);
    let nothing = lonely(true, true, Vec::new());
    assert_eq!(*outcome(&nothing), Outcome::NoCopy);
    assert!(nothing.needs_manual_decision(false).unwrap().contains("no copy is left"));
    // A queue that the metadata do not know has no known policy.
    let newer = CopyInventory { queues: vec![queue(9, 3)], ..copy(7, (1, 4), &[&[&[1, 2, 3]]]) };
    let plan = lonely(true, true, vec![copy(1, (2, 5), &[&[&[1, 2, 3]]]), newer]);
    assert!(plan.needs_manual_decision(false).unwrap().contains("'q9'"));
    // The queue's messages are safe, but its bindings may be newer than the remaining metadata.
    let whole = lonely(false, false, vec![copy(1, (2, 5), &[&[&[1, 2]]])]);
    assert_eq!(*outcome(&whole), Outcome::Whole);
    assert!(whole.needs_manual_decision(false).unwrap().contains("ha-promote-on-failure: always"));
}

#[test]
fn a_canary_queue_neither_permits_nor_prevents_an_automatic_recovery() {
    let canary = QueueInventory { vhost: holdfast_machines::meta::CANARY_VHOST.into(), ..queue(9, 3) };
    let canary = CopyInventory { queues: vec![canary], ..copy(7, (1, 4), &[&[&[1, 2, 3]]]) };
    let mut plan = lonely(true, true, vec![copy(1, (2, 5), &[&[&[1, 2, 3]]]), canary]);
    assert_eq!(plan.needs_manual_decision(false), None);
    plan.groups.retain(|group| group.group != 1);
    assert!(plan.needs_manual_decision(false).unwrap().contains("there is no queue"));
}

#[test]
fn diverged_copies_have_no_vote_and_are_chosen_only_if_the_others_have_no_majority() {
    for (group, first_diverged, is_needed, source) in
        [(0, 3, false, 2), (0, 2, true, 3), (1, 3, false, 2), (1, 1, true, 3)]
    {
        let disks = [1, 2, 3].map(|member| {
            let mut disk = disk(member, vec![copy(1, (1, 9), &[&[&[1, 2, 3]]])]);
            let longer = copy(group as u64, (1, 9 + member), &[&[&[1, 2, 3]]]);
            disk.copies[group] = CopyInventory { is_diverged: member >= first_diverged, ..longer };
            disk
        });
        let plan = plan(&disks).unwrap();
        let planned = &plan.groups[group];
        assert_eq!((plan.is_needed, planned.source, &planned.outcome), (is_needed, source, &Outcome::Diverged));
        assert!(plan.needs_manual_decision(false).is_some_and(|why| why.contains("diverged")));
    }
}
