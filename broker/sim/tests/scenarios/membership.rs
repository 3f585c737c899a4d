//! Members that come, go, lose their disks and find them damaged: one seed. `holdfast-sim --profile membership` runs
//! more.

use holdfast_sim::dynamic_faults::DynamicProfile;
use holdfast_sim::membership::Kind;
use holdfast_sim::mutants::Mutation;
use holdfast_sim::run::{Failure, Summary};
use holdfast_sim::run_plan::PlanSubset;

fn play(kind: Kind, seed: u64, mutation: Option<Mutation>) -> Result<Summary, Box<Failure>> {
    DynamicProfile::Members(kind).play(seed, mutation, &PlanSubset::default(), None)
}

#[test]
fn nothing_is_lost_when_members_join_leave_and_are_replaced() {
    if let Err(failure) = play(Kind::Members, 1, None) {
        panic!("seed 1: {}\n{}", failure.what, failure.trace.join("\n"));
    }
}

#[test]
#[ignore = "slow"]
fn nothing_is_lost_when_replication_policies_change_under_load() {
    if let Err(failure) = play(Kind::Policies, 1, None) {
        panic!("seed 1: {}\n{}", failure.what, failure.trace.join("\n"));
    }
}

#[test]
#[ignore = "slow"]
fn a_joining_member_gets_its_share_of_busy_queues() {
    if let Err(failure) = play(Kind::Growth, 1, None) {
        panic!("seed 1: {}\n{}", failure.what, failure.trace.join("\n"));
    }
}

#[test]
fn replicas_leave_a_full_volume_and_overrun_no_other() {
    if let Err(failure) = play(Kind::Volumes, 1, None) {
        panic!("seed 1: {}\n{}", failure.what, failure.trace.join("\n"));
    }
}

#[test]
#[ignore = "slow"]
fn queues_with_two_replicas_recover_from_a_lost_disk_by_themselves() {
    if let Err(failure) = play(Kind::Halves, 1, None) {
        panic!("seed 1: {}\n{}", failure.what, failure.trace.join("\n"));
    }
}

#[test]
#[ignore = "slow"]
fn a_disk_that_was_copied_later_is_kept_until_it_is_given_up() {
    for seed in 1..=8 {
        if let Err(failure) = DynamicProfile::Diverged.play(seed, None, &PlanSubset::default(), None) {
            panic!("seed {seed}: {}\n{}", failure.what, failure.trace.join("\n"));
        }
    }
}

#[test]
#[ignore = "slow"]
fn runs_with_lost_disks_find_members_that_never_sync() {
    for kind in [Kind::Members, Kind::Halves] {
        let mut seeds = 1..=10;
        let found = seeds.find(|seed| play(kind, *seed, Some(Mutation::SyncSkipped)).is_err());
        assert!(found.is_some(), "{kind:?}");
    }
}

#[test]
#[ignore = "slow"]
fn copies_of_the_disks_do_not_harm_their_originals() {
    for seed in 1..=4 {
        if let Err(failure) = DynamicProfile::Copies.play(seed, None, &PlanSubset::default(), None) {
            panic!("seed {seed}: {}\n{}", failure.what, failure.trace.join("\n"));
        }
    }
}

#[test]
fn quotas_destroy_no_work() {
    for seed in 1..=3 {
        if let Err(failure) = DynamicProfile::Quotas.play(seed, None, &PlanSubset::default(), None) {
            panic!("seed {seed}: {}\n{}", failure.what, failure.trace.join("\n"));
        }
    }
}
