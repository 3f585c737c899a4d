//! Converts between OpenWire's maps of typed values, which hold properties and options, and the values of AMQP 0-9-1.

use bytes::Bytes;
use holdfast_amqp_codec::{FieldArray, FieldTable, FieldValue};
use simd_cesu8::mutf8;

use super::fields::{Field, codes, take, write_sized};

pub(crate) const MAX_DEPTH: usize = 8;

codes! {
    Type {
        Null = 0, Boolean = 1, Byte = 2, Char = 3, Short = 4, Int = 5, Long = 6, Double = 7, Float = 8, Text = 9,
        Binary = 10, Map = 11, List = 12, LongText = 13,
    }
}

pub(crate) struct Entry {
    pub name: String,
    /// `None` if AMQP 0-9-1 has no such value, as for a character or NaN.
    pub value: Option<FieldValue>,
    /// The name and the value as they were sent.
    pub encoded: Bytes,
    /// False if it has a text that is not in Java's encoding. The C++ client sends whatever bytes its application gives.
    pub is_java_text: bool,
}

/// `None` if the map is malformed, or nested too deeply.
pub(crate) fn read_map(encoded: Option<&Bytes>) -> Option<Vec<Entry>> {
    encoded.map_or(Some(Vec::new()), |encoded| read_entries(&mut encoded.clone(), MAX_DEPTH))
}

fn read_entries(input: &mut Bytes, depth: usize) -> Option<Vec<Entry>> {
    let count = i32::read(input)?;
    let entry = |_| {
        let mut encoded = input.clone();
        let mut is_java_text = true;
        let (name, value) = (String::read(input)?, read_value(input, depth, &mut is_java_text)?);
        encoded.truncate(encoded.len() - input.len());
        Some(Entry { name, value, encoded, is_java_text })
    };
    (0..count).map(entry).collect()
}

fn decode_text(encoded: &[u8], is_java_text: &mut bool) -> FieldValue {
    let text = mutf8::decode_lossy(encoded);
    *is_java_text &= *mutf8::encode(&text) == *encoded;
    FieldValue::text(&text)
}

/// The inner option is that of [`Entry::value`].
fn read_value(input: &mut Bytes, depth: usize, is_java_text: &mut bool) -> Option<Option<FieldValue>> {
    Some(match Type::read(input)? {
        Type::Null => Some(FieldValue::Void),
        Type::Boolean => Some(FieldValue::Bool(Field::read(input)?)),
        Type::Byte => Some(FieldValue::I8(Field::read(input)?)),
        Type::Char => u16::read(input).map(|_| None)?,
        Type::Short => Some(FieldValue::I16(Field::read(input)?)),
        Type::Int => Some(FieldValue::I32(Field::read(input)?)),
        Type::Long => Some(FieldValue::I64(Field::read(input)?)),
        Type::Double => Some(f64::read(input)?).filter(|it| it.is_finite()).map(FieldValue::F64),
        Type::Float => Some(f32::read(input)?).filter(|it| it.is_finite()).map(FieldValue::F32),
        Type::Text => {
            let size = u16::read(input)?;
            Some(decode_text(&take(input, size.into())?, is_java_text))
        }
        Type::LongText => Some(decode_text(&Bytes::read(input)?, is_java_text)),
        Type::Binary => Some(FieldValue::Octets(Field::read(input)?)),
        Type::Map => {
            let entries = read_entries(input, depth.checked_sub(1)?)?;
            *is_java_text &= entries.iter().all(|entry| entry.is_java_text);
            let pairs: Option<Vec<_>> = entries.into_iter().map(|it| Some((it.name, it.value?))).collect();
            pairs.and_then(|pairs| FieldTable::from_entries(pairs).ok()).map(FieldValue::Table)
        }
        Type::List => {
            let depth = depth.checked_sub(1)?;
            let items: Vec<_> =
                (0..i32::read(input)?).map(|_| read_value(input, depth, is_java_text)).collect::<Option<_>>()?;
            let values: Option<Vec<_>> = items.into_iter().collect();
            values.map(|values| FieldValue::Array(FieldArray::from_values(values)))
        }
    })
}

#[derive(Default)]
pub(crate) struct MapWriter {
    count: i32,
    entries: Vec<u8>,
}

impl MapWriter {
    pub fn add(&mut self, name: &str, value: &FieldValue) {
        self.count += 1;
        name.to_owned().write(&mut self.entries);
        write_value(value, &mut self.entries);
    }

    pub fn add_unchanged(&mut self, entry: &Entry) {
        self.count += 1;
        self.entries.extend_from_slice(&entry.encoded);
    }

    /// `None` if the map is empty.
    pub fn finish(self) -> Option<Bytes> {
        (self.count > 0).then(|| [&self.count.to_be_bytes()[..], &self.entries].concat().into())
    }
}

fn write_typed(kind: Type, value: &impl Field, out: &mut Vec<u8>) {
    kind.write(out);
    value.write(out);
}

/// Java has no unsigned numbers, so each becomes the next wider type.
fn write_value(value: &FieldValue, out: &mut Vec<u8>) {
    match value {
        FieldValue::Void => Type::Null.write(out),
        FieldValue::Bool(it) => write_typed(Type::Boolean, it, out),
        FieldValue::I8(it) => write_typed(Type::Byte, it, out),
        FieldValue::U8(it) => write_typed(Type::Short, &i16::from(*it), out),
        FieldValue::I16(it) => write_typed(Type::Short, it, out),
        FieldValue::U16(it) => write_typed(Type::Int, &i32::from(*it), out),
        FieldValue::I32(it) => write_typed(Type::Int, it, out),
        FieldValue::U32(it) => write_typed(Type::Long, &i64::from(*it), out),
        FieldValue::I64(it) => write_typed(Type::Long, it, out),
        FieldValue::F32(it) => write_typed(Type::Float, it, out),
        FieldValue::F64(it) => write_typed(Type::Double, it, out),
        FieldValue::Decimal { scale, value } => {
            write_typed(Type::Double, &(f64::from(*value) / 10f64.powi(i32::from(*scale))), out)
        }
        FieldValue::Timestamp(seconds) => write_typed(Type::Long, &seconds.cast_signed().saturating_mul(1000), out),
        FieldValue::Octets(bytes) => write_typed(Type::Binary, bytes, out),
        FieldValue::LongStr(bytes) => match str::from_utf8(bytes) {
            Ok(text) => write_text(text, out),
            Err(_) => write_typed(Type::Binary, bytes, out),
        },
        FieldValue::Array(array) => {
            write_typed(Type::List, &(array.iter().count() as i32), out);
            array.iter().for_each(|item| write_value(&item, out));
        }
        FieldValue::Table(table) => {
            write_typed(Type::Map, &(table.iter().count() as i32), out);
            for (name, value) in table.iter() {
                name.to_string().write(out);
                write_value(&value, out);
            }
        }
    }
}

fn write_text(text: &str, out: &mut Vec<u8>) {
    let encoded = mutf8::encode(text);
    if let Ok(size) = i16::try_from(encoded.len()) {
        write_typed(Type::Text, &size, out);
        out.extend_from_slice(&encoded);
    } else {
        Type::LongText.write(out);
        write_sized(&encoded, out);
    }
}
