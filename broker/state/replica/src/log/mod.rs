//! Presents a Raft group's log to the raft-rs library.
//!
//! The index of the entries is in memory, and their payloads are in the cache or on disk.
//!
//! | file | holds |
//! |---|---|
//! | `raft_storage` | raft-rs' view of the log |
//! | `catch_up_reads` | reads the entries that a follower lacks on another thread |
//! | `catch_up_space` | slows down a follower that catches up on a nearly full disk |
//! | `body_locations` | payloads of live messages whose log entries were compacted, and their places on disk |
//! | `cache_eviction` | drops payloads from memory |
//! | `compaction` | takes checkpoints, and compacts the log |
//! | `replay_budget` | takes early checkpoints, so that a start has little to replay |
//! | `idle_compaction` | compacts the logs of slow and idle queues |
//! | `replay_progress` | the progress of the replay at a start |
//! | `background_snapshot_codec` | encodes large machine states on another thread |
//! | `fork_detection` | how the last terms began, by which diverged replicas are found after compaction |

pub(crate) mod background_snapshot_codec;
pub(crate) mod body_locations;
pub(crate) mod cache_eviction;
mod catch_up_reads;
mod catch_up_space;
pub(crate) mod compaction;
pub(crate) mod fork_detection;
pub(crate) mod idle_compaction;
mod raft_storage;
pub(crate) mod replay_budget;
pub(crate) mod replay_progress;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use holdfast_journal::{BatchId, EntryReader, Location, ReadError};
use holdfast_machines::{impossible, invariant, planted_bug};
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{RaftState, Storage};

use crate::host_inputs_and_outputs::{EntryId, PayloadError};
use crate::log::body_locations::{Bodies, PlacedBody, Seeker, finder, move_body, total_bytes};
use crate::wire_messages::entry_payload;

/// A compaction adds the places of up to this many payloads to a map together, which is faster than one by one.
const ADDED_TOGETHER: usize = 1024;

/// The terms of compacted entries are remembered for this many leaders, to recognise diverged followers.
const COMPACTED_TERMS: usize = 16;

/// The largest payload that is copied for the cache. A small payload is a slice of a received frame. Without a copy, it
/// would keep the whole frame in memory.
const COPIED_BYTES: usize = 32 << 10;

fn to_keep(payload: &Bytes) -> Bytes {
    if payload.len() > COPIED_BYTES { payload.clone() } else { Bytes::copy_from_slice(payload) }
}

/// The size and place of one entry above the prefix. A slot has only 16 bytes, because the log may keep many entries
/// for a slow follower.
struct Slot {
    /// The size of the payload. Entries are smaller than 4 GiB.
    bytes: u32,
    /// The segment and offset of the entry's record, once it is durable.
    place: Option<(u32, u32)>,
}

/// The log of one group, and the live payloads below its prefix.
pub(crate) struct GroupLog<R> {
    reader: R,
    initial: RaftState,
    /// The index and term of the last compacted entry.
    prefix: EntryId,
    /// The index after which the journal's log starts. After a start of the member, this may be one less than the
    /// prefix. The reason: raft-rs needs the term at the prefix, but the journal keeps no term for its last compacted
    /// entry.
    compacted: u64,
    /// The place of the entry at the prefix, while the journal's log starts before it.
    at_prefix: Option<Location>,
    slots: VecDeque<Slot>,
    /// Runs of entries with the same term: the first index of each run, and its term.
    terms: VecDeque<(u64, u64)>,
    /// Entries that are not durable yet, ascending, each with its batch. By the batch, a late report about an earlier
    /// entry of the same index is recognised.
    writing: VecDeque<(u64, BatchId)>,
    /// The payloads of the last entries, up to the log's end. They stay in memory until they are durable, and then as
    /// long as the cache's budget allows.
    payloads: VecDeque<Option<Bytes>>,
    bytes: u64,
    /// Places of payloads with live messages at or below the prefix.
    ///
    /// Above the prefix, there may be places of payloads from a snapshot that was not installed. Such a place is used
    /// only once the log's own entry at that index is compacted. The journal does the same.
    bodies: Bodies,
    /// The size of their payloads.
    body_bytes: u64,
    /// Followers for which raft-rs asked for a snapshot when there was none.
    snapshot_wanted: RefCell<BTreeSet<u64>>,
    /// The metadata of the snapshot that can be sent.
    snapshot: Option<Snapshot>,
    /// Indexes of payloads that could not be read from disk.
    unreadable: RefCell<BTreeSet<u64>>,
    /// Places on disk that are known to be unreadable.
    lost: BTreeSet<Location>,
    /// The places of payloads are being rearranged. If a panic interrupts this, some places may be missing.
    sorting: bool,
    /// The bytes that may still be read from disk for followers in this tick.
    pub reads_left: Cell<u64>,
    /// Most groups never need it.
    catch_up: RefCell<Option<Box<catch_up_reads::CatchUp>>>,
}

impl<R: EntryReader> GroupLog<R> {
    /// The log starts after `prefix`.
    pub fn new(reader: R, hard_state: HardState, conf: ConfState, prefix: EntryId) -> Self {
        Self {
            reader,
            initial: RaftState::new(hard_state, conf),
            prefix,
            compacted: prefix.index,
            at_prefix: None,
            slots: VecDeque::new(),
            terms: VecDeque::new(),
            writing: VecDeque::new(),
            payloads: VecDeque::new(),
            bytes: 0,
            bodies: Bodies::default(),
            body_bytes: 0,
            snapshot_wanted: RefCell::default(),
            snapshot: None,
            unreadable: RefCell::default(),
            lost: BTreeSet::new(),
            sorting: false,
            reads_left: Cell::new(0),
            catch_up: RefCell::default(),
        }
    }

    /// Returns false if a panic interrupted a compaction or a replacement of the log.
    pub fn is_intact(&self) -> bool {
        !self.sorting
    }

    pub fn push_recovered(&mut self, term: u64, location: Location) {
        self.push_slot(term, location.len, Some((location.segment, location.offset)));
    }

    fn push_slot(&mut self, term: u64, bytes: u32, place: Option<(u32, u32)>) {
        self.bytes += u64::from(bytes);
        self.slots.push_back(Slot { bytes, place });
        if self.terms.back().is_none_or(|(_, last)| *last != term) {
            self.terms.push_back((self.last(), term));
        }
    }

    /// Adds a payload that was written as a body. It was found at the start, or came with a snapshot.
    pub fn push_body(&mut self, index: u64, location: Location) {
        self.body_bytes += u64::from(location.len);
        self.body_bytes -= total_bytes(self.bodies.get(&index));
        self.bodies.insert(PlacedBody { index, location });
    }

    /// Fastest if the indexes ascend.
    pub fn push_bodies(&mut self, bodies: impl IntoIterator<Item = (u64, Location)>) {
        self.bodies.extend(bodies.into_iter().map(|(index, location)| PlacedBody { index, location }));
        self.body_bytes = total_bytes(self.bodies.iter());
    }

    /// Updates the place of a body that the journal has moved, unless the body was replaced since.
    pub fn body_moved(&mut self, index: u64, from: Location, to: Location) {
        move_body(&mut self.bodies, index, from, to);
    }

    pub fn prefix(&self) -> EntryId {
        self.prefix
    }

    /// The term of an entry that was compacted since the start, if it is still known.
    pub fn compacted_term(&self, index: u64) -> Option<u64> {
        let run = self.terms.iter().rfind(|(first, _)| *first <= index);
        run.filter(|_| index <= self.prefix.index).map(|(_, term)| *term)
    }

    /// The index after which the journal's log starts. It is at or below the prefix.
    pub fn compacted(&self) -> u64 {
        self.compacted
    }

    pub fn set_compacted(&mut self, index: u64) {
        invariant!(index <= self.prefix.index, "the journal's log starts at or below the prefix");
        self.compacted = index;
    }

    /// Records the place of the entry at the prefix. The journal's log must start just before that entry.
    pub fn set_at_prefix(&mut self, location: Location) {
        invariant!(self.compacted + 1 == self.prefix.index, "the entry at the prefix is the journal's first");
        self.at_prefix = Some(location);
    }

    /// The index after which [`GroupLog::entry_at`] finds the entries.
    pub fn entries_after(&self) -> u64 {
        if self.at_prefix.is_some() { self.compacted } else { self.prefix.index }
    }

    /// Returns the term and the place of a durable entry.
    pub fn entry_at(&self, index: u64) -> Option<(u64, Location)> {
        let at_prefix = self.at_prefix.filter(|_| index == self.prefix.index && index > self.compacted);
        Some((self.term(index).ok()?, at_prefix.or_else(|| self.location_above(index))?))
    }

    /// Returns the places of the durable entries `after + 1..=to` that are above the prefix.
    pub fn locations_between(&self, after: u64, to: u64) -> impl Iterator<Item = Location> + '_ {
        let count = |index: u64| (index.clamp(self.prefix.index, self.last()) - self.prefix.index) as usize;
        let slots = self.slots.range(count(after.min(to))..count(to));
        slots.filter_map(|slot| slot.place.map(|(segment, offset)| Location { segment, offset, len: slot.bytes }))
    }

    pub fn last(&self) -> u64 {
        self.prefix.index + self.slots.len() as u64
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Counts the entries above the prefix.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    /// Returns the number of entries above `index`, and the bytes of their payloads.
    pub fn size_above(&self, index: u64) -> (usize, u64) {
        let first = self.position(index + 1).unwrap_or(0).min(self.slots.len());
        (self.slots.len() - first, self.slots.range(first..).map(|slot| u64::from(slot.bytes)).sum())
    }

    /// Returns the entries above `index` whose payloads have at most `bytes` bytes, ascending.
    pub fn short_above(&self, index: u64, bytes: u32) -> impl Iterator<Item = u64> + '_ {
        let first = index.max(self.prefix.index) + 1;
        (first..=self.last()).filter(move |index| self.slot(*index).is_some_and(|slot| slot.bytes <= bytes))
    }

    fn slot(&self, index: u64) -> Option<&Slot> {
        self.slots.get(self.position(index)?)
    }

    fn position(&self, index: u64) -> Option<usize> {
        let distance = index.checked_sub(self.prefix.index + 1)?;
        usize::try_from(distance).ok()
    }

    /// Appends entries that are about to be written. Drops the entries that they replace (Raft §5.3).
    pub fn append(&mut self, entries: &[Entry], write: BatchId) {
        let Some(first) = entries.first() else { return };
        invariant!(first.index > self.prefix.index, "a compacted entry is never replaced");
        self.truncate(first.index);
        for entry in entries {
            let payload = to_keep(entry_payload(entry));
            self.push_slot(entry.term, u32::try_from(payload.len()).unwrap_or(u32::MAX), None);
            invariant!(entry.index == self.last(), "the log has no gaps");
            self.writing.push_back((self.last(), write));
            self.payloads.push_back(Some(payload));
        }
    }

    fn truncate(&mut self, from: u64) {
        let keep = self.position(from).unwrap_or(0).min(self.slots.len());
        let dropped = self.slots.len() - keep;
        for slot in self.slots.drain(keep..) {
            self.bytes -= u64::from(slot.bytes);
        }
        self.payloads.truncate(self.payloads.len().saturating_sub(dropped));
        let last = self.last();
        while self.writing.pop_back_if(|(index, _)| *index > last).is_some() {}
        while self.terms.pop_back_if(|(first, _)| *first > last).is_some() {}
    }

    /// Records that the entry is durable at `location`. Its payload may then be evicted from memory. Returns false if
    /// the reported entry was truncated since.
    pub fn durable(&mut self, index: u64, write: BatchId, location: Location) -> bool {
        let Ok(at) = self.writing.binary_search_by_key(&index, |(index, _)| *index) else { return false };
        planted_bug!(LateReportAccepted => let write = self.writing[at].1);
        if self.writing[at].1 != write {
            return false;
        }
        self.writing.remove(at);
        let slot = self.position(index).and_then(|position| self.slots.get_mut(position));
        let Some(slot) = slot else {
            impossible!("an entry is not compacted before it is durable");
            return true;
        };
        invariant!(slot.place.is_none(), "an entry becomes durable once");
        slot.place = Some((location.segment, location.offset));
        true
    }

    pub fn evict(&mut self, index: u64) {
        if self.slot(index).is_none_or(|slot| slot.place.is_none()) {
            return;
        }
        if let Some(at) = self.payload_position(index) {
            self.payloads[at] = None;
        }
        while self.payloads.pop_front_if(|payload| payload.is_none()).is_some() {}
        if self.payloads.is_empty() {
            self.payloads = VecDeque::new();
        }
    }

    /// Drops the durable payloads up to `index` from memory.
    pub fn evict_to(&mut self, index: u64) {
        let durable = self.writing.front().map_or(self.last(), |(first, _)| first - 1);
        let kept = (self.last() - index.min(durable)) as usize;
        self.payloads.drain(..self.payloads.len().saturating_sub(kept));
        if self.payloads.capacity() > 16 && self.payloads.len() < self.payloads.capacity() / 4 {
            self.payloads.shrink_to(self.payloads.len() * 2);
        }
    }

    pub fn is_cached(&self, index: u64) -> bool {
        self.payload_position(index).is_some_and(|at| self.payloads[at].is_some())
    }

    fn payload_position(&self, index: u64) -> Option<usize> {
        let behind = usize::try_from(self.last().checked_sub(index)?).ok()?;
        self.payloads.len().checked_sub(behind.checked_add(1)?)
    }

    /// Tells whether all entries up to `index` can be read from disk.
    pub fn is_durable_to(&self, index: u64) -> bool {
        index <= self.last() && self.writing.front().is_none_or(|(first, _)| *first > index)
    }

    /// Compacts the log up to `index`. Of the payloads in `above + 1..=index`, only those in `live` (ascending) are
    /// kept. Bodies outside this range stay, as in the journal. Returns the indexes of `live` whose payloads are here.
    pub fn compact(&mut self, above: u64, index: u64, mut live: Vec<u64>) -> Vec<u64> {
        let Ok(term) = self.term(index) else {
            impossible!("a compaction ends at an entry of the log");
            return Vec::new();
        };
        self.sorting = true;
        let mut bodies = Bodies::default();
        let mut before = Seeker::new(self.bodies.from(above + 1));
        let mut found = Vec::new();
        live.retain(|body| {
            let is_decided = (above + 1..=index).contains(body);
            let location = is_decided.then(|| before.seek(*body).or_else(|| self.location_above(*body))).flatten();
            found.extend(location.map(|location| PlacedBody { index: *body, location }));
            if found.len() == ADDED_TOGETHER {
                bodies.extend(found.drain(..));
            }
            location.is_some()
        });
        drop(before);
        bodies.extend(found.into_iter().chain(self.bodies.from(index + 1)));
        self.body_bytes += total_bytes(bodies.iter());
        self.body_bytes -= total_bytes(self.bodies.from(above + 1));
        self.bodies.remove_from(above + 1);
        if self.bodies.is_empty() {
            self.bodies = bodies;
        } else {
            self.bodies.extend(bodies.iter());
        }
        while self.prefix.index < index {
            let Some(slot) = self.slots.pop_front() else { break };
            self.bytes -= u64::from(slot.bytes);
            self.prefix.index += 1;
        }
        (self.prefix, self.compacted) = (EntryId { index, term }, index);
        let left = self.slots.len();
        self.payloads.drain(..self.payloads.len().saturating_sub(left));
        while self.terms.get(COMPACTED_TERMS).is_some_and(|(first, _)| *first <= index + 1) {
            self.terms.pop_front();
        }
        if self.slots.capacity() > 1024 && left < self.slots.capacity() / 4 {
            self.slots.shrink_to(left * 2);
        }
        debug_assert_eq!(self.body_bytes, total_bytes(self.bodies.iter()));
        self.sorting = false;
        live
    }

    /// Forgets the places of dead payloads below the prefix.
    pub fn forget(&mut self, indexes: &[u64]) {
        if indexes.len() >= ADDED_TOGETHER && indexes.is_sorted() {
            return self.bodies.remove_each(indexes, |body| {
                self.body_bytes -= u64::from(body.location.len);
                true
            });
        }
        for index in indexes {
            self.body_bytes -= total_bytes(self.bodies.remove(index));
        }
    }

    /// Replaces the log by an empty log that starts after a snapshot. `bodies` are the snapshot's live payloads.
    /// Existing bodies above the snapshot's index stay, as in the journal.
    pub fn reset(&mut self, index: u64, term: u64, mut bodies: Bodies) {
        self.sorting = true;
        self.truncate(self.prefix.index + 1);
        invariant!(self.bytes == 0 && self.payloads.is_empty(), "an emptied log holds no payloads");
        self.terms.clear();
        bodies.extend(self.bodies.from(index + 1));
        (self.prefix, self.compacted) = (EntryId { index, term }, index);
        self.body_bytes = total_bytes(bodies.iter());
        self.bodies = bodies;
        self.sorting = false;
    }

    /// Returns the payload's place on disk, if the entry is above the prefix and durable.
    fn location_above(&self, index: u64) -> Option<Location> {
        let slot = self.slot(index)?;
        let (segment, offset) = slot.place?;
        Some(Location { segment, offset, len: slot.bytes })
    }

    /// Returns the payload's place, if it is on disk.
    pub fn location(&self, index: u64) -> Option<Location> {
        if index <= self.prefix.index {
            return self.bodies.get(&index).map(|body| body.location);
        }
        self.location_above(index)
    }

    /// Returns a look-up for the places of the payloads that are not in memory. It is fastest for ascending indexes.
    pub fn disk_place_finder(&self) -> impl FnMut(u64) -> Option<Location> {
        let mut find_body = finder(&self.bodies);
        move |index: u64| match index <= self.prefix.index {
            true => find_body(index),
            false => self.location_above(index).filter(|_| self.cached(index).is_none()),
        }
    }

    /// The places of payloads that were written as bodies, or that the prefix has passed.
    pub fn bodies(&self) -> &Bodies {
        &self.bodies
    }

    pub fn body_bytes(&self) -> u64 {
        self.body_bytes
    }

    /// For each index, returns the place that its payload will have once the prefix has passed it. `indexes` ascend.
    pub fn body_locations<'a>(&'a self, indexes: &'a [u64]) -> impl Iterator<Item = Option<Location>> + 'a {
        let mut bodies = Seeker::new(self.bodies.iter());
        indexes.iter().map(move |index| bodies.seek(*index).or_else(|| self.location_above(*index)))
    }

    pub fn reader(&self) -> &R {
        &self.reader
    }

    /// Returns the payload, from memory or from disk, or `None` if it is not here.
    pub fn payload(&self, index: u64) -> Option<std::result::Result<Bytes, ReadError>> {
        if let Some(payload) = self.cached(index) {
            return Some(Ok(payload));
        }
        let read = self.read_from_disk(index);
        if let Some(Err(_)) = read {
            self.unreadable.borrow_mut().insert(index);
        }
        read
    }

    /// Returns the payload, unless that would wait for the disk.
    pub fn payload_now(&self, index: u64) -> std::result::Result<Bytes, PayloadError> {
        if let Some(payload) = self.cached(index) {
            return Ok(payload);
        }
        let location = self.location(index).ok_or(PayloadError::NoPayload(index))?;
        let read = self.reader.read_now(location).ok_or(PayloadError::OnDisk(location))?;
        if read.is_err() {
            self.unreadable.borrow_mut().insert(index);
        }
        Ok(read?)
    }

    /// Returns the payload of an entry above the prefix, if it is in memory.
    pub fn cached(&self, index: u64) -> Option<Bytes> {
        if index <= self.prefix.index {
            return None;
        }
        self.payloads.get(self.payload_position(index)?)?.clone()
    }

    fn read_from_disk(&self, index: u64) -> Option<std::result::Result<Bytes, ReadError>> {
        self.location(index).map(|location| self.reader.read(location))
    }

    /// Tells whether the payload should be on disk, but cannot be read.
    pub fn is_lost(&self, index: u64) -> bool {
        let is_known = self.location(index).is_some_and(|location| self.lost.contains(&location));
        is_known || matches!(self.read_from_disk(index), Some(Err(_)))
    }

    /// Records that nothing can be read at this place, so that nobody waits for the disk again.
    pub fn lost_at(&mut self, location: Location) {
        self.lost.insert(location);
    }

    /// Returns the payloads that could not be read since the last call.
    pub fn take_unreadable(&self) -> BTreeSet<u64> {
        self.unreadable.take()
    }

    /// Takes the log out, and leaves an empty log.
    pub fn take(&mut self) -> Self {
        let prefix = EntryId { index: 0, term: 0 };
        let empty = Self::new(self.reader.clone(), HardState::default(), ConfState::default(), prefix);
        std::mem::replace(self, empty)
    }

    /// Drops all payloads from memory. They must be durable, since they are read from disk from now on.
    pub fn drop_cached(&mut self) {
        invariant!(self.writing.is_empty(), "only durable payloads leave memory");
        self.payloads = VecDeque::new();
    }

    /// Drops the payloads from memory, but for those that are not durable yet.
    pub fn drop_durable(&mut self) {
        let writing = self.writing.front().map_or(0, |(first, _)| (self.last() + 1 - first) as usize);
        self.payloads = self.payloads.split_off(self.payloads.len().saturating_sub(writing));
    }

    /// Prepares the log for a new raft-rs node, which starts from this state.
    pub fn begin_again(&mut self, state: HardState, conf: ConfState) {
        self.initial = RaftState::new(state, conf);
        self.snapshot = None;
        self.snapshot_wanted.take();
        self.unreadable.take();
    }

    /// Returns the followers for which raft-rs has asked for a missing snapshot since the last call.
    pub fn take_snapshot_wanted(&self) -> BTreeSet<u64> {
        self.snapshot_wanted.take()
    }

    /// Offers raft-rs the metadata of a snapshot to send, or withdraws them.
    pub fn set_snapshot(&mut self, snapshot: Option<Snapshot>) {
        self.snapshot = snapshot;
    }
}

#[cfg(test)]
mod tests {
    use raft::{Error, GetEntriesContext, StorageError};

    use super::*;
    use crate::wire_messages::entry;

    /// Returns the offset of the place as the payload.
    #[derive(Clone)]
    struct Echo;

    impl EntryReader for Echo {
        fn read(&self, location: Location) -> std::result::Result<Bytes, ReadError> {
            Ok(location.offset.to_le_bytes().to_vec().into())
        }
    }

    fn at(offset: u32) -> Location {
        Location { segment: 0, offset, len: 4 }
    }

    fn log() -> GroupLog<Echo> {
        GroupLog::new(Echo, HardState::default(), ConfState::default(), EntryId { index: 10, term: 1 })
    }

    fn entries(range: std::ops::Range<u64>, term: u64) -> Vec<Entry> {
        range.map(|index| entry(index, term, vec![term as u8; 100].into())).collect()
    }

    #[test]
    fn a_late_write_report_for_a_truncated_entry_is_ignored() {
        let mut log = log();
        log.append(&entries(11..14, 1), BatchId(1));
        log.append(&entries(12..13, 2), BatchId(2));
        assert!(log.durable(11, BatchId(1), at(1)));
        assert!(!log.durable(12, BatchId(1), at(2)));
        assert!(!log.durable(13, BatchId(1), at(3)));
        log.evict(12);
        assert_eq!(log.payload(12).unwrap().unwrap(), vec![2; 100]);
        assert!(log.durable(12, BatchId(2), at(4)));
        assert_eq!((log.last(), log.term(12)), (12, Ok(2)));
        assert_eq!(log.bytes(), 200);
    }

    #[test]
    fn a_payload_leaves_memory_only_when_it_is_on_disk() {
        let mut log = log();
        log.append(&entries(11..12, 1), BatchId(1));
        log.evict(11);
        assert_eq!(log.payload(11).unwrap().unwrap(), vec![1; 100]);
        log.durable(11, BatchId(1), at(7));
        log.evict(11);
        assert_eq!(log.payload(11).unwrap().unwrap(), 7u32.to_le_bytes().to_vec());
    }

    #[test]
    fn a_size_limit_on_log_entries_still_returns_one_entry() {
        let mut log = log();
        log.append(&entries(11..21, 1), BatchId(1));
        let get = |low, high, size| log.entries(low, high, size, GetEntriesContext::empty(false));
        assert_eq!(get(11, 21, None).unwrap().len(), 10);
        assert_eq!(get(11, 21, Some(0)).unwrap().len(), 1);
        assert_eq!(get(12, 21, Some(250)).unwrap().len(), 2);
        assert_eq!(get(10, 12, None), Err(Error::Store(StorageError::Compacted)));
        assert_eq!(get(20, 22, None), Err(Error::Store(StorageError::Unavailable)));
    }

    #[test]
    fn compaction_keeps_live_payloads_and_the_last_term() {
        let mut log = log();
        log.append(&entries(11..16, 3), BatchId(1));
        for index in 11..16 {
            log.durable(index, BatchId(1), at(index as u32));
        }
        log.push_body(12, at(99));
        assert_eq!(log.compact(0, 13, vec![10, 11, 12, 14]), [11, 12], "10 is not here, 14 is above");
        assert_eq!((log.prefix(), log.first_index()), (EntryId { index: 13, term: 3 }, Ok(14)));
        let offset = |index| log.location(index).map(|location| location.offset);
        assert_eq!(offset(11), Some(11));
        // The body that was there before the compaction is used, as in the journal.
        assert_eq!(offset(12), Some(99));
        assert_eq!(offset(13), None);
        assert_eq!(log.bytes(), 200);
        // A move applies only if the payload is still at its old place.
        let [first, _, last] = [11, 12, 14].map(|index| log.location(index).unwrap());
        log.body_moved(11, first, at(200));
        log.body_moved(12, at(12), at(201));
        log.body_moved(14, last, at(202));
        assert_eq!([11, 12, 14].map(|index| log.location(index)), [Some(at(200)), Some(at(99)), Some(last)]);
        log.forget(&[11]);
        assert!(log.payload(11).is_none());
    }

    #[test]
    fn a_body_above_the_prefix_survives_compactions_and_resets() {
        let mut log = log();
        log.append(&entries(11..16, 1), BatchId(1));
        for index in 11..16 {
            log.durable(index, BatchId(1), at(index as u32));
        }
        log.push_body(15, at(99));
        log.compact(0, 12, vec![11]);
        assert_eq!(log.compact(12, 15, vec![15]), [15]);
        assert!(log.location(11).is_some(), "what lay below the prefix already was not asked about");
        assert_eq!(log.location(15), Some(at(99)), "the journal counts the body, and may drop the entry's segment");
        log.push_body(25, at(98));
        log.reset(20, 2, Bodies::default());
        log.append(&entries(21..27, 2), BatchId(2));
        assert_eq!((log.compact(20, 26, vec![25]), log.location(25)), (vec![25], Some(at(98))));
    }
}
