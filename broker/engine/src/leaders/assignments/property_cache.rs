//! Keeps the properties of recently searched messages, for the other consumers of their queues, and for applications
//! that make a new selector for each receive.
//!
//! It has two generations. When the young one is full, or after a while, the old one is dropped.

use std::collections::BTreeMap;

use holdfast_amqp_codec::Properties;
use holdfast_machines::ids::{MessageRef, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use crate::cx::memory_budgets::Budgets;

/// What an entry takes besides the properties.
const ENTRY_BYTES: usize = 160;
const GENERATION: Duration = Duration::from_secs(15);

type Generation = BTreeMap<RaftGroupId, BTreeMap<MessageRef, Properties>>;

#[derive(Default)]
pub(super) struct PropertyCache {
    young: Generation,
    old: Generation,
    young_bytes: usize,
    ages_at: Instant,
}

pub(super) fn generation_bytes(budgets: &Budgets) -> usize {
    (budgets.backlog_bytes / 32) as usize
}

pub(super) fn bytes_of(properties: &Properties) -> usize {
    ENTRY_BYTES + properties.as_bytes().len()
}

impl PropertyCache {
    pub(super) fn get(&self, group: RaftGroupId, message: MessageRef) -> Option<Properties> {
        [&self.young, &self.old].into_iter().find_map(|all| all.get(&group)?.get(&message)).cloned()
    }

    pub(super) fn insert(
        &mut self,
        group: RaftGroupId,
        message: MessageRef,
        properties: Properties,
        budgets: &Budgets,
    ) {
        if self.young_bytes > generation_bytes(budgets) {
            self.age();
        }
        self.young_bytes += bytes_of(&properties);
        self.young.entry(group).or_default().insert(message, properties);
    }

    /// After a forced recovery, the group's positions may name other messages.
    pub(super) fn forget(&mut self, group: RaftGroupId) {
        self.young.remove(&group);
        self.old.remove(&group);
    }

    pub(super) fn tick(&mut self, now: Instant) {
        if now >= self.ages_at {
            self.ages_at = now + GENERATION;
            self.age();
        }
    }

    fn age(&mut self) {
        (self.old, self.young_bytes) = (std::mem::take(&mut self.young), 0);
    }
}
