//! Checks that the broker warns about a stream that has no retention limits and so could fill the disk.

use holdfast_machines::queue::{QueueMachine, Stream};

use crate::broker_process::{Process, Running};

/// A part of the warning.
pub const STREAM_WARNING: &str = "this stream has no limit";

/// A member that has a replica of a stream without limits, and has not warned of it since its start.
#[must_use]
pub fn has_not_warned(processes: &[Process]) -> Option<usize> {
    let has_no_limit = |stream: &Stream| stream.rules().max_age_ms.is_none() && stream.rules().max_bytes.is_none();
    let is_silent = |running: &Running| {
        let Some(host) = running.member.host().filter(|_| !running.has_warned_of_stream) else { return false };
        let machines = host.groups().filter_map(|group| host.machine(group)?.queue());
        machines.flat_map(QueueMachine::streams).any(|(_, stream)| has_no_limit(stream))
    };
    processes.iter().position(|process| process.running.as_ref().is_some_and(is_silent))
}
