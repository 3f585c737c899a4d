//! Encodes AMQP 1.0 values and frames.

use holdfast_amqp_codec::FieldValue;

use super::Kind;

/// A value to encode. It borrows its parts, so a performative can be built on the stack.
#[derive(Clone, Copy, Debug, Default)]
pub enum OutValue<'a> {
    #[default]
    Null,
    Bool(bool),
    Ubyte(u8),
    Ushort(u16),
    Uint(u32),
    Ulong(u64),
    /// Milliseconds since 1970.
    Timestamp(u64),
    Uuid(u128),
    Binary(&'a [u8]),
    Text(&'a str),
    Symbol(&'a str),
    /// An array of values that are all strings, all symbols or all maps.
    Array(&'a [OutValue<'a>]),
    List(&'a [OutValue<'a>]),
    /// Keys and values in turn.
    Map(&'a [OutValue<'a>]),
    /// A described list of fields, such as a performative (§1.4).
    Composite(Kind, &'a [OutValue<'a>]),
    Described(Kind, &'a OutValue<'a>),
    /// A value of AMQP 0-9-1, converted as RabbitMQ does.
    Field(&'a FieldValue),
    /// An encoded value.
    Raw(&'a [u8]),
}

fn fixed(code: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.push(code);
    out.extend_from_slice(bytes);
}

/// `code` is that of the short form.
fn variable(code: u8, bytes: &[u8], out: &mut Vec<u8>) {
    match u8::try_from(bytes.len()) {
        Ok(size) => fixed(code, &[size], out),
        Err(_) => fixed(code | 0x10, &(bytes.len() as u32).to_be_bytes(), out),
    }
    out.extend_from_slice(bytes);
}

/// Always writes the long form, so that the size can be filled in afterwards without moving the content.
fn compound(code: u8, count: usize, out: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>)) {
    // The upper four bytes are the space for the size.
    fixed(code, &(count as u64).to_be_bytes(), out);
    let start = out.len() - 4;
    fill(out);
    let size = (out.len() - start) as u32;
    out[start - 4..start].copy_from_slice(&size.to_be_bytes());
}

/// The elements of an array share one constructor, so each is written without its own.
fn write_elements(elements: &[OutValue], out: &mut Vec<u8>) {
    out.push(match elements.first() {
        Some(OutValue::Symbol(_)) => 0xb3,
        Some(OutValue::Text(_)) | None => 0xb1,
        Some(_) => 0xd1,
    });
    for element in elements {
        if let OutValue::Symbol(text) | OutValue::Text(text) = element {
            out.extend_from_slice(&(text.len() as u32).to_be_bytes());
            out.extend_from_slice(text.as_bytes());
        } else {
            out.extend_from_slice(&element.to_vec()[1..]);
        }
    }
}

fn write_field(value: &FieldValue, out: &mut Vec<u8>) {
    match value {
        FieldValue::Bool(it) => OutValue::Bool(*it).write(out),
        FieldValue::U8(it) => OutValue::Ubyte(*it).write(out),
        FieldValue::U16(it) => OutValue::Ushort(*it).write(out),
        FieldValue::U32(it) => OutValue::Uint(*it).write(out),
        FieldValue::I8(it) => fixed(0x51, &it.to_be_bytes(), out),
        FieldValue::I16(it) => fixed(0x61, &it.to_be_bytes(), out),
        FieldValue::I32(it) => fixed(0x71, &it.to_be_bytes(), out),
        FieldValue::I64(it) => fixed(0x81, &it.to_be_bytes(), out),
        FieldValue::F32(it) => fixed(0x72, &it.to_be_bytes(), out),
        FieldValue::F64(it) => fixed(0x82, &it.to_be_bytes(), out),
        FieldValue::LongStr(bytes) | FieldValue::Octets(bytes) => {
            // A string of AMQP 1.0 must be UTF-8, and a long string of 0-9-1 need not be.
            value.as_text().map_or(OutValue::Binary(bytes), OutValue::Text).write(out)
        }
        FieldValue::Timestamp(seconds) => OutValue::Timestamp(seconds.saturating_mul(1000)).write(out),
        FieldValue::Array(array) => {
            compound(0xd0, array.iter().count(), out, |out| array.iter().for_each(|it| write_field(&it, out)))
        }
        FieldValue::Table(table) => compound(0xd1, 2 * table.iter().count(), out, |out| {
            for (name, value) in table.iter() {
                OutValue::Text(name.as_str()).write(out);
                write_field(&value, out);
            }
        }),
        FieldValue::Void | FieldValue::Decimal { .. } => OutValue::Null.write(out),
    }
}

impl OutValue<'_> {
    pub fn is_null(&self) -> bool {
        matches!(self, OutValue::Null)
    }

    pub fn to_vec(self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write(&mut out);
        out
    }

    pub fn write(self, out: &mut Vec<u8>) {
        match self {
            OutValue::Null => out.push(0x40),
            OutValue::Bool(it) => out.push(0x42 - u8::from(it)),
            OutValue::Ubyte(it) => fixed(0x50, &[it], out),
            OutValue::Ushort(it) => fixed(0x60, &it.to_be_bytes(), out),
            OutValue::Uint(0) => out.push(0x43),
            OutValue::Uint(it) => fixed(0x70, &it.to_be_bytes(), out),
            OutValue::Ulong(it) => fixed(0x80, &it.to_be_bytes(), out),
            OutValue::Timestamp(it) => fixed(0x83, &it.to_be_bytes(), out),
            OutValue::Uuid(it) => fixed(0x98, &it.to_be_bytes(), out),
            OutValue::Binary(it) => variable(0xa0, it, out),
            OutValue::Text(it) => variable(0xa1, it.as_bytes(), out),
            OutValue::Symbol(it) => variable(0xa3, it.as_bytes(), out),
            OutValue::Array(all) => compound(0xf0, all.len(), out, |out| write_elements(all, out)),
            OutValue::List([]) => out.push(0x45),
            OutValue::List(all) => compound(0xd0, all.len(), out, |out| all.iter().for_each(|it| it.write(out))),
            OutValue::Map(all) => compound(0xd1, all.len(), out, |out| all.iter().for_each(|it| it.write(out))),
            OutValue::Composite(kind, fields) => {
                // Trailing nulls may be left out (§1.4).
                let used = fields.iter().rposition(|it| !it.is_null()).map_or(0, |last| last + 1);
                OutValue::Described(kind, &OutValue::List(&fields[..used])).write(out);
            }
            OutValue::Described(kind, value) => {
                fixed(0, &[0x53, kind as u8], out);
                value.write(out);
            }
            OutValue::Field(it) => write_field(it, out),
            OutValue::Raw(it) => out.extend_from_slice(it),
        }
    }
}

/// Appends a frame without its payload of `payload_bytes`.
pub fn write_frame(channel: u16, kind: Kind, fields: &[OutValue], payload_bytes: usize, out: &mut Vec<u8>) {
    let (start, [high, low]) = (out.len(), channel.to_be_bytes());
    out.extend_from_slice(&[0, 0, 0, 0, 2, u8::from(kind >= Kind::SaslMechanisms), high, low]);
    OutValue::Composite(kind, fields).write(out);
    let size = (out.len() - start + payload_bytes) as u32;
    out[start..start + 4].copy_from_slice(&size.to_be_bytes());
}
