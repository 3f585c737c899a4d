//! Checks that the messages stored by each stream replica match their checksums.
//!
//! This detects corruption caused by merging, moving or copying Raft log entries.

use holdfast_machines::queue::QueueMachine;

use crate::Violation;
use crate::broker_process::Process;

/// Reads all streams on all members of an idle cluster.
///
/// # Errors
/// The first chunk that differs.
pub fn stream_checksums_match(processes: &[Process]) -> Result<(), Violation> {
    for (member, process) in processes.iter().enumerate() {
        let Some(host) = process.running.as_ref().and_then(|running| running.member.host()) else { continue };
        for group in host.groups() {
            let machine = host.machine(group).and_then(|machine| machine.queue());
            for (_, stream) in machine.into_iter().flat_map(QueueMachine::streams) {
                let checked = stream.check(|index| host.payload(group, index).map_err(Box::from));
                checked.map_err(|why| format!("m{member}, the stream of group {group}: {why}"))?;
            }
        }
    }
    Ok(())
}
