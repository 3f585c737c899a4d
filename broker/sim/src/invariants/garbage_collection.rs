//! Checks that garbage collection of each member's write-ahead log (journal) frees the space of unneeded records.
//!
//! An idle member's journal is not much larger than its messages, the last checkpoints, and the logs after them.

use holdfast_machines::Machine;
use holdfast_machines::queue::QueueMachine;

use crate::Violation;
use crate::broker_process::Process;

/// Each batch begins at a multiple of this size. Most batches hold one small entry, and take up one such block.
const BLOCK_BYTES: u64 = 4096;
/// Segments that may stay although nothing in them is needed: the open one, the spare one, and those that are too few to
/// be worth a compaction.
const SPARE_SEGMENTS: u64 = 8;

#[derive(Clone, Copy, Debug, Default)]
struct Space {
    /// The size of the messages in queues, as the queues report it.
    messages: u64,
    /// The number of log entries since the last compaction, and their size.
    entries: u64,
    log: u64,
    /// The size of all checkpoints, because some of them are in the journal itself.
    checkpoints: u64,
}

/// Checks that each journal has removed unneeded records. Only for runs with `has_small_limits`: the usual limits would
/// allow much longer logs.
///
/// # Errors
/// The first journal that is too large.
pub fn space_is_bounded(processes: &[Process]) -> Result<(), Violation> {
    for (member, process) in processes.iter().enumerate() {
        let Some(running) = &process.running else { continue };
        let Some(host) = running.member.host() else { continue };
        let mut space = Space::default();
        for group in host.groups() {
            let (Some(status), Some(machine)) = (host.status(group), host.machine(group)) else { continue };
            space.entries += status.last - status.compacted;
            space.log += status.log_bytes;
            space.checkpoints += (machine.snapshot().len() as u64).next_multiple_of(BLOCK_BYTES);
            let queues = machine.queue().into_iter().flat_map(QueueMachine::queues);
            space.messages += queues.map(|(_, stats)| stats.ready_bytes + stats.unacked_bytes).sum::<u64>();
        }
        let max = 2 * (space.messages + space.log + space.checkpoints)
            + space.entries * BLOCK_BYTES
            + SPARE_SEGMENTS * process.segment_bytes;
        let used = running.journal.used_bytes();
        if used > max {
            return Err(Violation(format!(
                "m{member}'s journal takes {used} bytes, and {max} are enough for {space:?}"
            )));
        }
    }
    Ok(())
}
