//! The queues and streams into which a replay puts messages from the archive.
//!
//! No policy makes them drop a message, since the policy that matches the original may be why it was lost. An argument
//! marks them, which only a restore can set: otherwise any client could escape the operator's policies.

use super::queue_types::QueueType;
use crate::field_table::{Arguments, Value};
use crate::meta::backup_recovery::partitions_to_restore::RestoredStream;
use crate::meta::machine::MetaMachine;
use crate::meta::record_types::QueueInfo;

/// Its value is the name of the original.
pub(super) const ARGUMENT: &str = "x-holdfast-replay-of";

/// The operator's length limits apply, and so the queue must reject what does not fit.
pub fn replay_queue_arguments(original: &str) -> Arguments {
    Arguments::from([
        (ARGUMENT, Value::string(original)),
        (QueueType::ARGUMENT, Value::string(QueueType::Classic.name())),
        ("x-overflow", Value::string("reject-publish")),
    ])
}

impl RestoredStream {
    /// Takes away the original's retention and compaction.
    pub fn prepare_for_replay(&mut self, original: &str) {
        self.arguments.set(ARGUMENT, Some(Value::string(original)));
        ["x-max-age", "x-max-length-bytes"].into_iter().for_each(|name| self.arguments.set(name, None));
        self.settings
            .values
            .retain(|name, _| !["cleanup.policy", "retention.ms", "retention.bytes"].contains(&&**name));
    }
}

impl QueueInfo {
    pub fn is_replay(&self) -> bool {
        self.arguments.get(ARGUMENT).is_some()
    }

    /// Whether it keeps messages until somebody has looked at them.
    pub fn sets_aside(&self) -> bool {
        self.is_replay() || self.parked_from().is_some()
    }
}

impl MetaMachine {
    /// Before there were replays, any client could set their argument.
    pub(in crate::meta) fn unmark_false_replays(&mut self) {
        for id in Vec::from_iter(self.queues().filter(|(_, info)| info.is_replay()).map(|(id, _)| id)) {
            if let Some(mut info) = self.queues.get(&id).cloned() {
                info.arguments.set(ARGUMENT, None);
                self.queues.insert(id, info);
            }
        }
    }
}
