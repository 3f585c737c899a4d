//! A scenario in which MQTT devices overload members that have little CPU, and the cluster must recover once the load
//! falls.
//!
//! All devices must be back with their sessions, their Raft groups must quiesce, and other clients must be served as
//! before.

mod mqtt_devices;

use crate::Violation;
use crate::rng::Rng;
use crate::run::{self, Summary};
use crate::run_plan::{Expectations, Plan, SECOND_US, consumer, producer};
use crate::world::{MEMBERS, Speed, World};
use mqtt_devices::Fleet;

const RECOVERS_WITHIN_US: u64 = 60 * SECOND_US;
/// The longest wait for a confirm while devices reconnect. Machines here are far slower than real ones.
const CONFIRMS_WITHIN_US: u64 = 5 * SECOND_US;
/// How often the devices act.
const STEP_US: u64 = 10_000;
/// The groups of the metadata and of the other clients never quiesce, and a few more may be changing their leaders.
const AWAKE_AT_REST: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    /// All devices reconnect at once.
    Reconnect,
    /// A member dies, and returns after the cluster has recovered.
    Death,
    /// A message to all devices wakes all their groups at once.
    Broadcast,
    /// All members restart.
    Restart,
}

pub(crate) fn plan(rng: &mut Rng) -> Plan {
    Plan {
        has_small_limits: false,
        min_in_sync: 0,
        segment_bytes: 1 << 20,
        clients: vec![producer("orders", rng.range(2, 5)), consumer("orders", 20)],
        faults: Vec::new(),
        faults_us: 0,
        quiet_us: 0,
        min_us: 0,
        upgrades_from: None,
        archive: None,
        expectations: Expectations::default(),
    }
}

pub(crate) fn play(world: &mut World, plan: &Plan, seed: u64, rng: &mut Rng) -> Result<Summary, Violation> {
    run::bootstrap(world)?;
    world.processes.iter_mut().for_each(|process| process.speed = Some(Speed { step_us: 100, write_us: 0 }));
    run::add_clients(world, plan);
    let mut fleet = Fleet::new(rng.range(450, 600) as usize, rng.split(1));
    recover(world, &mut fleet, "the first connections")?;
    for process in &mut world.processes {
        process.speed = Some(Speed { step_us: rng.range(150, 450), write_us: rng.range(0, 5_000) });
    }
    let cause = [Cause::Restart, Cause::Reconnect, Cause::Death, Cause::Broadcast][(seed % 4) as usize];
    let terms = world.highest_terms();
    match cause {
        Cause::Reconnect => fleet.disconnect(world),
        Cause::Broadcast => fleet.broadcast(world),
        Cause::Death => {
            world.crash(rng.index(MEMBERS), false);
            recover(world, &mut fleet, "a member's death")?;
        }
        Cause::Restart => (0..MEMBERS).for_each(|member| world.crash(member, false)),
    }
    (0..MEMBERS).try_for_each(|member| world.start(member))?;
    recover(world, &mut fleet, &format!("the cause {cause:?}"))?;
    let mut plan = plan.clone();
    if cause == Cause::Reconnect {
        run::terms_climbed(world, &terms, 0)?;
        plan.expectations.slowest_confirm_us = Some(CONFIRMS_WITHIN_US);
    }
    run::recover(world, &plan)?;
    run::settle(world)?;
    run::compare(world)?;
    run::judge(world, &plan)
}

fn recover(world: &mut World, fleet: &mut Fleet, after: &str) -> Result<(), Violation> {
    let began_us = world.now_us;
    loop {
        let until_us = world.now_us + STEP_US;
        while world.step(until_us)? {}
        fleet.act(world)?;
        let hosts = world.processes.iter().filter_map(|process| process.running.as_ref()?.member.host());
        let awake = hosts.map(|host| host.awake_groups().count()).max().unwrap_or(0);
        let (unserved, took_ms) = (fleet.unserved(), (world.now_us - began_us) / 1000);
        if unserved == 0 && awake <= AWAKE_AT_REST {
            world.record(format!("the cluster has recovered {took_ms} ms after {after}"));
            return Ok(());
        }
        if world.now_us >= began_us + RECOVERS_WITHIN_US {
            return Err(Violation(format!(
                "the cluster has not recovered {took_ms} ms after {after}: {unserved} devices wait, {awake} groups are awake"
            )));
        }
    }
}
