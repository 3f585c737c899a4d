//! Sets up the format and level of the process's log.
//!
//! The format is text, or JSON lines with `HOLDFAST_LOG_FORMAT=json`. `logLevel` or `RUST_LOG` sets the level.

use std::collections::VecDeque;
use std::io::IsTerminal;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use holdfast_engine::{Event, Severity, Subject, SubjectNames};
use serde::{Deserialize, Serialize};
use tracing::field::display;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, reload};

use super::log_filter;
use super::lossy_stderr_writer::LogWriter;

static FILTER: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// The key `logLevel`.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogLevel {
    Error,
    #[serde(alias = "warn")]
    Warning,
    #[default]
    Info,
    Debug,
}

/// Starts logging to standard error, at `level` unless `RUST_LOG` is set. A second call has no effect.
pub fn start(level: &str) {
    let (filter, handle) = reload::Layer::new(filter(std::env::var(EnvFilter::DEFAULT_ENV).ok().as_deref(), level));
    let output = tracing_subscriber::fmt::layer()
        .with_target(false)
        .with_ansi(std::io::stderr().is_terminal())
        .log_internal_errors(false)
        .with_writer(|| LogWriter);
    let filtered = tracing_subscriber::registry().with(filter);
    let _ = match std::env::var("HOLDFAST_LOG_FORMAT").as_deref() {
        Ok("json") => filtered.with(output.json()).try_init(),
        _ => filtered.with(output).try_init(),
    };
    let _ = FILTER.set(handle);
}

/// Changes what is logged. `directives` has the format of `RUST_LOG`, and takes precedence.
pub(crate) fn set_filter(directives: Option<&str>, level: LogLevel) {
    let level = match level {
        LogLevel::Error => "error",
        LogLevel::Warning => "warn",
        LogLevel::Info => "info",
        LogLevel::Debug => "debug",
    };
    if let Some(handle) = FILTER.get() {
        let _ = handle.reload(filter(directives, level));
    }
}

fn filter(directives: Option<&str>, level: &str) -> EnvFilter {
    directives.and_then(log_filter::parse).unwrap_or_else(|| EnvFilter::new(level))
}

/// Logs a panic in one line if it affects only one replica. The engine then logs how it reacts.
pub fn log_guarded_panics() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !holdfast_engine::is_guarded() {
            return usual(panic);
        }
        if let Some(error) = holdfast_engine::disk_error_of_panic() {
            return tracing::error!("one replica is out of service for now, since its {error}; check the disk");
        }
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        let what = panic.payload_as_str().unwrap_or("no panic message");
        tracing::error!("one replica's code panicked, and the replica is out of service for now: {what} ({place})");
    }));
}

/// A repeated line is suppressed for this long and counted, since a peer that is refused dials again every second.
const REPEAT_AFTER: Duration = Duration::from_secs(30);
/// Number of recent lines that are remembered to find repetitions.
const REMEMBERED: usize = 64;

/// Writes the member's events to the log.
#[derive(Debug, Default)]
pub(crate) struct EventLog {
    written: VecDeque<Written>,
}

#[derive(Debug)]
struct Written {
    subject: Subject,
    text: String,
    at: Instant,
    left_out: u32,
}

impl EventLog {
    /// Writes an event, unless the same one was written a short time ago. `names` returns the names of the event's
    /// subject.
    pub fn write(&mut self, event: &Event, names: impl FnOnce() -> SubjectNames, now: Instant) {
        let Some(text) = self.line(event.subject, &event.text, now) else { return };
        let SubjectNames { queue, member } = names();
        let (queue, vhost) = queue.map(|(queue, vhost)| (display(queue), display(vhost))).unzip();
        let (group, member) = (event.subject.group.map(|group| group.0), member.map(display));
        match event.severity {
            Severity::Info => tracing::info!(queue, vhost, group, member, "{text}"),
            Severity::Warning => tracing::warn!(queue, vhost, group, member, "{text}"),
            Severity::Error => tracing::error!(queue, vhost, group, member, "{text}"),
        }
    }

    fn line(&mut self, subject: Subject, text: &str, now: Instant) -> Option<String> {
        let is_same = |written: &&mut Written| written.subject == subject && written.text == text;
        let Some(earlier) = self.written.iter_mut().find(is_same) else {
            if self.written.len() == REMEMBERED {
                self.written.pop_front();
            }
            self.written.push_back(Written { subject, text: text.to_owned(), at: now, left_out: 0 });
            return Some(text.to_owned());
        };
        if now.duration_since(earlier.at) < REPEAT_AFTER {
            earlier.left_out += 1;
            return None;
        }
        earlier.at = now;
        Some(match std::mem::take(&mut earlier.left_out) {
            0 => text.to_owned(),
            count => format!("{text} ({count} more times since the last such line)"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_log_lines_are_counted_instead_of_written() {
        let mut log = EventLog::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(log.line(Subject::default(), "refused", at(0)).as_deref(), Some("refused"));
        assert_eq!(log.line(Subject::default(), "another", at(0)).as_deref(), Some("another"));
        for second in 1..30 {
            assert_eq!(log.line(Subject::default(), "refused", at(second)), None);
        }
        assert_eq!(
            log.line(Subject::default(), "refused", at(30)).as_deref(),
            Some("refused (29 more times since the last such line)")
        );
        assert_eq!(log.line(Subject::default(), "another", at(31)).as_deref(), Some("another"));
    }
}
