//! Checks that the broker raises no false alarm that the replicas of a Raft group have diverged.
//!
//! Such an alarm is accepted only if disks were restored from copies of different ages.

use crate::Violation;
use crate::broker_process::Process;

/// # Errors
/// The false alarm, in words.
pub fn check(member: usize, process: &Process) -> Result<(), Violation> {
    let Some(host) = process.running.as_ref().and_then(|running| running.member.host()) else { return Ok(()) };
    let Some(group) = host.quarantined_groups().find(|group| host.diverged(*group).is_some()) else { return Ok(()) };
    let why = host.status(group).and_then(|status| status.quarantined).unwrap_or_default();
    Err(Violation(format!("m{member} takes its replica of group {group} for diverged: {why}")))
}
