//! Follows the records of one stream.
//!
//! Records end in runs of offsets, and a Kafka batch may end in parts. So the ends are kept apart from the rows.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;

use holdfast_kafka::records::{Unpacked, append_time};
use holdfast_machines::codec::Codec;
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::{Fate, HiddenBatches, Stream, StreamMessage};
use sha2::{Digest, Sha256};

use super::HistoryError;
use super::log_follower::{Context, Continuity};
use super::past_message::{Content, End, PastMessage, Position};
use super::query::Matcher;
use super::spool::{Row, Runs, Scratch};

/// Offsets without a record between two rows are markers up to this number.
const MAX_MARKERS: u64 = 1_000;

#[derive(Clone, Copy, PartialEq, Eq)]
struct Ended {
    /// The offset after the run.
    end: u64,
    how: End,
}

#[derive(Default)]
pub(super) struct StreamMessages {
    pub(super) written: Runs,
    /// From the first offset that is written to the last.
    kept: Range<u64>,
    /// The offset after the last one that was seen.
    next: u64,
    /// All offsets below this one have ended.
    floor: u64,
    /// By their first offsets. They do not overlap, since the first end of a record counts.
    ends: BTreeMap<u64, Ended>,
    last_arrival_ms: u64,
    /// A forced recovery gives new offsets to the records that it does not know to be committed. These are by the
    /// offsets in their rows.
    renumbered: BTreeMap<u64, u64>,
    aborted: HiddenBatches,
    /// Their transactions were open when a hole began, or when the entries ended.
    open_at_hole: HiddenBatches,
    open_at_last: HiddenBatches,
}

/// `None` if it need not be kept.
fn row_of(mut one: StreamMessage, matcher: &Matcher) -> Option<Row> {
    if one.message.records() == 0 || !matcher.query.may_have(one.arrived_ms) {
        return None;
    }
    append_time::fill_in(&mut one);
    let body_bytes = one.message.body.len() as u32;
    if !matcher.needs_bodies() && one.message.batch().is_none() {
        one.message.body.clear();
    }
    let (at, content) = (MessageRef { index: one.offset, sub: 0 }, one.message.to_bytes());
    Some(Row { at, arrived_ms: one.arrived_ms, body_bytes, end: End::default(), content })
}

/// Equal for the same records at another offset.
type Identity = [u8; 32];

fn identity_of(row: &Row) -> Identity {
    let facts = Sha256::new().chain_update(row.arrived_ms.to_le_bytes()).chain_update(row.body_bytes.to_le_bytes());
    facts.chain_update(&row.content).finalize().into()
}

fn unpacked(one: &StreamMessage) -> Result<Option<Unpacked>, HistoryError> {
    let unpack = |_| Unpacked::of(&one.message.body).map_err(|why| unreadable(one.offset, why));
    one.message.batch().map(unpack).transpose()
}

fn unreadable(offset: u64, why: impl std::fmt::Display) -> HistoryError {
    crate::restore::SourceError::Invalid(format!("the records at offset {offset} cannot be read: {why}")).into()
}

impl StreamMessages {
    pub(super) fn has_open(&self) -> bool {
        self.floor.max(self.kept.start) < self.kept.end
    }

    pub(super) fn append(&mut self, one: StreamMessage, cx: &mut Context<'_, impl Scratch>) -> io::Result<()> {
        self.next = one.end();
        let Some(row) = row_of(one, cx.matcher) else { return Ok(()) };
        self.keep(row.at.index..self.next);
        self.last_arrival_ms = row.arrived_ms;
        self.written.push(&row, cx.spool).map(drop)
    }

    fn keep(&mut self, offsets: Range<u64>) {
        let before = if self.kept.is_empty() { offsets.start..offsets.start } else { self.kept.clone() };
        self.kept = before.start..offsets.end;
        // The offsets that a recovery has skipped must not count as records.
        if offsets.start.saturating_sub(before.end) > MAX_MARKERS {
            self.end(before.end..offsets.start, Fate::Unknown, None);
        }
    }

    /// Ends the written offsets in this range that have not ended, and returns their number.
    fn end(&mut self, offsets: Range<u64>, fate: Fate, at_ms: Option<u64>) -> u64 {
        let (mut from, to) = (offsets.start.max(self.kept.start).max(self.floor), offsets.end.min(self.kept.end));
        let (how, mut count) = (End { fate, at_ms, deliveries: 0 }, 0);
        while from < to {
            if let Some(ended) = self.ended(from) {
                from = ended.end;
                continue;
            }
            let end = self.ends.range(from..to).next().map_or(to, |(first, _)| *first);
            match self.ends.range_mut(..from).next_back().filter(|(_, it)| **it == Ended { end: from, how }) {
                Some((_, before)) => before.end = end,
                None => drop(self.ends.insert(from, Ended { end, how })),
            }
            (count, from) = (count + end - from, end);
        }
        count
    }

    fn ended(&self, offset: u64) -> Option<Ended> {
        self.ends.range(..=offset).next_back().map(|(_, it)| *it).filter(|it| offset < it.end)
    }

    pub(super) fn end_below(&mut self, offset: u64, fate: Fate, at_ms: Option<u64>) -> u64 {
        let count = self.end(0..offset, fate, at_ms);
        self.floor = self.floor.max(offset.min(self.next));
        count
    }

    pub(super) fn abort(&mut self, batches: HiddenBatches) {
        self.aborted.add(batches);
    }

    pub(super) fn compacted(&mut self, survivors: &[StreamMessage], now_ms: u64) -> Result<(), HistoryError> {
        for one in
            survivors.iter().filter(|one| one.offset < self.kept.end && self.kept.start < one.end()).collect::<Vec<_>>()
        {
            let Some(batch) = unpacked(one)? else { continue };
            let mut from = one.offset;
            for offset in batch.records().map(|record| one.offset + u64::from(record.offset_delta)).chain([one.end()]) {
                self.end(from..offset, Fate::Replaced, Some(now_ms));
                from = offset + 1;
            }
        }
        Ok(())
    }

    /// Called with the stream as it is before a hole.
    pub(super) fn interrupt(&mut self, stream: &Stream) {
        self.open_at_hole.add(stream.undecided(&Default::default()));
    }

    /// Called with the stream as it is after its last entry.
    pub(super) fn leave(&mut self, stream: &Stream) {
        self.open_at_last = stream.undecided(&Default::default());
    }

    /// Goes on with the records that a state has. Returns how many known ones it lacks: they left at about `at_ms`.
    pub(super) fn continue_with(
        &mut self,
        stream: &Stream,
        continuity: Continuity,
        at_ms: u64,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<u64, HistoryError> {
        let (known_end, mut from, mut ended) = (self.next, 0, 0);
        for payload in stream.payloads_from(0).take_while(|payload| payload.first < known_end) {
            ended += self.end(from..payload.first.max(stream.first_offset()), Fate::Unknown, Some(at_ms));
            from = payload.end();
        }
        ended += self.end(from..known_end, Fate::Unknown, Some(at_ms));
        self.aborted.add(stream.aborted_in(0..stream.next_offset()));
        let mut absent = if continuity == Continuity::OtherLog { self.absent_rows(cx)? } else { BTreeMap::new() };
        let (has_payloads, last_arrival_ms) = (!cx.payloads.is_empty(), self.last_arrival_ms);
        for payload in stream.payloads_from(known_end).take_while(|_| has_payloads) {
            let Some(entry) = cx.payloads.get(payload.index)? else { continue };
            let messages = payload.messages(&entry).map_err(|why| unreadable(payload.first, why))?;
            for one in messages.into_iter().filter(|one| one.offset >= known_end && one.end() > stream.first_offset()) {
                let row = (one.arrived_ms <= last_arrival_ms).then(|| row_of(one.clone(), cx.matcher)).flatten();
                match row.and_then(|row| absent.get_mut(&identity_of(&row))?.pop_front()) {
                    Some(former) => {
                        self.renumbered.insert(former, one.offset);
                        self.keep(one.offset..one.end());
                        (self.next, ended) = (one.end(), ended.saturating_sub(one.message.offsets().into()));
                    }
                    None => self.append(one, cx)?,
                }
            }
        }
        self.next = self.next.max(stream.next_offset());
        // Only a deletion moves the start into a batch.
        self.end_below(stream.first_offset(), Fate::Deleted, Some(at_ms));
        Ok(ended)
    }

    fn offset_of(&self, row: &Row) -> u64 {
        self.renumbered.get(&row.at.index).copied().unwrap_or(row.at.index)
    }

    /// The offsets in the rows whose records have left in a hole.
    fn absent_rows(
        &self,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<BTreeMap<Identity, VecDeque<u64>>, HistoryError> {
        let (mut absent, mut rows) = (BTreeMap::<_, VecDeque<u64>>::new(), self.written.rows());
        while let Some(row) = rows.next(cx.spool)? {
            if self.ended(self.offset_of(&row)).is_some_and(|it| it.how.fate == Fate::Unknown) {
                absent.entry(identity_of(&row)).or_default().push_back(row.at.index);
            }
        }
        Ok(absent)
    }

    /// Passes each record of a row to `see`.
    pub(super) fn expand<E: From<HistoryError>>(
        &self,
        queue: &str,
        row: &Row,
        mut see: impl FnMut(&PastMessage<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let (first, arrived_ms, body_bytes) = (self.offset_of(row), row.arrived_ms, row.body_bytes);
        let one = StreamMessage { offset: first, arrived_ms, message: row.message()? };
        let [is_aborted, open_at_hole, open_at_last] =
            [&self.aborted, &self.open_at_hole, &self.open_at_last].map(|batches| batches.has(&one));
        let mut see_at = |offset: u64, body_bytes: u32, content: Content<'_>| {
            let mut end = self.ended(offset).map(|it| it.how).unwrap_or_default();
            end.fate = match end.fate {
                _ if is_aborted => Fate::Aborted,
                Fate::Unknown if open_at_hole => Fate::Uncommitted,
                _ if open_at_last => Fate::Uncommitted,
                fate => fate,
            };
            see(&PastMessage { queue, position: Position::Offset(offset), arrived_ms, body_bytes, end, content })
        };
        let Some(batch) = unpacked(&one)? else { return see_at(first, body_bytes, Content::Message(&one.message)) };
        batch.records().try_for_each(|record| {
            let body_bytes = record.value.map_or(0, <[u8]>::len) as u32;
            see_at(first + u64::from(record.offset_delta), body_bytes, Content::Record(&record, &batch))
        })
    }
}
