//! Checks that a broker started from a copy of a member's disk is never mistaken for that member by the rest of the
//! cluster.

use crate::Violation;
use crate::broker_process::Process;

/// # Errors
/// Names the copy that the member believes.
pub fn accepts_no_clone(member: usize, processes: &[Process]) -> Result<(), Violation> {
    let Some(running) = &processes[member].running else { return Ok(()) };
    let is_believed = |copy: &&Process| {
        copy.running.as_ref().is_some_and(|copy| running.member.believed_boots().any(|boot| boot == copy.member.boot()))
    };
    match processes.iter().filter(|process| process.is_copy).find(is_believed) {
        Some(copy) => Err(Violation(format!("m{member} takes a copy of {} for that member", copy.name))),
        None => Ok(()),
    }
}
