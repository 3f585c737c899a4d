//! Helpers for simulations that choose random faults while they run, instead of planning them in advance.
//!
//! The state of the cluster determines which faults are possible.
//!
//! Each fault has a random stream of its own. Leaving one fault out hardly changes the later ones, so a failing run can
//! be minimised.

use std::collections::BTreeMap;

use crate::membership::{self, Kind};
use crate::mutants::Mutation;
use crate::rng::Rng;
use crate::run::{Failure, Summary, Watch};
use crate::run_plan::PlanSubset;
use crate::{backups, cloned_disks, diverged_disks_scenario, quotas, raft_only};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DynamicProfile {
    /// Members, policies or disks change.
    Members(Kind),
    /// Backups are made under load.
    Backups,
    /// Disks are restored from copies of different ages.
    Diverged,
    /// Copies of the disks run beside their originals.
    Copies,
    /// Workers without confirms meet quotas.
    Quotas,
    /// Replication and journal alone.
    Replicas,
}

impl DynamicProfile {
    /// The profile's name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Members(kind) => kind.name(),
            Self::Backups => "backups",
            Self::Diverged => "diverged",
            Self::Copies => "copies",
            Self::Quotas => "quotas",
            Self::Replicas => "replicas",
        }
    }

    /// Runs one seed with the faults that `cut` keeps. With `live`, everything is printed as it happens.
    ///
    /// # Errors
    /// What broke, with the trace that led to it.
    pub fn play(
        self,
        seed: u64,
        mutation: Option<Mutation>,
        subset: &PlanSubset,
        live: Option<Watch>,
    ) -> Result<Summary, Box<Failure>> {
        let mut rngs = FaultRngs::new(seed, subset);
        let outcome = match self {
            Self::Members(kind) => membership::run_seed(kind, seed, mutation, &mut rngs, live),
            Self::Backups => backups::run_seed(seed, mutation, &mut rngs, live),
            Self::Diverged => diverged_disks_scenario::run_seed(seed, mutation, live),
            Self::Copies => cloned_disks::run_seed(seed, mutation, live),
            Self::Quotas => quotas::run_seed(seed, mutation, live),
            Self::Replicas => raft_only::run_dynamic(seed, mutation, &mut rngs, live.is_some()),
        };
        outcome.map_err(|failure| Box::new(Failure { drawn: rngs.places(), ..*failure }))
    }
}

/// The kinds of faults in one run. Each kind is numbered separately, so one kind does not affect the random streams of
/// the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    /// A failure that ends after a while.
    Transient,
    /// Members, policies or disks change.
    Change,
}

/// The random streams of a run's faults.
#[derive(Clone, Debug)]
pub struct FaultRngs {
    seed: u64,
    counts: BTreeMap<FaultKind, usize>,
    kept: Option<Vec<usize>>,
    ends_us: Option<u64>,
}

impl FaultRngs {
    /// The faults of a seed, without those that `cut` leaves out.
    #[must_use]
    pub fn new(seed: u64, subset: &PlanSubset) -> Self {
        Self { seed, counts: BTreeMap::new(), kept: subset.faults.clone(), ends_us: subset.faults_us }
    }

    /// How long faults occur, in virtual time: `faults_us`, or less if [`PlanSubset::faults_us`] is less.
    #[must_use]
    pub fn faults_us(&self, faults_us: u64) -> u64 {
        self.ends_us.map_or(faults_us, |ends_us| ends_us.min(faults_us))
    }

    /// Replaces `rng` by the random stream of the next fault, and returns the previous stream. The caller must put the
    /// previous stream back after the fault. Returns `None`, and leaves `rng` alone, if the fault is left out of the
    /// run.
    pub fn next(&mut self, fault: FaultKind, rng: &mut Rng) -> Option<Rng> {
        let count = self.counts.entry(fault).or_default();
        let place = place(fault, *count);
        *count += 1;
        let is_kept = self.kept.as_ref().is_none_or(|kept| kept.contains(&place));
        let stream = Rng::new(self.seed).split(place as u64 + 1);
        is_kept.then(|| std::mem::replace(rng, stream))
    }

    #[must_use]
    pub fn places(&self) -> Vec<usize> {
        let mut places: Vec<usize> =
            self.counts.iter().flat_map(|(fault, count)| (0..*count).map(|at| place(*fault, at))).collect();
        places.sort_unstable();
        places
    }
}

/// The number by which [`PlanSubset::faults`] names a fault. `at` is the number of earlier faults of the same kind.
/// Faults have even places and changes odd ones.
fn place(fault: FaultKind, at: usize) -> usize {
    at * 2 + usize::from(fault == FaultKind::Change)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaving_out_a_fault_does_not_change_the_others() {
        let draw = |kept: Option<Vec<usize>>| {
            let mut rngs = FaultRngs::new(7, &PlanSubset { faults: kept, ..PlanSubset::default() });
            let faults = [FaultKind::Transient, FaultKind::Change, FaultKind::Transient, FaultKind::Change];
            let drawn = faults.map(|fault| {
                let mut rng = Rng::new(1);
                rngs.next(fault, &mut rng).map(|_| rng.draw())
            });
            (drawn, rngs.places())
        };
        let (all, places) = draw(None);
        assert_eq!(places, [0, 1, 2, 3]);
        assert!(all.iter().all(Option::is_some) && all[0] != all[2]);
        let (some, places) = draw(Some(vec![1, 2]));
        assert_eq!((some, places.len()), ([None, all[1], all[2], None], 4));
    }
}
