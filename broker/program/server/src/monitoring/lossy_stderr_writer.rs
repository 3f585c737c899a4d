//! Writes the log to standard error. Lines that cannot be written are dropped and counted, so that a full disk, a
//! closed pipe or a reader that hangs never stops a member.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;

/// A thread waits this long for its line, so that a crash loses none. After one timeout nobody waits, until the output
/// has caught up.
const LINE_WITHIN: Duration = Duration::from_millis(50);
const FLUSH_WITHIN: Duration = Duration::from_secs(2);
const MAX_WAITING_BYTES: usize = 1 << 20;

pub(super) static DROPPED_LINES: LazyLock<Counter> = LazyLock::new(Counter::default);
static STDERR: Backlog = Backlog::new();
static HAS_THREAD: LazyLock<bool> =
    LazyLock::new(|| std::thread::Builder::new().name("log".into()).spawn(|| STDERR.copy_to(io::stderr())).is_ok());

/// Writes a line, which includes its line end.
pub fn write(line: &[u8]) {
    if *HAS_THREAD { STDERR.push(line) } else { write_or_count(&mut io::stderr(), line) }
}

/// Gives waiting lines a last chance before the process ends.
pub fn flush() {
    super::audit::flush();
    STDERR.flush();
}

fn write_or_count(output: &mut impl Write, line: &[u8]) {
    if output.write_all(line).is_err() {
        DROPPED_LINES.inc();
    }
}

/// The writer for `tracing`, which passes each line in one call.
pub(super) struct LogWriter;

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        write(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) struct Backlog {
    waiting: Mutex<Waiting>,
    changed: Condvar,
}

struct Waiting {
    lines: VecDeque<Vec<u8>>,
    /// Includes the line that is being written.
    bytes: usize,
    is_behind: bool,
}

impl Backlog {
    pub(super) const fn new() -> Self {
        let waiting = Waiting { lines: VecDeque::new(), bytes: 0, is_behind: false };
        Self { waiting: Mutex::new(waiting), changed: Condvar::new() }
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, line: &[u8]) {
        let mut waiting = self.lock();
        if waiting.bytes >= MAX_WAITING_BYTES {
            DROPPED_LINES.inc();
            return;
        }
        waiting.bytes += line.len();
        waiting.lines.push_back(line.to_vec());
        self.changed.notify_all();
        if !waiting.is_behind {
            self.wait_until_written(waiting, LINE_WITHIN);
        }
    }

    /// Never waits. Returns false, and drops the line, if `max_bytes` are waiting already.
    pub(super) fn offer(&self, line: Vec<u8>, max_bytes: usize) -> bool {
        let mut waiting = self.lock();
        let has_capacity = waiting.bytes < max_bytes;
        if has_capacity {
            waiting.bytes += line.len();
            waiting.lines.push_back(line);
            self.changed.notify_all();
        }
        has_capacity
    }

    pub(super) fn flush(&self) {
        self.wait_until_written(self.lock(), FLUSH_WITHIN);
    }

    fn wait_until_written(&self, waiting: MutexGuard<'_, Waiting>, timeout: Duration) {
        if let Ok((mut waiting, _)) = self.changed.wait_timeout_while(waiting, timeout, |it| it.bytes > 0) {
            waiting.is_behind = waiting.bytes > 0;
        }
    }

    fn next_line(&self) -> Option<Vec<u8>> {
        self.changed.wait_while(self.lock(), |it| it.lines.is_empty()).ok()?.lines.pop_front()
    }

    fn copy_to(&self, mut output: impl Write) {
        self.drain(|line| write_or_count(&mut output, line));
    }

    pub(super) fn drain(&self, mut write: impl FnMut(&[u8])) {
        while let Some(line) = self.next_line() {
            write(&line);
            let mut waiting = self.lock();
            waiting.bytes -= line.len();
            waiting.is_behind &= waiting.bytes > 0;
            self.changed.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_nobody_reads_are_dropped_beyond_the_limit() {
        let backlog = Backlog::new();
        for _ in 0..1030 {
            backlog.push(&[b'x'; 1024]);
        }
        assert_eq!((backlog.lock().bytes, DROPPED_LINES.get()), (MAX_WAITING_BYTES, 6));
    }
}
