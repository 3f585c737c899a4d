//! `rabbitmqctl` commands that print the local member's memory usage and configuration, in the form that scripts
//! written for RabbitMQ expect.

use holdfast_server::config::Config;
use serde_json::{Value as Json, json};

use super::options::Formatter;
use super::{Api, CommandError, CtlArgs, segment};

/// Carries out the command. Returns what to print.
pub async fn show(args: &CtlArgs, api: &Api, config: &Config) -> Result<String, CommandError> {
    if args.command == "memory_breakdown" {
        return memory(args, api, &config.member.name).await;
    }
    let mut settings = serde_json::to_value(config).map_err(|error| CommandError::failed(error.to_string()))?;
    hide_passwords(&mut settings);
    Ok(format!("{settings:#}\n"))
}

async fn memory(args: &CtlArgs, api: &Api, member: &str) -> Result<String, CommandError> {
    let unit = if args.has("unit") { args.unit.to_lowercase() } else { "gb".to_owned() };
    let (bytes_per_unit, decimals) = match unit.as_str() {
        "bytes" => (1.0, 0),
        "mb" | "megabytes" => (1e6, 4),
        "gb" | "gigabytes" => (1e9, 4),
        _ => return Err(CommandError::usage(format!("--unit is bytes, mb or gb, not {unit}"))),
    };
    let parts = api.get(&format!("nodes/{}/memory", segment(member))).await?["memory"].take();
    if args.formatter == Formatter::Json {
        return Ok(format!("{parts}\n"));
    }
    // RabbitMQ's other parts are those of Erlang.
    let used = parts["other_system"].as_f64().unwrap_or_default() / bytes_per_unit;
    Ok(format!("other_system: {used:.decimals$} {unit} (100.0%)\n"))
}

/// The output ends up in logs and tickets. Other secrets are in files, of which the configuration has only the paths.
fn hide_passwords(settings: &mut Json) {
    for (key, value) in settings.as_object_mut().into_iter().flatten() {
        match key.to_lowercase().ends_with("password") && value.is_string() {
            true => *value = json!("(hidden)"),
            false => hide_passwords(value),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_shows_no_password() {
        let mut settings =
            json!({ "listeners": { "mqtt": { "anonymousUser": "ann", "anonymousPassword": "secret" } } });
        hide_passwords(&mut settings);
        assert_eq!(settings["listeners"]["mqtt"], json!({ "anonymousUser": "ann", "anonymousPassword": "(hidden)" }));
    }
}
