//! Shards a member's Raft replicas over its worker threads, and routes each call to the shard that has the replica.
//!
//! Each group stays with one worker while the process runs. Envelopes, reports of the journal and ticks are only queued
//! at the workers (see [`WorkerInput`]), until `Hosts::work` handles them together. Each worker has one replica host
//! ([`Host`]). A call that changes a host handles the host's queue first. A call that only reads a host does not.

use std::collections::BTreeSet;
use std::iter::Peekable;

use bytes::Bytes;
use holdfast_journal::{AnyReader, BatchId, Location, MaintenanceReport, RaftGroupKey, RecoveredGroup, Written};
use holdfast_machines::AnyMachine;
use holdfast_machines::ids::{BootId, MemberId, RaftGroupId};
use holdfast_machines::invariant::Inconsistency;
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::{
    CompactedLog, CreateError, DiskReservations, DivergedReplica, Encoded, Envelope, EnvelopeError, HealthyReplicas,
    Host, HostConfig, LogTotals, Membership, MembershipChange, MissingPayloads, NextIncarnation, PayloadError,
    ProposalId, ProposeError, RaftGroupSpec, RaftGroupStatus, ReplicaPosition, TakeoverError, TransferError,
};

use crate::cluster::replicas::workers::{Worker, WorkerInput, WorkerOutput, WorkerPool, worker_of};

/// The bits of a batch's number from this one up are the index of the worker that made the batch.
const WORKER_SHIFT: u32 = 48;
/// More workers are of no use, and the indexes must fit above `WORKER_SHIFT`.
pub const MAX_WORKERS: usize = 64;

/// The replica hosts of a member. Together they behave like one [`Host`] with all groups, and the methods have the same
/// names.
pub struct Hosts {
    #[expect(clippy::vec_box, reason = "each round moves workers to threads and back")]
    workers: Vec<Box<Worker>>,
    me: MemberId,
    cache_bytes: usize,
    copy_bytes_per_second: u64,
}

impl Hosts {
    /// Creates one replica host for each worker. Limits in `config` that are for all groups together are divided among
    /// the hosts.
    pub(crate) fn new(
        count: usize,
        config: HostConfig,
        me: MemberId,
        seed: u64,
        reader: &AnyReader,
        now: Instant,
    ) -> Self {
        let count = count.clamp(1, MAX_WORKERS);
        let (cache_bytes, copy_bytes_per_second) = (config.cache_bytes, config.copy_bytes_per_second);
        let share = HostConfig {
            cache_bytes: cache_bytes / count,
            max_tail_bytes: config.max_tail_bytes / count as u64,
            parked_groups: config.parked_groups.div_ceil(count),
            window: config.window.div_ceil(count),
            overload_threshold: config.overload_threshold.div_ceil(count),
            campaigns_per_tick: config.campaigns_per_tick.div_ceil(count),
            copy_bytes_per_second: copy_share(copy_bytes_per_second, count),
            disk_reservations: DiskReservations::default(),
            reports_replayed_entries: false,
            ..config
        };
        let worker = |index: usize| {
            let host = Host::new(share.clone(), me, seed, reader.clone(), now);
            Box::new(Worker::new(index, host.numbered_from(BatchId(((index as u64) << WORKER_SHIFT) + 1))))
        };
        Self { workers: (0..count).map(worker).collect(), me, cache_bytes, copy_bytes_per_second }
    }

    fn host(&self, group: RaftGroupId) -> &Host<AnyMachine, AnyReader> {
        self.workers[worker_of(group, self.workers.len())].host()
    }

    pub(crate) fn host_mut(&mut self, group: RaftGroupId) -> &mut Host<AnyMachine, AnyReader> {
        let at = worker_of(group, self.workers.len());
        self.workers[at].host_mut()
    }

    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = &mut Host<AnyMachine, AnyReader>> {
        self.workers.iter_mut().map(|worker| worker.host_mut())
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Host<AnyMachine, AnyReader>> {
        self.workers.iter().map(|worker| worker.host())
    }

    pub fn me(&self) -> MemberId {
        self.me
    }

    pub fn worker_count(&self) -> usize {
        self.workers.len()
    }

    pub fn groups(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        merged(self.all().map(Host::groups))
    }

    pub fn group_count(&self) -> usize {
        self.all().map(Host::group_count).sum()
    }

    pub fn quarantined_groups(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        merged(self.all().map(Host::quarantined_groups))
    }

    pub fn awake_groups(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        merged(self.all().map(Host::awake_groups))
    }

    pub fn outpaces_peers(&self, now: Instant) -> bool {
        self.all().any(|host| host.outpaces_peers(now))
    }

    pub fn woken_count(&self) -> u64 {
        self.all().map(Host::woken_count).sum()
    }

    pub fn is_present(&self, group: RaftGroupId) -> bool {
        self.host(group).is_present(group)
    }

    pub fn key(&self, group: RaftGroupId) -> Option<RaftGroupKey> {
        self.host(group).key(group)
    }

    pub fn generation(&self, group: RaftGroupId) -> Option<Option<u32>> {
        self.host(group).generation(group)
    }

    pub fn is_quarantined(&self, group: RaftGroupId) -> bool {
        self.host(group).is_quarantined(group)
    }

    pub fn diverged(&self, group: RaftGroupId) -> Option<&DivergedReplica> {
        self.host(group).diverged(group)
    }

    pub(crate) fn sound_replicas(&self, group: RaftGroupId) -> Option<&HealthyReplicas> {
        self.host(group).healthy_replicas(group)
    }

    pub fn stuck_replicas(&self) -> impl Iterator<Item = (RaftGroupId, MemberId)> + '_ {
        self.all().flat_map(Host::stuck_replicas)
    }

    pub fn is_outdated(&self, group: RaftGroupId) -> bool {
        self.host(group).is_outdated(group)
    }

    pub fn is_draining(&self) -> bool {
        self.all().any(Host::is_draining)
    }

    pub fn machine(&self, group: RaftGroupId) -> Option<&AnyMachine> {
        self.host(group).machine(group)
    }

    pub fn is_writing(&self, group: RaftGroupId) -> bool {
        self.host(group).is_writing(group)
    }

    /// See [`Host::check_invariants`].
    ///
    /// # Errors
    /// Describes the first invariant that is violated.
    pub fn check_invariants(&self, group: RaftGroupId) -> Result<(), Inconsistency> {
        self.host(group).check_invariants(group)
    }

    pub fn payload(&self, group: RaftGroupId, index: u64) -> Result<Bytes, PayloadError> {
        self.host(group).payload(group, index)
    }

    pub fn payload_now(&self, group: RaftGroupId, index: u64) -> Result<Bytes, PayloadError> {
        self.host(group).payload_now(group, index)
    }

    pub fn place_on_disk(&self, group: RaftGroupId, index: u64) -> Option<Location> {
        self.host(group).place_on_disk(group, index)
    }

    pub fn disk_place_finder(&self, group: RaftGroupId) -> Option<impl FnMut(u64) -> Option<Location>> {
        self.host(group).disk_place_finder(group)
    }

    pub fn compacted_log(&self, group: RaftGroupId) -> Option<CompactedLog> {
        self.host(group).compacted_log(group)
    }

    pub fn entries_to_catch_up(&self) -> impl Iterator<Item = u64> + '_ {
        self.all().flat_map(Host::entries_to_catch_up)
    }

    pub fn is_leading(&self, group: RaftGroupId) -> bool {
        self.host(group).is_leading(group)
    }

    pub fn may_emit(&self, group: RaftGroupId, now: Instant) -> bool {
        self.host(group).may_emit(group, now)
    }

    pub(crate) fn has_lease(&self, group: RaftGroupId, now: Instant) -> bool {
        self.host(group).has_lease(group, now)
    }

    pub fn applied(&self, group: RaftGroupId) -> u64 {
        self.host(group).applied(group)
    }

    pub fn commit(&self, group: RaftGroupId) -> u64 {
        self.host(group).commit(group)
    }

    pub(crate) fn keep_history(&mut self, until: Instant, now: Instant) {
        for worker in &mut self.workers {
            worker.host_mut().keep_history(until, now);
        }
    }

    pub(crate) fn replica_position(&self, group: RaftGroupId) -> Option<ReplicaPosition> {
        self.host(group).replica_position(group)
    }

    /// The envelopes that have arrived are handled first, so that [`Hosts::replica_position`] shows their terms.
    pub(crate) fn take_touched(&mut self) -> Vec<RaftGroupId> {
        self.workers.iter_mut().flat_map(|worker| worker.host_mut().take_touched()).collect()
    }

    pub(crate) fn forget_touched(&mut self) {
        for worker in &mut self.workers {
            worker.host_mut().forget_touched();
        }
    }

    pub fn term(&self, group: RaftGroupId) -> u64 {
        self.host(group).term(group)
    }

    pub fn voter_sets(&self, group: RaftGroupId) -> Vec<Vec<MemberId>> {
        self.host(group).voter_sets(group)
    }

    pub fn last_term(&self, group: RaftGroupId) -> u64 {
        self.host(group).last_term(group)
    }

    pub(crate) fn replicated_to(&self, group: RaftGroupId, member: MemberId) -> u64 {
        self.host(group).replicated_to(group, member)
    }

    pub fn copies(&self, group: RaftGroupId, index: u64) -> usize {
        self.host(group).copies(group, index)
    }

    pub fn durable_on(&self, group: RaftGroupId, copies: usize) -> u64 {
        self.host(group).durable_on(group, copies)
    }

    pub fn voters_in_sync(&self, group: RaftGroupId) -> usize {
        self.host(group).voters_in_sync(group)
    }

    pub fn voters_known_in_sync(&self, group: RaftGroupId) -> usize {
        self.host(group).voters_known_in_sync(group)
    }

    pub fn is_in_sync(&self, group: RaftGroupId, member: MemberId) -> bool {
        self.host(group).is_in_sync(group, member)
    }

    pub fn leader(&self, group: RaftGroupId) -> Option<MemberId> {
        self.host(group).leader(group)
    }

    pub fn status(&self, group: RaftGroupId) -> Option<RaftGroupStatus> {
        self.host(group).status(group)
    }

    pub fn memberships(&self, group: RaftGroupId) -> Vec<Membership> {
        self.host(group).memberships(group)
    }

    pub fn leaderships(&self) -> usize {
        self.all().map(Host::leaderships).sum()
    }

    pub fn oldest_write_age(&self, now: Instant) -> Duration {
        self.all().map(|host| host.oldest_write_age(now)).max().unwrap_or_default()
    }

    pub fn log_totals(&self) -> LogTotals {
        self.all().map(Host::log_totals).fold(LogTotals::default(), |sum, next| LogTotals {
            term: sum.term + next.term,
            commit: sum.commit + next.commit,
            last: sum.last + next.last,
            snapshot: sum.snapshot + next.snapshot,
        })
    }

    pub fn slowest_write_time(&self, now: Instant) -> Duration {
        self.all().map(|host| host.slowest_write_time(now)).max().unwrap_or_default()
    }

    pub fn usual_write_time(&self) -> Duration {
        self.all().map(Host::usual_write_time).max().unwrap_or_default()
    }

    pub fn left_slow_links(&self) -> Option<Instant> {
        self.all().filter_map(Host::left_slow_links).max()
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.all().filter_map(Host::next_deadline).min()
    }

    pub fn propose(&mut self, group: RaftGroupId, payload: Bytes) -> Result<ProposalId, ProposeError> {
        self.host_mut(group).propose(group, payload)
    }

    pub fn change_membership(
        &mut self,
        group: RaftGroupId,
        change: &MembershipChange,
    ) -> Result<ProposalId, ProposeError> {
        self.host_mut(group).change_membership(group, change)
    }

    pub fn transfer_leader(&mut self, group: RaftGroupId, to: MemberId) -> Result<(), TransferError> {
        self.host_mut(group).transfer_leader(group, to)
    }

    pub fn hand_over(&mut self, group: RaftGroupId) -> bool {
        self.host_mut(group).hand_over(group)
    }

    pub fn drain(&mut self, until: Instant, now: Instant) {
        for worker in &mut self.workers {
            worker.host_mut().drain(until, now);
        }
    }

    pub(crate) fn checkpoint_for_shutdown(&mut self) {
        self.all_mut().for_each(Host::checkpoint_for_shutdown);
    }

    pub fn create_group(&mut self, spec: RaftGroupSpec<AnyMachine>, now: Instant) -> Result<(), CreateError> {
        self.host_mut(RaftGroupId(spec.key.group)).create_group(spec, now)
    }

    pub fn join_group(
        &mut self,
        key: RaftGroupKey,
        generation: u32,
        machine: AnyMachine,
        now: Instant,
    ) -> Result<(), CreateError> {
        self.host_mut(RaftGroupId(key.group)).join_group(key, generation, machine, now)
    }

    pub(crate) fn join_partially(
        &mut self,
        key: RaftGroupKey,
        generation: u32,
        machine: AnyMachine,
        now: Instant,
    ) -> Result<(), CreateError> {
        self.host_mut(RaftGroupId(key.group)).join_partially(key, generation, machine, now)
    }

    pub fn missing_up_to(&self, group: RaftGroupId) -> Option<u64> {
        self.host(group).missing_up_to(group)
    }

    pub fn missing_payloads(&self, group: RaftGroupId) -> MissingPayloads {
        self.host(group).missing_payloads(group)
    }

    pub fn awaits_snapshot(&self, group: RaftGroupId) -> bool {
        self.host(group).awaits_snapshot(group)
    }

    pub(crate) fn begin_next_incarnation(
        &mut self,
        incarnation: NextIncarnation,
        renew: impl FnOnce(AnyMachine, &MissingPayloads) -> AnyMachine,
        now: Instant,
    ) -> Result<(), TakeoverError> {
        self.host_mut(RaftGroupId(incarnation.key.group)).begin_next_incarnation(incarnation, renew, now)
    }

    pub(crate) fn begin_with_nothing(
        &mut self,
        incarnation: NextIncarnation,
        machine: AnyMachine,
        now: Instant,
    ) -> Result<(), CreateError> {
        self.host_mut(RaftGroupId(incarnation.key.group)).begin_empty_incarnation(incarnation, machine, now)
    }

    pub fn restore_group(&mut self, recovered: RecoveredGroup, now: Instant) -> Result<(), CreateError> {
        self.host_mut(RaftGroupId(recovered.key.group)).restore_group(recovered, now)
    }

    pub fn destroy_group(&mut self, key: RaftGroupKey) {
        self.host_mut(RaftGroupId(key.group)).destroy_group(key);
    }

    pub(crate) fn retire_group(&mut self, key: RaftGroupKey, deleted_at: u64, now: Instant) {
        self.host_mut(RaftGroupId(key.group)).retire_group(key, deleted_at, now);
    }

    pub(crate) fn handle_encoded(&mut self, encoded: Encoded, now: Instant) {
        self.host_mut(encoded.group()).handle_encoded(encoded, now);
    }

    pub fn payload_lost_at(&mut self, group: RaftGroupId, index: u64, location: Location, why: &str) {
        self.host_mut(group).payload_lost_at(group, index, location, why);
    }

    pub fn payload_lost(&mut self, group: RaftGroupId, index: u64, why: &str) {
        self.host_mut(group).payload_lost(group, index, why);
    }

    pub fn write_identity(&mut self, identity: Bytes) -> BatchId {
        self.host_mut(RaftGroupId::META).write_identity(identity)
    }

    /// Passes a report of the journal to all replica hosts. The journal may drop the old places of message bodies only
    /// after every host knows the new places.
    pub fn handle_maintenance(&mut self, maintenance: &MaintenanceReport, now: Instant) {
        for worker in &mut self.workers {
            worker.host_mut().take_maintenance(maintenance, now);
        }
        self.host_mut(RaftGroupId::META).acknowledge_moves(maintenance, now);
    }

    /// Queues an encoded envelope from another member.
    ///
    /// # Errors
    /// Fails if the envelope's group cannot be read.
    pub(crate) fn arrived(&mut self, from: MemberId, bytes: Bytes, now: Instant) -> Result<(), EnvelopeError> {
        let group = Envelope::group_of(&bytes)?;
        let at = worker_of(group, self.workers.len());
        self.workers[at].arrive(now, WorkerInput::Envelope { from, bytes });
        Ok(())
    }

    /// Queues a report of the journal at the worker that made the batch: the batch is durable.
    pub(crate) fn written(&mut self, written: Written, now: Instant) {
        let worker = usize::try_from(written.batch.0 >> WORKER_SHIFT).ok().and_then(|at| self.workers.get_mut(at));
        if let Some(worker) = worker {
            worker.arrive(now, WorkerInput::Written(written));
        }
    }

    /// The workers get their new shares with the next tick.
    pub(crate) fn set_limits(&mut self, config: &HostConfig) {
        (self.cache_bytes, self.copy_bytes_per_second) = (config.cache_bytes, config.copy_bytes_per_second);
    }

    /// Queues a tick at every worker. `stalled` lists the other members whose disks have stalled.
    pub(crate) fn tick(&mut self, stalled: &BTreeSet<MemberId>, now: Instant) {
        let disk_age = self.workers.iter().map(|worker| worker.write_age(now)).max().unwrap_or_default();
        let (count, whole) = (self.workers.len(), self.cache_bytes);
        let cached: usize = self.all().map(Host::cached_bytes).sum();
        let copying = self.all().filter(|host| host.is_copying()).count();
        for worker in &mut self.workers {
            let cache_bytes = cache_share(worker.host().cached_bytes(), cached, whole, count);
            let others = copying - usize::from(worker.host().is_copying());
            let copy_bytes_per_second = copy_share(self.copy_bytes_per_second, others + 1);
            let stalled = stalled.clone();
            worker.arrive(now, WorkerInput::Tick { disk_age, stalled, cache_bytes, copy_bytes_per_second });
        }
    }

    pub(crate) fn member_suspected(&mut self, member: MemberId, now: Instant) {
        for worker in &mut self.workers {
            worker.host_mut().member_suspected(member, now);
        }
    }

    pub(crate) fn member_returned(&mut self, member: MemberId, boot: BootId, now: Instant) {
        for worker in &mut self.workers {
            worker.host_mut().member_returned(member, boot, now);
        }
    }

    /// Lets the worker pool handle everything that is queued.
    pub(crate) fn work(&mut self, pool: &mut dyn WorkerPool) -> Vec<WorkerOutput> {
        if !self.workers.iter().any(|worker| worker.has_work()) {
            return Vec::new();
        }
        let count = self.workers.len();
        self.workers = pool.work(std::mem::take(&mut self.workers));
        assert_eq!(self.workers.len(), count, "a crew gives every worker back");
        let mut made = Vec::new();
        for worker in &mut self.workers {
            made.extend(worker.take_outputs());
        }
        self.workers.sort_unstable_by_key(|worker| worker.index());
        made
    }
}

/// Returns the cache budget of one replica host, which uses `own` bytes now. Together, the `count` hosts use `cached`
/// bytes and may use `whole`. A host keeps its bytes and gets an equal share of the free ones. A single busy host thus
/// gets nearly all of the memory, and gives it back once others are busy.
fn cache_share(own: usize, cached: usize, whole: usize, count: usize) -> usize {
    let (free, over) = (whole.saturating_sub(cached), cached.saturating_sub(whole));
    (own + free / count).saturating_sub(over / count).max(whole / count)
}

/// Divides the copy rate `whole` among `count` workers. [`Hosts::tick`] counts only the worker itself and the others
/// that are copying, so a single busy queue gets the whole rate.
fn copy_share(whole: u64, count: usize) -> u64 {
    (whole / count as u64).max(1)
}

/// Merges several ascending iterators into one.
fn merged<I: Iterator<Item = RaftGroupId>>(iterators: impl Iterator<Item = I>) -> impl Iterator<Item = RaftGroupId> {
    let mut heads: Vec<Peekable<I>> = iterators.map(Iterator::peekable).collect();
    std::iter::from_fn(move || {
        let head = |(at, head): (usize, &mut Peekable<I>)| Some((*head.peek()?, at));
        let (_, min) = heads.iter_mut().enumerate().filter_map(head).min()?;
        heads[min].next()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_busy_worker_gets_nearly_the_whole_cache() {
        let (whole, count) = (1_000, 4);
        let mut kept = vec![0; count];
        let deal = |kept: &mut Vec<usize>, busy: &[usize]| {
            let cached = kept.iter().sum();
            let shares: Vec<usize> = kept.iter().map(|own| cache_share(*own, cached, whole, count)).collect();
            for (at, share) in shares.into_iter().enumerate() {
                kept[at] = if busy.contains(&at) { share } else { kept[at].min(share) };
            }
        };
        for _ in 0..50 {
            deal(&mut kept, &[2]);
        }
        assert!(kept[2] > 980 && kept[2] <= 1_000, "{kept:?}");
        for _ in 0..50 {
            deal(&mut kept, &[0, 2]);
        }
        assert!(kept[0] >= 250 && kept[2] >= 250 && kept.iter().sum::<usize>() <= 1_010, "{kept:?}");
    }

    #[test]
    fn groups_of_several_workers_are_listed_in_ascending_order() {
        let parts = [vec![1, 5, 9], vec![], vec![0, 2, 12]];
        let all = merged(parts.iter().map(|part| part.iter().map(|group| RaftGroupId(*group))));
        assert_eq!(all.map(|group| group.0).collect::<Vec<_>>(), [0, 1, 2, 5, 9, 12]);
    }
}
