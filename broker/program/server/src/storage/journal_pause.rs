//! Pauses the write-ahead log (journal), so that a forced recovery after a loss of quorum can read or replace its
//! files.
//!
//! Nothing becomes durable during the pause. The member acknowledges nothing, votes for nobody and confirms nothing,
//! since all of that waits for the disk. Every pause ends by itself.
//!
//! There are two reasons for a pause, and the journal continues once both have ended. A *freeze* keeps the disks of the
//! surviving members unchanged between a recovery's plan and its apply. *Work* reads or replaces the files. Only one
//! caller can work on them at a time.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long to wait until the journal has finished its present write and has paused.
const ENTER_WITHIN: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
struct State {
    frozen_until: Option<Instant>,
    /// The time limit of the work on the files.
    working_until: Option<Instant>,
    /// The journal's thread is paused.
    is_paused: bool,
    /// Number of pauses so far.
    pauses: u64,
    /// The files belong to another journal now: this process must never write to them again.
    is_replaced: bool,
}

impl State {
    /// Remaining time of the pause; none if it is over.
    fn left(&self) -> Option<Duration> {
        if self.is_replaced {
            return Some(Duration::from_secs(3600)); // The process is about to end.
        }
        let left = self.frozen_until.max(self.working_until)?.saturating_duration_since(Instant::now());
        (!left.is_zero()).then_some(left)
    }
}

/// Why the files cannot be worked on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PauseError {
    /// Another caller is working on the files.
    Busy,
    /// The journal was not paused in time.
    Stuck,
}

/// Shared by the journal's thread and those who pause it.
#[derive(Clone, Debug, Default)]
pub struct JournalPause(Arc<(Mutex<State>, Condvar)>);

impl JournalPause {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Pauses the journal for at least this long; `wake` wakes its thread. Returns false, without a freeze, if the
    /// journal did not pause in time. Blocks.
    pub fn freeze(&self, at_least: Duration, wake: impl FnOnce()) -> bool {
        let mut state = self.state();
        let before = state.frozen_until;
        let until = before.max(Some(Instant::now() + at_least));
        state.frozen_until = until;
        let (mut state, stood_still) = self.enter(state, wake);
        if !stood_still && state.frozen_until == until {
            state.frozen_until = before;
        }
        stood_still
    }

    /// Requests a freeze as [`JournalPause::freeze`] does, but does not wait until it begins.
    pub fn request_freeze(&self, at_least: Duration, wake: impl FnOnce()) {
        let mut state = self.state();
        state.frozen_until = state.frozen_until.max(Some(Instant::now() + at_least));
        if !state.is_paused {
            wake();
        }
    }

    pub fn is_frozen(&self) -> bool {
        self.state().frozen_until.is_some_and(|until| until > Instant::now())
    }

    /// Ends a freeze. Returns false, without effect, while somebody works on the files.
    pub fn thaw(&self) -> bool {
        let mut state = self.state();
        if state.working_until.is_some() || state.is_replaced {
            return false;
        }
        state.frozen_until = None;
        self.0.1.notify_all();
        true
    }

    /// Pauses the journal for work on its files, until the result is dropped or `within` has passed. Blocks.
    pub fn pause_for_work(&self, within: Duration, wake: impl FnOnce()) -> Result<WorkPause, PauseError> {
        let mut state = self.state();
        if state.working_until.is_some() || state.is_replaced {
            return Err(PauseError::Busy);
        }
        state.working_until = Some(Instant::now() + within);
        let (mut state, stood_still) = self.enter(state, wake);
        if !stood_still {
            state.working_until = None;
            return Err(PauseError::Stuck);
        }
        Ok(WorkPause { pause: self.clone(), number: state.pauses })
    }

    /// Waits until the journal has paused, and returns whether it has. A short pause may be over by then.
    fn enter<'a>(&'a self, state: MutexGuard<'a, State>, wake: impl FnOnce()) -> (MutexGuard<'a, State>, bool) {
        let before = state.pauses;
        let has_come = |state: &State| state.is_paused || state.pauses > before;
        if !state.is_paused {
            wake();
        }
        let entered = self.0.1.wait_timeout_while(state, ENTER_WITHIN, |state| !has_come(state));
        let (state, _) = entered.unwrap_or_else(PoisonError::into_inner);
        let stood_still = has_come(&state);
        (state, stood_still)
    }

    /// Called by the journal's thread. Blocks until the pause is over.
    pub(crate) fn wait_while_paused(&self) {
        let mut state = self.state();
        state.is_paused = true;
        state.pauses += 1;
        self.0.1.notify_all();
        while let Some(left) = state.left() {
            let waited = self.0.1.wait_timeout(state, left);
            (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        }
        state.is_paused = false;
        state.frozen_until = None;
    }
}

/// A pause for work on the files. Dropping it ends the work, but not a freeze.
#[derive(Debug)]
pub struct WorkPause {
    pause: JournalPause,
    number: u64,
}

impl WorkPause {
    /// Number of the pause. If two pieces of work see the same number, the journal has written nothing between them.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Forbids all further writes, because the files are about to be replaced. Returns false if the work took so long
    /// that the journal has continued: then the files have changed since they were read.
    #[must_use]
    pub fn never_resume(&self) -> bool {
        let mut state = self.pause.state();
        state.is_replaced = state.is_paused && state.pauses == self.number;
        state.is_replaced
    }
}

impl Drop for WorkPause {
    fn drop(&mut self) {
        self.pause.state().working_until = None;
        self.pause.0.1.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::{Receiver, channel};

    const LONG: Duration = Duration::from_secs(600);
    const SOON: Duration = Duration::from_secs(30);

    /// Starts a thread that pauses like the journal's thread. The receiver reports when it continues.
    fn journal(pause: &JournalPause) -> Receiver<()> {
        let (pause, (sender, ended)) = (pause.clone(), channel());
        std::thread::spawn(move || {
            pause.wait_while_paused();
            let _ = sender.send(());
        });
        ended
    }

    fn frozen(pause: &JournalPause, at_least: Duration) -> Receiver<()> {
        let mut ended = None;
        assert!(pause.freeze(at_least, || ended = Some(journal(pause))));
        ended.expect("it was woken")
    }

    fn working(pause: &JournalPause, within: Duration) -> (WorkPause, Receiver<()>) {
        let mut ended = None;
        let still = pause.pause_for_work(within, || ended = Some(journal(pause))).expect("a pause");
        (still, ended.expect("it was woken"))
    }

    fn stands(ended: &Receiver<()>) -> bool {
        ended.recv_timeout(Duration::from_millis(200)).is_err()
    }

    #[test]
    fn a_frozen_journal_waits_until_it_is_thawed() {
        let pause = JournalPause::default();
        let ended = frozen(&pause, LONG);
        assert!(stands(&ended));
        assert!(pause.thaw());
        ended.recv_timeout(SOON).expect("it goes on");
    }

    /// `recover apply` needs minutes to read the journal before it replaces it. If the journal continued during this
    /// time, everything that it confirmed would be lost with the old journal.
    #[test]
    fn the_end_of_a_freeze_does_not_resume_the_journal_during_work() {
        let pause = JournalPause::default();
        let ended = frozen(&pause, LONG);
        let work = pause.pause_for_work(LONG, || unreachable!("it stands still already")).expect("a pause");
        assert!(!pause.thaw(), "work is under way");
        let second = pause.pause_for_work(LONG, || unreachable!("it stands still already"));
        assert_eq!(second.map(drop), Err(PauseError::Busy), "a repeated call is told to wait");
        assert!(stands(&ended));
        drop(work);
        assert!(stands(&ended), "the freeze goes on");
        assert!(pause.thaw());
        ended.recv_timeout(SOON).expect("it goes on");
    }

    #[test]
    fn work_neither_extends_a_freeze_nor_leaves_one_behind() {
        let pause = JournalPause::default();
        let (work, ended) = working(&pause, LONG);
        assert!(pause.freeze(Duration::from_millis(1), || unreachable!("it stands still already")));
        drop(work);
        ended.recv_timeout(SOON).expect("the freeze was a short one");
        let (work, ended) = working(&pause, LONG);
        drop(work);
        ended.recv_timeout(SOON).expect("nobody asked for a freeze");
    }

    #[test]
    fn files_are_replaced_only_during_an_unbroken_pause() {
        let pause = JournalPause::default();
        let (late, ended) = working(&pause, Duration::from_millis(1));
        ended.recv_timeout(SOON).expect("it waits no longer than it was to");
        assert!(!late.never_resume(), "what was read may be no more");
        let again = frozen(&pause, LONG);
        assert!(!late.never_resume(), "another pause");
        drop(late);
        let work = pause.pause_for_work(LONG, || unreachable!("it stands still already")).expect("a pause");
        assert!(work.never_resume());
        drop(work);
        assert!(!pause.thaw(), "never");
        assert!(stands(&again));
    }
}
