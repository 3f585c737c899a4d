//! Removes possible secrets from the Kubernetes objects and texts that go into a support bundle. Does no I/O.
//!
//! Where users write freely (annotations, environments, command lines), only what is known to be harmless stays.

use serde_json::{Map, Value};

const REDACTED: &str = "REDACTED";
/// Variables that the operator and the chart set, and that hold no secret.
const HARMLESS_VARIABLES: [&str; 16] = [
    "RUST_LOG",
    "HOLDFAST_LOG_FORMAT",
    "HOLDFAST_MANAGEMENT",
    "HOLDFAST_MANAGEMENT_TLS",
    "HOLDFAST_CLIENT_TLS",
    "HOLDFAST_QUEUE_LIMIT",
    "HOLDFAST_KAFKA_TOPICS",
    "HOLDFAST_PEER_COMPRESSION",
    "HOLDFAST_AVOID_SLOW_MEMBERS",
    "HOLDFAST_RABBITMQ_COMPATIBILITY",
    "HOLDFAST_ACTIVEMQ_COMPATIBILITY",
    "LEASE_NAME",
    "BROKER_IMAGE",
    "CONTROLLER_NAME",
    "WATCH_NAMESPACE",
    "TOPOLOGY",
];
/// Annotations of Holdfast, and those with which Kubernetes provides volumes.
const HARMLESS_ANNOTATIONS: [&str; 4] =
    ["holdfast.dev/", "volume.kubernetes.io/", "pv.kubernetes.io/", "storageclass.kubernetes.io/"];
/// A field or a parameter with one of these in its name holds a secret.
const SECRET_WORDS: [&str; 7] = ["password", "passwd", "secret", "token", "apikey", "authorization", "signature"];

/// The fields of a replay or a history, and the options of its Job, in which users quote parts of messages.
const MESSAGE_FILTERS: [(&str, &str); 2] = [("selector", "--selector="), ("bodyContains", "--body-contains=")];

/// Redacts an object of Kubernetes, or an answer of a broker.
pub fn value(found: &mut Value) {
    match found {
        Value::String(string) if quotes_messages(string) => hide(found),
        Value::String(string) => *string = text(string),
        Value::Array(items) => items.iter_mut().for_each(value),
        Value::Object(fields) => object(fields),
        _ => {}
    }
}

/// An argument with a filter, or the annotation that has a restore's spec with one.
fn quotes_messages(text: &str) -> bool {
    MESSAGE_FILTERS.iter().any(|(field, option)| text.starts_with(option) || text.contains(&format!("\"{field}\":\"")))
}

/// Whether the `command` of a container starts a program of Holdfast. No argument of these takes a secret.
pub fn is_holdfast(command: &Value) -> bool {
    matches!(command[0].as_str(), Some("holdfast-broker" | "holdfast-operator"))
}

fn object(fields: &mut Map<String, Value>) {
    fields.remove("managedFields");
    let runs_holdfast = fields.get("command").is_some_and(is_holdfast);
    let is_query = fields.contains_key("newName") || fields.contains_key("tokenSha256");
    for (key, field) in fields {
        match key.as_str() {
            "annotations" => annotations(field),
            "env" | "httpHeaders" => named_values(field),
            "command" | "args" if !runs_holdfast => hide(field),
            // A whole spec as one string, with the variables of `spec.pod`.
            "lastGoodSpec" => hide(field),
            // Of volumes and storage classes.
            "options" | "volumeAttributes" | "parameters" | "mountOptions" => hide(field),
            key if is_query && MESSAGE_FILTERS.iter().any(|(filter, _)| key == *filter) => hide(field),
            key if names_a_secret(key) && field.is_string() => hide(field),
            _ => value(field),
        }
    }
}

fn annotations(field: &mut Value) {
    let Some(all) = field.as_object_mut() else { return hide(field) };
    for (key, annotation) in all {
        match HARMLESS_ANNOTATIONS.iter().any(|prefix| key.starts_with(prefix)) {
            true => value(annotation),
            false => hide(annotation),
        }
    }
}

/// A list of `name` with `value` or `valueFrom`. Nothing checks the form of `spec.pod`, so it may be anything.
fn named_values(field: &mut Value) {
    let Some(items) = field.as_array_mut() else { return hide(field) };
    for item in items {
        let is_harmless = item["name"].as_str().is_some_and(|name| HARMLESS_VARIABLES.contains(&name));
        match item.as_object_mut() {
            Some(fields) if !is_harmless => {
                let open = fields.iter_mut().filter(|(key, _)| !matches!(key.as_str(), "name" | "valueFrom"));
                open.for_each(|(_, field)| hide(field));
            }
            Some(_) => {}
            None => hide(item),
        }
    }
}

/// Keeps the keys and the lengths of lists, since it often matters whether something is set.
fn hide(field: &mut Value) {
    match field {
        Value::Array(items) => items.iter_mut().for_each(hide),
        Value::Object(fields) => fields.values_mut().for_each(hide),
        Value::Null => {}
        _ => *field = REDACTED.into(),
    }
}

/// `secretName` and `passwordKey` only say where a secret is.
fn names_a_secret(key: &str) -> bool {
    let letters: String = key.chars().filter(char::is_ascii_alphabetic).map(|c| c.to_ascii_lowercase()).collect();
    let is_reference = letters == "passwordkey" || ["name", "file"].iter().any(|end| letters.ends_with(end));
    !is_reference && SECRET_WORDS.iter().any(|word| letters.contains(word))
}

/// Redacts the user and password of each URI, and the values of parameters such as `password=…`.
pub fn text(text: &str) -> String {
    text.split_inclusive(char::is_whitespace).map(|word| without_parameters(&without_user(word))).collect()
}

/// People write `/` and `@` into passwords without encoding them, so all up to the last `@` goes.
fn without_user(word: &str) -> String {
    let parts = word.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?.1)));
    parts.map_or_else(|| word.to_owned(), |(scheme, host)| format!("{scheme}://{REDACTED}@{host}"))
}

fn without_parameters(word: &str) -> String {
    let parameter = |part: &str| {
        let mut at = 0;
        for piece in part.split_inclusive('=').filter(|piece| piece.ends_with('=')) {
            at += piece.len();
            let name = piece.rsplit(['?', '/', ',', ';', '{', '"']).next().unwrap_or(piece);
            if names_a_secret(name) {
                let end = part.trim_end_matches(|c: char| c == '&' || c.is_whitespace()).len().max(at);
                return format!("{}{REDACTED}{}", &part[..at], &part[end..]);
            }
        }
        part.to_owned()
    };
    word.split_inclusive('&').map(parameter).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_recorded_spec_is_hidden() {
        let mut status = serde_json::json!({ "rollout": { "lastGoodSpec": r#"{"env":[{"name":"A","value":"b"}]}"# } });
        value(&mut status);
        assert_eq!(status["rollout"]["lastGoodSpec"], REDACTED);
    }

    #[test]
    fn texts_lose_their_passwords_and_keep_the_rest() {
        let table = [
            ("cannot reach amqps://app:hush@mq:5671/%2F now\n", "cannot reach amqps://REDACTED@mq:5671/%2F now\n"),
            ("uri=\"amqp://app:hu/sh@hush@mq\"", "uri=\"amqp://REDACTED@mq\""),
            ("amqp://a:hush@one amqp://b:hush@two", "amqp://REDACTED@one amqp://REDACTED@two"),
            ("https://hush@git.example/x", "https://REDACTED@git.example/x"),
            ("amqp://mq?heartbeat=5&password=hush&verify=1", "amqp://mq?heartbeat=5&password=REDACTED&verify=1"),
            ("uri=amqp://mq?PassWord=hu=sh\r\nnext", "uri=amqp://mq?PassWord=REDACTED\r\nnext"),
            ("--api-key=hüsh ü", "--api-key=REDACTED ü"),
            ("token=", "token=REDACTED"),
        ];
        for (given, expected) in table {
            assert_eq!(text(given), expected);
        }
        let harmless =
            "amqp://mq:5672 of a@b.example: Secret eu2 has no password; password_file=eu2/password queue=a=b";
        assert_eq!(text(harmless), harmless);
    }

    #[test]
    fn objects_lose_what_users_may_have_written_secrets_into() {
        let table = [
            json!({ "metadata": { "annotations": { "kubectl.kubernetes.io/last-applied-configuration": "hush" } } }),
            json!({ "spec": { "inheritedMetadata": { "annotations": { "vendor.example/licence": "hush" } } } }),
            json!({ "metadata": { "managedFields": [{ "fieldsV1": { "hush": {} } }] } }),
            json!({ "spec": { "pod": { "spec": { "containers": [{ "env": [{ "name": "A", "value": "hush" }] }] } } } }),
            json!({ "env": [{ "name": "HOLDFAST_DEFAULT_PASS", "value": "hush" }, { "A": "hush" }, "A=hush"] }),
            json!({ "env": { "A": "hush" } }),
            json!({ "containers": [{ "command": ["agent", "-p", "hush"], "args": ["hush"] }, { "args": ["hush"] }] }),
            json!({ "lifecycle": { "postStart": { "exec": { "command": ["sh", "-c", "login hush"] } } } }),
            json!({ "httpGet": { "httpHeaders": [{ "name": "X-Key", "value": "hush" }] } }),
            json!({ "volumes": [{ "csi": { "volumeAttributes": { "key": "hush" } } }] }),
            json!({ "kind": "StorageClass", "parameters": { "restuserkey": "hush" }, "mountOptions": ["pass=hush"] }),
            json!({ "spec": { "arguments": { "x-api-key": "hush", "password_hash": "hush" } } }),
            json!({ "replay": { "newName": "r", "selector": "a = 'hush'", "bodyContains": "hush" } }),
            json!({ "history": { "tokenSha256": "5ea1", "selector": "a = 'hush'" } }),
            json!({ "command": ["holdfast-broker"], "args": ["--selector=a = 'hush'", "--body-contains=hush"] }),
            json!({ "annotations": { "holdfast.dev/outcome": r#"{"replay":{"selector":"a = 'hush'"}}"# } }),
            json!({ "status": { "conditions": [{ "message": "refused amqp://app:hush@mq" }] } }),
        ];
        for mut object in table {
            value(&mut object);
            assert!(!object.to_string().contains("hush"), "{object}");
        }
    }

    #[test]
    fn objects_keep_what_explains_a_failure() {
        let object = json!({
            "metadata": { "labels": { "team": "shop" }, "annotations": { "holdfast.dev/zone": "a" } },
            "defaultUser": { "secretName": "mine", "passwordKey": "pw" },
            "automountServiceAccountToken": false,
            "containers": [{
                "command": ["holdfast-broker"], "args": ["run"],
                "env": [
                    { "name": "RUST_LOG", "value": "debug" },
                    { "name": "KEY", "valueFrom": { "secretKeyRef": { "name": "s3", "key": "id" } } },
                ],
            }],
        });
        let mut redacted = object.clone();
        value(&mut redacted);
        assert_eq!(redacted, object);
    }
}
