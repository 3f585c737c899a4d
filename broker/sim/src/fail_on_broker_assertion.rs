//! Fails a simulation in which the broker has violated one of its own assertions, since these do not panic in a release
//! build.

use holdfast_machines::invariant::take_violation;

use crate::Violation;
use crate::mutants::Mutation;

/// Called before each run, on its thread.
pub(crate) fn begin_run() {
    take_violation();
}

/// Adds the first violated assertion to the outcome of a run. It does not count if a bug is planted: the simulator's
/// own checks must find that.
pub(crate) fn judge<T>(played: Result<T, Violation>, mutation: Option<Mutation>) -> Result<T, Violation> {
    match (take_violation().filter(|_| mutation.is_none_or(Mutation::is_panic)), played) {
        (None, played) => played,
        (Some(first), Ok(_)) => Err(Violation(first.to_string())),
        (Some(first), Err(later)) => Err(Violation(format!("{first}; then: {later}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violated_assertion_fails_its_own_run_only() {
        let violate = || drop(std::panic::catch_unwind(|| holdfast_machines::impossible!("a rule")));
        violate();
        assert!(judge(Ok(()), None).is_err_and(|Violation(what)| what.ends_with("a rule")));
        violate();
        begin_run();
        assert!(judge(Ok(()), None).is_ok());
    }
}
