//! Holds the messages of a queue that await delivery, ordered by priority and then by time of publishing.
//!
//! In a queue with `x-delayed-retry-min`, a requeued message is delayed for a while before it can be delivered again.

use super::assignment::ChangeLog;
use super::browsing::Bookmark;
use super::message_groups::{GroupedMessages, Taker};
use super::message_record::MessageRecord;
use super::repacking::ToScan;
use super::replicated_clock::TimeJump;
use crate::codec::{Codec, DecodeError, Reader, Writer};
use crate::ids::MessageRef;
use crate::packed_map::{Packed, PackedMap, Record, difference, follow, put_varint};
use crate::{invariant, planted_bug};
use std::collections::BTreeMap;
use std::ops::Range;

/// An index entry for a message that expires: the time at which it does (it is then *due*), and its place.
#[derive(Clone, Copy, Debug, Default)]
struct ExpiryEntry {
    due_ms: u64,
    at: MessageRef,
    priority: u8,
}

impl ExpiryEntry {
    fn of(message: &MessageRecord) -> ExpiryEntry {
        ExpiryEntry { due_ms: message.due_ms, at: message.at, priority: message.priority }
    }
}

impl Record for ExpiryEntry {
    type Key = (u64, MessageRef);

    fn key(&self) -> (u64, MessageRef) {
        (self.due_ms, self.at)
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        put_varint(difference(before.due_ms, self.due_ms), out);
        put_varint(difference(before.at.index, self.at.index), out);
        put_varint(difference(u64::from(before.at.sub), u64::from(self.at.sub)), out);
        put_varint(u64::from(self.priority), out);
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        let due_ms = follow(before.due_ms, input.varint()?);
        let index = follow(before.at.index, input.varint()?);
        let at = MessageRef { index, sub: input.follow32(before.at.sub)? };
        Some(ExpiryEntry { due_ms, at, priority: u8::try_from(input.varint()?).ok()? })
    }
}

/// A returned message that is delayed until [`MessageRecord::ready_ms`].
#[derive(Clone, Copy, Debug, Default)]
struct DelayedRetry(MessageRecord);

impl Record for DelayedRetry {
    type Key = (u64, MessageRef);

    fn key(&self) -> (u64, MessageRef) {
        (self.0.ready_ms, self.0.at)
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        self.0.pack(&before.0, out);
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        MessageRecord::unpack(&before.0, input).map(DelayedRetry)
    }
}

/// The ready messages of a queue. Each priority has a line of its own.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadyMessages {
    /// Messages of priority 0. In a queue without priorities, these are all messages.
    line: PackedMap<MessageRecord>,
    /// The lines of higher priorities. Empty lines are removed.
    higher: BTreeMap<u8, PackedMap<MessageRecord>>,
    /// The messages that have a group, in a queue with message groups. They count as being of priority 0.
    pub(super) grouped: Option<Box<GroupedMessages>>,
    /// Index of the expiring messages of all lines, ordered by the time at which they are due.
    due: PackedMap<ExpiryEntry>,
    /// Delayed messages, ordered by the time at which they return to their line.
    delayed: PackedMap<DelayedRetry>,
    /// Only while the queue needs assignments.
    pub(super) changes: Option<Box<ChangeLog>>,
    /// Size of all messages, in bytes.
    bytes: u64,
    /// Size of the messages in the lines, as `x-max-length-bytes` counts it.
    counted_bytes: u64,
    /// Size of the bodies of all messages.
    body_bytes: u64,
}

/// Merges two lines in the order of publishing.
fn merged(
    one: impl Iterator<Item = MessageRecord>,
    other: impl Iterator<Item = MessageRecord>,
) -> impl Iterator<Item = MessageRecord> {
    let (mut one, mut other) = (one.peekable(), other.peekable());
    std::iter::from_fn(move || {
        one.next_if(|first| other.peek().is_none_or(|second| first.at < second.at)).or_else(|| other.next())
    })
}

impl ReadyMessages {
    /// Adds a new message, or returns one to its place.
    pub(super) fn put_back(&mut self, message: MessageRecord) {
        planted_bug!(ReturnNeverExpires if message.redelivered => let message = MessageRecord { due_ms: 0, ..message });
        planted_bug!(PriorityLost if message.redelivered => let message = MessageRecord { priority: 0, ..message });
        self.bytes += u64::from(message.size);
        self.body_bytes += message.body_bytes();
        if let Some(grouped) = self.grouped.as_mut().filter(|_| message.message_group.is_some()) {
            grouped.insert(message);
        } else if message.ready_ms > 0 {
            return self.delayed.insert(DelayedRetry(message));
        } else {
            if let Some(log) = self.changes.as_mut().filter(|_| message.redelivered) {
                log.add(&message);
            }
            let line = match message.priority {
                0 => &mut self.line,
                priority => self.higher.entry(priority).or_default(),
            };
            let before = line.len();
            line.insert(message);
            invariant!(line.len() == before + 1, "a message that enters a line is not there yet");
        }
        if message.due_ms > 0 {
            self.due.insert(ExpiryEntry::of(&message));
        }
        self.counted_bytes += message.counted_bytes();
    }

    /// Adds the messages of groups to a line that has none.
    pub(super) fn attach(&mut self, grouped: Option<Box<GroupedMessages>>) {
        let Some(grouped) = grouped else { return };
        let mut due: Vec<ExpiryEntry> = self.due.iter().collect();
        for message in grouped.messages().iter() {
            self.bytes += u64::from(message.size);
            self.counted_bytes += message.counted_bytes();
            self.body_bytes += message.body_bytes();
            due.extend((message.due_ms > 0).then(|| ExpiryEntry::of(&message)));
        }
        due.sort_unstable_by_key(ExpiryEntry::key);
        self.due = PackedMap::from_iter(due).for_scattered_changes();
        self.grouped = Some(grouped);
    }

    /// Gives each message the times that `change` returns, or drops it.
    pub(super) fn rebuild(&mut self, change: impl Fn(MessageRecord) -> Option<MessageRecord>) {
        let (mut grouped, changes) = (self.grouped.take(), self.changes.take());
        std::mem::take(self).iter().filter_map(&change).for_each(|message| self.put_back(message));
        self.changes = changes;
        if let Some(grouped) = &mut grouped {
            for old in grouped.messages().clone().iter() {
                match change(old) {
                    Some(new) if new == old => {}
                    Some(new) => grouped.replace(&old, new),
                    None => drop(grouped.remove(&old.at, None)),
                }
            }
        }
        self.attach(grouped);
    }

    pub(super) fn purge(&mut self) {
        let ReadyMessages { mut grouped, changes, .. } = std::mem::take(self);
        self.changes = changes;
        grouped.iter_mut().for_each(|grouped| grouped.purge());
        self.attach(grouped);
    }

    /// Lets the group of a delivered message go on. Call it after a message that returns was put back.
    pub(super) fn settled(&mut self, message: &MessageRecord, taker: Taker) {
        if let (Some(number), Some(grouped)) = (message.message_group, &mut self.grouped) {
            grouped.settled(number, taker);
        }
    }

    /// Takes a message for a job, wherever it waits. Its group is held back until [`ReadyMessages::settled`].
    pub(super) fn take_out(&mut self, at: MessageRef, priority: u8, ready_ms: u64) -> Option<MessageRecord> {
        self.remove_grouped(&at, Some(Taker::Mover)).or_else(|| self.remove(priority, &at)).or_else(|| {
            let DelayedRetry(message) = self.delayed.remove(&(ready_ms, at))?;
            self.bytes -= u64::from(message.size);
            self.body_bytes -= message.body_bytes();
            Some(message)
        })
    }

    /// The same for a message that a job gets from a consumer.
    pub(super) fn hold_back_group_of(&mut self, message: &MessageRecord) {
        if let (Some(number), Some(grouped)) = (message.message_group, &mut self.grouped) {
            grouped.hold_back(number);
        }
    }

    /// Returns a message that a job has taken to its place.
    pub(super) fn give_back(&mut self, message: MessageRecord) {
        self.put_back(message);
        self.settled(&message, Taker::Mover);
        // The cursors of selectors may have passed it, and `put_back` logs only redeliveries.
        if let Some(log) = self.changes.as_mut().filter(|_| !message.redelivered && message.ready_ms == 0) {
            log.add(&message);
        }
    }

    fn grouped_messages(&self) -> Option<&PackedMap<MessageRecord>> {
        self.grouped.as_deref().map(GroupedMessages::messages)
    }

    /// Moves messages whose delay has ended by `now_ms` back to their lines, at most `max` of them. Returns how many
    /// were moved.
    pub(super) fn wake(&mut self, now_ms: u64, max: usize) -> usize {
        let mut woken = self.grouped.as_mut().map_or(0, |grouped| grouped.wake(now_ms, max));
        while woken < max
            && let Some(next) = self.delayed.first().filter(|next| next.0.ready_ms <= now_ms)
        {
            self.delayed.remove(&next.key());
            self.bytes -= u64::from(next.0.size);
            self.body_bytes -= next.0.body_bytes();
            self.put_back(MessageRecord { ready_ms: 0, ..next.0 });
            woken += 1;
        }
        woken
    }

    /// Turns due times that count from 0 into times that count from `now_ms`.
    pub(super) fn start_timers(&mut self, now_ms: u64) {
        if self.due.is_empty() {
            return;
        }
        self.rebuild(|message| {
            let due_ms: u64 = if message.due_ms > 0 { message.due_ms.saturating_add(now_ms) } else { 0 };
            Some(MessageRecord { due_ms, ..message })
        });
    }

    /// Gives the delayed messages, and the expiring ones that arrived without cluster time, their times after the jump.
    pub(super) fn postpone(&mut self, jump: TimeJump) {
        if let Some(grouped) = &mut self.grouped {
            let expiring = grouped.messages().from(jump.first).filter(|it| it.due_ms > 0 && it.ready_ms == 0);
            for old in Vec::from_iter(expiring.chain(grouped.retried())) {
                let new = jump.applied_to(old);
                grouped.replace(&old, new);
                if self.due.remove(&ExpiryEntry::of(&old).key()).is_some() {
                    self.due.insert(ExpiryEntry::of(&new));
                }
            }
        }
        let lines = std::iter::once(&self.line).chain(self.higher.values());
        let expiring: Vec<MessageRecord> =
            lines.flat_map(|line| line.from(jump.first)).filter(|it| it.due_ms > 0).collect();
        for message in &expiring {
            self.remove(message.priority, &message.at);
        }
        let delayed = std::mem::take(&mut self.delayed);
        self.bytes -= delayed.iter().map(|delayed| u64::from(delayed.0.size)).sum::<u64>();
        self.body_bytes -= delayed.iter().map(|delayed| delayed.0.body_bytes()).sum::<u64>();
        for message in expiring.into_iter().chain(delayed.iter().map(|delayed| delayed.0)) {
            self.put_back(jump.applied_to(message));
        }
    }

    /// Group time (see `QueueMachine::time_ms`) at which the first delayed message returns to its place.
    pub(super) fn first_ready_ms(&self) -> Option<u64> {
        let of_groups = self.grouped.as_ref().and_then(|grouped| grouped.first_retry_ms());
        self.delayed.first().map(|next| next.0.ready_ms).into_iter().chain(of_groups).min()
    }

    /// Takes the next message without a group: the oldest one of the highest priority.
    pub(super) fn pop(&mut self) -> Option<MessageRecord> {
        let message = match self.higher.last_key_value() {
            Some((priority, _)) => self.pop_of(*priority)?,
            None => self.pop_of(0)?,
        };
        self.taken(&message);
        Some(message)
    }

    /// Takes the first message of [`ReadyMessages::in_order`], even if its group is held back.
    pub(super) fn pop_first(&mut self, taker: Option<Taker>) -> Option<MessageRecord> {
        match self.oldest_if_grouped().filter(|_| self.higher.is_empty()) {
            Some(at) => self.remove_grouped(&at, taker),
            None => self.pop(),
        }
    }

    /// The oldest message of priority 0, if it has a group.
    fn oldest_if_grouped(&self) -> Option<MessageRef> {
        let at = self.grouped_messages()?.first()?.at;
        self.line.first().is_none_or(|other| at < other.at).then_some(at)
    }

    pub(super) fn remove_grouped(&mut self, at: &MessageRef, taker: Option<Taker>) -> Option<MessageRecord> {
        let message = self.grouped.as_mut()?.remove(at, taker)?;
        self.taken(&message);
        Some(message)
    }

    /// Takes the next message that is not overdue. Overdue messages before it stay in their lines.
    pub(super) fn pop_current(&mut self, now_ms: u64) -> Option<MessageRecord> {
        if !self.has_overdue(now_ms) {
            return self.pop();
        }
        let lines = self.higher.values().rev().chain([&self.line]);
        let next = lines.flat_map(PackedMap::iter).find(|message| !message.is_overdue(now_ms))?;
        self.remove(next.priority, &next.at)
    }

    /// Takes the message that a full queue drops first: the oldest one of the lowest priority.
    pub(super) fn pop_lowest_priority(&mut self) -> Option<MessageRecord> {
        if let Some(at) = self.oldest_if_grouped() {
            return self.remove_grouped(&at, None);
        }
        let priority = if self.line.is_empty() { *self.higher.first_key_value()?.0 } else { 0 };
        let message = self.pop_of(priority)?;
        self.taken(&message);
        Some(message)
    }

    /// Takes the message that is due first, if that is at `up_to_ms` or earlier.
    pub(super) fn pop_due(&mut self, up_to_ms: u64) -> Option<MessageRecord> {
        let due = self.due.first().filter(|due| due.due_ms <= up_to_ms)?;
        let message = self.remove_grouped(&due.at, None).or_else(|| self.remove(due.priority, &due.at));
        invariant!(message.is_some(), "each message in the index of due times is ready");
        message
    }

    /// Group time at which the first message is due.
    pub(super) fn first_due_ms(&self) -> Option<u64> {
        self.due.first().map(|due| due.due_ms)
    }

    /// Whether there are messages that must not be delivered any more.
    pub(super) fn has_overdue(&self, now_ms: u64) -> bool {
        !self.due.is_empty() && self.first_due_ms().is_some_and(|due_ms| due_ms < now_ms)
    }

    /// The messages in the order in which they are delivered, the delayed ones last, without the first `skip` ones.
    pub(super) fn in_order(&self, mut skip: usize) -> impl Iterator<Item = MessageRecord> {
        let delayed = self.delayed.skipping(skip.saturating_sub(self.undelayed_count()));
        let lowest = self.lowest_skipping(skip.saturating_sub(self.higher.values().map(PackedMap::len).sum()));
        let lines = self.higher.values().rev().flat_map(move |line| {
            let skipped_here = skip.min(line.len());
            skip -= skipped_here;
            line.skipping(skipped_here)
        });
        lines.chain(lowest).chain(delayed.map(|delayed| delayed.0))
    }

    /// The messages of priority 0. Whole blocks can be skipped unless two lines must be merged.
    fn lowest_skipping(&self, skip: usize) -> impl Iterator<Item = MessageRecord> {
        let grouped = self.grouped_messages().filter(|grouped| !grouped.is_empty());
        let in_each = if grouped.is_none() || self.line.is_empty() { skip } else { 0 };
        let grouped = grouped.into_iter().flat_map(move |grouped| grouped.skipping(in_each));
        merged(self.line.skipping(in_each), grouped).skip(skip - in_each)
    }

    /// The messages of the lines in the same order, from a place on.
    pub(super) fn in_order_from(&self, from: Bookmark) -> impl Iterator<Item = MessageRecord> {
        let start = move |priority: u8| if priority == from.priority { from.at } else { MessageRef::default() };
        let higher = self.higher.range(..=from.priority).rev().flat_map(move |(it, line)| line.from(start(*it)));
        let grouped = self.grouped_messages().into_iter().flat_map(move |grouped| grouped.from(start(0)));
        higher.chain(merged(self.line.from(start(0)), grouped))
    }

    /// The index of the log entry that holds the oldest message which can be delivered.
    pub(super) fn oldest_index(&self) -> Option<u64> {
        std::iter::once(&self.line)
            .chain(self.higher.values())
            .chain(self.grouped_messages())
            .filter_map(|line| line.first())
            .map(|it| it.at.index)
            .min()
    }

    fn pop_of(&mut self, priority: u8) -> Option<MessageRecord> {
        if priority == 0 {
            let message = self.line.pop_first()?;
            planted_bug!(ReturnOvertaken => return super::planted_bugs::overtake(&mut self.line, message));
            return Some(message);
        }
        let line = self.higher.get_mut(&priority)?;
        let message = line.pop_first();
        invariant!(message.is_some(), "the line of a priority is removed with its last message");
        if line.is_empty() {
            self.higher.remove(&priority);
        }
        message
    }

    pub(super) fn contains(&self, at: &MessageRef) -> bool {
        self.higher.values().chain([&self.line]).chain(self.grouped_messages()).any(|line| line.get(at).is_some())
            || self.delayed.iter().any(|delayed| delayed.0.at == *at)
    }

    /// A message without a group that is not delayed.
    pub(super) fn get(&self, Bookmark { priority, at }: Bookmark) -> Option<MessageRecord> {
        self.higher.get(&priority).unwrap_or(&self.line).get(&at)
    }

    /// The lines of the messages without a group, the highest priority first.
    pub(super) fn lines_by_priority(&self) -> impl Iterator<Item = (u8, &PackedMap<MessageRecord>)> {
        self.higher.iter().rev().map(|(priority, line)| (*priority, line)).chain([(0, &self.line)])
    }

    /// The size of a message without a priority.
    pub(super) fn size_at(&self, at: &MessageRef) -> Option<u32> {
        self.line.get(at).map(|held| held.size)
    }

    pub(super) fn remove(&mut self, priority: u8, at: &MessageRef) -> Option<MessageRecord> {
        let message = match self.higher.get_mut(&priority) {
            Some(line) => {
                let message = line.remove(at);
                if line.is_empty() {
                    self.higher.remove(&priority);
                }
                message?
            }
            None => self.line.remove(at)?,
        };
        self.taken(&message);
        Some(message)
    }

    fn taken(&mut self, message: &MessageRecord) {
        if message.due_ms > 0 {
            let indexed = self.due.remove(&ExpiryEntry::of(message).key());
            invariant!(indexed.is_some(), "each ready message that expires is in the index of due times");
        }
        self.bytes -= u64::from(message.size);
        self.counted_bytes -= message.counted_bytes();
        self.body_bytes -= message.body_bytes();
        invariant!(
            !self.is_empty() || self.counted_bytes == 0 || self.undelayed_count() > 0,
            "empty lines count no bytes towards the length limit"
        );
    }

    /// The memory of the index, without that of message groups.
    pub(super) fn memory_bytes(&self) -> usize {
        let lines = self.higher.values().chain([&self.line]).map(PackedMap::memory_bytes);
        let changes = self.changes.as_ref().map_or(0, |log| log.memory_bytes());
        lines.sum::<usize>() + changes + self.due.memory_bytes() + self.delayed.memory_bytes()
    }

    /// Number of messages, delayed ones included.
    pub(super) fn len(&self) -> usize {
        self.undelayed_count() + self.delayed.len()
    }

    /// Number of messages that can be delivered, or that wait in their groups.
    pub(super) fn undelayed_count(&self) -> usize {
        self.line.len() + self.higher.values().chain(self.grouped_messages()).map(PackedMap::len).sum::<usize>()
    }

    /// Whether a consumer with capacity would get a message.
    pub(super) fn has_next(&self) -> bool {
        !self.is_empty() || self.grouped.as_ref().is_some_and(|grouped| grouped.has_next())
    }

    /// Whether there is nothing to deliver, apart from the messages of groups.
    pub(super) fn is_empty(&self) -> bool {
        self.line.is_empty() && self.higher.is_empty()
    }

    /// Total size of the contents, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Size of the messages in the lines, as `x-max-length-bytes` counts it.
    pub(super) fn counted_bytes(&self) -> u64 {
        self.counted_bytes
    }

    pub(super) fn body_bytes(&self) -> u64 {
        self.body_bytes
    }

    /// All messages: those of priority 0 first, each priority in order, and then the delayed ones.
    pub(super) fn iter(&self) -> impl Iterator<Item = MessageRecord> {
        self.lines().chain(self.delayed.iter().map(|delayed| delayed.0))
    }

    /// Copies that have at least the messages from `first` to `last`.
    pub(super) fn to_scan(&self, first: MessageRef, last: MessageRef) -> impl Iterator<Item = ToScan> {
        let lines = self.higher.values().chain([&self.line]).chain(self.grouped_messages());
        let delayed: ToScan = Box::new(self.delayed.copy_of(..).map(|delayed| delayed.0));
        lines.map(move |line| Box::new(line.copy_of(first..=last)) as ToScan).chain([delayed])
    }

    /// Each copy is in the order of publishing.
    pub(super) fn copies_of_lines(&self, range: Range<MessageRef>) -> impl Iterator<Item = ToScan> {
        let lines = self.higher.values().chain([&self.line]).chain(self.grouped_messages());
        lines.map(move |line| Box::new(line.copy_of(range.clone())) as ToScan)
    }

    /// The messages without a group that wait for a retry.
    pub(super) fn delayed(&self) -> impl Iterator<Item = MessageRecord> {
        self.delayed.iter().map(|delayed| delayed.0)
    }

    fn lines(&self) -> impl Iterator<Item = MessageRecord> {
        std::iter::once(&self.line).chain(self.grouped_messages()).chain(self.higher.values()).flat_map(PackedMap::iter)
    }

    /// For each message, the index of the log entry that holds its content, in the order of [`ReadyMessages::iter`].
    pub(super) fn indexes(&self) -> impl Iterator<Item = u64> {
        self.iter().map(|message| message.at.index)
    }

    /// Whether the index of due messages and the sums agree with the messages, for simulators and tests.
    pub(super) fn is_consistent(&self) -> bool {
        let due = self.lines().filter(|message| message.due_ms > 0);
        let known = |message: MessageRecord| self.due.get(&ExpiryEntry::of(&message).key()).is_some();
        let lines = self.higher.iter().all(|(priority, line)| {
            !line.is_empty() && *priority > 0 && line.iter().all(|message| message.priority == *priority)
        });
        let counted = self.lines().map(|message| message.counted_bytes()).sum::<u64>();
        let mut all_known = true;
        let count = due.inspect(|message| all_known &= known(*message)).count();
        let bodies = self.iter().map(|message| message.body_bytes()).sum::<u64>() == self.body_bytes;
        lines && bodies && all_known && count == self.due.len() && counted == self.counted_bytes
    }
}

/// All messages are encoded as one line in the order of publishing. Each contains its priority and times, from which
/// `decode` derives its place. Those with a group are encoded with their groups.
impl Codec for ReadyMessages {
    fn encode(&self, out: &mut Writer) {
        if self.higher.is_empty() && self.delayed.is_empty() {
            return self.line.encode(out);
        }
        let mut all: Vec<MessageRecord> = self.iter().filter(|message| message.message_group.is_none()).collect();
        all.sort_unstable_by_key(|message| message.at);
        let mut merged = PackedMap::default();
        all.into_iter().for_each(|message| merged.insert(message));
        merged.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let line: PackedMap<MessageRecord> = Codec::decode(input)?;
        let (mut bytes, mut counted_bytes, mut body_bytes, mut has_lines) = (0, 0, 0, false);
        let mut due: Vec<ExpiryEntry> = Vec::new();
        for message in line.iter() {
            bytes += u64::from(message.size);
            counted_bytes += message.counted_bytes();
            body_bytes += message.body_bytes();
            has_lines |= message.priority > 0 || message.ready_ms > 0;
            due.extend((message.due_ms > 0).then(|| ExpiryEntry::of(&message)));
        }
        if has_lines {
            let mut ready = ReadyMessages::default();
            line.iter().for_each(|message| ready.put_back(message));
            return Ok(ready);
        }
        due.sort_unstable_by_key(ExpiryEntry::key);
        let mut ready = ReadyMessages { line, bytes, counted_bytes, body_bytes, ..ReadyMessages::default() };
        due.into_iter().for_each(|due| ready.due.insert(due));
        Ok(ready)
    }
}
