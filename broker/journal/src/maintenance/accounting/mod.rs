//! Tracks which of the journal's segment files still contain records that are needed after a restart, so that garbage
//! collection knows which files it can delete.
//!
//! Each segment counts its live records: log entries above their group's prefix, and bodies below the prefix that are
//! still needed. A segment without live records can be removed. Before that, two kinds of records are written again:
//! - a [`Summary`] of each group that has records in the segment. The segment may hold the record that truncated the
//!   group's log. Without a summary, the truncated entries would come back at the next start.
//! - the tombstone (`Destroy` record) of each destroyed group that has records in an older segment.
//!
//! | file | holds |
//! |---|---|
//! | `live_records_per_group` | the live records of one group |
//! | `segment_usage` | what is live in each segment, with totals and ordered sets |
//! | `raft_groups_per_segment` | which groups have records in which segments |
//! | `interleaving` | how finely groups interleave in a segment |
//! | `verify_by_recount` | checks all of these in tests |

mod interleaving;
mod live_records_per_group;
mod raft_groups_per_segment;
mod segment_usage;
pub(crate) mod verify_by_recount;

pub(crate) use self::segment_usage::Candidates;

use self::interleaving::{Interleaving, MIN_GROUPS};
use self::live_records_per_group::GroupAccount;
use self::raft_groups_per_segment::Presence;
use self::segment_usage::{SegmentTable, SegmentUse};
use crate::compact_index_collections::consecutive_entries::EntryRun;
use crate::compact_index_collections::large_map_alias::LargeMap;
use crate::compact_index_collections::live_set::RecordSize;
use crate::compact_index_collections::range_set::RangeSet;
use crate::format::record::{
    CheckpointMark, HardStatePayload, Kind, ListedGroup, Record, Summary, bare_record, corrupt_record, corruption_of,
    indexes_of, indexes_record,
};
use crate::format::segment::SealedSegment;
use crate::types::{Corruption, Incarnation, RaftGroupKey};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// Marks records about the journal itself.
pub(crate) const JOURNAL_KEY: RaftGroupKey =
    RaftGroupKey { group: u64::MAX, incarnation: Incarnation { counter: 0, nonce: 0 } };

/// The maximum number of segments that are removed with one batch. The batch needs a summary of every group in these
/// segments, so more segments would make it too large.
const MAX_REMOVALS_PER_BATCH: usize = 4;

/// A segment counts as scattered if a destroyed group leaves it with a smaller live part, in thousandths.
const WITH_GAPS: u64 = 850;

#[derive(Debug, Default)]
pub(crate) struct Accounting {
    groups: LargeMap<RaftGroupKey, GroupAccount>,
    /// Destroyed groups that may still have records on disk.
    tombstones: LargeMap<RaftGroupKey, Tombstone>,
    segments: SegmentTable,
    presence: Presence,
    interleaving: Interleaving,
    /// The groups that have log entries, by the segment of their first one.
    log_starts: BTreeSet<(u32, RaftGroupKey)>,
}

/// What has become of a body's record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BodyState {
    Live,
    /// The group needs nothing at its index.
    Dead,
    /// The group is gone.
    Destroyed,
    /// Another record has the index, or may get it.
    Replaced,
}

#[derive(Clone, Copy, Debug)]
struct Tombstone {
    segment: u32,
    /// The key is in use again, because a replica has left this member and returned, and older segments have records of
    /// the earlier use. The tombstone's segment must stay, or a replay would give these records to the present replica.
    separates: bool,
}

impl Accounting {
    /// Registers a full segment, even if it has no readable record.
    pub(crate) fn sealed(&mut self, sealed: &SealedSegment) {
        self.segments.add(sealed.number);
        let groups = self.presence.groups_in(sealed.number).count() as u64;
        let is_scattered = self.interleaving.is_scattered(sealed.number, u64::from(sealed.end), groups);
        self.segments
            .update(sealed.number, |used| (used.content_bytes, used.is_scattered) = (sealed.end, is_scattered));
    }

    /// Whether the segment has the bodies of several groups, in runs.
    pub(crate) fn is_sorted(&self, segment: u32) -> bool {
        self.usage(segment).is_cold && self.presence.groups_in(segment).count() as u64 >= MIN_GROUPS
    }

    pub(crate) fn set_footer(&mut self, segment: u32, footer_bytes: u32) {
        self.segments.update(segment, |used| used.footer_bytes = footer_bytes);
    }

    pub(crate) fn entries(&mut self, run: &EntryRun, segment: u32) {
        self.interleaving.record_entry(run.key, segment);
        self.change_group(run.key, segment, |group, segments| group.entries(run, segment, segments));
    }

    fn record_presence(&mut self, key: RaftGroupKey, segment: u32) {
        if self.presence.insert(key, segment) {
            self.segments.add(segment);
        }
    }

    /// Changes a group because of a record in `segment`. Creates the group if it is new.
    fn change_group(
        &mut self,
        key: RaftGroupKey,
        segment: u32,
        change: impl FnOnce(&mut GroupAccount, &mut SegmentTable),
    ) {
        self.record_presence(key, segment);
        let known = self.groups.len();
        let group = self.groups.entry(key).or_default();
        change(group, &mut self.segments);
        let log_start = group.log.first_segment();
        if log_start != group.log_start {
            if let Some(old) = std::mem::replace(&mut group.log_start, log_start) {
                self.log_starts.remove(&(old, key));
            }
            self.log_starts.extend(log_start.map(|new| (new, key)));
        }
        if self.groups.len() > known {
            self.review_tombstone(key);
        }
    }

    fn destroy(&mut self, key: RaftGroupKey, segment: u32) {
        self.record_presence(key, segment);
        if let Some(group) = self.groups.remove(&key) {
            group.release_all(&mut self.segments);
            // Otherwise a member would keep the space of replicas that have left, until it runs short.
            for number in group.segments() {
                self.segments.update(number, |used| used.is_scattered |= used.live_part() < WITH_GAPS);
            }
            if let Some(start) = group.log_start {
                self.log_starts.remove(&(start, key));
            }
        }
        self.review_tombstone(key);
        self.tombstones.insert(key, Tombstone { segment, separates: false });
    }

    /// Updates [`Tombstone::separates`]. Called when a group begins or ends, and when one of its segments is removed.
    fn review_tombstone(&mut self, key: RaftGroupKey) {
        let Some(tombstone) = self.tombstones.get_mut(&key) else { return };
        let separates =
            self.groups.contains_key(&key) && self.presence.segments_of(key, tombstone.segment).next().is_some();
        let separated = std::mem::replace(&mut tombstone.separates, separates);
        self.segments.update(tombstone.segment, |used| {
            used.separators = used.separators + u32::from(separates) - u32::from(separated);
        });
    }

    /// Counts a record that is in `segment`, or about to be written there. Records come in log order. `len` is the size
    /// of the payload. It is an argument because entries and bodies from a footer come without their payload.
    pub(crate) fn apply(&mut self, record: &Record, segment: u32, len: u32) {
        if record.key == JOURNAL_KEY {
            return;
        }
        if record.kind == Kind::Destroy {
            return self.destroy(record.key, segment);
        }
        if record.kind == Kind::Entry {
            self.interleaving.record_entry(record.key, segment);
        }
        let size = RecordSize::dithered(record.index, len);
        self.change_group(record.key, segment, |group, segments| match record.kind {
            Kind::Entry => group.entry(record.index, segment, size, segments),
            Kind::Body => group.body(record.index, segment, size, segments),
            Kind::HardState => group.hard_state = HardStatePayload::decode(record).map(|payload| payload.0),
            Kind::Mark => group.mark = CheckpointMark::decode(record),
            Kind::Compact => {
                let live = indexes_of(record).unwrap_or_default();
                group.compact(record.index, &live, segments);
            }
            Kind::Dead => {
                group.drop_bodies(&indexes_of(record).unwrap_or_default(), segments);
            }
            Kind::Reset => group.reset(record.index, segments),
            Kind::Summary => {
                if let Some(summary) = Summary::decode(record) {
                    group.hard_state = summary.hard_state;
                    group.mark = summary.mark;
                    group.truncate(summary.last.saturating_add(1), segments);
                    group.keep_bodies(&summary.live_bodies, u64::MAX, segments);
                    group.compact(summary.compacted, &summary.live_bodies, segments);
                    group.last = summary.last;
                    group.summary_in = Some(segment);
                }
            }
            Kind::Corrupt => group.corruption = corruption_of(record).filter(|found| *found != Corruption::default()),
            Kind::Destroy | Kind::Removed => {}
        });
    }

    /// Counts the damaged records of a group in a batch. `listed` comes from the batch header.
    pub(crate) fn damaged(&mut self, listed: &ListedGroup, segment: u32) {
        if listed.key == JOURNAL_KEY {
            return;
        }
        self.change_group(listed.key, segment, |group, segments| {
            if let Some((first, last)) = listed.entries {
                group.truncate(first, segments);
                group.last = last;
            }
            if listed.hard_state.is_some() {
                group.hard_state = listed.hard_state;
            }
        });
    }

    /// Returns the segments older than `active` that can be removed, and the records that must be written first.
    pub(crate) fn retirement(&self, active: u32) -> (Vec<u32>, Vec<Record>) {
        let going: Vec<u32> = self.segments.removable(active).take(MAX_REMOVALS_PER_BATCH).collect();
        let mut records = Vec::new();
        if going.is_empty() {
            return (going, records);
        }
        let keys: BTreeSet<RaftGroupKey> = going.iter().flat_map(|number| self.presence.groups_in(*number)).collect();
        for key in keys {
            self.carry_forward(key, &going, &mut records);
        }
        let numbers = going.iter().map(|number| u64::from(*number)).collect();
        records.push(indexes_record(Kind::Removed, JOURNAL_KEY, 0, &numbers));
        (going, records)
    }

    fn carry_forward(&self, key: RaftGroupKey, going: &[u32], records: &mut Vec<Record>) {
        if let Some(group) = self.groups.get(&key) {
            let newest = going.iter().rev().find(|number| self.presence.contains(key, **number));
            if group.summary_in <= newest.copied() {
                records.push(group.summary().record(key));
                records.extend(group.corruption.as_ref().map(|corruption| corrupt_record(key, corruption)));
            }
        } else if let Some(tombstone) = self.tombstones.get(&key)
            && going.contains(&tombstone.segment)
        {
            let older_remains = self.presence.segments_of(key, tombstone.segment).any(|older| !going.contains(&older));
            if older_remains {
                records.push(bare_record(Kind::Destroy, key, 0, 0));
            }
        }
    }

    /// Forgets a segment whose file was removed, or is about to be.
    pub(crate) fn removed(&mut self, segment: u32) {
        self.segments.remove(segment);
        for key in self.presence.remove(segment) {
            if self.tombstones.get(&key).is_some_and(|tombstone| tombstone.segment == segment) {
                self.tombstones.remove(&key);
            }
            self.review_tombstone(key);
        }
    }

    /// Keeps a segment even if nothing in it is live, because a reader may still use the old place of a moved body.
    pub(crate) fn hold(&mut self, segment: u32, hold: bool) {
        self.segments.update(segment, |used| used.is_awaited = hold);
    }

    /// See [`SegmentUse::is_copied`].
    pub(crate) fn set_copied(&mut self, segment: u32, is_copied: bool) {
        self.segments.update(segment, |used| used.is_copied = is_copied);
    }

    /// Notes that the bodies which are still in the segment cannot be moved.
    pub(crate) fn set_stuck(&mut self, segment: u32) {
        self.segments.update(segment, |used| used.stuck_bodies = used.bodies);
    }

    /// Whether a segment older than `active` can be removed. The journal removes it with its next batch.
    pub(crate) fn can_retire(&self, active: u32) -> bool {
        self.segments.removable(active).next().is_some()
    }

    pub(crate) fn usage(&self, segment: u32) -> SegmentUse {
        self.segments.get(segment)
    }

    pub(crate) fn segments(&self) -> &SegmentTable {
        &self.segments
    }

    /// The state of the record of this kind and index in `segment`. If the segment has several, the last of them is meant.
    pub(crate) fn body_state(&self, kind: Kind, key: RaftGroupKey, index: u64, segment: u32) -> BodyState {
        let Some(group) = self.groups.get(&key) else { return BodyState::Destroyed };
        let live_kind = if group.installed.contains(index) { Kind::Body } else { Kind::Entry };
        if !group.bodies.live.contains(index) {
            if index > group.compacted { BodyState::Replaced } else { BodyState::Dead }
        } else if kind == live_kind && group.bodies.segment_of(index) == Some(segment) {
            BodyState::Live
        } else {
            BodyState::Replaced
        }
    }

    /// Whether the record is a live body, or a log entry above the prefix.
    pub(crate) fn is_live(&self, kind: Kind, key: RaftGroupKey, index: u64, segment: u32) -> bool {
        let in_log = self.groups.get(&key).is_some_and(|group| {
            kind == Kind::Entry && group.log.live.contains(index) && group.log.segment_of(index) == Some(segment)
        });
        in_log || self.body_state(kind, key, index, segment) == BodyState::Live
    }

    /// Groups that have log entries above their prefix in this segment or an older one.
    pub(crate) fn groups_pinning(&self, segment: u32) -> Vec<RaftGroupKey> {
        self.groups_starting_in(0..=segment)
    }

    /// Groups whose first log entry is in one of these segments.
    pub(crate) fn groups_starting_in(&self, segments: RangeInclusive<u32>) -> Vec<RaftGroupKey> {
        let from_first = self.log_starts.range((*segments.start(), RaftGroupKey::default())..);
        let pinning = from_first.take_while(|(start, _)| segments.contains(start));
        let mut keys: Vec<RaftGroupKey> = pinning.map(|(_, key)| *key).collect();
        keys.sort_unstable();
        keys
    }

    pub(crate) fn groups_from(&self, first: RaftGroupKey) -> impl Iterator<Item = RaftGroupKey> {
        self.groups.range(first..).map(|(key, _)| *key)
    }

    pub(crate) fn marks(&self) -> impl Iterator<Item = (RaftGroupKey, &CheckpointMark)> {
        self.groups.iter().filter_map(|(key, group)| Some((*key, group.mark.as_ref()?)))
    }

    /// The group's live bodies, including those written for indexes above the prefix.
    pub(crate) fn bodies(&self, key: RaftGroupKey) -> RangeSet {
        self.groups.get(&key).map_or_else(RangeSet::default, |group| group.bodies.live.indexes())
    }

    /// An upper bound.
    pub(crate) fn body_count(&self, key: RaftGroupKey) -> u64 {
        self.groups.get(&key).map_or(0, |group| group.bodies.live.capacity())
    }

    pub(crate) fn mark(&self, key: RaftGroupKey) -> Option<&CheckpointMark> {
        self.groups.get(&key)?.mark.as_ref()
    }
}
