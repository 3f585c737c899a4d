//! Frees space before the disk alarm, on a volume that live data fill to a large part.
//!
//! The *headroom* is the free space above the alarm's limit. The journal is *under pressure* while it has more garbage
//! than headroom. It then empties segments in *passes*. Like a [gathering](crate::upkeep::gathering), a pass begins and
//! ends with a new segment. The caller's writes during a pass leave garbage in its output, so the fuller the volume, the
//! more bytes a pass moves for each of them.
//!
//! A pass never empties its own output, and the next one waits for further writes or an alarm. So an idle journal
//! comes to rest.

use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::types::GroupKey;
use crate::upkeep::accounting::Candidates;
use crate::upkeep::relocation::NEARLY_ALL_LIVE;
use crate::writing::writer::Journal;

/// Segments with a smaller live part, in thousandths, are worth emptying under any pressure.
const WORTHWHILE: u64 = 700;
/// The range of bytes that a pass moves for each byte that the caller writes.
const MIN_PACE: u64 = 4;
const MAX_PACE: u64 = 16;
/// Cold segments are emptied once the garbage is this many times the headroom.
const COLD_PRESSURE: u64 = 3;
/// A pass goes on without pressure until it has filled this many segments. Each pass leaves two short files.
const MIN_SEGMENTS: u32 = 4;

#[derive(Default)]
pub(crate) struct Pressure {
    pass: Option<Pass>,
    /// What the caller has written since the last pass began.
    written_since_pass: u64,
    /// What the caller has written since groups were asked to compact their logs.
    pub written_since_pinning: u64,
}

#[derive(Clone, Copy)]
struct Pass {
    /// The segment that was open when the pass began. Only older ones are emptied.
    began_in: u32,
    pace: u64,
}

impl Pressure {
    pub(crate) fn note_written(&mut self, bytes: u64) {
        self.written_since_pass += bytes;
        self.written_since_pinning += bytes;
    }

    pub(crate) fn is_in_pass(&self) -> bool {
        self.pass.is_some()
    }

    /// During a pass: how many bytes may be moved for each byte that the caller writes.
    pub(crate) fn pace(&self) -> Option<u64> {
        self.pass.map(|pass| pass.pace)
    }
}

impl<F: FileSystem> Journal<F> {
    /// Counts segments that are being freed as free.
    fn headroom_bytes(&self) -> u64 {
        self.keeper.space.headroom_bytes().saturating_add(self.accounting().segments().totals().awaited_bytes)
    }

    fn garbage_bytes(&self) -> u64 {
        self.usage().reclaimable_bytes.saturating_sub(self.accounting().segments().totals().awaited_bytes)
    }

    fn is_under_pressure(&self) -> bool {
        self.garbage_bytes() > self.headroom_bytes().max(2 * self.segment_bytes())
    }

    /// The live part below which segments are emptied. It rises as the headroom shrinks.
    fn live_part_limit(&self) -> u64 {
        let garbage = self.garbage_bytes().max(1);
        NEARLY_ALL_LIVE - (NEARLY_ALL_LIVE - WORTHWHILE) * self.headroom_bytes().min(garbage) / garbage
    }

    /// Cold segments wait, since a sparse one is usually the end of a topic, whose other messages are about to expire too.
    fn candidates(&self) -> Candidates {
        let with_cold = self.garbage_bytes() / COLD_PRESSURE >= self.headroom_bytes();
        Candidates { below_part: self.live_part_limit(), with_cold }
    }

    /// At this pace, the garbage in the output of passes takes at most a third of the space that live data leave.
    fn needed_pace(&self) -> u64 {
        let left = self.garbage_bytes().saturating_add(self.headroom_bytes());
        (3 * self.usage().live_bytes / left.max(1)).clamp(MIN_PACE, MAX_PACE)
    }

    /// Short passes mix bodies of different ages, which are then moved again. So work is saved up while there is headroom.
    fn is_worth_a_pass(&self) -> bool {
        let spare_bytes = self.headroom_bytes().saturating_sub(2 * self.segment_bytes());
        let enough_bytes = (u64::from(MIN_SEGMENTS) * self.segment_bytes()).min(spare_bytes / 2);
        self.accounting().segments().movable_bytes(self.candidates()) >= enough_bytes
    }

    /// Returns the next segment of a pass. Begins and ends passes.
    pub(crate) fn next_of_pass(&mut self) -> Option<u32> {
        let (pressure, active) = (&self.keeper.pressure, self.active_number());
        let goes_on = match pressure.pass {
            Some(pass) => self.is_under_pressure() || active - pass.began_in < MIN_SEGMENTS,
            None => {
                self.is_under_pressure()
                    && pressure.written_since_pass >= self.segment_bytes()
                    && self.is_worth_a_pass()
            }
        };
        let began_in = pressure.pass.map_or(active, |pass| pass.began_in);
        let next = if goes_on { self.best_to_empty(began_in) } else { None };
        let pass = next.map(|_| Pass { began_in, pace: self.needed_pace() });
        let keeper = &mut self.keeper;
        if pass.is_some() != keeper.pressure.is_in_pass() {
            keeper.gathering.interrupt();
            if pass.is_some() {
                keeper.pressure.written_since_pass = 0;
                keeper.relocation.forfeit_credit();
            }
        }
        keeper.pressure.pass = pass;
        next
    }

    /// Prefers the oldest worthwhile segment, so that bodies of one age stay together and expire together. During the
    /// alarm it takes the sparsest, which frees space soonest.
    ///
    /// Emptying a segment of a hold would use space and free none, and the alarm would end the backup.
    fn best_to_empty(&self, before: u32) -> Option<u32> {
        let segments = self.accounting().segments();
        let candidates = self.candidates();
        let worthwhile = Candidates { below_part: WORTHWHILE, ..candidates };
        let oldest = segments.oldest_movable(worthwhile, before).min().filter(|_| !self.keeper.space.is_low());
        let best = oldest.or_else(|| segments.oldest_movable(candidates, before).next())?;
        let frees_space = |number: &u32| self.open_segment(*number).is_some_and(|segment| !segment.file.is_linked());
        // A hold has all segments up to some number.
        Some(best).filter(frees_space).or_else(|| segments.newest_movable(worthwhile, before).filter(frees_space))
    }

    /// Publishers are blocked now, so relocation must not wait for their writes.
    pub(crate) fn alarm_began(&mut self) {
        self.keeper.pressure.written_since_pass = self.segment_bytes();
        self.keeper.relocation.grant(u64::MAX, None);
    }

    /// Whether a pass must wait until the caller has confirmed its moves. Until then, the bodies take space twice.
    pub(crate) fn pass_awaits_caller(&self) -> bool {
        let awaited_bytes = self.accounting().segments().totals().awaited_bytes;
        self.keeper.pressure.is_in_pass() && awaited_bytes > self.keeper.space.headroom_bytes()
    }

    /// The groups whose logs keep segments that a pass would empty, if it is time to ask them. Each request costs them a
    /// checkpoint, so a large headroom makes requests rare.
    pub(crate) fn pinning_under_pressure(&self) -> Option<Vec<GroupKey>> {
        let interval_bytes = self.segment_bytes().max(self.headroom_bytes() / 4);
        if self.keeper.pressure.written_since_pinning < interval_bytes || !self.is_under_pressure() {
            return None;
        }
        let newest = self.accounting().segments().newest_pinned(self.live_part_limit())?;
        Some(self.accounting().groups_pinning(newest))
    }
}
