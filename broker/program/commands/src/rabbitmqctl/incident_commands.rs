//! The `rabbitmqctl` commands that findings suggest: they pause a queue, or keep unroutable messages.

use http::Method;
use serde_json::json;

use super::message_jobs::{client_for, printed};
use super::{Api, CommandError, CtlArgs, segment};

/// Below that of any policy which users are likely to set, so that it never shadows one.
const LOWEST_PRIORITY: i32 = -1_000_000;
/// So that forgotten messages cannot fill the volumes. The oldest are dropped first.
const MAX_KEPT_BYTES: u64 = 100 << 20;

/// Carries out the command. Returns what to print.
pub async fn execute(args: &CtlArgs, api: &Api) -> Result<String, CommandError> {
    let vhost = segment(&args.vhost);
    let steer = async |queue: &str, action: &str| {
        api.call(Method::POST, &format!("holdfast/queues/{vhost}/{}/{action}", segment(queue)), None).await
    };
    let message = match (args.command.as_str(), &args.words()[..]) {
        ("pause_queue", [queue]) => {
            steer(queue, "pause").await.map(|_| format!("Queue {queue} is paused until resume_queue"))?
        }
        ("resume_queue", [queue]) => match args.rate {
            Some(rate) => return printed(args, client_for(queue, args, api).resume_at_rate(rate).await?),
            None => steer(queue, "resume").await.map(|_| format!("Queue {queue} delivers again"))?,
        },
        ("keep_unroutable", [exchange]) => keep_unroutable(api, &vhost, exchange).await?,
        _ => return Err(CommandError::other_arguments(args)),
    };
    Ok(args.progress(&message))
}

fn pattern_for(name: &str) -> String {
    let escaped = |it: char| if r"\.+*?()|[]{}^$".contains(it) { format!("\\{it}") } else { it.to_string() };
    format!("^{}$", name.chars().map(escaped).collect::<String>())
}

/// Gives the exchange an alternate exchange with a queue. The policy comes last, so the command can be repeated.
async fn keep_unroutable(api: &Api, vhost: &str, exchange: &str) -> Result<String, CommandError> {
    let name = format!("unroutable.{exchange}");
    let own = format!("{vhost}/{}", segment(&name));
    let refuse = |why: String| Err(CommandError::failed(why));
    if ["", "amq.default"].contains(&exchange) {
        return refuse("the default exchange cannot have an alternate exchange: declare the missing queue".into());
    }
    let found = api.get(&format!("exchanges/{vhost}/{}", segment(exchange))).await?;
    if let Some(other) = found["arguments"]["alternate-exchange"].as_str() {
        return refuse(format!("exchange {exchange} has the alternate exchange {other}: bind a queue to that"));
    }
    if let Some(policy) = found["policy"].as_str().filter(|policy| *policy != name) {
        return refuse(format!(
            "only one policy applies to exchange {exchange}: add alternate-exchange to its policy {policy}"
        ));
    }
    if found["policy"].is_null() && api.exists(&format!("policies/{own}")).await? {
        return refuse(format!("a policy {name} exists, and would be replaced: rename it"));
    }
    let arguments = json!({ "x-max-length-bytes": MAX_KEPT_BYTES });
    let queue = format!("queues/{own}?disable_stats=true");
    if api.exists(&queue).await? && api.get(&queue).await?["arguments"]["x-max-length-bytes"] != MAX_KEPT_BYTES {
        return refuse(format!("somebody else has a queue {name}, and would get the messages: delete it first"));
    }
    // The holder of a certificate declares objects only by an import.
    let definitions = json!({
        "exchanges": [{ "name": name, "type": "fanout", "durable": true }],
        "queues": [{ "name": name, "durable": true, "arguments": arguments }],
        "bindings": [{ "source": name, "destination": name, "destination_type": "queue", "routing_key": "" }],
    });
    api.call(Method::POST, &format!("definitions/{vhost}"), Some(definitions)).await?;
    let policy = json!({
        "pattern": pattern_for(exchange), "apply-to": "exchanges", "priority": LOWEST_PRIORITY,
        "definition": { "alternate-exchange": name },
    });
    api.put(&format!("policies/{own}"), policy).await?;
    Ok(format!(
        "Queue {name} keeps the last {} MiB that {exchange} cannot route, until you clear the policy {name}",
        MAX_KEPT_BYTES >> 20
    ))
}
