//! Simulates taking backups under load while members are killed, stopped and partitioned, and checks the messages in
//! each backup.
//!
//! Each backup begins with a barrier. If that succeeds, the held files of two members are copied slowly, while the
//! members go on changing them. The messages in the copies are then compared with the clients' ledger.
//!
//! Three promises are checked:
//! - A message that was confirmed before the request of the barrier is in the backup. Messages that a consumer got
//!   before the answer to the request do not count.
//! - Each message in the backup was sent, and had no durable ack when the barrier was requested.
//! - A reader may move a message to another queue, and ack it after the confirm. That message is in at least one of the
//!   two queues.
//!
//! From some of the copies, a new cluster is created (`restore_into_new_cluster`).

use std::collections::{BTreeMap, BTreeSet};

use holdfast_engine::admin::AdminAction;
use holdfast_engine::backup::{BarrierRequest, Manifest, MemberEntry};
use holdfast_journal::{FileSystem, HoldingFileSystem, StoredFile};
use holdfast_recovery::journal_file_holds::{MANIFEST, contents, read_file, verify};
use holdfast_recovery::restore::HoldCopy;

use crate::Violation;
use crate::client::Role;
use crate::disk::SimDisk;
use crate::dynamic_faults::{FaultKind, FaultRngs};
use crate::ledger::{Ledger, MessageId, decode_body};
use crate::mutants::Mutation;
use crate::restore_into_new_cluster;
use crate::rng::Rng;
use crate::run::{Failure, Summary, Watch, bootstrap, in_world};
use crate::run_plan::Profile;
use crate::world::{Event, MEMBERS, World};

const SECOND_US: u64 = 1_000_000;
/// Virtual time with faults.
const FAULTS_US: u64 = 60 * SECOND_US;
/// After the last fault, one more barrier must succeed within this time. [`ANSWERED_WITHIN_US`] is added, because an
/// earlier request may still wait for its answer.
const SUCCEEDS_WITHIN_US: u64 = 60 * SECOND_US;
/// How long to wait for the answer to a barrier. There is none if the asked member has died.
const ANSWERED_WITHIN_US: u64 = 90 * SECOND_US;
/// Each copy is made in this many pieces, at different times.
const PIECES: u64 = 12;
const COPIED_WITHIN_US: u64 = 6 * SECOND_US;
const HOLD_SECONDS: u64 = 120;
const RESTORED_PERCENT: u64 = 25;

/// The state of the ledgers when a barrier was requested.
struct Before {
    confirmed: BTreeMap<String, BTreeSet<MessageId>>,
    acked: BTreeMap<String, BTreeSet<MessageId>>,
}

/// The state of the ledgers when the barrier was answered.
struct After {
    delivered: BTreeMap<String, BTreeSet<MessageId>>,
    sent: BTreeMap<String, BTreeSet<MessageId>>,
}

struct Copy {
    member: MemberEntry,
    hold: SimDisk,
    files: BTreeMap<String, Vec<u8>>,
}

enum Stage {
    Idle { next_us: u64 },
    Asked { request: u64, since_us: u64, before: Before },
    Copying { manifest: Box<Manifest>, copies: Vec<Copy>, piece: u64, next_us: u64, before: Before, after: After },
}

struct BackupRun<'a> {
    world: &'a mut World,
    rng: &'a mut Rng,
    rngs: &'a mut FaultRngs,
    stage: Stage,
    asked: u64,
    succeeded: u64,
}

/// Runs one seed. With `live`, everything is printed as it happens.
///
/// # Errors
/// The broken promise with the trace that led to it.
pub fn run_seed(
    seed: u64,
    mutation: Option<Mutation>,
    rngs: &mut FaultRngs,
    live: Option<Watch>,
) -> Result<Summary, Box<Failure>> {
    let mut rng = Rng::new(seed ^ 0x0062_6163_6b75_7073);
    let mut plan = Profile::Mixed.plan(seed);
    plan.min_in_sync = 0;
    in_world(seed, mutation, &mut rng, &plan, live, |world, rng| play(world, rng, rngs))
}

fn play(world: &mut World, rng: &mut Rng, rngs: &mut FaultRngs) -> Result<Summary, Violation> {
    bootstrap(world)?;
    for _ in 0..2 {
        world.add_client("orders", Role::Producer { total: rng.range(3_000, 8_000), eagerness: 20, confirms: 90 });
    }
    world.add_client("orders", Role::Consumer { prefetch: rng.range(1, 50) as u16 });
    world.add_client("outbox", Role::Producer { total: 3, eagerness: 50, confirms: 100 });
    let end = world.now_us + 30 * SECOND_US;
    while world.ledgers.get("outbox").is_none_or(|ledger| ledger.confirmed_count() < 3) {
        if !world.step(end)? {
            return Err(Violation("the queue to move to was not declared".to_owned()));
        }
    }
    for _ in 0..2 {
        world.add_client("inbox", Role::Producer { total: rng.range(3_000, 8_000), eagerness: 20, confirms: 100 });
    }
    world.add_client("inbox", Role::Mover { to: "outbox" });
    let stage = Stage::Idle { next_us: world.now_us + 2 * SECOND_US };
    let mut scenario = BackupRun { world, rng, rngs, stage, asked: 0, succeeded: 0 };
    scenario.under_faults()?;
    scenario.afterwards()?;
    scenario.judge()
}

impl BackupRun<'_> {
    fn under_faults(&mut self) -> Result<(), Violation> {
        let end = self.world.now_us + self.rngs.faults_us(FAULTS_US);
        let mut next_fault = self.world.now_us + self.rng.range(4 * SECOND_US, 8 * SECOND_US);
        while self.world.now_us < end {
            if self.world.now_us >= next_fault {
                if let Some(rng) = self.rngs.next(FaultKind::Transient, self.rng) {
                    self.inject_fault();
                    *self.rng = rng;
                }
                next_fault = self.world.now_us + self.rng.range(SECOND_US, 9 * SECOND_US);
            }
            self.step(next_fault.min(end))?;
        }
        Ok(())
    }

    fn afterwards(&mut self) -> Result<(), Violation> {
        let wanted = self.succeeded + 1;
        let end = self.world.now_us + ANSWERED_WITHIN_US + SUCCEEDS_WITHIN_US;
        while self.succeeded < wanted {
            if self.world.now_us >= end {
                return Err(Violation("no barrier succeeded although nothing was wrong any more".to_owned()));
            }
            self.step(end)?;
        }
        Ok(())
    }

    fn judge(&self) -> Result<Summary, Violation> {
        let violations: Vec<&String> =
            self.world.ledgers.values().flat_map(|ledger| ledger.violations()).take(5).collect();
        if !violations.is_empty() {
            return Err(Violation(format!("{violations:?}")));
        }
        Ok(Summary {
            confirmed: self.world.ledgers.values().map(Ledger::confirmed_count).sum(),
            consumed: self.succeeded,
            leaderships: self.world.invariants.leaderships(),
            starts: self.world.processes.iter().map(|process| process.life).sum(),
            steps: self.world.steps,
            virtual_us: self.world.now_us,
            ..Summary::default()
        })
    }

    fn inject_fault(&mut self) {
        let (victim, other) = (self.rng.index(MEMBERS), self.rng.index(MEMBERS));
        match self.rng.range(0, 100) {
            0..45 => {
                let power_loss = self.rng.chance(40);
                self.world.crash(victim, power_loss);
                let at = self.world.now_us + self.rng.range(SECOND_US / 5, 5 * SECOND_US);
                self.world.schedule(at, Event::Restart { member: victim });
            }
            45..65 => {
                let for_us = self.rng.range(100_000, 3_000_000);
                self.world.pause(victim, for_us);
            }
            65..85 if victim != other => {
                let now = self.world.now_us;
                self.world.conditions.cut(victim, other, now, now + self.rng.range(SECOND_US / 2, 4 * SECOND_US));
            }
            _ => {
                let client = self.rng.index(self.world.clients.len());
                self.world.cut_client(client);
            }
        }
    }

    /// Runs one step of the world, and continues the backup under way.
    fn step(&mut self, until_us: u64) -> Result<(), Violation> {
        let wakes = match &self.stage {
            Stage::Idle { next_us } | Stage::Copying { next_us, .. } => *next_us,
            Stage::Asked { since_us, .. } => since_us + ANSWERED_WITHIN_US,
        };
        self.world.step(until_us.min(wakes.max(self.world.now_us)))?;
        let stage = std::mem::replace(&mut self.stage, Stage::Idle { next_us: 0 });
        self.stage = self.advance(stage)?;
        Ok(())
    }

    fn advance(&mut self, stage: Stage) -> Result<Stage, Violation> {
        let now = self.world.now_us;
        match stage {
            Stage::Idle { next_us } if now >= next_us => self.ask(),
            Stage::Asked { request, since_us, before } => {
                let idle = |rng: &mut Rng| Stage::Idle { next_us: now + rng.range(SECOND_US / 2, 4 * SECOND_US) };
                match self.world.admin_response(request).cloned() {
                    None if now >= since_us + ANSWERED_WITHIN_US => Ok(idle(self.rng)),
                    None => Ok(Stage::Asked { request, since_us, before }),
                    Some(Err(why)) => {
                        self.world.trace.record(now, format!("the barrier failed: {why}"));
                        Ok(idle(self.rng))
                    }
                    Some(Ok(())) => self.copy(before),
                }
            }
            Stage::Copying { manifest, mut copies, piece, next_us, before, after } if now >= next_us => {
                for copy in &mut copies {
                    copy.take(piece)?;
                }
                if piece + 1 < PIECES {
                    let next_us = now + self.rng.range(1_000, COPIED_WITHIN_US / PIECES);
                    return Ok(Stage::Copying { manifest, copies, piece: piece + 1, next_us, before, after });
                }
                let copies = into_disks(copies)?;
                check(&manifest, &copies, &before, &after)?;
                // Only some backups are restored, because a restore takes as long as the rest of the run.
                if self.rng.chance(RESTORED_PERCENT) {
                    restore_into_new_cluster::play(&manifest, copies, self.rng)?;
                }
                self.succeeded += 1;
                for process in &self.world.processes {
                    // On a dying disk, the hold cannot be removed, and stays until it expires.
                    let _ = process.disk.remove_hold(&manifest.id);
                }
                Ok(Stage::Idle { next_us: now + self.rng.range(SECOND_US / 2, 6 * SECOND_US) })
            }
            stage => Ok(stage),
        }
    }

    fn ids(&self, of: impl Fn(&Ledger) -> BTreeSet<MessageId>) -> BTreeMap<String, BTreeSet<MessageId>> {
        self.world.ledgers.iter().map(|(queue, ledger)| (queue.clone(), of(ledger))).collect()
    }

    fn ask(&mut self) -> Result<Stage, Violation> {
        let now = self.world.now_us;
        let member = self.rng.index(MEMBERS);
        if self.world.processes[member].running.is_none() {
            return Ok(Stage::Idle { next_us: now + SECOND_US / 4 });
        }
        let before = Before { confirmed: self.ids(Ledger::confirmed_ids), acked: self.ids(Ledger::durably_acked_ids) };
        self.asked += 1;
        let id = format!("b{}", self.asked);
        let barrier = BarrierRequest { id, hold_seconds: HOLD_SECONDS, allow_partial: false };
        let request = self.world.admin_request(member, AdminAction::Barrier(barrier))?;
        Ok(Stage::Asked { request, since_us: now, before })
    }

    /// Begins to copy the holds of two of the three members. Any two members together have every group.
    fn copy(&mut self, before: Before) -> Result<Stage, Violation> {
        let now = self.world.now_us;
        let after = After { delivered: self.ids(Ledger::delivered_ids), sent: self.ids(Ledger::sent_ids) };
        let id = format!("b{}", self.asked);
        let holds: BTreeMap<String, SimDisk> = self
            .world
            .processes
            .iter()
            .filter_map(|process| Some((process.name.clone(), process.disk.open_hold(&id).ok()?)))
            .collect();
        let file = holds.values().find_map(|hold| read_file(hold, MANIFEST).ok());
        let file = file.ok_or("a barrier succeeded, and no member has its manifest")?;
        let manifest = Manifest::from_file(&file).map_err(Violation::of)?;
        let mut members = manifest.members.clone();
        if members.len() > 2 {
            members.remove(self.rng.index(members.len()));
        }
        let mut copies = Vec::new();
        for member in members {
            let hold = holds.get(&member.name).ok_or_else(|| format!("{} has no hold", member.name))?.clone();
            copies.push(Copy { member, hold, files: BTreeMap::new() });
        }
        let next_us = now + self.rng.range(1_000, SECOND_US);
        Ok(Stage::Copying { manifest: Box::new(manifest), copies, piece: 0, next_us, before, after })
    }
}

impl Copy {
    /// Copies the next piece of every file. Files grow and shrink meanwhile.
    fn take(&mut self, piece: u64) -> Result<(), Violation> {
        let problem = |error: std::io::Error| format!("a hold cannot be copied: {error}");
        for name in self.hold.list().map_err(problem)? {
            let file = self.hold.open(&name).map_err(problem)?;
            let length = file.len().map_err(problem)?;
            let copy = self.files.entry(name).or_default();
            let from = copy.len();
            let to = from.max((length * (piece + 1) / PIECES) as usize);
            copy.resize(to, 0);
            file.read_at(from as u64, &mut copy[from..to]).map_err(problem)?;
        }
        Ok(())
    }

    fn into_disk(self) -> Result<(MemberEntry, SimDisk), Violation> {
        let disk = SimDisk::default();
        for (name, bytes) in self.files {
            let made = disk.create(&name, 0).and_then(|file| file.write_at(0, &bytes));
            made.map_err(|error| format!("the copy cannot be stored: {error}"))?;
        }
        Ok((self.member, disk))
    }
}

fn into_disks(copies: Vec<Copy>) -> Result<Vec<HoldCopy<SimDisk>>, Violation> {
    let into_disk = |copy: Copy| {
        let (member, files) = copy.into_disk()?;
        Ok(HoldCopy { member: member.name, files })
    };
    copies.into_iter().map(into_disk).collect()
}

fn check(manifest: &Manifest, copies: &[HoldCopy<SimDisk>], before: &Before, after: &After) -> Result<(), Violation> {
    let mut found: BTreeMap<String, BTreeSet<MessageId>> = BTreeMap::new();
    for HoldCopy { member, files: disk } in copies {
        let member = manifest.members.iter().find(|known| known.name == *member).ok_or("an unknown member")?;
        let problems = verify(manifest, member, disk);
        if let Some(problem) = problems.first() {
            return Err(Violation(format!("backup {} of {}: {problem}", manifest.id, member.name)));
        }
        let mut damaged = None;
        contents(manifest, member, disk, &mut |queue, message| match decode_body(&message.body) {
            Some(id) => drop(found.entry(queue.name.clone()).or_default().insert(id)),
            None => damaged = Some(queue.name.clone()),
        })
        .map_err(Violation::of)?;
        if let Some(queue) = damaged {
            return Err(Violation(format!("backup {}: a message of queue {queue} is damaged", manifest.id)));
        }
    }
    let none = BTreeSet::new();
    let of = |ids: &BTreeMap<String, BTreeSet<MessageId>>, queue: &str| ids.get(queue).cloned().unwrap_or_default();
    let is_there = |queue: &str, id: &MessageId| found.get(queue).unwrap_or(&none).contains(id);
    let complain = |what: &str, queue: &str, id: &MessageId| {
        Err(Violation(format!("backup {}: {id:?} of queue {queue} {what}", manifest.id)))
    };
    let delivered = of(&after.delivered, "orders");
    for id in of(&before.confirmed, "orders").difference(&delivered) {
        if !is_there("orders", id) {
            return complain("was confirmed before and is not there", "orders", id);
        }
    }
    for id in &of(&before.confirmed, "inbox") {
        if !is_there("inbox", id) && !is_there("outbox", id) {
            return complain("was confirmed before, is moved, and is in neither queue", "inbox", id);
        }
    }
    for id in &of(&before.acked, "orders") {
        if is_there("orders", id) {
            return complain("is there although its ack was durable before", "orders", id);
        }
    }
    let (inbox, outbox) = (of(&after.sent, "inbox"), of(&after.sent, "outbox"));
    for (queue, ids) in &found {
        let sent = of(&after.sent, queue);
        let moved = queue == "outbox";
        if let Some(id) =
            ids.iter().find(|id| !(sent.contains(id) || (moved && (inbox.contains(id) || outbox.contains(id)))))
        {
            return complain("is there and was never sent", queue, id);
        }
    }
    Ok(())
}
