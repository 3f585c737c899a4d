//! A simulation scenario that starts duplicate members from cloned disks while the original members still run. The
//! originals must ignore the duplicates.
//!
//! The cluster is under load, and the clones have the same names and addresses. The originals must ignore them even
//! while one original is down, and must still accept each other's restarts while DNS lags.

use crate::Violation;
use crate::broker_process::Process;
use crate::client::Role;
use crate::diverged_disks_scenario::{is_whole, pass, until};
use crate::mutants::Mutation;
use crate::rng::Rng;
use crate::run::{Failure, Summary, Watch, bootstrap, compare, in_world, judge, settle};
use crate::run_plan::{Profile, SECOND_US};
use crate::world::{MEMBERS, World};

/// # Errors
/// What broke, with the trace that led to it.
pub fn run_seed(seed: u64, mutation: Option<Mutation>, live: Option<Watch>) -> Result<Summary, Box<Failure>> {
    let mut plan = Profile::Small.plan(seed);
    (plan.min_in_sync, plan.expectations.replicas_stay, plan.upgrades_from) = (0, false, None);
    in_world(seed, mutation, &mut Rng::new(seed), &plan, live, |world, rng| {
        bootstrap(world)?;
        world.add_client_as(1, "orders", Role::Producer { total: 1_500, eagerness: 30, confirms: 100 });
        world.add_client_as(2, "orders", Role::Consumer { prefetch: 50 });
        until(world, "the cluster is whole", is_whole)?;
        let copies = start_copies(world, rng)?;
        for _ in 0..3 {
            let member = rng.index(MEMBERS);
            world.crash(member, rng.chance(50));
            if rng.chance(50) {
                world.crash(copies[member], false);
                world.start(copies[member])?;
            }
            start_again(world, member, rng)?;
        }
        copies.into_iter().for_each(|copy| world.crash(copy, false));
        settle(world)?;
        compare(world)?;
        judge(world, &plan)
    })
}

/// One of the originals is down when the copies start.
fn start_copies(world: &mut World, rng: &mut Rng) -> Result<Vec<usize>, Violation> {
    let copy_of = |world: &World, member: usize, site| Process {
        disk: world.processes[member].disk.copy(),
        is_copy: true,
        site,
        ..Process::new(member)
    };
    let mut copies = Vec::new();
    for member in 0..MEMBERS {
        copies.push(copy_of(world, member, 0));
        pass(world, 2 * SECOND_US)?;
    }
    let down = rng.index(MEMBERS);
    world.crash(down, false);
    if rng.chance(30) {
        // This copy lacks nothing. Only its host or directory gives it away.
        copies[down] = copy_of(world, down, 1);
    }
    let copies = copies.into_iter().map(|copy| world.add_process(copy)).collect::<Result<_, _>>()?;
    start_again(world, down, rng)?;
    Ok(copies)
}

fn start_again(world: &mut World, member: usize, rng: &mut Rng) -> Result<(), Violation> {
    pass(world, [0, 2, 12][rng.index(3)] * SECOND_US)?;
    world.processes[member].is_unlisted = rng.chance(50);
    world.start(member)?;
    until(world, &format!("m{member} is back, even if nobody can dial it"), is_whole)?;
    world.processes[member].is_unlisted = false;
    pass(world, 3 * SECOND_US)
}
