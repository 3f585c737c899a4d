//! Matches a message's headers against the bindings of a headers exchange.
//!
//! Follows AMQP 0-9-1 §3.1.3.4, and also supports RabbitMQ's match modes `all-with-x` and `any-with-x`.

use std::collections::BTreeMap;

use crate::field_table::{Arguments, Value};

/// Up to this many headers, it is cheaper to try each.
const FEW_HEADERS: usize = 16;

/// The headers of a message, to be looked up for many bindings.
pub(super) enum Headers<'a> {
    Few(&'a Arguments),
    Many(BTreeMap<&'a str, &'a Value>),
}

impl<'a> Headers<'a> {
    /// Of headers with the same name, the first counts.
    pub(super) fn of(headers: &'a Arguments) -> Self {
        if headers.0.len() <= FEW_HEADERS {
            return Self::Few(headers);
        }
        let mut by_name = BTreeMap::new();
        for (name, value) in headers.iter() {
            by_name.entry(name).or_insert(value);
        }
        Self::Many(by_name)
    }

    fn get(&self, name: &str) -> Option<&'a Value> {
        match self {
            Self::Few(headers) => headers.get(name),
            Self::Many(by_name) => by_name.get(name).copied(),
        }
    }
}

/// True if a message's headers match the arguments of a binding.
pub(super) fn matches(binding: &Arguments, headers: &Headers) -> bool {
    let mode = binding.get("x-match").and_then(Value::as_text).unwrap_or("all");
    let with_x = mode.ends_with("-with-x");
    let mut rules =
        binding.iter().filter(|(name, _)| if with_x { *name != "x-match" } else { !name.starts_with("x-") });
    let holds = |(name, wanted): (&str, &Value)| {
        headers.get(name).is_some_and(|value| *wanted == Value::Void || is_same(wanted, value))
    };
    if mode.starts_with("any") { rules.any(holds) } else { rules.all(holds) }
}

/// Compares a header with a binding's argument, as RabbitMQ does. Integers of different types can be equal. The same is
/// true for floats of both types, and for a string and a binary value. Within arrays and tables, the types must be the
/// same.
fn is_same(wanted: &Value, sent: &Value) -> bool {
    if let (Some(wanted), Some(sent)) = (octets_of(wanted), octets_of(sent)) {
        return wanted == sent;
    }
    match (integer_of(wanted), integer_of(sent), wanted.as_float(), sent.as_float()) {
        (Some(wanted), Some(sent), ..) => wanted == sent,
        (.., Some(wanted), Some(sent)) => wanted == sent,
        _ => wanted == sent,
    }
}

fn octets_of(value: &Value) -> Option<&[u8]> {
    match value {
        Value::LongString(octets) | Value::Binary(octets) => Some(octets),
        _ => None,
    }
}

fn integer_of(value: &Value) -> Option<i128> {
    match value {
        Value::Timestamp(seconds) => Some(i128::from(*seconds)),
        other => other.as_integer().map(i128::from),
    }
}
