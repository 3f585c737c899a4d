//! AMQP tables as JSON, and back. Numbers become 64-bit integers or floats, as in RabbitMQ.

use axum::body::Bytes;
use holdfast_queue::arguments::{Arguments, Value};
use holdfast_wire::{FieldArray, FieldTable, FieldValue};
use serde_json::{Map, Value as Json, json};

use crate::answers::refusal::Refusal;

/// The longest key of a table in bytes.
const MOST_KEY_BYTES: usize = 255;

pub(crate) fn to_json(arguments: &Arguments) -> Json {
    Json::Object(arguments.iter().map(|(name, value)| (name.to_owned(), value_to_json(value))).collect())
}

fn value_to_json(value: &Value) -> Json {
    if let Some(number) = value.as_integer() {
        return json!(number);
    }
    match value {
        Value::Bool(flag) => json!(flag),
        Value::F32(bits) => json!(f32::from_bits(*bits)),
        Value::F64(bits) => json!(f64::from_bits(*bits)),
        Value::Decimal(places, value) => json!(f64::from(*value) / 10f64.powi(i32::from(*places))),
        Value::LongString(bytes) | Value::Binary(bytes) => json!(String::from_utf8_lossy(bytes)),
        Value::Array(values) => Json::Array(values.iter().map(value_to_json).collect()),
        Value::Timestamp(seconds) => json!(seconds),
        Value::Table(table) => to_json(table),
        _ => Json::Null,
    }
}

/// Reads a table, for example `arguments`. A missing table is empty. RabbitMQ's own tools send `[]` for an empty table.
pub(crate) fn from_json(json: &Json) -> Result<Arguments, Refusal> {
    match json {
        Json::Null => Ok(Arguments::default()),
        Json::Array(items) if items.is_empty() => Ok(Arguments::default()),
        Json::Object(fields) => table_from_json(fields),
        other => Err(Refusal::bad(format!("expected an object, not {other}"))),
    }
}

fn table_from_json(fields: &Map<String, Json>) -> Result<Arguments, Refusal> {
    let field = |(name, value): (&String, &Json)| match name.len() > MOST_KEY_BYTES {
        true => Err(Refusal::bad(format!("a key has more than {MOST_KEY_BYTES} bytes"))),
        false => Ok((name.clone(), value_from_json(value)?)),
    };
    fields.iter().map(field).collect::<Result<_, _>>().map(Arguments)
}

fn value_from_json(json: &Json) -> Result<Value, Refusal> {
    Ok(match json {
        Json::Null => Value::Void,
        Json::Bool(flag) => Value::Bool(*flag),
        Json::Number(number) => match number.as_i64() {
            Some(number) => Value::I64(number),
            None => Value::F64(number.as_f64().unwrap_or_default().to_bits()),
        },
        Json::String(text) => Value::string(text.as_str()),
        Json::Array(items) => Value::Array(items.iter().map(value_from_json).collect::<Result<_, _>>()?),
        Json::Object(fields) => Value::Table(table_from_json(fields)?),
    })
}

/// Encodes a table as AMQP clients send it.
pub(crate) fn to_wire(arguments: &Arguments) -> Result<FieldTable, Refusal> {
    let fields = arguments.iter().map(|(name, value)| Ok((name, value_to_wire(value)?)));
    let fields: Vec<(&str, FieldValue)> = fields.collect::<Result<_, Refusal>>()?;
    FieldTable::from_entries(fields).map_err(|error| Refusal::bad(error.to_string()))
}

fn value_to_wire(value: &Value) -> Result<FieldValue, Refusal> {
    Ok(match value {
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
        Value::LongString(bytes) => FieldValue::LongStr(bytes.clone()),
        Value::Binary(bytes) => FieldValue::Octets(bytes.clone()),
        Value::Array(values) => {
            let values: Vec<FieldValue> = values.iter().map(value_to_wire).collect::<Result<_, _>>()?;
            FieldValue::Array(FieldArray::from_values(values))
        }
        Value::Timestamp(seconds) => FieldValue::Timestamp(*seconds),
        Value::Table(table) => FieldValue::Table(to_wire(table)?),
        Value::Void => FieldValue::Void,
    })
}

/// The headers of a message as JSON.
pub(crate) fn wire_to_json(table: &FieldTable) -> Json {
    Json::Object(table.iter().map(|(name, value)| (name.to_string(), wire_value_to_json(&value))).collect())
}

fn wire_value_to_json(value: &FieldValue) -> Json {
    if let Some(number) = value.as_i64() {
        return json!(number);
    }
    let text = |bytes: &Bytes| json!(String::from_utf8_lossy(bytes));
    match value {
        FieldValue::Bool(flag) => json!(flag),
        FieldValue::F32(number) => json!(number),
        FieldValue::F64(number) => json!(number),
        FieldValue::Decimal { scale, value } => json!(f64::from(*value) / 10f64.powi(i32::from(*scale))),
        FieldValue::LongStr(bytes) | FieldValue::Octets(bytes) => text(bytes),
        FieldValue::Array(values) => Json::Array(values.iter().map(|value| wire_value_to_json(&value)).collect()),
        FieldValue::Timestamp(seconds) => json!(seconds),
        FieldValue::Table(table) => wire_to_json(table),
        _ => Json::Null,
    }
}

/// Reads a flag from a body. RabbitMQ's own tools sometimes send it as a string.
pub(crate) fn boolean(body: &Json, name: &str) -> Result<bool, Refusal> {
    match &body[name] {
        Json::Null => Ok(false),
        Json::Bool(flag) => Ok(*flag),
        Json::String(text) if text == "true" => Ok(true),
        Json::String(text) if text == "false" => Ok(false),
        other => Err(Refusal::bad(format!("{name} must be true or false, not {other}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_survive_the_conversion_from_and_to_json() {
        let json = json!({"a": 1, "b": "text", "c": [true, null, 1.5], "d": {"e": -7}});
        let arguments = from_json(&json).unwrap();
        assert_eq!(to_json(&arguments), json);
        assert_eq!(wire_to_json(&to_wire(&arguments).unwrap()), json);
        assert_eq!(from_json(&json!([])).unwrap(), Arguments::default());
        for bad in [json!([1]), json!("x"), json!({"k".repeat(256): 1})] {
            assert!(from_json(&bad).is_err(), "{bad}");
        }
    }
}
