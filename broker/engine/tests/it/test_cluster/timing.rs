//! Disks and links that take time, for tests of rates and latencies in simulated time. CPU is free.

use std::collections::VecDeque;

use holdfast_engine::Input;
use holdfast_journal::{Batch, Op};
use holdfast_machines::time::{Duration, Instant};

use super::MemoryDisk;

pub const STEP: Duration = Duration::from_micros(100);
const SYNC_US: u64 = 200;
const BLOCK_BYTES: u64 = 4096;
/// About what a record takes besides its payload.
const RECORD_BYTES: u64 = 80;

/// As in the journal, what arrives during a write is the next write.
#[derive(Default)]
pub struct TimedDisk {
    pub megabytes_per_second: u64,
    pub written_bytes: u64,
    pub syncs: u64,
    waiting: Vec<Batch>,
    writing: Option<(Instant, Vec<Batch>)>,
}

pub struct Timing {
    pub disks: [TimedDisk; 3],
    round_trip: Duration,
    /// Each with its time of arrival and its receiver.
    frames: VecDeque<(Instant, usize, Input)>,
}

impl Timing {
    pub fn new(round_trip: Duration, megabytes_per_second: u64) -> Self {
        let disks = std::array::from_fn(|_| TimedDisk { megabytes_per_second, ..TimedDisk::default() });
        Self { disks, round_trip, frames: VecDeque::new() }
    }

    pub(super) fn write(&mut self, member: usize, batch: Batch) {
        self.disks[member].waiting.push(batch);
    }

    pub(super) fn send(&mut self, to: usize, frame: Input, now: Instant) {
        self.frames.push_back((now + self.round_trip / 2, to, frame));
    }

    /// Advances the clock, and returns what arrives at each member.
    pub(super) fn step(&mut self, now: &mut Instant, contents: &[MemoryDisk]) -> Vec<(usize, Input)> {
        self.disks.iter_mut().for_each(|disk| disk.begin_write(*now));
        *now = *now + STEP;
        let mut arrived = Vec::new();
        for (member, disk) in self.disks.iter_mut().enumerate() {
            for batch in disk.writing.take_if(|(end, _)| *end <= *now).into_iter().flat_map(|(_, batches)| batches) {
                arrived.extend(contents[member].write(batch).map(|input| (member, input)));
            }
        }
        while let Some((_, to, frame)) = self.frames.pop_front_if(|(at, ..)| *at <= *now) {
            arrived.push((to, frame));
        }
        arrived
    }
}

impl TimedDisk {
    fn begin_write(&mut self, now: Instant) {
        if self.writing.is_some() || self.waiting.is_empty() {
            return;
        }
        let size = |op: &Op| RECORD_BYTES + if let Op::Entry { payload, .. } = op { payload.len() as u64 } else { 0 };
        let bytes =
            self.waiting.iter().flat_map(|batch| &batch.ops).map(size).sum::<u64>().next_multiple_of(BLOCK_BYTES);
        self.written_bytes += bytes;
        self.syncs += 1;
        let end = now + Duration::from_micros(SYNC_US + bytes / self.megabytes_per_second);
        self.writing = Some((end, std::mem::take(&mut self.waiting)));
    }
}
