//! Runs the members' journal writes, and injects faults into disks and into transfers of Raft snapshots.

use holdfast_engine::{Input, Memory};
use holdfast_journal::Op;
use holdfast_replica::PeerStatus;

use super::full_volume_maintenance::{GRANT_BYTES, GRANT_EVERY_US};
use super::{Event, World};
use crate::Violation;
use crate::broker_process::Process;
use crate::disk::Damage;
use crate::fault_injection::TransferHit;
use crate::mutants::Mutation;

/// [`World::fill_disk`] leaves less than this on the disk.
const MAX_LEFT_BYTES: u64 = 1 << 20;

/// The interval at which an idle journal does its background work, as in the real journal thread.
pub(super) const IDLE_US: u64 = 1_000_000;

/// A planned interruption of the next Raft snapshot, once `percent` of it was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct TransferCut {
    percent: u8,
    hits: TransferHit,
    for_us: u64,
}

impl World {
    /// Makes the next sync of a member's disk fail. The process must end, and starts again.
    pub fn fail_disk(&mut self, member: usize) {
        if self.processes[member].running.is_some() {
            self.record(format!("m{member}'s disk fails a sync"));
            self.processes[member].disk.fail_next_sync();
            self.failing.insert(member);
        }
    }

    pub fn fail_reads(&mut self, member: usize, count: u64) {
        if self.processes[member].running.is_some() {
            self.record(format!("m{member}'s disk fails {count} reads"));
            self.processes[member].disk.fail_reads(count);
            self.failing.insert(member);
            self.rot.member = Some(member);
        }
    }

    pub fn fill_disk(&mut self, member: usize, for_us: u64) {
        let disk = &self.processes[member].disk;
        let left = self.disk_rng.range(0, MAX_LEFT_BYTES);
        let volume_bytes = self.processes[member].volume_bytes.unwrap_or(u64::MAX);
        disk.set_capacity(Some(volume_bytes.min(disk.used_bytes() + left)));
        self.record(format!("m{member}'s disk has {left} bytes left"));
        self.failing.insert(member);
        self.schedule(self.now_us + for_us, Event::DiskFreed { member });
    }

    /// Makes a member's process use more memory than its limit for a while.
    pub fn inject_memory_pressure(&mut self, member: usize, for_us: u64) -> Result<(), Violation> {
        self.record(format!("m{member} takes too much memory"));
        self.schedule(self.now_us + for_us, Event::MemoryFreed { member });
        self.report_memory(member, 2)
    }

    /// Reports to the process that it uses this much memory, and that more than one byte is too much.
    pub(super) fn report_memory(&mut self, member: usize, used_bytes: u64) -> Result<(), Violation> {
        self.give(member, Input::Memory(Memory { used_bytes, high_watermark_bytes: 1, limit_bytes: 0 }))
    }

    /// Ends a shortage of space on a member's disk.
    pub fn free_disk(&mut self, member: usize) {
        if self.processes[member].is_disk_filled() {
            self.record(format!("m{member}'s disk has space"));
            self.processes[member].disk.set_capacity(self.processes[member].volume_bytes);
        }
    }

    /// Once a disk is damaged or fails to read, raft-rs may panic about an entry that it cannot get.
    pub(super) fn expect_panics(&self) {
        if self.damaged.or(self.rot.member).is_some() {
            crate::silence_expected_panics::expect();
        }
    }

    /// Damages the disk of a member that is off.
    pub fn damage_disk(&mut self, member: usize, damage: Damage) {
        if let Some(what) = self.processes[member].disk.damage(damage, &mut self.disk_rng) {
            self.record(format!("m{member}'s disk: {what}"));
            self.damaged = Some(member);
            self.invariants.forget(member);
        }
    }

    /// Replaces the disk of a stopped member by an empty one.
    pub fn wipe_disk(&mut self, member: usize) {
        self.record(format!("m{member}'s disk is a new one"));
        self.processes[member].replace_disk();
        self.rot.forget(member);
        self.damaged = Some(member);
        self.invariants.forget(member);
    }

    /// Handles a failed start from a damaged disk. After `new_disk_after` failures in a row, the member gets an empty
    /// disk, as if a person had replaced the volume.
    pub(super) fn refuses_its_disk(&mut self, member: usize) {
        if self.damaged == Some(member) && !self.processes[member].is_disk_filled() {
            self.refusals += 1;
            if Some(self.refusals) == self.new_disk_after {
                self.refusals = 0;
                self.wipe_disk(member);
            }
        }
    }

    /// Interrupts the next Raft snapshot, once `percent` of it was sent.
    pub fn cut_next_transfer(&mut self, percent: u8, hits: TransferHit, for_us: u64) {
        let percent = if hits == TransferHit::Receiver { 100 } else { percent };
        self.transfer_cut = Some(TransferCut { percent, hits, for_us });
    }

    pub fn disarm_transfer_cut(&mut self) {
        self.transfer_cut = None;
    }

    /// Returns the receiver of a Raft snapshot from this member, and the percentage that was sent, if that is at least
    /// `min_percent`.
    fn transfer(&self, member: usize, min_percent: u8) -> Option<(usize, u8)> {
        let host = self.processes[member].running.as_ref()?.member.host()?;
        let statuses = host.groups().filter(|group| host.is_leading(*group)).filter_map(|group| host.status(group));
        let far_enough =
            |peer: PeerStatus| Some((peer.replica.member, peer.snapshot_percent.filter(|sent| *sent >= min_percent)?));
        let (to, percent) = statuses.flat_map(|status| status.peers).find_map(far_enough)?;
        let is_it = |process: &Process| {
            process.running.as_ref().and_then(|running| running.member.host()).is_some_and(|host| host.me() == to)
        };
        Some((self.processes.iter().position(is_it)?, percent))
    }

    pub(super) fn cut_transfer(&mut self, member: usize) {
        let Some(cut) = self.transfer_cut else { return };
        let Some((to, percent)) = self.transfer(member, cut.percent) else { return };
        self.transfer_cut = None;
        self.transfers_cut += 1;
        self.record(format!("a raft snapshot from m{member} to m{to} is cut at {percent} %"));
        let now = self.now_us;
        match cut.hits {
            TransferHit::Link => {}
            TransferHit::Sender => {
                self.crash(member, false);
                return self.schedule(now + cut.for_us, Event::Restart { member });
            }
            TransferHit::Receiver => {
                let at = now + self.network_rng.range(300, 12_000);
                return self.schedule(at, Event::PowerLoss { member: to, down_us: cut.for_us });
            }
        }
        for (from, to) in [(member, to), (to, member)] {
            self.conditions.cut(from, to, now, now + cut.for_us);
        }
    }

    /// Carries out a part of the write during which a process dies.
    pub(super) fn partial_write(&mut self, member: usize, mut running: crate::broker_process::Running) {
        if running.writing.is_empty() {
            return;
        }
        let calls = self.disk_rng.range(0, 4);
        self.processes[member].disk.die_after(calls);
        let _ = running.finish_write(false);
    }

    pub(super) fn start_write(&mut self, member: usize) {
        let now = self.now_us;
        let process = &mut self.processes[member];
        let life = process.life;
        let extra = if now < process.stall.1 { process.stall.0 } else { 0 };
        let extra = extra + process.speed.map_or(0, |speed| speed.write_us);
        let Some(running) = &mut process.running else { return };
        if running.queued.is_empty() || !running.writing.is_empty() {
            return;
        }
        running.writing = running.queued.drain(..).collect();
        let takes = (self.disk_rng.range(150, 3_000) + extra).max(running.journal.write_interval_us());
        running.core.count_write(takes);
        self.schedule(now + takes, Event::DiskDone { member, life });
    }

    pub(super) fn disk_done(&mut self, member: usize, life: u64) -> Result<(), Violation> {
        if self.processes[member].life != life {
            return Ok(());
        }
        self.finish_write(member, self.skips_sync(member))?;
        if self.processes[member].running.as_ref().is_some_and(|running| !running.writing.is_empty()) {
            self.schedule(self.now_us + GRANT_EVERY_US, Event::DiskDone { member, life });
            return Ok(());
        }
        self.carry_out_holds(member)?;
        self.maintain_full_volume(member, 0)?;
        self.start_write(member);
        Ok(())
    }

    /// The write stays under way if a fault has filled the disk. Nothing else may leave a journal without space.
    pub(super) fn finish_write(&mut self, member: usize, skip_sync: bool) -> Result<(), Violation> {
        let process = &mut self.processes[member];
        let may_wait = process.is_disk_filled();
        let Some(running) = &mut process.running else { return Ok(()) };
        let told = running.writing.iter().filter(|_| self.copies_sought > 0);
        let ops: Vec<Op> = told.flat_map(|batch| batch.ops.iter().cloned()).collect();
        process.disk.skip_syncs(skip_sync);
        let outcome = running.finish_write(may_wait).and_then(|written| Ok((written, running.run_maintenance()?)));
        process.disk.skip_syncs(false);
        let (written, maintenance) = match outcome {
            Ok(written) => written,
            Err(Violation(error)) => return self.disk_failed(member, error),
        };
        if !written.is_empty() {
            self.invariants.copies.written(member, &ops);
        }
        self.rot.remember(member, &written);
        for one in written {
            self.give(member, Input::Written(one))?;
        }
        maintenance.map_or(Ok(()), |maintenance| self.give(member, Input::Maintenance(maintenance)))
    }

    /// Handles a failed disk. Disks may fail only if a fault was planted, and the process must end then.
    pub(super) fn disk_failed(&mut self, member: usize, error: String) -> Result<(), Violation> {
        if self.failing.contains(&member) {
            return self.give(member, Input::WriteFailed { error });
        }
        Err(Violation(format!("m{member}: {error}")))
    }

    /// Does the background work of an idle journal, which then notices new space on the disk and finished tasks.
    pub(super) fn idle_journal(&mut self, member: usize, life: u64) -> Result<(), Violation> {
        let now = self.now_us;
        let process = &mut self.processes[member];
        if process.life != life {
            return Ok(());
        }
        if process.is_paused(now) {
            let at = process.paused_until_us;
            self.schedule(at, Event::IdleJournal { member, life });
            return Ok(());
        }
        if process.running.is_some() {
            self.expire_holds(member, false);
            self.report_usage(member);
        }
        self.maintain_full_volume(member, GRANT_BYTES)?;
        let idle_us = if self.processes[member].volume_bytes.is_some() { GRANT_EVERY_US } else { IDLE_US };
        let Some(running) = &mut self.processes[member].running else { return Ok(()) };
        let kept_up = if running.writing.is_empty() { running.run_maintenance() } else { Ok(None) };
        self.schedule(now + idle_us, Event::IdleJournal { member, life });
        match kept_up {
            Ok(maintenance) => {
                maintenance.map_or(Ok(()), |maintenance| self.give(member, Input::Maintenance(maintenance)))
            }
            Err(Violation(error)) => self.disk_failed(member, error),
        }
    }

    /// Whether a planted bug reports the present write as durable without a sync.
    pub(super) fn skips_sync(&self, member: usize) -> bool {
        let Some(running) = &self.processes[member].running else { return false };
        let leads = |group: u64| running.views().any(|view| view.leading && view.group.0 == group);
        let is_led = |op: &Op| matches!(op, Op::Entry { key, .. } if leads(key.group));
        let writes_what_it_leads = || running.writing.iter().flat_map(|batch| &batch.ops).any(is_led);
        match self.mutation {
            Some(Mutation::SyncSkipped) => true,
            Some(Mutation::LeaderCountsItselfEarly) => writes_what_it_leads(),
            Some(Mutation::SnapshotCountedEarly) => {
                // A reset at index 1 belongs to the creation of a Raft group, and not to a Raft snapshot.
                let installs = |op: &Op| matches!(op, Op::Reset { index: 2.., .. });
                running.writing.iter().flat_map(|batch| &batch.ops).any(installs)
            }
            Some(Mutation::FollowerRepliesEarly) => !writes_what_it_leads(),
            _ => false,
        }
    }
}
