//! Runs the metadata over an archive's entries, to find each queue that had one of the names that are asked for.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use holdfast_archive::{Archive, Item, LogVisitor, Page, Piece, Stretch, TOLERANCE_MS};
use holdfast_machines::ids::{Incarnation, QueueId, RaftGroupId};
use holdfast_machines::meta::{Change, InternalQueue, MetaEffect, MetaMachine, Placement, StreamLayout};
use holdfast_machines::{AnyEffect, ApplyMeta};

use super::holes::{Hole, HoleCause};
use super::query::Query;
use crate::restore::{Applied, SourceError};

/// A durable queue, from its declaration to its deletion.
#[derive(Clone, Debug)]
pub(super) struct Lifetime {
    pub(super) id: QueueId,
    pub(super) group: RaftGroupId,
    pub(super) name: String,
    pub(super) is_stream: bool,
    /// For a replay: the queue or partition that gets its messages.
    pub(super) new_name: Option<String>,
    /// It had no entries before this time, or an earlier archive has them.
    pub(super) earliest_ms: u64,
    /// It was there when the walk began.
    pub(super) is_older_than_base: bool,
    pub(super) deleted_ms: Option<u64>,
    /// That of its group, when it was found.
    incarnation: Incarnation,
}

impl Lifetime {
    /// After a forced recovery of the cluster, a lost queue may have had the same group.
    pub(super) fn may_begin_in(&self, incarnation: Incarnation) -> bool {
        self.is_older_than_base || incarnation == self.incarnation || incarnation.counter > self.incarnation.counter
    }
}

#[derive(Default)]
pub(super) struct Lifetimes {
    pub(super) durable: Vec<Lifetime>,
    pub(super) transient: BTreeSet<String>,
    /// For a replay of streams: the new ones, as of the time when there were most.
    pub(super) layout: Option<StreamLayout>,
    pub(super) holes: Vec<Hole>,
    /// The size of their entries and states up to the end of the range.
    pub(super) bytes: u64,
}

struct Search<'a> {
    query: &'a Query,
    meta: Option<Applied>,
    /// Up to this time, no entry of the metadata is missing.
    known_until_ms: u64,
    /// The queues that exist, with their places in `found.durable`.
    present: BTreeMap<QueueId, usize>,
    found: Lifetimes,
    bytes: BTreeMap<RaftGroupId, u64>,
}

impl Lifetimes {
    pub(super) fn read(
        archive: &Archive,
        stretch: Stretch,
        query: &Query,
        known_until_ms: u64,
    ) -> Result<Self, SourceError> {
        let (present, found, bytes) = Default::default();
        let mut search = Search { query, meta: None, known_until_ms, present, found, bytes };
        archive.walk(stretch, &mut search)?;
        let Search { mut found, bytes, .. } = search;
        found.durable.retain(|it| query.overlaps(it.earliest_ms, it.deleted_ms.unwrap_or(u64::MAX)));
        found.bytes = found.durable.iter().filter_map(|it| bytes.get(&it.group)).sum();
        Ok(found)
    }
}

impl Query {
    fn queues_in(&self, meta: &MetaMachine) -> Vec<QueueId> {
        let Some(vhost) = meta.vhost(&self.vhost) else { return Vec::new() };
        let Some(name) = &self.name else { return vhost.queues.values().copied().collect() };
        let partitions = meta.is_super_stream(&self.vhost, name).then(|| meta.partitions_of(&self.vhost, name));
        vhost.queues.get(name).copied().into_iter().chain(partitions.unwrap_or_default()).collect()
    }

    fn layout_in(&self, meta: &MetaMachine) -> Option<StreamLayout> {
        let (vhost, name, new_name) = (&self.vhost, self.name.as_ref()?, self.new_name.as_ref()?);
        meta.layout_of_super_stream(vhost, name, new_name).or_else(|| meta.layout_of_stream(vhost, name, new_name))
    }
}

impl Search<'_> {
    /// Adds those of the `queues` that are new.
    fn add(&mut self, queues: Vec<QueueId>, meta: &MetaMachine, earliest_ms: u64, is_older_than_base: bool) {
        let mut layout = None;
        for (id, info) in queues.into_iter().filter_map(|id| Some((id, meta.queue(id)?))) {
            let is_for_groups = InternalQueue::named(&info.name) == Some(InternalQueue::KafkaGroups);
            if info.vhost != self.query.vhost || is_for_groups || self.present.contains_key(&id) {
                continue;
            }
            let Placement::Replicated { group } = info.placement else {
                self.found.transient.extend(self.query.name.clone());
                continue;
            };
            let (name, is_stream) = (info.name.clone(), info.is_stream());
            let new_name = match layout.get_or_insert_with(|| self.query.layout_in(meta)) {
                Some(layout) if is_stream => {
                    layout.streams.iter().find(|it| it.original == id).map(|it| it.name.clone())
                }
                _ => self.query.new_name.clone(),
            };
            self.present.insert(id, self.found.durable.len());
            let (deleted_ms, incarnation) = (None, meta.group(group).map(|it| it.incarnation).unwrap_or_default());
            let lifetime = Lifetime {
                id,
                group,
                name,
                is_stream,
                new_name,
                earliest_ms,
                is_older_than_base,
                deleted_ms,
                incarnation,
            };
            self.found.durable.push(lifetime);
        }
        let layouts = [self.found.layout.take(), layout.flatten()];
        self.found.layout = layouts.into_iter().flatten().max_by_key(|it| it.streams.len());
    }

    fn delete(&mut self, id: QueueId, time_ms: u64) {
        if let Some(place) = self.present.remove(&id) {
            self.found.durable[place].deleted_ms = Some(time_ms);
        }
    }

    fn take_state(&mut self, meta: &MetaMachine) {
        let (from_ms, to_ms) = (self.known_until_ms, meta.time_ms().max(self.known_until_ms));
        let is_gone = |it: &&Lifetime| meta.queue(it.id).is_none_or(|info| info.name != it.name);
        let gone = self.present.values().map(|place| &self.found.durable[*place]).filter(is_gone);
        Vec::from_iter(gone.map(|it| it.id)).into_iter().for_each(|id| self.delete(id, to_ms));
        let before = self.meta.as_ref().and_then(|it| it.machine.meta()).map(|before| before.last_numbers().1);
        if let Some(before) = before {
            let declared = meta.last_numbers().1.0.saturating_sub(before.0);
            let has_unseen = declared > meta.groups().filter(|(group, _)| *group > before).count() as u64;
            let is_name_taken = self.query.name.is_some() && !self.present.is_empty();
            if has_unseen && !is_name_taken && self.query.overlaps(from_ms, to_ms) {
                let (queue, cause) = (String::new(), HoleCause::UnknownQueues);
                self.found.holes.push(Hole { queue, from_ms, to_ms, cause, ended: 0, returned: 0 });
            }
        }
        self.add(self.query.queues_in(meta), meta, from_ms, before.is_none());
    }

    fn take_effects(&mut self, effects: Vec<AnyEffect>, meta: &MetaMachine) {
        let (mut created, mut has_changed) = (Vec::new(), false);
        for effect in effects {
            let AnyEffect::Meta(MetaEffect::Changed { change }) = effect else {
                // A binding makes a stream a partition, and is only confirmed.
                has_changed |= matches!(effect, AnyEffect::Meta(MetaEffect::Reply { .. }));
                continue;
            };
            has_changed = true;
            match change {
                Change::QueueCreated { queue } => created.push(queue),
                Change::QueueDeleted { queue, .. } => self.delete(queue, meta.time_ms()),
                _ => {}
            }
        }
        let queues = if self.query.name.is_some() && has_changed { self.query.queues_in(meta) } else { created };
        self.add(queues, meta, meta.time_ms(), false);
    }
}

impl LogVisitor for Search<'_> {
    type Error = SourceError;

    fn wants(&self, group: RaftGroupId) -> bool {
        group == RaftGroupId::META
    }

    fn take(&mut self, Item { group, piece, .. }: Item) -> Result<(), SourceError> {
        match piece {
            Piece::Machine { index, term, snapshot } => {
                let applied = Applied::restore(group.0, ApplyMeta { index, term }, &snapshot)?;
                applied.machine.meta().into_iter().for_each(|meta| self.take_state(meta));
                self.meta = Some(applied);
            }
            Piece::Entry { index, term, payload } => {
                let Some(mut applied) = self.meta.take() else { return Ok(()) };
                let effects = applied.apply(group.0, ApplyMeta { index, term }, &payload)?;
                if let Some(meta) = applied.machine.meta() {
                    self.take_effects(effects, meta);
                }
                self.meta = Some(applied);
            }
            Piece::Payload { .. } => {}
        }
        Ok(())
    }

    fn pass(&mut self, page: &Page) -> Result<ControlFlow<()>, SourceError> {
        for range in page.shipments.iter().flat_map(|shipment| &shipment.ranges) {
            // The states of later bases are not read.
            if range.kind != holdfast_archive::Kind::BaseState || !self.bytes.contains_key(&range.group) {
                *self.bytes.entry(range.group).or_default() += range.bytes;
            }
        }
        let current = page.points.iter().filter(|point| !point.behind.contains(&RaftGroupId::META));
        self.known_until_ms = current.map(|point| point.time_ms).fold(self.known_until_ms, u64::max);
        let is_past = self.known_until_ms > self.query.until_ms.saturating_add(TOLERANCE_MS);
        Ok(if is_past { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }
}
