//! Shared support code for the Rust tests and benchmarks.

use std::io::Write;

pub mod broker_launcher;

/// Reports that the calling test cannot run without `need`. The test then returns, and `tests/levels` counts it as
/// skipped.
///
/// # Panics
/// If `HOLDFAST_NO_SKIPS` is set, as in CI.
pub fn skip(need: &str) {
    let reason = format!("{} needs {need}", std::thread::current().name().unwrap_or("a test"));
    assert!(std::env::var_os("HOLDFAST_NO_SKIPS").is_none_or(|value| value.is_empty()), "{reason}");
    // The harness would hide what `eprintln!` prints in a test that passes.
    std::io::stderr().write_all(format!("SKIPPED: {reason}\n").as_bytes()).expect("standard error is open");
}
