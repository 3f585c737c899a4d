//! A scenario in which a cluster starts from disks copied at different times, and must detect that the Raft logs on the
//! newest disk have diverged.
//!
//! The two older disks start first. The diverged replicas must be kept until they are explicitly given up. After that,
//! any member may fail.

use holdfast_engine::admin::{AdminAction, Health};

use crate::Violation;
use crate::client::{Client, Role};
use crate::disk::SimDisk;
use crate::mutants::Mutation;
use crate::rng::Rng;
use crate::run::{Failure, Summary, Watch, bootstrap, compare, in_world, judge, settle};
use crate::run_plan::{Plan, Profile, SECOND_US};
use crate::world::{EPOCH_MS, MEMBERS, World};

/// # Errors
/// What broke, with the trace that led to it.
pub fn run_seed(seed: u64, mutation: Option<Mutation>, live: Option<Watch>) -> Result<Summary, Box<Failure>> {
    let mut plan = Profile::Small.plan(seed);
    plan.min_in_sync = 0;
    plan.expectations.replicas_stay = false;
    let elections = seed % 3;
    in_world(seed, mutation, &mut Rng::new(seed), &plan, live, |world, rng| {
        let newest = rng.index(MEMBERS);
        let mut run = Restore { world, rng, newest, clients: 0, only_on_newest: vec!["orders"] };
        run.copy_disks(&plan, elections)?;
        run.diverge()?;
        run.heal()?;
        judge(world, &plan)
    })
}

struct Restore<'a> {
    world: &'a mut World,
    rng: &'a mut Rng,
    /// The member whose disk is copied last.
    newest: usize,
    clients: u32,
    /// The queues of which only that disk has some confirmed messages.
    only_on_newest: Vec<&'static str>,
}

fn health(world: &World, member: usize) -> Option<Health> {
    world.processes[member].running.as_ref().map(|running| running.member.health())
}

pub(crate) fn is_whole(world: &World) -> bool {
    let is_well = |health: Health| {
        let lacking = health.groups.quarantined + health.groups.without_leader + health.groups.under_replicated;
        health.ready && health.quorum && health.zone_fault_tolerant && health.members.len() == MEMBERS && lacking == 0
    };
    (0..MEMBERS).all(|member| health(world, member).is_some_and(is_well))
}

pub(crate) fn pass(world: &mut World, time_us: u64) -> Result<(), Violation> {
    let end = world.now_us + time_us;
    while world.step(end)? {}
    Ok(())
}

pub(crate) fn until(world: &mut World, what: &str, is_done: impl Fn(&World) -> bool) -> Result<(), Violation> {
    for _ in 0..1_200 {
        pass(world, SECOND_US / 10)?;
        if is_done(world) {
            return Ok(());
        }
    }
    Err(Violation(format!("waited in vain until {what}")))
}

impl Restore<'_> {
    fn older(&self) -> [usize; 2] {
        [1, 2].map(|step| (self.newest + step) % MEMBERS)
    }

    fn add_client(&mut self, queue: &str, role: Role) {
        self.clients += 1;
        self.world.add_client_as(self.clients, queue, role);
    }

    fn publish(&mut self, queue: &str, total: u64) -> Result<(), Violation> {
        self.add_client(queue, Role::Producer { total, eagerness: 80, confirms: 100 });
        until(self.world, &format!("queue {queue} confirms"), |world| world.clients.iter().all(Client::is_done))
    }

    fn restart(&mut self, members: &[usize]) -> Result<(), Violation> {
        members.iter().for_each(|member| self.world.crash(*member, false));
        members.iter().try_for_each(|member| self.world.start(*member))
    }

    fn publish_and_copy(&mut self, member: usize) -> Result<SimDisk, Violation> {
        self.publish("orders", 30)?;
        compare(self.world)?;
        Ok(self.world.processes[member].disk.copy())
    }

    /// Replaces the world by one that has the copies, and the ledgers from the time of the second copy.
    fn copy_disks(&mut self, plan: &Plan, elections: u64) -> Result<(), Violation> {
        bootstrap(self.world)?;
        self.publish("idle", 3)?;
        until(self.world, "the cluster is whole", is_whole)?;
        let mut disks = vec![SimDisk::default(); MEMBERS];
        for member in self.older() {
            disks[member] = self.publish_and_copy(member)?;
        }
        let ledgers = self.world.ledgers.iter_mut().map(|(queue, it)| (queue.clone(), std::mem::take(it))).collect();
        // After elections, the newest disk has the terms that the older ones are going to use, or higher ones.
        for _ in 0..elections {
            self.restart(&[0, 1, 2])?;
            until(self.world, "the cluster is whole", is_whole)?;
        }
        if self.rng.chance(50) {
            self.publish("late", 10)?;
            self.only_on_newest.push("late");
        }
        disks[self.newest] = self.publish_and_copy(self.newest)?;
        let mut next = World::at(EPOCH_MS + 3_600_000, self.rng, plan, self.world.mutation, disks)?;
        (next.ledgers, next.watched, next.trace.live) = (ledgers, self.world.watched, self.world.trace.live);
        next.invariants.of_other_history = Some(self.newest);
        next.gateways = self.older().into();
        next.crash(self.newest, false);
        *self.world = next;
        Ok(())
    }

    fn diverge(&mut self) -> Result<(), Violation> {
        // The new log is shorter than that of the newest disk, or about as long, or compacted beyond its end.
        let total = [3, 30, 300][self.rng.index(3)];
        self.publish("orders", total)?;
        if self.rng.chance(50) {
            self.consume_and_compact()?;
        }
        if self.rng.chance(50) {
            // Gets the group number that "late" has on the newest disk.
            self.publish("other", 3)?;
        }
        if self.rng.chance(30) {
            self.restart(&self.older())?;
            self.publish("orders", 3)?;
        }
        self.world.start(self.newest)?;
        pass(self.world, 12 * SECOND_US)?;
        self.check_kept()?;
        if self.older().iter().all(|member| health(self.world, *member).is_some_and(|it| it.zone_fault_tolerant)) {
            return Err(Violation("the leaders count a diverged replica as a copy".into()));
        }
        self.restart(&[0, 1, 2])?;
        // A replica knows its queue's name once it has replayed its log. No member has heard of another by then.
        pass(self.world, 1)?;
        self.check_kept()?;
        self.publish("orders", 3)?;
        self.publish("idle", 3)?;
        self.check_kept()
    }

    /// Leaves no entry that the newest disk could be compared with.
    fn consume_and_compact(&mut self) -> Result<(), Violation> {
        self.add_client("orders", Role::Consumer { prefetch: 50 });
        self.add_client("orders", Role::Producer { total: 300, eagerness: 80, confirms: 100 });
        pass(self.world, 10 * SECOND_US)?;
        self.world.clients.iter_mut().for_each(Client::drain);
        until(self.world, "all is consumed", |world| world.ledgers["orders"].all_confirmed_were_settled())
    }

    fn check_kept(&self) -> Result<(), Violation> {
        let health = health(self.world, self.newest).ok_or("the newest member is down")?;
        let diverged = health.diverged.unwrap_or_default().names;
        let is_named = |name: &str| diverged.iter().any(|it| it.ends_with(name));
        match self.only_on_newest.iter().find(|queue| !is_named(queue)) {
            Some(queue) => Err(Violation(format!("queue {queue} is not kept as diverged, only {diverged:?}"))),
            None => Ok(()),
        }
    }

    fn heal(&mut self) -> Result<(), Violation> {
        if self.rng.chance(75) {
            pass(self.world, 2 * SECOND_US)?;
            self.world.admin_request(self.newest, AdminAction::DiscardDiverged)?;
        } else {
            self.world.crash(self.newest, false);
            self.world.wipe_disk(self.newest);
            self.world.start(self.newest)?;
        }
        until(self.world, "the diverged replicas are replaced", is_whole)?;
        pass(self.world, SECOND_US)?;
        (self.world.invariants.of_other_history, self.world.damaged) = (None, None);
        self.world.gateways = (0..MEMBERS).collect();
        let queues: Vec<String> = self.world.ledgers.keys().cloned().collect();
        for member in 0..MEMBERS {
            self.world.crash(member, false);
            queues.iter().try_for_each(|queue| self.publish(queue, 3))?;
            self.world.start(member)?;
            until(self.world, "the cluster is whole", is_whole)?;
        }
        queues.iter().for_each(|queue| self.add_client(queue, Role::Consumer { prefetch: 50 }));
        settle(self.world)?;
        compare(self.world)
    }
}
