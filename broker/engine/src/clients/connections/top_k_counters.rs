//! A bounded map of counters that favours the most frequently used keys, for traffic reports.
//!
//! The bound keeps a client that uses many keys from filling the memory.

/// Maximum number of keys that are counted.
const MAX_KEYS: usize = 32;

/// The counts of the keys that are used most. If there are too many keys, a new one replaces a rarely used one.
///
/// A key that is counted changes places with the one before it. So the keys that are used most move to the front, where
/// they are found at once, and those that are used least are at the end.
#[derive(Clone, Debug)]
pub(crate) struct TopCounters<K, V> {
    counts: Vec<(K, V)>,
}

impl<K, V> Default for TopCounters<K, V> {
    fn default() -> Self {
        Self { counts: Vec::new() }
    }
}

impl<K, V: Default> TopCounters<K, V> {
    /// Returns the counts of the key for which `is_it` is true. If there are none, they begin with the key that `new`
    /// returns.
    pub(crate) fn of(&mut self, is_it: impl Fn(&K) -> bool, new: impl FnOnce() -> K) -> &mut V {
        let at = match self.counts.iter().position(|(key, _)| is_it(key)) {
            Some(0) => 0,
            Some(at) => {
                self.counts.swap(at, at - 1);
                at - 1
            }
            None => {
                self.counts.truncate(MAX_KEYS - 1);
                // Most clients use one key, so no memory is reserved for more.
                self.counts.reserve_exact(1);
                self.counts.push((new(), V::default()));
                self.counts.len() - 1
            }
        };
        &mut self.counts[at].1
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.counts.iter().map(|(key, value)| (key, value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rare_keys_make_room_and_frequent_ones_stay() {
        let mut counts = TopCounters::<u32, u32>::default();
        let mut count = |key: u32| *counts.of(|it| *it == key, || key) += 1;
        for rare in 100..100 + 10 * MAX_KEYS as u32 {
            count(rare);
            count(1);
            count(2);
        }
        let kept: Vec<(u32, u32)> = counts.iter().map(|(key, count)| (*key, *count)).collect();
        let of = |key: u32| kept.iter().find(|(it, _)| *it == key).map(|(_, count)| *count);
        assert_eq!((kept.len(), of(1), of(2)), (MAX_KEYS, Some(10 * MAX_KEYS as u32), Some(10 * MAX_KEYS as u32)));
        assert_eq!((of(100), of(99 + 10 * MAX_KEYS as u32)), (Some(1), Some(1)));
    }
}
