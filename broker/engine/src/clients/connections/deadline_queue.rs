//! A queue of keys ordered by deadline, so that a periodic timeout check visits only the keys that are due.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::time::Instant;

pub(in crate::clients) struct DeadlineQueue<K> {
    times: BTreeMap<K, Instant>,
    in_order: BTreeSet<(Instant, K)>,
}

impl<K> Default for DeadlineQueue<K> {
    fn default() -> Self {
        Self { times: BTreeMap::new(), in_order: BTreeSet::new() }
    }
}

impl<K: Copy + Ord> DeadlineQueue<K> {
    /// Replaces the key's time, if it has one.
    pub(in crate::clients) fn set(&mut self, key: K, due: Instant) {
        if let Some(before) = self.times.insert(key, due) {
            self.in_order.remove(&(before, key));
        }
        self.in_order.insert((due, key));
    }

    pub(in crate::clients) fn remove(&mut self, key: &K) {
        if let Some(due) = self.times.remove(key) {
            self.in_order.remove(&(due, *key));
        }
    }

    pub(in crate::clients) fn take_due(&mut self, now: Instant) -> Vec<K> {
        let due: Vec<K> = self.in_order.iter().take_while(|(due, _)| *due <= now).map(|(_, key)| *key).collect();
        due.iter().for_each(|key| self.remove(key));
        due
    }
}
