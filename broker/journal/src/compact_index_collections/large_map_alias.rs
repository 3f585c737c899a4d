//! A `BTreeMap` alias that marks a map as too large to scan in frequent operations.
//!
//! Such a map grows with the stored data, so syncs, batch writes and timer ticks must never iterate over it.
//!
//! In this crate's tests it also counts steps: one for each lookup, and one for each visited item.

#[cfg(not(test))]
pub(crate) type LargeMap<K, V> = std::collections::BTreeMap<K, V>;
#[cfg(test)]
pub(crate) use counting::{LargeMap, steps_of};

#[cfg(test)]
mod counting {
    use std::cell::Cell;
    use std::collections::BTreeMap;
    use std::ops::{Deref, DerefMut, RangeBounds};

    thread_local!(static STEPS: Cell<u64> = const { Cell::new(0) });

    fn step() {
        STEPS.set(STEPS.get() + 1);
    }

    pub(crate) fn steps_of(work: impl FnOnce()) -> u64 {
        let before = STEPS.get();
        work();
        STEPS.get() - before
    }

    #[derive(Clone, Debug, PartialEq)]
    pub(crate) struct LargeMap<K, V>(BTreeMap<K, V>);

    impl<K, V> Default for LargeMap<K, V> {
        fn default() -> Self {
            Self(BTreeMap::new())
        }
    }

    impl<K: Ord, V> LargeMap<K, V> {
        pub(crate) fn range(&self, range: impl RangeBounds<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
            self.0.range(range).inspect(|_| step())
        }

        pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
            self.range(..)
        }

        pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = &K> {
            self.iter().map(|(key, _)| key)
        }

        pub(crate) fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
            self.iter().map(|(_, value)| value)
        }

        pub(crate) fn split_off(&mut self, key: &K) -> Self {
            Self(self.deref_mut().split_off(key))
        }
    }

    impl<K, V> Deref for LargeMap<K, V> {
        type Target = BTreeMap<K, V>;

        fn deref(&self) -> &Self::Target {
            step();
            &self.0
        }
    }

    impl<K, V> DerefMut for LargeMap<K, V> {
        fn deref_mut(&mut self) -> &mut Self::Target {
            step();
            &mut self.0
        }
    }
}
