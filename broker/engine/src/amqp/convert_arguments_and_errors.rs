//! Converts AMQP argument tables and errors to or from the types that the broker's Raft state machines use.

use holdfast_amqp_codec::{FieldArray, FieldTable, FieldValue, ReplyCode};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_session::Refusal;

pub fn arguments_of(table: &FieldTable) -> Arguments {
    Arguments(table.iter().map(|(name, value)| (name.to_string(), value_of(value))).collect())
}

fn value_of(value: FieldValue) -> Value {
    match value {
        FieldValue::Bool(value) => Value::Bool(value),
        FieldValue::I8(value) => Value::I8(value),
        FieldValue::U8(value) => Value::U8(value),
        FieldValue::I16(value) => Value::I16(value),
        FieldValue::U16(value) => Value::U16(value),
        FieldValue::I32(value) => Value::I32(value),
        FieldValue::U32(value) => Value::U32(value),
        FieldValue::I64(value) => Value::I64(value),
        FieldValue::F32(value) => Value::F32(value.to_bits()),
        FieldValue::F64(value) => Value::F64(value.to_bits()),
        FieldValue::Decimal { scale, value } => Value::Decimal(scale, value),
        FieldValue::LongStr(value) => Value::LongString(value),
        FieldValue::Octets(value) => Value::Binary(value),
        FieldValue::Array(array) => Value::Array(array.iter().map(value_of).collect()),
        FieldValue::Timestamp(value) => Value::Timestamp(value),
        FieldValue::Table(table) => Value::Table(arguments_of(&table)),
        FieldValue::Void => Value::Void,
    }
}

/// Leaves out names that are too long for the protocol. Only the management API can have set them.
pub(crate) fn table_of(arguments: &Arguments) -> FieldTable {
    let fitting = arguments.iter().filter(|(name, _)| u8::try_from(name.len()).is_ok());
    FieldTable::from_entries(fitting.map(|(name, value)| (name, field_of(value)))).unwrap_or_default()
}

pub fn field_of(value: &Value) -> FieldValue {
    match value {
        Value::Bool(value) => FieldValue::Bool(*value),
        Value::I8(value) => FieldValue::I8(*value),
        Value::U8(value) => FieldValue::U8(*value),
        Value::I16(value) => FieldValue::I16(*value),
        Value::U16(value) => FieldValue::U16(*value),
        Value::I32(value) => FieldValue::I32(*value),
        Value::U32(value) => FieldValue::U32(*value),
        Value::I64(value) => FieldValue::I64(*value),
        Value::F32(bits) => FieldValue::F32(f32::from_bits(*bits)),
        Value::F64(bits) => FieldValue::F64(f64::from_bits(*bits)),
        Value::Decimal(scale, value) => FieldValue::Decimal { scale: *scale, value: *value },
        Value::LongString(value) => FieldValue::LongStr(value.clone()),
        Value::Binary(value) => FieldValue::Octets(value.clone()),
        Value::Array(values) => FieldValue::Array(FieldArray::from_values(values.iter().map(field_of))),
        Value::Timestamp(value) => FieldValue::Timestamp(*value),
        Value::Table(table) => FieldValue::Table(table_of(table)),
        Value::Void => FieldValue::Void,
    }
}

/// Converts a machine's refusal for the session. An unknown reply code is a bug of the broker.
pub(crate) fn refusal_of(refusal: holdfast_machines::meta::Refusal) -> Refusal {
    let code = ReplyCode::from_number(refusal.code).unwrap_or(ReplyCode::InternalError);
    Refusal::new(code, refusal.text)
}
