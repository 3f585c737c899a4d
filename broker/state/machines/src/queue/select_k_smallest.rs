//! Selects the k values with the smallest keys from millions, without collecting them all.

use std::collections::BTreeMap;

pub(super) struct SmallestK<K, V> {
    count: usize,
    kept: BTreeMap<K, V>,
}

impl<K: Ord, V> SmallestK<K, V> {
    pub(super) fn new(count: usize) -> Self {
        Self { count, kept: BTreeMap::new() }
    }

    /// Returns whether the key is among the least so far. Keys must be unique.
    pub(super) fn offer(&mut self, key: K, value: V) -> bool {
        if self.kept.len() >= self.count {
            let Some(last) = self.kept.last_entry().filter(|last| *last.key() > key) else { return false };
            last.remove();
        }
        self.kept.insert(key, value);
        true
    }

    pub(super) fn into_sorted(self) -> impl Iterator<Item = (K, V)> {
        self.kept.into_iter()
    }
}
