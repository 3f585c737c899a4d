//! Writes the audit log to standard output as JSON lines, on a dedicated thread.
//!
//! Callers never block: lines that cannot be written are dropped, counted, and reported in the next line.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{LazyLock, OnceLock};

use holdfast_engine::{AuditLevel, AuditOutcome, AuditRecord};
use prometheus_client::metrics::counter::Counter;
use serde::Serialize;

use crate::config::Config;
use crate::fatal_error::{ExitKind, Failure};
use crate::monitoring::lossy_stderr_writer::Backlog;

const MAX_WAITING_BYTES: usize = 8 << 20;
/// A longer text is cut.
const MAX_TEXT_BYTES: usize = 4 << 10;

pub(super) static DROPPED_LINES: LazyLock<Counter> = LazyLock::new(Counter::default);
static IS_ON: AtomicBool = AtomicBool::new(false);
static HAS_THREAD: AtomicBool = AtomicBool::new(false);
static LOG: OnceLock<AuditLog> = OnceLock::new();

struct AuditLog {
    member: String,
    backlog: Backlog,
    unreported: AtomicU64,
}

#[derive(Serialize)]
struct Line<'a> {
    log: &'static str,
    time: String,
    member: &'a str,
    #[serde(flatten)]
    record: AuditRecord,
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped: Option<u64>,
}

/// Turns the log on or off. Its thread starts when it is first needed.
pub(crate) fn configure(config: &Config) -> Result<(), Failure> {
    let is_on = config.audit_level() != AuditLevel::Off;
    if is_on && !HAS_THREAD.load(Ordering::Relaxed) {
        start(config).map_err(|error| {
            let problem = format!("cannot start the audit log's thread: {error}");
            Failure::new(ExitKind::Internal, problem, "allow this process more threads")
        })?;
        HAS_THREAD.store(true, Ordering::Relaxed);
    }
    IS_ON.store(is_on, Ordering::Relaxed);
    Ok(())
}

fn start(config: &Config) -> io::Result<()> {
    let log = LOG.get_or_init(|| AuditLog::new(&config.member.name));
    let write = move |line: &[u8]| {
        if io::stdout().write_all(line).is_err() {
            let lost: serde_json::Value = serde_json::from_slice(line).unwrap_or_default();
            log.count_dropped(lost["dropped"].as_u64().unwrap_or(0));
        }
    };
    std::thread::Builder::new().name("audit".into()).spawn(move || log.backlog.drain(write)).map(drop)
}

pub(super) fn is_on() -> bool {
    IS_ON.load(Ordering::Relaxed)
}

pub(crate) fn write(record: AuditRecord) {
    if let Some(log) = LOG.get() {
        log.write(record);
    }
}

pub(super) fn flush() {
    if let Some(log) = LOG.get() {
        log.backlog.flush();
    }
}

impl AuditLog {
    fn new(member: &str) -> Self {
        Self { member: member.to_owned(), backlog: Backlog::new(), unreported: AtomicU64::new(0) }
    }

    fn write(&self, record: AuditRecord) {
        // Anybody can cause refusals. They must not crowd out the changes.
        let max_bytes = MAX_WAITING_BYTES / if record.outcome == AuditOutcome::Denied { 2 } else { 1 };
        let dropped = self.unreported.swap(0, Ordering::Relaxed);
        if !self.backlog.offer(self.line(record, dropped).into_bytes(), max_bytes) {
            self.count_dropped(dropped);
        }
    }

    /// `earlier` is the number that the dropped line would have reported.
    fn count_dropped(&self, earlier: u64) {
        DROPPED_LINES.inc();
        self.unreported.fetch_add(earlier + 1, Ordering::Relaxed);
    }

    fn line(&self, mut record: AuditRecord, dropped: u64) -> String {
        if record.action == AuditRecord::LOGIN && record.user.starts_with("eyJ") {
            record.user = "(a token)".into();
        }
        for text in [&mut record.user, &mut record.vhost, &mut record.object, &mut record.detail] {
            if text.len() > MAX_TEXT_BYTES {
                text.replace_range(text.floor_char_boundary(MAX_TEXT_BYTES).., "…");
            }
        }
        let (time, dropped) = (format!("{:.3}", jiff::Timestamp::now()), (dropped > 0).then_some(dropped));
        let json = serde_json::to_string(&Line { log: "audit", time, member: &self.member, record, dropped })
            .unwrap_or_default();
        // JSON allows these line separators in a string, but some log collectors split at them.
        json.replace('\u{85}', r"\u0085").replace('\u{2028}', r"\u2028").replace('\u{2029}', r"\u2029") + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_leave_room_for_changes_and_dropped_lines_are_reported() {
        let log: &AuditLog = Box::leak(Box::new(AuditLog::new("m")));
        assert!(log.backlog.offer(vec![b' '; MAX_WAITING_BYTES / 2], usize::MAX));
        for outcome in [AuditOutcome::Denied, AuditOutcome::Denied, AuditOutcome::Success] {
            log.write(AuditRecord { outcome, ..AuditRecord::default() });
        }
        let (sender, lines) = std::sync::mpsc::channel();
        std::thread::spawn(move || log.backlog.drain(|line| sender.send(line.to_vec()).unwrap()));
        let line: serde_json::Value = serde_json::from_slice(&lines.iter().nth(1).unwrap()).unwrap();
        assert_eq!((line["outcome"].as_str(), line["dropped"].as_u64()), (Some("success"), Some(2)));
    }
}
