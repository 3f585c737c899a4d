//! The command `trim_consumed`, which frees disk space by deleting what all readers of a topic or stream have consumed.

mod readers;
mod streams;

use http::Method;
use serde_json::json;

use super::options::Formatter;
use super::{Api, CommandError, CtlArgs, segment};
use readers::Readers;
use streams::{Stream, Vhost};

struct Trim {
    stream: String,
    before: u64,
    /// Gaps and transaction markers count too.
    offsets: u64,
}

struct Plan {
    readers: Readers,
    trims: Vec<Trim>,
}

async fn plan(vhost: Vhost<'_>, name: &str) -> Result<Plan, CommandError> {
    let streams = vhost.streams_of(name).await?;
    let readers = Readers::of(&streams.iter().map(|it| it.name.as_str()).collect(), vhost).await?;
    if readers.names().is_empty() {
        return Err(CommandError::failed(format!(
            "no group or named consumer has an offset in {name}: lower its retention, or grow the volumes"
        )));
    }
    // The readers of a busy stream have passed the end that it had before they were asked.
    let trim = |Stream { name, first_offset, next_offset }| {
        let before = readers.consumed_before(&name, next_offset);
        (before > first_offset).then(|| Trim { stream: name, before, offsets: before - first_offset })
    };
    let trims = vhost.streams_of(name).await?.into_iter().filter_map(trim).collect();
    Ok(Plan { readers, trims })
}

/// Returns the number of deleted messages. A partition that fails does not stop the others, whose space is needed.
async fn carry_out(trims: &[Trim], vhost: Vhost<'_>) -> Result<u64, CommandError> {
    let (mut removed, mut failures) = (0, Vec::new());
    for Trim { stream, before, .. } in trims {
        let path = vhost.path("holdfast/streams", &format!("/{}/trim", segment(stream)));
        match vhost.api.call(Method::POST, &path, Some(json!({ "before": before }))).await {
            Ok(done) => removed += done["trimmed"].as_u64().unwrap_or(0),
            Err(error) => failures.push(format!("{stream}: {}", error.message)),
        }
    }
    match failures.first() {
        None => Ok(removed),
        Some(first) => Err(CommandError::failed(format!(
            "messages removed: {removed}, but {} of {} streams failed; repeat the command later ({first})",
            failures.len(),
            trims.len()
        ))),
    }
}

/// Carries out the command. Returns what to print.
pub async fn execute(args: &CtlArgs, api: &Api, name: &str) -> Result<String, CommandError> {
    let vhost = Vhost { api, name: &args.vhost };
    let Plan { readers, trims } = plan(vhost, name)
        .await
        .map_err(|error| CommandError { message: format!("nothing was deleted: {}", error.message), ..error })?;
    let messages = if args.execute { carry_out(&trims, vhost).await? } else { trims.iter().map(|it| it.offsets).sum() };
    if args.formatter == Formatter::Json {
        return Ok(format!(
            "{}\n",
            json!({ "executed": args.execute, "messages": messages, "readers": readers.names() })
        ));
    }
    let readers = Vec::from_iter(readers.names().iter().map(|name| format!("{name:?}"))).join(", ");
    Ok(match (messages, args.execute) {
        (0, _) => format!("A reader still needs all of {name}: see list_stream_offsets. Its readers are {readers}\n"),
        (_, true) => format!("Messages removed from {name}: {messages}. Its readers are {readers}\n"),
        (_, false) => format!(
            "Messages that all readers of {name} have consumed: at most {messages}. Its readers are {readers}. \
             Applications that store no offset are not among them. To delete these messages, add --execute\n"
        ),
    })
}
