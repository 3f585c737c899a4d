//! Reads the records of a shipment, with one part in memory.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};

use crate::packer::RECORD_HEADER_BYTES;
use crate::{Archive, Error, Kind, PART_BYTES, Piece, Range, Shipment, names};

/// Parts that were fetched ahead, by name; `None` for one that is missing.
pub(crate) type Fetched = BTreeMap<String, Option<Bytes>>;

pub(crate) struct Unpacker<'a> {
    archive: &'a Archive,
    shipment: &'a Shipment,
    /// The page that lists the shipment.
    page: u64,
    fetched: &'a Fetched,
    /// The number of the part that was read last, and its content or what is wrong with it.
    part: Option<(u64, Result<Bytes, Error>)>,
}

impl<'a> Unpacker<'a> {
    pub fn new(archive: &'a Archive, shipment: &'a Shipment, page: u64, fetched: &'a Fetched) -> Unpacker<'a> {
        Unpacker { archive, shipment, page, fetched, part: None }
    }

    /// Passes the records of `range` with indexes in `above + 1..=up_to` to `take`.
    pub fn read<E: From<Error>>(
        &mut self,
        range: &Range,
        (above, up_to): (u64, u64),
        mut take: impl FnMut(Piece) -> Result<(), E>,
    ) -> Result<(), E> {
        let (mut at, end) = (range.offset, range.offset.saturating_add(range.bytes));
        let mut last = range.after;
        loop {
            let mut header = self.bytes(at, RECORD_HEADER_BYTES)?;
            let (index, term, length) = (header.get_u64_le(), header.get_u64_le(), header.get_u64_le());
            let start = at + RECORD_HEADER_BYTES;
            at = start.saturating_add(length);
            let is_last = at == end;
            let follows = match range.kind {
                Kind::Entries => last.checked_add(1) == Some(index),
                Kind::State | Kind::BaseState => index > last || is_last,
            };
            if !follows || at > end || index > range.to || (is_last && index != range.to) {
                return Err(self.mismatch().into());
            }
            last = index;
            if index > above {
                let bytes = self.bytes(start, length)?;
                take(match range.kind {
                    Kind::Entries => Piece::Entry { index, term, payload: bytes },
                    _ if is_last => Piece::Machine { index, term, snapshot: bytes },
                    _ => Piece::Payload { index, payload: bytes },
                })?;
            }
            if is_last || (range.kind == Kind::Entries && index >= up_to) {
                return Ok(());
            }
        }
    }

    /// Returns a copy, so that whoever keeps a few bytes does not keep a whole part.
    fn bytes(&mut self, from: u64, length: u64) -> Result<Bytes, Error> {
        let mut out = Vec::with_capacity(length.min(PART_BYTES as u64) as usize);
        while (out.len() as u64) < length {
            let at = from.saturating_add(out.len() as u64);
            let number = at.checked_div(self.shipment.part_bytes).ok_or_else(|| self.mismatch())?;
            let part = self.part(number)?;
            let rest = part.get((at % self.shipment.part_bytes) as usize..).filter(|rest| !rest.is_empty());
            let rest = rest.ok_or_else(|| self.mismatch())?;
            out.extend_from_slice(&rest[..(rest.len() as u64).min(length - out.len() as u64) as usize]);
        }
        Ok(out.into())
    }

    fn part(&mut self, number: u64) -> Result<Bytes, Error> {
        let held = self.part.take().filter(|(held, _)| *held == number);
        let part = held.unwrap_or_else(|| (number, self.open_part(number)));
        self.part.insert(part).1.clone()
    }

    fn open_part(&self, number: u64) -> Result<Bytes, Error> {
        let listed = self.shipment.parts.get(number as usize).ok_or_else(|| self.mismatch())?;
        let name = self.shipment.part_name(number);
        let object = self.fetched.get(&name).cloned().map_or_else(|| self.archive.store.get(&name), Ok)?;
        let opened = self.archive.open(&name, object, PART_BYTES)?;
        match opened.checksum == listed.checksum {
            true => Ok(opened.content),
            false => Err(Error::damaged(&name, format!("it is not the part that {} lists", names::page(self.page)))),
        }
    }

    fn mismatch(&self) -> Error {
        let why = format!("a range does not match the records that begin in {}", self.shipment.part_name(0));
        Error::damaged(&names::page(self.page), why)
    }
}
