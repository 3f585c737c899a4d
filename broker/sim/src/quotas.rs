//! A simulation that checks that enforcing quotas loses no messages, even if clients do not use publisher confirms.
//!
//! During the run, quotas change, connections break and members restart.
//!
//! The clients consume jobs and publish results. No job may be gone without its results ([`Program::Working`]).
//!
//! No member crashes: without confirms, that can lose a result which is past all quotas.

use holdfast_engine::admin::{AdminAction, ManagementAction};
use holdfast_machines::meta::{Limits, Quotas};

use crate::Violation;
use crate::client::Role;
use crate::diverged_disks_scenario::{is_whole, pass, until};
use crate::model_clients::{JOBS, Program};
use crate::mutants::Mutation;
use crate::rng::Rng;
use crate::run::{Failure, Summary, Watch, bootstrap, compare, in_world, judge, settle};
use crate::run_plan::{Profile, SECOND_US};
use crate::world::{MEMBERS, World};

const WORKERS: u32 = 3;

pub(crate) fn run_seed(seed: u64, mutation: Option<Mutation>, live: Option<Watch>) -> Result<Summary, Box<Failure>> {
    let mut plan = Profile::Small.plan(seed);
    (plan.min_in_sync, plan.expectations.replicas_stay, plan.upgrades_from) = (0, false, None);
    in_world(seed, mutation, &mut Rng::new(seed), &plan, live, |world, rng| {
        bootstrap(world)?;
        for id in 1..=WORKERS {
            world.add_client_as(id, "exact", Role::Exact(Program::Working));
        }
        until(world, "the jobs are stored", |world| world.clients.iter().all(|it| it.confirmed_exactly() >= JOBS))?;
        for _ in 0..8 {
            set(world, draw(rng))?;
            pass(world, rng.range(SECOND_US, 4 * SECOND_US))?;
            if rng.chance(20) {
                world.shut_down(rng.index(MEMBERS), 0)?;
                pass(world, 9 * SECOND_US)?;
                until(world, "the member is back", is_whole)?;
            } else {
                world.cut_client(rng.index(world.clients.len()));
            }
        }
        set(world, Quotas::default())?;
        settle(world)?;
        compare(world)?;
        judge(world, &plan)
    })
}

/// The jobs take about 130 kB at first.
fn draw(rng: &mut Rng) -> Quotas {
    Quotas {
        stored_bytes: [None, Some(0), Some(rng.range(1, 200_000))][rng.index(3)],
        messages_per_second: rng.chance(50).then(|| rng.range(0, 10)),
        ..Quotas::default()
    }
}

fn set(world: &mut World, quotas: Quotas) -> Result<(), Violation> {
    world.record(format!("the virtual host gets {quotas:?}"));
    let action = ManagementAction::SetVhostLimits { vhost: "/".into(), limits: Limits { quotas, ..Limits::default() } };
    let request = world.admin_request(0, AdminAction::Manage(action))?;
    until(world, "the quotas are set", |world| world.admin_response(request).is_some_and(Result::is_ok))
}
