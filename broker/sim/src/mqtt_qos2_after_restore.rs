//! Checks that MQTT QoS 2 messages with reused packet ids are not lost after a cluster is restored from a backup or
//! recovered from an older disk.
//!
//! This runs at the end of the profile `dialects`. A backup or a copy of a disk is made while QoS 2 exchanges are open.
//! Their client completes them, uses the packet ids for new messages, and repeats these in the cluster that begins from
//! the older state. That cluster must deliver whatever it acknowledges.

use crate::Violation;
use crate::client::{Client, MQTT_QUEUES, Role};
use crate::disk::SimDisk;
use crate::diverged_disks_scenario::{pass, until};
use crate::restore_into_new_cluster::{bootstrap_disk, new_cluster};
use crate::rng::Rng;
use crate::run::{judge, settle, wait_until_ready};
use crate::run_plan::{Expectations, Plan, SECOND_US};
use crate::streams::{SUCCESSORS_FROM_MS, backups, recovered};
use crate::world::World;

const QUEUE: &str = MQTT_QUEUES[1];

/// Replaces the world by the successor.
pub(crate) fn play(world: &mut World, plan: &Plan, rng: &mut Rng) -> Result<(), Violation> {
    // A run that was made smaller may lack the subscriber.
    if !world.shared_model.borrow().subscribed.contains(QUEUE) {
        return Ok(());
    }
    let producer = world.add_client_as(101, QUEUE, Role::Producer { total: u64::MAX, eagerness: 10, confirms: 100 });
    world.clients[producer].withhold_releases();
    publish_more(world)?;
    let disk = if rng.chance(50) {
        let backup = backups::take(world)?;
        bootstrap_disk(&backup.manifest, &backup.copies, &new_cluster(rng), plan.segment_bytes)?.0
    } else {
        recovered(&world.processes[0].disk, rng)?
    };
    world.clients[producer].send_releases();
    pass(world, SECOND_US)?;
    let end_us = world.now_us + 10 * SECOND_US;
    while !world.clients[producer].awaits_pubrec() {
        if !world.step(end_us)? {
            return Err(Violation("the QoS 2 producer publishes nothing after its releases".into()));
        }
    }
    let client = world.clients.remove(producer);
    start_successor(world, disk, client, plan, rng).map_err(|why| Violation(format!("the successor: {why}")))
}

fn publish_more(world: &mut World) -> Result<(), Violation> {
    let confirmed = |world: &World| world.ledgers[QUEUE].confirmed_count();
    let enough = confirmed(world) + 20;
    until(world, "more QoS 2 messages are acknowledged", |world| confirmed(world) >= enough)
}

fn start_successor(
    world: &mut World,
    disk: SimDisk,
    mut client: Client,
    plan: &Plan,
    rng: &mut Rng,
) -> Result<(), Violation> {
    // Its groups begin with one replica.
    let plan = Plan { expectations: Expectations { replicas_stay: false, ..plan.expectations }, ..plan.clone() };
    let mut next = World::at(SUCCESSORS_FROM_MS, rng, &plan, world.mutation, vec![disk])?;
    (next.shared_model, next.watched, next.trace.live) = (world.shared_model.clone(), world.watched, world.trace.live);
    // It may have any earlier message, and owes none.
    let ledger = next.ledgers.entry(QUEUE.into()).or_default();
    world.ledgers[QUEUE].sent_ids().into_iter().for_each(|id| ledger.sent(id));
    *world = next;
    wait_until_ready(world)?;
    client.disconnected();
    let producer = world.add_client_as(client.id, QUEUE, client.role.clone());
    world.clients[producer] = client;
    world.add_client_as(102, QUEUE, Role::Consumer { prefetch: 10 });
    publish_more(world)?;
    settle(world)?;
    judge(world, &plan).map(drop)
}
