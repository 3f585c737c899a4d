//! A scenario that checks that a shovel from a local exchange keeps its backlog while its destination refuses messages.
//!
//! Meanwhile the shovel is paused, changed and restarted, and its member is killed. Afterwards it must deliver all that
//! was confirmed, except what was published during a pause.

use holdfast_shovel::status::State;

use super::cluster_pair::Regions;
use super::link_faults::{LinkFault, LinkRole, MemberFault, NO_LIMIT, inject, limit};
use super::topologies::{Link, Region, TAPPED};
use super::{PROGRESS_WITHIN_US, settle};
use crate::Violation;
use crate::client::Role;
use crate::rng::Rng;
use crate::run_plan::SECOND_US;

/// The destination's ledger is not told of these messages, so it objects to each that arrives.
const DURING_PAUSE: &str = "east.missed";

pub fn play(regions: &mut Regions, rng: &mut Rng) -> Result<(), Violation> {
    let (link, source) = (&TAPPED.links[0], TAPPED.sources[0]);
    regions.flows.push(&TAPPED);
    TAPPED.set_up(regions, rng)?;
    await_state(regions, link, &[State::Running])?;
    regions.admin_request(Region::of(link.to), &limit(regions, link.to, 3))?;
    publish(regions, link, source)?;
    await_state(regions, link, &[State::Blocked])?;
    for _ in 0..2 {
        interrupt(regions, link, rng)?;
        publish(regions, link, source)?;
    }
    regions.wait_until_ready()?;
    regions.admin_request(Region::of(link.to), &limit(regions, link.to, NO_LIMIT))?;
    let world = regions.world_mut(Region::of(link.to));
    world.add_client_as(300, link.to, Role::Consumer { prefetch: 50 });
    world.ledgers.entry(link.to.to_owned()).or_default().order_does_not_matter();
    settle(regions)
}

fn interrupt(regions: &mut Regions, link: &'static Link, rng: &mut Rng) -> Result<(), Violation> {
    match rng.index(4) {
        0 => {
            regions.admin_request(link.region, &link.pause())?;
            publish(regions, link, DURING_PAUSE)?;
            await_state(regions, link, &[State::Paused])?;
            regions.admin_request(link.region, &link.resume())?;
            await_state(regions, link, &[State::Running, State::Blocked])
        }
        1 => regions.admin_request(link.region, &link.parameter(rng)),
        2 => regions.admin_request(link.region, &link.restart()),
        _ => inject(
            regions,
            &LinkFault::Member { link, part: LinkRole::Runner, blow: MemberFault::Kill, for_us: SECOND_US },
        ),
    }
}

/// Publishes to the link's exchange, and waits for the confirms.
fn publish(regions: &mut Regions, link: &Link, ledger: &str) -> Result<(), Violation> {
    let world = regions.world_mut(link.region);
    let role = Role::Producer { total: 20, eagerness: 50, confirms: 100 };
    let producer = world.add_client_as(300 + world.clients.len() as u32, ledger, role);
    world.clients[producer].exchange = link.from;
    regions.pass_steps_on();
    let end = regions.now_us() + PROGRESS_WITHIN_US;
    while !regions.world(link.region).clients[producer].is_done() {
        if !regions.step(end)? {
            return Err(Violation(format!("messages for {link:?} are not confirmed")));
        }
    }
    Ok(())
}

fn await_state(regions: &mut Regions, link: &Link, states: &[State]) -> Result<(), Violation> {
    let end = regions.now_us() + PROGRESS_WITHIN_US;
    loop {
        let report = regions.reports(link.region)?.into_iter().find(|report| report.name.name == link.name);
        if report.as_ref().is_some_and(|report| states.contains(&report.status.state)) {
            return Ok(());
        }
        if regions.now_us() > end {
            return Err(Violation(format!("{link:?} should be one of {states:?}, and is {report:?}")));
        }
        regions.run_until(regions.now_us() + SECOND_US / 5)?;
    }
}
