//! Tracks where a stream ends for Kafka consumers with `read_committed` isolation.
//!
//! Their last record may be followed by transaction markers, aborted records and open transactions. All of this state
//! is empty before [`crate::MachineVersion::COMMITTED_TAILS`].

use super::messages_in_log::StreamMessage;
use super::state::Stream;
use super::transactions::{Decision, OpenTransaction};
use crate::codec::codec_struct;
use std::collections::BTreeMap;

/// The offsets of messages that were written together.
#[derive(Clone, Copy, Debug)]
pub(super) struct LastWrite {
    pub first: u64,
    pub end: u64,
}

/// Of an open transaction.
#[derive(Clone, Copy, Debug)]
struct Progress {
    began_ms: u64,
    /// The first offset of the last log entry with one of its batches.
    last_write: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Tail {
    /// `None` if the stream ends with a message outside of transactions.
    pub committed: Option<LastWrite>,
    /// By producer.
    open: BTreeMap<i64, Progress>,
}

codec_struct! {
    LastWrite { first, end }
    Progress { began_ms, last_write }
    Tail { committed, open }
}

impl Tail {
    pub(super) fn has_open_transaction(&self) -> bool {
        !self.open.is_empty()
    }

    pub(super) fn record_batch(&mut self, producer: i64, last_write: u64, now_ms: u64) {
        self.open.entry(producer).or_insert(Progress { began_ms: now_ms, last_write }).last_write = last_write;
    }

    pub(super) fn record_decision(&mut self, open: &OpenTransaction, decision: Decision) {
        let progress = self.open.remove(&open.id.producer);
        if let Some((committed, run)) = self.committed.as_mut().zip(open.runs.last())
            && decision == Decision::Commit
            && committed.end < run.end
        {
            *committed = LastWrite { first: progress.map_or(run.first, |it| it.last_write), end: run.end };
        }
    }

    /// A restore in place brings markers, and empty batches in place of uncommitted records.
    pub(super) fn record_restored(&mut self, messages: &[StreamMessage]) {
        let committed = self.committed.get_or_insert(LastWrite { first: 0, end: 0 });
        if let Some(last) = messages.iter().rfind(|it| it.message.records() > 0) {
            *committed = LastWrite { first: last.offset, end: last.end() };
        }
    }
}

impl Stream {
    /// No committed record lies behind it.
    pub(super) fn last_committed(&self) -> LastWrite {
        self.tail.committed.unwrap_or(LastWrite { first: self.last_entry.1, end: self.next })
    }

    /// The first offset of the last committed records that were written together.
    pub fn last_write_offset(&self) -> u64 {
        self.last_committed().first
    }

    pub(super) fn committed_end(&self) -> u64 {
        if self.tail.committed.is_some() || !self.has_had_transactions() {
            return self.last_committed().end;
        }
        // An earlier machine version may have written markers behind the last entry with messages.
        let (index, first) = self.last_entry;
        self.payloads_from(first).take_while(|it| it.index == index).last().map_or(self.next, |it| it.end())
    }

    /// How many offsets a consumer at `offset` must pass to have all committed records.
    pub fn lag_from(&self, offset: u64) -> u64 {
        self.messages_from(offset).saturating_sub(self.messages_from(self.committed_end()))
    }

    /// Group time at which the oldest open transaction wrote its first batch here.
    pub fn oldest_transaction_ms(&self) -> Option<u64> {
        let began_ms = |open: &OpenTransaction| match self.tail.open.get(&open.id.producer) {
            Some(progress) => Some(progress.began_ms),
            None => self.payloads_from(open.first_offset()).next().map(|payload| payload.arrived_ms),
        };
        self.open_transactions().filter_map(began_ms).min()
    }
}
