//! Converts AMQP field tables to and from JSON. Numbers become 64-bit integers or floats, as in RabbitMQ.

use holdfast_amqp_codec::FieldTable;
use holdfast_engine::{arguments_of, field_of};
use holdfast_machines::field_table::{Arguments, Value};
use serde_json::{Map, Value as Json, json};

use crate::responses::errors::Refusal;

/// The longest key of a table in bytes.
const MAX_KEY_BYTES: usize = 255;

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
    let field = |(name, value): (&String, &Json)| match name.len() > MAX_KEY_BYTES {
        true => Err(Refusal::bad(format!("a key has more than {MAX_KEY_BYTES} bytes"))),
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
    let fields = arguments.iter().map(|(name, value)| (name, field_of(value)));
    FieldTable::from_entries(fields).map_err(|error| Refusal::bad(error.to_string()))
}

/// The headers of a message as JSON.
pub(crate) fn wire_to_json(table: &FieldTable) -> Json {
    to_json(&arguments_of(table))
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
