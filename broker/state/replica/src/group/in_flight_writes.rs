//! Tracks the batches that a member's Raft replicas are writing to the write-ahead log (the journal), and what they
//! must do once each batch is on disk.
//!
//! Batches finish in the order in which they were handed out, even if the reports come in another order. The action
//! after a batch may rely on all earlier batches, as raft-rs' `on_persist_ready` does.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use holdfast_journal::{Batch, BatchId, Op, RaftGroupKey, Written, WrittenRecord};
use holdfast_machines::ids::ReplicaId;
use holdfast_machines::invariant;
use holdfast_machines::time::Instant;
use raft::eraftpb::Message;

use crate::snapshot::disk_reservation::AppendReservation;

/// [`WriteBatches::slowest`] looks back this far.
const RECENT: Duration = Duration::from_secs(60);

/// The action that follows once a batch is durable.
pub(crate) enum AfterWrite {
    /// Report the Ready to raft-rs as persisted, and send its messages.
    Ready {
        key: RaftGroupKey,
        number: u64,
        /// The term and vote of the hard state in the batch.
        vote: Option<(u64, u64)>,
        /// The index of the snapshot that the Ready installed.
        snapshot: Option<u64>,
        messages: Vec<Message>,
    },
    /// Lead the new group, because the first entry of its log was written ([`crate::host::replica_lifecycle`]).
    Born { key: RaftGroupKey },
    /// Record that this replica will still know the membership change at `index` after a restart, because its commit
    /// index was written.
    Change { key: RaftGroupKey, index: u64 },
    /// Let a replica take part again, because its lost records were written again.
    Repaired { key: RaftGroupKey },
    /// Continue to copy the contents of messages into the group's next incarnation.
    Copied { key: RaftGroupKey },
    /// Answer the sender of a snapshot chunk, because the payloads in the chunk were written.
    Bodies { key: RaftGroupKey, from: ReplicaId, snapshot: u64, next: u64, last: bool },
}

impl AfterWrite {
    pub fn key(&self) -> RaftGroupKey {
        match self {
            AfterWrite::Ready { key, .. }
            | AfterWrite::Born { key }
            | AfterWrite::Change { key, .. }
            | AfterWrite::Repaired { key }
            | AfterWrite::Copied { key }
            | AfterWrite::Bodies { key, .. } => *key,
        }
    }
}

/// A finished batch: the places of its payloads, and the actions that follow, in order.
pub(crate) struct FinishedBatch {
    pub batch: BatchId,
    pub records: Vec<WrittenRecord>,
    pub after: Vec<AfterWrite>,
}

#[derive(Default)]
struct Outstanding {
    after: Vec<AfterWrite>,
    handed_out: Option<Instant>,
    written: Option<Vec<WrittenRecord>>,
    /// Groups that were destroyed while the batch was at the journal. The places of their payloads are not reported.
    forgotten: Vec<RaftGroupKey>,
    reservations: Vec<AppendReservation>,
}

/// The batch that is being filled, the batches at the journal, and the lazy operations, which wait for the next batch.
pub(crate) struct WriteBatches {
    pending: Batch,
    /// The disk space of entries that will be in the pending batch.
    reservations: Vec<AppendReservation>,
    /// The batches that are not finished yet, by id. The pending batch is among them once it has an operation.
    outstanding: BTreeMap<BatchId, Outstanding>,
    lazy: Vec<Op>,
    lazy_since: Option<Instant>,
    /// How long a batch takes until it is durable, as a moving average.
    usual_time: Duration,
    /// When a recent batch became durable, and how long it took. A batch is left out if a later one took longer.
    slow: VecDeque<(Instant, Duration)>,
}

impl WriteBatches {
    pub fn new() -> Self {
        let pending = Batch { id: BatchId(1), ops: Vec::new() };
        let usual_time = Duration::ZERO;
        Self {
            pending,
            reservations: Vec::new(),
            outstanding: BTreeMap::new(),
            lazy: Vec::new(),
            lazy_since: None,
            usual_time,
            slow: VecDeque::new(),
        }
    }

    /// Counts the time that a batch took until it was durable. Must be called before [`Self::written`].
    pub fn measure(&mut self, batch: BatchId, now: Instant) {
        if let Some(since) = self.outstanding.get(&batch).and_then(|outstanding| outstanding.handed_out) {
            let took = now.since(since);
            self.usual_time = (self.usual_time * 7 + took) / 8;
            while self.slow.back().is_some_and(|(_, other)| *other <= took) {
                self.slow.pop_back();
            }
            self.slow.push_back((now, took));
            while self.slow.front().is_some_and(|(at, _)| now.since(*at) > RECENT) {
                self.slow.pop_front();
            }
        }
    }

    /// The longest time that a batch of the last minute took until it was durable.
    pub fn slowest(&self, now: Instant) -> Duration {
        let recent = self.slow.iter().find(|(at, _)| now.since(*at) <= RECENT);
        recent.map_or(Duration::ZERO, |(_, took)| *took)
    }

    pub fn usual_time(&self) -> Duration {
        self.usual_time
    }

    pub fn number_from(&mut self, first: BatchId) {
        invariant!(self.outstanding.is_empty(), "batches are numbered before the first one is filled");
        self.pending.id = first;
    }

    /// Adds an operation to the pending batch, and returns the batch's id.
    pub fn push(&mut self, op: Op) -> BatchId {
        self.push_lazy_ones();
        self.pending.ops.push(op);
        self.outstanding.entry(self.pending.id).or_default();
        self.pending.id
    }

    /// Keeps the reservation until the next batch is durable, or until it is clear that there is nothing to write.
    pub fn hold_until_written(&mut self, reservation: AppendReservation) {
        self.reservations.push(reservation);
    }

    /// Adds an operation that nothing waits for. It is written with the next batch.
    pub fn push_lazily(&mut self, op: Op, now: Instant) {
        self.lazy.push(op);
        self.lazy_since.get_or_insert(now);
    }

    /// Puts lazy operations that have waited for `timeout` into a batch of their own.
    pub fn flush_lazy(&mut self, now: Instant, timeout: Duration) {
        if self.lazy_since.is_some_and(|since| now.since(since) >= timeout) {
            self.push_lazy_ones();
            self.outstanding.entry(self.pending.id).or_default();
        }
    }

    pub fn has_lazy(&self) -> bool {
        !self.lazy.is_empty()
    }

    fn push_lazy_ones(&mut self) {
        self.pending.ops.append(&mut self.lazy);
        self.lazy_since = None;
    }

    /// Registers an action to follow `batch`. Returns the action if the batch is finished already.
    pub fn after(&mut self, batch: BatchId, after: AfterWrite) -> Result<(), AfterWrite> {
        match self.outstanding.get_mut(&batch) {
            Some(outstanding) => {
                outstanding.after.push(after);
                Ok(())
            }
            None => Err(after),
        }
    }

    /// Forgets a group that is about to be destroyed. Removes its operations from the pending batch, and the actions
    /// that were to follow its earlier writes. Another replica may be created under the same key, and must not get
    /// reports about the old replica.
    pub fn forget(&mut self, key: RaftGroupKey) {
        self.pending.ops.retain(|op| op.key() != Some(key));
        self.lazy.retain(|op| op.key() != Some(key));
        for outstanding in self.outstanding.values_mut() {
            outstanding.after.retain(|after| after.key() != key);
            if outstanding.handed_out.is_some() {
                outstanding.forgotten.push(key);
            }
        }
    }

    pub fn has_batch(&self) -> bool {
        self.outstanding.contains_key(&self.pending.id)
    }

    /// Returns the pending batch for the journal, if there is anything to write.
    pub fn take_batch(&mut self, now: Instant) -> Option<Batch> {
        let reservations = std::mem::take(&mut self.reservations);
        let outstanding = self.outstanding.get_mut(&self.pending.id)?;
        outstanding.reservations = reservations;
        invariant!(outstanding.handed_out.is_none(), "a batch goes to the journal once");
        outstanding.handed_out = Some(now);
        let next = Batch { id: BatchId(self.pending.id.0 + 1), ops: Vec::new() };
        Some(std::mem::replace(&mut self.pending, next))
    }

    /// Handles the journal's report about a batch. Returns the batches that are finished now. Nothing is finished while
    /// an earlier batch is outstanding.
    pub fn written(&mut self, written: &Written) -> Vec<FinishedBatch> {
        if let Some(outstanding) = self.outstanding.get_mut(&written.batch)
            && outstanding.handed_out.is_some()
        {
            outstanding.written = Some(written.records.clone());
        }
        let mut finished = Vec::new();
        while let Some(entry) = self.outstanding.first_entry()
            && entry.get().written.is_some()
        {
            let (batch, outstanding) = entry.remove_entry();
            invariant!(batch < self.pending.id, "only a batch that went to the journal is finished");
            let mut records = outstanding.written.unwrap_or_default();
            if !outstanding.forgotten.is_empty() {
                records.retain(|record| !outstanding.forgotten.contains(&record.key));
            }
            finished.push(FinishedBatch { batch, records, after: outstanding.after });
        }
        finished
    }

    /// Returns how long ago the oldest unfinished batch was handed to the journal.
    pub fn oldest_age(&self, now: Instant) -> Duration {
        let oldest = self.outstanding.values().find_map(|outstanding| outstanding.handed_out);
        oldest.map_or(Duration::ZERO, |since| now.since(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> RaftGroupKey {
        RaftGroupKey { group: 1, ..RaftGroupKey::default() }
    }

    fn destroy() -> Op {
        Op::Destroy { key: key() }
    }

    fn written(batch: u64) -> Written {
        Written { batch: BatchId(batch), ..Written::default() }
    }

    #[test]
    fn the_usual_write_time_follows_the_last_batches() {
        let mut writes = WriteBatches::new();
        let took = Duration::from_millis(80);
        for _ in 0..40 {
            let batch = writes.push(destroy());
            writes.take_batch(Instant::default());
            writes.measure(batch, Instant::default() + took);
            writes.written(&written(batch.0));
        }
        assert!(writes.usual_time() > took * 9 / 10 && writes.usual_time() <= took, "{:?}", writes.usual_time());
    }

    #[test]
    fn the_slowest_write_is_known_for_a_minute() {
        let mut writes = WriteBatches::new();
        let mut now = Instant::default();
        let mut write = |took_ms: u64| {
            let batch = writes.push(destroy());
            writes.take_batch(now);
            now = now + Duration::from_millis(took_ms);
            writes.measure(batch, now);
            writes.written(&written(batch.0));
            now = now + Duration::from_secs(20);
            writes.slowest(now).as_millis()
        };
        assert_eq!([5, 600, 7, 3, 4, 2].map(&mut write), [5, 600, 600, 7, 4, 4]);
        assert_eq!(writes.slowest(now + RECENT), Duration::ZERO);
    }

    #[test]
    fn a_batch_reported_early_waits_for_earlier_batches() {
        let mut writes = WriteBatches::new();
        let first = writes.push(destroy());
        assert!(writes.after(first, AfterWrite::Born { key: key() }).is_ok());
        writes.take_batch(Instant(0)).unwrap();
        writes.push(destroy());
        writes.take_batch(Instant(0)).unwrap();
        assert!(writes.written(&written(2)).is_empty());
        let finished: Vec<_> = writes.written(&written(1)).iter().map(|one| one.batch.0).collect();
        assert_eq!(finished, [1, 2]);
        assert!(writes.after(first, AfterWrite::Born { key: key() }).is_err());
    }

    #[test]
    fn a_write_report_for_an_unknown_batch_is_ignored() {
        let mut writes = WriteBatches::new();
        writes.push(destroy());
        assert!(writes.written(&written(1)).is_empty());
        assert!(writes.written(&written(7)).is_empty());
        assert!(writes.take_batch(Instant(0)).is_some());
    }

    #[test]
    fn lazy_operations_are_written_with_the_next_batch_or_after_a_delay() {
        let mut writes = WriteBatches::new();
        writes.push_lazily(Op::Dead { key: key(), indexes: vec![1] }, Instant(0));
        assert!(writes.take_batch(Instant(0)).is_none());
        writes.push(destroy());
        let batch = writes.take_batch(Instant(0)).unwrap();
        assert!(matches!(batch.ops[..], [Op::Dead { .. }, Op::Destroy { .. }]));
        writes.push_lazily(Op::Dead { key: key(), indexes: vec![2] }, Instant(10));
        writes.flush_lazy(Instant(20), Duration::from_micros(20));
        assert!(writes.take_batch(Instant(20)).is_none());
        writes.flush_lazy(Instant(30), Duration::from_micros(20));
        assert_eq!(writes.take_batch(Instant(30)).unwrap().ops.len(), 1);
    }
}
