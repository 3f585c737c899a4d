//! Prefetches the archive's data objects (parts) for a reader, several at once.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::{Archive, Error, PART_BYTES, Part, Range, SharedPart, Shipment, object_names};

/// A quiet cluster writes many small parts.
const PARTS_AT_ONCE: usize = 64;
/// Four full parts of a member, or more if they are compressed.
const BYTES_AT_ONCE: u64 = 33 << 20;

/// It is told which parts will be read, in their order. The reader may skip some, or ask for others.
pub(crate) struct Fetcher<'a> {
    archive: &'a Archive,
    /// Names and sizes.
    expected: VecDeque<(String, u64)>,
    /// The first of `expected`, as the store has them.
    fetched: VecDeque<Option<Bytes>>,
    /// The last part of the range that was expected last. The next range may begin in it.
    last: String,
}

impl<'a> Fetcher<'a> {
    pub fn new(archive: &'a Archive) -> Fetcher<'a> {
        Fetcher { archive, expected: VecDeque::new(), fetched: VecDeque::new(), last: String::new() }
    }

    pub fn expect_shared(&mut self, part: &SharedPart) {
        self.expected.push_back((part.id.name(), part.stored.stored_bytes));
    }

    /// Expects the range's own records.
    pub fn expect_range(&mut self, shipment: &Shipment, range: &Range) {
        let size = shipment.part_bytes.max(1);
        for number in range.offset / size..range.offset.saturating_add(range.bytes).div_ceil(size) {
            let (Some(part), name) = (shipment.parts.get(number as usize), shipment.part_name(number)) else { return };
            if name != self.last {
                self.last.clone_from(&name);
                self.expected.push_back((name, part.stored_bytes));
            }
        }
    }

    /// The content of a part that `page` lists.
    pub fn open(&mut self, name: &str, listed: &Part, page: u64) -> Result<Bytes, Error> {
        let object = self.get(name)?;
        let opened = self.archive.open(name, object, PART_BYTES)?;
        match opened.checksum == listed.checksum {
            true => Ok(opened.content),
            false => Err(Error::damaged(name, format!("it is not the part that {} lists", object_names::page(page)))),
        }
    }

    /// As [`Fetcher::open`], and marks the part if it is damaged.
    pub fn open_shared(&mut self, part: &SharedPart, page: u64) -> Result<Bytes, Error> {
        match self.open(&part.id.name(), &part.stored, page) {
            Err(Error::Damaged { name, why }) => {
                Err(Error::damaged(&name, format!("{why}; {}", self.archive.mark_damaged(part.id))))
            }
            outcome => outcome,
        }
    }

    fn get(&mut self, name: &str) -> Result<Option<Bytes>, Error> {
        let Some(skipped) = self.expected.iter().position(|(expected, _)| expected == name) else {
            return Ok(self.archive.store.get(name)?);
        };
        self.expected.drain(..skipped);
        self.fetched.drain(..skipped.min(self.fetched.len()));
        if self.fetched.is_empty() {
            let mut budget_bytes = BYTES_AT_ONCE;
            let fitting = self.expected.iter().take(PARTS_AT_ONCE).map_while(|(name, bytes)| {
                budget_bytes = budget_bytes.checked_sub(BYTES_AT_ONCE.min(*bytes))?;
                Some(name.clone())
            });
            self.fetched = self.archive.store.get_all(&fitting.collect::<Vec<_>>())?.into();
        }
        self.expected.pop_front();
        Ok(self.fetched.pop_front().flatten())
    }
}
