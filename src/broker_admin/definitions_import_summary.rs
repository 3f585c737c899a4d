//! Shortens a broker's response to the import of a RabbitMQ definitions file, so that the result fits into a status
//! condition.

use holdfast_admin::{CallError, RawResponse};
use serde_json::Value;

/// Names and reasons quote the user's file, and may have any length.
const MAX_QUOTED: usize = 200;

/// The error names only the first rejected object. The log gets the longer report.
pub(super) fn imported(member: &str, response: RawResponse) -> Result<(), CallError> {
    let first = first_rejected(&response.body);
    match (response.accepted(), first) {
        (Err(CallError::Refused { status, error, hint }), Some(first)) => {
            tracing::warn!(member, "definitions were rejected: {error}");
            Err(CallError::Refused { status, error: first, hint })
        }
        (result, _) => result.map(drop),
    }
}

fn first_rejected(body: &[u8]) -> Option<String> {
    let body: Value = serde_json::from_slice(body).ok()?;
    let (first, others) = body["refused"].as_array()?.split_first()?;
    let field = |key: &str| first[key].as_str();
    let short = |text: &str| text.chars().take(MAX_QUOTED).collect::<String>();
    let name = ["name", "user", "source"].into_iter().find_map(field);
    let name = name.map(|name| format!(" '{}'", short(name))).unwrap_or_default();
    // Brokers add a list of all valid keys.
    let why = short(field("reason")?.split("; there are: ").next()?);
    let more = if others.is_empty() { "" } else { " (the operator's log names further objects)" };
    Some(format!("{}{name} was rejected: {why}{more}", field("place").or(field("kind"))?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rejected_definitions_take_one_sentence() {
        let said = |reason: String, count: usize| {
            let object = json!({ "kind": "policies", "place": "policies[2]", "name": "ttl", "reason": reason });
            first_rejected(json!({ "refused": vec![object; count] }).to_string().as_bytes())
        };
        let unknown = format!("'tll' is not a key of a policy; there are: {}", "max-length, ".repeat(60));
        assert_eq!(said(unknown, 1).as_deref(), Some("policies[2] 'ttl' was rejected: 'tll' is not a key of a policy"));
        assert!(said("é".repeat(5000), 50).is_some_and(|it| it.chars().count() < 300 && it.contains("further")));
        assert_eq!(said(String::new(), 0), None);
    }
}
