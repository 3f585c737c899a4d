//! The interface by which raft-rs reads the log.

use holdfast_journal::EntryReader;
use holdfast_queue::{impossible, invariant};
use raft::eraftpb::{Entry, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Result, Storage, StorageError};

use super::GroupLog;
use crate::envelope::entry;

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
        if low <= self.prefix.0 {
            return Err(Error::Store(StorageError::Compacted));
        }
        if high > self.last() + 1 {
            return Err(Error::Store(StorageError::Unavailable));
        }
        let limit = max_size.into().unwrap_or(u64::MAX);
        let mut size = 0u64;
        // Payloads on disk are read together, since a start may have to apply a million of them.
        let (mut found, mut on_disk) = (Vec::new(), Vec::new());
        for index in low..high {
            let Some(slot) = self.slot(index) else {
                impossible!("each index between the prefix and the end has a slot");
                return Err(Error::Store(StorageError::Unavailable));
            };
            // Add the size of the entry's other fields, about as raft-rs counts them.
            size = size.saturating_add(u64::from(slot.bytes) + 12);
            if size > limit && !found.is_empty() {
                break;
            }
            let cached = self.cached(index);
            if cached.is_none() && context.can_async() {
                // If nothing more may be read in this tick, raft-rs asks again after the follower's next answer.
                match self.reads_left.get() {
                    0 if found.is_empty() => return Err(Error::Store(StorageError::LogTemporarilyUnavailable)),
                    0 => break,
                    left => self.reads_left.set(left.saturating_sub(u64::from(slot.bytes))),
                }
            }
            if cached.is_none() {
                on_disk.push(self.location_above(index).ok_or(Error::Store(StorageError::Unavailable))?);
            }
            found.push((index, cached));
        }
        let mut read = self.reader.read_all(&on_disk);
        let mut entries = Vec::with_capacity(found.len());
        for (index, cached) in found {
            let payload = match cached.map(Ok).or_else(|| read.next()) {
                Some(Ok(payload)) => payload,
                Some(Err(error)) => {
                    self.unreadable.borrow_mut().insert(index);
                    return Err(Error::Store(StorageError::Other(Box::new(error))));
                }
                None => return Err(Error::Store(StorageError::Unavailable)),
            };
            entries.push(entry(index, self.term(index)?, payload));
        }
        Ok(entries)
    }

    fn term(&self, index: u64) -> Result<u64> {
        if index == self.prefix.0 {
            return Ok(self.prefix.1);
        }
        if index < self.prefix.0 {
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
        Ok(self.prefix.0 + 1)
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
