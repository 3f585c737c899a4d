//! Defines the names and headers of the segment files that make up the write-ahead log (journal).
//!
//! Each header has a list of the older segments. It says which older files must exist, and how far each is valid. A
//! missing or truncated file is therefore noticed. A removed file that comes back after a power loss is not replayed.

use crate::format::checksum::crc_around;
use crate::format::integer_encoding::Cursor;
use crate::types::JournalError;
use std::ops::Range;

const MAGIC: [u8; 8] = *b"HFSEGMNT";
const VERSION: u16 = 2;
/// The version of segments with a [`Stamp`].
const STAMPED_VERSION: u16 = 3;
/// A flag in the header: see [`SegmentHeader::is_reused`].
const REUSED: u16 = 1;
const FIXED_BYTES: usize = 56;
const LISTED_BYTES: usize = 40;
/// Members write blocks of 4 KiB. A header that names far larger ones is damaged.
const MAX_BLOCK_BYTES: u32 = 1 << 20;
/// The sequence numbers that batches can have. A header with another one is damaged, even if its checksum is right.
pub(crate) const SEQUENCES: Range<u64> = 1..1 << 63;

pub(crate) fn segment_name(number: u32) -> String {
    format!("segment-{number:010}.log")
}

pub(crate) fn segment_number(name: &str) -> Option<u32> {
    let digits = name.strip_prefix("segment-")?.strip_suffix(".log")?;
    (digits.len() == 10).then(|| digits.parse().ok())?
}

/// Returns the epoch of a segment file: the nonce of this start, mixed with the file's number (splitmix64).
pub(crate) fn file_epoch(nonce: u64, number: u32) -> u64 {
    let mut mixed = nonce.wrapping_add((u64::from(number) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

pub(crate) fn align_up(bytes: u64, block: u64) -> u64 {
    bytes.div_ceil(block) * block
}

/// Binds the batch headers of a segment to its number, by changing their checksums. They are not valid in a later
/// segment that uses the same file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp(u32);

impl Stamp {
    /// For segments that builds without stamps must be able to read.
    pub(crate) const NONE: Self = Self(0);

    /// Different numbers have different stamps, since the factor is odd.
    pub(crate) fn of(number: u32) -> Self {
        Self(number.wrapping_mul(0x9e37_79b1))
    }

    pub(crate) fn on(self, crc: u32) -> u32 {
        crc ^ self.0
    }
}

/// An older segment, as a newer header lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SealedSegment {
    pub number: u32,
    /// End of the last batch. Later bytes are not part of the log.
    pub end: u32,
    pub epoch: u64,
    pub first_sequence: u64,
    pub last_sequence: u64,
    /// The last batch proven to be durable. A later batch was written again to the next segment.
    pub proven: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SegmentHeader {
    pub number: u32,
    pub block_bytes: u32,
    pub epoch: u64,
    pub first_sequence: u64,
    /// The reserved size. The open segment's file is never shorter, unless somebody else truncated it.
    pub file_bytes: u64,
    pub older: Vec<SealedSegment>,
    pub stamp: Stamp,
    /// The file was another segment before. Behind the last batch there are old bytes instead of zeros.
    pub is_reused: bool,
}

impl SegmentHeader {
    /// Offset of the first batch.
    pub(crate) fn stored_bytes(&self) -> u64 {
        Self::bytes_for(self.older.len(), self.block_bytes)
    }

    /// Offset of the first batch if the header lists this many older segments.
    pub(crate) fn bytes_for(older: usize, block_bytes: u32) -> u64 {
        align_up((FIXED_BYTES + older * LISTED_BYTES) as u64, u64::from(block_bytes))
    }

    /// Padded with zeros up to the first batch.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let bytes = FIXED_BYTES + self.older.len() * LISTED_BYTES;
        let mut out = Vec::with_capacity(self.stored_bytes() as usize);
        out.extend_from_slice(&MAGIC);
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&(bytes as u32).to_le_bytes());
        let version = if self.stamp == Stamp::NONE { VERSION } else { STAMPED_VERSION };
        out.extend_from_slice(&version.to_le_bytes());
        out.extend_from_slice(&if self.is_reused { REUSED } else { 0 }.to_le_bytes());
        for number in [self.block_bytes, self.number, self.older.len() as u32] {
            out.extend_from_slice(&number.to_le_bytes());
        }
        for number in [self.epoch, self.first_sequence, self.file_bytes] {
            out.extend_from_slice(&number.to_le_bytes());
        }
        for sealed in &self.older {
            out.extend_from_slice(&sealed.number.to_le_bytes());
            out.extend_from_slice(&sealed.end.to_le_bytes());
            for number in [sealed.epoch, sealed.first_sequence, sealed.last_sequence, sealed.proven] {
                out.extend_from_slice(&number.to_le_bytes());
            }
        }
        let crc = crc_around(&out, 8);
        out[8..12].copy_from_slice(&crc.to_le_bytes());
        out.resize(self.stored_bytes() as usize, 0);
        out
    }

    /// Returns `None` if the header is damaged, and an error if it has a later format.
    pub(crate) fn decode(file: &[u8], name: &str) -> Result<Option<Self>, JournalError> {
        let Some((version, header)) = Self::parse(file) else { return Ok(None) };
        if version != VERSION && version != STAMPED_VERSION {
            return Err(JournalError::UnknownVersion { file: name.to_owned(), version, known: STAMPED_VERSION });
        }
        // A disk that loses a write shows the header that the file had before it was used again.
        Ok(header.filter(|header| header.stamp == Stamp::NONE || segment_number(name) == Some(header.number)))
    }

    /// Returns the version, and the header if this program knows the version. Returns `None` if the checksum is wrong.
    fn parse(file: &[u8]) -> Option<(u16, Option<Self>)> {
        let mut cursor = Cursor(file);
        let magic = cursor.bytes(8)?;
        let crc = cursor.u32()?;
        let bytes = file.get(..cursor.u32()? as usize)?;
        if magic != MAGIC || bytes.len() < FIXED_BYTES || crc_around(bytes, 8) != crc {
            return None;
        }
        let version = cursor.u16()?;
        Some((version, Self::parse_body(&mut cursor, version)))
    }

    fn parse_body(cursor: &mut Cursor<'_>, version: u16) -> Option<Self> {
        let is_reused = cursor.u16()? & REUSED != 0;
        let block_bytes = cursor.u32()?;
        let number = cursor.u32()?;
        let count = cursor.u32()?;
        let epoch = cursor.u64()?;
        let first_sequence = cursor.u64()?;
        let file_bytes = cursor.u64()?;
        let mut older = Vec::new();
        for _ in 0..count {
            older.push(SealedSegment {
                number: cursor.u32()?,
                end: cursor.u32()?,
                epoch: cursor.u64()?,
                first_sequence: cursor.u64()?,
                last_sequence: cursor.u64()?,
                proven: cursor.u64()?,
            });
        }
        let stamp = if version == VERSION { Stamp::NONE } else { Stamp::of(number) };
        let header = Self { number, block_bytes, epoch, first_sequence, file_bytes, older, stamp, is_reused };
        let mut firsts = header.older.iter().map(|sealed| sealed.first_sequence).chain([first_sequence]);
        let is_possible = firsts.all(|first| SEQUENCES.contains(&first))
            && header.older.iter().all(|sealed| sealed.last_sequence.max(sealed.proven) < SEQUENCES.end);
        (is_possible && block_bytes.is_power_of_two() && block_bytes <= MAX_BLOCK_BYTES).then_some(header)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_that_lists_impossible_sequences_is_damaged() {
        let decodes = |[first_sequence, last_sequence, proven]: [u64; 3]| {
            let header = SegmentHeader {
                number: 2,
                block_bytes: 512,
                epoch: 7,
                first_sequence: 4,
                file_bytes: 4096,
                older: vec![SealedSegment { number: 1, end: 1024, epoch: 6, first_sequence, last_sequence, proven }],
                stamp: Stamp::NONE,
                is_reused: false,
            };
            SegmentHeader::decode(&header.encode(), &segment_name(2)).unwrap().is_some()
        };
        assert!(decodes([1, 3, 2]));
        for impossible in [[0, 3, 2], [u64::MAX, 3, 2], [1, u64::MAX, 2], [1, 3, u64::MAX]] {
            assert!(!decodes(impossible), "{impossible:?}");
        }
    }
}
