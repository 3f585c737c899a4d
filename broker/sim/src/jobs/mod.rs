//! Simulates jobs that park, unpark, move and delete messages, and a delivery rate, among clients and faults.
//!
//! This is the profile `jobs`. In some runs, other clusters then begin in the middle of the jobs, and are checked
//! against the same history.
//!
//! | file | holds |
//! |---|---|
//! | `fault_plan` | the kinds of runs, and their faults |
//! | `queues` | the sources and targets |
//! | `administrator` | starts, cancels and resumes jobs |
//! | `history_checker` | where each message may turn up, and that it is consumed once |
//! | `delivery_rate` | sets the rate, and counts deliveries |
//! | `successors` | restored, promoted and recovered clusters |
//!
//! The clients are `clients_among_jobs` in [`crate::model_clients`].

mod administrator;
mod delivery_rate;
mod fault_plan;
pub mod history_checker;
pub mod queues;
mod successors;

use holdfast_engine::admin::{AdminAction, ImportedObject, ManagementAction};

pub(crate) use fault_plan::plan;

use crate::diverged_disks_scenario::{pass, until};
use crate::invariants::converged;
use crate::network::Lag;
use crate::restore_in_place::carry_out;
use crate::restore_into_new_cluster::{bootstrap_disk, new_cluster};
use crate::rng::Rng;
use crate::run::{self, Summary};
use crate::run_plan::{Plan, SECOND_US};
use crate::streams::backups::{self, Backups};
use crate::world::{EPOCH_MS, MEMBERS, World};
use crate::{Violation, archive, fault_injection, handovers, streams};
use administrator::LOOK_EVERY_US;
use fault_plan::Kind;
use queues::{Queue, open_rounds};
use successors::Origin;

/// After the faults, all jobs end and all queues are empty within this time.
const FINISH_WITHIN_US: u64 = 60 * SECOND_US;
const RESTORED_BACKUPS: usize = 2;

pub(crate) fn play(world: &mut World, plan: &Plan, seed: u64, rng: &mut Rng) -> Result<Summary, Violation> {
    let kind = Kind::of(seed);
    run::bootstrap(world)?;
    prepare(world, kind, fault_plan::rated(seed), rng)?;
    run::add_clients(world, plan);
    let start_us = world.now_us;
    let mut origins = under_faults(world, plan, kind, rng)?;
    let busy_us = start_us..world.now_us;
    world.shared_model.borrow_mut().jobs.is_ending = true;
    if archive::has_successor(world) {
        let (disk, moments) = archive::promoted_disk(world)?;
        origins.push(Origin { disk, moments });
        let history = archive::message_history(world)?;
        world.shared_model.borrow().jobs.check_history(&history)?;
        delivery_rate::judge(world, busy_us)?;
    } else {
        run::recover(world, plan)?;
        delivery_rate::judge(world, busy_us)?;
        finish(world, rng)?;
    }
    let summary = run::judge(world, plan)?;
    origins.into_iter().try_for_each(|origin| successors::play(origin, world, plan, rng))?;
    Ok(Summary { consumed: world.shared_model.borrow().jobs.consumed_count(), ..summary })
}

fn prepare(world: &mut World, kind: Kind, rated: Queue, rng: &mut Rng) -> Result<(), Violation> {
    for queue in Queue::all() {
        let what = ImportedObject::Queue {
            name: queue.name(),
            durable: true,
            auto_delete: false,
            arguments: queue.arguments(),
        };
        carry_out(world, &AdminAction::Manage(ManagementAction::Declare { vhost: "/".into(), what }), rng)?;
    }
    carry_out(world, &delivery_rate::set(rated), rng)?;
    // Otherwise a standby may be promoted at a point without these queues.
    let prepared_ms = EPOCH_MS + world.now_us / 1000;
    if world.archive.is_some() {
        until(world, "the archive has the queues", |world| {
            let newest = world.archive.as_ref().and_then(|archived| archived.checker.newest());
            newest.is_some_and(|point| point.is_exact && point.mark.time_ms > prepared_ms)
        })?;
    }
    let history = &mut world.shared_model.borrow_mut().jobs;
    (history.rated, history.is_calm, history.is_partial) = (Some(rated), kind == Kind::Calm, kind == Kind::LostHalf);
    Ok(())
}

fn under_faults(world: &mut World, plan: &Plan, kind: Kind, rng: &mut Rng) -> Result<Vec<Origin>, Violation> {
    let (start_us, mut timed_faults) = (world.now_us, plan.faults.iter().peekable());
    let (mut backups, mut kept) = (Backups::default(), Vec::new());
    for look_us in (1..=plan.faults_us / LOOK_EVERY_US).map(|look| look * LOOK_EVERY_US) {
        while let Some(timed) = timed_faults.next_if(|timed| timed.at_us < look_us) {
            while world.step(start_us + timed.at_us)? {}
            fault_injection::inject(world, &timed.fault)?;
        }
        while world.step(start_us + look_us)? {}
        administrator::look(world, rng)?;
        if matches!(kind, Kind::Calm | Kind::Lag) && rng.chance(20) {
            handovers::hand_over_one_queue(world, rng)?;
        }
        if matches!(kind, Kind::Lag | Kind::Backups) && look_us.is_multiple_of(SECOND_US) {
            let member = rng.index(MEMBERS);
            let (peer, until_us) = (Some((member + 1) % MEMBERS), world.now_us + SECOND_US);
            world.conditions.lag = Some(Lag { member, peer, delay_us: rng.range(10_000, 250_000), until_us });
        }
        let is_due = kind == Kind::Backups && look_us.is_multiple_of(SECOND_US / 2);
        if is_due && (backups.asked_us().is_some() || world.processes.iter().any(|it| open_rounds(it) > 0)) {
            let moments = backups.asked_us().map(|asked_us| asked_us..=world.now_us);
            backups.advance_with(world, |world, id, required| backups::copy(world, id, required).map(Some))?;
            kept.extend(backups.last.take().map(|backup| (backup, moments)));
        }
    }
    backups.release(world);
    let mut origins = Vec::new();
    for (backup, moments) in kept.into_iter().rev().take(RESTORED_BACKUPS) {
        let (disk, _) = bootstrap_disk(&backup.manifest, &backup.copies, &new_cluster(rng), plan.segment_bytes)?;
        origins.push(Origin { disk, moments });
    }
    if kind == Kind::Recovery {
        origins.push(Origin { disk: streams::recovered(&world.processes[0].disk, rng)?, moments: None });
    }
    Ok(origins)
}

/// Ends the rate, lets jobs and consumers finish, and looks for lost messages.
fn finish(world: &mut World, rng: &mut Rng) -> Result<(), Violation> {
    let rated = world.shared_model.borrow().jobs.rated;
    rated.map_or(Ok(()), |queue| carry_out(world, &delivery_rate::clear(queue), rng))?;
    let end_us = world.now_us + FINISH_WITHIN_US;
    while let Some(what) = unfinished(world) {
        if world.now_us > end_us {
            return Err(Violation(format!("{} s after the faults, {what}", FINISH_WITHIN_US / SECOND_US)));
        }
        pass(world, LOOK_EVERY_US)?;
        administrator::look(world, rng)?;
    }
    run::settle(world)?;
    run::compare(world)?;
    world.shared_model.borrow().jobs.judge()
}

fn unfinished(world: &World) -> Option<String> {
    let of_queue = |queue: Queue| {
        let Some((machine, id)) = queue.at_leader(world) else { return Some(format!("{queue:?} has no leader")) };
        let (count, job) = (machine.messages(id)?.len(), machine.job(id));
        (count > 0 || job.is_some()).then(|| format!("{queue:?} has {count} messages, and the job {job:?}"))
    };
    Queue::all().find_map(of_queue).or_else(|| (!converged(&world.processes)).then(|| "replicas differ".to_owned()))
}
