//! Tells how many messages retention has removed before a reader got them.
//!
//! No command depends on it, so it is not in snapshots, and each replica knows only of the removals since its start.

use super::state::Stream;
use std::ops::Range;

/// Of older gaps, it is forgotten where they were.
const MAX_GAPS: usize = 16;

/// The offsets that this replica has removed.
#[derive(Clone, Debug)]
pub(super) struct Removed {
    /// All gaps from here on are in `gaps`.
    known_from: u64,
    /// The end of the last removed chunk.
    end: u64,
    /// The same without the transaction markers and aborted records that no committed one had followed.
    committed_end: u64,
    gaps: Vec<Range<u64>>,
}

/// What a reader has missed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Overtaken {
    pub messages: u64,
    /// Otherwise the number may include offsets without a committed message.
    pub is_exact: bool,
}

impl Stream {
    /// Call it before the floor is raised to the end of these offsets.
    pub(super) fn record_removed(&mut self, offsets: Range<u64>, committed_end: u64) {
        let before = self.floor.min(offsets.start);
        let removed = self.removed.get_or_insert_with(|| {
            Box::new(Removed { known_from: before, end: before, committed_end: before, gaps: Vec::new() })
        });
        if removed.end < offsets.start {
            removed.gaps.push(removed.end..offsets.start);
        }
        if removed.gaps.len() > MAX_GAPS {
            removed.known_from = removed.gaps.remove(0).end;
        }
        removed.end = offsets.end;
        removed.committed_end = removed.committed_end.max(offsets.end.min(committed_end));
    }

    /// A reader below this offset has missed messages.
    pub fn removed_end(&self) -> u64 {
        match &self.removed {
            Some(removed) => removed.committed_end,
            // The last removed offset may be a marker, before which readers stop.
            None => self.floor.saturating_sub(self.has_had_transactions().into()).min(self.committed_end()),
        }
    }

    /// What was removed from `offset` on.
    pub fn overtaken_from(&self, offset: u64) -> Overtaken {
        let end = self.removed_end();
        let gaps = self.removed.iter().flat_map(|removed| &removed.gaps);
        let in_gaps: u64 = gaps.map(|gap| gap.end.min(end).saturating_sub(gap.start.max(offset))).sum();
        let knows_gaps = self.removed.as_ref().is_some_and(|removed| removed.known_from <= offset);
        Overtaken {
            messages: end.saturating_sub(offset).saturating_sub(in_gaps),
            is_exact: knows_gaps && !self.has_had_transactions(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::StreamRules;

    const RULES: StreamRules = StreamRules { max_age_ms: None, max_bytes: Some(1), filter_bytes: 0, partition: None };

    fn remove(stream: &mut Stream, offsets: Range<u64>, committed_end: u64) {
        stream.record_removed(offsets.clone(), committed_end);
        (stream.floor, stream.next) = (offsets.end, offsets.end);
    }

    #[test]
    fn gaps_and_trailing_markers_are_no_losses() {
        let mut stream = Stream::new(RULES);
        remove(&mut stream, 0..10, u64::MAX);
        remove(&mut stream, 1_000..1_010, u64::MAX);
        remove(&mut stream, 1_010..1_020, 1_015);
        for (offset, messages) in [(1, 24), (10, 15), (500, 15), (1_005, 10), (1_015, 0), (2_000, 0)] {
            assert_eq!(stream.overtaken_from(offset), Overtaken { messages, is_exact: true }, "from {offset}");
        }
    }

    #[test]
    fn what_was_removed_before_a_restart_is_an_upper_bound() {
        let mut stream = Stream::new(RULES);
        remove(&mut stream, 0..10, u64::MAX);
        stream.removed = None;
        assert_eq!(stream.overtaken_from(1), Overtaken { messages: 9, is_exact: false });
        remove(&mut stream, 10..20, u64::MAX);
        assert_eq!(stream.overtaken_from(1), Overtaken { messages: 19, is_exact: false });
        assert_eq!(stream.overtaken_from(10), Overtaken { messages: 10, is_exact: true });
    }
}
