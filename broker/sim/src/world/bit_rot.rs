//! Simulates bit rot on the disk of a running member, and checks that the broker repairs the corrupted records.
//!
//! The repair is checked once the damage is found: by a scrub, a delivery, a read of the log, or a final full scan.

use std::collections::{BTreeSet, VecDeque};

use holdfast_engine::{Input, Metrics};
use holdfast_journal::{Damage, EntryReader, Location, MaintenanceReport, RaftGroupKey, Written};
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;
use holdfast_replica::PayloadError;

use super::{Event, World};
use crate::Violation;
use crate::broker_process::Running;
use crate::mutants::Mutation;

/// The number of records of each member whose places are remembered. These records reach back over several segments.
const REMEMBERED: usize = 20_000;
/// The interval between scrubs, and how often they are repeated. Each scrub reads only sealed segments, so the last
/// ones also find records that were damaged while their segment was open.
const SCRUB_AGAIN_US: u64 = 1_500_000;
const SCRUBS: u8 = 4;
/// The percentage of damaged records that are chosen from queues. Few are chosen from the metadata, because a replica
/// of the metadata is not repaired in place.
const OF_QUEUES_PERCENT: u64 = 90;
/// The process is restarted this long after a checkpoint was damaged, because checkpoints are read only at a start.
const CHECKPOINT_SHOWS_US: u64 = 200_000;

/// The kinds of records that can be damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RotTarget {
    /// Records in sealed segments, where a scrub finds the damage.
    Sealed,
    /// Records in the open segment. A read finds the damage, or a scrub once the segment is full.
    Open,
    /// A checkpoint. It is read only at a start, so the process is killed soon after.
    Checkpoint,
}

/// What became of damaged replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Repairs {
    /// The number of replicas that were found to be damaged while they ran.
    pub found: u64,
    /// The number of replicas that were repaired in place, including those at a start.
    pub repaired: u64,
    /// The number of replicas that were given up, and copied as a whole.
    pub copied_anew: u64,
    /// Replicas whose code panicked, and that began again from their disk.
    pub panicked: u64,
    /// Old messages that leaders have moved out of sparse entries.
    pub repacked_bytes: u64,
}

impl Repairs {
    pub fn add(&mut self, metrics: &Metrics) {
        self.found += metrics.journal_damages;
        self.repaired += metrics.replicas_repaired;
        self.copied_anew += metrics.replicas_quarantined;
        self.panicked += metrics.replicas_panicked;
        self.repacked_bytes += metrics.repacked_bytes;
    }
}

/// The disk that is damaged while its process runs, and the places of the records that can be damaged there.
#[derive(Default)]
pub(super) struct Rot {
    /// Whether records will be damaged in this run. Their places are remembered only then.
    is_planned: bool,
    /// The member whose disk is damaged while it runs. This is only ever one member.
    pub member: Option<usize>,
    /// Where each member's journal has written its last records.
    places: Vec<VecDeque<(RaftGroupId, u64, Location)>>,
    /// What became of damaged replicas in processes that have ended. [`World::repairs`] adds the running ones.
    pub repairs: Repairs,
}

impl Rot {
    pub fn new(is_planned: bool) -> Self {
        Self { is_planned, ..Self::default() }
    }

    pub fn remember(&mut self, member: usize, written: &[Written]) {
        if !self.is_planned {
            return;
        }
        if self.places.len() <= member {
            self.places.resize_with(member + 1, VecDeque::new);
        }
        let places = &mut self.places[member];
        for record in written.iter().flat_map(|one| &one.records) {
            places.push_back((RaftGroupId(record.key.group), record.index, record.location));
        }
        places.drain(..places.len().saturating_sub(REMEMBERED));
    }

    pub fn forget(&mut self, member: usize) {
        if let Some(places) = self.places.get_mut(member) {
            places.clear();
        }
    }
}

/// Whether this member's replica needs the record at this index, now or after a restart, and could get it back from
/// other members.
fn is_needed(running: &Running, group: RaftGroupId, index: u64) -> bool {
    let Some(host) = running.member.host() else { return false };
    let Some(status) = host.status(group).filter(|status| status.quarantined.is_none()) else { return false };
    // A policy may have left a single replica, and nobody could restore what is lost there.
    if status.voters.len() == 1 {
        return false;
    }
    let is_live = || host.machine(group).is_some_and(|machine| machine.live_indexes().binary_search(&index).is_ok());
    (index > status.checkpoint && index <= status.last) || is_live()
}

impl World {
    /// True unless the disk of another member was damaged before.
    #[must_use]
    pub fn may_damage(&self, member: usize) -> bool {
        self.damaged.or(self.rot.member).is_none_or(|damaged| damaged == member)
    }

    /// Returns the member whose disk is damaged while it runs.
    #[must_use]
    pub fn corrupted_member(&self) -> Option<usize> {
        self.rot.member
    }

    /// Damages this many records on the disk of a running member. A scrub begins after `scrub_us`.
    pub fn rot(&mut self, member: usize, place: RotTarget, records: u64, scrub_us: u64) {
        if self.processes[member].running.is_none() || !self.may_damage(member) {
            return;
        }
        let hit = match place {
            RotTarget::Checkpoint => {
                let what = self.processes[member].disk.damage(crate::disk::Damage::CheckpointBit, &mut self.disk_rng);
                what.inspect(|_| {
                    let at = self.now_us + CHECKPOINT_SHOWS_US;
                    self.schedule(at, Event::PowerLoss { member, down_us: CHECKPOINT_SHOWS_US });
                })
            }
            RotTarget::Sealed | RotTarget::Open => self.rot_records(member, place == RotTarget::Open, records),
        };
        let Some(what) = hit else { return };
        self.record(format!("m{member}'s disk rots: {what}"));
        self.rot.member = Some(member);
        self.invariants.forget(member);
        let life = self.processes[member].life;
        self.schedule(self.now_us + scrub_us, Event::Scrub { member, life, again: SCRUBS });
    }

    /// Damages records that are needed. Returns a description of them.
    fn rot_records(&mut self, member: usize, in_open: bool, count: u64) -> Option<String> {
        let process = &self.processes[member];
        let running = process.running.as_ref()?;
        let (reader, rng) = (running.journal.reader(), &mut self.disk_rng);
        let places = self.rot.places.get(member)?;
        let open = places.back()?.2.segment;
        let of_queues = rng.chance(OF_QUEUES_PERCENT);
        let is_victim = |(group, index, location): &&(RaftGroupId, u64, Location)| {
            (*group == RaftGroupId::META) != of_queues
                && (location.segment >= open) == in_open
                && location.len > 0
                && is_needed(running, *group, *index)
                && reader.read(*location).is_ok()
        };
        let mut victims: Vec<_> = places.iter().filter(is_victim).copied().collect();
        let mut words = Vec::new();
        for _ in 0..count {
            if victims.is_empty() {
                break;
            }
            let (group, index, location) = victims.swap_remove(rng.index(victims.len()));
            if process.disk.rot(location.segment, location.offset, location.len, rng) {
                words.push(format!("{index} of group {group} in segment {}", location.segment));
            }
        }
        (!words.is_empty()).then(|| words.join(", "))
    }

    pub(super) fn scrub(&mut self, member: usize, life: u64, again: u8) {
        let process = &mut self.processes[member];
        if process.life != life {
            return;
        }
        if let Some(running) = &mut process.running {
            running.journal.begin_scrub();
        }
        if again > 0 {
            self.schedule(self.now_us + SCRUB_AGAIN_US, Event::Scrub { member, life, again: again - 1 });
        }
    }

    /// Returns the member whose disk is damaged, and the records that its replicas need and cannot read now; `None` if
    /// there are no such records.
    fn unread(&self) -> Option<(usize, Vec<Damage>)> {
        let member = self.rot.member?;
        let host = self.processes[member].running.as_ref()?.member.host()?;
        let mut damaged = Vec::new();
        for group in host.groups() {
            let (Some(key), Some(status)) = (host.key(group), host.status(group)) else { continue };
            let live = host.machine(group).map(Machine::live_indexes).unwrap_or_default();
            for index in live.into_iter().chain(status.checkpoint + 1..=status.last) {
                if let Err(PayloadError::Read(error)) = host.payload(group, index) {
                    damaged.push(Damage { key, index, why: error.to_string() });
                }
            }
        }
        Some((member, damaged)).filter(|(_, damaged)| !damaged.is_empty())
    }

    /// Reports all unreadable records to the member whose disk is damaged, as a scrub of the open segment would.
    /// Returns these records.
    ///
    /// # Errors
    /// An output of the member cannot be carried out.
    pub fn full_scrub(&mut self) -> Result<BTreeSet<(RaftGroupKey, u64)>, Violation> {
        let Some((member, damaged)) = self.unread() else { return Ok(BTreeSet::new()) };
        self.record(format!("m{member} finds {} records that cannot be read", damaged.len()));
        let known = damaged.iter().map(|one| (one.key, one.index)).collect();
        self.give(member, Input::Maintenance(MaintenanceReport { damaged, ..MaintenanceReport::default() }))?;
        Ok(known)
    }

    /// Checks that the member has repaired the records in `known`, which [`Self::full_scrub`] reported to it.
    /// Until it has, the cluster has fewer copies of a message than required. The caller must first give the member
    /// time without other faults.
    ///
    /// # Errors
    /// A record in `known` is still needed, and cannot be read.
    pub fn is_repaired(&self, known: &BTreeSet<(RaftGroupKey, u64)>) -> Result<(), Violation> {
        let Some((member, damaged)) = self.unread() else { return Ok(()) };
        match damaged.iter().find(|one| known.contains(&(one.key, one.index))) {
            Some(Damage { key, index, why }) => Err(Violation(format!(
                "m{member} was told of the damage to {index} of group {key}, and goes on without: {why}"
            ))),
            None => Ok(()),
        }
    }

    /// True once the damaged disk has everything again that it must have, repaired in place or copied as a whole.
    #[must_use]
    pub fn is_fully_recovered(&self) -> bool {
        let Some(member) = self.rot.member else { return true };
        let host = self.processes[member].running.as_ref().and_then(|running| running.member.host());
        let takes_part =
            |group: RaftGroupId| host.and_then(|host| host.status(group)).is_some_and(|one| one.quarantined.is_none());
        host.is_some_and(|host| host.groups().all(takes_part)) && self.unread().is_none()
    }

    /// Returns what became of damaged replicas so far.
    ///
    /// # Errors
    /// When a replica was found to be damaged although no disk was touched, or the code of a replica panicked without a
    /// mutant that makes it panic.
    pub fn repairs(&self) -> Result<Repairs, Violation> {
        let mut repairs = self.rot.repairs;
        for running in self.processes.iter().filter_map(|process| process.running.as_ref()) {
            repairs.add(&running.member.metrics());
        }
        let is_sound = self.damaged.or(self.rot.member).is_none();
        let panics = self.mutation.is_some_and(Mutation::is_panic);
        if is_sound && repairs.found > 0 {
            return Err(Violation(format!("replicas were found to be damaged on sound disks: {repairs:?}")));
        }
        if repairs.panicked > 0 && !panics {
            return Err(Violation(format!("the code of {} replicas panicked", repairs.panicked)));
        }
        Ok(repairs)
    }
}
