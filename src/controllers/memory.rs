//! What the operator remembers about objects between passes. It has an entry for an object only while that exists: see
//! [`Context::forget_all_but`](super::Context::forget_all_but).

use std::{
    collections::{HashMap, HashSet},
    sync::{Mutex, MutexGuard, PoisonError},
};

use super::cluster_view::observe::Memory;

#[derive(Default)]
pub struct Memories {
    pub(super) clusters: ByUid<Memory>,
    /// For objects of every kind, how many passes in a row have failed.
    pub(super) failures: ByUid<u32>,
}

impl Memories {
    pub(super) fn forget_all_but(&self, existing: &HashSet<String>) {
        let Self { clusters, failures } = self;
        clusters.forget_all_but(existing);
        failures.forget_all_but(existing);
    }
}

/// A value for each object.
#[derive(Default)]
pub(super) struct ByUid<T>(Mutex<HashMap<String, T>>);

impl<T: Default> ByUid<T> {
    /// Calls `with` with the object's value, which begins as the default.
    pub fn with<R>(&self, uid: &str, with: impl FnOnce(&mut T) -> R) -> R {
        with(self.lock().entry(uid.to_owned()).or_default())
    }

    pub fn forget(&self, uid: &str) {
        self.lock().remove(uid);
    }

    fn forget_all_but(&self, existing: &HashSet<String>) {
        self.lock().retain(|uid, _| existing.contains(uid));
    }

    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.lock().len()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
