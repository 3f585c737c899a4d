//! Generates, from a seed, the shovel and federation topologies (flows) and the faults of a two-cluster simulation.
//!
//! The seed's last digit selects one flow, and chance adds up to two others.

use super::link_faults::{LinkFault, LinkRole, MemberFault, NO_LIMIT};
use super::topologies::{FLOWS, Flow, Link, Region};
use crate::client::Role;
use crate::fault_injection::{Fault, TimedFault};
use crate::faults::mixed_faults;
use crate::rng::Rng;
use crate::run_plan::{Expectations, Plan, PlannedClient, SECOND_US};
use crate::world::MEMBERS;

const FAULTS_US: u64 = 20 * SECOND_US;

/// The plan's clients are the producers. A run without the producers of a flow does not have that flow.
#[must_use]
pub fn plan(seed: u64, rng: &mut Rng) -> Plan {
    let mut flows = vec![&FLOWS[seed as usize % FLOWS.len()]];
    for _ in 0..rng.index(3) {
        let flow = &FLOWS[rng.index(FLOWS.len())];
        flows.extend(Some(flow).filter(|flow| !flows.contains(flow)));
    }
    let producer = |queue: &&str| {
        let role = Role::Producer { total: u64::MAX, eagerness: rng.range(5, 20), confirms: 100 };
        Some(PlannedClient { queue: (*queue).to_owned(), role })
    };
    let clients: Vec<_> = flows.iter().flat_map(|flow| flow.sources).map(producer).collect();
    let mut timed_faults = Vec::new();
    let mut at_us = rng.range(SECOND_US / 2, 2 * SECOND_US);
    while at_us < FAULTS_US {
        let flow = flows[rng.index(flows.len())];
        timed_faults
            .extend(link_faults(rng, flow).into_iter().map(|(after_us, injected)| (at_us + after_us, injected)));
        at_us += rng.range(SECOND_US / 2, 5 * SECOND_US);
    }
    if flows.iter().any(|flow| flow.has_gate()) {
        timed_faults.push((rng.range(0, FAULTS_US / 2), LinkFault::OpenGate { member: rng.index(MEMBERS) }));
    }
    for region in Region::BOTH {
        if rng.chance(30) {
            let any = mixed_faults(rng, clients.len(), FAULTS_US, 8 * SECOND_US, false).into_iter();
            let any = any.filter(|timed| !matches!(timed.fault, Fault::Rot { .. }));
            timed_faults.extend(any.map(|one| (one.at_us, LinkFault::Within { region, strike: Box::new(one.fault) })));
        }
    }
    timed_faults.retain(|(at_us, _)| *at_us < FAULTS_US);
    timed_faults.sort_by_key(|(at_us, _)| *at_us);
    Plan {
        has_small_limits: rng.chance(60),
        min_in_sync: 0,
        segment_bytes: 256 << 10,
        clients,
        faults: timed_faults
            .into_iter()
            .map(|(at_us, injected)| TimedFault { at_us, fault: Fault::Links(injected) })
            .collect(),
        faults_us: FAULTS_US,
        quiet_us: 3 * SECOND_US,
        min_us: 0,
        upgrades_from: None,
        archive: None,
        expectations: Expectations::default(),
    }
}

/// Faults that belong together, each with its time after the first.
fn link_faults(rng: &mut Rng, flow: &'static Flow) -> Vec<(u64, LinkFault)> {
    let link = &flow.links[rng.index(flow.links.len())];
    let queue = flow.destinations[rng.index(flow.destinations.len())];
    // Some outlast the heartbeats of a connection, and the boot of a member.
    let for_us = if rng.chance(25) { rng.range(10, 18) * SECOND_US } else { rng.range(SECOND_US / 5, 7 * SECOND_US) };
    let soon_us = rng.range(SECOND_US / 5, SECOND_US);
    let injected = match rng.range(0, 100) {
        0..20 => interruption(rng, link, for_us),
        20..35 => {
            let source = flow.sources[rng.index(flow.sources.len())];
            let part = [LinkRole::Gateway, LinkRole::Leader(source), LinkRole::Leader(queue)][rng.index(3)];
            LinkFault::Member { link, part, blow: member_fault(rng), for_us }
        }
        35..45 => {
            LinkFault::Apart { towards: [None, None, Some(Region::East), Some(Region::West)][rng.index(4)], for_us }
        }
        // A run ends while its messages, acknowledgements or confirms are on their way. They arrive during the next run.
        45..80 => {
            let late = LinkFault::Late { link, inward: rng.chance(30), for_us: rng.range(2, 10) * SECOND_US };
            return vec![(0, late), (soon_us, interruption(rng, link, for_us))];
        }
        _ => {
            let (length, member) = ([0, 0, 3][rng.index(3)], rng.index(MEMBERS));
            let limit = |length| LinkFault::Limit { queue, length, member };
            let mut timed_faults = vec![(0, limit(length)), (for_us, limit(NO_LIMIT))];
            if rng.chance(50) {
                timed_faults.push((soon_us, interruption(rng, link, for_us)));
            }
            return timed_faults;
        }
    };
    vec![(0, injected)]
}

/// A fault that ends the present run of a link.
fn interruption(rng: &mut Rng, link: &'static Link, for_us: u64) -> LinkFault {
    match rng.range(0, 100) {
        0..60 => LinkFault::Member { link, part: LinkRole::Runner, blow: member_fault(rng), for_us },
        60..90 => LinkFault::Reset { link, tells_runner: rng.chance(80), tells_gateway: rng.chance(40) },
        _ => LinkFault::Restart { link },
    }
}

fn member_fault(rng: &mut Rng) -> MemberFault {
    use MemberFault::{CutOff, Isolate, Kill, Pause, PowerLoss, Shutdown};
    [Kill, Kill, PowerLoss, Shutdown, Pause, Pause, Isolate, Isolate, CutOff][rng.index(9)]
}
