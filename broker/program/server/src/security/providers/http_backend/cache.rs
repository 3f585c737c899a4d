//! Caches the responses of the external HTTP server that decides logins and permissions.
//!
//! All responses are kept equally long, so the oldest always expires next.

use std::collections::{HashMap, VecDeque};

use tokio::time::Instant;

use super::protocol::Response;

const MAX_BYTES: usize = 8 << 20;
/// About what an entry takes besides its tags.
const ENTRY_BYTES: usize = 160;

/// A keyed digest of the request.
pub(super) type Key = [u8; 32];

#[derive(Clone)]
pub(super) struct Cached {
    pub response: Response,
    pub until: Instant,
}

#[derive(Default)]
pub(super) struct Cache {
    entries: HashMap<Key, Cached>,
    oldest_first: VecDeque<Key>,
    bytes: usize,
}

impl Cached {
    fn bytes(&self) -> usize {
        let Response::Allow { tags } = &self.response else { return ENTRY_BYTES };
        ENTRY_BYTES + tags.iter().map(|tag| size_of::<String>() + tag.len()).sum::<usize>()
    }
}

impl Cache {
    pub fn get(&self, key: &Key, now: Instant) -> Option<Cached> {
        self.entries.get(key).filter(|it| it.until > now).cloned()
    }

    pub fn insert(&mut self, key: Key, new: Cached, now: Instant) {
        while let Some(oldest) =
            self.oldest_first.pop_front_if(|key| self.bytes + new.bytes() > MAX_BYTES || self.entries[key].until <= now)
        {
            self.bytes -= self.entries.remove(&oldest).map_or(0, |it| it.bytes());
        }
        // Several clients may have asked at once.
        self.entries.entry(key).or_insert_with(|| {
            self.bytes += new.bytes();
            self.oldest_first.push_back(key);
            new
        });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_oldest_entries_give_way_and_expired_ones_are_replaced() {
        let key = |number: usize| -> Key { format!("{number:032}").into_bytes().try_into().unwrap() };
        let denial = |at: Instant| Cached { response: Response::Deny, until: at + Duration::from_secs(1) };
        let (mut cache, now) = (Cache::default(), Instant::now());
        (0..=MAX_BYTES / ENTRY_BYTES).for_each(|number| cache.insert(key(number), denial(now), now));
        assert!(cache.get(&key(0), now).is_none() && cache.get(&key(1), now).is_some());
        let later = denial(now).until;
        assert!(cache.get(&key(1), later).is_none());
        cache.insert(key(1), denial(later), later);
        assert!(cache.get(&key(1), later).is_some() && cache.bytes == ENTRY_BYTES);
    }
}
