//! Tracks where each queued message is stored after it was copied to a new Raft log entry. Such copying (repacking)
//! serves to free disk space.
//!
//! This takes about 5 bytes for a message, and 5 for an entry.

use crate::codec::{Codec, DecodeError, Reader, Writer};
use crate::ids::MessageRef;
use crate::packed_map::{Packed, PackedMap, Record, difference, follow, put_varint};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// An entry that published messages which are repacked now. They always move together.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Origin {
    pub(super) index: u64,
    /// The entry that has their contents.
    pub(super) holder: u64,
    /// How many of them are live; at least 1.
    pub(super) count: u32,
    pub(super) time_ms: u64,
}

impl Record for Origin {
    type Key = u64;

    fn key(&self) -> u64 {
        self.index
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        put_varint(difference(before.index, self.index), out);
        put_varint(difference(before.holder, self.holder), out);
        put_varint(self.count.into(), out);
        put_varint(difference(before.time_ms, self.time_ms), out);
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        Some(Origin {
            index: follow(before.index, input.varint()?),
            holder: follow(before.holder, input.varint()?),
            count: input.varint32().filter(|count| *count > 0)?,
            time_ms: follow(before.time_ms, input.varint()?),
        })
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(in crate::queue) struct Place {
    pub(in crate::queue) message: MessageRef,
    /// The offset of its content in the holder.
    pub(in crate::queue) sub: u32,
}

impl Record for Place {
    type Key = MessageRef;

    fn key(&self) -> MessageRef {
        self.message
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        put_varint(difference(before.message.index, self.message.index), out);
        put_varint(difference(before.message.sub.into(), self.message.sub.into()), out);
        put_varint(difference(before.sub.into(), self.sub.into()), out);
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        let index = follow(before.message.index, input.varint()?);
        let message = MessageRef { index, sub: input.follow32(before.message.sub)? };
        Some(Place { message, sub: input.follow32(before.sub)? })
    }
}

#[derive(Clone, Debug, Default)]
struct Tables {
    origins: PackedMap<Origin>,
    /// A place stays until its origin has no live message, or is repacked again.
    places: PackedMap<Place>,
    /// Derived: for each holder, a lower bound for the indexes of its origins.
    oldest: BTreeMap<u64, u64>,
}

impl Tables {
    fn remove_places(&mut self, index: u64) {
        let (first, last) = (MessageRef { index, sub: 0 }, MessageRef { index, sub: u32::MAX });
        while self.places.remove_first_in(first, last).is_some() {}
    }

    fn release(&mut self, index: u64) -> Option<u64> {
        let origin = self.origins.get(&index)?;
        if origin.count > 1 {
            self.origins.insert(Origin { count: origin.count - 1, ..origin });
        } else {
            self.origins.remove(&index);
            self.remove_places(index);
        }
        Some(origin.holder)
    }
}

/// `None` while no repacked message is live, as in most groups.
#[derive(Clone, Debug, Default)]
pub(in crate::queue) struct Repacked(Option<Box<Tables>>);

impl Repacked {
    pub(in crate::queue) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(super) fn origin(&self, index: u64) -> Option<Origin> {
        self.0.as_ref()?.origins.get(&index)
    }

    /// The entry with the contents of the messages that the entry at `index` has published.
    pub(in crate::queue) fn holder(&self, index: u64) -> u64 {
        self.origin(index).map_or(index, |origin| origin.holder)
    }

    pub(super) fn stored_at(&self, message: MessageRef) -> MessageRef {
        let moved = || {
            let index = self.origin(message.index)?.holder;
            Some(MessageRef { index, sub: self.0.as_ref()?.places.get(&message)?.sub })
        };
        moved().unwrap_or(message)
    }

    /// No content in these entries was published before this index.
    pub(super) fn oldest_in(&self, entries: &RangeInclusive<u64>) -> u64 {
        let holders = self.0.iter().flat_map(|tables| tables.oldest.range(entries.clone()));
        holders.map(|(_, oldest)| *oldest).fold(*entries.start(), u64::min)
    }

    pub(super) fn insert(&mut self, origin: Origin, places: &[Place]) {
        let tables = self.0.get_or_insert_default();
        tables.remove_places(origin.index);
        places.iter().for_each(|place| tables.places.insert(*place));
        tables.origins.insert(origin);
        let oldest = tables.oldest.entry(origin.holder).or_insert(origin.index);
        *oldest = origin.index.min(*oldest);
    }

    /// Records that a message of the entry at `index` has left. Returns the entry that had its content.
    pub(in crate::queue) fn release(&mut self, index: u64) -> u64 {
        let holder = self.0.as_mut().and_then(|tables| tables.release(index));
        self.0.take_if(|tables| tables.origins.is_empty());
        holder.unwrap_or(index)
    }

    pub(in crate::queue) fn forget_holders(&mut self, dead: &[u64]) {
        let Some(tables) = &mut self.0 else { return };
        for index in dead {
            tables.oldest.remove(index);
        }
    }

    /// Whether the tables agree with the number of live messages that each entry has published.
    pub(in crate::queue) fn is_consistent(&self, published: impl Fn(u64) -> usize) -> bool {
        self.0.as_ref().is_none_or(|tables| {
            tables.origins.iter().all(|origin| published(origin.index) == origin.count as usize)
                && tables.places.iter().all(|place| published(place.message.index) > 0)
        })
    }

    pub(in crate::queue) fn memory_bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |tables| tables.origins.memory_bytes() + tables.places.memory_bytes())
    }
}

impl Codec for Repacked {
    fn encode(&self, out: &mut Writer) {
        let empty = Tables::default();
        let tables = self.0.as_deref().unwrap_or(&empty);
        tables.origins.encode(out);
        tables.places.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut tables = Tables { origins: Codec::decode(input)?, places: Codec::decode(input)?, ..Tables::default() };
        for origin in tables.origins.iter() {
            tables.oldest.entry(origin.holder).or_insert(origin.index);
        }
        Ok(Repacked((!tables.origins.is_empty()).then(|| Box::new(tables))))
    }
}
