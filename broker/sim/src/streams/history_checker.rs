//! Records and checks what stream clients have observed: the message at each offset, and the offsets that readers
//! skipped.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::queue::Fate;

use crate::Violation;
use crate::archive::MessageHistory;
use crate::ledger::MessageId;
use crate::run_plan::SECOND_US;
use crate::world::EPOCH_MS;

/// A stream of the runs. Its limits also make its chunks tiny.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stream {
    /// Never reaches its limit of bytes. It has the named consumers.
    Kept,
    Sized,
    Aged,
    /// Has no limits. Each message is a reader's result for a message of [`Stream::Kept`].
    Results,
}

pub const KEPT_BYTES: u64 = 480_000;
pub const SIZED_BYTES: u64 = 24_000;
pub const AGE_S: u64 = 4;
/// No message counts for more than this besides its body, and its header for filters. Both bounds are close, so that
/// retention shows if it is one chunk early.
const OVERHEAD_BYTES: u64 = 16;
const FILTER_BYTES: u64 = 36;
/// The members' agreed time is at most this far from the true time.
const TIME_ERROR_US: u64 = SECOND_US / 2;
/// A recovery leaves more offsets out than this, and retention fewer.
const MIN_JUMP: u64 = 1 << 31;

impl Stream {
    pub const ALL: [Self; 4] = [Self::Kept, Self::Sized, Self::Aged, Self::Results];

    #[must_use]
    pub fn name(self) -> &'static str {
        ["kept", "sized", "aged", "results"][self as usize]
    }

    #[must_use]
    pub fn keeps_all(self) -> bool {
        matches!(self, Self::Kept | Self::Results)
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Sent {
    pub stream: Stream,
    /// Tells apart the channels of one publisher. Only messages of one channel have an order.
    pub channel: u64,
    /// As all times of the book: by a right wall clock, in microseconds.
    pub at_us: u64,
    pub body_bytes: u64,
    pub filter: Option<&'static str>,
    /// For a result, the offset that its reader had got.
    pub result_of: Option<u64>,
}

impl Sent {
    fn max_bytes(&self) -> u64 {
        self.body_bytes + OVERHEAD_BYTES + self.filter.map_or(0, |_| FILTER_BYTES)
    }
}

/// What a reader is owed next.
#[derive(Clone, Copy, Debug)]
pub struct Cursor {
    pub stream: Stream,
    pub filter: Option<&'static str>,
    /// It must get no lower offset.
    pub next: u64,
    /// It is owed only messages that were sent from this time on. 0 once it has got one.
    pub since_us: u64,
}

/// A reader at `from` got the offset `to`.
#[derive(Clone, Copy, Debug)]
struct Skip {
    from: Cursor,
    to: u64,
    at_us: u64,
}

/// The message that each offset names.
pub type MessagesByOffset = BTreeMap<(Stream, u64), MessageId>;

/// What one cluster must have.
#[derive(Clone, Debug, Default)]
pub struct RequiredState {
    /// What its readers have got.
    pub seen: MessagesByOffset,
    pub confirmed: BTreeSet<MessageId>,
    /// The stored offset of the named consumers is at least this.
    pub stored: u64,
}

#[derive(Clone, Debug)]
pub struct StreamHistory {
    /// What a right wall clock shows at this cluster's virtual time 0.
    pub epoch_ms: u64,
    pub has_true_clocks: bool,
    /// Whether [`Stream::Kept`] is a partition of a super stream.
    pub is_partition: bool,
    /// The clients that the last reader waits for.
    pub busy: u32,
    pub required: RequiredState,
    /// These three also hold what earlier clusters have told, of which this one is a restore or a recovery.
    names: MessagesByOffset,
    sent: BTreeMap<MessageId, Sent>,
    acked: BTreeSet<u64>,
    kept_bytes: u64,
    channels: u64,
    skips: Vec<Skip>,
    /// For each turn of a named consumer, when its first and its last message arrived.
    epochs: BTreeMap<u64, (u64, u64)>,
}

impl Default for StreamHistory {
    fn default() -> Self {
        let (required, names, sent, acked, skips, epochs) = Default::default();
        let (epoch_ms, has_true_clocks) = (EPOCH_MS, true);
        Self {
            epoch_ms,
            has_true_clocks,
            is_partition: false,
            busy: 0,
            required,
            names,
            sent,
            acked,
            kept_bytes: 0,
            channels: 0,
            skips,
            epochs,
        }
    }
}

impl StreamHistory {
    /// The book of a cluster that begins with what is `owed`, and perhaps with more.
    #[must_use]
    pub fn successor(self, required: RequiredState, epoch_ms: u64) -> Self {
        Self { epoch_ms, has_true_clocks: true, busy: 0, required, skips: Vec::new(), epochs: BTreeMap::new(), ..self }
    }

    /// Takes out what the offsets of these streams have named.
    pub fn take_offsets(&mut self, streams: &[Stream]) -> MessagesByOffset {
        self.names.extract_if(.., |(stream, _), _| streams.contains(stream)).collect()
    }

    pub fn add_offsets(&mut self, names: MessagesByOffset) {
        self.names.extend(names);
    }

    #[must_use]
    pub fn wall_us(&self, now_us: u64) -> u64 {
        self.epoch_ms * 1000 + now_us
    }

    pub fn next_channel(&mut self) -> u64 {
        self.channels += 1;
        self.channels
    }

    /// Whether [`Stream::Kept`] is still far from its limit.
    #[must_use]
    pub fn kept_has_capacity(&self) -> bool {
        self.kept_bytes < KEPT_BYTES * 3 / 4
    }

    pub fn record_sent(&mut self, id: MessageId, sent: Sent) {
        self.kept_bytes += u64::from(sent.stream == Stream::Kept) * sent.max_bytes();
        self.sent.insert(id, sent);
    }

    #[must_use]
    pub fn sent(&self, id: MessageId) -> Option<&Sent> {
        self.sent.get(&id)
    }

    /// The offset after the highest one that any cluster has given to a reader.
    #[must_use]
    pub fn observed_end(&self, stream: Stream) -> u64 {
        end_in(&self.names, stream)
    }

    /// The offset that was told `back` places below `end`, or `end` itself.
    #[must_use]
    pub fn observed_below(&self, stream: Stream, end: u64, back: usize) -> u64 {
        self.names.range((stream, 0)..(stream, end)).rev().take(back).last().map_or(end, |((_, offset), _)| *offset)
    }

    /// Whether the reader must get a message without anything else happening.
    #[must_use]
    pub fn has_more_for(&self, cursor: &Cursor) -> bool {
        cursor.stream.keeps_all() && self.owed_to(cursor, u64::MAX).next().is_some()
    }

    /// The known messages below `end` that a reader must get, unless retention takes them.
    fn owed_to(&self, cursor: &Cursor, end: u64) -> impl DoubleEndedIterator<Item = (u64, &Sent)> {
        let Cursor { stream, filter, next, since_us } = *cursor;
        let between = self.required.seen.range((stream, next)..(stream, end));
        let sent = between.filter_map(|((_, offset), id)| Some((*offset, self.sent.get(id)?)));
        sent.filter(move |(_, sent)| sent.at_us >= since_us && (filter.is_none() || sent.filter == filter))
    }

    /// Notes that `offset` names this message.
    ///
    /// # Errors
    /// It has named another one.
    pub fn record_offset(&mut self, stream: Stream, offset: u64, id: MessageId) -> Result<(), Violation> {
        if self.sent.get(&id).is_none_or(|sent| sent.stream != stream) {
            return Err(Violation(format!("offset {offset} of {stream:?} names {id:?}, which was not sent there")));
        }
        self.required.seen.insert((stream, offset), id);
        match *self.names.entry((stream, offset)).or_insert(id) {
            first if first != id => {
                Err(Violation(format!("offset {offset} of {stream:?} names {first:?}, and now {id:?}")))
            }
            _ => Ok(()),
        }
    }

    /// Notes a delivery, and moves the reader's cursor.
    ///
    /// # Errors
    /// The reader must not get this message now. What it has skipped is judged later.
    pub fn delivered(&mut self, cursor: &mut Cursor, offset: u64, id: MessageId, now_us: u64) -> Result<(), Violation> {
        let Cursor { stream, filter, next, since_us } = *cursor;
        self.record_offset(stream, offset, id)?;
        if offset < next {
            return Err(Violation(format!("a reader of {stream:?} got offset {offset}, and is at {next}")));
        }
        if filter.is_some() && self.sent(id).is_some_and(|sent| sent.filter != filter) {
            return Err(Violation(format!("a reader of {stream:?} with the filter {filter:?} got {id:?}")));
        }
        if stream.keeps_all() && filter.is_none() && since_us == 0 && (1..MIN_JUMP).contains(&(offset - next)) {
            return Err(Violation(format!("a reader of {stream:?} got offset {offset} instead of {next}")));
        }
        if offset > next {
            self.skips.push(Skip { from: *cursor, to: offset, at_us: self.wall_us(now_us) });
        }
        (cursor.next, cursor.since_us) = (offset + 1, 0);
        Ok(())
    }

    /// Notes that a named consumer acknowledges an offset.
    pub fn record_acked(&mut self, offset: u64) {
        self.acked.insert(offset);
    }

    /// Notes a delivery in a turn of a named consumer.
    ///
    /// # Errors
    /// It is the turn's first one, and passes an offset that nobody has acknowledged.
    pub fn record_epoch_delivery(&mut self, number: u64, offset: u64, arrived_us: u64) -> Result<(), Violation> {
        if let Some((_, last_us)) = self.epochs.get_mut(&number) {
            *last_us = arrived_us;
            return Ok(());
        }
        self.epochs.insert(number, (arrived_us, arrived_us));
        let mut before = self.required.seen.range((Stream::Kept, 0)..(Stream::Kept, offset));
        match before.find(|((_, offset), _)| !self.acked.contains(offset)) {
            Some(((_, open), _)) => {
                Err(Violation(format!("a named consumer begins at {offset}, and {open} is not settled")))
            }
            None => Ok(()),
        }
    }

    /// Judges a cluster whose streams were read to their ends.
    ///
    /// # Errors
    /// The first broken promise.
    pub fn judge(&self) -> Result<(), Violation> {
        self.skips.iter().try_for_each(|skip| self.judge_skip(skip))?;
        let offsets = self.judge_order()?;
        self.required.confirmed.iter().try_for_each(|id| self.judge_confirmed(*id, &offsets))?;
        let mut epochs: Vec<(u64, u64)> = self.epochs.values().copied().collect();
        epochs.sort_unstable();
        match epochs.windows(2).find(|pair| pair[1].0 < pair[0].1) {
            Some(pair) => {
                Err(Violation(format!("two consumers of one name were active together, from and to: {pair:?} us")))
            }
            None => Ok(()),
        }
    }

    /// Only retention may keep a message from a reader, and never early.
    fn judge_skip(&self, Skip { from, to, at_us }: &Skip) -> Result<(), Violation> {
        let Some((offset, sent)) = self.owed_to(from, *to).next_back() else { return Ok(()) };
        let may_be_gone = match from.stream {
            Stream::Kept | Stream::Results => false,
            Stream::Aged => sent.at_us + AGE_S * SECOND_US <= at_us + TIME_ERROR_US,
            Stream::Sized => {
                let older = self.required.seen.range((from.stream, 0)..=(from.stream, offset));
                let older: BTreeSet<&MessageId> = older.map(|(_, id)| id).collect();
                let later = self.sent.iter().filter(|(id, _)| !older.contains(id)).map(|(_, sent)| sent);
                let later = later.filter(|sent| sent.stream == from.stream && sent.at_us <= *at_us);
                later.map(Sent::max_bytes).sum::<u64>() >= SIZED_BYTES
            }
        };
        match may_be_gone {
            true => Ok(()),
            false => Err(Violation(format!(
                "a reader at {from:?} got offset {to}, and not {offset}, which retention must not have taken {} ms after \
                 it was sent",
                at_us.saturating_sub(sent.at_us) / 1000
            ))),
        }
    }

    /// Each message is there once, in the order of its channel. Returns the offsets of the messages.
    fn judge_order(&self) -> Result<BTreeMap<MessageId, u64>, Violation> {
        let (mut offsets, mut latest) = (BTreeMap::new(), BTreeMap::new());
        for (&(stream, offset), &id) in &self.required.seen {
            if let Some(first) = offsets.insert(id, offset) {
                return Err(Violation(format!("{id:?} is in {stream:?} at the offsets {first} and {offset}")));
            }
            let channel = self.sent(id).map(|sent| sent.channel);
            if let Some(before) = latest.insert((stream, channel), id).filter(|before| *before > id) {
                return Err(Violation(format!("{id:?} is in {stream:?} at offset {offset}, after {before:?}")));
            }
        }
        Ok(offsets)
    }

    /// A confirmed message that no reader has got must lie in what retention has taken.
    fn judge_confirmed(&self, id: MessageId, offsets: &BTreeMap<MessageId, u64>) -> Result<(), Violation> {
        let Some(sent) = self.sent(id).filter(|_| !offsets.contains_key(&id)) else { return Ok(()) };
        let is_before = |other: &Sent| (other.stream, other.channel) == (sent.stream, sent.channel);
        let before = offsets.range(..id).rev().find(|(other, _)| self.sent(**other).is_some_and(is_before));
        let lowest = before.map_or(0, |(_, offset)| offset + 1);
        let is_by_retention = |from: &Cursor| from.stream == sent.stream && from.filter.is_none() && from.since_us == 0;
        match !sent.stream.keeps_all() && self.skips.iter().any(|skip| is_by_retention(&skip.from) && skip.to > lowest)
        {
            true => Ok(()),
            false => Err(Violation(format!("{id:?} was confirmed, and is not in {:?}", sent.stream))),
        }
    }
}

impl RequiredState {
    /// The offset after the highest one that a reader has got.
    #[must_use]
    pub fn end(&self, stream: Stream) -> u64 {
        end_in(&self.seen, stream)
    }
}

fn end_in(offsets: &MessagesByOffset, stream: Stream) -> u64 {
    offsets.range((stream, 0)..=(stream, u64::MAX)).next_back().map_or(0, |((_, offset), _)| offset + 1)
}

impl RequiredState {
    /// Checks that the archive tells of each message at the offset at which readers got it, also after retention.
    pub(super) fn check_history(&self, history: &MessageHistory) -> Result<(), Violation> {
        let (mut unlisted, mut is_whole) = (self.confirmed.clone(), true);
        for stream in Stream::ALL {
            let (listed, has_hole) =
                (history.by_offset(stream.name())?, history.has_hole(stream.name(), 0..=history.end_us));
            for ((_, offset), id) in self.seen.range((stream, 0)..=(stream, u64::MAX)) {
                let is_right = listed.get(offset).map_or(has_hole, |one| {
                    let may_be_gone = !stream.keeps_all() && (one.fate == Fate::Retention || has_hole);
                    one.id == Some(*id) && (one.fate == Fate::Waiting || may_be_gone)
                });
                if !is_right {
                    return Err(Violation(format!(
                        "history has {:?} for {id:?} at {offset} of {stream:?}",
                        listed.get(offset)
                    )));
                }
            }
            for id in listed.values().filter_map(|one| one.id) {
                unlisted.remove(&id);
            }
            is_whole &= !has_hole;
        }
        unlisted.first().filter(|_| is_whole).map_or(Ok(()), |id| Err(Violation(format!("history lacks {id:?}"))))
    }
}
