//! Models the CPU time of a member's work, so that a busy member is late for its timers and its peers.
//!
//! Inputs wait during an iteration of the member's event loop, and outputs leave at its end.

use std::collections::{BTreeMap, VecDeque};

use holdfast_engine::member::InputBudget;
use holdfast_engine::{ConnId, Input, Metrics, ResourceUsage};
use holdfast_machines::time::Instant;

use super::{Event, World};
use crate::Violation;

/// This many bytes of input are as much work as one message between replicas.
const BYTES_OF_A_STEP: u64 = 1024;
const STEPS_OF_A_ROUND: u64 = 10;
const STEPS_OF_A_LOGIN: u64 = 4;

/// The speed of a machine. It may be changed at any time, and stays when the process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Speed {
    /// The time for one step of work, such as handling a message between replicas.
    pub step_us: u64,
    /// The time that each write to the disk takes more than usual.
    pub write_us: u64,
}

/// A process runs only at the beginning of each period.
#[derive(Clone, Copy, Debug)]
pub struct Starvation {
    pub runs_us: u64,
    pub of_us: u64,
}

/// Since the last [`Input::Usage`].
#[derive(Default)]
struct UsedResources {
    cpu_us: u64,
    writes: u64,
    disk_us: u64,
}

/// The core thread of a process, with the lanes of the real one.
#[derive(Default)]
pub struct Core {
    urgent: Vec<Input>,
    clients: VecDeque<Input>,
    /// What waits in the sockets that the member does not read.
    paused: BTreeMap<ConnId, Vec<Input>>,
    /// Whether an [`Event::Round`] is on the agenda.
    is_busy: bool,
    used: UsedResources,
}

impl Core {
    fn arrive(&mut self, input: Input) {
        match &input {
            Input::ClientBytes { conn, .. } | Input::ClientClosed { conn } => match self.paused.get_mut(conn) {
                Some(unread) => unread.push(input),
                None => self.clients.push_back(input),
            },
            Input::ClientConnected { .. } | Input::ListenerConnected { .. } | Input::ClientWritten { .. } => {
                self.clients.push_back(input);
            }
            _ => self.urgent.push(input),
        }
    }

    pub(super) fn set_paused(&mut self, conn: ConnId, is_paused: bool) {
        if is_paused {
            self.paused.entry(conn).or_default();
        } else {
            self.clients.extend(self.paused.remove(&conn).into_iter().flatten());
        }
    }

    pub(super) fn count_write(&mut self, takes_us: u64) {
        self.used.writes += 1;
        self.used.disk_us += takes_us;
    }

    fn take(&mut self, mut input_budget: InputBudget) -> Vec<Input> {
        let mut inputs = std::mem::take(&mut self.urgent);
        while let Some(input) = self.clients.pop_front_if(|_| input_budget.has_capacity()) {
            input_budget.count(&input);
            inputs.push(input);
        }
        inputs
    }
}

fn steps_of(input: &Input) -> u64 {
    match input {
        Input::LinkFrame { bytes, .. } | Input::ClientBytes { bytes, .. } => bytes.len() as u64 / BYTES_OF_A_STEP,
        _ => 0,
    }
}

fn steps_so_far(counters: &Metrics) -> u64 {
    counters.envelopes
        + counters.proposals
        + counters.commands
        + counters.delivered
        + STEPS_OF_A_LOGIN * counters.logins_accepted()
}

impl World {
    /// Makes a member with a [`Speed`] run a round as soon as it can, for an input or for its deadline.
    pub(super) fn wake_core(&mut self, member: usize, input: Option<Input>) {
        let life = self.processes[member].life;
        let Some(running) = &mut self.processes[member].running else { return };
        input.into_iter().for_each(|input| running.core.arrive(input));
        if !std::mem::replace(&mut running.core.is_busy, true) {
            self.schedule(self.now_us, Event::Round { member, life });
        }
    }

    /// Tells a member with a [`Speed`] what it has used in the last second.
    pub(super) fn report_usage(&mut self, member: usize) {
        let process = &mut self.processes[member];
        let Some(running) = process.running.as_mut().filter(|_| process.speed.is_some()) else { return };
        let UsedResources { cpu_us, writes, disk_us } = std::mem::take(&mut running.core.used);
        let usage = ResourceUsage {
            cpu_millicores: cpu_us / 1000,
            writes,
            write_us: disk_us / writes.max(1),
            ..ResourceUsage::default()
        };
        self.wake_core(member, Some(Input::Usage(usage)));
    }

    /// Ends the member's round, and begins the next one if there is work.
    pub(super) fn next_round(&mut self, member: usize, life: u64) -> Result<(), Violation> {
        let (now, wall) = (Instant(self.now_us), self.wall_ms(member));
        if self.processes[member].life != life {
            return Ok(());
        }
        if self.processes[member].is_paused(now.0) {
            self.schedule(now.0 + super::CLIENT_TICK_US, Event::Round { member, life });
            return Ok(());
        }
        if let Some(starved) = self.processes[member].starvation.filter(|it| now.0 % it.of_us >= it.runs_us) {
            self.schedule(now.0.next_multiple_of(starved.of_us), Event::Round { member, life });
            return Ok(());
        }
        self.drain(member)?;
        let process = &mut self.processes[member];
        let Some(running) = &mut process.running else { return Ok(()) };
        let inputs = running.core.take(running.member.input_budget());
        if inputs.is_empty() && now < running.member.next_deadline() {
            running.core.is_busy = false;
            return Ok(());
        }
        let (before, of_inputs) = (steps_so_far(running.member.counters()), inputs.iter().map(steps_of).sum::<u64>());
        inputs.into_iter().for_each(|input| running.member.handle(now, wall, input));
        if now >= running.member.next_deadline() {
            running.member.tick(now, wall);
        }
        running.member.flush(now);
        let steps = STEPS_OF_A_ROUND + of_inputs + steps_so_far(running.member.counters()) - before;
        let works_us = steps * process.speed.map_or(1, |it| it.step_us) + process.extra_round_us;
        running.core.used.cpu_us += works_us;
        process.unfinished_round_us = Some(now.0);
        if let Some(for_us) = process.stops_in_round_us.take() {
            self.stop(member, for_us);
        }
        self.touched[member] = true;
        self.schedule(now.0 + works_us, Event::Round { member, life });
        self.invariants.leases.check(member, &self.processes[member], now.0)
    }
}
