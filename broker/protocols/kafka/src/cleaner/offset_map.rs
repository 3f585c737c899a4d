//! Maps each record key to its latest offset, for log compaction. The map is a fixed-size hash table with linear
//! probing.

use siphasher::sip128::SipHasher13;

/// The two halves of a key's hash, and its offset plus one. All zeros if it is free.
type Slot = [u64; 3];

/// One in five slots stays free.
pub(super) const BYTES_PER_KEY: usize = size_of::<Slot>() * 5 / 4;

/// It keeps hashes, so that long keys take no more memory than short ones.
#[derive(Debug)]
pub(super) struct OffsetMap {
    hasher: SipHasher13,
    /// Allocated with the first key, which is not on the core thread.
    slots: Vec<Slot>,
    keys: usize,
    max_keys: usize,
}

impl OffsetMap {
    pub(super) fn new(max_keys: usize, salt: u128) -> OffsetMap {
        let hasher = SipHasher13::new_with_key(&salt.to_le_bytes());
        OffsetMap { hasher, slots: Vec::new(), keys: 0, max_keys: max_keys.max(1) }
    }

    /// Returns false, and changes nothing, if the key is new and the map is full.
    pub(super) fn insert(&mut self, key: &[u8], offset: u64) -> bool {
        if self.slots.is_empty() {
            self.slots = vec![[0; 3]; self.max_keys + self.max_keys.div_ceil(4)];
        }
        let (low, high) = self.hasher.hash(key).as_u64();
        let at = self.find(low, high);
        if self.slots[at][2] == 0 {
            if self.keys == self.max_keys {
                return false;
            }
            self.keys += 1;
        }
        self.slots[at] = [low, high, offset + 1];
        true
    }

    /// Whether the key has a record after this offset.
    pub(super) fn replaces(&self, key: &[u8], offset: u64) -> bool {
        let (low, high) = self.hasher.hash(key).as_u64();
        self.keys > 0 && self.slots[self.find(low, high)][2] > offset + 1
    }

    pub(super) fn clear(&mut self) {
        (self.slots, self.keys) = (Vec::new(), 0);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.slots.capacity() * size_of::<Slot>()
    }

    /// The slot with this hash, or the free one where it belongs.
    fn find(&self, low: u64, high: u64) -> usize {
        let mut at = (low % self.slots.len() as u64) as usize;
        loop {
            let [its_low, its_high, offset] = self.slots[at];
            if offset == 0 || (its_low == low && its_high == high) {
                return at;
            }
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
    }
}
