//! Splits the bytes of a Kafka connection into length-prefixed frames.
//!
//! Memory is allocated as bytes arrive, whatever size a frame announces.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

/// The default of Kafka's `socket.request.max.bytes`.
pub const MAX_BYTES: usize = 100 << 20;
/// Enough for a SASL message with a large token.
pub const MAX_BYTES_BEFORE_LOGIN: usize = 68 << 10;
/// Smaller pieces are joined, so that a client that sends single bytes costs no more memory than others.
const SMALL_BYTES: usize = 1 << 10;

/// Each frame follows its size in four bytes. The caller enforces the limits, since it knows the state of the login.
#[derive(Debug, Default)]
pub struct Frames {
    /// The input as it has arrived.
    pieces: VecDeque<Bytes>,
    bytes: usize,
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
        self.bytes
    }

    /// The size that the next frame claims.
    pub fn next_size(&self) -> Option<usize> {
        let first = self.pieces.iter().flatten().take(4);
        (self.bytes >= 4).then(|| first.fold(0, |size, byte| size << 8 | usize::from(*byte)))
    }

    pub fn has_frame(&self) -> bool {
        self.next_size().is_some_and(|size| size + 4 <= self.bytes)
    }

    /// The next frame without its size, once it is complete. It is copied only if it arrived in pieces.
    pub fn pop(&mut self) -> Option<Bytes> {
        let size = self.next_size().filter(|_| self.has_frame())? + 4;
        self.bytes -= size;
        let mut frame = self.take(size)?;
        if frame.len() < size {
            let mut whole = Vec::with_capacity(size);
            whole.extend_from_slice(&frame);
            while whole.len() < size {
                whole.extend_from_slice(&self.take(size - whole.len())?);
            }
            frame = whole.into();
        }
        frame.advance(4);
        Some(frame)
    }

    /// Takes up to `most` bytes of the first piece.
    fn take(&mut self, max_bytes: usize) -> Option<Bytes> {
        let first = self.pieces.front_mut()?;
        if first.len() > max_bytes { Some(first.split_to(max_bytes)) } else { self.pieces.pop_front() }
    }
}
