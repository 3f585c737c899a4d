//! Defines the faults of processes, networks and disks, and injects them into a simulated cluster. The seed determines
//! them before the run begins, so a failing run can be replayed with fewer faults.

use holdfast_engine::admin::AdminAction;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};

use crate::Violation;
use crate::archive::{self, ArchiveFault};
use crate::client::Role;
use crate::disk::Damage;
use crate::network::{Slowness, UNTIL_HEALED};
use crate::rng::Rng;
use crate::shovels::LinkFault;
use crate::world::{Event, MEMBERS, RotTarget, World};

/// The target of a fault. Roles are looked up when the fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultTarget {
    Member(usize),
    /// The member that leads the most groups; this member if there are no leaders.
    LeaderOr(usize),
    /// The first member after this one, except the one that leads the most groups.
    FollowerAfter(usize),
}

/// The part of a transfer that fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferHit {
    Link,
    Sender,
    /// The receiving machine, a moment after everything was sent to it.
    Receiver,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL, and a restart later. With `power_loss`, unsynced data is lost.
    Kill { who: FaultTarget, power_loss: bool, down_us: u64 },
    /// SIGKILL for all members at once. Each restarts at its own time.
    KillAll { power_loss: bool, down_us: [u64; MEMBERS] },
    /// SIGTERM: the member hands its leaderships over and ends. Later it restarts.
    Shutdown { who: FaultTarget, down_us: u64 },
    /// SIGSTOP and SIGCONT.
    Pause { who: FaultTarget, for_us: u64 },
    /// The member is cut off from all other members.
    Isolate { who: FaultTarget, for_us: u64 },
    /// Nothing passes in one direction between the member and the member `step` places after it.
    CutOneWay { who: FaultTarget, step: usize, inward: bool, for_us: u64 },
    /// Nothing passes between two members, while the third member reaches both.
    CutPair { who: FaultTarget, step: usize, for_us: u64 },
    /// A link goes down and up again and again.
    Flap { who: FaultTarget, step: usize, period_us: u64, for_us: u64 },
    /// A slow and lossy network.
    Slow { slowness: Slowness, for_us: u64 },
    /// A member behind a line with little bandwidth.
    Thin { who: FaultTarget, bytes_per_s: u64, for_us: u64 },
    /// The next sync fails (EIO).
    FailSync { who: FaultTarget },
    /// The next reads fail (EIO).
    FailReads { who: FaultTarget, count: u64 },
    /// No space is left.
    Full { who: FaultTarget, for_us: u64 },
    /// The process reports that it uses too much memory.
    Memory { who: FaultTarget, for_us: u64 },
    /// Every write takes `each_us` longer.
    Stall { who: FaultTarget, each_us: u64, for_us: u64 },
    /// A wall clock jumps.
    Clock { member: usize, offset_ms: i64 },
    /// The machine loses its power, its disk is damaged, and it restarts.
    Damage { who: FaultTarget, damage: Damage, down_us: u64 },
    /// Records are damaged on the disk of a running member, which looks for damage after this time.
    Rot { who: FaultTarget, place: RotTarget, records: u64, scrub_us: u64 },
    /// The machine comes back with an empty disk.
    Wipe { who: FaultTarget, down_us: u64 },
    /// A client loses its connection.
    CutClient { client: usize },
    /// The next Raft snapshot is interrupted for a while, after this percentage was sent.
    CutTransfer { percent: u8, hits: TransferHit, for_us: u64 },
    /// All queues get another policy, or none, depending on `choice`.
    Policy { member: usize, choice: u64 },
    /// A policy confines a queue to one member.
    Confine { queue: &'static str, member: usize },
    /// A policy gives every queue two replicas, and lets it continue from one.
    Halve,
    /// A policy gives every stream this many replicas. If it `promotes`, a stream continues from one of them.
    StreamReplicas { member: usize, replicas: u8, promotes: bool },
    /// Something happens to the archive's store or its standbys, or is asked of the archive.
    Archive(ArchiveFault),
    /// A fault in a run with two clusters, which [`crate::shovels`] carries out.
    Links(LinkFault),
    /// A consumer begins on a queue that had none.
    Open { queue: &'static str },
    /// All faults end that would not end by themselves.
    Heal,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimedFault {
    /// Virtual time after the bootstrap, in microseconds.
    pub at_us: u64,
    pub fault: Fault,
}

impl FaultTarget {
    fn find(self, world: &World) -> usize {
        match self {
            Self::Member(member) => member,
            Self::LeaderOr(member) => world.busiest_leader().unwrap_or(member),
            Self::FollowerAfter(member) => {
                let leader = world.busiest_leader();
                let after = (1..=MEMBERS).map(|step| (member + step) % MEMBERS);
                after.clone().find(|found| Some(*found) != leader).unwrap_or(member)
            }
        }
    }
}

fn until(world: &World, for_us: u64) -> u64 {
    if for_us == UNTIL_HEALED { UNTIL_HEALED } else { world.now_us + for_us }
}

/// # Errors
/// A member broke a rule.
pub fn inject(world: &mut World, fault: &Fault) -> Result<(), Violation> {
    match fault {
        Fault::Kill { .. } | Fault::KillAll { .. } | Fault::Shutdown { .. } | Fault::Pause { .. } => {
            return inject_process_fault(world, fault);
        }
        Fault::Isolate { .. }
        | Fault::CutOneWay { .. }
        | Fault::CutPair { .. }
        | Fault::Flap { .. }
        | Fault::Slow { .. }
        | Fault::Thin { .. } => inject_network_fault(world, fault),
        Fault::Clock { member, offset_ms } => {
            world.record(format!("m{member}'s clock jumps to {offset_ms} ms beside the others'"));
            world.wall_offset_ms[*member] = *offset_ms;
            world.archive.iter_mut().for_each(|archived| archived.checker.clock_jumps());
        }
        Fault::CutClient { client } => world.cut_client(*client),
        Fault::Memory { who, for_us } => return world.inject_memory_pressure(who.find(world), *for_us),
        Fault::CutTransfer { percent, hits, for_us } => {
            world.cut_next_transfer(*percent, *hits, *for_us);
        }
        Fault::Policy { member, choice } => change_policy(world, &mut Rng::new(*choice), *member),
        Fault::Confine { queue, member } => confine(world, queue, *member),
        Fault::Open { queue } => {
            world.record(format!("somebody comes for queue {queue}"));
            world.add_client(queue, Role::Consumer { prefetch: 50 });
        }
        Fault::Halve => {
            let action = Box::new(crate::membership::two_replica_policy("exactly", Value::I64(2)));
            world.schedule(world.now_us, Event::Admin { member: 0, action });
        }
        Fault::StreamReplicas { member, replicas, promotes } => {
            world.record(format!("streams are to have {replicas} replicas"));
            let action = Box::new(crate::streams::replicas(*replicas, *promotes));
            world.schedule(world.now_us, Event::Admin { member: *member, action });
        }
        Fault::Archive(fault) => archive::inject(world, *fault),
        Fault::Heal => heal(world),
        _ => inject_disk_fault(world, fault),
    }
    Ok(())
}

fn inject_process_fault(world: &mut World, fault: &Fault) -> Result<(), Violation> {
    match fault {
        Fault::Kill { who, power_loss, down_us } => die(world, who.find(world), *power_loss, *down_us),
        Fault::KillAll { power_loss, down_us } => {
            for (member, down_us) in down_us.iter().enumerate() {
                die(world, member, *power_loss, *down_us);
            }
        }
        Fault::Shutdown { who, down_us } => world.shut_down(who.find(world), *down_us)?,
        Fault::Pause { who, for_us } => world.pause(who.find(world), *for_us),
        _ => {}
    }
    Ok(())
}

fn inject_network_fault(world: &mut World, fault: &Fault) {
    let now = world.now_us;
    match fault {
        Fault::Isolate { who, for_us } => {
            let (member, until) = (who.find(world), until(world, *for_us));
            for other in (0..MEMBERS).filter(|other| *other != member) {
                world.conditions.cut(member, other, now, until);
                world.conditions.cut(other, member, now, until);
            }
            world.record(format!("m{member} is cut off"));
        }
        Fault::CutOneWay { who, step, inward, for_us } => {
            let (member, until) = (who.find(world), until(world, *for_us));
            let other = (member + step) % MEMBERS;
            let (from, to) = if *inward { (other, member) } else { (member, other) };
            world.conditions.cut(from, to, now, until);
            world.record(format!("nothing gets from m{from} to m{to}"));
        }
        Fault::CutPair { who, step, for_us } => {
            let (member, until) = (who.find(world), until(world, *for_us));
            let other = (member + step) % MEMBERS;
            world.conditions.cut(member, other, now, until);
            world.conditions.cut(other, member, now, until);
            world.record(format!("m{member} and m{other} are cut from each other"));
        }
        Fault::Flap { who, step, period_us, for_us } => {
            let (member, until) = (who.find(world), until(world, *for_us));
            let other = (member + step) % MEMBERS;
            world.conditions.flap(member, other, *period_us, now, until);
            world.record(format!("the link between m{member} and m{other} flaps"));
        }
        Fault::Slow { slowness, for_us } => {
            let until_us = until(world, *for_us);
            world.record(format!("the network is slow: {slowness:?}"));
            world.conditions.slow_down(Slowness { until_us, ..*slowness });
        }
        Fault::Thin { who, bytes_per_s, for_us } => {
            let (member, until) = (who.find(world), until(world, *for_us));
            world.record(format!("m{member} is behind a line of {bytes_per_s} bytes a second"));
            world.conditions.limit_bandwidth(member, *bytes_per_s, until);
        }
        _ => {}
    }
}

fn inject_disk_fault(world: &mut World, fault: &Fault) {
    match fault {
        Fault::FailSync { who } => world.fail_disk(who.find(world)),
        Fault::FailReads { who, count } => world.fail_reads(who.find(world), *count),
        Fault::Rot { who, place, records, scrub_us } => world.rot(who.find(world), *place, *records, *scrub_us),
        Fault::Full { who, for_us } => world.fill_disk(who.find(world), *for_us),
        Fault::Stall { who, each_us, for_us } => {
            let (member, until) = (who.find(world), until(world, *for_us));
            world.record(format!("each write of m{member} takes {} ms longer", each_us / 1000));
            world.processes[member].stall = (*each_us, until);
        }
        Fault::Damage { who, damage, down_us } => {
            let member = who.find(world);
            if world.may_damage(member) {
                die(world, member, true, *down_us);
                world.damage_disk(member, *damage);
            }
        }
        Fault::Wipe { who, down_us } => {
            let member = who.find(world);
            if world.may_damage(member) {
                die(world, member, true, *down_us);
                world.wipe_disk(member);
            }
        }
        _ => {}
    }
}

/// Ends all faults that would not end by themselves.
pub fn heal(world: &mut World) {
    world.conditions.heal();
    archive::heal(world);
    for process in &mut world.processes {
        process.stall = (0, 0);
    }
}

/// Asks a member to set another policy for all queues, or none. The policy keeps the number of copies that clients rely
/// on.
fn change_policy(world: &mut World, rng: &mut Rng, member: usize) {
    let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "p".to_owned());
    let min = i64::from(world.min_in_sync);
    let replicas = if min > 1 { MEMBERS as i64 } else { rng.range(1, MEMBERS as u64 + 1) as i64 };
    let mut definition = match rng.range(0, 4) {
        0 => Arguments::default(),
        1 if replicas == MEMBERS as i64 => Arguments::from([("ha-mode", Value::string("all"))]),
        2 => {
            let first = rng.index(MEMBERS);
            let names = (0..replicas as usize).map(|at| Value::string(format!("m{}", (first + at) % MEMBERS)));
            Arguments::from([("ha-mode", Value::string("nodes")), ("ha-params", Value::Array(names.collect()))])
        }
        _ => Arguments::from([("ha-mode", Value::string("exactly")), ("ha-params", Value::I64(replicas))]),
    };
    if rng.chance(50) && !definition.is_empty() {
        let copies = rng.range(min.max(1) as u64, replicas as u64 + 1) as i64;
        definition.0.push(("min-in-sync-replicas".into(), Value::I64(copies)));
    }
    let action = if definition.is_empty() {
        AdminAction::DeletePolicy { kind, vhost, name }
    } else {
        let policy = NewPolicy { pattern: ".*".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
        AdminAction::PutPolicy { kind, vhost, name, policy }
    };
    world.trace.record(world.now_us, format!("m{member} is asked for {action:?}"));
    world.schedule(world.now_us, Event::Admin { member, action: Box::new(action) });
}

fn confine(world: &mut World, queue: &str, member: usize) {
    let names = Value::Array(vec![Value::string(format!("m{member}"))]);
    let definition = Arguments::from([("ha-mode", Value::string("nodes")), ("ha-params", names)]);
    let policy = NewPolicy { pattern: format!("^{queue}$"), apply_to: ApplyTo::Queues, priority: 1, definition };
    let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "confined".to_owned());
    let action = Box::new(AdminAction::PutPolicy { kind, vhost, name, policy });
    world.record(format!("queue {queue} is to be on m{member} alone"));
    world.schedule(world.now_us, Event::Admin { member: (member + 1) % MEMBERS, action });
}

fn die(world: &mut World, member: usize, power_loss: bool, down_us: u64) {
    world.crash(member, power_loss);
    let at = world.now_us + down_us;
    world.schedule(at, Event::Restart { member });
}
