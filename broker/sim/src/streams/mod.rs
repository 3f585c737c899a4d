//! Simulates publishers and consumers of streams under faults, and checks that all see the same message at each offset.
//!
//! This is the profile `streams`. Publishers, readers and named consumers keep one history of the message at each
//! offset. In some runs, other clusters then begin from a backup, an archive or a forced recovery, and are checked
//! against the same history.
//!
//! | file | holds |
//! |---|---|
//! | `fault_plan` | the kinds of runs, and their faults |
//! | `history_checker` | what clients were told, and the promises that follow from it |
//! | `backups` | backups under load, and what each must have |
//! | `deleted_and_restored` | a stream that is deleted under load, created again, and restored in place |
//!
//! The clients are `stream_writer`, `stream_reader` and `named_stream_consumer` in [`crate::model_clients`].

pub(crate) mod backups;
mod deleted_and_restored;
mod fault_plan;
pub mod history_checker;

use holdfast_archive::Promotion;
use holdfast_journal::{InspectionDepth, Journal, JournalConfig, inspect_with_reader};
use holdfast_machines::ids::RaftGroupId;
use holdfast_recovery::forced_recovery;

pub use fault_plan::plan;
pub(crate) use fault_plan::{Kind, replicas};

use crate::Violation;
use crate::disk::SimDisk;
use crate::fault_injection::{self, Fault};
use crate::invariants::{has_not_warned, stream_checksums_match};
use crate::network::{Lag, Slowness};
use crate::restore_into_new_cluster::{bootstrap_disk, copy_of, new_cluster};
use crate::rng::Rng;
use crate::run::{self, Summary};
use crate::run_plan::{Expectations, Plan, SECOND_US};
use crate::world::{MEMBERS, World};
use backups::Backups;
use history_checker::{RequiredState, Stream, StreamHistory};

/// How often the backup under way is looked at.
const LOOK_EVERY_US: u64 = SECOND_US / 5;
/// When the first successor begins: in June 2026. Each further one begins an hour later.
pub(crate) const SUCCESSORS_FROM_MS: u64 = 1_780_000_000_000;
const HOUR_MS: u64 = 3_600_000;
/// Members look at their streams every five seconds.
const WARNS_WITHIN_US: u64 = 6 * SECOND_US;
/// How long the clients of a successor work.
const SUCCESSOR_SERVES_US: u64 = SECOND_US;

/// The disk from which another cluster begins, and what that must have.
type Origin = (SimDisk, RequiredState);

/// How the standby of a run with an archive is promoted.
fn promotion_of(seed: u64) -> Promotion {
    if seed % 16 == 8 { Promotion::Switchover } else { Promotion::Failover }
}

pub(crate) fn play(world: &mut World, plan: &Plan, seed: u64, rng: &mut Rng) -> Result<Summary, Violation> {
    let kind = Kind::of(seed);
    run::bootstrap(world)?;
    let has_true_clocks = !plan.faults.iter().any(|timed| matches!(timed.fault, Fault::Clock { .. }));
    world.shared_model.borrow_mut().streams.has_true_clocks = has_true_clocks;
    world.shared_model.borrow_mut().streams.is_partition = rng.chance(40);
    add_clients(world, plan, 0);
    let mut origins = under_faults(world, plan, kind, rng)?;
    run::recover(world, plan)?;
    end(world)?;
    let summary = run::judge(world, plan)?;
    if matches!(kind, Kind::Backups | Kind::SlowBackups) {
        deleted_and_restored::play(world, &mut rng.clone().split(1))?;
    }
    let is_switchover = kind == Kind::Archive && promotion_of(seed) == Promotion::Switchover;
    if kind == Kind::Archive {
        let [earlier, last] = crate::archive::earlier_and_last(world, promotion_of(seed))?;
        let history = crate::archive::message_history(world)?;
        world.shared_model.borrow().streams.required.check_history(&history)?;
        origins.extend([
            (earlier, RequiredState::default()),
            (last, world.shared_model.borrow().streams.required.clone()),
        ]);
    }
    // A switchover continues the original, so its readers must not come from a restored cluster.
    origins.rotate_right(usize::from(is_switchover));
    let mut history = std::mem::take(&mut world.shared_model.borrow_mut().streams);
    let consumed = history.required.seen.len() as u64;
    for (number, (disk, owed)) in (1..).zip(origins) {
        let end = owed.end(Stream::Kept);
        let successor = history.successor(owed, SUCCESSORS_FROM_MS + u64::from(number) * HOUR_MS);
        history =
            run_successor(disk, successor, plan, number, rng).map_err(|why| format!("successor {number}: {why}"))?;
        if is_switchover && number == 1 && !history.required.seen.contains_key(&(Stream::Kept, end)) {
            return Err(Violation(format!("after a switchover, no message has offset {end}")));
        }
    }
    Ok(Summary { consumed, ..summary })
}

/// The clients of each `cluster` have numbers of their own, and so have their messages.
pub(crate) fn add_clients(world: &mut World, plan: &Plan, cluster: u32) {
    for (place, client) in plan.clients.iter().enumerate() {
        if let Some(client) = client {
            world.add_client_as(100 * cluster + place as u32 + 1, &client.queue, client.role.clone());
        }
    }
}

/// A reader's result can then take the way over the third member, and overtake the request that closes the barrier.
fn slow_one_link(world: &mut World, until_us: u64, rng: &mut Rng) {
    let member = rng.index(MEMBERS);
    world.conditions.slow_down(Slowness::default());
    world.conditions.lag = Some(Lag { member, peer: Some((member + 1) % MEMBERS), delay_us: 40_000, until_us });
}

fn under_faults(world: &mut World, plan: &Plan, kind: Kind, rng: &mut Rng) -> Result<Vec<Origin>, Violation> {
    let (start_us, mut timed_faults) = (world.now_us, plan.faults.iter().peekable());
    let (mut backups, mut origins) = (Backups::default(), Vec::new());
    for look_us in (1..=plan.faults_us / LOOK_EVERY_US).map(|round| round * LOOK_EVERY_US) {
        while let Some(timed) = timed_faults.next_if(|timed| timed.at_us < look_us) {
            while world.step(start_us + timed.at_us)? {}
            fault_injection::inject(world, &timed.fault)?;
        }
        while world.step(start_us + look_us)? {}
        match kind {
            Kind::Backups if look_us.is_multiple_of(SECOND_US) => backups.advance(world)?,
            Kind::SlowBackups => {
                if look_us >= plan.faults_us / 2 && look_us.is_multiple_of(SECOND_US) {
                    slow_one_link(world, start_us + plan.faults_us, rng);
                }
                backups.advance(world)?;
            }
            Kind::Recovery if look_us == plan.faults_us / 2 => {
                origins.push((recovered(&world.processes[0].disk, rng)?, RequiredState::default()));
            }
            _ => {}
        }
    }
    if let Some(backup) = backups.last.filter(|_| kind == Kind::Backups) {
        for _ in 0..2 {
            let (disk, _) = bootstrap_disk(&backup.manifest, &backup.copies, &new_cluster(rng), plan.segment_bytes)?;
            origins.push((disk, backup.required.clone()));
        }
    }
    Ok(origins)
}

/// What a forced recovery makes of a copy of this disk alone.
pub(crate) fn recovered(disk: &SimDisk, rng: &mut Rng) -> Result<SimDisk, Violation> {
    let mut recover = || -> Result<SimDisk, Box<dyn std::error::Error>> {
        let (found, reader) = inspect_with_reader(&copy_of(disk)?, InspectionDepth::AsAtStart)?;
        let plan = forced_recovery::plan(&[forced_recovery::take_inventory(&found, &reader)?])?;
        let config = JournalConfig { segment_bytes: 64 << 10, nonce: rng.draw(), ..JournalConfig::default() };
        let new = SimDisk::default();
        let (mut journal, _) = Journal::open(new.clone(), config)?;
        forced_recovery::rebuild(&mut journal, &found, &reader, &plan, rng.draw(), None)?;
        journal.close()?;
        Ok(new)
    };
    recover().map_err(|error| Violation(format!("the forced recovery: {error}")))
}

/// Lets the clients finish, and judges the cluster.
fn end(world: &mut World) -> Result<(), Violation> {
    run::settle(world)?;
    let end_us = world.now_us + WARNS_WITHIN_US;
    while let Some(member) = has_not_warned(&world.processes) {
        if !world.step(end_us)? {
            return Err(Violation(format!("m{member} does not warn of a stream without limits")));
        }
    }
    run::compare(world)?;
    stream_checksums_match(&world.processes)?;
    world.shared_model.borrow().streams.judge()
}

/// Runs the cluster that begins with this disk and two blank ones. Returns the book.
fn run_successor(
    disk: SimDisk,
    history: StreamHistory,
    plan: &Plan,
    number: u32,
    rng: &mut Rng,
) -> Result<StreamHistory, Violation> {
    // Its groups begin with one replica.
    let plan = Plan {
        archive: None,
        expectations: Expectations { replicas_stay: false, ..plan.expectations },
        ..plan.clone()
    };
    let mut world = World::at(history.epoch_ms, rng, &plan, None, vec![disk])?;
    world.shared_model.borrow_mut().streams = history;
    let serve = |world: &mut World| {
        run::wait_until_ready(world)?;
        // A point may be older than a stream. Clients then declare another stream of that name, which begins at 0.
        let new = undeclared(world).ok_or("the founder has no metadata")?;
        let saved_offsets = world.shared_model.borrow_mut().streams.take_offsets(&new);
        add_clients(world, &plan, number);
        let until_us = world.now_us + SUCCESSOR_SERVES_US;
        while world.step(until_us)? {}
        end(world)?;
        let history = &mut world.shared_model.borrow_mut().streams;
        history.take_offsets(&new);
        history.add_offsets(saved_offsets);
        Ok::<(), Violation>(())
    };
    serve(&mut world).map_err(|why| format!("{why}\n{}", world.trace.lines().collect::<Vec<_>>().join("\n")))?;
    Ok(std::mem::take(&mut world.shared_model.borrow_mut().streams))
}

/// The streams that the bootstrap member's metadata lack.
fn undeclared(world: &World) -> Option<Vec<Stream>> {
    let meta = world.processes[0].running.as_ref()?.member.host()?.machine(RaftGroupId::META)?.meta()?;
    let is_declared = |stream: &Stream| meta.queues().any(|(_, queue)| queue.name == stream.name());
    Some(Stream::ALL.into_iter().filter(|stream| !is_declared(stream)).collect())
}
