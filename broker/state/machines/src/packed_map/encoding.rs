//! Encodes and decodes a [`PackedMap`] for snapshots.
//!
//! The encoded form is the number of records, and then packed records in rows of `ROW`. It depends only on the records,
//! not on the blocks. Both directions copy most bytes as they are, since packing each record of a long queue again would
//! take most of the time of a start or a checkpoint.

use super::{BLOCK, Block, Content, Packed, PackedBlock, PackedMap, Record, Records};
use crate::codec::{Codec, DecodeError, Reader, Writer};

/// Number of records that the encoded form packs together.
const ROW: usize = 1024;

/// The row that is being encoded.
#[derive(Default)]
struct Row<R> {
    bytes: Vec<u8>,
    len: usize,
    last: R,
}

impl<R: Record> Row<R> {
    /// Packs records again until the previous one in the row is that in the block. From there on, the block's bytes fit.
    fn add_block(&mut self, block: &Block<R>, out: &mut Writer) {
        let (mut records, mut left) = (block.records(), block.len());
        while let Some(record) = records.next() {
            record.pack(&self.last, &mut self.bytes);
            (self.last, self.len, left) = (record, self.len + 1, left - 1);
            if let Records::Packed { input: rest, .. } = &records
                && self.len + left <= ROW
            {
                self.bytes.extend_from_slice(rest.0);
                (self.last, self.len) = (block.last().unwrap_or(record), self.len + left);
                break;
            }
            self.write_if_full(out);
        }
        self.write_if_full(out);
    }

    fn write_if_full(&mut self, out: &mut Writer) {
        if self.len == ROW {
            out.bytes(&self.bytes);
            self.bytes.clear();
            (self.last, self.len) = (R::default(), 0);
        }
    }
}

impl<R: Record> PackedMap<R> {
    /// Only the first record of each block is packed again: its difference refers to a record in another block.
    fn append_row(&mut self, row: &[u8]) -> Result<(), DecodeError> {
        let (mut rest, mut before) = (Packed(row), R::default());
        while !rest.0.is_empty() {
            let (mut lower, mut first, mut others, mut len) = (None, Vec::new(), rest.0, 0);
            while len < BLOCK && !rest.0.is_empty() {
                let record = R::unpack(&before, &mut rest).ok_or(DecodeError::Invalid("an invalid packed record"))?;
                if self.top.is_some_and(|top| record.key() <= top) {
                    return Err(DecodeError::Invalid("packed records are not in ascending order"));
                }
                self.top = Some(record.key());
                if lower.is_none() {
                    lower = self.top;
                    record.pack(&R::default(), &mut first);
                    others = rest.0;
                }
                before = record;
                len += 1;
            }
            let Some(lower) = lower else { break };
            let bytes = [&first, &others[..others.len() - rest.0.len()]].concat();
            self.blocks.push_back(Block { lower, content: Content::Packed(PackedBlock::new(bytes, len, &before)) });
            self.len += len;
        }
        Ok(())
    }
}

impl<R: Record> Codec for PackedMap<R> {
    fn encode(&self, out: &mut Writer) {
        out.varint(self.len as u64);
        let mut row = Row::default();
        self.blocks.iter().for_each(|block| row.add_block(block, out));
        if row.len > 0 {
            out.bytes(&row.bytes);
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let count = input.length()?;
        let mut map = Self::default();
        while map.len < count {
            let bytes = input.bytes()?;
            if bytes.is_empty() {
                return Err(DecodeError::Truncated);
            }
            map.append_row(&bytes)?;
        }
        if map.len == count { Ok(map) } else { Err(DecodeError::Invalid("more records than were announced")) }
    }
}
