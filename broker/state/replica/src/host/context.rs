//! The state that a member's Raft replicas share across Raft groups.
//!
//! It belongs to the `Host`, the component that runs these replicas.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_journal::RaftGroupKey;
use holdfast_machines::ids::{BootId, MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::time::{Duration, Instant};

use crate::archive::log_retention::Archived;
use crate::config::HostConfig;
use crate::elections::large_entry_allowance::LargeEntryAllowance;
use crate::group::in_flight_writes::WriteBatches;
use crate::host::raft_warnings::RaftWarnings;
use crate::host_inputs_and_outputs::HostOutput;
use crate::overload_protection::heartbeat_throttle::HeartbeatThrottle;
use crate::overload_protection::work_queue::GroupWorkQueue;
use crate::snapshot::disk_reservation::DiskBudget;
use crate::snapshot::rate_limit::SnapshotRateLimiter;
use crate::snapshot::space_wait::SpaceWait;
use crate::wire_messages::{Body, Envelope, Generations};

/// Everything that a group's code uses besides the group itself.
pub(crate) struct Context<E> {
    pub config: HostConfig,
    pub me: MemberId,
    pub seed: u64,
    /// The time of the present call.
    pub now: Instant,
    pub outbox: VecDeque<HostOutput<E>>,
    pub writes: WriteBatches,
    pub cache: Cache,
    pub snapshot_rate_limiter: SnapshotRateLimiter,
    /// Members that the caller of the replica host considers dead or unreachable.
    pub suspected: BTreeSet<MemberId>,
    /// Members that report that their disks have stalled.
    pub stalled: BTreeSet<MemberId>,
    /// Members that report that they are much slower than their peers.
    pub slow: BTreeSet<MemberId>,
    pub boots: BTreeMap<MemberId, BootId>,
    /// Groups whose raft-rs node may have a Ready to process.
    pub dirty: BTreeSet<RaftGroupId>,
    /// Groups that get ticks, because they are not quiesced.
    pub active: BTreeSet<RaftGroupId>,
    pub throttle: HeartbeatThrottle,
    /// Groups that need an election, or must wake because a member has returned.
    pub waking: GroupWorkQueue,
    /// Groups whose replicas have done anything since [`crate::Host::take_touched`]. `None` while nobody asks.
    pub touched: Option<BTreeSet<RaftGroupId>>,
    /// How often a quiesced replica of a queue was woken.
    pub woken: u64,
    /// Groups whose replica was restarted from its disk after a panic, in this run of the process.
    pub rebuilt: BTreeSet<RaftGroupKey>,
    /// Scheduled campaigns, by time. Of campaigns with the same time, those of groups that were not quiesced come
    /// first.
    pub campaigns: BTreeSet<(Instant, bool, RaftGroupId)>,
    /// Groups whose last checkpoint found no space on the disk, with the time of the retry. They are listed here
    /// because a quiesced group gets no ticks.
    pub checkpoint_retries: BTreeSet<(Instant, RaftGroupId)>,
    /// How much the tails of all groups have grown since they were last added up.
    pub unchecked_tail_bytes: u64,
    /// The id of the last encoding of a machine's state that was started. By the id, a group tells a late result from
    /// the one that it waits for.
    pub last_encoding: u64,
    /// Until this time, this member hands its leaderships over and does not campaign.
    pub draining_until: Option<Instant>,
    /// Until this time, nothing is checkpointed, compacted or reported as dead. A backup is about to hold the journal's
    /// files, which must still show every group as it was at the barrier.
    pub history_until: Option<Instant>,
    pub archived: Archived,
    pub raft_warnings: RaftWarnings,
    pub disk_budget: DiskBudget,
    /// Set while followers that catch up lack disk space.
    pub catch_up_wait: Option<SpaceWait>,
    /// The bytes that may still be read for followers in this tick; see [`HostConfig::max_tick_reads`].
    pub reads_left: u64,
    /// How long the oldest unfinished batch of this member's replica hosts has been at the journal.
    pub disk_age: Duration,
    pub large_entry: LargeEntryAllowance,
    /// When this member last handed a group over because its followers got entries too late.
    pub left_slow_links: Option<Instant>,
}

impl<E> Context<E> {
    /// Tells whether the replica's member is not suspected.
    pub fn is_up(&self, raft_id: u64) -> bool {
        self.is_live(ReplicaId::from_raft_id(raft_id).member)
    }

    pub fn is_live(&self, member: MemberId) -> bool {
        !self.suspected.contains(&member)
    }

    pub fn touch(&mut self, group: RaftGroupId) {
        if let Some(touched) = &mut self.touched {
            touched.insert(group);
        }
    }

    pub fn next_encoding(&mut self) -> u64 {
        self.last_encoding += 1;
        self.last_encoding
    }

    /// Tells whether a backup needs the groups' history to stay on disk.
    pub fn keeps_history(&self) -> bool {
        self.history_until.is_some_and(|until| self.now < until)
    }

    /// Queues an envelope for sending, with the present time.
    pub fn send(&mut self, header: Header, body: Body) {
        let envelope = Envelope {
            cluster: self.config.cluster,
            key: header.key,
            generations: Generations { from: header.from, to: header.to.generation },
            term: header.term,
            sent_at: self.now,
            echo: header.echo,
            floor: header.floor,
            body,
        };
        self.outbox.push_back(HostOutput::Send { to: header.to.member, envelope });
    }
}

/// The fields that a group puts on every envelope.
#[derive(Clone, Copy)]
pub(crate) struct Header {
    pub key: RaftGroupKey,
    /// The sender's generation.
    pub from: u32,
    pub to: ReplicaId,
    pub term: u64,
    pub echo: Instant,
    pub floor: u64,
}

/// The memory budget for durable payloads of all groups together. The oldest payloads are evicted first.
pub(crate) struct Cache {
    budget: usize,
    bytes: usize,
    queue: VecDeque<(RaftGroupId, u64, usize)>,
    last_added: Instant,
}

impl Cache {
    pub fn new(budget: usize) -> Self {
        Self { budget, bytes: 0, queue: VecDeque::new(), last_added: Instant(0) }
    }

    /// Counts a durable payload that stays in memory.
    pub fn add(&mut self, group: RaftGroupId, index: u64, bytes: usize, now: Instant) {
        self.last_added = now;
        // An entry of `queue` takes memory too.
        let bytes = bytes + 64;
        self.bytes += bytes;
        self.queue.push_back((group, index, bytes));
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn set_budget(&mut self, bytes: usize) {
        self.budget = bytes;
    }

    /// Returns the next payload to evict: the oldest one, if the cache is over its budget or the payload `is_gone`
    /// already.
    pub fn next_to_evict(&mut self, is_gone: impl Fn(RaftGroupId, u64) -> bool) -> Option<(RaftGroupId, u64)> {
        let is_over = self.bytes > self.budget;
        let (group, index, bytes) = self.queue.pop_front_if(|(group, index, _)| is_over || is_gone(*group, *index))?;
        self.bytes -= bytes;
        Some((group, index))
    }

    /// Returns all payloads for eviction if none was added for `idle`.
    pub fn take_idle(&mut self, now: Instant, idle: Duration) -> VecDeque<(RaftGroupId, u64, usize)> {
        if now.since(self.last_added) < idle {
            return VecDeque::new();
        }
        self.bytes = 0;
        std::mem::take(&mut self.queue)
    }
}

/// A well-mixed hash of numbers (splitmix64's finaliser), for seeded choices.
pub(crate) fn mix(numbers: &[u64]) -> u64 {
    let mut state = 0x9e37_79b9_7f4a_7c15u64;
    for number in numbers {
        state = (state ^ number).wrapping_add(0x9e37_79b9_7f4a_7c15);
        state = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        state = (state ^ (state >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        state ^= state >> 31;
    }
    state
}
