//! Stores dead-lettered messages until they have reached their target queues.
//!
//! Also records which dead letters each target queue has received, so that duplicates are dropped.
//!
//! **Exactly once from queue to queue.**
//! - A log entry may reject a message, or return it to its queue more often than the delivery limit allows. The same
//!   entry moves the message to the group's dead letters.
//! - The dead letter stays there, on disk, until it is stored in all queues to which the exchange routes it. Until
//!   then, the group's leader sends it to these queues repeatedly.
//! - Finally, the leader removes it with [`super::QueueCommand::DeadLettersStored`].
//!
//! Each dead letter has a number that its group never uses again, even while it is parked because it is unroutable or
//! a target queue is full. The receiving queue remembers the numbers of each group ([`ReceivedDeadLetters`]). A dead letter that is
//! sent twice is therefore stored once.

use super::command::Span;
use super::message_record::MessageRecord;
use super::numbering_after_recovery::{NUMBERS_PER_INCARNATION, last_number_before};
use super::pending_dead_letter_counts::{DeadLetterCount, DeadLetterCounts};
use super::repacking::ToScan;
use super::restored_dead_letters::RestoredDeadLetter;
use crate::codec::{Codec, DecodeError, Reader, Writer, codec_enum};
use crate::ids::{MessageRef, QueueId, RaftGroupId};
use crate::packed_map::{Packed, PackedMap, Record, difference, follow, put_varint};
use crate::planted_bug;
use std::collections::{BTreeMap, BTreeSet};

/// Added to the number of a parked dead letter, so that parked ones sort behind all others.
const PARKED: u64 = 1 << 61;
/// Only dead letters within a range of this many numbers are sent. The range begins at the first one that waits to be
/// sent. This limits what the receiving queues have to remember.
pub const DEAD_LETTER_WINDOW: u64 = 1024;
/// Number of groups that a queue remembers without a time limit; each takes about 100 bytes. Above this number, the
/// queue forgets groups that have been silent for [`REMEMBERED_FOR_MS`].
///
/// A queue must remember groups for a long time. While one of several target queues is unavailable, a dead letter is
/// sent to all of them repeatedly.
const SOURCES_KEPT: usize = 65_536;
/// Minimum silence of a group before a queue may forget it. No dead letter is under way for so long, even if its group
/// elects a leader or is unavailable for a short time.
const REMEMBERED_FOR_MS: u64 = 10 * 60 * 1000;

/// Why a message was dead-lettered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeathReason {
    /// A consumer rejected it without requeue: `basic.reject` or `basic.nack`.
    #[default]
    Rejected,
    /// It returned more often than `x-delivery-limit` allows.
    DeliveryLimit,
    /// It waited longer than `x-message-ttl` or its `expiration` allows.
    Expired,
    /// The queue had more messages than `x-max-length` or `x-max-length-bytes` allows.
    MaxLength,
}

codec_enum!(DeathReason, "reason of a death" { 1 => Rejected, 2 => DeliveryLimit, 3 => Expired, 4 => MaxLength });

impl DeathReason {
    /// The reason's name in the `x-death` header.
    pub fn as_str(self) -> &'static str {
        match self {
            DeathReason::Rejected => "rejected",
            DeathReason::DeliveryLimit => "delivery_limit",
            DeathReason::Expired => "expired",
            DeathReason::MaxLength => "maxlen",
        }
    }
}

/// A message on its way to the dead-letter exchange of its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// Its number in its group. For a parked dead letter, 2^61 is added to the number.
    pub number: u64,
    pub queue: QueueId,
    pub message: MessageRef,
    /// Size of the content, in bytes.
    pub size: u32,
    pub reason: DeathReason,
    /// Group time (see `QueueMachine::time_ms`) at which it left the queue, in milliseconds since the Unix epoch.
    pub died_ms: u64,
}

impl DeadLetter {
    /// Its number in its group, which is the same whether or not it is parked.
    pub fn own_number(&self) -> u64 {
        self.number & !PARKED
    }

    /// The number that a dead letter has while it is parked.
    pub fn parked_number(own_number: u64) -> u64 {
        own_number | PARKED
    }
}

/// A message that leaves its queue as a dead letter.
pub(super) struct DeadMessage {
    pub(super) message: MessageRecord,
    pub(super) reason: DeathReason,
}

/// The messages that a command removed from a queue.
#[derive(Default)]
pub(super) struct RemovedMessages {
    /// For each message that is not needed any more, the index of the log entry that published it.
    pub(super) gone: Vec<u64>,
    pub(super) dead: Vec<DeadMessage>,
}

/// A dead letter as it is stored. Only its difference from the previous dead letter is packed, which takes few bytes.
#[derive(Clone, Copy, Debug, Default)]
struct PendingDeadLetter {
    number: u64,
    queue: u64,
    message: MessageRecord,
    reason: DeathReason,
    died_ms: u64,
}

/// Reasons that the first release did not have are encoded in the bits above the time of death, which takes at most 43
/// bits.
const REASON_SHIFT: u32 = 56;
const MAX_DIED_MS: u64 = (1 << 43) - 1;

impl Record for PendingDeadLetter {
    type Key = u64;

    fn key(&self) -> u64 {
        self.number
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        put_varint(
            difference(before.number, self.number) << 1 | u64::from(self.reason == DeathReason::DeliveryLimit),
            out,
        );
        put_varint(difference(before.queue, self.queue), out);
        self.message.pack(&before.message, out);
        let later_reason = match self.reason {
            DeathReason::Rejected | DeathReason::DeliveryLimit => 0,
            DeathReason::Expired => 1,
            DeathReason::MaxLength => 2,
        };
        put_varint(difference(before.died_ms, self.died_ms) | later_reason << REASON_SHIFT, out);
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        let head = input.varint()?;
        let queue = follow(before.queue, input.varint()?);
        let message = MessageRecord::unpack(&before.message, input)?;
        let died = input.varint()?;
        let reason = match (died >> REASON_SHIFT, head & 1) {
            (0, 0) => DeathReason::Rejected,
            (0, _) => DeathReason::DeliveryLimit,
            (1, _) => DeathReason::Expired,
            (2, _) => DeathReason::MaxLength,
            _ => return None,
        };
        let died_ms = follow(before.died_ms, died & ((1 << REASON_SHIFT) - 1));
        Some(PendingDeadLetter { number: follow(before.number, head >> 1), queue, message, reason, died_ms })
    }
}

impl PendingDeadLetter {
    fn dead_letter(&self) -> DeadLetter {
        DeadLetter {
            number: self.number,
            queue: QueueId(self.queue),
            message: self.message.at,
            size: self.message.size,
            reason: self.reason,
            died_ms: self.died_ms,
        }
    }
}

/// The dead letters of a group that are not yet stored in all their target queues, including parked ones.
#[derive(Clone, Debug, Default)]
pub(super) struct DeadLetters {
    /// The highest number that was assigned.
    last: u64,
    waiting: PackedMap<PendingDeadLetter>,
    counts: DeadLetterCounts,
}

impl Codec for DeadLetters {
    fn encode(&self, out: &mut Writer) {
        self.last.encode(out);
        self.waiting.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let (last, waiting): (_, PackedMap<PendingDeadLetter>) = (Codec::decode(input)?, Codec::decode(input)?);
        let mut counts = DeadLetterCounts::default();
        waiting.iter().for_each(|one| counts.add(QueueId(one.queue), one.reason, &one.message));
        Ok(DeadLetters { last, waiting, counts })
    }
}

impl DeadLetters {
    pub(super) fn add(&mut self, queue: QueueId, dead: DeadMessage, died_ms: u64) {
        self.last += 1;
        self.insert(self.last, queue, dead, died_ms);
    }

    /// Adds a letter from a backup. No other letter may have its number.
    pub(super) fn restore(&mut self, queue: QueueId, message: MessageRecord, letter: RestoredDeadLetter) {
        self.reserve(letter.number);
        let number = if letter.is_parked { letter.number | PARKED } else { letter.number };
        self.insert(number, queue, DeadMessage { message, reason: letter.reason }, letter.died_ms.min(MAX_DIED_MS));
    }

    /// New letters get higher numbers than `through`.
    pub(super) fn reserve(&mut self, through: u64) {
        self.last = self.last.max(through);
    }

    fn insert(&mut self, number: u64, queue: QueueId, dead: DeadMessage, died_ms: u64) {
        // A dead letter never returns to its queue, so its priority and its time to live are not needed.
        let message = MessageRecord { priority: 0, due_ms: 0, ready_ms: 0, message_group: None, ..dead.message };
        self.counts.add(queue, dead.reason, &message);
        self.waiting.insert(PendingDeadLetter { number, queue: queue.0, message, reason: dead.reason, died_ms });
    }

    /// The highest number that was assigned; 0 if there was none.
    pub(super) fn last(&self) -> u64 {
        self.last
    }

    /// Begins a new incarnation of the group, and skips all numbers of earlier ones. The group may not remember all
    /// numbers that it assigned, and a queue would ignore a new dead letter whose number it has already seen.
    pub(super) fn begin_incarnation(&mut self, counter: u32) {
        self.last = self.last.max(last_number_before(counter));
    }

    /// Skips numbers after log entries were lost, since those entries may have assigned numbers that are unknown now.
    pub(super) fn skip_numbers(&mut self) {
        self.last += NUMBERS_PER_INCARNATION / 2;
    }

    pub(super) fn len(&self) -> u64 {
        self.waiting.len() as u64
    }

    /// Messages of the dead letters from a queue.
    pub(super) fn of(&self, queue: QueueId) -> impl Iterator<Item = MessageRecord> {
        self.waiting_of(queue).map(|waiting| waiting.message)
    }

    pub(super) fn letters_of(&self, queue: QueueId) -> impl Iterator<Item = DeadLetter> {
        self.waiting_of(queue).map(|waiting| waiting.dead_letter())
    }

    pub(super) fn within(&self, span: Span) -> impl Iterator<Item = DeadLetter> {
        self.waiting.from(span.first).take_while(move |it| it.number <= span.last).map(|it| it.dead_letter())
    }

    /// Stops at the queue's last dead letter, so a queue without any costs nothing.
    fn waiting_of(&self, queue: QueueId) -> impl Iterator<Item = PendingDeadLetter> {
        let count = self.counts_of(queue).all().messages as usize;
        self.waiting.iter().filter(move |waiting| waiting.queue == queue.0).take(count)
    }

    pub(super) fn queues(&self) -> impl Iterator<Item = QueueId> {
        self.counts.queues()
    }

    pub(super) fn counts_of(&self, queue: QueueId) -> DeadLetterCount {
        self.counts.of(queue)
    }

    /// The dead letter with this number of its own, parked or not.
    pub(super) fn get(&self, number: u64) -> Option<DeadLetter> {
        self.waiting.get(&number).or_else(|| self.waiting.get(&(number | PARKED))).map(|waiting| waiting.dead_letter())
    }

    /// The queue, number and message of each dead letter, including parked ones.
    pub(super) fn all(&self) -> impl Iterator<Item = (QueueId, u64, MessageRecord)> {
        self.waiting.iter().map(|waiting| (QueueId(waiting.queue), waiting.number & !PARKED, waiting.message))
    }

    /// The highest number up to which all dead letters are stored or parked.
    fn gone_through(&self) -> u64 {
        let first = self.waiting.first().filter(|first| first.number < PARKED);
        first.map_or(self.last, |first| first.number - 1)
    }

    /// A range of dead letters that are stored in all their target queues. It ends before the first dead letter that
    /// waits to be sent, and contains no parked one.
    pub(super) fn stored_before(&self) -> Span {
        self.stored_below(u64::MAX)
    }

    /// As [`DeadLetters::stored_before`], for a range that also ends before the dead letter `number`.
    pub(super) fn stored_below(&self, number: u64) -> Span {
        let last = self.gone_through().min(number.saturating_sub(1));
        let parked = self.waiting.before(&(PARKED + last + 1)).filter(|parked| parked.number >= PARKED);
        let first = parked.map_or(0, |parked| parked.number - PARKED + 1);
        // A range cannot be empty, so return the range of the number 0, which no dead letter has.
        if first > last { Span::one(0) } else { Span { first, last } }
    }

    fn window_end(&self) -> u64 {
        self.gone_through().saturating_add(DEAD_LETTER_WINDOW)
    }

    /// The dead letters that may be sent, in order.
    pub(super) fn next(&self) -> impl Iterator<Item = DeadLetter> {
        let end = self.window_end();
        self.waiting.iter().take_while(move |waiting| waiting.number <= end).map(|waiting| waiting.dead_letter())
    }

    /// True if more dead letters wait behind those that may be sent. Parked ones do not count.
    pub(super) fn has_more(&self) -> bool {
        self.waiting.from(self.window_end() + 1).next().is_some_and(|next| next.number < PARKED)
    }

    /// Parked dead letters from number `from` on. Their numbers are 2^61 higher than before they were parked.
    pub(super) fn parked(&self, from: u64) -> impl Iterator<Item = DeadLetter> {
        self.waiting.from(from.max(PARKED)).map(|waiting| waiting.dead_letter())
    }

    /// Parks waiting dead letters, and returns parked ones to the line under their old numbers. Some target queues may
    /// already have stored them under these numbers. True if any was moved.
    pub(super) fn park_or_return(&mut self, spans: &[Span]) -> bool {
        let moved = self.take(spans);
        for waiting in &moved {
            self.waiting.insert(PendingDeadLetter { number: waiting.number ^ PARKED, ..*waiting });
        }
        !moved.is_empty()
    }

    /// Removes dead letters that are stored in all their target queues. Returns the index of the log entry of each dead
    /// letter that was not removed before.
    pub(super) fn stored(&mut self, spans: &[Span]) -> Vec<u64> {
        let stored = self.take(spans);
        stored.iter().for_each(|one| self.counts.remove(QueueId(one.queue), one.reason, &one.message));
        stored.into_iter().map(|waiting| waiting.message.at.index).collect()
    }

    fn take(&mut self, spans: &[Span]) -> Vec<PendingDeadLetter> {
        let mut taken = Vec::new();
        for span in spans {
            while let Some(next) = self.first_in(span) {
                self.waiting.remove(&next.number);
                taken.push(next);
            }
        }
        taken
    }

    fn first_in(&self, span: &Span) -> Option<PendingDeadLetter> {
        self.waiting.from(span.first).next().filter(|next| next.number <= span.last)
    }

    /// Removes the dead letters whose contents were in lost log entries. Returns the queue and the index of the log
    /// entry of each.
    pub(super) fn lose(&mut self, is_lost: &dyn Fn(MessageRef) -> bool) -> Vec<(QueueId, u64)> {
        let lost: Vec<PendingDeadLetter> = self.waiting.iter().filter(|waiting| is_lost(waiting.message.at)).collect();
        for waiting in &lost {
            self.waiting.remove(&waiting.number);
            self.counts.remove(QueueId(waiting.queue), waiting.reason, &waiting.message);
        }
        lost.iter().map(|waiting| (QueueId(waiting.queue), waiting.message.at.index)).collect()
    }

    pub(super) fn to_scan(&self) -> ToScan {
        Box::new(self.waiting.copy_of(..).map(|waiting| waiting.message))
    }

    /// For each dead letter, including parked ones, the index of the log entry that holds its content.
    pub(super) fn indexes(&self) -> impl Iterator<Item = u64> {
        self.waiting.iter().map(|waiting| waiting.message.at.index)
    }

    /// Removes the dead letters of a queue that is purged, or deleted with the name of its dead-letter exchange. Returns
    /// the index of the log entry of each.
    pub(super) fn forget(&mut self, queue: QueueId) -> Vec<u64> {
        let spans: Vec<Span> = self.waiting_of(queue).map(|waiting| Span::one(waiting.number)).collect();
        self.stored(&spans)
    }
}

/// The numbers of the dead letters that a queue has received, by the group that sent them.
#[derive(Clone, Debug, Default)]
pub(super) struct ReceivedDeadLetters {
    sources: BTreeMap<RaftGroupId, Source>,
}

#[derive(Clone, Debug, Default)]
struct Source {
    /// All dead letters up to this number are stored in their target queues, here or elsewhere, and are not sent again.
    through: u64,
    /// Ranges of such numbers above `through`: maps the first number of each range to the last. The gaps between them
    /// are dead letters that their group has parked or not yet reported as stored.
    stored: BTreeMap<u64, u64>,
    /// Dead letters outside these ranges that this queue has stored.
    here: BTreeSet<u64>,
    /// Group time of the last dead letter from this group.
    heard_ms: u64,
}

/// In snapshots, one set holds both the ends of the ranges in [`Source::stored`] and the numbers in [`Source::here`].
/// These two bits mark the first and the last number of a range.
const FIRST: u64 = 1 << 62;
const LAST: u64 = 1 << 63;

impl Codec for Source {
    fn encode(&self, out: &mut Writer) {
        self.through.encode(out);
        let ends = self.stored.iter().flat_map(|(first, last)| [first | FIRST, last | LAST]);
        self.here.iter().copied().chain(ends).collect::<BTreeSet<u64>>().encode(out);
        self.heard_ms.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let (through, mut here, heard_ms): (_, BTreeSet<u64>, _) =
            (Codec::decode(input)?, Codec::decode(input)?, Codec::decode(input)?);
        let (lasts, firsts) = (here.split_off(&LAST), here.split_off(&FIRST));
        let stored = firsts.into_iter().zip(lasts).map(|(first, last)| (first ^ FIRST, last ^ LAST)).collect();
        Ok(Source { through, stored, here, heard_ms })
    }
}

impl Source {
    fn has_had(&self, number: u64) -> bool {
        let is_stored = self.stored.range(..=number).next_back().is_some_and(|(_, last)| number <= *last);
        number <= self.through || is_stored || self.here.contains(&number)
    }

    fn takes(&mut self, number: u64) -> bool {
        !self.has_had(number) && self.here.insert(number)
    }

    /// Forgets all numbers above `last`. False if nothing is left to remember.
    fn forget_after(&mut self, last: u64) -> bool {
        self.through = self.through.min(last);
        self.here.retain(|number| *number <= last);
        self.stored.retain(|first, _| *first <= last);
        self.stored.values_mut().for_each(|end| *end = last.min(*end));
        self.through > 0 || !self.here.is_empty() || !self.stored.is_empty()
    }

    /// Notes a range of dead letters that are not sent again, so that their numbers need not be remembered one by one.
    fn record_stored(&mut self, Span { mut first, mut last }: Span) {
        if last <= self.through {
            return;
        }
        self.here.extract_if(first..=last, |_| true).for_each(drop);
        // Merge the new range with the ranges that it overlaps or touches.
        while let Some((from, to)) = self.stored.range(..=last.saturating_add(1)).next_back()
            && *to >= first.saturating_sub(1)
        {
            let from = *from;
            (first, last) = (first.min(from), last.max(*to));
            self.stored.remove(&from);
        }
        match first <= self.through + 1 {
            true => self.through = last,
            false => drop(self.stored.insert(first, last)),
        }
    }
}

/// Where a dead letter comes from. Its target queue deduplicates by this.
#[derive(Clone, Copy)]
pub(super) struct DeadLetterOrigin {
    /// The Raft group that sends it.
    pub from: RaftGroupId,
    /// Its sequence number in that group.
    pub number: u64,
    /// A range of that group's dead letters that are stored in all their target queues.
    pub stored: Span,
}

impl ReceivedDeadLetters {
    /// See [`Source::here`].
    pub(super) fn receipts(&self) -> BTreeMap<RaftGroupId, Vec<u64>> {
        self.sources.iter().map(|(group, source)| (*group, source.here.iter().copied().collect())).collect()
    }

    pub(super) fn has_had(&self, from: RaftGroupId, number: u64) -> bool {
        self.sources.get(&from).is_some_and(|source| source.has_had(number))
    }

    /// Records a dead letter, and returns true if this queue has not stored it before.
    pub(super) fn admit(&mut self, DeadLetterOrigin { from, number, stored }: DeadLetterOrigin, now_ms: u64) -> bool {
        let known = self.sources.len();
        // Forgetting looks at all groups. It is therefore tried only when their number reaches a multiple of the limit.
        let is_full = known >= SOURCES_KEPT && known.is_multiple_of(SOURCES_KEPT);
        if is_full && !self.sources.contains_key(&from) {
            self.sources.retain(|_, source| now_ms.saturating_sub(source.heard_ms) < REMEMBERED_FOR_MS);
        }
        let source = self.sources.entry(from).or_default();
        source.heard_ms = now_ms;
        let is_new = source.takes(number);
        source.record_stored(stored);
        planted_bug!(DeadLetterTwice => return true);
        is_new
    }

    /// Forgets the numbers that groups will assign again after a forced recovery of the cluster. `incarnations` holds
    /// the new incarnation of each remaining group; groups that are not in it are forgotten completely.
    pub(super) fn rewind(&mut self, incarnations: &BTreeMap<RaftGroupId, u32>) {
        self.sources.retain(|group, source| {
            incarnations.get(group).is_some_and(|counter| source.forget_after(last_number_before(*counter)))
        });
    }

    /// Forgets which dead letters are stored here, after the queue has lost messages: some of the lost ones may have
    /// been dead letters. If their groups still have them, they are accepted again.
    pub(super) fn forget_what_is_here(&mut self) {
        self.sources.values_mut().for_each(|source| source.here.clear());
    }
}

impl Codec for ReceivedDeadLetters {
    fn encode(&self, out: &mut Writer) {
        self.sources.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(ReceivedDeadLetters { sources: Codec::decode(input)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    const FROM: RaftGroupId = RaftGroupId(7);

    fn origin(from: RaftGroupId, number: u64, stored: Span) -> DeadLetterOrigin {
        DeadLetterOrigin { from, number, stored }
    }

    fn through(last: u64) -> Span {
        Span { first: 0, last }
    }

    #[test]
    fn a_dead_letter_sent_again_is_not_stored_twice() {
        let mut arrivals = ReceivedDeadLetters::default();
        assert!(arrivals.admit(origin(FROM, 3, through(0)), 1));
        assert!(arrivals.admit(origin(FROM, 2, through(0)), 1), "another leader may have sent them in another order");
        assert!(!arrivals.admit(origin(FROM, 3, through(0)), 1));
        assert!(arrivals.admit(origin(RaftGroupId(8), 3, through(0)), 1), "numbers are those of a group");
        assert!(arrivals.admit(origin(FROM, 5, through(4)), 1));
        assert!(
            !arrivals.admit(origin(FROM, 2, through(0)), 1),
            "it was stored before: a leader that was deposed still sends it"
        );
        assert!(
            !arrivals.admit(origin(FROM, 4, through(4)), 1),
            "it is stored elsewhere only, and none that was stored is new"
        );
        assert_eq!(arrivals.sources[&FROM].here, [5].into(), "what is never sent again is not remembered one by one");
    }

    /// Regression: a group was forgotten while it elected a leader, and the dead letters that it then sent again were
    /// stored twice.
    #[test]
    fn only_dead_letter_sources_silent_for_minutes_are_forgotten() {
        let (mut arrivals, kept) = (ReceivedDeadLetters::default(), SOURCES_KEPT as u64);
        for group in 0..2 * kept {
            assert!(arrivals.admit(origin(RaftGroupId(group), 1, through(0)), 10 + group));
        }
        assert!(!arrivals.admit(origin(RaftGroupId(0), 1, through(0)), 3 * kept));
        assert!(arrivals.admit(origin(RaftGroupId(999_999), 1, through(0)), 3 * kept + REMEMBERED_FOR_MS - 1));
        assert_eq!(arrivals.sources.keys().copied().collect::<Vec<_>>(), [RaftGroupId(0), RaftGroupId(999_999)]);
    }

    /// Regression: a dead letter had two target queues, and one was unavailable for longer than `REMEMBERED_FOR_MS`.
    /// The dead letter was sent again to both, and the other queue had forgotten it and stored it twice.
    #[test]
    fn a_silent_dead_letter_source_is_remembered_among_thousands() {
        let mut arrivals = ReceivedDeadLetters::default();
        assert!(arrivals.admit(origin(FROM, 1, through(0)), 1));
        for group in 100..5_000 {
            assert!(arrivals.admit(origin(RaftGroupId(group), 1, through(0)), 2 * REMEMBERED_FOR_MS));
        }
        assert!(!arrivals.admit(origin(FROM, 1, through(0)), 3 * REMEMBERED_FOR_MS));
    }

    /// Regression: a group that was created after a forced recovery got the id of a group that the recovered metadata
    /// did not know. Queues mistook its first dead letters for those of the old group and ignored them.
    #[test]
    fn dead_letters_numbered_again_after_a_recovery_are_stored() {
        let mut arrivals = ReceivedDeadLetters::default();
        let (first, other, gone) = (last_number_before(2), RaftGroupId(8), RaftGroupId(9));
        for (group, number) in [(FROM, 3), (FROM, first + 1), (other, first + 4), (gone, 1)] {
            assert!(arrivals.admit(origin(group, number, through(number - 1)), 1));
        }
        arrivals.rewind(&[(FROM, 2), (other, 3)].into());
        let mut takes = |group, number| arrivals.admit(origin(group, number, through(0)), 2);
        assert!(takes(gone, 1) && takes(FROM, first + 1) && takes(FROM, first + 2));
        assert!(!takes(FROM, 3) && !takes(FROM, first) && !takes(other, first + 4), "they are not numbered anew");
    }

    #[test]
    fn parked_dead_letters_do_not_block_later_ones() {
        let mut letters = DeadLetters::default();
        let indexes = |letters: &DeadLetters| letters.next().map(|it| it.message.index).collect::<Vec<_>>();
        for index in 1..=DEAD_LETTER_WINDOW + 2 {
            let message = MessageRecord { at: MessageRef { index, sub: 0 }, size: 100, ..MessageRecord::default() };
            letters.add(QueueId(1), DeadMessage { message, reason: DeathReason::Rejected }, 1_000);
        }
        assert!(letters.has_more() && letters.parked(0).next().is_none());
        assert!(letters.park_or_return(&[Span { first: 1, last: DEAD_LETTER_WINDOW }]));
        assert_eq!(indexes(&letters), [DEAD_LETTER_WINDOW + 1, DEAD_LETTER_WINDOW + 2]);
        assert_eq!((letters.has_more(), letters.gone_through()), (false, DEAD_LETTER_WINDOW));
        let mut letters = DeadLetters::from_bytes(&letters.to_bytes()).expect("as it was written");
        let second = letters.parked(0).nth(1).expect("many").number;
        assert_eq!(letters.parked(second).next().expect("the second").message.index, 2);
        letters.stored(&[Span { first: 0, last: DEAD_LETTER_WINDOW + 2 }]);
        assert_eq!((letters.gone_through(), letters.len()), (DEAD_LETTER_WINDOW + 2, DEAD_LETTER_WINDOW));
        assert!(letters.park_or_return(&[Span::one(second)]));
        assert!(!letters.park_or_return(&[Span::one(second)]), "it was said twice");
        let back = letters.next().next().expect("one is back");
        assert_eq!((back.number, back.message.index, letters.next().count()), (2, 2, 1));
        letters.forget(QueueId(1));
        assert_eq!((letters.len(), letters.gone_through()), (0, DEAD_LETTER_WINDOW + 2));
    }

    /// Regression: a parked dead letter returned to the line under a new number. A queue that had already stored the
    /// dead letter stored it a second time.
    #[test]
    fn a_dead_letter_parked_after_it_was_stored_is_not_stored_again() {
        let mut letters = DeadLetters::default();
        let add = |letters: &mut DeadLetters, index| {
            let message = MessageRecord { at: MessageRef { index, sub: 0 }, size: 100, ..MessageRecord::default() };
            letters.add(QueueId(1), DeadMessage { message, reason: DeathReason::Rejected }, 1_000);
        };
        (1..=6).for_each(|index| add(&mut letters, index));
        let mut arrivals = ReceivedDeadLetters::default();
        let mut take = |letters: &DeadLetters, number| {
            let is_new = arrivals.admit(origin(FROM, number, letters.stored_before()), 1);
            arrivals = ReceivedDeadLetters::from_bytes(&arrivals.to_bytes()).expect("as it was written");
            is_new
        };
        assert!(take(&letters, 2), "its leader dies before it hears of that");
        letters.park_or_return(&[Span::one(2), Span::one(4)]);
        for number in [1, 3, 5] {
            assert!(take(&letters, number));
            letters.stored(&[Span::one(number)]);
        }
        assert!(take(&letters, 6));
        assert_eq!([1, 3, 5].map(|number| take(&letters, number)), [false; 3], "a leader that was deposed sends them");
        letters.park_or_return(&[Span::one(PARKED + 2), Span::one(PARKED + 4)]);
        assert_eq!([2, 4].map(|number| take(&letters, number)), [false, true]);
        letters.stored(&[Span { first: 0, last: 6 }]);
        add(&mut letters, 7);
        assert!(take(&letters, 7));
        let source = &arrivals.sources[&FROM];
        assert_eq!((source.through, source.stored.len(), &source.here), (6, 0, &[7].into()));
    }

    proptest! {
        #[test]
        fn dead_letter_deduplication_matches_a_btreeset(steps in vec((1..60u64, 0..60u64, 0..8u64), 0..60)) {
            let (mut source, mut known) = (Source::default(), BTreeSet::new());
            for (number, first, more) in steps {
                prop_assert_eq!(source.takes(number), known.insert(number));
                source.record_stored(Span { first, last: first + more });
                known.extend(first..=first + more);
            }
        }
    }

    #[test]
    fn dead_letters_are_sent_in_a_limited_window() {
        let mut letters = DeadLetters::default();
        for index in 1..=DEAD_LETTER_WINDOW + 5 {
            let message = MessageRecord {
                at: MessageRef { index, sub: 9 },
                size: 100,
                returns: 2,
                redelivered: true,
                ..MessageRecord::default()
            };
            letters.add(
                QueueId(1 + index % 2),
                DeadMessage { message, reason: DeathReason::DeliveryLimit },
                1_000 + index,
            );
        }
        assert_eq!(letters.next().count() as u64, DEAD_LETTER_WINDOW);
        assert_eq!(letters.stored(&[Span { first: 2, last: 4 }]), [2, 3, 4]);
        assert_eq!(letters.stored(&[Span::one(3)]), [0_u64; 0], "it is stored before");
        assert_eq!((letters.gone_through(), letters.next().last().map(|it| it.number)), (0, Some(DEAD_LETTER_WINDOW)));
        letters.stored(&[Span { first: 0, last: 1 }]);
        assert_eq!(
            (letters.gone_through(), letters.next().last().map(|it| it.number)),
            (4, Some(DEAD_LETTER_WINDOW + 4))
        );
        let next = letters.next().next().expect("the fifth");
        assert_eq!(
            (next.number, next.message.index, next.reason, next.died_ms),
            (5, 5, DeathReason::DeliveryLimit, 1_005)
        );
        letters.forget(QueueId(1));
        assert_eq!((letters.of(QueueId(1)).count(), letters.of(QueueId(2)).count() > 0), (0, true));
        letters.forget(QueueId(2));
        assert_eq!(letters.gone_through(), DEAD_LETTER_WINDOW + 5, "numbers are never used again");
        letters.begin_incarnation(1);
        assert_eq!(letters.last(), DEAD_LETTER_WINDOW + 5, "it is in its first incarnation");
        letters.begin_incarnation(2);
        assert_eq!(letters.last(), NUMBERS_PER_INCARNATION, "whatever it gave in the first one");
    }
}
