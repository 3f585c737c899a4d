//! Splits the bytes of a Kafka connection into length-prefixed frames.
//!
//! Memory is allocated as bytes arrive, whatever size a frame announces.

mod oversized_produce;

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

use crate::supported_apis::PRODUCE;
use oversized_produce::OversizedProduce;

/// The default of Kafka's `socket.request.max.bytes`.
pub const MAX_BYTES: usize = 100 << 20;
/// Enough for a SASL message with a large token.
pub const MAX_BYTES_BEFORE_LOGIN: usize = 68 << 10;
/// Smaller pieces are joined, so that a client that sends single bytes costs no more memory than others.
const SMALL_BYTES: usize = 1 << 10;
/// An oversized request is read in portions of this size, so that an incomplete field is not read again for each byte.
const PORTION_BYTES: usize = 64 << 10;

/// Each frame follows its size in four bytes. The caller enforces the limits, since it knows the state of the login.
#[derive(Debug, Default)]
pub struct Frames {
    /// The input as it has arrived.
    pieces: VecDeque<Bytes>,
    bytes: usize,
    /// The next frame, while its batches are being skipped. `pieces` continue it.
    oversized: Option<Box<OversizedProduce>>,
}

impl Frames {
    pub fn push(&mut self, bytes: Bytes) {
        self.bytes += bytes.len();
        match self.pieces.back_mut().filter(|last| last.len() + bytes.len() < SMALL_BYTES) {
            Some(last) => *last = [&last[..], &bytes[..]].concat().into(),
            None => self.pieces.push_back(bytes),
        }
    }

    pub fn buffered_bytes(&self) -> usize {
        self.bytes + self.oversized.as_ref().map_or(0, |it| it.buffered_bytes())
    }

    /// The size that the next frame claims.
    pub fn next_size(&self) -> Option<usize> {
        self.oversized.as_ref().map(|it| it.size).or_else(|| self.number_at(0, 4))
    }

    /// A big-endian number of `width` bytes near the start of the input.
    fn number_at(&self, position: usize, width: usize) -> Option<usize> {
        let bytes = self.pieces.iter().flatten().skip(position).take(width);
        (self.bytes >= position + width).then(|| bytes.fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    pub fn has_frame(&self) -> bool {
        match &self.oversized {
            Some(oversized) => oversized.missing_bytes == 0,
            None => self.next_size().is_some_and(|size| size + 4 <= self.bytes),
        }
    }

    /// If the next frame is a Produce request, drops what has arrived of its batches above `max_bytes`, except for
    /// their headers. Call it after each push and each pop.
    pub fn skip_batches_above(&mut self, max_bytes: usize) {
        if self.oversized.is_none()
            && let Some(size) = self.next_size().filter(|size| *size > max_bytes)
            && self.number_at(4, 2) == Some(PRODUCE as usize)
        {
            self.take_exactly(4);
            self.oversized = Some(OversizedProduce::new(size, max_bytes).into());
        }
        let Some(mut oversized) = self.oversized.take() else { return };
        while let wanted @ 1.. = oversized.missing_bytes.min(PORTION_BYTES)
            && let Some(portion) = self.take_exactly(wanted)
        {
            oversized.push(portion);
        }
        self.oversized = Some(oversized);
    }

    /// The next frame without its size, once it is complete. It is copied only if it arrived in pieces.
    pub fn pop(&mut self) -> Option<Bytes> {
        let size = self.next_size().filter(|_| self.has_frame())? + 4;
        if let Some(oversized) = self.oversized.take() {
            return Some(oversized.finish());
        }
        let mut frame = self.take_exactly(size)?;
        frame.advance(4);
        Some(frame)
    }

    /// `None` if fewer bytes have arrived.
    fn take_exactly(&mut self, size: usize) -> Option<Bytes> {
        self.bytes = self.bytes.checked_sub(size)?;
        let first = self.take(size)?;
        if first.len() == size {
            return Some(first);
        }
        let mut whole = Vec::with_capacity(size);
        whole.extend_from_slice(&first);
        while whole.len() < size {
            whole.extend_from_slice(&self.take(size - whole.len())?);
        }
        Some(whole.into())
    }

    /// Takes up to `most` bytes of the first piece.
    fn take(&mut self, max_bytes: usize) -> Option<Bytes> {
        let first = self.pieces.front_mut()?;
        if first.len() > max_bytes { Some(first.split_to(max_bytes)) } else { self.pieces.pop_front() }
    }
}
