//! Runs seeds, and shortens the steps of those that fail.

use std::{collections::BTreeSet, env};

use super::{invariants::Violation, run::run, seeds, steps::Step};

/// The seeds of `make test`.
const SEEDS: u64 = 12;

/// Fails the test, with the trace of the run, unless these steps keep all invariants.
#[track_caller]
pub fn assert_holds(steps: &[Step]) {
    if let Err(violation) = run(steps, true) {
        panic!("{violation}");
    }
}

fn select(steps: &[Step], positions: &[usize]) -> Vec<Step> {
    positions.iter().map(|at| steps[*at]).collect()
}

/// The positions of steps that fail the same check, and of which none can be left out.
fn shrink(steps: &[Step], mut violation: Violation) -> (Vec<usize>, Violation) {
    let mut kept = Vec::from_iter(0..steps.len());
    let (mut at, mut needed_in_row) = (0, 0);
    while needed_in_row < kept.len() {
        at = (at + kept.len() - 1) % kept.len();
        let mut fewer = kept.clone();
        fewer.remove(at);
        match run(&select(steps, &fewer), false) {
            Err(same) if same.rule == violation.rule => (kept, violation, needed_in_row) = (fewer, same, 0),
            _ => needed_in_row += 1,
        }
    }
    (kept, violation)
}

fn variable<T: std::str::FromStr>(name: &str) -> Option<Vec<T>> {
    let text = env::var(name).ok().filter(|text| !text.is_empty())?;
    Some(text.split(',').map(|it| it.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text}"))).collect())
}

/// `HOLDFAST_SEEDS` seeds run from `HOLDFAST_SEED` on. A seed alone is traced, with only the steps at the positions in
/// `HOLDFAST_STEPS` if that is set. `HOLDFAST_WITH=Cordon+Replace` leaves out seeds whose steps lack these texts.
#[test]
fn seeds_keep_the_invariants() {
    let number = |name| variable::<u64>(name).map(|numbers| numbers[0]);
    let (first, count) = (number("HOLDFAST_SEED"), number("HOLDFAST_SEEDS"));
    if let (Some(seed), None) = (first, count) {
        let steps = seeds::steps(seed);
        return assert_holds(&variable("HOLDFAST_STEPS").map_or(steps.clone(), |kept| select(&steps, &kept)));
    }
    let (first, count) = (first.unwrap_or(0), count.unwrap_or(SEEDS));
    let wanted = env::var("HOLDFAST_WITH").unwrap_or_default();
    let (mut failed, mut shortened) = (Vec::new(), BTreeSet::new());
    for seed in first..first + count {
        if seed > first && (seed - first).is_multiple_of(50) {
            println!("{} seeds have run, and {} have failed", seed - first, failed.len());
        }
        let steps = seeds::steps(seed);
        if !wanted.split('+').all(|text| format!("{steps:?}").contains(text)) {
            continue;
        }
        let Err(violation) = run(&steps, false) else { continue };
        failed.push(seed);
        // Shortening takes many runs, so each check gets it once.
        if env::var("HOLDFAST_SHRINK").is_ok_and(|it| it == "no") || !shortened.insert(violation.rule) {
            println!("seed {seed}: {violation}\n  steps: {steps:?}");
            continue;
        }
        let (kept, violation) = shrink(&steps, violation);
        let positions = Vec::from_iter(kept.iter().map(usize::to_string)).join(",");
        println!("seed {seed}: {violation}\n  shortest steps: {:?}", select(&steps, &kept));
        println!("  repeat them: make sim-operator SEED={seed} STEPS={positions}");
    }
    assert!(failed.is_empty(), "{} of {count} seeds fail: {failed:?}", failed.len());
}
