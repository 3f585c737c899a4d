//! Puts a timeout on each storage call with which a restore or a standby accesses a backup archive, so that a hanging
//! store cannot block a forced failover.
//!
//! An object store may take minutes to fail, and a directory may hang for ever, so each call runs on a thread of its
//! own. The wait also ends when an admin request is pending.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use holdfast_archive::{Archive, Creation, Error, Keys, Store, StoreError};

use super::Shared;
use crate::config::archive::SourceConfig;

/// How often a call looks whether a request waits.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct Opener {
    config: Option<SourceConfig>,
    store: Option<Arc<dyn Store>>,
    shared: Arc<Shared>,
}

impl Opener {
    pub fn new(config: Option<SourceConfig>, shared: Arc<Shared>) -> Self {
        Self { config, store: None, shared }
    }

    /// Returns the archive with the keys as they are now. Its calls fail when a request waits, or after `timeout`.
    pub fn open(&mut self, timeout: Duration) -> Result<Archive, Error> {
        let none = || StoreError::Refused("this member's configuration has no `source` any more".into());
        let config = self.config.as_ref().ok_or_else(none)?;
        let keys = config.encryption.as_ref().map_or_else(|| Ok(Keys::default()), |encryption| encryption.read());
        let keys = keys.map_err(|error| Error::Keys(error.to_string()))?;
        let store = self.store.take().map_or_else(|| config.store.open(), Ok);
        let store = self.store.insert(store.map_err(|error| StoreError::Refused(error.to_string()))?).clone();
        Ok(Archive::new(Arc::new(TimeoutStore { store, timeout, shared: self.shared.clone() }), keys))
    }
}

struct TimeoutStore {
    store: Arc<dyn Store>,
    timeout: Duration,
    shared: Arc<Shared>,
}

impl TimeoutStore {
    fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&dyn Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let (store, began, (reply, answer)) = (self.store.clone(), Instant::now(), channel());
        let started = super::spawn("source-call", move || drop(reply.send(call(&*store))));
        started.map_err(|failure| StoreError::Unreachable(failure.problem))?;
        loop {
            match answer.recv_timeout(POLL_INTERVAL) {
                Ok(outcome) => return outcome,
                Err(RecvTimeoutError::Timeout) if !self.shared.has_requests() && began.elapsed() < self.timeout => {}
                Err(_) => return Err(StoreError::Unreachable(format!("no answer in {} s", began.elapsed().as_secs()))),
            }
        }
    }
}

impl Store for TimeoutStore {
    fn get(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        let name = name.to_owned();
        self.call(move |store| store.get(&name))
    }

    fn get_all(&self, names: &[String]) -> Result<Vec<Option<Bytes>>, StoreError> {
        let names = names.to_vec();
        self.call(move |store| store.get_all(&names))
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<Creation, StoreError> {
        let name = name.to_owned();
        self.call(move |store| store.create(&name, bytes))
    }

    fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<String>, StoreError> {
        let (folder, after) = (folder.to_owned(), after.to_owned());
        self.call(move |store| store.list(&folder, &after, limit))
    }

    fn delete(&self, _: &[String]) -> Result<(), StoreError> {
        Err(StoreError::Refused("a reader deletes nothing".into()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use holdfast_archive::MemoryStore;

    use super::*;

    #[test]
    fn a_store_that_hangs_is_left_after_the_limit_or_for_a_request() {
        let (store, shared) = (MemoryStore::default(), Arc::new(Shared::default()));
        let with = |timeout| TimeoutStore { store: Arc::new(store.clone()), timeout, shared: shared.clone() };
        assert_eq!(with(Duration::MAX).get("page"), Ok(None));
        // The store answers nobody while its objects are looked at.
        store.with_objects(|_| {
            assert!(matches!(with(Duration::ZERO).get("page"), Err(StoreError::Unreachable(_))));
            shared.waiting.fetch_add(1, Ordering::Relaxed);
            assert!(matches!(with(Duration::MAX).get("page"), Err(StoreError::Unreachable(_))));
        });
    }
}
