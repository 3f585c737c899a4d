//! Tracks the stored bytes of each virtual host against its storage quota.
//!
//! Leaders tell all members the sizes of their queues. A queue without a leader keeps its last size. The sum is always a
//! little old, so each member lets only its part of the free space be on its way, and makes further publishes wait for
//! the next count. Only the sum itself makes a virtual host full.

use std::collections::BTreeMap;

use holdfast_machines::AnyMachine;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{MetaMachine, Quotas};
use holdfast_machines::queue::QueueMachine;
use holdfast_machines::time::{Duration, Instant};

use super::consumer_storage_overdraft::WorkerPublish;
use super::{Warning, broadcast};
use crate::clients::Commands;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::peer_protocol::quotas::QuotaMessage;
use crate::peer_protocol::raft_group_ids::group_of;
use crate::stats::{QuotaUse, Tenant};

/// The time between two counts. It grows with the number of queues, so that counting takes a bounded part of the CPU.
const COUNT_EVERY: Duration = Duration::from_millis(100);
const PAUSE_FOR_EACH_QUEUE: Duration = Duration::from_micros(100);
/// Sizes that have not changed are told at every such count, for members that have missed them.
const RESEND_EVERY: u64 = 10;
/// The quota divided by this may always be on its way, so that the last bytes do not take for ever.
const MIN_FREE_SPACE_PART: u64 = 20;

/// From one count to the next. The sizes are in bytes.
#[derive(Clone, Copy, Default)]
struct Period {
    unconfirmed_at_start: u64,
    published: u64,
}

#[derive(Default)]
struct VhostStorage {
    limit: u64,
    stored: u64,
    /// This member's part of the free space.
    free_space: u64,
    /// The present one is the last. What was confirmed before the first one is in `stored`.
    periods: [Period; 3],
    is_full: bool,
    /// What was stored when it last became full.
    filled: u64,
    /// The parts of `filled` that no leader had told yet. Each is corrected once.
    guesses: BTreeMap<QueueId, u64>,
    warning: Warning,
}

impl VhostStorage {
    fn on_its_way(&self) -> u64 {
        self.periods[0].unconfirmed_at_start + self.periods.iter().map(|it| it.published).sum::<u64>()
    }

    fn why_full(&self, vhost: &str) -> String {
        let (name, limit) = (Quotas::STORED_BYTES, self.limit);
        format!("vhost '{vhost}' has reached its quota {name} ({limit}): consume or purge messages, or raise the quota")
    }
}

#[derive(Default)]
pub(super) struct StorageQuotas {
    stores: BTreeMap<String, VhostStorage>,
    /// The size that each queue's leader has told last.
    pub(super) sizes: BTreeMap<QueueId, u64>,
    /// How many members there were at the last count.
    members: u64,
    counts: u64,
    next_count: Instant,
}

impl StorageQuotas {
    pub(super) fn is_empty(&self) -> bool {
        self.stores.is_empty()
    }

    pub(super) fn follow(&mut self, meta: &MetaMachine) {
        let mut before = std::mem::take(&mut self.stores);
        for (vhost, quotas) in meta.vhost_quotas() {
            let Some(limit) = quotas.stored_bytes else { continue };
            let mut store = before.remove(vhost).unwrap_or_default();
            if store.limit != limit {
                // Publishes wait for the next count.
                (store.limit, store.free_space, store.is_full) = (limit, 0, store.is_full && store.stored >= limit);
            }
            self.stores.insert(vhost.to_owned(), store);
        }
        if self.stores.is_empty() {
            self.sizes.clear();
        }
    }

    /// How many more bytes may be published before the next count. `None` if the virtual host is full.
    pub(super) fn allowance(&self, vhost: &str) -> Option<u64> {
        let Some(store) = self.stores.get(vhost) else { return Some(u64::MAX) };
        (!store.is_full).then(|| store.free_space.saturating_sub(store.on_its_way()))
    }

    /// The same for work in a full virtual host. `None` if its headroom is used up.
    pub(super) fn headroom(&self, vhost: &str, work: WorkerPublish) -> Option<u64> {
        let store = self.stores.get(vhost)?;
        let free = work.ceiling(store.limit, store.filled).saturating_sub(store.stored);
        (free > 0).then(|| free.div_ceil(self.members.max(1)).saturating_sub(store.on_its_way()))
    }

    pub(super) fn why_full(&self, vhost: &str) -> Option<String> {
        self.stores.get(vhost).filter(|store| store.is_full).map(|store| store.why_full(vhost))
    }

    pub(super) fn warn(&mut self, vhost: &str, cx: &mut Cx) {
        if let Some((why, store)) = self.why_full(vhost).zip(self.stores.get_mut(vhost)) {
            store.warning.log(|| why, cx);
        }
    }

    pub(super) fn charge(&mut self, vhost: &str, bytes: u64) {
        if let Some(VhostStorage { periods: [.., present], .. }) = self.stores.get_mut(vhost) {
            present.published += bytes;
        }
    }

    /// Counts, if that is due. Returns the virtual hosts that have become full.
    pub(super) fn tick(
        &mut self,
        transient: &QueueMachine,
        commands: &Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Vec<String> {
        let mut filled = Vec::new();
        let Some(meta) = cluster.metadata().filter(|_| !self.is_empty() && cx.now >= self.next_count) else {
            return filled;
        };
        self.counts += 1;
        let (before, mut updates) = (std::mem::take(&mut self.sizes), BTreeMap::new());
        let (unconfirmed, members) = (unconfirmed_bytes(commands, meta), meta.members().count().max(1) as u64);
        self.members = members;
        for (vhost, store) in &mut self.stores {
            store.stored = 0;
            if !store.is_full {
                store.guesses.clear();
            }
            for queue in meta.vhost(vhost).into_iter().flat_map(|vhost| vhost.queues.values().copied()) {
                let Some(group) = group_of(meta, queue) else { continue };
                let of_replica =
                    || cluster.replicas.hosts()?.machine(group).and_then(AnyMachine::queue)?.stored_bytes(queue);
                let as_leader = if cluster.leaders.leads(group) { of_replica() } else { transient.stored_bytes(queue) };
                let told = before.get(&queue).copied();
                if as_leader != told || self.counts.is_multiple_of(RESEND_EVERY) {
                    updates.extend(as_leader.map(|bytes| (queue, bytes)));
                }
                self.sizes.extend(as_leader.or(told).map(|bytes| (queue, bytes)));
                let bytes = as_leader.or(told).or_else(of_replica).unwrap_or(0);
                store.stored += bytes;
                if as_leader.or(told).is_some() {
                    store.filled += store.guesses.remove(&queue).map_or(0, |guess| bytes.saturating_sub(guess));
                } else if !store.is_full {
                    store.guesses.insert(queue, bytes);
                }
            }
            let [_, older, newer] = store.periods;
            let unconfirmed_at_start = unconfirmed.get(vhost.as_str()).copied().unwrap_or(0);
            store.periods = [older, newer, Period { unconfirmed_at_start, published: 0 }];
            store.free_space =
                store.limit.saturating_sub(store.stored).max(store.limit / MIN_FREE_SPACE_PART).div_ceil(members);
            let was_full = std::mem::replace(&mut store.is_full, store.stored >= store.limit);
            if store.is_full && !was_full {
                store.filled = store.stored;
                filled.push(vhost.clone());
            }
        }
        self.next_count = cx.now + COUNT_EVERY.max(PAUSE_FOR_EACH_QUEUE * self.sizes.len() as u32);
        if !updates.is_empty() {
            broadcast(&QuotaMessage::Stored { bytes: updates }, cluster, cx);
        }
        filled
    }

    pub(super) fn uses(&self) -> impl Iterator<Item = QuotaUse> {
        self.stores.iter().map(|(name, store)| QuotaUse {
            tenant: Tenant::Vhost { name: name.clone() },
            quota: Quotas::STORED_BYTES,
            limit: store.limit,
            used: store.stored,
        })
    }
}

/// What this member has sent to the replicated queues of each virtual host, and they have not stored yet.
fn unconfirmed_bytes<'a>(commands: &Commands, meta: &'a MetaMachine) -> BTreeMap<&'a str, u64> {
    let mut sums = BTreeMap::new();
    for (group, sequence) in commands.sequences.busy() {
        if let Some(queue) = meta.group(group).and_then(|group| meta.queue(*group.queues.first()?)) {
            *sums.entry(queue.vhost.as_str()).or_default() += sequence.retained_bytes() as u64;
        }
    }
    sums
}
