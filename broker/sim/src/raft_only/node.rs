//! One node of the Raft-only simulation: its Raft replicas, write-ahead log and simulated disk.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use holdfast_journal::{Batch, Journal, JournalConfig, JournalReader, MaintenanceTask, RaftGroupKey};
use holdfast_machines::ids::{BootId, MemberId, RaftGroupId};
use holdfast_machines::time::Instant;
use holdfast_replica::{Encoding, Envelope, Host, HostConfig, HostOutput, ProposalId, RaftGroupSpec};

use super::state_machine::History;
use crate::Violation;
use crate::broker_process::small_limits;
use crate::disk::SimDisk;
use crate::rng::Rng;

type SimHost = Host<History, JournalReader<SimDisk>>;

struct Running {
    host: SimHost,
    journal: Journal<SimDisk>,
    task: Option<MaintenanceTask<SimDisk>>,
    queued: VecDeque<Batch>,
    /// States that are being encoded. Each is complete at the next tick.
    encodings: Vec<Encoding>,
    writing: Vec<Batch>,
    tick_at: Option<Instant>,
    /// By member: when it was last heard, whether it is suspected, and its boot.
    heard: BTreeMap<MemberId, (Instant, bool, BootId)>,
}

pub struct Node {
    index: usize,
    disk: SimDisk,
    running: Option<Running>,
    pub life: u64,
    pub starts: u64,
    pub boot: BootId,
    pub stall_us: u64,
}

fn host_config() -> HostConfig {
    HostConfig { cluster: 9, ..small_limits() }
}

impl Node {
    pub fn new(index: usize) -> Self {
        let disk = SimDisk::default();
        Self { index, disk, running: None, life: 0, starts: 0, boot: BootId(0), stall_us: 0 }
    }

    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub fn host(&self) -> Option<&SimHost> {
        self.running.as_ref().map(|running| &running.host)
    }

    /// Starts the replica host from its disk. Creates groups that are not there yet, as the engine would.
    pub fn start(&mut self, now: Instant, groups: &[RaftGroupKey], rng: &mut Rng) -> Result<(), Violation> {
        let nonce = rng.draw();
        let small_checkpoint_bytes = if nonce.is_multiple_of(2) { 1024 } else { 0 };
        let segment_bytes = 64 << 10;
        let config = JournalConfig {
            segment_bytes,
            block_bytes: 512,
            nonce,
            small_checkpoint_bytes,
            ..JournalConfig::default()
        };
        let opened = Journal::open(self.disk.clone(), config);
        let (journal, recovered) = opened.map_err(|error| format!("m{}: {error}", self.index))?;
        let me = MemberId(self.index as u64 + 1);
        let mut host = SimHost::new(host_config(), me, rng.draw(), journal.reader(), now);
        for group in recovered.groups {
            host.restore_group(group, now).map_err(|error| error.to_string())?;
        }
        for key in groups {
            let voters: Vec<MemberId> = (1..=3).map(MemberId).collect();
            let leader = Some(voters[key.group as usize % voters.len()]);
            let spec = RaftGroupSpec { key: *key, voters, learners: Vec::new(), leader, machine: History::default() };
            if host.key(RaftGroupId(key.group)).is_none() {
                host.create_group(spec, now).map_err(|error| error.to_string())?;
            }
        }
        self.life += 1;
        self.starts += 1;
        self.boot = BootId(rng.draw());
        self.running = Some(Running {
            host,
            journal,
            task: None,
            queued: VecDeque::new(),
            encodings: Vec::new(),
            writing: Vec::new(),
            tick_at: None,
            heard: BTreeMap::new(),
        });
        Ok(())
    }

    /// Ends the process, perhaps during a write.
    pub fn crash(&mut self, power_loss: bool, rng: &mut Rng) {
        let Some(mut running) = self.running.take() else { return };
        self.life += 1;
        if !running.writing.is_empty() {
            self.disk.die_after(rng.range(0, 6));
            drop(running.journal.write_many(&running.writing));
        }
        if power_loss { self.disk.power_loss(rng) } else { self.disk.process_crash() }
    }

    pub fn poll(&mut self) -> Option<HostOutput<u64>> {
        self.running.as_mut()?.host.poll()
    }

    pub fn encode(&mut self, encoding: Encoding) {
        if let Some(running) = &mut self.running {
            running.encodings.push(encoding);
        }
    }

    pub fn tick(&mut self, now: Instant) -> Result<(), Violation> {
        let Some(running) = &mut self.running else { return Ok(()) };
        running.tick_at = None;
        for encoding in std::mem::take(&mut running.encodings) {
            running.host.handle_encoded(encoding.run(), now);
        }
        running.host.tick(now);
        Ok(())
    }

    /// When the next tick is due; None if an earlier tick is already scheduled.
    pub fn next_tick(&mut self) -> Option<Instant> {
        let running = self.running.as_mut()?;
        let due = running.host.next_deadline()?;
        if running.tick_at.is_some_and(|at| at <= due) {
            return None;
        }
        running.tick_at = Some(due);
        Some(due)
    }

    pub fn envelope(&mut self, from: MemberId, envelope: Envelope, now: Instant) -> Result<(), Violation> {
        if let Some(running) = &mut self.running {
            running.host.handle_envelope(from, envelope, now);
        }
        Ok(())
    }

    pub fn queue_write(&mut self, batch: Batch) {
        if let Some(running) = &mut self.running {
            running.queued.push_back(batch);
        }
    }

    /// Begins to write the queued batches. Returns how long the write takes.
    pub fn begin_write(&mut self, rng: &mut Rng, faults: bool) -> Option<u64> {
        let running = self.running.as_mut()?;
        if !running.writing.is_empty() || running.queued.is_empty() {
            return None;
        }
        running.writing = running.queued.drain(..).collect();
        let slow = if faults && rng.chance(3) { rng.range(0, 100_000) } else { 0 };
        Some(rng.range(100, 4_000) + slow + self.stall_us)
    }

    pub fn finish_write(&mut self, now: Instant) -> Result<(), Violation> {
        let Some(running) = &mut self.running else { return Ok(()) };
        let batches = std::mem::take(&mut running.writing);
        let written = running.journal.write_many(&batches).map_err(|error| format!("m{}: {error}", self.index))?;
        for one in &written {
            running.host.handle_written(one, now);
        }
        // Background work begins after one write and ends after the next.
        if let Some(task) = running.task.take() {
            running.journal.task_done(task.run()).map_err(|error| format!("m{}: {error}", self.index))?;
        }
        running.task = running.journal.next_task();
        let maintenance = running.journal.maintenance_report().map_err(|error| format!("m{}: {error}", self.index))?;
        if let Some(maintenance) = maintenance {
            running.host.handle_maintenance(&maintenance, now);
        }
        Ok(())
    }

    /// Records what heartbeats would tell: the member is alive in this boot, or silent.
    pub fn heard(
        &mut self,
        from: MemberId,
        boot: Option<BootId>,
        now: Instant,
        suspect_after_us: u64,
    ) -> Result<(), Violation> {
        let Some(running) = &mut self.running else { return Ok(()) };
        let known = running.heard.entry(from).or_insert((now, false, BootId(0)));
        match boot {
            Some(boot) => {
                if known.1 || known.2 != boot {
                    running.host.member_returned(from, boot, now);
                }
                *known = (now, false, boot);
            }
            None if !known.1 && now.0 > known.0.0 + suspect_after_us => {
                known.1 = true;
                running.host.member_suspected(from, now);
            }
            None => {}
        }
        Ok(())
    }

    pub fn propose(&mut self, group: RaftGroupId, payload: Bytes) -> Option<ProposalId> {
        self.running.as_mut()?.host.propose(group, payload).ok()
    }

    pub fn transfer(&mut self, group: RaftGroupId, to: MemberId) {
        if let Some(running) = &mut self.running {
            let _ = running.host.transfer_leader(group, to);
        }
    }

    pub fn describe(&self, group: RaftGroupId) -> String {
        let Some(status) = self.host().and_then(|host| host.status(group)) else {
            return format!("m{} is down", self.index);
        };
        format!(
            "m{} {:?} term {} leader {:?} commit {} applied {} last {} compacted {} quiesced {}",
            self.index,
            status.role,
            status.term,
            status.leader,
            status.commit,
            status.applied,
            status.last,
            status.compacted,
            status.quiesced
        )
    }
}
