//! Emulates `rabbitmq-plugins` for existing scripts. Holdfast has no plugins: its equivalents of RabbitMQ's plugins are
//! built in and always enabled.

use holdfast_machines::meta::{Pattern, RabbitmqCompatibility};
pub(crate) use holdfast_server::BUILT_IN_PLUGINS as BUILT_IN;
use serde_json::json;

use super::options::Formatter;
use super::{CommandError, CtlArgs};

/// The command works without a member, so it does not know which version the cluster imitates.
const PLUGIN_VERSION: &str = RabbitmqCompatibility::Unset.behaviour().version;

/// The listeners that do a plugin's work.
pub(crate) fn listeners_of(plugin: &str) -> &'static [&'static str] {
    match plugin {
        "rabbitmq_mqtt" => &["mqtt"],
        "rabbitmq_stomp" => &["stomp"],
        "rabbitmq_web_mqtt" => &["webMqtt", "mqtt"],
        "rabbitmq_web_stomp" => &["webStomp", "stomp"],
        _ => &[],
    }
}

/// Carries out the command. Returns what to print.
pub fn execute(args: &CtlArgs) -> Result<String, CommandError> {
    let words = args.words();
    if args.command == "list" {
        return list(args, words.first().copied().unwrap_or(".*"));
    }
    if let Some(listener) = words.iter().find_map(|name| listeners_of(name).first()) {
        let remedy = "name the plugin in /etc/rabbitmq/enabled_plugins";
        return Err(CommandError::failed(format!(
            "listeners are set at the start: {remedy}, or enable spec.listeners.{listener}"
        )));
    }
    let missing: Vec<&str> = words.iter().copied().filter(|name| !BUILT_IN.contains(name)).collect();
    if !missing.is_empty() {
        let missing = missing.join(", ");
        return Err(CommandError::failed(format!("Holdfast does not have {missing}: see `rabbitmq-plugins list`")));
    }
    Ok(args.progress(&format!("Built in, and always enabled: {}", words.join(", "))))
}

fn list(args: &CtlArgs, pattern: &str) -> Result<String, CommandError> {
    let pattern = Pattern::bounded(pattern).map_err(|error| CommandError::usage(error.to_string()))?;
    let names = BUILT_IN.into_iter().filter(|name| pattern.matches(name));
    if args.formatter == Formatter::Json {
        let plugin = |name| json!({ "name": name, "version": PLUGIN_VERSION, "enabled": "enabled", "running": true });
        return Ok(format!("{}\n", json!({ "status": "running", "plugins": names.map(plugin).collect::<Vec<_>>() })));
    }
    let line =
        |name: &str| if args.minimal { format!("{name}\n") } else { format!("[E*] {name:33} {PLUGIN_VERSION}\n") };
    Ok(names.map(line).collect())
}
