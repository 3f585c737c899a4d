//! Remembers the settings that a leader has proposed for its queues, until they are applied.
//!
//! The metadata can change again meanwhile. Compared only with the applied state, that change would be missed for good:
//! a queue whose creation is under way would never get its dead-letter exchange.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::StreamRules;
use holdfast_machines::queue::{QueueCommand, QueueLimits, QueueMachine, QueueSettings};

#[derive(Default)]
pub(super) struct PendingSettings {
    queues: BTreeMap<QueueId, (QueueSettings, QueueLimits)>,
    streams: BTreeMap<QueueId, StreamRules>,
    paused: BTreeSet<QueueId>,
}

impl PendingSettings {
    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty() && self.streams.is_empty()
    }

    pub(super) fn record(&mut self, command: &QueueCommand) {
        match *command {
            // A repeated creation changes nothing.
            QueueCommand::CreateQueue { queue, settings, .. } => {
                self.queues.entry(queue).or_insert((settings, QueueLimits::default()));
            }
            QueueCommand::Configure { queue, settings, limits } => {
                self.queues.insert(queue, (settings, limits));
            }
            QueueCommand::ConfigureStream { queue, rules } => {
                self.streams.insert(queue, rules);
            }
            QueueCommand::PauseTimers { queue } => {
                self.paused.insert(queue);
            }
            _ => {}
        }
    }
}

/// A Raft group's queues as they will be once the pending commands are applied.
pub(super) struct ExpectedQueues<'a> {
    pub(super) machine: &'a QueueMachine,
    pub(super) pending: &'a PendingSettings,
}

impl ExpectedQueues<'_> {
    pub(super) fn ids(&self) -> impl Iterator<Item = QueueId> {
        let new = self.pending.queues.keys().copied().filter(|queue| self.machine.stats(*queue).is_none());
        self.machine.queues().map(|(queue, _)| queue).chain(new)
    }

    pub(super) fn paused(&self) -> BTreeSet<QueueId> {
        self.machine.paused_queues().chain(self.pending.paused.iter().copied()).collect()
    }

    pub(super) fn settings(&self, queue: QueueId) -> Option<(QueueSettings, QueueLimits)> {
        let applied = || self.machine.queue_settings(queue).zip(self.machine.queue_limits(queue));
        self.pending.queues.get(&queue).copied().or_else(applied)
    }

    pub(super) fn stream_rules(&self, queue: QueueId) -> Option<StreamRules> {
        self.pending.streams.get(&queue).copied().or_else(|| Some(self.machine.stream(queue)?.rules()))
    }
}
