//! Log compaction. A pass first maps the keys of the new chunks to their last offsets. It then rewrites the stream from
//! its oldest chunk on, one command at a time.
//!
//! A tombstone goes only `delete.retention.ms` after a *completed* pass covered it. All earlier values of its key are
//! gone by then, so none can return.

mod survivors;

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_queue::codec::Message;
use holdfast_queue::ids::QueueId;
use holdfast_queue::meta::TopicSettings;
#[cfg(feature = "mutants")]
use holdfast_queue::mutants::{Mutant, is_planted};
use holdfast_queue::queue::{ClosedChunk, Pack, Payload, QueueCommand, Stream, StreamMessage, stored_size};
use siphasher::sip128::SipHasher13;

use crate::records::amqp::AsRecord;
use crate::records::{MOST_BATCH_BYTES, Unpacked};
use crate::topics::settings::value_of;
use survivors::Survivors;

/// About 32 MiB. A pass that has mapped more keys ends at that chunk.
const MOST_KEYS: usize = 800_000;
const RUN_BYTES: usize = 1 << 20;
/// A chunk spans at most this part of the age limit, since retention drops whole chunks.
const CHUNKS_PER_LIMIT: u64 = 16;

/// Consecutive chunks, and what survives of them.
#[derive(Debug, Default)]
struct Run {
    chunks: Vec<ClosedChunk>,
    messages: Vec<StreamMessage>,
    bytes: usize,
    has_changed: bool,
}

#[derive(Debug)]
pub struct Pass {
    queue: QueueId,
    topic: String,
    /// Has another key in each pass.
    hasher: SipHasher13,
    last_offsets: BTreeMap<u128, u64>,
    is_mapping: bool,
    /// The next offset to read, and the one at which the pass ends.
    next: u64,
    end: u64,
    /// Tombstones below this offset go.
    horizon: u64,
    first_tombstone: Option<u64>,
    most_run_ms: u64,
    run: Run,
    ready: Option<Proposal>,
}

#[derive(Debug)]
pub struct Proposal {
    pub command: QueueCommand,
    /// The chunk that the stream has once it has applied the command.
    pub result: ClosedChunk,
}

pub enum Step {
    /// Pass the chunk's payloads to [`Pass::take`], on another thread.
    Read(ClosedChunk),
    /// Go on only once the command is applied.
    Propose(Proposal),
    End(QueueCommand),
}

/// Whether the open chunk must be closed, so that its records are compacted in time.
pub fn must_close(stream: &Stream, settings: &TopicSettings, now_ms: u64) -> bool {
    let most_ms = value_of::<u64>(settings, "segment.ms").min(value_of(settings, "max.compaction.lag.ms"));
    stream.open_since_ms().is_some_and(|since_ms| now_ms.saturating_sub(since_ms) >= most_ms)
}

fn unpack(message: &Message) -> Result<Unpacked, String> {
    Unpacked::of(&message.body).map_err(|error| format!("a batch cannot be decompressed: {error}"))
}

impl Pass {
    /// Begins a pass if one is due. `salt` must be random.
    pub fn begin(
        queue: QueueId,
        topic: &str,
        stream: &Stream,
        settings: &TopicSettings,
        now_ms: u64,
        salt: u128,
    ) -> Option<Pass> {
        let before = |name: &str| now_ms.saturating_sub(value_of(settings, name));
        let (clean_end, newest_ms) = (stream.cleaned().end_at(u64::MAX), before("min.compaction.lag.ms"));
        let dirty = || stream.closed_chunks(clean_end).take_while(|chunk| chunk.last_ms <= newest_ms);
        let horizon = stream.cleaned().end_at(before("delete.retention.ms"));
        let is_worth_it = |oldest: Payload| {
            let bytes = |chunk: ClosedChunk| f64::from(chunk.bytes);
            let clean: f64 = stream.closed_chunks(0).take_while(|chunk| chunk.end <= clean_end).map(bytes).sum();
            let dirty: f64 = dirty().map(bytes).sum();
            oldest.arrived_ms < before("max.compaction.lag.ms")
                || dirty >= value_of::<f64>(settings, "min.cleanable.dirty.ratio") * (clean + dirty)
        };
        let is_due = stream.cleaned().first_tombstone.is_some_and(|offset| offset < horizon)
            || dirty().flat_map(|chunk| stream.payloads_in(chunk)).next().is_some_and(is_worth_it);
        is_due.then(|| Pass {
            queue,
            topic: topic.to_owned(),
            hasher: SipHasher13::new_with_key(&salt.to_le_bytes()),
            last_offsets: BTreeMap::new(),
            is_mapping: true,
            next: clean_end,
            end: dirty().last().map_or(clean_end, |chunk| chunk.end),
            horizon,
            first_tombstone: None,
            most_run_ms: stream.rules().max_age_ms.map_or(u64::MAX, |age_ms| age_ms / CHUNKS_PER_LIMIT),
            run: Run::default(),
            ready: None,
        })
    }

    pub fn step(&mut self, stream: &Stream) -> Step {
        if let Some(proposal) = self.ready.take() {
            return Step::Propose(proposal);
        }
        if let Some(chunk) = stream.closed_chunks(self.next).next().filter(|chunk| chunk.first < self.end) {
            return Step::Read(chunk);
        }
        if std::mem::take(&mut self.is_mapping) {
            self.next = 0;
            return self.step(stream);
        }
        let Pass { queue, end, first_tombstone, .. } = *self;
        self.end_run().map_or(Step::End(QueueCommand::EndPass { queue, end, first_tombstone }), Step::Propose)
    }

    /// Takes the chunk of [`Step::Read`]: each of its payloads, with the bytes of its entry.
    ///
    /// # Errors
    /// Says why the pass cannot go on.
    pub fn take(&mut self, chunk: ClosedChunk, payloads: &[(Payload, Bytes)]) -> Result<(), String> {
        let mut messages = Vec::new();
        for (payload, entry) in payloads {
            messages.extend(payload.messages(entry).map_err(|error| error.to_string())?);
        }
        let covered = messages.iter().try_fold(chunk.first, |at, one| (one.offset == at).then(|| one.end()));
        if covered != Some(chunk.end) {
            return Err(format!("the messages from offset {} on are incomplete", chunk.first));
        }
        self.next = chunk.end;
        if !self.is_mapping {
            return self.rewrite(chunk, messages);
        }
        messages.iter().try_for_each(|message| self.map(message))?;
        if self.last_offsets.len() >= MOST_KEYS {
            self.end = chunk.end;
        }
        Ok(())
    }

    fn map(&mut self, StreamMessage { offset, message, .. }: &StreamMessage) -> Result<(), String> {
        let mut note = |key: Option<&[u8]>, offset: u64| {
            self.last_offsets.extend(key.map(|key| (self.hasher.hash(key).as_u128(), offset)));
        };
        match message.batch() {
            Some(_) => unpack(message)?.records().for_each(|it| note(it.key, offset + u64::from(it.offset_delta))),
            None => note(AsRecord::of(message, &self.topic).key.as_deref(), *offset),
        }
        Ok(())
    }

    fn survives(&mut self, key: Option<&[u8]>, is_tombstone: bool, offset: u64) -> bool {
        let Some(key) = key else { return true };
        #[cfg(feature = "mutants")]
        if is_planted(Mutant::SurvivorLost) && offset.is_multiple_of(7) {
            return false;
        } else if is_planted(Mutant::TombstoneIgnored) {
            return !is_tombstone;
        }
        let is_replaced = self.last_offsets.get(&self.hasher.hash(key).as_u128()).is_some_and(|last| *last > offset);
        if is_replaced || (is_tombstone && offset < self.horizon) {
            return false;
        }
        self.first_tombstone = self.first_tombstone.or(is_tombstone.then_some(offset));
        true
    }

    fn rewrite(&mut self, chunk: ClosedChunk, messages: Vec<StreamMessage>) -> Result<(), String> {
        let (mut survivors, mut has_changed) = (Survivors::from(chunk.first), false);
        for one in messages {
            if one.message.batch().is_some() {
                let batch = unpack(&one.message)?;
                let offset = |delta: u32| one.offset + u64::from(delta);
                let kept = batch.records().map(|it| self.survives(it.key, it.value.is_none(), offset(it.offset_delta)));
                let kept: Vec<bool> = kept.collect();
                has_changed |= kept.contains(&false);
                survivors.add_batch(one, &batch, &kept);
            } else {
                let AsRecord { key, value, .. } = AsRecord::of(&one.message, &self.topic);
                let survives = self.survives(key.as_deref(), value.is_none(), one.offset);
                has_changed |= !survives;
                survivors.add_message(one, survives);
            }
            if survivors.bytes() > chunk.bytes as usize + 2 * MOST_BATCH_BYTES {
                return Err(format!("the records from offset {} on grow when they are compressed again", chunk.first));
            }
        }
        let messages = survivors.finish(chunk.end);
        let bytes = messages.iter().map(|one| stored_size(&one.message) as usize).sum();
        let next = Run { chunks: vec![chunk], messages, bytes, has_changed };
        if !self.run.takes(&next, chunk, self.most_run_ms) {
            self.ready = self.end_run();
        }
        self.run.extend(next);
        Ok(())
    }

    fn end_run(&mut self) -> Option<Proposal> {
        let Run { chunks, messages, has_changed, .. } = std::mem::take(&mut self.run);
        let last = *chunks.last().filter(|_| has_changed || chunks.len() > 1)?;
        let (checksum, pack) = (chunks.iter().fold(0, |sum, chunk| chunk.added_to(sum)), Box::new(Pack::of(&messages)));
        let (bytes, crc) = (pack.contents.len() as u32, Some(crc32c::crc32c(&pack.contents)));
        let result = ClosedChunk { first: pack.first, bytes, crc, ..last };
        Some(Proposal { command: QueueCommand::Compact { queue: self.queue, checksum, pack }, result })
    }
}

impl Proposal {
    /// The time of a chunk may have changed meanwhile.
    pub fn is_applied(result: ClosedChunk, stream: &Stream) -> bool {
        stream
            .closed_chunks(result.first)
            .next()
            .is_some_and(|it| ClosedChunk { last_ms: result.last_ms, ..it } == result)
    }
}

impl Run {
    /// A large chunk that has not changed is not worth writing again.
    fn stays(&self) -> bool {
        !self.has_changed && self.bytes > RUN_BYTES / 2
    }

    fn takes(&self, next: &Run, chunk: ClosedChunk, most_ms: u64) -> bool {
        let Some((oldest, last)) = self.messages.first().zip(self.chunks.last()) else { return true };
        last.end == chunk.first
            && chunk.end - oldest.offset <= i32::MAX as u64
            && chunk.last_ms.saturating_sub(oldest.arrived_ms) <= most_ms
            && self.bytes + next.bytes <= RUN_BYTES
            && !(self.stays() || next.stays())
    }

    fn extend(&mut self, next: Run) {
        self.chunks.extend(next.chunks);
        self.messages.extend(next.messages);
        self.bytes += next.bytes;
        self.has_changed |= next.has_changed;
    }
}
