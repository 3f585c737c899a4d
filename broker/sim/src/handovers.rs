//! Hands queues to new leaders again and again, and then lets one member lag, while all clients stay connected.
//!
//! Random faults rarely reach two states. One is a new leader between a queue's change and its search for selected
//! messages: a queue is led at its client's member, so a kill ends the consumers too. The other is a repeated binding
//! that the client's member has applied, and a member with a lease has not.

use holdfast_engine::admin::AdminAction;
use holdfast_machines::ids::RaftGroupId;

use crate::Violation;
use crate::broker_process::Running;
use crate::client::Role;
use crate::diverged_disks_scenario::pass;
use crate::model_clients::Program;
use crate::network::{Lag, UNTIL_HEALED};
use crate::rng::Rng;
use crate::run::{self, Summary};
use crate::run_plan::{Expectations, Plan, PlannedClient, Profile, SECOND_US};
use crate::world::{MEMBERS, World};

const HANDOVERS: usize = 20;
/// It has no clients, and does not lead the metadata.
const LAGGING: usize = 2;
/// Longer than a client waits before it repeats a binding, and far shorter than a lease.
const LAG_US: u64 = 80_000;
const LAGS_FOR_US: u64 = 4 * SECOND_US;

pub(crate) fn plan(seed: u64) -> Plan {
    let programs = [Program::Selecting, Program::Selecting, Program::Binder, Program::Binder];
    let clients = programs.map(|program| Some(PlannedClient { queue: "exact".to_owned(), role: Role::Exact(program) }));
    Plan {
        clients: clients.into(),
        faults: Vec::new(),
        expectations: Expectations::default(),
        ..Profile::Clients.plan(seed)
    }
}

pub(crate) fn play(world: &mut World, plan: &Plan, rng: &mut Rng) -> Result<Summary, Violation> {
    run::bootstrap(world)?;
    world.gateways.retain(|member| *member != LAGGING);
    run::add_clients(world, plan);
    for _ in 0..HANDOVERS {
        pass(world, rng.range(100_000, 300_000))?;
        hand_over_queues(world, rng)?;
    }
    world.record(format!("m{LAGGING} lags by {} ms", LAG_US / 1000));
    world.conditions.lag = Some(Lag { member: LAGGING, peer: None, delay_us: LAG_US, until_us: UNTIL_HEALED });
    pass(world, LAGS_FOR_US)?;
    run::recover(world, plan)?;
    run::settle(world)?;
    run::compare(world)?;
    run::judge(world, plan)
}

/// A leader may reject the request, for example if its successor is behind.
fn hand_over_queues(world: &mut World, rng: &mut Rng) -> Result<(), Violation> {
    for member in 0..MEMBERS {
        for group in led_queues(world, member) {
            hand_over(world, member, group, rng)?;
        }
    }
    Ok(())
}

pub(crate) fn hand_over_one_queue(world: &mut World, rng: &mut Rng) -> Result<(), Violation> {
    let member = rng.index(MEMBERS);
    let led = led_queues(world, member);
    led.get(rng.index(led.len())).map_or(Ok(()), |group| hand_over(world, member, *group, rng))
}

fn led_queues(world: &World, member: usize) -> Vec<RaftGroupId> {
    let views = world.processes[member].running.iter().flat_map(Running::views);
    views.filter(|view| view.leading && view.group != RaftGroupId::META).map(|view| view.group).collect()
}

fn hand_over(world: &mut World, member: usize, group: RaftGroupId, rng: &mut Rng) -> Result<(), Violation> {
    let successor = (member + 1 + rng.index(MEMBERS - 1)) % MEMBERS;
    let to = world.processes[successor].name.clone();
    world.admin_request(member, AdminAction::Transfer { group, to }).map(drop)
}
