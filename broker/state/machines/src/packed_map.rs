//! A compressed sorted map that takes only a few bytes per record.
//!
//! The size matters because a queue can hold many millions of these small records.
//!
//! The records are in blocks of up to `BLOCK`. A block is *open* (plain records) or *packed* (each record stored as
//! its difference to the one before). Only a few recently changed blocks are open, so changes of a short map
//! cause no packing. Neither the results of reads nor the encoded form depend on which blocks are open.

mod encoding;

use std::collections::VecDeque;
use std::fmt;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

/// Number of records in a full block.
const BLOCK: usize = 128;
/// Maximum number of open blocks. If there are more, the block that was opened first is packed.
const OPEN_BLOCKS: usize = 4;
/// The same for a map whose records leave from many places in turn.
const SCATTERED_OPEN_BLOCKS: usize = 4096;
/// From this many blocks on, such a map packs each new block as soon as it is full.
const SCATTERED_FRESH_BLOCKS: usize = 64;

/// A record that can be stored in a [`PackedMap`].
pub trait Record: Copy + Default + fmt::Debug {
    /// The key by which records are sorted. Keys are unique.
    type Key: Copy + Ord + fmt::Debug;

    fn key(&self) -> Self::Key;

    /// Appends the difference between the previous record and this one, at least one byte.
    fn pack(&self, before: &Self, out: &mut Vec<u8>);

    /// Reads a difference written by [`Record::pack`]. `None` if the bytes are not valid.
    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self>;
}

/// Appends an integer in the fewest possible bytes (LEB128).
#[inline]
pub fn put_varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// The difference between two numbers in zigzag encoding, so that small differences of either sign give small numbers.
pub fn difference(from: u64, to: u64) -> u64 {
    let step = to.wrapping_sub(from) as i64;
    ((step << 1) ^ (step >> 63)) as u64
}

/// The number at this [`difference`] from `from`.
pub fn follow(from: u64, difference: u64) -> u64 {
    from.wrapping_add((difference >> 1) ^ (difference & 1).wrapping_neg())
}

/// Packed bytes that are being read.
#[derive(Clone, Copy, Debug)]
pub struct Packed<'a>(&'a [u8]);

impl<'a> Packed<'a> {
    pub(crate) fn of(bytes: &'a [u8]) -> Self {
        Packed(bytes)
    }

    pub(crate) fn bytes_left(&self) -> usize {
        self.0.len()
    }

    /// Reads a length, and that many bytes.
    pub(crate) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.varint()? as usize;
        self.0.split_off(..length)
    }

    /// Reads the next integer. `None` at the end, or if it has more than 64 bits.
    pub fn varint(&mut self) -> Option<u64> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.0.split_first()?;
            self.0 = rest;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                return None;
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
        }
        None
    }

    /// Reads the next integer. `None` if it has more than 32 bits.
    pub fn varint32(&mut self) -> Option<u32> {
        u32::try_from(self.varint()?).ok()
    }

    /// Reads a [`difference`], and returns the number at this difference from `from`. `None` if that has more than 32
    /// bits.
    pub fn follow32(&mut self, from: u32) -> Option<u32> {
        u32::try_from(follow(u64::from(from), self.varint()?)).ok()
    }
}

#[derive(Clone, Debug)]
enum Content<R> {
    Open(VecDeque<R>),
    Packed(PackedBlock),
}

#[derive(Clone, Debug)]
struct PackedBlock {
    /// The records, and then the last one again by itself. They are shared between copies of the map, so that a machine
    /// with ten million messages can be copied in milliseconds.
    bytes: Arc<[u8]>,
    /// Where the records end.
    end: u32,
    len: u32,
}

impl PackedBlock {
    fn new<R: Record>(mut records: Vec<u8>, len: usize, last: &R) -> Self {
        let end = records.len() as u32;
        last.pack(&R::default(), &mut records);
        Self { bytes: records.into(), end, len: len as u32 }
    }

    fn records(&self) -> Packed<'_> {
        Packed(&self.bytes[..self.end as usize])
    }

    fn last<R: Record>(&self) -> Option<R> {
        R::unpack(&R::default(), &mut Packed(&self.bytes[self.end as usize..])).filter(|_| self.len > 0)
    }
}

#[derive(Clone, Debug)]
struct Block<R: Record> {
    /// A lower bound for the keys in this block and in all blocks after it.
    lower: R::Key,
    content: Content<R>,
}

impl<R: Record> Block<R> {
    fn records(&self) -> Records<'_, R> {
        match &self.content {
            Content::Open(records) => Records::Open(records.iter()),
            Content::Packed(block) => Records::Packed { input: block.records(), before: R::default() },
        }
    }

    fn len(&self) -> usize {
        match &self.content {
            Content::Open(records) => records.len(),
            Content::Packed(block) => block.len as usize,
        }
    }

    fn last(&self) -> Option<R> {
        match &self.content {
            Content::Open(records) => records.back().copied(),
            Content::Packed(block) => block.last(),
        }
    }

    #[inline(never)]
    fn open(&mut self) {
        if let Content::Packed(_) = self.content {
            let mut records = VecDeque::with_capacity(BLOCK);
            records.extend(self.records());
            self.content = Content::Open(records);
        }
    }

    fn opened(&mut self) -> Option<&mut VecDeque<R>> {
        match &mut self.content {
            Content::Open(records) => Some(records),
            Content::Packed(_) => None,
        }
    }
}

/// Iterates over the records of one block.
enum Records<'a, R> {
    Open(std::collections::vec_deque::Iter<'a, R>),
    Packed { input: Packed<'a>, before: R },
}

impl<R: Record> Iterator for Records<'_, R> {
    type Item = R;

    fn next(&mut self) -> Option<R> {
        match self {
            Records::Open(records) => records.next().copied(),
            Records::Packed { input, before } => {
                if input.0.is_empty() {
                    return None;
                }
                *before = R::unpack(before, input)?;
                Some(*before)
            }
        }
    }
}

/// As a binary search, but faster for the first and the last record, which are wanted most often.
fn place_of<R: Record>(records: &VecDeque<R>, key: &R::Key) -> Result<usize, usize> {
    match (records.front(), records.back()) {
        (Some(first), _) if first.key() == *key => Ok(0),
        (_, Some(last)) if last.key() == *key => Ok(records.len() - 1),
        _ => records.binary_search_by_key(key, R::key),
    }
}

fn packed<R: Record>(records: impl ExactSizeIterator<Item = R>) -> Content<R> {
    let len = records.len();
    let (mut bytes, mut before) = (Vec::with_capacity(len * 8), R::default());
    for record in records {
        record.pack(&before, &mut bytes);
        before = record;
    }
    Content::Packed(PackedBlock::new(bytes, len, &before))
}

/// Records sorted by key. Adding at the end and removing from the front cost about as much as with a deque. All other
/// operations have to find a block, and may have to unpack it.
#[derive(Clone, Debug)]
pub struct PackedMap<R: Record> {
    blocks: VecDeque<Block<R>>,
    len: usize,
    /// The lower bounds of open blocks, in the order in which the blocks were opened. Some of these blocks may have
    /// been removed.
    open: VecDeque<R::Key>,
    /// An upper bound for all keys.
    top: Option<R::Key>,
    is_scattered: bool,
}

impl<R: Record> Default for PackedMap<R> {
    fn default() -> Self {
        Self { blocks: VecDeque::new(), len: 0, open: VecDeque::new(), top: None, is_scattered: false }
    }
}

impl<R: Record> PackedMap<R> {
    /// Lets many blocks stay open. Otherwise, changes in many places would each unpack one block and pack another.
    #[must_use]
    pub fn for_scattered_changes(self) -> Self {
        Self { is_scattered: true, ..self }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The memory of the records. This visits each block.
    pub fn memory_bytes(&self) -> usize {
        let of_content = |block: &Block<R>| match &block.content {
            Content::Open(records) => records.capacity() * size_of::<R>(),
            Content::Packed(block) => block.bytes.len(),
        };
        let all = self.blocks.capacity() * size_of::<Block<R>>() + self.blocks.iter().map(of_content).sum::<usize>();
        if self.is_empty() { 0 } else { all }
    }

    /// All records in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = R> + '_ {
        self.blocks.iter().flat_map(Block::records)
    }

    /// All records but the first `skip` ones, in ascending order. Blocks that are skipped as a whole are not unpacked.
    pub fn skipping(&self, mut skip: usize) -> impl Iterator<Item = R> + '_ {
        let mut first = 0;
        for block in &self.blocks {
            let Some(rest) = skip.checked_sub(block.len()) else { break };
            (first, skip) = (first + 1, rest);
        }
        self.blocks.range(first..).flat_map(Block::records).skip(skip)
    }

    /// As `skip_while`, by a binary search. Once `is_skipped` is false for a record, it must be so for all later ones.
    pub fn skipping_while(&self, is_skipped: impl Fn(&R) -> bool) -> impl Iterator<Item = R> {
        let after = self.blocks.partition_point(|block| block.records().next().is_some_and(|first| is_skipped(&first)));
        self.blocks.range(after.saturating_sub(1)..).flat_map(Block::records).skip_while(is_skipped)
    }

    /// The records with this key or a higher one, in ascending order.
    pub fn from(&self, key: R::Key) -> impl Iterator<Item = R> + '_ {
        let first = self.block_of(&key).unwrap_or(0);
        self.blocks.range(first..).flat_map(Block::records).skip_while(move |record| record.key() < key)
    }

    /// The present records in a range, whatever happens to the map later. Packed blocks are shared, not copied.
    pub fn copy_of<K: RangeBounds<R::Key>>(&self, keys: K) -> impl Iterator<Item = R> + use<R, K> {
        let first = match keys.start_bound() {
            Bound::Included(key) | Bound::Excluded(key) => self.block_of(key).unwrap_or(0),
            Bound::Unbounded => 0,
        };
        let up_to_end = (Bound::Unbounded, keys.end_bound().cloned());
        let blocks = Vec::from_iter(self.blocks.range(first..).take_while(|it| up_to_end.contains(&it.lower)).cloned());
        let records = blocks.into_iter().flat_map(|block| Vec::from_iter(block.records()));
        records.filter(move |record| keys.contains(&record.key()))
    }

    pub fn first(&self) -> Option<R> {
        self.blocks.front()?.records().next()
    }

    pub fn last(&self) -> Option<R> {
        self.blocks.back()?.last()
    }

    /// The record with the highest key below `key`.
    pub fn before(&self, key: &R::Key) -> Option<R> {
        let blocks = self.blocks.partition_point(|block| block.lower < *key);
        let last_of = |block: &Block<R>| block.records().take_while(|record| record.key() < *key).last();
        self.blocks.range(..blocks).rev().find_map(last_of)
    }

    pub fn get(&self, key: &R::Key) -> Option<R> {
        if self.top.is_none_or(|top| *key > top) {
            return None;
        }
        let block = &self.blocks[self.block_of(key)?];
        match &block.content {
            Content::Open(records) => {
                let at = records.binary_search_by_key(key, R::key).ok()?;
                records.get(at).copied()
            }
            Content::Packed(_) => block.records().find(|record| record.key() >= *key).filter(|one| one.key() == *key),
        }
    }

    /// The record with this key. The caller must not change the key.
    pub fn get_mut(&mut self, key: &R::Key) -> Option<&mut R> {
        let block = self.block_of(key)?;
        let records = self.open(block)?;
        let at = place_of(records, key).ok()?;
        records.get_mut(at)
    }

    /// Inserts a record, and replaces the one with the same key if there is one.
    pub fn insert(&mut self, record: R) {
        let key = record.key();
        if self.top.is_none_or(|top| key > top) {
            self.top = Some(key);
            return self.append(record);
        }
        let at = self.block_of(&key).unwrap_or(0);
        let Some(block) = self.blocks.get_mut(at) else { return self.append(record) };
        if key < block.lower {
            let before = std::mem::replace(&mut block.lower, key);
            self.open.iter_mut().filter(|lower| **lower == before).for_each(|lower| *lower = key);
        }
        let Some(records) = self.open(at) else { return };
        match records.binary_search_by_key(&key, R::key) {
            Ok(place) => records[place] = record,
            Err(place) => {
                records.insert(place, record);
                self.len += 1;
                self.split(at);
            }
        }
    }

    fn append(&mut self, record: R) {
        self.len += 1;
        if let Some(at) = self.blocks.len().checked_sub(1)
            && let Some(records) = self.open(at)
            && records.len() < BLOCK
        {
            return records.push_back(record);
        }
        if self.is_scattered && self.blocks.len() >= SCATTERED_FRESH_BLOCKS {
            let full = self.blocks[self.blocks.len() - 1].lower;
            self.open.pop_back_if(|last| *last == full);
            self.pack(full);
        }
        let lower = record.key();
        // A block behind a full one is likely to be filled too.
        let mut records = VecDeque::with_capacity(if self.blocks.is_empty() { 1 } else { BLOCK });
        records.push_back(record);
        self.blocks.push_back(Block { lower, content: Content::Open(records) });
        self.record_open(lower);
    }

    /// Appends a full block. Its keys must be higher than all others.
    fn append_block(&mut self, records: &[R]) {
        let Some(first) = records.first() else { return };
        self.blocks.push_back(Block { lower: first.key(), content: packed(records.iter().copied()) });
        self.len += records.len();
    }

    /// Splits a block that has too many records.
    fn split(&mut self, at: usize) {
        let Some(records) = self.blocks.get_mut(at).and_then(Block::opened) else { return };
        if records.len() <= BLOCK {
            return;
        }
        let later = records.split_off(BLOCK / 2);
        let Some(lower) = later.front().map(R::key) else { return };
        self.blocks.insert(at + 1, Block { lower, content: Content::Open(later) });
        self.record_open(lower);
    }

    pub fn pop_first(&mut self) -> Option<R> {
        let record = self.open(0)?.pop_front();
        self.removed_from(0, record)
    }

    pub fn remove(&mut self, key: &R::Key) -> Option<R> {
        let block = self.block_of(key)?;
        let is_scattered = self.is_scattered;
        let records = self.open(block)?;
        let at = place_of(records, key).ok()?;
        let record = records.remove(at);
        // Thousands of open blocks may each be left with a few records.
        if is_scattered && records.len() < records.capacity() / 8 {
            records.shrink_to_fit();
        }
        self.removed_from(block, record)
    }

    /// Removes the first record whose key is in `first..=last`.
    pub fn remove_first_in(&mut self, first: R::Key, last: R::Key) -> Option<R> {
        // Records mostly leave from the front.
        let front = self.blocks.front_mut().and_then(Block::opened);
        if let Some(record) = front.and_then(|records| records.pop_front_if(|it| (first..=last).contains(&it.key()))) {
            return self.removed_from(0, Some(record));
        }
        let key = self.from(first).next().map(|record| record.key()).filter(|key| *key <= last)?;
        self.remove(&key)
    }

    /// Calls `goes` for each record with one of `keys`, and removes the record if `goes` returns true. Much faster than
    /// removing records one by one.
    ///
    /// `keys` must be ascending. A repeated key causes repeated calls; keys without a record are ignored.
    pub fn remove_each(&mut self, keys: &[R::Key], mut goes: impl FnMut(&mut R) -> bool) {
        let (mut asked, mut emptied) = (0, None::<Range<usize>>);
        while let Some(first) = keys.get(asked) {
            let at = self.block_of(first).unwrap_or(0);
            let next = self.blocks.get(at + 1).map(|block| block.lower);
            let Some(block) = self.blocks.get_mut(at) else { return };
            let (mut before, mut left) = (0, VecDeque::new());
            for mut record in block.records() {
                let (key, mut stays) = (record.key(), true);
                before += 1;
                while let Some(one) = keys.get(asked).filter(|one| **one <= key) {
                    stays = stays && (*one < key || !goes(&mut record));
                    asked += 1;
                }
                if stays {
                    left.push_back(record);
                }
            }
            // Skip the other keys below the next block: they have no record.
            while keys.get(asked).is_some_and(|one| next.is_none_or(|next| *one < next)) {
                asked += 1;
            }
            self.len -= before - left.len();
            if left.is_empty() {
                emptied.get_or_insert(at..at).end = at + 1;
            }
            block.content = match block.content {
                Content::Open(_) => Content::Open(left),
                Content::Packed(_) => packed(left.into_iter()),
            };
        }
        if let Some(blocks) = emptied {
            self.drop_empty(blocks);
        }
        self.end_removal();
    }

    /// Visits no other blocks: each pack of a stream empties a few, at the end of perhaps a million.
    fn drop_empty(&mut self, blocks: Range<usize>) {
        let mut kept = blocks.start;
        for at in blocks.clone() {
            if self.blocks[at].len() > 0 {
                self.blocks.swap(kept, at);
                kept += 1;
            }
        }
        self.blocks.drain(kept..blocks.end);
        if self.blocks.len() <= self.blocks.capacity() / 4 {
            self.blocks.shrink_to(self.blocks.len() * 2);
        }
    }

    /// Removes the records with this key or a higher one. The cost does not depend on the number of remaining records.
    pub fn remove_from(&mut self, key: R::Key) {
        while let Some(block) = self.blocks.pop_back_if(|block| block.lower >= key) {
            self.len -= block.records().count();
        }
        if let Some(last) = self.blocks.len().checked_sub(1)
            && let Some(records) = self.open(last)
        {
            let kept = records.partition_point(|record| record.key() < key);
            let removed = records.len() - kept;
            records.truncate(kept);
            self.len -= removed;
            self.tidy(last);
        }
        self.end_removal();
    }

    fn end_removal(&mut self) {
        self.top = self.last().map(|record| record.key());
        if self.blocks.is_empty() {
            self.open.clear();
        }
    }

    fn removed_from(&mut self, block: usize, record: Option<R>) -> Option<R> {
        self.len -= usize::from(record.is_some());
        self.tidy(block);
        record
    }

    /// Cleans up after records were removed from a block.
    fn tidy(&mut self, block: usize) {
        if self.blocks.get_mut(block).and_then(Block::opened).is_some_and(|records| records.is_empty()) {
            self.blocks.remove(block);
            if self.blocks.capacity() > 1024 && self.blocks.len() < self.blocks.capacity() / 4 {
                self.blocks.shrink_to(self.blocks.capacity() / 2);
            }
        }
        if self.blocks.is_empty() {
            self.open.clear();
            self.top = None;
        }
    }

    /// The block to which a key belongs; `None` if the key is below the first block.
    fn block_of(&self, key: &R::Key) -> Option<usize> {
        self.blocks.partition_point(|block| block.lower <= *key).checked_sub(1)
    }

    #[inline]
    fn open(&mut self, at: usize) -> Option<&mut VecDeque<R>> {
        let block = self.blocks.get_mut(at)?;
        if let Content::Packed(_) = block.content {
            block.open();
            let lower = block.lower;
            self.record_open(lower);
        }
        self.blocks.get_mut(at)?.opened()
    }

    /// Records that a block was opened, and packs the oldest open block if there are too many.
    fn record_open(&mut self, lower: R::Key) {
        self.open.push_back(lower);
        while self.open.len() > if self.is_scattered { SCATTERED_OPEN_BLOCKS } else { OPEN_BLOCKS } {
            let Some(oldest) = self.open.pop_front() else { return };
            if oldest != lower {
                self.pack(oldest);
            }
        }
    }

    fn pack(&mut self, lower: R::Key) {
        let Some(at) = self.block_of(&lower) else { return };
        let block = &mut self.blocks[at];
        // The recorded block may have been removed since.
        let Content::Open(records) = &block.content else { return };
        if block.lower != lower {
            return;
        }
        block.content = packed(records.iter().copied());
    }
}

/// Records that arrive in ascending order are packed block by block.
impl<R: Record> Extend<R> for PackedMap<R> {
    fn extend<I: IntoIterator<Item = R>>(&mut self, records: I) {
        let mut block: Vec<R> = Vec::new();
        for record in records {
            if self.top.is_some_and(|top| record.key() <= top) {
                block.drain(..).for_each(|record| self.append(record));
                self.insert(record);
                continue;
            }
            self.top = Some(record.key());
            block.push(record);
            if block.len() == BLOCK {
                self.append_block(&block);
                block.clear();
            }
        }
        block.into_iter().for_each(|record| self.append(record));
    }
}

impl<R: Record> FromIterator<R> for PackedMap<R> {
    fn from_iter<I: IntoIterator<Item = R>>(records: I) -> Self {
        let mut map = Self::default();
        map.extend(records);
        map
    }
}

#[cfg(test)]
#[path = "packed_map_tests.rs"]
mod tests;
