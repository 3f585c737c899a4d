//! Simulates Raft replication without the rest of the broker, fast enough for thousands of random runs.
//!
//! There are three replica hosts with production journals, and a state machine that remembers its whole history.

mod node;
mod safety_checker;
mod state_machine;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use bytes::Bytes;
use holdfast_journal::{Incarnation, RaftGroupKey};
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::Instant;
use holdfast_replica::{Envelope, HostOutput, ProposalId};

use crate::Violation;
use crate::dynamic_faults::{FaultKind, FaultRngs};
use crate::mutants::Mutation;
use crate::rng::Rng;
use crate::run::{Failure, Summary};
use crate::run_plan::PlanSubset;
use crate::trace::Trace;
use node::Node;
use safety_checker::Checker;

const MEMBERS: usize = 3;
const SECOND_US: u64 = 1_000_000;
/// How long faults occur in virtual time, and how long the recovery may take.
const FAULTS_US: u64 = 40 * SECOND_US;
const SETTLES_WITHIN_US: u64 = 20 * SECOND_US;
/// A member that was silent for this long is suspected, as in the engine.
const SUSPECT_AFTER_US: u64 = 600_000;

enum Event {
    Tick { member: usize, life: u64 },
    DiskDone { member: usize, life: u64 },
    Envelope { from: usize, to: usize, lives: (u64, u64), bytes: Bytes },
    Heartbeat,
    Propose,
    Restart { member: usize },
    Fault,
    Heal,
}

#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Commands whose effects have left a leader.
    pub confirmed: u64,
    pub leaderships: usize,
    pub starts: u64,
    pub snapshots: u64,
    pub steps: u64,
    /// A hash of everything that happened.
    pub digest: u64,
}

struct Replicas<'a> {
    rngs: &'a mut FaultRngs,
    now_us: u64,
    agenda: BinaryHeap<Reverse<(u64, u64)>>,
    events: BTreeMap<u64, Event>,
    next_event: u64,
    nodes: Vec<Node>,
    groups: Vec<RaftGroupKey>,
    cuts: BTreeSet<(usize, usize)>,
    slow_us: u64,
    last_arrival: BTreeMap<(usize, usize), u64>,
    next_number: u64,
    faults: bool,
    checker: Checker,
    outcome: Outcome,
    rng: Rng,
    trace: Trace,
}

/// # Errors
/// What broke, and the last lines of the trace.
pub fn run_seed(seed: u64, mutation: Option<Mutation>, live: bool) -> Result<Outcome, (String, Vec<String>)> {
    run(seed, mutation, &mut FaultRngs::new(seed, &PlanSubset::default()), live)
}

/// As [`run_seed`], but with the faults of `rngs`, and with the result type of other runs.
///
/// # Errors
/// As for [`run_seed`].
pub fn run_dynamic(
    seed: u64,
    mutation: Option<Mutation>,
    rngs: &mut FaultRngs,
    live: bool,
) -> Result<Summary, Box<Failure>> {
    let outcome = run(seed, mutation, rngs, live);
    let outcome = outcome.map_err(|(what, trace)| Box::new(Failure { seed, what, trace, drawn: Vec::new() }))?;
    Ok(Summary {
        confirmed: outcome.confirmed,
        leaderships: outcome.leaderships,
        starts: outcome.starts,
        steps: outcome.steps,
        ..Summary::default()
    })
}

fn run(
    seed: u64,
    mutation: Option<Mutation>,
    rngs: &mut FaultRngs,
    live: bool,
) -> Result<Outcome, (String, Vec<String>)> {
    crate::mutants::plant(mutation);
    let mut world = Replicas::new(seed, rngs);
    world.trace.live = live;
    let played = crate::fail_on_broker_assertion::judge(world.play(), mutation);
    let lines = || world.trace.lines().map(str::to_owned).collect();
    played.map_err(|Violation(what)| (crate::silence_expected_panics::with_locations(what), lines()))?;
    Ok(world.outcome)
}

impl<'a> Replicas<'a> {
    fn new(seed: u64, rngs: &'a mut FaultRngs) -> Self {
        let mut rng = Rng::new(seed);
        let count = 1 + rng.range(0, 4);
        let groups = (1..=count)
            .map(|group| RaftGroupKey { group, incarnation: Incarnation { counter: 1, nonce: rng.draw() } })
            .collect();
        Self {
            rngs,
            now_us: SECOND_US,
            agenda: BinaryHeap::new(),
            events: BTreeMap::new(),
            next_event: 0,
            nodes: (0..MEMBERS).map(Node::new).collect(),
            groups,
            cuts: BTreeSet::new(),
            slow_us: 0,
            last_arrival: BTreeMap::new(),
            next_number: 1,
            faults: true,
            checker: Checker::default(),
            outcome: Outcome::default(),
            rng,
            trace: Trace::default(),
        }
    }

    fn play(&mut self) -> Result<(), Violation> {
        for member in 0..MEMBERS {
            self.start(member)?;
        }
        self.schedule(10_000, Event::Heartbeat);
        self.schedule(20_000, Event::Propose);
        let first = self.rng.range(0, 3 * SECOND_US);
        self.schedule(first, Event::Fault);
        self.schedule(5 * SECOND_US, Event::Heal);
        let end = self.now_us + self.rngs.faults_us(FAULTS_US);
        while self.step(end)? {}
        self.trace.record(self.now_us, "faults stop".into());
        self.faults = false;
        self.heal();
        let end = self.now_us + SETTLES_WITHIN_US;
        while !self.is_settled() {
            if !self.step(end)? {
                return Err(Violation(format!(
                    "not settled {} s after the faults stopped: {}",
                    SETTLES_WITHIN_US / SECOND_US,
                    self.state()
                )));
            }
        }
        self.checker.at_the_end(&self.nodes, &self.groups)?;
        self.outcome.leaderships = self.checker.leaderships();
        self.outcome.confirmed = self.checker.confirmed();
        self.outcome.starts = self.nodes.iter().map(|node| node.starts).sum();
        Ok(())
    }

    fn schedule(&mut self, after_us: u64, event: Event) {
        let number = self.next_event;
        self.next_event += 1;
        self.events.insert(number, event);
        self.agenda.push(Reverse((self.now_us + after_us, number)));
    }

    fn step(&mut self, until_us: u64) -> Result<bool, Violation> {
        let Some(Reverse((at, number))) = self.agenda.peek().copied().filter(|next| next.0.0 <= until_us) else {
            self.now_us = until_us;
            return Ok(false);
        };
        self.agenda.pop();
        self.now_us = at;
        self.outcome.steps += 1;
        self.outcome.digest = self.outcome.digest.rotate_left(5) ^ at ^ number;
        if let Some(event) = self.events.remove(&number) {
            self.carry_out(event)?;
        }
        Ok(true)
    }

    fn carry_out(&mut self, event: Event) -> Result<(), Violation> {
        match event {
            Event::Tick { member, life } => self.with_node(member, life, |node, now| node.tick(now)),
            Event::DiskDone { member, life } => self.with_node(member, life, Node::finish_write),
            Event::Envelope { from, to, lives, bytes } => self.envelope(from, to, lives, bytes),
            Event::Heartbeat => self.heartbeat(),
            Event::Propose => self.propose(),
            Event::Restart { member } => self.start(member),
            Event::Fault => self.fault(),
            Event::Heal => {
                self.heal();
                self.schedule(5 * SECOND_US, Event::Heal);
                Ok(())
            }
        }
    }

    fn start(&mut self, member: usize) -> Result<(), Violation> {
        if self.nodes[member].is_running() {
            return Ok(());
        }
        self.trace.record(self.now_us, format!("m{member} starts"));
        let groups = self.groups.clone();
        self.nodes[member].start(Instant(self.now_us), &groups, &mut self.rng)?;
        self.drain(member)
    }

    fn with_node(
        &mut self,
        member: usize,
        life: u64,
        call: impl FnOnce(&mut Node, Instant) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        if self.nodes[member].life != life || !self.nodes[member].is_running() {
            return Ok(());
        }
        call(&mut self.nodes[member], Instant(self.now_us))?;
        self.drain(member)
    }

    fn drain(&mut self, member: usize) -> Result<(), Violation> {
        while let Some(output) = self.nodes[member].poll() {
            self.output(member, output)?;
        }
        if let Some(takes_us) = self.nodes[member].begin_write(&mut self.rng, self.faults) {
            let life = self.nodes[member].life;
            self.schedule(takes_us, Event::DiskDone { member, life });
        }
        let life = self.nodes[member].life;
        if let Some(at) = self.nodes[member].next_tick() {
            self.schedule(at.0.saturating_sub(self.now_us).max(1), Event::Tick { member, life });
        }
        self.checker.after_step(member, &self.nodes[member], &self.groups)
    }

    fn output(&mut self, member: usize, output: HostOutput<u64>) -> Result<(), Violation> {
        match output {
            HostOutput::Send { to, envelope } => self.send(member, to.0 as usize - 1, envelope.encode()),
            HostOutput::Write(batch) => self.nodes[member].queue_write(batch),
            HostOutput::Encode(encoding) => self.nodes[member].encode(encoding),
            HostOutput::Applied { group, index, term, leading, effects } => {
                self.checker.applied(member, group, index, term, leading, &effects)?;
            }
            HostOutput::LeaderChanged { group, term, me_leading: true, .. } => {
                self.trace.record(self.now_us, format!("m{member} leads group {group} in term {term}"));
            }
            HostOutput::LeaderChanged { .. } => {}
            HostOutput::SnapshotInstalled { group, index } => {
                self.outcome.snapshots += 1;
                self.trace.record(self.now_us, format!("m{member} installed a snapshot of group {group} at {index}"));
            }
            HostOutput::MembershipChanged { .. } | HostOutput::Repaired { .. } | HostOutput::Rebuilt { .. } => {}
            HostOutput::Repairing { group, why } => {
                return Err(Violation(format!("m{member} found group {group} damaged on a sound disk: {why}")));
            }
            HostOutput::Panicked { group, why } => {
                return Err(Violation(format!("m{member}: the code of its replica of group {group} panicked: {why}")));
            }
            HostOutput::Stuck { .. } => {}
            HostOutput::OtherIncarnation { group, .. } => {
                return Err(Violation(format!("m{member}: another incarnation of {group}")));
            }
            HostOutput::Quarantined { group, why } => {
                return Err(Violation(format!("m{member} quarantined group {group} on a sound disk: {why}")));
            }
        }
        Ok(())
    }

    fn passes(&self, from: usize, to: usize) -> bool {
        !self.cuts.contains(&(from, to)) && self.nodes[to].is_running()
    }

    /// Sends a message, unless the link is cut. While there are faults, one message in a hundred is lost. All others
    /// arrive in their order.
    fn send(&mut self, from: usize, to: usize, bytes: Bytes) {
        if !self.passes(from, to) || (self.faults && self.rng.chance(1)) {
            return;
        }
        let delay = self.rng.range(50, 800) + if self.rng.chance(10) { self.rng.range(0, self.slow_us + 1) } else { 0 };
        let last = self.last_arrival.entry((from, to)).or_default();
        *last = (self.now_us + delay).max(*last + 1);
        let after = *last - self.now_us;
        let lives = (self.nodes[from].life, self.nodes[to].life);
        self.schedule(after, Event::Envelope { from, to, lives, bytes });
    }

    fn envelope(&mut self, from: usize, to: usize, lives: (u64, u64), bytes: Bytes) -> Result<(), Violation> {
        if lives != (self.nodes[from].life, self.nodes[to].life) || !self.passes(from, to) {
            return Ok(());
        }
        let envelope = Envelope::decode(bytes).map_err(|error| format!("an envelope does not decode: {error}"))?;
        self.with_node(to, lives.1, |node, now| node.envelope(MemberId(from as u64 + 1), envelope, now))
    }

    /// Tells each replica host what the engine would know from heartbeats.
    fn heartbeat(&mut self) -> Result<(), Violation> {
        self.schedule(150_000, Event::Heartbeat);
        for to in 0..MEMBERS {
            let life = self.nodes[to].life;
            for from in (0..MEMBERS).filter(|from| *from != to) {
                let heard = self.nodes[from].is_running()
                    && !self.cuts.contains(&(from, to))
                    && !self.cuts.contains(&(to, from));
                let boot = self.nodes[from].boot;
                let member = MemberId(from as u64 + 1);
                self.with_node(to, life, |node, now| node.heard(member, heard.then_some(boot), now, SUSPECT_AFTER_US))?;
            }
        }
        Ok(())
    }

    fn propose(&mut self) -> Result<(), Violation> {
        let wait = self.rng.range(1_000, 60_000);
        if self.faults {
            self.schedule(wait, Event::Propose);
        }
        for key in self.groups.clone() {
            for member in 0..MEMBERS {
                if !self.nodes[member].is_running() || self.rng.chance(30) {
                    continue;
                }
                for _ in 0..self.rng.range(1, 8) {
                    self.propose_one(member, RaftGroupId(key.group))?;
                }
                let life = self.nodes[member].life;
                self.with_node(member, life, |_, _| Ok(()))?;
            }
        }
        Ok(())
    }

    fn propose_one(&mut self, member: usize, group: RaftGroupId) -> Result<(), Violation> {
        let number = self.next_number;
        let Some(ProposalId { index, term }) = self.nodes[member].propose(group, state_machine::payload(number)) else {
            return Ok(());
        };
        self.next_number += 1;
        self.checker.proposed(group, number, index, term)
    }

    fn crash(&mut self, member: usize, power_loss: bool) {
        self.trace.record(self.now_us, format!("m{member} {}", if power_loss { "loses power" } else { "is killed" }));
        self.nodes[member].crash(power_loss, &mut self.rng);
        let wait = self.rng.range(20_000, 5 * SECOND_US);
        self.schedule(wait, Event::Restart { member });
    }

    fn heal(&mut self) {
        self.cuts.clear();
        self.slow_us = 0;
        for node in &mut self.nodes {
            node.stall_us = 0;
        }
    }

    fn fault(&mut self) -> Result<(), Violation> {
        if !self.faults {
            return Ok(());
        }
        let wait = self.rng.range(100_000, 2 * SECOND_US);
        self.schedule(wait, Event::Fault);
        let Some(rng) = self.rngs.next(FaultKind::Transient, &mut self.rng) else { return Ok(()) };
        let injected = self.inject_fault();
        self.rng = rng;
        injected
    }

    fn inject_fault(&mut self) -> Result<(), Violation> {
        let victim = self.rng.index(MEMBERS);
        let other = (victim + 1 + self.rng.index(MEMBERS - 1)) % MEMBERS;
        match self.rng.range(0, 100) {
            0..40 if self.nodes[victim].is_running() => {
                let power_loss = self.rng.chance(50);
                self.crash(victim, power_loss);
            }
            40..48 => {
                let power_loss = self.rng.chance(50);
                for member in 0..MEMBERS {
                    if self.nodes[member].is_running() {
                        self.crash(member, power_loss);
                    }
                }
            }
            48..60 => {
                for other in (0..MEMBERS).filter(|other| *other != victim) {
                    self.cuts.insert((victim, other));
                    self.cuts.insert((other, victim));
                }
                if self.rng.chance(50) {
                    // Other members may have replaced the member's entries by the time its slow write ends.
                    self.nodes[victim].stall_us = self.rng.range(10_000, 4 * SECOND_US);
                }
            }
            60..70 => {
                self.cuts.insert((victim, other));
            }
            70..76 => self.slow_us = self.rng.range(1_000, 300_000),
            76..84 => self.nodes[victim].stall_us = self.rng.range(10_000, 2 * SECOND_US),
            84..92 => {
                for key in self.groups.clone() {
                    self.nodes[victim].transfer(RaftGroupId(key.group), MemberId(other as u64 + 1));
                }
                let life = self.nodes[victim].life;
                self.with_node(victim, life, |_, _| Ok(()))?;
            }
            _ => {}
        }
        Ok(())
    }

    fn is_settled(&self) -> bool {
        let running = self.nodes.iter().all(Node::is_running);
        running && self.groups.iter().all(|key| self.checker.is_settled(&self.nodes, RaftGroupId(key.group)))
    }

    fn state(&self) -> String {
        let groups = self.groups.iter().map(|key| RaftGroupId(key.group));
        groups
            .map(|group| self.nodes.iter().map(|node| node.describe(group)).collect::<Vec<_>>().join(" | "))
            .collect::<Vec<_>>()
            .join("\n")
    }
}
