//! The state that a stream keeps for one idempotent Kafka producer.

use super::offset_jump_after_recovery::JUMP;
use super::record_batch::BatchHeader;
use crate::codec::codec_struct;
use crate::packed_map::{Packed, difference, follow, put_varint};
use crate::queue::QueueReply;

/// Clients have at most this many batches in flight.
const LAST_BATCHES: usize = 5;
/// In a packed epoch: the number of a transaction follows.
const HAS_ENDED: u64 = 1 << 16;

/// When a producer was used: the group's time in microseconds, but after all earlier uses in its stream. So uses keep
/// their order while the group's time stands still.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct UseTime {
    micros: u64,
}

impl UseTime {
    pub fn at_ms(time_ms: u64) -> UseTime {
        UseTime { micros: time_ms.saturating_mul(1000) }
    }

    pub(super) fn ms(self) -> u64 {
        self.micros / 1000
    }

    pub(super) fn next(self) -> UseTime {
        UseTime { micros: self.micros.saturating_add(1) }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stored {
    sequence: i32,
    count: u32,
    offset: u64,
}

codec_struct! {
    UseTime { micros }
    Stored { sequence, count, offset }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LastUse {
    /// The number of the user's account in the stream.
    pub account: u32,
    pub at: UseTime,
}

impl LastUse {
    /// Reads the start of a packed [`Producer`].
    pub(super) fn unpack(input: &mut Packed<'_>) -> Option<LastUse> {
        Some(LastUse { account: input.varint32()?, at: UseTime { micros: input.varint()? } })
    }
}

/// Where a batch would be stored.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchPlace {
    pub offset: u64,
    /// See [`super::Stream::rewound_to`].
    pub rewound_to: Option<u64>,
}

impl BatchPlace {
    /// Whether the stream was recovered since it stored a batch at `earlier`.
    fn follows_recovery(self, earlier: u64) -> bool {
        self.rewound_to.is_some_and(|end| earlier < end) || self.offset.saturating_sub(earlier) >= JUMP
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Producer {
    pub used: LastUse,
    pub epoch: i16,
    /// The number of its last transaction that has got a marker here, or 0.
    pub ended: u64,
    pub last: Vec<Stored>,
}

impl Producer {
    /// The reply to a batch that must not be stored.
    pub(super) fn rejection(&self, batch: &BatchHeader, place: BatchPlace) -> Option<QueueReply> {
        if batch.epoch < self.epoch {
            return Some(QueueReply::StaleEpoch);
        }
        let last = if batch.epoch == self.epoch { &self.last[..] } else { &[] };
        if let Some(same) = last.iter().find(|it| it.sequence == batch.sequence && it.count == batch.offsets()) {
            return Some(QueueReply::Produced { offset: same.offset });
        }
        let next = last.last().map_or(0, |it| it.sequence.wrapping_add_unsigned(it.count) & i32::MAX);
        // A recovery may have lost the batches in between.
        let may_skip = self.last.last().is_some_and(|it| place.follows_recovery(it.offset));
        (batch.sequence != next && !may_skip).then_some(QueueReply::OutOfSequence)
    }

    pub(super) fn add(&mut self, batch: &BatchHeader, offset: u64) {
        if std::mem::replace(&mut self.epoch, batch.epoch) != batch.epoch {
            self.last.clear();
        } else if self.last.len() == LAST_BATCHES {
            self.last.remove(0);
        }
        self.last.push(Stored { sequence: batch.sequence, count: batch.offsets(), offset });
    }

    /// That of its last record, or -1.
    pub(super) fn last_sequence(&self) -> i32 {
        self.last.last().map_or(-1, |it| it.sequence.wrapping_add_unsigned(it.count).wrapping_sub(1) & i32::MAX)
    }

    pub(super) fn pack(&self) -> Vec<u8> {
        let (mut out, mut before) = (Vec::with_capacity(64), Stored::default());
        let mut put = |numbers: &[u64]| numbers.iter().for_each(|number| put_varint(*number, &mut out));
        put(&[self.used.account.into(), self.used.at.micros]);
        let epoch = u64::from(self.epoch.cast_unsigned());
        match self.ended {
            0 => put(&[epoch]),
            ended => put(&[epoch | HAS_ENDED, ended]),
        }
        for stored in &self.last {
            let step = stored.sequence.wrapping_sub(before.sequence).cast_unsigned();
            put(&[step.into(), stored.count.into(), difference(before.offset, stored.offset)]);
            before = *stored;
        }
        out
    }

    pub(super) fn unpack(bytes: &[u8]) -> Option<Producer> {
        let input = &mut Packed::of(bytes);
        let (used, epoch) = (LastUse::unpack(input)?, input.varint()?);
        let ended = if epoch & HAS_ENDED == 0 { 0 } else { input.varint()? };
        let mut last: Vec<Stored> = Vec::with_capacity(LAST_BATCHES);
        while let Some(step) = input.varint32() {
            let before = last.last().copied().unwrap_or_default();
            let sequence = before.sequence.wrapping_add_unsigned(step);
            last.push(Stored { sequence, count: input.varint32()?, offset: follow(before.offset, input.varint()?) });
        }
        Some(Producer { used, epoch: epoch as i16, ended, last })
    }
}
