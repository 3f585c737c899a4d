//! Runs two simulated clusters and the WAN between them on one virtual clock, to test shovels and federation.

use std::collections::BTreeMap;

use holdfast_engine::admin::{AdminAction, LinkReport, ManagementAction, Vhosts};
use holdfast_machines::ids::RaftGroupId;

use super::topologies::{Flow, Region};
use super::wan::{Machine, Wan};
use crate::Violation;
use crate::broker_process::Process;
use crate::ledger::Step;
use crate::mutants::Mutation;
use crate::rng::Rng;
use crate::run::Watch;
use crate::run_plan::{Plan, SECOND_US};
use crate::world::{MEMBERS, World};

/// Time limit for a cluster to become ready, and to carry out a request.
const ANSWERS_WITHIN_US: u64 = 60 * SECOND_US;
/// A request that has no answer after this time goes to the next member.
const ASKS_AGAIN_US: u64 = 5 * SECOND_US;

pub struct Regions {
    pub worlds: [World; 2],
    pub wan: Wan,
    /// Those that have a producer in this run.
    pub flows: Vec<&'static Flow>,
}

impl Regions {
    pub fn new(rng: &mut Rng, plan: &Plan, mutation: Option<Mutation>, live: Option<Watch>) -> Result<Self, Violation> {
        let mut world = |region: Region| {
            let mut world = World::new(rng, plan, mutation)?;
            (world.cluster_id, world.must_rest) = (region.name(), true);
            (world.trace.live, world.trace.cluster) = (live.is_some(), Some(region.name()));
            world.watched = live.and_then(|watch| watch.group);
            Ok::<_, Violation>(world)
        };
        let worlds = [world(Region::East)?, world(Region::West)?];
        let mut flows: Vec<_> = plan.clients.iter().flatten().filter_map(|one| Flow::with_source(&one.queue)).collect();
        flows.dedup();
        Ok(Self { worlds, wan: Wan::new(rng.split(6)), flows })
    }

    pub fn world(&self, region: Region) -> &World {
        &self.worlds[region as usize]
    }

    pub fn world_mut(&mut self, region: Region) -> &mut World {
        &mut self.worlds[region as usize]
    }

    pub fn now_us(&self) -> u64 {
        self.worlds[0].now_us
    }

    /// Handles the next event; false when there is none before `until_us`.
    pub fn step(&mut self, until_us: u64) -> Result<bool, Violation> {
        self.wan.take_from(&mut self.worlds);
        let times = [self.worlds[0].next_us(), self.worlds[1].next_us(), self.wan.next_us()];
        let next = times.into_iter().enumerate().filter_map(|(place, at_us)| Some((at_us?, place))).min();
        let next = next.filter(|(at_us, _)| *at_us <= until_us);
        let now_us = next.map_or(until_us, |(at_us, _)| at_us).max(self.now_us());
        self.worlds.iter_mut().for_each(|world| world.now_us = now_us);
        let Some((_, place)) = next else { return Ok(false) };
        match self.worlds.get_mut(place) {
            Some(world) => _ = world.step(now_us).map_err(|what| format!("{}: {what}", Region::BOTH[place]))?,
            None => self.wan.step(&mut self.worlds),
        }
        self.pass_steps_on();
        Ok(true)
    }

    pub fn run_until(&mut self, until_us: u64) -> Result<(), Violation> {
        while self.step(until_us)? {}
        Ok(())
    }

    /// Notes in the ledger of each destination what producers have sent to its sources, and what was confirmed there.
    pub fn pass_steps_on(&mut self) {
        for flow in &self.flows {
            for source in flow.sources {
                let Some(ledger) = self.worlds[Region::of(source) as usize].ledgers.get_mut(*source) else { continue };
                for (id, step) in ledger.take_steps() {
                    for queue in flow.destinations.iter().filter(|queue| *queue != source) {
                        let ledgers = &mut self.worlds[Region::of(queue) as usize].ledgers;
                        let ledger = ledgers.entry((*queue).to_owned()).or_default();
                        match step {
                            Step::Sent => ledger.sent(id),
                            Step::Confirmed => ledger.confirmed(id),
                            Step::Settling | Step::AckDurable => continue,
                        }
                        // The destination may be a source too, and must not hand this step back.
                        ledger.take_steps();
                    }
                }
            }
        }
    }

    pub fn bootstrap(&mut self) -> Result<(), Violation> {
        self.worlds.iter_mut().try_for_each(|world| world.bootstrap(0))?;
        self.wait_until_ready()
    }

    /// Waits until all members of both clusters serve.
    pub fn wait_until_ready(&mut self) -> Result<(), Violation> {
        let end = self.now_us() + ANSWERS_WITHIN_US;
        let serves = |one: &Process| !one.is_ending && one.running.as_ref().is_some_and(|one| one.member.ready());
        while !self.worlds.iter().all(|world| world.is_bootstrapped() && world.processes.iter().all(serves)) {
            if !self.step(end)? {
                return Err(Violation("a member does not become ready".to_owned()));
            }
        }
        Ok(())
    }

    /// Asks one member after the other until one has carried the request out.
    pub fn admin_request(&mut self, region: Region, action: &AdminAction) -> Result<(), Violation> {
        let (end, mut member) = (self.now_us() + ANSWERS_WITHIN_US, 0);
        loop {
            let request = self.world_mut(region).admin_request(member, action.clone())?;
            let again_us = self.now_us() + ASKS_AGAIN_US;
            while self.world(region).admin_response(request).is_none() && self.step(again_us)? {}
            match self.world(region).admin_response(request) {
                Some(Ok(())) => return Ok(()),
                answer if self.now_us() > end => {
                    return Err(Violation(format!("{region} answers {answer:?} to {action:?}")));
                }
                _ => self.run_until(self.now_us() + SECOND_US / 2)?,
            }
            member = (member + 1) % MEMBERS;
        }
    }

    /// What a cluster says about its links.
    pub fn reports(&mut self, region: Region) -> Result<Vec<LinkReport>, Violation> {
        self.admin_request(region, &AdminAction::Manage(ManagementAction::Links { vhosts: Vhosts::All }))?;
        Ok(std::mem::take(&mut self.world_mut(region).link_reports))
    }

    /// The number of messages in each queue that has some on any of its replicas, acknowledged by no consumer yet.
    pub fn queued(&self) -> BTreeMap<String, u64> {
        let mut queued = BTreeMap::new();
        let processes = self.worlds.iter().flat_map(|world| &world.processes);
        for host in processes.filter_map(|process| process.running.as_ref()?.member.host()) {
            for machine in host.groups().filter_map(|group| host.machine(group)?.queue()) {
                for (queue, _) in machine.queues() {
                    let count = machine.messages(queue).map_or(0, |messages| messages.len() as u64);
                    if let Some((_, name)) = machine.queue_name(queue).filter(|_| count > 0) {
                        let max: &mut u64 = queued.entry(name.to_owned()).or_default();
                        *max = count.max(*max);
                    }
                }
            }
        }
        queued
    }

    /// The member that leads a queue or, without one, the metadata. The first member if nobody does.
    pub fn leader(&self, region: Region, queue: Option<&str>) -> Machine {
        let term = |process: &Process| {
            let host = process.running.as_ref()?.member.host()?;
            let is_sought = |group: &RaftGroupId| match host.machine(*group).and_then(|machine| machine.queue()) {
                Some(machine) => machine.queues().any(|(id, _)| machine.queue_name(id).map(|(_, name)| name) == queue),
                None => queue.is_none(),
            };
            host.groups().filter(|group| host.is_leading(*group)).find(is_sought).map(|group| host.term(group))
        };
        let leaders = self.world(region).processes.iter().enumerate().filter_map(|(at, one)| Some((term(one)?, at)));
        Machine { region, member: leaders.max().map_or(0, |(_, member)| member) }
    }

    /// The last lines of both clusters' traces, by their time.
    pub fn trace(&self) -> Vec<String> {
        let mut lines: Vec<String> = self.worlds.iter().flat_map(|one| one.trace.lines()).map(str::to_owned).collect();
        lines.sort_by(|one, other| one.split(" s ").next().cmp(&other.split(" s ").next()));
        lines
    }
}
