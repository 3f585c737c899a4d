//! Encodes and decodes the basic types of the Kafka wire protocol, such as numbers, strings and arrays.
//!
//! The *flexible* versions of a request or response have compact lengths and tagged fields. Tagged fields are skipped.
//!
//! | value | older versions | flexible versions (KIP-482) |
//! |---|---|---|
//! | number | big-endian | the same |
//! | length of a string | 2 bytes; -1 is null | a varint of the length plus 1; 0 is null |
//! | length of bytes or an array | 4 bytes; -1 is null | as that of a string |
//! | end of a structure | nothing | a count of tagged fields, each with its tag and size |

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, Bytes};
use holdfast_machines::codec::Pieces;
use holdfast_machines::packed_map::put_varint;

use crate::Code;

/// An element of one byte may take a hundred in memory, so their number is limited too.
pub const MAX_ELEMENTS: usize = 100_000;
const MAX_STRING_BYTES: usize = i16::MAX as usize;
/// Smaller pieces of records are copied.
const SHARED_BYTES: usize = 4 << 10;

/// What is wrong with the input, as a clause for the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub &'static str);

pub(crate) const TOO_MANY: Malformed = Malformed("it has more than 100,000 elements");
pub(crate) const TRUNCATED: Malformed = Malformed("it ends in the middle of a value");

/// Decides which fields a structure has, and how lengths are encoded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Format {
    pub version: i16,
    pub is_flexible: bool,
}

/// The size of a length in the versions that are not flexible.
#[derive(Clone, Copy, Debug)]
pub enum Width {
    Int16,
    Int32,
}

pub struct Reader {
    pub format: Format,
    bytes: Bytes,
    /// One budget for all arrays of the input, so that nesting cannot multiply it.
    pub(crate) elements_left: usize,
}

impl Reader {
    pub fn new(bytes: Bytes, format: Format) -> Reader {
        Reader { format, bytes, elements_left: MAX_ELEMENTS }
    }

    /// For bytes that a member has written, which may have any number of elements.
    pub fn trusting(bytes: Bytes, format: Format) -> Reader {
        Reader { format, bytes, elements_left: usize::MAX }
    }

    pub(crate) fn is_at_end(&self) -> bool {
        self.bytes.is_empty()
    }

    pub(crate) fn remaining_bytes(&self) -> usize {
        self.bytes.len()
    }

    fn take(&mut self, count: usize) -> Result<Bytes, Malformed> {
        if count <= self.bytes.len() { Ok(self.bytes.split_to(count)) } else { Err(TRUNCATED) }
    }

    /// Unsigned, with seven bits in each of at most five bytes. The varints within records are signed.
    fn varint(&mut self) -> Result<usize, Malformed> {
        let mut value = 0;
        for shift in (0..35).step_by(7) {
            let byte = self.bytes.try_get_u8().map_err(|_| TRUNCATED)?;
            value |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(Malformed("a length is too large"))
    }

    /// `None` stands for null.
    pub(crate) fn length(&mut self, width: Width) -> Result<Option<usize>, Malformed> {
        Ok(match width {
            _ if self.format.is_flexible => self.varint()?.checked_sub(1),
            Width::Int16 => i16::read(self)?.try_into().ok(),
            Width::Int32 => i32::read(self)?.try_into().ok(),
        })
    }

    /// Takes `elements` from the budget, before any of them is read.
    pub(crate) fn count(&mut self, elements: usize) -> Result<usize, Malformed> {
        let left = self.elements_left.checked_sub(elements);
        self.elements_left = left.ok_or(TOO_MANY)?;
        Ok(elements)
    }

    /// Ends a structure. Tagged fields are optional by definition, so a reader may ignore them.
    pub(crate) fn skip_tags(&mut self) -> Result<(), Malformed> {
        let tags = if self.format.is_flexible { self.varint()? } else { 0 };
        for _ in 0..self.count(tags)? {
            let (_tag, size) = (self.varint()?, self.varint()?);
            self.take(size)?;
        }
        Ok(())
    }
}

/// Encodes into one buffer, except for large batches, which go from the log to the socket without a copy.
#[derive(Default)]
pub struct Writer {
    pub format: Format,
    buffer: Vec<u8>,
    /// The pieces that were not copied, each with its position in the buffer.
    shared: Vec<(usize, Bytes)>,
}

impl Writer {
    pub fn new(format: Format) -> Writer {
        Writer { format, ..Writer::default() }
    }

    pub(crate) fn length(&mut self, length: Option<usize>, width: Width) {
        match width {
            _ if self.format.is_flexible => put_varint(length.map_or(0, |length| length as u64 + 1), &mut self.buffer),
            Width::Int16 => length.map_or(-1, |length| length as i16).write(self),
            Width::Int32 => length.map_or(-1, |length| length as i32).write(self),
        }
    }

    /// Ends a structure.
    pub(crate) fn no_tags(&mut self) {
        self.buffer.extend(self.format.is_flexible.then_some(0));
    }

    /// Ends a structure of a flexible version with encoded fields, whose tags count from 0.
    pub(crate) fn tags(&mut self, fields: &[Bytes]) {
        put_varint(fields.len() as u64, &mut self.buffer);
        for (tag, field) in (0..).zip(fields) {
            put_varint(tag, &mut self.buffer);
            put_varint(field.len() as u64, &mut self.buffer);
            self.buffer.extend_from_slice(field);
        }
    }

    /// Replaces the first four bytes by the size of the rest.
    pub(crate) fn into_frame(mut self) -> Pieces {
        let size = self.buffer.len() - 4 + self.shared.iter().map(|(_, piece)| piece.len()).sum::<usize>();
        self.buffer[..4].copy_from_slice(&(size as u32).to_be_bytes());
        Pieces::spliced(self.buffer.into(), self.shared)
    }

    pub fn into_bytes(self) -> Bytes {
        Pieces::spliced(self.buffer.into(), self.shared).into_bytes()
    }
}

/// A value with an encoding in every [`Format`].
pub trait Wire: Sized {
    /// # Errors
    /// The input does not start with such a value.
    fn read(input: &mut Reader) -> Result<Self, Malformed>;
    fn write(&self, out: &mut Writer);
}

macro_rules! numbers {
    ($($ty:ty),*) => { $(
        impl Wire for $ty {
            fn read(input: &mut Reader) -> Result<Self, Malformed> {
                let value = <$ty>::from_be_bytes(*input.bytes.first_chunk().ok_or(TRUNCATED)?);
                input.bytes.advance(size_of::<$ty>());
                Ok(value)
            }

            fn write(&self, out: &mut Writer) {
                out.buffer.extend_from_slice(&self.to_be_bytes());
            }
        }
    )* };
}

numbers!(i8, i16, i32, i64, u64, u128, f64);

impl Wire for bool {
    fn read(input: &mut Reader) -> Result<Self, Malformed> {
        Ok(i8::read(input)? != 0)
    }

    fn write(&self, out: &mut Writer) {
        i8::from(*self).write(out);
    }
}

impl Wire for Code {
    fn read(input: &mut Reader) -> Result<Self, Malformed> {
        i16::read(input).map(Code)
    }

    fn write(&self, out: &mut Writer) {
        self.0.write(out);
    }
}

/// A value that follows its length, and can be null. Null counts as empty where the protocol does not allow it.
pub trait Counted: Default {
    const WIDTH: Width = Width::Int32;
    /// # Errors
    /// As [`Wire::read`].
    fn read_content(length: usize, input: &mut Reader) -> Result<Self, Malformed>;
    /// Writes the length, and then the content.
    fn write_counted(&self, out: &mut Writer);
}

impl<T: Counted> Wire for T {
    fn read(input: &mut Reader) -> Result<Self, Malformed> {
        T::read_content(input.length(T::WIDTH)?.unwrap_or(0), input)
    }

    fn write(&self, out: &mut Writer) {
        self.write_counted(out);
    }
}

impl<T: Counted> Wire for Option<T> {
    fn read(input: &mut Reader) -> Result<Self, Malformed> {
        input.length(T::WIDTH)?.map(|length| T::read_content(length, input)).transpose()
    }

    fn write(&self, out: &mut Writer) {
        match self {
            Some(value) => value.write_counted(out),
            None => out.length(None, T::WIDTH),
        }
    }
}

impl Counted for String {
    const WIDTH: Width = Width::Int16;

    fn read_content(length: usize, input: &mut Reader) -> Result<Self, Malformed> {
        if length > MAX_STRING_BYTES {
            return Err(Malformed("a string is too long"));
        }
        String::from_utf8(input.take(length)?.to_vec()).map_err(|_| Malformed("a string is not UTF-8"))
    }

    fn write_counted(&self, out: &mut Writer) {
        // An error's text may quote a long string of the request, and must still fit its length field.
        let text = &self[..self.floor_char_boundary(MAX_STRING_BYTES)];
        out.length(Some(text.len()), Self::WIDTH);
        out.buffer.extend_from_slice(text.as_bytes());
    }
}

/// Reading copies, since these values may outlive their frames.
impl Counted for Bytes {
    fn read_content(length: usize, input: &mut Reader) -> Result<Self, Malformed> {
        Ok(Bytes::copy_from_slice(&input.take(length)?))
    }

    fn write_counted(&self, out: &mut Writer) {
        out.length(Some(self.len()), Self::WIDTH);
        out.buffer.extend_from_slice(self);
    }
}

/// A batch and the offset at which it begins.
#[derive(Clone, Debug)]
pub struct Placed {
    pub offset: u64,
    pub batch: Bytes,
}

/// Record batches, which share memory with their frame or their log entries.
#[derive(Clone, Debug, Default)]
pub struct Batches(pub Vec<Placed>);

impl Counted for Batches {
    /// What is not a whole batch becomes the last one, and fails its check.
    fn read_content(length: usize, input: &mut Reader) -> Result<Self, Malformed> {
        let (mut rest, mut batches) = (input.take(length)?, Vec::new());
        while !rest.is_empty() {
            input.count(1)?;
            let mut head = &rest[..];
            let (offset, size) = (head.try_get_u64().unwrap_or(0), head.try_get_u32().unwrap_or(0));
            // A batch's size leaves out the 12 bytes of these two fields.
            batches.push(Placed { offset, batch: rest.split_to(rest.len().min(12 + size as usize)) });
        }
        Ok(Batches(batches))
    }

    /// The offset and the leader's epoch lie outside the batch's checksum.
    fn write_counted(&self, out: &mut Writer) {
        out.length(Some(self.0.iter().map(|one| one.batch.len().max(16)).sum()), Self::WIDTH);
        for Placed { offset, batch } in &self.0 {
            let rest = batch.slice(batch.len().min(16)..);
            offset.write(out);
            (rest.len() as i32 + 4).write(out);
            (-1_i32).write(out);
            match rest.len() < SHARED_BYTES {
                true => out.buffer.extend_from_slice(&rest),
                false => out.shared.push((out.buffer.len(), rest)),
            }
        }
    }
}

impl<T: Wire> Counted for Vec<T> {
    fn read_content(length: usize, input: &mut Reader) -> Result<Self, Malformed> {
        // No capacity is reserved, since the length is only the client's claim.
        let mut all = Vec::new();
        for _ in 0..input.count(length)? {
            all.push(T::read(input)?);
        }
        Ok(all)
    }

    fn write_counted(&self, out: &mut Writer) {
        out.length(Some(self.len()), Self::WIDTH);
        for value in self {
            value.write(out);
        }
    }
}

/// An array whose repeated elements count once, so that they cannot multiply the size of the response.
impl<T: Wire + Ord> Counted for BTreeSet<T> {
    fn read_content(length: usize, input: &mut Reader) -> Result<Self, Malformed> {
        Ok(Vec::read_content(length, input)?.into_iter().collect())
    }

    fn write_counted(&self, out: &mut Writer) {
        out.length(Some(self.len()), Self::WIDTH);
        self.iter().for_each(|value| value.write(out));
    }
}

/// An array of structures with a name and a value. The last one of a name counts.
impl<T: Wire> Counted for BTreeMap<String, T> {
    fn read_content(length: usize, input: &mut Reader) -> Result<Self, Malformed> {
        let mut all = BTreeMap::new();
        for _ in 0..input.count(length)? {
            all.insert(String::read(input)?, T::read(input)?);
            input.skip_tags()?;
        }
        Ok(all)
    }

    fn write_counted(&self, out: &mut Writer) {
        out.length(Some(self.len()), Self::WIDTH);
        for (name, value) in self {
            name.write(out);
            value.write(out);
            out.no_tags();
        }
    }
}

/// A structure that can be null.
#[derive(Clone, Debug, Default)]
pub struct Nullable<T>(pub Option<T>);

impl<T: Wire> Wire for Nullable<T> {
    fn read(input: &mut Reader) -> Result<Self, Malformed> {
        (i8::read(input)? >= 0).then(|| T::read(input)).transpose().map(Nullable)
    }

    fn write(&self, out: &mut Writer) {
        (if self.0.is_some() { 1_i8 } else { -1 }).write(out);
        self.0.iter().for_each(|value| value.write(out));
    }
}

/// Declares structures. A field is `name: Type`, then its versions in brackets unless it has all, then `= default`.
/// Fields after `unwritten` exist only in memory.
macro_rules! structures {
    ($(
        $(#[$meta:meta])* $name:ident {
            $($(#[$about:meta])* $field:ident: $ty:ty $([$versions:pat])? $(= $default:expr)?),* $(,)?
            $(; unwritten $($(#[$about_own:meta])* $own:ident: $own_ty:ty),* $(,)?)?
        }
    )*) => { $(
        $(#[$meta])*
        #[derive(Clone, Debug)]
        pub struct $name { $($(#[$about])* pub $field: $ty,)* $($($(#[$about_own])* pub $own: $own_ty,)*)? }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $crate::codec::structures!(@default $($default)?),)* $($($own: Default::default(),)*)? }
            }
        }

        impl $crate::codec::Wire for $name {
            fn read(input: &mut $crate::codec::Reader) -> Result<Self, $crate::codec::Malformed> {
                let mut value = Self::default();
                $($(if let $versions = input.format.version)? { value.$field = $crate::codec::Wire::read(input)?; })*
                input.skip_tags()?;
                Ok(value)
            }

            fn write(&self, out: &mut $crate::codec::Writer) {
                $($(if let $versions = out.format.version)? { $crate::codec::Wire::write(&self.$field, out); })*
                out.no_tags();
            }
        }
    )* };
    (@default) => { Default::default() };
    (@default $default:expr) => { $default };
}

pub(crate) use structures;
