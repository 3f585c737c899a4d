//! Suppresses the output of panics that a simulation run expects.
//!
//! A replica host catches the panics of its replicas. Planted bugs cause such panics, and raft-rs panics when a damaged
//! disk cannot give it an entry. They are not printed, but a run that fails names their places. Every other panic is
//! printed as usual.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::Once;

thread_local! {
    /// Whether the run on this thread expects replicas to panic.
    static EXPECTED: Cell<bool> = const { Cell::new(false) };
    /// Where they have panicked.
    static PLACES: RefCell<BTreeSet<String>> = const { RefCell::new(BTreeSet::new()) };
}

/// Called before each run, on its thread.
pub(crate) fn begin_run(are_expected: bool) {
    static HOOKED: Once = Once::new();
    HOOKED.call_once(|| {
        let usual = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            let place = panic.location().map(ToString::to_string).unwrap_or_default();
            if !keeps_quiet(holdfast_replica::is_guarded(), place) {
                usual(panic);
            }
        }));
    });
    EXPECTED.set(are_expected);
    PLACES.take();
}

/// From now on, the run on this thread expects replicas to panic.
pub(crate) fn expect() {
    EXPECTED.set(true);
}

/// Tells whether a panic is expected, and notes its place if it is. `is_caught` says that it ends only one replica.
fn keeps_quiet(is_caught: bool, place: String) -> bool {
    let is_expected = is_caught && EXPECTED.get();
    if is_expected {
        PLACES.with_borrow_mut(|places| places.insert(place));
    }
    is_expected
}

/// Adds the places of the panics that were not printed to the reason why a run failed.
pub(crate) fn with_locations(what: String) -> String {
    let places = Vec::from_iter(PLACES.take());
    if places.is_empty() { what } else { format!("{what} (replicas panicked at {})", places.join(", ")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_expected_panics_of_replicas_are_kept_quiet_and_a_failure_names_them() {
        begin_run(false);
        assert!(!keeps_quiet(true, "sound.rs:1".into()), "nothing is planted or damaged");
        expect();
        assert!(!keeps_quiet(false, "member.rs:2".into()), "it would end the process");
        assert!(keeps_quiet(true, "raft_log.rs:3".into()));
        assert_eq!(with_locations("lost".into()), "lost (replicas panicked at raft_log.rs:3)");
        assert!(keeps_quiet(true, "raft_log.rs:3".into()));
        begin_run(false);
        assert_eq!(with_locations("lost".into()), "lost", "the next run has its own");
        assert!(!keeps_quiet(true, "sound.rs:1".into()));
    }
}
