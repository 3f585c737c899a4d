//! Replication under faults, without clients: three hosts with production journals.

use holdfast_sim::raft_only::run_seed;

#[test]
fn replicas_agree_and_lose_nothing_under_random_faults() {
    for seed in 1..=5 {
        if let Err((what, trace)) = run_seed(seed, None, false) {
            panic!("seed {seed}: {what}\n{}", trace.join("\n"));
        }
    }
}

#[test]
fn the_same_seed_gives_the_same_replication_run() {
    let runs = [7, 7].map(|seed| run_seed(seed, None, false).expect("a clean seed").digest);
    assert_eq!(runs[0], runs[1]);
}
