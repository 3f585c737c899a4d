//! Tracks the Kafka transactions in one partition, from their first batch to their commit or abort marker.
//!
//! Only a batch that the transaction coordinator has verified opens a transaction. Batches and markers carry their
//! transaction's number, so a late one cannot affect another transaction.

use super::aborted_transactions::{AbortedIndex, Run};
use super::idempotent_producers::BatchSender;
use super::record_batch::BatchHeader;
use super::state::Stream;
use crate::codec::{Codec, DecodeError, Message, Reader, Writer, codec_enum, codec_struct};
use crate::ids::{MessageRef, QueueId};
use crate::queue::{QueueEffect, QueueMachine, QueueReply};
use crate::{MachineVersion, planted_bug};
use std::collections::{BTreeMap, BTreeSet};

/// About what an open transaction takes besides its runs and its user's name.
const OPEN_BYTES: u64 = 208;
/// A user at the limit for producers opens no transaction where its aborted ones take this much.
const MANY_ABORTED_BYTES: u64 = 4 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionId {
    pub producer: i64,
    /// Above 0, and above that of the producer's earlier transactions.
    pub number: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Decision {
    #[default]
    Abort,
    Commit,
}

/// Who sends a batch or a marker, and the number of its transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionalSender {
    pub sender: BatchSender,
    pub number: u64,
}

#[derive(Clone, Debug)]
pub struct OpenTransaction {
    pub id: TransactionId,
    pub epoch: i16,
    user: String,
    /// One for each chunk that it has written to.
    pub(super) runs: Vec<Run>,
}

codec_enum!(Decision, "decision of a transaction" { 1 => Abort, 2 => Commit });
codec_struct! {
    TransactionId { producer, number }
    TransactionalSender { sender, number }
    OpenTransaction { id, epoch, user, runs }
}

impl OpenTransaction {
    pub fn first_offset(&self) -> u64 {
        self.runs.first().map_or(0, |run| run.first)
    }

    /// The offset after its last record.
    pub fn end(&self) -> u64 {
        self.runs.last().map_or(0, |run| run.end)
    }

    fn bytes(&self) -> u64 {
        OPEN_BYTES + (self.user.len() + size_of_val(&self.runs[..])) as u64
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Transactions {
    were_used: bool,
    /// By producer.
    open: BTreeMap<i64, OpenTransaction>,
    /// Derived: where the open ones begin.
    first_offsets: BTreeSet<u64>,
    /// Derived: what the aborted ones of each user take in all chunks.
    aborted_bytes: BTreeMap<String, u64>,
}

impl Transactions {
    /// Called for each chunk that is dropped or compacted.
    pub(super) fn release(&mut self, aborted: &AbortedIndex) {
        for (user, bytes) in aborted.users() {
            match self.aborted_bytes.get_mut(user) {
                Some(total) if *total > bytes => *total -= bytes,
                _ => drop(self.aborted_bytes.remove(user)),
            }
        }
    }
}

impl Stream {
    /// Kafka's last stable offset: all transactions with records below it have ended.
    pub fn stable_offset(&self) -> u64 {
        planted_bug!(UndecidedRead => return self.next);
        self.transactions.first_offsets.first().map_or(self.next, |first| self.first_offset().max(*first))
    }

    pub fn has_had_transactions(&self) -> bool {
        self.transactions.were_used
    }

    pub fn open_transactions(&self) -> impl Iterator<Item = &OpenTransaction> {
        self.transactions.open.values()
    }

    pub fn open_transaction(&self, producer: i64) -> Option<&OpenTransaction> {
        self.transactions.open.get(&producer)
    }

    /// Users, and the bytes that their open and aborted transactions take. A user may appear several times.
    pub fn transaction_users(&self) -> impl Iterator<Item = (&str, u64)> {
        let aborted = self.transactions.aborted_bytes.iter().map(|(user, bytes)| (user.as_str(), *bytes));
        self.open_transactions().map(|open| (open.user.as_str(), open.bytes())).chain(aborted)
    }

    /// Lets the producers of open transactions count as used, so that they are not forgotten.
    pub(super) fn keep_open_producers(&mut self, now_ms: u64) {
        self.transactions.open.keys().for_each(|producer| self.producers.keep(*producer, now_ms));
    }

    /// The error is the reply to a batch that must not be stored.
    fn check_transaction(&self, batch: &BatchHeader, from: &TransactionalSender) -> Result<(), QueueReply> {
        let open = self.open_transaction(batch.producer).map(|open| open.id.number);
        if open == Some(from.number) {
            return Ok(());
        }
        let known = self.producers.get(batch.producer).unwrap_or_default();
        if batch.epoch < known.epoch {
            return Err(QueueReply::StaleEpoch);
        }
        if from.number <= known.ended || Some(from.number) < open {
            return Err(QueueReply::NotInTransaction);
        }
        let has_aborted_many = self.transactions.aborted_bytes.get(&from.sender.user) >= Some(&MANY_ABORTED_BYTES);
        if from.sender.must_be_known && has_aborted_many { Err(QueueReply::NoCapacityForProducer) } else { Ok(()) }
    }

    /// Notes the batch that was just appended at `first`.
    fn extend_transaction(&mut self, batch: &BatchHeader, first: u64, from: &TransactionalSender, now_ms: u64) {
        let id = TransactionId { producer: batch.producer, number: from.number };
        // The coordinator verifies a batch only after all earlier markers, so it no longer knows that transaction.
        if self.open_transaction(id.producer).is_some_and(|open| open.id != id) {
            self.close_transaction(id.producer, Decision::Abort, now_ms);
        }
        let Transactions { were_used, open, first_offsets, .. } = &mut self.transactions;
        *were_used = true;
        let open = open.entry(id.producer).or_insert_with(|| {
            first_offsets.insert(first);
            OpenTransaction { id, epoch: batch.epoch, user: from.sender.user.clone(), runs: Vec::with_capacity(1) }
        });
        let chunk_first = self.chunks.back().map_or(first, |chunk| chunk.first);
        match open.runs.last_mut().filter(|run| run.first >= chunk_first) {
            Some(run) => run.end = self.next,
            None => open.runs.push(Run { producer: id.producer, first, end: self.next }),
        }
    }

    fn close_transaction(&mut self, producer: i64, decision: Decision, now_ms: u64) {
        let held_from = self.stable_offset();
        let Some(open) = self.transactions.open.remove(&producer) else { return };
        self.transactions.first_offsets.remove(&open.first_offset());
        if self.tail.has_open_transaction() {
            self.keep_released(held_from, now_ms);
        }
        self.tail.record_decision(&open, decision);
        planted_bug!(AbortedRead => return);
        if decision == Decision::Commit {
            return;
        }
        let committed_end = self.tail.committed.map_or(u64::MAX, |it| it.end);
        for run in open.runs {
            // Retention may have dropped its chunk, and a recovery may have split it.
            let place = self.chunks.partition_point(|chunk| chunk.end() <= run.first);
            for chunk in self.chunks.range_mut(place..).take_while(|chunk| chunk.first < run.end) {
                let bytes = chunk.aborted.add(&open.user, run, committed_end);
                *self.transactions.aborted_bytes.entry(open.user.clone()).or_default() += bytes;
            }
        }
    }

    pub(super) fn derive_transactions(&mut self) {
        self.transactions.first_offsets = self.open_transactions().map(OpenTransaction::first_offset).collect();
        self.transactions.aborted_bytes.clear();
        for (user, bytes) in self.chunks.iter().flat_map(|chunk| chunk.aborted.users()) {
            *self.transactions.aborted_bytes.entry(user.to_owned()).or_default() += bytes;
        }
    }

    pub(super) fn encode_transactions(&self, out: &mut Writer) {
        self.transactions.were_used.encode(out);
        if self.transactions.were_used {
            self.transactions.open.encode(out);
            self.chunks.iter().for_each(|chunk| chunk.aborted.encode(out));
        }
    }

    pub(super) fn decode_transactions(&mut self, input: &mut Reader) -> Result<(), DecodeError> {
        self.transactions.were_used = Codec::decode(input)?;
        if self.transactions.were_used {
            self.transactions.open = Codec::decode(input)?;
            for chunk in &mut self.chunks {
                chunk.aborted = Codec::decode(input)?;
            }
        }
        Ok(())
    }
}

impl QueueMachine {
    pub(super) fn produce_in_transaction(
        &mut self,
        at: MessageRef,
        queue: QueueId,
        from: &TransactionalSender,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> Result<QueueReply, QueueReply> {
        let (stream, batch) = self.stream(queue).zip(message.batch()).ok_or(QueueReply::NoSuchQueue)?;
        stream.check_transaction(&batch, from)?;
        let has_tail = self.version >= MachineVersion::COMMITTED_TAILS;
        let first = stream.offset_after_gap(self.jump_target);
        let (committed, now_ms) = (stream.last_committed(), self.time_ms);
        let replaces_open = stream.open_transaction(batch.producer).is_some_and(|open| open.id.number != from.number);
        let reply = self.produce(at, queue, Some(&from.sender), message, effects)?;
        if replaces_open && self.stream(queue).is_some_and(|stream| stream.next > first) {
            self.record_abort(queue, batch.producer);
        }
        if let Some(stream) = self.touch_stream(queue).filter(|stream| stream.next > first) {
            stream.tail.committed = has_tail.then_some(committed);
            stream.extend_transaction(&batch, first, from, now_ms);
            if has_tail {
                stream.tail.record_batch(batch.producer, stream.last_entry.1, now_ms);
            }
        }
        Ok(reply)
    }

    /// The marker takes an offset only if it ends records here, so it may be sent any number of times.
    pub(super) fn end_transaction(
        &mut self,
        at: MessageRef,
        queue: QueueId,
        from: &TransactionalSender,
        decision: Decision,
        marker: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        let (now_ms, has_tail) = (self.time_ms, self.version >= MachineVersion::COMMITTED_TAILS);
        let Some((stream, batch)) = self.touch_stream(queue).zip(marker.batch()) else {
            return QueueReply::NoSuchQueue;
        };
        stream.producers.fence(&batch, from, now_ms);
        if stream.open_transaction(batch.producer).is_some_and(|open| open.id.number == from.number) {
            let committed = stream.last_committed();
            if decision == Decision::Abort {
                self.record_abort(queue, batch.producer);
            }
            self.append(at, queue, marker, effects);
            if let Some(stream) = self.touch_stream(queue) {
                stream.tail.committed = has_tail.then_some(committed);
                stream.close_transaction(batch.producer, decision, now_ms);
            }
        }
        QueueReply::Taken
    }
}
