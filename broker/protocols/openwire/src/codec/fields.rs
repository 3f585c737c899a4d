//! The encodings of the fields that OpenWire's commands consist of.

use bytes::{Buf, Bytes};
use simd_cesu8::mutf8;

/// Arrays list the brokers that a command has passed, so those of clients are empty.
const MAX_ARRAY_ITEMS: u16 = 64;
/// Each byte of UTF-8 takes at most two in Java's encoding.
const ALWAYS_FITTING_BYTES: usize = u16::MAX as usize / 2;

pub(crate) trait Field: Sized {
    /// `None` if the input is malformed, or ends early.
    fn read(input: &mut Bytes) -> Option<Self>;
    fn write(&self, out: &mut Vec<u8>);
}

pub(crate) fn take(input: &mut Bytes, count: usize) -> Option<Bytes> {
    (count <= input.len()).then(|| input.split_to(count))
}

pub(crate) fn write_sized(bytes: &[u8], out: &mut Vec<u8>) {
    (bytes.len() as u32).write(out);
    out.extend_from_slice(bytes);
}

impl<const N: usize> Field for [u8; N] {
    fn read(input: &mut Bytes) -> Option<Self> {
        let bytes = *input.first_chunk()?;
        input.advance(N);
        Some(bytes)
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self);
    }
}

macro_rules! numbers {
    ($($number:ty),*) => {$(
        impl Field for $number {
            fn read(input: &mut Bytes) -> Option<Self> {
                Field::read(input).map(Self::from_be_bytes)
            }

            fn write(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }
        }
    )*};
}

numbers!(u8, i8, u16, i16, u32, i32, i64, f32, f64);

impl Field for bool {
    fn read(input: &mut Bytes) -> Option<Self> {
        Some(u8::read(input)? != 0)
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }
}

/// Java's modified UTF-8, after a size of two bytes. A text that is too long for that is cut.
impl Field for String {
    fn read(input: &mut Bytes) -> Option<Self> {
        let size = usize::from(u16::read(input)?);
        let text = mutf8::decode_lossy(input.get(..size)?).into_owned();
        input.advance(size);
        Some(text)
    }

    fn write(&self, out: &mut Vec<u8>) {
        let mut encoded = mutf8::encode(self);
        if encoded.len() > usize::from(u16::MAX) {
            encoded = mutf8::encode(&self[..self.floor_char_boundary(ALWAYS_FITTING_BYTES)]);
        }
        (encoded.len() as u16).write(out);
        out.extend_from_slice(&encoded);
    }
}

impl Field for Bytes {
    fn read(input: &mut Bytes) -> Option<Self> {
        let size = u32::read(input)?;
        take(input, size as usize)
    }

    fn write(&self, out: &mut Vec<u8>) {
        write_sized(self, out);
    }
}

impl<T: Field> Field for Option<T> {
    fn read(input: &mut Bytes) -> Option<Self> {
        if bool::read(input)? { T::read(input).map(Some) } else { Some(None) }
    }

    fn write(&self, out: &mut Vec<u8>) {
        self.is_some().write(out);
        if let Some(value) = self {
            value.write(out);
        }
    }
}

impl<T: Field> Field for Box<T> {
    fn read(input: &mut Bytes) -> Option<Self> {
        T::read(input).map(Box::new)
    }

    fn write(&self, out: &mut Vec<u8>) {
        T::write(self, out);
    }
}

impl<T: Field> Field for Vec<T> {
    fn read(input: &mut Bytes) -> Option<Self> {
        let count = u16::read(input).filter(|count| *count <= MAX_ARRAY_ITEMS)?;
        (0..count).map(|_| T::read(input)).collect()
    }

    fn write(&self, out: &mut Vec<u8>) {
        (self.len() as u16).write(out);
        self.iter().for_each(|item| item.write(out));
    }
}

/// Defines structs that are encoded as their type code, if they have one, and then their fields in order.
///
/// No struct contains itself, so input cannot choose the depth of the recursion.
macro_rules! structures {
    ($($(#[$doc:meta])* $name:ident $(= $code:literal)? { $($(#[$note:meta])* $field:ident: $kind:ty),* $(,)? })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
        pub struct $name {
            $($(#[$note])* pub $field: $kind),*
        }

        $(impl $name {
            #[allow(dead_code, reason = "only the variants of a choice need it")]
            pub const CODE: u8 = $code;
        })?

        impl Field for $name {
            fn read(input: &mut Bytes) -> Option<Self> {
                $(u8::read(input).filter(|code| *code == $code)?;)?
                Some(Self { $($field: Field::read(input)?),* })
            }

            fn write(&self, out: &mut Vec<u8>) {
                $(out.push($code);)?
                $(self.$field.write(out);)*
            }
        }
    )*};
}

/// Defines enums that are encoded as one byte. The first variant is the default.
macro_rules! codes {
    ($($name:ident { $($(#[$note:meta])* $variant:ident = $code:literal),* $(,)? })*) => {$(
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
        pub enum $name {
            #[default]
            $($(#[$note])* $variant = $code),*
        }

        impl Field for $name {
            fn read(input: &mut Bytes) -> Option<Self> {
                match u8::read(input)? {
                    $($code => Some(Self::$variant),)*
                    _ => None,
                }
            }

            fn write(&self, out: &mut Vec<u8>) {
                out.push(*self as u8);
            }
        }
    )*};
}

/// Defines enums of structs that are told apart by their type codes.
macro_rules! choices {
    ($($name:ident { $($variant:ident($kind:ty) = $codes:pat),* $(,)? })*) => {$(
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        pub enum $name {
            $($variant($kind)),*
        }

        impl Field for $name {
            fn read(input: &mut Bytes) -> Option<Self> {
                match *input.first()? {
                    $($codes => Field::read(input).map(Self::$variant),)*
                    _ => None,
                }
            }

            fn write(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant(inner) => inner.write(out)),*
                }
            }
        }
    )*};
}

pub(crate) use {choices, codes, structures};
