//! Computes one cluster-wide time from the members' wall clocks.
//!
//! See docs/internals/decisions.md, "Group time".
//!
//! Once a member has the agreed time, it counts on by its monotonic clock. The wall clocks only correct it, and only
//! while those of more than half of all members agree: slowly if it is near them, and by a jump if it stays far away.
//! A member that starts takes the time from one that has it, so the time outlives restarts while any member runs.

use std::collections::BTreeMap;

use holdfast_machines::ids::MemberId;
use holdfast_machines::time::{Duration, Instant};

/// A clock is right if it is at most this far from the time.
pub(super) const CLOCK_TOLERANCE_MS: u64 = 2_000;
/// Two right clocks differ by at most this.
const SPAN_MS: i64 = 2 * CLOCK_TOLERANCE_MS as i64;
/// A reading counts for this long after it was asked for.
const FRESH_FOR: Duration = Duration::from_secs(2);
/// The agreed time jumps only to a time that the clocks have shown for this long. It is more than [`FRESH_FOR`]: a
/// clock that has just become wrong and the old reading of one that was just corrected are no majority.
const STEADY_FOR: Duration = Duration::from_secs(3);
/// The agreed time approaches the clocks by one millisecond in this time, which is the fastest rate of NTP.
const STEP_EVERY: Duration = Duration::from_secs(2);

/// A clock that runs as fast as this member's monotonic one: what it showed at `Instant(0)`, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Clock(i64);

impl Clock {
    pub(crate) fn showing(time_ms: u64, at: Instant) -> Clock {
        // The limit keeps the sums and differences of any readings from overflowing.
        Clock(time_ms.min(1 << 60) as i64 - (at.0 / 1000) as i64)
    }

    pub(crate) fn time_ms(self, now: Instant) -> u64 {
        (now.0 / 1000).saturating_add_signed(self.0)
    }
}

/// A clock that is only known to lie between two others.
#[derive(Clone, Copy, Debug)]
struct Range {
    low: Clock,
    high: Clock,
}

impl Range {
    fn exactly(clock: Clock) -> Range {
        Range { low: clock, high: clock }
    }

    /// A clock that showed `time_ms` at some moment between `asked` and `now`. Both sides round to milliseconds.
    fn between(time_ms: u64, asked: Instant, now: Instant) -> Range {
        Range { low: Clock(Clock::showing(time_ms, now).0 - 1), high: Clock(Clock::showing(time_ms, asked).0 + 1) }
    }

    /// How far this is ahead of `other` at least, in milliseconds. Negative if it is behind.
    fn ahead_of(self, other: Range) -> i64 {
        (self.low.0 - other.high.0).max(0) + (self.high.0 - other.low.0).min(0)
    }

    fn is_near(self, other: Range) -> bool {
        self.ahead_of(other).abs() <= SPAN_MS
    }

    /// The member's own clock if it fits, because that is known exactly. Otherwise the upper end, which later readings
    /// lower.
    fn pick(self, own: Clock) -> Clock {
        if (self.low..=self.high).contains(&own) { own } else { self.high }
    }
}

/// What another member has answered. It was asked, because the age of a message that comes unasked is unknown.
#[derive(Clone, Copy, Debug)]
struct Reading {
    asked: Instant,
    wall: Range,
    agreed: Option<Range>,
}

#[derive(Debug, Default)]
pub(crate) struct Clocks {
    readings: BTreeMap<MemberId, Reading>,
    agreed: Option<Clock>,
    /// The median of the wall clocks at the last comparison, if a majority agreed.
    median: Option<Range>,
    /// The earliest wall clock at the last comparison.
    earliest: Option<Clock>,
    /// A median that is far from the agreed time, and since when the clocks have shown it.
    far: Option<(Range, Instant)>,
    next_step: Instant,
}

impl Clocks {
    /// The agreed time, in milliseconds since 1970. Once it is known, it stays known.
    pub(crate) fn agreed_ms(&self, now: Instant) -> Option<u64> {
        self.agreed.map(|clock| clock.time_ms(now))
    }

    /// The time of the earliest wall clock, which is not ahead if any clock is right. `None` until the clocks were
    /// compared.
    pub(crate) fn earliest_ms(&self, now: Instant) -> Option<u64> {
        self.earliest.map(|clock| clock.time_ms(now))
    }

    pub(crate) fn were_compared(&self) -> bool {
        self.earliest.is_some()
    }

    pub(super) fn has_answered(&self, member: MemberId) -> bool {
        self.readings.contains_key(&member)
    }

    /// Records the answer to a question that was sent at `asked`.
    pub(super) fn read(&mut self, from: MemberId, wall_ms: u64, agreed_ms: Option<u64>, asked: Instant, now: Instant) {
        if asked <= now && self.readings.get(&from).is_none_or(|last| last.asked <= asked) {
            let range = |time_ms| Range::between(time_ms, asked, now);
            self.readings.insert(from, Reading { asked, wall: range(wall_ms), agreed: agreed_ms.map(range) });
        }
    }

    pub(super) fn keep_only(&mut self, is_member: impl Fn(MemberId) -> bool) {
        self.readings.retain(|member, _| is_member(*member));
    }

    fn fresh(&self, now: Instant) -> impl Iterator<Item = (MemberId, &Reading)> {
        let fresh = self.readings.iter().filter(move |(_, reading)| now.since(reading.asked) <= FRESH_FOR);
        fresh.map(|(member, reading)| (*member, reading))
    }

    fn walls(&self, own: Clock, now: Instant) -> Vec<Range> {
        self.fresh(now).map(|(_, reading)| reading.wall).chain([Range::exactly(own)]).collect()
    }

    /// Compares the clocks of a cluster of so many `members`, and finds or corrects the agreed time. Returns by how
    /// many milliseconds it jumped, if it did.
    pub(super) fn compare(&mut self, own: Clock, members: usize, now: Instant) -> Option<i64> {
        let walls = self.walls(own, now);
        let told: Vec<Range> = self.fresh(now).filter_map(|(_, reading)| reading.agreed).collect();
        self.earliest = walls.iter().map(|wall| wall.pick(own)).min();
        self.median = median_of_majority(&walls, members);
        let (median, before) = (self.median, self.agreed);
        // The time of the other members, unless the clocks contradict it.
        let theirs = told.iter().filter(|it| median.is_none_or(|median| median.is_near(**it)));
        let theirs = theirs.map(|it| it.pick(own)).min();
        let found = theirs.or(median.map(|median| median.pick(own)));
        let far = self.far.take();
        let Some(before) = before.filter(|_| members > 1) else {
            self.agreed = found;
            return None;
        };
        // No member stays ahead of another. It would end time limits early that began under the other's leadership.
        let agreed = told.iter().map(|it| it.high).filter(|high| before.0 - high.0 <= SPAN_MS).fold(before, Clock::min);
        self.agreed = Some(agreed);
        let median = median?;
        let behind_ms = median.ahead_of(Range::exactly(agreed));
        if behind_ms.abs() <= SPAN_MS {
            if now >= self.next_step {
                self.next_step = now + STEP_EVERY;
                self.agreed = Some(Clock(agreed.0 + behind_ms.signum()));
            }
            return None;
        }
        let (shown, since) = far.filter(|(shown, _)| shown.is_near(median)).unwrap_or((median, now));
        if theirs.is_none() && now.since(since) < STEADY_FOR {
            self.far = Some((shown, since));
            return None;
        }
        self.agreed = found;
        found.map(|after| after.0 - agreed.0)
    }

    /// Whether the clocks of all members that answer are right, and they are more than half of all.
    pub(super) fn are_all_right(&self, own: Clock, now: Instant) -> bool {
        let offsets = self.offsets_ms(own, now).map(|(_, offset_ms)| offset_ms);
        let mut offsets = offsets.chain([self.own_offset_ms(own, now)]);
        self.median.is_some() && self.far.is_none() && offsets.all(|it| it.unsigned_abs() <= CLOCK_TOLERANCE_MS)
    }

    /// How far this member's clock is ahead, in milliseconds. Negative if it is behind.
    pub(super) fn own_offset_ms(&self, own: Clock, now: Instant) -> i64 {
        self.offset_ms(Range::exactly(own), own, now)
    }

    /// As [`Clocks::own_offset_ms`], for each other member that has answered lately.
    pub(super) fn offsets_ms(&self, own: Clock, now: Instant) -> impl Iterator<Item = (MemberId, i64)> {
        self.fresh(now).map(move |(member, reading)| (member, self.offset_ms(reading.wall, own, now)))
    }

    /// Without an agreed time, nobody knows which clock is right. The offset is then the distance within which more
    /// than half of the known clocks lie.
    fn offset_ms(&self, wall: Range, own: Clock, now: Instant) -> i64 {
        if let Some(time) = self.median.or(self.agreed.map(Range::exactly)) {
            return wall.ahead_of(time);
        }
        let mut offsets: Vec<i64> = self.walls(own, now).into_iter().map(|other| wall.ahead_of(other)).collect();
        offsets.sort_by_key(|offset| offset.abs());
        offsets[offsets.len() / 2]
    }
}

/// The median of the clocks, if those of more than half of all `members` could be right together. It then lies between
/// two of these.
fn median_of_majority(walls: &[Range], members: usize) -> Option<Range> {
    let from = |first: Clock| walls.iter().filter(|it| it.high >= first && it.low.0 - first.0 <= SPAN_MS).count();
    if walls.iter().all(|wall| from(wall.high) <= members / 2) {
        return None;
    }
    let (mut lows, mut highs): (Vec<Clock>, Vec<Clock>) = walls.iter().map(|wall| (wall.low, wall.high)).unzip();
    lows.sort_unstable();
    highs.sort_unstable();
    Some(Range { low: lows[(walls.len() - 1) / 2], high: highs[walls.len() / 2] })
}

#[cfg(test)]
#[path = "clocks_tests.rs"]
mod tests;
