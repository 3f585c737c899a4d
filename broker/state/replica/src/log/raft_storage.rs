//! Implements the `Storage` trait through which raft-rs reads the log.

use std::ops::Range;

use bytes::Bytes;
use holdfast_journal::{EntryReader, Location, ReadError};
use holdfast_machines::invariant;
use raft::eraftpb::{Entry, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Result, Storage, StorageError};

use super::GroupLog;
use crate::host::panic_guard::note_disk_error;
use crate::wire_messages::entry;

impl<R: EntryReader> GroupLog<R> {
    /// The first of these indexes whose entries fit into `limit` bytes, and at least one.
    fn fitting(&self, indexes: Range<u64>, limit: u64) -> Range<u64> {
        let mut size = 0u64;
        let end = indexes.clone().find(|index| {
            let slot = self.slot(*index);
            invariant!(slot.is_some(), "each index between the prefix and the end has a slot");
            // Add the size of the entry's other fields, about as raft-rs counts them.
            size = size.saturating_add(slot.map_or(0, |slot| u64::from(slot.bytes)) + 12);
            size > limit && *index > indexes.start
        });
        indexes.start..end.unwrap_or(indexes.end)
    }

    fn places_of_uncached(&self, indexes: Range<u64>) -> Result<Vec<Location>> {
        let places = indexes.filter(|index| self.cached(*index).is_none()).map(|index| self.location_above(index));
        places.collect::<Option<_>>().ok_or(Error::Store(StorageError::Unavailable))
    }

    fn entry_with(&self, index: u64, read: std::result::Result<Bytes, ReadError>) -> Result<Entry> {
        let payload = read.map_err(|error| {
            self.unreadable.borrow_mut().insert(index);
            note_disk_error(index, &error);
            Error::Store(StorageError::Other(Box::new(error)))
        })?;
        Ok(entry(index, self.term(index)?, payload))
    }

    /// Waits for the disk. Payloads are read together, since a start may have to apply a million of them.
    fn entries_now(&self, indexes: Range<u64>) -> Result<Vec<Entry>> {
        let places = self.places_of_uncached(indexes.clone())?;
        let (mut read, mut entries) = (self.reader.read_all(&places), Vec::with_capacity(indexes.clone().count()));
        for index in indexes {
            let payload = self.cached(index).map(Ok).or_else(|| read.next());
            entries.push(self.entry_with(index, payload.ok_or(Error::Store(StorageError::Unavailable))?)?);
        }
        Ok(entries)
    }

    /// Ends before the first entry that would have to wait for the disk.
    fn entries_for_follower(&self, indexes: Range<u64>, append: GetEntriesContext) -> Result<Vec<Entry>> {
        let mut entries = Vec::with_capacity(indexes.clone().count());
        for index in indexes.clone() {
            if let Some(payload) = self.cached(index) {
                entries.push(self.entry_with(index, Ok(payload))?);
                continue;
            }
            // If nothing more may be read in this tick, raft-rs asks again after the follower's next answer.
            if self.reads_left.get() == 0 {
                break;
            }
            let place = self.location_above(index).ok_or(Error::Store(StorageError::Unavailable))?;
            let mut catch_up = self.catch_up.borrow_mut();
            let catch_up = catch_up.get_or_insert_default();
            let Some(read) = catch_up.payload(place, &self.reader) else {
                if entries.is_empty() {
                    catch_up.miss(self.places_of_uncached(indexes.clone())?, append);
                }
                break;
            };
            self.reads_left.set(self.reads_left.get().saturating_sub(place.len.into()));
            entries.push(self.entry_with(index, read)?);
        }
        match entries.is_empty() && !indexes.is_empty() {
            true => Err(Error::Store(StorageError::LogTemporarilyUnavailable)),
            false => Ok(entries),
        }
    }
}

impl<R: EntryReader> Storage for GroupLog<R> {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(self.initial.clone())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        if low <= self.prefix.index {
            return Err(Error::Store(StorageError::Compacted));
        }
        if high > self.last() + 1 {
            return Err(Error::Store(StorageError::Unavailable));
        }
        let wanted = self.fitting(low..high, max_size.into().unwrap_or(u64::MAX));
        if context.can_async() { self.entries_for_follower(wanted, context) } else { self.entries_now(wanted) }
    }

    fn term(&self, index: u64) -> Result<u64> {
        if index == self.prefix.index {
            return Ok(self.prefix.term);
        }
        if index < self.prefix.index {
            return Err(Error::Store(StorageError::Compacted));
        }
        if index > self.last() {
            return Err(Error::Store(StorageError::Unavailable));
        }
        let runs = self.terms.partition_point(|(first, _)| *first <= index);
        let run = runs.checked_sub(1).and_then(|at| self.terms.get(at));
        invariant!(run.is_some(), "each entry above the prefix has a term");
        run.map(|(_, term)| *term).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.prefix.index + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, request_index: u64, to: u64) -> Result<Snapshot> {
        match &self.snapshot {
            // raft-rs ignores a snapshot whose membership does not include the receiver, for example a learner that was
            // added later.
            Some(snapshot) if snapshot.get_metadata().index >= request_index && knows(snapshot, to) => {
                Ok(snapshot.clone())
            }
            _ => {
                self.snapshot_wanted.borrow_mut().insert(to);
                Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable))
            }
        }
    }
}

fn knows(snapshot: &Snapshot, id: u64) -> bool {
    let conf = snapshot.get_metadata().get_conf_state();
    [&conf.voters, &conf.learners, &conf.voters_outgoing, &conf.learners_next].iter().any(|ids| ids.contains(&id))
}
