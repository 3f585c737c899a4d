//! Sizes the rounds of a job, so that other queues hardly notice it.
//!
//! A confirm that arrives during a round waits for it, at the disk and on each member's core thread. So a round should
//! add about as much time as a write takes anyway. That is little on a local disk, and more on a network volume.

use holdfast_machines::time::Duration;

const MAX_ROUND_BYTES: usize = 1 << 20;
/// About what a usual cloud disk writes in a microsecond.
const BYTES_PER_US: usize = 96;
/// A message costs at least as much as this many bytes.
const MIN_MESSAGE_BYTES: usize = 256;
/// A round is larger than the last by at most this part (1/8), so that one slow write changes little.
const MAX_GROWTH: usize = 8;

/// An amount of messages. Their bytes are counted by [`super::turn::size_of`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Amount {
    pub(super) messages: usize,
    pub(super) bytes: usize,
}

impl Amount {
    pub(super) const MAX_ROUND: Self = Self::of_round(MAX_ROUND_BYTES);

    const fn of_round(bytes: usize) -> Self {
        Self { messages: bytes.div_ceil(MIN_MESSAGE_BYTES), bytes }
    }
}

#[derive(Default)]
pub(super) struct RoundSize {
    bytes: usize,
}

impl RoundSize {
    /// A round ends with the message that reaches one of these limits.
    pub(super) fn limit(&self, min_bytes: usize) -> Amount {
        Amount::of_round(self.bytes.max(min_bytes))
    }

    /// Called after each round.
    pub(super) fn adapt(&mut self, write_time: Duration, min_bytes: usize) {
        let (last, wanted) = (self.limit(min_bytes).bytes, write_time.as_micros() as usize * BYTES_PER_US);
        self.bytes = wanted.min(last + last / MAX_GROWTH).min(MAX_ROUND_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_grow_slowly_with_the_time_of_a_write_and_shrink_at_once() {
        let (mut size, min_bytes) = (RoundSize::default(), 80_000);
        for (write_us, rounds, expected_bytes) in
            [(300, 50, 80_000), (100_000, 1, 90_000), (3_000, 50, 288_000), (50_000, 50, 1 << 20), (1_000, 1, 96_000)]
        {
            (0..rounds).for_each(|_| size.adapt(Duration::from_micros(write_us), min_bytes));
            assert_eq!(size.limit(min_bytes).bytes, expected_bytes, "{write_us} µs");
        }
    }
}
