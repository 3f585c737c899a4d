//! One simulated broker process: the production broker logic and write-ahead log, running on a simulated disk.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use holdfast_engine::backup::HoldCommand;
use holdfast_engine::member_identity::MemberUuid;
use holdfast_engine::{
    ArchiveJob, ArchiveLane, ArchiveSettings, Budgets, Compression, Input, LinkId, Member, MemberConfig,
    RepackSettings, Start, Worker, WorkerPool,
};
use holdfast_journal::{
    Batch, EntryReader, Journal, JournalConfig, JournalReader, MaintenanceReport, MaintenanceTask, Op, Recovered,
    Written,
};
use holdfast_machines::ids::{BootId, RaftGroupId};
use holdfast_machines::time::Instant;
use holdfast_machines::{Machine, MachineVersion};
use holdfast_recovery::journal_file_holds::ChecksumCache;
use holdfast_replica::HostConfig;

use crate::Violation;
use crate::disk::SimDisk;
use crate::mutants::Mutation;
use crate::rng::Rng;
use crate::world::{Core, Speed, Starvation};

/// How much a scrub may read between two writes: a whole segment, since all segments are smaller.
const SCRUB_STEP_BYTES: u64 = 1 << 20;
/// How often the journal may sort old segments by group, and its allowance for that.
const AGE_EVERY_BATCHES: u64 = 32;
const SORT_STEP_BYTES: u64 = 256 << 10;
/// A queue without a majority continues after this time, if its policy allows that.
const RECOVERS_AFTER: Duration = Duration::from_secs(4);

/// The memory budgets of a process. Half of the processes have very small ones. Such a member often stops reading from
/// publishers, and reads messages from its journal only once consumers have read earlier ones. It compacts a topic
/// in several rounds.
fn budgets_for(seed: u64) -> Budgets {
    if seed.is_multiple_of(2) {
        return Budgets::default();
    }
    Budgets {
        unconfirmed_bytes: 4_000,
        client_backlog_bytes: 500,
        backlog_bytes: 2_000,
        compaction_bytes: 1_200,
        ..Budgets::default()
    }
}

/// In every fourth process, some reads must wait for the disk.
fn has_cold_disk(seed: u64) -> bool {
    seed / 6 % 4 == 1
}

/// Half of the processes compress what they send.
fn compression_for(seed: u64) -> Compression {
    if (seed / 24).is_multiple_of(2) { Compression::None } else { Compression::Zstd }
}

/// The number of workers of a process: one, two or three. It may differ after a restart.
fn workers_for(seed: u64) -> usize {
    1 + (seed / 2 % 3) as usize
}

/// Runs a member's workers in an order that the seed determines, and returns them in another order. Workers share
/// nothing, so real threads have no other effect.
struct SeededWorkerPool(Rng);

impl WorkerPool for SeededWorkerPool {
    fn work(&mut self, mut workers: Vec<Box<Worker>>) -> Vec<Box<Worker>> {
        self.shuffle(&mut workers);
        for worker in &mut workers {
            worker.work();
        }
        self.shuffle(&mut workers);
        workers
    }
}

impl SeededWorkerPool {
    fn shuffle<T>(&mut self, all: &mut [T]) {
        for last in (1..all.len()).rev() {
            all.swap(last, self.0.index(last + 1));
        }
    }
}

/// Limits so small that checkpoints, compaction and Raft snapshots happen many times within a run.
#[must_use]
pub fn small_limits() -> HostConfig {
    HostConfig {
        checkpoint_entries: 60,
        checkpoint_bytes: 48 << 10,
        max_tail_bytes: 48 << 10,
        trim_interval: Duration::from_secs(2),
        background_encode_records: 20,
        give_up_at_once: 16,
        max_log_bytes: 128 << 10,
        cache_bytes: 16 << 10,
        max_append_bytes: 8 << 10,
        max_inflight_appends: 8,
        snapshot_chunk_bytes: 4 << 10,
        copy_bytes_per_second: 512 << 10,
        snapshot_resend: Duration::from_millis(200),
        snapshot_give_up: Duration::from_secs(5),
        ..HostConfig::default()
    }
}

pub type SimMember = Member;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftGroupView {
    pub group: RaftGroupId,
    /// The incarnation's counter and nonce.
    pub incarnation: (u32, u64),
    pub term: u64,
    pub leading: bool,
    /// The last index that the state machine has applied.
    pub applied: u64,
}

pub struct Running {
    pub member: SimMember,
    /// Used only with [`Process::speed`].
    pub core: Core,
    pub journal: Journal<SimDisk>,
    /// The journal's present background work.
    pub task: Option<MaintenanceTask<SimDisk>>,
    /// Batches that wait for the present write.
    pub queued: VecDeque<Batch>,
    /// The number of batches that the journal has got.
    pub handed: u64,
    /// The number of those batches that are durable.
    pub written: u64,
    /// Orders about holds. Each waits until this number of batches is durable.
    pub holds: VecDeque<(u64, HoldCommand)>,
    pub checksum_cache: ChecksumCache,
    pub has_warned_of_stream: bool,
    /// The lanes that have a job for the archive under way, each with the jobs that have not begun.
    pub archive_jobs: BTreeMap<ArchiveLane, VecDeque<ArchiveJob>>,
    /// Batches in the present write.
    pub writing: Vec<Batch>,
    /// When the earliest scheduled tick fires.
    pub tick_at_us: u64,
    /// The ticks in a row after which the member has asked for the next one at once.
    pub restless_ticks: u32,
    /// The addresses that the member wants to dial, each with its back-off.
    pub dials: BTreeMap<String, u64>,
    /// The member's links, each with its key in `World::links`.
    pub links: BTreeMap<LinkId, u64>,
}

/// The computer on which a member runs. Its disk stays when the process ends.
pub struct Process {
    pub name: String,
    pub address: String,
    pub zone: String,
    pub disk: SimDisk,
    /// Whether the disk is a copy of a member's. The process names that member's address, and is not reached there.
    pub is_copy: bool,
    /// See [`MemberConfig::site`].
    pub site: u32,
    /// Whether its address leads nowhere, as while DNS lags.
    pub is_unlisted: bool,
    /// The newest machine version that the member's build knows.
    pub supports: MachineVersion,
    pub limits: HostConfig,
    pub archive: Option<ArchiveSettings>,
    /// Size of a new segment of the journal.
    pub segment_bytes: u64,
    /// The size of a volume that is meant to be nearly full. Its journal works at the pace of the real one.
    pub volume_bytes: Option<u64>,
    pub running: Option<Running>,
    /// Grows at each start, so that events for an earlier process are dropped.
    pub life: u64,
    /// The process is stopped (SIGSTOP) until this time.
    pub paused_until_us: u64,
    /// Whether the process was asked to end, and has not ended yet.
    pub is_ending: bool,
    /// If set, the process stops for this long at the end of its next round, before any output leaves.
    pub stops_in_round_us: Option<u64>,
    /// When the process stopped in a round whose outputs have not left yet.
    pub unfinished_round_us: Option<u64>,
    /// Inputs that arrived while the process was stopped.
    pub backlog: VecDeque<Input>,
    /// The extra time of each disk write, and when this slowness ends.
    pub stall: (u64, u64),
    /// Without one, work takes no time, and each input is a round.
    pub speed: Option<Speed>,
    /// This and the next need a `speed`.
    pub starvation: Option<Starvation>,
    /// Further work in each round, as under a load that would be too costly to simulate.
    pub extra_round_us: u64,
}

impl Process {
    /// A computer with an empty disk, switched off.
    #[must_use]
    pub fn new(index: usize) -> Self {
        Self {
            name: format!("m{index}"),
            address: format!("m{index}:5680"),
            zone: format!("zone-{index}"),
            disk: SimDisk::default(),
            is_copy: false,
            site: 0,
            is_unlisted: false,
            supports: MachineVersion::NEWEST,
            limits: HostConfig::default(),
            archive: None,
            segment_bytes: 256 << 10,
            volume_bytes: None,
            running: None,
            life: 0,
            paused_until_us: 0,
            is_ending: false,
            stops_in_round_us: None,
            unfinished_round_us: None,
            backlog: VecDeque::new(),
            stall: (0, 0),
            speed: None,
            starvation: None,
            extra_round_us: 0,
        }
    }

    /// Starts the process from its disk. If `tell` is set, returns the log entries on the disk. All of them are
    /// durable, even those of an interrupted write.
    ///
    /// # Errors
    /// The journal or the identity cannot be read, which is a bug unless damage was planted.
    pub fn start(
        &mut self,
        now_us: u64,
        wall_ms: u64,
        rng: &mut Rng,
        mutation: Option<Mutation>,
        tell: bool,
    ) -> Result<Vec<Op>, Violation> {
        let nonce = rng.draw();
        let config = JournalConfig {
            segment_bytes: self.segment_bytes,
            nonce,
            // Checkpoints are small here. With the production limit, hardly any would be a file of its own.
            small_checkpoint_bytes: if nonce.is_multiple_of(2) { 1024 } else { 0 },
            low_space_bytes: 4 * self.segment_bytes,
            reserve_bytes: 2 * self.segment_bytes,
            // Segments are tiny here. With the usual blocks, padding would take a fifth of a full volume.
            block_bytes: if self.volume_bytes.is_some() { 512 } else { JournalConfig::default().block_bytes },
        };
        let (journal, mut recovered) =
            self.disk.open_journal(config).map_err(|error| format!("{}: {error}", self.name))?;
        crate::mutants::at_disk(mutation, &self.disk);
        let found = if tell { entries_of(&recovered, &journal.reader()) } else { Vec::new() };
        crate::mutants::at_recovery(mutation, &mut recovered);
        let start = Start {
            boot: BootId(rng.draw()),
            new_uuid: MemberUuid(u128::from(rng.draw()) << 64 | u128::from(rng.draw())),
            seed: rng.draw(),
            recovered,
            reader: journal.reader(),
            now: Instant(now_us),
            wall_ms,
        };
        let config = MemberConfig {
            name: self.name.clone(),
            zone: self.zone.clone(),
            advertise_peer: self.address.clone(),
            supports: self.supports,
            site: self.site,
            replication: crate::mutants::at_limits(mutation, self.limits.clone()),
            repacking: RepackSettings { interval: Duration::from_millis(50), is_eager: true },
            min_job_round_bytes: 512,
            budgets: budgets_for(start.seed),
            compression: compression_for(start.seed),
            workers: workers_for(start.seed),
            recover_after: Some(RECOVERS_AFTER),
            archive: self.archive.clone().map(|settings| crate::mutants::at_archive(mutation, settings)),
            ..MemberConfig::default()
        };
        self.disk.set_cold(has_cold_disk(start.seed));
        let worker_pool = Box::new(SeededWorkerPool(Rng::new(start.seed)));
        let member = Member::new(config, start)
            .map_err(|error| format!("{}: {error}", self.name))?
            .with_worker_pool(worker_pool);
        self.life += 1;
        self.backlog.clear();
        (self.paused_until_us, self.stops_in_round_us, self.unfinished_round_us) = (0, None, None);
        self.running = Some(Running {
            member,
            journal,
            core: Core::default(),
            task: None,
            queued: VecDeque::new(),
            handed: 0,
            written: 0,
            holds: VecDeque::new(),
            checksum_cache: ChecksumCache::load(&self.disk),
            has_warned_of_stream: false,
            archive_jobs: BTreeMap::new(),
            writing: Vec::new(),
            tick_at_us: 0,
            restless_ticks: 0,
            dials: BTreeMap::new(),
            links: BTreeMap::new(),
        });
        Ok(found)
    }

    /// Gives a stopped member an empty volume.
    pub fn replace_disk(&mut self) {
        self.disk = SimDisk::default();
        self.disk.set_capacity(self.volume_bytes);
    }

    /// Whether a fault has taken space from the volume.
    #[must_use]
    pub fn is_disk_filled(&self) -> bool {
        self.disk.capacity() != self.volume_bytes
    }

    #[must_use]
    pub fn is_paused(&self, now_us: u64) -> bool {
        now_us < self.paused_until_us
    }
}

fn entries_of(recovered: &Recovered, reader: &JournalReader<SimDisk>) -> Vec<Op> {
    let entries = recovered.groups.iter().flat_map(|group| group.entries.iter().map(|entry| (group.key, *entry)));
    entries
        .filter_map(|(key, entry)| {
            let payload = reader.read(entry.location).ok()?;
            Some(Op::Entry { key, index: entry.index, term: entry.term, payload })
        })
        .collect()
}

impl Running {
    pub fn views(&self) -> impl Iterator<Item = RaftGroupView> + '_ {
        let host = self.member.host();
        host.into_iter().flat_map(|host| {
            host.groups().filter_map(|group| {
                let key = host.key(group)?;
                let leading = host.is_leading(group);
                let incarnation = (key.incarnation.counter, key.incarnation.nonce);
                Some(RaftGroupView {
                    group,
                    incarnation,
                    term: host.term(group),
                    leading,
                    applied: host.applied(group),
                })
            })
        })
    }

    /// True once this member's metadata show that the boot has ended.
    #[must_use]
    pub fn has_ended(&self, boot: BootId) -> bool {
        let meta = self.member.host().and_then(|host| host.machine(RaftGroupId::META)?.meta());
        meta.is_some_and(|meta| meta.has_ended(boot))
    }

    #[must_use]
    pub fn digest(&self, group: RaftGroupId) -> Option<u64> {
        Some(self.member.host()?.machine(group)?.digest())
    }

    /// Ends the present write, whose batches are then durable. If it waits for space, it stays under way instead.
    ///
    /// # Errors
    /// When the disk failed.
    pub fn finish_write(&mut self, may_wait_for_space: bool) -> Result<Vec<Written>, Violation> {
        let batches = std::mem::take(&mut self.writing);
        let written = match self.journal.write_many(&batches) {
            Err(error) if may_wait_for_space && self.journal.may_retry(&error) => {
                self.writing = batches;
                return Ok(Vec::new());
            }
            written => written.map_err(|error| error.to_string())?,
        };
        self.written += batches.len() as u64;
        Ok(written)
    }

    /// Does the journal's background work. Each piece of work begins after one write and ends after the next.
    ///
    /// # Errors
    /// When the disk failed.
    pub fn run_maintenance(&mut self) -> Result<Option<MaintenanceReport>, Violation> {
        if let Some(task) = self.task.take() {
            self.journal.task_done(task.run()).map_err(|error| error.to_string())?;
        }
        if self.journal.is_scrubbing() {
            self.journal.grant(SCRUB_STEP_BYTES);
        }
        if self.written.is_multiple_of(AGE_EVERY_BATCHES) {
            self.journal.age_segments();
            self.journal.grant(SORT_STEP_BYTES);
        }
        self.task = self.journal.next_task();
        self.journal.maintenance_report().map_err(Violation::of)
    }
}
