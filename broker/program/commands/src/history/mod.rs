//! `holdfast-broker history` and `restore replay`: what has happened to messages according to the archive, and how they
//! come back.
//!
//! | file | holds |
//! |---|---|
//! | `query_options` | which messages are asked for |
//! | `open_archives` | the archives, as of one page each |
//! | `scratch_file`, `progress_line` | where messages are kept meanwhile; how much time is left |
//! | `listing` | a history as text or JSON |
//! | `output` | the terminal, or the one client of a history on Kubernetes |
//! | `replay`, `replay_sender` | creates the new queue; fills it |

mod listing;
mod open_archives;
mod output;
mod progress_line;
mod query_options;
pub(crate) mod replay;
mod replay_sender;
mod scratch_file;

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use holdfast_machines::queue::Fate;
use holdfast_recovery::history::{FateCounts, HistoryError, Query};
use holdfast_server::clock_and_randomness::wall_ms;
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde_json::{Value, json};

use crate::backup::restore::Format;
use crate::cluster_client::MemberConfig;
use listing::{Detail, Listing};
use open_archives::{ArchiveArgs, OpenArchives};
use output::Output;
use query_options::QueryArgs;

use crate::printing::note;

#[derive(Debug, Args)]
pub struct HistoryArgs {
    #[command(flatten)]
    archives: ArchiveArgs,
    #[command(flatten)]
    query: QueryArgs,
    /// Also show the bodies.
    #[arg(long, conflicts_with = "summary")]
    bodies: bool,
    /// Only count the messages by their fate.
    #[arg(long)]
    summary: bool,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    output: Format,
    /// Print nothing of any message, but send the output to one client on this port of 127.0.0.1.
    #[arg(long, value_name = "PORT", requires = "token_sha256", hide = true)]
    serve_port: Option<u16>,
    /// The SHA-256 of the line with which that client must begin.
    #[arg(long, value_name = "HEX", requires = "serve_port", hide = true)]
    token_sha256: Option<String>,
    /// Also write the number of messages to this file, as JSON.
    #[arg(long, value_name = "FILE")]
    result: Option<PathBuf>,
}

/// A failure, for the callbacks of [`holdfast_recovery::history`].
struct Stopped(Failure);

impl From<HistoryError> for Stopped {
    fn from(error: HistoryError) -> Self {
        Self(match error {
            HistoryError::Source(error) => crate::archive::options::failure(error),
            HistoryError::Filter(error) => Failure::new(ExitKind::Config, error.to_string(), "correct the option"),
            HistoryError::Scratch(_) => {
                Failure::new(ExitKind::Io, error.to_string(), "give another --work-dir, or ask for fewer messages")
            }
        })
    }
}

/// # Errors
/// The archive cannot be read, or never had the queue (exit code 65), or an option is wrong (78).
pub fn history(args: &HistoryArgs, config: MemberConfig<'_>) -> Result<(), Failure> {
    let began = Instant::now();
    let mut output = match args.serve_port.zip(args.token_sha256.as_deref()) {
        Some((port, token_sha256)) => Output::of_client(port, token_sha256)?,
        None => Output::Terminal(std::io::BufWriter::new(std::io::stdout())),
    };
    let outcome = list(args, config, &mut output);
    let Some(messages) = output.finish(outcome)? else { return Ok(()) };
    write_result(args.result.as_deref(), &json!({ "messages": messages, "seconds": began.elapsed().as_secs_f64() }));
    Ok(())
}

fn list(args: &HistoryArgs, config: MemberConfig<'_>, output: &mut Output) -> Result<u64, Failure> {
    let asked = args.query.resolve(wall_ms())?;
    let mut archives = OpenArchives::open(&args.archives, config)?;
    let until_ms = archives.wait_for(asked.until_ms)?;
    let fates = args.query.fates().unwrap_or_else(|| Fate::ALL.into());
    let query = Query { needs_bodies: args.bodies, ..args.query.query(asked.since_ms, until_ms, fates) };
    let mut history = archives.read(query, &mut |line| output.note(line))?;
    let detail = match (args.summary, args.bodies) {
        (true, _) => Detail::Summary,
        (false, true) => Detail::Bodies,
        (false, false) => Detail::Messages,
    };
    let mut listing = Listing::begin(args.output, detail, output)?;
    history.visit(|past| listing.add(past).map_err(Stopped)).map_err(|Stopped(failure)| failure)?;
    listing.end(&history.holes, archives.reach())
}

fn counts_json(counts: &FateCounts) -> Value {
    counts.iter().map(|(fate, count)| (fate.name(), *count)).collect()
}

fn counts_text(counts: &FateCounts) -> String {
    Vec::from_iter(counts.iter().map(|(fate, count)| format!("{count} {}", fate.name()))).join(", ")
}

/// The work is done, even if its result cannot be written.
fn write_result(path: Option<&Path>, result: &Value) {
    if let Some(path) = path
        && let Err(error) = std::fs::write(path, result.to_string())
    {
        note!("the result cannot be written to {}: {error}", path.display());
    }
}
