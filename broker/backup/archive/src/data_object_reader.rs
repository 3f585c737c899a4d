//! Reads log entries and snapshots back from the data objects that a member has uploaded to the backup archive.
//!
//! A reader covers one upload (*shipment*), and keeps one object (*part*) in memory at a time.

use bytes::{Buf, Bytes};

use crate::data_object_writer::RECORD_HEADER_BYTES;
use crate::prefetch::Fetcher;
use crate::{Error, Kind, PART_BYTES, Piece, Range, Shipment, object_names};

pub(crate) struct Unpacker<'a, 'b> {
    fetcher: &'a mut Fetcher<'b>,
    shipment: &'a Shipment,
    /// The page that lists the shipment.
    page: u64,
    /// The number of the part that was read last, and its content or what is wrong with it.
    part: Option<(u64, Result<Bytes, Error>)>,
}

impl<'a, 'b> Unpacker<'a, 'b> {
    pub fn new(fetcher: &'a mut Fetcher<'b>, shipment: &'a Shipment, page: u64) -> Self {
        Unpacker { fetcher, shipment, page, part: None }
    }

    /// Passes the payloads with indexes after `above` in the shared parts of `range` to `take`.
    pub fn read_shared<E: From<Error>>(
        &mut self,
        range: &Range,
        above: u64,
        mut take: impl FnMut(Piece) -> Result<(), E>,
    ) -> Result<(), E> {
        let (mut content, mut last) = (Vec::new(), 0);
        for part in self.shipment.needed_parts(range, above) {
            content.extend_from_slice(&self.fetcher.open_shared(part, self.page)?);
            let mut rest = &content[..];
            while let Some((mut header, after)) = rest.split_at_checked(RECORD_HEADER_BYTES as usize) {
                let (index, _, length) = (header.get_u64_le(), header.get_u64_le(), header.get_u64_le());
                let Some((payload, after)) = after.split_at_checked(length as usize) else { break };
                if index <= last || index > range.to {
                    return Err(self.mismatch().into());
                }
                if index > above {
                    take(Piece::Payload { index, payload: Bytes::copy_from_slice(payload) })?;
                }
                (rest, last) = (after, index);
            }
            content.drain(..content.len() - rest.len());
        }
        if content.is_empty() { Ok(()) } else { Err(self.mismatch().into()) }
    }

    /// Passes the range's own records with indexes in `above + 1..=up_to` to `take`.
    pub fn read<E: From<Error>>(
        &mut self,
        range: &Range,
        above: u64,
        up_to: u64,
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

    fn open_part(&mut self, number: u64) -> Result<Bytes, Error> {
        let listed = self.shipment.parts.get(number as usize).ok_or_else(|| self.mismatch())?;
        self.fetcher.open(&self.shipment.part_name(number), listed, self.page)
    }

    fn mismatch(&self) -> Error {
        let why = format!("a range does not match the records that begin in {}", self.shipment.part_name(0));
        Error::damaged(&object_names::page(self.page), why)
    }
}
