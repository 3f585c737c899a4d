//! Parses single objects of a definitions file, such as exchanges, queues and bindings, with RabbitMQ's defaults for
//! missing fields.

use holdfast_engine::admin::ImportedObject;
use holdfast_machines::meta::{Binding, Destination, QueueKindRules};
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use crate::definitions::lazy_parser::Definitions;
use crate::responses::amqp_table_json;
use crate::responses::errors::Refusal;

/// Fields with a default, which a wrong spelling would otherwise select.
const OPTIONAL: [&str; 5] = ["arguments", "destination_type", "durable", "internal", "routing_key"];

/// Whether the definitions have a list of this kind.
pub(crate) fn has_list(definitions: &Definitions, kind: &str) -> Result<bool, Refusal> {
    check_spelling(definitions.keys(), kind)?;
    match definitions.value(kind) {
        None | Some("null") => Ok(false),
        Some(list) if list.starts_with('[') => Ok(true),
        Some(_) => Err(Refusal::bad(format!("`{kind}` must be a list: write [{{…}}, {{…}}]"))),
    }
}

/// Refuses a field that is only there in another letter case, or with other separators.
fn check_spelling<'a>(keys: impl Iterator<Item = &'a String>, name: &str) -> Result<(), Refusal> {
    fn letters(key: &str) -> impl Iterator<Item = u8> {
        key.bytes().filter(|byte| !b"_- ".contains(byte)).map(|byte| byte.to_ascii_lowercase())
    }
    let alike: Vec<&String> = keys.filter(|key| letters(key).eq(letters(name))).collect();
    match alike.first() {
        Some(key) if alike.iter().all(|key| *key != name) => {
            Err(Refusal::bad(format!("`{key}` must be written `{name}`")))
        }
        _ => Ok(()),
    }
}

/// Reads an exchange, a queue or a binding. Returns `None` for those that only a broker itself makes.
pub(crate) fn declared(kind: &str, object: &Json) -> Result<Option<ImportedObject>, Refusal> {
    if let Json::Object(fields) = object {
        OPTIONAL.iter().try_for_each(|name| check_spelling(fields.keys(), name))?;
    }
    let arguments = amqp_table_json::from_json(&object["arguments"]);
    let arguments = arguments.map_err(|refusal| Refusal::bad(format!("`arguments`: {}", refusal.reason())))?;
    let durable = object["durable"].is_null() || amqp_table_json::boolean(object, "durable")?;
    let auto_delete = amqp_table_json::boolean(object, "auto_delete")?;
    if kind == "bindings" {
        let name = text(object, "destination")?;
        let destination = match text_or(object, "destination_type", "queue")?.as_str() {
            "queue" => Destination::Queue { name },
            "exchange" => Destination::Exchange { name },
            other => return Err(Refusal::bad(format!("`destination_type` must be queue or exchange, not '{other}'"))),
        };
        let (source, key) = (text(object, "source")?, text_or(object, "routing_key", "")?);
        // Every queue is bound to the default exchange with its name.
        let is_implied = source.is_empty() && matches!(&destination, Destination::Queue { name } if *name == key);
        let binding = Binding { source, destination, routing_key: key.into(), arguments };
        return Ok((!is_implied).then_some(ImportedObject::Binding(binding)));
    }
    let name = text(object, "name")?;
    Ok(match kind {
        "exchanges" if name.is_empty() || name.starts_with("amq.") => None,
        "exchanges" => {
            let (kind, internal) = (text(object, "type")?, amqp_table_json::boolean(object, "internal")?);
            Some(ImportedObject::Exchange { name, kind, durable, auto_delete, internal, arguments })
        }
        _ if !QueueKindRules::of(&name).is_imported => None,
        _ => Some(ImportedObject::Queue { name, durable, auto_delete, arguments }),
    })
}

pub(crate) fn text(object: &Json, key: &str) -> Result<String, Refusal> {
    object[key].as_str().map(str::to_owned).ok_or_else(|| Refusal::bad(format!("`{key}` is missing or not a string")))
}

fn text_or(object: &Json, key: &str, default: &str) -> Result<String, Refusal> {
    if object[key].is_null() { Ok(default.to_owned()) } else { text(object, key) }
}

pub(crate) fn read<T: DeserializeOwned>(object: &Json) -> Result<T, Refusal> {
    serde_path_to_error::deserialize(object).map_err(|error| Refusal::bad(error.to_string()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn queues_and_exchanges_are_durable_unless_they_say_otherwise() {
        for kind in ["queues", "exchanges"] {
            for (given, expected) in
                [(Json::Null, true), (json!(true), true), (json!(false), false), (json!("false"), false)]
            {
                let found = declared(kind, &json!({ "name": "n", "type": "topic", "durable": given })).expect("valid");
                let Some(ImportedObject::Queue { durable, .. } | ImportedObject::Exchange { durable, .. }) = found
                else {
                    panic!("{found:?}")
                };
                assert_eq!(durable, expected, "{kind} {given}");
            }
        }
    }

    #[test]
    fn only_what_a_broker_makes_itself_is_skipped() {
        let cases = [
            ("exchanges", json!({ "name": "" }), true),
            ("exchanges", json!({ "name": "amq.rabbitmq.log", "type": "topic" }), true),
            ("exchanges", json!({ "name": "amqp", "type": "topic" }), false),
            ("queues", json!({ "name": "amq.other" }), true),
            ("queues", json!({ "name": "amq.gen-1" }), false),
            ("bindings", json!({ "source": "", "destination": "q", "routing_key": "q" }), true),
            ("bindings", json!({ "source": "", "destination": "q", "routing_key": "other" }), false),
        ];
        for (kind, object, is_skipped) in cases {
            assert_eq!(declared(kind, &object).expect("valid").is_none(), is_skipped, "{object}");
        }
    }

    #[test]
    fn what_could_be_misread_is_refused_by_name() {
        let cases = [
            ("destination_type", json!("Exchange"), "must be queue or exchange, not 'Exchange'"),
            ("destination_type", json!(1), "`destination_type`"),
            ("destinationType", json!("exchange"), "must be written `destination_type`"),
            ("routing_key", json!(7), "`routing_key`"),
            ("routingKey", json!("k"), "must be written `routing_key`"),
            ("Arguments", json!({}), "must be written `arguments`"),
            ("arguments", json!("x"), "`arguments`"),
        ];
        for (field, value, expected) in cases {
            let refusal =
                declared("bindings", &json!({ "source": "x", "destination": "q", field: value })).unwrap_err();
            assert!(refusal.reason().contains(expected), "{}", refusal.reason());
        }
        for definitions in [json!({ "queues": {} }), json!({ "queues": "q" }), json!({ "Queues": [] })] {
            let refusal =
                has_list(&Definitions::new(definitions.to_string()).expect("an object"), "queues").unwrap_err();
            assert!(refusal.reason().contains("`queues`"), "{}", refusal.reason());
        }
    }
}
