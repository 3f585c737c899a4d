//! Simulates members whose volumes are 80 % live, while retention and compaction keep replacing that data.
//!
//! This is the profile `full`. One member misses a part of that turnover, and returns into a storm of faults, backups and
//! moves. Afterwards each replica must catch up, and each alarm must end. Then another member falls behind, and
//! `rolling_restart` checks the health reports against the truth.

mod rolling_restart;

use crate::Violation;
use crate::client::Role;
use crate::diverged_disks_scenario::{pass, until};
use crate::fault_injection::{self, Fault, TimedFault};
use crate::faults::storm_faults;
use crate::invariants::stream_checksums_match;
use crate::model_clients::Program;
use crate::model_clients::kafka::KafkaRole;
use crate::rng::Rng;
use crate::run::{self, Summary};
use crate::run_plan::{Expectations, Plan, PlannedClient, SECOND_US, consumer, producer};
use crate::streams::backups::Backups;
use crate::world::{MEMBERS, World};

const SEGMENT_BYTES: u64 = 128 << 10;
const VOLUME_BYTES: u64 = 128 * SEGMENT_BYTES;
pub(crate) const LIVE_BYTES: u64 = VOLUME_BYTES / 5 * 4;
const COPY_BYTES_PER_SECOND: u64 = 4 << 20;
const FAULTS_US: u64 = 12 * SECOND_US;
/// The time for all replicas to catch up, and for all alarms to end.
const RECOVERS_WITHIN_US: u64 = 90 * SECOND_US;

#[must_use]
pub fn plan(seed: u64, rng: &mut Rng) -> Plan {
    let kafka = |role| Some(PlannedClient { queue: "exact".into(), role: Role::Exact(Program::Kafka(role)) });
    let filler = KafkaRole::Filler { partitions: [1, 4, 12][(seed % 3) as usize] };
    let mut clients = [filler, KafkaRole::Producer, KafkaRole::Reader].map(kafka).to_vec();
    clients.extend([producer("orders", 2), consumer("orders", 20)]);
    let mut faults = storm_faults(rng, clients.len(), FAULTS_US);
    let moves = seed.is_multiple_of(4);
    if moves {
        // Two replicas do not survive the loss of a disk.
        let is_damage = |fault: &Fault| {
            matches!(fault, Fault::Damage { .. } | Fault::Wipe { .. } | Fault::Rot { .. } | Fault::FailReads { .. })
        };
        faults.retain(|timed| !is_damage(&timed.fault));
        let fault = Fault::StreamReplicas { member: rng.index(MEMBERS), replicas: 2, promotes: false };
        faults.push(TimedFault { at_us: rng.range(0, FAULTS_US / 2), fault });
        faults.sort_by_key(|timed| timed.at_us);
    }
    Plan {
        has_small_limits: true,
        segment_bytes: SEGMENT_BYTES,
        min_in_sync: 0,
        clients,
        faults,
        faults_us: FAULTS_US,
        quiet_us: 0,
        min_us: 0,
        upgrades_from: None,
        archive: None,
        expectations: Expectations { replicas_stay: false, new_disk_after: Some(3), ..Expectations::default() },
    }
}

pub(crate) fn play(world: &mut World, plan: &Plan, rng: &mut Rng) -> Result<Summary, Violation> {
    shrink_volumes(world, VOLUME_BYTES)?;
    run::bootstrap(world)?;
    run::add_clients(world, plan);
    write(world, 110)?;
    check_fullness(world)?;
    fall_behind(world, rng)?;
    under_faults(world, plan)?;
    recover(world)?;
    let behind = fall_behind(world, rng)?;
    rolling_restart::stop_once_healthy(world, (behind + 1 + rng.index(MEMBERS - 1)) % MEMBERS)?;
    recover(world)?;
    run::settle(world)?;
    run::compare(world)?;
    stream_checksums_match(&world.processes)?;
    world.shared_model.borrow().kafka.check_order()?;
    run::judge(world, plan)
}

pub(crate) fn shrink_volumes(world: &mut World, volume_bytes: u64) -> Result<(), Violation> {
    for member in 0..MEMBERS {
        world.crash(member, false);
        let process = &mut world.processes[member];
        process.volume_bytes = Some(volume_bytes);
        process.limits.copy_bytes_per_second = COPY_BYTES_PER_SECOND;
        process.limits.snapshot_chunk_bytes = 16 << 10;
        (process.limits.checkpoint_bytes, process.limits.max_tail_bytes) = (2 * SEGMENT_BYTES, 8 * SEGMENT_BYTES);
        process.limits.max_log_bytes = 8 * SEGMENT_BYTES;
        process.replace_disk();
        world.start(member)?;
    }
    Ok(())
}

/// Has this percentage of the live data written at full speed. Short alarms may slow that down, but must not stop it.
fn write(world: &mut World, percent: u64) -> Result<(), Violation> {
    world.shared_model.borrow_mut().kafka.bytes_to_fill = LIVE_BYTES * percent / 100;
    (0..percent).step_by(10).map(|done| LIVE_BYTES * percent.saturating_sub(done + 10) / 100).try_for_each(|left| {
        until(world, "the records are acknowledged", |world| world.shared_model.borrow().kafka.bytes_to_fill <= left)
    })
}

/// Keeps the profile honest.
fn check_fullness(world: &World) -> Result<(), Violation> {
    let journals = world.processes.iter().filter_map(|process| Some(&process.running.as_ref()?.journal));
    match journals.map(|journal| journal.usage().live_bytes * 100 / VOLUME_BYTES).min().unwrap_or(0) {
        75.. => Ok(()),
        percent => Err(Violation(format!("a volume is only {percent} % live"))),
    }
}

/// Stops a member while a part of its data is replaced, and returns it.
fn fall_behind(world: &mut World, rng: &mut Rng) -> Result<usize, Violation> {
    let member = rng.index(MEMBERS);
    world.crash(member, rng.chance(50));
    write(world, [20, 40, 100][rng.index(3)])?;
    world.start(member).map(|()| member)
}

fn under_faults(world: &mut World, plan: &Plan) -> Result<(), Violation> {
    let (start_us, mut faults, mut backups) = (world.now_us, plan.faults.iter().peekable(), Backups::default());
    for look_us in (1..=plan.faults_us / SECOND_US).map(|second| second * SECOND_US) {
        while let Some(timed) = faults.next_if(|timed| timed.at_us < look_us) {
            while world.step(start_us + timed.at_us)? {}
            fault_injection::inject(world, &timed.fault)?;
        }
        while world.step(start_us + look_us)? {}
        backups.advance_with(world, crate::streams::backups::check_intact_disks)?;
    }
    // Faults that were armed or scheduled end within this time.
    world.disarm_transfer_cut();
    fault_injection::heal(world);
    world.resume_all()?;
    pass(world, 4 * SECOND_US)?;
    backups.release(world);
    world.have_faults_stopped = true;
    world.record("the faults have stopped".to_owned());
    recover(world)?;
    scrub_damaged_disk(world)?;
    recover(world)?;
    restore_three_replicas(world)
}

/// No client reads the records that fill the volume, so only a scrub finds their damage.
fn scrub_damaged_disk(world: &mut World) -> Result<(), Violation> {
    let Some(member) = world.damaged else { return Ok(()) };
    world.processes[member].running.iter_mut().for_each(|running| running.journal.begin_scrub());
    until(world, "the scrub ends", |world| world.processes[member].running.iter().all(|it| !it.journal.is_scrubbing()))
}

fn restore_three_replicas(world: &mut World) -> Result<(), Violation> {
    let request = world.admin_request(0, crate::streams::replicas(MEMBERS as u8, false))?;
    until(world, "the policy is set", |world| world.admin_response(request).is_some_and(Result::is_ok))
}

/// Waits until every replica has caught up and no alarm is left, while clients go on.
fn recover(world: &mut World) -> Result<(), Violation> {
    let end_us = world.now_us + RECOVERS_WITHIN_US;
    loop {
        world.full_scrub()?;
        pass(world, SECOND_US)?;
        let Some(problem) = rolling_restart::blocker(world).or_else(|| unfinished(world)) else { return Ok(()) };
        if world.now_us >= end_us {
            return Err(Violation(format!("long after the faults, {problem}; {}", describe_volumes(world))));
        }
    }
}

fn unfinished(world: &World) -> Option<String> {
    let alarm = world.processes.iter().find(|it| it.running.as_ref().is_some_and(|it| it.member.metrics().disk_alarm));
    let damage = || (!world.is_fully_recovered()).then(|| "a damaged replica is not repaired".to_owned());
    alarm.map(|process| format!("{} has a disk alarm", process.name)).or_else(damage)
}

fn describe_volumes(world: &World) -> String {
    let lines = world.processes.iter().map(|process| {
        let usage = process.running.as_ref().map(|running| running.journal.usage());
        format!("{} uses {} of {VOLUME_BYTES} bytes, {usage:?}", process.name, process.disk.used_bytes())
    });
    lines.collect::<Vec<_>>().join("; ")
}
