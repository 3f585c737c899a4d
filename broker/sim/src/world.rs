//! The discrete-event loop of one run: three machines, a network, clients, and a queue of events in virtual time.

mod archive_io;
mod bit_rot;
mod client_connections;
mod cpu_model;
mod cross_cluster_traffic;
mod disk_writes_and_faults;
mod full_volume_maintenance;
mod invariant_checks;
mod operator;
mod peer_connections;
mod pin_backup_files;
mod process_pauses;

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::rc::Rc;

use bytes::Bytes;
use holdfast_engine::admin::{AdminAction, AdminReply, AdminRequest, LinkReport};
use holdfast_engine::{AdminRequestId, Encoded, Input, Output, PayloadReadJob};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::BootId;
use holdfast_machines::time::Instant;

use crate::Violation;
use crate::archive::ArchiveEnvironment;
use crate::broker_process::{Process, small_limits};
use crate::client::Client;
use crate::disk::SimDisk;
use crate::invariants::Invariants;
use crate::ledger::Ledger;
use crate::model_clients::shared_routing_model::SharedModel;
use crate::mutants::Mutation;
use crate::network::{Conditions, Link};
use crate::rng::Rng;
use crate::run_plan::Plan;

pub use bit_rot::{Repairs, RotTarget};
pub use cpu_model::{Core, Speed, Starvation};
pub use cross_cluster_traffic::{FIRST_INBOUND_CONNECTION, Outbound};

pub const MEMBERS: usize = 3;
/// What a right wall clock shows at the virtual time 0.
pub const EPOCH_MS: u64 = 1_700_000_000_000;
/// The virtual time between two ticks of a client.
const CLIENT_TICK_US: u64 = 10_000;
/// A link that could not deliver for this long breaks.
const LINK_BREAKS_AFTER_US: u64 = 3_000_000;
/// When a machine has lost its power, the links that it left silent are reset within this time after it is back.
const RESET_WITHIN_US: u64 = 1_500_000;

/// How often in a row a member may ask for its next tick at once.
const MAX_RESTLESS_TICKS: u32 = 1_000;

/// How long it takes to encode the state of a queue or of the metadata; the values are used in turn.
const ENCODING_US: [u64; 5] = [500, 40_000, 3_000, 900_000, 12_000];
/// How long it takes to read messages that were paged out; the values are used in turn.
const READING_US: [u64; 9] = [300, 5_000, 100, 1_000, 300_000, 200, 2_000, 100, 20_000];
/// The same in the lane for streams. After the longest time, the gateway has turned to another replica. Such a stall is
/// a fault, and stops with the others: two in a row take longer than a recovered cluster may keep a client waiting.
const STREAM_READING_US: [u64; 11] = [300, 5_000, 100, 1_000, 300_000, 200, 2_000, 100, 20_000, 400, 2_500_000];

/// An event on the agenda of a run.
#[derive(Debug)]
pub enum Event {
    /// The time has come at which a member asked to be called.
    Tick { member: usize, life: u64 },
    /// A member whose work takes time ends its round, or begins one.
    Round { member: usize, life: u64 },
    /// The write under way is done.
    DiskDone { member: usize, life: u64 },
    /// An idle journal does its background work.
    IdleJournal { member: usize, life: u64 },
    /// A frame arrives.
    Frame { link: u64, from: usize, bytes: Bytes },
    /// The state of a queue was encoded.
    Encoded { member: usize, life: u64, encoded: Box<Encoded> },
    /// Messages that were paged out were read.
    Read { member: usize, life: u64, reading: PayloadReadJob },
    /// Work for Kafka clients is done.
    Kafka { member: usize, life: u64, job: holdfast_engine::KafkaJob },
    /// A member dials.
    Dial { member: usize, life: u64, address: String },
    /// Bytes arrive at a member from a client, or at a client from a member.
    ClientBytes { client: usize, connection: u64, to_member: bool, bytes: Bytes },
    /// A client's connection ends, for the client and for the member.
    ClientEnd { client: usize, connection: u64 },
    /// A tick of a client, which then does its next work.
    ClientTick { client: usize },
    /// A paused process resumes.
    Resume { member: usize, life: u64 },
    /// A dead process is started again.
    Restart { member: usize },
    /// A member gets a request through its admin API.
    Admin { member: usize, action: Box<AdminAction> },
    /// A link whose other end lost its power has been silent for too long.
    LinkTimeout { link: u64 },
    /// A machine loses its power.
    PowerLoss { member: usize, down_us: u64 },
    /// A full disk has space again.
    DiskFreed { member: usize },
    /// The files of a hold were read.
    HoldRead { member: usize, life: u64, described: Box<pin_backup_files::Described> },
    /// A process that took too much memory takes less.
    MemoryFreed { member: usize },
    /// Something arrives from another cluster.
    Arrival { member: usize, life: u64, input: Box<Input> },
    /// A step of the archive.
    Archive(archive_io::ArchiveEvent),
    /// A member scrubs its sealed segments. `again` is the number of later scrubs.
    Scrub { member: usize, life: u64, again: u8 },
}

/// A client's connection: which member holds it.
#[derive(Clone, Copy, Debug)]
struct Attached {
    connection: u64,
    member: usize,
    life: u64,
    /// The boot of the member that holds the session.
    boot: BootId,
}

pub struct World {
    pub now_us: u64,
    /// What a right wall clock shows at the virtual time 0.
    epoch_ms: u64,
    pub cluster_id: &'static str,
    /// Whether a member must rest between its ticks.
    pub must_rest: bool,
    agenda: BinaryHeap<Reverse<(u64, u64)>>,
    events: BTreeMap<u64, Event>,
    next_event: u64,
    pub processes: Vec<Process>,
    pub conditions: Conditions,
    links: BTreeMap<u64, Link>,
    next_link: u64,
    pub clients: Vec<Client>,
    attached: Vec<Option<Attached>>,
    next_connection: u64,
    /// Machines that clients connect to.
    pub gateways: Vec<usize>,
    last_client_arrival: BTreeMap<(u64, bool), u64>,
    client_read: BTreeMap<u64, u64>,
    pub ledgers: BTreeMap<String, Ledger>,
    /// What clients know of routes.
    pub shared_model: Rc<RefCell<SharedModel>>,
    pub invariants: Invariants,
    pub archive: Option<Box<ArchiveEnvironment>>,
    /// The difference of each member's wall clock from virtual time, in milliseconds.
    pub wall_offset_ms: Vec<i64>,
    /// Number of copies that clients may rely on after a confirm; 0 for a majority, as Raft guarantees.
    pub min_in_sync: u8,
    /// Number of disks that must hold a message when its confirm is read; 0 if this is not checked.
    copies_sought: usize,
    pub mutation: Option<Mutation>,
    /// Encoding a group's state never takes longer than this.
    pub longest_encoding_us: u64,
    /// A group whose every change goes into the trace.
    pub watched: Option<u64>,
    watched_states: BTreeMap<usize, String>,
    /// The last lines of the run's log.
    pub trace: crate::trace::Trace,
    rng: Rng,
    client_rng: Rng,
    network_rng: Rng,
    disk_rng: Rng,
    /// Members whose disks fail: their processes may end, and may fail to start.
    failing: BTreeSet<usize>,
    /// The member whose disk was damaged or replaced last. Another disk is damaged only after the cluster has recovered
    /// from that, because replication needs two intact disks out of three.
    pub damaged: Option<usize>,
    rot: bit_rot::Rot,
    /// How often in a row the member with the damaged disk has failed to start. After `new_disk_after` failures, if
    /// that is set, the member gets an empty disk.
    refusals: u32,
    new_disk_after: Option<u32>,
    /// The planned interruption of the next Raft snapshot.
    transfer_cut: Option<disk_writes_and_faults::TransferCut>,
    /// Number of interrupted Raft snapshots.
    pub transfers_cut: u64,
    /// Whether no policy moves replicas in this run.
    replicas_stay: bool,
    /// Processes that did something since the last check.
    touched: Vec<bool>,
    /// Since when fewer than a majority of processes run.
    majority_lost_us: Option<u64>,
    /// Whether no process has run at some time since `majority_lost_us`, so that no leader is left.
    were_all_down: bool,
    /// Clients that wait for a first confirm after a fault: the time of the
    /// fault, the client, and its connection. Only clients whose connection the fault did not affect are listed, and
    /// only messages that were published after the fault count.
    unanswered_faults: Vec<(u64, usize, u32)>,
    /// The times from a fault to such a first confirm.
    pub service_gaps_us: Vec<u64>,
    admin_answers: BTreeMap<u64, Result<(), Violation>>,
    /// The number of requests to append lost messages that a queue has confirmed.
    pub confirmed_appends: u64,
    /// The last answer to a request for the reports of shovels and federation.
    pub link_reports: Vec<LinkReport>,
    /// What has left each member for another cluster, and was not fetched yet.
    pub leaving: Vec<(usize, Outbound)>,
    pub steps: u64,
    pub have_faults_stopped: bool,
}

impl World {
    /// Three blank machines that are switched on, and no clients.
    ///
    /// # Errors
    /// When a process cannot start.
    pub fn new(rng: &mut Rng, plan: &Plan, mutation: Option<Mutation>) -> Result<Self, Violation> {
        Self::on(rng, plan, mutation, Vec::new())
    }

    /// As [`Self::new`], but the first machines get these disks, which already hold data.
    ///
    /// # Errors
    /// When a process cannot start.
    pub fn on(rng: &mut Rng, plan: &Plan, mutation: Option<Mutation>, disks: Vec<SimDisk>) -> Result<Self, Violation> {
        Self::at(EPOCH_MS, rng, plan, mutation, disks)
    }

    /// As [`Self::on`], at another date.
    ///
    /// # Errors
    /// When a process cannot start.
    pub fn at(
        epoch_ms: u64,
        rng: &mut Rng,
        plan: &Plan,
        mutation: Option<Mutation>,
        disks: Vec<SimDisk>,
    ) -> Result<Self, Violation> {
        let mut world = Self {
            now_us: 1_000_000,
            epoch_ms,
            cluster_id: "simulated",
            must_rest: false,
            agenda: BinaryHeap::new(),
            events: BTreeMap::new(),
            next_event: 0,
            processes: (0..MEMBERS).map(Process::new).collect(),
            conditions: Conditions::default(),
            links: BTreeMap::new(),
            next_link: 1,
            clients: Vec::new(),
            attached: Vec::new(),
            next_connection: 1,
            gateways: (0..MEMBERS).collect(),
            last_client_arrival: BTreeMap::new(),
            client_read: BTreeMap::new(),
            ledgers: BTreeMap::new(),
            shared_model: Rc::default(),
            invariants: Invariants::default(),
            archive: None,
            wall_offset_ms: vec![0; MEMBERS],
            min_in_sync: plan.min_in_sync,
            copies_sought: plan.required_copies(),
            mutation,
            longest_encoding_us: u64::MAX,
            watched: None,
            watched_states: BTreeMap::new(),
            trace: crate::trace::Trace::default(),
            rng: rng.split(1),
            client_rng: rng.split(4),
            network_rng: rng.split(2),
            disk_rng: rng.split(3),
            failing: BTreeSet::new(),
            damaged: None,
            rot: bit_rot::Rot::new(plan.has_rot()),
            refusals: 0,
            new_disk_after: plan.expectations.new_disk_after,
            transfer_cut: None,
            transfers_cut: 0,
            replicas_stay: plan.expectations.replicas_stay,
            touched: vec![false; MEMBERS],
            majority_lost_us: None,
            were_all_down: false,
            unanswered_faults: Vec::new(),
            service_gaps_us: Vec::new(),
            admin_answers: BTreeMap::new(),
            confirmed_appends: 0,
            link_reports: Vec::new(),
            leaving: Vec::new(),
            steps: 0,
            have_faults_stopped: false,
        };
        for (process, disk) in world.processes.iter_mut().zip(disks) {
            process.disk = disk;
        }
        if let Some(archive) = &plan.archive {
            world.begin_archive(archive, rng.split(5));
        }
        for member in 0..MEMBERS {
            if plan.has_small_limits {
                world.processes[member].limits = small_limits();
            }
            world.processes[member].segment_bytes = plan.segment_bytes;
            world.processes[member].supports = plan.upgrades_from.unwrap_or(MachineVersion::NEWEST);
            world.start(member)?;
            world.processes[member].supports = MachineVersion::NEWEST;
        }
        Ok(world)
    }

    pub fn schedule(&mut self, at_us: u64, event: Event) {
        let number = self.next_event;
        self.next_event += 1;
        self.events.insert(number, event);
        self.agenda.push(Reverse((at_us.max(self.now_us), number)));
    }

    fn wall_ms(&self, member: usize) -> u64 {
        let virtual_ms = self.epoch_ms + self.now_us / 1000;
        virtual_ms.saturating_add_signed(self.wall_offset_ms[member])
    }

    /// Starts the process of a member, on whatever its disk holds.
    ///
    /// # Errors
    /// When it cannot.
    pub fn start(&mut self, member: usize) -> Result<(), Violation> {
        if self.processes[member].running.is_some() {
            return Ok(());
        }
        let silent = |link: &Link| link.is_silent && link.ends.contains(&member);
        let gone: Vec<u64> = self.links.iter().filter(|(_, link)| silent(link)).map(|(id, _)| *id).collect();
        for link in gone {
            // The other end of this link has not noticed the power loss. The restarted machine resets the link only
            // when the other end sends again, which TCP does at growing intervals. By then, the two members may have a
            // new link.
            let at = self.now_us + self.network_rng.range(0, RESET_WITHIN_US);
            self.schedule(at, Event::LinkTimeout { link });
        }
        let (now, wall) = (self.now_us, self.wall_ms(member));
        let tell = self.copies_sought > 0;
        self.expect_panics();
        match self.processes[member].start(now, wall, &mut self.rng, self.mutation, tell) {
            Ok(found) => {
                self.refusals = 0;
                self.invariants.copies.written(member, &found);
            }
            Err(why) if self.failing.contains(&member) || self.damaged == Some(member) => {
                self.trace.record(now, format!("m{member} does not start: {why}"));
                self.refuses_its_disk(member);
                self.schedule(now + 1_000_000, Event::Restart { member });
                return Ok(());
            }
            Err(why) => return Err(why),
        }
        self.trace.record(now, format!("m{member} starts"));
        self.archive.iter_mut().for_each(|archived| archived.checker.member_starts());
        self.expire_holds(member, true);
        self.schedule(
            now + disk_writes_and_faults::IDLE_US,
            Event::IdleJournal { member, life: self.processes[member].life },
        );
        self.touched[member] = true;
        if self.running() * 2 > MEMBERS
            && let Some(lost_us) = self.majority_lost_us.take()
            && std::mem::take(&mut self.were_all_down)
        {
            self.shared_model.borrow_mut().had_no_leader(lost_us, now);
        }
        if self.rot.member == Some(member) {
            self.invariants.forget(member);
        } else if self.damaged != Some(member) && self.replicas_stay {
            self.invariants.started(member, &self.processes[member])?;
        }
        self.drain(member)
    }

    #[must_use]
    pub fn running(&self) -> usize {
        self.processes.iter().filter(|process| process.running.is_some()).count()
    }

    pub fn record(&mut self, line: String) {
        self.trace.record(self.now_us, line);
    }

    /// Ends a process immediately. With `power_loss`, unsynced data is lost.
    pub fn crash(&mut self, member: usize, power_loss: bool) {
        self.invariants.about_to_end(member, &self.processes);
        let Some(running) = self.processes[member].running.take() else { return };
        self.rot.repairs.add(&running.member.metrics());
        if !self.processes[member].is_disk_filled() {
            self.failing.remove(&member);
        }
        if self.running() * 2 <= MEMBERS {
            self.majority_lost_us.get_or_insert(self.now_us);
        }
        self.were_all_down |= self.running() == 0;
        self.trace.record(self.now_us, format!("m{member} crashes{}", if power_loss { ", its power too" } else { "" }));
        self.partial_write(member, running);
        let process = &mut self.processes[member];
        process.life += 1;
        process.is_ending = false;
        process.backlog.clear();
        if power_loss {
            process.disk.power_loss(&mut self.disk_rng);
        } else {
            process.disk.process_crash();
        }
        let gone: Vec<u64> =
            self.links.iter().filter(|(_, link)| link.ends.contains(&member)).map(|(id, _)| *id).collect();
        for link in gone {
            match self.links.get_mut(&link) {
                // A machine without power sends no reset, so the other end must notice the loss by itself.
                Some(state) if power_loss => {
                    state.is_silent = true;
                    let at = self.now_us + self.network_rng.range(2_000_000, 8_000_000);
                    self.schedule(at, Event::LinkTimeout { link });
                }
                _ => self.break_link(link, "the process ended"),
            }
        }
        self.end_clients_of(member);
        self.leaving.push((member, Outbound::Ended { power_loss }));
    }

    /// Asks a process to end in an orderly way (SIGTERM). It has 8 s for that, and starts again `down_us` later.
    ///
    /// # Errors
    /// An output of the member cannot be carried out.
    pub fn shut_down(&mut self, member: usize, down_us: u64) -> Result<(), Violation> {
        self.record(format!("m{member} is asked to end"));
        self.processes[member].is_ending = self.processes[member].running.is_some();
        self.schedule(self.now_us + 8_000_000 + down_us, Event::Restart { member });
        self.give(member, Input::Shutdown)
    }

    /// Handles the next event; false when there is none before `until_us`.
    ///
    /// # Errors
    /// When an invariant broke or a process failed.
    pub fn step(&mut self, until_us: u64) -> Result<bool, Violation> {
        let Some(Reverse((at, number))) = self.agenda.peek().copied() else { return Ok(false) };
        if at > until_us {
            self.now_us = until_us;
            return Ok(false);
        }
        self.agenda.pop();
        self.now_us = at;
        self.steps += 1;
        let Some(event) = self.events.remove(&number) else { return Ok(true) };
        self.expect_panics();
        self.carry_out(event)?;
        self.check()?;
        Ok(true)
    }

    fn carry_out(&mut self, event: Event) -> Result<(), Violation> {
        match event {
            Event::Tick { member, life } => self.tick(member, life),
            Event::Round { member, life } => self.next_round(member, life),
            Event::DiskDone { member, life } => self.disk_done(member, life),
            Event::IdleJournal { member, life } => self.idle_journal(member, life),
            Event::Frame { link, from, bytes } => self.frame(link, from, bytes),
            Event::Encoded { member, life, encoded } => match self.processes[member].life == life {
                true => self.give(member, Input::Encoded(*encoded)),
                false => Ok(()),
            },
            Event::Read { member, life, reading } => match &self.processes[member].running {
                Some(running) if self.processes[member].life == life => {
                    let read = reading.run(&running.journal.reader());
                    self.give(member, Input::Read(read))
                }
                _ => Ok(()),
            },
            Event::Kafka { member, life, job } => match &self.processes[member].running {
                Some(running) if self.processes[member].life == life => {
                    let done = job.run(&running.journal.reader());
                    self.give(member, Input::Kafka(done))
                }
                _ => Ok(()),
            },
            Event::Dial { member, life, address } => self.dial(member, life, &address),
            Event::ClientBytes { client, connection, to_member, bytes } => {
                self.client_bytes(client, connection, to_member, bytes)
            }
            Event::ClientEnd { client, connection } => self.client_end(client, connection),
            Event::ClientTick { client } => self.client_tick(client),
            Event::Resume { member, life } => self.resume(member, life),
            Event::Restart { member } => self.start(member),
            Event::Admin { member, action } => {
                let body = AdminRequest { token: None, action: *action };
                self.give(member, Input::Admin { request: AdminRequestId(self.now_us), body })
            }
            Event::LinkTimeout { link } => {
                self.break_link(link, "no acknowledgement for too long");
                Ok(())
            }
            Event::PowerLoss { member, down_us } => {
                self.crash(member, true);
                self.schedule(self.now_us + down_us, Event::Restart { member });
                Ok(())
            }
            Event::DiskFreed { member } => {
                self.free_disk(member);
                Ok(())
            }
            Event::HoldRead { member, life, described } => self.hold_read(member, life, &described),
            Event::Arrival { member, life, input } => self.arrive(member, life, *input),
            Event::Archive(event) => self.archive_event(event),
            Event::MemoryFreed { member } => self.report_memory(member, 0),
            Event::Scrub { member, life, again } => {
                self.scrub(member, life, again);
                Ok(())
            }
        }
    }

    /// Gives a member an input, immediately or when its pause ends.
    fn give(&mut self, member: usize, input: Input) -> Result<(), Violation> {
        let (now, wall) = (self.now_us, self.wall_ms(member));
        let process = &mut self.processes[member];
        if process.speed.is_some() {
            self.wake_core(member, Some(input));
            return Ok(());
        }
        if process.is_paused(now) {
            process.backlog.push_back(input);
            return Ok(());
        }
        let Some(running) = &mut process.running else { return Ok(()) };
        self.touched[member] = true;
        running.member.handle(Instant(now), wall, input);
        running.member.flush(Instant(now));
        self.end_round(member)
    }

    fn tick(&mut self, member: usize, life: u64) -> Result<(), Violation> {
        let (now, wall) = (self.now_us, self.wall_ms(member));
        let process = &mut self.processes[member];
        if process.life != life {
            return Ok(());
        }
        if process.is_paused(now) {
            let at = process.paused_until_us;
            self.schedule(at, Event::Tick { member, life });
            return Ok(());
        }
        let Some(running) = &mut process.running else { return Ok(()) };
        // The deadline has moved. Each such tick would schedule another one, and their number would only grow.
        if running.tick_at_us > now {
            return Ok(());
        }
        running.tick_at_us = 0;
        if process.speed.is_some() {
            self.wake_core(member, None);
            return Ok(());
        }
        self.touched[member] = true;
        running.member.tick(Instant(now), wall);
        running.member.flush(Instant(now));
        running.restless_ticks = if running.member.next_deadline().0 > now { 0 } else { running.restless_ticks + 1 };
        if self.must_rest && running.restless_ticks > MAX_RESTLESS_TICKS {
            return Err(Violation(format!("m{member} keeps a core busy: its deadline stays in the past")));
        }
        self.end_round(member)
    }

    /// Carries out the outputs of a member.
    fn drain(&mut self, member: usize) -> Result<(), Violation> {
        if let Some(running) = &mut self.processes[member].running {
            running.member.outputs_leave(Instant(self.now_us));
        }
        loop {
            let Some(running) = &mut self.processes[member].running else { return Ok(()) };
            let Some(output) = running.member.poll() else { break };
            self.output(member, output)?;
        }
        self.processes[member].unfinished_round_us = None;
        self.start_write(member);
        self.schedule_tick(member);
        Ok(())
    }

    fn schedule_tick(&mut self, member: usize) {
        let now = self.now_us;
        let process = &mut self.processes[member];
        let life = process.life;
        let Some(running) = &mut process.running else { return };
        let deadline = running.member.next_deadline().0.max(now + 1);
        if running.tick_at_us == 0 || deadline < running.tick_at_us {
            running.tick_at_us = deadline;
            self.schedule(deadline, Event::Tick { member, life });
        }
    }

    fn output(&mut self, member: usize, output: Output) -> Result<(), Violation> {
        match output {
            Output::ClientPause { conn, paused } if self.processes[member].speed.is_some() => {
                self.processes[member].running.iter_mut().for_each(|running| running.core.set_paused(conn, paused));
            }
            Output::ClientSend { conn, .. } | Output::ClientClose { conn } | Output::ClientPause { conn, .. }
                if conn.0 >= FIRST_INBOUND_CONNECTION =>
            {
                self.leaving.push((member, Outbound::Output(Box::new(output))));
            }
            Output::Remote(_) => self.leaving.push((member, Outbound::Output(Box::new(output)))),
            Output::ClientSend { conn, bytes } => self.send_to_client(member, conn, Some(bytes)),
            Output::ClientClose { conn } => self.send_to_client(member, conn, None),
            Output::ClientPause { .. }
            | Output::ClientPositions { .. }
            | Output::ClientReset { .. }
            | Output::ClientLinger { .. } => {}
            Output::Dial { address } => {
                let life = self.processes[member].life;
                if let Some(running) = &mut self.processes[member].running {
                    running.dials.insert(address.clone(), 50_000);
                }
                self.schedule(self.now_us + 1_000, Event::Dial { member, life, address });
            }
            Output::Undial { address } => {
                if let Some(running) = &mut self.processes[member].running {
                    running.dials.remove(&address);
                }
                let gone: Vec<u64> = self
                    .links
                    .iter()
                    .filter(|(_, link)| link.ends[0] == member && link.address == address)
                    .map(|(id, _)| *id)
                    .collect();
                for link in gone {
                    self.break_link(link, "undialled");
                }
            }
            Output::LinkSend { link, frame } => return self.link_send(member, link, frame.into_bytes()),
            Output::LinkClose { link, reason } => {
                if let Some(id) = self.link_of(member, link) {
                    self.break_link(id, &reason);
                }
            }
            Output::Journal(batch) => {
                let batch = crate::mutants::at_journal(self.mutation, batch);
                if let Some(archived) = self.archive.as_ref().filter(|_| !self.has_bad_disk(member)) {
                    archived.check_compaction(&batch).map_err(|why| format!("m{member}: {why}"))?;
                }
                if let Some(running) = &mut self.processes[member].running {
                    running.queued.push_back(batch);
                    running.handed += 1;
                }
            }
            Output::Hold(order) => return self.hold(member, order),
            Output::Archive(job) => return self.archive_job(member, job),
            Output::Encode(encoding) => {
                let times_us: &[u64] = if encoding.reads_disk() { &READING_US } else { &ENCODING_US };
                let (life, encoded) = (self.processes[member].life, Box::new(encoding.run()));
                let takes_us = times_us[self.steps as usize % times_us.len()].min(self.longest_encoding_us);
                self.schedule(self.now_us + takes_us, Event::Encoded { member, life, encoded });
            }
            Output::Kafka(job) => {
                let (life, takes_us) =
                    (self.processes[member].life, READING_US[self.steps as usize % READING_US.len()]);
                self.schedule(self.now_us + takes_us, Event::Kafka { member, life, job });
            }
            Output::Read(reading) => {
                let life = self.processes[member].life;
                let may_stall = reading.is_for_stream() && !self.have_faults_stopped;
                let times: &[u64] = if may_stall { &STREAM_READING_US } else { &READING_US };
                let takes_us = times[self.steps as usize % times.len()];
                self.schedule(self.now_us + takes_us, Event::Read { member, life, reading });
            }
            Output::CheckPassword { token, attempt } => {
                let outcome = attempt.as_stored(|hash, password| hash.as_bytes() == password);
                return self.give(member, Input::PasswordChecked { token, outcome });
            }
            Output::AdminReply { request, reply } => {
                if matches!(&reply, Ok(AdminReply::LostProgress(progress)) if progress.position > 0) {
                    self.confirmed_appends += 1;
                }
                let reply = reply.map(|reply| self.keep_link_reports(reply));
                self.admin_answers.insert(request.0, reply.map_err(|error| Violation(error.error)));
            }
            Output::Event(event) => {
                let line = format!("m{member}: {event}");
                if let Some(running) = &mut self.processes[member].running {
                    running.has_warned_of_stream |= line.contains(crate::invariants::STREAM_WARNING);
                }
                self.trace.record(self.now_us, line);
            }
            Output::Exit { clean: true, .. } => self.crash(member, false),
            Output::Exit { reason, .. } if self.failing.contains(&member) || self.damaged == Some(member) => {
                self.record(format!("m{member} ends: {reason}"));
                self.crash(member, false);
                self.schedule(self.now_us + 500_000, Event::Restart { member });
            }
            Output::Exit { reason, .. } | Output::LeftBehind { reason } => {
                return Err(Violation(format!("m{member} ended itself: {reason}")));
            }
            Output::Audit(_) => {}
            Output::Authorize { .. } => return Err(Violation(format!("m{member} asks about a stored user"))),
            Output::StandStill => return Err(Violation(format!("m{member} met a recovery, and there was none"))),
        }
        Ok(())
    }

    /// Which member holds most leaderships, if any.
    #[must_use]
    pub fn busiest_leader(&self) -> Option<usize> {
        let leading = |process: &Process| {
            let running = process.running.as_ref()?;
            Some(running.views().filter(|view| view.leading).count())
        };
        let counts = self.processes.iter().enumerate().filter_map(|(index, process)| Some((leading(process)?, index)));
        counts.max().filter(|(count, _)| *count > 0).map(|(_, index)| index)
    }
}
