//! Checks in the simulator that no voting Raft replica is missing the payload of a queued message that is still needed.

use holdfast_machines::Machine;
use holdfast_machines::ids::{RaftGroupId, ReplicaId};
use holdfast_replica::PayloadError;

use crate::Violation;
use crate::broker_process::Process;

/// Checks that each voter has all payloads that its machine needs. Only for runs without damaged disks.
///
/// # Errors
/// The first voter that lacks a payload.
pub fn voters_have_contents(processes: &[Process]) -> Result<(), Violation> {
    for (member, process) in processes.iter().enumerate() {
        let Some(host) = process.running.as_ref().and_then(|running| running.member.host()) else { continue };
        for group in host.groups().filter(|group| *group != RaftGroupId::META) {
            let (Some(status), Some(machine)) = (host.status(group), host.machine(group)) else { continue };
            let me = |generation| ReplicaId { member: host.me(), generation };
            let votes = status.generation.is_some_and(|generation| status.voters.contains(&me(generation)));
            // After a restart, a machine may list payloads that were dropped, until it has applied the same entries
            // again.
            if !votes || status.applied != status.commit {
                continue;
            }
            let is_missing = |index: &u64| matches!(host.payload_now(group, *index), Err(PayloadError::NoPayload(_)));
            if let Some(index) = machine.live_indexes().into_iter().find(is_missing) {
                return Err(Violation(format!(
                    "m{member} votes in group {group} and has no message {index}, which is needed"
                )));
            }
        }
    }
    Ok(())
}
