//! Backups and archives while members die, stop and are cut off: a few seeds. `holdfast-sim --profile backups` and
//! `--profile archive` run more.

use holdfast_sim::dynamic_faults::DynamicProfile;
use holdfast_sim::run::Run;
use holdfast_sim::run_plan::{PlanSubset, Profile};

#[test]
#[ignore = "slow"]
fn a_barrier_is_consistent_over_all_queues_under_faults() {
    for seed in 1..=2 {
        if let Err(failure) = DynamicProfile::Backups.play(seed, None, &PlanSubset::default(), None) {
            panic!("seed {seed}: {}\n{}", failure.what, failure.trace.join("\n"));
        }
    }
}

/// Slow links, a store that is away, a switchover, a failover, and a forced recovery of queues.
#[test]
#[ignore = "slow"]
fn every_point_of_an_archive_is_consistent_under_faults() {
    for seed in [1, 22, 3, 4, 5] {
        match Run::new(Profile::Archive, seed).play(None) {
            Ok(summary) => assert!(summary.points > 5, "seed {seed}: {summary:?}"),
            Err(failure) => panic!("seed {seed}: {}\n{}", failure.what, failure.trace.join("\n")),
        }
    }
}
