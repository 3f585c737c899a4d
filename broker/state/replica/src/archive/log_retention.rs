//! Delays the deletion of Raft log entries until the continuous backup (the archive) has copied them.
//!
//! The replicas of deleted Raft groups are kept until then too.
//!
//! The archived index is a floor of compaction on every replica, and outranks the forced compactions. The [`Host`] does
//! not limit what it keeps. Its caller measures that with [`Host::count_retained`], and gives up the oldest part.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_journal::{EntryReader, Location, Op, RaftGroupKey};
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::{Duration, Instant};

use crate::group::Group;
use crate::host::Host;
use crate::host::context::Context;
use crate::host::lifecycle_states::Replica;

/// The replica of a deleted group needs about as much memory as this many entries of a log.
const ENTRIES_OF_A_REPLICA: u64 = 256;
/// The messages of a deleted queue count only after this time. They were on the disk before, and the last seconds of a
/// long queue must not be lost only because it is long.
const BODIES_COUNT_AFTER: Duration = Duration::from_secs(60);
/// The size of many payloads is estimated from this many.
const SAMPLES: u64 = 32;

/// What a replica host knows of the archive.
#[derive(Default)]
pub(crate) struct Archived {
    /// Whether anything is kept.
    pub is_on: bool,
    /// The archive is done with the groups that were deleted up to this index of group 0.
    metadata: u64,
    /// The running groups that may keep something, so that nobody has to look at the others.
    pub keeping: BTreeSet<RaftGroupId>,
}

/// How far the archive has a group.
#[derive(Clone, Copy, Default)]
pub(crate) struct Floor {
    pub index: u64,
    /// The log is compacted as without an archive, until the archive gets more of the group.
    pub is_given_up: bool,
}

/// The replica of a deleted group. It takes no part in anything, and is only read for the archive.
pub(crate) struct RetiredReplica<M: Machine, R: EntryReader> {
    pub group: Box<Group<M, R>>,
    /// An index of group 0 at which the group does not exist any more.
    deleted_at: u64,
    since: Instant,
}

/// What replica hosts keep only because the archive lacks it.
#[derive(Clone, Debug, Default)]
pub struct RetainedForArchive {
    /// For each segment of the journal: where its first kept entry begins, and where its last one ends.
    spans: BTreeMap<u32, (u64, u64)>,
    entry_bytes: u64,
    /// Of the messages of deleted queues.
    body_bytes: u64,
    /// The memory for logs and for deleted groups, in entries.
    pub entries: u64,
    /// The dead payloads that pinned states still have to ship, and their size.
    pub pinned_payloads: u64,
    pub pinned_bytes: u64,
}

impl RetainedForArchive {
    /// The space on the disk for logs and for deleted groups. All that lies between two entries in a segment counts,
    /// since the journal cannot free it.
    pub fn log_bytes(&self) -> u64 {
        self.entry_bytes.max(self.spans.values().map(|(from, to)| to - from).sum()) + self.body_bytes
    }

    /// The segment of the oldest entry.
    pub fn oldest_segment(&self) -> Option<u32> {
        self.spans.keys().next().copied()
    }

    fn add_entries(&mut self, locations: impl Iterator<Item = Location>) {
        let end = |location: Location| u64::from(location.offset) + u64::from(location.len);
        let mut locations = locations.peekable();
        while let Some(first) = locations.peek().copied() {
            let (from, to) = self.spans.entry(first.segment).or_insert((u64::MAX, 0));
            while let Some(next) = locations.next_if(|next| next.segment == first.segment) {
                (*from, *to) = (u64::from(next.offset).min(*from), end(next).max(*to));
                self.entries += 1;
                self.entry_bytes += u64::from(next.len);
            }
        }
    }
}

impl Archived {
    pub fn new(is_on: bool) -> Self {
        Self { is_on, ..Self::default() }
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// The index up to which the archive lets the log be compacted.
    pub fn archive_floor<E>(&self, cx: &Context<E>) -> u64 {
        if cx.archived.is_on && !self.archived.is_given_up { self.archived.index } else { u64::MAX }
    }

    /// Lists the group in [`Archived::keeping`] if it keeps anything, and otherwise removes it there.
    pub fn update_keeping<E>(&self, cx: &mut Context<E>) {
        if self.archive_floor(cx).max(self.log().prefix().index) < self.kept_to() || !self.pins.is_empty() {
            cx.archived.keeping.insert(self.id);
        } else {
            cx.archived.keeping.remove(&self.id);
        }
    }

    /// The last entry that counts as kept. While the archive cannot go on from this log, or is not known to, only the
    /// entries count that would be compacted without it: the logs of idle groups may be old, and archived long ago.
    fn kept_to(&self) -> u64 {
        if self.archived.index >= self.log().entries_after() { self.applied } else { self.checkpoint }
    }

    fn kept_entries<E>(&self, cx: &Context<E>) -> impl Iterator<Item = Location> {
        self.log().locations_between(self.archive_floor(cx), self.kept_to())
    }

    /// Estimates the size of `count` payloads between two indexes. `next` finds the first of them from an index on.
    fn estimate(&self, count: usize, first: u64, last: u64, next: impl Fn(u64) -> Option<u64>) -> u64 {
        let indexes = (0..SAMPLES).filter_map(|sample| next(first + (last - first) / SAMPLES * sample));
        let bytes: u64 = indexes.filter_map(|index| self.log().location(index)).map(|at| u64::from(at.len)).sum();
        bytes * count as u64 / SAMPLES
    }

    fn count_pinned(&self, kept: &mut RetainedForArchive) {
        let dead = &self.dead_but_needed;
        if let (Some(first), Some(last), false) = (dead.first(), dead.last(), self.pins.is_empty()) {
            kept.pinned_payloads += dead.len() as u64;
            kept.pinned_bytes += self.estimate(dead.len(), *first, *last, |from| dead.range(from..).next().copied());
        }
    }

    fn body_bytes(&self) -> u64 {
        let bodies = self.log().bodies();
        let (Some(first), Some(last)) = (bodies.first(), bodies.last()) else { return 0 };
        self.estimate(bodies.len(), first.index, last.index, |from| bodies.from(from).next().map(|body| body.index))
    }
}

impl<M: Machine, R: EntryReader> RetiredReplica<M, R> {
    fn kept_entries(&self) -> impl Iterator<Item = Location> {
        self.group.log().locations_between(self.group.archived.index, self.group.applied)
    }

    fn is_needed<E>(&self, cx: &Context<E>) -> bool {
        self.group.archive_floor(cx) < self.group.applied && cx.archived.metadata < self.deleted_at
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Takes the news of a page: up to which index the archive has some groups, and that it is done with those that were
    /// deleted up to the index `metadata` of group 0. With `are_all`, it has nothing of any other group. Wakes no group.
    pub fn set_archived(&mut self, floors: &BTreeMap<RaftGroupKey, u64>, are_all: bool, metadata: u64, now: Instant) {
        self.set_time(now);
        let was_on = std::mem::replace(&mut self.cx.archived.is_on, true);
        self.cx.archived.metadata = metadata;
        let groups: Vec<RaftGroupId> = match are_all || !was_on {
            true => self.replicas.keys().chain(self.retired.keys()).copied().collect(),
            false => floors.keys().map(|key| RaftGroupId(key.group)).collect(),
        };
        for id in groups {
            let group = match (self.replicas.get_mut(&id), self.retired.get_mut(&id)) {
                (Some(Replica::Running(group)), _) | (_, Some(RetiredReplica { group, .. })) => &mut **group,
                (Some(Replica::RunningRepair(repair)), _) => &mut repair.group,
                _ => continue,
            };
            let index = floors.get(&group.key).copied().unwrap_or(0);
            if index != group.archived.index || !was_on {
                group.archived = Floor { index, is_given_up: false };
                self.guarded(id, |group, cx| group.maybe_compact(cx));
            }
        }
        self.destroy_retired(|_| false);
    }

    /// Keeps nothing for the archive until the next [`Host::set_archived`].
    pub fn release_archived(&mut self, now: Instant) {
        self.set_time(now);
        self.cx.archived.is_on = false;
        for id in self.cx.archived.keeping.clone() {
            self.guarded(id, |group, cx| group.maybe_compact(cx));
        }
        self.destroy_retired(|_| false);
    }

    /// As [`Host::destroy_group`], for a group that group 0 has deleted at the index `deleted_at` or before. Its records
    /// stay until the archive is done with it, so that its last seconds can be restored.
    pub fn retire_group(&mut self, key: RaftGroupKey, deleted_at: u64, now: Instant) {
        let id = RaftGroupId(key.group);
        let lacks = |group: &Group<M, R>| group.key == key && group.archive_floor(&self.cx) < group.applied;
        if !self.running(id).is_some_and(lacks) || deleted_at <= self.cx.archived.metadata {
            return self.destroy_group(key);
        }
        self.set_time(now);
        let Some(Replica::Running(mut group)) = self.replicas.remove(&id) else { return };
        self.forget(id);
        // After a start, the replica must apply its log as far as now. No leader will tell it what is committed.
        group.push_applied_lazily(&mut self.cx);
        group.stop_sending_snapshots();
        group.log_mut().drop_durable();
        (group.incoming, group.withheld) = Default::default();
        self.retired.insert(id, RetiredReplica { group, deleted_at, since: self.cx.now });
    }

    /// Adds what this host keeps only because the archive lacks it.
    pub fn count_retained(&self, kept: &mut RetainedForArchive, now: Instant) {
        for group in self.cx.archived.keeping.iter().filter_map(|id| self.running(*id)) {
            kept.add_entries(group.kept_entries(&self.cx));
            group.count_pinned(kept);
        }
        for retired in self.retired.values() {
            kept.add_entries(retired.kept_entries());
            kept.entries += ENTRIES_OF_A_REPLICA;
            if now.since(retired.since) >= BODIES_COUNT_AFTER {
                kept.body_bytes += retired.group.body_bytes();
            }
        }
    }

    /// Gives up the logs and the deleted groups that keep entries in `segment` of the journal or an earlier one. Returns
    /// their number. The archive needs a state of each such group.
    pub fn drop_retained(&mut self, segment: u32, now: Instant) -> usize {
        self.set_time(now);
        let is_old = |group: &&Group<M, R>| group.kept_entries(&self.cx).next().is_some_and(|at| at.segment <= segment);
        let old = self.cx.archived.keeping.iter().filter_map(|id| self.running(*id)).filter(is_old);
        let old: Vec<RaftGroupId> = old.map(|group| group.id).collect();
        for id in &old {
            self.guarded(*id, |group, cx| {
                group.archived.is_given_up = true;
                // The replica may be quiesced. What it keeps must go now, however little that is.
                group.pinning = group.pinning.max(1);
                group.maybe_compact(cx);
            });
        }
        old.len() + self.destroy_retired(|retired| retired.kept_entries().next().is_none_or(|at| at.segment <= segment))
    }

    /// Destroys the replicas of deleted groups that are not needed any more, or given up. Returns their number.
    fn destroy_retired(&mut self, is_given_up: impl Fn(&RetiredReplica<M, R>) -> bool) -> usize {
        let cx = &self.cx;
        let gone = self.retired.extract_if(.., |_, retired| !retired.is_needed(cx) || is_given_up(retired));
        let keys: Vec<RaftGroupKey> = gone.map(|(_, retired)| retired.group.key).collect();
        for key in &keys {
            self.cx.writes.forget(*key);
            self.cx.writes.push(Op::Destroy { key: *key });
        }
        keys.len()
    }
}
