//! Encodes values without copying their large byte strings, by producing a list of shared buffers.

use super::{Codec, Writer};
use bytes::Bytes;

/// A sequence of bytes that lies in one or more buffers.
#[derive(Clone, Debug, Default)]
pub struct Pieces {
    /// Apart from the rest, so that a single piece needs no allocation. It is empty only if the rest is.
    first: Bytes,
    rest: Vec<Bytes>,
}

impl Pieces {
    /// The bytes of `own`, with each of `shared` inserted at its position. The positions ascend.
    pub fn spliced(mut own: Bytes, shared: Vec<(usize, Bytes)>) -> Pieces {
        let (mut pieces, mut taken) = (Pieces { first: Bytes::new(), rest: Vec::with_capacity(2 * shared.len()) }, 0);
        for (position, bytes) in shared {
            pieces.push(own.split_to(position - taken));
            pieces.push(bytes);
            taken = position;
        }
        pieces.push(own);
        pieces
    }

    fn push(&mut self, piece: Bytes) {
        if self.first.is_empty() {
            self.first = piece;
        } else if !piece.is_empty() {
            self.rest.push(piece);
        }
    }

    /// The number of bytes.
    pub fn len(&self) -> usize {
        self.iter().map(Bytes::len).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.first.is_empty()
    }

    /// The first piece, which has the first byte.
    pub fn first(&self) -> &Bytes {
        &self.first
    }

    pub fn iter(&self) -> impl Iterator<Item = &Bytes> {
        std::iter::once(&self.first).chain(&self.rest)
    }

    /// The first `count` bytes, and the others.
    pub fn split_at(self, mut count: usize) -> (Pieces, Pieces) {
        let (mut before, mut after) = (Pieces::default(), Pieces::default());
        for mut piece in self {
            let taken = count.min(piece.len());
            count -= taken;
            before.push(piece.split_to(taken));
            after.push(piece);
        }
        (before, after)
    }

    /// Copies the bytes into one buffer, unless they are in one.
    pub fn into_bytes(self) -> Bytes {
        if self.rest.is_empty() {
            return self.first;
        }
        let mut whole = Vec::with_capacity(self.len());
        self.iter().for_each(|piece| whole.extend_from_slice(piece));
        whole.into()
    }
}

impl From<Bytes> for Pieces {
    fn from(first: Bytes) -> Pieces {
        Pieces { first, rest: Vec::new() }
    }
}

impl IntoIterator for Pieces {
    type Item = Bytes;
    type IntoIter = std::iter::Chain<std::iter::Once<Bytes>, std::vec::IntoIter<Bytes>>;

    fn into_iter(self) -> Self::IntoIter {
        std::iter::once(self.first).chain(self.rest)
    }
}

/// Encodes values into [`Pieces`].
pub struct PieceWriter(Writer);

impl Default for PieceWriter {
    fn default() -> PieceWriter {
        PieceWriter::with_capacity(0)
    }
}

impl PieceWriter {
    pub fn with_capacity(capacity: usize) -> PieceWriter {
        PieceWriter(Writer::sharing(capacity))
    }

    pub fn push(&mut self, value: &impl Codec) {
        value.encode(&mut self.0);
    }

    /// The number of bytes, including the shared ones.
    pub fn len(&self) -> usize {
        self.0.len() + self.0.shared_bytes()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of bytes that were copied.
    pub fn copied(&self) -> usize {
        self.0.len()
    }

    pub fn finish(self) -> Pieces {
        self.0.into_pieces()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values() -> Vec<Bytes> {
        [3, 100_000, 40_000, 0, 5, 70_000].map(|len| (0..len).map(|at| (at + len) as u8).collect()).into()
    }

    fn written() -> Pieces {
        let mut out = PieceWriter::default();
        out.push(&values());
        assert_eq!(out.len(), values().to_bytes().len());
        assert!(out.copied() < 100, "large strings are shared");
        out.finish()
    }

    #[test]
    fn pieces_have_the_bytes_of_the_plain_encoding() {
        assert_eq!(written().into_bytes(), values().to_bytes());
        assert!(written().iter().all(|piece| !piece.is_empty()));
    }

    #[test]
    fn pieces_can_be_split_anywhere() {
        let whole = values().to_bytes();
        for at in [0, 1, 8, 9, 100_008, 100_009, 120_000, whole.len()] {
            let (before, after) = written().split_at(at);
            assert_eq!(after.first().first(), whole.get(at));
            assert_eq!((before.into_bytes(), after.into_bytes()), (whole.slice(..at), whole.slice(at..)));
        }
    }
}
