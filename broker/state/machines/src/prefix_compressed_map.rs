//! A memory-efficient sorted map of byte strings, with prefix-compressed keys.
//!
//! Entries lie in blocks. Each block has a lower bound, and its entries leave out what their keys share with it.

use crate::codec::{Codec, DecodeError, Reader, Writer};
use crate::packed_map::{Packed, put_varint};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};

/// A larger block is split. Each change scans one block.
const BLOCK_BYTES: usize = 2 << 10;

#[derive(Clone, Debug, Default)]
pub(crate) struct DenseMap {
    blocks: BTreeMap<Box<[u8]>, Box<[u8]>>,
    len: usize,
}

pub(crate) struct Entry<'a> {
    shared: &'a [u8],
    rest: &'a [u8],
    pub value: &'a [u8],
    /// In its block.
    place: Range<usize>,
}

impl Entry<'_> {
    pub(crate) fn key(&self) -> Vec<u8> {
        [self.shared, self.rest].concat()
    }

    fn compare(&self, key: &[u8]) -> Ordering {
        (self.shared, self.rest).cmp(&key.split_at(self.shared.len().min(key.len())))
    }
}

fn entries<'a>(lower: &'a [u8], block: &'a [u8]) -> impl Iterator<Item = Entry<'a>> {
    let mut input = Packed::of(block);
    std::iter::from_fn(move || {
        let start = block.len() - input.bytes_left();
        let (shared, rest, value) = (lower.get(..input.varint()? as usize)?, input.bytes()?, input.bytes()?);
        Some(Entry { shared, rest, value, place: start..block.len() - input.bytes_left() })
    })
}

fn shared_bytes(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

fn put_entry(lower: &[u8], key: &[u8], value: &[u8], out: &mut Vec<u8>) {
    let shared = shared_bytes(lower, key);
    put_varint(shared as u64, out);
    for bytes in [&key[shared..], value] {
        put_varint(bytes.len() as u64, out);
        out.extend_from_slice(bytes);
    }
}

fn up_to(key: &[u8]) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (Bound::Unbounded, Bound::Included(key))
}

impl DenseMap {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Entry<'_>> {
        self.blocks.iter().flat_map(|(lower, block)| entries(lower, block))
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let (lower, block) = self.blocks.range::<[u8], _>(up_to(key)).next_back()?;
        entries(lower, block).find(|entry| entry.compare(key).is_eq()).map(|entry| entry.value)
    }

    /// `None` removes the key.
    pub(crate) fn set(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some((lower, block)) = self.blocks.range_mut::<[u8], _>(up_to(key)).next_back() else {
            self.blocks.insert(Box::default(), Box::default());
            return self.set(key, value);
        };
        let old = match entries(lower, block).find(|entry| entry.compare(key).is_ge()) {
            Some(same) if same.compare(key).is_eq() => same.place,
            Some(next) => next.place.start..next.place.start,
            None => block.len()..block.len(),
        };
        let mut new = Vec::with_capacity(8 + key.len() + value.map_or(0, <[u8]>::len));
        value.into_iter().for_each(|value| put_entry(lower, key, value, &mut new));
        self.len = self.len + usize::from(value.is_some()) - usize::from(!old.is_empty());
        match new.len() == old.len() {
            true => block[old].copy_from_slice(&new),
            false => *block = [&block[..old.start], &new, &block[old.end..]].concat().into(),
        }
        if block.is_empty() || block.len() > BLOCK_BYTES {
            let (lower, block) = (lower.clone(), std::mem::take(block));
            self.put_block(lower, block);
        }
    }

    /// Drops an empty block, and splits a large one.
    fn put_block(&mut self, lower: Box<[u8]>, block: Box<[u8]>) {
        let all: Vec<Entry<'_>> = entries(&lower, &block).collect();
        if all.is_empty() {
            self.blocks.remove(&lower);
        } else if all.len() == 1 || block.len() <= BLOCK_BYTES {
            self.blocks.insert(lower, block);
        } else {
            let later = &all[all.len() / 2..];
            let (middle, end, mut second) = (later[0].key(), later[0].place.start, Vec::new());
            later.iter().for_each(|entry| put_entry(&middle, &entry.key(), entry.value, &mut second));
            self.put_block(middle.into(), second[..].into());
            self.put_block(lower, block[..end].into());
        }
    }

    /// Keeps the entries for whose values `stays` is true.
    pub(crate) fn retain(&mut self, mut stays: impl FnMut(&[u8]) -> bool) {
        self.len = 0;
        self.blocks.retain(|lower, block| {
            let kept = entries(lower, block).filter(|entry| stays(entry.value));
            let kept: Vec<&[u8]> = kept.map(|entry| &block[entry.place]).collect();
            self.len += kept.len();
            *block = kept.concat().into();
            !block.is_empty()
        });
    }
}

/// Each key leaves out what it shares with the one before, so the bytes do not depend on the blocks.
impl Codec for DenseMap {
    fn encode(&self, out: &mut Writer) {
        out.varint(self.len as u64);
        let mut before = Vec::new();
        for entry in self.iter() {
            let key = entry.key();
            let shared = shared_bytes(&before, &key);
            out.varint(shared as u64);
            out.bytes(&key[shared..]);
            out.bytes(entry.value);
            before = key;
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut map = DenseMap { blocks: BTreeMap::new(), len: input.length()? };
        let (mut key, mut lower, mut block) = (Vec::new(), Vec::new(), Vec::new());
        for number in 0..map.len {
            let (shared, rest) = (input.varint()? as usize, input.bytes()?);
            if key.get(shared..).is_none_or(|before: &[u8]| number > 0 && *before >= rest[..]) {
                return Err(DecodeError::Invalid("the keys of a map are not in ascending order"));
            }
            key.truncate(shared);
            key.extend_from_slice(&rest);
            if block.is_empty() {
                lower.clone_from(&key);
            }
            put_entry(&lower, &key, &input.bytes()?, &mut block);
            if block.len() >= BLOCK_BYTES || number + 1 == map.len {
                map.blocks.insert(lower[..].into(), block[..].into());
                block.clear();
            }
        }
        Ok(map)
    }
}
