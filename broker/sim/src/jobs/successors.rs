//! Runs a cluster that begins from a backup, a standby or a forced recovery, in the middle of jobs.

use std::ops::RangeInclusive;

use holdfast_machines::queue::{Job, JobState, PauseReason};

use super::delivery_rate;
use super::queues::{Queue, open_rounds};
use crate::Violation;
use crate::disk::SimDisk;
use crate::diverged_disks_scenario::until;
use crate::rng::Rng;
use crate::run;
use crate::run_plan::{Expectations, Plan};
use crate::streams::SUCCESSORS_FROM_MS;
use crate::world::World;

pub(super) struct Origin {
    pub disk: SimDisk,
    /// It has the state of one of these virtual times. `None` if its queues may be of different times.
    pub moments: Option<RangeInclusive<u64>>,
}

pub(super) fn play(origin: Origin, original: &World, plan: &Plan, rng: &mut Rng) -> Result<(), Violation> {
    // Its groups begin with one replica.
    let expectations = Expectations { replicas_stay: false, ..Expectations::default() };
    let plan = Plan { archive: None, expectations, ..plan.clone() };
    let Origin { disk, moments } = origin;
    let mut world = World::at(SUCCESSORS_FROM_MS, rng, &plan, None, vec![disk])?;
    world.shared_model.borrow_mut().jobs = original.shared_model.borrow().jobs.rewound(moments.as_ref());
    world.trace.live = original.trace.live;
    let line = format!("a cluster begins at {moments:?} us, with {} open rounds", open_rounds(&world.processes[0]));
    world.record(line);
    serve(&mut world, &plan, rng).map_err(|why| {
        let trace = Vec::from_iter(world.trace.lines()).join("\n");
        Violation(format!("the cluster that begins at {moments:?} us: {why}\n{trace}"))
    })
}

fn serve(world: &mut World, plan: &Plan, rng: &mut Rng) -> Result<(), Violation> {
    run::wait_until_ready(world)?;
    until(world, "all queues have leaders", |world| Queue::all().all(|queue| queue.at_leader(world).is_some()))?;
    check_beginning(world)?;
    run::add_clients(world, plan);
    super::finish(world, rng)
}

/// No job goes on by itself, and the rate has stayed.
fn check_beginning(world: &World) -> Result<(), Violation> {
    let history = &world.shared_model.borrow().jobs;
    let jobs = Queue::all().filter_map(|queue| queue.at_leader(world)).filter_map(|(machine, id)| machine.job(id));
    for job in jobs.map(Job::summary) {
        let is_stopped = matches!(job.state, JobState::Paused { reason: PauseReason::Restored } | JobState::Cancelling);
        if history.is_partial || !is_stopped {
            return Err(Violation(format!("it has this job: {job:?}")));
        }
    }
    match history.rated.filter(|queue| !delivery_rate::is_set(*queue, world)) {
        Some(queue) => Err(Violation(format!("{queue:?} has lost its rate"))),
        None => Ok(()),
    }
}
