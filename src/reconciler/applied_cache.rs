//! Caches a hash of each object that the operator has applied, to skip writes that change nothing.

use std::{
    collections::{HashMap, HashSet, hash_map},
    sync::Mutex,
};

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Resource, ResourceExt,
    core::{ObjectMeta, PartialObjectMeta},
};

use crate::formats::digest::hex_digest;

/// The hash of each object as it was last applied. A pass over an unchanged cluster writes nothing.
///
/// An entry is dropped when the watch shows a version that the operator did not write. The next pass then writes the
/// object again. Secrets are not watched. Each pass reads them and compares their versions instead.
///
/// A member's ConfigMap and StatefulSet are rendered only when their inputs change, so that an upgraded operator
/// restarts nothing. Until then, manual changes of these two objects stay.
#[derive(Debug, Default)]
pub struct AppliedCache {
    entries: Mutex<HashMap<Key, Entry>>,
    /// The objects that are being written, each with the version that the watch has shown meanwhile. The watch may be
    /// faster than the response to the write.
    seen: Mutex<HashMap<Key, Option<String>>>,
}

pub(crate) type Key = (String, String, String);

/// The hash of an object that does not exist.
const ABSENT: &str = "absent";

#[derive(Debug)]
struct Entry {
    hash: String,
    version: Option<String>,
    /// UID of the cluster that the object was written for.
    owner: String,
}

pub(crate) struct PendingWrite<'a> {
    cache: &'a AppliedCache,
    key: Key,
}

pub(crate) fn key(kind: &str, namespace: &str, name: &str) -> Key {
    (kind.to_owned(), namespace.to_owned(), name.to_owned())
}

/// Identifies a version of an object, except for its status. The generation does not change with labels, annotations
/// and owners, so the version contains these too. Objects without a generation have their resource version instead.
fn version(meta: &ObjectMeta) -> Option<String> {
    let noted = || format!("{:?}{:?}{:?}", meta.labels, meta.annotations, meta.owner_references);
    let generation = meta.generation.map(|generation| format!("g{generation} {}", hex_digest(&noted())));
    generation.or_else(|| meta.resource_version.clone())
}

impl AppliedCache {
    pub(crate) fn holds(&self, key: &Key, hash: &str) -> bool {
        self.lock().get(key).is_some_and(|entry| entry.hash == hash)
    }

    /// Was the object last written for this cluster, without a later change by anybody else?
    pub fn is_of(&self, owner_uid: &str, kind: &str, namespace: &str, name: &str) -> bool {
        self.lock()
            .get(&key(kind, namespace, name))
            .is_some_and(|entry| entry.owner == owner_uid && entry.hash != ABSENT)
    }

    /// Is the object known not to exist?
    pub(crate) fn is_absent(&self, key: &Key) -> bool {
        self.holds(key, ABSENT)
    }

    /// Notes that the object does not exist, until it is written or the watch shows it.
    pub(crate) fn record_absent(&self, key: Key, owner: String) {
        self.lock().insert(key, Entry { hash: ABSENT.into(), version: None, owner });
    }

    /// Begins a write, and drops the cached entry. None if another write of the object is in progress.
    pub(crate) fn begin(&self, key: &Key) -> Option<PendingWrite<'_>> {
        match self.lock_seen().entry(key.clone()) {
            hash_map::Entry::Occupied(_) => return None,
            hash_map::Entry::Vacant(free) => free.insert(None),
        };
        self.lock().remove(key);
        Some(PendingWrite { cache: self, key: key.clone() })
    }

    /// Notes a version that the watch has shown, or the object's deletion.
    pub fn on_watch_event<K: Resource<DynamicType = ()>>(&self, meta: &PartialObjectMeta<K>, gone: bool) {
        let (namespace, name) = (meta.namespace().unwrap_or_default(), meta.name_any());
        self.compare(key(&K::kind(&()), &namespace, &name), Some(&meta.metadata).filter(|_| !gone));
    }

    /// Notes the version of a Secret that was read; None if there is no such Secret.
    pub fn read_secret(&self, namespace: &str, name: &str, found: Option<&Secret>) {
        self.compare(key("Secret", namespace, name), found.map(|secret| &secret.metadata));
    }

    pub fn forget(&self, kind: &str, namespace: &str, name: &str) {
        self.lock().remove(&key(kind, namespace, name));
    }

    /// Drops the entries of owners with other UIDs than these. No watch reports that their Secrets are gone.
    pub(super) fn forget_all_but(&self, existing: &HashSet<String>) {
        self.lock().retain(|_, entry| existing.contains(&entry.owner));
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.lock().len()
    }

    fn compare(&self, key: Key, found: Option<&ObjectMeta>) {
        if let Some(seen) = self.lock_seen().get_mut(&key) {
            *seen = Some(found.and_then(version).unwrap_or_default());
        }
        let mut entries = self.lock();
        let stale = |entry: &Entry| found.is_none_or(|meta| entry.version != version(meta));
        if entries.get(&key).is_some_and(stale) {
            entries.remove(&key);
        }
    }

    fn lock_seen(&self) -> std::sync::MutexGuard<'_, HashMap<Key, Option<String>>> {
        self.seen.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<Key, Entry>> {
        self.entries.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl PendingWrite<'_> {
    /// Ends a successful write. Caches the object, unless the watch has shown a version that somebody else wrote.
    pub(crate) fn done(self, hash: String, owner_uid: &str, meta: &ObjectMeta) {
        let version = version(meta);
        let seen = self.cache.lock_seen().get(&self.key).cloned().flatten();
        if seen.is_none() || seen == version {
            let entry = Entry { hash, version, owner: owner_uid.to_owned() };
            self.cache.lock().insert(self.key.clone(), entry);
        }
    }
}

impl Drop for PendingWrite<'_> {
    fn drop(&mut self) {
        self.cache.lock_seen().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(generation: i64, label: &str) -> ObjectMeta {
        let labels = Some([("mine".to_owned(), label.to_owned())].into());
        ObjectMeta { generation: Some(generation), labels, ..ObjectMeta::default() }
    }

    #[test]
    fn foreign_changes_invalidate_the_cache_of_applied_objects() {
        let key = || key("Service", "ns", "demo");
        let ours = seen(3, "ours");
        // What the watch shows before the response to the write, what it shows afterwards, and whether the write is
        // cached.
        type Step<'a> = (Option<ObjectMeta>, Option<ObjectMeta>, bool);
        let table: [Step<'_>; 5] = [
            (None, None, true),
            (Some(ours.clone()), Some(ours.clone()), true),
            (Some(seen(4, "ours")), None, false),
            (None, Some(seen(4, "ours")), false),
            (None, Some(seen(3, "theirs")), false),
        ];
        for (row, (meanwhile, later, known)) in table.into_iter().enumerate() {
            let cache = AppliedCache::default();
            let writing = cache.begin(&key()).expect("nobody else writes");
            meanwhile.iter().for_each(|meta| cache.compare(key(), Some(meta)));
            writing.done("hash".into(), "u", &ours);
            later.iter().for_each(|meta| cache.compare(key(), Some(meta)));
            assert_eq!(cache.holds(&key(), "hash"), known, "row {row}");
            assert_eq!(cache.is_of("u", "Service", "ns", "demo"), known, "row {row}");
            assert!(!cache.is_of("another", "Service", "ns", "demo"), "row {row}");
        }
        let cache = AppliedCache::default();
        let write = || cache.begin(&key()).expect("nobody else writes").done("hash".into(), "u", &ours);
        write();
        cache.compare(key(), None);
        assert!(!cache.holds(&key(), "hash"), "it is gone");
        write();
        let unanswered = cache.begin(&key());
        assert!(unanswered.is_some() && cache.begin(&key()).is_none(), "one write at a time");
        drop(unanswered);
        assert!(!cache.holds(&key(), "hash"), "a write that was not answered may or may not have been done");
        write();
        assert!(cache.holds(&key(), "hash"));
    }
}
