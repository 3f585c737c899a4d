//! Decodes the Kafka record batches in a stream into single messages, for consumers that use other protocols.
//!
//! A batch may have a million records, so it stays unpacked while readers are in it, and each step converts only what
//! it delivers.

use std::collections::VecDeque;

use bytes::Bytes;
use holdfast_kafka::records::Unpacked;
use holdfast_kafka::records::amqp_conversion::{Audience, message_of};
use holdfast_machines::time::{Duration, Instant};

use crate::peer_protocol::stream_reads::Record;

/// The batch that was used last is kept even if it is larger.
const MAX_BYTES: usize = 32 << 20;
const MAX_BATCHES: usize = 64;
const KEPT_FOR: Duration = Duration::from_secs(1);
const RECORDS_PER_MARK: usize = 64;

/// The records up to an offset within the batch end at a position in its bytes.
struct Mark {
    offset_delta: u32,
    position: usize,
}

struct Batch {
    /// Its address identifies it, since compaction may put another batch at the same offset.
    packed: Bytes,
    unpacked: Unpacked,
    marks: Vec<Mark>,
    used: Instant,
}

/// The one that was used last comes first.
#[derive(Default)]
pub(super) struct UnpackedBatches(VecDeque<Batch>);

impl Batch {
    fn of(packed: &Bytes, now: Instant) -> Option<Batch> {
        let unpacked = Unpacked::of(packed).ok()?;
        let (mut records, mut marks) = (unpacked.records(), Vec::new());
        while let Some(record) = records.nth(RECORDS_PER_MARK - 1) {
            marks.push(Mark { offset_delta: record.offset_delta, position: records.position });
        }
        Some(Batch { packed: packed.clone(), unpacked, marks, used: now })
    }
}

impl UnpackedBatches {
    /// The records of a batch from an offset on. Each batch was unpacked once before it was stored, so this does not fail.
    pub(super) fn records<'a>(
        &'a mut self,
        of: &Record,
        from: u64,
        audience: Audience,
        work: &mut usize,
        now: Instant,
    ) -> Option<impl Iterator<Item = Record> + use<'a>> {
        let Record { offset: base, arrived_ms, message } = of;
        let known = self.0.iter().position(|batch| std::ptr::eq(&*batch.packed, &*message.body));
        let batch = match known.and_then(|at| self.0.remove(at)) {
            Some(batch) => batch,
            None => Batch::of(&message.body, now).inspect(|batch| *work += batch.unpacked.bytes.len() >> 10)?,
        };
        let mut bytes = batch.unpacked.bytes.len();
        self.0.truncate(MAX_BATCHES - 1);
        self.0.retain(|other| {
            bytes += other.unpacked.bytes.len();
            bytes <= MAX_BYTES
        });
        self.0.push_front(Batch { used: now, ..batch });
        let (Batch { unpacked, marks, .. }, base, arrived_ms) = (self.0.front()?, *base, *arrived_ms);
        let offset = move |delta: u32| base + u64::from(delta);
        let mut records = unpacked.records();
        let passed = &marks[..marks.partition_point(|mark| offset(mark.offset_delta) < from)];
        records.position = passed.last().map_or(0, |mark| mark.position);
        let wanted = records.skip_while(move |record| offset(record.offset_delta) < from);
        Some(wanted.map(move |it| Record {
            offset: offset(it.offset_delta),
            arrived_ms,
            message: message_of(&it, unpacked, audience),
        }))
    }

    pub(super) fn tick(&mut self, now: Instant) {
        self.0.retain(|batch| now.since(batch.used) < KEPT_FOR);
    }
}
