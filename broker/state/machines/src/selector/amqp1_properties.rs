//! Reads a field of the AMQP 1.0 `properties` section (§3.2.4) that a stored message has kept in its origin header.
//!
//! The stored properties lack the subject, and have times only in seconds. Any publisher can set the header, so its
//! bytes may be anything.

use bytes::Bytes;

use super::expression::Value;

#[derive(Clone, Copy)]
pub(super) enum Field {
    MessageId = 0,
    Subject = 3,
    CorrelationId = 5,
    ExpiryTime = 8,
    CreationTime = 9,
    GroupId = 10,
    GroupSequence = 11,
}

/// A value without a descriptor.
struct Encoded<'a> {
    code: u8,
    content: &'a [u8],
}

fn big_endian(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Of the size and the count after this format code.
fn width(code: u8) -> usize {
    if code & 0x10 == 0 { 1 } else { 4 }
}

/// The upper half of a format code gives the size (§1.2).
fn take<'a>(input: &mut &'a [u8]) -> Option<Encoded<'a>> {
    let code = *input.split_off_first()?;
    let size = match code >> 4 {
        ..4 => return None,
        4 => 0,
        fixed @ 5..=9 => 1 << (fixed - 5),
        _ => big_endian(input.split_off(..width(code))?) as usize,
    };
    Some(Encoded { code, content: input.split_off(..size)? })
}

/// Only the annotations can come before the properties.
fn fields_in(mut sections: &[u8]) -> Option<&[u8]> {
    for _ in 0..2 {
        sections = sections.strip_prefix(&[0])?;
        let (descriptor, section) = (take(&mut sections)?.content, take(&mut sections)?);
        if matches!(descriptor, [0x73] | [0, 0, 0, 0, 0, 0, 0, 0x73] | b"amqp:properties:list") {
            return section.content.get(width(section.code)..);
        }
    }
    None
}

/// Ids that are not strings get the form in which JMS clients show them.
pub(super) fn read(origin: &Bytes, field: Field) -> Option<Value> {
    let mut fields = fields_in(origin)?;
    let Encoded { code, content } = std::iter::from_fn(|| take(&mut fields)).nth(field as usize)?;
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    Some(match code {
        0xa1 | 0xb1 => Value::Text(origin.slice_ref(content)),
        0x83 => Value::Integer(big_endian(content).cast_signed()),
        // JMS sends a negative sequence number as a large unsigned one.
        0x43 | 0x52 | 0x70 => Value::Integer((big_endian(content) as i32).into()),
        0x44 | 0x53 | 0x80 => Value::Text(format!("ID:AMQP_ULONG:{}", big_endian(content)).into()),
        0xa0 => Value::Text(format!("ID:AMQP_BINARY:{}", hex(content).to_uppercase()).into()),
        0x98 => {
            let parts = [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex(&content[part]));
            Value::Text(format!("ID:AMQP_UUID:{}", parts.join("-")).into())
        }
        _ => return None,
    })
}
