//! Indexes the records of aborted Kafka transactions in a stream.
//!
//! Each chunk (a run of consecutive messages) has its own list, which disappears when retention drops the chunk, or
//! compaction rewrites the chunk without these records.

use super::messages_in_log::StreamMessage;
use super::state::Stream;
use super::transactions::{OpenTransaction, TransactionId};
use crate::codec::codec_struct;
use std::collections::BTreeSet;
use std::ops::Range;

/// With the spare capacity of a growing list.
const RUN_BYTES: u64 = 40;
const USER_BYTES: u64 = 64;
/// How many of a chunk's last runs are searched for one that can grow.
const MAX_SEARCHED: usize = 64;

/// All batches of one producer between two offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Run {
    pub producer: i64,
    pub first: u64,
    pub end: u64,
}

#[derive(Clone, Debug)]
struct OfUser {
    user: String,
    runs: Vec<Run>,
}

/// Of one chunk.
#[derive(Clone, Debug, Default)]
pub(super) struct AbortedIndex {
    users: Vec<OfUser>,
}

codec_struct! {
    Run { producer, first, end }
    OfUser { user, runs }
    AbortedIndex { users }
}

impl OfUser {
    fn bytes(&self) -> u64 {
        USER_BYTES + self.user.len() as u64 + RUN_BYTES * self.runs.len() as u64
    }
}

impl AbortedIndex {
    /// Returns the bytes that this adds: none if it extends the producer's last run, because no committed record lies
    /// behind that.
    pub(super) fn add(&mut self, user: &str, run: Run, committed_end: u64) -> u64 {
        if let Some(known) = self.users.iter_mut().find(|it| it.user == user) {
            let last = known.runs.iter_mut().rev().take(MAX_SEARCHED).find(|it| it.producer == run.producer);
            if let Some(last) = last.filter(|last| committed_end <= last.end) {
                last.end = run.end;
                return 0;
            }
            known.runs.push(run);
            return RUN_BYTES;
        }
        let new = OfUser { user: user.to_owned(), runs: vec![run] };
        let bytes = new.bytes();
        self.users.reserve_exact(1);
        self.users.push(new);
        bytes
    }

    pub(super) fn users(&self) -> impl Iterator<Item = (&str, u64)> {
        self.users.iter().map(|it| (it.user.as_str(), it.bytes()))
    }
}

/// Batches that readers of committed records must not get. It is a copy, since the stream may be compacted while its
/// payloads are read.
#[derive(Clone, Debug, Default)]
pub struct HiddenBatches(BTreeSet<Run>);

impl HiddenBatches {
    pub(in crate::queue) fn of(open: &OpenTransaction) -> Self {
        crate::planted_bug!(AbortForgottenByHistory => return Self::default());
        Self(open.runs.iter().copied().collect())
    }

    /// Joins runs that overlap, since [`HiddenBatches::has`] looks at only one.
    pub fn add(&mut self, others: HiddenBatches) {
        for mut run in others.0 {
            let overlaps = |it: &Run, run: Run| it.producer == run.producer && it.end > run.first;
            while let Some(&other) =
                self.0.range(..Run { first: run.end, end: 0, ..run }).next_back().filter(|it| overlaps(it, run))
            {
                self.0.remove(&other);
                (run.first, run.end) = (run.first.min(other.first), run.end.max(other.end));
            }
            self.0.insert(run);
        }
    }

    pub fn first_offset(&self) -> Option<u64> {
        self.0.iter().map(|run| run.first).min()
    }

    pub fn has(&self, one: &StreamMessage) -> bool {
        let Some(producer) = one.message.batch().map(|batch| batch.producer) else { return false };
        let before = self.0.range(..=Run { producer, first: one.offset, end: u64::MAX }).next_back();
        before.is_some_and(|run| run.producer == producer && one.offset < run.end) && !one.message.is_marker()
    }
}

impl Stream {
    /// The aborted batches among these offsets. It is complete below [`Stream::stable_offset`].
    pub fn aborted_in(&self, offsets: Range<u64>) -> HiddenBatches {
        let chunks = self.chunks_from(offsets.start).take_while(|chunk| chunk.first < offsets.end);
        let runs = chunks.flat_map(|chunk| &chunk.aborted.users).flat_map(|it| &it.runs);
        HiddenBatches(runs.filter(|run| offsets.start < run.end && run.first < offsets.end).copied().collect())
    }

    /// For a copy that will get no more markers: the aborted batches, and those of the open transactions that their
    /// coordinator had not `committed` at the same point.
    pub fn hidden(&self, committed: &BTreeSet<TransactionId>) -> HiddenBatches {
        let mut hidden = self.undecided(committed);
        hidden.0.append(&mut self.aborted_in(0..self.next).0);
        hidden
    }

    /// The second part of [`Stream::hidden`].
    pub fn undecided(&self, committed: &BTreeSet<TransactionId>) -> HiddenBatches {
        let open = self.open_transactions().filter(|open| !committed.contains(&open.id));
        HiddenBatches(open.flat_map(|open| &open.runs).copied().collect())
    }
}
