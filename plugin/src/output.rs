//! Terminal output, confirmation prompts and exit codes. A command's result goes to standard output, and all else to
//! standard error.

use std::io::{ErrorKind, IsTerminal, Write, stderr, stdin, stdout};

use anyhow::{Context as _, Result, bail};
use clap::ValueEnum;
use comfy_table::{Table, presets};
use serde::Serialize;

/// How a command has ended. Wrong arguments give 2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// It is done, and all is well.
    Done = 0,
    /// The command could not do its job, or was not allowed to. Every `Err` ends so.
    Error = 1,
    /// The command has worked, and what it found is bad: a cluster that is not well, a backup that has failed.
    Bad = 3,
    /// The change is written, but has not come to an end. It goes on without the command.
    Unfinished = 4,
    Interrupted = 130,
}

#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Output {
    #[default]
    Text,
    Json,
    Yaml,
}

impl Output {
    /// Prints a command's result: `value`, or `text` for a person.
    pub fn print(self, value: &impl Serialize, text: &str) -> Result<()> {
        print(&match self {
            Self::Text => text.lines().map(printable).collect::<Vec<_>>().join("\n"),
            Self::Json => serde_json::to_string_pretty(value)?,
            Self::Yaml => serde_saphyr::to_string(value)?,
        })
    }
}

/// Writes to standard output. A reader that has left, such as `head`, is no error.
pub fn print(text: &str) -> Result<()> {
    match writeln!(stdout(), "{}", text.trim_end()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error).context("cannot write to standard output"),
        _ => Ok(()),
    }
}

/// Tells the user something on standard error.
pub fn note(text: &str) {
    for line in text.lines() {
        let _ = writeln!(stderr(), "{}", printable(line));
    }
}

pub fn warn(text: &str) {
    note(&format!("Warning: {text}"));
}

/// Escapes control characters. Clients choose the names of queues, and must not steer a terminal with them.
pub fn printable(text: &str) -> String {
    let escaped = |c: char| if c.is_control() { c.escape_default().to_string() } else { c.to_string() };
    text.chars().map(escaped).collect()
}

/// Columns as kubectl prints them. An empty `header` is left out.
pub fn table(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    if !header.is_empty() {
        table.set_header(header.to_vec());
    }
    for row in rows {
        table.add_row(row.iter().map(|cell| printable(cell)).collect::<Vec<_>>());
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 3));
    }
    table.trim_fmt()
}

/// Asks, and fails unless the answer is yes. Without a terminal it fails at once, and names `flag`, which stands for
/// the answer.
pub async fn confirm(question: &str, flag: &str) -> Result<()> {
    if !stdin().is_terminal() {
        bail!("there is no terminal to ask on; to skip the confirmation, add {flag}");
    }
    let _ = write!(stderr(), "{} Type yes to continue: ", printable(question));
    let (answer, answered) = tokio::sync::oneshot::channel();
    // The runtime would wait at the program's end for a task that reads, but not for a thread.
    std::thread::spawn(move || answer.send(stdin().lines().next()));
    match answered.await {
        Ok(Some(Ok(line))) if line.trim().eq_ignore_ascii_case("yes") => Ok(()),
        _ => bail!("stopped, because the answer was not yes"),
    }
}
