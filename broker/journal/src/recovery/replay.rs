//! Replays the journal's records in order at startup, to find out what each Raft group has on disk.
//!
//! A few bytes can name any number of indexes, and a valid record may name more than are left on disk. Ranges therefore
//! stay ranges here: time and memory depend only on the records that are read.

use crate::compact_index_collections::compact_block_map::BlockMap;
use crate::compact_index_collections::consecutive_entries::EntryRun;
use crate::compact_index_collections::range_set::RangeSet;
use crate::disk::filesystem::FileSystem;
use crate::format::checkpoint;
use crate::format::record::{
    CheckpointMark, HardStatePayload, Kind, ListedGroup, Record, Summary, corruption_of, indexes_of,
};
use crate::maintenance::accounting::JOURNAL_KEY;
use crate::types::{Corruption, HardState, Location, RaftGroupKey, RecoveredEntry, RecoveredGroup};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

#[derive(Debug, Default)]
pub(crate) struct Replay {
    groups: BTreeMap<RaftGroupKey, ReplayGroup>,
    /// Why records were lost that may have belonged to any group; `None` if there was no such loss. The last reason
    /// replaces earlier ones.
    lost: Option<String>,
    /// Groups that were destroyed after records were lost. If such a key is used again, the new group is complete.
    begun_since: BTreeSet<RaftGroupKey>,
}

#[derive(Debug, Default)]
struct ReplayGroup {
    hard_state: Option<HardState>,
    mark: Option<CheckpointMark>,
    compacted: u64,
    /// A slot without a location belongs to a damaged entry.
    log: BlockMap<LogSlot>,
    /// Entries that only a summary or a batch header names. Of each range, `log` needs a slot only for the last.
    lost_entries: RangeSet,
    bodies: BlockMap<Option<Location>>,
    expected: ExpectedBodies,
    corruption: Option<Corruption>,
    /// First and last index of the uncommitted entries that lost records may have replaced.
    doubtful: Option<(u64, u64)>,
}

#[derive(Clone, Copy, Debug)]
struct LogSlot {
    term: u64,
    location: Option<Location>,
}

/// Bodies that a group must have. Those without a record so far were moved to a later segment, or lost.
#[derive(Debug, Default)]
struct ExpectedBodies {
    listed: RangeSet,
    /// Ranges that must still be removed from `listed`. Removing them together is faster for a long list.
    dead: Vec<(u64, u64)>,
}

impl ExpectedBodies {
    fn take(&mut self) -> RangeSet {
        let Self { listed, dead } = std::mem::take(self);
        listed.without(&RangeSet::of_ranges(dead))
    }
}

impl ReplayGroup {
    fn entry(&mut self, index: u64, slot: LogSlot) {
        if index > self.compacted {
            self.replace_from(index);
            self.log.insert(index, slot);
        }
    }

    fn lose_entries(&mut self, first: u64, last: u64) {
        let first = first.max(self.compacted + 1);
        if first <= last {
            self.replace_from(first);
            self.lost_entries.push(first, last + 1);
            self.log.insert(last, LogSlot { term: 0, location: None });
        }
    }

    fn replace_from(&mut self, index: u64) {
        self.lost_entries.truncate(index);
        self.log.truncate(index);
        if let Some((first, last)) = self.doubtful {
            self.doubtful = (first < index).then_some((first, last.min(index - 1)));
        }
    }

    /// Called when lost records may have belonged to this group. The lost records may have replaced uncommitted
    /// entries, so the uncommitted entries become doubtful.
    fn mark_uncertain(&mut self) {
        let commit = self.hard_state.map_or(0, |state| state.commit);
        let known = commit.max(self.mark.as_ref().map_or(0, |mark| mark.index)).max(self.compacted);
        let next = known.saturating_add(1);
        let first = self.doubtful.map_or(next, |(first, _)| first.min(next));
        self.doubtful = self.log.last().filter(|last| first <= *last).map(|last| (first, last));
    }

    /// Marks doubtful entries up to this index as lost. Called for a later record that relies on the log up to this
    /// index.
    fn drop_uncertain(&mut self, up_to: u64) {
        let Some((first, last)) = self.doubtful.filter(|(first, _)| *first <= up_to) else { return };
        self.log.update(first, last.min(up_to), |slot| slot.location = None);
        self.doubtful = (last > up_to).then(|| (up_to + 1, last));
    }

    fn entries(&mut self, run: &EntryRun) {
        let slot = |location| LogSlot { term: run.term, location: Some(location) };
        if run.first > self.compacted {
            self.replace_from(run.first);
            self.log.extend(run.iter().map(|(index, location)| (index, slot(location))));
        } else {
            run.iter().for_each(|(index, location)| self.entry(index, slot(location)));
        }
    }

    fn compact(&mut self, up_to: u64, live: &RangeSet) {
        self.drop_uncertain(up_to);
        self.bodies.keep_up_to(up_to, live);
        let expected = self.expected.take();
        for (first, last, slots) in self.log.take_up_to(up_to).pieces() {
            if live.covers(first, last + 1) && self.bodies.last().max(expected.last()).is_none_or(|body| body < first) {
                self.bodies.extend(slots.map(|(index, slot)| (index, slot.location)));
                continue;
            }
            for (index, slot) in slots {
                if live.contains(index) && !self.bodies.contains(index) && !expected.contains(index) {
                    self.bodies.insert(index, slot.location);
                }
            }
        }
        self.expected.listed = expected.without(&RangeSet::range(0, up_to.saturating_add(1)));
        self.expect_bodies(up_to, live);
        self.compacted = self.compacted.max(up_to);
    }

    /// Keeps the list only if a body may be missing, since a list with many gaps is as large as `bodies`. All bodies at
    /// or below `up_to` must be in `live`.
    fn expect_bodies(&mut self, up_to: u64, live: &RangeSet) {
        if self.bodies.len() != live.len() || self.bodies.last().is_some_and(|last| last > up_to) {
            self.expected.listed = self.expected.listed.union(live);
        }
    }

    fn drop_bodies(&mut self, dead: &RangeSet) {
        dead.ranges().for_each(|(start, end)| self.bodies.remove(start, end));
        if self.expected.listed.last().is_some() {
            self.expected.dead.extend(dead.ranges());
        }
    }

    fn reset(&mut self, index: u64) {
        self.drop_uncertain(index);
        self.doubtful = None;
        let expected = self.expected.take();
        for (entry, slot) in std::mem::take(&mut self.log).take_up_to(index).iter() {
            if !self.bodies.contains(entry) && !expected.contains(entry) {
                self.bodies.insert(entry, slot.location);
            }
        }
        let mut lost = std::mem::take(&mut self.lost_entries).without(&RangeSet::range(0, self.compacted + 1));
        lost.truncate(index.saturating_add(1));
        self.expected.listed = expected.union(&lost);
        self.compacted = index;
        if let Some(corruption) = self.corruption.take()
            && corruption.hard_state
        {
            self.corruption = Some(Corruption { hard_state: true, why: corruption.why, ..Corruption::default() });
        }
    }

    /// Replays the corruption that an earlier start recorded, and adds it to the damage that this start has found.
    ///
    /// `Corruption::default()` records a repair instead. A repair ends corruption that consists only of missing entries
    /// and bodies. [`ReplayGroup::missing`] finds out later whether any are still missing.
    fn corrupt(&mut self, said: Corruption) {
        if said == Corruption::default() {
            self.corruption.take_if(|known| !known.hard_state && !known.checkpoint && !known.unknown);
            return;
        }
        let known = self.suspect(&said.why);
        known.hard_state |= said.hard_state;
        known.checkpoint |= said.checkpoint;
        known.unknown |= said.unknown;
        known.missing = said.missing;
    }

    /// Replays the contents of a record. `None` means that they are invalid, although the checksum is right.
    fn replay_decoded<T>(&mut self, decoded: Option<T>, replay: impl FnOnce(&mut Self, T)) {
        match decoded {
            Some(contents) => replay(self, contents),
            None => {
                self.mark_uncertain();
                self.suspect("a record has a valid checksum, but invalid contents").unknown = true;
            }
        }
    }

    fn suspect(&mut self, why: &str) -> &mut Corruption {
        let corruption = self.corruption.get_or_insert_default();
        if !corruption.why.contains(why) {
            if !corruption.why.is_empty() {
                corruption.why.push_str("; ");
            }
            corruption.why.push_str(why);
        }
        corruption
    }

    /// Replaces the group's whole state, except for payloads. Damage to earlier records therefore no longer matters.
    /// Corruption found by an earlier start is recorded again after the summary.
    fn summary(&mut self, summary: &Summary) {
        self.drop_uncertain(u64::MAX);
        self.hard_state = summary.hard_state;
        self.mark.clone_from(&summary.mark);
        self.replace_from(summary.last.saturating_add(1));
        self.bodies.keep_up_to(u64::MAX - 1, &summary.live_bodies);
        self.compact(summary.compacted, &summary.live_bodies);
        self.expected = ExpectedBodies::default();
        self.expect_bodies(u64::MAX, &summary.live_bodies);
        self.lose_entries(self.log.last().unwrap_or(0) + 1, summary.last);
        self.corruption = None;
    }

    /// Indexes of the group that should be on this disk but are not.
    fn missing(&mut self) -> Vec<RangeInclusive<u64>> {
        let expected_bodies = self.expected.take();
        let (mut intact, mut damaged) = (RangeSet::default(), RangeSet::default());
        for (index, body) in self.bodies.iter() {
            if body.is_none() {
                damaged.push(index, index + 1);
            } else if expected_bodies.last().is_some() {
                intact.push(index, index + 1);
            }
        }
        let mut missing = Ranges::default();
        for (start, end) in expected_bodies.without(&intact).union(&damaged).ranges() {
            missing.add(start, end - 1);
        }
        let mut expected = self.compacted + 1;
        for (index, slot) in self.log.iter() {
            if index > expected {
                missing.add(expected, index - 1);
            }
            if slot.location.is_none() {
                missing.add(index, index);
            }
            expected = index + 1;
        }
        missing.0
    }

    fn finish<F: FileSystem>(mut self, fs: &F, key: RaftGroupKey) -> RecoveredGroup {
        let missing = self.missing();
        if !missing.is_empty() {
            let corruption = self.suspect("entries or bodies in damaged blocks");
            corruption.missing = missing;
        }
        let checkpoint = self.mark.as_ref().and_then(|mark| checkpoint::load(fs, key, mark));
        let reaches = checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.index) >= self.compacted;
        if (self.mark.is_some() && checkpoint.is_none()) || !reaches {
            self.suspect("its checkpoint is missing or damaged").checkpoint = true;
        }
        if let (Some(state), Some(checkpoint)) = (&mut self.hard_state, &checkpoint) {
            state.commit = state.commit.max(checkpoint.index);
        }
        // Allocated with its final size, because growing the list to ten million entries would take a second.
        let mut entries = Vec::with_capacity(self.log.len() as usize);
        entries.extend(
            self.log
                .iter()
                .filter_map(|(index, slot)| Some(RecoveredEntry { index, term: slot.term, location: slot.location? })),
        );
        let mut bodies = Vec::with_capacity(self.bodies.len() as usize);
        bodies.extend(self.bodies.iter().filter_map(|(index, body)| Some((index, body?))));
        RecoveredGroup {
            key,
            hard_state: self.hard_state,
            checkpoint,
            compacted: self.compacted,
            entries,
            bodies,
            corruption: self.corruption,
        }
    }
}

/// Whether a damaged batch has only one record for each index. If an index has two, the intact one may be outdated,
/// because the damaged one has replaced it.
fn is_each_written_once(listed: &ListedGroup, verified: &[&(Record, Location)]) -> bool {
    let Some((first, last)) = listed.entries else { return true };
    let of_kind = |kind: Kind| verified.iter().map(|(record, _)| record).filter(move |record| record.kind == kind);
    let indexes: Vec<u64> = of_kind(Kind::Entry).map(|record| record.index).collect();
    let is_state_lost = listed.hard_state.is_some() && of_kind(Kind::HardState).next().is_none();
    let lost = u64::from(listed.records).saturating_sub(verified.len() as u64 + u64::from(is_state_lost));
    let ascend = indexes.is_sorted_by(|one, next| one < next) && indexes.iter().all(|at| (first..=last).contains(at));
    ascend && indexes.len() as u64 + lost == last - first + 1
}

/// Ascending ranges. Adjacent ranges are joined.
#[derive(Default)]
struct Ranges(Vec<RangeInclusive<u64>>);

impl Ranges {
    fn add(&mut self, first: u64, last: u64) {
        match self.0.last_mut() {
            Some(range) if *range.end() + 1 == first => *range = *range.start()..=last,
            _ => self.0.push(first..=last),
        }
    }
}

impl Replay {
    fn group(&mut self, key: RaftGroupKey) -> &mut ReplayGroup {
        let lost = self.lost.as_ref().filter(|_| !self.begun_since.contains(&key));
        self.groups.entry(key).or_insert_with(|| {
            let mut group = ReplayGroup::default();
            if let Some(why) = lost {
                group.suspect(why).unknown = true;
            }
            group
        })
    }

    pub(crate) fn entries(&mut self, run: &EntryRun) {
        self.group(run.key).entries(run);
    }

    pub(crate) fn apply(&mut self, record: &Record, location: Location) {
        if record.key == JOURNAL_KEY {
            return;
        }
        if record.kind == Kind::Destroy {
            self.groups.remove(&record.key);
            if self.lost.is_some() {
                self.begun_since.insert(record.key);
            }
            return;
        }
        let group = self.group(record.key);
        match record.kind {
            Kind::Entry => group.entry(record.index, LogSlot { term: record.term, location: Some(location) }),
            Kind::Body => {
                group.bodies.insert(record.index, Some(location));
            }
            Kind::HardState => group.hard_state = HardStatePayload::decode(record).map(|payload| payload.0),
            Kind::Mark => group.mark = CheckpointMark::decode(record),
            Kind::Compact => group.replay_decoded(indexes_of(record), |it, live| it.compact(record.index, &live)),
            Kind::Dead => group.replay_decoded(indexes_of(record), |it, dead| it.drop_bodies(&dead)),
            Kind::Reset => group.reset(record.index),
            Kind::Summary => group.replay_decoded(Summary::decode(record), |it, summary| it.summary(&summary)),
            Kind::Corrupt => group.replay_decoded(corruption_of(record), ReplayGroup::corrupt),
            Kind::Destroy | Kind::Removed => {}
        }
    }

    /// Replays an entry or a body whose payload is damaged.
    pub(crate) fn unreadable(&mut self, record: &Record) {
        let group = self.group(record.key);
        if record.kind == Kind::Entry {
            group.entry(record.index, LogSlot { term: record.term, location: None });
        } else {
            group.bodies.insert(record.index, None);
        }
    }

    /// Called for the damaged records of one group in a batch. `listed` comes from the batch header.
    pub(crate) fn damaged(&mut self, listed: &ListedGroup, why: &str) {
        if listed.key == JOURNAL_KEY {
            return;
        }
        let group = self.group(listed.key);
        let named = listed.entries.map_or(0, |(first, last)| last + 1 - first) + u64::from(listed.hard_state.is_some());
        if listed.control || u64::from(listed.records) > named {
            // One of the damaged records may be a body. The log may have another, uncommitted entry at the same index,
            // which must not be taken for the body.
            group.mark_uncertain();
        }
        if let Some((first, last)) = listed.entries {
            group.lose_entries(first, last);
        }
        if listed.hard_state.is_some() {
            group.hard_state = listed.hard_state;
        }
        if listed.control {
            group.suspect(why).unknown = true;
        }
    }

    /// Replays the valid entries and bodies of a group after [`Replay::damaged`]. Only the damaged ones then count as
    /// missing.
    pub(crate) fn take_rest(&mut self, listed: &ListedGroup, rest: &[(Record, Location)]) {
        let own: Vec<&(Record, Location)> = rest.iter().filter(|(record, _)| record.key == listed.key).collect();
        if listed.key == JOURNAL_KEY || listed.control || !is_each_written_once(listed, &own) {
            return;
        }
        let group = self.group(listed.key);
        for (record, location) in own {
            let (index, location) = (record.index, Some(*location));
            match record.kind {
                Kind::Body => group.bodies.insert(index, location),
                Kind::Entry if index > group.compacted => {
                    group.log.insert(index, LogSlot { term: record.term, location })
                }
                _ => {}
            }
        }
    }

    /// Called when whole batches are lost, so that their groups are unknown.
    pub(crate) fn lost(&mut self, why: &str) {
        self.groups.values_mut().for_each(ReplayGroup::mark_uncertain);
        self.lost = Some(why.to_owned());
        self.suspect_all();
    }

    /// Called at each place where the last loss may have been. Earlier summaries do not make up for it.
    pub(crate) fn suspect_all(&mut self) {
        let Some(why) = &self.lost else { return };
        for group in self.groups.values_mut() {
            group.suspect(why).unknown = true;
        }
        self.begun_since.clear();
    }

    /// Whether records were lost that may have belonged to any group.
    pub(crate) fn has_unattributed_loss(&self) -> bool {
        self.lost.is_some()
    }

    pub(crate) fn marks(&self) -> BTreeMap<RaftGroupKey, CheckpointMark> {
        self.groups.iter().filter_map(|(key, group)| Some((*key, group.mark.clone()?))).collect()
    }

    pub(crate) fn finish<F: FileSystem>(self, fs: &F) -> Vec<RecoveredGroup> {
        self.groups.into_iter().map(|(key, group)| group.finish(fs, key)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::filesystem::RealFileSystem;
    use crate::filesystem_conformance::test_key;
    use crate::format::record::{bare_record, corrupt_record, indexes_record};
    use crate::maintenance::accounting::Accounting;

    /// A slot for each of these indexes would take far more than the tests allow.
    const MANY: u64 = 5_000_000;
    /// No loop gets this far.
    const ENDLESS: u64 = 1 << 62;

    fn bare(kind: Kind, index: u64) -> Record {
        bare_record(kind, test_key(1), index, 1)
    }

    fn listing(kind: Kind, first: u64, last: u64) -> Record {
        indexes_record(kind, test_key(1), last, &RangeSet::range(first, last + 1))
    }

    fn summary(last: u64, live_bodies: RangeSet) -> Record {
        Summary { hard_state: None, mark: None, compacted: 0, last, live_bodies }.record(test_key(1))
    }

    fn corruption_after(begin: impl FnOnce(&mut Replay), records: &[Record]) -> Corruption {
        let root = tempfile::tempdir().expect("a directory");
        let fs = RealFileSystem::new(root.path()).expect("a file system");
        let mut found: Option<Corruption> = None;
        let allocated = allocation_counter::measure(|| {
            let (mut replay, mut accounting) = (Replay::default(), Accounting::default());
            begin(&mut replay);
            for record in records {
                replay.apply(record, Location::default());
                accounting.apply(record, 1, 0);
            }
            found = replay.finish(&fs).remove(0).corruption;
        });
        assert!(allocated.bytes_max < 1 << 20, "{allocated:?}");
        found.unwrap_or_default()
    }

    fn missing_after(records: &[Record]) -> Vec<RangeInclusive<u64>> {
        corruption_after(|_| (), records).missing
    }

    #[test]
    fn listed_bodies_are_missing_until_they_are_found_or_dead() {
        let records = [
            bare(Kind::Entry, 1),
            listing(Kind::Compact, 1, MANY),
            bare(Kind::Body, 5),
            listing(Kind::Dead, 2, ENDLESS),
        ];
        assert_eq!(missing_after(&records[..3]), [2..=4, 6..=MANY]);
        assert!(missing_after(&records).is_empty());
    }

    #[test]
    fn no_list_is_kept_while_all_bodies_are_found() {
        let mut group = ReplayGroup::default();
        (1..=5).for_each(|index| group.entry(index, LogSlot { term: 1, location: Some(Location::default()) }));
        group.compact(5, &RangeSet::of(&[1, 3, 5]));
        group.drop_bodies(&RangeSet::of(&[3]));
        assert_eq!((group.bodies.len(), group.expected.listed.len(), group.expected.dead.len()), (2, 0, 0));
    }

    #[test]
    fn a_body_above_the_prefix_does_not_hide_a_missing_one() {
        assert_eq!(missing_after(&[bare(Kind::Body, 9), listing(Kind::Compact, 1, 1)]), [1..=1]);
    }

    #[test]
    fn an_entry_does_not_stand_in_for_a_missing_body() {
        for last in [listing(Kind::Compact, 1, 1), bare(Kind::Reset, 1)] {
            let records = [bare(Kind::Entry, 1), summary(1, RangeSet::range(1, MANY + 1)), last];
            assert_eq!(missing_after(&records), [1..=MANY]);
        }
    }

    #[test]
    fn the_entries_of_a_summary_stay_missing_through_a_truncation_and_a_reset() {
        let records =
            [bare(Kind::Entry, 1), summary(MANY, RangeSet::default()), bare(Kind::Entry, 9), bare(Kind::Reset, 20)];
        assert_eq!(missing_after(&records[..2]), [2..=MANY]);
        assert_eq!(missing_after(&records[..3]), [2..=8]);
        assert_eq!(missing_after(&records), [2..=8]);
    }

    #[test]
    fn a_damaged_batch_may_name_any_number_of_entries() {
        let listed = ListedGroup { records: MANY as u32, entries: Some((1, ENDLESS)), ..ListedGroup::new(test_key(1)) };
        let begin = |replay: &mut Replay| {
            replay.damaged(&listed, "damaged");
            replay.lost("lost");
        };
        assert_eq!(corruption_after(begin, &[bare(Kind::Reset, ENDLESS)]).missing, [1..=ENDLESS]);
    }

    #[test]
    fn invalid_contents_count_as_damage() {
        let reversed = Corruption { missing: vec![1..=2, RangeInclusive::new(MANY, 4)], ..Corruption::default() };
        let cut = Record { payload: vec![0x80_u8].into(), ..bare(Kind::Compact, 1) };
        for record in [summary(u64::MAX, RangeSet::default()), corrupt_record(test_key(1), &reversed), cut] {
            assert!(corruption_after(|_| (), std::slice::from_ref(&record)).unknown, "{record:?}");
        }
    }
}
