//! Reads the records of a shipment, with one part in memory.

use bytes::{Buf, Bytes};

use crate::packer::RECORD_HEADER_BYTES;
use crate::{Archive, Error, Kind, PART_BYTES, Piece, Range, Shipment, names};

pub(crate) struct Unpacker<'a> {
    archive: &'a Archive,
    shipment: &'a Shipment,
    /// The page that lists the shipment.
    page: u64,
    /// The number and the content of the part that was read last.
    part: Option<(u64, Bytes)>,
}

impl<'a> Unpacker<'a> {
    pub fn new(archive: &'a Archive, shipment: &'a Shipment, page: u64) -> Unpacker<'a> {
        Unpacker { archive, shipment, page, part: None }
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
        if let Some((_, content)) = self.part.as_ref().filter(|(held, _)| *held == number) {
            return Ok(content.clone());
        }
        self.part = None;
        let listed = self.shipment.parts.get(number as usize).ok_or_else(|| self.mismatch())?;
        let name = self.shipment.part_name(number);
        let opened = self.archive.open(&name, PART_BYTES)?;
        if opened.checksum != listed.checksum {
            return Err(Error::damaged(&name, format!("it is not the part that {} lists", names::page(self.page))));
        }
        self.part = Some((number, opened.content.clone()));
        Ok(opened.content)
    }

    fn mismatch(&self) -> Error {
        let why = format!("a range does not match the records that begin in {}", self.shipment.part_name(0));
        Error::damaged(&names::page(self.page), why)
    }
}
