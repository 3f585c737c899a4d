//! Runs all Raft replicas of one member, and provides the API through which the broker drives them.
//!
//! This component is called the multi-Raft *host*.
//!
//! | file | holds |
//! |---|---|
//! | `lifecycle_states` | the states that a replica can be in |
//! | `replica_lifecycle` | create, join, restore, destroy |
//! | `context` | the state that all groups of a host share |
//! | `parallel_hosts` | what several hosts of one member share |
//! | `follower_delivery` | lets a follower's member deliver messages from its own log |
//! | `replication_lag` | how far replicas are behind their leaders |
//! | `panic_guard` | a panic takes one replica out of service, not the process |
//! | `early_messages` | envelopes for groups that are not known yet |
//! | `after_journal_maintenance` | the journal's reports: moved bodies, logs to shorten, lost payloads and checkpoints |
//! | `raft_warnings` | passes raft-rs' warnings on to the log |
//! | `planted_bugs` | panics that the simulator injects |

pub(crate) mod after_journal_maintenance;
pub(crate) mod context;
pub(crate) mod early_messages;
mod follower_delivery;
pub(crate) mod lifecycle_states;
pub(crate) mod panic_guard;
pub(crate) mod parallel_hosts;
#[cfg(feature = "mutants")]
mod planted_bugs;
pub(crate) mod raft_warnings;
pub(crate) mod replica_lifecycle;
mod replication_lag;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use holdfast_journal::{Batch, BatchId, EntryReader, Location, Op, RaftGroupKey, Written};
use holdfast_machines::ids::{BootId, Incarnation, MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::time::Instant;
use holdfast_machines::{Machine, invariant};
use tracing::{info, trace};

use crate::archive::log_retention::{Archived, RetiredReplica};
use crate::config::HostConfig;
use crate::elections::announce_stopped_replica::Resignation;
use crate::elections::large_entry_allowance::LargeEntryAllowance;
use crate::group::Group;
use crate::group::in_flight_writes::{AfterWrite, WriteBatches};
use crate::host::context::{Cache, Context};
use crate::host::early_messages::ParkedEnvelopes;
use crate::host::lifecycle_states::Replica;
use crate::host::raft_warnings::RaftWarnings;
use crate::host_inputs_and_outputs::{
    CompactedLog, HostOutput, LogTotals, MembershipChange, PayloadError, ProposalId, ProposeError, RaftGroupStatus,
    TransferError,
};
use crate::log::idle_compaction::Trimming;
use crate::overload_protection::concurrency_window::ConcurrencyWindow;
use crate::overload_protection::heartbeat_throttle::HeartbeatThrottle;
use crate::overload_protection::work_queue::GroupWorkQueue;
use crate::snapshot::disk_reservation::DiskBudget;
use crate::snapshot::rate_limit::SnapshotRateLimiter;
use crate::wire_messages::{Body, Envelope};

/// Runs many Raft groups of one member, or of one of its threads, over one journal. It reads no clock, and its only I/O
/// is to read payloads from disk. After calls of its other methods, call [`Host::poll`] until it returns `None`.
pub struct Host<M: Machine, R: EntryReader> {
    pub(crate) replicas: BTreeMap<RaftGroupId, Replica<M, R>>,
    pub(crate) cx: Context<M::Effect>,
    pub(crate) reader: R,
    pub(crate) parking: ParkedEnvelopes,
    /// Replicas that wait for lost records, for their restart after a panic, or for space on the disk.
    pub(crate) start_repairs: BTreeSet<RaftGroupId>,
    /// Notices about replicas that ran and then went out of service. This member repeats them to the peers.
    pub(crate) resigned: BTreeMap<RaftGroupId, Resignation>,
    /// Replicas of deleted groups that wait for the archive. They are not in `replicas`.
    pub(crate) retired: BTreeMap<RaftGroupId, RetiredReplica<M, R>>,
    pub(crate) window: ConcurrencyWindow,
    pub(crate) trimming: Trimming,
    last_tick: Instant,
    /// Quiesced groups for which [`Host::may_emit`] returned false, with the time of that call. The next poll wakes
    /// them.
    wake_wanted: RefCell<BTreeMap<RaftGroupId, Instant>>,
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// The same seed and the same calls give the same outputs.
    pub fn new(config: HostConfig, me: MemberId, seed: u64, reader: R, now: Instant) -> Self {
        let disk_budget = DiskBudget::new(config.disk_reservations.clone());
        let parking = ParkedEnvelopes::new(config.parked_messages, config.parked_groups, config.park_for);
        let cx = Context {
            cache: Cache::new(config.cache_bytes),
            snapshot_rate_limiter: SnapshotRateLimiter::new(config.copy_bytes_per_second, now),
            reads_left: config.max_tick_reads,
            archived: Archived::new(config.keeps_for_archive),
            config,
            me,
            seed,
            now,
            outbox: VecDeque::new(),
            writes: WriteBatches::new(),
            suspected: BTreeSet::new(),
            stalled: BTreeSet::new(),
            slow: BTreeSet::new(),
            boots: BTreeMap::new(),
            dirty: BTreeSet::new(),
            active: BTreeSet::new(),
            throttle: HeartbeatThrottle::new(),
            waking: GroupWorkQueue::default(),
            touched: None,
            woken: 0,
            rebuilt: BTreeSet::new(),
            campaigns: BTreeSet::new(),
            checkpoint_retries: BTreeSet::new(),
            unchecked_tail_bytes: 0,
            last_encoding: 0,
            draining_until: None,
            disk_budget,
            catch_up_wait: None,
            disk_age: Duration::ZERO,
            large_entry: LargeEntryAllowance::default(),
            left_slow_links: None,
            history_until: None,
            raft_warnings: RaftWarnings::new(now),
        };
        Self {
            replicas: BTreeMap::new(),
            window: ConcurrencyWindow::new(cx.config.window),
            trimming: Trimming::beginning(now + cx.config.trim_interval),
            cx,
            reader,
            parking,
            start_repairs: BTreeSet::new(),
            resigned: BTreeMap::new(),
            retired: BTreeMap::new(),
            last_tick: now,
            wake_wanted: RefCell::default(),
        }
    }

    /// Sets the time for methods without a `now` parameter, such as [`Host::propose`]. Call this first: leases
    /// are measured from this time, which may be old while all groups are quiesced.
    pub fn set_time(&mut self, now: Instant) {
        self.cx.now = self.cx.now.max(now);
    }

    pub fn me(&self) -> MemberId {
        self.cx.me
    }

    /// Sets this member's id. A joining member learns its id only after its start. Allowed only while there are no
    /// groups.
    pub fn set_me(&mut self, me: MemberId) {
        invariant!(self.replicas.is_empty(), "a member learns its id before it has replicas");
        self.cx.me = me;
    }

    /// Ascending.
    pub fn groups(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        self.replicas.keys().copied()
    }

    pub fn group_count(&self) -> usize {
        self.replicas.len()
    }

    /// The groups for which [`Host::is_quarantined`] is true, ascending.
    pub fn quarantined_groups(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        // Called twice a second, for up to ten thousand groups. So it avoids a look-up for each group.
        self.replicas.iter().filter(|(_, replica)| replica.is_quarantined()).map(|(group, _)| *group)
    }

    /// Tells whether this member has a replica of the group that runs or is being created.
    pub fn is_present(&self, group: RaftGroupId) -> bool {
        matches!(self.replicas.get(&group), Some(Replica::Running(_) | Replica::Forming(_)))
    }

    /// Returns the journal's key for the incarnation of the group that this member has.
    pub fn key(&self, group: RaftGroupId) -> Option<RaftGroupKey> {
        self.replicas.get(&group).map(Replica::key)
    }

    /// Returns the generation of this member's replica. The outer `None` means that there is no replica. The inner
    /// `None` means that the replica is too damaged to tell.
    pub fn generation(&self, group: RaftGroupId) -> Option<Option<u32>> {
        match self.replicas.get(&group)? {
            Replica::Forming(_) => Some(Some(0)),
            Replica::Running(group) => Some(Some(group.me.generation)),
            Replica::StartRepair(repair) => Some(Some(repair.generation())),
            Replica::RunningRepair(repair) => Some(Some(repair.group.me.generation)),
            Replica::Succeeding(takeover) => Some(Some(takeover.incarnation.generation)),
            Replica::Quarantined { generation, .. } => Some(*generation),
        }
    }

    /// Tells whether this member's replica takes no part in the group. A replica that waits for lost records counts
    /// only after it has waited for too long.
    pub fn is_quarantined(&self, group: RaftGroupId) -> bool {
        self.replicas.get(&group).is_some_and(Replica::is_quarantined)
    }

    /// Tells whether this member is handing its leaderships over.
    pub fn is_draining(&self) -> bool {
        self.cx.draining_until.is_some()
    }

    pub(crate) fn running(&self, group: RaftGroupId) -> Option<&Group<M, R>> {
        match self.replicas.get(&group) {
            Some(Replica::Running(group)) => Some(group),
            _ => None,
        }
    }

    /// Returns the group's machine. It may lag, unless `LeaderChanged` has reported this member as leading.
    pub fn machine(&self, group: RaftGroupId) -> Option<&M> {
        match self.replicas.get(&group)? {
            Replica::Forming(forming) => Some(forming.machine()),
            Replica::Running(group) => Some(&group.machine),
            Replica::Succeeding(_)
            | Replica::RunningRepair(_)
            | Replica::StartRepair(_)
            | Replica::Quarantined { .. } => None,
        }
    }

    /// Returns the payload of an entry that is in the log or holds a live message. Reads it from disk if needed.
    pub fn payload(&self, group: RaftGroupId, index: u64) -> Result<Bytes, PayloadError> {
        let group = self.running(group).ok_or(PayloadError::UnknownGroup)?;
        Ok(group.log().payload(index).ok_or(PayloadError::NoPayload(index))??)
    }

    /// As [`Host::payload`], but returns [`PayloadError::OnDisk`] instead of waiting for the disk.
    pub fn payload_now(&self, group: RaftGroupId, index: u64) -> Result<Bytes, PayloadError> {
        self.running(group).ok_or(PayloadError::UnknownGroup)?.log().payload_now(index)
    }

    /// Returns the payload's place on disk, or `None` if it is in memory.
    pub fn place_on_disk(&self, group: RaftGroupId, index: u64) -> Option<Location> {
        let log = self.running(group)?.log();
        log.cached(index).is_none().then(|| log.location(index)).flatten()
    }

    /// Returns a look-up like [`Host::place_on_disk`] that is faster for many ascending indexes.
    pub fn disk_place_finder(&self, group: RaftGroupId) -> Option<impl FnMut(u64) -> Option<Location>> {
        Some(self.running(group)?.log().disk_place_finder())
    }

    pub fn compacted_log(&self, group: RaftGroupId) -> Option<CompactedLog> {
        let log = self.running(group)?.log();
        Some(CompactedLog { up_to: log.prefix().index, kept_bytes: log.body_bytes(), tail_bytes: log.bytes() })
    }

    /// Tells whether this member leads the group and has applied the first entry of its term.
    pub fn is_leading(&self, group: RaftGroupId) -> bool {
        self.running(group).is_some_and(Group::is_leading)
    }

    /// Tells whether effects may be sent now: this member leads, and heard a majority within the election timeout. The
    /// host checks this for `Applied` outputs. Callers must check it before they send effects that they derived from
    /// the machine's state (`state_enter`).
    ///
    /// In a quiesced group the followers are silent, so the first call returns false and wakes the group. Call again
    /// soon.
    pub fn may_emit(&self, group: RaftGroupId, now: Instant) -> bool {
        let Some(replica) = self.running(group) else { return false };
        let may = replica.has_lease(now, &self.cx);
        if !may && (replica.quiesced || replica.is_ping_overdue(now, &self.cx)) && replica.is_leader() {
            self.wake_wanted.borrow_mut().insert(group, now);
        }
        may
    }

    /// As [`Host::may_emit`], but wakes no group.
    pub fn has_lease(&self, group: RaftGroupId, now: Instant) -> bool {
        self.running(group).is_some_and(|replica| replica.has_lease(now, &self.cx))
    }

    /// Whether the other members lag behind the heartbeats of this host's many awake groups.
    pub fn outpaces_peers(&self, now: Instant) -> bool {
        self.cx.throttle.outpaces_peers(now)
    }

    /// Returns the index up to which the group's machine here has applied the log; 0 without a running replica.
    pub fn applied(&self, group: RaftGroupId) -> u64 {
        self.running(group).map_or(0, |group| group.applied)
    }

    /// Returns the highest index that is known here to be committed; 0 without a running replica.
    pub fn commit(&self, group: RaftGroupId) -> u64 {
        self.running(group).map_or(0, Group::commit)
    }

    /// As this member knows it; 0 without a running replica.
    pub fn term(&self, group: RaftGroupId) -> u64 {
        self.running(group).map_or(0, Group::term)
    }

    /// Returns the members that vote, as two lists for a joint membership. Empty without a running replica.
    pub fn voter_sets(&self, group: RaftGroupId) -> Vec<Vec<MemberId>> {
        let members = |half: &Vec<u64>| half.iter().map(|id| ReplicaId::from_raft_id(*id).member).collect();
        self.running(group).map_or_else(Vec::new, |group| group.voter_sets.iter().map(members).collect())
    }

    /// Returns the term of the last entry of the group's log here; 0 without a running replica.
    pub fn last_term(&self, group: RaftGroupId) -> u64 {
        self.running(group).map_or(0, |group| group.raw.raft.raft_log.last_term())
    }

    /// On the group's leader, counts the voters that have the committed entry at this index on disk, itself included.
    /// Returns 0 elsewhere.
    pub fn copies(&self, group: RaftGroupId, index: u64) -> usize {
        self.running(group).map_or(0, |group| group.copies(index))
    }

    /// On the group's leader, returns the highest committed index that at least `copies` voters have on disk. Returns 0
    /// elsewhere.
    pub fn durable_on(&self, group: RaftGroupId, copies: usize) -> u64 {
        self.running(group).map_or(0, |group| group.durable_on(copies))
    }

    /// On the group's leader, counts the voters that answer and have nearly the whole log, itself included. Returns 0
    /// elsewhere.
    pub fn voters_in_sync(&self, group: RaftGroupId) -> usize {
        self.running(group).map_or(0, |group| group.voters_in_sync(&self.cx))
    }

    /// As [`Host::voters_in_sync`], but a voter counts only if it has answered this leader, and could acknowledge a new
    /// entry within seconds. A damaged replica never answers.
    pub fn voters_known_in_sync(&self, group: RaftGroupId) -> usize {
        self.running(group).map_or(0, |group| group.voters_known_in_sync(&self.cx))
    }

    /// On the group's leader, tells whether the member's replica answers and does not lag. The replica need
    /// not be a voter. A learner that has not reported its log position does not count.
    pub fn is_in_sync(&self, group: RaftGroupId, member: MemberId) -> bool {
        let replica_in = |group: &Group<M, R>| {
            let replica = group.replica_on(member)?.raft_id();
            Some(group.is_in_sync(replica, &self.cx) && !group.is_lagging(replica, &self.cx))
        };
        self.running(group).and_then(replica_in).unwrap_or(false)
    }

    /// The groups that get ticks, ascending. All others are quiesced, forming or quarantined.
    pub fn awake_groups(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        self.cx.active.iter().copied()
    }

    /// As far as this member knows.
    pub fn leader(&self, group: RaftGroupId) -> Option<MemberId> {
        self.running(group)?.leader().map(|leader| leader.member)
    }

    /// As this member sees it.
    pub fn status(&self, group: RaftGroupId) -> Option<RaftGroupStatus> {
        match self.replicas.get(&group)? {
            Replica::Forming(forming) => Some(forming.status()),
            Replica::Running(group) => Some(group.status(&self.cx)),
            Replica::StartRepair(repair) => {
                Some(RaftGroupStatus::quarantined(repair.key(), Some(repair.generation()), &repair.why))
            }
            Replica::RunningRepair(repair) => {
                let group = &repair.group;
                Some(RaftGroupStatus::quarantined(group.key, Some(group.me.generation), &repair.why))
            }
            Replica::Succeeding(takeover) => Some(takeover.status()),
            Replica::Quarantined { key, generation, unfit } => {
                Some(RaftGroupStatus::quarantined(*key, *generation, &unfit.why))
            }
        }
    }

    /// Counts only groups that run here.
    pub fn log_totals(&self) -> LogTotals {
        let running = self.replicas.values().filter_map(|replica| match replica {
            Replica::Running(group) => Some(group),
            _ => None,
        });
        running.fold(LogTotals::default(), |sum, group| LogTotals {
            term: sum.term + group.term(),
            commit: sum.commit + group.commit(),
            last: sum.last + group.last(),
            snapshot: sum.snapshot + group.log().prefix().index,
        })
    }

    /// Whether the group has entries that are not durable here yet.
    pub fn is_writing(&self, group: RaftGroupId) -> bool {
        matches!(self.replicas.get(&group), Some(Replica::Running(it)) if it.raw.raft.raft_log.persisted < it.last())
    }

    /// How long the oldest unfinished batch has been at the journal; zero if there is none.
    pub fn oldest_write_age(&self, now: Instant) -> Duration {
        self.cx.writes.oldest_age(now)
    }

    /// The longest time that the journal needed for a batch in the last minute. An unfinished batch counts with its age.
    pub fn slowest_write_time(&self, now: Instant) -> Duration {
        self.cx.writes.slowest(now).max(self.oldest_write_age(now))
    }

    /// How long the journal takes to write a batch, as a moving average.
    pub fn usual_write_time(&self) -> Duration {
        self.cx.writes.usual_time()
    }

    /// Appends a payload to the group's log on its leader. A later `Applied` output shows whether the entry was
    /// committed.
    pub fn propose(&mut self, group: RaftGroupId, payload: Bytes) -> Result<ProposalId, ProposeError> {
        self.with_leader(group, |group, cx| group.propose(payload, cx))
    }

    /// Works only on the group's leader.
    pub fn change_membership(
        &mut self,
        group: RaftGroupId,
        change: &MembershipChange,
    ) -> Result<ProposalId, ProposeError> {
        self.with_leader(group, |group, cx| group.change_membership(change, cx))
    }

    fn with_leader(
        &mut self,
        group: RaftGroupId,
        call: impl FnOnce(&mut Group<M, R>, &mut Context<M::Effect>) -> Result<ProposalId, ProposeError>,
    ) -> Result<ProposalId, ProposeError> {
        match self.replicas.get(&group) {
            None => Err(ProposeError::UnknownGroup),
            Some(Replica::Forming(_) | Replica::Succeeding(_)) => Err(ProposeError::Busy),
            Some(Replica::RunningRepair(_) | Replica::StartRepair(_) | Replica::Quarantined { .. }) => {
                Err(ProposeError::Quarantined)
            }
            Some(Replica::Running(_)) => self.guarded(group, call).unwrap_or(Err(ProposeError::Quarantined)),
        }
    }

    /// Starts to transfer the group's leadership to `to`. `LeaderChanged` reports the end of the transfer.
    pub fn transfer_leader(&mut self, group: RaftGroupId, to: MemberId) -> Result<(), TransferError> {
        self.guarded(group, |group, cx| group.transfer(to, cx)).unwrap_or(Err(TransferError::NotLeader))
    }

    /// Starts to transfer the group's leadership to the voter with the most complete log. Returns false if no voter can
    /// take it now.
    pub fn hand_over(&mut self, group: RaftGroupId) -> bool {
        self.guarded(group, |group, cx| group.transfer_away(cx)).unwrap_or(false)
    }

    /// Starts to transfer the group's leadership from this slow member to the first of `heirs` that can take it. Returns
    /// false if none can.
    pub fn hand_over_to(&mut self, group: RaftGroupId, heirs: &[MemberId]) -> bool {
        self.guarded(group, |group, cx| group.leave_slow_member(heirs, cx)).unwrap_or(false)
    }

    /// Hands over all leaderships, and retries until `until`. Meanwhile this member does not campaign.
    /// [`Host::leaderships`] shows the progress.
    pub fn drain(&mut self, until: Instant, now: Instant) {
        self.cx.now = now;
        self.cx.draining_until = Some(until);
        self.transfer_all_away();
    }

    fn transfer_all_away(&mut self) {
        for group in self.leading_groups() {
            self.guarded(group, |group, cx| group.transfer_away(cx));
        }
    }

    fn leading_groups(&self) -> Vec<RaftGroupId> {
        let leads = |replica: &Replica<M, R>| matches!(replica, Replica::Running(group) if group.is_leader());
        self.replicas.iter().filter(|(_, replica)| leads(replica)).map(|(id, _)| *id).collect()
    }

    /// Wakes a quiesced group, for example because a client waits for it.
    pub fn wake(&mut self, group: RaftGroupId) {
        self.guarded(group, |group, cx| group.wake_with_leader(cx));
    }

    /// Adds the member's identity to the next batch. It is durable once that batch is reported written.
    pub fn write_identity(&mut self, identity: Bytes) -> BatchId {
        self.cx.writes.push(Op::Identity(identity))
    }

    pub fn handle_envelope(&mut self, from: MemberId, envelope: Envelope, now: Instant) {
        self.cx.now = now;
        if envelope.cluster != self.cx.config.cluster {
            trace!(%from, "dropped an envelope of another cluster");
            return;
        }
        let id = envelope.group();
        let Some(replica) = self.replicas.get(&id) else {
            self.parking.park(from, envelope, now);
            return;
        };
        let (ours, theirs) = (replica.key().incarnation, envelope.key.incarnation);
        if ours != theirs {
            // An envelope of an earlier incarnation is dropped. Any other is reported: this replica may be outdated, or
            // the two groups may have been created independently of each other.
            if theirs.counter >= ours.counter {
                let theirs = Incarnation { counter: theirs.counter, nonce: theirs.nonce };
                self.cx.outbox.push_back(HostOutput::OtherIncarnation { group: id, from, theirs });
            }
            return;
        }
        if matches!(envelope.body, Body::Fetch { .. } | Body::Fetched { .. }) {
            return self.handle_repair(from, envelope);
        }
        match replica {
            Replica::Forming(_) => self.parking.park(from, envelope, now),
            Replica::Running(_) => {
                self.guarded(id, |group, cx| group.handle(from, envelope, cx));
            }
            Replica::Succeeding(_) | Replica::RunningRepair(_) | Replica::StartRepair(_) => {}
            Replica::Quarantined { .. } => self.answer_as_diverged(from, &envelope),
        }
    }

    pub fn handle_written(&mut self, written: &Written, now: Instant) {
        self.cx.now = now;
        self.cx.writes.measure(written.batch, now);
        for finished in self.cx.writes.written(written) {
            for record in &finished.records {
                let id = RaftGroupId(record.key.group);
                let group = match self.replicas.get_mut(&id) {
                    Some(Replica::Running(group)) if group.key == record.key => &mut **group,
                    Some(Replica::RunningRepair(repair)) if repair.group.key == record.key => &mut repair.group,
                    Some(Replica::StartRepair(repair)) if repair.key() == record.key => {
                        repair.placed(record);
                        continue;
                    }
                    Some(Replica::Succeeding(takeover)) => {
                        takeover.placed(record);
                        continue;
                    }
                    _ => continue,
                };
                if record.body {
                    group.body_written(record.index, record.location);
                } else if group.log_mut().durable(record.index, finished.batch, record.location) {
                    self.cx.cache.add(id, record.index, record.location.len as usize, now);
                }
            }
            for after in finished.after {
                self.finish(after, finished.batch);
            }
        }
        self.trim_cache();
        if self.cx.waking.has_waiting() {
            self.grant_slots();
        }
    }

    fn finish(&mut self, after: AfterWrite, batch: BatchId) {
        let key = after.key();
        let id = RaftGroupId(key.group);
        match self.replicas.get(&id) {
            // A late report about another incarnation of the group changes nothing.
            Some(replica) if replica.key() != key => {}
            Some(Replica::Forming(_)) => self.begin_to_lead(id),
            Some(Replica::StartRepair(_)) => self.end_startup_repair(id),
            Some(Replica::Succeeding(_)) => self.continue_copying(id),
            Some(Replica::RunningRepair(_)) if matches!(after, AfterWrite::Repaired { .. }) => {
                self.end_online_repair(id)
            }
            Some(Replica::Running(_)) => {
                self.guarded(id, |group, cx| {
                    if group.last_write == Some(batch) {
                        group.last_write = None;
                    }
                    group.written(after, cx);
                });
            }
            _ => {}
        }
    }

    fn trim_cache(&mut self) {
        let is_gone = |replica: Option<&Replica<M, R>>, index| matches!(replica, Some(Replica::Running(group)) if !group.log().is_cached(index));
        while let Some((id, index)) = self.cx.cache.next_to_evict(|id, index| is_gone(self.replicas.get(&id), index)) {
            self.evict(id, index);
        }
    }

    fn drop_idle_cache(&mut self) {
        let idle = self.cx.config.cache_idle;
        for (id, index, _) in self.cx.cache.take_idle(self.cx.now, idle) {
            self.evict(id, index);
        }
    }

    fn evict(&mut self, id: RaftGroupId, index: u64) {
        match self.replicas.get_mut(&id) {
            Some(Replica::Running(group)) => group.log_mut().evict(index),
            Some(Replica::RunningRepair(repair)) => repair.group.log_mut().evict(index),
            _ => {}
        }
    }

    /// Must be called when time has passed. Only groups that are awake get ticks.
    pub fn tick(&mut self, now: Instant) {
        self.cx.now = now;
        self.grant_slots();
        self.run_campaigns();
        self.retry_checkpoints();
        self.end_history();
        self.limit_tails();
        self.cx.raft_warnings.tick(now);
        let tick = self.cx.config.tick;
        let missed = now.since(self.last_tick).as_micros() / tick.as_micros().max(1);
        if missed == 0 {
            return;
        }
        let late = now.since(self.last_tick + tick);
        self.window.tick(late);
        // After a pause of the process, all missed ticks count as one. Otherwise groups would campaign before they have
        // read the messages that arrived in the meantime.
        self.last_tick = if missed == 1 { self.last_tick + tick } else { now };
        self.drop_idle_cache();
        self.trim_logs();
        self.cx.reads_left = self.cx.config.max_tick_reads;
        let mut due = self.cx.throttle.tick(&self.cx.active, late, now, &self.cx.config);
        due.extend(self.cx.waking.in_flight().filter(|id| self.cx.active.contains(id)));
        due.sort_unstable();
        due.dedup();
        for id in due {
            self.guarded(id, |group, cx| group.tick(cx));
        }
        self.send_held_back();
        self.parking.expire(now);
        self.drive_startup_repairs();
        self.repeat_resignations();
        self.cx.writes.flush_lazy(now, self.cx.config.election_timeout());
        if self.cx.draining_until.is_some_and(|until| now >= until) {
            self.cx.draining_until = None;
        }
        if self.cx.draining_until.is_some() {
            self.transfer_all_away();
        } else if self.oldest_write_age(now).max(self.cx.disk_age)
            > self.cx.config.slow_disk + self.cx.large_entry.extra(now)
        {
            for group in self.leading_groups() {
                self.guarded(group, |group, cx| group.leave_slow_disk(cx));
            }
        }
    }

    /// Resumes snapshot transfers that waited for the copy rate limit.
    fn send_held_back(&mut self) {
        self.cx.snapshot_rate_limiter.fill(self.cx.now);
        while let Some((id, to)) = self.cx.snapshot_rate_limiter.next() {
            self.guarded(id, |group, cx| group.continue_sending(to, cx));
        }
    }

    fn run_campaigns(&mut self) {
        for _ in 0..self.cx.config.campaigns_per_tick {
            let Some(first @ (due, _, id)) = self.cx.campaigns.first().copied() else { return };
            if due > self.cx.now {
                return;
            }
            self.cx.campaigns.remove(&first);
            let again = self.guarded(id, |group, cx| group.campaign(cx)).unwrap_or(false);
            if again {
                self.cx.campaigns.insert((self.cx.now + self.cx.config.campaign_retry, false, id));
            }
        }
    }

    /// Returns when [`Host::tick`] is due next, or `None` if nothing depends on time.
    pub fn next_deadline(&self) -> Option<Instant> {
        let ticking = !self.cx.active.is_empty()
            || self.cx.waking.has_waiting()
            || !self.parking.is_empty()
            || !self.start_repairs.is_empty()
            || !self.resigned.is_empty()
            || self.cx.writes.has_lazy()
            || self.cx.draining_until.is_some();
        let tick = ticking.then(|| self.last_tick + self.cx.config.tick);
        let campaign = self.cx.campaigns.first().map(|(due, _, _)| *due);
        let checkpoint = self.cx.checkpoint_retries.first().map(|(due, _)| *due);
        tick.into_iter().chain(campaign).chain(checkpoint).chain(self.cx.history_until).min()
    }

    /// Marks a member as suspected, because it is silent or unreachable. The groups that it leads elect another leader.
    pub fn member_suspected(&mut self, member: MemberId, now: Instant) {
        self.cx.now = now;
        if member == self.cx.me || !self.cx.suspected.insert(member) {
            return;
        }
        info!(%member, "suspected");
        self.wake_throttled(self.groups().filter(|id| self.leader(*id) == Some(member)).collect());
        self.run_campaigns();
    }

    /// Marks a suspected member as alive again. A new `boot` shows that the member has restarted.
    pub fn member_returned(&mut self, member: MemberId, boot: BootId, now: Instant) {
        self.cx.now = now;
        let restarted = self.cx.boots.insert(member, boot).is_some_and(|before| before != boot);
        if !self.cx.suspected.remove(&member) && !restarted {
            return;
        }
        info!(%member, restarted, "returned");
        let mut groups = self.running_groups();
        groups.retain(|id| self.guarded(*id, |group, cx| group.peer_returned(member, restarted, cx)) == Some(true));
        self.wake_throttled(groups);
    }

    pub(crate) fn running_groups(&self) -> Vec<RaftGroupId> {
        let running = |replica: &Replica<M, R>| matches!(replica, Replica::Running(_));
        self.replicas.iter().filter(|(_, replica)| running(replica)).map(|(id, _)| *id).collect()
    }

    /// Returns false if [`Host::poll`] has nothing to do.
    pub fn wants_poll(&self) -> bool {
        let Context { outbox, dirty, writes, .. } = &self.cx;
        !outbox.is_empty() || !dirty.is_empty() || writes.has_batch() || !self.wake_wanted.borrow().is_empty()
    }

    /// Returns the next output, or `None` if there is nothing to do. Other methods only note which groups have work.
    /// This method does the work for all of them together.
    pub fn poll(&mut self) -> Option<HostOutput<M::Effect>> {
        if let Some(output) = self.cx.outbox.pop_front() {
            return Some(output);
        }
        while let Some((id, now)) = self.wake_wanted.get_mut().pop_first() {
            self.set_time(now);
            self.guarded(id, |group, cx| {
                if group.quiesced || !group.is_overloaded(cx) { group.wake(cx) } else { group.raw.ping() }
            });
        }
        while let Some(id) = self.cx.dirty.pop_first() {
            self.guarded(id, |group, cx| group.process(cx));
        }
        if let Some(output) = self.cx.outbox.pop_front() {
            return Some(output);
        }
        self.take_batch().map(HostOutput::Write)
    }

    fn take_batch(&mut self) -> Option<Batch> {
        self.cx.writes.take_batch(self.cx.now)
    }
}
