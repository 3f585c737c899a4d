//! An in-memory object store, for tests and the simulator.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use crate::{Creation, Store, StoreError};

/// Clones share their objects.
#[derive(Clone, Debug, Default)]
pub struct MemoryStore(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    objects: BTreeMap<String, Bytes>,
    faults: VecDeque<Option<Fault>>,
    locked: BTreeSet<String>,
    requests: u64,
    /// The requests that were made together with an earlier one.
    overlapping: u64,
}

/// What goes wrong with one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Unreachable,
    Refused,
    /// The request has no effect, and the caller cannot know that.
    RequestLost,
    /// The request has its effect, and the caller cannot know that.
    ResponseLost,
    /// A write replaces an existing object, as in a store without conditional writes.
    Overwrites,
}

impl MemoryStore {
    /// Sets the faults of the next requests, one for each. `None` lets a request pass.
    pub fn fail(&self, faults: impl IntoIterator<Item = Option<Fault>>) {
        self.lock().faults = faults.into_iter().collect();
    }

    /// Sets the objects that cannot be deleted, as under a bucket's retention policy.
    pub fn set_locked(&self, names: impl IntoIterator<Item = String>) {
        self.lock().locked = names.into_iter().collect();
    }

    /// Lets a test see or change the objects.
    pub fn with_objects<T>(&self, access: impl FnOnce(&mut BTreeMap<String, Bytes>) -> T) -> T {
        access(&mut self.lock().objects)
    }

    /// The number of requests so far.
    pub fn requests(&self) -> u64 {
        self.lock().requests
    }

    /// As [`MemoryStore::requests`], but those that are made at once count as one.
    pub fn round_trips(&self) -> u64 {
        let inner = self.lock();
        inner.requests - inner.overlapping
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a request. Returns `None` if it or its answer is lost.
    fn request<T>(&self, run: impl FnOnce(&mut Inner, Option<Fault>) -> T) -> Result<Option<T>, StoreError> {
        let mut inner = self.lock();
        inner.requests += 1;
        match inner.faults.pop_front().flatten() {
            Some(Fault::Unreachable) => Err(StoreError::Unreachable("no connection".into())),
            Some(Fault::Refused) => Err(StoreError::Refused("access denied".into())),
            Some(Fault::RequestLost) => Ok(None),
            fault => Ok(Some(run(&mut inner, fault)).filter(|_| fault != Some(Fault::ResponseLost))),
        }
    }

    fn answer<T>(&self, run: impl FnOnce(&mut BTreeMap<String, Bytes>) -> T) -> Result<T, StoreError> {
        self.request(|inner, _| run(&mut inner.objects))?.ok_or_else(|| StoreError::Unreachable("no answer".into()))
    }
}

impl Store for MemoryStore {
    fn get(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        self.answer(|objects| objects.get(name).cloned())
    }

    fn get_all(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        let objects = names.iter().map(|name| self.get(name)).collect::<Result<_, _>>()?;
        self.lock().overlapping += names.len().saturating_sub(1) as u64;
        Ok(objects)
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<Creation, StoreError> {
        let outcome = self.request(|inner, fault| {
            if inner.objects.contains_key(name) && fault != Some(Fault::Overwrites) {
                return Creation::Exists;
            }
            inner.objects.insert(name.to_owned(), bytes);
            Creation::Created
        })?;
        Ok(outcome.unwrap_or_else(|| Creation::Unknown(format!("no answer to the write of {name}"))))
    }

    fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<String>, StoreError> {
        self.answer(|objects| {
            let later = objects.range::<str, _>((Bound::Excluded(after.max(folder)), Bound::Unbounded));
            later.map(|(name, _)| name).take_while(|name| name.starts_with(folder)).take(limit).cloned().collect()
        })
    }

    fn delete(&self, names: &[String]) -> Result<(), StoreError> {
        let (locked, free): (Vec<_>, Vec<_>) = names.iter().partition(|name| self.lock().locked.contains(*name));
        self.answer(|objects| free.into_iter().for_each(|name| drop(objects.remove(name))))?;
        locked.first().map_or(Ok(()), |name| Err(StoreError::Refused(format!("{name} is locked"))))
    }
}
