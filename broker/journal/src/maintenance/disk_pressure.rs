//! Speeds up garbage collection on a volume that is largely full of live data, to free space before the disk alarm.
//!
//! The *headroom* is the free space above the alarm's limit. The journal is *under pressure* while it has more garbage
//! than headroom. It then empties fuller segments, and faster. If the headroom still runs out, writes wait for relocation.

use crate::disk::filesystem::FileSystem;
use crate::maintenance::accounting::Candidates;
use crate::maintenance::gc_planning::NEARLY_ALL_LIVE;
use crate::types::RaftGroupKey;
use crate::writing::writer::Journal;

/// Segments with a smaller live part, in thousandths, are worth emptying under any pressure.
const WORTHWHILE: u64 = 700;
/// The range of bytes that are moved for each byte that the caller writes.
const MIN_PACE: u64 = 2;
const MAX_PACE: u64 = 16;
/// Cold segments are emptied once the garbage is this many times the headroom.
const COLD_PRESSURE: u64 = 3;
/// With less headroom than this many segments, writes wait for relocation.
const URGENT_SEGMENTS: u64 = 5;

#[derive(Default)]
pub(crate) struct Pressure {
    /// The caller has written since pressure last moved bodies to the open segment.
    pub has_new_writes: bool,
    /// What the caller has written since groups were asked to compact their logs.
    pub written_since_pinning: u64,
}

impl Pressure {
    pub(crate) fn record_written(&mut self, bytes: u64) {
        self.has_new_writes |= bytes > 0;
        self.written_since_pinning += bytes;
    }
}

impl<F: FileSystem> Journal<F> {
    /// Counts segments that are being freed as free.
    fn headroom_bytes(&self) -> u64 {
        self.scheduler.space.headroom_bytes().saturating_add(self.accounting().segments().totals().awaited_bytes)
    }

    fn garbage_bytes(&self) -> u64 {
        self.usage().reclaimable_bytes.saturating_sub(self.accounting().segments().totals().awaited_bytes)
    }

    /// The garbage that pressure can free without any group's help.
    pub(crate) fn collectable_bytes(&self) -> u64 {
        let segments = self.accounting().segments();
        segments.garbage_in(Candidates::below(NEARLY_ALL_LIVE)) + segments.totals().awaited_bytes
    }

    pub(crate) fn is_under_pressure(&self) -> bool {
        self.garbage_bytes() > self.headroom_bytes().max(self.segment_bytes())
    }

    pub(crate) fn is_space_urgent(&self) -> bool {
        self.scheduler.space.headroom_bytes() < URGENT_SEGMENTS * self.segment_bytes() && self.is_under_pressure()
    }

    /// The live part below which segments are emptied. It rises as the headroom shrinks.
    fn live_part_limit(&self) -> u64 {
        let garbage = self.garbage_bytes().max(1);
        NEARLY_ALL_LIVE - (NEARLY_ALL_LIVE - WORTHWHILE) * self.headroom_bytes().min(garbage) / garbage
    }

    /// Cold segments wait, since a sparse one is usually the end of a topic, whose other messages are about to expire too.
    pub(crate) fn candidates_under_pressure(&self) -> Candidates {
        let with_cold = self.garbage_bytes() / COLD_PRESSURE >= self.headroom_bytes();
        Candidates { below_part: self.live_part_limit(), with_cold }
    }

    /// Under pressure: how many bytes may be moved for each byte that the caller writes.
    ///
    /// A pass then frees twice what the caller writes. Without a pass, the caller's writes leave garbage among the moved
    /// bodies, so they should be a small share.
    pub(crate) fn pace(&self) -> Option<u64> {
        let source = self.scheduler.relocation.source().filter(|_| self.is_under_pressure())?;
        let live = self.accounting().usage(source).live_part().min(NEARLY_ALL_LIVE);
        let needed = if self.scheduler.pass.is_some() { (2 * live).div_ceil(1000 - live) } else { MAX_PACE };
        Some(needed.clamp(MIN_PACE, MAX_PACE))
    }

    /// Work is saved up for a whole cold segment while there is headroom.
    pub(crate) fn is_relief_due(&self) -> bool {
        let movable_bytes = || self.accounting().segments().movable_bytes(self.candidates_under_pressure());
        let is_tight = || self.is_space_urgent() || self.candidates_under_pressure().with_cold;
        self.is_under_pressure() && (is_tight() || movable_bytes() >= self.segment_bytes())
    }

    /// Prefers the oldest worthwhile segment, so that bodies of one age stay together and expire together. During the
    /// alarm it takes the sparsest, which frees space soonest.
    ///
    /// Emptying a segment of a hold would use space and free none, and the alarm would end the backup.
    pub(crate) fn best_under_pressure(&self) -> Option<u32> {
        let (segments, before) = (self.accounting().segments(), self.active_number());
        let candidates = self.candidates_under_pressure();
        let worthwhile = Candidates { below_part: WORTHWHILE, ..candidates };
        let oldest = segments.oldest_movable(worthwhile, before).min().filter(|_| !self.scheduler.space.is_low());
        let best = oldest.or_else(|| segments.oldest_movable(candidates, before).next())?;
        let frees_space = |number: &u32| !self.is_held(*number);
        // A hold has all segments up to some number.
        Some(best).filter(frees_space).or_else(|| segments.newest_movable(worthwhile, before).filter(frees_space))
    }

    /// Publishers are blocked now, so relocation must not wait for their writes.
    pub(crate) fn alarm_began(&mut self) {
        self.scheduler.relocation.grant(u64::MAX, None);
    }

    /// The groups whose logs keep segments that a pass would empty, if it is time to ask them. Each request costs them a
    /// checkpoint, so a large headroom makes requests rare.
    pub(crate) fn pinning_under_pressure(&self) -> Option<Vec<RaftGroupKey>> {
        let interval_bytes = self.segment_bytes().max(self.headroom_bytes() / 4);
        if self.scheduler.pressure.written_since_pinning < interval_bytes || !self.is_under_pressure() {
            return None;
        }
        let newest = self.accounting().segments().newest_pinned(self.live_part_limit())?;
        Some(self.accounting().groups_pinning(newest))
    }
}
