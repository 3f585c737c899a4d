//! Simulates Kafka clients, with and without transactions, against a cluster with injected faults.
//!
//! These are the profiles `kafka` and `transactions`. They suffer the faults of [`crate::streams`]. In some runs,
//! another cluster then begins from a backup, an archive or a forced recovery, and readers go on where they were.
//!
//! `history_checker` and `transaction_checker` check the guarantees. The clients are in
//! [`crate::model_clients::kafka`].

pub mod history_checker;
pub mod transaction_checker;

use std::collections::BTreeMap;

use holdfast_engine::admin::AdminAction;

use crate::Violation;
use crate::client::Role;
use crate::disk::SimDisk;
use crate::fault_injection::{self, Fault, FaultTarget, TimedFault};
use crate::invariants::stream_checksums_match;
use crate::model_clients::Program;
use crate::model_clients::kafka::KafkaRole::{
    Abandoner, Auditor, Committer, Deleter, Member, Producer, Reader, Transactor,
};
use crate::restore_into_new_cluster::{bootstrap_disk, new_cluster};
use crate::rng::Rng;
use crate::run::{self, Summary};
use crate::run_plan::{Expectations, Plan, PlannedClient, SECOND_US};
use crate::streams::{self, Kind, SUCCESSORS_FROM_MS, add_clients, recovered};
use crate::world::{MEMBERS, World};
use history_checker::RequiredState;

/// Long enough for the first rebalance of a group and for a pass of compaction.
const WARM_UP_US: u64 = 4 * SECOND_US;

#[must_use]
pub fn plan(seed: u64, rng: &mut Rng) -> Plan {
    let parts = [Producer, Producer, Reader, Committer, Committer, Member, Member, Member, Deleter];
    let client = |part| Some(PlannedClient { queue: "exact".into(), role: Role::Exact(Program::Kafka(part)) });
    let mut plan = Plan { clients: parts.map(client).to_vec(), ..streams::plan(seed, rng) };
    if matches!(Kind::of(seed), Kind::Backups | Kind::Recovery) && rng.chance(50) {
        plan.faults = delays(rng);
    }
    plan
}

#[must_use]
pub fn plan_with_transactions(seed: u64, rng: &mut Rng) -> Plan {
    let mut plan = plan(seed, rng);
    let parts = [Transactor, Transactor, Transactor, Transactor, Auditor].map(Program::Kafka);
    let mut programs = parts.into_iter().chain([Program::TransactionWatcher]);
    plan.clients.fill_with(|| programs.next().map(|it| PlannedClient { queue: "exact".into(), role: Role::Exact(it) }));
    plan
}

fn allow_torn_transactions(world: &World) {
    let transactions = &mut world.shared_model.borrow_mut().kafka.transactions;
    transactions.whole_from = transactions.all.len();
}

/// Deletes the coordinator's state while a transaction is open. Readers must get past it.
fn lose_coordinator(world: &mut World) -> Result<(), Violation> {
    world.add_client_as(201, "exact", Role::Exact(Program::Kafka(Abandoner)));
    run::settle(world)?;
    world.admin_request(0, AdminAction::DeleteQueue { vhost: "/".into(), name: "amq.kafka.groups".into() })?;
    allow_torn_transactions(world);
    world.add_client_as(202, "exact", Role::Exact(Program::Kafka(Auditor)));
    end(world)
}

/// Faults that last longer than requests wait, and end before members close their connections.
fn delays(rng: &mut Rng) -> Vec<TimedFault> {
    let first = rng.index(MEMBERS);
    let member = |offset: usize| FaultTarget::Member((first + offset) % MEMBERS);
    let pause = |at_us, offset, for_us| TimedFault { at_us, fault: Fault::Pause { who: member(offset), for_us } };
    if rng.chance(50) {
        return (0..MEMBERS)
            .map(|offset| pause(offset as u64 * 3_500_000, offset, rng.range(2_200_000, 3_000_000)))
            .collect();
    }
    // Batches time out on slow disks, and an alarm rejects their retries. Later, two members stand still.
    let stall = |offset| Fault::Stall { who: member(offset), each_us: 1_500_000, for_us: SECOND_US };
    let alarm = TimedFault { at_us: 400_000, fault: Fault::Memory { who: member(0), for_us: 2 * SECOND_US } };
    let stalls = (0..MEMBERS).map(|offset| TimedFault { at_us: 0, fault: stall(offset) });
    stalls.chain([alarm]).chain((0..2).map(|offset| pause(6 * SECOND_US, offset, 4 * SECOND_US))).collect()
}

pub(crate) fn play(world: &mut World, plan: &Plan, seed: u64, rng: &mut Rng) -> Result<Summary, Violation> {
    let owed = |world: &World| world.shared_model.borrow().kafka.required.clone();
    run::bootstrap(world)?;
    add_clients(world, plan, 0);
    serve(world, WARM_UP_US)?;
    let mut ends = BTreeMap::new();
    let mut origin = match Kind::of(seed) {
        Kind::Backups => Some((owed(world), restored(world, plan, &mut ends, rng)?)),
        Kind::Recovery => Some((RequiredState::default(), recovered(&world.processes[0].disk, rng)?)),
        _ => None,
    };
    let start_us = world.now_us;
    for timed in &plan.faults {
        while world.step(start_us + timed.at_us)? {}
        fault_injection::inject(world, &timed.fault)?;
    }
    while world.step(start_us + plan.faults_us)? {}
    run::recover(world, plan)?;
    end(world)?;
    let consumed = (owed(world).records.len() + owed(world).transactions.len()) as u64;
    let summary = Summary { consumed, ..run::judge(world, plan)? };
    if plan.archive.is_some() {
        let [_, last] = crate::archive::earlier_and_last(world, holdfast_archive::Promotion::Failover)?;
        let history = crate::archive::message_history(world)?;
        world.shared_model.borrow().kafka.check_history(&history)?;
        origin = Some((owed(world), last));
    }
    if let Some((mut owed, disk)) = origin {
        // A backup also has records that were acknowledged after it was asked for, such as tombstones.
        let mut later = world.shared_model.borrow().kafka.required.records.clone();
        later.retain(|((topic, index), offset), _| Some(offset) < ends.get(&format!("{topic}#{index}")));
        owed.records.append(&mut later);
        let expectations = Expectations { replicas_stay: false, ..plan.expectations };
        let plan = Plan { archive: None, expectations, ..plan.clone() };
        let mut next = World::at(SUCCESSORS_FROM_MS, rng, &plan, None, vec![disk])?;
        next.shared_model.borrow_mut().kafka =
            std::mem::take(&mut world.shared_model.borrow_mut().kafka).successor(owed);
        if Kind::of(seed) == Kind::Recovery {
            allow_torn_transactions(&next);
        }
        run::wait_until_ready(&mut next)?;
        add_clients(&mut next, &plan, 1);
        serve(&mut next, WARM_UP_US).and_then(|()| end(&mut next)).map_err(|why| format!("the successor: {why}"))?;
    } else if !owed(world).transactions.is_empty() {
        lose_coordinator(world).map_err(|why| format!("without the coordinator's state: {why}"))?;
    } else {
        read_behind_compaction(world, rng).map_err(|why| format!("with a replica that is behind: {why}"))?;
    }
    Ok(summary)
}

/// A member's disk stands still while keys are deleted and their tombstones are compacted away. A reader at that member
/// must not get those keys.
fn read_behind_compaction(world: &mut World, rng: &mut Rng) -> Result<(), Violation> {
    let behind = rng.index(MEMBERS);
    world.gateways.retain(|member| *member != behind);
    let producer = world.add_client_as(201, "exact", Role::Exact(Program::Kafka(Producer)));
    serve(world, SECOND_US)?;
    fault_injection::inject(
        world,
        &Fault::Stall { who: FaultTarget::Member(behind), each_us: 14 * SECOND_US, for_us: SECOND_US },
    )?;
    serve(world, 3 * SECOND_US)?;
    world.clients[producer].drain();
    serve(world, 7 * SECOND_US)?;
    world.gateways = vec![behind];
    world.add_client_as(202, "exact", Role::Exact(Program::Kafka(Reader)));
    end(world)
}

fn serve(world: &mut World, for_us: u64) -> Result<(), Violation> {
    let until_us = world.now_us + for_us;
    while world.step(until_us)? {}
    Ok(())
}

/// Takes a backup, and restores it to a new disk. Notes where each stream ends in it.
fn restored(
    world: &mut World,
    plan: &Plan,
    ends: &mut BTreeMap<String, u64>,
    rng: &mut Rng,
) -> Result<SimDisk, Violation> {
    let backup = streams::backups::take(world)?;
    let queues = backup.manifest.groups.iter().flat_map(|group| &group.state.queues);
    ends.extend(queues.filter_map(|it| Some((it.name.clone(), it.stream.as_ref()?.next_offset.parse::<u64>().ok()?))));
    Ok(bootstrap_disk(&backup.manifest, &backup.copies, &new_cluster(rng), plan.segment_bytes)?.0)
}

fn end(world: &mut World) -> Result<(), Violation> {
    run::settle(world)?;
    run::compare(world)?;
    stream_checksums_match(&world.processes)?;
    world.shared_model.borrow().kafka.check_order()
}
