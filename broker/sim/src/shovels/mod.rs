//! Simulates two clusters that are connected by shovels and federation.
//!
//! A message that was confirmed at a source must reach each of its destinations exactly once, whatever fails. Once the
//! faults have ended, all links must run again, and no message may be left at a source.
//!
//! | file | holds |
//! |---|---|
//! | `topologies` | the ways that messages can take, and how each is set up |
//! | `scenario_generator` | which flows and faults a seed has |
//! | `link_faults` | the faults of links, and of the members that have a part in them |
//! | `cluster_pair` | both clusters in one virtual time; tells the ledgers of destinations what sources have confirmed |
//! | `backlog` | the end of a run: a shovel from an exchange is interrupted while it is blocked |
//! | `wan` | the connections between the clusters |

mod backlog;
mod cluster_pair;
mod link_faults;
mod scenario_generator;
mod topologies;
mod wan;

use holdfast_shovel::status::State;

pub use link_faults::LinkFault;
pub use scenario_generator::plan;
pub(crate) use topologies::policy;

use crate::Violation;
use crate::client::{Client, Role};
use crate::fault_injection::Fault;
use crate::invariants::{converged, describe_unconverged, differences};
use crate::ledger::Ledger;
use crate::mutants::Mutation;
use crate::rng::Rng;
use crate::run::{Failure, Summary, Watch};
use crate::run_plan::{Plan, SECOND_US};
use cluster_pair::Regions;
use topologies::{Flow, Region};

/// After the faults, a run fails if no missing message arrives for this long. A silent connection is given up after
/// three heartbeats of 5 s at most, and its messages return once the boot that held them has ended.
const PROGRESS_WITHIN_US: u64 = 40 * SECOND_US;

/// Runs one seed.
///
/// # Errors
/// The broken promise with the trace that led to it.
pub fn play(seed: u64, plan: &Plan, mutation: Option<Mutation>, live: Option<Watch>) -> Result<Summary, Box<Failure>> {
    crate::mutants::plant(mutation);
    let fail = |what, trace| {
        Box::new(Failure { seed, what: crate::silence_expected_panics::with_locations(what), trace, drawn: Vec::new() })
    };
    let mut rng = Rng::new(seed);
    let mut regions = Regions::new(&mut rng, plan, mutation, live).map_err(|Violation(what)| fail(what, Vec::new()))?;
    crate::fail_on_broker_assertion::judge(play_in(&mut regions, plan, &mut rng), mutation)
        .map_err(|Violation(what)| fail(what, regions.trace()))
}

fn play_in(regions: &mut Regions, plan: &Plan, rng: &mut Rng) -> Result<Summary, Violation> {
    regions.bootstrap()?;
    for flow in regions.flows.clone() {
        // A flow is the same when the run is replayed without others.
        flow.set_up(regions, &mut rng.clone().split(flow.number()))?;
    }
    // What an upstream's exchange gets before its link runs is not federated.
    all_links_run(regions)?;
    add_clients(regions, plan, rng);
    let start_us = regions.now_us();
    for timed in &plan.faults {
        regions.run_until(start_us + timed.at_us)?;
        if let Fault::Links(fault) = &timed.fault {
            link_faults::inject(regions, fault)?;
        }
    }
    regions.run_until(start_us + plan.faults_us)?;
    link_faults::heal(regions)?;
    settle(regions)?;
    all_links_run(regions)?;
    // Goes on for a while, to notice messages that come late, and so twice.
    regions.run_until(regions.wan.arrived_us().max(regions.now_us()) + plan.quiet_us)?;
    settle(regions)?;
    compare(regions)?;
    judge(regions)?;
    backlog::play(regions, rng)?;
    judge(regions)
}

/// Adds the plan's producers, and a consumer for each destination.
fn add_clients(regions: &mut Regions, plan: &Plan, rng: &mut Rng) {
    for (place, planned) in plan.clients.iter().enumerate() {
        let Some(planned) = planned else { continue };
        let world = regions.world_mut(Region::of(&planned.queue));
        let client = world.add_client_as(place as u32 + 1, &planned.queue, planned.role.clone());
        world.clients[client].exchange =
            Flow::with_source(&planned.queue).map_or("", |flow| flow.source_exchange(&planned.queue));
    }
    for flow in regions.flows.clone() {
        let mut rng = rng.clone().split(100 + flow.number());
        for (place, queue) in flow.destinations.iter().enumerate() {
            let world = regions.world_mut(Region::of(queue));
            let role = Role::Consumer { prefetch: rng.range(5, 50) as u16 };
            world.add_client_as(100 + 10 * flow.number() as u32 + place as u32, queue, role);
            // The messages that a lost connection held come after later ones.
            world.ledgers.entry((*queue).to_owned()).or_default().order_does_not_matter();
        }
    }
    regions.pass_steps_on();
}

/// Waits until both clusters report each of their links as running.
fn all_links_run(regions: &mut Regions) -> Result<(), Violation> {
    let end = regions.now_us() + PROGRESS_WITHIN_US;
    for region in Region::BOTH {
        let expected = regions.flows.iter().flat_map(|flow| flow.links).filter(|link| link.region == region).count();
        loop {
            let reports = regions.reports(region)?;
            if reports.iter().filter(|report| report.status.state == State::Running).count() == expected {
                break;
            }
            if regions.now_us() > end {
                return Err(Violation(format!("{expected} links should run in {region}, which reports {reports:?}")));
            }
            regions.run_until(regions.now_us() + SECOND_US / 5)?;
        }
    }
    Ok(())
}

fn destinations(regions: &Regions) -> impl Iterator<Item = (&'static str, &Ledger)> {
    let queues = regions.flows.iter().flat_map(|flow| flow.destinations);
    queues.map(|queue| (*queue, &regions.world(Region::of(queue)).ledgers[*queue]))
}

/// Waits until consumers have settled all that was confirmed, and all queues are empty.
fn settle(regions: &mut Regions) -> Result<(), Violation> {
    regions.worlds.iter_mut().flat_map(|world| &mut world.clients).for_each(Client::drain);
    let (mut fewest, mut progress_us) = (u64::MAX, regions.now_us());
    loop {
        let missing: u64 = destinations(regions).map(|(_, ledger)| ledger.unsettled_count()).sum();
        let queued = regions.queued();
        let clients = regions.worlds.iter().flat_map(|world| &world.clients);
        let busy: Vec<u32> = clients.filter(|client| !client.is_done()).map(|client| client.id).collect();
        if missing == 0 && queued.is_empty() && busy.is_empty() {
            return Ok(());
        }
        let left = missing + queued.values().sum::<u64>();
        if left < fewest {
            (fewest, progress_us) = (left, regions.now_us());
        }
        if regions.now_us() > progress_us + PROGRESS_WITHIN_US {
            let lost = destinations(regions).filter(|(_, ledger)| ledger.unsettled_count() > 0);
            let lost: Vec<String> = lost.map(|(queue, ledger)| format!("{queue}: {:?}", ledger.some_lost())).collect();
            if queued.is_empty() && busy.is_empty() {
                return Err(Violation(format!("{missing} confirmed messages are lost, such as {}", lost.join(", "))));
            }
            let reports = [regions.reports(Region::East)?, regions.reports(Region::West)?].concat();
            let links: Vec<_> = reports.iter().map(|report| (&report.name.name, &report.status)).collect();
            return Err(Violation(format!(
                "nothing has moved for {} s after the faults: queues hold {queued:?}, clients not done {busy:?}, \
                 missing {lost:?}, links {links:?}",
                PROGRESS_WITHIN_US / SECOND_US
            )));
        }
        regions.run_until(regions.now_us() + SECOND_US / 10)?;
    }
}

/// Waits until the replicas of each cluster have applied the same entries, and compares them.
fn compare(regions: &mut Regions) -> Result<(), Violation> {
    for region in Region::BOTH {
        let end = regions.now_us() + PROGRESS_WITHIN_US;
        while !converged(&regions.world(region).processes) {
            if !regions.step(end)? {
                return Err(Violation(format!(
                    "{region}: replicas do not converge: {}",
                    describe_unconverged(&regions.world(region).processes)
                )));
            }
        }
        let world = regions.world(region);
        differences(&world.processes, world.damaged).map_err(|what| format!("{region}: {what}"))?;
    }
    Ok(())
}

fn judge(regions: &Regions) -> Result<Summary, Violation> {
    let mut summary = Summary { virtual_us: regions.now_us(), ..Summary::default() };
    for world in &regions.worlds {
        summary.leaderships += world.invariants.leaderships();
        summary.starts += world.processes.iter().map(|process| process.life).sum::<u64>();
        summary.steps += world.steps;
    }
    for (queue, ledger) in destinations(regions) {
        let verdict = ledger.verdict();
        if !verdict.is_clean() {
            return Err(Violation(format!("queue {queue}: {verdict:?}")));
        }
        summary.confirmed += verdict.confirmed;
        summary.consumed += verdict.consumed;
        summary.unknown += verdict.unknown;
    }
    if summary.confirmed == 0 && !regions.flows.is_empty() {
        return Err(Violation("nothing was confirmed in the whole run".to_owned()));
    }
    Ok(summary)
}
