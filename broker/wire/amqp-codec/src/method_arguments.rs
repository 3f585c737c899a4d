//! Reads and writes the arguments of AMQP 0-9-1 methods.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::{FieldTable, LongStr, ShortStr, WireError};

/// Reads the arguments of a method in order. Consecutive bits share an octet (AMQP 0-9-1 §4.2.5.2).
#[derive(Debug)]
pub struct ArgumentReader {
    rest: Bytes,
    bits: u8,
    /// Number of bits of `bits` that were read; 8 if the next bit starts a new octet.
    bits_used: u8,
    /// Short strings need not be UTF-8.
    takes_any_text: bool,
}

impl ArgumentReader {
    pub fn new(payload: Bytes) -> ArgumentReader {
        ArgumentReader { rest: payload, bits: 0, bits_used: 8, takes_any_text: false }
    }

    /// Accepts short strings that are not UTF-8. RabbitMQ does not check them in methods that carry content, so routing
    /// keys may contain any octets.
    pub(crate) fn take_any_text(&mut self) {
        self.takes_any_text = true;
    }

    #[inline]
    fn need(&mut self, count: usize) -> Result<(), WireError> {
        self.bits_used = 8;
        if self.rest.len() < count { Err(WireError::Truncated) } else { Ok(()) }
    }

    /// Reads one bit, starting with the lowest of each octet.
    pub fn bit(&mut self) -> Result<bool, WireError> {
        if self.bits_used == 8 {
            self.bits = self.octet()?;
            self.bits_used = 0;
        }
        let bit = self.bits & (1 << self.bits_used) != 0;
        self.bits_used += 1;
        Ok(bit)
    }

    #[inline]
    pub fn octet(&mut self) -> Result<u8, WireError> {
        self.need(1)?;
        Ok(self.rest.get_u8())
    }

    /// Big-endian.
    #[inline]
    pub fn short(&mut self) -> Result<u16, WireError> {
        self.need(2)?;
        Ok(self.rest.get_u16())
    }

    /// Big-endian.
    #[inline]
    pub fn long(&mut self) -> Result<u32, WireError> {
        self.need(4)?;
        Ok(self.rest.get_u32())
    }

    /// Big-endian.
    #[inline]
    pub fn long_long(&mut self) -> Result<u64, WireError> {
        self.need(8)?;
        Ok(self.rest.get_u64())
    }

    /// Reads a one-octet length and that many octets, without checking for UTF-8.
    pub fn short_bytes(&mut self) -> Result<ShortStr, WireError> {
        let length = usize::from(self.octet()?);
        self.need(length)?;
        Ok(ShortStr::from_length_checked(self.rest.split_to(length)))
    }

    /// Reads a short string. It must be UTF-8 in methods without content, as in RabbitMQ.
    pub fn short_str(&mut self) -> Result<ShortStr, WireError> {
        let text = self.short_bytes()?;
        if !self.takes_any_text && std::str::from_utf8(text.as_bytes()).is_err() {
            return Err(WireError::Utf8);
        }
        Ok(text)
    }

    /// Reads a four-octet length and that many octets.
    pub fn long_str(&mut self) -> Result<LongStr, WireError> {
        Ok(LongStr::new(self.long_bytes()?))
    }

    /// Reads a field table and validates all of its contents.
    pub fn table(&mut self) -> Result<FieldTable, WireError> {
        FieldTable::parse(self.long_bytes()?)
    }

    /// Reads a four-octet length and returns the octets after it.
    pub(crate) fn long_bytes(&mut self) -> Result<Bytes, WireError> {
        let length = self.long()?;
        let length = usize::try_from(length).map_err(|_| WireError::Truncated)?;
        self.need(length)?;
        Ok(self.rest.split_to(length))
    }

    /// The octets that have not been read.
    pub fn rest(self) -> Bytes {
        self.rest
    }

    /// Returns [`WireError::TrailingBytes`] if octets were not read.
    pub fn finish(self) -> Result<(), WireError> {
        if self.rest.is_empty() { Ok(()) } else { Err(WireError::TrailingBytes(self.rest.len())) }
    }
}

/// Writes the arguments of a method in the form that [`ArgumentReader`] reads.
#[derive(Debug)]
pub struct ArgumentWriter<'a> {
    out: &'a mut BytesMut,
    /// Number of bits used in the last octet of `out`; 8 if the next bit starts a new octet.
    bits_used: u8,
}

impl<'a> ArgumentWriter<'a> {
    pub fn new(out: &'a mut BytesMut) -> ArgumentWriter<'a> {
        ArgumentWriter { out, bits_used: 8 }
    }

    #[inline]
    fn aligned(&mut self) -> &mut BytesMut {
        self.bits_used = 8;
        self.out
    }

    /// Writes one bit. Consecutive bits share an octet.
    pub fn bit(&mut self, bit: bool) {
        if self.bits_used == 8 {
            self.out.put_u8(0);
            self.bits_used = 0;
        }
        if let (true, Some(octet)) = (bit, self.out.last_mut()) {
            *octet |= 1 << self.bits_used;
        }
        self.bits_used += 1;
    }

    #[inline]
    pub fn octet(&mut self, value: u8) {
        self.aligned().put_u8(value);
    }

    /// Big-endian.
    #[inline]
    pub fn short(&mut self, value: u16) {
        self.aligned().put_u16(value);
    }

    /// Big-endian.
    #[inline]
    pub fn long(&mut self, value: u32) {
        self.aligned().put_u32(value);
    }

    /// Big-endian.
    #[inline]
    pub fn long_long(&mut self, value: u64) {
        self.aligned().put_u64(value);
    }

    /// Writes a one-octet length and the string.
    pub fn short_str(&mut self, text: &ShortStr) {
        let out = self.aligned();
        out.put_u8(text.as_bytes().len() as u8);
        out.put_slice(text.as_bytes());
    }

    /// Writes a four-octet length and these octets.
    pub fn long_bytes(&mut self, bytes: &[u8]) {
        let out = self.aligned();
        out.put_u32(bytes.len() as u32);
        out.put_slice(bytes);
    }
}

pub(crate) trait Argument: Sized {
    fn read(from: &mut ArgumentReader) -> Result<Self, WireError>;
    fn write(&self, to: &mut ArgumentWriter<'_>);
}

macro_rules! scalar_argument {
    ($($kind:ty, $method:ident;)*) => {$(
        impl Argument for $kind {
            fn read(from: &mut ArgumentReader) -> Result<Self, WireError> { from.$method() }
            fn write(&self, to: &mut ArgumentWriter<'_>) { to.$method(*self) }
        }
    )*};
}

scalar_argument! { bool, bit; u8, octet; u16, short; u32, long; u64, long_long; }

impl Argument for ShortStr {
    fn read(from: &mut ArgumentReader) -> Result<Self, WireError> {
        from.short_str()
    }
    fn write(&self, to: &mut ArgumentWriter<'_>) {
        to.short_str(self);
    }
}

impl Argument for LongStr {
    fn read(from: &mut ArgumentReader) -> Result<Self, WireError> {
        from.long_str()
    }
    fn write(&self, to: &mut ArgumentWriter<'_>) {
        to.long_bytes(self.as_bytes());
    }
}

impl Argument for FieldTable {
    fn read(from: &mut ArgumentReader) -> Result<Self, WireError> {
        from.table()
    }
    fn write(&self, to: &mut ArgumentWriter<'_>) {
        to.long_bytes(self.as_bytes());
    }
}
