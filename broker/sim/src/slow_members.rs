//! Scenarios in which members get a slow disk, CPU or network, to check that Raft leadership moves to healthy members.
//!
//! Leaders must leave a member that alone is slow, stay away, and return after it has recovered. They must not wander
//! if no other member would do better.

use std::collections::BTreeMap;

use holdfast_machines::ids::RaftGroupId;

use crate::client::Role;
use crate::network::{Lag, Slowness, UNTIL_HEALED};
use crate::rng::Rng;
use crate::run::{self, Summary};
use crate::run_plan::{Plan, PlannedClient, SECOND_US, consumer};
use crate::world::{MEMBERS, Speed, Starvation, World};
use crate::{Violation, fault_injection, faults};

const HEALTHY: Speed = Speed { step_us: 5, write_us: 0 };
/// The group of the only queue.
const QUEUE: RaftGroupId = RaftGroupId(1);
const LEAVES_WITHIN_S: u64 = 10;
/// Confirms may then take this many times as long as before the fault.
const TIMES_WORSE: u64 = 3;
/// After the fault has ended.
const STAYS_AWAY_S: u64 = 25;
const RETURNS_WITHIN_S: u64 = 45;
const OTHER_FAULTS_US: u64 = 15 * SECOND_US;

#[derive(Clone, Copy, Debug)]
enum Cause {
    Disk,
    Cpu,
    Network,
}

pub(crate) fn plan(rng: &mut Rng) -> Plan {
    let role = Role::Producer { total: u64::MAX, eagerness: rng.range(5, 15), confirms: 100 };
    let clients = vec![Some(PlannedClient { queue: "orders".into(), role }), consumer("orders", 50)];
    Plan { clients, ..crate::overload::plan(rng) }
}

pub(crate) fn play(world: &mut World, plan: &Plan, seed: u64, rng: &mut Rng) -> Result<Summary, Violation> {
    run::bootstrap(world)?;
    heal(world);
    // The queue is led where it is declared. The bootstrap member leads the metadata too.
    let leader = if rng.chance(70) { 0 } else { 1 };
    world.gateways = vec![leader];
    run::add_clients(world, plan);
    wait(world, 2)?;
    world.gateways = (0..MEMBERS).filter(|member| *member != leader).collect();
    (0..plan.clients.len()).for_each(|client| world.cut_client(client));
    wait(world, 2)?;
    let cause = [Cause::Disk, Cause::Cpu, Cause::Network][(seed % 3) as usize];
    match seed / 3 % 4 {
        0 => one_is_slow(world, leader, cause, rng)?,
        1 => all_are_slow(world, cause, rng)?,
        2 => any_leader_is_slow(world, cause, rng)?,
        _ => one_is_slow_among_other_faults(world, leader, cause, rng)?,
    }
    heal(world);
    run::recover(world, plan)?;
    run::settle(world)?;
    run::compare(world)?;
    run::judge(world, plan)
}

fn one_is_slow(world: &mut World, slow: usize, cause: Cause, rng: &mut Rng) -> Result<(), Violation> {
    let healthy_us = slowest_confirm_us(world, 10)?;
    let before = leaders(world);
    slow_down(world, slow, cause, rng);
    wait(world, LEAVES_WITHIN_S)?;
    if leaders(world).values().any(|leader| *leader == slow) {
        return Err(format!("m{slow} still leads after {LEAVES_WITHIN_S} s with a slow {cause:?}").into());
    }
    all_report(world, &[format!("m{slow}: {cause:?}")])?;
    let terms = world.highest_terms();
    let disturbed_us = slowest_confirm_us(world, 15)?;
    if disturbed_us > TIMES_WORSE * healthy_us {
        return Err(format!("a confirm takes {disturbed_us} us beside a slow member, and took {healthy_us} us").into());
    }
    heal(world);
    wait(world, STAYS_AWAY_S)?;
    run::terms_climbed(world, &terms, 0)?;
    wait(world, RETURNS_WITHIN_S - STAYS_AWAY_S)?;
    if leaders(world).get(&QUEUE) != before.get(&QUEUE) {
        return Err(format!("m{slow} does not lead again {RETURNS_WITHIN_S} s after its recovery").into());
    }
    all_report(world, &[])
}

fn all_are_slow(world: &mut World, cause: Cause, rng: &mut Rng) -> Result<(), Violation> {
    let terms = world.highest_terms();
    if let Cause::Network = cause {
        let delay_us = rng.range(20_000, 100_000);
        world.conditions.slow_down(Slowness { delay_us, until_us: UNTIL_HEALED, ..Slowness::default() });
    } else {
        (0..MEMBERS).for_each(|member| slow_down(world, member, cause, &mut rng.clone()));
    }
    wait(world, 40)?;
    run::terms_climbed(world, &terms, 0)?;
    all_report(world, &[])
}

/// A heavy queue. Its use of the CPU shows in the leader's stats, so it must not move at all. Here, its use of the
/// disk or the network does not, so it may move once and return.
fn any_leader_is_slow(world: &mut World, cause: Cause, rng: &mut Rng) -> Result<(), Violation> {
    let (terms, end_us) = (world.highest_terms(), world.now_us + 100 * SECOND_US);
    let mut loaded = None;
    while world.now_us < end_us {
        if let Some(leader) = leaders(world).remove(&QUEUE).filter(|leader| loaded != Some(*leader)) {
            heal(world);
            loaded = Some(leader);
            match cause {
                Cause::Cpu => world.processes[leader].extra_round_us = rng.range(75_000, 100_000),
                Cause::Disk | Cause::Network => slow_down(world, leader, cause, rng),
            }
        }
        let until_us = world.now_us + SECOND_US / 10;
        while world.step(until_us)? {}
    }
    run::terms_climbed(world, &terms, if let Cause::Cpu = cause { 0 } else { 2 })?;
    all_report(world, &[])
}

/// Only the invariants of every run apply.
fn one_is_slow_among_other_faults(
    world: &mut World,
    slow: usize,
    cause: Cause,
    rng: &mut Rng,
) -> Result<(), Violation> {
    slow_down(world, slow, cause, rng);
    wait(world, 3)?;
    let began_us = world.now_us;
    let mut timed_faults = faults::mixed_faults(rng, world.clients.len().max(1), OTHER_FAULTS_US, 3 * SECOND_US, false);
    // Damage must be in the plan of a run.
    timed_faults.retain(|timed| !matches!(timed.fault, fault_injection::Fault::Rot { .. }));
    for timed in timed_faults {
        while world.step(began_us + timed.at_us)? {}
        fault_injection::inject(world, &timed.fault)?;
    }
    wait(world, 1)
}

fn slow_down(world: &mut World, member: usize, cause: Cause, rng: &mut Rng) {
    world.record(format!("m{member} gets a slow {cause:?}"));
    let process = &mut world.processes[member];
    match cause {
        Cause::Disk => process.speed = Some(Speed { write_us: rng.range(20_000, 150_000), ..HEALTHY }),
        Cause::Cpu => process.starvation = Some(Starvation { runs_us: 20_000, of_us: rng.range(120_000, 250_000) }),
        Cause::Network => {
            world.conditions.lag =
                Some(Lag { member, peer: None, delay_us: rng.range(20_000, 120_000), until_us: UNTIL_HEALED });
        }
    }
}

fn heal(world: &mut World) {
    world.conditions.heal();
    for process in &mut world.processes {
        (process.speed, process.starvation, process.extra_round_us) = (Some(HEALTHY), None, 0);
    }
}

fn wait(world: &mut World, seconds: u64) -> Result<(), Violation> {
    let until_us = world.now_us + seconds * SECOND_US;
    while world.step(until_us)? {}
    Ok(())
}

/// That of the next seconds.
fn slowest_confirm_us(world: &mut World, seconds: u64) -> Result<u64, Violation> {
    world.clients.iter_mut().for_each(|client| client.slowest_confirm_us = 0);
    wait(world, seconds)?;
    let slowest_us = world.clients.iter().map(|client| client.slowest_confirm_us).max();
    slowest_us.filter(|us| *us > 0).ok_or_else(|| format!("nothing was confirmed for {seconds} s").into())
}

fn leaders(world: &World) -> BTreeMap<RaftGroupId, usize> {
    let running = world.processes.iter().enumerate().filter_map(|(at, process)| Some((at, process.running.as_ref()?)));
    running.flat_map(|(at, it)| it.views().filter(|view| view.leading).map(move |view| (view.group, at))).collect()
}

fn all_report(world: &World, expected: &[String]) -> Result<(), Violation> {
    for health in world.processes.iter().flat_map(|process| &process.running).map(|it| it.member.health()) {
        let named: Vec<String> =
            health.slow_members.iter().map(|it| format!("{}: {:?}", it.member, it.cause)).collect();
        if named != expected {
            return Err(format!("{} reports {named:?} as slow, instead of {expected:?}", health.name).into());
        }
    }
    Ok(())
}
