//! The `rabbitmqctl` commands that export and import definitions (users, queues, exchanges and so on).
//!
//! The file name `-` means standard output or standard input.

use std::io::Read;

use holdfast_admin::RawResponse;
use holdfast_server::config::utf8_utf16_decoding;
use http::Request;
use serde_json::Value as Json;

use super::mutating_commands::read;
use super::{Api, CommandError, CtlArgs};
use crate::printing::note;

/// Carries out the command. Returns what to print.
pub async fn execute(args: &CtlArgs, api: &Api) -> Result<String, CommandError> {
    let file = args.words().first().copied().unwrap_or("-");
    if args.command == "import_definitions" {
        import(api, file).await?;
    } else {
        let text = format!("{:#}\n", api.get("definitions").await?);
        if file == "-" {
            return Ok(text);
        }
        std::fs::write(file, text).map_err(|error| cannot(file, &error))?;
    }
    Ok(args.progress(&format!("{}: done", args.command)))
}

async fn import(api: &Api, file: &str) -> Result<(), CommandError> {
    let (name, bytes) = match file {
        "-" => {
            let mut bytes = Vec::new();
            ("the standard input", std::io::stdin().read_to_end(&mut bytes).map(|_| bytes))
        }
        _ => (file, std::fs::read(file)),
    };
    let text = utf8_utf16_decoding::decode(&bytes.map_err(|error| cannot(name, &error))?)
        .map_err(|error| cannot(name, &error))?;
    if text.trim().is_empty() {
        return Err(CommandError::usage(format!(
            "{name} is empty: name a file, or write definitions to the standard input"
        )));
    }
    let body = read(&text)?.to_string().into();
    let RawResponse { status, body: answer } =
        api.member.request_raw(Request::post("/api/definitions"), body, api.timeout).await?;
    let parsed = serde_json::from_slice::<Json>(&answer);
    for warning in parsed.iter().filter_map(|it| it["warnings"].as_array()).flatten() {
        note!("Warning: {}", warning["reason"].as_str().unwrap_or_default());
    }
    match parsed {
        _ if (200..300).contains(&status) => Ok(()),
        Ok(answer) => Err(CommandError::failed(refusal(&answer))),
        Err(_) => Err(CommandError::failed(String::from_utf8_lossy(&answer))),
    }
}

/// Says why an import has failed, with a line for each refused object.
pub(crate) fn refusal(answer: &Json) -> String {
    let Some(refused) = answer["refused"].as_array() else {
        return answer["reason"].as_str().unwrap_or("the member returned an unexpected response").to_owned();
    };
    let line = |object: &Json| {
        let keys = ["vhost", "component", "name", "user", "source", "destination", "routing_key"];
        let named = keys.iter().filter(|key| !object[**key].is_null()).map(|key| format!(" {key}={}", object[*key]));
        let [place, reason] = ["place", "reason"].map(|key| object[key].as_str().unwrap_or_default());
        format!("\n  {place}{}: {}", named.collect::<String>(), reason.replace(char::is_control, " "))
    };
    format!("these objects were not imported, and all others were:{}", refused.iter().map(line).collect::<String>())
}

fn cannot(file: &str, error: &dyn std::fmt::Display) -> CommandError {
    CommandError::failed(format!("{file}: {error}"))
}
