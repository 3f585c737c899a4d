//! Drops duplicates among the messages that shovels and federation links forward from Holdfast queues, by comparing
//! their ids.
//!
//! See docs/internals/decisions.md, "No duplicates".
//!
//! A message that was sent once has no other copy under way, and its id is forgotten when its source has the
//! acknowledgement. Of any other message a copy may still come, so its id is kept for a day.

use super::effect::{QueueEffect, QueueReply};
use super::machine::QueueMachine;
use crate::codec::{Codec, DecodeError, Message, Reader, Writer, codec_struct};
use crate::ids::{MessageRef, QueueId};
use crate::planted_bug;
use std::collections::{BTreeMap, VecDeque};

/// How long an id is kept at least, unless its message is known to be acknowledged.
pub const IDS_KEPT_MS: u64 = 24 * HOUR_MS;
/// A queue with more ids forgets the oldest eighth of them.
pub const MAX_IDS: usize = 250_000;
/// A source takes as much memory as this many ids.
const IDS_PER_SOURCE: usize = 16;
const HOUR_MS: u64 = 3_600_000;

/// Says which message of which source a link forwards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Provenance {
    /// A digest of the user who publishes, of the link, and of the source's cluster, queue and incarnation.
    pub source: u128,
    /// The message in that source.
    pub message: u128,
    /// The consumer that got the message from the source. Runs have no order.
    pub run: u64,
    /// The number of the delivery in its run.
    pub number: u64,
    /// The source has durable acknowledgements of all the run's deliveries below this number.
    pub done_below: u64,
    /// Whether the message was delivered before, or published on another channel.
    pub is_repeated: bool,
}

/// The messages that a queue has had from one source.
#[derive(Clone, Debug, Default)]
struct Source {
    /// The run of the last message, and the group time at which that came.
    run: u64,
    used_ms: u64,
    /// The run's messages that were sent once and may not be acknowledged yet, by ascending number.
    open: VecDeque<(u64, u128)>,
    /// Messages of which a copy may still come, each with the group time from which its day counts.
    kept: BTreeMap<u128, u64>,
}

codec_struct! {
    Provenance { source, message, run, number, done_below, is_repeated }
}

impl Source {
    /// Learns what a message says about its run.
    fn hear(&mut self, from: &Provenance, now_ms: u64) {
        if from.run != self.run {
            // Nobody may ever say which of these were acknowledged.
            self.kept.extend(std::mem::take(&mut self.open).into_iter().map(|(_, message)| (message, self.used_ms)));
        }
        (self.run, self.used_ms) = (from.run, now_ms);
        let done = self.open.partition_point(|(number, _)| *number < from.done_below);
        self.open.drain(..done);
    }

    fn has_had(&self, from: &Provenance) -> bool {
        self.kept.contains_key(&from.message) || self.open.binary_search(&(from.number, from.message)).is_ok()
    }

    fn record(&mut self, from: &Provenance, now_ms: u64) {
        // The source is new if it had no ids.
        (self.run, self.used_ms) = (from.run, now_ms);
        let is_kept = from.is_repeated || self.kept.contains_key(&from.message);
        planted_bug!(OldRunAccepted => let is_kept = false);
        if is_kept {
            self.kept.insert(from.message, now_ms);
        } else if let Err(at) = self.open.binary_search(&(from.number, from.message)) {
            self.open.insert(at, (from.number, from.message));
            planted_bug!(OldRunAccepted => self.kept.remove(&from.message));
        }
    }

    /// The time of each id.
    fn times(&self) -> impl Iterator<Item = u64> {
        self.kept.values().copied().chain(std::iter::repeat_n(self.used_ms, self.open.len()))
    }

    fn len(&self) -> usize {
        self.open.len() + self.kept.len()
    }

    fn weight(&self) -> usize {
        if self.len() == 0 { 0 } else { self.len() + IDS_PER_SOURCE }
    }
}

/// What a queue remembers of forwarded messages.
#[derive(Clone, Debug, Default)]
pub(super) struct ForwardedIds {
    /// None of them is empty.
    sources: BTreeMap<u128, Source>,
    /// Group time at which old ids are forgotten next; 0 if there are no ids.
    sweep_ms: u64,
    /// Derived: the sum of the sources' weights.
    pub(super) weight: usize,
}

impl ForwardedIds {
    /// Changes a source, and keeps the limits.
    fn change<T>(&mut self, id: u128, now_ms: u64, change: impl FnOnce(&mut Source) -> T) -> T {
        let source = self.sources.entry(id).or_default();
        self.weight -= source.weight();
        let result = change(source);
        self.weight += source.weight();
        if source.len() == 0 {
            self.sources.remove(&id);
        } else if self.sweep_ms == 0 {
            self.sweep_ms = now_ms.saturating_add(IDS_KEPT_MS);
        }
        if self.weight > MAX_IDS {
            let mut times: Vec<u64> = self.sources.values().flat_map(Source::times).collect();
            let eighth = times.len() / 8;
            self.forget_up_to(*times.select_nth_unstable(eighth).1);
        }
        result
    }

    pub(super) fn forget_up_to(&mut self, up_to_ms: u64) {
        self.sources.retain(|_, source| {
            source.kept.retain(|_, at_ms| *at_ms > up_to_ms);
            if source.used_ms <= up_to_ms {
                source.open = VecDeque::new();
            }
            source.len() > 0
        });
        self.weight = self.sources.values().map(Source::weight).sum();
    }

    /// Forgets the ids that are a day old. This reads all ids, so it happens at most once an hour.
    pub(super) fn expire(&mut self, now_ms: u64) {
        if self.deadline_ms().is_some_and(|at_ms| at_ms <= now_ms) {
            self.forget_up_to(now_ms.saturating_sub(IDS_KEPT_MS));
            let oldest_ms = self.sources.values().flat_map(Source::times).min();
            let next_ms = |oldest_ms: u64| oldest_ms.saturating_add(IDS_KEPT_MS).max(now_ms.saturating_add(HOUR_MS));
            self.sweep_ms = oldest_ms.map_or(0, next_ms);
        }
    }

    pub(super) fn deadline_ms(&self) -> Option<u64> {
        (self.sweep_ms > 0).then_some(self.sweep_ms)
    }
}

impl Codec for Source {
    fn encode(&self, out: &mut Writer) {
        (self.run, self.used_ms).encode(out);
        Vec::from_iter(self.open.iter().copied()).encode(out);
        self.kept.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let (run, used_ms) = Codec::decode(input)?;
        Ok(Source { run, used_ms, open: Vec::decode(input)?.into(), kept: Codec::decode(input)? })
    }
}

impl Codec for ForwardedIds {
    fn encode(&self, out: &mut Writer) {
        self.sources.encode(out);
        self.sweep_ms.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let sources: BTreeMap<u128, Source> = Codec::decode(input)?;
        Ok(ForwardedIds {
            weight: sources.values().map(Source::weight).sum(),
            sources,
            sweep_ms: Codec::decode(input)?,
        })
    }
}

impl QueueMachine {
    /// Stores a forwarded message, unless the queue has had it. The id of a refused message is not remembered.
    pub(super) fn forward(
        &mut self,
        at: MessageRef,
        id: QueueId,
        from: &Provenance,
        is_request: bool,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        let now_ms = self.time_ms();
        let Some(queue) = self.touch(id) else { return QueueReply::NoSuchQueue };
        let has_had = queue.forwarded.change(from.source, now_ms, |source| {
            source.hear(from, now_ms);
            source.has_had(from)
        });
        if !has_had && is_request && queue.limits.refuses_publishes() {
            // The link keeps a refused message and sends it again, so it is no dead letter.
            if self.store_if_fits(at, id, message, effects).is_err() {
                return QueueReply::Full;
            }
        } else if !has_had {
            self.publish(at, id, message, effects);
        }
        if let Some(queue) = self.queues.get_mut(&id) {
            queue.forwarded.change(from.source, now_ms, |source| source.record(from, now_ms));
        }
        if has_had && from.is_repeated { QueueReply::HadIt } else { QueueReply::Taken }
    }

    /// How many ids of forwarded messages a queue remembers.
    pub fn forwarded_ids(&self, queue: QueueId) -> usize {
        self.queues.get(&queue).map_or(0, |queue| queue.forwarded.sources.values().map(Source::len).sum())
    }

    /// The queues that remember forwarded messages, or have a deadline for that.
    fn with_forwarded(&self) -> impl Iterator<Item = (&QueueId, &ForwardedIds)> {
        self.queues.iter().map(|(id, queue)| (id, &queue.forwarded)).filter(|(_, it)| it.deadline_ms().is_some())
    }

    pub(super) fn has_forwarded(&self) -> bool {
        self.with_forwarded().next().is_some()
    }

    pub(super) fn encode_forwarded(&self, out: &mut Writer) {
        out.varint(self.with_forwarded().count() as u64);
        for (id, forwarded) in self.with_forwarded() {
            id.encode(out);
            forwarded.encode(out);
        }
    }

    pub(super) fn decode_forwarded(&mut self, input: &mut Reader) -> Result<(), DecodeError> {
        for (id, forwarded) in BTreeMap::<QueueId, ForwardedIds>::decode(input)? {
            let queue = self.queues.get_mut(&id).ok_or(DecodeError::Invalid("ids belong to no queue"))?;
            queue.forwarded = forwarded;
            self.update_deadline(id);
        }
        Ok(())
    }
}
