//! The reader and writer of the binary format for Raft commands and snapshots, and the trait of types that can be
//! encoded.

use super::Pieces;
use crate::version::MachineVersion;
use bytes::Bytes;

/// Maximum nesting of arrays and tables.
const MAX_DEPTH: u8 = 32;
/// A [`super::PieceWriter`] shares byte strings from this size on. A smaller one would keep its log entry in memory, which
/// may be far larger.
const SHARED_BYTES: usize = 32 << 10;

/// Why bytes could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("the bytes end in the middle of a value")]
    Truncated,
    #[error("{what}: version {version} is not known")]
    UnknownVersion {
        /// The name of the decoded type.
        what: &'static str,
        /// The version in the bytes.
        version: u8,
    },
    #[error("{what}: tag {tag} is not known")]
    UnknownTag {
        /// The name of the decoded type.
        what: &'static str,
        tag: u8,
    },
    #[error("the machine is of version {version}, and this build supports versions up to {}", MachineVersion::NEWEST)]
    NewerMachine {
        /// The version of the machine.
        version: MachineVersion,
    },
    /// A value is outside the range of its type.
    #[error("{0}")]
    Invalid(&'static str),
    #[error("checksum {found:#018x}, expected {expected:#018x}")]
    Checksum {
        /// The checksum of the content.
        found: u64,
        /// The checksum stored in the snapshot.
        expected: u64,
    },
}

impl DecodeError {
    /// True if the bytes were probably written by a newer build and are not damaged. A member must not skip such a
    /// committed command: replicas that can read it apply it, and would then have another state.
    pub fn is_of_newer_build(&self) -> bool {
        match self {
            DecodeError::UnknownVersion { .. } | DecodeError::UnknownTag { .. } | DecodeError::NewerMachine { .. } => {
                true
            }
            DecodeError::Truncated | DecodeError::Invalid(_) | DecodeError::Checksum { .. } => false,
        }
    }
}

pub trait Codec: Sized {
    fn encode(&self, out: &mut Writer);

    /// # Errors
    /// The bytes do not start with a value of this type.
    fn decode(input: &mut Reader) -> Result<Self, DecodeError>;

    fn to_bytes(&self) -> Bytes {
        let mut out = Writer::default();
        self.encode(&mut out);
        out.into_bytes()
    }

    /// Decodes a value from all of `bytes`. Byte strings in it share memory with them.
    ///
    /// # Errors
    /// The bytes are not exactly one value.
    fn from_bytes(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut input = Reader::new(bytes.clone());
        let value = Self::decode(&mut input)?;
        input.finish()?;
        Ok(value)
    }
}

#[derive(Default)]
pub struct Writer {
    buffer: Vec<u8>,
    /// Present in a [`super::PieceWriter`].
    shared: Option<Shared>,
}

/// The byte strings that were not copied, each with its position in the buffer.
#[derive(Default)]
struct Shared {
    strings: Vec<(usize, Bytes)>,
    bytes: usize,
}

impl Writer {
    pub fn with_capacity(capacity: usize) -> Writer {
        Writer { buffer: Vec::with_capacity(capacity), shared: None }
    }

    pub(super) fn sharing(capacity: usize) -> Writer {
        Writer { shared: Some(Shared::default()), ..Writer::with_capacity(capacity) }
    }

    pub(super) fn shared_bytes(&self) -> usize {
        self.shared.as_ref().map_or(0, |shared| shared.bytes)
    }

    pub(super) fn into_pieces(self) -> Pieces {
        Pieces::spliced(self.buffer.into(), self.shared.unwrap_or_default().strings)
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.buffer.len()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    #[inline]
    pub fn u8(&mut self, value: u8) {
        self.buffer.push(value);
    }

    /// Appends an integer in the fewest possible bytes (LEB128).
    #[inline]
    pub fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.buffer.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.buffer.push(value as u8);
    }

    /// Appends a signed integer in the fewest possible bytes (zigzag and LEB128).
    pub fn zigzag(&mut self, value: i64) {
        self.varint(((value << 1) ^ (value >> 63)) as u64);
    }

    /// Appends four bytes, little-endian.
    #[inline]
    pub fn fixed32(&mut self, value: u32) {
        self.raw(&value.to_le_bytes());
    }

    /// Appends eight bytes, little-endian.
    #[inline]
    pub fn fixed64(&mut self, value: u64) {
        self.raw(&value.to_le_bytes());
    }

    /// Appends the length as a varint, and the bytes.
    #[inline]
    pub fn bytes(&mut self, value: &[u8]) {
        self.varint(value.len() as u64);
        self.buffer.extend_from_slice(value);
    }

    /// As [`Writer::bytes`], but a [`super::PieceWriter`] does not copy a large value.
    #[inline]
    pub(super) fn share(&mut self, value: &Bytes) {
        self.varint(value.len() as u64);
        match &mut self.shared {
            Some(shared) if value.len() >= SHARED_BYTES => {
                shared.strings.push((self.buffer.len(), value.clone()));
                shared.bytes += value.len();
            }
            _ => self.raw(value),
        }
    }

    /// Appends the bytes without a length.
    #[inline]
    pub fn raw(&mut self, value: &[u8]) {
        self.buffer.extend_from_slice(value);
    }

    /// Overwrites the four bytes at `at`.
    #[inline]
    pub(crate) fn patch32(&mut self, at: usize, value: u32) {
        self.buffer[at..at + 4].copy_from_slice(&value.to_le_bytes());
    }

    /// Overwrites the eight bytes at `at`.
    pub(crate) fn patch64(&mut self, at: usize, value: u64) {
        self.buffer[at..at + 8].copy_from_slice(&value.to_le_bytes());
    }

    pub fn as_slice(&self) -> &[u8] {
        &self.buffer
    }

    pub fn into_bytes(self) -> Bytes {
        self.buffer.into()
    }
}

pub struct Reader {
    bytes: Bytes,
    at: usize,
    depth: u8,
}

impl Reader {
    pub fn new(bytes: Bytes) -> Reader {
        Reader { bytes, at: 0, depth: 0 }
    }

    /// Creates a reader at `position`. After the end of `bytes`, every read fails with [`DecodeError::Truncated`].
    pub fn at(bytes: Bytes, position: usize) -> Reader {
        let at = position.min(bytes.len());
        Reader { bytes, at, depth: 0 }
    }

    #[inline]
    pub fn position(&self) -> usize {
        self.at
    }

    #[inline]
    pub fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    #[inline]
    fn take(&mut self, len: usize) -> Result<&[u8], DecodeError> {
        if len > self.remaining() {
            return Err(DecodeError::Truncated);
        }
        let start = self.at;
        self.at += len;
        Ok(&self.bytes[start..start + len])
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let mut out = [0; N];
        out.copy_from_slice(self.take(N)?);
        Ok(out)
    }

    /// # Errors
    /// No bytes are left.
    #[inline]
    pub fn u8(&mut self) -> Result<u8, DecodeError> {
        let [byte] = self.array()?;
        Ok(byte)
    }

    /// Reads an integer written by [`Writer::varint`].
    ///
    /// # Errors
    /// The bytes end too early, or the number has more than 64 bits.
    #[inline]
    pub fn varint(&mut self) -> Result<u64, DecodeError> {
        match self.bytes.get(self.at) {
            Some(byte @ ..0x80) => {
                self.at += 1;
                Ok(u64::from(*byte))
            }
            _ => self.long_varint(),
        }
    }

    fn long_varint(&mut self) -> Result<u64, DecodeError> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.u8()?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                break;
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(DecodeError::Invalid("an integer does not fit 64 bits"))
    }

    /// Reads an integer written by [`Writer::zigzag`].
    ///
    /// # Errors
    /// As for [`Reader::varint`].
    pub fn zigzag(&mut self) -> Result<i64, DecodeError> {
        let raw = self.varint()?;
        Ok((raw >> 1) as i64 ^ -((raw & 1) as i64))
    }

    /// Reads four bytes, little-endian.
    ///
    /// # Errors
    /// Fewer bytes are left.
    #[inline]
    pub fn fixed32(&mut self) -> Result<u32, DecodeError> {
        self.array().map(u32::from_le_bytes)
    }

    /// Reads eight bytes, little-endian.
    ///
    /// # Errors
    /// Fewer bytes are left.
    #[inline]
    pub fn fixed64(&mut self) -> Result<u64, DecodeError> {
        self.array().map(u64::from_le_bytes)
    }

    /// Reads a length and returns that many bytes, which share memory with the input.
    ///
    /// # Errors
    /// Fewer bytes are left.
    #[inline]
    pub fn bytes(&mut self) -> Result<Bytes, DecodeError> {
        let len = self.length()?;
        let start = self.at;
        self.take(len)?;
        Ok(self.bytes.slice(start..start + len))
    }

    /// Reads a length or count.
    ///
    /// # Errors
    /// The length exceeds the number of remaining bytes.
    #[inline]
    pub fn length(&mut self) -> Result<usize, DecodeError> {
        let len = usize::try_from(self.varint()?).map_err(|_| DecodeError::Truncated)?;
        if len > self.remaining() { Err(DecodeError::Truncated) } else { Ok(len) }
    }

    /// # Errors
    /// Fewer bytes are left.
    pub fn skip(&mut self, len: usize) -> Result<(), DecodeError> {
        self.take(len).map(|_| ())
    }

    /// Calls `read` one nesting level deeper. The levels are limited, so that malicious input cannot exhaust the stack.
    pub(crate) fn nested<T>(
        &mut self,
        read: impl FnOnce(&mut Reader) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        if self.depth == MAX_DEPTH {
            return Err(DecodeError::Invalid("values nest too deeply"));
        }
        self.depth += 1;
        let value = read(self);
        self.depth -= 1;
        value
    }

    /// # Errors
    /// Bytes are left.
    pub fn finish(&self) -> Result<(), DecodeError> {
        if self.remaining() == 0 { Ok(()) } else { Err(DecodeError::Invalid("bytes are left over after the value")) }
    }
}

/// Implements [`Codec`] for structs. The fields are encoded in the given order.
#[macro_export]
macro_rules! codec_struct {
    ($($ty:ident { $($field:ident),* $(,)? })*) => { $(
        impl $crate::codec::Codec for $ty {
            fn encode(&self, out: &mut $crate::codec::Writer) {
                $( $crate::codec::Codec::encode(&self.$field, out); )*
            }

            fn decode(input: &mut $crate::codec::Reader) -> Result<Self, $crate::codec::DecodeError> {
                Ok($ty { $( $field: $crate::codec::Codec::decode(input)? ),* })
            }
        }
    )* };
}

/// Implements [`Codec`] for enums of unit and struct variants: a tag, then the fields in the given order. Tags are
/// never reused.
#[macro_export]
macro_rules! codec_enum {
    ($ty:ident, $what:literal { $($tag:literal => $variant:ident $({ $($field:ident),* $(,)? })?),* $(,)? }) => {
        impl $crate::codec::Codec for $ty {
            fn encode(&self, out: &mut $crate::codec::Writer) {
                match self {
                    $( $ty::$variant $({ $($field),* })? => {
                        out.u8($tag);
                        $( $( $crate::codec::Codec::encode($field, out); )* )?
                    } )*
                }
            }

            fn decode(input: &mut $crate::codec::Reader) -> Result<Self, $crate::codec::DecodeError> {
                Ok(match input.u8()? {
                    $( $tag => $ty::$variant $({ $($field: $crate::codec::Codec::decode(input)?),* })?, )*
                    tag => return Err($crate::codec::DecodeError::UnknownTag { what: $what, tag }),
                })
            }
        }
    };
}

pub(crate) use {codec_enum, codec_struct};
