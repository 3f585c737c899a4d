//! Forwards the log output of each member process to the log of `holdfast-broker dev`, which runs a local development
//! cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use holdfast_server::monitoring::lossy_stderr_writer;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};

#[derive(Clone, Default)]
pub(super) struct MemberLogs {
    hides_warnings: Arc<AtomicBool>,
}

impl MemberLogs {
    /// When all members stop, the last one warns that it misses the others. Errors are still shown, and so is whatever
    /// `RUST_LOG` asks for.
    pub(super) fn expect_shutdown(&self) {
        self.hides_warnings.store(std::env::var_os("RUST_LOG").is_none(), Ordering::Relaxed);
    }

    pub(super) async fn forward(self, log: impl AsyncRead + Unpin, name: String) {
        let mut lines = BufReader::new(log).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            if !(self.hides_warnings.load(Ordering::Relaxed) && is_warning(&line)) {
                lossy_stderr_writer::write(format!("[{name}] {line}\n").as_bytes());
            }
        }
    }
}

fn is_warning(line: &str) -> bool {
    match serde_json::from_str::<serde_json::Value>(line) {
        Ok(fields) => fields["level"] == "WARN",
        Err(_) => line.split_whitespace().nth(1) == Some("WARN"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_no_warnings_in_either_format() {
        for (line, expected) in [
            ("2026-01-01T00:00:00Z  WARN the member is silent", true),
            ("2026-01-01T00:00:00Z ERROR queue WARN is damaged", false),
            (r#"{"level":"WARN"}"#, true),
            (r#"{"level":"ERROR","queue":"a WARN b"}"#, false),
            ("holdfast-broker: cannot sync", false),
        ] {
            assert_eq!(is_warning(line), expected, "{line}");
        }
    }
}
