//! Implements `rabbitmq-streams add_super_stream` and `delete_super_stream`, which create and delete partitioned
//! streams.

use holdfast_machines::meta::exchange_by_key;
use serde_json::{Value as Json, json};

use super::mutating_commands::{size_bytes, without_nulls};
use super::{Api, CommandError, CtlArgs, segment};

/// Carries out the command. Returns what to print.
pub async fn execute(args: &CtlArgs, api: &Api) -> Result<String, CommandError> {
    let [name] = args.words()[..] else { return Err(CommandError::other_arguments(args)) };
    let path = format!("stream/super-streams/{}/{}", segment(&args.vhost), segment(name));
    if args.command == "delete_super_stream" {
        api.remove(&path).await?;
        return Ok(args.progress(&format!("Super stream {name} has been deleted")));
    }
    let (arguments, created) = (arguments(args)?, format!("Super stream {name} has been created"));
    let (body, message) = match &args.binding_keys {
        Some(keys) => (json!({ "binding-keys": keys, "arguments": arguments }), created),
        None => (
            json!({ "partitions": args.partitions, "arguments": arguments }),
            format!("{created}. To publish by key, use the exchange {}", exchange_by_key(name)),
        ),
    };
    api.put(&path, body).await?;
    Ok(args.progress(&message))
}

/// The arguments of each partition.
fn arguments(args: &CtlArgs) -> Result<Json, CommandError> {
    let size = |option: &str, text: &Option<String>| {
        let wrong = || CommandError::usage(format!("--{option} must be a size, such as 20gb or 500mb"));
        text.as_deref().map(|text| size_bytes(text).ok_or_else(wrong)).transpose()
    };
    let wrong_age = || CommandError::usage("--max-age must be a duration of ISO 8601, such as PT10M30S or P5DT8H");
    let age = args.max_age.as_deref().map(|text| duration_s(text).ok_or_else(wrong_age)).transpose()?;
    Ok(without_nulls(json!({
        "x-max-age": age.map(|seconds| format!("{seconds}s")),
        "x-max-length-bytes": size("max-length-bytes", &args.max_length_bytes)?,
        "x-stream-max-segment-size-bytes": size("stream-max-segment-size-bytes", &args.stream_max_segment_size_bytes)?,
        "x-initial-cluster-size": args.initial_cluster_size,
        "x-queue-leader-locator": args.leader_locator,
    })))
}

/// Reads a duration of ISO 8601 that is not 0. As in `x-max-age`, a year has 365 days and a month 30.
fn duration_s(text: &str) -> Option<u64> {
    const DAY: u64 = 24 * 60 * 60;
    let text = text.strip_prefix('P')?;
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let parts =
        [(date, [('Y', 365 * DAY), ('M', 30 * DAY), ('D', DAY)]), (time, [('H', 60 * 60), ('M', 60), ('S', 1)])];
    let mut sum: u64 = 0;
    for (mut rest, units) in parts {
        for (unit, seconds) in units {
            if let Some((number, after)) = rest.split_once(unit) {
                sum = sum.checked_add(number.parse::<u64>().ok()?.checked_mul(seconds)?)?;
                rest = after;
            }
        }
        if !rest.is_empty() {
            return None;
        }
    }
    (sum > 0).then_some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_in_iso_8601() {
        for (text, seconds) in [("PT10M30S", 630), ("P5DT8H", 460_800), ("P1M", 2_592_000), ("P1YT1M", 31_536_060)] {
            assert_eq!(duration_s(text), Some(seconds), "{text}");
        }
        for bad in ["", "P", "PT0S", "7D", "P1H", "PT1S1M", "P1.5D", "P-1D", "P99999999999999999Y"] {
            assert_eq!(duration_s(bad), None, "{bad}");
        }
    }
}
