//! Shrinks a failing simulation to a smaller one that still fails, with fewer faults, fewer clients and a shorter
//! duration.
//!
//! It first tries removing half of the faults at a time, and finally single ones (delta debugging, Zeller and
//! Hildebrandt 2002).

use std::mem::discriminant;

use crate::client::Role;
use crate::dynamic_faults::DynamicProfile;
use crate::fault_injection::Fault;
use crate::mutants::Mutation;
use crate::run::{Failure, Run};
use crate::run_plan::{Plan, PlanSubset, PlannedClient, SECOND_US};

/// Maximum number of runs.
const TRIES: usize = 400;
/// The time with faults is shortened by at least this much in each step.
const SHORTEST_STEP_US: u64 = 100_000;
/// The longest time with faults in a run that draws its faults.
const LONGEST_DYNAMIC_US: u64 = 100 * SECOND_US;

/// The smallest failing run that was found, and its failure; `None` if the run does not fail.
#[must_use]
pub fn minimize(run: &Run) -> Option<(Run, Failure)> {
    let plan = run.plan();
    let all = PlanSubset {
        faults: Some(run.subset.faults.clone().unwrap_or_else(|| (0..plan.faults.len()).collect())),
        clients: Some(run.subset.clients.clone().unwrap_or_else(|| (0..plan.clients.len()).collect())),
        faults_us: Some(plan.faults_us),
    };
    let play = |subset: &PlanSubset| {
        let smaller = Run { subset: subset.clone(), ..run.clone() };
        can_be_judged(&smaller.plan(), &plan).then(|| smaller.play(None).err())?
    };
    let (subset, failure) = Search::of(&play, run.subset.clone(), all)?.play_on();
    println!("minimize: replay it with: {}", command(&run.profile.arguments(), run.seed, run.mutation, &subset));
    Some((Run { subset, ..run.clone() }, failure))
}

/// Whether `smaller` has each kind of client that the verdict on `whole` relies on. Without its last reader, a queue
/// would seem to have lost its messages.
fn can_be_judged(smaller: &Plan, whole: &Plan) -> bool {
    let is_alike = |one: &PlannedClient, other: &PlannedClient| match (&one.role, &other.role) {
        (Role::Exact(one), Role::Exact(other)) => one == other,
        (role, other_role) => discriminant(role) == discriminant(other_role) && one.queue == other.queue,
    };
    let is_optional = |it: &PlannedClient| matches!(it.role, Role::Producer { .. } | Role::Churner { .. });
    let is_kept = |client| smaller.clients.iter().flatten().any(|kept| is_alike(kept, client));
    let late_consumers = |plan: &Plan| plan.faults.iter().filter(|it| matches!(it.fault, Fault::Open { .. })).count();
    whole.clients.iter().flatten().all(|client| is_optional(client) || is_kept(client))
        && late_consumers(smaller) == late_consumers(whole)
}

/// As [`minimize`], for a run that draws its faults. It keeps all clients.
#[must_use]
pub fn minimize_dynamic(
    drawn: DynamicProfile,
    seed: u64,
    mutation: Option<Mutation>,
    subset: &PlanSubset,
) -> Option<(PlanSubset, Failure)> {
    let play = |subset: &PlanSubset| drawn.play(seed, mutation, subset, None).err();
    let all = PlanSubset {
        faults: None,
        clients: Some(Vec::new()),
        faults_us: subset.faults_us.or(Some(LONGEST_DYNAMIC_US)),
    };
    let (subset, failure) = Search::of(&play, subset.clone(), all)?.play_on();
    println!("minimize: replay it with: {}", command(&format!("--profile {}", drawn.name()), seed, mutation, &subset));
    Some((subset, failure))
}

/// The command that replays a run.
fn command(profile: &str, seed: u64, mutation: Option<Mutation>, subset: &PlanSubset) -> String {
    let list = |kept: &[usize]| kept.iter().map(usize::to_string).collect::<Vec<_>>().join(",");
    let mut words = vec!["holdfast-sim".to_owned(), profile.to_owned(), format!("--seed {seed}")];
    words.extend(mutation.map(|mutation| format!("--mutation {}", mutation.name())));
    words.extend(subset.faults.as_ref().map(|kept| format!("--strikes {}", list(kept))));
    words.extend(subset.clients.as_ref().map(|kept| format!("--clients {}", list(kept))));
    words.extend(subset.faults_us.map(|us| format!("--faults-ms {}", us / 1000)));
    words.join(" ")
}

struct Search<'a> {
    play: &'a dyn Fn(&PlanSubset) -> Option<Box<Failure>>,
    best: PlanSubset,
    failure: Failure,
    /// Lists all parts of the whole run. If a list in `best` is `None`, that means all parts too.
    all: PlanSubset,
    tries: usize,
}

impl<'a> Search<'a> {
    /// Begins with the run that `best` describes; `None` if that run does not fail. `all` lists the parts of the whole
    /// run, except faults that are drawn during the run. The failure names these.
    fn of(play: &'a dyn Fn(&PlanSubset) -> Option<Box<Failure>>, best: PlanSubset, all: PlanSubset) -> Option<Self> {
        let failure = *play(&best)?;
        let fault_indexes = all.faults.or_else(|| Some(failure.drawn.clone()));
        Some(Self { play, best, failure, all: PlanSubset { faults: fault_indexes, ..all }, tries: 0 })
    }

    fn play_on(mut self) -> (PlanSubset, Failure) {
        self.report("");
        loop {
            let before = self.best.clone();
            self.shorten();
            self.drop_some(Self::faults, |subset, kept| subset.faults = Some(kept));
            self.drop_some(Self::clients, |subset, kept| subset.clients = Some(kept));
            if self.best == before || self.tries >= TRIES {
                break;
            }
        }
        self.report(" are left");
        (self.best, self.failure)
    }

    fn report(&self, what: &str) {
        let clients = match self.clients().len() {
            0 => String::new(),
            clients => format!(", {clients} clients"),
        };
        println!("minimize: {} strikes{clients}{what}: {}", self.faults().len(), self.failure.what);
    }

    fn faults(&self) -> Vec<usize> {
        self.best.faults.clone().or_else(|| self.all.faults.clone()).unwrap_or_default()
    }

    fn clients(&self) -> Vec<usize> {
        self.best.clients.clone().or_else(|| self.all.clients.clone()).unwrap_or_default()
    }

    fn faults_us(&self) -> u64 {
        self.best.faults_us.or(self.all.faults_us).unwrap_or_default()
    }

    /// Accepts the smaller run if it fails, even with another failure.
    fn try_subset(&mut self, subset: PlanSubset) -> bool {
        self.tries += 1;
        let Some(failure) = (self.play)(&subset) else { return false };
        (self.best, self.failure) = (subset, *failure);
        true
    }

    /// Shortens the time with faults, by half at first. Whenever the shorter run does not fail, tries to cut off only
    /// half as much.
    fn shorten(&mut self) {
        let mut step = self.faults_us() / 2;
        while step >= SHORTEST_STEP_US && self.tries < TRIES {
            let end = self.faults_us().saturating_sub(step);
            if !self.try_subset(PlanSubset { faults_us: Some(end), ..self.best.clone() }) {
                step /= 2;
            }
        }
    }

    fn drop_some(&mut self, places: fn(&Self) -> Vec<usize>, set: fn(&mut PlanSubset, Vec<usize>)) {
        let mut size = places(self).len().div_ceil(2);
        while size > 0 {
            let mut start = 0;
            while start < places(self).len() && self.tries < TRIES {
                let mut kept = places(self);
                kept.drain(start..(start + size).min(kept.len()));
                let mut subset = self.best.clone();
                set(&mut subset, kept);
                if !self.try_subset(subset) {
                    start += size;
                }
            }
            size /= 2;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_plan::Profile;

    #[test]
    fn the_last_reader_of_its_kind_is_never_dropped() {
        let may_drop = |profile: Profile, place: usize| {
            let (whole, mut smaller) = (profile.plan(1), profile.plan(1));
            smaller.clients[place] = None;
            can_be_judged(&smaller, &whole)
        };
        assert!(may_drop(Profile::Small, 0), "the producer");
        assert!(!may_drop(Profile::Small, 1), "the only consumer");
        assert!(!may_drop(Profile::Streams, 0), "the client that reads everything at the end");
        assert!(may_drop(Profile::Streams, 3), "one of two readers");
    }
}
