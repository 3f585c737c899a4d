//! Counts the ready, unacknowledged and dead-lettered messages in each Raft log entry, to tell when the entry is no
//! longer needed.

use crate::codec::{Codec, DecodeError, Reader, Writer};
use crate::packed_map::{Packed, PackedMap, Record, difference, follow, put_varint};
use crate::{impossible, invariant};

/// An entry with live messages: ready, unsettled or dead-lettered ones.
#[derive(Clone, Copy, Debug, Default)]
struct LiveEntry {
    index: u64,
    /// Number of live messages; at least 1.
    count: u32,
}

/// Consecutive entries with the same number of messages take one byte each.
impl Record for LiveEntry {
    type Key = u64;

    fn key(&self) -> u64 {
        self.index
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        let other = u64::from(self.count != before.count);
        put_varint(difference(before.index, self.index) << 1 | other, out);
        if other == 1 {
            put_varint(u64::from(self.count), out);
        }
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        let head = input.varint()?;
        let count = if head & 1 == 1 { input.varint32()? } else { before.count };
        (count > 0).then_some(LiveEntry { index: follow(before.index, head >> 1), count })
    }
}

/// Number of live messages in each entry. Entries are added in ascending order, and mostly removed in that order too.
#[derive(Clone, Debug, Default)]
pub(super) struct LiveIndexes {
    entries: PackedMap<LiveEntry>,
}

impl LiveIndexes {
    /// Adds a message of the entry at `index`. No entry with a higher index was added before.
    pub(super) fn add(&mut self, index: u64) {
        match self.entries.get_mut(&index) {
            Some(entry) => entry.count += 1,
            None => self.entries.insert(LiveEntry { index, count: 1 }),
        }
    }

    /// Removes `count` messages of an entry. True if they were the entry's last ones.
    pub(super) fn remove(&mut self, index: u64, count: u32) -> bool {
        let Some(entry) = self.entries.get_mut(&index) else {
            impossible!("the entry of a message is live until the message is released");
            return false;
        };
        invariant!(count <= entry.count, "a message is released once");
        entry.count = entry.count.saturating_sub(count);
        let last = entry.count == 0;
        if last {
            self.entries.remove(&index);
        }
        last
    }

    /// Removes one message for each of `indexes`, which must be in ascending order. Returns the entries that have no
    /// live message left.
    pub(super) fn remove_each(&mut self, indexes: &[u64]) -> Vec<u64> {
        let mut gone = Vec::with_capacity(indexes.len());
        self.entries.remove_each(indexes, |entry| {
            entry.count -= 1;
            gone.extend((entry.count == 0).then_some(entry.index));
            entry.count == 0
        });
        gone
    }

    /// True if the entry at `index` has live messages. Only valid for the latest entry.
    pub(super) fn holds(&self, index: u64) -> bool {
        self.entries.last().is_some_and(|entry| entry.index == index)
    }

    /// The lowest index of an entry with live messages.
    pub(super) fn oldest(&self) -> Option<u64> {
        self.entries.first().map(|entry| entry.index)
    }

    pub(super) fn count(&self, index: u64) -> u32 {
        self.entries.get(&index).map_or(0, |entry| entry.count)
    }

    /// The index of each entry from `first` on with live messages, and their number.
    pub(super) fn counts_from(&self, first: u64) -> impl Iterator<Item = (u64, u32)> {
        self.entries.from(first).map(|entry| (entry.index, entry.count))
    }

    /// Indexes of entries from `first` on with live messages, ascending.
    pub(super) fn each_from(&self, first: u64) -> impl Iterator<Item = u64> + '_ {
        self.entries.from(first).map(|entry| entry.index)
    }

    /// As [`Self::each_from`].
    pub(super) fn from(&self, first: u64) -> Vec<u64> {
        let indexes = self.each_from(first);
        if first > 0 {
            return indexes.collect();
        }
        // There may be ten million indexes, and a growing vector would be copied repeatedly.
        let mut all = Vec::with_capacity(self.entries.len());
        all.extend(indexes);
        all
    }
}

impl Codec for LiveIndexes {
    fn encode(&self, out: &mut Writer) {
        self.entries.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(LiveIndexes { entries: Codec::decode(input)? })
    }
}
