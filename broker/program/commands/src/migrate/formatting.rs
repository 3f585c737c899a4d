//! Formats numbers and the names of queues and other objects for the terminal output of a migration from RabbitMQ.
//!
//! Names are untrusted input, so line breaks and control characters in them are made harmless.

use serde_json::Value as Json;

/// An object in the report.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    pub vhost: Option<String>,
    /// In the plural, such as `queues`.
    pub kind: &'static str,
    /// Ready to be printed.
    pub text: String,
}

impl Name {
    pub fn global(kind: &'static str, name: &str) -> Self {
        Self { vhost: None, kind, text: shown(name) }
    }

    pub fn in_vhost(kind: &'static str, vhost: &str, name: &str) -> Self {
        Self { vhost: Some(vhost.to_owned()), kind, text: shown(name) }
    }

    /// The name of an object in the list `list` of definitions.
    pub fn of(list: &str, object: &Json) -> Self {
        let field = |key: &str| shown(text(object, key));
        let (kind, text) = match (list, text(object, "component")) {
            ("vhosts", _) => ("virtual hosts", field("name")),
            ("users", _) => ("users", field("name")),
            ("permissions", _) => ("permissions", field("user")),
            ("topic_permissions", _) => ("topic permissions", format!("{} on {}", field("user"), field("exchange"))),
            ("policies", _) => ("policies", field("name")),
            ("exchanges", _) => ("exchanges", field("name")),
            ("queues", _) => ("queues", field("name")),
            ("bindings", _) => {
                ("bindings", format!("{} to {} by {}", field("source"), field("destination"), field("routing_key")))
            }
            ("global_parameters", _) => ("global parameters", field("name")),
            (_, "shovel") => ("shovels", field("name")),
            (_, "federation-upstream") => ("upstreams", field("name")),
            (_, "federation-upstream-set") => ("upstream sets", field("name")),
            (_, "operator_policy") => ("operator policies", field("name")),
            _ => ("parameters", format!("{} of {}", field("name"), field("component"))),
        };
        Self { vhost: object["vhost"].as_str().map(str::to_owned), kind, text }
    }
}

/// A field that is a text, or else the empty text.
pub fn text<'a>(object: &'a Json, key: &str) -> &'a str {
    object[key].as_str().unwrap_or_default()
}

/// The items of a list, or else none.
pub fn items(list: &Json) -> &[Json] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A name as it is, or in quotes if it could be misread.
pub fn shown(name: &str) -> String {
    let is_plain = |it: char| it.is_alphanumeric() || it.is_ascii_graphic() && !",\"\\".contains(it);
    if !name.is_empty() && name.chars().all(is_plain) { name.to_owned() } else { format!("{name:?}") }
}

/// A cluster's explanation, which may quote names.
pub fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// A number with commas between the thousands.
pub fn grouped(number: u64) -> String {
    match number {
        ..1000 => number.to_string(),
        _ => format!("{},{:03}", grouped(number / 1000), number % 1000),
    }
}

pub fn counted(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", grouped(number), if number == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn odd_names_are_quoted() {
        let cases = [
            ("orders.eu/1#%", "orders.eu/1#%"),
            ("größe", "größe"),
            ("", r#""""#),
            ("a, b", r#""a, b""#),
            ("a\nb\u{1b}[2J", r#""a\nb\u{1b}[2J""#),
            ("a\u{202e}b", r#""a\u{202e}b""#),
        ];
        for (name, expected) in cases {
            assert_eq!(shown(name), expected);
        }
        assert_eq!([0, 999, 1000, 1_002_003].map(grouped), ["0", "999", "1,000", "1,002,003"]);
    }
}
