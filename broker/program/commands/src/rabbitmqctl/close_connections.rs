//! The `rabbitmqctl` commands that close client connections.

use std::time::Duration;

use http::Method;
use serde_json::{Value as Json, json};

use super::{Api, CommandError, CtlArgs, segment};

/// The number of connections that one request names.
const AT_ONCE: usize = 500;

/// Carries out the command. Returns what to print.
pub async fn close(args: &CtlArgs, api: &Api, own_name: &str) -> Result<String, CommandError> {
    let words = args.words();
    let (path, reason) = match (args.command.as_str(), words.as_slice()) {
        ("close_connection", [name, reason @ ..]) => (format!("connections/{}", segment(name)), reason),
        ("close_all_user_connections", [user, reason @ ..]) => {
            (format!("connections/username/{}", segment(user)), reason)
        }
        ("close_all_connections", reason) if args.global => ("connections".to_owned(), reason),
        ("close_all_connections", reason) => (format!("vhosts/{}/connections", segment(&args.vhost)), reason),
        _ => return Err(CommandError::other_arguments(args)),
    };
    let reason = reason.first().copied().unwrap_or("Closed via rabbitmqctl");
    let found = match api.get(&format!("{path}?columns=name,node")).await? {
        Json::Array(connections) => connections,
        connection => vec![connection],
    };
    let chosen = found.iter().filter(|connection| !args.global || connection["node"] == own_name);
    let limit = if args.limit == 0 { usize::MAX } else { args.limit };
    let names: Vec<&Json> = chosen.map(|connection| &connection["name"]).take(limit).collect();
    let delay = Duration::from_millis(args.per_connection_delay);
    let mut closed = 0;
    for (at, names) in names.chunks(if delay.is_zero() { AT_ONCE } else { 1 }).enumerate() {
        if at > 0 {
            tokio::time::sleep(delay).await;
        }
        let body = json!({ "names": names, "reason": reason });
        let answer = api.call(Method::POST, "holdfast/close-connections", Some(body)).await?;
        closed += answer["closed"].as_u64().unwrap_or_default();
    }
    Ok(args.progress(&format!("Closed {closed} connections")))
}
