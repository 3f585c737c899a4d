//! Compresses blocks of the traffic between members with zstd, and caches recent blocks so that forwarded data is
//! compressed only once.
//!
//! A batch travels from the publisher's member (its gateway) to the leader, and from there to each follower. The
//! gateway does not decompress it.

use std::collections::VecDeque;

use bytes::Bytes;
use holdfast_machines::codec::DecodeError;
use holdfast_machines::planted_bug;
use zstd::bulk::{Compressor, Decompressor};
use zstd::zstd_safe::CParameter;

const LEVEL: i32 = 1;
/// Longer matches and a smaller table than the level's own: large batches of JSON take a quarter less time, and
/// become 6 % larger.
const FASTER: [CParameter; 2] = [CParameter::MinMatch(7), CParameter::HashLog(12)];
/// Smaller blocks gain less than a frame of their own costs.
pub(super) const MIN_BYTES: usize = 256;
/// A block is sent as it is unless it shrinks by this part.
const MIN_GAIN: usize = 8;
/// A round that has compressed this much sends the rest as it is, so that heartbeats stay on time.
pub(super) const ROUND_BYTES: usize = 16 << 20;
/// What is remembered besides the newest block.
const RECENT_BYTES: usize = 8 << 20;
const RECENT_BLOCKS: usize = 256;

struct Block {
    plain: Bytes,
    /// `None` if it does not shrink.
    compressed: Option<Bytes>,
    has_seen_tick: bool,
}

impl Block {
    fn bytes(&self) -> usize {
        self.plain.len() + self.compressed.as_ref().map_or(0, Bytes::len)
    }

    fn is_of(&self, plain: &[u8]) -> bool {
        planted_bug!(BlocksConfused => return self.plain.len() == plain.len());
        self.plain == plain
    }
}

#[derive(Default)]
pub(super) struct BlockCompressor {
    /// Both are made at their first use. They keep buffers from block to block, but no history.
    compressor: Option<Compressor<'static>>,
    decompressor: Option<Decompressor<'static>>,
    recent: VecDeque<Block>,
    recent_bytes: usize,
    pub(super) compressed_in_round: usize,
}

impl BlockCompressor {
    /// `None` if the block is to be sent as it is.
    pub(super) fn compress(&mut self, plain: &[u8]) -> Option<Bytes> {
        if plain.len() < MIN_BYTES {
            return None;
        }
        if let Some(known) = self.recent.iter().rfind(|block| block.is_of(plain)) {
            return known.compressed.clone();
        }
        if self.compressed_in_round >= ROUND_BYTES {
            return None;
        }
        self.compressed_in_round += plain.len();
        let compressed = self.compressor()?.compress(plain).ok();
        let shrunk = compressed.filter(|bytes| bytes.len() <= plain.len() - plain.len() / MIN_GAIN);
        let shrunk = shrunk.as_deref().map(Bytes::copy_from_slice);
        self.remember(Bytes::copy_from_slice(plain), shrunk.clone());
        shrunk
    }

    fn compressor(&mut self) -> Option<&mut Compressor<'static>> {
        if self.compressor.is_none() {
            let mut compressor = Compressor::new(LEVEL).ok()?;
            FASTER.into_iter().try_for_each(|parameter| compressor.set_parameter(parameter)).ok()?;
            // The checksum of a frame covers only the compressed bytes.
            compressor.include_checksum(true).ok()?;
            self.compressor = Some(compressor);
        }
        self.compressor.as_mut()
    }

    /// Allocates `length` bytes, whatever the block claims.
    pub(super) fn decompress(&mut self, compressed: &[u8], length: usize) -> Result<Bytes, DecodeError> {
        if let Some(known) = self.recent.iter().rfind(|block| block.compressed.as_deref() == Some(compressed)) {
            return Ok(known.plain.clone());
        }
        let mut plain = Vec::with_capacity(length);
        let written = self.decompressor.get_or_insert_default().decompress_to_buffer(compressed, &mut plain);
        if written.ok() != Some(length) {
            return Err(DecodeError::Invalid("a compressed block is damaged, or does not have its stated length"));
        }
        let plain = Bytes::from(plain);
        self.remember(plain.clone(), Some(Bytes::copy_from_slice(compressed)));
        Ok(plain)
    }

    fn remember(&mut self, plain: Bytes, compressed: Option<Bytes>) {
        while self.recent_bytes > RECENT_BYTES || self.recent.len() > RECENT_BLOCKS {
            self.recent_bytes -= self.recent.pop_front().map_or(self.recent_bytes, |oldest| oldest.bytes());
        }
        let block = Block { plain, compressed, has_seen_tick: false };
        self.recent_bytes += block.bytes();
        self.recent.push_back(block);
    }

    pub(super) fn end_round(&mut self) {
        self.compressed_in_round = 0;
    }

    /// A block is forgotten at its second tick.
    pub(super) fn tick(&mut self) {
        planted_bug!(BlocksConfused => return); // Within two ticks, blocks of the same size are too rare.
        self.recent.retain_mut(|block| !std::mem::replace(&mut block.has_seen_tick, true));
        self.recent_bytes = self.recent.iter().map(Block::bytes).sum();
    }
}
