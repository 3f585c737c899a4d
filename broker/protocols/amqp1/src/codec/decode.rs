//! Decodes AMQP 1.0 values and frames as zero-copy views of the input.
//!
//! The upper half of a format code gives a value's size, so skipping a value costs the same whatever it contains.
//!
//! | format codes (§1.2) | what follows |
//! |---|---|
//! | `0x4_` to `0x9_` | 0, 1, 2, 4, 8 or 16 bytes |
//! | `0xa_`, `0xb_` | a size of 1 or 4 bytes, then a binary, string or symbol |
//! | `0xc_`, `0xd_` | a size and a count, then the values of a list or map |
//! | `0xe_`, `0xf_` | a size, a count and one constructor, then the elements of an array |

use super::Kind;

/// The deepest nesting of lists, maps and arrays outside a message's body.
pub const MAX_DEPTH: usize = 32;

/// Its accessors return nothing for a value of another type. The default is null.
#[derive(Clone, Copy, Debug)]
pub struct Value<'a> {
    /// The whole encoding. An array's element lacks its constructor.
    pub raw: &'a [u8],
    /// All before the format code. Empty unless the value is described.
    descriptor: &'a [u8],
    code: u8,
    /// All after the format code and the size.
    content: &'a [u8],
}

impl Default for Value<'_> {
    fn default() -> Self {
        Self { raw: &[0x40], descriptor: &[], code: 0x40, content: &[] }
    }
}

/// A primitive value (§1.6), in whichever of its encodings it came.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Scalar<'a> {
    Null,
    Bool(bool),
    Ubyte(u8),
    Ushort(u16),
    Uint(u32),
    Ulong(u64),
    Byte(i8),
    Short(i16),
    Int(i32),
    Long(i64),
    Float(f32),
    Double(f64),
    /// Milliseconds since 1970.
    Timestamp(i64),
    Uuid(u128),
    Binary(&'a [u8]),
    /// A string or a symbol.
    Text(&'a [u8]),
}

fn big_endian(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Takes a size or a count.
fn take_number(code: u8, input: &mut &[u8]) -> Option<usize> {
    input.split_off(..if code & 0x10 == 0 { 1 } else { 4 }).map(|bytes| big_endian(bytes) as usize)
}

/// `None` if the code is undefined, or the input ends too early.
fn take_content<'a>(code: u8, input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let size = match code {
        0x40..=0x45 => 0,
        0x50..=0x56 => 1,
        0x60 | 0x61 => 2,
        0x70..=0x74 => 4,
        0x80..=0x84 => 8,
        0x94 | 0x98 => 16,
        0xa0 | 0xa1 | 0xa3 | 0xb0 | 0xb1 | 0xb3 | 0xc0 | 0xc1 | 0xd0 | 0xd1 | 0xe0 | 0xf0 => take_number(code, input)?,
        _ => return None,
    };
    input.split_off(..size)
}

/// What tells the type of a value (§1.2).
#[derive(Clone, Copy)]
struct Constructor<'a> {
    descriptor: &'a [u8],
    code: u8,
}

/// Descriptors can be chained. A loop reads them, so that a long chain cannot overflow the stack.
fn take_constructor<'a>(input: &mut &'a [u8]) -> Option<Constructor<'a>> {
    let start = *input;
    loop {
        match *input.split_off_first()? {
            0 => take_content(*input.split_off_first()?, input)?,
            code => return Some(Constructor { descriptor: &start[..start.len() - input.len() - 1], code }),
        };
    }
}

/// The values in a list, map or array. It ends early at one that is malformed.
#[derive(Default)]
struct Items<'a> {
    /// By the count that the peer claims. Nothing is allocated for it.
    left: usize,
    /// The constructor of an array's elements.
    shared: Option<Constructor<'a>>,
    input: &'a [u8],
}

impl<'a> Iterator for Items<'a> {
    type Item = Value<'a>;

    fn next(&mut self) -> Option<Value<'a>> {
        let (left, start) = (self.left.checked_sub(1)?, self.input);
        let Constructor { descriptor, code } = self.shared.or_else(|| take_constructor(&mut self.input))?;
        let content = take_content(code, &mut self.input)?;
        self.left = left;
        Some(Value { raw: &start[..start.len() - self.input.len()], descriptor, code, content })
    }
}

impl<'a> Value<'a> {
    /// Takes one value, without looking into it.
    pub fn take(input: &mut &'a [u8]) -> Option<Self> {
        let value = Items { left: 1, shared: None, input }.next()?;
        *input = &input[value.raw.len()..];
        Some(value)
    }

    /// Whether all that it contains can be read, and is nested at most `depth` deep.
    pub fn is_well_formed(self, depth: usize) -> bool {
        match self.code {
            0xa1 | 0xa3 | 0xb1 | 0xb3 => self.text().is_some(),
            ..0xc0 => true,
            _ => self.contents().is_some_and(|mut items| {
                depth > 0
                    && !(self.is_map() && items.left % 2 == 1)
                    && items.all(|item| item.is_well_formed(depth - 1))
                    && items.left == 0
                    && items.input.is_empty()
            }),
        }
    }

    /// `None` unless it is a list, map or array with a readable count.
    fn contents(self) -> Option<Items<'a>> {
        let mut input = Some(self.content).filter(|_| self.code >= 0xc0)?;
        let count = take_number(self.code, &mut input)?;
        let shared = if self.code >= 0xe0 && !input.is_empty() { Some(take_constructor(&mut input)?) } else { None };
        // Ten bytes can be an array of four billion nulls.
        let is_hollow = matches!(shared, Some(Constructor { code: 0x40..=0x45, .. })) && count > 16;
        Some(Items { left: if is_hollow { 0 } else { count }, shared, input })
    }

    /// The elements of a list or an array. A long array whose elements take no bytes counts as empty.
    pub fn items(self) -> impl Iterator<Item = Value<'a>> {
        self.contents().unwrap_or_default()
    }

    /// The first fields of a composite type. Missing ones are null.
    pub fn fields<const N: usize>(self) -> [Value<'a>; N] {
        let mut items = self.contents().filter(|_| self.is_list()).unwrap_or_default();
        std::array::from_fn(|_| items.next().unwrap_or_default())
    }

    /// The keys and values of a map, in their order.
    pub fn entries(self) -> impl Iterator<Item = (Value<'a>, Value<'a>)> {
        let mut items = self.contents().filter(|_| self.is_map()).unwrap_or_default();
        std::iter::from_fn(move || items.next().zip(items.next()))
    }

    /// Null if the map lacks the key.
    pub fn get(self, key: &str) -> Value<'a> {
        self.entries().find(|(name, _)| name.text() == Some(key)).unwrap_or_default().1
    }

    /// For a field with one symbol or several.
    pub fn has(self, symbol: &str) -> bool {
        self.items().chain([self]).any(|it| it.text() == Some(symbol))
    }

    /// The first descriptor, or null.
    pub fn descriptor(self) -> Value<'a> {
        self.descriptor.get(1..).and_then(|mut bytes| Value::take(&mut bytes)).unwrap_or_default()
    }

    /// The value without its first descriptor.
    pub fn described(self) -> Value<'a> {
        let rest = self.raw.get(1 + self.descriptor().raw.len()..).filter(|_| !self.descriptor.is_empty());
        rest.and_then(|mut bytes| Value::take(&mut bytes)).unwrap_or(self)
    }

    /// `None` if it is not described, or the broker does not know its descriptor.
    pub fn kind(self) -> Option<Kind> {
        let descriptor = self.descriptor();
        descriptor.unsigned().map_or_else(|| Kind::named(descriptor.text()?), Kind::numbered)
    }

    pub fn is_null(self) -> bool {
        self.code == 0x40
    }

    pub fn is_list(self) -> bool {
        matches!(self.code, 0x45 | 0xc0 | 0xd0)
    }

    pub fn is_array(self) -> bool {
        self.code >= 0xe0
    }

    pub fn is_map(self) -> bool {
        matches!(self.code, 0xc1 | 0xd1)
    }

    /// Null counts as false, which is the default of the flags in performatives.
    pub fn is_true(self) -> bool {
        self.code == 0x41 || (self.code == 0x56 && self.content != [0])
    }

    /// Accepts every unsigned type, whichever the standard prescribes for the field.
    pub fn unsigned(self) -> Option<u64> {
        matches!(self.code, 0x43 | 0x44 | 0x50 | 0x52 | 0x53 | 0x60 | 0x70 | 0x80).then(|| big_endian(self.content))
    }

    pub fn uint(self) -> Option<u32> {
        self.unsigned()?.try_into().ok()
    }

    /// In milliseconds since 1970.
    pub fn timestamp(self) -> Option<i64> {
        if let Scalar::Timestamp(ms) = self.scalar()? { Some(ms) } else { None }
    }

    pub fn binary(self) -> Option<&'a [u8]> {
        matches!(self.code, 0xa0 | 0xb0).then_some(self.content)
    }

    /// A string or a symbol.
    pub fn text(self) -> Option<&'a str> {
        matches!(self.code, 0xa1 | 0xa3 | 0xb1 | 0xb3).then(|| str::from_utf8(self.content).ok())?
    }

    /// The descriptor and the format code.
    pub(crate) fn constructor(self) -> &'a [u8] {
        self.raw.get(..=self.descriptor.len()).unwrap_or_default()
    }

    /// `None` also for decimals and characters.
    pub(crate) fn scalar(self) -> Option<Scalar<'a>> {
        let bits = || big_endian(self.content);
        Some(match self.code {
            0x40 => Scalar::Null,
            0x41 | 0x42 | 0x56 => Scalar::Bool(self.is_true()),
            0x50 => Scalar::Ubyte(bits() as u8),
            0x60 => Scalar::Ushort(bits() as u16),
            0x43 | 0x52 | 0x70 => Scalar::Uint(bits() as u32),
            0x44 | 0x53 | 0x80 => Scalar::Ulong(bits()),
            0x51 => Scalar::Byte(bits() as i8),
            0x61 => Scalar::Short(bits() as i16),
            0x54 => Scalar::Int((bits() as i8).into()),
            0x71 => Scalar::Int(bits() as i32),
            0x55 => Scalar::Long((bits() as i8).into()),
            0x81 => Scalar::Long(bits() as i64),
            0x72 => Scalar::Float(f32::from_bits(bits() as u32)),
            0x82 => Scalar::Double(f64::from_bits(bits())),
            0x83 => Scalar::Timestamp(bits() as i64),
            0x98 => Scalar::Uuid(u128::from_be_bytes(self.content.try_into().ok()?)),
            0xa0 | 0xb0 => Scalar::Binary(self.content),
            0xa1 | 0xa3 | 0xb1 | 0xb3 => Scalar::Text(self.content),
            _ => return None,
        })
    }
}

/// A view of an AMQP frame or a SASL frame (§2.3).
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    /// The client's number of a lane. It is no channel of the broker's session.
    pub channel: u16,
    /// Null in a heartbeat.
    pub performative: Value<'a>,
    /// In a `transfer`, a message or a piece of one.
    pub payload: &'a [u8],
}

impl<'a> Frame<'a> {
    /// The size of the frame with which `input` begins, once that is known.
    pub fn size(input: &[u8]) -> Option<usize> {
        input.first_chunk().map(|size| u32::from_be_bytes(*size) as usize)
    }

    /// `None` unless the bytes are one well-formed frame.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        // The data offset counts words of four bytes, and includes the header's two. An extended header is skipped.
        let [_, _, _, _, offset @ 2..=255, 0 | 1, high, low] = *bytes.first_chunk()? else { return None };
        let mut payload = bytes.get(4 * usize::from(offset)..)?;
        let performative = match payload {
            [] => Value::default(),
            _ => Value::take(&mut payload).filter(|it| it.is_list() && it.is_well_formed(MAX_DEPTH))?,
        };
        Some(Self { channel: u16::from_be_bytes([high, low]), performative, payload })
    }
}
