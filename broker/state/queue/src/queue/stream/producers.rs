//! Idempotent Kafka producers. A client may retry a batch at another member, which the gateways' command numbers do not
//! cover. So the stream remembers each producer's last batches.

use super::batch::BatchHeader;
use super::recovery::JUMP;
use crate::codec::{Codec, DecodeError, Reader, Writer, codec_struct};
use crate::queue::QueueReply;
use std::collections::{BTreeMap, BTreeSet};

/// Clients have at most this many batches in flight.
const LAST_BATCHES: usize = 5;
const MOST_PRODUCERS: usize = 10_000;
const KEPT_MS: u64 = 24 * 3_600_000;

#[derive(Clone, Copy, Debug)]
struct Stored {
    sequence: i32,
    count: u32,
    offset: u64,
}

#[derive(Clone, Debug, Default)]
struct Producer {
    epoch: i16,
    used_ms: u64,
    last: Vec<Stored>,
}

codec_struct! {
    Stored { sequence, count, offset }
    Producer { epoch, used_ms, last }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Producers {
    by_id: BTreeMap<i64, Producer>,
    /// Derived: the time of last use and the id of each.
    by_age: BTreeSet<(u64, i64)>,
}

impl Producer {
    /// The reply to a batch that must not be stored.
    fn objection(&self, batch: &BatchHeader, offset: u64) -> Option<QueueReply> {
        if batch.epoch < self.epoch {
            return Some(QueueReply::StaleEpoch);
        }
        let last = if batch.epoch == self.epoch { &self.last[..] } else { &[] };
        if let Some(same) = last.iter().find(|it| it.sequence == batch.sequence && it.count == batch.offsets()) {
            return Some(QueueReply::Produced { offset: same.offset });
        }
        let next = last.last().map_or(0, |it| it.sequence.wrapping_add_unsigned(it.count) & i32::MAX);
        // A recovery may have lost the batches in between.
        let has_jumped = self.last.last().is_some_and(|it| offset.saturating_sub(it.offset) >= JUMP);
        (batch.sequence != next && !has_jumped).then_some(QueueReply::OutOfSequence)
    }
}

impl Producers {
    /// Records a batch that is about to get this offset. The error is the reply to a batch that must not be stored.
    pub(super) fn admit(&mut self, batch: &BatchHeader, offset: u64, now_ms: u64) -> Result<(), QueueReply> {
        #[cfg(feature = "mutants")]
        if crate::mutants::is_planted(crate::mutants::Mutant::ProducerForgotten) {
            return Ok(());
        }
        if batch.producer < 0 {
            return Ok(());
        }
        if let Some(reply) = self.by_id.get(&batch.producer).and_then(|known| known.objection(batch, offset)) {
            return Err(reply);
        }
        let producer = self.by_id.entry(batch.producer).or_default();
        self.by_age.remove(&(producer.used_ms, batch.producer));
        if producer.epoch != batch.epoch {
            producer.last.clear();
        } else if producer.last.len() == LAST_BATCHES {
            producer.last.remove(0);
        }
        producer.last.push(Stored { sequence: batch.sequence, count: batch.offsets(), offset });
        (producer.epoch, producer.used_ms) = (batch.epoch, now_ms);
        while let Some(&(used_ms, id)) = self.by_age.first()
            && (self.by_id.len() > MOST_PRODUCERS || now_ms.saturating_sub(used_ms) > KEPT_MS)
        {
            self.by_age.pop_first();
            self.by_id.remove(&id);
        }
        self.by_age.insert((now_ms, batch.producer));
        Ok(())
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }
}

impl Codec for Producers {
    fn encode(&self, out: &mut Writer) {
        self.by_id.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let by_id: BTreeMap<i64, Producer> = Codec::decode(input)?;
        Ok(Producers { by_age: by_id.iter().map(|(id, it)| (it.used_ms, *id)).collect(), by_id })
    }
}
