//! The simulator's test of itself: it finds each planted bug within 200 seeds.
//!
//! `make mutants` also plants the bugs inside production crates, and prints how many seeds each bug needed.

#[cfg(feature = "mutants")]
use holdfast_sim::dynamic_faults::DynamicProfile;
use holdfast_sim::minimize::minimize;
#[cfg(feature = "mutants")]
use holdfast_sim::minimize::minimize_dynamic;
use holdfast_sim::mutants::Mutation;
use holdfast_sim::run::Run;
#[cfg(feature = "mutants")]
use holdfast_sim::run_plan::{PlanSubset, Profile};
use holdfast_sim::seed_runner::{Campaign, find};

const CAMPAIGN: Campaign = Campaign { first: 1, seeds: 200, threads: 2, min_per_minute: 0 };

#[test]
#[ignore = "hundreds of seeds: make mutants plays them"]
fn every_planted_bug_is_found_within_200_seeds() {
    let missed: Vec<String> =
        Mutation::ALL.iter().filter(|bug| find(&CAMPAIGN, **bug).is_none()).map(|bug| bug.name()).collect();
    assert_eq!(missed, Vec::<String>::new(), "not found within {} seeds", CAMPAIGN.seeds);
}

#[test]
#[ignore = "dozens of runs, each to its end: make mutants plays them"]
fn a_minimised_failing_run_still_fails_when_replayed() {
    let bug = Mutation::SyncSkipped;
    let failure = find(&CAMPAIGN, bug).expect("a build that never syncs loses something");
    let run = Run { mutation: Some(bug), ..Run::new(bug.profile(), failure.seed) };
    let (smaller, failure) = minimize(&run).expect("the same run fails again");
    assert!(smaller.plan().faults.len() < run.plan().faults.len());
    let again = smaller.play(None).expect_err("what is left of it still fails");
    assert_eq!(again.what, failure.what);
}

#[cfg(feature = "mutants")]
#[test]
fn a_minimised_run_with_random_faults_still_fails_when_replayed() {
    let bug = Some(Mutation::LateReportAccepted);
    let play = |seed: u64, subset: &PlanSubset| DynamicProfile::Replicas.play(seed, bug, subset, None).err();
    let found = (1..=200).find_map(|seed| play(seed, &PlanSubset::default()));
    let whole = found.expect("what a disk says too late breaks a log");
    let (subset, failure) =
        minimize_dynamic(DynamicProfile::Replicas, whole.seed, bug, &PlanSubset::default()).expect("it fails again");
    assert!(
        subset.faults.as_ref().is_some_and(|kept| !kept.is_empty() && kept.len() < whole.drawn.len()),
        "{subset:?}"
    );
    let again = play(whole.seed, &subset).expect("what is left of it still fails");
    assert_eq!(again.what, failure.what);
}

/// After a panic, the replica restarts from its disk, and clients notice only a delay.
#[cfg(feature = "mutants")]
#[test]
fn panics_in_replica_code_lose_nothing() {
    let mut panicked = 0;
    for (profile, seeds) in [(Profile::Mixed, 1..=60), (Profile::Small, 1..=100), (Profile::Storm, 1..=40)] {
        for seed in seeds {
            let run = Run { mutation: Some(Mutation::CodePanics), ..Run::new(profile, seed) };
            let summary = run.play(None).unwrap_or_else(|failure| panic!("{profile:?}, seed {seed}: {}", failure.what));
            panicked += summary.repairs.panicked;
        }
    }
    assert!(panicked > 200, "{panicked} panics");
}

/// The test starts itself as a process, to see what that prints.
#[cfg(feature = "mutants")]
#[test]
fn only_an_unexpected_panic_is_printed() {
    const IS_CHILD: &str = "HOLDFAST_SIM_PANICS";
    if std::env::var_os(IS_CHILD).is_some() {
        let play = |seed| Run { mutation: Some(Mutation::CodePanics), ..Run::new(Profile::Small, seed) }.play(None);
        let seed = (1..=100).find(|seed| play(*seed).is_ok_and(|summary| summary.repairs.panicked > 0));
        panic!("after the planted panics of {seed:?}");
    }
    let child = std::process::Command::new(std::env::current_exe().expect("this test's program"))
        .args(["--exact", "mutants::only_an_unexpected_panic_is_printed", "--nocapture"])
        .envs([(IS_CHILD, "1"), ("RUST_BACKTRACE", "1")])
        .output();
    let printed = String::from_utf8(child.expect("it starts").stderr).expect("text");
    assert_eq!(printed.matches("panicked at").count(), 1, "{printed}");
    for wanted in ["tests/scenarios/mutants.rs:", "after the planted panics of Some(", "stack backtrace"] {
        assert!(printed.contains(wanted), "{printed}");
    }
}
