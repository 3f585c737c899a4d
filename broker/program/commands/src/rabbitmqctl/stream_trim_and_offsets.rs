//! Commands that trim a stream, and that move or delete the stored offset of a named consumer.

use http::Method;
use serde_json::{Value as Json, json};

use super::{Api, CommandError, CtlArgs, segment, trim_consumed};
use crate::archive::options::parse_time;

/// Carries out the command. Returns what to print.
pub async fn execute(args: &CtlArgs, api: &Api) -> Result<String, CommandError> {
    let path = |stream: &str| format!("holdfast/streams/{}/{}", segment(&args.vhost), segment(stream));
    let of_name = |stream: &str, name: &str| format!("{}/consumers/{}", path(stream), segment(name));
    let message = match (args.command.as_str(), &args.words()[..]) {
        ("trim_stream", [stream, place]) => {
            let done = api.call(Method::POST, &format!("{}/trim", path(stream)), Some(body("before", place)?)).await?;
            format!("Messages removed: {}. Stream {stream} begins at offset {}", done["trimmed"], done["first_offset"])
        }
        ("trim_consumed", [name]) => return trim_consumed::execute(args, api, name).await,
        ("set_stream_offset", [stream, name, place]) => {
            let done = api.call(Method::PUT, &of_name(stream, name), Some(body("to", place)?)).await?;
            format!("{name} continues at offset {} of stream {stream}", done["offset"])
        }
        ("delete_stream_offset", [stream, name]) => {
            api.remove(&of_name(stream, name)).await?;
            format!("Stream {stream} has no stored offset of {name} any more")
        }
        _ => return Err(CommandError::other_arguments(args)),
    };
    Ok(args.progress(&message))
}

fn body(key: &str, place: &str) -> Result<Json, CommandError> {
    if ["first", "last", "next"].contains(&place) || place.parse::<u64>().is_ok() {
        return Ok(json!({ key: place }));
    }
    let wrong = |why| CommandError::usage(format!("'{place}' is neither an offset nor first, last or next, and {why}"));
    Ok(json!({ format!("{key}_ms"): parse_time(place).map_err(wrong)? }))
}
