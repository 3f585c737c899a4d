//! Gathers long-lived bodies in segments of their own, so that they are not moved again and again.
//!
//! If relocation moves only as much as it must, the bodies trickle into the open segment among short-lived messages.
//! That segment is soon mostly dead, and they are moved once more. So if there is enough to move, the journal begins a
//! new segment, empties all sparse segments in one go, oldest first, and then begins another segment. What the caller
//! writes meanwhile is about a third of the segments in between. They stay mostly live, and have the bodies of a group
//! in long ascending runs. They are ordinary segments in every other way.
//!
//! Nothing is gathered on a disk that is getting full, where [freeing space](crate::upkeep::pressure) comes first.

use crate::disk::filesystem::FileSystem;
use crate::types::JournalError;
use crate::upkeep::accounting::Candidates;
use crate::writing::writer::Journal;

/// A segment is sparse if its live part is below this many thousandths.
const SPARSE: u64 = 350;
/// Bodies are worth a segment of their own if they fill a segment divided by this number.
const LEAST_PART: u64 = 16;
/// A gathering ends after it has moved this many segments of bodies, unless the log is still wasteful.
const MOST_SEGMENTS: u64 = 4;

#[derive(Default)]
pub(crate) struct Gathering {
    /// While bodies are gathered: how many more bytes may be moved without need.
    left_bytes: Option<u64>,
    /// What the caller has written since the last gathering. An idle journal must not move its bodies round and round.
    pub written_bytes: u64,
    /// A gathering has begun or ended, and the open segment is to be sealed.
    wants_new_segment: bool,
}

impl Gathering {
    /// Called when a [pass](crate::upkeep::pressure) begins or ends. It ends a gathering, and wants a new segment too.
    pub(crate) fn interrupt(&mut self) {
        *self = Self { wants_new_segment: true, ..Self::default() };
    }

    pub(crate) fn is_under_way(&self) -> bool {
        self.left_bytes.is_some()
    }
}

impl<F: FileSystem> Journal<F> {
    /// Returns the next segment whose bodies are to be gathered. Begins and ends gatherings.
    pub(crate) fn segment_to_gather(&mut self, is_wasteful: bool) -> Option<u32> {
        let size_bytes = self.segment_bytes();
        let left_bytes = self.keeper.gathering.left_bytes;
        let goes_on = match left_bytes {
            Some(left_bytes) => is_wasteful || left_bytes > 0,
            None => is_wasteful && self.keeper.gathering.written_bytes >= size_bytes,
        };
        let live_bytes = |number: u32| self.accounting().usage(number).live_bytes;
        let segments = self.accounting().segments();
        let oldest = || segments.oldest_movable(Candidates::below(SPARSE), self.active_number()).min();
        let is_enough =
            || left_bytes.is_some() || segments.movable_bytes(Candidates::below(SPARSE)) >= size_bytes / LEAST_PART;
        let next = if goes_on && self.keeper.space.has_plenty() && is_enough() { oldest() } else { None };
        let left_then =
            next.map(|number| left_bytes.unwrap_or(MOST_SEGMENTS * size_bytes).saturating_sub(live_bytes(number)));
        let gathering = &mut self.keeper.gathering;
        if left_bytes.is_some() != left_then.is_some() {
            (gathering.wants_new_segment, gathering.written_bytes) = (true, 0);
        }
        gathering.left_bytes = left_then;
        next
    }

    /// Begins a new segment if a gathering or a pass has begun or ended, unless that could raise the disk alarm.
    pub(crate) fn separate_gathered(&mut self) -> Result<(), JournalError> {
        let is_wanted = std::mem::take(&mut self.keeper.gathering.wants_new_segment);
        if !is_wanted || self.active_batches() == 0 || self.keeper.space.headroom_bytes() < 2 * self.segment_bytes() {
            return Ok(());
        }
        self.poison();
        match self.roll(0) {
            Ok(()) | Err(JournalError::NoSpace { .. }) => self.unpoison(),
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
