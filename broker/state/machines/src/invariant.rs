//! Assertion macros that panic in debug builds, but only report the failure in production:
//! [`invariant!`](crate::invariant!) and [`impossible!`](crate::impossible!).
//!
//! A panic in a replicated machine would hit every replica, and again at each replay. So a violation panics only in a
//! test build. A release build logs and counts it, and continues with the code after the macro.
//!
//! Assert only what a bug alone can break. Bad input, a damaged disk and a late message are errors to handle.

use std::cell::Cell;
use std::fmt;
use std::panic::Location;
use std::sync::atomic::{AtomicU64, Ordering};

use holdfast_amqp_codec::IS_TEST_BUILD;

use crate::ids::{QueueId, RaftGroupId};

/// Asserts a condition. The text states the invariant. Every build evaluates the condition, so it must be cheap.
#[macro_export]
macro_rules! invariant {
    ($condition:expr, $text:literal $(,)?) => {
        match $condition {
            true => (),
            false => $crate::invariant::violated($text),
        }
    };
}

/// Marks a state that cannot happen. The text states the invariant that excludes it. A release build continues, so a
/// safe fallback must follow.
#[macro_export]
macro_rules! impossible {
    ($text:literal $(,)?) => {
        $crate::invariant::violated($text)
    };
}

/// So many violations are all logged. After that, one is logged whenever their count has doubled.
const ALWAYS_LOGGED: u64 = 16;

static COUNT: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static FIRST: Cell<Option<Violation>> = const { Cell::new(None) };
}

/// An invariant that did not hold.
#[derive(Clone, Copy, Debug)]
pub struct Violation {
    text: &'static str,
    at: &'static Location<'static>,
}

impl fmt::Display for Violation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "invariant violated at {}:{}: {}", self.at.file(), self.at.line(), self.text)
    }
}

/// What a full check of a state has found; see [`crate::Machine::check_invariants`]. `found` is for developers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Inconsistency {
    #[error("queue {id}: {found}")]
    Queue { id: QueueId, found: String },
    #[error("stream {id}: {found}")]
    Stream { id: QueueId, found: String },
    #[error("vhost '{name}': {found}")]
    Vhost { name: String, found: String },
    #[error("group {id}: {found}")]
    Group { id: RaftGroupId, found: String },
    /// In the counters and indexes that span several objects.
    #[error("{0}")]
    Bookkeeping(String),
}

/// The number of violations in this process.
pub fn violations() -> u64 {
    COUNT.load(Ordering::Relaxed)
}

/// The first violation on this thread since the last call. A simulator cannot rely on the panic: a release build has
/// none, and the host of a replica catches it.
pub fn take_violation() -> Option<Violation> {
    FIRST.take()
}

#[doc(hidden)]
#[cold]
#[inline(never)]
#[track_caller]
pub fn violated(text: &'static str) {
    let violation = Violation { text, at: Location::caller() };
    record(violation);
    if IS_TEST_BUILD {
        panic!("{violation}");
    }
}

/// All that a release build does.
fn record(violation: Violation) {
    FIRST.set(FIRST.get().or(Some(violation)));
    let count = COUNT.fetch_add(1, Ordering::Relaxed) + 1;
    if count <= ALWAYS_LOGGED || count.is_power_of_two() {
        tracing::error!(count, "{violation}. This is a bug in Holdfast; please report it");
    }
}

#[cfg(test)]
mod tests {
    use std::io::{pipe, read_to_string};
    use std::panic::catch_unwind;
    use std::sync::Arc;

    use super::*;

    /// One test, because the count belongs to the process.
    #[test]
    fn each_violation_is_counted_and_few_are_logged() {
        let check = |messages: u32| invariant!(messages > 0, "there is a message");
        check(1);
        assert!(take_violation().is_none());
        assert_eq!(catch_unwind(|| check(0)).is_err(), IS_TEST_BUILD);
        assert_eq!(catch_unwind(|| impossible!("a later one")).is_err(), IS_TEST_BUILD);
        let first = take_violation().expect("two were recorded");
        assert_eq!((first.text, violations()), ("there is a message", 2));

        let (output, input) = pipe().expect("a pipe");
        #[allow(clippy::disallowed_methods, reason = "a pipe that nobody reads could fill up")]
        let reading = std::thread::spawn(|| read_to_string(output).expect("text"));
        let log = tracing_subscriber::fmt().with_writer(Arc::new(input)).finish();
        tracing::subscriber::with_default(log, || (2..1000).for_each(|_| record(first)));
        let logged = reading.join().expect("the log");
        assert_eq!(violations(), 1000);
        assert_eq!(logged.lines().count(), 14 + 5, "the 3rd to the 16th, and five powers of two");
        assert!(logged.lines().all(|line| line.contains("ERROR") && line.contains("there is a message")), "{logged}");
    }
}
