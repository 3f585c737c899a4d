//! Runs many simulations in parallel, one for each random seed.
//!
//! Each simulation is single-threaded, so a seed always gives the same result.

#![allow(clippy::disallowed_methods, reason = "it runs many simulations, and measures them")]

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use crate::dynamic_faults::DynamicProfile;
use crate::faults::{Coverage, FAULTS};
use crate::membership::Kind;
use crate::mutants::Mutation;
use crate::run::{Failure, Run, Summary};
use crate::run_plan::{PlanSubset, Profile};

#[derive(Clone, Copy, Debug)]
pub struct Campaign {
    pub first: u64,
    pub seeds: u64,
    pub threads: usize,
    /// The campaign fails if fewer seeds pass per minute; 0 for no limit.
    pub min_per_minute: u64,
}

#[derive(Clone, Debug, Default)]
pub struct Outcome {
    pub passed: Vec<Summary>,
    pub failures: Vec<Failure>,
    pub seconds: f64,
    /// CPU time in seconds. Other load on the machine hardly affects it.
    pub cpu_seconds: f64,
}

/// CPU time of this process in seconds; 0 if `/proc` cannot be read.
fn cpu_seconds() -> f64 {
    // Fields 14 and 15 of proc_pid_stat(5), in ticks of 10 ms. The second field, a name in parentheses, may contain
    // spaces.
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    let ticks: u64 = fields.skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum();
    ticks as f64 / 100.0
}

impl Outcome {
    fn sum(&self, field: fn(&Summary) -> u64) -> u64 {
        self.passed.iter().map(field).sum()
    }

    /// A percentile of the service gaps. A service gap is the time from a fault to the first confirm of a later
    /// message.
    #[must_use]
    pub fn service_gap_us(&self, percent: usize) -> u64 {
        let mut gaps: Vec<u64> =
            self.passed.iter().flat_map(|summary| summary.service_gaps_us.iter().copied()).collect();
        gaps.sort_unstable();
        gaps.get((gaps.len() * percent / 100).min(gaps.len().saturating_sub(1))).copied().unwrap_or(0)
    }

    /// At least this percentage of damaged replicas must be repaired in place, instead of being copied as a whole.
    const MIN_REPAIRED_PERCENT: u64 = 80;

    #[must_use]
    pub fn is_repaired_in_place(&self) -> bool {
        let (repaired, copied) = (self.sum(|one| one.repairs.repaired), self.sum(|one| one.repairs.copied_anew));
        let is_good = repaired * 100 >= (repaired + copied) * Self::MIN_REPAIRED_PERCENT && repaired > 0;
        if !is_good {
            println!("sim: {repaired} replicas were repaired in place and {copied} copied anew");
        }
        is_good
    }

    fn seeds_per_minute(&self) -> u64 {
        (self.passed.len() as f64 * 60.0 / self.seconds.max(0.001)) as u64
    }

    fn is_fast_enough(&self, min: u64) -> bool {
        let seen = self.seeds_per_minute();
        if seen < min {
            println!(
                "sim: {seen} seeds in a minute, and {min} are asked for: is the machine busy with something else?"
            );
        }
        seen >= min
    }
}

impl Campaign {
    /// Runs `play` with each seed until a seed fails or all have passed.
    pub fn play(&self, play: impl Fn(u64) -> Result<Summary, Box<Failure>> + Sync, tells: bool) -> Outcome {
        let (start, cpu_before) = (Instant::now(), cpu_seconds());
        let next = AtomicU64::new(self.first);
        let stop = AtomicBool::new(false);
        let outcome = Mutex::new(Outcome::default());
        std::thread::scope(|scope| {
            for _ in 0..self.threads {
                scope.spawn(|| {
                    while !stop.load(Ordering::Relaxed) {
                        let seed = next.fetch_add(1, Ordering::Relaxed);
                        if seed >= self.first + self.seeds {
                            return;
                        }
                        let played = play(seed);
                        let mut outcome = outcome.lock().expect("no thread panics while it holds this");
                        match played {
                            Ok(summary) => outcome.passed.push(summary),
                            Err(failure) => {
                                stop.store(true, Ordering::Relaxed);
                                outcome.failures.push(*failure);
                            }
                        }
                        let done = outcome.passed.len();
                        if tells && done > 0 && done.is_multiple_of(100) {
                            println!("sim: {done} seeds in {:.0} s", start.elapsed().as_secs_f64());
                        }
                    }
                });
            }
        });
        let mut outcome = outcome.into_inner().expect("no thread panics while it holds this");
        outcome.failures.sort_by_key(|failure| failure.seed);
        outcome.seconds = start.elapsed().as_secs_f64();
        outcome.cpu_seconds = cpu_seconds() - cpu_before;
        outcome
    }

    /// Runs one profile. True if all seeds passed, or if the planted bug was found. With `Rot` (disk corruption), most
    /// damaged replicas must also be repaired in place.
    #[must_use]
    pub fn run_profile(&self, run: &Run) -> bool {
        let outcome = self.play(|seed| Run { seed, ..run.clone() }.play(None), true);
        let name = match run.profile {
            Profile::Dialects => "sim PROFILE=dialects",
            Profile::OpenWire => "sim PROFILE=openwire",
            Profile::Amqp1 => "sim PROFILE=amqp1",
            Profile::Overload => "sim PROFILE=overload",
            Profile::Slow => "sim PROFILE=slow",
            Profile::Clients => "sim-clients",
            Profile::Handovers => "sim PROFILE=handovers",
            Profile::Archive => "sim-archive",
            Profile::Shovels => "sim-shovels",
            Profile::Kafka => "sim PROFILE=kafka",
            Profile::Transactions => "sim PROFILE=transactions",
            Profile::Streams => "sim-streams",
            Profile::Jobs => "sim-jobs",
            Profile::Full => "sim-full",
            Profile::Alarms => "sim PROFILE=alarms",
            _ => "sim",
        };
        report(&outcome, name);
        if run.profile == Profile::Archive {
            println!("{name}: {} points were checked", outcome.sum(|summary| summary.points));
        }
        let Some(failure) = outcome.failures.first() else {
            if let Some(mutation) = run.mutation {
                println!("sim: {} was NOT found", mutation.name());
            }
            return run.mutation.is_none()
                && outcome.is_fast_enough(self.min_per_minute)
                && (run.profile != Profile::Rot || outcome.is_repaired_in_place());
        };
        if let Some(mutation) = run.mutation {
            println!("sim: {} was found by seed {}: {}", mutation.name(), failure.seed, failure.what);
            return true;
        }
        print_failure(failure, &run.profile.arguments());
        false
    }

    /// Runs seeds whose faults are drawn while they run. True if all seeds passed, or if the planted bug was found.
    #[must_use]
    pub fn run_dynamic(&self, drawn: DynamicProfile, mutation: Option<Mutation>) -> bool {
        let outcome = self.play(|seed| drawn.play(seed, mutation, &PlanSubset::default(), None), true);
        if let Some(mutation) = mutation {
            match outcome.failures.first() {
                Some(found) => println!("sim: {} was found by seed {}: {}", mutation.name(), found.seed, found.what),
                None => println!("sim: {} was NOT found", mutation.name()),
            }
            return !outcome.failures.is_empty();
        }
        report(&outcome, &format!("sim-{}", drawn.name()));
        let Some(failure) = outcome.failures.first() else { return outcome.is_fast_enough(self.min_per_minute) };
        print_failure(failure, &format!("--profile {}", drawn.name()));
        false
    }
}

fn print_failure(failure: &Failure, profile: &str) {
    for line in &failure.trace {
        println!("  {line}");
    }
    println!("sim: seed {} failed: {}", failure.seed, failure.what);
    println!("sim: replay it with: holdfast-sim {profile} --seed {}", failure.seed);
    println!("sim: make it smaller with: holdfast-sim {profile} --minimize {}", failure.seed);
}

fn report(outcome: &Outcome, name: &str) {
    let stats = [
        ("seeds_passed", outcome.passed.len() as u64),
        ("seeds_per_minute", outcome.seeds_per_minute()),
        ("seeds_per_cpu_minute", (outcome.passed.len() as f64 * 60.0 / outcome.cpu_seconds.max(0.01)) as u64),
        ("virtual_s", outcome.sum(|summary| summary.virtual_us) / 1_000_000),
        ("events", outcome.sum(|summary| summary.steps)),
        ("starts", outcome.sum(|summary| summary.starts)),
        ("leaderships", outcome.sum(|summary| summary.leaderships as u64)),
        ("confirmed", outcome.sum(|summary| summary.confirmed)),
        ("consumed", outcome.sum(|summary| summary.consumed)),
        ("unknown", outcome.sum(|summary| summary.unknown)),
        ("found_damaged", outcome.sum(|summary| summary.repairs.found)),
        ("repaired", outcome.sum(|summary| summary.repairs.repaired)),
        ("repacked_bytes", outcome.sum(|summary| summary.repairs.repacked_bytes)),
        ("copied_anew", outcome.sum(|summary| summary.repairs.copied_anew)),
    ];
    let words: Vec<String> = stats.iter().map(|(name, value)| format!("{value} {}", name.replace('_', " "))).collect();
    println!("{name}: {:.1} s: {}", outcome.seconds, words.join(", "));
    let lines: String = stats.iter().map(|(name, value)| format!("  \"{name}\": {value},\n")).collect();
    let failed = outcome.failures.first().map_or_else(|| "null".to_owned(), |failure| failure.seed.to_string());
    write(name, &format!("{{\n{lines}  \"failed_seed\": {failed},\n  \"seconds\": {:.1}\n}}\n", outcome.seconds));
}

fn write(name: &str, text: &str) {
    let path = format!("target/reports/{name}.json");
    let written = std::fs::create_dir_all("target/reports").and_then(|()| std::fs::write(&path, text));
    if let Err(error) = written {
        eprintln!("sim: {path} could not be written: {error}");
    }
}

/// Runs each planted bug until a seed finds it. True if all bugs are found.
#[must_use]
pub fn mutants(campaign: &Campaign) -> bool {
    let mut rows = Vec::new();
    for mutation in Mutation::ALL {
        let found = find(campaign, *mutation);
        match &found {
            Some(failure) => println!("{:28} found by seed {:3}: {}", mutation.name(), failure.seed, failure.what),
            None => println!("{:28} NOT found within {} seeds", mutation.name(), campaign.seeds),
        }
        rows.push((mutation.name(), found));
    }
    let survivors = rows.iter().filter(|(_, found)| found.is_none()).count();
    let lines: Vec<String> = rows
        .iter()
        .map(|(name, found)| {
            let seed = found.as_ref().map_or_else(|| "null".to_owned(), |failure| failure.seed.to_string());
            let what = found.as_ref().map_or_else(|| "null".to_owned(), |failure| format!("{:?}", failure.what));
            format!("    {{\"mutant\": \"{name}\", \"found_by_seed\": {seed}, \"because\": {what}}}")
        })
        .collect();
    write(
        "mutants",
        &format!("{{\n  \"limit\": {},\n  \"mutants\": [\n{}\n  ]\n}}\n", campaign.seeds, lines.join(",\n")),
    );
    println!("mutants: {} planted, {survivors} survived {} seeds each", rows.len(), campaign.seeds);
    survivors == 0
}

/// The first failure that a planted bug causes, in the runs that look for bugs of its kind.
#[must_use]
pub fn find(campaign: &Campaign, mutation: Mutation) -> Option<Failure> {
    let profile = mutation.profile();
    let play = |seed| match mutation.dynamic_profile() {
        Some(drawn) => drawn.play(seed, Some(mutation), &PlanSubset::default(), None),
        None => Run { profile, seed, subset: PlanSubset::default(), mutation: Some(mutation) }.play(None),
    };
    campaign.play(play, false).failures.into_iter().next()
}

/// Runs every fault that can be simulated. True if all runs passed, each fault was injected, and confirms continued in
/// time.
#[must_use]
pub fn sim_faults(campaign: &Campaign) -> bool {
    println!("| fault | runs | passed | next confirm after it, p95 | asserted |");
    println!("|---|---|---|---|---|");
    let mut rows = Vec::new();
    let mut failures = Vec::new();
    for fault in &FAULTS {
        let (number, what) = (fault.number, fault.what);
        let (asserted, outcome) = match fault.coverage {
            Coverage::Simulated(asserted, _) => {
                (asserted, campaign.play(|seed| Run::new(Profile::Fault(number), seed).play(None), false))
            }
            Coverage::OfMembership(asserted) => {
                let play = |seed| DynamicProfile::Members(Kind::Members).play(seed, None, &PlanSubset::default(), None);
                (asserted, campaign.play(play, false))
            }
            Coverage::Elsewhere(why) => {
                println!("| {number}. {what} | – | – | – | {why} |");
                rows.push(format!("    {{\"fault\": {number}, \"runs\": 0, \"passed\": 0, \"elsewhere\": {why:?}}}"));
                continue;
            }
        };
        let (passed, failed) = (outcome.passed.len(), outcome.failures.len());
        let gap_ms = outcome.service_gap_us(95) / 1000;
        let late = fault.next_confirm_us.filter(|max| outcome.service_gap_us(95) > *max);
        let is_idle = fault.must_occur.is_some_and(|occurrences| outcome.sum(occurrences) == 0);
        let seen = if gap_ms == 0 { "–".to_owned() } else { format!("{gap_ms} ms") };
        println!("| {number}. {what} | {} | {passed} | {seen} | {asserted} |", passed + failed);
        rows.push(format!(
            "    {{\"fault\": {number}, \"runs\": {}, \"passed\": {passed}, \"next_confirm_p95_ms\": {gap_ms}}}",
            passed + failed
        ));
        failures.extend(outcome.failures.into_iter().map(|failure| {
            format!(
                "fault {number}, seed {}: {} (holdfast-sim --fault {number} --seed {})",
                failure.seed, failure.what, failure.seed
            )
        }));
        if is_idle {
            failures.push(format!("fault {number}: it struck in none of the runs; play more SEEDS"));
        }
        if let Some(max) = late {
            failures
                .push(format!("fault {number}: next confirm after {gap_ms} ms (p95), {} ms are promised", max / 1000));
        }
    }
    write("sim-faults", &format!("{{\n  \"faults\": [\n{}\n  ]\n}}\n", rows.join(",\n")));
    for failure in &failures {
        println!("sim-faults: {failure}");
    }
    failures.is_empty()
}
